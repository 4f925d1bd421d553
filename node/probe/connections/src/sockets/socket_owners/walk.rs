//! Reads `/proc/PID/fd`: the sockets that a process has open.

use std::ffi::CStr;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::sync::Arc;

use probe_base::process::living_thread;
use rustix::fs::{CWD, Mode, OFlags, RawDir, openat, readlinkat_raw};
use rustix::io::Errno;
use topology::ProcessId;

use crate::netns::HeldSocket;

/// Maximum number of descriptors read in one update. Reading this many takes about 0.3 s. The limit is checked only between
/// processes, so the last process can exceed it. The next update continues with the first process that was not read.
pub const FDS_MAX: usize = 100_000;
/// Buffer size for the directory entries of one system call: about 340 descriptors of 24 bytes each.
const ENTRIES_BYTES: usize = 8 * 1024;
/// Buffer size for the link of a descriptor. The links of sockets always fit. Other links may be cut off, but they are not
/// needed.
const LINK_BYTES: usize = 32;
/// Buffer size for `/proc/PID/stat` up to the start time: 21 numbers and a name of at most 64 bytes.
const STAT_BYTES: usize = 1024;

/// Statistics of one update of the owners.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FdWalkSummary {
    /// Processes whose descriptors were read, including processes that had already ended.
    pub processes: usize,
    /// Descriptors read.
    pub fds: usize,
    /// Processes whose descriptors we have no permission to read. Reading them requires root or `CAP_SYS_PTRACE`.
    pub denied: usize,
    /// Whether the kernel listed the holders, so that no search in `/proc` was necessary.
    pub is_from_kernel: bool,
    /// Whether [`FDS_MAX`] was reached. Owners may then be missing until a later update.
    pub exhausted: bool,
}

/// Searches the descriptors of processes for sockets, in one or more calls of [`find`](Self::find).
pub(super) struct FdWalk {
    proc_root: Arc<Path>,
    proc_dir: Option<OwnedFd>,
    entries: Vec<u8>,
    start_at: Option<ProcessId>,
    stopped_at: Option<ProcessId>,
    fds_max: usize,
    walked: FdWalkSummary,
    /// The sockets that were not wanted, at most [`FDS_MAX`].
    pub(super) others: Vec<HeldSocket>,
}

impl FdWalk {
    /// Creates a walk that reads about `fds_max` descriptors, in all calls of [`find`](Self::find) together. Each call
    /// begins with process `start_at`, if `processes` contains it.
    pub(super) fn new(proc_root: Arc<Path>, start_at: Option<ProcessId>, fds_max: usize) -> Self {
        let walked = FdWalkSummary::default();
        Self {
            proc_root,
            proc_dir: None,
            entries: Vec::new(),
            start_at,
            stopped_at: None,
            fds_max,
            walked,
            others: Vec::new(),
        }
    }

    /// Statistics of this update so far.
    pub(super) fn walked(&self) -> FdWalkSummary {
        self.walked
    }

    /// The first process that was not read because of the limit.
    pub(super) fn stopped_at(&self) -> Option<ProcessId> {
        self.stopped_at
    }

    /// Calls `found` for each descriptor of `processes` that is a socket with a `wanted` inode.
    pub(super) fn find(
        &mut self,
        processes: &[ProcessId],
        wanted: impl Fn(u64) -> bool,
        mut found: impl FnMut(u64, ProcessId),
    ) {
        let start = processes.iter().position(|process| Some(*process) == self.start_at).unwrap_or(0);
        let (before, from) = processes.split_at(start);
        for process in from.iter().chain(before) {
            if self.walked.fds >= self.fds_max {
                self.walked.exhausted = true;
                self.stopped_at.get_or_insert(*process);
                return;
            }
            let fds_before = self.walked.fds;
            let mut result = self.read(*process, process.pid, &wanted, &mut found);
            if self.walked.fds == fds_before
                && let Some(thread) = living_thread(&self.proc_root, process.pid)
            {
                result = self.read(*process, thread, &wanted, &mut found);
            }
            match result {
                Err(Errno::ACCESS | Errno::PERM) => self.walked.denied += 1,
                // Any other error probably means that the process has ended. Its sockets are closed, or other processes hold
                // them.
                Ok(()) | Err(_) => self.walked.processes += 1,
            }
        }
    }

    /// Reads the descriptors of one thread of `process`.
    fn read(
        &mut self,
        process: ProcessId,
        thread: u32,
        wanted: &impl Fn(u64) -> bool,
        found: &mut impl FnMut(u64, ProcessId),
    ) -> Result<(), Errno> {
        let dir = self.open(thread)?;
        let mut is_same = None;
        self.entries.reserve(ENTRIES_BYTES);
        let mut entries = RawDir::new(&dir, self.entries.spare_capacity_mut());
        while let Some(entry) = entries.next() {
            let entry = entry?;
            if entry.file_name().to_bytes().starts_with(b".") {
                continue;
            }
            self.walked.fds += 1;
            let Some(inode) = socket_of(&dir, entry.file_name()) else { continue };
            if !wanted(inode) {
                let fd = entry.file_name().to_str().ok().and_then(|name| name.parse().ok());
                self.others.extend(fd.filter(|_| self.others.len() < FDS_MAX).map(|fd| HeldSocket {
                    inode,
                    process,
                    fd,
                }));
                continue;
            }
            // By now, the pid may belong to a new process that is not in the process list yet.
            if *is_same.get_or_insert_with(|| start_time(&dir, process.pid, thread) == Some(process.start)) {
                found(inode, process);
            }
        }
        Ok(())
    }

    fn open(&mut self, pid: u32) -> Result<OwnedFd, Errno> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        if self.proc_dir.is_none() {
            self.proc_dir = Some(openat(CWD, &*self.proc_root, flags | OFlags::PATH, Mode::empty())?);
        }
        let proc_dir = self.proc_dir.as_ref().map_or(CWD, OwnedFd::as_fd);
        openat(proc_dir, format!("{pid}/fd"), flags, Mode::empty())
    }
}

/// Inode of the socket that the descriptor refers to. `None` if it is not a socket.
fn socket_of(dir: &OwnedFd, name: &CStr) -> Option<u64> {
    let mut link = [MaybeUninit::uninit(); LINK_BYTES];
    let (link, _) = readlinkat_raw(dir, name, &mut link).ok()?;
    socket_inode(link)
}

/// The inode in `socket:[12345]`.
fn socket_inode(link: &[u8]) -> Option<u64> {
    let digits = link.strip_prefix(b"socket:[")?.strip_suffix(b"]")?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// Start time of process `pid`. `fd_dir` belongs to its `thread`. The time is read through this open directory, which stays tied
/// to the process even if its pid is reused.
fn start_time(fd_dir: &OwnedFd, pid: u32, thread: u32) -> Option<u64> {
    let path = if thread == pid { "../stat".to_owned() } else { format!("../task/{pid}/stat") };
    let stat = openat(fd_dir, path, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let mut bytes = [0; STAT_BYTES];
    let length = rustix::io::read(&stat, &mut bytes).ok()?;
    parse_start_time(&bytes[..length])
}

/// Field 22 of proc_pid_stat(5). Fields are counted from the last closing bracket, because the name in field 2 may contain
/// brackets and spaces.
fn parse_start_time(stat: &[u8]) -> Option<u64> {
    let name_end = stat.iter().rposition(|byte| *byte == b')')?;
    let fields = str::from_utf8(&stat[name_end + 1..]).ok()?;
    fields.split_ascii_whitespace().nth(22 - 3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_of_a_socket_contains_its_inode() {
        let cases = [
            ("socket:[4294967295]", Some(4_294_967_295)),
            ("socket:[0]", Some(0)),
            ("pipe:[123]", None),
            ("socket:[12", None),
            ("socket:[]", None),
            ("socket:[-1]", None),
            ("/tmp/socket:[1]", None),
            ("", None),
        ];
        for (link, want) in cases {
            assert_eq!(socket_inode(link.as_bytes()), want, "{link:?}");
        }
    }

    #[test]
    fn the_start_time_is_found_after_any_process_name() {
        let rest = ") S 1 7 7 0 -1 4194560 1 0 0 0 5 6 0 0 20 0 1 0 98765 1000 20";
        let cases = [
            (format!("7 (web{rest}"), Some(98765)),
            (format!("7 (a) b 1 2 (3{rest}"), Some(98765)),
            ("7 (web) S 1 7".to_owned(), None),
            ("7 web".to_owned(), None),
            (String::new(), None),
        ];
        for (stat, want) in cases {
            assert_eq!(parse_start_time(stat.as_bytes()), want, "{stat:?}");
        }
    }
}
