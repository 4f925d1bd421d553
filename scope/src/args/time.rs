//! Times on the command line.

use std::fmt;
use std::time::Duration;

use topology::Timestamp;
use topology::model::units::parse_duration;

/// Parses a duration such as `90d`, `12h` or `1h30m`. The commands send whole seconds, so it must be at least one.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let positive = parse_duration(text).filter(|duration| duration.as_secs() > 0);
    positive.ok_or_else(|| "give a duration, as in `90d`, `12h` or `30m`".to_owned())
}

/// A time in the past. The peer that responds subtracts a duration from its own time, because the clock of this machine can be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PastTime {
    At(Timestamp),
    Ago(Duration),
}

impl PastTime {
    /// The time that this means at the time `now`.
    pub(crate) fn before(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::Ago(ago) => Timestamp(now.0.saturating_sub(ago.as_secs().saturating_mul(1000))),
        }
    }
}

/// Writes a parameter of the API, which needs no escaping.
impl fmt::Display for PastTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(time) => write!(f, "{time}"),
            Self::Ago(ago) => write!(f, "{}s", ago.as_secs()),
        }
    }
}

/// Parses a time such as `2026-11-22T09:30:00Z`, or a duration before now such as `10m`.
pub(super) fn past_time(text: &str) -> Result<PastTime, String> {
    let time = text.parse().map(PastTime::At).or_else(|_| duration(text).map(PastTime::Ago));
    time.map_err(|_| "give a duration, as in `10m`, or a time, as in `2026-11-22T09:30:00Z`".to_owned())
}

/// A time that is to come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FutureTime {
    At(Timestamp),
    In(Duration),
}

impl FutureTime {
    /// The time that this means at the time `now`.
    pub(crate) fn after(self, now: Timestamp) -> Timestamp {
        match self {
            Self::At(time) => time,
            Self::In(delay) => Timestamp(now.0.saturating_add(delay.as_secs().saturating_mul(1000))),
        }
    }
}

/// Like [`past_time`], but a duration counts forward.
pub(super) fn future_time(text: &str) -> Result<FutureTime, String> {
    past_time(text).map(|time| match time {
        PastTime::At(time) => FutureTime::At(time),
        PastTime::Ago(delay) => FutureTime::In(delay),
    })
}

/// Like [`past_time`], in the form for logs: the seconds since 1970, or the seconds of a duration as a negative number.
pub(super) fn past(text: &str) -> Result<i64, String> {
    let signed = |seconds| i64::try_from(seconds).unwrap_or(i64::MAX);
    Ok(match past_time(text)? {
        PastTime::At(time) => signed(time.0 / 1000),
        PastTime::Ago(ago) => -signed(ago.as_secs()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_a_number_and_a_unit() {
        let cases = [
            ("90d", Some(90 * 86_400)),
            ("2w", Some(14 * 86_400)),
            ("1h30m", Some(5400)),
            ("10m", Some(600)),
            ("45s", Some(45)),
            ("0s", None),
            ("500ms", None),
            ("-1h", None),
            ("1h ago", None),
            ("90", None),
            ("1 month", None),
            ("", None),
        ];
        for (text, want) in cases {
            assert_eq!(duration(text).ok(), want.map(Duration::from_secs), "{text:?}");
        }
    }

    #[test]
    fn a_time_is_given_by_its_date_or_by_its_age() {
        assert_eq!(past("2026-11-22T10:30:00+01:00"), Ok(1_795_339_800));
        assert_eq!(past("10m"), Ok(-600));
        assert!(past("yesterday").is_err());
        let parameters = ["2026-11-22T10:30:00+01:00", "2w"].map(|text| past_time(text).expect("a time").to_string());
        assert_eq!(parameters, ["2026-11-22T09:30:00Z", "1209600s"]);
    }
}
