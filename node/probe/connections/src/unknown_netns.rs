//! Decides whether an unknown network namespace, which eBPF has reported, justifies an extra search for the holders of sockets.
//!
//! Some namespaces are never found, for example because their processes are outside our pid namespace. Without a limit, their
//! connections would cause a search every few seconds. The regular searches still look for them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use topology::Netns;

use super::netns::NAMESPACES_MAX;

/// For this time after the first report of a namespace, its reports cause extra searches.
const SEARCHED_FOR: Duration = Duration::from_secs(15);

/// A namespace is forgotten after this time without a report, because a new namespace can get its number.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(30);

/// The reported namespaces that no scan reads, with the times of their first and their last report.
#[derive(Debug, Default)]
pub(super) struct UnknownNamespaces(BTreeMap<Netns, (Instant, Instant)>);

impl UnknownNamespaces {
    /// Notes the unknown namespaces that were `reported` in a round. Returns whether one of them justifies an extra search.
    pub(super) fn note(&mut self, reported: &[Netns], is_unknown: impl Fn(Netns) -> bool, now: Instant) -> bool {
        self.0.retain(|netns, (_, last)| is_unknown(*netns) && now.saturating_duration_since(*last) < FORGOTTEN_AFTER);
        if self.0.len() > NAMESPACES_MAX {
            self.0.clear();
        }
        let mut has_new = false;
        for netns in reported {
            let (first, last) = self.0.entry(*netns).or_insert((now, now));
            *last = now;
            has_new |= now.saturating_duration_since(*first) < SEARCHED_FOR;
        }
        has_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_that_stays_unknown_stops_causing_searches() {
        let mut unknown = UnknownNamespaces::default();
        let start = Instant::now();
        let cases = [
            // columns: second, reported namespace, whether namespace 1 is unknown, whether an extra search is due
            (0, Some(1), true, true),
            (14, Some(1), true, true),
            (15, Some(1), true, false),
            (16, Some(2), true, true),
            (44, Some(1), true, false),
            (74, Some(1), true, true), // after a long pause
            (90, None, false, false),
            (91, Some(1), true, true), // after it was known
        ];
        for (second, reported, is_unknown, want) in cases {
            let now = start + Duration::from_secs(second);
            let is_due = unknown.note(reported.map(Netns).as_slice(), |netns| is_unknown || netns != Netns(1), now);
            assert_eq!(is_due, want, "second {second}");
        }
    }
}
