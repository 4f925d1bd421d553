//! Processes whose main thread has ended while other threads still run (`pthread_exit` in `main`). `/proc/PID` then shows a
//! zombie without arguments, files, namespaces or cgroups. `/proc/TID` of another thread shows them. The kernel does not list
//! this directory, but it has the same files as that of a process (proc_tid(5)).

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::ProcessStat;

/// Number of links of `/proc/PID/task` if the process has one thread. Each further thread adds a link.
const LINKS_OF_ONE_THREAD: u64 = 3;

/// Maximum number of threads that are tried. The oldest threads come first, and they usually live longest.
const THREADS_TRIED_MAX: usize = 8;

/// The id of a thread to read instead of `pid`. `None` if the main thread still runs, or if the whole process has ended. For
/// a process with one thread, this takes one system call.
#[must_use]
pub fn living_thread(proc_root: &Path, pid: u32) -> Option<u32> {
    let threads = proc_root.join(format!("{pid}/task"));
    let runs = |thread: u32| {
        let line = fs::read(threads.join(format!("{thread}/stat"))).unwrap_or_default();
        ProcessStat::parse(&line).is_some_and(|stat| !stat.is_exiting)
    };
    if fs::metadata(&threads).ok()?.nlink() == LINKS_OF_ONE_THREAD || runs(pid) {
        return None;
    }
    let ids = fs::read_dir(&threads).ok()?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    ids.take(THREADS_TRIED_MAX).find(|thread| runs(*thread))
}
