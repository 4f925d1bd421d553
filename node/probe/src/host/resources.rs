//! CPU, memory and load of the whole machine, from `/proc/stat`, `/proc/meminfo` and `/proc/loadavg` (proc(5)).

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use procfs::{FromRead, FromReadSI, KernelStats, LoadAverage, Meminfo};
use topology::Timestamp;

/// `procfs` refuses a `/proc/meminfo` without these fields, and gVisor has none of them. The lines of the real file replace these.
const MEMINFO_DEFAULTS: &str =
    "SwapCached: 0\nSlab: 0\nCommitted_AS: 0\nVmallocTotal: 0\nVmallocUsed: 0\nVmallocChunk: 0\n";

/// Boot time, CPUs and memory of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostResources {
    /// Boot time. The kernel derives it from the wall clock, so it changes when the wall clock is set.
    pub booted_at: Timestamp,
    /// Number of online CPUs, at least one.
    pub cpus: u32,
    /// Usable memory, in bytes; zero if unknown.
    pub memory_bytes: u64,
}

impl HostResources {
    /// Reads all values. If a value cannot be read, the number of CPUs is one, and any other value is zero.
    #[must_use]
    pub fn read(proc_root: &Path) -> Self {
        let mut resources = Self { booted_at: Timestamp(0), cpus: 1, memory_bytes: 0 };
        resources.refresh(proc_root);
        resources
    }

    /// Reads all values again. The number of CPUs and the memory size can change in a virtual machine. The boot time has whole
    /// seconds, so the smallest step of the clock can change it by one. Such a change is ignored.
    pub fn refresh(&mut self, proc_root: &Path) {
        if let Some(stats) = kernel_stats(proc_root) {
            let booted_at = Timestamp(stats.btime.saturating_mul(1000));
            if booted_at.0.abs_diff(self.booted_at.0) > 1000 {
                self.booted_at = booted_at;
            }
            self.cpus = u32::try_from(stats.cpu_time.len()).unwrap_or(u32::MAX).max(1);
        }
        if let Some(memory) = HostMemory::read(proc_root) {
            self.memory_bytes = memory.total_kib.saturating_mul(1024);
        }
    }
}

fn kernel_stats(proc_root: &Path) -> Option<KernelStats> {
    KernelStats::from_file(proc_root.join("stat"), procfs::current_system_info()).ok()
}

/// CPU time of the whole machine since boot, in clock ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CpuTimes {
    /// Busy and idle time together.
    pub total: u64,
    /// Idle time, including the time in which a CPU waited for a disk.
    pub idle: u64,
}

impl CpuTimes {
    /// Reads `/proc/stat`. The time of guests is left out, because it is already part of `user` and `nice`.
    #[must_use]
    pub fn read(proc_root: &Path) -> Option<Self> {
        let times = kernel_stats(proc_root)?.total;
        let idle = times.idle.saturating_add(times.iowait.unwrap_or(0));
        let busy =
            [times.user, times.nice, times.system].into_iter().chain(times.irq).chain(times.softirq).chain(times.steal);
        Some(Self { total: busy.fold(idle, u64::saturating_add), idle })
    }

    /// Share of the CPU time since `before` that was not idle, in hundredths of a percent. Zero if no time has passed. The
    /// kernel's idle time may decrease a little. In this case, no idle time is assumed.
    #[must_use]
    pub fn busy_since(self, before: Self) -> u32 {
        let total = self.total.saturating_sub(before.total);
        let idle = self.idle.saturating_sub(before.idle).min(total);
        let share = u128::from(total - idle) * 10_000 / u128::from(total.max(1));
        u32::try_from(share).unwrap_or(10_000)
    }
}

/// The machine's memory, in KiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostMemory {
    /// Memory that the kernel can use.
    pub total_kib: u64,
    /// Memory that programs could get without swapping.
    pub available_kib: u64,
    /// The used and the total swap space. `None` if there is none.
    pub swap_kib: Option<[u64; 2]>,
}

impl HostMemory {
    /// Reads `/proc/meminfo`. Kernels before 3.14 do not report available memory, so free and cached pages are used instead.
    #[must_use]
    pub fn read(proc_root: &Path) -> Option<Self> {
        let file = File::open(proc_root.join("meminfo")).ok()?;
        let memory = Meminfo::from_read(MEMINFO_DEFAULTS.as_bytes().chain(file)).ok()?;
        let estimate = memory.mem_free.saturating_add(memory.buffers).saturating_add(memory.cached);
        let swap = [memory.swap_total.saturating_sub(memory.swap_free), memory.swap_total];
        Some(Self {
            total_kib: memory.mem_total / 1024,
            available_kib: memory.mem_available.unwrap_or(estimate) / 1024,
            swap_kib: (memory.swap_total > 0).then(|| swap.map(|bytes| bytes / 1024)),
        })
    }
}

/// The load average over one minute from the text of `/proc/loadavg`, in hundredths.
#[must_use]
pub fn load1_hundredths(loadavg: &str) -> Option<u32> {
    let load = LoadAverage::from_read(loadavg.as_bytes()).ok()?;
    let hundredths = (load.one * 100.0).round();
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "checked to be within its bounds")]
    (0.0..=1e9).contains(&hundredths).then_some(hundredths as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAT: &str = "\
cpu  100 10 50 800 40 5 5 10 30 3
cpu0 50 5 25 400 20 3 2 5 0 0
cpu1 50 5 25 400 20 2 3 5 0 0
intr 1 2 3
ctxt 4
btime 1795339800
processes 5
";

    const MEMINFO: &str = include_str!("../../tests/fixtures/proc/debian/meminfo");

    fn proc_with(file: &str, text: &str) -> tempfile::TempDir {
        let proc_root = tempfile::tempdir().unwrap();
        std::fs::write(proc_root.path().join(file), text).unwrap();
        proc_root
    }

    #[test]
    fn stat_has_boot_time_cpus_and_times() {
        let proc_root = proc_with("stat", STAT);
        let want = HostResources { booted_at: Timestamp(1_795_339_800_000), cpus: 2, memory_bytes: 0 };
        assert_eq!(HostResources::read(proc_root.path()), want);
        assert_eq!(CpuTimes::read(proc_root.path()), Some(CpuTimes { total: 1020, idle: 840 }));
        for text in ["", "cpu", "cpu ", "cpu  1 2", "cpu  1 2 x 4", "cpu  -1 2 3 4"] {
            assert_eq!(CpuTimes::read(proc_with("stat", text).path()), None, "{text:?}");
        }
    }

    #[test]
    fn busy_time_is_the_time_that_was_not_idle() {
        let cases = [
            // columns: (total, idle) before, (total, idle) now, expected busy time in hundredths of a percent
            ((1000, 800), (1200, 900), 5000),
            ((1000, 800), (1200, 800), 10_000),
            ((1000, 800), (1200, 1000), 0),
            ((1000, 800), (1200, 799), 10_000),
            ((1000, 800), (1000, 800), 0),
            ((1000, 800), (500, 100), 0),
            ((0, 0), (u64::MAX, u64::MAX / 2), 5000),
        ];
        for ((total, idle), now, want) in cases {
            let before = CpuTimes { total, idle };
            assert_eq!(CpuTimes { total: now.0, idle: now.1 }.busy_since(before), want, "{before:?} to {now:?}");
        }
    }

    #[test]
    fn memory_and_load_are_parsed() {
        let memory = |available_kib, swap_kib| Some(HostMemory { total_kib: 8_000_000, available_kib, swap_kib });
        let with_swap = MEMINFO.replace("SwapTotal: 0", "SwapTotal: 8").replace("SwapFree: 0", "SwapFree: 5");
        let cases = [
            (MEMINFO, memory(6_500_000, None)),
            (&MEMINFO.replace("MemAvailable", "Other"), memory(6_100_000, None)),
            (&with_swap, memory(6_500_000, Some([3, 8]))),
            ("MemTotal: x kB", None),
            ("", None),
        ];
        for (text, want) in cases {
            assert_eq!(HostMemory::read(proc_with("meminfo", text).path()), want, "{text:?}");
        }
        let loads = [
            ("0.52 0.58 0.59 1/97 4711\n", Some(52)),
            ("12.05 1.00 1.00 1/97 4711", Some(1205)),
            ("1.5", None),
            ("x.yz", None),
            ("", None),
            ("99999999999.00 0.58 0.59 1/97 4711", None),
        ];
        for (text, want) in loads {
            assert_eq!(load1_hundredths(text), want, "{text:?}");
        }
    }
}
