//! Ages and uptimes for people.

use std::time::Duration;

/// Formats a duration in its largest unit, rounded down.
pub(crate) fn age(time: Duration) -> String {
    let seconds = time.as_secs();
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min", seconds / 60),
        3600..86_400 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

/// Like [`age`], but also with the next smaller unit, such as `1 h 30 min`.
pub(crate) fn precise_age(time: Duration) -> String {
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
