//! Notices whether the processes of a namespace run at all. Processes that do not run open no sockets. Their CPU clocks show
//! this at a hundredth of the cost of reading the namespace.

use std::time::{Duration, Instant};

use probe_base::process::cpu_clock;
use probe_base::process::cpu_clock::CpuClockReading;
use topology::ProcessId;

/// A namespace sleeps if none of its processes has run for this time.
const ASLEEP_AFTER: Duration = Duration::from_secs(15);

/// A namespace with more processes never sleeps. One of them would probably run anyway.
const PROCESSES_MAX: usize = 8;

/// Reads the CPU clocks of processes in our own pid namespace. `None` if a clock is unknown, or if the list is
/// empty or too long.
pub(super) fn read_clocks(processes: &[ProcessId]) -> Option<CpuClockReading> {
    let clocks = processes.iter().map(|process| cpu_clock::read(process.pid));
    (1..=PROCESSES_MAX).contains(&processes.len()).then(|| clocks.sum()).flatten()
}

/// When the processes of a namespace last ran.
#[derive(Debug, Default)]
pub(super) struct NetnsSleep {
    clocks: Option<CpuClockReading>,
    ran_at: Option<Instant>,
    is_asleep: bool,
}

impl NetnsSleep {
    /// Takes a result of [`read_clocks`]. Returns whether the namespace has just woken up.
    pub(super) fn observe(&mut self, clocks: Option<CpuClockReading>, now: Instant) -> bool {
        let has_run = std::mem::replace(&mut self.clocks, clocks) != clocks || clocks.is_none();
        let has_woken = has_run && clocks.is_some() && self.is_asleep;
        if has_run {
            self.ran_at = Some(now);
        }
        self.is_asleep = self.ran_at.is_some_and(|at| now.saturating_duration_since(at) >= ASLEEP_AFTER);
        has_woken
    }

    /// Whether the namespace slept at the last call of [`observe`](Self::observe).
    pub(super) fn is_asleep(&self) -> bool {
        self.is_asleep
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_wakes_up_when_a_process_runs_after_a_long_pause() {
        let mut sleep = NetnsSleep::default();
        let start = Instant::now();
        let cases = [
            // columns: second, CPU clocks, whether the namespace wakes up, whether it sleeps afterwards
            (0, Some(1), false, false),
            (14, Some(2), false, false),
            (29, Some(2), false, true),
            (30, Some(3), true, false),
            (31, Some(4), false, false),
            (51, Some(5), false, false), // an overloaded probe has long pauses between its scans
            (70, None, false, false),
            (90, None, false, false),
        ];
        for (second, clocks, wakes, sleeps) in cases {
            let now = start + Duration::from_secs(second);
            let has_woken = sleep.observe(clocks.map(CpuClockReading), now);
            assert_eq!((has_woken, sleep.is_asleep()), (wakes, sleeps), "second {second}");
        }
    }

    #[test]
    fn a_namespace_without_known_processes_has_no_clocks() {
        assert_eq!(read_clocks(&[]), None);
    }
}
