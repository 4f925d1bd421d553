//! Records which notifications about the outages of a [`Tracker`] a target has received, and which are still due.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use diagnosis::{Outage, PROBLEMS_MAX, Phase, Problem, Severity, Tracker};
use probe::schedule::ClockReading;
use serde::{Deserialize, Serialize};
use topology::Timestamp;

use crate::duty::short_hash;

/// Time between two messages about an open outage, if the target needs them.
pub(super) const REFRESH: Duration = Duration::from_secs(60);

/// A dead sender can look live for 45 s. So a standby keeps an ended outage for this time, if it never saw the sender announce it.
const UNCONFIRMED_KEPT: Duration = Duration::from_secs(90);

/// An outage is dropped this long after its end, even if the target has not accepted its messages.
const ENDED_KEPT: Duration = Duration::from_hours(24);

/// Maximum number of announcements. While a target fails, the oldest ended ones give way.
const ANNOUNCEMENTS_MAX: usize = 2 * PROBLEMS_MAX;

/// The beginning of an outage, or its end if the problem has `until`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    /// The best description, with the ID and the start of the first one.
    pub(super) problem: Problem,
    /// The first subject. Like the ID, it never changes.
    pub(super) subject: String,
    pub(super) is_refresh: bool,
    /// Further beginnings, or further ends, that are sent together with it.
    pub(super) others: Vec<Self>,
}

/// The notification state of one outage for one target. Another process can take it over.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Announcement {
    /// The description in the first message.
    first: Problem,
    /// The best description so far.
    newest: Problem,
    ended: Option<Timestamp>,
    /// Whether one of its hosts was missing at its end.
    is_end_unsure: bool,
    /// Whether the target knows that it has begun.
    is_announced: bool,
    /// Unused, but 0.3.0 cannot read an announcement without it.
    #[serde(default)]
    has_lost_host: bool,
    /// When this peer has noticed its end.
    #[serde(skip)]
    end_noticed_at: Option<Instant>,
    /// The last message of this peer.
    #[serde(skip)]
    sent_at: Option<Instant>,
    /// Failed attempts since then. A message that the target refuses must not block the others.
    #[serde(skip)]
    failures: u32,
}

/// The announcements of the outages that are open, or whose end the target does not know yet. The oldest one is first.
#[derive(Debug)]
pub(super) struct Announcements {
    /// Less severe problems cause no message.
    least: Severity,
    needs_refresh: bool,
    pub(super) all: Vec<Announcement>,
}

impl Announcements {
    pub(super) fn new(least: Severity, needs_refresh: bool) -> Self {
        Self { least, needs_refresh, all: Vec::new() }
    }

    /// Call this after each round of the tracker.
    pub(super) fn follow(&mut self, now: ClockReading, tracker: &Tracker) {
        self.all.retain(|announcement| {
            announcement.ended.is_none_or(|end| end.seconds_until(now.at) < ENDED_KEPT.as_secs())
        });
        // A silence prevents new announcements. One that has begun still ends with a message.
        let least = self.least;
        let is_news = |outage: &Outage| {
            outage.phase == Phase::Firing
                && outage.current.as_ref().is_some_and(|problem| problem.severity <= least && problem.silence.is_none())
        };
        let open = || tracker.outages().iter().filter(|outage| outage.phase != Phase::Ended);
        for announcement in &mut self.all {
            // Its outage can have become part of another one, or the tracker can have started again.
            let newest = &announcement.newest;
            let is_merged = !tracker.outages().iter().any(|outage| outage.best.reference == newest.reference);
            let is_same = |problem: &Problem| {
                (problem.reference == newest.reference && problem.severity <= newest.severity)
                    || newest.goes_on_as(problem)
                    || (is_merged && problem.explains(newest))
            };
            let may_continue =
                |outage: &&Outage| is_same(&outage.best) && (announcement.ended.is_none() || is_news(outage));
            match open()
                .filter(may_continue)
                .min_by_key(|outage| outage.best.reference != announcement.newest.reference)
            {
                Some(outage) => announcement.continue_as(outage),
                None => announcement.end(now, tracker),
            }
        }
        for outage in open().filter(|outage| is_news(outage)) {
            // A target knows an outage by its first ID, so two open ones cannot have the same.
            let problem = &outage.best;
            if !self.all.iter().any(|known| known.newest.reference == problem.reference || known.first.id == problem.id)
            {
                self.begin(problem);
            }
        }
    }

    fn begin(&mut self, problem: &Problem) {
        if self.all.len() >= ANNOUNCEMENTS_MAX {
            let Some(oldest) = self.all.iter().position(|announcement| announcement.ended.is_some()) else { return };
            self.all.remove(oldest);
        }
        let problem = Problem { silence: None, ..problem.clone() };
        self.all.push(Announcement {
            first: problem.clone(),
            newest: problem,
            ended: None,
            is_end_unsure: false,
            is_announced: false,
            has_lost_host: false,
            end_noticed_at: None,
            sent_at: None,
            failures: 0,
        });
    }

    /// The most urgent message. If more than `single_max` beginnings or ends are due, it has them all. A standby only ends the outages that
    /// it has announced itself, for example in a partition.
    pub(super) fn next_message(&self, now: Instant, is_sender: bool, single_max: usize) -> Option<Message> {
        let is_due = |announcement: &&Announcement| {
            let is_stale = self.needs_refresh && announcement.sent_at.is_none_or(|at| at + REFRESH <= now);
            if is_sender {
                announcement.is_news() || is_stale
            } else {
                announcement.ended.is_some() && announcement.sent_at.is_some()
            }
        };
        let urgency = |announcement: &&Announcement| {
            (announcement.failures, !announcement.is_news(), announcement.newest.severity)
        };
        let first = self.all.iter().filter(is_due).min_by_key(urgency)?.message();
        let mut others: Vec<Message> = self.all.iter().filter(is_due).map(Announcement::message).collect();
        others.retain(|other| other.problem.until.is_some() == first.problem.until.is_some());
        if others.len() <= single_max {
            return Some(first);
        }
        Problem::sort_fairly(&mut others, |other| &other.problem);
        others.retain(|other| other.problem.id != first.problem.id);
        Some(Message { others, ..first })
    }

    /// Notes that the target has accepted a message.
    pub(super) fn confirm(&mut self, now: Instant, Message { problem, others, .. }: &Message) {
        others.iter().for_each(|other| self.confirm(now, other));
        if problem.until.is_some() {
            self.all.retain(|announcement| announcement.first.id != problem.id);
        } else if let Some(announcement) = self.with_id(&problem.id) {
            announcement.is_announced = true;
            announcement.sent_at = Some(now);
            announcement.failures = 0;
        }
    }

    /// Notes that the target has not accepted a message.
    pub(super) fn fail(&mut self, Message { problem, .. }: &Message) {
        if let Some(announcement) = self.with_id(&problem.id) {
            announcement.failures = announcement.failures.saturating_add(1);
        }
    }

    /// Notes that another peer has announced exactly the open outages.
    pub(super) fn confirm_all(&mut self, now: Instant) {
        self.all.retain_mut(|announcement| {
            announcement.is_announced |= announcement.ended.is_none();
            let is_unknown_to_sender = !announcement.is_announced || announcement.sent_at.is_some();
            announcement.end_noticed_at.is_none_or(|end| is_unknown_to_sender && now < end + UNCONFIRMED_KEPT)
        });
    }

    /// The reference of each outage that the target knows, and since when. For a new one, that is `now`.
    pub(super) fn times(&mut self, now: Timestamp) -> Vec<(String, Timestamp)> {
        let announced = self.all.iter_mut().filter(|announcement| announcement.is_announced);
        announced.map(|it| (it.newest.reference.clone(), *it.first.notified.get_or_insert(now))).collect()
    }

    /// A hash of the outages that the target knows as open.
    pub(super) fn announced_digest(&self) -> u32 {
        self.digest(|announcement| announcement.is_announced)
    }

    /// The value of [`Self::announced_digest`] after all messages.
    pub(super) fn wanted_digest(&self) -> u32 {
        self.digest(|announcement| announcement.ended.is_none())
    }

    /// It uses each of the newest IDs once, because a peer that has started later does not know the first ones.
    fn digest(&self, counts: impl Fn(&&Announcement) -> bool) -> u32 {
        let problems = self.all.iter().filter(counts).map(|announcement| &announcement.newest);
        let hashes =
            problems.map(|problem| short_hash(&format!("{} {}", problem.id, problem.severity == Severity::Critical)));
        BTreeSet::from_iter(hashes).into_iter().fold(0, u32::wrapping_add)
    }

    fn with_id(&mut self, id: &str) -> Option<&mut Announcement> {
        self.all.iter_mut().find(|announcement| announcement.first.id == id)
    }
}

impl Announcement {
    /// Its outage for a tracker that starts again. `None` if it has ended.
    pub(super) fn open_problem(&self) -> Option<Problem> {
        self.ended.is_none().then(|| self.newest.clone())
    }

    fn is_news(&self) -> bool {
        !self.is_announced || self.ended.is_some()
    }

    fn continue_as(&mut self, outage: &Outage) {
        self.ended = None;
        self.end_noticed_at = None;
        // A warning that becomes critical is news, but only after its silence.
        let is_worse = outage.best.severity < self.newest.severity;
        if is_worse && outage.current.as_ref().is_none_or(|problem| problem.silence.is_some()) {
            return;
        }
        self.is_announced &= !is_worse;
        self.newest = Problem { silence: None, ..outage.best.clone() };
    }

    fn end(&mut self, now: ClockReading, tracker: &Tracker) {
        self.end_noticed_at.get_or_insert(now.clock);
        if self.ended.is_none() {
            let outage = tracker.outages().iter().rfind(|outage| outage.best.reference == self.newest.reference);
            self.ended = Some(outage.map_or(now.at, Outage::seen_at));
            self.is_end_unsure = outage.is_some_and(|outage| outage.is_end_unsure);
        }
    }

    /// The message about the end has the best description too, so that it names the cause that was found in the end.
    fn message(&self) -> Message {
        let Self { first, newest, .. } = self;
        let until = self.ended.filter(|_| self.is_announced).map(|end| end.max(first.since));
        let mut problem = Problem { id: first.id.clone(), since: first.since, until, ..newest.clone() };
        if until.is_some() {
            let unsure = "A host has left the map, so scope cannot tell whether it works again";
            problem.impact = if self.is_end_unsure { unsure } else { "" }.to_owned();
        }
        Message { problem, subject: first.subject.clone(), is_refresh: !self.is_news(), others: Vec::new() }
    }
}
