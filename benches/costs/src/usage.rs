//! Reads the CPU time and memory of a process from `/proc`.

use std::fs;
use std::time::Duration;

/// Clock ticks per second in `/proc/PID/stat` (USER_HZ). The value is part of the kernel's ABI on all supported
/// architectures.
const TICKS_PER_SECOND: u64 = 100;

/// CPU time and memory of a process at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// User and system time of all threads since the process started.
    pub cpu: Duration,
    pub resident_bytes: u64,
    pub peak_bytes: u64,
}

impl Usage {
    /// Reads the current values of a process.
    ///
    /// # Panics
    /// If the process has ended.
    #[track_caller]
    pub fn of(pid: u32) -> Self {
        let read = |file| {
            fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_else(|error| panic!("process {pid}: {error}"))
        };
        let status = read("status");
        Self {
            cpu: Duration::from_millis(ticks(&read("stat")) * 1000 / TICKS_PER_SECOND),
            resident_bytes: bytes(&status, "VmRSS:"),
            peak_bytes: bytes(&status, "VmHWM:"),
        }
    }
}

/// The sum of utime and stime, fields 14 and 15 of `/proc/PID/stat`. Fields are counted from the end of the process name,
/// which is in parentheses and may contain spaces.
fn ticks(stat: &str) -> u64 {
    let after_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    after_name.split_whitespace().skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum()
}

/// Reads a value of `/proc/PID/status`, which is in KiB, and converts it to bytes.
pub fn bytes(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let kibibytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kibibytes.unwrap_or_default() * 1024
}
