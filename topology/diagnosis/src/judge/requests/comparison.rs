//! Compares the recent requests of a replica with the usual ones.

use std::time::Duration;

use topology::model::fact::{SymptomEndpoint, Worse};
use topology::model::metrics::{ErrorClass, ErrorCode, RequestCounts, RequestProtocol};

use super::WINDOW;
use crate::Judge;

/// Number of bad requests that make a deviation.
pub(super) const BAD_MIN: u64 = 5;

/// Number of requests that make a past.
pub(super) const PAST_MIN: u64 = 40;

/// A shorter past is enough if it would have this many more errors at their present share: 10 requests at 100 %, or 20 at 50 %.
const EXPECTED_ERRORS_MIN: u64 = 10;

/// From these percentages of bad requests on, a deviation is gross, or is notable.
const GROSS_PERCENT: u64 = 30;
const NOTABLE_PERCENT: u64 = 5;

/// The share of responses with the status 4xx must rise by this many points. The health checks of a proxy often still succeed.
const REJECTED_PERCENT: u64 = 40;

/// A request is slow if it takes five times as long as 95 % of the usual ones, and at least this many microseconds longer.
const SLOWER_MICROS: u64 = 250_000;

/// The timeout of a long poll is at least this many microseconds.
const POLL_MICROS: u64 = 5_000_000;

/// This number of waiting requests is a deviation even if the other requests get their responses.
const CROWD: u64 = 10;

/// Requests without trouble, and the time that they cover.
#[derive(Clone, Debug, Default)]
pub(super) struct Usual {
    pub(super) counts: RequestCounts,
    pub(super) time: Duration,
    /// The same time, together with the rounds without requests.
    pub(super) time_with_pauses: Duration,
    /// Whether errors have begun before it had [`PAST_MIN`] requests.
    has_early_errors: bool,
}

impl Usual {
    /// The recent requests of the other replicas, which stand in for a missing past.
    pub(super) fn of_replicas(counts: RequestCounts) -> Self {
        Self { counts, time: WINDOW, time_with_pauses: WINDOW, has_early_errors: false }
    }

    /// Whether requests can be compared with it.
    pub(super) fn is_enough(&self) -> bool {
        self.counts.requests() >= PAST_MIN || self.has_early_errors
    }

    /// Makes a short past enough if the `recent` requests have far more errors. Otherwise these would fill it, and become usual.
    pub(super) fn notice_early_errors(&mut self, recent: &RequestCounts) {
        let errors = u64::from(recent.server_errors);
        if !self.is_enough() && errors >= BAD_MIN {
            let expected = self.counts.requests() * percent(errors, recent) / 100;
            self.has_early_errors = expected >= self.counts.failures() + EXPECTED_ERRORS_MIN;
        }
    }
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
    /// See [`Degradation::error`](topology::model::fact::Degradation::error).
    pub(super) error: Option<ErrorCode>,
    /// See [`Degradation::waiting`](topology::model::fact::Degradation::waiting).
    pub(super) waiting: Option<u32>,
}

impl Deviation {
    pub(super) fn is_of_handshakes(&self) -> bool {
        self.error.is_some_and(|code| code.protocol == RequestProtocol::Tls)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
        let gross = self.gross_errors().or_else(|| self.latency()).or_else(|| self.rejections());
        let gross = gross.or_else(|| self.diluted_errors()).map(|found| self.of_responses(found));
        // Requests that wait can be worse than the few that end.
        let strongest =
            [self.handshakes(), self.waiting(), gross].into_iter().flatten().max_by_key(|found| found.level);
        strongest.or_else(|| self.notable_errors().map(|found| self.of_responses(found)))
    }

    fn of_responses(&self, (level, worse): (Level, Worse)) -> Deviation {
        let (mirrors, bad) = match worse {
            Worse::Errors(..) => (self.mirrored.cloned(), self.recent.failures()),
            Worse::Rejections(..) => (None, self.recent.client_errors.into()),
            Worse::Latency(..) => (None, u64::MAX),
        };
        let is_of_bad = |(code, count): &&(ErrorCode, u32)| {
            code.protocol != RequestProtocol::Tls
                && code.is_expected() == matches!(worse, Worse::Rejections(..))
                && 2 * u64::from(*count) >= bad
        };
        let error = self.recent.details.errors.iter().find(is_of_bad).map(|(code, _)| *code);
        let makes_wait = percent(self.waits(), self.recent) >= GROSS_PERCENT;
        Deviation { level, worse, makes_wait, mirrors, error, waiting: None }
    }

    /// Handshakes without a request have taken the place of the requests.
    fn handshakes(&self) -> Option<Deviation> {
        let failed = u64::from(self.recent.details.failed_handshakes);
        let usual_failed = self.usual_in_window(self.usual.counts.details.failed_handshakes.into());
        let have_stopped = self.have_responses_fallen_to(GROSS_PERCENT);
        let (code, _) = *self.recent.details.errors.iter().find(|(code, _)| code.protocol == RequestProtocol::Tls)?;
        (failed >= BAD_MIN.max(usual_failed + usual_failed / 2) && have_stopped).then(|| Deviation {
            level: Level::Gross,
            worse: Worse::Errors((failed * 100 / self.recent.attempts()) as u8, 0),
            makes_wait: false,
            mirrors: None,
            error: Some(code),
            waiting: None,
        })
    }

    /// Requests have had no response for a long time. A single one can be a report or a migration.
    fn waiting(&self) -> Option<Deviation> {
        let details = &self.recent.details;
        let usual_most = self.usual.counts.latency.percentile(95)?;
        let usual_waiting = self.usual_in_window(self.usual.counts.details.waiting.into());
        if details.waited_micros < POLL_MICROS.max(5 * usual_most) || u64::from(details.waiting) <= 2 * usual_waiting {
            return None;
        }
        let rounds = self.window.as_secs() / Judge::INTERVAL.as_secs() + 1;
        let count = (u64::from(details.waiting) + rounds / 2) / rounds;
        let has_stalled = self.have_responses_fallen_to(100 - GROSS_PERCENT);
        // A watch of gRPC waits for its first message.
        let is_crowd = count >= CROWD && self.protocol != RequestProtocol::Grpc;
        let gross_from = if self.protocol.has_no_long_polls() { 2 } else { self.polls_max() + 1 };
        ((has_stalled && count > 0) || is_crowd).then_some(Deviation {
            level: if has_stalled && count >= gross_from { Level::Gross } else { Level::MayBeIdle },
            worse: Worse::Latency(details.waited_micros, usual_most),
            makes_wait: true,
            mirrors: None,
            error: None,
            waiting: Some(count as u32),
        })
    }

    /// Whether the responses used to be steady, and all replicas together now send at most this percentage of them.
    fn have_responses_fallen_to(&self, percent: u64) -> bool {
        let Usual { counts, time, time_with_pauses, .. } = self.usual;
        let usual = u64::from(counts.responses) * self.window.as_secs() / time_with_pauses.as_secs().max(1);
        4 * *time >= *time_with_pauses && u64::from(self.of_all_replicas.responses) * 100 <= usual * percent
    }

    /// An error that names its cause is notable even if it is rare.
    fn notable_errors(&self) -> Option<(Level, Worse)> {
        let names_cause = |(code, count): (ErrorCode, u32)| {
            u64::from(count) >= BAD_MIN && !matches!(code.class(), ErrorClass::Expected | ErrorClass::Other)
        };
        let has_new_cause = self.recent.details.most_frequent().is_some_and(names_cause) && self.have_errors_risen();
        (has_new_cause || self.has_more_errors(NOTABLE_PERCENT)).then(|| (Level::Notable, self.errors()))
    }

    /// The number of requests among `counts` that have this deviation.
    pub(super) fn bad(&self, counts: &RequestCounts, deviation: &Deviation) -> u64 {
        match deviation.worse {
            _ if deviation.waiting.is_some() => counts.details.waiting.into(),
            _ if deviation.is_of_handshakes() => counts.details.failed_handshakes.into(),
            Worse::Errors(..) => counts.failures(),
            Worse::Latency(..) => self.slow(counts),
            Worse::Rejections(..) => counts.client_errors.into(),
        }
    }

    /// Whether the requests of one round are part of a deviation.
    pub(super) fn is_bad(&self, counts: &RequestCounts, deviation: &Deviation) -> bool {
        let least_percent = match deviation.level {
            _ if deviation.mirrors.is_some() || deviation.waiting.is_some() => 0,
            Level::Notable if deviation.error.is_some_and(|code| code.class() != ErrorClass::Other) => 0,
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
        let is_deviation = matches!(self.protocol, RequestProtocol::Http | RequestProtocol::Fastcgi)
            && u64::from(self.recent.client_errors) >= BAD_MIN
            && share(self.recent) >= share(&self.usual.counts) + REJECTED_PERCENT
            && successes(self.of_all_replicas) * 100 <= usual_successes * (100 - REJECTED_PERCENT);
        is_deviation
            .then(|| (Level::Gross, Worse::Rejections(share(self.recent) as u8, share(&self.usual.counts) as u8)))
    }

    /// Few errors are gross if they are all requests that need one server.
    fn diluted_errors(&self) -> Option<(Level, Worse)> {
        (self.mirrored.is_some() && self.have_errors_risen()).then(|| (Level::Gross, self.errors()))
    }

    fn have_errors_risen(&self) -> bool {
        let errors = u64::from(self.recent.server_errors);
        let usual = &self.usual.counts;
        errors >= BAD_MIN
            && errors.saturating_mul(usual.requests()) >= (4 * usual.failures()).saturating_mul(self.recent.requests())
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
        if self.protocol.has_no_long_polls() {
            return Level::Gross;
        }
        let was_fast = self.usual.counts.latency.percentile(95).is_some_and(|most| most <= POLL_MICROS / 5);
        if was_fast && self.waits() > self.polls_max() { Level::Gross } else { Level::MayBeIdle }
    }

    /// The number of requests in the window that can be long polls.
    fn polls_max(&self) -> u64 {
        let usual =
            self.usual.counts.requests() * WINDOW.as_secs() / self.usual.time.as_secs().max(1) / self.replicas as u64;
        // A worker with long jobs polls more often when it is idle, but less than once a second.
        (usual * GROSS_PERCENT / 100).max(WINDOW.as_secs())
    }

    /// Scales a number of usual requests to the window.
    fn usual_in_window(&self, count: u64) -> u64 {
        count * self.window.as_secs() / self.usual.time.as_secs().max(1)
    }
}

fn percent(count: u64, of: &RequestCounts) -> u64 {
    count * 100 / of.requests().max(1)
}
