//! Finds the processes that hold a socket. The kernel's socket tables name a socket by its inode, and `/proc/PID/fd` lists
//! the inodes that a process has open.
//!
//! Reading `/proc/PID/fd` costs about 3 µs per descriptor, so owners are remembered as long as their socket exists. The
//! processes of a namespace are searched again if one of its sockets has no known owner, or if an owner ended. Namespaces
//! with listeners are also searched at a fixed interval, because a listener can get a new holder. If a search finds no
//! holder of a socket, it is repeated at growing intervals. The third and later searches cover all processes of the host,
//! because the socket may have been passed to another namespace.
//!
//! If eBPF is available, the kernel lists the holders of all sockets ([`Tracer::holders`](crate::ebpf::Tracer::holders)).
//! This replaces the search in `/proc`, at a thirtieth of the cost.

mod walk;

use std::path::Path;
use std::sync::Arc;

use flows::free_spare_room;
use foldhash::{HashMap, HashMapExt as _, HashSet, HashSetExt as _};
use topology::{Netns, ProcessId};

use crate::netns::{HeldSocket, NetnsProcesses, NetnsScan, SocketDifference};
use crate::sock_diag::unix::UnixRole;
use crate::sock_diag::{InetSocket, SocketState};
use walk::FdWalk;

pub use walk::{FDS_MAX, FdWalkSummary};

/// Maximum number of owners published per listener, for example a master and its workers. The processes that started first
/// are kept.
pub const OWNERS_MAX: usize = 16;
/// Maximum number of owners kept per socket. The additional owner shows that a listener exceeds [`OWNERS_MAX`].
const OWNERS_KEPT: usize = OWNERS_MAX + 1;
/// Longest pause between two searches for the holder of a socket, in scans.
const RETRY_SCANS_MAX: u64 = 64;
/// Number of scans after which the processes of a namespace with listeners are read again, even if no socket is new. After a
/// search, a master can fork a worker that also holds its listener, and a connection can be passed to a child process.
/// Neither event creates a new socket, so only another search finds the new holder.
const REWALK_SCANS: u64 = 30;
/// Number of scans after which the kernel is asked again for all holders, if there are new processes. This number is smaller
/// than [`REWALK_SCANS`], because asking the kernel is cheaper than reading `/proc`.
const REASK_SCANS: u64 = 5;
/// Number of times that the kernel is asked for all holders after a new process was found. Once is not enough, because a
/// process can open its sockets a moment after its start.
const HOLDER_QUERIES_PER_PROCESS: u8 = 2;

/// Owners of sockets, by inode. An entry is removed when its socket is gone, so there are never more entries than sockets in
/// one scan of all namespaces ([`SOCKETS_MAX`](crate::netns::SOCKETS_MAX)).
#[derive(Debug)]
pub struct SocketOwners {
    proc_root: Arc<Path>,
    /// The other process of this peer.
    mesh_pid: Option<u32>,
    scan: u64,
    entries: HashMap<u64, SocketOwnerEntry>,
    /// For each namespace, the number of the scan in which its processes were last searched.
    walked_at: HashMap<Netns, u64>,
    /// The first process that the last update did not read, because it had reached [`FDS_MAX`]. The next update starts with
    /// this process.
    resume_at: Option<ProcessId>,
    /// Whether the kernel listed the holders at the last query.
    was_listed: bool,
    /// Processes in the last process list.
    alive: HashSet<ProcessId>,
    /// How many times the kernel must still be asked for all holders because of new processes
    /// ([`HOLDER_QUERIES_PER_PROCESS`]).
    askings: u8,
    /// Number of the scan with the last regular query to the kernel. A query is regular if it is the first one, if new
    /// processes caused it, or if [`REWALK_SCANS`] have passed. Queries for new sockets do not count.
    asked_at: u64,
    /// Whether the last update found a socket whose process may be too new for the process list.
    met_newcomer: bool,
    /// Number of the last scan in which a socket got other owners.
    changed_at: Option<u64>,
    /// Before the scan with this number, no socket needs a search, unless the sockets or the processes change.
    settled_until: u64,
    /// The sockets that the last search in `/proc` has passed, and that no scan has listed.
    unlisted: Vec<HeldSocket>,
}

#[derive(Debug)]
struct SocketOwnerEntry {
    holder: SocketHolder,
    /// Number of the last scan that contained this socket.
    seen: u64,
}

#[derive(Debug)]
enum SocketHolder {
    /// Owner of a connection.
    One(ProcessId),
    /// Owners of a listener, sorted.
    Many(Box<[ProcessId]>),
    /// No holder was found in `attempts` searches.
    Nobody { attempts: u32, retry_at: u64 },
}

impl SocketHolder {
    fn new(kind: OwnedSocketKind, mut processes: Vec<ProcessId>) -> Self {
        processes.sort_unstable_by_key(|process| (process.start, process.pid));
        processes.dedup(); // a process can hold a socket through several descriptors
        match (kind, processes.last()) {
            (OwnedSocketKind::Connection, Some(youngest)) => Self::One(*youngest),
            _ => {
                processes.truncate(OWNERS_KEPT);
                processes.sort_unstable();
                Self::Many(processes.into())
            }
        }
    }

    fn processes(&self) -> &[ProcessId] {
        match self {
            Self::One(process) => std::slice::from_ref(process),
            Self::Many(processes) => processes,
            Self::Nobody { .. } => &[],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OwnedSocketKind {
    Listener,
    Connection,
}

/// Where to search for the holder of a socket.
enum OwnerSearch {
    Nothing,
    Netns,
    Host,
}

impl SocketOwners {
    /// Creates an empty table for the processes under `proc_root`, usually `/proc`.
    #[must_use]
    pub fn new(proc_root: &Path) -> Self {
        Self {
            mesh_pid: None,
            proc_root: proc_root.into(),
            scan: 0,
            entries: HashMap::new(),
            walked_at: HashMap::new(),
            resume_at: None,
            was_listed: false,
            alive: HashSet::new(),
            askings: 0,
            asked_at: 0,
            met_newcomer: false,
            changed_at: None,
            settled_until: 0,
            unlisted: Vec::new(),
        }
    }

    /// Processes that hold the socket `inode`, sorted. Empty if the socket is unknown or we may not see its holders.
    ///
    /// For a listener, these are all holders, up to one more than [`OWNERS_MAX`], because a master and its workers share it. For a
    /// connection, this is only the holder that started last, because some servers fork a process for each connection. Such
    /// a server accepts the connection, forks the process, and then closes its own copy of the socket. If a program leaks
    /// descriptors into its children, the result is wrong, but such programs are rare.
    #[must_use]
    pub fn of(&self, inode: u64) -> &[ProcessId] {
        self.entries.get(&inode).map_or(&[], |entry| entry.holder.processes())
    }

    /// Updates the owners from a scan of the sockets and the list of processes. Blocks while it reads descriptors. It stops
    /// after the process in which it reaches [`FDS_MAX`] descriptors. The extra search in our own process is not counted.
    pub fn update(&mut self, scans: &[NetnsScan], namespaces: &NetnsProcesses) -> FdWalkSummary {
        self.take_processes(namespaces);
        self.update_with(scans, namespaces, || None)
    }

    /// Like [`update`](Self::update), but asks the kernel first. If a search is necessary, this function calls `holders`, at
    /// most once. `holders` returns the kernel's list of all sockets and the processes that hold them. If there is no such
    /// list (`None`), the descriptors of other processes are read instead. Call [`take_processes`](Self::take_processes)
    /// with the same `namespaces` before this function.
    pub fn update_with(
        &mut self,
        scans: &[NetnsScan],
        namespaces: &NetnsProcesses,
        holders: impl FnOnce() -> Option<Vec<(u64, ProcessId)>>,
    ) -> FdWalkSummary {
        self.scan += 1;
        self.met_newcomer = false;
        let is_asking = self.is_asking();
        let is_same =
            |scan: &NetnsScan| scan.freshness != SocketDifference::Sockets && !self.is_rewalk_due(scan, false);
        if self.scan < self.settled_until && !is_asking && scans.iter().all(is_same) {
            return FdWalkSummary::default();
        }
        self.settled_until = u64::MAX;
        let mut holders = KernelSocketHolders::NotAsked(holders);
        let alive = std::mem::take(&mut self.alive);
        let mut walk = FdWalk::new(Arc::clone(&self.proc_root), self.resume_at.take(), FDS_MAX);
        let mut lost = HashMap::new();
        if let Some(own) = scans.first().filter(|_| self.was_listed) {
            self.take_own(own, &alive);
        }
        for scan in scans {
            let mut is_due = self.is_rewalk_due(scan, is_asking);
            for (inode, kind) in held(scan) {
                match self.need(inode, &alive) {
                    OwnerSearch::Nothing => {}
                    OwnerSearch::Netns => is_due = true,
                    OwnerSearch::Host => {
                        lost.insert(inode, kind);
                    }
                }
            }
            if is_due {
                let processes = namespaces.get(&scan.netns).map_or(&[][..], Vec::as_slice);
                let wanted = held(scan).collect();
                let found = holders.find(&wanted, processes, &mut walk);
                self.take_found(found, &wanted, &alive);
                self.walked_at.insert(scan.netns, self.scan);
            }
        }
        if !lost.is_empty() {
            let everyone: Vec<_> = namespaces.values().flatten().copied().collect();
            let found = holders.find(&lost, &everyone, &mut walk);
            self.take_found(found, &lost, &alive);
        }
        self.entries.retain(|_, entry| entry.seen == self.scan);
        free_spare_room(&mut self.entries);
        self.walked_at
            .retain(|netns, _| namespaces.contains_key(netns) || scans.iter().any(|scan| scan.netns == *netns));
        self.unlisted = std::mem::take(&mut walk.others);
        self.unlisted.retain(|socket| !self.entries.contains_key(&socket.inode));
        self.resume_at = walk.stopped_at();
        self.alive = alive;
        let is_listed = matches!(holders, KernelSocketHolders::Listed(_));
        if is_asking || is_listed && !self.was_listed {
            self.asked_at = self.scan;
            self.askings = self.askings.saturating_sub(1);
        }
        self.was_listed = is_listed || (self.was_listed && matches!(holders, KernelSocketHolders::NotAsked(_)));
        FdWalkSummary { is_from_kernel: is_listed, ..walk.walked() }
    }

    /// Replaces the list of processes. Call it when the list has changed.
    pub fn take_processes(&mut self, namespaces: &NetnsProcesses) {
        let alive: HashSet<ProcessId> = namespaces.values().flatten().copied().collect();
        if !alive.is_subset(&self.alive) {
            self.askings = HOLDER_QUERIES_PER_PROCESS;
        }
        self.alive = alive;
        self.settled_until = 0;
    }

    /// Whether the last scan has listed the socket `inode`.
    pub(crate) fn is_listed(&self, inode: u64) -> bool {
        self.entries.contains_key(&inode)
    }

    /// Takes the sockets that the last search in `/proc` has passed, and that no scan has listed. Most are Unix sockets.
    pub(crate) fn take_unlisted(&mut self) -> Vec<HeldSocket> {
        std::mem::take(&mut self.unlisted)
    }

    /// Makes one of the next [`REASK_SCANS`] updates ask the kernel for all holders.
    pub(crate) fn ask_soon(&mut self) {
        self.askings = self.askings.max(1);
    }

    /// Whether the last update found, for the first time, a socket whose holder is unknown or not in the list of processes.
    /// A newer list may contain the holder.
    #[must_use]
    pub fn found_unlisted_process(&self) -> bool {
        self.met_newcomer
    }

    /// Whether the last update gave a socket other owners. Most searches only confirm the known ones.
    pub(crate) fn have_changed(&self) -> bool {
        self.changed_at == Some(self.scan)
    }

    pub(crate) fn with_mesh_process(self, mesh_pid: Option<u32>) -> Self {
        Self { mesh_pid, ..self }
    }

    /// Finds the new sockets that our own processes hold, and stores their owner. Our own requests and the
    /// page's visitors open sockets all the time. Without this function, each of these sockets would cause a search in other
    /// processes.
    fn take_own(&mut self, scan: &NetnsScan, alive: &HashSet<ProcessId>) {
        let new: HashMap<u64, OwnedSocketKind> =
            held(scan).filter(|(inode, _)| !self.entries.contains_key(inode)).collect();
        if new.is_empty() {
            return;
        }
        let pids = [crate::own_pid(&self.proc_root), self.mesh_pid];
        let ourselves = Vec::from_iter(alive.iter().copied().filter(|process| pids.contains(&Some(process.pid))));
        let seen = self.scan;
        let mut take = |inode: u64, process| {
            if let Some(kind) = new.get(&inode) {
                self.entries.insert(inode, SocketOwnerEntry { holder: SocketHolder::new(*kind, vec![process]), seen });
            }
        };
        let mut walk = FdWalk::new(Arc::clone(&self.proc_root), None, FDS_MAX);
        walk.find(&ourselves, |inode| new.contains_key(&inode), &mut take);
    }

    /// Whether to ask the kernel for the holders of all sockets. One response covers all namespaces.
    fn is_asking(&self) -> bool {
        let age = self.scan - self.asked_at;
        self.was_listed && (age >= REWALK_SCANS || age >= REASK_SCANS && self.askings > 0)
    }

    fn is_rewalk_due(&self, scan: &NetnsScan, is_asking: bool) -> bool {
        let walked_at = self.walked_at.get(&scan.netns);
        let is_time = |at: u64| if self.was_listed { is_asking } else { self.scan - at >= REWALK_SCANS };
        !scan.listeners.is_empty() && walked_at.is_none_or(|at| is_time(*at))
    }

    /// Marks the socket as present and returns where to search for its holder.
    fn need(&mut self, inode: u64, alive: &HashSet<ProcessId>) -> OwnerSearch {
        let Some(entry) = self.entries.get_mut(&inode) else { return OwnerSearch::Netns };
        entry.seen = self.scan;
        match &entry.holder {
            SocketHolder::Nobody { retry_at, .. } if *retry_at > self.scan => {
                self.settled_until = self.settled_until.min(*retry_at);
                OwnerSearch::Nothing
            }
            // The second search is in the socket's own namespace again, because during the first search the holder may have
            // been too new for the process list.
            SocketHolder::Nobody { attempts: 1, .. } => OwnerSearch::Netns,
            SocketHolder::Nobody { .. } => OwnerSearch::Host,
            holder if holder.processes().iter().all(|process| alive.contains(process)) => OwnerSearch::Nothing,
            _ => OwnerSearch::Netns,
        }
    }

    /// Stores the holders that were found for the `wanted` sockets.
    fn take_found(
        &mut self,
        mut found: HoldersByInode,
        wanted: &HashMap<u64, OwnedSocketKind>,
        alive: &HashSet<ProcessId>,
    ) {
        self.settled_until = 0;
        for (inode, kind) in wanted {
            let had_owners = !self.of(*inode).is_empty();
            let holder = match found.remove(inode) {
                Some(processes) => SocketHolder::new(*kind, processes),
                None => self.without_new_owner(*inode, *kind, alive),
            };
            let is_known = self.entries.get(inode).is_some_and(|known| known.holder.processes() == holder.processes());
            if !is_known && (had_owners || !holder.processes().is_empty()) {
                self.changed_at = Some(self.scan);
            }
            self.met_newcomer |= match &holder {
                SocketHolder::Nobody { attempts, .. } => *attempts == 1,
                holder => !is_known && !holder.processes().iter().all(|process| alive.contains(process)),
            };
            self.entries.insert(*inode, SocketOwnerEntry { holder, seen: self.scan });
        }
    }

    /// Returns what to store for a socket if a search found no holder. Known owners are kept as long as they run, because
    /// they may be in another namespace, which was not searched.
    fn without_new_owner(&mut self, inode: u64, kind: OwnedSocketKind, alive: &HashSet<ProcessId>) -> SocketHolder {
        let attempts = match self.entries.remove(&inode).map(|entry| entry.holder) {
            Some(SocketHolder::Nobody { attempts, retry_at }) if retry_at > self.scan => {
                return SocketHolder::Nobody { attempts, retry_at };
            }
            Some(SocketHolder::Nobody { attempts, .. }) => attempts + 1,
            Some(holder) => {
                let still: Vec<_> =
                    holder.processes().iter().filter(|process| alive.contains(process)).copied().collect();
                if !still.is_empty() {
                    return SocketHolder::new(kind, still);
                }
                1
            }
            None => 1,
        };
        // The pause is one scan after the first attempt, then two, four, …
        let pause = RETRY_SCANS_MAX.min(1 << (attempts - 1).min(RETRY_SCANS_MAX.ilog2()));
        SocketHolder::Nobody { attempts, retry_at: self.scan + pause }
    }
}

/// Processes by the inode of the socket they hold.
type HoldersByInode = HashMap<u64, Vec<ProcessId>>;

/// The kernel's list of all sockets and their holders.
enum KernelSocketHolders<F> {
    NotAsked(F),
    /// Pairs of an inode and a process, sorted.
    Listed(Vec<(u64, ProcessId)>),
    Unknown,
}

impl<F: FnOnce() -> Option<Vec<(u64, ProcessId)>>> KernelSocketHolders<F> {
    /// Returns the holders of the `wanted` sockets: from the kernel's list, or else from the descriptors of `processes`.
    fn find(
        &mut self,
        wanted: &HashMap<u64, OwnedSocketKind>,
        processes: &[ProcessId],
        walk: &mut FdWalk,
    ) -> HoldersByInode {
        *self = match std::mem::replace(self, Self::Unknown) {
            Self::NotAsked(ask) => ask().map_or(Self::Unknown, |mut holders| {
                holders.sort_unstable();
                Self::Listed(holders)
            }),
            asked => asked,
        };
        let mut found = HoldersByInode::new();
        match self {
            Self::Listed(all) => {
                for inode in wanted.keys() {
                    let rest = &all[all.partition_point(|(of, _)| of < inode)..];
                    let holders = rest.iter().take_while(|(of, _)| of == inode);
                    let holders: Vec<_> = holders.map(|(_, process)| *process).collect();
                    if !holders.is_empty() {
                        found.insert(*inode, holders);
                    }
                }
            }
            _ => walk.find(
                processes,
                |inode| wanted.contains_key(&inode),
                |inode, process| found.entry(inode).or_default().push(process),
            ),
        }
        found
    }
}

/// Inodes of the sockets in a scan, without the sockets that no process holds.
fn held(scan: &NetnsScan) -> impl Iterator<Item = (u64, OwnedSocketKind)> {
    let of = |kind| move |socket: &InetSocket| (socket.inode != 0).then_some((socket.inode, kind));
    let connections = scan.connections.iter().chain(scan.connecting.iter()).filter_map(of(OwnedSocketKind::Connection));
    let listeners = scan.listeners.iter().filter_map(of(OwnedSocketKind::Listener));
    // An unconnected UDP socket may belong to a server whose master and workers all hold it.
    let datagrams = scan.datagrams.iter().filter_map(move |socket| match socket.state {
        SocketState::Bound { .. } => of(OwnedSocketKind::Listener)(socket),
        _ => of(OwnedSocketKind::Connection)(socket),
    });
    let unix = scan.unix.iter().map(|socket| match socket.role {
        UnixRole::Server(_) => (socket.inode, OwnedSocketKind::Listener),
        UnixRole::Client(_) | UnixRole::Sender(_) => (socket.inode, OwnedSocketKind::Connection),
    });
    listeners.chain(connections).chain(datagrams).chain(unix)
}

#[cfg(test)]
mod tests;
