//! Finds the text of a search in a value, without regard to case.

/// Maximum length of a reason, in characters. A command line can have thousands.
const EXCERPT_CHARS_MAX: usize = 80;

/// Number of characters before the found text in a shortened reason.
const EXCERPT_CHARS_BEFORE: usize = 20;

/// Where a text must be in a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Matching {
    /// Anywhere.
    Part,
    /// At the beginning.
    Start,
    /// Anywhere, as a whole word.
    Word,
}

/// The text to find.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pattern {
    /// In lower case.
    text: String,
    /// Whether the text was in quotes, and so must be found as a whole word in all fields.
    is_quoted: bool,
}

impl Pattern {
    pub(super) fn word(text: &str) -> Self {
        Self { text: text.to_lowercase(), is_quoted: false }
    }

    pub(super) fn quoted(text: &str) -> Self {
        Self { text: text.to_lowercase(), is_quoted: true }
    }

    /// The text in lower case.
    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    /// The value if it contains the text. A long value is shortened to the characters around the text.
    pub(super) fn find(&self, value: &str, matching: Matching) -> Option<String> {
        let lower = value.to_lowercase();
        let matching = if self.is_quoted { Matching::Word } else { matching };
        let at = match matching {
            Matching::Part => lower.find(&self.text),
            Matching::Start => lower.starts_with(&self.text).then_some(0),
            Matching::Word => {
                let mut places = lower.match_indices(&self.text).map(|(at, _)| at);
                places.find(|at| is_word_end(&lower, *at) && is_word_end(&lower, at + self.text.len()))
            }
        };
        Some(excerpt(value, lower[..at?].chars().count()))
    }
}

/// Whether no word continues across the position `at`. The characters `-`, `_` and `.` are part of a word, because names
/// contain them.
fn is_word_end(text: &str, at: usize) -> bool {
    let is_of_word = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    !(text[..at].ends_with(is_of_word) && text[at..].starts_with(is_of_word))
}

/// The value, shortened around the character with the number `found` if it is too long.
fn excerpt(value: &str, found: usize) -> String {
    if value.chars().count() <= EXCERPT_CHARS_MAX {
        return value.to_owned();
    }
    let skipped = found.saturating_sub(EXCERPT_CHARS_BEFORE);
    let mut rest = value.chars().skip(skipped);
    let part: String = rest.by_ref().take(EXCERPT_CHARS_MAX).collect();
    let [before, after] = [skipped > 0, rest.next().is_some()].map(|is_cut| if is_cut { "…" } else { "" });
    format!("{before}{part}{after}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_found_as_a_part_at_the_start_or_as_a_word() {
        let cases = [
            // value, text, found as part, at the start, as a word
            ("Web-1", "web", true, true, false),
            ("registry:5000/team/nginx:1.27", "nginx", true, false, true),
            ("nginx-proxy nginx", "nginx", true, true, true),
            ("unhealthy", "healthy", true, false, false),
            ("trouble (unhealthy)", "trouble", true, true, true),
            ("java -jar a.jar", "-jar", true, false, true),
            ("f(x)", "(x", true, false, true),
            ("GRÖSSE", "grösse", true, true, true),
            ("db1.example.com", "db1", true, true, false),
            ("web", "db", false, false, false),
        ];
        for (value, text, part, start, word) in cases {
            let found = [Matching::Part, Matching::Start, Matching::Word]
                .map(|matching| Pattern::word(text).find(value, matching).is_some());
            assert_eq!(found, [part, start, word], "{text:?} in {value:?}");
            assert_eq!(Pattern::quoted(text).find(value, Matching::Part).is_some(), word, "\"{text}\" in {value:?}");
        }
    }

    #[test]
    fn the_reason_shows_the_found_text_of_a_long_value() {
        let value = format!("{} -Dredis=cache {}", "ä".repeat(200), "b".repeat(200));
        let reason = Pattern::word("redis").find(&value, Matching::Part).expect("it is in the text");
        assert!(reason.starts_with('…') && reason.ends_with('…') && reason.contains("-Dredis=cache"), "{reason}");
        assert_eq!(reason.chars().count(), EXCERPT_CHARS_MAX + 2);
        let reason = Pattern::word("b").find(&value, Matching::Part).expect("it is in the text");
        assert!(reason.contains('b'), "{reason}");
    }
}
