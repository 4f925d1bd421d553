//! Applies limits to texts and lists, so that people can see that something is missing.

use std::borrow::Cow;

/// Marks the end of a text that was cut.
const ELLIPSIS: &str = "…";

/// `text`, or its beginning and an ellipsis, in at most `bytes_max` bytes. `is_cut` says that `text` itself is only a beginning.
pub fn shortened(text: &str, is_cut: bool, bytes_max: usize) -> Cow<'_, str> {
    if !is_cut && text.len() <= bytes_max {
        return text.into();
    }
    let end = text.floor_char_boundary(bytes_max.saturating_sub(ELLIPSIS.len()));
    [&text[..end], ELLIPSIS].concat().into()
}

/// The first `len_max` entries, and the number of the others.
pub fn first<T>(mut entries: Vec<T>, len_max: usize) -> (Vec<T>, usize) {
    let omitted = entries.len().saturating_sub(len_max);
    entries.truncate(len_max);
    (entries, omitted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_that_was_cut_ends_with_an_ellipsis() {
        let cases =
            [("abcdef", false, "abcdef"), ("abcdefg", false, "abc…"), ("ab", true, "ab…"), ("üüüü", false, "ü…")];
        for (text, is_cut, want) in cases {
            assert_eq!(shortened(text, is_cut, 6), want);
        }
    }
}
