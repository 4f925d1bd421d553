//! Follows the problems through time. The list of problems, the notifications and the tenants all use it, so they agree.
//!
//! An *outage* is a problem as people think of it. It outlasts a short gap, a new diagnosis with another subject, and the effects that
//! remain for a while after its cause has been repaired.
//!
//! ```text
//! pending ── has lasted for some seconds ──▶ firing ── is missing for half a minute, or is dismissed ──▶ ended
//! ```
//!
//! A critical outage that is missing only because nobody could report it stays open. The module `witnesses` decides that.

mod descriptions;
mod witnesses;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use topology::model::kind::{KindClass, Tag};
use topology::{Cluster, Timestamp, Timing};

use self::descriptions::{
    common_effect, has_other_cause, has_other_lost_hosts, has_own_impact, is_better_description, is_correction,
    is_guess, is_new_fault_of, names_better_cause,
};
use crate::problem::{Basis, LIST_MAX, PROBLEMS_MAX, Problem, ProblemEdge, Severity, id_of, reference};
use crate::wording::cut;
use crate::{Moment, Silence, SilenceKind, Silences};
use witnesses::Absence;

/// A new outage is pending for this time, so that the symptoms of all hosts can arrive.
const PENDING: Duration = Duration::from_secs(4);

/// After its cause has gone, the effects continue an outage for at most this time. Clients retry with a backoff.
const REMAINS_MAX: Duration = Duration::from_mins(2);

/// A cause that has held for this time is final. What happens later, such as a stall of the machine, cannot have begun the outage.
const SETTLED_AFTER: Duration = Duration::from_mins(2);

/// While its cause is still there, or if they are only warnings, former effects become problems of their own after this time.
const SPLIT_AFTER: Duration = Duration::from_secs(20);

/// While an outage fades, its diagnosis can change. So a description that is no better must hold for this time to be the last word.
const HELD_AFTER: Duration = Duration::from_mins(1);

/// Maximum number of ended outages of each severity. So warnings never displace a critical one.
const ENDED_MAX: usize = 128;

/// Maximum number of outages that have not ended.
const OPEN_MAX: usize = 2 * PROBLEMS_MAX;

/// The second half of these is reserved for hosts with fewer outages than this.
const CROWDED_HOST_MAX: usize = 8;

/// The peers notice the beginning of an outage within this many seconds of each other.
const REFERENCE_SLACK_S: u64 = 120;

/// The stage of an [`Outage`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// It is listed, but too young for a notification.
    #[default]
    Pending,
    /// It has lasted.
    Firing,
    /// It is over.
    Ended,
}

/// One outage, from its first diagnosis to its end.
#[derive(Debug, Default)]
pub struct Outage {
    /// The description that says the most, with the first reference and the earliest beginning.
    pub best: Problem,
    /// Its description in the last round. `None` if it was missing, although somebody could have reported it.
    pub current: Option<Problem>,
    /// Whether it is missing only because a later problem explains its symptoms too.
    is_hidden: bool,
    /// Its stage.
    pub phase: Phase,
    /// Whether its maintenance has just ended. A repair needs some time to show, so it is no news yet.
    pub is_after_maintenance: bool,
    /// When it was last under maintenance.
    maintained_at: Option<Duration>,
    began_at: Duration,
    /// Since when `best` has had its cause.
    explained_at: Duration,
    /// Whether that cause was settled before the restart of this peer, which can have lost what it knew about it.
    was_settled: bool,
    /// The beginning of its first description, which can have been a warning.
    first_since: Timestamp,
    /// Until when it was a problem, and until when this was not only its remains.
    seen_at: Timestamp,
    cause_seen_at: Timestamp,
    /// Whether the last round had its cause.
    has_cause: bool,
    /// When a fault of its subject was last seen.
    fault_seen_at: Option<Duration>,
    /// Until then, it was not known to be over.
    open_at: Duration,
    /// Its former effects that are problems by themselves, and since when.
    remains: BTreeMap<String, Duration>,
    /// The description that `best` has replaced without being better, until `best` has held.
    former_best: Option<Problem>,
    /// See [`Problem::end_note`].
    end_note: Option<String>,
}

/// The open outages, and the last ones that have ended.
#[derive(Debug, Default)]
pub struct Tracker {
    timing: Timing,
    /// The oldest is first.
    outages: Vec<Outage>,
}

impl Tracker {
    /// A tracker without outages.
    #[must_use]
    pub fn new(timing: Timing) -> Self {
        Self { timing, ..Self::default() }
    }

    /// Continues from an earlier result of [`Self::saved`] or [`Self::past`]. Call this before the first round.
    pub fn restore(&mut self, saved: Vec<Problem>, now: Timestamp) {
        self.outages.retain(|outage| saved.iter().all(|problem| problem.reference != outage.best.reference));
        self.outages.extend(saved.into_iter().map(|problem| Outage::restored(problem, now)));
    }

    /// Takes all current problems. Of `cluster`, only the hosts with their liveness, their status and their sites count.
    pub fn observe(&mut self, now: Moment, cluster: &Cluster, problems: &[Problem], silences: &Silences) {
        for outage in &mut self.outages {
            outage.end_if_dismissed(now, cluster, silences);
            outage.begin_round(now, &self.timing);
        }
        let is_verdict = |problem: &&Problem| {
            !witnesses::are_all_starting(cluster, problem) && silences.dismissal(cluster, problem).is_none()
        };
        let problems = Vec::from_iter(problems.iter().filter(is_verdict).filter_map(|it| self.without_past(it, now)));
        let mut others = Vec::new();
        for problem in &problems {
            match self.position_for(problem) {
                Some(position) => self.outages[position].continue_as(problem, now),
                None => others.push(problem),
            }
        }
        others.iter().for_each(|problem| self.take_new(problem, now));
        self.merge_effects(now);
        for outage in self.outages.iter_mut().filter(|outage| outage.phase != Phase::Ended) {
            outage.remains.retain(|subject, _| others.iter().any(|problem| problem.subject == *subject));
            outage.end_round(now, cluster, &self.timing);
            if let Some(current) = &mut outage.current {
                current.silence = silences.covering(cluster, current, now.at).cloned();
                let is_maintained = current.silence.as_ref().is_some_and(|it| it.kind == SilenceKind::Maintenance);
                outage.maintained_at = is_maintained.then_some(now.uptime).or(outage.maintained_at);
            }
            outage.is_after_maintenance =
                outage.maintained_at.is_some_and(|at| now.since(at) < self.timing.check_interval);
        }
        for severity in [Severity::Critical, Severity::Warning] {
            let is_ended = |outage: &Outage| outage.phase == Phase::Ended && outage.best.severity == severity;
            let excess = self.outages.iter().filter(|outage| is_ended(outage)).count().saturating_sub(ENDED_MAX);
            self.outages.extract_if(.., |outage| is_ended(outage)).take(excess).for_each(drop);
        }
    }

    /// All outages. The oldest is first.
    #[must_use]
    pub fn outages(&self) -> &[Outage] {
        &self.outages
    }

    /// The problems of the last round, one for each outage. The worst and then the oldest one is first.
    #[must_use]
    pub fn current(&self) -> Vec<Problem> {
        let mut current: Vec<Problem> = self.outages.iter().filter_map(|outage| outage.current.clone()).collect();
        current.sort_by(Problem::compare_urgency);
        current
    }

    /// The outages that were missing in the last round, each with its best description and its end. The last one is first.
    #[must_use]
    pub fn past(&self) -> Vec<Problem> {
        let mut past: Vec<Problem> =
            self.outages.iter().filter(|outage| !outage.lasts()).map(Outage::in_hindsight).collect();
        past.sort_by_key(|problem| problem.until);
        past.reverse();
        past
    }

    /// Changes when an outage begins, ends or gets another summary, and so when the result of [`Self::saved`] is worth storing.
    #[must_use]
    pub fn version(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for Outage { best, phase, .. } in &self.outages {
            (&best.reference, &best.summary, best.notified, *phase == Phase::Ended).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// The state for [`Self::restore`]. The result changes only if an outage does.
    #[must_use]
    pub fn saved(&self) -> Vec<Problem> {
        let save =
            |outage: &Outage| if outage.phase == Phase::Ended { outage.in_hindsight() } else { outage.best.clone() };
        self.outages.iter().map(save).collect()
    }

    /// The outage that a [`Problem::reference`] of any peer names. For an ID or a subject, this is its last outage.
    #[must_use]
    pub fn find(&self, reference: &str) -> Option<Problem> {
        let outage = &self.outages[self.position_of(reference)?];
        let shown = outage.current.as_ref().or(outage.is_hidden.then_some(&outage.best));
        Some(shown.cloned().unwrap_or_else(|| outage.in_hindsight()))
    }

    /// Notes the first notification about an outage.
    pub fn note_notification(&mut self, reference: &str, at: Timestamp) {
        if let Some(position) = self.position_of(reference) {
            self.outages[position].best.notified.get_or_insert(at);
        }
    }

    fn position_of(&self, reference: &str) -> Option<usize> {
        let (id, seconds) = match reference.split_once('-') {
            _ if !Problem::is_reference(reference) => (id_of(reference), None),
            Some((id, seconds)) => (id.to_owned(), Some(seconds.parse::<u64>().ok()?)),
            None => (reference.to_owned(), None),
        };
        let all = self.outages.iter().enumerate().rev();
        let candidates = all
            .filter(|(_, outage)| outage.involves(&id) && seconds.is_none_or(|seconds| outage.has_lasted_at(seconds)));
        let (position, _) = candidates.min_by_key(|(_, outage)| {
            seconds.map(|seconds| (outage.best.id != id, seconds.abs_diff(outage.best.since.0 / 1000)))
        })?;
        Some(position)
    }

    /// The open outage that a problem continues.
    fn position_for(&self, problem: &Problem) -> Option<usize> {
        let open = self.outages.iter().enumerate().rev().filter(|(_, outage)| outage.phase != Phase::Ended);
        let candidates = open.filter(|(_, outage)| {
            outage.best.goes_on_as(problem) && (outage.best.id == problem.id || outage.current.is_none())
        });
        let best = candidates.min_by_key(|(_, outage)| (outage.best.id != problem.id, outage.best.severity));
        best.map(|(position, _)| position)
    }

    /// Symptoms can outlast an outage that has ended. They neither bring it back, nor give a later one their beginning or their logs.
    /// `None` if nothing else is left of the problem.
    fn without_past(&self, problem: &Problem, now: Moment) -> Option<Problem> {
        let open = self.position_for(problem).map(|position| &self.outages[position].best);
        let is_related = |old: &Problem| {
            let is_connected = old.explains.contains(&problem.subject) || problem.explains.contains(&old.subject);
            old.id == problem.id || (is_connected && old.severity == Severity::Critical && !problem.is_fault())
        };
        let ended = self.outages.iter().filter(|outage| outage.phase == Phase::Ended && is_related(&outage.best));
        let ended_before = |end: &Timestamp| open.is_none_or(|open| *end <= open.since);
        // A problem without a beginning has the time 0.
        let last_end = ended.map(Outage::seen_at).filter(ended_before).max().unwrap_or(Timestamp(1));
        let mut problem = problem.clone();
        if problem.since < last_end {
            if open.is_none() && !problem.is_fault() && problem.quiet_since.is_some_and(|at| at <= last_end) {
                return None;
            }
            problem.since = open.map_or(now.at, |open| open.since);
            problem.reference = reference(&problem.id, problem.since);
            problem.differences.retain(|difference| difference.log.is_none() || difference.since >= last_end);
        }
        Some(problem)
    }

    /// Takes a problem whose subject has no outage.
    fn take_new(&mut self, problem: &Problem, now: Moment) {
        let is_full = self.is_full_for(problem);
        let mut open = self.outages.iter_mut().filter(|outage| outage.phase != Phase::Ended);
        let is_taken =
            open.any(|outage| outage.take_as_new_diagnosis(problem, now) || outage.take_as_remains(problem, now));
        if !is_taken && !is_full {
            self.outages.push(Outage::new(problem, now));
        }
    }

    /// Beyond [`PROBLEMS_MAX`], only hosts with few outages get further ones.
    fn is_full_for(&self, problem: &Problem) -> bool {
        let open = self.outages.iter().filter(|outage| outage.phase != Phase::Ended);
        let of_same_host = open.clone().filter(|outage| outage.best.hosts().next() == problem.hosts().next()).count();
        let total = open.count();
        total >= OPEN_MAX || (total >= PROBLEMS_MAX && of_same_host >= CROWDED_HOST_MAX)
    }

    /// An outage that has turned out to be the effect of another one becomes part of that. With a settled cause of its
    /// own, it only stays open while the other one hides it.
    fn merge_effects(&mut self, now: Moment) {
        let mut position = 0;
        while let Some(effect) = self.outages.get(position) {
            let Some(cause) = self.outages.iter().position(|cause| effect.is_effect_of(cause, now)) else {
                position += 1;
                continue;
            };
            if effect.is_settled(&self.outages[cause].best, now) {
                self.outages[position].is_hidden = true;
                self.outages[position].seen_at = now.at;
                position += 1;
                continue;
            }
            let effect = self.outages.remove(position);
            self.outages[cause - usize::from(cause > position)].remember(&effect.best);
        }
    }
}

impl Outage {
    /// Until when it was a problem.
    #[must_use]
    pub fn seen_at(&self) -> Timestamp {
        self.seen_at.max(self.best.since)
    }

    fn new(problem: &Problem, now: Moment) -> Self {
        Self {
            best: problem.clone(),
            current: Some(problem.clone()),
            began_at: now.uptime,
            explained_at: now.uptime,
            first_since: problem.since,
            seen_at: now.at,
            cause_seen_at: now.at,
            has_cause: true,
            open_at: now.uptime,
            ..Self::default()
        }
    }

    fn restored(mut problem: Problem, now: Timestamp) -> Self {
        let until = problem.until.take();
        let end_note = problem.end_note.take();
        let outage = Self::new(&problem, Moment { uptime: Duration::ZERO, at: until.unwrap_or(now) });
        match until {
            Some(_) => Self { phase: Phase::Ended, current: None, end_note, ..outage },
            None => {
                let was_settled = problem.since.seconds_until(now) >= SETTLED_AFTER.as_secs();
                Self { phase: Phase::Firing, was_settled, ..outage }
            }
        }
    }

    fn end_if_dismissed(&mut self, now: Moment, cluster: &Cluster, silences: &Silences) {
        let shown = self.current.as_ref().or(self.is_hidden.then_some(&self.best));
        let Some(Silence { person, .. }) = shown.and_then(|problem| silences.dismissal(cluster, problem)) else {
            return;
        };
        let person = if person.is_empty() { "Somebody" } else { person };
        self.end(Some(cut(format!("{person} has dismissed it, and scope has seen no recovery"))));
        self.seen_at = now.at;
    }

    fn end(&mut self, note: Option<String>) {
        self.phase = Phase::Ended;
        self.current = None;
        self.is_hidden = false;
        self.end_note = note;
        if let Some(former) = self.former_best.take() {
            let fading = std::mem::replace(&mut self.best, former);
            self.best.reference.clone_from(&fading.reference);
            self.remember_effects(&fading);
        }
    }

    /// An outage of the last round has lasted until this one, unless this peer has stalled in between.
    fn begin_round(&mut self, now: Moment, timing: &Timing) {
        if self.lasts() {
            if self.seen_at.seconds_until(now.at) < timing.outage_gap.as_secs() {
                self.seen_at = now.at;
            }
            self.open_at = now.uptime;
        }
        self.current = None;
        self.is_hidden = false;
        self.has_cause = false;
    }

    /// Whether it is missing in this round because the diagnosis now explains it by `cause`.
    fn is_effect_of(&self, cause: &Outage, now: Moment) -> bool {
        let Some(cause) = &cause.current else { return false };
        let has_just_gone = self.open_at == now.uptime;
        self.phase != Phase::Ended
            && self.current.is_none()
            && cause.explains(&self.best)
            && (has_just_gone || cause.since <= self.seen_at)
    }

    /// Whether its subject, one of its effects or one of its suspects has this ID.
    fn involves(&self, id: &str) -> bool {
        self.best.id == id || self.best.explains.iter().chain(&self.best.suspects).any(|name| id_of(name) == id)
    }

    /// `seconds` is the time in a reference. Another peer can have seen an earlier beginning.
    fn has_lasted_at(&self, seconds: u64) -> bool {
        let began = self.best.since.min(self.first_since).0 / 1000;
        (began.saturating_sub(REFERENCE_SLACK_S)..=self.seen_at.0 / 1000).contains(&seconds)
    }

    fn lasts(&self) -> bool {
        self.current.is_some() || self.is_hidden
    }

    /// Whether its cause stands against another description. Only a greater impact, or a new fault of its subject, can change it.
    fn is_settled(&self, against: &Problem, now: Moment) -> bool {
        let has_held = self.was_settled || now.uptime - self.explained_at >= SETTLED_AFTER;
        has_held
            && !is_guess(&self.best)
            && against.severity >= self.best.severity
            && !is_new_fault_of(&self.best, against)
    }

    /// Its best description, with its end.
    #[must_use]
    pub fn in_hindsight(&self) -> Problem {
        let end_note = self.end_note.clone();
        Problem { until: Some(self.seen_at()), end_note, quiet_since: None, silence: None, ..self.best.clone() }
    }

    /// Continues the outage with the description of this round.
    fn continue_as(&mut self, problem: &Problem, now: Moment) {
        let is_settled = self.is_settled(problem, now) && !has_other_lost_hosts(&self.best, problem);
        if is_settled && has_other_cause(&self.best, problem) {
            self.remember_effects(problem);
        } else if !is_settled && is_better_description(&self.best, problem) && !self.is_attempt_to_repair(problem, now)
        {
            self.replace_best(problem, now);
        } else {
            self.remember(problem);
        }
        if now.since(self.explained_at) >= HELD_AFTER {
            self.former_best = None;
        }
        if problem.is_fault() {
            self.fault_seen_at = Some(now.uptime);
        }
        self.current = Some(if self.is_recovering_from_fault(problem, now) {
            self.recovering(&problem.subject, problem)
        } else {
            Problem { reference: self.best.reference.clone(), notified: self.best.notified, ..problem.clone() }
        });
        self.has_cause = true;
        self.cause_seen_at = now.at;
        self.seen_at = now.at;
    }

    /// People stop and restart what is broken. That is not the cause of an outage that has begun earlier.
    fn is_attempt_to_repair(&self, problem: &Problem, now: Moment) -> bool {
        problem.kind.is(Tag::Requested)
            && (problem.id == self.best.id || self.best.basis <= Basis::Change)
            && problem.kind != self.best.kind
            && problem.severity >= self.best.severity
            && now.uptime - self.began_at >= SPLIT_AFTER
    }

    /// The errors of the last seconds outlast the repair of a fault. They must not look like a new cause.
    fn is_recovering_from_fault(&self, problem: &Problem, now: Moment) -> bool {
        let had_fault_lately =
            self.best.is_fault() && self.fault_seen_at.is_some_and(|at| now.uptime - at < REMAINS_MAX);
        had_fault_lately && !problem.is_fault() && problem.severity == Severity::Critical
    }

    /// Makes `problem` the best description. The old one returns at the end if the new one only describes how the outage fades.
    fn replace_best(&mut self, problem: &Problem, now: Moment) {
        let old = std::mem::replace(&mut self.best, problem.clone());
        let has_held = now.since(self.explained_at) >= SPLIT_AFTER;
        self.explained_at = now.uptime;
        self.was_settled = false;
        if is_correction(&old, problem) {
            self.former_best = None;
        } else if has_other_lost_hosts(&old, problem) || (has_held && has_other_cause(&old, problem)) {
            self.former_best.get_or_insert_with(|| old.clone());
        }
        // A peer that has not seen a warning from long before could not find its reference.
        if problem.severity == old.severity || old.since.seconds_until(problem.since) < REFERENCE_SLACK_S / 2 {
            self.best.reference.clone_from(&old.reference);
        }
        self.remember(&old);
    }

    /// Keeps the beginning, the differences and the effects of another description. An old warning does not make an outage older.
    fn remember(&mut self, other: &Problem) {
        let best = &mut self.best;
        if other.severity <= best.severity {
            best.since = best.since.min(other.since);
        }
        // Logs are read some seconds after the beginning, and the differences fade before the outage ends.
        let weight = |problem: &Problem| problem.differences.iter().map(|it| u32::from(it.weight)).sum::<u32>();
        if other.id == best.id && weight(other) > weight(best) {
            best.differences.clone_from(&other.differences);
            if other.kind == best.kind && other.summary.starts_with(&best.summary) {
                best.summary.clone_from(&other.summary);
            }
        }
        self.remember_effects(other);
    }

    /// Keeps the names and the sites of another description.
    fn remember_effects(&mut self, other: &Problem) {
        let best = &mut self.best;
        best.notified = best.notified.or(other.notified);
        best.sites.extend(other.sites.iter().cloned());
        best.sites.sort();
        best.sites.dedup();
        best.sites.truncate(LIST_MAX);
        for name in other.explains.iter().chain([&other.subject]) {
            if *name != best.subject && !best.explains.contains(name) && best.explains.len() < 2 * LIST_MAX {
                best.explains.push(name.clone());
            }
        }
    }

    /// Continues a missing outage with another subject, if the problem describes the same impact at least as well.
    fn take_as_new_diagnosis(&mut self, problem: &Problem, now: Moment) -> bool {
        let applies = self.current.is_none()
            && problem.severity <= self.best.severity
            && names_better_cause(&self.best, problem)
            && self.has_begun_in_time(problem)
            && !self.is_settled(problem, now);
        if applies {
            self.continue_as(problem, now);
        }
        applies
    }

    /// Whether a problem is old enough to be the cause. A change or an effect from the time of the recovery is not.
    fn has_begun_in_time(&self, problem: &Problem) -> bool {
        let needs_old_cause = self.best.explains.contains(&problem.subject) || problem.basis == Basis::Change;
        let latest = if needs_old_cause { self.cause_seen_at } else { self.seen_at };
        problem.since <= latest
    }

    /// Hides a former effect for a while, or a new guess about its cause. If it is as severe as the outage, it stands for the outage.
    fn take_as_remains(&mut self, problem: &Problem, now: Moment) -> bool {
        let Some(effect) = self.remaining_effect(problem).cloned() else { return false };
        if problem.since > self.cause_seen_at || self.is_new_cause(problem, now) {
            return false;
        }
        let age = now.uptime - *self.remains.entry(problem.subject.clone()).or_insert(now.uptime);
        if self.has_cause || problem.severity != self.best.severity {
            return age < SPLIT_AFTER || (self.has_cause && self.is_quiet_effect(problem));
        }
        // An effect that no client has tried since is no outage of its own.
        let remains = age < REMAINS_MAX || problem.quiet_since.is_some_and(|at| at <= self.cause_seen_at);
        if remains && self.current.is_none() {
            self.current = Some(self.recovering(&effect, problem));
            self.seen_at = now.at;
        }
        remains
    }

    /// The effect of this outage that a problem describes, or whose cause it guesses.
    fn remaining_effect<'p>(&self, problem: &'p Problem) -> Option<&'p String> {
        if self.is_former_effect(problem) {
            return Some(&problem.subject);
        }
        // After lost packets, the late responses of any connection look like an impact on its server.
        let is_new_impact = has_own_impact(problem) && !self.best.kind.is(Tag::LostPackets);
        let may_be_about_remains =
            (!self.has_cause || self.is_quiet_effect(problem)) && problem.severity >= self.best.severity;
        common_effect(&self.best, problem).filter(|_| may_be_about_remains && !is_new_impact)
    }

    fn is_former_effect(&self, problem: &Problem) -> bool {
        let has_same_edge = |edge: &ProblemEdge| {
            self.best
                .edges
                .iter()
                .any(|old| (&old.client.name, &old.destination) == (&edge.client.name, &edge.destination))
        };
        let is_same_failure = problem.severity >= self.best.severity && problem.edges.iter().any(has_same_edge);
        self.best.explains(problem) || self.best.id == problem.id || is_same_failure
    }

    /// After the clients have given up, the edges from an effect to its cause expire. That makes it no outage of its own.
    fn is_quiet_effect(&self, problem: &Problem) -> bool {
        problem.quiet_since.is_some()
            && self.current.as_ref().is_none_or(|current| current.severity <= problem.severity)
    }

    /// Whether a problem has a fault of its own, which this outage does not explain.
    fn is_new_cause(&self, problem: &Problem, now: Moment) -> bool {
        let is_former_effect = self.is_former_effect(problem);
        // A proxy passes on the error codes of its server.
        let is_still_effect =
            is_former_effect && (self.is_quiet_effect(problem) || problem.class == KindClass::Degraded);
        let is_own_fault = problem.basis == Basis::Fault && !is_still_effect;
        is_own_fault && (self.has_cause || (!is_former_effect && self.is_settled(problem, now)))
    }

    /// Its description while only an effect is left, which the diagnosis describes as `problem`.
    fn recovering(&self, effect: &str, problem: &Problem) -> Problem {
        // A guess can lose its clue while the outage goes on.
        let over = if is_guess(&self.best) { "" } else { "This is over, but " };
        Problem {
            impact: cut(format!("{over}{effect} has not recovered yet")),
            edges: problem.edges.clone(),
            quiet_since: problem.quiet_since,
            ..self.best.clone()
        }
    }

    fn end_round(&mut self, now: Moment, cluster: &Cluster, timing: &Timing) {
        let absence = if self.lasts() { None } else { Some(Absence::of(cluster, &self.best)) };
        if let Some(Absence::Unseen(reason)) = &absence
            && self.phase == Phase::Firing
        {
            let impact = cut(format!("scope cannot tell whether it is over, because {reason}"));
            self.current = Some(Problem { impact, ..self.best.clone() });
            self.seen_at = now.at;
        }
        if self.lasts() {
            self.open_at = now.uptime;
        }
        if now.since(self.open_at) >= timing.outage_gap {
            self.end(absence.and_then(Absence::end_note));
        } else if self.current.is_some() && now.since(self.began_at) >= PENDING {
            self.phase = Phase::Firing;
        }
    }
}
