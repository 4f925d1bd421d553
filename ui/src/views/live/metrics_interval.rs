//! Parses the metrics interval that a client requests with `t=`, in Go's format for durations.

use std::time::Duration;

use topology::model::units::parse_duration;

/// The intervals that clients can get. There are few, so that clients share live views.
const INTERVALS: [Duration; 4] =
    [Duration::from_secs(1), Duration::from_secs(5), Duration::from_secs(15), Duration::from_secs(60)];

/// Rounds the requested interval up to one of [`INTERVALS`]. If the request is longer than all of them, the result is the
/// longest one. Without a text, the interval is 1 s. `None` if the text is not a duration.
pub(crate) fn parse_metrics_interval(text: Option<&str>) -> Option<Duration> {
    let wanted = text.map_or(Some(INTERVALS[0]), parse_duration)?;
    INTERVALS.into_iter().find(|interval| *interval >= wanted).or(INTERVALS.last().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_go_durations_and_rounded_up() {
        let cases = [
            (None, Some(1)),
            (Some("1s"), Some(1)),
            (Some("500ms"), Some(1)),
            (Some("1.5s"), Some(5)),
            (Some(".5s"), Some(1)),
            (Some("0.0015h"), Some(15)),
            (Some("1m"), Some(60)),
            (Some("1m30s"), Some(60)),
            (Some("2s500ms"), Some(5)),
            (Some("5001000µs"), Some(15)),
            (Some("0"), Some(1)),
            (Some("1ns"), Some(1)),
            (Some("99999999999999999999h"), None),
            (Some(""), None),
            (Some("5"), None),
            (Some("s"), None),
            (Some("-1s"), None),
            (Some("1..5s"), None),
            (Some("1 s"), Some(1)),
            (Some("1day"), Some(60)),
        ];
        for (text, want) in cases {
            assert_eq!(parse_metrics_interval(text), want.map(Duration::from_secs), "{text:?}");
        }
    }
}
