//! CPU time, memory use, disk IO and limits of a cgroup, from the files of version 1 or 2.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags, open};

use super::CgroupPaths;
use super::mounts::{CgroupHierarchy, CgroupMounts};
use crate::io_counters::{DiskLayers, IoCounters, parse_blkio, parse_io_stat};

/// Maximum number of bytes that are read from a file. `memory.stat` of version 2 has about 2 KiB. The files with disk IO
/// need about 100 bytes for each device.
const FILE_BYTES_MAX: usize = 16 * 1024;

/// If the first read returns fewer bytes than this, it has reached the end of the file. For a longer file, the kernel would
/// return almost a whole page. So most files need only one read.
const PART_BYTES_MIN: usize = 3 * 1024;

/// Directories of one container's cgroups. The names of the files depend on the cgroup version of the directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CgroupDirs {
    cpu: Option<VersionedCgroupDir>,
    memory: Option<VersionedCgroupDir>,
    disk: Option<VersionedCgroupDir>,
    quota: Option<VersionedCgroupDir>,
    pids: Option<VersionedCgroupDir>,
    /// Only version 2 has pressure stall information, also beside controllers of version 1.
    pressure: Option<VersionedCgroupDir>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum VersionedCgroupDir {
    V1(PathBuf),
    V2(PathBuf),
}

impl CgroupDirs {
    /// Finds the directories. A controller that is mounted as version 1 is not available in version 2.
    #[must_use]
    pub fn resolve(mounts: &CgroupMounts, paths: &CgroupPaths) -> Self {
        let find = |v1: &Option<String>, hierarchy| match v1 {
            Some(path) => mounts.directory(hierarchy, path).map(VersionedCgroupDir::V1),
            None => {
                let path = paths.unified.as_ref()?;
                mounts.directory(CgroupHierarchy::Unified, path).map(VersionedCgroupDir::V2)
            }
        };
        Self {
            cpu: find(&paths.cpuacct, CgroupHierarchy::Cpuacct),
            memory: find(&paths.memory, CgroupHierarchy::Memory),
            disk: find(&paths.blkio, CgroupHierarchy::Blkio),
            quota: find(&paths.cpu, CgroupHierarchy::Cpu),
            pids: find(&paths.pids, CgroupHierarchy::Pids),
            pressure: find(&None, CgroupHierarchy::Unified),
        }
    }

    /// The parent in the hierarchy that has the CPU quota. It has no other directories.
    #[must_use]
    pub fn quota_parent(&self) -> Option<Self> {
        let quota = Some(match self.quota.as_ref()? {
            VersionedCgroupDir::V1(dir) => VersionedCgroupDir::V1(dir.parent()?.to_owned()),
            VersionedCgroupDir::V2(dir) => VersionedCgroupDir::V2(dir.parent()?.to_owned()),
        });
        Some(Self { cpu: None, memory: None, disk: None, quota, pids: None, pressure: None })
    }
}

/// The total of the line `some` in a file with pressure stall information (Documentation/accounting/psi.rst).
pub fn parse_stall(text: &str) -> Option<Duration> {
    let (_, total) = text.lines().next()?.rsplit_once("total=")?;
    parse_number(total).map(Duration::from_micros)
}

/// The memory use of a cgroup, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CgroupMemory {
    current: u64,
    inactive_files: u64,
    /// The value of `current` when `inactive_files` was read.
    current_then: u64,
}

impl CgroupMemory {
    /// The memory in use without inactive file pages, which the kernel reclaims first.
    #[must_use]
    pub fn working_set(self) -> u64 {
        self.current.saturating_sub(self.inactive_files)
    }
}

/// The CPU quota of a cgroup, and its counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CpuQuota {
    /// The quota, in thousandths of a core.
    pub millicores: u64,
    /// The length of a period. It is never zero.
    pub period: Duration,
    /// Number of periods so far in which the cgroup has run.
    pub periods: u64,
    /// Number of periods so far in which it has used up its quota.
    pub throttled: u64,
}

/// Reads usage files. All reads share one buffer.
#[derive(Debug, Default)]
pub struct CgroupUsageReader {
    path: PathBuf,
    buffer: Vec<u8>,
}

impl CgroupUsageReader {
    /// CPU time used so far; `None` if it cannot be read.
    pub fn cpu(&mut self, dirs: &CgroupDirs) -> Option<Duration> {
        match dirs.cpu.as_ref()? {
            VersionedCgroupDir::V1(dir) => parse_number(self.read(dir, "cpuacct.usage")?).map(Duration::from_nanos),
            VersionedCgroupDir::V2(dir) => field(self.read(dir, "cpu.stat")?, "usage_usec").map(Duration::from_micros),
        }
    }

    /// The memory use; `None` if it cannot be read. The inactive file pages are expensive to read. So their number is taken
    /// from `before` if the memory in use has changed by less than a hundredth of the working set.
    pub fn memory(&mut self, dirs: &CgroupDirs, before: Option<CgroupMemory>) -> Option<CgroupMemory> {
        let (dir, current, inactive) = match dirs.memory.as_ref()? {
            VersionedCgroupDir::V1(dir) => (dir, "memory.usage_in_bytes", "total_inactive_file"),
            VersionedCgroupDir::V2(dir) => (dir, "memory.current", "inactive_file"),
        };
        let current = parse_number(self.read(dir, current)?)?;
        if let Some(before) =
            before.filter(|before| before.current_then.abs_diff(current) <= before.working_set() / 100)
        {
            return Some(CgroupMemory { current, ..before });
        }
        let inactive_files = self.read(dir, "memory.stat").and_then(|text| field(text, inactive)).unwrap_or(0);
        Some(CgroupMemory { current, inactive_files, current_then: current })
    }

    /// Memory limit in bytes; `None` if there is no limit or the file cannot be read. In version 1, a missing limit appears
    /// as a number that is larger than any machine's memory.
    pub fn memory_max(&mut self, dirs: &CgroupDirs) -> Option<u64> {
        let (dir, file) = match dirs.memory.as_ref()? {
            VersionedCgroupDir::V1(dir) => (dir, "memory.limit_in_bytes"),
            VersionedCgroupDir::V2(dir) => (dir, "memory.max"),
        };
        parse_number(self.read(dir, file)?)
    }

    /// The memory that the kernel cannot reclaim without swap, in bytes. This includes tmpfs and shared memory.
    pub fn unreclaimable_memory(&mut self, dirs: &CgroupDirs) -> Option<u64> {
        let sum = |stat: &str, names: [&str; 3]| {
            names.iter().filter_map(|name| field(stat, name)).reduce(u64::saturating_add)
        };
        match dirs.memory.as_ref()? {
            // The usage of version 1 includes caches of the kernel whose size no file shows.
            VersionedCgroupDir::V1(dir) => {
                sum(self.read(dir, "memory.stat")?, ["total_active_anon", "total_inactive_anon", "total_unevictable"])
            }
            VersionedCgroupDir::V2(dir) => {
                let cache = sum(self.read(dir, "memory.stat")?, ["active_file", "inactive_file", "slab_reclaimable"])?;
                Some(parse_number(self.read(dir, "memory.current")?)?.saturating_sub(cache))
            }
        }
    }

    /// The CPU quota; `None` if there is none or the files cannot be read.
    pub fn cpu_quota(&mut self, dirs: &CgroupDirs) -> Option<CpuQuota> {
        let (dir, quota, period) = match dirs.quota.as_ref()? {
            VersionedCgroupDir::V1(dir) => {
                let quota = parse_number(self.read(dir, "cpu.cfs_quota_us")?)?;
                (dir, quota, parse_number(self.read(dir, "cpu.cfs_period_us")?)?)
            }
            VersionedCgroupDir::V2(dir) => {
                let (quota, period) = self.read(dir, "cpu.max")?.split_once(' ')?;
                (dir, parse_number(quota)?, parse_number(period)?)
            }
        };
        let stat = self.read(dir, "cpu.stat")?;
        Some(CpuQuota {
            millicores: quota.saturating_mul(1000).checked_div(period)?,
            period: Duration::from_micros(period),
            periods: field(stat, "nr_periods")?,
            throttled: field(stat, "nr_throttled")?,
        })
    }

    /// The time in which at least one thread has waited for a CPU so far. `None` if the kernel has no pressure stall information.
    pub fn cpu_stall(&mut self, dirs: &CgroupDirs) -> Option<Duration> {
        let (VersionedCgroupDir::V1(dir) | VersionedCgroupDir::V2(dir)) = dirs.pressure.as_ref()?;
        parse_stall(self.read(dir, "cpu.pressure")?)
    }

    /// The number of processes and threads, and its limit; `None` if there is no limit or the files cannot be read.
    pub fn pids(&mut self, dirs: &CgroupDirs) -> Option<(u64, u64)> {
        let (VersionedCgroupDir::V1(dir) | VersionedCgroupDir::V2(dir)) = dirs.pids.as_ref()?;
        let max = parse_number(self.read(dir, "pids.max")?)?;
        Some((parse_number(self.read(dir, "pids.current")?)?, max))
    }

    /// Bytes read from and written to block devices so far; `None` if the kernel does not count them for this cgroup.
    ///
    /// In version 1, new kernels count only on devices for which somebody has set a limit. So a file without devices proves nothing.
    pub fn disk(&mut self, dirs: &CgroupDirs, layers: &mut DiskLayers) -> Option<IoCounters> {
        match dirs.disk.as_ref()? {
            VersionedCgroupDir::V1(dir) => {
                layers.total(parse_blkio(self.read(dir, "blkio.throttle.io_service_bytes_recursive")?))
            }
            VersionedCgroupDir::V2(dir) => {
                Some(layers.total(parse_io_stat(self.read(dir, "io.stat")?)).unwrap_or_default())
            }
        }
    }

    fn read(&mut self, dir: &Path, file: &str) -> Option<&str> {
        self.path.clear();
        self.path.push(dir);
        self.path.push(file);
        let file = open(&self.path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok()?;
        self.buffer.resize(FILE_BYTES_MAX, 0);
        let mut filled = 0;
        loop {
            let read = rustix::io::read(&file, &mut self.buffer[filled..]).ok()?;
            filled += read;
            if read == 0 || filled == FILE_BYTES_MAX || filled < PART_BYTES_MIN {
                return std::str::from_utf8(&self.buffer[..filled]).ok();
            }
        }
    }
}

/// Parses a file with one number. `max` and `-1`, which mean no limit, give `None`.
fn parse_number(text: &str) -> Option<u64> {
    text.trim().parse().ok()
}

/// A number from a file with lines of the form `name number`.
fn field(text: &str, name: &str) -> Option<u64> {
    let lines = text.lines().filter_map(|line| line.split_once(' '));
    lines.filter(|(key, _)| *key == name).find_map(|(_, value)| parse_number(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for (path, text) in files {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().expect("below the root")).expect("made");
            std::fs::write(path, text).expect("written");
        }
        dir
    }

    fn mounts(root: &Path) -> CgroupMounts {
        let root = root.display();
        CgroupMounts::parse(&format!(
            "1 0 0:1 / {root}/acct rw - cgroup c rw,cpuacct\n2 0 0:2 / {root}/mem rw - cgroup c rw,memory\n\
             3 0 0:3 / {root}/two rw - cgroup2 c rw\n4 0 0:4 / {root}/blk rw - cgroup c rw,blkio\n"
        ))
    }

    fn paths(unified: Option<&str>, v1: Option<&str>) -> CgroupPaths {
        let v1 = v1.map(str::to_owned);
        let [cpuacct, memory, blkio] = [(); 3].map(|()| v1.clone());
        CgroupPaths { unified: unified.map(str::to_owned), cpuacct, memory, blkio, ..CgroupPaths::default() }
    }

    #[test]
    fn usage_is_read_from_the_files_of_the_containers_cgroup_version() {
        let tree = tree(&[
            ("acct/d/a/cpuacct.usage", "1500000000\n"),
            ("mem/d/a/memory.usage_in_bytes", "5000000\n"),
            ("mem/d/a/memory.stat", "cache 9\ninactive_file 1\ntotal_inactive_file 1000000\n"),
            ("mem/d/a/memory.limit_in_bytes", "9223372036854771712\n"),
            ("two/d/a/cpu.stat", "usage_usec 1\n"),
            ("two/d/b/cpu.stat", "user_usec 7\nusage_usec 2500000\n"),
            ("two/d/b/memory.current", "300\n"),
            ("two/d/b/memory.stat", "anon 1\ninactive_file 400\n"),
            ("two/d/b/memory.max", "max\n"),
            ("two/d/c/cpu.stat", "usage_usec none\n"),
            ("two/d/c/memory.current", "70\n"),
            ("two/d/c/memory.max", "100\n"),
        ]);
        let unlimited = Some(i64::MAX as u64 / 4096 * 4096);
        let cases = [
            // columns: case, paths, CPU time in ms, working set, memory limit
            ("v1 in a hybrid", paths(Some("/d/a"), Some("/d/a")), Some(1500), Some(4_000_000), unlimited),
            ("v2", paths(Some("/d/b"), None), Some(2500), Some(0), None),
            ("odd numbers and no stat", paths(Some("/d/c"), None), None, Some(70), Some(100)),
            ("gone", paths(Some("/d/x"), Some("/d/x")), None, None, None),
            ("nowhere", paths(None, None), None, None, None),
        ];
        let mut reader = CgroupUsageReader::default();
        for (what, paths, cpu_ms, memory, max) in cases {
            let dirs = CgroupDirs::resolve(&mounts(tree.path()), &paths);
            assert_eq!(reader.cpu(&dirs), cpu_ms.map(Duration::from_millis), "cpu, {what}");
            let working_set = reader.memory(&dirs, None).map(CgroupMemory::working_set);
            assert_eq!((working_set, reader.memory_max(&dirs)), (memory, max), "memory, {what}");
        }
    }

    #[test]
    fn disk_io_is_unknown_if_the_kernel_does_not_count_it() {
        let tree = tree(&[
            ("blk/busy/blkio.throttle.io_service_bytes_recursive", "8:0 Read 1\n8:0 Write 2\n8:0 Total 3\nTotal 3\n"),
            ("blk/empty/blkio.throttle.io_service_bytes_recursive", "Total 0\n"),
            ("two/busy/io.stat", "8:0 rbytes=3 wbytes=4 rios=1 wios=1 dbytes=0 dios=0\n"),
            ("two/empty/io.stat", ""),
        ]);
        let cases = [
            (paths(Some("/busy"), Some("/busy")), Some((1, 2))),
            (paths(None, Some("/empty")), None),
            (paths(Some("/busy"), None), Some((3, 4))),
            (paths(Some("/empty"), None), Some((0, 0))),
            (paths(Some("/no-controller"), None), None),
        ];
        for (paths, want) in cases {
            let dirs = CgroupDirs::resolve(&mounts(tree.path()), &paths);
            let got = CgroupUsageReader::default().disk(&dirs, &mut DiskLayers::default());
            assert_eq!(got.map(|rates| (rates.input, rates.output)), want, "{paths:?}");
        }
    }

    #[test]
    fn inactive_files_are_read_again_when_the_memory_use_has_changed_noticeably() {
        let tree = tree(&[("two/d/memory.current", "")]);
        let dirs = CgroupDirs::resolve(&mounts(tree.path()), &paths(Some("/d"), None));
        let mut reader = CgroupUsageReader::default();
        let mut memory = None;
        // columns: memory in use, inactive files, expected working set
        for (current, inactive, want) in [(1100, 100, 1000), (1106, 106, 1006), (1112, 112, 1000)] {
            std::fs::write(tree.path().join("two/d/memory.current"), format!("{current}\n")).expect("written");
            std::fs::write(tree.path().join("two/d/memory.stat"), format!("inactive_file {inactive}\n"))
                .expect("written");
            memory = reader.memory(&dirs, memory);
            assert_eq!(memory.map(CgroupMemory::working_set), Some(want), "{current}");
        }
    }
}
