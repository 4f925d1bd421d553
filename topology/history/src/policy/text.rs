//! The lines of a policy. YAML and nftables have the same comments.

use topology::Timestamp;

use super::{Evidence, PERIOD, WARNING};
use crate::relations::{End, SeenRelation};

/// Maximum number of characters of a comment.
const COMMENT_CHARS_MAX: usize = 400;

/// A policy that is being written.
#[derive(Debug, Default)]
pub(super) struct PolicyText(String);

impl PolicyText {
    /// Begins with what the policy is, its warnings, and the lines of `notes`.
    pub(super) fn new(title: &str, evidence: &Evidence, notes: &str) -> Self {
        let mut text = Self::default();
        text.comment("", title);
        text.line(&format!("{PERIOD}{}.", evidence.period()));
        evidence.warnings.iter().for_each(|warning| text.warning(warning));
        text.line("#");
        notes.lines().for_each(|note| text.comment("", note));
        text
    }

    /// Adds a line. The caller must have made the names in it safe.
    pub(super) fn line(&mut self, line: &str) {
        self.0.push_str(line);
        self.0.push('\n');
    }

    /// Adds a comment, which can contain any text.
    pub(super) fn comment(&mut self, indent: &str, text: &str) {
        self.line(&format!("{indent}# {}", printable(text)));
    }

    /// Adds a warning, which can contain any text.
    pub(super) fn warning(&mut self, text: &str) {
        self.line(&format!("{WARNING}{}", printable(text)));
    }

    pub(super) fn append(&mut self, lines: &Self) {
        self.0.push_str(&lines.0);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn finish(self) -> String {
        self.0
    }
}

/// Replaces everything except printable ASCII. YAML knows more line breaks than `\n`.
fn printable(text: &str) -> String {
    text.chars()
        .take(COMMENT_CHARS_MAX)
        .map(|character| if matches!(character, ' '..='~') { character } else { '?' })
        .collect()
}

/// Replaces everything except the characters of identifiers.
pub(super) fn identifier(text: &str) -> String {
    text.chars().map(|character| if character.is_ascii_alphanumeric() { character } else { '_' }).collect()
}

/// A relation, and how often it was seen. Ends on other hosts than `host` have the name of their host.
pub(super) fn described(seen: &SeenRelation, host: &str) -> String {
    let name = |end: &End| match end.host.as_str() {
        other if other != host && !other.is_empty() && other != end.name => format!("{end} on {other}"),
        _ => end.to_string(),
    };
    let key = &seen.key;
    format!(
        "{} -> {} {}/{}: seen in {} of the period; {} since {}",
        name(&key.client),
        name(&key.server),
        if key.port == 0 { "many".to_owned() } else { key.port.to_string() },
        key.protocol.as_str(),
        counted(seen.hours_seen.into(), "hour"),
        counted(seen.connections, "connection"),
        whole_seconds(seen.first_seen),
    )
}

pub(super) fn whole_seconds(time: Timestamp) -> Timestamp {
    Timestamp(time.0 - time.0 % 1000)
}

pub(super) fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
