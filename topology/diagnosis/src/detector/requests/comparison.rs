//! Measures how much the recent requests of a replica differ from the baseline. The module `evidence` decides whether that is significant.

use topology::model::fact::Worse;
use topology::model::kind::Kind;
use topology::model::metrics::{ErrorCode, RequestCounts, RequestProtocol};

use super::baseline::{Impact, POLL_MICROS, Period, WINDOW};
use crate::detector::round::INTERVAL;

/// From these shares of bad requests on, a deviation is gross, or is notable.
const GROSS: f64 = 0.3;
const NOTABLE: f64 = 0.05;

/// The share of responses with the status 4xx must rise by this much. The health checks of a proxy often still succeed.
const REJECTED: f64 = 0.4;

/// This number of waiting requests is a deviation even if the other requests get their responses.
const CROWD: u32 = 10;

/// A response within this many microseconds keeps nobody waiting.
const FAST_MICROS: u64 = 1_000_000;

/// A server that responds within this many microseconds has not been holding long polls.
const PROMPT_MICROS: u64 = 100_000;

/// A difference between the recent requests and the usual ones.
#[derive(Clone, Debug)]
pub(super) struct Deviation {
    pub(super) level: Level,
    pub(super) worse: Worse,
    /// See [`Degradation::makes_wait`](topology::model::fact::Degradation::makes_wait).
    pub(super) makes_wait: bool,
    /// See [`Degradation::error`](topology::model::fact::Degradation::error).
    pub(super) error: Option<ErrorCode>,
    /// See [`Degradation::waiting`](topology::model::fact::Degradation::waiting).
    pub(super) waiting: Option<u32>,
    /// See [`Degradation::deadline_micros`](topology::model::fact::Degradation::deadline_micros).
    pub(super) deadline_micros: Option<u64>,
}

/// The worse one is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Gross,
    /// Few requests are bad, or long polls that have become idle would look the same.
    Notable,
}

impl Level {
    fn gross_if(is_gross: bool) -> Self {
        if is_gross { Self::Gross } else { Self::Notable }
    }
}

pub(super) struct Comparison<'a> {
    pub(super) impact: Impact,
    /// The requests of this round.
    pub(super) newest: &'a RequestCounts,
    pub(super) recent: Period,
    pub(super) of_all_replicas: Period,
    pub(super) usual: &'a Period,
    /// The time of the slowest response of this replica.
    pub(super) slowest_micros: u64,
    pub(super) protocol: RequestProtocol,
}

impl Comparison<'_> {
    /// `None` if the difference is too small to matter.
    pub(super) fn deviation(&self) -> Option<Deviation> {
        let level = match self.impact {
            Impact::Errors => self.errors(),
            Impact::Slow => self.latency(),
            Impact::Rejections => self.rejections(),
            Impact::Waiting => self.waiting(),
            Impact::Handshakes => self.handshakes(),
        }?;
        let [now, usual] = self.shares().map(|share| (100.0 * share) as u8);
        let p95 = |period: &Period| period.counts.latency.percentile(95);
        let worse = match self.impact {
            Impact::Errors | Impact::Handshakes => Worse::Errors(now.max(1), usual),
            Impact::Rejections => Worse::Rejections(now, usual),
            Impact::Slow => Worse::Latency(p95(&self.recent)?, p95(self.usual)?),
            Impact::Waiting => Worse::Latency(self.newest.details.waited_micros, p95(self.usual)?),
        };
        let waiting = (self.impact == Impact::Waiting).then_some(self.newest.details.waiting);
        Some(Deviation {
            level,
            worse,
            makes_wait: waiting.is_some() || self.waits() as f64 >= GROSS * self.recent.counts.requests().max(1) as f64,
            error: self.code(),
            waiting,
            deadline_micros: self.deadline().filter(|_| self.impact == Impact::Errors),
        })
    }

    fn errors(&self) -> Option<Level> {
        let [now, usual] = self.shares();
        let counts = &self.recent.counts;
        let has_risen_by = |share: f64| now >= usual + share && now >= (2.0 * usual).min(1.0 - NOTABLE);
        if has_risen_by(GROSS) {
            return Some(if counts.unanswered > counts.server_errors { self.level_of_waits() } else { Level::Gross });
        }
        // Few errors are notable if they name their cause.
        let have_multiplied = counts.server_errors > 0 && now >= 4.0 * usual;
        // On a quiet server, the evidence counts visits, and one error spoils a visit.
        let spoil_visits = self.usual.per_second(self.usual.counts.requests()) < 1.0 && has_risen_by(NOTABLE);
        if have_multiplied && spoil_visits {
            return Some(Level::Gross);
        }
        let names_cause = self.code().is_some_and(|code| code.class() != Kind::Other);
        (has_risen_by(NOTABLE) || (have_multiplied && names_cause)).then_some(Level::Notable)
    }

    fn latency(&self) -> Option<Level> {
        let [now, _] = self.shares();
        let most = self.recent.counts.latency.percentile(95)?;
        // A single visitor can ask only for pages that always take a little longer.
        if most <= FAST_MICROS && !self.usual.is_busy() {
            return None;
        }
        let is_long = most >= POLL_MICROS;
        // The share of long polls rises when the other requests become fewer, but their rate does not.
        (now >= GROSS && self.has_rate_risen(2.0)).then(|| if is_long { self.level_of_waits() } else { Level::Gross })
    }

    /// The requests of a scanner come on top of the successful ones, and do not take their place. On a quiet server they can be the
    /// only ones, so the status 404 says nothing there.
    fn rejections(&self) -> Option<Level> {
        let [now, usual] = self.shares();
        let successes = |counts: &RequestCounts| {
            counts.requests().saturating_sub(counts.failures() + u64::from(counts.client_errors))
        };
        let is_deviation = matches!(self.protocol, RequestProtocol::Http | RequestProtocol::Fastcgi)
            && (self.usual.is_busy() || self.code().is_some_and(|code| code.number != 404))
            && now >= usual + REJECTED
            && self.have_fallen_to(1.0 - REJECTED, successes);
        is_deviation.then_some(Level::Gross)
    }

    /// Requests have had no response for a long time. A single one can be a report, a migration or a long poll.
    fn waiting(&self) -> Option<Level> {
        let count = self.newest.details.waiting;
        let usual_count = self.usual.per_second(self.usual.counts.details.waiting.into()) * INTERVAL.as_secs_f64();
        // A quiet server or a batch job often has no responses for a while.
        let has_stalled = self.usual.is_busy() && self.have_fallen_to(1.0 - GROSS, |counts| counts.responses.into());
        // Where some request waits most of the time, more of them are just more clients, unless they wait longer.
        let is_usual_wait =
            usual_count >= GROSS && self.newest.details.waited_micros <= 2 * self.usual.counts.details.waited_micros;
        // A watch of gRPC waits for its first message.
        let is_crowd = count >= CROWD && !is_usual_wait && self.protocol != RequestProtocol::Grpc;
        let polls_max = if self.protocol.has_no_long_polls() {
            1.0
        } else {
            self.polls_per_second_max().max(1.0) * WINDOW.as_secs_f64()
        };
        let is_hang = f64::from(count) > polls_max || (count > 1 && self.responds_to_nothing());
        // A long poll that is newer than the past shows what it is by its first response.
        let are_polls = !is_hang
            && !self.protocol.has_no_long_polls()
            && self.newest.details.waited_micros <= 2 * self.slowest_micros;
        let is_deviation = f64::from(count) > 2.0 * usual_count && ((has_stalled && !are_polls) || is_crowd);
        is_deviation.then(|| Level::gross_if(has_stalled && is_hang))
    }

    /// Handshakes without a request have taken the place of the requests.
    fn handshakes(&self) -> Option<Level> {
        let has_expired = self.code().is_some_and(|code| code.class() == Kind::CertificateExpired);
        let may_be_scanner = !self.usual.is_busy() && !has_expired;
        (!may_be_scanner && self.has_rate_risen(1.5) && self.have_fallen_to(GROSS, |counts| counts.responses.into()))
            .then_some(Level::Gross)
    }

    /// The recent and the usual share of bad requests.
    fn shares(&self) -> [f64; 2] {
        [&self.recent, self.usual].map(|period| self.usual.share(self.impact, &period.counts))
    }

    fn has_rate_risen(&self, factor: f64) -> bool {
        let rate = |period: &Period| period.per_second(self.usual.bad(self.impact, &period.counts));
        rate(&self.of_all_replicas) >= factor * rate(self.usual)
    }

    /// Whether all replicas together have at most this share of the usual rate of something.
    fn have_fallen_to(&self, share: f64, count: impl Fn(&RequestCounts) -> u64) -> bool {
        let rate = |period: &Period| period.per_second(count(&period.counts));
        rate(&self.of_all_replicas) <= share * rate(self.usual)
    }

    /// The code that most of the bad requests have, or the most frequent alert of the handshakes.
    fn code(&self) -> Option<ErrorCode> {
        let bad = self.usual.bad(self.impact, &self.recent.counts);
        let is_of_impact = |(code, count): &&(ErrorCode, u32)| {
            if code.protocol == RequestProtocol::Tls {
                return self.impact == Impact::Handshakes;
            }
            let impact = if code.is_expected() { Impact::Rejections } else { Impact::Errors };
            impact == self.impact && 2 * u64::from(*count) >= bad
        };
        self.recent.counts.details.errors.iter().find(is_of_impact).map(|(code, _)| *code)
    }

    /// The time after which the client cancels, if this is how most requests fail. People who lose patience do not keep to one time.
    fn deadline(&self) -> Option<u64> {
        let counts = &self.recent.counts;
        let [early, median, late] = [25, 50, 75].map(|percent| counts.cancelled.percentile(percent));
        let is_same_time = 2 * late? <= 3 * early?;
        let is_long = median > self.usual.counts.latency.percentile(95);
        median.filter(|_| is_same_time && is_long && 2 * counts.cancelled.count() >= counts.failures())
    }

    fn waits(&self) -> u64 {
        self.usual.bad(Impact::Slow, &self.recent.counts) + u64::from(self.recent.counts.unanswered)
    }

    /// The client of a long poll waits for each request, so fast requests become much fewer when it is idle. The requests to a server that
    /// hangs often keep coming.
    fn level_of_waits(&self) -> Level {
        let was_fast = self.usual.counts.latency.percentile(95).is_some_and(|most| most <= FAST_MICROS);
        // A worker with long jobs polls more often when it is idle, but it gets less than one response a second.
        let of_workers = if self.impact == Impact::Slow { 1.0 } else { 0.0 };
        let keep_coming = self.recent.per_second(self.waits()) > self.polls_per_second_max().max(of_workers);
        Level::gross_if(self.protocol.has_no_long_polls() || (was_fast && keep_coming) || self.responds_to_nothing())
    }

    /// Whether the server used to respond promptly, and no replica responds at all now. An idle long poll ends with a response. But a
    /// protocol with streams or blocking commands can be silent for ever.
    fn responds_to_nothing(&self) -> bool {
        let was_prompt = self.usual.counts.latency.percentile(95).is_some_and(|most| most <= PROMPT_MICROS);
        let must_respond = self.protocol.has_no_long_polls()
            || matches!(self.protocol, RequestProtocol::Http | RequestProtocol::Fastcgi);
        was_prompt && must_respond && self.of_all_replicas.counts.responses == 0
    }

    /// The rate of requests to this replica that can be idle long polls.
    fn polls_per_second_max(&self) -> f64 {
        GROSS * self.usual.per_round(self.usual.counts.requests()) / self.usual.pause().max(INTERVAL).as_secs_f64()
    }
}
