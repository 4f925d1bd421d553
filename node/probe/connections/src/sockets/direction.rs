//! Finds out which end opened a connection. The first of these sources that knows the answer decides:
//!
//! 1. The socket itself: its counters show whether it has sent the first SYN ([`InetSocket::direction`]).
//! 2. The result of an earlier scan.
//! 3. The original direction of its conntrack entry. The probe has the entries of UDP and of translated connections.
//! 4. The listeners of the network namespace. A listener covers an address if it accepts connections there. If exactly one
//!    end is covered, that end is the server. If no end is covered, the listeners that closed recently count.
//!
//! If both ends are covered, the direction is unknown, and the connection is left out. If no end is covered, this end is the
//! client, but only if the kernel can have chosen its port. Otherwise it may belong to a server that no longer listens.
//! If the kernel can have chosen both ports, an ended or closing connection is left out too, because no scan may have seen its
//! listener. An example is a transfer of passive FTP. It never matters which port is the lower one.

use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;

use flows::free_spare_room;
use topology::model::fact::Direction;

use crate::sock_diag::{InetSocket, SocketState};

/// Number of scans for which a closed listener is remembered. A server that accepts one connection and then stops listening,
/// such as `nc -l`, may close its listener before a scan shows the connection. Remembering the listener for a few scans
/// would be enough; 30 scans leave a margin.
pub const REMEMBER_SCANS: u64 = 30;
/// Maximum number of listeners remembered per namespace. Above this number, closed listeners are forgotten after one scan,
/// and no longer show a direction.
pub const REMEMBERED_MAX: usize = 4096;
/// Maximum number of connections whose direction is kept because the open listeners do not show it. Above this number, each
/// scan must find the direction again.
pub const HELD_MAX: usize = 4096;

/// One end of a connection, with its direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectedConnection {
    /// Outgoing if this end opened the connection. `None` if this is unknown.
    pub direction: Option<Direction>,
    /// Address of this end.
    pub local: SocketAddr,
    /// Address of the other end.
    pub remote: SocketAddr,
    /// State of the socket; never `Listen`.
    pub state: SocketState,
    /// Inode of the socket, 0 if no process holds it.
    pub inode: u64,
}

/// Finds the directions of the connections of one network namespace. Remembers listeners from scan to scan.
#[derive(Debug, Default)]
pub struct DirectionClassifier {
    scan: u64,
    /// For each address that a listener covers, the number of the last scan that found the listener.
    listeners: HashMap<SocketAddr, u64>,
    /// Connections whose direction the open listeners do not show. Each keeps its direction until it ends.
    held: HashMap<(SocketAddr, SocketAddr), RememberedDirection>,
}

#[derive(Clone, Copy, Debug)]
struct RememberedDirection {
    direction: Direction,
    seen: u64,
}

impl DirectionClassifier {
    /// Returns the connections of a scan with their directions, in the same order. Call it only for scans in which something
    /// changed, because each call counts as one scan for [`REMEMBER_SCANS`]. `tracked` returns the direction that conntrack knows.
    pub fn classify(
        &mut self,
        listeners: &[InetSocket],
        connections: &[InetSocket],
        ephemeral: &RangeInclusive<u16>,
        tracked: impl Fn(&InetSocket) -> Option<Direction>,
    ) -> Vec<DirectedConnection> {
        self.scan += 1;
        self.note(listeners);
        let here: HashSet<IpAddr> = listeners.iter().chain(connections).map(|socket| socket.local.ip()).collect();
        let directed = |socket: &InetSocket| DirectedConnection {
            direction: self.direction(socket, &here, ephemeral, &tracked),
            local: socket.local,
            remote: socket.remote,
            state: socket.state,
            inode: socket.inode,
        };
        let connections = connections.iter().map(directed).collect();
        self.held.retain(|_, held| held.seen == self.scan);
        free_spare_room(&mut self.held);
        connections
    }

    /// Returns the direction of an ended connection by the listeners. `remote_is_here` says whether the other end has
    /// an address of this namespace.
    pub fn direction_of_ended(
        &self,
        local: SocketAddr,
        remote: SocketAddr,
        remote_is_here: bool,
        ephemeral: &RangeInclusive<u16>,
    ) -> Option<Direction> {
        let is_client_port = ephemeral.contains(&local.port()) && !ephemeral.contains(&remote.port());
        self.recently_listening_ends(local, remote, remote_is_here).direction(is_client_port)
    }

    fn recently_listening_ends(&self, local: SocketAddr, remote: SocketAddr, remote_is_here: bool) -> ListeningEnds {
        let ends = |age_max| self.listening_ends(local, remote, remote_is_here || remote.ip().is_loopback(), age_max);
        let now = ends(0);
        if now == ListeningEnds::NEITHER { ends(REMEMBER_SCANS) } else { now }
    }

    fn note(&mut self, listeners: &[InetSocket]) {
        let scan = self.scan;
        self.listeners.retain(|_, seen| scan - *seen <= REMEMBER_SCANS);
        if self.listeners.len() > REMEMBERED_MAX {
            self.listeners.retain(|_, seen| scan - *seen <= 1);
        }
        self.listeners.extend(listeners.iter().flat_map(covered).map(|address| (address, scan)));
    }

    fn direction(
        &mut self,
        socket: &InetSocket,
        here: &HashSet<IpAddr>,
        ephemeral: &RangeInclusive<u16>,
        tracked: impl Fn(&InetSocket) -> Option<Direction>,
    ) -> Option<Direction> {
        let local = socket.local;
        let remote = socket.remote;
        let remote_is_here = remote.ip().is_loopback() || here.contains(&remote.ip());
        let by_open_listeners =
            self.listening_ends(local, remote, remote_is_here, 0).direction(ephemeral.contains(&local.port()));
        let by_recent_listeners = || match socket.state {
            SocketState::FinWait1 | SocketState::Closing | SocketState::LastAck => {
                self.direction_of_ended(local, remote, remote_is_here, ephemeral)
            }
            _ => {
                self.recently_listening_ends(local, remote, remote_is_here).direction(ephemeral.contains(&local.port()))
            }
        };
        let direction = socket
            .direction
            .or_else(|| self.held.get(&(local, remote)).map(|held| held.direction))
            // After a long pause, conntrack regards the sender of the next packet as the client. So we do not ask
            // conntrack if the listeners show that this end is the client.
            .or_else(|| (by_open_listeners != Some(Direction::Outgoing)).then(|| tracked(socket))?)
            .or_else(by_recent_listeners)?;
        if Some(direction) != by_open_listeners
            && (self.held.len() < HELD_MAX || self.held.contains_key(&(local, remote)))
        {
            self.held.insert((local, remote), RememberedDirection { direction, seen: self.scan });
        }
        Some(direction)
    }

    fn listening_ends(
        &self,
        local: SocketAddr,
        remote: SocketAddr,
        remote_is_here: bool,
        age_max: u64,
    ) -> ListeningEnds {
        let is_local_covered = self.is_covered(local, age_max);
        // The listeners of other namespaces are unknown. An end with the port of our listener probably has a listener too.
        let is_remote_covered = if remote_is_here {
            self.is_covered(remote, age_max)
        } else {
            is_local_covered && remote.port() == local.port()
        };
        ListeningEnds { local: is_local_covered, remote: is_remote_covered }
    }

    /// Whether a listener accepts connections to `address`, or accepted them at most `age_max` scans ago.
    fn is_covered(&self, address: SocketAddr, age_max: u64) -> bool {
        let wildcard = match address.ip() {
            IpAddr::V4(_) => IpAddr::from(Ipv4Addr::UNSPECIFIED),
            IpAddr::V6(_) => IpAddr::from(Ipv6Addr::UNSPECIFIED),
        };
        let covers = |key| self.listeners.get(&key).is_some_and(|seen| self.scan - seen <= age_max);
        covers(address) || covers(SocketAddr::new(wildcard, address.port()))
    }
}

/// Which ends of a connection have an address that a listener covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ListeningEnds {
    local: bool,
    remote: bool,
}

impl ListeningEnds {
    const NEITHER: Self = Self { local: false, remote: false };

    /// Returns the direction: the end with a listener is the server. `is_ephemeral` says whether the kernel can have chosen
    /// the local port.
    fn direction(self, is_ephemeral: bool) -> Option<Direction> {
        match (self.local, self.remote) {
            (true, false) => Some(Direction::Incoming),
            (false, true) => Some(Direction::Outgoing),
            (true, true) => None,
            (false, false) => is_ephemeral.then_some(Direction::Outgoing),
        }
    }
}

/// Addresses at which a listener accepts connections. An IPv6 wildcard covers IPv4 too, unless the listener is `v6_only`.
fn covered(listener: &InetSocket) -> impl Iterator<Item = SocketAddr> + use<> {
    let is_dual = listener.local.ip() == IpAddr::from(Ipv6Addr::UNSPECIFIED)
        && listener.state != SocketState::Listen { v6_only: true };
    let v4 = is_dual.then(|| SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), listener.local.port()));
    [listener.local].into_iter().chain(v4)
}

#[cfg(test)]
mod tests {
    use topology::model::fact::Protocol;

    use super::*;

    const INCOMING: Option<Direction> = Some(Direction::Incoming);
    const OUTGOING: Option<Direction> = Some(Direction::Outgoing);

    const RANGE: RangeInclusive<u16> = 32768..=60999;

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("a valid address in the test table")
    }

    /// A listener at `"*:80"` or `"[::]:80"`. A `!` at the end means IPv6 only.
    fn listener(text: &str) -> InetSocket {
        let v6_only = text.ends_with('!');
        let local = address(&text.trim_end_matches('!').replace('*', "0.0.0.0"));
        InetSocket {
            local,
            remote: address("0.0.0.0:0"),
            protocol: Protocol::Tcp,
            state: SocketState::Listen { v6_only },
            inode: 1,
            cookie: None,
            counters: None,
            direction: None,
        }
    }

    /// A connection such as `"127.0.0.1:80 10.0.0.1:40000"`: local address, then remote address.
    fn connection(text: &str) -> InetSocket {
        let (local, remote) = text.split_once(' ').expect("two addresses");
        InetSocket {
            local: address(local),
            remote: address(remote),
            protocol: Protocol::Tcp,
            state: SocketState::Established,
            inode: 2,
            cookie: None,
            counters: None,
            direction: None,
        }
    }

    fn directions(
        classifier: &mut DirectionClassifier,
        listeners: &[&str],
        connections: &[&str],
    ) -> Vec<Option<Direction>> {
        let listeners: Vec<_> = listeners.iter().map(|text| listener(text)).collect();
        let connections: Vec<_> = connections.iter().map(|text| connection(text)).collect();
        let directed = classifier.classify(&listeners, &connections, &RANGE, |_| None);
        directed.iter().map(|connection| connection.direction).collect()
    }

    #[test]
    fn the_end_with_a_listener_is_the_server() {
        let cases: [(&[&str], &str, Option<Direction>); 15] = [
            // columns: listeners, local and remote address of a connection, expected direction
            (&["*:40000"], "10.0.0.1:40000 10.0.0.2:80", INCOMING),
            (&["10.0.0.1:40000"], "10.0.0.1:40000 10.0.0.2:80", INCOMING),
            (&["10.0.0.9:40000"], "10.0.0.1:40000 10.0.0.2:80", OUTGOING), // listener of another address
            (&["[::]:40000"], "10.0.0.1:40000 10.0.0.2:80", INCOMING),
            (&["[::]:40000!"], "10.0.0.1:40000 10.0.0.2:80", OUTGOING),
            (&["[::]:40000!"], "[fd00::1]:40000 [fd00::2]:80", INCOMING),
            (&["*:40000"], "[fd00::1]:40000 [fd00::2]:80", OUTGOING),
            (&["[::1]:40000"], "[::1]:40000 [::1]:80", INCOMING),
            (&["127.0.0.1:50000"], "127.0.0.1:80 127.0.0.1:50000", OUTGOING), // local server, seen from the client
            (&["*:50000"], "127.0.0.1:80 127.0.0.2:50000", OUTGOING),         // 127.0.0.2 is in this namespace too
            (&["*:50000"], "10.0.0.1:80 10.0.0.2:50000", None),               // 10.0.0.2 is another host
            (&["*:50000", "10.0.0.2:1"], "10.0.0.1:80 10.0.0.2:50000", OUTGOING), // 10.0.0.2 is in this namespace
            (&["*:4001"], "10.0.0.1:4001 10.0.0.2:4001", None),               // the other host probably listens too
            (&["*:80", "*:50000"], "127.0.0.1:80 127.0.0.1:50000", None),     // both listen
            (&["*:80", "*:50000"], "127.0.0.1:50000 127.0.0.1:80", None),
        ];
        for (listeners, connection, want) in cases {
            let got = directions(&mut DirectionClassifier::default(), listeners, &[connection]);
            assert_eq!(got, [want], "{connection} with {listeners:?}");
        }
    }

    #[test]
    fn without_listeners_only_a_port_that_the_kernel_chose_belongs_to_a_client() {
        let cases = [
            ("10.0.0.1:40000 10.0.0.2:443", OUTGOING),
            ("10.0.0.1:40000 10.0.0.2:50000", OUTGOING),
            ("10.0.0.1:443 10.0.0.2:40000", None),
            ("10.0.0.1:700 10.0.0.2:2049", None), // a client of NFS
            ("10.0.0.1:179 10.0.0.2:179", None),
        ];
        for (connection, want) in cases {
            assert_eq!(directions(&mut DirectionClassifier::default(), &[], &[connection]), [want], "{connection}");
        }
    }

    #[test]
    fn a_closing_connection_between_two_ephemeral_ports_needs_a_listener() {
        for (ends, want) in [("10.0.0.1:40000 10.0.0.2:443", OUTGOING), ("10.0.0.1:40000 10.0.0.2:50000", None)] {
            let socket = InetSocket { state: SocketState::FinWait1, ..connection(ends) };
            let mut classifier = DirectionClassifier::default();
            assert_eq!(classifier.classify(&[], &[socket], &RANGE, |_| None)[0].direction, want, "{ends}");
            assert_eq!(classifier.direction_of_ended(socket.local, socket.remote, false, &RANGE), want, "{ends}");
        }
    }

    #[test]
    fn the_kernel_knows_the_direction_of_a_connection_from_a_listening_port() {
        let listeners = [listener("*:4001"), listener("*:4002")];
        for ends in ["10.0.0.1:4001 10.0.0.2:4001", "127.0.0.1:4001 127.0.0.1:4002", "10.0.0.1:700 10.0.0.2:2049"] {
            let mut classifier = DirectionClassifier::default();
            let mut scan = |direction, tracked| {
                let sockets = [InetSocket { direction, ..connection(ends) }];
                classifier.classify(&listeners, &sockets, &RANGE, |_| tracked)[0].direction
            };
            assert_eq!(scan(None, OUTGOING), OUTGOING, "{ends}: by conntrack");
            assert_eq!(scan(None, None), OUTGOING, "{ends}: remembered");
            assert_eq!(scan(INCOMING, OUTGOING), INCOMING, "{ends}: a new connection with the same addresses");
            assert_eq!(scan(None, None), INCOMING, "{ends}: remembered");
            assert_eq!(scan(OUTGOING, None), OUTGOING, "{ends}: by the socket");
        }
    }

    #[test]
    fn a_closed_listener_is_remembered_and_its_connections_keep_their_direction() {
        let mut classifier = DirectionClassifier::default();
        let early = "10.0.0.1:40000 10.0.0.2:80";
        let late = "10.0.0.1:40000 10.0.0.3:80";
        assert_eq!(directions(&mut classifier, &["*:40000"], &[]), []);
        // The server closed its listener after it accepted the connection, so scans show the connection without the
        // listener.
        for _ in 0..=REMEMBER_SCANS {
            assert_eq!(directions(&mut classifier, &[], &[early]), [INCOMING]);
        }
        // The listener is forgotten. A new connection from the same port is outgoing, but the first connection stays
        // incoming.
        assert_eq!(directions(&mut classifier, &[], &[early, late]), [INCOMING, OUTGOING]);
        // The direction is forgotten when the connection ends.
        assert_eq!(directions(&mut classifier, &[], &[]), []);
        assert_eq!(directions(&mut classifier, &[], &[early]), [OUTGOING]);
    }

    #[test]
    fn the_number_of_remembered_listeners_and_directions_is_limited() {
        let mut classifier = DirectionClassifier::default();
        let many = u16::try_from(REMEMBERED_MAX + 100).expect("a port");
        let listeners: Vec<_> = (1..=many).map(|port| format!("*:{port}")).collect();
        let listeners: Vec<_> = listeners.iter().map(String::as_str).collect();
        directions(&mut classifier, &listeners, &[]);
        let ends: Vec<_> = (1..=many).map(|port| format!("10.0.0.1:{port} 10.0.0.2:40000")).collect();
        let ends: Vec<_> = ends.iter().map(String::as_str).collect();
        directions(&mut classifier, &[], &ends);
        assert_eq!(classifier.held.len(), HELD_MAX);
        directions(&mut classifier, &[], &[]);
        assert_eq!((classifier.held.len(), classifier.listeners.len()), (0, 0));
    }
}
