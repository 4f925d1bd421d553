//! Selects the lines of a search.

use regex::Regex;

use crate::search_pattern::{BadPattern, compile};
use crate::{Level, Line, without_escapes};

/// The lines that somebody wants to see. The default accepts all.
///
/// Compiling and matching have limits, but a hostile pattern still takes too long for a thread of an async runtime.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    pattern: Option<Regex>,
    level: Option<Level>,
}

impl Filter {
    /// Accepts the lines that match a regular expression, in upper or lower case, and have at least a level.
    ///
    /// # Errors
    /// If the pattern is not valid in the [syntax of the crate regex](https://docs.rs/regex/1/regex/#syntax), or exceeds a limit.
    pub fn new(pattern: Option<&str>, level: Option<Level>) -> Result<Self, BadPattern> {
        Ok(Self { pattern: pattern.map(compile).transpose()?, level })
    }

    /// Whether it accepts all lines.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.pattern.is_none() && self.level.is_none()
    }

    /// Whether it needs the levels of the lines.
    #[must_use]
    pub fn has_level(&self) -> bool {
        self.level.is_some()
    }

    /// Whether a line matches the pattern. Colours do not count, and `status=201` also finds this field in JSON.
    #[must_use]
    pub fn accepts_text(&self, line: &Line) -> bool {
        let Some(pattern) = &self.pattern else { return true };
        let as_pairs = || line.text.replace("\": ", "=").replace("\":", "=").replace(",\"", " ").replace('"', "");
        pattern.is_match(&without_escapes(&line.text))
            || (line.text.starts_with('{') && pattern.as_str().contains('=') && pattern.is_match(&as_pairs()))
    }

    /// Whether a level is high enough. A message without one counts as [`Level::Info`].
    #[must_use]
    pub fn accepts_level(&self, level: Option<Level>) -> bool {
        Some(level.unwrap_or(Level::Info)) >= self.level
    }
}
