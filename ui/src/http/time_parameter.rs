//! Parses the times and durations in the parameters of requests.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::Timestamp;
use topology::model::units::parse_duration;

use crate::http::error::{ApiError, bad_parameter};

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
            ("999999d", Some("1970-01-01T00:00:00Z")),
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
