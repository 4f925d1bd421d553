//! The backoffs between attempts to connect, and which failures are logged.

use std::time::Duration;

use hyper::StatusCode;
use limits::backoff;
use outbound::TunnelError;
use tokio::time::Instant;

use super::failure::Failure;

/// The first backoff of an outage.
const BACKOFF_MIN: Duration = Duration::from_millis(200);

/// Maximum backoff in the first half minute of an outage. If a process of the service dies, another one takes over within
/// seconds, and the map should be live again soon after that.
const EARLY_BACKOFF_MAX: Duration = Duration::from_secs(1);

/// After the first half minute, the maximum backoff is the duration of the outage divided by this number.
const OUTAGE_PER_BACKOFF: u32 = 30;

/// Maximum backoff in a long outage. Also the backoff after a limit of the service was reached.
const BACKOFF_MAX: Duration = Duration::from_secs(10);

/// Backoff after a failure that lasts until a person acts.
const REFUSED_BACKOFF: Duration = Duration::from_secs(30);

/// A connection that lasts this long ends an outage.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// Maximum number of different failures that are logged in one outage.
const LOGGED_MAX: usize = 32;

/// The state of the current outage.
#[derive(Debug)]
pub(super) struct Retries {
    since: Instant,
    attempts: u32,
    logged: Vec<Failure>,
}

impl Retries {
    pub(super) fn new(now: Instant) -> Retries {
        Retries { since: now, attempts: 0, logged: Vec::new() }
    }

    /// The backoff after the end of a connection.
    pub(super) fn after_connection(&mut self, connected_at: Instant, now: Instant) -> Duration {
        if now - connected_at >= STABLE_AFTER {
            *self = Retries::new(now);
        }
        with_jitter(self.next_backoff(now))
    }

    /// The backoff after a failed attempt.
    pub(super) fn after_failure(&mut self, failure: &Failure, now: Instant) -> Duration {
        with_jitter(match failure {
            Failure::Refused { status: StatusCode::TOO_MANY_REQUESTS, .. } | Failure::NotAdmitted(_) => BACKOFF_MAX,
            Failure::Refused { status, .. } if status.is_client_error() => REFUSED_BACKOFF,
            Failure::Tunnel(TunnelError::Login) | Failure::WrongSecret | Failure::SameKey { .. } => REFUSED_BACKOFF,
            _ => self.next_backoff(now),
        })
    }

    /// Whether this failure occurs for the first time in this outage.
    pub(super) fn is_new(&mut self, failure: &Failure) -> bool {
        let is_same = |logged: &Failure| match (logged, failure) {
            (Failure::SameKey { .. }, Failure::SameKey { .. }) => true, // the age is different each time
            _ => logged == failure,
        };
        let is_new = self.logged.len() < LOGGED_MAX && !self.logged.iter().any(is_same);
        if is_new {
            self.logged.push(failure.clone());
        }
        is_new
    }

    fn next_backoff(&mut self, now: Instant) -> Duration {
        self.attempts = self.attempts.saturating_add(1);
        let max = ((now - self.since) / OUTAGE_PER_BACKOFF).clamp(EARLY_BACKOFF_MAX, BACKOFF_MAX);
        backoff::delay(self.attempts, BACKOFF_MIN, max)
    }
}

/// Shortens a backoff by up to a half, so that the hosts of a service do not all connect at the same moment.
fn with_jitter(backoff: Duration) -> Duration {
    backoff.mul_f64(1.0 - rand::random::<f64>() / 2.0)
}

#[cfg(test)]
mod tests {
    use outbound::TlsError;

    use super::*;

    fn refused(status: StatusCode) -> Failure {
        Failure::Refused { status, text: String::new() }
    }

    #[test]
    fn backoffs_are_short_at_first_and_long_after_a_refusal() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let is_about = |backoff: Duration, ms: u128| (ms / 2 - 1..=ms).contains(&backoff.as_millis());
        let mut retries = Retries::new(start);
        let unavailable = refused(StatusCode::SERVICE_UNAVAILABLE);
        // Columns: seconds since the start; the failure; the backoff in ms before the jitter.
        let cases = [
            (0, &unavailable, 200),
            (0, &unavailable, 400),
            (1, &Failure::GatewayFailed(StatusCode::BAD_GATEWAY), 800),
            (2, &unavailable, 1000),
            (30, &unavailable, 1000),
            (90, &unavailable, 3000),
            (3600, &unavailable, 10_000),
            (3600, &refused(StatusCode::FORBIDDEN), 30_000),
            (3600, &Failure::WrongSecret, 30_000),
        ];
        for (seconds, failure, want) in cases {
            let backoff = retries.after_failure(failure, at(seconds));
            assert!(is_about(backoff, want), "{backoff:?} after {failure:?} at {seconds} s");
        }
        assert!(is_about(retries.after_connection(at(3700), at(3701)), 10_000), "a short connection ends no outage");
        assert!(is_about(retries.after_connection(at(3800), at(3900)), 200));
    }

    #[test]
    fn each_failure_is_logged_once_in_an_outage() {
        let start = Instant::now();
        let mut retries = Retries::new(start);
        let failures = [
            Failure::Tls(TlsError::Expired),
            Failure::Tls(TlsError::NoTls),
            Failure::Tls(TlsError::Expired),
            Failure::Tls(TlsError::NoTls),
        ];
        assert_eq!(failures.map(|failure| retries.is_new(&failure)), [true, true, false, false]);
        retries.after_connection(start, start + STABLE_AFTER);
        assert!(retries.is_new(&Failure::Tls(TlsError::Expired)));
    }
}
