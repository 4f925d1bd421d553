//! Numbers with units. One table of units serves for reading and for writing.

/// A comparison of a value of a node with the number in a search.
pub(super) type Comparison = fn(&f64, &f64) -> bool;

/// The comparisons by their symbols. A symbol comes before the symbols that it starts with.
pub(super) static COMPARISONS: [(&str, Comparison); 4] =
    [(">=", f64::ge), ("<=", f64::le), (">", f64::gt), ("<", f64::lt)];

/// The unit of a field with numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Port,
    Count,
    Percent,
    Bytes,
    /// Bytes per second.
    Rate,
    /// Seconds.
    Time,
    /// Seconds, for short times.
    Latency,
}

impl Unit {
    /// The names of the units with their sizes, the largest first.
    fn names(self) -> &'static [(&'static str, f64)] {
        const KB: f64 = 1024.0;
        match self {
            Self::Port | Self::Count => &[("", 1.0)],
            Self::Percent => &[("%", 1.0)],
            Self::Bytes => &[("TB", KB * KB * KB * KB), ("GB", KB * KB * KB), ("MB", KB * KB), ("KB", KB), ("B", 1.0)],
            Self::Rate => &[("GB/s", KB * KB * KB), ("MB/s", KB * KB), ("KB/s", KB), ("B/s", 1.0)],
            Self::Time => &[("d", 86_400.0), ("h", 3600.0), ("m", 60.0), ("s", 1.0)],
            Self::Latency => &[("s", 1.0), ("ms", 0.001)],
        }
    }

    /// The size of a unit that people write after a number. `g` and `gb` are the same as `GB`. `None` if it is unknown. A time
    /// needs a unit, because `new:10` is ambiguous.
    pub(super) fn size(self, name: &str) -> Option<f64> {
        if name.is_empty() {
            return (!matches!(self, Self::Time | Self::Latency)).then_some(1.0);
        }
        let is_called = |full: &str| full.to_lowercase().starts_with(&name.to_lowercase());
        self.names().iter().find(|(full, _)| is_called(full)).map(|(_, size)| *size)
    }

    /// A number with this unit, for people.
    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Port | Self::Count => "a number",
            Self::Percent => "a number of percent",
            Self::Bytes => "a number of B, KB, MB, GB or TB",
            Self::Rate => "a number of B/s, KB/s, MB/s or GB/s",
            Self::Time => "a number of seconds (s), minutes (m), hours (h) or days (d)",
            Self::Latency => "a number of seconds (s) or milliseconds (ms)",
        }
    }

    /// The comparison if a search has none, as in `port:443`.
    pub(super) fn usual_comparison(self) -> Comparison {
        match self {
            Self::Port => f64::eq,
            Self::Time => f64::le,
            Self::Count | Self::Percent | Self::Bytes | Self::Rate | Self::Latency => f64::ge,
        }
    }

    /// A value for people, for example `1.5GB`.
    pub(super) fn text(self, value: f64) -> String {
        let names = self.names();
        let (name, size) = names.iter().find(|(_, size)| value >= *size).unwrap_or(&names[names.len() - 1]);
        let number = format!("{:.1}", value / size);
        format!("{}{name}", number.trim_end_matches(".0"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_read_in_short_and_long_form() {
        let cases = [
            (Unit::Bytes, "", Some(1.0)),
            (Unit::Bytes, "k", Some(1024.0)),
            (Unit::Bytes, "Mb", Some(1_048_576.0)),
            (Unit::Bytes, "m", Some(1_048_576.0)),
            (Unit::Bytes, "%", None),
            (Unit::Time, "", None),
            (Unit::Time, "m", Some(60.0)),
            (Unit::Percent, "%", Some(1.0)),
            (Unit::Port, "x", None),
        ];
        for (unit, name, want) in cases {
            assert_eq!(unit.size(name), want, "{unit:?} {name:?}");
        }
    }

    #[test]
    fn a_value_is_written_in_its_largest_unit() {
        let cases = [
            (Unit::Port, 443.0, "443"),
            (Unit::Percent, 0.26, "0.3%"),
            (Unit::Percent, 50.0, "50%"),
            (Unit::Bytes, 1.5 * 1024.0 * 1024.0 * 1024.0, "1.5GB"),
            (Unit::Bytes, 0.0, "0B"),
            (Unit::Time, 90.0, "1.5m"),
            (Unit::Time, 172_800.0, "2d"),
        ];
        for (unit, value, want) in cases {
            assert_eq!(unit.text(value), want, "{unit:?} {value}");
        }
    }
}
