//! The messages about wrong clocks. An offset does not say which of two clocks is wrong, so the majority decides.

use super::{ADVICE, ClockMeasurement, OFFSET_MAX_MS, short_name};
use crate::model::id::HostId;

/// If more hosts have a wrong clock, they share one message.
const NAMED_MAX: usize = 3;

/// The subject of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WrongClock {
    /// The clock of this host.
    Own,
    /// The clock of another host.
    Of(HostId),
    /// The clocks of many other hosts.
    Many,
}

/// The messages for a mesh with this number of `others` besides this host. `measured` has the id, the name and the offset of
/// some of them. The clocks of the rest agree with ours.
pub fn wrong_clocks<'a>(
    measured: impl Iterator<Item = (&'a HostId, &'a str, ClockMeasurement)>,
    others: usize,
) -> Vec<(WrongClock, String)> {
    let mut wrong: Vec<_> = measured.filter(|(.., clock)| clock.is_wrong()).collect();
    wrong.sort_by_key(|(.., clock)| clock.ahead_ms);
    // If most hosts agree with each other, the median is one of them.
    let Some(&(.., median)) = wrong.get(wrong.len() / 2) else { return Vec::new() };
    let is_alike = |clock: &ClockMeasurement| {
        let error_ms = clock.error_ms.saturating_add(median.error_ms);
        clock.ahead_ms.abs_diff(median.ahead_ms).saturating_sub(error_ms) <= OFFSET_MAX_MS
    };
    let alike = wrong.iter().filter(|(.., clock)| is_alike(clock)).count();
    // This host has a vote too.
    if 2 * alike > others + 1 {
        let own = ClockMeasurement { ahead_ms: median.ahead_ms.saturating_neg(), ..median }.relative_to();
        let text = format!("the clock of this host is {own} the clocks of {alike} other hosts: {ADVICE}");
        return vec![(WrongClock::Own, text)];
    }
    if wrong.len() <= NAMED_MAX {
        return wrong.iter().map(|(id, name, clock)| (WrongClock::Of((*id).clone()), clock.problem(name))).collect();
    }
    wrong.sort_by_key(|(.., clock)| std::cmp::Reverse(clock.ahead_ms.unsigned_abs()));
    let named = wrong.iter().take(NAMED_MAX).map(|(_, name, clock)| format!("{} is {clock}", short_name(name)));
    let count = wrong.len();
    let named = named.collect::<Vec<_>>().join(", ");
    let text = format!("the clocks of {count} hosts differ from this host's clock ({named}, …): {ADVICE}");
    vec![(WrongClock::Many, text)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_majority_decides_which_clock_is_wrong() {
        let cases: [(&[i64], &[&str]); 7] = [
            // seconds by which each other host is ahead, messages
            (&[0, 1], &[]),
            (&[-3], &["the clock of h0 is 3.0 s behind this host's clock"]),
            (&[0, 86_400], &["the clock of h1 is 24 h ahead of this host's clock"]),
            (&[-86_400, -86_401], &["the clock of this host is 24 h ahead of the clocks of 2 other hosts"]),
            (&[9, 9, 9, 0], &["the clock of this host is 9.0 s behind the clocks of 3 other hosts"]),
            (
                &[5, -5],
                &[
                    "the clock of h1 is 5.0 s behind this host's clock",
                    "the clock of h0 is 5.0 s ahead of this host's clock",
                ],
            ),
            (
                &[3, 30, -60, 20, 0],
                &[
                    "the clocks of 4 hosts differ from this host's clock (h2 is 60 s behind, h1 is 30 s ahead, h3 is 20 s ahead, …)",
                ],
            ),
        ];
        for (seconds, want) in cases {
            let ids: Vec<_> = (0..seconds.len()).map(|at| HostId::new(&format!("h{at}")).expect("an id")).collect();
            let clock = |seconds: &i64| ClockMeasurement { ahead_ms: seconds * 1000, error_ms: 5 };
            let measured = ids.iter().zip(seconds).map(|(id, seconds)| (id, id.as_str(), clock(seconds)));
            let got: Vec<_> = wrong_clocks(measured, seconds.len()).into_iter().map(|(_, text)| text).collect();
            assert_eq!(got, want.iter().map(|text| format!("{text}: {ADVICE}")).collect::<Vec<_>>());
        }
    }
}
