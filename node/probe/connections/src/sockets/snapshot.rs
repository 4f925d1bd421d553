//! Converts the scan of a namespace to the snapshot that the tracker needs. Adds the direction and the process of each
//! connection.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use flows::{SocketEnd, SocketSnapshot};
use probe_base::truncate::first;
use topology::model::fact::{Direction, Evidence, InterfaceAddress, Listener, ListenerKey, Protocol};
use topology::{Netns, ProcessId};

use super::direction::DirectionClassifier;
use super::socket_owners::{OWNERS_MAX, SocketOwners};
use crate::netns::{NetnsScan, SocketSource};
use crate::sock_diag::{InetSocket, SocketState};

/// Maximum number of listeners of a host.
pub(crate) const LISTENERS_MAX: usize = 10_000;

/// Finds out which side opened a connection, for each namespace.
#[derive(Debug, Default)]
pub(crate) struct NetnsClassifiers(HashMap<Netns, ProtocolClassifiers>);

#[derive(Debug, Default)]
struct ProtocolClassifiers {
    /// Number of listeners in the last scan, including those beyond the limit.
    listeners: usize,
    /// Whether a listener of the last scan had more than [`OWNERS_MAX`] owners.
    has_omitted_owners: bool,
    tcp: DirectionClassifier,
    udp: DirectionClassifier,
}

impl NetnsClassifiers {
    /// Forgets all namespaces that are not in `scans`.
    pub(crate) fn retain(&mut self, scans: &[NetnsScan]) {
        let mut scanned: Vec<Netns> = scans.iter().map(|scan| scan.netns).collect();
        scanned.sort_unstable();
        self.0.retain(|netns, _| scanned.binary_search(netns).is_ok());
    }

    /// Number of listeners that a namespace had in its last snapshot.
    pub(crate) fn listeners(&self, netns: Netns) -> usize {
        self.0.get(&netns).map_or(0, |pair| pair.listeners)
    }

    /// Says if a listener has more owners than its fact lists.
    pub(crate) fn omitted_owners(&self) -> Option<String> {
        let is_cut = self.0.values().any(|pair| pair.has_omitted_owners);
        is_cut.then(|| format!("many processes listen on one port: only the {OWNERS_MAX} oldest show it as open"))
    }

    /// The direction of an ended connection, from the present and past listeners of its namespace.
    pub(crate) fn direction(&self, scan: &NetnsScan, local: SocketAddr, remote: SocketAddr) -> Option<Direction> {
        let is_here = |address| scan.networks.iter().any(|network| network.address == address);
        self.0.get(&scan.netns)?.tcp.direction_of_ended(local, remote, is_here(remote.ip()), &scan.ephemeral)
    }

    /// The sockets of a scan, with at most `listeners_max` listeners. Call it only for scans that may contain changes,
    /// because the classifiers count each call as one scan. `tracked` returns the direction that conntrack knows.
    pub(crate) fn snapshot(
        &mut self,
        scan: &NetnsScan,
        owners: &SocketOwners,
        listeners_max: usize,
        tracked: impl Fn(&InetSocket) -> Option<Direction>,
    ) -> SocketSnapshot {
        let pair = self.0.entry(scan.netns).or_default();
        let (bound, connected): (Vec<InetSocket>, Vec<InetSocket>) =
            scan.datagrams.iter().partition(|socket| matches!(socket.state, SocketState::Bound { .. }));
        let servers = udp_servers(&bound, &connected, &scan.ephemeral, &scan.networks);
        pair.listeners = scan.listeners.len() + servers.len();
        let mut listeners = listeners(scan.netns, scan.listeners.iter().chain(&servers), owners, listeners_max);
        pair.has_omitted_owners = listeners.iter_mut().map(keep_oldest_owners).sum::<usize>() > 0;
        let tcp = pair.tcp.classify(&scan.listeners, &scan.connections, &scan.ephemeral, &tracked);
        let udp = pair.udp.classify(&as_listening(&servers), &connected, &scan.ephemeral, &tracked);
        // Conntrack may list the flow of a UDP socket without a direction later. Then the flow needs the socket's process.
        let undirected =
            connected.iter().zip(&udp).filter(|(_, directed)| directed.direction.is_none()).map(|(socket, _)| socket);
        let unconnected = bound.iter().chain(undirected).map(|socket| (socket.local, owner(socket, owners))).collect();
        let directions = tcp.into_iter().chain(udp);
        let sockets = scan.connections.iter().chain(&connected).zip(directions);
        SocketSnapshot {
            listeners,
            sockets: sockets.filter_map(|(socket, directed)| Some(end(socket, directed.direction?, owners))).collect(),
            unconnected,
            is_truncated: scan.is_truncated,
            source: match scan.source {
                SocketSource::SockDiag => Evidence::SOCK_DIAG,
                SocketSource::ProcNet => Evidence::PROC_NET,
            },
            read_at: scan.read_at,
        }
    }
}

fn end(socket: &InetSocket, direction: Direction, owners: &SocketOwners) -> SocketEnd {
    SocketEnd {
        // The cookie identifies a connection when its end is reported. No source reports the end of a UDP socket, so UDP
        // sockets need no cookie.
        cookie: socket.cookie.filter(|_| socket.protocol == Protocol::Tcp),
        protocol: socket.protocol,
        direction,
        local: socket.local,
        remote: socket.remote,
        owner: owner(socket, owners),
        is_open: socket.is_open(),
        info: socket.counters,
    }
}

fn owner(socket: &InetSocket, owners: &SocketOwners) -> Option<ProcessId> {
    owners.of(socket.inode).first().copied()
}

/// The unconnected UDP sockets that serve clients. The kernel gives clients a port of the ephemeral range. So a socket with such a
/// port is a server only if a connected socket of its namespace sends to this port, or serves one client on it.
fn udp_servers(
    bound: &[InetSocket],
    connected: &[InetSocket],
    ephemeral: &RangeInclusive<u16>,
    networks: &[InterfaceAddress],
) -> Vec<InetSocket> {
    let is_ephemeral = |address: SocketAddr| ephemeral.contains(&address.port());
    let is_here = |address: IpAddr| address.is_loopback() || networks.iter().any(|network| network.address == address);
    let bound_ports: HashSet<u16> = bound.iter().map(|socket| socket.local.port()).collect();
    let server_port = |InetSocket { local, remote, .. }: &InetSocket| {
        if bound_ports.contains(&local.port()) {
            return Some(local.port());
        }
        (is_ephemeral(*local) && is_here(remote.ip().to_canonical())).then_some(remote.port())
    };
    let used: HashSet<u16> = connected.iter().filter_map(server_port).collect();
    bound.iter().filter(|socket| !is_ephemeral(socket.local) || used.contains(&socket.local.port())).copied().collect()
}

/// Gives UDP servers the state `Listen`, because the classifier expects servers to have it.
fn as_listening(servers: &[InetSocket]) -> Vec<InetSocket> {
    let listening = |socket: &InetSocket| match socket.state {
        SocketState::Bound { v6_only } => InetSocket { state: SocketState::Listen { v6_only }, ..*socket },
        _ => *socket,
    };
    servers.iter().map(listening).collect()
}

/// Converts listening sockets to listeners. With `SO_REUSEPORT`, each worker has a socket on the same address. These sockets
/// become one listener with all their owners.
fn listeners<'a>(
    netns: Netns,
    sockets: impl Iterator<Item = &'a InetSocket>,
    owners: &SocketOwners,
    listeners_max: usize,
) -> Vec<Listener> {
    let mut listeners: HashMap<ListenerKey, Listener> = HashMap::new();
    for socket in sockets {
        let (SocketState::Listen { v6_only } | SocketState::Bound { v6_only }) = socket.state else { continue };
        let protocol = if socket.protocol == Protocol::Udp { Protocol::Udp } else { Protocol::Tcp };
        let key = ListenerKey { netns, protocol, address: socket.local.ip(), port: socket.local.port() };
        if listeners.len() >= listeners_max && !listeners.contains_key(&key) {
            continue;
        }
        let listener = listeners.entry(key).or_insert(Listener { key, v6_only, owners: Vec::new() });
        listener.owners.extend(owners.of(socket.inode));
    }
    listeners.into_values().collect()
}

/// Keeps the [`OWNERS_MAX`] owners that started first, and sorts them. These include the master, and they change least often.
/// Returns the number of the others.
fn keep_oldest_owners(listener: &mut Listener) -> usize {
    let mut owners = std::mem::take(&mut listener.owners);
    owners.sort_unstable_by_key(|process| (process.start, process.pid));
    owners.dedup();
    let (mut oldest, omitted) = first(owners, OWNERS_MAX);
    oldest.sort_unstable();
    listener.owners = oldest;
    omitted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn socket(local: u16, remote: &str, state: SocketState) -> InetSocket {
        let local = ([127, 0, 0, 1], local).into();
        let remote = remote.parse().unwrap();
        InetSocket {
            local,
            remote,
            protocol: Protocol::Udp,
            state,
            inode: 1,
            cookie: None,
            counters: None,
            direction: None,
        }
    }

    #[test]
    fn a_udp_socket_with_an_ephemeral_port_is_a_server_if_it_has_a_client() {
        // columns: ports of unconnected sockets, local port and remote address of a connected socket, ports of servers
        let cases: [(&[u16], u16, &str, &[u16]); 5] = [
            (&[53, 51_820], 40_000, "192.0.2.1:443", &[53]),
            (&[51_820], 40_000, "127.0.0.1:51820", &[51_820]),
            (&[51_820], 40_000, "192.0.2.1:51820", &[]),
            (&[51_820], 51_820, "192.0.2.1:1234", &[51_820]),
            (&[443, 40_000], 443, "127.0.0.1:40000", &[443]),
        ];
        for (ports, local, remote, want) in cases {
            let bound: Vec<_> =
                ports.iter().map(|port| socket(*port, "0.0.0.0:0", SocketState::Bound { v6_only: false })).collect();
            let servers =
                udp_servers(&bound, &[socket(local, remote, SocketState::Established)], &(32_768..=60_999), &[]);
            assert_eq!(
                servers.iter().map(|server| server.local.port()).collect::<Vec<_>>(),
                want,
                "{local} to {remote}"
            );
        }
    }
}
