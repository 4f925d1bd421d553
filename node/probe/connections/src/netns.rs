//! Reads the sockets and addresses of each network namespace in use.
//!
//! A scan enters other namespaces on its own thread, which ends with the scan. `setns` moves only the calling thread. So all
//! other threads stay in their namespace, and the scanning thread does not have to return to its first namespace. No socket or
//! file of a namespace stays open after a scan, because it would keep the namespace and its interfaces alive.
//!
//! The dump of connections is the expensive part of a scan (see [`sock_diag`]), and most namespaces are
//! quiet most of the time. So the kernel's `counters` are read first, and connections are dumped only if the counters have
//! changed. Traffic changes no counter. Counters such as byte counts are therefore read at an interval,
//! [`TCP_INFO_INTERVAL`]. If another source reports the namespaces with new connections ([`NetnsScanFocus`]), all other
//! namespaces are read only once per interval, and idle ones twice a minute. An idle namespace whose processes do not run is
//! read every two minutes, and as soon as a process runs again.

mod addresses;
mod cache;
mod counters;
mod enter;
mod handle;
mod mounted;
mod proc_net;
mod sleep;
mod tcp_info_schedule;
mod traffic_classes;
mod without_process;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};

use probe_base::kernel_file;
use probe_base::process::{cpu_clock, living_thread};
use rustix::io::Errno;
use topology::model::fact::{InterfaceAddress, Protocol};
use topology::{Netns, ProcessId};

use super::netlink::{DumpExtent, NetlinkError};
use super::sock_diag::unix::UnixSocket;
use super::sock_diag::{self, InetSocket, NETNS_SOCKETS_MAX, SocketQuery, SocketState};
use crate::networks::NETWORKS_MAX;
use cache::{NetnsCache, NetnsReadContext};
use enter::{enter, enter_file, on_a_thread};
use handle::NetnsHandle;
use tcp_info_schedule::{ReadingPace, TcpInfoSchedule};

pub use cache::LOOK_UPS_MAX;
pub(super) use enter::{open_netns_of, run_in_netns_file};
pub use enter::{run_in_each_netns, run_in_netns};
pub(super) use handle::HeldSocket;
pub use tcp_info_schedule::TCP_INFO_INTERVAL;
pub(super) use without_process::NetnsWithoutProcess;

/// Processes by network namespace: the namespaces to scan, and the processes through which a scan can enter them.
pub type NetnsProcesses = BTreeMap<Netns, Vec<ProcessId>>;

/// Maximum number of sockets read in all namespaces together, 120 bytes each. The limit is checked before each namespace, so
/// the sockets of the last namespace can exceed the limit.
pub const SOCKETS_MAX: usize = 250_000;
/// Maximum number of namespaces scanned. Kubernetes allows about a tenth of this number of pods on a host.
pub const NAMESPACES_MAX: usize = 1024;
/// Maximum number of processes through which a scan tries to enter a namespace. Several are tried because a process can end
/// during the scan. If all of them end, the next scan tries again.
const ENTRY_PROCESSES_MAX: usize = 4;
/// Linux's default for `ip_local_port_range` (ip(7)), used if the setting cannot be read.
pub const EPHEMERAL_DEFAULT: RangeInclusive<u16> = 32768..=60999;

/// Returns the network namespace of process `pid`.
///
/// # Errors
/// If the process ended, or if we may not inspect it: other users' processes need `CAP_SYS_PTRACE`.
pub fn of(proc_root: &Path, pid: u32) -> io::Result<Netns> {
    std::fs::metadata(proc_root.join(format!("{pid}/ns/net"))).map(|link| Netns(link.ino()))
}

/// Where sockets were read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SocketSource {
    /// `/proc/PID/net/tcp{,6}`. It does not show which IPv6 listeners refuse IPv4.
    ProcNet,
    /// The kernel's socket tables, through sock_diag(7).
    SockDiag,
}

impl SocketSource {
    /// The name that the page shows.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ProcNet => "/proc/net",
            Self::SockDiag => "sock_diag",
        }
    }
}

/// Why a scan is incomplete, or had to read `/proc` instead of the kernel's socket tables.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NetnsProblem {
    /// `setns` was refused.
    #[error("may not enter network namespaces: run as root, or with CAP_SYS_ADMIN and CAP_SYS_PTRACE")]
    EnterDenied,
    /// `setns` failed for another reason.
    #[error("cannot enter a network namespace: {0}")]
    Enter(Errno),
    /// The kernel's socket tables could not be read.
    #[error("cannot list sockets: {0}")]
    SockDiag(NetlinkError),
    /// The text files in `/proc/PID/net` could not be read.
    #[error("cannot read /proc/PID/net/tcp: {0}")]
    ProcNet(Errno),
    /// The Unix sockets could not be listed.
    #[error("cannot list Unix sockets, which needs the kernel module unix_diag: {0}")]
    Unix(NetlinkError),
    /// There are more sockets than the limits allow.
    #[error("too many sockets: only {NETNS_SOCKETS_MAX} per network namespace and {SOCKETS_MAX} in total are read")]
    Truncated,
    /// There are more namespaces than [`NAMESPACES_MAX`].
    #[error("too many network namespaces: only {NAMESPACES_MAX} are read")]
    TooManyNamespaces,
    /// A namespace has more addresses than are listed.
    #[error(
        "too many addresses in a network namespace: {NETWORKS_MAX} are listed, and up to {NETWORKS_MAX} more while they are in use"
    )]
    TooManyAddresses,
    /// The scanning thread could not be started, or failed.
    #[error("cannot run a thread to scan network namespaces: {0}")]
    Thread(String),
}

/// How a scan differs from the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SocketDifference {
    /// No difference.
    Unchanged,
    /// Only counters of connections, such as byte counts.
    Counters,
    /// Sockets came, went or changed.
    Sockets,
}

/// The sockets of one network namespace.
#[derive(Clone, Debug)]
pub struct NetnsScan {
    /// The namespace.
    pub netns: Netns,
    /// Listening TCP sockets.
    pub listeners: Arc<[InetSocket]>,
    /// Ends of TCP connections, in no particular order.
    pub connections: Arc<[InetSocket]>,
    /// Clients in the state `SYN_SENT`. If there are many, some are left out.
    pub connecting: Arc<[InetSocket]>,
    /// UDP sockets, connected or not.
    pub datagrams: Arc<[InetSocket]>,
    /// Unix sockets, if the scans [include](NetnsScanner::include_unix) them.
    pub unix: Arc<[UnixSocket]>,
    /// How the sockets differ from the last scan of this namespace. A list without a difference is the same `Arc` as in the
    /// last scan.
    pub freshness: SocketDifference,
    /// Addresses of the namespace, without 127.0.0.0/8 and ::1. The same `Arc` as long as they do not change.
    pub networks: Arc<[InterfaceAddress]>,
    /// Range from which the kernel chooses the ports of clients.
    pub ephemeral: RangeInclusive<u16>,
    /// Whether sockets were left out because of a limit.
    pub is_truncated: bool,
    /// Where the sockets were read from.
    pub source: SocketSource,
    /// When the list of TCP connections was last known to be current. `None` stands for the time of this scan.
    pub looked_at: Option<Instant>,
    /// When the counters of the connections were read. `None` if there are no counters.
    pub read_at: Option<Instant>,
}

impl NetnsScan {
    fn len(&self) -> usize {
        self.listeners.len() + self.connections.len() + self.datagrams.len() + self.unix.len()
    }
}

/// The namespaces that every scan reads. All other namespaces are usually read once per [`TCP_INFO_INTERVAL`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NetnsScanFocus {
    /// All namespaces.
    #[default]
    Everywhere,
    /// Only these namespaces. Another source reports each namespace that may have a new connection.
    Only(HashSet<Netns>),
}

impl NetnsScanFocus {
    fn is_calm(&self, netns: Netns) -> bool {
        matches!(self, Self::Only(changed) if !changed.contains(&netns))
    }
}

/// Result of a scan of all namespaces.
#[derive(Debug, Default)]
pub struct NetnsScans {
    /// One scan per namespace that could be read. Our own namespace is the first.
    pub namespaces: Vec<NetnsScan>,
    /// Our own namespace, even if its sockets could not be read.
    pub own: Option<Netns>,
    /// Why the result is incomplete, and how often each problem occurred.
    pub problems: Vec<(NetnsProblem, usize)>,
    /// Number of namespaces that the scan read, including our own. A scan does not read quiet namespaces.
    pub visited: usize,
    /// Number of namespaces whose connections were dumped. All other namespaces have no connections, or their connections
    /// did not change.
    pub dumped: usize,
    /// CPU time of the thread that entered other namespaces.
    pub cpu_time: Duration,
    /// Maximum time between two readings of the counters of a connection.
    pub reading_interval: Duration,
}

impl NetnsScans {
    fn add_problem(&mut self, problem: NetnsProblem) {
        match self.problems.iter_mut().find(|(known, _)| *known == problem) {
            Some((_, count)) => *count += 1,
            None => self.problems.push((problem, 1)),
        }
    }

    /// Adds the sockets of a namespace from the scanner's cache.
    fn take(&mut self, known: &NetnsCache, netns: Netns, freshness: SocketDifference) {
        if known.is_truncated() {
            self.add_problem(NetnsProblem::Truncated);
        }
        if let Some(error) = known.unix.error {
            self.add_problem(NetnsProblem::Unix(error));
        }
        if known.addresses.is_cut() {
            self.add_problem(NetnsProblem::TooManyAddresses);
        }
        self.namespaces.push(known.scan(netns, freshness));
    }

    /// Maximum number of sockets of each kind to read in the next namespace.
    fn room(&self) -> usize {
        let taken = self.namespaces.iter().map(NetnsScan::len).sum();
        NETNS_SOCKETS_MAX.min(SOCKETS_MAX.saturating_sub(taken))
    }
}

/// Scans network namespaces. Remembers their sockets and counters, so that it can skip quiet namespaces.
pub struct NetnsScanner {
    proc_root: PathBuf,
    /// Whether the CPU clocks of the processes can be read.
    has_cpu_clocks: bool,
    tcp_info_schedule: TcpInfoSchedule,
    pace: ReadingPace,
    is_watched: bool,
    focus: NetnsScanFocus,
    includes_closed: bool,
    includes_unix: bool,
    without_process: BTreeMap<Netns, NetnsHandle>,
    known: HashMap<Netns, NetnsCache>,
}

impl fmt::Debug for NetnsScanner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NetnsScanner").field("proc_root", &self.proc_root).field("known", &self.known.len()).finish()
    }
}

impl NetnsScanner {
    /// Creates a scanner that finds processes under `proc_root`, usually `/proc`.
    #[must_use]
    pub fn new(proc_root: &Path) -> Self {
        Self {
            proc_root: proc_root.to_owned(),
            has_cpu_clocks: cpu_clock::knows_pids_of(proc_root),
            tcp_info_schedule: TcpInfoSchedule::default(),
            pace: ReadingPace::default(),
            is_watched: true,
            focus: NetnsScanFocus::default(),
            includes_closed: true,
            includes_unix: false,
            without_process: BTreeMap::new(),
            known: HashMap::new(),
        }
    }

    /// Sets the namespaces that every scan reads from now on.
    pub fn set_focus(&mut self, focus: NetnsScanFocus) {
        self.focus = focus;
    }

    /// Sets the namespaces that are scanned although they have no process. Returns whether an earlier one is missing now.
    pub(super) fn set_without_process(&mut self, namespaces: BTreeMap<Netns, NetnsHandle>) -> bool {
        let before = std::mem::replace(&mut self.without_process, namespaces);
        before.keys().any(|netns| !self.has_without_process(*netns))
    }

    /// Whether the scans include this namespace without a process.
    pub(super) fn has_without_process(&self, netns: Netns) -> bool {
        self.without_process.contains_key(&netns)
    }

    /// Sets whether somebody looks at the counters of connections, which is the default.
    pub fn set_watched(&mut self, is_watched: bool) {
        self.is_watched = is_watched;
    }

    /// Sets whether the next scans include closed connections, mainly those in `TIME_WAIT`. They are not needed if another
    /// source reports ended connections. A host with thousands of short connections per second has hundreds of thousands of
    /// closed connections.
    pub fn include_closed(&mut self, includes_closed: bool) {
        self.includes_closed = includes_closed;
    }

    /// Sets whether the next scans include Unix sockets. They are read at most once per [`TCP_INFO_INTERVAL`].
    pub fn include_unix(&mut self, includes_unix: bool) {
        self.includes_unix = includes_unix;
    }

    /// Makes the next scan read the UDP sockets of the namespaces that have one of these addresses. A loopback address stands for
    /// our own namespace.
    pub fn expect_udp_sockets(&mut self, addresses: &HashSet<IpAddr>) {
        if addresses.is_empty() {
            return;
        }
        let own = addresses.iter().any(IpAddr::is_loopback).then(own_netns).flatten();
        for (netns, known) in &mut self.known {
            let has_address = known.addresses.networks().iter().any(|network| addresses.contains(&network.address));
            known.datagrams.are_outdated |= has_address || Some(*netns) == own;
        }
    }

    /// Notes the local address of a connection that no scan may have listed.
    pub fn note_use(&mut self, netns: Netns, address: IpAddr, now: Instant) {
        if let Some(known) = self.known.get_mut(&netns) {
            known.addresses.note_use(now, [address]);
        }
    }

    /// The addresses of a namespace that its scans contain only because they are in use.
    #[must_use]
    pub fn further_addresses(&self, netns: Netns) -> Vec<InterfaceAddress> {
        self.known.get(&netns).into_iter().flat_map(|known| known.addresses.used()).cloned().collect()
    }

    /// Forgets a namespace. Call this when a new namespace has the same number.
    pub fn forget(&mut self, netns: Netns) {
        self.known.remove(&netns);
    }

    /// Reads the sockets of our own network namespace and of `namespaces`. `now` decides which counters and addresses must be
    /// read again.
    ///
    /// Blocks for about a millisecond, plus a millisecond for each namespace whose connections changed. Do not call this
    /// function on the thread of an async task.
    pub fn scan(&mut self, namespaces: &NetnsProcesses, now: Instant) -> NetnsScans {
        let own = own_netns();
        let sockets = self.known.values().map(|known| known.connections.sockets.len()).sum();
        self.pace = self.tcp_info_schedule.pace(sockets, self.is_watched, now);
        let mut scans = NetnsScans { own, reading_interval: self.pace.counters_interval, ..NetnsScans::default() };
        if let Some(netns) = own {
            let processes = namespaces.get(&netns).map_or(&[][..], Vec::as_slice);
            if !self.take_unchanged(netns, processes, now, &mut scans) {
                self.scan_here(netns, None, now, &mut scans);
            }
        }
        let without_process: Vec<(Netns, &[ProcessId])> =
            self.without_process.keys().map(|netns| (*netns, &[][..])).collect();
        let all = namespaces.iter().map(|(netns, processes)| (*netns, processes.as_slice())).chain(without_process);
        let mut others = all.filter(|(netns, _)| Some(*netns) != own);
        let mut due: Vec<_> = others.by_ref().take(NAMESPACES_MAX).collect();
        due.retain(|(netns, processes)| !self.take_unchanged(*netns, processes, now, &mut scans));
        if !due.is_empty() {
            let scan_due = || {
                for (netns, processes) in due {
                    self.scan_there(netns, processes, now, &mut scans);
                }
            };
            match on_a_thread(scan_due) {
                Ok(((), cpu_time)) => scans.cpu_time = cpu_time,
                Err(problem) => scans.add_problem(problem),
            }
        }
        if others.next().is_some() {
            scans.add_problem(NetnsProblem::TooManyNamespaces);
        }
        // A fixed order decides which listeners are left out if there are too many.
        scans.namespaces.sort_by_key(|scan| (Some(scan.netns) != own, scan.netns));
        self.known.retain(|netns, _| {
            Some(*netns) == own || namespaces.contains_key(netns) || self.without_process.contains_key(netns)
        });
        scans
    }

    /// Adds the remembered sockets of `netns` to `scans`, if this scan need not read the namespace. Returns whether it did.
    fn take_unchanged(&mut self, netns: Netns, processes: &[ProcessId], now: Instant, scans: &mut NetnsScans) -> bool {
        let interval = self.tcp_info_schedule.count(netns, now);
        let Some(known) = self.known.get_mut(&netns) else { return false };
        known.take_processes(processes, interval);
        let may_sleep = self.has_cpu_clocks && known.connections.sockets.is_empty();
        let clocks = may_sleep.then(|| sleep::read_clocks(processes)).flatten();
        known.datagrams.are_outdated |= known.sleep.observe(clocks, now);
        let can_wait = match self.without_process.get(&netns) {
            // Each reading copies a socket of another program, so one reading per interval must be enough.
            Some(NetnsHandle::Socket(_)) if self.focus == NetnsScanFocus::Everywhere => known.was_read_in(interval),
            _ => self.focus.is_calm(netns) && known.can_wait(netns, interval, self.pace.every, now),
        };
        if can_wait {
            scans.take(known, netns, SocketDifference::Unchanged);
        }
        can_wait
    }

    /// Enters `netns` through one of its `processes` or through its handle, and scans it. The thread stays there.
    fn scan_there(&mut self, netns: Netns, processes: &[ProcessId], now: Instant, scans: &mut NetnsScans) {
        if let Some(handle) = self.without_process.get(&netns) {
            match enter_file(netns, handle.open(&self.proc_root)) {
                Some(Ok(())) => self.scan_here(netns, None, now, scans),
                Some(Err(problem)) => scans.add_problem(problem),
                None => self.forget(netns),
            }
            return;
        }
        let mut candidates = processes.iter().take(ENTRY_PROCESSES_MAX);
        match candidates.find_map(|process| enter(&self.proc_root, netns, process.pid).map(|result| (process, result)))
        {
            Some((process, Ok(()))) => self.scan_here(netns, Some(process.pid), now, scans),
            Some((process, Err(problem))) => {
                scans.add_problem(problem);
                self.scan_by_proc(netns, Some(process.pid), EPHEMERAL_DEFAULT, scans);
            }
            None => {} // all processes tried have ended or moved, so the next scan tries again
        }
    }

    /// Scans `netns`, the namespace this thread is in. `pid` is a process in it, if one is known.
    fn scan_here(&mut self, netns: Netns, pid: Option<u32>, now: Instant, scans: &mut NetnsScans) {
        let mut known = self.known.remove(&netns).unwrap_or_default();
        scans.visited += 1;
        match self.read_here(netns, &mut known, now, scans) {
            Ok(freshness) => {
                scans.take(&known, netns, freshness);
                self.known.insert(netns, known);
            }
            Err(error) => {
                scans.add_problem(NetnsProblem::SockDiag(error));
                self.scan_by_proc(netns, pid, ephemeral(&self.proc_root), scans);
            }
        }
    }

    /// Reads what may have changed in the namespace this thread is in, and updates `known`.
    fn read_here(
        &mut self,
        netns: Netns,
        known: &mut NetnsCache,
        now: Instant,
        scans: &mut NetnsScans,
    ) -> Result<SocketDifference, NetlinkError> {
        let limit = scans.room();
        let (counters, datagrams) = counters::read(&self.proc_root);
        let interval = self.tcp_info_schedule.count(netns, now);
        let is_calm = self.focus.is_calm(netns);
        let includes_closed = self.includes_closed;
        let counters = counters.map(|counters| if includes_closed { counters } else { counters.without_closed() });
        let here = NetnsReadContext {
            proc_root: &self.proc_root,
            counters,
            datagrams,
            now,
            interval,
            counters_age_min: self.pace.counters_age_min,
            limit,
            includes_closed,
            is_calm,
        };
        // Short connections leave no socket to list, but they change the counters.
        let had_connections = known.connections.has_other_counters(&here);
        // The other source also reports changed listeners.
        let mut of_listeners = SocketDifference::Unchanged;
        if !(is_calm && known.connections.holds(&here)) {
            let mut listeners = Vec::new();
            known.listed = sock_diag::dump(SocketQuery::Listeners, limit, &mut listeners)?;
            of_listeners = cache::replace(&mut known.listeners, listeners);
        }
        let of_connections = known.connections.update(here, &known.listeners, &mut scans.dumped)?;
        let of_datagrams = known.datagrams.update(here);
        let of_unix = known.unix.update(here, self.includes_unix);
        known.addresses.update(now, known.connections.sockets.iter().chain(known.listeners.iter()));
        let difference = of_listeners.max(of_connections).max(of_datagrams).max(of_unix);
        if had_connections || difference != SocketDifference::Unchanged {
            known.active_in = interval;
        }
        Ok(difference)
    }

    fn scan_by_proc(&self, netns: Netns, pid: Option<u32>, ephemeral: RangeInclusive<u16>, scans: &mut NetnsScans) {
        let limit = scans.room();
        let process = pid.map_or_else(
            || "thread-self".to_owned(),
            |pid| living_thread(&self.proc_root, pid).unwrap_or(pid).to_string(),
        );
        let net = self.proc_root.join(process).join("net");
        let of_tcp = proc_net::read(&net, Protocol::Tcp, limit);
        match of_tcp.and_then(|of_tcp| Ok((of_tcp, proc_net::read(&net, Protocol::Udp, limit)?))) {
            Ok(((of_tcp, sockets), (of_udp, datagrams))) => {
                let is_truncated = [of_tcp, of_udp].contains(&DumpExtent::Truncated);
                if is_truncated {
                    scans.add_problem(NetnsProblem::Truncated);
                }
                let (listeners, connections): (Vec<_>, Vec<_>) =
                    sockets.into_iter().partition(|socket| matches!(socket.state, SocketState::Listen { .. }));
                scans.namespaces.push(NetnsScan {
                    netns,
                    listeners: listeners.into(),
                    connections: connections.into(),
                    connecting: Arc::default(),
                    datagrams: datagrams.into(),
                    unix: Arc::default(),
                    freshness: SocketDifference::Sockets,
                    networks: Arc::default(),
                    ephemeral,
                    is_truncated,
                    source: SocketSource::ProcNet,
                    looked_at: None,
                    read_at: None,
                });
            }
            Err(Errno::NOENT | Errno::SRCH) => {} // the process ended
            Err(error) => scans.add_problem(NetnsProblem::ProcNet(error)),
        }
    }
}

/// The namespace this thread is in.
pub fn own_netns() -> Option<Netns> {
    std::fs::metadata("/proc/thread-self/ns/net").map(|link| Netns(link.ino())).ok()
}

/// Client port range of the namespace this thread is in. `/proc/sys/net` always shows the settings of the reader's
/// namespace.
fn ephemeral(proc_root: &Path) -> RangeInclusive<u16> {
    let path = proc_root.join("sys/net/ipv4/ip_local_port_range");
    kernel_file::read(&path).ok().and_then(|text| port_range(&text)).unwrap_or(EPHEMERAL_DEFAULT)
}

fn port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let mut ports = text.split_whitespace().map(|port| port.parse::<u16>().ok());
    let first = ports.next()??;
    let last = ports.next()??;
    (first <= last).then_some(first..=last)
}

/// Runs `work` in the network namespace of process `door`, and passes that namespace to `work`. Also returns the CPU
/// time that another thread spent on this. If the namespace of `door` is not readable, `work` runs in this program's
/// own namespace.
///
/// # Errors
/// If the namespace cannot be entered.
pub fn run_in_host_netns<T: Send>(
    proc_root: &Path,
    door: u32,
    work: impl FnOnce(Option<Netns>) -> T + Send,
) -> Result<(T, Duration), NetnsProblem> {
    let own = std::fs::metadata("/proc/thread-self/ns/net");
    let own = own.map(|link| Netns(std::os::unix::fs::MetadataExt::ino(&link))).ok();
    match of(proc_root, door) {
        Ok(host) if own.is_some_and(|own| own != host) => run_in_netns(proc_root, host, door, || work(Some(host))),
        _ => Ok((work(own), Duration::ZERO)),
    }
}

#[cfg(test)]
pub(super) mod tests;
