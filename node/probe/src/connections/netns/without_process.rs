//! Finds the network namespaces that have no process. A mount in `/run/netns` keeps such a namespace alive, or a socket that a
//! process in another namespace holds. Load balancers and network plugins open their sockets in this way.
//!
//! This module does not search for sockets. The searches for the owners of sockets pass all sockets of the processes anyway, and
//! report those that may be in an unknown namespace. Such a socket is a *candidate*.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flows::{ProcessTable, free_spare_room};
use topology::Netns;

use super::handle::{HeldSocket, NetnsHandle};
use super::mounted::MountedNamespaces;
use super::{NAMESPACES_MAX, NetnsProcesses};

/// Time until a candidate is checked. Most candidates are only new: the next scans list their socket or their process.
const CANDIDATE_WAIT: Duration = Duration::from_millis(2500);

/// Maximum number of waiting candidates. A later search reports further ones again.
const CANDIDATES_MAX: usize = 4096;

/// Maximum number of remembered sockets that led to no new namespace. Above this number, all of them are forgotten.
const CHECKED_MAX: usize = 65_536;

/// The namespaces without a process, and the search for them.
#[derive(Debug)]
pub(in crate::connections) struct NetnsWithoutProcess {
    proc_root: PathBuf,
    mounted: MountedNamespaces,
    /// The namespaces that were found through sockets.
    held: BTreeMap<Netns, NetnsHandle>,
    /// Candidates by inode, with the time of their first report.
    candidates: HashMap<u64, (HeldSocket, Instant)>,
    /// Inodes of the sockets that led to no new namespace.
    checked: HashSet<u64>,
    /// Whether the last result of [`Self::update`] may be wrong now.
    is_outdated: bool,
}

impl NetnsWithoutProcess {
    /// `mounts` is the directory of the mounts, usually `/run/netns`.
    pub(in crate::connections) fn new(proc_root: &Path, mounts: PathBuf) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            mounted: MountedNamespaces::new(mounts),
            held: BTreeMap::new(),
            candidates: HashMap::new(),
            checked: HashSet::new(),
            is_outdated: false,
        }
    }

    /// Call this when the processes have changed.
    pub(in crate::connections) fn take_processes(&mut self, table: &ProcessTable) {
        self.mounted.take_processes(table);
        self.is_outdated = true;
    }

    /// Adds sockets that no scan has listed.
    pub(in crate::connections) fn add_candidates(&mut self, sockets: impl Iterator<Item = HeldSocket>, now: Instant) {
        for socket in sockets.filter(|socket| !self.checked.contains(&socket.inode)) {
            if self.candidates.len() < CANDIDATES_MAX {
                self.candidates.entry(socket.inode).or_insert((socket, now));
            }
        }
    }

    /// Returns all namespaces without a process, if they may have changed. `has_unknown` says that another source has just
    /// reported an unknown namespace. `is_listed` says whether the last scan has listed the socket with an inode.
    pub(in crate::connections) fn update(
        &mut self,
        table: &ProcessTable,
        with_process: &NetnsProcesses,
        has_unknown: bool,
        is_listed: impl Fn(u64) -> bool,
        now: Instant,
    ) -> Option<BTreeMap<Netns, NetnsHandle>> {
        if self.mounted.update(has_unknown, now) {
            self.take_processes(table);
        }
        let before = self.held.len();
        self.held.retain(|netns, handle| !with_process.contains_key(netns) && handle.is_valid(&self.proc_root, *netns));
        self.is_outdated |= self.held.len() != before;
        self.check_candidates(with_process, is_listed, now);
        std::mem::take(&mut self.is_outdated).then(|| {
            let mounted = self.mounted.iter().map(|(netns, path)| (netns, NetnsHandle::File(path.clone())));
            self.held
                .clone()
                .into_iter()
                .chain(mounted)
                .filter(|(netns, _)| !with_process.contains_key(netns))
                .collect()
        })
    }

    /// Checks the candidates that have waited long enough. Takes one namespace from each process, because the next scan of that
    /// namespace probably lists the other candidates of the process.
    fn check_candidates(&mut self, with_process: &NetnsProcesses, is_listed: impl Fn(u64) -> bool, now: Instant) {
        self.candidates.retain(|inode, _| !is_listed(*inode));
        let due = self.candidates.values().filter(|(_, at)| now.saturating_duration_since(*at) >= CANDIDATE_WAIT);
        let mut due: Vec<HeldSocket> = due.map(|(socket, _)| *socket).collect();
        // The oldest socket is usually a listener, which stays open longest.
        due.sort_unstable_by_key(|socket| socket.inode);
        let mut served = HashSet::new();
        for socket in due {
            if served.contains(&socket.process) {
                continue;
            }
            self.candidates.remove(&socket.inode);
            let found = socket.is_tcp_or_udp(&self.proc_root).then(|| socket.find_netns(&self.proc_root)).flatten();
            match found.filter(|(netns, _)| !with_process.contains_key(netns) && self.held.len() < NAMESPACES_MAX) {
                Some((netns, handle)) => {
                    self.held.entry(netns).or_insert(handle);
                    self.is_outdated = true;
                    served.insert(socket.process);
                }
                None => {
                    self.checked.insert(socket.inode);
                }
            }
        }
        if self.checked.len() > CHECKED_MAX {
            self.checked = HashSet::new();
        }
        free_spare_room(&mut self.candidates);
    }
}
