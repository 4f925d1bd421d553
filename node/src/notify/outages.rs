//! Follows problems through time, and knows which messages a target still needs.
//!
//! An outage is a problem as people think of it. It outlasts a short gap, and a new diagnosis with another subject.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use probe::schedule::ClockReading;
use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::Timing;
use topology::problems::{PROBLEMS_MAX, Problem, Severity};
use topology::{Cluster, HostId};

use crate::duty::short_hash;

/// Time between two messages about an open outage, if the target needs them.
pub(super) const REFRESH: Duration = Duration::from_secs(60);

/// A dead sender can look live for 45 s. So a standby keeps an outage for this time, if it never saw the sender announce it.
const UNCONFIRMED_KEPT: Duration = Duration::from_secs(90);

/// The outage of a lost host ends after this time, although the host has not returned.
const LOST_KEPT: Duration = Duration::from_hours(24);

/// An outage is dropped this long after its end, even if the target has not accepted its messages.
const ENDED_KEPT: Duration = Duration::from_hours(24);

/// When a cause is repaired, its remaining symptoms can look like several problems. They end within this time.
const FADING: Duration = Duration::from_secs(12);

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
    /// The first description, with the summary and the kind that were announced.
    first: Problem,
    /// The last full description at the worst severity.
    newest: Problem,
    began: ClockReading,
    seen: ClockReading,
    has_ended: bool,
    /// Whether one of its hosts was missing at its end.
    is_end_unsure: bool,
    /// Whether the target knows that it has begun.
    is_announced: bool,
    /// The last message of this peer.
    sent_at: Option<Instant>,
    /// Failed attempts since then. A message that the target refuses must not block the others.
    failures: u32,
    /// When one of its hosts was last silent. The mesh forgets such a host after some minutes.
    lost_at: Option<Instant>,
}

/// An [`Outage`] as another process takes it over.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedOutage {
    first: Problem,
    newest: Problem,
    ended: Option<Timestamp>,
    is_end_unsure: bool,
    is_announced: bool,
    has_lost_host: bool,
}

/// The outages that are open, or whose end the target does not know yet. The oldest one is first.
#[derive(Debug)]
pub(super) struct Outages {
    /// Less severe problems begin no outage.
    least: Severity,
    needs_refresh: bool,
    timing: Timing,
    outages: Vec<Outage>,
    /// The IDs of the problems that may be remains of an outage, and when they were first seen.
    doubted: HashMap<String, Instant>,
}

impl Outages {
    pub(super) fn new(least: Severity, needs_refresh: bool, timing: Timing) -> Self {
        Self { least, needs_refresh, timing, outages: Vec::new(), doubted: HashMap::new() }
    }

    /// Adds the outages of another process. Their time limits begin again.
    pub(super) fn restore(&mut self, saved: Vec<SavedOutage>, now: ClockReading) {
        self.outages.extend(saved.into_iter().map(|it| Outage {
            began: ClockReading { at: it.first.since, ..now },
            seen: ClockReading { at: it.ended.unwrap_or(now.at), ..now },
            first: it.first,
            newest: it.newest,
            has_ended: it.ended.is_some(),
            is_end_unsure: it.is_end_unsure,
            is_announced: it.is_announced,
            sent_at: None,
            failures: 0,
            lost_at: it.has_lost_host.then_some(now.clock),
        }));
    }

    /// The result changes only if an outage does.
    pub(super) fn saved(&self) -> Vec<SavedOutage> {
        let save = |it: &Outage| SavedOutage {
            first: it.first.clone(),
            newest: it.newest.clone(),
            ended: it.has_ended.then_some(it.seen.at),
            is_end_unsure: it.is_end_unsure,
            is_announced: it.is_announced,
            has_lost_host: it.lost_at.is_some(),
        };
        self.outages.iter().map(save).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.outages.is_empty()
    }

    /// Takes all current problems.
    pub(super) fn observe(&mut self, now: ClockReading, cluster: &Cluster, problems: &[Problem]) {
        self.outages.retain(|it| !it.has_ended || it.seen.at.seconds_until(now.at) < ENDED_KEPT.as_secs());
        let least = self.least;
        let severe = || problems.iter().filter(move |problem| problem.severity <= least);
        for outage in &mut self.outages {
            let same = problems.iter().find(|problem| outage.newest.goes_on_as(problem));
            if let Some(problem) = same.filter(|problem| !outage.has_ended || problem.severity <= least) {
                outage.continue_as(problem, now);
            }
        }
        self.doubted.retain(|id, _| severe().any(|problem| problem.id == *id));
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
        for outage in self.outages.iter_mut().filter(|it| !it.has_ended) {
            // The symptoms of a silent host are unknown.
            if outage.has_lost_host(cluster, now.clock) || severe().any(|problem| problem.may_explain(&outage.newest)) {
                outage.seen = now;
            } else if now.clock.duration_since(outage.seen.clock) >= self.timing.outage_gap {
                outage.end(cluster);
            }
        }
    }

    fn begin(&mut self, problem: &Problem, seen: ClockReading) {
        let is_younger =
            |it: &Outage| !it.has_ended && it.began.at > problem.since && it.began.clock + FADING < seen.clock;
        if self.outages.iter().any(is_younger)
            && seen.clock < *self.doubted.entry(problem.id.clone()).or_insert(seen.clock) + FADING
        {
            return;
        }
        if self.outages.len() >= OUTAGES_MAX {
            let Some(oldest) = self.outages.iter().position(|outage| outage.has_ended) else { return };
            self.outages.remove(oldest);
        }
        let (first, newest) = (problem.clone(), problem.clone());
        self.outages.push(Outage {
            first,
            newest,
            began: seen,
            seen,
            has_ended: false,
            is_end_unsure: false,
            is_announced: false,
            sent_at: None,
            failures: 0,
            lost_at: None,
        });
    }

    /// The most urgent message. A standby only ends the outages that it has announced itself, for example in a partition.
    pub(super) fn next_message(&self, now: Instant, is_sender: bool) -> Option<Message> {
        let is_news = |it: &Outage| !it.is_announced || it.has_ended;
        let is_stale = |it: &Outage| self.needs_refresh && it.sent_at.is_none_or(|at| at + REFRESH <= now);
        let is_due =
            |it: &&Outage| if is_sender { is_news(it) || is_stale(it) } else { it.has_ended && it.sent_at.is_some() };
        let outage =
            self.outages.iter().filter(is_due).min_by_key(|it| (it.failures, !is_news(it), it.newest.severity))?;
        let Outage { first, newest, seen, has_ended, is_announced, .. } = outage;
        let until = (*has_ended && *is_announced).then_some(seen.at.max(first.since));
        let mut problem = Problem { id: first.id.clone(), since: first.since, until, ..newest.clone() };
        if until.is_some() {
            let unsure = "A host has left the map, so scope cannot tell whether it works again";
            problem.impact = if outage.is_end_unsure { unsure } else { "" }.to_owned();
            (problem.subject, problem.summary, problem.kind) =
                (first.subject.clone(), first.summary.clone(), first.kind.clone());
        }
        Some(Message { problem, subject: first.subject.clone(), is_refresh: !is_news(outage) })
    }

    /// Notes that the target has accepted a message.
    pub(super) fn confirm(&mut self, now: Instant, Message { problem, .. }: &Message) {
        if problem.until.is_some() {
            self.outages.retain(|outage| outage.first.id != problem.id);
        } else if let Some(outage) = self.outages.iter_mut().find(|outage| outage.first.id == problem.id) {
            (outage.is_announced, outage.sent_at, outage.failures) = (true, Some(now), 0);
        }
    }

    /// Notes that the target has not accepted a message.
    pub(super) fn fail(&mut self, Message { problem, .. }: &Message) {
        if let Some(outage) = self.outages.iter_mut().find(|outage| outage.first.id == problem.id) {
            outage.failures = outage.failures.saturating_add(1);
        }
    }

    /// Notes that another peer has announced exactly the open outages.
    pub(super) fn confirm_all(&mut self, now: Instant) {
        self.outages.retain_mut(|outage| {
            outage.is_announced |= !outage.has_ended;
            let is_unknown_to_sender = !outage.is_announced || outage.sent_at.is_some();
            !outage.has_ended
                || (is_unknown_to_sender && now < outage.seen.clock + self.timing.outage_gap + UNCONFIRMED_KEPT)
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
        // A warning that becomes critical is news, but only after its silence.
        let is_worse = problem.severity < self.newest.severity;
        if is_worse && problem.silence.is_some() {
            return;
        }
        self.is_announced &= !is_worse;
        if problem.id != self.newest.id || !self.newest.says_more_than(problem) {
            self.newest = problem.clone();
        }
        if !self.is_announced && self.newest.id == self.first.id {
            (self.first.summary, self.first.kind) = (self.newest.summary.clone(), self.newest.kind.clone());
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

    fn has_lost_host(&mut self, cluster: &Cluster, now: Instant) -> bool {
        if self.hosts().any(|host| cluster.host(host).is_some_and(|host| !host.life.is_live())) {
            self.lost_at = Some(now);
        } else if self.hosts().all(|host| cluster.host(host).is_some()) {
            self.lost_at = None;
        }
        self.lost_at.is_some_and(|at| now < at + LOST_KEPT)
    }

    /// The hosts that can report its symptoms.
    fn hosts(&self) -> impl Iterator<Item = &HostId> {
        let clients = self.newest.edges.iter().map(|edge| &edge.client);
        self.newest.parties.iter().chain(clients).filter_map(|party| party.host.as_ref())
    }

    fn end(&mut self, cluster: &Cluster) {
        let lacks_host = self.hosts().any(|host| cluster.host(host).is_none());
        (self.has_ended, self.is_end_unsure) = (true, lacks_host);
    }
}
