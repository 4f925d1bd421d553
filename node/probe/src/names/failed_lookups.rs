//! Decides which negative or missing DNS responses are failed look-ups. This module does no IO and reads no clock.
//!
//! One look-up consists of several queries: for A and AAAA, and for the name with each suffix of the search list. So a failure
//! counts only if its namespace has received no address for another form of the name at about the same time. Of the failures, that
//! of the name without a suffix is reported.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

use probe_base::signals::RECENTLY_FAILED;
use topology::Netns;
use topology::model::fact::{Failure, FlowOwner};
use topology::model::signal::{Destination, Signal};

use super::recent_map::RecentMap;

/// Maximum number of clients in a batch.
const CLIENTS_MAX: usize = 2048;

/// Maximum number of names of a client in a batch. A client with this number may lack a success, so it has no failures.
const NAMES_MAX: usize = 256;

/// Maximum number of names whose last failure is remembered.
const FAILED_MAX: usize = 2048;

/// A name without any response for this time has timed out. The C library asks its second server after 5 seconds.
const RESPONSE_WITHIN: Duration = Duration::from_secs(7);

/// Maximum number of names that wait for a response. Further ones are not reported.
const WAITING_MAX: usize = 4096;

/// The suffixes that the programs of a namespace try, in lower case. `None` if they are unknown: then any suffix is possible.
pub(super) type SearchList = Option<Arc<[Arc<str>]>>;

/// The queries for one name, and their responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Outcomes {
    /// Whether there was a query for an IPv4 address.
    pub(super) is_asked: bool,
    pub(super) successes: u64,
    pub(super) failures: u64,
    /// The kind of the last failure.
    pub(super) failure: Option<Failure>,
}

impl Outcomes {
    pub(super) const ASKED: Self = Self { is_asked: true, successes: 0, failures: 0, failure: None };

    pub(super) fn failed(failure: Failure) -> Self {
        Self { failures: 1, failure: Some(failure), ..Self::default() }
    }
}

/// The responses of a short time, by client and name.
#[derive(Debug)]
pub(super) struct Batch<C> {
    clients: HashMap<C, HashMap<Arc<str>, Outcomes>>,
    /// Whether a pause has begun during this batch. Then the look-ups of that time lack their end, so none of them has failed.
    pub(super) is_cut: bool,
    /// Whether the kernel has dropped messages. Then a query that seems to wait may have got its response.
    pub(super) lacks_responses: bool,
}

impl<C> Default for Batch<C> {
    fn default() -> Self {
        Self { clients: HashMap::new(), is_cut: false, lacks_responses: false }
    }
}

impl<C: Copy + Eq + Hash> Batch<C> {
    pub(super) fn add(&mut self, client: C, name: Arc<str>, more: Outcomes) {
        if more == Outcomes::default() || self.clients.len() >= CLIENTS_MAX && !self.clients.contains_key(&client) {
            return;
        }
        let names = self.clients.entry(client).or_default();
        if names.len() < NAMES_MAX || names.contains_key(&name) {
            let sum = names.entry(name).or_default();
            sum.is_asked |= more.is_asked;
            sum.successes += more.successes;
            sum.failures += more.failures;
            sum.failure = more.failure.or(sum.failure);
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (C, &Arc<str>, Outcomes)> {
        self.clients.iter().flat_map(|(client, names)| names.iter().map(|(name, outcomes)| (*client, name, *outcomes)))
    }
}

/// Evaluates each batch together with the one before and the one after it. The client `None` is another machine, or unknown.
#[derive(Debug)]
pub(super) struct FailedLookups {
    /// The oldest is first.
    batches: [Batch<Option<Netns>>; 3],
    failed_at: RecentMap<Netns, (Netns, Arc<str>), Instant>,
    /// The time of the first query since the last response.
    waiting: HashMap<(Netns, Arc<str>), Instant>,
}

impl FailedLookups {
    pub(super) fn new() -> Self {
        Self { batches: Default::default(), failed_at: RecentMap::new(FAILED_MAX), waiting: HashMap::new() }
    }

    /// Takes a batch, and returns the signals of the one before. `is_ignored` selects failures that do not count.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        mut batch: Batch<Option<Netns>>,
        host: Option<Netns>,
        is_ignored: impl Fn(Netns, &str) -> bool,
        mut search_list: impl FnMut(Netns) -> SearchList,
    ) -> Vec<Signal> {
        self.add_timeouts(now, &mut batch, &mut search_list);
        self.batches.rotate_left(1);
        self.batches[2] = batch;
        self.failed_at.forget_while(|at| now.saturating_duration_since(*at) >= RECENTLY_FAILED);
        let is_cut = self.batches[1..].iter().any(|batch| batch.is_cut);
        let mut signals = Vec::new();
        for (netns, name, outcomes) in self.batches[1].rows() {
            let Some(netns) = netns else { continue };
            let is_forwarded = Some(netns) == host && outcomes.successes == 0 && self.is_forwarded(netns, name);
            if is_forwarded && outcomes == Outcomes::ASKED {
                // A forwarded query must not time out, because by then its client may have given up.
                self.waiting.remove(&(netns, Arc::clone(name)));
            }
            let signal = |name: &str, failure, count| {
                let destination = Destination::Name(name.to_owned());
                Signal::Attempts { client: FlowOwner::Netns(netns), netns, destination, failure, count }
            };
            if outcomes.successes > 0 {
                let failed = stems(name).filter(|stem| self.failed_at.get(&(netns, Arc::from(*stem))).is_some());
                signals.extend(failed.map(|stem| signal(stem, None, outcomes.successes)));
            } else if !(outcomes.failures == 0
                || is_cut
                || is_forwarded
                || is_ignored(netns, name)
                || self.is_miss(netns, name, &search_list(netns)))
            {
                self.failed_at.set(netns, (netns, Arc::clone(name)), |_| now);
                signals.push(signal(name, outcomes.failure, outcomes.failures));
            }
        }
        signals
    }

    /// Adds a failure for each name that has waited for too long.
    fn add_timeouts(
        &mut self,
        now: Instant,
        batch: &mut Batch<Option<Netns>>,
        search_list: &mut impl FnMut(Netns) -> SearchList,
    ) {
        for (netns, name, outcomes) in batch.rows() {
            let Some(key) = netns.map(|netns| (netns, Arc::clone(name))) else { continue };
            if outcomes != Outcomes::ASKED {
                self.waiting.remove(&key);
            } else if self.waiting.len() < WAITING_MAX {
                self.waiting.entry(key).or_insert(now);
            }
        }
        if batch.is_cut || batch.lacks_responses {
            self.waiting.clear();
        }
        for ((netns, name), _) in self.waiting.extract_if(|_, at| now.saturating_duration_since(*at) >= RESPONSE_WITHIN)
        {
            // A client often gives up before it asks for the name without a suffix.
            let known = Some(search_list(netns).unwrap_or_default());
            let name = forms(&name, &known).next().unwrap_or(&name).into();
            batch.add(Some(netns), name, Outcomes::failed(Failure::LookupTimedOut));
        }
    }

    /// Whether a failure may be only a step in the search list.
    fn is_miss(&self, netns: Netns, name: &str, search: &SearchList) -> bool {
        self.batches.iter().filter_map(|batch| batch.clients.get(&Some(netns))).any(|names| {
            let is_related = |other: &str| forms(other, search).any(|one| forms(name, search).any(|own| own == one));
            names.len() >= NAMES_MAX
                || forms(name, search).any(|form| form != name && names.contains_key(form))
                || names.iter().any(|(other, outcomes)| outcomes.successes > 0 && is_related(other))
        })
    }

    /// Whether the host has probably asked for somebody else, as Docker and caching DNS servers do.
    fn is_forwarded(&self, host: Netns, name: &str) -> bool {
        let mut clients = self.batches.iter().flat_map(|batch| &batch.clients);
        clients.any(|(client, names)| *client != Some(host) && names.contains_key(name))
            || self.waiting.keys().any(|(client, other)| *client != host && **other == *name)
    }
}

/// The names to which a resolver can have added a suffix: `a`, `a.b` and `a.b.c` for `a.b.c`.
pub(super) fn stems(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('.').map(|(at, _)| &name[..at]).chain([name])
}

/// The names that a program can have looked up if its resolver asks for `name`. The shortest is first.
fn forms<'a>(name: &'a str, search: &'a SearchList) -> impl Iterator<Item = &'a str> {
    stems(name).filter(move |stem| match (name.get(stem.len() + 1..), search) {
        (Some(suffix), Some(list)) => list.iter().any(|known| **known == *suffix),
        _ => true,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A batch consists of words. `2-db` is a negative response for `db` in namespace 2, `2+db` a positive one, and `2?db` a query.
    /// With `|`, a pause begins, and with `!`, messages are dropped. The host is 1. Only the search list of 4 is known.
    fn signals(batches: &[&str]) -> String {
        let mut lookups = FailedLookups::new();
        let mut lines = Vec::new();
        let mut now = Instant::now();
        for words in batches.iter().chain(&[""]) {
            now += Duration::from_secs(2);
            let mut batch =
                Batch { is_cut: words.ends_with('|'), lacks_responses: words.ends_with('!'), ..Batch::default() };
            for word in words.trim_end_matches(['|', '!']).split_whitespace() {
                let outcomes = match &word[1..2] {
                    "-" => Outcomes::failed(Failure::NoSuchName),
                    "+" => Outcomes { successes: 1, ..Outcomes::default() },
                    _ => Outcomes::ASKED,
                };
                batch.add(word[..1].parse().ok().map(Netns), word[2..].into(), outcomes);
            }
            let search_list = |netns| (netns == Netns(4)).then(|| ["lan".into(), "corp".into()].into());
            for signal in lookups.advance(now, batch, Some(Netns(1)), |_, name| name == "own", search_list) {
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
        let cases: [(&[&str], &str); 28] = [
            (&["4-api.wrong.com 4+api.good.com"], "4-api.wrong.com"),
            (&["4-db.lan 4+db.corp"], ""),
            (&["2?db", "2?db", "", "", ""], "2-db"),
            (&["4?db.lan", "", "", "", ""], "4-db"),
            (&["2?db", "", "", "2+db", ""], ""),
            (&["2?db 2+db", "", "", "", ""], ""),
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
            (&["1?db", "", "", "", ""], "1-db"),
            (&["1?db 2?db", "", "2-db", "", "", ""], "2-db"),
            (&["1?db", "2?db", "2+db", "", "", ""], ""),
            (&["1?db 2?db", "", "1?db", "", "", "", "", ""], "2-db"),
            (&["2+db", "1+db", "1?db", "", "", "", ""], "1-db"),
            (&["1-own"], ""),
            (&["2?db", "|", "", "", "", ""], ""),
            (&["2?db", "2-web !", "", "", "", ""], "2-web"),
            (&["2-db.lan |"], ""),
            (&["2-db.lan", "|"], ""),
            (&["2-db", "", "|", "2-web"], "2-db 2-web"),
            (&[&many.join(" ")], ""),
        ];
        for (batches, want) in cases {
            assert_eq!(signals(batches), want, "{batches:?}");
        }
    }
}
