//! The kernel's counters of network traffic and disk IO, and the rates that follow from them.

mod disks;

use std::ops::Add;
use std::time::Instant;

use topology::model::metrics::{IoRates, Quantized};

pub use disks::{BlockDevice, DiskLayers, parse_blkio, parse_diskstats, parse_io_stat};

/// The numbers of bytes that were transferred so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IoCounters {
    /// Received or read.
    pub input: u64,
    /// Sent or written.
    pub output: u64,
}

impl Add for IoCounters {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { input: self.input.saturating_add(other.input), output: self.output.saturating_add(other.output) }
    }
}

impl IoCounters {
    /// Parses `/proc/PID/net/dev` (proc_pid_net(5)). Returns the sum of all interfaces except loopback; `None` if a line is
    /// malformed.
    pub fn parse_net_dev(text: &str) -> Option<Self> {
        Self::of_interfaces(text, |name| name != "lo")
    }

    /// Like [`Self::parse_net_dev`], for the chosen interfaces.
    pub fn of_interfaces(text: &str, counts: impl Fn(&str) -> bool) -> Option<Self> {
        // The two lines of the header have no colon. The name of an interface cannot contain one.
        let interfaces = text.lines().filter_map(|line| line.split_once(':'));
        interfaces.filter(|(name, _)| counts(name.trim_start_matches(' '))).try_fold(
            Self::default(),
            |sum, (_, line)| {
                let mut numbers = line.split_ascii_whitespace();
                Some(sum + Self { input: numbers.next()?.parse().ok()?, output: numbers.nth(7)?.parse().ok()? })
            },
        )
    }

    /// Parses `/proc/PID/io` (proc_pid_io(5)). Returns the disk IO of the process and of the children that it has waited for.
    pub fn parse_process_io(text: &str) -> Option<Self> {
        let field = |name| text.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
        Some(Self { input: field("read_bytes: ")?, output: field("write_bytes: ")? })
    }
}

/// Computes rates from readings of counters. `Source` identifies the counters, for example by their network namespace.
#[derive(Clone, Copy, Debug)]
pub struct IoMeter<Source> {
    last: Option<(Instant, Source, IoCounters)>,
    rates: IoRates,
}

impl<Source> Default for IoMeter<Source> {
    fn default() -> Self {
        Self { last: None, rates: IoRates::default() }
    }
}

impl<Source: Copy + PartialEq> IoMeter<Source> {
    /// Takes a reading, which is `None` if the counters cannot be read. The rates are unknown until two readings in a row have the
    /// same source. A counter falls if an interface or a device is removed. Then its rate is 0 until the next reading.
    pub fn record(&mut self, now: Instant, reading: Option<(Source, IoCounters)>) {
        let before = std::mem::replace(&mut self.last, reading.map(|(source, counters)| (now, source, counters)));
        self.rates = match before.zip(reading) {
            Some(((then, old_source, old), (source, new))) if old_source == source && then < now => {
                let rate = |old: u64, new: u64| {
                    let rate = u128::from(new.saturating_sub(old)) * 1_000_000_000 / (now - then).as_nanos();
                    Quantized::new(u64::try_from(rate).unwrap_or(u64::MAX))
                };
                IoRates { input: rate(old.input, new.input), output: rate(old.output, new.output) }
            }
            _ => IoRates::default(),
        };
    }

    /// The mean rates between the last two readings.
    pub fn rates(&self) -> IoRates {
        self.rates
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn all_interfaces_except_loopback_are_added() {
        let header = "Inter-|   Receive    |  Transmit\n face |bytes    packets|bytes    packets\n";
        let line =
            |name: &str, received: u64, sent: u64| format!("{name:>6}:{received} 1 0 0 0 0 0 0 {sent} 2 0 0 0 0 0 0\n");
        let cases = [
            (line("lo", 9, 9), Some((0, 0))),
            (line("lo", 9, 9) + &line("eth0", 100, 20) + &line("lo2", 3, 4), Some((103, 24))),
            (line("eth0", u64::MAX, 1) + &line("eth1", 5, 1), Some((u64::MAX, 2))),
            (line("eth0", 1, 1) + "  eth1: 5 1 0", None),
            ("  eth0: -5 1 0 0 0 0 0 0 1".to_owned(), None),
        ];
        for (lines, want) in cases {
            let got = IoCounters::parse_net_dev(&format!("{header}{lines}"));
            assert_eq!(got.map(|rates| (rates.input, rates.output)), want, "{lines}");
        }
    }

    #[test]
    fn a_rate_needs_two_readings_of_the_same_counters() {
        let steps = [
            // columns: case, second, source and counter, expected rate
            ("first reading", 0, Some(('a', 5_000_000)), None),
            ("rounded", 2, Some(('a', 5_002_468)), Some(1200)),
            ("idle", 4, Some(('a', 5_002_468)), Some(0)),
            ("reset", 6, Some(('a', 100)), Some(0)),
            ("after the reset", 16, Some(('a', 600)), Some(50)),
            ("other counters", 18, Some(('b', 9000)), None),
            ("no time has passed", 18, Some(('b', 9900)), None),
            ("unreadable", 20, None, None),
            ("readable again", 22, Some(('b', 9900)), None),
            ("absurd", 23, Some(('b', u64::MAX)), Some(990_000_000_000_000)),
        ];
        let mut meter = IoMeter::default();
        let start = Instant::now();
        for (case, second, reading, want) in steps {
            let reading = reading.map(|(source, input)| (source, IoCounters { input, output: 7 }));
            meter.record(start + Duration::from_secs(second), reading);
            let IoRates { input, output } = meter.rates();
            assert_eq!((input.value(), output.value()), (want, want.map(|_| 0)), "{case}");
        }
    }
}
