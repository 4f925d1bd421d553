//! Decides when to read the counters (`tcp_info`) of a namespace's connections. The kernel's socket counters do not change
//! with the traffic, so the counters are read at a fixed interval.

use std::time::{Duration, Instant};

use topology::Netns;

/// Interval at which the counters of a namespace are read. Rates are shown for the last few seconds, so a shorter interval is
/// not needed.
pub const TCP_INFO_INTERVAL: Duration = Duration::from_secs(5);

/// If a host has more TCP sockets than this, the counters are read in every second interval. Reading them costs about 5 µs per
/// socket, and would be the largest cost of such a host.
const MANY_SOCKETS: usize = 1000;

/// Interval at which a host with [`MANY_SOCKETS`] reads the counters while nobody watches. Counts of connections stay exact,
/// and rates become means over this interval.
const UNWATCHED_INTERVAL: Duration = Duration::from_secs(60);

/// Number of different times at which the intervals of namespaces start. More times would spread the work more evenly, but each
/// scan that enters a namespace must start a thread.
const START_TIMES: u32 = 2;

/// The schedule for reading namespaces without new connections.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReadingPace {
    /// Number of intervals between two readings of a namespace.
    pub(super) every: u32,
    /// A reading leaves out the counters if they are younger than this.
    pub(super) counters_age_min: Duration,
    /// Maximum time between two readings of the counters of a connection.
    pub(super) counters_interval: Duration,
}

/// Whether `netns` had its turn after interval `last`, up to interval `now`, if it has one turn in `every` intervals.
pub(super) fn had_turn(netns: Netns, last: u64, now: u64, every: u32) -> bool {
    let turn = |interval: u64| interval.saturating_add(u64::from(scatter(netns) >> 16)) / u64::from(every.max(1));
    turn(last) != turn(now)
}

/// Counts the intervals of each namespace. The intervals of different namespaces start at different times, so that not all
/// namespaces are read in the same scan.
#[derive(Debug, Default)]
pub(super) struct TcpInfoSchedule {
    start: Option<Instant>,
    /// The last time at which [`UNWATCHED_INTERVAL`] applied.
    slowed_at: Option<Instant>,
}

impl TcpInfoSchedule {
    /// The pace for a host with this number of TCP sockets.
    pub(super) fn pace(&mut self, sockets: usize, is_watched: bool, now: Instant) -> ReadingPace {
        let every = if sockets > MANY_SOCKETS { 2 } else { 1 };
        let interval = TCP_INFO_INTERVAL * every;
        let is_slowed = sockets > MANY_SOCKETS && !is_watched;
        self.slowed_at = is_slowed.then_some(now).or(self.slowed_at);
        // After a viewer has come, a namespace keeps its old counters until its next turn.
        let has_old_counters = self.slowed_at.is_some_and(|at| now.saturating_duration_since(at) < 2 * interval);
        ReadingPace {
            every,
            counters_age_min: if is_slowed { UNWATCHED_INTERVAL.saturating_sub(interval / 2) } else { Duration::ZERO },
            counters_interval: if has_old_counters { UNWATCHED_INTERVAL } else { interval },
        }
    }

    /// Number of the interval that `netns` is in at time `now`.
    pub(super) fn count(&mut self, netns: Netns, now: Instant) -> u64 {
        let since = now.saturating_duration_since(*self.start.get_or_insert(now));
        let interval = TCP_INFO_INTERVAL.as_millis();
        let lead = TCP_INFO_INTERVAL / START_TIMES * (scatter(netns) % START_TIMES);
        let count = (since + lead).as_millis() / interval;
        u64::try_from(count).unwrap_or(u64::MAX)
    }
}

/// Spreads the numbers of namespaces, which are often close to each other, over all 32 bits. This is Fibonacci hashing
/// (Knuth, The Art of Computer Programming, vol. 3, §6.4).
fn scatter(netns: Netns) -> u32 {
    let bits = netns.0.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    u32::try_from(bits).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_sockets_without_a_viewer_are_read_once_a_minute() {
        let mut schedule = TcpInfoSchedule::default();
        let start = Instant::now();
        let cases = [
            // columns: second, sockets, whether somebody watches, expected minimum age and interval of the counters
            (0, 1000, false, (0, 5)),
            (1, 1001, true, (0, 10)),
            (2, 1001, false, (55, 60)),
            (3, 1001, true, (0, 60)),
            (22, 1001, true, (0, 10)),
        ];
        for (second, sockets, is_watched, want) in cases {
            let pace = schedule.pace(sockets, is_watched, start + Duration::from_secs(second));
            assert_eq!((pace.counters_age_min.as_secs(), pace.counters_interval.as_secs()), want, "second {second}");
        }
    }

    #[test]
    fn each_namespace_is_due_once_per_interval_in_one_of_two_scans() {
        let mut schedule = TcpInfoSchedule::default();
        let start = Instant::now();
        let namespaces: Vec<_> = (0..65).map(|at| Netns(4_026_531_840 + 57 * at)).collect();
        let mut counts: Vec<_> = namespaces.iter().map(|netns| schedule.count(*netns, start)).collect();
        let mut due_by_second = Vec::new();
        for second in 1..=5 {
            let now = start + Duration::from_secs(second);
            let mut due = 0;
            for (netns, count) in namespaces.iter().zip(&mut counts) {
                let before = std::mem::replace(count, schedule.count(*netns, now));
                due += *count - before;
            }
            due_by_second.push(due);
        }
        assert_eq!(due_by_second.iter().sum::<u64>(), 65);
        assert!(due_by_second.iter().all(|due| *due == 0 || (22..=43).contains(due)), "{due_by_second:?}");
    }
}
