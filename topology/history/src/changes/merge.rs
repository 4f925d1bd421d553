//! Merges the changes of several hosts.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::Change;

/// Reports of the loss or return of a host are about the same event if they are at most this many milliseconds apart.
const SAME_EVENT_MS: u64 = 120_000;

/// Sorts changes, the newest first. Each host reports the loss and the return of another one, and the result has them once.
#[must_use]
pub fn merge_changes(mut rows: Vec<Change>) -> Vec<Change> {
    rows.sort_by_key(|change| Reverse(change.at));
    let mut newer_reports = BTreeMap::new();
    rows.retain(|change| {
        if !change.kind.is_about_other_host() {
            return true;
        }
        let newer = newer_reports.insert(change.subject.clone(), (change.kind, change.at));
        newer.is_none_or(|(kind, at)| kind != change.kind || at.0 - change.at.0 > SAME_EVENT_MS)
    });
    rows
}
