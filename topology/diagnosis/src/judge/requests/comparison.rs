//! Compares the recent requests of a replica with the usual ones.

use std::time::Duration;

use topology::model::fact::{SymptomEndpoint, Worse};
use topology::model::metrics::{RequestCounts, RequestProtocol};

use super::WINDOW;

/// Number of bad requests that make a deviation.
pub(super) const BAD_MIN: u64 = 5;

/// From these percentages of bad requests on, a deviation is gross, or is notable.
const GROSS_PERCENT: u64 = 30;
const NOTABLE_PERCENT: u64 = 5;

/// The share of responses with the status 4xx must rise by this many points. The health checks of a proxy often still succeed.
const REJECTED_PERCENT: u64 = 40;

/// A request is slow if it takes five times as long as 95 % of the usual ones, and at least this many microseconds longer.
const SLOWER_MICROS: u64 = 250_000;

/// The timeout of a long poll is at least this many microseconds.
const POLL_MICROS: u64 = 5_000_000;

/// Requests without trouble, and the time that they cover.
#[derive(Clone, Debug, Default)]
pub(super) struct Usual {
    pub(super) counts: RequestCounts,
    pub(super) time: Duration,
}

/// A difference between the recent requests and the usual ones.
#[derive(Clone, Debug)]
pub(super) struct Deviation {
    pub(super) level: Level,
    pub(super) worse: Worse,
    /// See [`Degradation::makes_wait`](topology::model::fact::Degradation::makes_wait).
    pub(super) makes_wait: bool,
    /// See [`Degradation::mirrors`](topology::model::fact::Degradation::mirrors).
    pub(super) mirrors: Option<SymptomEndpoint>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Notable,
    /// It is gross, but long polls that have become idle would look the same.
    MayBeIdle,
    Gross,
}

pub(super) struct Comparison<'a> {
    pub(super) recent: &'a RequestCounts,
    pub(super) of_all_replicas: &'a RequestCounts,
    pub(super) replicas: usize,
    /// The time that `recent` covers.
    pub(super) window: Duration,
    pub(super) usual: &'a Usual,
    pub(super) protocol: RequestProtocol,
    /// The server whose requests the errors of the workload mirror.
    pub(super) mirrored: Option<&'a SymptomEndpoint>,
    /// Whether the replica is in trouble with its latency.
    pub(super) was_slow: bool,
}

impl Comparison<'_> {
    /// The worst figure that differs from the usual one.
    pub(super) fn deviation(&self) -> Option<Deviation> {
        let (level, worse) = self
            .gross_errors()
            .or_else(|| self.latency())
            .or_else(|| self.rejections())
            .or_else(|| self.diluted_errors())
            .or_else(|| self.has_more_errors(NOTABLE_PERCENT).then(|| (Level::Notable, self.errors())))?;
        let mirrors = self.mirrored.filter(|_| matches!(worse, Worse::Errors(..))).cloned();
        Some(Deviation { level, worse, makes_wait: percent(self.waits(), self.recent) >= GROSS_PERCENT, mirrors })
    }

    /// The number of requests among `counts` that have this deviation.
    pub(super) fn bad(&self, counts: &RequestCounts, deviation: &Deviation) -> u64 {
        match deviation.worse {
            Worse::Errors(..) => counts.failures(),
            Worse::Latency(..) => self.slow(counts),
            Worse::Rejections(..) => counts.client_errors.into(),
        }
    }

    /// Whether the requests of one round are part of a deviation.
    pub(super) fn is_bad(&self, counts: &RequestCounts, deviation: &Deviation) -> bool {
        let least_percent = match deviation.level {
            _ if deviation.mirrors.is_some() => 0,
            Level::Notable => NOTABLE_PERCENT,
            Level::MayBeIdle | Level::Gross => GROSS_PERCENT,
        };
        self.bad(counts, deviation) * 100 >= (counts.requests() * least_percent).max(1)
    }

    fn gross_errors(&self) -> Option<(Level, Worse)> {
        let have_timed_out = self.recent.unanswered > self.recent.server_errors;
        let level = if have_timed_out { self.level_of_waits() } else { Level::Gross };
        self.has_more_errors(GROSS_PERCENT).then(|| (level, self.errors()))
    }

    fn latency(&self) -> Option<(Level, Worse)> {
        let slow = self.slow(self.recent);
        // The share of long polls rises when the other requests become fewer, but their rate does not.
        let usual_slow = self.usual_in_window(self.slow(&self.usual.counts));
        // A share that swings around the threshold causes one symptom.
        let least_percent = if self.was_slow { GROSS_PERCENT * 2 / 3 } else { GROSS_PERCENT };
        if slow < BAD_MIN.max(2 * usual_slow) || percent(slow, self.recent) < least_percent {
            return None;
        }
        let most = self.recent.latency.percentile(95)?;
        let level = if most >= POLL_MICROS { self.level_of_waits() } else { Level::Gross };
        Some((level, Worse::Latency(most, self.usual.counts.latency.percentile(95)?)))
    }

    /// The requests of a scanner come on top of the successful ones, and do not take their place.
    fn rejections(&self) -> Option<(Level, Worse)> {
        let share = |counts: &RequestCounts| percent(counts.client_errors.into(), counts);
        let successes = |counts: &RequestCounts| {
            counts.requests().saturating_sub(counts.failures() + u64::from(counts.client_errors))
        };
        let usual_successes = self.usual_in_window(successes(&self.usual.counts));
        let is_deviation = self.protocol == RequestProtocol::Http
            && u64::from(self.recent.client_errors) >= BAD_MIN
            && share(self.recent) >= share(&self.usual.counts) + REJECTED_PERCENT
            && successes(self.of_all_replicas) * 100 <= usual_successes * (100 - REJECTED_PERCENT);
        is_deviation
            .then(|| (Level::Gross, Worse::Rejections(share(self.recent) as u8, share(&self.usual.counts) as u8)))
    }

    /// Few errors are gross if they are all requests that need one server.
    fn diluted_errors(&self) -> Option<(Level, Worse)> {
        let errors = u64::from(self.recent.server_errors);
        let usual = &self.usual.counts;
        let have_risen =
            errors.saturating_mul(usual.requests()) >= (4 * usual.failures()).saturating_mul(self.recent.requests());
        (self.mirrored.is_some() && errors >= BAD_MIN && have_risen).then(|| (Level::Gross, self.errors()))
    }

    fn has_more_errors(&self, points: u64) -> bool {
        let now = percent(self.recent.failures(), self.recent);
        let usual = percent(self.usual.counts.failures(), &self.usual.counts);
        self.recent.failures() >= BAD_MIN && now >= usual + points && now >= (2 * usual).min(95)
    }

    fn errors(&self) -> Worse {
        let share = |counts: &RequestCounts| percent(counts.failures(), counts) as u8;
        Worse::Errors(share(self.recent).max(1), share(&self.usual.counts))
    }

    /// Number of requests that are much slower than the usual ones.
    fn slow(&self, counts: &RequestCounts) -> u64 {
        let usual = self.usual.counts.latency.percentile(95);
        usual.map_or(0, |most| counts.latency.count_from((5 * most).max(most + SLOWER_MICROS)))
    }

    fn waits(&self) -> u64 {
        self.slow(self.recent) + u64::from(self.recent.unanswered)
    }

    /// The client of a long poll waits for each request, so fast requests become much fewer when it is idle. The requests to a server that
    /// hangs often keep coming.
    fn level_of_waits(&self) -> Level {
        if matches!(self.protocol, RequestProtocol::Postgres | RequestProtocol::Mysql | RequestProtocol::Dns) {
            return Level::Gross;
        }
        let was_fast = self.usual.counts.latency.percentile(95).is_some_and(|most| most <= POLL_MICROS / 5);
        let usual =
            self.usual.counts.requests() * WINDOW.as_secs() / self.usual.time.as_secs().max(1) / self.replicas as u64;
        // A worker with long jobs polls more often when it is idle, but less than once a second.
        let polls_max = (usual * GROSS_PERCENT / 100).max(WINDOW.as_secs());
        if was_fast && self.waits() > polls_max { Level::Gross } else { Level::MayBeIdle }
    }

    /// Scales a number of usual requests to the window.
    fn usual_in_window(&self, count: u64) -> u64 {
        count * self.window.as_secs() / self.usual.time.as_secs().max(1)
    }
}

fn percent(count: u64, of: &RequestCounts) -> u64 {
    count * 100 / of.requests().max(1)
}
