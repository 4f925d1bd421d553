//! Sizes and durations as people read and write them. The command line, the API, the search and the page use the same units.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

/// Each unit is 1,024 times the one before.
const UNITS: [&str; 5] = ["B", "KB", "MB", "GB", "TB"];

/// Formats a number of bytes.
#[must_use]
pub fn size(bytes: f64) -> String {
    let mut value = bytes;
    let mut unit = 0;
    // 1023.5 would be rounded to 1024.
    while value >= 1023.5 && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }
    let decimals = usize::from(unit > 0 && value < 9.95);
    format!("{value:.decimals$} {}", UNITS[unit])
}

/// Like [`size`], for a whole number.
#[expect(clippy::cast_precision_loss, reason = "people see two digits")]
#[must_use]
pub fn whole_size(bytes: u64) -> String {
    size(bytes as f64)
}

/// Parses a positive size such as `64MB`, `64MiB`, `64m` or `65536`. The units are those of [`size`].
pub fn parse_size(text: &str) -> Result<usize, &'static str> {
    let (number, unit) = text.split_at(text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len()));
    let unit = unit.trim_start().to_uppercase().replace("IB", "B");
    let power = UNITS.iter().position(|known| [*known, known.trim_end_matches('B')].contains(&unit.as_str()));
    let bytes =
        power.and_then(|power| number.parse::<usize>().ok()?.checked_mul(1024_usize.checked_pow(power as u32)?));
    bytes.filter(|bytes| *bytes > 0).ok_or("give a whole number and a unit, as in `64MB` or `1GB`")
}

/// Parses a duration such as `500ms`, `.5s`, `1h30m`, `7d` or `0`. A day has 24 hours. `None` for a negative one.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    let span: Span = match text {
        "0" => Span::new(),
        _ if text.starts_with('.') => format!("0{text}").parse().ok()?,
        _ => text.parse().ok()?,
    };
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// Formats a short time with two or three digits: `0.3 ms`, `25 ms`, `2.1 s`.
#[must_use]
pub fn latency(micros: u64) -> String {
    match micros {
        0..10_000 => format!("{:.1} ms", micros as f64 / 1e3),
        10_000..1_000_000 => format!("{} ms", micros / 1000),
        _ => format!("{:.1} s", micros as f64 / 1e6),
    }
}

/// Formats a duration in its largest unit, rounded down.
#[must_use]
pub fn age(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min", seconds / 60),
        3600..86_400 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// Like [`age`], but also with the next smaller unit, such as `1 h 30 min`.
#[must_use]
pub fn precise_age(time: Duration) -> String {
    let seconds = time.as_secs();
    let (unit, smaller_unit) = match seconds {
        0..60 => (1, 1),
        60..3600 => (60, 1),
        3600..86_400 => (3600, 60),
        _ => (86_400, 3600),
    };
    let rest = seconds % unit;
    if rest < smaller_unit { age(time) } else { format!("{} {}", age(time), age(Duration::from_secs(rest))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_a_whole_number_with_or_without_a_unit() {
        for text in ["64MB", "64 MB", "64MiB", "64m", "65536KB", "67108864"] {
            assert_eq!(parse_size(text), Ok(64 << 20), "{text}");
        }
        for text in ["", "MB", "0", "-1", "1.5GB", "1XB", "99999999999TB"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_size_has_at_least_two_digits() {
        let cases = [
            (0.0, "0 B"),
            (7.0, "7 B"),
            (1023.0, "1023 B"),
            (1024.0, "1.0 KB"),
            (10_200.0, "10 KB"),
            (1_048_575.0, "1.0 MB"),
            (34.5 * 1_048_576.0, "34 MB"),
            (1e18, "909495 TB"),
        ];
        for (bytes, want) in cases {
            assert_eq!(size(bytes), want, "{bytes}");
        }
    }

    #[test]
    fn an_age_is_shown_in_its_largest_unit() {
        let cases = [(0, "0 s"), (59_999, "59 s"), (60_000, "1 min"), (3_600_000, "1 h"), (90_000_000, "1 d")];
        for (ms, want) in cases {
            assert_eq!(age(Duration::from_millis(ms)), want, "{ms} ms");
        }
    }

    #[test]
    fn a_precise_age_has_at_most_two_units() {
        let cases = [(44, "44 s"), (90, "1 min 30 s"), (3659, "1 h"), (5401, "1 h 30 min"), (90_000, "1 d 1 h")];
        for (seconds, want) in cases {
            assert_eq!(precise_age(Duration::from_secs(seconds)), want, "{seconds} s");
        }
    }
}
