//! Follows problems through time, and knows which messages a target still needs.
//!
//! An outage is a problem as people think of it. It outlasts a short gap, and a new diagnosis with another subject.

use std::time::{Duration, Instant};

use probe::schedule::ClockReading;
use topology::problems::{PROBLEMS_MAX, Problem, Severity};
use topology::{Cluster, HostId};

use super::short_hash;

/// An outage ends after its problem has been missing for this time.
pub(super) const GAP: Duration = Duration::from_secs(30);

/// Time between two messages about an open outage, if the target needs them.
pub(super) const REFRESH: Duration = Duration::from_secs(60);

/// A dead sender can look live for 45 s. So a standby keeps an outage for this time, if it never saw the sender announce it.
const UNCONFIRMED_KEPT: Duration = Duration::from_secs(90);

/// Maximum number of outages. While a target fails, the oldest ended ones give way.
const OUTAGES_MAX: usize = 2 * PROBLEMS_MAX;

/// The beginning of an outage, or its end if the problem has `until`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    /// The newest description, with the ID and the start of the first one.
    pub(super) problem: Problem,
    /// The first subject. Like the ID, it never changes.
    pub(super) subject: String,
    pub(super) is_refresh: bool,
}

#[derive(Debug)]
struct Outage {
    first: Problem,
    /// The last full description at the worst severity.
    newest: Problem,
    seen: ClockReading,
    has_ended: bool,
    /// Whether the target knows that it has begun.
    is_announced: bool,
    /// The last message of this peer.
    sent_at: Option<Instant>,
}

/// The outages that are open, or whose end the target does not know yet. The oldest one is first.
#[derive(Debug)]
pub(super) struct Outages {
    /// Less severe problems begin no outage.
    least: Severity,
    needs_refresh: bool,
    outages: Vec<Outage>,
}

impl Outages {
    pub(super) fn new(least: Severity, needs_refresh: bool) -> Self {
        Self { least, needs_refresh, outages: Vec::new() }
    }

    /// Takes all current problems.
    pub(super) fn observe(&mut self, now: ClockReading, cluster: &Cluster, problems: &[Problem]) {
        let least = self.least;
        let severe = || problems.iter().filter(move |problem| problem.severity <= least);
        for outage in &mut self.outages {
            // A critical problem that becomes a warning has not ended.
            let same = problems.iter().find(|problem| problem.id == outage.newest.id);
            if let Some(problem) = same.filter(|problem| !outage.has_ended || problem.severity <= least) {
                outage.continue_as(problem, now);
            }
        }
        // A silence prevents new outages. One that has begun still ends with a message.
        for problem in severe().filter(|problem| problem.silence.is_none()) {
            if self.outages.iter().any(|it| it.newest.id == problem.id && !it.has_ended) {
                continue;
            }
            let is_missing = |outage: &Outage| outage.seen.clock != now.clock;
            let is_same = |it: &&mut Outage| it.first.id == problem.id || (is_missing(it) && it.is_refined_by(problem));
            match self.outages.iter_mut().find(is_same) {
                Some(outage) if is_missing(outage) => outage.continue_as(problem, now),
                Some(_) => {} // The target already has an open outage with this ID.
                None => self.begin(problem, now),
            }
        }
        for outage in self.outages.iter_mut().filter(|it| !it.has_ended && it.seen.clock != now.clock) {
            let is_absorbed = severe().any(|problem| problem.affected.contains(&outage.newest.subject));
            // The symptoms of a silent host are unknown.
            let is_unknown = outage.hosts().any(|host| cluster.host(host).is_some_and(|host| !host.life.is_live()));
            if is_absorbed || is_unknown {
                outage.seen = now;
            } else if now.clock.duration_since(outage.seen.clock) >= GAP {
                outage.end(cluster);
            }
        }
    }

    fn begin(&mut self, problem: &Problem, seen: ClockReading) {
        if self.outages.len() >= OUTAGES_MAX {
            let Some(oldest) = self.outages.iter().position(|outage| outage.has_ended) else { return };
            self.outages.remove(oldest);
        }
        let (first, newest) = (problem.clone(), problem.clone());
        self.outages.push(Outage { first, newest, seen, has_ended: false, is_announced: false, sent_at: None });
    }

    /// The most urgent message. It stays the same until it is confirmed.
    pub(super) fn next_message(&self, now: Instant) -> Option<Message> {
        let news =
            self.outages.iter().filter(|it| !it.is_announced || it.has_ended).min_by_key(|it| it.newest.severity);
        let is_stale = |it: &&Outage| self.needs_refresh && it.sent_at.is_none_or(|at| at + REFRESH <= now);
        let Outage { first, newest, seen, has_ended, is_announced, .. } =
            news.or_else(|| self.outages.iter().find(is_stale))?;
        let until = (*has_ended && *is_announced).then_some(seen.at.max(first.since));
        let problem = Problem { id: first.id.clone(), since: first.since, until, ..newest.clone() };
        Some(Message { problem, subject: first.subject.clone(), is_refresh: news.is_none() })
    }

    /// Notes that the target has accepted a message.
    pub(super) fn confirm(&mut self, now: Instant, Message { problem, .. }: &Message) {
        if problem.until.is_some() {
            self.outages.retain(|outage| outage.first.id != problem.id);
        } else if let Some(outage) = self.outages.iter_mut().find(|outage| outage.first.id == problem.id) {
            (outage.is_announced, outage.sent_at) = (true, Some(now));
        }
    }

    /// Notes that another peer has announced exactly the open outages.
    pub(super) fn confirm_all(&mut self, now: Instant) {
        self.outages.retain_mut(|outage| {
            outage.is_announced |= !outage.has_ended;
            !outage.has_ended || (!outage.is_announced && now < outage.seen.clock + GAP + UNCONFIRMED_KEPT)
        });
    }

    /// A hash of the outages that the target knows as open.
    pub(super) fn announced_digest(&self) -> u32 {
        self.digest(|outage| outage.is_announced)
    }

    /// The value of [`Self::announced_digest`] after all messages.
    pub(super) fn wanted_digest(&self) -> u32 {
        self.digest(|outage| !outage.has_ended)
    }

    /// It uses the newest IDs, because a peer that has started later does not know the first ones.
    fn digest(&self, counts: impl Fn(&Outage) -> bool) -> u32 {
        let problems = self.outages.iter().filter(|outage| counts(outage)).map(|outage| &outage.newest);
        let hashes = problems.map(|it| short_hash(&format!("{} {}", it.id, it.severity == Severity::Critical)));
        hashes.fold(0, u32::wrapping_add)
    }
}

impl Outage {
    fn continue_as(&mut self, problem: &Problem, now: ClockReading) {
        (self.seen, self.has_ended) = (now, false);
        // A warning that becomes critical is news.
        self.is_announced &= problem.severity >= self.newest.severity || problem.silence.is_some();
        // The cause disappears first when a problem fades.
        let fades = (&problem.id, problem.severity) == (&self.newest.id, self.newest.severity)
            && problem.evidence.len() < self.newest.evidence.len();
        if problem.severity <= self.newest.severity && !fades {
            self.newest = problem.clone();
        }
    }

    /// Whether a new problem describes the same outage. A common client is not enough if the problem began after this outage was last seen.
    fn is_refined_by(&self, new: &Problem) -> bool {
        let old = &self.newest;
        let has_common_client = new.affected.iter().any(|name| old.affected.contains(name));
        let overlaps = new.affected.contains(&old.subject)
            || old.affected.contains(&new.subject)
            || (has_common_client && new.since <= self.seen.at);
        !self.has_ended && new.severity <= old.severity && overlaps
    }

    /// The hosts that can report its symptoms.
    fn hosts(&self) -> impl Iterator<Item = &HostId> {
        let clients = self.newest.edges.iter().map(|edge| &edge.client);
        self.newest.parties.iter().chain(clients).filter_map(|party| party.host.as_ref())
    }

    fn end(&mut self, cluster: &Cluster) {
        self.has_ended = true;
        if self.hosts().any(|host| cluster.host(host).is_none()) {
            self.newest.impact = "A host has left the map, so scope cannot tell whether it works again".to_owned();
        } else {
            self.newest.impact.clear();
        }
    }
}
