//! Stores the sockets of a namespace between two scans. So a scan reads only the sockets that may have changed.

use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::model::fact::{Direction, Protocol};
use topology::{Netns, ProcessId};

use super::addresses::NetnsAddresses;
use super::counters::NetnsTcpCounters;
use super::sleep::NetnsSleep;
use super::tcp_info_schedule::had_turn;
use super::{EPHEMERAL_DEFAULT, NetnsScan, SocketDifference, SocketSource, ephemeral, proc_net};
use crate::netlink::{DumpExtent, NetlinkError};
use crate::sock_diag;
use crate::sock_diag::unix::UnixSocket;
use crate::sock_diag::{InetSocket, SocketQuery, SocketState, unix};

/// Number of intervals ([`TCP_INFO_INTERVAL`](super::TCP_INFO_INTERVAL)) after which connections are dumped again, even if
/// no counter changed. 60 intervals are five minutes. The dump repairs the list if the counters were wrong, which has never
/// been observed. More frequent dumps would be the largest cost on a host with many namespaces.
pub(super) const REDUMP_INTERVALS: u64 = 60;
/// UDP sockets are dumped again after this many intervals even if their number is the same, because one socket may have
/// closed and another one opened.
pub(super) const UDP_REDUMP_INTERVALS: u64 = 2;
/// A namespace without TCP connections is idle after this many intervals without a new process or a changed socket.
pub(super) const IDLE_AFTER_INTERVALS: u64 = 3;
/// An idle namespace is read once in this many intervals, which is half a minute. No source reports all its new UDP sockets
/// and addresses, so it cannot be left out for ever.
pub(super) const IDLE_INTERVALS: u32 = 6;
/// Replaces [`IDLE_INTERVALS`] while no process of the namespace runs. This is two minutes. Only its addresses can change then.
const ASLEEP_INTERVALS: u32 = 24;
/// Maximum number of open connections whose counters (byte counts and round-trip time) are read one by one, at 1 to 1.2 µs
/// each. For more connections, one dump is cheaper. A dump walks the socket table of the whole machine (about 1 ms for
/// 262,144 buckets) and takes 0.8 µs per connection. The costs are equal at about 3,000 connections, or fewer on a machine
/// with less memory, because its table is smaller.
pub const LOOK_UPS_MAX: usize = 2_000;
/// Maximum number of sockets in `SYN_SENT` that are kept per namespace.
const CONNECTING_MAX: usize = 128;

/// The sockets of a namespace as they were last read.
#[derive(Default)]
pub(super) struct NetnsCache {
    pub(super) listeners: Arc<[InetSocket]>,
    /// Whether `listeners` is complete.
    pub(super) listed: DumpExtent,
    pub(super) connections: CachedTcpConnections,
    pub(super) datagrams: CachedUdpSockets,
    pub(super) unix: CachedUnixSockets,
    pub(super) addresses: NetnsAddresses,
    pub(super) sleep: NetnsSleep,
    /// Number of the last interval with a new process, a new connection or a changed socket.
    pub(super) active_in: u64,
    /// Start time of the youngest process so far.
    youngest: u64,
}

impl NetnsCache {
    /// Notes the processes of the namespace. A new process may open UDP sockets, so it ends the idle state.
    pub(super) fn take_processes(&mut self, processes: &[ProcessId], interval: u64) {
        let youngest = processes.iter().map(|process| process.start).max().unwrap_or(0);
        if youngest > self.youngest {
            (self.youngest, self.active_in) = (youngest, interval);
        }
    }

    /// Whether a scan in this `interval` can skip `netns`, if the namespace has no new connection. A namespace that is not
    /// idle is read once in `every` intervals.
    pub(super) fn can_wait(&self, netns: Netns, interval: u64, every: u32, now: Instant) -> bool {
        let Some(last) = self.connections.interval.filter(|_| !self.datagrams.are_outdated) else { return false };
        let has_sockets = !self.connections.sockets.is_empty() || !self.connections.connecting.is_empty();
        if !has_sockets && last.saturating_sub(self.active_in) >= IDLE_AFTER_INTERVALS {
            let every = if self.sleep.is_asleep() { ASLEEP_INTERVALS } else { IDLE_INTERVALS };
            return !had_turn(netns, last, interval, every);
        }
        !had_turn(netns, last, interval, every) && !self.connections.has_unaccepted && !self.addresses.are_awaited(now)
    }

    /// Whether a scan has read the namespace in this `interval`.
    pub(super) fn was_read_in(&self, interval: u64) -> bool {
        self.connections.interval == Some(interval)
    }

    /// Whether sockets were left out because of a limit.
    pub(super) fn is_truncated(&self) -> bool {
        [self.listed, self.connections.extent, self.datagrams.extent, self.unix.extent].contains(&DumpExtent::Truncated)
    }

    /// Returns the remembered sockets as a scan of `netns`.
    pub(super) fn scan(&self, netns: Netns, freshness: SocketDifference) -> NetnsScan {
        NetnsScan {
            netns,
            listeners: Arc::clone(&self.listeners),
            connections: Arc::clone(&self.connections.sockets),
            connecting: Arc::clone(&self.connections.connecting),
            datagrams: Arc::clone(&self.datagrams.sockets),
            unix: Arc::clone(&self.unix.sockets),
            freshness,
            networks: self.addresses.networks(),
            ephemeral: self.connections.ephemeral.clone(),
            is_truncated: self.is_truncated(),
            source: SocketSource::SockDiag,
            looked_at: self.connections.looked_at,
            read_at: self.connections.read_at,
        }
    }
}

/// Input for reading the namespace that the thread is in.
#[derive(Clone, Copy)]
pub(super) struct NetnsReadContext<'a> {
    pub(super) proc_root: &'a Path,
    /// TCP counters, read just before the connections.
    pub(super) counters: Option<NetnsTcpCounters>,
    /// Number of UDP sockets in use.
    pub(super) datagrams: Option<u64>,
    /// Time of the scan.
    pub(super) now: Instant,
    /// Number of the current interval of the [`TcpInfoSchedule`](super::TcpInfoSchedule).
    pub(super) interval: u64,
    /// Counters of unchanged connections are not read again before they have this age.
    pub(super) counters_age_min: Duration,
    /// Maximum number of sockets to read.
    pub(super) limit: usize,
    /// Whether to include closed connections.
    pub(super) includes_closed: bool,
    /// Whether another source reports new connections, and reported none for this namespace.
    pub(super) is_calm: bool,
}

/// The TCP connections of a namespace at the last dump.
pub(super) struct CachedTcpConnections {
    /// Counters just before the dump.
    counters: Option<NetnsTcpCounters>,
    /// Whether unchanged counters mean unchanged connections.
    is_settled: bool,
    /// Whether an open connection was not yet accepted.
    has_unaccepted: bool,
    /// Number of the interval in which the last dump was made.
    pub(super) dumped: u64,
    /// Number of the interval in which the namespace was last read.
    interval: Option<u64>,
    /// When the counters were read. They can be older than the scan that returns them.
    read_at: Option<Instant>,
    /// When `sockets` was last known to be current.
    looked_at: Option<Instant>,
    pub(super) extent: DumpExtent,
    pub(super) sockets: Arc<[InetSocket]>,
    connecting: Arc<[InetSocket]>,
    pub(super) ephemeral: RangeInclusive<u16>,
}

impl Default for CachedTcpConnections {
    fn default() -> Self {
        Self {
            counters: None,
            is_settled: false,
            has_unaccepted: false,
            dumped: 0,
            interval: None,
            read_at: None,
            looked_at: None,
            extent: DumpExtent::Whole,
            sockets: Arc::default(),
            connecting: Arc::default(),
            ephemeral: EPHEMERAL_DEFAULT,
        }
    }
}

impl CachedTcpConnections {
    /// Whether the counters have changed since the last dump.
    pub(super) fn has_other_counters(&self, here: &NetnsReadContext<'_>) -> bool {
        self.counters != here.counters
    }

    /// Reads what may have changed. Increases `dumped` if that requires a dump.
    pub(super) fn update(
        &mut self,
        here: NetnsReadContext<'_>,
        listeners: &[InetSocket],
        dumped: &mut usize,
    ) -> Result<SocketDifference, NetlinkError> {
        let is_new_interval = self.interval != Some(here.interval);
        self.interval = Some(here.interval);
        // Another source reports the connections that came and ended, so the counters of open connections can wait for the
        // next interval. An unaccepted connection cannot wait, because its process is not known yet.
        if here.is_calm && !is_new_interval && !self.has_unaccepted {
            return Ok(SocketDifference::Unchanged);
        }
        if self.holds(&here) {
            self.looked_at = Some(here.now);
            let open = self.sockets.iter().filter(|socket| socket.is_open()).count();
            let are_young = |at| here.now.saturating_duration_since(at) < here.counters_age_min;
            if open == 0 || !is_new_interval || self.read_at.is_some_and(are_young) {
                return Ok(SocketDifference::Unchanged);
            }
            if open <= LOOK_UPS_MAX {
                let mut refreshed = self.sockets.to_vec();
                if sock_diag::refresh(&mut refreshed).is_ok() {
                    self.read_at = Some(here.now);
                    return Ok(self.store(refreshed, listeners));
                }
            }
        }
        let mut sockets = Vec::new();
        let mut connecting = Vec::new();
        let mut extent = DumpExtent::Whole;
        // If the counters show no sockets except the listeners, there are no connections to dump.
        if !here.counters.is_some_and(|counters| counters.agree(listeners, &[])) {
            let wanted = SocketQuery::Connections { counters: true, includes_closed: here.includes_closed };
            extent = sock_diag::dump(wanted, here.limit, &mut sockets)?;
            *dumped += 1;
            connecting.extend(sockets.extract_if(.., |socket| socket.state == SocketState::SynSent));
            connecting.truncate(CONNECTING_MAX);
            if !here.includes_closed {
                sockets.retain(InetSocket::is_open);
            }
        }
        self.has_unaccepted = has_unaccepted(&sockets);
        let counters_held = self.counters == here.counters;
        self.is_settled = extent == DumpExtent::Whole && is_settled(here.counters, counters_held, listeners, &sockets);
        self.counters = here.counters;
        self.dumped = here.interval;
        (self.looked_at, self.read_at) = (Some(here.now), Some(here.now));
        self.extent = extent;
        self.ephemeral = ephemeral(here.proc_root);
        Ok(self.store(sockets, listeners).max(replace(&mut self.connecting, connecting)))
    }

    /// Replaces the connections. A direction that contradicts the local port needs a second reading.
    fn store(&mut self, mut sockets: Vec<InetSocket>, listeners: &[InetSocket]) -> SocketDifference {
        let listening: HashSet<u16> = listeners.iter().map(|listener| listener.local.port()).collect();
        let is_doubtful = |direction, port| match direction {
            Some(Direction::Outgoing) => listening.contains(&port) || !self.ephemeral.contains(&port),
            Some(Direction::Incoming) => !listening.contains(&port),
            None => false,
        };
        sock_diag::confirm_directions(&mut sockets, |socket| is_doubtful(socket.direction, socket.local.port()));
        replace(&mut self.sockets, sockets)
    }

    /// Whether the counters show that the sockets are the same as in the last dump.
    pub(super) fn holds(&self, here: &NetnsReadContext<'_>) -> bool {
        self.is_settled && here.interval - self.dumped < REDUMP_INTERVALS && self.counters == here.counters
    }
}

/// Whether the dumped connections stay correct for as long as the counters do not change. There are two cases in which a new
/// dump is needed anyway:
///
/// - A connection in the dump is not accepted yet. It gets its inode when a process accepts it, which changes no counter.
/// - The dump may have missed a connection. The kernel counts a new connection and adds it to the table at two different
///   moments. A dump between these moments can miss a connection that is already counted. So the dump must have as many
///   connections as the counters say. If the numbers differ, a second dump is needed. If the counters did not change between
///   the two dumps, the second dump is complete.
pub(super) fn is_settled(
    now: Option<NetnsTcpCounters>,
    counters_held: bool,
    listeners: &[InetSocket],
    connections: &[InetSocket],
) -> bool {
    let Some(counters) = now else { return false };
    !has_unaccepted(connections) && (counters_held || counters.agree(listeners, connections))
}

fn has_unaccepted(connections: &[InetSocket]) -> bool {
    connections.iter().any(|socket| socket.inode == 0 && socket.state.is_established())
}

/// The UDP sockets of a namespace at the last dump.
#[derive(Default)]
pub(super) struct CachedUdpSockets {
    /// Number of sockets in use just before the dump.
    in_use: Option<u64>,
    /// Whether the namespace probably has a new socket.
    pub(super) are_outdated: bool,
    /// Number of the interval in which the last dump was made.
    dumped: u64,
    pub(super) extent: DumpExtent,
    pub(super) sockets: Arc<[InetSocket]>,
}

impl CachedUdpSockets {
    /// Dumps the sockets if they may have changed.
    pub(super) fn update(&mut self, here: NetnsReadContext<'_>) -> SocketDifference {
        let is_known =
            !std::mem::take(&mut self.are_outdated) && self.in_use.is_some() && self.in_use == here.datagrams;
        if is_known && here.interval - self.dumped < UDP_REDUMP_INTERVALS {
            return SocketDifference::Unchanged;
        }
        self.in_use = here.datagrams;
        self.dumped = here.interval;
        let (extent, sockets) = match here.datagrams {
            Some(0) => (DumpExtent::Whole, Vec::new()),
            _ => dump_datagrams(here),
        };
        self.extent = extent;
        replace(&mut self.sockets, sockets)
    }
}

/// Dumps the UDP sockets. If the kernel has no `udp_diag`, they are read from `/proc`. If that fails too, the result is
/// empty.
fn dump_datagrams(here: NetnsReadContext<'_>) -> (DumpExtent, Vec<InetSocket>) {
    let mut sockets = Vec::new();
    match sock_diag::dump(SocketQuery::Datagrams, here.limit, &mut sockets) {
        Ok(extent) => (extent, sockets),
        Err(_) => {
            let net = here.proc_root.join("thread-self/net");
            proc_net::read(&net, Protocol::Udp, here.limit).unwrap_or((DumpExtent::Whole, sockets))
        }
    }
}

/// The Unix sockets of a namespace at the last dump.
#[derive(Default)]
pub(super) struct CachedUnixSockets {
    /// Number of the interval in which the last dump was made.
    dumped: Option<u64>,
    extent: DumpExtent,
    pub(super) error: Option<NetlinkError>,
    sockets: Arc<[UnixSocket]>,
}

impl CachedUnixSockets {
    /// Dumps the sockets once per interval, because no counter shows their changes.
    pub(super) fn update(&mut self, here: NetnsReadContext<'_>, is_wanted: bool) -> SocketDifference {
        let interval = is_wanted.then_some(here.interval);
        if std::mem::replace(&mut self.dumped, interval) == interval {
            return SocketDifference::Unchanged;
        }
        let mut sockets = Vec::new();
        let result = if is_wanted { unix::dump(here.limit, &mut sockets) } else { Ok(DumpExtent::Whole) };
        (self.extent, self.error) = (result.unwrap_or_default(), result.err());
        if *self.sockets == sockets {
            return SocketDifference::Unchanged;
        }
        self.sockets = sockets.into();
        SocketDifference::Sockets
    }
}

/// Replaces `known` if `now` differs, and returns how it differs.
pub(super) fn replace(known: &mut Arc<[InetSocket]>, now: Vec<InetSocket>) -> SocketDifference {
    let freshness = compare(known, &now);
    if freshness != SocketDifference::Unchanged {
        *known = now.into();
    }
    freshness
}

fn compare(before: &[InetSocket], now: &[InetSocket]) -> SocketDifference {
    let without_counters = |socket: &InetSocket| InetSocket { counters: None, direction: None, ..*socket };
    let is_same = |(before, now): (&InetSocket, &InetSocket)| without_counters(before) == without_counters(now);
    if before == now {
        SocketDifference::Unchanged
    } else if before.len() == now.len() && before.iter().zip(now).all(is_same) {
        SocketDifference::Counters
    } else {
        SocketDifference::Sockets
    }
}
