//! Finds the processes that the BPF program took for one more short-lived client of a server, but that keep running. They are new on the
//! map, and so are their edges. The BPF program cannot know this when such a process connects.

use std::os::fd::{AsFd, BorrowedFd};
use std::path::PathBuf;

use aya::maps::{MapData, RingBuf};
use topology::{Netns, ProcessId};

use super::decode::Ticks;
use crate::unlisted_processes::is_running;

/// Maximum number of clients per check. The ring buffer has room for this number. A regular scan finds further clients.
const CLIENTS_MAX: usize = 1024;

/// The clients that the BPF program has reported. The descriptor is readable while there are new ones.
pub(super) struct SeriesClients {
    reports: RingBuf<MapData>,
    proc_root: PathBuf,
    ticks: Ticks,
    /// The clients that the next check looks for.
    waiting: Vec<(Netns, ProcessId)>,
}

impl SeriesClients {
    pub(super) fn new(reports: RingBuf<MapData>, proc_root: PathBuf, ticks: Ticks) -> Self {
        Self { reports, proc_root, ticks, waiting: Vec::new() }
    }

    /// Returns the namespaces of the clients that connected before the previous check and still run.
    pub(super) fn check(&mut self) -> Vec<Netns> {
        let running = self.waiting.drain(..).filter(|(_, process)| is_running(&self.proc_root, *process));
        let namespaces = running.map(|(netns, _)| netns).collect();
        for _ in 0..CLIENTS_MAX {
            let Some(report) = self.reports.next() else { break };
            self.waiting.extend(report.first_chunk().and_then(|bytes| super::decode::client(bytes, self.ticks)));
        }
        namespaces
    }

    /// Whether another check is needed.
    pub(super) fn are_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}

impl AsFd for SeriesClients {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reports.as_fd()
    }
}
