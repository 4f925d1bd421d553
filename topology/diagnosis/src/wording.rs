//! Text helpers for the descriptions of problems.

use topology::model::text;

/// Limits the length of a text.
pub(crate) fn cut(mut text: String) -> String {
    text::limit(&mut text);
    text
}

/// `a`, `a and b`, `a, b and c`, or `a, b, c and 2 more`.
pub fn listed(names: impl IntoIterator<Item = impl ToString>) -> String {
    const NAMED_MAX: usize = 3;
    let mut names = names.into_iter();
    let mut parts: Vec<String> = names.by_ref().take(NAMED_MAX).map(|name| name.to_string()).collect();
    let more = names.count();
    parts.extend((more > 0).then(|| format!("{more} more")));
    match parts.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => parts.concat(),
    }
}

/// The host or workload in the subject of an alert: `db1` for `db1 (disk > 85% for 10m)`.
pub(crate) fn without_rule(subject: &str) -> &str {
    subject.split_once(" (").map_or(subject, |(name, _)| name)
}

/// The other part of the subject of an alert.
pub(crate) fn rule_in(subject: &str) -> Option<&str> {
    subject.split_once(" (")?.1.strip_suffix(')')
}
