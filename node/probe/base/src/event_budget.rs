//! The budget of a socket for which the kernel works while it handles the packets of applications, so that these pay for it. On a busy
//! host, such a socket is closed for a part of the time. This module reads no clock.
//!
//! With eBPF, only the socket for refused connections needs it. Without eBPF, those for DNS and for ended connections do too.

use std::num::NonZero;
use std::time::{Duration, Instant};

use limits::{Rate, TokenBucket};

/// The mean CPU time in the kernel for one socket, in nanoseconds per second and core: 1.5 %.
const NANOS_PER_CORE: u64 = 15_000_000;

/// A burst may use the CPU time of this number of seconds.
const BURST_SECONDS: u64 = 10;

/// Minimum time between two pauses, so that a DNS look-up has enough time to fail with a timeout.
const WATCH_MIN: Duration = Duration::from_secs(15);

/// Maximum time for which a pause can hide an outage. A symptom outlasts it.
const PAUSE_MAX: Duration = Duration::from_secs(25);

/// For this time after a pause, the status says so.
const REPORTED_FOR: Duration = Duration::from_secs(60);

/// The events of a kind of socket.
#[derive(Clone, Copy, Debug)]
pub struct KernelEvents {
    /// In the plural, for example "packets".
    pub name: &'static str,
    /// The CPU time for one event in the kernel.
    pub cost: Duration,
}

/// Decides when a socket must be closed.
#[derive(Debug)]
pub struct EventBudget {
    events: KernelEvents,
    rate: Rate,
    nanos: TokenBucket,
    /// The start, or the end of the last pause, which can be in the future.
    watches_from: Instant,
    has_paused: bool,
}

impl EventBudget {
    /// A budget that grows with the number of cores that the peer may use.
    #[must_use]
    pub fn new(events: KernelEvents, now: Instant) -> Self {
        Self::for_cores(events, std::thread::available_parallelism().map_or(1, NonZero::get) as u64, now)
    }

    fn for_cores(events: KernelEvents, cores: u64, now: Instant) -> Self {
        let rate = Rate::per_second(cores * NANOS_PER_CORE, cores * NANOS_PER_CORE * BURST_SECONDS);
        Self { events, rate, nanos: TokenBucket::default(), watches_from: now, has_paused: false }
    }

    /// Counts events. This can begin a [pause](Self::pause).
    pub fn spend(&mut self, now: Instant, events: u64) {
        let age = now.saturating_duration_since(self.watches_from);
        self.nanos.take(age, events.saturating_mul(self.events.cost.as_nanos() as u64), self.rate);
        if age >= WATCH_MIN && self.nanos.tokens(age, self.rate) == 0 {
            self.watches_from = now + self.nanos.full_at(self.rate).saturating_sub(age).min(PAUSE_MAX);
            self.nanos = TokenBucket::default();
            self.has_paused = true;
        }
    }

    /// The time for which the socket must stay closed. `None` if it may be open.
    #[must_use]
    pub fn pause(&self, now: Instant) -> Option<Duration> {
        Some(self.watches_from.saturating_duration_since(now)).filter(|left| !left.is_zero())
    }

    /// The reason for the status of a source, during and after a pause. `missing` says what the user may not see.
    #[must_use]
    pub fn problem(&self, now: Instant, missing: &str) -> Option<String> {
        let is_recent = self.has_paused && now.saturating_duration_since(self.watches_from) < REPORTED_FOR;
        is_recent.then(|| {
            format!("too many {}: they are watched only at times, so {missing} can be missing", self.events.name)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKETS: KernelEvents = KernelEvents { name: "packets", cost: Duration::from_nanos(300) };

    #[test]
    fn the_pause_grows_with_the_events_for_each_core_up_to_a_limit() {
        let cases = [
            // columns: cores, packets a second, the seconds until the first pause and its seconds
            (2, 100_000, None),
            (2, 110_000, Some((90, 10))),
            (2, 200_000, Some((15, 16))),
            (4, 200_000, None),
            (2, 2_000_000, Some((15, 25))),
        ];
        let start = Instant::now();
        for (cores, packets, want) in cases {
            let mut budget = EventBudget::for_cores(PACKETS, cores, start);
            let pause_at = |second| {
                let now = start + Duration::from_secs(second);
                budget.spend(now, packets);
                Some((second, budget.pause(now)?.as_secs()))
            };
            assert_eq!((1..3600).find_map(pause_at), want, "{cores} cores, {packets} packets a second");
        }
    }

    #[test]
    fn a_pause_ends_and_is_reported_for_a_minute_longer() {
        let start = Instant::now();
        let mut budget = EventBudget::for_cores(PACKETS, 1, start);
        assert_eq!(budget.problem(start, "names"), None);
        budget.spend(start + WATCH_MIN, u64::MAX);
        let end = start + WATCH_MIN + PAUSE_MAX;
        budget.spend(end, u64::MAX);
        assert_eq!(budget.pause(end), None, "the next pause is not due yet");
        let reason = "too many packets: they are watched only at times, so names can be missing";
        assert_eq!(budget.problem(end, "names").as_deref(), Some(reason));
        assert_eq!(budget.problem(end + REPORTED_FOR, "names"), None);
    }
}
