//! Finds the network namespaces that have no process. A mount in `/run/netns` keeps such a namespace alive, or a socket that a
//! process in another namespace holds. Load balancers and network plugins open their sockets in this way.
//!
//! This module does not search for sockets. The search for the owners of sockets reads all descriptors anyway, and reports the
//! sockets that may be in an unknown namespace. These sockets are the *candidates*.
//!
//! Only a copy of a socket shows its namespace. A copy is the last resort: mounts and threads are tried first.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use flows::{ProcessTable, free_spare_room};
use topology::{Netns, ProcessId};

use super::handle::{HeldSocket, NetnsHandle};
use super::mounted::MountedNamespaces;
use super::{NAMESPACES_MAX, NetnsProcesses};

/// Time until a candidate is checked. Most candidates are only new: the next scans list their socket or their process.
const CANDIDATE_WAIT: Duration = Duration::from_millis(2500);

/// Maximum number of waiting candidates. A later search reports further ones again.
const CANDIDATES_MAX: usize = 4096;

/// Maximum number of remembered sockets that led to no new namespace. Above this number, all of them are forgotten.
const CHECKED_MAX: usize = 65_536;

/// Maximum number of useless copies for each process and [`COPY_PERIOD`]. A copy is useless if it finds no new namespace.
/// Ordinary programs cause such copies, because no scan lists a socket that is unbound or was reset.
const USELESS_COPIES_MAX: u8 = 4;

/// The period of [`USELESS_COPIES_MAX`].
const COPY_PERIOD: Duration = Duration::from_secs(30);

/// The namespaces without a process, and the search for them.
#[derive(Debug)]
pub(crate) struct NetnsWithoutProcess {
    proc_root: PathBuf,
    mounted: MountedNamespaces,
    /// The namespaces that were found through sockets.
    held: BTreeMap<Netns, NetnsHandle>,
    /// Candidates by inode, with the time of their first report.
    candidates: HashMap<u64, (HeldSocket, Instant)>,
    /// Inodes of the sockets that led to no new namespace.
    checked: HashSet<u64>,
    /// For each process, the start of its [`COPY_PERIOD`] and the number of copies that found no new namespace.
    useless_copies: HashMap<ProcessId, (Instant, u8)>,
    /// Whether the last result of [`Self::update`] may be wrong now.
    is_outdated: bool,
}

impl NetnsWithoutProcess {
    /// `mounts` is the directory of the mounts, usually `/run/netns`.
    pub(crate) fn new(proc_root: &Path, mounts: PathBuf) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            mounted: MountedNamespaces::new(mounts),
            held: BTreeMap::new(),
            candidates: HashMap::new(),
            checked: HashSet::new(),
            useless_copies: HashMap::new(),
            is_outdated: false,
        }
    }

    /// Call this when the processes have changed.
    pub(crate) fn take_processes(&mut self, table: &ProcessTable) {
        self.mounted.take_processes(table);
        self.is_outdated = true;
    }

    /// Adds sockets that no scan has listed.
    pub(crate) fn add_candidates(&mut self, sockets: impl Iterator<Item = HeldSocket>, now: Instant) {
        for socket in sockets.filter(|socket| !self.checked.contains(&socket.inode)) {
            if self.candidates.len() < CANDIDATES_MAX {
                self.candidates.entry(socket.inode).or_insert((socket, now));
            }
        }
    }

    /// Returns all namespaces without a process, if they may have changed. `has_unknown` says that another source has just
    /// reported an unknown namespace. `is_listed` says whether the last scan has listed the socket with an inode.
    pub(crate) fn update(
        &mut self,
        table: &ProcessTable,
        with_process: &NetnsProcesses,
        has_unknown: bool,
        is_listed: impl Fn(u64) -> bool,
        now: Instant,
    ) -> Option<BTreeMap<Netns, NetnsHandle>> {
        // A new mount may explain the candidates before their sockets are copied.
        if self.mounted.update(has_unknown || !self.candidates.is_empty(), now) {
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
        self.useless_copies.retain(|_, (since, _)| now.saturating_duration_since(*since) < COPY_PERIOD);
        let mut served = HashSet::new();
        for socket in due {
            if served.contains(&socket.process) {
                continue;
            }
            self.candidates.remove(&socket.inode);
            if !socket.is_tcp_or_udp(&self.proc_root) {
                self.checked.insert(socket.inode);
            } else if let Some((netns, handle)) = self.find_new_netns(socket, with_process, now) {
                self.held.insert(netns, handle);
                self.is_outdated = true;
                served.insert(socket.process);
            }
        }
        if self.checked.len() > CHECKED_MAX {
            self.checked = HashSet::new();
        }
        free_spare_room(&mut self.candidates);
        free_spare_room(&mut self.useless_copies);
    }

    /// Finds an unknown namespace through a candidate. If the candidate must wait, a later search reports it again.
    fn find_new_netns(
        &mut self,
        socket: HeldSocket,
        with_process: &NetnsProcesses,
        now: Instant,
    ) -> Option<(Netns, NetnsHandle)> {
        let copies = self.useless_copies.get(&socket.process).map_or(0, |(_, copies)| *copies);
        if copies >= USELESS_COPIES_MAX || self.held.len() >= NAMESPACES_MAX {
            return None;
        }
        let is_new = |netns: &Netns| {
            !with_process.contains_key(netns)
                && !self.held.contains_key(netns)
                && self.mounted.iter().all(|(mounted, _)| mounted != *netns)
        };
        if let Some(of_thread) = socket.namespaces_of_threads(&self.proc_root).find(|(netns, _)| is_new(netns)) {
            return Some(of_thread);
        }
        let netns = socket.netns(&self.proc_root);
        if let Some(netns) = netns.filter(is_new) {
            return Some((netns, NetnsHandle::Socket(socket)));
        }
        self.useless_copies.entry(socket.process).or_insert((now, 0)).1 += 1;
        // The mount or the other socket of a namespace can disappear. Then this socket is needed again.
        if netns.is_none_or(|netns| with_process.contains_key(&netns)) {
            self.checked.insert(socket.inode);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    mod needs_root {
        use std::fs;
        use std::net::UdpSocket;
        use std::os::fd::AsRawFd as _;

        use super::super::*;
        use crate::netns::NetnsScanner;
        use crate::netns::tests::{ourselves, process};
        use testnetns::{enter_new_netns, with_new_netns};

        fn bind() -> UdpSocket {
            UdpSocket::bind("127.0.0.1:0").unwrap()
        }

        /// A socket that alone keeps its namespace alive.
        fn lone_socket() -> UdpSocket {
            let open = || {
                enter_new_netns();
                bind()
            };
            std::thread::spawn(open).join().unwrap()
        }

        fn held(socket: &UdpSocket) -> HeldSocket {
            let inode = rustix::fs::fstat(socket).unwrap().st_ino;
            HeldSocket { inode, process: process(std::process::id()), fd: socket.as_raw_fd() }
        }

        /// A `/proc` with our descriptors, these cgroup files, and at most one thread.
        fn proc_with(hierarchies: &str, controllers: &str, thread: Option<u32>) -> tempfile::TempDir {
            let root = tempfile::tempdir().unwrap();
            let own = root.path().join(std::process::id().to_string());
            fs::create_dir_all(own.join("task")).unwrap();
            std::os::unix::fs::symlink("/proc/self/fd", own.join("fd")).unwrap();
            if let Some(thread) = thread {
                std::os::unix::fs::symlink(format!("/proc/{thread}"), own.join(format!("task/{thread}"))).unwrap();
            }
            fs::write(own.join("cgroup"), hierarchies).unwrap();
            fs::write(root.path().join("cgroups"), controllers).unwrap();
            root
        }

        fn finder(proc_root: &Path) -> NetnsWithoutProcess {
            NetnsWithoutProcess::new(proc_root, proc_root.join("no-mounts"))
        }

        fn search(
            finder: &mut NetnsWithoutProcess,
            sockets: &[UdpSocket],
            now: Instant,
        ) -> BTreeMap<Netns, NetnsHandle> {
            finder.add_candidates(sockets.iter().map(held), now);
            let found = finder.update(&ProcessTable::default(), &ourselves(), false, |_| false, now + CANDIDATE_WAIT);
            found.unwrap_or_default()
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn a_socket_is_not_copied_if_its_class_could_change() {
            let sockets = [lone_socket()];
            let cases = [
                // columns: /proc/PID/cgroup, /proc/cgroups, whether the socket is copied
                ("0::/net_cls\n", "net_cls\t0\t80\t1\n", true),
                ("3:net_cls,net_prio:/\n", "net_cls\t3\t1\t1\nnet_prio\t3\t1\t1\n", true),
                ("3:net_cls,net_prio:/\n", "net_cls\t3\t12\t1\nnet_prio\t3\t12\t1\n", false),
                ("3:net_cls:/\n1:net_prio:/\n", "net_cls\t3\t1\t1\nnet_prio\t1\t2\t1\n", false),
                ("3:net_cls:/\n", "", false),
            ];
            for (hierarchies, controllers, want) in cases {
                let root = proc_with(hierarchies, controllers, None);
                let found = search(&mut finder(root.path()), &sockets, Instant::now());
                assert_eq!(!found.is_empty(), want, "{hierarchies}{controllers}");
            }
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn the_namespace_of_a_thread_is_found_without_a_copy() {
            with_new_netns(bind, |thread, socket| {
                let root = proc_with("3:net_cls:/vpn\n", "net_cls\t3\t2\t1\n", Some(thread));
                let found = search(&mut finder(root.path()), &[socket], Instant::now());
                assert!(matches!(found.values().next(), Some(NetnsHandle::File(_))), "{found:?}");
            });
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn only_a_few_sockets_of_a_process_are_copied_in_each_period() {
            let root = proc_with("0::/\n", "", None);
            let now = Instant::now();
            let mut finder = finder(root.path());
            let sockets: Vec<_> = (0..20).map(|_| bind()).collect();
            let copies = [now, now + COPY_PERIOD / 2, now + COPY_PERIOD].map(|at| {
                search(&mut finder, &sockets, at);
                finder.checked.len()
            });
            assert_eq!(copies, [4, 4, 8]);
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn a_namespace_that_needs_a_copy_is_read_once_per_interval() {
            let root = proc_with("0::/\n", "", None);
            let now = Instant::now();
            let sockets = [lone_socket()];
            let mut scanner = NetnsScanner::new(root.path());
            scanner.set_without_process(search(&mut finder(root.path()), &sockets, now));
            // Each scan also visits our own namespace.
            let mut copies = |second| scanner.scan(&ourselves(), now + Duration::from_secs(second)).visited - 1;
            assert_eq!(copies(0), 1);
            assert_eq!((1..=10).map(copies).sum::<usize>(), 2);
        }
    }
}
