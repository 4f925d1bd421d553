//! Decides which reverse lookups are due, and stores their results. This module does no IO and reads no clock. `worker`
//! sends the queries, and the time is always an argument.
//!
//! To spare the DNS servers, the rate of lookups is limited and each answer is cached. The backoffs between lookups grow
//! while no server answers.

use std::collections::{HashSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use limits::Backoff;

use super::recent_map::RecentMap;

/// Minimum time between two lookups: ten per second, as in Weave Scope.
const GAP: Duration = Duration::from_millis(100);

/// Maximum length of the queue. More addresses are added when there is room.
const WAITING_MAX: usize = 1000;

/// Maximum number of cached answers: one for each published address. With a smaller cache, the same addresses would be
/// looked up again and again.
const ANSWERS_MAX: usize = super::ADDRESSES_MAX;

/// Lifetime of a cached answer. The answer that an address has no name is cached too.
const ANSWER_KEPT: Duration = Duration::from_secs(30 * 60);

/// Time until an address is looked up again after a failure. The servers of some networks never answer, so other
/// addresses are looked up first.
const FAILURE_KEPT: Duration = Duration::from_secs(5 * 60);

/// Time for which the probe ignores DNS answers to its own questions. The packets are read with a delay, and a question can
/// be repeated.
const CHECK_KEPT: Duration = Duration::from_secs(15);

/// Limits for the backoff of all lookups after a failure.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(5 * 60);

/// Failures in a row after which the resolver counts as broken. Fewer failures may be caused by single addresses.
const FAILURES_OF_ONE: u32 = 3;

/// The queue of addresses, and the cached answers.
#[derive(Debug)]
pub(super) struct ReverseLookups {
    answers: RecentMap<(), IpAddr, ReverseAnswer>,
    line: VecDeque<IpAddr>,
    in_line: HashSet<IpAddr>,
    not_before: Option<Instant>,
    backoff: Backoff,
    /// Failures in a row.
    failures: u32,
    trouble: Option<String>,
    /// Grows when the name of an address changes.
    learned: u64,
    /// Names from reverse lookups that the probe has checked, with the time of the check. For a check, the probe looks
    /// up the addresses of the name.
    checked: VecDeque<(Arc<str>, Instant)>,
}

#[derive(Debug)]
struct ReverseAnswer {
    name: Option<Arc<str>>,
    until: Instant,
}

/// The next step of the worker.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NextLookup {
    /// Look up this address, and pass the result to [`ReverseLookups::answered`].
    Ask(IpAddr),
    /// Wait until this time.
    Wait(Instant),
    /// Wait until an address is queued.
    Idle,
}

impl ReverseLookups {
    /// No queued addresses and no answers.
    pub(super) fn new() -> Self {
        Self {
            answers: RecentMap::new(ANSWERS_MAX),
            line: VecDeque::new(),
            in_line: HashSet::new(),
            not_before: None,
            backoff: Backoff::new(BACKOFF_MIN, BACKOFF_MAX),
            failures: 0,
            trouble: None,
            learned: 0,
            checked: VecDeque::new(),
        }
    }

    /// Queues `address` if its answer is not cached and there is room.
    pub(super) fn want(&mut self, now: Instant, address: IpAddr) {
        let is_known = self.answer(now, &address).is_some();
        if !is_known && self.line.len() < WAITING_MAX && self.in_line.insert(address) {
            self.line.push_back(address);
        }
    }

    /// Removes addresses from the queue that are no longer wanted.
    pub(super) fn keep_waiting(&mut self, is_wanted: impl Fn(&IpAddr) -> bool) {
        if !self.line.is_empty() {
            self.line.retain(&is_wanted);
            self.in_line.retain(is_wanted);
        }
    }

    /// The next step at `now`.
    pub(super) fn next(&mut self, now: Instant) -> NextLookup {
        match self.not_before {
            _ if self.line.is_empty() => return NextLookup::Idle,
            Some(not_before) if not_before > now => return NextLookup::Wait(not_before),
            _ => {}
        }
        let Some(address) = self.line.pop_front() else { return NextLookup::Idle };
        self.in_line.remove(&address);
        self.not_before = Some(now + GAP);
        NextLookup::Ask(address)
    }

    /// Stores the result of a lookup: a name, `None` if the address has none, or the reason of a failure.
    pub(super) fn answered(&mut self, now: Instant, address: IpAddr, answer: Result<Option<Arc<str>>, String>) {
        match answer {
            Ok(name) => {
                self.backoff.succeeded(now);
                (self.failures, self.trouble) = (0, None);
                self.keep(address, now + ANSWER_KEPT, |_| name);
            }
            Err(reason) => {
                self.not_before = Some(now + self.backoff.failed(now));
                self.failures = self.failures.saturating_add(1);
                if self.failures >= FAILURES_OF_ONE {
                    self.trouble = Some(format!("no reverse look-ups: {reason}"));
                }
                // Keep the known name, if there is one.
                self.keep(address, now + FAILURE_KEPT, |known| known);
            }
        }
    }

    fn keep(&mut self, address: IpAddr, until: Instant, name: impl FnOnce(Option<Arc<str>>) -> Option<Arc<str>>) {
        let learned = &mut self.learned;
        self.answers.set((), address, |known| {
            let known = known.and_then(|answer| answer.name);
            let name = name(known.clone());
            *learned += u64::from(name != known);
            ReverseAnswer { name, until }
        });
    }

    /// The name of `address`, or `Some(None)` if it has none. `None` if there is no valid answer at `now`.
    pub(super) fn answer(&self, now: Instant, address: &IpAddr) -> Option<&Option<Arc<str>>> {
        self.answers.get(address).filter(|answer| answer.until > now).map(|answer| &answer.name)
    }

    /// Records that the addresses of `name` are looked up at `now`, to check a reverse lookup.
    pub(super) fn checks(&mut self, now: Instant, name: Arc<str>) {
        self.checked.retain(|(_, at)| is_recent(*at, now));
        self.checked.push_back((name, now));
    }

    /// Whether the probe itself looked up the addresses of `name` recently. The owner of an address can choose the name
    /// that a reverse lookup returns, and also the addresses of this name. So the answer to the probe's own question
    /// must not count as a name that a program on this host asked for.
    pub(super) fn has_checked(&self, now: Instant, name: &str) -> bool {
        self.checked.iter().any(|(checked, at)| **checked == *name && is_recent(*at, now))
    }

    /// Why lookups fail, if they do.
    pub(super) fn trouble(&self) -> Option<String> {
        self.trouble.clone()
    }

    /// A counter that grows when the name of an address changes.
    pub(super) fn lookup_revision(&self) -> u64 {
        self.learned
    }
}

fn is_recent(checked_at: Instant, now: Instant) -> bool {
    now.saturating_duration_since(checked_at) < CHECK_KEPT
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from_bits(0xc000_0200 + number).into()
    }

    fn name(text: &str) -> Result<Option<Arc<str>>, String> {
        Ok(Some(text.into()))
    }

    fn failed() -> Result<Option<Arc<str>>, String> {
        Err("nobody there".to_owned())
    }

    /// Lookups with these addresses in the queue.
    fn with(now: Instant, numbers: impl IntoIterator<Item = u32>) -> ReverseLookups {
        let mut look_ups = ReverseLookups::new();
        numbers.into_iter().for_each(|number| look_ups.want(now, address(number)));
        look_ups
    }

    #[test]
    fn lookups_run_in_order_and_not_too_fast() {
        let now = Instant::now();
        let mut look_ups = with(now, [1, 2, 1, 3]);
        look_ups.keep_waiting(|wanted| *wanted != address(2));
        assert_eq!(look_ups.next(now), NextLookup::Ask(address(1)));
        assert_eq!(look_ups.next(now), NextLookup::Wait(now + GAP));
        assert_eq!(look_ups.next(now + GAP), NextLookup::Ask(address(3)));
        assert_eq!(look_ups.next(now + GAP), NextLookup::Idle);
        assert_eq!(ReverseLookups::new().next(now), NextLookup::Idle);
    }

    #[test]
    fn answers_are_kept_longer_than_failures() {
        let start = Instant::now();
        let cases = [
            (name("a.test"), Some("a.test"), ANSWER_KEPT),
            (Ok(None), None, ANSWER_KEPT),
            (failed(), None, FAILURE_KEPT),
        ];
        for (answer, want, kept) in cases {
            let mut look_ups = with(start, [1]);
            assert_eq!(look_ups.next(start), NextLookup::Ask(address(1)));
            look_ups.answered(start, address(1), answer.clone());
            let last = start + kept - Duration::from_millis(1);
            let got = look_ups.answer(last, &address(1)).map(Option::as_deref);
            assert_eq!(got, Some(want), "{answer:?}");
            look_ups.want(last, address(1));
            assert_eq!(look_ups.next(last), NextLookup::Idle, "{answer:?}");
            look_ups.want(start + kept, address(1));
            assert_eq!(look_ups.next(start + kept), NextLookup::Ask(address(1)), "{answer:?}");
        }
    }

    #[test]
    fn the_probes_own_questions_are_known_for_a_while() {
        let now = Instant::now();
        let mut look_ups = ReverseLookups::new();
        look_ups.checks(now, "a.test".into());
        let last = now + CHECK_KEPT - Duration::from_millis(1);
        assert!(look_ups.has_checked(last, "a.test") && !look_ups.has_checked(last, "b.test"));
        assert!(!look_ups.has_checked(now + CHECK_KEPT, "a.test"));
        look_ups.checks(now + CHECK_KEPT, "b.test".into());
        assert_eq!(look_ups.checked.len(), 1);
    }

    #[test]
    fn a_failure_keeps_the_known_name() {
        let now = Instant::now();
        let mut look_ups = ReverseLookups::new();
        let mut after = |answer| {
            look_ups.answered(now, address(1), answer);
            (look_ups.answer(now, &address(1)).cloned().flatten(), look_ups.lookup_revision())
        };
        assert_eq!(after(name("a.test")), (Some("a.test".into()), 1));
        assert_eq!(after(failed()), (Some("a.test".into()), 1));
        assert_eq!(after(name("a.test")), (Some("a.test".into()), 1));
        assert_eq!(after(Ok(None)), (None, 2));
    }

    #[test]
    fn a_resolver_that_does_not_answer_gets_longer_backoffs() {
        let mut now = Instant::now();
        let mut look_ups = with(now, 0..20);
        let mut backoffs = Vec::new();
        for _ in 0..11 {
            let NextLookup::Ask(address) = look_ups.next(now) else { panic!("a lookup is due") };
            look_ups.answered(now, address, failed());
            let NextLookup::Wait(until) = look_ups.next(now) else { panic!("no backoff") };
            backoffs.push(((until - now).as_secs(), look_ups.trouble().is_some()));
            now = until;
        }
        let want = [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300];
        let want: Vec<_> = want.into_iter().enumerate().map(|(index, secs)| (secs, index >= 2)).collect();
        assert_eq!(backoffs, want);
        let NextLookup::Ask(address) = look_ups.next(now) else { panic!("a lookup is due") };
        look_ups.answered(now, address, Ok(None));
        assert_eq!(
            (look_ups.next(now), look_ups.trouble()),
            (NextLookup::Wait(now + GAP), None),
            "one answer ends the backoffs"
        );
    }

    #[test]
    fn the_queue_and_the_answers_are_limited() {
        let now = Instant::now();
        let mut look_ups = with(now, 0..10_000);
        assert_eq!((look_ups.line.len(), look_ups.in_line.len()), (WAITING_MAX, WAITING_MAX));
        look_ups.keep_waiting(|_| false);
        assert_eq!((look_ups.line.len(), look_ups.in_line.len()), (0, 0));
        (0..10_000).for_each(|number| look_ups.answered(now, address(number), Ok(None)));
        let known = (0..10_000).filter(|number| look_ups.answer(now, &address(*number)).is_some()).count();
        assert_eq!(known, ANSWERS_MAX);
    }
}
