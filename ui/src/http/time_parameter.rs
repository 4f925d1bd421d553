//! Parses the times and durations in the parameters of requests.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::Timestamp;

use crate::http::error::{ApiError, bad_parameter};

/// Units of durations, and their length in seconds.
const UNITS: [(&str, f64); 9] = [
    ("ns", 1e-9),
    ("us", 1e-6),
    ("µs", 1e-6),
    ("μs", 1e-6),
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
    ("d", 86_400.0),
];

/// Parses the parameter `name`: a time in RFC 3339, or a duration before `now`, such as `10m` or `7d`. A time before 1970 becomes 1970.
///
/// # Errors
/// [`bad_parameter`], which names both forms.
pub(crate) fn parse_time(name: &'static str, text: &str, now: Timestamp) -> Result<Timestamp, ApiError> {
    let before_now = |ago: Duration| Timestamp(now.0.saturating_sub(ago.as_millis().try_into().unwrap_or(u64::MAX)));
    // The `+` of an offset arrives as a space if the client did not escape it.
    let time = text.parse().or_else(|_| text.replace(' ', "+").parse()).ok();
    let expected = "write a time such as 2026-01-31T14:03:20Z, or a duration before now such as 90s, 10m, 1h30m or 7d";
    time.or_else(|| parse_duration(text).map(before_now)).ok_or_else(|| bad_parameter(name, text, expected))
}

/// Like [`parse_time`], for a parameter of a query. `None` if it is missing or empty.
pub(crate) fn optional_time(
    query: &BTreeMap<String, String>,
    name: &'static str,
    now: Timestamp,
) -> Result<Option<Timestamp>, ApiError> {
    query.get(name).filter(|text| !text.is_empty()).map(|text| parse_time(name, text, now)).transpose()
}

/// Parses a duration in the format of Go, with the further unit `d`: `1s`, `500ms`, `1m30s`, `.5s`, `7d` or `0`. Negative durations are
/// not supported.
pub(crate) fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let mut seconds = 0.0;
    let mut rest = text;
    while !rest.is_empty() || text.is_empty() {
        let number = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, tail) = rest.split_at(number);
        let unit = tail.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(unit);
        let (_, length) = UNITS.iter().find(|(name, _)| *name == unit)?;
        seconds += number.parse::<f64>().ok()? * length;
        rest = tail;
    }
    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_absolute_or_a_duration_before_now() {
        let now = "2026-01-31T12:00:00Z".parse().expect("a time");
        let cases = [
            ("2026-01-30T14:03:20.5Z", Some("2026-01-30T14:03:20.5Z")),
            ("2026-01-30T14:03:20+01:00", Some("2026-01-30T13:03:20Z")),
            ("2026-01-30T14:03:20 01:00", Some("2026-01-30T13:03:20Z")),
            ("1h30m", Some("2026-01-31T10:30:00Z")),
            ("7d", Some("2026-01-24T12:00:00Z")),
            ("0", Some("2026-01-31T12:00:00Z")),
            ("99999999999999d", Some("1970-01-01T00:00:00Z")),
            ("2026-01-30T14:03:20", None),
            ("-5m", None),
            ("10", None),
            ("", None),
        ];
        for (text, want) in cases {
            let time = parse_time("since", text, now).ok().map(|time| time.to_string());
            assert_eq!(time.as_deref(), want, "{text:?}");
        }
    }
}
