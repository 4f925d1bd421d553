//! The CPU clock of a process (`clock_getcpuclockid(3)`). It counts nanoseconds, so it shows whether a process has run at all.
//! Reading it takes one cheap system call. Reading `/proc/PID/stat` takes about twenty times as long.

use std::path::Path;

/// `CPUCLOCK_SCHED` of the kernel's `posix-timers.h`: the lowest three bits of the clock's id. The other bits are the inverted pid.
const SCHEDULER_CLOCK: libc::clockid_t = 2;

/// A reading of the clock. Two readings are equal only if the process has not run in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CpuClockReading(pub i128);

impl std::iter::Sum for CpuClockReading {
    fn sum<I: Iterator<Item = Self>>(readings: I) -> Self {
        Self(readings.map(|reading| reading.0).sum())
    }
}

/// Whether `proc_root` belongs to our own pid namespace, so that [`read`] understands its pids.
pub fn knows_pids_of(proc_root: &Path) -> bool {
    std::fs::read_link(proc_root.join("self")).is_ok_and(|pid| pid == Path::new(&std::process::id().to_string()))
}

/// Reads the clock of the process that has `pid` in our own pid namespace. `None` if there is no such process.
pub fn read(pid: u32) -> Option<CpuClockReading> {
    let clock = !libc::clockid_t::try_from(pid).ok()? << 3 | SCHEDULER_CLOCK;
    let mut time = libc::timespec::default();
    // SAFETY: the call writes only to `time`, which is valid. It returns an error for an invalid clock.
    let result = unsafe { libc::clock_gettime(clock, &raw mut time) };
    (result == 0).then(|| CpuClockReading(i128::from(time.tv_sec) * 1_000_000_000 + i128::from(time.tv_nsec)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_of_a_running_process_advances() {
        let before = read(std::process::id()).expect("we run");
        assert!((0..1_000_000).any(|_| read(std::process::id()) != Some(before)));
        assert_eq!(read(1 << 23), None, "Linux has no such pid");
    }
}
