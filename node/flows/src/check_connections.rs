//! The connections with which peers check sites. They make no flows, and their requests are not counted.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use topology::Netns;
use topology::model::fact::{Direction, Listener};

use crate::{EndedConnections, SocketEnd};

/// The address from which the source `certificates` connects over loopback. It keeps these connections apart from real clients, in the
/// log of a server and in its metrics.
pub const CERTIFICATE_CLIENT: Ipv4Addr = Ipv4Addr::new(127, 40, 40, 1);

/// Recognises both ends of the checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckConnections {
    /// The listeners that get checks, each with the addresses from which nothing else connects to it.
    servers: BTreeSet<(Netns, u16, IpAddr)>,
    /// The addresses that this peer calls, with its namespace.
    destinations: BTreeSet<(Netns, SocketAddr)>,
}

impl CheckConnections {
    /// Adds the connections from `source` to a listener.
    pub fn add(&mut self, listener: &Listener, source: IpAddr) {
        self.servers.insert((listener.key.netns, listener.key.port, source));
    }

    /// Adds an address that this peer calls. Its process usually shows whose connection it is, but a check can end before a scan has
    /// found the owner of its socket.
    pub fn add_destination(&mut self, netns: Netns, address: SocketAddr) {
        self.destinations.insert((netns, address));
    }

    /// Whether this end of a connection belongs to a check. `port` is its local port.
    pub fn contains(&self, netns: Netns, direction: Direction, port: u16, remote: IpAddr) -> bool {
        direction == Direction::Incoming && self.servers.contains(&(netns, port, remote.to_canonical()))
    }

    /// Whether an open socket belongs to a check.
    pub fn has_socket(&self, netns: Netns, socket: &SocketEnd) -> bool {
        self.contains(netns, socket.direction, socket.local.port(), socket.remote.ip())
            || (socket.owner.is_none() && self.destinations.contains(&(netns, socket.remote)))
            || is_handshake(socket.local.ip(), socket.remote.ip())
    }

    /// Whether ended connections belong to a check.
    pub fn has_ended(&self, ended: &EndedConnections) -> bool {
        let is_unknown_client = ended.task.is_none() && ended.direction == Direction::Outgoing;
        self.contains(ended.netns, ended.direction, ended.port, ended.remote)
            || (is_unknown_client && self.destinations.contains(&(ended.netns, (ended.remote, ended.port).into())))
            || is_handshake(ended.local, ended.remote)
    }
}

/// Whether the source `certificates` has made a connection.
fn is_handshake(local: IpAddr, remote: IpAddr) -> bool {
    local == CERTIFICATE_CLIENT || remote.to_canonical() == CERTIFICATE_CLIENT
}

#[cfg(test)]
mod tests {
    use topology::ProcessId;
    use topology::model::fact::Protocol;

    use super::*;

    #[test]
    fn a_connection_to_a_site_is_a_check_only_while_it_has_no_known_owner() {
        let [local, remote] = ["10.0.0.1:50000", "10.0.0.1:443"].map(|address| address.parse().unwrap());
        let mut checks = CheckConnections::default();
        checks.add_destination(Netns(1), remote);
        for (netns, owner, want) in
            [(1, None, true), (2, None, false), (1, Some(ProcessId { pid: 8, start: 1 }), false)]
        {
            let direction = Direction::Outgoing;
            let socket = SocketEnd {
                cookie: None,
                protocol: Protocol::Tcp,
                direction,
                local,
                remote,
                owner,
                is_open: true,
                info: None,
            };
            assert_eq!(checks.has_socket(Netns(netns), &socket), want, "{netns} {owner:?}");
        }
    }
}
