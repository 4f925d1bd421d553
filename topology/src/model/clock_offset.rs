//! The offset between the clock of another host and the clock of this peer ("our clock"). Times in facts and metrics
//! come from the other host's clock, and either clock can be wrong. So these times are converted to our clock before
//! people see them.
//!
//! A round trip measures the offset, as in NTP (RFC 5905 §8). Round trips between all hosts would be too expensive. So
//! [`HostClock`] watches the time in the summaries of a host, and asks for a round trip only if that time is unexpected.

mod host_clock;
mod problems;

use std::fmt;
use std::time::Duration;

use crate::model::id::Timestamp;

pub use host_clock::HostClock;
pub use problems::{WrongClock, wrong_clocks};

/// A larger offset, in milliseconds, is reported as a problem.
pub const OFFSET_MAX_MS: u64 = 2000;

/// The end of each message about a wrong clock.
pub const ADVICE: &str = "synchronise the clocks, for example with NTP";

/// Maximum number of characters of a host's name in a message.
const NAME_CHARS_MAX: usize = 64;

/// Offset of a host's clock from ours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockOffset {
    /// Milliseconds by which the host's clock is ahead of ours. Negative if the host's clock is behind.
    pub ahead_ms: i64,
}

impl ClockOffset {
    /// The offset of two clocks that show these times at the same moment.
    #[must_use]
    pub fn between(theirs: Timestamp, ours: Timestamp) -> Self {
        let ms = i128::from(theirs.0) - i128::from(ours.0);
        Self { ahead_ms: i64::try_from(ms).unwrap_or(if ms < 0 { i64::MIN } else { i64::MAX }) }
    }

    /// Converts a time of the host's clock to our clock.
    #[must_use]
    pub fn ours(self, theirs: Timestamp) -> Timestamp {
        Timestamp(theirs.0.saturating_add_signed(self.ahead_ms.saturating_neg()))
    }

    /// Converts a time of our clock to the host's clock.
    #[must_use]
    pub fn theirs(self, ours: Timestamp) -> Timestamp {
        Timestamp(ours.0.saturating_add_signed(self.ahead_ms))
    }
}

/// A measured offset. Its text is, for example, `3.0 s behind`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockMeasurement {
    /// Milliseconds by which the host's clock is ahead of ours. Negative if the host's clock is behind.
    pub ahead_ms: i64,
    /// The real offset can be this much closer to zero.
    pub error_ms: u64,
}

impl ClockMeasurement {
    /// The result of a request that was `sent` by our clock, and whose response had the time `theirs`. The host has read its
    /// clock at some moment of the round trip. So the error is at most half of the round trip.
    #[must_use]
    pub fn of_round_trip(sent: Timestamp, theirs: Timestamp, round_trip: Duration) -> Self {
        let half_ms = u64::try_from(round_trip.as_millis() / 2).unwrap_or(u64::MAX);
        let ClockOffset { ahead_ms } = ClockOffset::between(theirs, Timestamp(sent.0.saturating_add(half_ms)));
        // The two times and the half are rounded down.
        Self { ahead_ms, error_ms: half_ms.saturating_add(2) }
    }

    /// Whether the offset is certainly larger than [`OFFSET_MAX_MS`].
    #[must_use]
    pub fn is_wrong(self) -> bool {
        self.ahead_ms.unsigned_abs().saturating_sub(self.error_ms) > OFFSET_MAX_MS
    }

    /// The offset by which times are converted. Zero if the error can explain the whole offset.
    #[must_use]
    pub fn offset(self) -> ClockOffset {
        ClockOffset { ahead_ms: if self.ahead_ms.unsigned_abs() > self.error_ms { self.ahead_ms } else { 0 } }
    }

    /// The message about the wrong clock of another host.
    #[must_use]
    pub fn problem(self, host: &str) -> String {
        format!("the clock of {} is {} this host's clock: {ADVICE}", short_name(host), self.relative_to())
    }

    /// The text before the name of the other clock, for example `3.0 s ahead of`.
    fn relative_to(self) -> String {
        format!("{self}{}", if self.ahead_ms < 0 { "" } else { " of" })
    }
}

impl fmt::Display for ClockMeasurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounded = |unit_ms: u64| (self.ahead_ms.unsigned_abs() + unit_ms / 2) / unit_ms;
        match rounded(1000) {
            0..10 => write!(f, "{}.{} s", rounded(100) / 10, rounded(100) % 10),
            seconds @ 10..120 => write!(f, "{seconds} s"),
            120..7200 => write!(f, "{} min", rounded(60_000)),
            7200..172_800 => write!(f, "{} h", rounded(3_600_000)),
            _ => write!(f, "{} days", rounded(86_400_000)),
        }?;
        f.write_str(if self.ahead_ms < 0 { " behind" } else { " ahead" })
    }
}

/// Each host chooses its name, and the log shows it.
fn short_name(host: &str) -> String {
    host.chars().filter(|char| !char.is_control()).take(NAME_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;
    const DAY: i64 = 86_400_000;

    #[test]
    fn a_round_trip_finds_a_wrong_clock_and_a_slow_link_does_not_look_like_one() {
        let cases = [
            // real offset, delay of the request, delay of the response, text, is wrong, offset for conversions
            (DAY, 1, 1, "24 h ahead", true, DAY),
            (-DAY, 40, 40, "24 h behind", true, -DAY),
            (-3000, 300, 100, "2.9 s behind", true, -2900),
            (1500, 1, 1, "1.5 s ahead", false, 1500),
            (45_000, 0, 0, "45 s ahead", true, 45_000),
            (-3_600_000, 0, 0, "60 min behind", true, -3_600_000),
            (400 * DAY, 0, 0, "400 days ahead", true, 400 * DAY),
            (0, 9000, 0, "4.5 s ahead", false, 0),
            (0, 0, 9000, "4.5 s behind", false, 0),
        ];
        for (ahead, there, back, text, is_wrong, offset) in cases {
            let theirs = Timestamp((NOW + there).saturating_add_signed(ahead));
            let got = ClockMeasurement::of_round_trip(Timestamp(NOW), theirs, Duration::from_millis(there + back));
            assert_eq!((got.to_string().as_str(), got.is_wrong(), got.offset().ahead_ms), (text, is_wrong, offset));
        }
    }

    #[test]
    fn absurd_times_and_names_give_a_short_message() {
        let ends = [Timestamp(0), Timestamp(u64::MAX)];
        for [sent, theirs] in [ends, [ends[1], ends[0]]] {
            let measured = ClockMeasurement::of_round_trip(sent, theirs, Duration::ZERO);
            assert!(measured.is_wrong());
            assert_eq!(ends.map(|at| measured.offset().ours(at) == at), [sent < theirs, sent > theirs]);
            let problem = measured.problem(&"a\n".repeat(1000));
            assert!(problem.len() < 200 && !problem.contains('\n'), "{problem}");
        }
    }
}
