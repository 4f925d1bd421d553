//! The budget for packets other than DNS. Applications pay for each of them while the packet socket is open, because the kernel clones
//! and filters it. So on a busy host, the socket is closed for a part of the time. This module reads no clock.
//!
//! Programs at the tracepoints of network devices are no way out: they cost more than half as much as the socket.

use std::time::Duration;

use limits::{Rate, TokenBucket};

/// A packet counts at each interface that it passes, and costs about 0.3 µs there. So this rate is 3 % of a core.
const PACKETS: Rate = Rate::per_second(100_000, 1_000_000);

/// Minimum time between two pauses, so that a look-up has enough time to fail with a timeout.
const WATCH_MIN: Duration = Duration::from_secs(20);

/// Maximum time for which a pause can hide an outage of DNS.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The budget of one socket, from its opening on.
#[derive(Debug, Default)]
pub(super) struct PacketBudget(TokenBucket);

impl PacketBudget {
    /// Counts packets, when the socket has been open for the time `age`. Returns the length of a pause if one is due.
    pub(super) fn spend(&mut self, age: Duration, packets: u32) -> Option<Duration> {
        self.0.take(age, packets.into(), PACKETS);
        let is_due = age >= WATCH_MIN && self.0.tokens(age, PACKETS) == 0;
        is_due.then(|| self.0.full_at(PACKETS).saturating_sub(age).min(PAUSE_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_grows_with_the_packets_up_to_a_limit() {
        let cases = [
            // columns: packets a second, the seconds until the first pause and its seconds
            (100_000, None),
            (110_000, Some((90, 10))),
            (200_000, Some((20, 21))),
            (2_000_000, Some((20, 60))),
        ];
        for (packets, want) in cases {
            let mut budget = PacketBudget::default();
            let pause_at = |second| Some((second, budget.spend(Duration::from_secs(second), packets)?.as_secs()));
            assert_eq!((1..3600).find_map(pause_at), want, "{packets} packets a second");
        }
    }
}
