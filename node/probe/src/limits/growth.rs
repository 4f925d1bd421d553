//! Finds the file systems that will soon be full. One large file is no reason for a warning, so the growth must be steady.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A file system must have grown in this number of periods in a row. The slowest growth counts.
const PERIODS: usize = 4;

/// The length of a period, and how far its growth is extrapolated. Short periods see fast growth early, and long ones see growth that
/// comes in bursts.
const SCALES: [(Duration, Duration); 3] = [
    (Duration::from_secs(29), Duration::from_hours(1)),
    (Duration::from_secs(89), Duration::from_hours(24)),
    (Duration::from_mins(30), Duration::from_hours(24)),
];

/// The used bytes of one file system at the beginnings of the last periods, for each scale.
#[derive(Debug, Default)]
pub(super) struct Growth([VecDeque<(Instant, u64)>; SCALES.len()]);

impl Growth {
    /// Takes a measurement in bytes. Returns whether the file system will be full within a day.
    pub(super) fn is_filling(&mut self, now: Instant, used: u64, max: u64) -> bool {
        let mut is_filling = false;
        for (samples, (period, horizon)) in self.0.iter_mut().zip(SCALES) {
            if samples.back().is_none_or(|(at, _)| now - *at >= period) {
                samples.drain(..samples.len().saturating_sub(PERIODS));
                samples.push_back((now, used));
            }
            let fills_in_time = |(&(then, before), &(at, after)): (&(Instant, u64), &(Instant, u64))| {
                let expected = after.saturating_sub(before) as f64 * horizon.div_duration_f64(at - then);
                expected > max.saturating_sub(used) as f64
            };
            is_filling |= samples.len() > PERIODS && samples.iter().zip(samples.iter().skip(1)).all(fills_in_time);
        }
        is_filling
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    #[test]
    fn only_steady_growth_that_fills_the_rest_within_a_day_counts() {
        type Case = (&'static str, fn(u64) -> u64, Option<u64>);
        // Columns: the case, the used bytes of 100 GB after some seconds, the minute of the first warning.
        let cases: [Case; 6] = [
            ("stays at 90 %", |_| 90 * GB, None),
            ("one large file", |second| if second < 100 { GB } else { 80 * GB }, None),
            ("full in a week", |second| 50 * GB + 80_000 * second, None),
            ("full in an hour", |second| 50 * GB + 14_000_000 * second, Some(2)),
            ("full in 14 hours", |second| 50 * GB + 1_000_000 * second, Some(6)),
            ("a file every ten minutes", |second| 50 * GB + second / 600 * GB, Some(120)),
        ];
        let start = Instant::now();
        for (case, used, want) in cases {
            let mut growth = Growth::default();
            let is_filling =
                |second: &u64| growth.is_filling(start + Duration::from_secs(*second), used(*second), 100 * GB);
            assert_eq!((0..9000).step_by(10).find(is_filling).map(|second| second / 60), want, "{case}");
        }
    }
}
