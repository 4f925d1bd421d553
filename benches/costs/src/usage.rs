//! Reads the CPU time and memory of a process from `/proc`.

use std::collections::HashSet;
use std::fs;
use std::time::Duration;

use procfs::process::{MemoryPageFlags, PageInfo, Process};

/// Clock ticks per second in `/proc/PID/stat` (USER_HZ). The value is part of the kernel's ABI on all supported
/// architectures.
const TICKS_PER_SECOND: u64 = 100;

/// CPU time and memory of a process at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// User and system time of all threads since the process started.
    pub cpu: Duration,
    pub resident_bytes: u64,
}

impl Usage {
    /// Reads the current values of a process, together with its sandboxed process if it is a peer. The pages of the program that both use count once.
    ///
    /// # Panics
    /// If the process has ended.
    #[track_caller]
    pub fn of(pid: u32) -> Self {
        let read = |file| {
            fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_else(|error| panic!("process {pid}: {error}"))
        };
        let status = read("status");
        let own = Self {
            cpu: Duration::from_millis(ticks(&read("stat")) * 1000 / TICKS_PER_SECOND),
            resident_bytes: bytes(&status, "VmRSS:"),
        };
        let Some(sandboxed) = testkit::peers::peer::sandboxed_of(pid) else { return own };
        let other = Self::of(sandboxed);
        let shared = shared_bytes(pid, sandboxed);
        Self { cpu: own.cpu + other.cpu, resident_bytes: own.resident_bytes + other.resident_bytes - shared }
    }
}

/// The size of the pages that are resident in both processes. Only root sees their frame numbers (proc_pid_pagemap(5)).
fn shared_bytes(one: u32, other: u32) -> u64 {
    let frames = |pid: u32| -> procfs::ProcResult<HashSet<_>> {
        let process = Process::new(pid.cast_signed())?;
        let mut table = process.pagemap()?;
        let mut frames = HashSet::new();
        for file in process.maps()?.into_iter().filter(|map| map.inode != 0) {
            let [first, end] = [file.address.0, file.address.1].map(|address| (address / procfs::page_size()) as usize);
            frames.extend(table.get_range_info(first..end)?.into_iter().filter_map(|page| match page {
                PageInfo::MemoryPage(flags) if flags.contains(MemoryPageFlags::PRESENT) => {
                    Some(flags.get_page_frame_number())
                }
                _ => None,
            }));
        }
        Ok(frames)
    };
    let [one, other] = [one, other].map(|pid| frames(pid).unwrap_or_default());
    one.intersection(&other).count() as u64 * procfs::page_size()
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
