//! Reads a `/proc` tree with few system calls and one buffer. Tests use recorded trees.

use std::fmt::Write as _;
use std::mem::MaybeUninit;
use std::path::Path;
use std::time::Duration;

use probe_base::process::cpu_clock;
use probe_base::process::cpu_clock::CpuClockReading;
use rustix::fd::OwnedFd;
use rustix::fs::{AtFlags, CWD, Mode, OFlags, RawDir, fstatfs, openat, readlinkat, readlinkat_raw, statat};
use rustix::io::Errno;

use super::open_stats::OpenStats;

/// `PROC_SUPER_MAGIC` of the kernel's `magic.h`.
const PROC_MAGIC: u64 = 0x9fa0;

/// Size of the buffer for directory entries.
const ENTRIES_BYTES: usize = 16 * 1024;

/// If the first read returns fewer bytes than this, it has reached the end of the file. For a longer file, the kernel would
/// return almost a whole page.
const PART_BYTES_MIN: usize = 3 * 1024;

const OPEN: OFlags = OFlags::RDONLY.union(OFlags::CLOEXEC);

/// Why a file of a process could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcfsReadError {
    /// The process has ended.
    Gone,
    /// No permission to read the file.
    Denied,
}

impl From<Errno> for ProcfsReadError {
    fn from(error: Errno) -> Self {
        if matches!(error, Errno::ACCESS | Errno::PERM) { Self::Denied } else { Self::Gone }
    }
}

/// An open `/proc`.
#[derive(Debug)]
pub(crate) struct Procfs {
    dir: OwnedFd,
    /// Whether the size of the directory `PID/fd` is the number of its entries. This is the case since Linux 6.2.
    fd_size_counts: bool,
    /// Whether the tree belongs to our own pid namespace, so that system calls understand its pids.
    has_our_pids: bool,
    /// `None` for a recorded tree, because its files can be replaced.
    stats: Option<OpenStats>,
    path: String,
}

impl Procfs {
    /// Opens the tree at `root`.
    pub(crate) fn open(root: &Path) -> Result<Self, Errno> {
        let dir = openat(CWD, root, OPEN | OFlags::DIRECTORY, Mode::empty())?;
        let is_procfs = fstatfs(&dir).is_ok_and(|stat| u64::try_from(stat.f_type) == Ok(PROC_MAGIC));
        let own = statat(&dir, "self/fd", AtFlags::empty());
        let fd_size_counts = is_procfs && own.is_ok_and(|stat| stat.st_size > 0);
        let has_our_pids = is_procfs && cpu_clock::knows_pids_of(root);
        Ok(Self { dir, fd_size_counts, has_our_pids, stats: is_procfs.then(OpenStats::new), path: String::new() })
    }

    /// The CPU clock of a process. `None` if the process has ended, or if the tree belongs to another pid namespace.
    pub(crate) fn cpu_clock(&self, pid: u32) -> Option<CpuClockReading> {
        self.has_our_pids.then(|| cpu_clock::read(pid)).flatten()
    }

    /// The time since the boot, which is the clock of the start times of processes.
    pub(super) fn uptime(&self) -> Option<Duration> {
        let mut buffer = [0; 64];
        let length = rustix::io::read(openat(&self.dir, "uptime", OPEN, Mode::empty()).ok()?, &mut buffer).ok()?;
        let seconds = std::str::from_utf8(&buffer[..length]).ok()?.split(' ').next()?;
        Duration::try_from_secs_f64(seconds.parse().ok()?).ok()
    }

    /// Whether one cheap system call counts the open files of a process.
    pub(crate) fn counts_open_files_cheaply(&self) -> bool {
        self.fd_size_counts
    }

    /// Lists all pids in ascending order.
    pub(super) fn pids(&mut self, pids: &mut Vec<u32>) -> Result<(), Errno> {
        pids.clear();
        let dir = openat(&self.dir, ".", OPEN | OFlags::DIRECTORY, Mode::empty())?;
        each_entry(&dir, |name| {
            let digits = name.iter().all(u8::is_ascii_digit);
            if let Some(pid) = digits.then(|| std::str::from_utf8(name).ok()?.parse().ok()).flatten() {
                pids.push(pid);
            }
        })?;
        pids.sort_unstable();
        Ok(())
    }

    /// Reads a file of a process, at most as much as fits in the buffer.
    pub(crate) fn read<'b>(&mut self, pid: u32, file: &str, buffer: &'b mut [u8]) -> Result<&'b [u8], ProcfsReadError> {
        self.path_of(pid, file);
        let file = openat(&self.dir, self.path.as_str(), OPEN, Mode::empty())?;
        let mut filled = 0;
        loop {
            let read = rustix::io::read(&file, &mut buffer[filled..])?;
            filled += read;
            if read == 0 || filled == buffer.len() || filled < PART_BYTES_MIN {
                return Ok(&buffer[..filled]);
            }
        }
    }

    /// Reads the stat of a process. The file may stay open for the next scan.
    pub(super) fn stat<'b>(&mut self, pid: u32, buffer: &'b mut [u8]) -> Result<&'b [u8], ProcfsReadError> {
        let Some(stats) = &mut self.stats else { return self.read(pid, "stat", buffer) };
        let length = stats.read(pid, buffer, || openat(&self.dir, format!("{pid}/stat"), OPEN, Mode::empty()))?;
        Ok(&buffer[..length])
    }

    /// Closes the stats that were not read since the last call.
    pub(super) fn close_unused_stats(&mut self) {
        self.stats.iter_mut().for_each(OpenStats::close_unused);
    }

    /// The inode in a namespace link of a process, such as `net:[4026531840]` (namespaces(7)).
    pub(super) fn namespace(&mut self, pid: u32, file: &str) -> Result<u64, ProcfsReadError> {
        self.path_of(pid, file);
        let mut buffer = [MaybeUninit::uninit(); 64];
        let (target, _) = readlinkat_raw(&self.dir, self.path.as_str(), &mut buffer)?;
        let text = std::str::from_utf8(target).unwrap_or_default();
        let inode = text.split_once(":[").and_then(|(_, rest)| rest.strip_suffix(']')?.parse().ok());
        inode.ok_or(ProcfsReadError::Gone)
    }

    /// The path of the file that a process executes. `None` if the process has ended, or without permission.
    pub(super) fn program(&mut self, pid: u32) -> Option<Vec<u8>> {
        self.path_of(pid, "exe");
        let target = readlinkat(&self.dir, self.path.as_str(), Vec::new()).ok()?;
        let path = target.as_bytes();
        Some(path.strip_suffix(b" (deleted)").unwrap_or(path).to_vec())
    }

    /// Counts the open files of a process.
    pub(crate) fn open_files(&mut self, pid: u32) -> Result<u32, ProcfsReadError> {
        self.path_of(pid, "fd");
        if self.fd_size_counts {
            let size = statat(&self.dir, self.path.as_str(), AtFlags::empty())?.st_size;
            return Ok(u32::try_from(size).unwrap_or(0));
        }
        let dir = openat(&self.dir, self.path.as_str(), OPEN | OFlags::DIRECTORY, Mode::empty())?;
        let mut count = 0_u32;
        each_entry(&dir, |name| count = count.saturating_add(u32::from(!name.starts_with(b"."))))?;
        Ok(count)
    }

    fn path_of(&mut self, pid: u32, file: &str) {
        self.path.clear();
        // Writing to a string cannot fail.
        let _ = write!(self.path, "{pid}/{file}");
    }
}

fn each_entry(dir: &OwnedFd, mut visit: impl FnMut(&[u8])) -> Result<(), Errno> {
    let mut buffer = Vec::with_capacity(ENTRIES_BYTES);
    let mut entries = RawDir::new(dir, buffer.spare_capacity_mut());
    while let Some(entry) = entries.next() {
        visit(entry?.file_name().to_bytes());
    }
    Ok(())
}
