//! Decides when the clock of a host is measured.
//!
//! Each summary has the time when it was read. That time minus the time of its arrival is its *lead*: the offset of the
//! clock minus the delay of the summary. So a delay can make a clock look behind, but never ahead. A summary in a snapshot can
//! be half a minute old, and that of a dead host much older. For this reason, the higher of the last two leads counts.

use super::{ClockMeasurement, ClockOffset, OFFSET_MAX_MS};
use crate::model::id::Timestamp;

/// A lead that has grown by more milliseconds than this is unexpected. The rest of [`OFFSET_MAX_MS`] is room for the delay.
const GROWTH_MAX_MS: i64 = 1000;

/// Longest usual delay of the summaries of a live host, in milliseconds.
const DELAY_MAX_MS: u64 = 60_000;

/// An overloaded mesh can delay summaries by minutes. So without a round trip, a clock must look this many milliseconds behind to
/// count as wrong. A host whose clock is less behind reports this itself, because all other clocks look ahead there.
const OVERLOAD_DELAY_MS: u64 = 600_000;

/// If the round trips fail, their pause doubles up to this number of summaries.
const PAUSE_MAX: u32 = 64;

/// The observations of the clock of another host.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostClock {
    round_trip: Option<ClockMeasurement>,
    /// The offset by the summaries alone. It is used while they contradict the last round trip, for example if the host
    /// cannot be reached.
    estimate: Option<ClockMeasurement>,
    /// The lead at the time of the last round trip. It includes the usual delay, so a slow link is measured only once.
    expected_lead_ms: i64,
    last_lead_ms: Option<i64>,
    /// Number of summaries in a row with an unexpected lead.
    unexpected: u32,
}

impl HostClock {
    /// Takes a summary that the host has `read` by its clock, and that has `arrived` by our clock. Returns whether a round
    /// trip is due. The first one is due after `wait` further unexpected summaries.
    pub fn observe_summary(&mut self, read: Timestamp, arrived: Timestamp, wait: u32) -> bool {
        let lead = ClockOffset::between(read, arrived).ahead_ms;
        let previous = self.last_lead_ms.replace(lead);
        let trusted = previous.map(|previous| previous.max(lead)).or((lead > 0).then_some(lead));
        let is_far = |lead: i64| lead.abs_diff(self.expected_lead_ms) > DELAY_MAX_MS;
        if !is_far(lead) && !trusted.is_some_and(|lead| self.is_unexpected(lead)) {
            (self.unexpected, self.estimate) = (0, None);
            return false;
        }
        self.unexpected = self.unexpected.saturating_add(1);
        let since_wait = self.unexpected.saturating_sub(wait);
        self.estimate = trusted
            .filter(|lead| is_far(*lead) || since_wait > 1)
            .filter(|lead| !self.is_delayed_behind(*lead))
            .map(|ahead_ms| ClockMeasurement { ahead_ms, error_ms: if ahead_ms > 0 { 0 } else { OVERLOAD_DELAY_MS } });
        since_wait.is_power_of_two() || (since_wait > 0 && since_wait.is_multiple_of(PAUSE_MAX))
    }

    /// Whether the last round trip has found the clock behind, and a delay explains the rest of this lead.
    fn is_delayed_behind(&self, lead_ms: i64) -> bool {
        self.round_trip.is_some_and(|ClockMeasurement { ahead_ms, .. }| {
            lead_ms <= ahead_ms && ahead_ms < 0 && lead_ms.abs_diff(ahead_ms) <= OVERLOAD_DELAY_MS
        })
    }

    /// Whether the offset seems to have changed much, or to have crossed [`OFFSET_MAX_MS`].
    fn is_unexpected(&self, lead_ms: i64) -> bool {
        let change = lead_ms.saturating_sub(self.expected_lead_ms);
        let measured = self.round_trip.map_or(0, |measured| measured.ahead_ms);
        let is_large = |ms: i64| ms.unsigned_abs() > OFFSET_MAX_MS;
        change > GROWTH_MAX_MS || is_large(change) || is_large(measured.saturating_add(change)) != is_large(measured)
    }

    /// Takes the result of a round trip.
    pub fn observe_round_trip(&mut self, measured: ClockMeasurement) {
        (self.round_trip, self.estimate, self.unexpected) = (Some(measured), None, 0);
        // If no delay explains the last lead, a clock was set between the summary and the round trip.
        let highest = measured.ahead_ms.saturating_add_unsigned(measured.error_ms);
        self.last_lead_ms.take_if(|lead| *lead > highest || lead.abs_diff(highest) > DELAY_MAX_MS);
        self.expected_lead_ms = self.last_lead_ms.unwrap_or(measured.ahead_ms);
    }

    /// Whether the last round trip has found a wrong clock.
    #[must_use]
    pub fn was_found_wrong(&self) -> bool {
        self.round_trip.is_some_and(ClockMeasurement::is_wrong)
    }

    /// The best knowledge of the offset. `None` if the clock has always seemed to agree with ours.
    #[must_use]
    pub fn measurement(&self) -> Option<ClockMeasurement> {
        self.estimate.or(self.round_trip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);
    const DAY: i64 = 86_400_000;

    /// Passes summaries to a clock, each with the real offset and its delay. Returns the positions of the summaries that have
    /// caused a round trip, the final offset, and whether it is reported.
    fn run(summaries: &[(i64, i64)], is_reachable: bool, wait: u32) -> (Vec<usize>, i64, bool) {
        let mut clock = HostClock::default();
        let mut round_trips = Vec::new();
        for (position, &(ahead_ms, delay)) in summaries.iter().enumerate() {
            if clock.observe_summary(Timestamp(NOW.0.saturating_add_signed(ahead_ms - delay)), NOW, wait) {
                round_trips.push(position);
                if is_reachable {
                    clock.observe_round_trip(ClockMeasurement { ahead_ms, error_ms: 5 });
                }
            }
        }
        let measured = clock.measurement();
        (
            round_trips,
            measured.map_or(0, |measured| measured.offset().ahead_ms),
            measured.is_some_and(ClockMeasurement::is_wrong),
        )
    }

    #[test]
    fn only_a_wrong_or_changed_clock_causes_a_round_trip() {
        let check = |what: &str, summaries: &[(i64, i64)], round_trips: &[usize], offset, is_wrong| {
            assert_eq!(run(summaries, true, 0), (round_trips.to_vec(), offset, is_wrong), "{what}");
        };
        check("right, after a snapshot", &[(0, 29_000), (0, 3), (0, 1900), (0, 20_000), (0, 200)], &[], 0, false);
        check("a slow link", &[(0, 4000), (0, 4200), (0, 3900), (0, 4500)], &[1], 0, false);
        check("a day ahead", &[(DAY, 5); 4], &[0], DAY, true);
        check("a day behind", &[(-DAY, 5); 4], &[0], -DAY, true);
        check("3 s ahead", &[(3000, 900); 4], &[0], 3000, true);
        check("3 s behind", &[(-3000, 5); 4], &[1], -3000, true);
        check("1.5 s ahead", &[(1500, 5); 4], &[0], 1500, false);
        check("a day ahead, then corrected", &[(DAY, 5), (0, 5), (0, 5)], &[0, 1], 0, false);
        check("right, then set back", &[(0, 5), (-3000, 5), (-3000, 5)], &[2], -3000, true);
        check("drifts over the limit", &[(1800, 5), (1950, 5), (2100, 5)], &[0, 2], 2100, true);
        check("drifts under the limit", &[(2200, 5), (1900, 5), (1800, 5)], &[0, 2], 1800, false);
    }

    #[test]
    fn the_summaries_of_an_unreachable_host_give_its_offset_if_no_delay_explains_them() {
        let check = |what: &str, summaries: &[(i64, i64)], offset, is_wrong| {
            let (_, got_offset, got_is_wrong) = run(summaries, false, 0);
            assert_eq!((got_offset, got_is_wrong), (offset, is_wrong), "{what}");
        };
        check("a day ahead", &[(DAY, 5)], DAY - 5, true);
        check("a day behind", &[(-DAY, 9), (-DAY, 5)], -DAY - 5, true);
        check("3 s ahead", &[(3000, 5); 2], 2995, true);
        check("a slow link", &[(0, 20_000); 5], 0, false);
        check("an overloaded mesh", &[(0, 70_000), (0, 130_000), (0, 150_000)], 0, false);
        check("the last summary of a dead host", &[(0, 540_000)], 0, false);
        check("corrected", &[(DAY, 5), (DAY, 5), (0, 5), (0, 5)], 0, false);
    }

    #[test]
    fn late_summaries_do_not_hide_a_clock_that_was_found_behind() {
        let mut clock = HostClock::default();
        let behind = ClockMeasurement { ahead_ms: -300_000, error_ms: 5 };
        clock.observe_round_trip(behind);
        for _ in 0..4 {
            clock.observe_summary(Timestamp(NOW.0 - 309_000), NOW, 0);
        }
        assert_eq!(clock.measurement(), Some(behind));
    }

    #[test]
    fn a_round_trip_from_before_a_step_is_repeated() {
        let mut clock = HostClock::default();
        let read = Timestamp(NOW.0 + 5000);
        assert!(clock.observe_summary(read, NOW, 0));
        clock.observe_round_trip(ClockMeasurement { ahead_ms: 0, error_ms: 5 });
        assert!(clock.observe_summary(read, NOW, 0));
    }

    #[test]
    fn round_trips_wait_for_their_turn_and_become_rare_if_they_fail() {
        assert_eq!(run(&[(DAY, 0); 200], false, 3).0, [3, 4, 6, 10, 18, 34, 66, 130, 194]);
    }
}
