//! Prepares text for a terminal. Much of the text comes from other hosts, and a terminal would execute control characters in
//! it.

use unicode_width::UnicodeWidthChar;

/// Maximum width of a text from another host. The longest texts are the reasons why a source does not work. They need a
/// few hundred columns.
pub const REASON_COLUMNS_MAX: usize = 1000;

/// Escapes all characters that are invisible or change how other text looks: control characters, characters that change the
/// direction of text, characters without a width, and unusual spaces. Combining marks are escaped too, because they have no
/// width: a short text could contain thousands of them.
///
/// An escaped character looks as in JSON, for example `\u202e`. So a JSON document stays valid and keeps its meaning, if it
/// has no line breaks between its values.
#[must_use]
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_visible(character) {
            escaped.push(character);
        } else {
            escaped.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        }
    }
    escaped
}

/// Escapes text of several lines, and keeps the line breaks.
#[must_use]
pub fn escaped_lines(text: &str) -> String {
    text.split('\n').map(escaped).collect::<Vec<_>>().join("\n")
}

fn is_visible(character: char) -> bool {
    // The standard library escapes all characters that Unicode does not consider printable.
    let is_printable = || character.escape_debug().len() == 1;
    matches!(character, ' '..='~') || (character.width().is_some_and(|columns| columns > 0) && is_printable())
}

/// Number of columns that an escaped text takes in a terminal. A Chinese character takes two, for example.
#[must_use]
pub fn columns(text: &str) -> usize {
    text.chars().filter_map(UnicodeWidthChar::width).sum()
}

/// Shortens an escaped text to at most `columns_max` columns. Replaces the middle by `…`, because the names of similar hosts
/// often differ only at the end.
#[must_use]
pub fn shortened(text: &str, columns_max: usize) -> String {
    if columns(text) <= columns_max {
        return text.to_owned();
    }
    let kept = columns_max.saturating_sub(1);
    let start = fitting(text.chars(), kept.div_ceil(2));
    let end = fitting(text.chars().rev(), kept / 2);
    start.into_iter().chain(['…']).chain(end.into_iter().rev()).collect()
}

/// Escapes a text from outside and shortens it to at most `columns_max` columns.
#[must_use]
pub fn fitted(text: &str, columns_max: usize) -> String {
    shortened(&escaped(text), columns_max)
}

/// The first characters that fit into a number of columns.
fn fitting(characters: impl Iterator<Item = char>, columns: usize) -> Vec<char> {
    let mut used = 0;
    let fits = |character: &char| {
        used += character.width().unwrap_or(0);
        used <= columns
    };
    characters.take_while(fits).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Texts that a terminal would not show as they are, each with its escaped form.
    const DANGEROUS: [(&str, &str); 17] = [
        ("\u{1b}[2J", r"\u001b[2J"),
        ("a\r\n\tb", r"a\u000d\u000a\u0009b"),
        ("\0\u{7}\u{8}\u{7f}", r"\u0000\u0007\u0008\u007f"),
        ("\u{80}\u{85}\u{9b}31m\u{9f}", r"\u0080\u0085\u009b31m\u009f"),
        ("\u{202a}\u{202b}\u{202c}\u{202d}\u{202e}", r"\u202a\u202b\u202c\u202d\u202e"),
        ("\u{2066}\u{2067}\u{2068}\u{2069}", r"\u2066\u2067\u2068\u2069"),
        ("\u{61c}\u{200e}\u{200f}", r"\u061c\u200e\u200f"),
        ("\u{200b}\u{200c}\u{200d}\u{2060}\u{feff}", r"\u200b\u200c\u200d\u2060\ufeff"),
        ("\u{ad}\u{34f}\u{180e}\u{fe0f}", r"\u00ad\u034f\u180e\ufe0f"),
        ("\u{1160}\u{3164}\u{ffa0}", r"\u1160\u3164\uffa0"),
        ("\u{2028}\u{2029}", r"\u2028\u2029"),
        ("\u{206a}\u{206f}\u{fff9}", r"\u206a\u206f\ufff9"),
        ("\u{a0}\u{2003}\u{3000}", r"\u00a0\u2003\u3000"),
        ("e\u{301}\u{301}", r"e\u0301\u0301"),
        ("\u{e0041}", r"\udb40\udc41"),
        ("\u{e000}", r"\ue000"),
        ("\u{10ffff}", r"\udbff\udfff"),
    ];

    #[test]
    fn characters_that_a_terminal_executes_or_hides_are_escaped() {
        for (text, want) in DANGEROUS {
            assert_eq!(escaped(text), want, "{text:?}");
        }
        for text in ["web-1.example.org", r#"a "b" 'c' \d ~"#, "Zürich", "東京", "שלום", "…⚠ 🦀", "\u{fffd}"]
        {
            assert_eq!(escaped(text), text, "readable text is unchanged");
        }
        assert_eq!(escaped_lines("a\u{9b}\nb\n"), "a\\u009b\nb\n");
    }

    #[test]
    fn escaped_json_has_the_same_meaning() {
        for (text, _) in DANGEROUS {
            let document = json!({ text: [text, format!("\\{text}"), format!("\"{text}\\")] });
            let printed = escaped(&document.to_string());
            assert!(printed.chars().all(is_visible), "{printed:?}");
            assert_eq!(serde_json::from_str::<Value>(&printed).expect("valid JSON"), document, "{printed}");
        }
    }

    #[test]
    fn a_long_text_keeps_its_start_and_end() {
        // Columns: the text; the maximum; the result.
        let cases = [
            ("db-1", 4, "db-1"),
            ("node-pool-a-1", 9, "node…-a-1"),
            ("node-pool-a-1", 8, "node…a-1"),
            ("東京大阪", 8, "東京大阪"),
            ("東京大阪京都", 8, "東京…都"),
            ("ab", 1, "…"),
        ];
        for (text, columns_max, want) in cases {
            assert_eq!(shortened(text, columns_max), want, "{text} in {columns_max} columns");
        }
    }
}
