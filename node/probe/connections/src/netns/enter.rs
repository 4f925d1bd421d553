//! Enters a network namespace on a separate thread, through a process in that namespace.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use probe_base::process::living_thread;
use probe_base::schedule::thread_cpu_time;
use rustix::io::Errno;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use topology::Netns;

use super::{NetnsProblem, own_netns};

/// Runs `look` in `netns` and returns its result with the CPU time it took. `pid` is a process in that namespace. `look`
/// runs on its own thread, so the caller's thread stays in its namespace.
///
/// # Errors
/// [`NetnsProblem::Enter`] and [`NetnsProblem::EnterDenied`] if the namespace cannot be entered, [`NetnsProblem::Thread`] if
/// the thread cannot be started or panics.
pub fn run_in_netns<T: Send>(
    proc_root: &Path,
    netns: Netns,
    pid: u32,
    look: impl FnOnce() -> T + Send,
) -> Result<(T, Duration), NetnsProblem> {
    let (seen, cpu_time) = on_a_thread(|| {
        enter(proc_root, netns, pid).unwrap_or(Err(NetnsProblem::Enter(Errno::SRCH)))?;
        Ok(look())
    })?;
    seen.map(|seen| (seen, cpu_time))
}

/// Like [`run_in_netns`], for a namespace that is mounted as a file.
pub(crate) fn run_in_netns_file<T: Send>(
    netns: Netns,
    file: io::Result<File>,
    work: impl FnOnce() -> T + Send,
) -> Result<T, NetnsProblem> {
    on_a_thread(|| enter_file(netns, file).unwrap_or(Err(NetnsProblem::Enter(Errno::NOENT))).map(|()| work()))?.0
}

/// Runs `look` in each of these namespaces that can be entered through its pid. Returns the CPU time of the thread that has entered them.
pub fn run_in_each_netns(
    proc_root: &Path,
    mut namespaces: BTreeMap<Netns, u32>,
    mut look: impl FnMut(Netns) + Send,
) -> Duration {
    // Our own namespace needs no permission.
    if let Some((own, _)) = own_netns().and_then(|own| namespaces.remove_entry(&own)) {
        look(own);
    }
    if namespaces.is_empty() {
        return Duration::ZERO;
    }
    let visit = || {
        for (netns, pid) in namespaces {
            if enter(proc_root, netns, pid) == Some(Ok(())) {
                look(netns);
            }
        }
    };
    on_a_thread(visit).map_or(Duration::ZERO, |((), cpu_time)| cpu_time)
}

/// Runs `work` on a new thread and waits for it. Returns the result and the thread's CPU time.
pub(super) fn on_a_thread<T: Send>(work: impl FnOnce() -> T + Send) -> Result<(T, Duration), NetnsProblem> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("netns-scan".to_owned());
        match thread.spawn_scoped(scope, || (work(), thread_cpu_time())) {
            Ok(working) => working.join().map_err(|_| NetnsProblem::Thread("it panicked".to_owned())),
            Err(error) => Err(NetnsProblem::Thread(error.to_string())),
        }
    })
}

/// Moves this thread into `netns` through process `pid`. `None` if the process ended or is in another namespace now.
pub(super) fn enter(proc_root: &Path, netns: Netns, pid: u32) -> Option<Result<(), NetnsProblem>> {
    enter_file(netns, open_netns_of(proc_root, pid))
}

/// Opens the network namespace of process `pid`.
pub(crate) fn open_netns_of(proc_root: &Path, pid: u32) -> io::Result<File> {
    let open = |thread: u32| File::open(proc_root.join(format!("{thread}/ns/net")));
    open(pid).or_else(|error| living_thread(proc_root, pid).map_or(Err(error), open))
}

/// Moves this thread into `netns`. `None` if the file was not found, or is another namespace.
pub(super) fn enter_file(netns: Netns, opened: io::Result<File>) -> Option<Result<(), NetnsProblem>> {
    let link = match opened {
        Ok(link) => link,
        Err(error) => return refused(Errno::from_io_error(&error).unwrap_or(Errno::IO)),
    };
    if link.metadata().map_or(0, |metadata| metadata.ino()) != netns.0 {
        return None;
    }
    match move_into_link_name_space(link.as_fd(), Some(LinkNameSpaceType::Network)) {
        Ok(()) => Some(Ok(())),
        Err(errno) => refused(errno),
    }
}

fn refused(errno: Errno) -> Option<Result<(), NetnsProblem>> {
    match errno {
        Errno::NOENT | Errno::SRCH => None,
        Errno::PERM | Errno::ACCESS => Some(Err(NetnsProblem::EnterDenied)),
        _ => Some(Err(NetnsProblem::Enter(errno))),
    }
}
