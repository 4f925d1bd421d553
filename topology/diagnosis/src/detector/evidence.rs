//! Decides from a series of good and bad observations when a symptom begins and ends.
//!
//! This is the CUSUM test (Page, "Continuous inspection schemes", 1954). Each observation adds the logarithm of how much more likely it is
//! during an outage than usually, and the test ends when the sum falls to zero. The share of bad observations during the outage is estimated
//! from the earlier ones (Lorden and Pollak, "Nonanticipating estimation applied to sequential analysis and changepoint detection", 2005).
//!
//! The requests of one visitor fail together, so all observations within [`Timing::burst`] weigh as one *trial*. Three bad trials confirm
//! the failure of a service that usually works. They take 20 seconds if it is busy, and three visits if it is quiet. Time without
//! observations changes nothing.
//!
//! [`Timing::burst`]: topology::Timing::burst

use std::time::Duration;

use super::round::{LastBad, Round, STABLE, Serials, Stage};
use crate::Moment;

/// The sum that confirms a symptom. Chance reaches it less than once in e¹¹, or 60,000, trials.
const CONFIRMED: f64 = 11.0;

/// From this sum on, the signal is reported as pending. So a cause is known before its effects are symptoms.
const PENDING: f64 = CONFIRMED * 2.0 / 3.0;

/// Good trials in a row are a recovery if they take this much from the sum. An outage has such a pause about once in 100 times.
const RECOVERED: f64 = 4.5;

/// No outcome counts as less likely than this, however long the past is. So a single trial never decides.
const CHANCE_MIN: f64 = 0.02;

/// The bad and the good trials with which the estimate begins. Most outages are total.
const PRIOR: (f64, f64) = (0.5, 0.1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Good,
    Bad,
}

/// The observations of one signal, from its first bad one on.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    pub(super) since: Moment,
    /// The time of the last bad observation, and of the last one of any kind.
    pub(super) bad_at: Duration,
    observed_at: Duration,
    /// The usual share of bad trials.
    usual: f64,
    /// The trials up to the last bad one, and the good ones since.
    bad: f64,
    good: f64,
    good_in_a_row: f64,
    sum: f64,
    highest_sum: f64,
    /// The beginning of a visit after a pause, and its outcome so far.
    open_visit: Option<(Duration, Outcome)>,
    serial: Option<u32>,
}

impl Evidence {
    /// Begins with a bad observation. `usual` is the usual share of bad ones, from 0 to 1.
    pub(super) fn new(now: Moment, usual: f64) -> Self {
        let mut evidence = Self {
            since: now,
            bad_at: now.uptime,
            observed_at: now.uptime,
            usual: usual.clamp(CHANCE_MIN, 1.0 - 2.0 * CHANCE_MIN),
            bad: PRIOR.0,
            good: PRIOR.1,
            ..Self::default()
        };
        evidence.add(Outcome::Bad, 1.0);
        evidence
    }

    /// Begins with an observation that leaves no doubt, such as the state of a container.
    pub(super) fn certain(since: Moment) -> Self {
        Self { bad: 1.0 / CHANCE_MIN, sum: CONFIRMED, highest_sum: CONFIRMED, ..Self::new(since, 0.0) }
    }

    pub(super) fn observe(&mut self, round: Round<'_>, outcome: Outcome) {
        let pause = round.now.uptime - std::mem::replace(&mut self.observed_at, round.now.uptime);
        self.add(outcome, pause.div_duration_f64(round.timing.burst).min(1.0));
    }

    /// Like [`Self::observe`], for each round of a server. A visitor often gets a page before its other requests fail, so a visit is good
    /// only once it has ended. `None` stands for a round without requests.
    pub(super) fn observe_visit(&mut self, round: Round<'_>, outcome: Option<Outcome>) {
        let now = round.now.uptime;
        let burst = round.timing.burst;
        if let Some((_, Outcome::Good)) = self.open_visit.take_if(|(began_at, _)| now - *began_at >= burst) {
            self.add(Outcome::Good, 1.0);
        }
        let Some(outcome) = outcome else { return };
        // The last errors of one outage must not become the beginning of the next one.
        let has_paused = now - self.bad_at >= STABLE && self.good_in_a_row > self.good + 1.0;
        let has_ended = self.is_confirmed() && self.was_brief(STABLE) && now - self.bad_at >= STABLE;
        if outcome == Outcome::Bad && ((has_paused && self.span() < STABLE) || has_ended) {
            self.since = round.now;
            self.bad_at = now;
            self.serial = None;
        }
        if now - self.observed_at >= burst {
            self.open_visit = Some((now, Outcome::Good));
        }
        let Some((_, so_far)) = &mut self.open_visit else { return self.observe(round, outcome) };
        self.observed_at = now;
        if outcome == Outcome::Bad {
            let is_first = std::mem::replace(so_far, outcome) == Outcome::Good;
            self.add(outcome, if is_first { 1.0 } else { 0.0 });
        }
    }

    /// Whether the signal has recovered, or its bad observations were chance.
    pub(super) fn is_over(&self) -> bool {
        self.sum <= 0.0 || -self.good_in_a_row * self.log_ratio(Outcome::Good) >= RECOVERED
    }

    /// The time from its first bad observation to its last one.
    pub(super) fn span(&self) -> Duration {
        self.bad_at - self.since.uptime
    }

    /// Whether it was bad for less than `grace`, and has been good for a whole trial since. That is too little for [`Self::is_over`], but
    /// it is what a rollout leaves behind.
    pub(super) fn was_brief(&self, grace: Duration) -> bool {
        self.span() < grace && self.good_in_a_row >= 1.0
    }

    pub(super) fn last_bad(&self) -> LastBad {
        let is_in_good_visit = matches!(self.open_visit, Some((_, Outcome::Good)));
        LastBad { at: self.bad_at, has_improved: self.good_in_a_row > 0.0 || is_in_good_visit }
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.highest_sum >= CONFIRMED
    }

    /// `None` while there is too little to report. A symptom is early until its bad observations span `grace`.
    pub(super) fn stage(&mut self, grace: Duration, serials: &mut Serials) -> Option<Stage> {
        if !self.is_confirmed() {
            return (self.highest_sum >= PENDING).then_some(Stage::Pending);
        }
        let serial = *self.serial.get_or_insert_with(|| serials.next());
        Some(Stage::Symptom { serial, is_early: self.span() < grace })
    }

    fn add(&mut self, outcome: Outcome, trials: f64) {
        // Without the limit, a long outage would need as long to end.
        self.sum = (self.sum + trials * self.log_ratio(outcome)).min(CONFIRMED);
        self.highest_sum = self.highest_sum.max(self.sum);
        match outcome {
            Outcome::Good => self.good_in_a_row += trials,
            Outcome::Bad => {
                self.bad += trials;
                self.good += std::mem::take(&mut self.good_in_a_row);
                self.bad_at = self.observed_at;
            }
        }
    }

    fn log_ratio(&self, outcome: Outcome) -> f64 {
        // An outage spoils at least half of the trials that are usually good.
        let in_outage = (self.bad / (self.bad + self.good)).max(self.usual.midpoint(1.0)).min(1.0 - CHANCE_MIN);
        match outcome {
            Outcome::Bad => (in_outage / self.usual).ln(),
            Outcome::Good => ((1.0 - in_outage) / (1.0 - self.usual)).ln(),
        }
    }
}
