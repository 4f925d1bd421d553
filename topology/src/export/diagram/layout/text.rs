//! The room that a text needs. The font of the viewer is unknown, so this is a generous estimate.

/// Font size of the names of nodes and groups, in pixels.
pub(in crate::export::diagram) const LABEL: i64 = 13;

/// Font size of ports and second lines, in pixels.
pub(in crate::export::diagram) const SMALL: i64 = 11;

/// Maximum number of characters that the picture shows of a text.
const SHOWN_CHARS_MAX: usize = 48;

/// The text as the picture shows it. A long text loses its middle, because similar names often differ only at the end.
pub(in crate::export::diagram) fn shown(text: &str) -> String {
    let count = text.chars().count();
    if count <= SHOWN_CHARS_MAX {
        return text.to_owned();
    }
    let half = SHOWN_CHARS_MAX / 2;
    text.chars().take(half - 1).chain(['…']).chain(text.chars().skip(count - half)).collect()
}

/// The width of the [`shown`] text, in pixels.
pub(super) fn width(text: &str, font_size: i64) -> i64 {
    let percent_of_size = |character| match character {
        'i' | 'j' | 'l' | 'f' | 't' | 'r' | ' ' | '.' | ',' | ':' | '-' | '/' => 42,
        'm' | 'w' | 'M' | 'W' | '@' | '%' => 100,
        'A'..='Z' => 76,
        '!'..='~' => 66,
        _ => 105,
    };
    shown(text).chars().map(percent_of_size).sum::<i64>() * font_size / 100
}
