//! The offset between the clock of another host and the clock of this peer ("our clock"). Times in facts and gauges
//! come from the other host's clock, and either clock can be wrong. So these times are converted to our clock before
//! people see them. The offset is estimated from gauges, or from their summaries if nobody looks at the host. Both
//! contain the time when they were read, and arrive a moment later.

use crate::id::Timestamp;

/// Maximum offset, in milliseconds, that counts as a delay in the transport of gauges and not as a wrong clock.
/// Transport usually takes less time, because gauges are read every two seconds and sent within one second.
const TOLERANCE_MS: i64 = 5000;

/// Number of consecutive late gauges after which the estimated offset is decreased. If fewer gauges are late, the reason
/// can be a delay in transport. An old summary can arrive as part of a snapshot too. The next summary is then in time, or
/// the host is dead and none follows.
const LATE_MAX: u8 = 3;

/// Offset of a host's clock from ours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset {
    ahead_ms: i64,
    /// Read time of the last observed gauges.
    seen: Timestamp,
    /// Number of consecutive gauges that arrived later than expected.
    late: u8,
}

impl ClockOffset {
    /// Converts a time of the host's clock to our clock.
    #[must_use]
    pub fn ours(self, theirs: Timestamp) -> Timestamp {
        Timestamp(theirs.0.saturating_add_signed(self.ahead_ms.saturating_neg()))
    }

    /// Milliseconds by which the host's clock is ahead of ours. Negative if the host's clock is behind. The value
    /// starts at 0. It changes only if the measured offset differs from it by more than five seconds.
    #[must_use]
    pub fn ahead_ms(self) -> i64 {
        self.ahead_ms
    }

    /// Updates the estimate when gauges arrive. `read` is the time when the host read them, by its clock. `now` is the
    /// time of their arrival, by our clock.
    ///
    /// A delay in transport can make a clock look behind, but never ahead. So the estimated offset is increased
    /// immediately, but decreased only after [`LATE_MAX`] late gauges in a row.
    pub(crate) fn observe(&mut self, read: Timestamp, now: Timestamp) {
        if read == self.seen {
            return;
        }
        self.seen = read;
        let ahead_ms = difference_ms(read, now);
        let further = ahead_ms.saturating_sub(self.ahead_ms);
        self.late = if further < -TOLERANCE_MS { self.late + 1 } else { 0 };
        if further > TOLERANCE_MS || self.late >= LATE_MAX {
            self.late = 0;
            self.ahead_ms = if ahead_ms.abs() > TOLERANCE_MS { ahead_ms } else { 0 };
        }
    }
}

fn difference_ms(a: Timestamp, b: Timestamp) -> i64 {
    let ms = i128::from(a.0) - i128::from(b.0);
    i64::try_from(ms).unwrap_or(if ms < 0 { i64::MIN } else { i64::MAX })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;
    const HOUR: i64 = 3_600_000;

    /// The estimated offset after several gauges that arrive two seconds apart. For each of them, `ahead` has the
    /// offset of the read time from our clock, in milliseconds.
    fn after(ahead: &[i64]) -> i64 {
        let mut clock = ClockOffset::default();
        for (now, ahead) in (NOW..).step_by(2000).zip(ahead) {
            clock.observe(Timestamp(now.saturating_add_signed(*ahead)), Timestamp(now));
        }
        clock.ahead_ms()
    }

    #[test]
    fn a_wrong_clock_is_distinguished_from_late_gauges() {
        let cases: [(&str, &[i64], i64); 9] = [
            // case, offset of each read time, estimated offset
            ("no gauges", &[], 0),
            ("short delays", &[-3, -200, -1900], 0),
            ("an hour ahead", &[HOUR], HOUR),
            ("an hour ahead, with delays", &[HOUR - 900, HOUR - 10, HOUR - 4000], HOUR - 900),
            ("an hour behind", &[-HOUR, -HOUR, -HOUR], -HOUR),
            ("the last summary of a dead host", &[-540_000], 0),
            ("occasional delays", &[-20_000, -20_000, -10, -20_000, -20_000], 0),
            ("was ahead, then corrected", &[HOUR, 0, 0, 0], 0),
            ("was correct, then set back", &[0, 0, -HOUR, -HOUR, -HOUR + 7], -HOUR + 7),
        ];
        for (what, ahead, want) in cases {
            assert_eq!(after(ahead), want, "{what}");
        }
    }

    #[test]
    fn repeated_gauges_are_ignored_and_any_time_can_be_converted() {
        let mut clock = ClockOffset::default();
        for now in [NOW, NOW + 60_000, NOW + 120_000, NOW + 180_000] {
            clock.observe(Timestamp(NOW), Timestamp(now));
        }
        assert_eq!(clock.ahead_ms(), 0, "the same gauges again");
        clock.observe(Timestamp(u64::MAX), Timestamp(0));
        assert_eq!([Timestamp(0), Timestamp(u64::MAX)].map(|at| clock.ours(at).0 <= u64::MAX / 2 + 1), [true, true]);
    }
}
