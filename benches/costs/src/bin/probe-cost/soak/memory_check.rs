//! Measures the memory of a peer before, during and after a load, and compares it with limits.

use std::thread;
use std::time::{Duration, Instant};

use costs::usage::Usage;

use crate::table::megabytes;

/// Time for which the idle peer is measured.
const IDLE: Duration = Duration::from_secs(30);

/// Interval between two memory readings. Some loads last less than a second.
const READ_EVERY: Duration = Duration::from_millis(20);

/// Limits for the memory of a peer, compared with its memory when it is idle.
#[derive(Clone, Copy, Debug)]
pub(super) struct MemoryLimits {
    /// Whether the memory during the load has a limit: 1.5 times the idle memory, plus 32 MB.
    pub(super) is_limited_during_load: bool,
    /// Time after the load until the memory must be at most 20 % above the idle memory.
    pub(super) returned_within: Duration,
}

/// The checks of one peer.
pub(super) struct MemoryCheck {
    pid: u32,
    /// The highest memory use of the idle peer, in bytes.
    idle: u64,
    has_failed: bool,
}

impl MemoryCheck {
    /// Measures the peer while it is idle, and prints the head of the table. `pid` is the process of the peer.
    pub(super) fn of_idle_peer(pid: u32) -> Self {
        let idle = highest(pid, || thread::sleep(IDLE));
        println!("| load | before | highest during the load | limit | after | limit | returned after | result |");
        println!("|{}", " --- |".repeat(8));
        Self { pid, idle, has_failed: false }
    }

    /// Runs `load`, waits until the peer has returned the memory, and prints a row of the table.
    pub(super) fn run(&mut self, what: &str, limits: MemoryLimits, load: impl FnOnce() + Send) {
        let before = Usage::of(self.pid).resident_bytes;
        let highest = highest(self.pid, load);
        let highest_max = limits.is_limited_during_load.then_some(self.idle * 3 / 2 + 32_000_000);
        let after_max = self.idle * 6 / 5;
        let end = Instant::now();
        let mut after = Usage::of(self.pid).resident_bytes;
        while after > after_max && end.elapsed() < limits.returned_within {
            thread::sleep(READ_EVERY);
            after = Usage::of(self.pid).resident_bytes;
        }
        let seconds = end.elapsed().as_secs_f64();
        let is_good = after <= after_max && highest_max.is_none_or(|max| highest <= max);
        self.has_failed |= !is_good;
        println!(
            "| {what} | {} | {} | {} | {} | {} | {seconds:.1} s of {} s | {} |",
            megabytes(before),
            megabytes(highest),
            highest_max.map_or_else(|| "none".to_owned(), megabytes),
            megabytes(after),
            megabytes(after_max),
            limits.returned_within.as_secs(),
            if is_good { "ok" } else { "**too much**" }
        );
    }

    /// Whether the memory stayed within the limits of all loads.
    pub(super) fn is_passed(&self) -> bool {
        !self.has_failed
    }
}

/// The highest memory use of a process while `work` runs.
fn highest(pid: u32, work: impl FnOnce() + Send) -> u64 {
    thread::scope(|scope| {
        let work = scope.spawn(work);
        let mut highest = 0;
        while !work.is_finished() {
            highest = highest.max(Usage::of(pid).resident_bytes);
            thread::sleep(READ_EVERY);
        }
        highest
    })
}
