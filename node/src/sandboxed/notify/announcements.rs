//! Records which notifications about the outages of a [`Tracker`] a target has received, and which are still due.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use diagnosis::{Basis, Kind, Outage, PROBLEMS_MAX, Phase, Problem, Severity, Tracker};
use probe::schedule::ClockReading;
use serde::{Deserialize, Serialize};
use topology::model::kind::Tag;
use topology::model::text::stable_hash;
use topology::{HostId, Timestamp};

use crate::shared::leader_election::short_hash;

/// Time between two messages about an open outage, if the target needs them.
pub(super) const REFRESH: Duration = Duration::from_secs(60);

/// A dead sender can look live for 45 s. So a standby keeps an ended outage for this time, if it never saw the sender announce it.
const UNCONFIRMED_KEPT: Duration = Duration::from_secs(90);

/// Another cause must hold for this time before it is worth the one update of an outage.
const UPDATE_AFTER: Duration = Duration::from_secs(20);

/// An outage of which the target has never learnt is dropped this long after its end.
const ENDED_KEPT: Duration = Duration::from_hours(24);

/// Maximum number of announcements. While a target fails, the oldest ended ones give way.
const ANNOUNCEMENTS_MAX: usize = 2 * PROBLEMS_MAX;

/// A notification about an outage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Message {
    /// The best description, with the ID and the start of the first one.
    pub(super) problem: Problem,
    /// The first subject. Like the ID, it never changes.
    pub(super) subject: String,
    pub(super) occasion: Occasion,
    /// Further beginnings, or further ends, that are sent together with it.
    pub(super) others: Vec<Self>,
}

/// Why a [`Message`] is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    /// The outage has begun, or has become critical.
    Beginning,
    /// Its cause has become known or has changed, or further hosts are lost.
    Update,
    /// The target would forget it otherwise.
    Refresh,
    /// It is over, so its problem has `until`.
    End,
}

/// The part of a description whose change is worth an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Diagnosis {
    subject: String,
    kind: Kind,
    basis: Basis,
    lost_hosts: BTreeSet<HostId>,
}

/// Who must tell the target that an outage has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum Owner {
    /// The peer that is the leader then.
    #[default]
    Sender,
    /// This peer, even if it is no longer the leader: after a partition, the new sender may not know the outage. If this peer ends, a standby that
    /// knows the outage takes over.
    ThisRun,
    /// This peer, also after a restart, because no other peer knows the outage.
    ThisPeer,
}

/// The notification state of one outage for one target. Another process can take it over.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Announcement {
    /// The description in the first message.
    first: Problem,
    /// The best description so far.
    newest: Problem,
    ended: Option<Timestamp>,
    /// What the target knows about it. `None` until it knows that it has begun.
    told: Option<Diagnosis>,
    /// Whether the target has got an update.
    #[serde(default)]
    is_updated: bool,
    #[serde(default)]
    owner: Owner,
    /// Whether the last round had its problem.
    #[serde(skip)]
    is_current: bool,
    /// Whether it has ended more than [`ENDED_KEPT`] ago.
    #[serde(skip)]
    is_old: bool,
    /// Since when an update has been due, or will be.
    #[serde(skip)]
    update_at: Option<Instant>,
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
        // Only a message shows that a failing target works again, and the heartbeat waits for that. So the last one stays.
        let last_failed = self.all.iter().rfind(|it| it.failures > 0).map(|it| it.first.reference.clone());
        self.all.retain_mut(|announcement| {
            announcement.is_old =
                announcement.ended.is_some_and(|end| end.seconds_until(now.at) >= ENDED_KEPT.as_secs());
            announcement.is_worth_sending() || last_failed.as_ref() == Some(&announcement.first.reference)
        });
        // A silence prevents new announcements. One that has begun still ends with a message.
        let least = self.least;
        let is_news = |outage: &Outage| {
            outage.phase == Phase::Firing
                && !outage.is_after_maintenance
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
                Some(outage) => announcement.continue_as(outage, now.clock),
                None => announcement.end(now, tracker),
            }
        }
        for outage in open().filter(|outage| is_news(outage)) {
            let problem = &outage.best;
            // The end of an earlier outage of its subject must go first.
            let blocks = |known: &Announcement| {
                known.newest.reference == problem.reference || (known.first.id == problem.id && known.ended.is_some())
            };
            if !self.all.iter().any(blocks) {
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
        let mut first = problem.clone();
        // A target knows an outage by its first ID, and an open one can have moved on from this subject.
        if self.with_id(&first.id).is_some() {
            first.id = format!("{:016x}", stable_hash(&first.reference));
        }
        self.all.push(Announcement {
            first,
            newest: problem,
            ended: None,
            told: None,
            is_updated: false,
            owner: Owner::Sender,
            is_current: false,
            is_old: false,
            update_at: None,
            end_noticed_at: None,
            sent_at: None,
            failures: 0,
        });
    }

    /// The most urgent message. If more than `single_max` beginnings or ends are due, it has them all. A standby only ends the outages that
    /// it [owns](Owner).
    pub(super) fn next_message(&self, now: Instant, is_sender: bool, single_max: usize) -> Option<Message> {
        let occasion = |announcement: &Announcement| {
            let is_stale = self.needs_refresh && announcement.sent_at.is_none_or(|at| at + REFRESH <= now);
            match (&announcement.told, announcement.ended) {
                (Some(_), Some(_)) if is_sender || announcement.owner != Owner::Sender => Some(Occasion::End),
                _ if !is_sender => None,
                (None, _) => Some(Occasion::Beginning),
                _ if is_stale => Some(Occasion::Refresh),
                _ => announcement.update_at.is_some_and(|at| at <= now).then_some(Occasion::Update),
            }
        };
        // Several announcements can have become one outage. Its first one brings the news.
        let is_first = |announcement: &Announcement| {
            let first = self.all.iter().find(|other| other.newest.reference == announcement.newest.reference);
            first.is_some_and(|first| std::ptr::eq(first, announcement))
        };
        let due = || {
            let all = self.all.iter().filter_map(|announcement| Some((announcement, occasion(announcement)?)));
            all.filter(|(announcement, occasion)| *occasion != Occasion::Update || is_first(announcement))
        };
        let message = |(announcement, occasion): (&Announcement, Occasion)| announcement.message(occasion);
        let urgency = |(announcement, occasion): &(&Announcement, Occasion)| {
            (announcement.failures, *occasion == Occasion::Refresh, announcement.newest.severity)
        };
        let first = due().min_by_key(urgency).map(message)?;
        let mut others: Vec<Message> = due().map(message).collect();
        others.retain(|other| other.problem.until.is_some() == first.problem.until.is_some());
        if others.len() <= single_max {
            return Some(first);
        }
        Problem::sort_fairly(&mut others, |other| &other.problem);
        others.retain(|other| other.problem.id != first.problem.id);
        Some(Message { others, ..first })
    }

    /// Notes that the target has accepted a message.
    pub(super) fn confirm(&mut self, now: Instant, Message { problem, others, occasion, .. }: &Message) {
        others.iter().for_each(|other| self.confirm(now, other));
        if problem.until.is_some() {
            self.all.retain(|announcement| announcement.first.id != problem.id);
        } else if let Some(announcement) = self.with_id(&problem.id) {
            announcement.note_told(*occasion == Occasion::Update);
            announcement.sent_at = Some(now);
            announcement.failures = 0;
        }
        self.all.retain(Announcement::is_worth_sending);
    }

    /// Notes that the target has not accepted a message.
    pub(super) fn fail(&mut self, Message { problem, .. }: &Message) {
        if let Some(announcement) = self.with_id(&problem.id) {
            announcement.failures = announcement.failures.saturating_add(1);
        }
    }

    /// Notes that this peer is the sender, so that it owns the outages that the target knows.
    pub(super) fn take_over(&mut self, has_standby: bool) {
        for announcement in self.all.iter_mut().filter(|announcement| announcement.told.is_some()) {
            // A peer that returns when an outage fades has not seen it.
            if announcement.is_transferable() && (announcement.is_current || announcement.owner == Owner::Sender) {
                announcement.owner = if has_standby { Owner::ThisRun } else { Owner::ThisPeer };
            }
        }
    }

    /// Notes that the sender knows other outages than this peer, as after a partition. So nobody would take over those that this peer owns.
    pub(super) fn keep_own(&mut self) {
        for announcement in self.all.iter_mut().filter(|announcement| announcement.owner == Owner::ThisRun) {
            announcement.owner = Owner::ThisPeer;
        }
    }

    /// Notes that another peer has become the leader with the same outages, because this one cannot reach the target.
    pub(super) fn hand_over(&mut self) {
        let transferable = self.all.iter_mut().filter(|announcement| announcement.is_transferable());
        transferable.for_each(|announcement| announcement.owner = Owner::Sender);
    }

    /// Continues with the announcements of an earlier run.
    pub(super) fn restore(&mut self, saved: Vec<Announcement>) {
        self.all = saved;
        for announcement in self.all.iter_mut().filter(|announcement| announcement.owner == Owner::ThisRun) {
            announcement.owner = Owner::Sender;
        }
    }

    /// Notes that another peer has announced exactly the open outages.
    pub(super) fn confirm_all(&mut self, now: Instant) {
        self.all.retain_mut(|announcement| {
            // The digest does not show an update. A sender that is still live has sent it.
            let is_update_sent = announcement.update_at.is_some_and(|at| at + UNCONFIRMED_KEPT <= now);
            if announcement.ended.is_none() && (announcement.told.is_none() || is_update_sent) {
                announcement.note_told(is_update_sent);
            }
            announcement.end_noticed_at.is_none_or(|end| match announcement.told {
                Some(_) => announcement.owner != Owner::Sender,
                None => now < end + UNCONFIRMED_KEPT,
            })
        });
    }

    /// The reference of each outage that the target knows, and since when. For a new one, that is `now`.
    pub(super) fn times(&mut self, now: Timestamp) -> Vec<(String, Timestamp)> {
        let announced = self.all.iter_mut().filter(|announcement| announcement.told.is_some());
        announced.map(|it| (it.newest.reference.clone(), *it.first.notified.get_or_insert(now))).collect()
    }

    /// A hash of the outages that the target knows as open.
    pub(super) fn announced_digest(&self) -> u32 {
        self.digest(|announcement| announcement.told.is_some())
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

    fn is_worth_sending(&self) -> bool {
        self.told.is_some() || !self.is_old
    }

    /// Whether another peer can end it. One that has come later knows only its newest ID, and the target knows the first one.
    fn is_transferable(&self) -> bool {
        self.owner != Owner::ThisPeer || self.first.id == self.newest.id
    }

    fn note_told(&mut self, is_update: bool) {
        self.told = Some(Diagnosis::of(&self.newest));
        self.is_updated |= is_update;
        self.update_at = None;
    }

    fn continue_as(&mut self, outage: &Outage, now: Instant) {
        self.ended = None;
        self.is_old = false;
        self.end_noticed_at = None;
        self.is_current = outage.current.is_some();
        let is_silent = outage.current.as_ref().is_none_or(|problem| problem.silence.is_some());
        // A warning that becomes critical is news, but only after its silence.
        if outage.best.severity < self.newest.severity {
            if is_silent {
                return;
            }
            self.told = None;
        }
        let new = Diagnosis::of(&outage.best);
        let has_held = new == Diagnosis::of(&self.newest);
        let is_news = self.told.as_mut().is_some_and(|told| {
            // Each further host is an outage of its own, also one that has returned in between.
            let has_further_host = !told.lost_hosts.is_empty() && !new.lost_hosts.is_subset(&told.lost_hosts);
            if self.is_updated && !has_further_host && !new.lost_hosts.is_empty() {
                told.lost_hosts.clone_from(&new.lost_hosts);
            }
            has_further_host || (!self.is_updated && new.has_other_cause_than(told))
        });
        self.update_at =
            (is_news && !is_silent).then(|| self.update_at.filter(|_| has_held).unwrap_or(now + UPDATE_AFTER));
        self.newest = Problem { silence: None, ..outage.best.clone() };
    }

    /// The message about the end repeats the best description that has held, so that it names the cause.
    fn end(&mut self, now: ClockReading, tracker: &Tracker) {
        self.end_noticed_at.get_or_insert(now.clock);
        self.update_at = None;
        self.is_current = false;
        if self.ended.is_none() {
            let outage = tracker.outages().iter().rfind(|outage| outage.best.reference == self.newest.reference);
            self.ended = Some(outage.map_or(now.at, Outage::seen_at));
            if let Some(last) = outage.map(Outage::in_hindsight).filter(|last| last.severity == self.newest.severity) {
                self.newest = Problem { until: None, ..last };
            }
        }
    }

    fn message(&self, occasion: Occasion) -> Message {
        let Self { first, newest, .. } = self;
        let mut problem = Problem { id: first.id.clone(), since: first.since, end_note: None, ..newest.clone() };
        if occasion == Occasion::End {
            problem.until = self.ended.map(|end| end.max(first.since));
            problem.end_note.clone_from(&newest.end_note);
            problem.impact = newest.end_note.clone().unwrap_or_default();
        }
        Message { problem, subject: first.subject.clone(), occasion, others: Vec::new() }
    }
}

impl Diagnosis {
    fn of(problem: &Problem) -> Self {
        let lost_hosts = problem.hosts().filter(|_| problem.is_of_lost_hosts()).cloned().collect();
        Self { subject: problem.subject.clone(), kind: problem.kind, basis: problem.basis, lost_hosts }
    }

    /// People stop and restart what is broken, so that is no news to them.
    fn has_other_cause_than(&self, told: &Self) -> bool {
        if !self.lost_hosts.is_empty() {
            return self.lost_hosts != told.lost_hosts;
        }
        let is_other_fault = self.kind != told.kind && !self.kind.is(Tag::Requested) && self.basis == Basis::Fault;
        self.subject != told.subject || is_other_fault || (self.basis < told.basis && !self.kind.is(Tag::Requested))
    }
}
