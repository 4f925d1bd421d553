//! Formats measurements for people.

use std::fmt::Write as _;
use std::time::Duration;

use super::{Measurement, Stage, Workload};

/// Width of the first column.
const NAME_CHARS: usize = 28;

/// Width of the other columns.
const CELL_CHARS: usize = 11;

/// The name of the processor and of the system.
#[must_use]
pub fn machine() -> String {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let cpus = read("/proc/cpuinfo");
    let model = cpus.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let has_sha = cpus.split_whitespace().any(|flag| matches!(flag, "sha_ni" | "sha2"));
    format!(
        "{} ({}, {} SHA instructions), Linux {}. Each row uses one core.",
        model.map_or("unknown processor", |(_, name)| name),
        std::env::consts::ARCH,
        if has_sha { "with" } else { "without" },
        read("/proc/sys/kernel/osrelease").trim(),
    )
}

/// The first line of the table.
#[must_use]
pub fn header() -> String {
    let columns = ["time", "keys/s", "hosts/s", "bytes", "per host"];
    line("", columns.into_iter().chain(Stage::ALL.map(Stage::name)).map(str::to_owned))
}

/// The line of a measurement.
#[must_use]
pub fn row(name: &str, workload: &Workload, measured: &Measurement) -> String {
    let size = workload.round_size();
    let rate = |count: usize| scaled(count as f64 / measured.time.as_secs_f64(), [" ", " k", " M", " G"]);
    let received = bytes(if measured.stages.is_some() { size.received_bytes } else { size.plain_bytes });
    let memory = measured.bytes_per_host.map(bytes).unwrap_or_default();
    let cells = [time(measured.time), rate(size.keys), rate(size.hosts), received, memory];
    line(name, cells.into_iter().chain(measured.stages.into_iter().flatten().map(time)))
}

/// A line with a name, and cells that are aligned to the right.
pub fn line(name: &str, cells: impl IntoIterator<Item = String>) -> String {
    let mut line = format!("{name:NAME_CHARS$}");
    for cell in cells {
        write!(line, "{:>CELL_CHARS$}", cell.trim_end()).expect("writing to memory does not fail");
    }
    line.trim_end().to_owned()
}

/// A time with three digits and a unit.
#[must_use]
pub fn time(time: Duration) -> String {
    scaled(time.as_secs_f64() * 1e9, [" ns", " µs", " ms", " s"])
}

/// A size with three digits and a decimal unit.
#[must_use]
pub fn bytes(bytes: usize) -> String {
    scaled(bytes as f64, [" B", " KB", " MB", " GB"])
}

/// Each unit is a thousand times the previous one.
fn scaled(mut value: f64, units: [&str; 4]) -> String {
    let mut unit = 0;
    while value >= 999.5 && unit + 1 < units.len() {
        value /= 1000.0;
        unit += 1;
    }
    let decimals = usize::from(value < 99.95) + usize::from(value < 9.995);
    format!("{value:.decimals$}{}", units[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_three_digits_and_the_largest_unit_that_fits() {
        let cases =
            [(1, "1.00 ns"), (999, "999 ns"), (9_996, "10.0 µs"), (999_600, "1.00 ms"), (72_340_000, "72.3 ms")];
        for (nanos, want) in cases {
            assert_eq!(time(Duration::from_nanos(nanos)), want);
        }
        assert_eq!(bytes(5_000_000_000_000), "5000 GB");
    }
}
