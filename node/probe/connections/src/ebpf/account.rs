//! CPU time and missed runs of a BPF program, from the kernel's counters in `/proc/self/fdinfo` of its descriptor.
//!
//! The kernel measures run times only on request, and then for all BPF programs of the machine. A measurement costs about as
//! much as our program itself. So a measurement starts only once a minute, and stops as soon as the program has run. All
//! other runs are assumed to take as long as the measured ones.

use std::fmt;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::time::Duration;

use probe_base::kernel_file;

/// Number of calls of [`Account::update`] between two measurements. With one call per second, this is a minute.
const MEASURE_EVERY: u32 = 60;

/// The counters of one program.
pub(super) struct Account {
    path: PathBuf,
    meter: Meter,
    /// Starts a measurement, which lasts until the returned descriptor is closed. `None` without `CAP_SYS_ADMIN`. Loading
    /// the program does not need that capability.
    start_measurement: fn() -> Option<OwnedFd>,
    measurement: Option<OwnedFd>,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account").field("path", &self.path).field("meter", &self.meter).finish_non_exhaustive()
    }
}

/// CPU time and missed runs of a program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Spent {
    /// Estimated CPU time of the runs since the last call of [`Account::update`]. `None` before the first measurement.
    pub(super) cpu_time: Option<Duration>,
    /// Number of runs that the kernel has skipped since the program was loaded. It skips a run if the program is already
    /// running on the same CPU, because a program may not interrupt itself.
    pub(super) missed: u64,
}

impl Account {
    /// Opens the counters of the program behind `descriptor`, which must stay open, and starts a measurement.
    pub(super) fn of(descriptor: BorrowedFd<'_>, start_measurement: fn() -> Option<OwnedFd>) -> Self {
        let path = PathBuf::from(format!("/proc/self/fdinfo/{}", descriptor.as_raw_fd()));
        Self { path, meter: Meter::default(), start_measurement, measurement: start_measurement() }
    }

    /// Returns the CPU time of the program in the `runs` runs since the last call, and its missed runs.
    pub(super) fn update(&mut self, runs: u64) -> Spent {
        let text = kernel_file::read(&self.path).unwrap_or_default();
        let spent = self.meter.update(&text, runs);
        if self.meter.age == 0 {
            self.measurement = None;
        } else if self.measurement.is_none() && self.meter.age >= MEASURE_EVERY && runs > 0 {
            // A measurement slows down all BPF programs of the host, and that of a detached program would not end.
            self.measurement = (self.start_measurement)();
        }
        spent
    }
}

/// Estimates the time of runs from the last measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Meter {
    /// Total time and number of all measured runs.
    nanos: u64,
    runs: u64,
    /// Time of one run in the last measurement.
    nanos_per_run: Option<f64>,
    /// Number of updates since the last measurement.
    age: u32,
}

impl Meter {
    fn update(&mut self, text: &str, runs: u64) -> Spent {
        let nanos = field(text, "run_time_ns").unwrap_or(0);
        let measured = field(text, "run_cnt").unwrap_or(0);
        self.age = self.age.saturating_add(1);
        if measured > self.runs {
            let spent = nanos.saturating_sub(self.nanos);
            let by = measured - self.runs;
            *self = Self { nanos, runs: measured, nanos_per_run: Some(spent as f64 / by as f64), age: 0 };
        }
        let cpu_time = self.nanos_per_run.map(|nanos| Duration::from_nanos((nanos * runs as f64) as u64));
        Spent { cpu_time, missed: field(text, "recursion_misses").unwrap_or(0) }
    }
}

fn field(text: &str, name: &str) -> Option<u64> {
    let (_, value) = text.lines().filter_map(|line| line.split_once(':')).find(|(field, _)| *field == name)?;
    value.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_runs_is_estimated_from_the_last_measurement() {
        let cases = [
            // columns: text of fdinfo, number of runs, expected estimate in nanoseconds, expected missed runs, expected age
            // of the measurement
            ("", 7, None, 0, 1),
            ("pos:\t0\nprog_id:\t9\nrun_time_ns:\t0\nrun_cnt:\t0\nrecursion_misses:\t0\n", 7, None, 0, 2),
            ("run_time_ns:\t500\nrun_cnt:\t5\nrecursion_misses:\t0\n", 5, Some(500), 0, 0),
            ("run_time_ns:\t500\nrun_cnt:\t5\nrecursion_misses:\t3\n", 7, Some(700), 3, 1),
            ("run_time_ns:\t900\nrun_cnt:\t7\nrecursion_misses:\t3\n", 10, Some(2000), 3, 0), // 400 ns for two runs
            ("run_time_ns:\tmuch\nrun_cnt:\tmany\n", 1, Some(200), 0, 1),
            ("", 0, Some(0), 0, 2),
        ];
        let mut meter = Meter::default();
        for (text, runs, nanos, missed, age) in cases {
            let want = Spent { cpu_time: nanos.map(Duration::from_nanos), missed };
            assert_eq!((meter.update(text, runs), meter.age), (want, age), "{text}");
        }
    }

    #[test]
    fn a_measurement_ends_after_the_first_run_and_is_repeated_after_a_minute() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let mut account = Account {
            path: file.path().to_owned(),
            meter: Meter::default(),
            start_measurement: || std::fs::File::open("/dev/null").ok().map(OwnedFd::from),
            measurement: None,
        };
        account.measurement = (account.start_measurement)();
        account.update(0);
        assert!(account.measurement.is_some(), "there was no run");
        std::fs::write(file.path(), "run_time_ns:\t10\nrun_cnt:\t1\n").expect("written");
        for _ in 0..MEASURE_EVERY {
            account.update(1);
            assert!(account.measurement.is_none());
        }
        account.update(0);
        assert!(account.measurement.is_none(), "the program is detached");
        account.update(1);
        assert!(account.measurement.is_some());
    }
}
