//! Decides which negative DNS responses are failed look-ups. This module does no IO and reads no clock.
//!
//! One look-up consists of several queries: for A and AAAA, and for the name with each suffix of the search list. All these names
//! have the same first label. So a negative response counts only if its namespace has received no address for a name with this
//! label at about the same time. Of the negative responses, that for the name without a suffix is reported.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Instant;

use topology::Netns;
use topology::model::fact::{Failure, FlowOwner};

use super::recent_map::RecentMap;
use crate::signals::{Destination, RECENTLY_FAILED, Signal};

/// Maximum number of clients in a batch.
const CLIENTS_MAX: usize = 2048;

/// Maximum number of names of a client in a batch. A client with this number may lack a success, so it has no failures.
const NAMES_MAX: usize = 256;

/// Maximum number of names whose last failure is remembered.
const FAILED_MAX: usize = 2048;

/// The responses to the queries for one name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcomes {
    pub(super) successes: u64,
    pub(super) failures: u64,
    /// The kind of the last failure.
    pub(super) failure: Option<Failure>,
}

/// The responses of a short time, by client and name.
#[derive(Debug)]
pub(super) struct Batch<C>(HashMap<C, HashMap<Arc<str>, Outcomes>>);

impl<C> Default for Batch<C> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<C: Copy + Eq + Hash> Batch<C> {
    pub(super) fn add(&mut self, client: C, name: Arc<str>, more: Outcomes) {
        if more == Outcomes::default() || self.0.len() >= CLIENTS_MAX && !self.0.contains_key(&client) {
            return;
        }
        let names = self.0.entry(client).or_default();
        if names.len() < NAMES_MAX || names.contains_key(&name) {
            let sum = names.entry(name).or_default();
            sum.successes += more.successes;
            sum.failures += more.failures;
            sum.failure = more.failure.or(sum.failure);
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (C, &Arc<str>, Outcomes)> {
        self.0.iter().flat_map(|(client, names)| names.iter().map(|(name, outcomes)| (*client, name, *outcomes)))
    }
}

/// Judges each batch together with the one before and the one after it. The client `None` is another machine, or unknown.
#[derive(Debug)]
pub(super) struct FailedLookups {
    /// The oldest is first.
    batches: [Batch<Option<Netns>>; 3],
    failed_at: RecentMap<Netns, (Netns, Arc<str>), Instant>,
}

impl FailedLookups {
    pub(super) fn new() -> Self {
        Self { batches: Default::default(), failed_at: RecentMap::new(FAILED_MAX) }
    }

    /// Takes a batch, and returns the signals of the one before. `is_ignored` selects failures that do not count.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        batch: Batch<Option<Netns>>,
        host: Option<Netns>,
        is_ignored: impl Fn(Netns, &str) -> bool,
    ) -> Vec<Signal> {
        self.batches.rotate_left(1);
        self.batches[2] = batch;
        self.failed_at.forget_while(|at| now.saturating_duration_since(*at) >= RECENTLY_FAILED);
        let mut signals = Vec::new();
        for (netns, name, outcomes) in self.batches[1].rows() {
            let Some(netns) = netns else { continue };
            let signal = |name: &str, failure, count| {
                let destination = Destination::Name(name.to_owned());
                Signal::Attempts { client: FlowOwner::Netns(netns), netns, destination, failure, count }
            };
            if outcomes.successes > 0 {
                let failed = stems(name).filter(|stem| self.failed_at.get(&(netns, Arc::from(*stem))).is_some());
                signals.extend(failed.map(|stem| signal(stem, None, outcomes.successes)));
            } else if !(is_ignored(netns, name)
                || self.is_miss(netns, name)
                || Some(netns) == host && self.is_forwarded(netns, name))
            {
                self.failed_at.set(netns, (netns, Arc::clone(name)), |_| now);
                signals.push(signal(name, outcomes.failure, outcomes.failures));
            }
        }
        signals
    }

    /// Whether a negative response may be only a step in the search list.
    fn is_miss(&self, netns: Netns, name: &str) -> bool {
        self.batches.iter().filter_map(|batch| batch.0.get(&Some(netns))).any(|names| {
            let label = stems(name).next();
            names.len() >= NAMES_MAX
                || stems(name).any(|stem| stem != name && names.contains_key(stem))
                || names.iter().any(|(other, outcomes)| outcomes.successes > 0 && stems(other).next() == label)
        })
    }

    /// Whether the host has probably asked for somebody else, as Docker and caching DNS servers do.
    fn is_forwarded(&self, host: Netns, name: &str) -> bool {
        let mut clients = self.batches.iter().flat_map(|batch| &batch.0);
        clients.any(|(client, names)| *client != Some(host) && names.contains_key(name))
    }
}

/// The names to which a resolver can have added a suffix: `a`, `a.b` and `a.b.c` for `a.b.c`.
pub(super) fn stems(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('.').map(|(at, _)| &name[..at]).chain([name])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A batch consists of words. `2-db` is a negative response for `db` in namespace 2, `2+db` a positive one. The host is 1.
    fn signals(batches: &[&str]) -> String {
        let (mut lookups, mut lines) = (FailedLookups::new(), Vec::new());
        for words in batches.iter().chain(&[""]) {
            let mut batch = Batch::default();
            for word in words.split_whitespace() {
                let failure = word.contains('-').then_some(Failure::NoSuchName);
                let outcomes =
                    Outcomes { successes: failure.is_none().into(), failures: failure.is_some().into(), failure };
                batch.add(word[..1].parse().ok().map(Netns), word[2..].into(), outcomes);
            }
            for signal in lookups.advance(Instant::now(), batch, Some(Netns(1)), |_, name| name == "own") {
                let Signal::Attempts { netns, destination: Destination::Name(name), failure, .. } = signal else {
                    panic!("{signal:?}")
                };
                lines.push(format!("{}{}{name}", netns.0, if failure.is_some() { '-' } else { '+' }));
            }
        }
        lines.join(" ")
    }

    #[test]
    fn only_a_look_up_without_any_address_fails_and_only_for_its_first_client() {
        let many: Vec<String> = (0..NAMES_MAX).map(|number| format!("2-n{number}")).collect();
        let cases: [(&[&str], &str); 12] = [
            (&["2-pay.test 2+db"], "2-pay.test"),
            (&["2-pay.test.lan 2-pay.test.corp", "2-pay.test"], "2-pay.test"),
            (&["2-db.other.own.svc 2+db.other.svc"], ""),
            (&["2-db", "2+db.lan"], ""),
            (&["2-db 3+db"], "2-db"),
            (&["2-db", "", "2+db.lan 2+web"], "2-db 2+db"),
            (&["1-db"], "1-db"),
            (&["1-db 2-db"], "2-db"),
            (&["1-db.lan 2-db.lan 2+db"], ""),
            (&["1-db ?-db"], ""),
            (&["1-own"], ""),
            (&[&many.join(" ")], ""),
        ];
        for (batches, want) in cases {
            assert_eq!(signals(batches), want, "{batches:?}");
        }
    }
}
