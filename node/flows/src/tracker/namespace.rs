//! The sockets of one network namespace: its listeners and its connections. Each connection has the key of its flow.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::ProcessId;
use topology::model::fact::{Direction, Evidence, FlowOwner, InterfaceAddress, Listener, ListenerKey, Protocol};

use super::flow_table::CountedConnection;
use super::old_connections::OldConnections;
use crate::{
    AddressTranslation, EndedConnections, ProcessTable, SocketAddresses, SocketCookie, SocketEnd, SocketSnapshot,
    free_spare_room,
};

/// Maximum time for which a closed connection is kept until its end is reported. The reports are read in each round,
/// and two rounds are at most 20 seconds apart.
pub(super) const END_REPORT_WAIT: Duration = Duration::from_secs(30);

/// Identifies one end of a connection within its namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum SocketKey {
    /// The kernel never uses a cookie again.
    Cookie(SocketCookie),
    /// For sockets without a cookie. A later connection can have the same addresses.
    Addresses(Protocol, SocketAddr, SocketAddr),
}

impl SocketEnd {
    pub(super) fn key(&self) -> SocketKey {
        self.cookie.map_or(SocketKey::Addresses(self.protocol, self.local, self.remote), SocketKey::Cookie)
    }

    pub(super) fn addresses(&self) -> SocketAddresses {
        let Self { protocol, direction, local, remote, .. } = *self;
        SocketAddresses { protocol, direction, local, remote }
    }
}

impl EndedConnections {
    /// The keys under which a scan can have listed the connection.
    pub(super) fn keys(&self) -> impl Iterator<Item = SocketKey> {
        let SocketAddresses { local, remote, .. } = self.socket(self.client_port);
        let by_addresses = SocketKey::Addresses(Protocol::Tcp, local, remote);
        let by_addresses = (self.client_port != 0).then_some(by_addresses);
        self.cookie.map(SocketKey::Cookie).into_iter().chain(by_addresses)
    }

    /// The addresses of the connection that has this client port.
    pub(super) fn socket(&self, client_port: u16) -> SocketAddresses {
        let (local_port, remote_port) = match self.direction {
            Direction::Incoming => (self.port, client_port),
            Direction::Outgoing => (client_port, self.port),
        };
        let local = SocketAddr::new(self.local, local_port);
        let remote = SocketAddr::new(self.remote, remote_port);
        SocketAddresses { protocol: Protocol::Tcp, direction: self.direction, local, remote }
    }
}

/// A connection that a scan listed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ListedConnection {
    pub(super) counted: CountedConnection,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    /// Whether its process is unknown, so that the owner of its flow is only an assumption.
    pub(super) is_owner_assumed: bool,
    /// How its addresses are translated, as far as is known.
    pub(super) translation: Option<AddressTranslation>,
    /// When the connection was closed, or when conntrack last listed the closed connection. `None` while the connection
    /// is open.
    pub(super) closed_at: Option<Instant>,
}

impl ListedConnection {
    /// Whether the connection stays in its flow, because neither its process nor its translation has changed. `owner` is the
    /// process that the current scan found. A translation can appear later, for example when a UDP socket sends its first datagram.
    pub(super) fn is_settled(&self, owner: Option<FlowOwner>, is_translated: impl FnOnce() -> bool) -> bool {
        let has_owner = owner.is_none_or(|owner| owner == self.counted.flow.owner && !self.is_owner_assumed);
        self.counted.is_open && has_owner && (self.translation.is_some() || !is_translated())
    }
}

#[derive(Debug, Default)]
pub(super) struct NamespaceSockets {
    pub(super) networks: Arc<[InterfaceAddress]>,
    pub(super) listeners: BTreeMap<ListenerKey, Listener>,
    unconnected: Vec<(SocketAddr, Option<ProcessId>)>,
    pub(super) connections: HashMap<SocketKey, ListedConnection>,
    pub(super) old: OldConnections,
    /// When its TCP connections were last listed.
    pub(super) scanned_at: Option<Instant>,
    /// Whether all its connections are counted. If not, a connection that is listed for the first time can be old, so its
    /// traffic so far must not count for the rates.
    pub(super) has_all: bool,
    /// Whether the last scan delivered no cookies.
    lacks_cookies: bool,
}

impl NamespaceSockets {
    /// Whether an earlier scan listed this connection, and no source has reported its end.
    pub(super) fn knows(&self, key: &SocketKey) -> bool {
        self.connections.contains_key(key) || self.old.contains(key)
    }

    /// Takes the addresses of the namespace. Returns whether they changed.
    pub(super) fn set_networks(&mut self, networks: &Arc<[InterfaceAddress]>) -> bool {
        let has_changed = self.networks != *networks;
        if has_changed {
            self.networks = Arc::clone(networks);
        }
        has_changed
    }

    /// Takes the listeners out of a snapshot. Returns whether they changed.
    pub(super) fn set_listeners(&mut self, snapshot: &mut SocketSnapshot, processes: &ProcessTable) -> bool {
        self.unconnected = std::mem::take(&mut snapshot.unconnected);
        let mut listeners = std::mem::take(&mut snapshot.listeners);
        // A manager keeps the sockets that it passes to a service, but only the service uses them.
        for Listener { owners, .. } in &mut listeners {
            if owners.len() > 1 && !owners.iter().all(|id| processes.is_socket_manager(*id)) {
                owners.retain(|id| !processes.is_socket_manager(*id));
            }
        }
        let listeners: BTreeMap<_, _> = listeners.into_iter().map(|listener| (listener.key, listener)).collect();
        let has_changed = self.listeners != listeners;
        self.listeners = listeners;
        has_changed
    }

    /// If only one of the last two snapshots has cookies, all open connections have other keys in `snapshot` than
    /// before. Then this function stores them under their new keys, so that they are not counted again.
    pub(super) fn replace_keys(&mut self, snapshot: &SocketSnapshot) {
        let lacks_cookies = snapshot.source == Evidence::PROC_NET;
        if std::mem::replace(&mut self.lacks_cookies, lacks_cookies) == lacks_cookies {
            return;
        }
        let open = snapshot.sockets.iter().filter(|socket| socket.is_open);
        let keys: HashMap<_, _> =
            open.map(|socket| ((socket.protocol, socket.local, socket.remote), socket.key())).collect();
        let listed = std::mem::take(&mut self.connections).into_iter().map(|(key, connection)| {
            let addresses = (connection.counted.flow.protocol, connection.local, connection.remote);
            let new = keys.get(&addresses).filter(|_| connection.counted.is_open);
            (new.copied().unwrap_or(key), connection)
        });
        self.connections = listed.collect();
    }

    /// The process that accepts connections to `local`, if it is known. A listener on exactly this address takes precedence
    /// over one on all addresses.
    pub(super) fn listening(&self, protocol: Protocol, local: SocketAddr) -> Option<ProcessId> {
        let netns = self.listeners.keys().next()?.netns;
        let listener_at = |address| {
            let key = ListenerKey { netns, protocol, address, port: local.port() };
            self.listeners
                .get(&key)
                .filter(|listener| listener.key.address.is_ipv4() == local.is_ipv4() || !listener.v6_only)
        };
        let all_addresses: &[IpAddr] = match local {
            SocketAddr::V4(_) => &[IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)],
            SocketAddr::V6(_) => &[IpAddr::V6(Ipv6Addr::UNSPECIFIED)],
        };
        let candidates = std::iter::once(local.ip()).chain(all_addresses.iter().copied());
        candidates.filter_map(listener_at).find_map(|listener| listener.owners.first().copied())
    }

    /// The process that has an unconnected UDP socket on this port, if it is known.
    pub(super) fn unconnected(&self, local: SocketAddr) -> Option<ProcessId> {
        let on_port = || self.unconnected.iter().filter(|(bound, _)| bound.port() == local.port());
        let exact = on_port().find(|(bound, _)| bound.ip() == local.ip());
        exact.or_else(|| on_port().find(|(bound, _)| bound.ip().is_unspecified())).and_then(|(_, owner)| *owner)
    }

    /// Whether a UDP socket is open that can send from `local` to `remote`.
    pub(super) fn has_udp_socket(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        let connected = self.connections.get(&SocketKey::Addresses(Protocol::Udp, local, remote));
        connected.is_some_and(|connection| connection.counted.is_open)
            || self.unconnected.iter().any(|socket| socket.0.port() == local.port())
    }

    /// Removes and returns the connections that were open and are not open in `snapshot`. Also removes connections that
    /// were closed at least [`END_REPORT_WAIT`] ago, unless `snapshot` still lists them as closed (`TIME_WAIT`).
    pub(super) fn take_closed(
        &mut self,
        snapshot: &SocketSnapshot,
        now: Instant,
    ) -> Vec<(SocketKey, ListedConnection)> {
        let keys = |is_open| -> HashSet<SocketKey> {
            snapshot.sockets.iter().filter(|socket| socket.is_open == is_open).map(SocketEnd::key).collect()
        };
        let open = keys(true);
        let remains = keys(false);
        self.connections.retain(|key, connection| {
            let is_recent = |at| now.saturating_duration_since(at) < END_REPORT_WAIT;
            connection.closed_at.is_none_or(is_recent) || remains.contains(key)
        });
        let closed =
            |key: &SocketKey, connection: &mut ListedConnection| connection.counted.is_open && !open.contains(key);
        let closed = self.connections.extract_if(closed).collect();
        free_spare_room(&mut self.connections);
        closed
    }
}

#[cfg(test)]
mod tests {
    use topology::Netns;

    use super::*;
    use crate::ProcessRow;

    #[test]
    fn a_socket_that_a_manager_has_passed_on_belongs_to_the_service() {
        let id = |pid| ProcessId { pid, start: 0 };
        let row = |(pid, name): (u32, &str)| {
            (
                pid,
                ProcessRow {
                    id: id(pid),
                    name: name.into(),
                    parent: 0,
                    netns: None,
                    container: None,
                    application: None,
                },
            )
        };
        let processes =
            ProcessTable { rows: [(1, "systemd"), (2, "xinetd"), (3, "tftpd"), (4, "tftpd")].map(row).into() };
        let key =
            ListenerKey { netns: Netns(1), protocol: Protocol::Udp, address: Ipv4Addr::UNSPECIFIED.into(), port: 69 };
        for (holders, want) in [(&[1][..], 1), (&[1, 2], 1), (&[1, 3], 3), (&[2, 3, 4], 3)] {
            let listener = Listener { key, v6_only: false, owners: holders.iter().copied().map(id).collect() };
            let mut namespace = NamespaceSockets::default();
            let mut snapshot = SocketSnapshot { listeners: vec![listener], ..SocketSnapshot::default() };
            namespace.set_listeners(&mut snapshot, &processes);
            assert_eq!(namespace.listening(Protocol::Udp, ([10, 0, 0, 1], 69).into()), Some(id(want)), "{holders:?}");
        }
    }
}
