//! The baseline for the requests of one client to one server, and the ways in which a request can be worse.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::model::metrics::RequestCounts;

use crate::detector::round::INTERVAL;

/// The size of a deviation is measured over this time on a busy replica, and over the same number of rounds with requests on a quiet one.
pub(super) const WINDOW: Duration = Duration::from_secs(30);

/// Number of rounds with requests that show whether these usually succeed.
const ROUNDS_MIN: u64 = 3;

/// Number of requests that show how long they usually take, and how many of them fail.
const REQUESTS_MIN: u64 = 10;

/// The past is halved when it covers this time and this number of rounds with requests.
const HALVED_FROM: (Duration, u64) = (Duration::from_hours(1), 200);

/// A request is slow if it takes five times as long as 95 % of the usual ones, and at least this many microseconds longer.
const SLOWER_MICROS: u64 = 250_000;

/// The timeout of a long poll is at least this many microseconds.
pub(super) const POLL_MICROS: u64 = 5_000_000;

/// The ways in which requests can be bad. Each has its own test. Of equally severe ones, the first is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Impact {
    /// An error of the server, or no response.
    Errors,
    Slow,
    /// The status 4xx.
    Rejections,
    /// Requests that still have no response.
    Waiting,
    /// TLS handshakes that end without a request.
    Handshakes,
}

impl Impact {
    pub(super) const ALL: [Self; 5] = [Self::Errors, Self::Slow, Self::Rejections, Self::Waiting, Self::Handshakes];

    /// The number of requests that could have this impact.
    pub(super) fn exposed(self, counts: &RequestCounts) -> u64 {
        match self {
            Self::Errors | Self::Slow | Self::Rejections => counts.requests(),
            Self::Waiting => counts.attempts(),
            Self::Handshakes => counts.requests() + u64::from(counts.details.failed_handshakes),
        }
    }
}

/// The requests of some rounds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Period {
    pub(super) counts: RequestCounts,
    /// It includes the rounds without requests.
    pub(super) time: Duration,
    /// The number of rounds with requests, and of the bad ones. Each replica counts.
    pub(super) rounds: u64,
    pub(super) bad_rounds: BTreeMap<Impact, u64>,
}

impl Period {
    pub(super) fn add_round(&mut self, counts: &RequestCounts) {
        self.counts.add(counts);
        self.rounds += u64::from(Impact::Handshakes.exposed(counts) > 0);
    }

    /// Adds a later period. Old requests count less and less.
    pub(super) fn append(&mut self, later: Self) {
        if later.counts.attempts() > 0 {
            self.counts.add(&later.counts);
        }
        self.time += later.time;
        self.rounds += later.rounds;
        for (impact, rounds) in later.bad_rounds {
            *self.bad_rounds.entry(impact).or_default() += rounds;
        }
        if self.time >= HALVED_FROM.0 && self.rounds >= HALVED_FROM.1 {
            self.counts.halve();
            self.time /= 2;
            self.rounds /= 2;
            self.bad_rounds.values_mut().for_each(|rounds| *rounds /= 2);
        }
    }

    /// Whether it is long enough to show how usual an impact is.
    pub(super) fn shows(&self, impact: Impact) -> bool {
        let is_long = self.counts.requests() >= REQUESTS_MIN && self.time >= WINDOW;
        let is_flawless = !matches!(impact, Impact::Slow | Impact::Waiting) && self.bad(impact, &self.counts) == 0;
        self.rounds >= ROUNDS_MIN && (is_long || is_flawless)
    }

    /// The probability that a round is bad.
    pub(super) fn chance_of(&self, impact: Impact) -> f64 {
        let of_rounds = self.bad_rounds.get(&impact).copied().unwrap_or_default() as f64 / self.rounds.max(1) as f64;
        of_rounds.max(self.share(impact, &self.counts))
    }

    /// The share of `counts` that has an impact, if this period is the usual one.
    pub(super) fn share(&self, impact: Impact, counts: &RequestCounts) -> f64 {
        self.bad(impact, counts) as f64 / impact.exposed(counts).max(1) as f64
    }

    /// The number of `counts` that have an impact, if this period is the usual one.
    pub(super) fn bad(&self, impact: Impact, counts: &RequestCounts) -> u64 {
        let slow_from = || self.counts.latency.percentile(95).map(|most| (5 * most).max(most + SLOWER_MICROS));
        match impact {
            Impact::Errors => counts.failures(),
            Impact::Slow => slow_from().map_or(0, |micros| counts.latency.count_from(micros)),
            Impact::Rejections => counts.client_errors.into(),
            Impact::Waiting => {
                let waited = counts.details.waited_micros;
                let is_long = waited >= POLL_MICROS && slow_from().is_some_and(|micros| waited >= micros);
                if is_long { counts.details.waiting.into() } else { 0 }
            }
            Impact::Handshakes => counts.details.failed_handshakes.into(),
        }
    }

    pub(super) fn per_second(&self, count: u64) -> f64 {
        count as f64 / self.time.as_secs_f64().max(1.0)
    }

    /// The mean for a round with requests.
    pub(super) fn per_round(&self, count: u64) -> f64 {
        count as f64 / self.rounds.max(1) as f64
    }

    /// Whether at least one round in four has requests, so that their absence means something.
    pub(super) fn is_busy(&self) -> bool {
        self.pause() <= 4 * INTERVAL
    }

    /// The mean time from one round with requests to the next.
    pub(super) fn pause(&self) -> Duration {
        self.time.div_f64(self.rounds.max(1) as f64)
    }
}
