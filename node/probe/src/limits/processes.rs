//! The open files of servers and of the processes in containers, whether a signal has stopped a server, and whether a database
//! waits for a lock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use probe_base::process::ProcessStat;
use probe_base::process::cpu_clock::CpuClockReading;
use topology::ProcessId;
use topology::model::fact::{Limit, Process};
use topology::model::signal::{Holder, Signal};
use topology::model::workload::programs::program_name;

use super::Round;
use crate::process::procfs::Procfs;

/// Before Linux 6.2, counting takes about a microsecond for each file. So more files than this are counted only in rounds that refresh
/// everything, and while they are near their limit.
const MANY_FILES: u64 = 10_000;

#[derive(Default)]
pub(super) struct Processes {
    procfs: Option<Procfs>,
    known: BTreeMap<ProcessId, Reading>,
}

#[derive(Default)]
struct Reading {
    /// The CPU clock before the reading. A process must run to open files, to stop and to continue.
    clock: Option<CpuClockReading>,
    /// Whether the process listens, or is the first one of its container.
    is_main: bool,
    open_files: u64,
    is_stopped: bool,
    session: Option<Session>,
}

/// The states that a session of PostgreSQL shows at the end of its command line. See "Standard Unix Tools" in its manual.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Session {
    WaitsForLock,
    IdleInTransaction,
}

impl Processes {
    pub(super) fn measure(&mut self, proc_root: &Path, round: &mut Round<'_>) {
        self.procfs = self.procfs.take().or_else(|| Procfs::open(proc_root).ok());
        let (Some(procfs), graph) = (&mut self.procfs, round.graph) else { return };
        let tcp_and_udp = graph.listeners.values().flat_map(|listener| &listener.owners);
        let unix = graph.unix_listeners.values().map(|listener| &listener.owner);
        let servers: BTreeSet<&ProcessId> = tcp_and_udp.chain(unix).collect();
        self.known.retain(|id, _| graph.processes.get(id).is_some());
        let mut sessions = BTreeSet::new();
        for process in graph.processes.values() {
            let id = process.id;
            let container = process.container.as_ref();
            let is_server = servers.contains(&id);
            if !(is_server || container.is_some()) || !round.is_due(container) {
                continue;
            }
            let is_main =
                is_server || graph.container_of(process).is_some_and(|container| container.init_pid == Some(id.pid));
            let reading = self.known.entry(id).or_default();
            reading.update(procfs, process, is_main, round.is_refresh());
            if let Some(max) = process.open_files_max.filter(|max| *max > 0) {
                round.add(Holder::Process(id), Limit::OpenFiles, &process.name, reading.open_files, max);
            }
            if reading.is_stopped {
                round.signals.push(Signal::Frozen(id));
                round.next.insert(container.cloned());
            }
            sessions.extend(container.zip(reading.session));
        }
        for &(server, _) in sessions.iter().filter(|(_, session)| *session == Session::WaitsForLock) {
            let has_idle_transaction = sessions.contains(&(server, Session::IdleInTransaction));
            round.signals.push(Signal::LockWait { server: server.clone(), has_idle_transaction });
        }
    }
}

impl Reading {
    fn update(&mut self, procfs: &mut Procfs, process: &Process, is_main: bool, is_refresh: bool) {
        let ProcessId { pid, start } = process.id;
        let clock = procfs.cpu_clock(pid);
        if (self.clock, self.is_main) == (clock, is_main) && clock.is_some() && !is_refresh {
            return;
        }
        (self.clock, self.is_main) = (clock, is_main);
        let is_expensive = !procfs.counts_open_files_cheaply() && self.open_files > MANY_FILES;
        if !is_expensive || is_refresh || process.open_files_max.is_some_and(|max| self.open_files >= max / 2) {
            self.open_files = procfs.open_files(pid).map_or(0, u64::from);
        }
        let mut buffer = [0; ProcessStat::BYTES_MAX];
        let stat = if is_main { procfs.read(pid, "stat", &mut buffer).ok() } else { None };
        // A debugger causes the state `t`.
        self.is_stopped =
            stat.and_then(ProcessStat::parse).is_some_and(|stat| stat.state == b'T' && stat.start == start);
        let is_session = program_name(process) == "postgres" && !is_main;
        self.session = is_session.then(|| Session::of_title(procfs.read(pid, "cmdline", &mut buffer).ok()?)).flatten();
    }
}

impl Session {
    fn of_title(title: &[u8]) -> Option<Self> {
        match String::from_utf8_lossy(title).trim_end_matches(['\0', ' ']) {
            title if title.ends_with(" waiting") => Some(Self::WaitsForLock),
            title if title.ends_with(" idle in transaction") => Some(Self::IdleInTransaction),
            _ => None,
        }
    }
}
