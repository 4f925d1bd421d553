//! Keeps the files `/proc/PID/stat` of busy processes open. Opening and closing such a file costs about as much as reading it.
//!
//! An open file belongs to one process. After the end of that process, each read fails, even if another process has its pid.

use std::collections::BTreeMap;

use rustix::fd::OwnedFd;
use rustix::io::{Errno, pread};
use rustix::process::{Resource, getrlimit};

/// Maximum number of open files. The kernel keeps a buffer of one page for each.
const FILES_MAX: u64 = 128;

/// The limit of file descriptors, divided by this number, limits the open files too.
const DESCRIPTORS_PART: u64 = 16;

/// The open files by pid, each with whether it was read since the last call of [`Self::close_unused`].
#[derive(Debug)]
pub(super) struct OpenStats {
    files: BTreeMap<u32, (OwnedFd, bool)>,
    files_max: usize,
}

impl OpenStats {
    pub(super) fn new() -> Self {
        let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / DESCRIPTORS_PART;
        Self { files: BTreeMap::new(), files_max: usize::try_from(allowed.min(FILES_MAX)).unwrap_or(0) }
    }

    /// Reads the stat of `pid`, and returns its length. Calls `open` if no open file can be read.
    pub(super) fn read(
        &mut self,
        pid: u32,
        buffer: &mut [u8],
        open: impl FnOnce() -> Result<OwnedFd, Errno>,
    ) -> Result<usize, Errno> {
        let mut read = |file: OwnedFd| pread(&file, &mut *buffer, 0).map(|length| (file, length));
        let kept = self.files.remove(&pid).and_then(|(file, _)| read(file).ok());
        let (file, length) = kept.map_or_else(|| read(open()?), Ok)?;
        if self.files.len() < self.files_max {
            self.files.insert(pid, (file, true));
        }
        Ok(length)
    }

    /// Closes the files that were not read since the last call.
    pub(super) fn close_unused(&mut self) {
        self.files.retain(|_, (_, was_read)| std::mem::take(was_read));
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::process::Command;

    use super::*;

    /// Reads the stat of process `holder` as that of `pid`. Returns whether the file had to be opened.
    fn must_open(stats: &mut OpenStats, pid: u32, holder: u32) -> bool {
        let mut buffer = [0; 1024];
        let mut has_opened = false;
        let open = || {
            has_opened = true;
            Ok(File::open(format!("/proc/{holder}/stat")).unwrap().into())
        };
        let length = stats.read(pid, &mut buffer, open).unwrap();
        assert!(buffer[..length].starts_with(format!("{holder} (").as_bytes()));
        has_opened
    }

    #[test]
    fn a_file_stays_open_while_it_is_used_and_there_is_room() {
        let mut stats = OpenStats { files_max: 1, ..OpenStats::new() };
        let own = std::process::id();
        assert_eq!([1, 2].map(|pid| must_open(&mut stats, pid, own)), [true, true]);
        stats.close_unused();
        assert_eq!([1, 2].map(|pid| must_open(&mut stats, pid, own)), [false, true]);
        stats.close_unused();
        stats.close_unused();
        assert!(must_open(&mut stats, 1, own));
    }

    #[test]
    fn the_next_process_with_the_same_pid_gets_a_new_file() {
        let mut stats = OpenStats::new();
        let mut child = Command::new("true").spawn().unwrap();
        assert!(must_open(&mut stats, 1, child.id()));
        child.wait().unwrap();
        assert!(must_open(&mut stats, 1, std::process::id()));
    }
}
