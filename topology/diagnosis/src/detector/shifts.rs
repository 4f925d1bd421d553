//! Notes what the workloads of this host begin to do: they start or end, call a new server, send a new status, or use more or less of a
//! resource. These shifts open no problem. They are the input of the comparison, together with changes, symptoms and logs.

mod runs;
mod usage;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::fact::{Direction, Shift, ShiftKind, SymptomEndpoint, WorkloadReport};
use topology::model::metrics::ErrorCode;

use super::dependencies::Dependencies;
use super::exchanges::Exchange;
use super::round::{PAST_KEPT, Reports, Round, STABLE};
use runs::Runs;
use usage::Usage;

/// A shift is reported for this time.
const SHIFT_KEPT: Duration = Duration::from_hours(24);

/// Maximum number of workloads with shifts. Then the one with the oldest shift is forgotten.
const SUBJECTS_MAX: usize = WorkloadReport::PER_HOST_MAX / 4;

/// Maximum number of known servers and statuses, and of those of one workload. A crawler has new servers all the time.
const HABITS_MAX: usize = 4096;
const HABITS_PER_WORKLOAD_MAX: usize = 64;

/// A status is new once it has occurred in this many rounds. Single visitors get any status.
const STATUS_ROUNDS_MIN: u32 = 5;

#[derive(Debug, Default)]
pub(super) struct Shifts {
    /// By the name of the subject. The oldest shift is first.
    all: BTreeMap<String, (SymptomEndpoint, Vec<Shift>)>,
    pub(super) habits: Habits,
    runs: Runs,
    usage: Usage,
}

/// The servers and statuses that each workload has had in the last days, by its name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Habits(BTreeMap<String, Known>);

/// A workload that has had traffic from `first` to `last`.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Known {
    first: Timestamp,
    last: Timestamp,
    habits: Vec<Habit>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Habit {
    kind: ShiftKind,
    first: Timestamp,
    last: Timestamp,
    rounds: u32,
}

impl Shifts {
    pub(super) fn restore(&mut self, reports: &[WorkloadReport]) {
        let with_shifts = reports.iter().filter(|report| !report.shifts.is_empty());
        self.all.extend(with_shifts.map(|it| (it.subject.name.clone(), (it.subject.clone(), it.shifts.clone()))));
    }

    pub(super) fn follow(&mut self, round: Round<'_>, exchanges: &[Exchange<'_>], dependencies: &Dependencies) {
        let now = round.now.at;
        let mut found = self.runs.round(round);
        found.extend(self.usage.round(round));
        let mut habits = Vec::from_iter(dependencies.regular().map(|(client, dependency)| {
            (client, ShiftKind::NewServer { server: dependency.server.name.clone(), port: dependency.port })
        }));
        habits.extend(statuses(exchanges));
        let has_room = self.habits.0.values().map(|known| 1 + known.habits.len()).sum::<usize>() < HABITS_MAX;
        for subject in habits.iter().map(|(subject, _)| *subject).chain(exchanges.iter().map(|it| &it.own)) {
            self.habits.note_traffic(&subject.name, now, has_room);
        }
        for (subject, kind) in habits {
            found.extend(self.habits.note(&subject.name, kind, now, has_room).map(|shift| (subject.clone(), shift)));
        }
        self.habits.forget_old(now);
        found.into_iter().for_each(|(subject, shift)| self.add(subject, shift));
        self.all.retain(|_, (_, shifts)| {
            shifts.retain(|shift| shift.at.seconds_until(now) < SHIFT_KEPT.as_secs());
            !shifts.is_empty()
        });
    }

    pub(super) fn add_to(&self, reports: &mut Reports) {
        self.all.values().for_each(|(subject, shifts)| reports.of(subject).shifts.clone_from(shifts));
    }

    fn add(&mut self, subject: SymptomEndpoint, shift: Shift) {
        if self.all.len() >= SUBJECTS_MAX && !self.all.contains_key(&subject.name) {
            let oldest = self.all.iter().min_by_key(|(_, (_, shifts))| shifts.last().map(|shift| shift.at));
            let oldest = oldest.map_or_default(|(name, _)| name.clone());
            self.all.remove(&oldest);
        }
        let (_, shifts) = self.all.entry(subject.name.clone()).or_insert((subject, Vec::new()));
        shifts.push(shift);
        shifts.sort_by_key(|shift| shift.at);
        shifts.drain(..shifts.len().saturating_sub(Shift::PER_WORKLOAD_MAX));
    }
}

/// The error codes of a round. The host of a server reports those within the cluster.
fn statuses<'a>(exchanges: &'a [Exchange<'_>]) -> impl Iterator<Item = (&'a SymptomEndpoint, ShiftKind)> {
    exchanges.iter().filter(|exchange| !exchange.is_internal()).flat_map(|exchange| {
        let server = exchange.other.as_ref().filter(|_| exchange.direction == Direction::Outgoing);
        let is_reported_here = server.is_none_or(|server| server.host.is_none());
        let codes = exchange.counts.details.errors.iter().map(|(code, _)| *code);
        codes.filter(move |code| is_reported_here && ErrorCode::is_specific(*code)).map(move |code| {
            (&exchange.own, ShiftKind::NewStatus { server: server.map(|server| server.name.clone()), code })
        })
    })
}

impl Habits {
    fn note_traffic(&mut self, workload: &str, now: Timestamp, has_room: bool) {
        if let Some(known) = self.0.get_mut(workload) {
            known.last = now;
        } else if has_room {
            self.0.insert(workload.to_owned(), Known { first: now, last: now, habits: Vec::new() });
        }
    }

    /// Returns a shift in the round in which a habit turns out to be new. Nothing is new in the first minute of a workload.
    fn note(&mut self, workload: &str, kind: ShiftKind, now: Timestamp, has_room: bool) -> Option<Shift> {
        let Known { first: known_since, habits, .. } = self.0.get_mut(workload)?;
        if habits.iter().all(|habit| habit.kind != kind) && has_room && habits.len() < HABITS_PER_WORKLOAD_MAX {
            habits.push(Habit { kind: kind.clone(), first: now, last: Timestamp(0), rounds: 0 });
        }
        let habit = habits.iter_mut().find(|habit| habit.kind == kind && habit.last != now)?;
        // A status that comes now and then is usual.
        let is_scattered = habit.rounds > 0 && habit.last.seconds_until(now) > STABLE.as_secs();
        habit.rounds = if is_scattered { u32::MAX } else { habit.rounds.saturating_add(1) };
        habit.last = now;
        let needed = if matches!(kind, ShiftKind::NewStatus { .. }) { STATUS_ROUNDS_MIN } else { 1 };
        let is_new = habit.rounds == needed && known_since.seconds_until(habit.first) >= STABLE.as_secs();
        is_new.then_some(Shift { at: habit.first, kind })
    }

    fn forget_old(&mut self, now: Timestamp) {
        let is_recent = |last: Timestamp| last.seconds_until(now) < PAST_KEPT.as_secs();
        self.0.retain(|_, known| {
            known.habits.retain(|habit| is_recent(habit.last));
            is_recent(known.last)
        });
    }
}
