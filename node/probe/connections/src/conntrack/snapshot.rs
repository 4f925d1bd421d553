//! The translations of a host: its own, followed by those of its [balancers](super::balancers).

use flows::{AddressTranslation, SocketAddresses, TranslationLookup, UdpFlow};
use topology::model::fact::{Direction, Protocol};

use super::{ConntrackEntry, ConntrackTuple, NamespaceConntrack};
use crate::netlink::DumpExtent;

/// The conntrack entries of the host and its balancers, from one round. The default has no translations.
#[derive(Debug, Default)]
pub struct ConntrackSnapshot {
    host: Option<NamespaceConntrack>,
    balancers: Vec<NamespaceConntrack>,
}

impl ConntrackSnapshot {
    /// Dump the host last. Then it has the first part of each connection that a balancer has.
    #[must_use]
    pub fn new(host: NamespaceConntrack, balancers: Vec<NamespaceConntrack>) -> Self {
        Self { host: Some(host), balancers }
    }

    /// Whether a dump was cut off at its limit.
    pub(super) fn is_truncated(&self) -> bool {
        self.host.iter().chain(&self.balancers).any(|namespace| namespace.extent == DumpExtent::Truncated)
    }

    /// The flows that may have no socket on this host: UDP, SCTP, and forwarded TCP connections.
    pub fn udp_flows(&self) -> impl Iterator<Item = UdpFlow> {
        let entries =
            self.entries().filter(|entry| entry.original.protocol != Protocol::Tcp || entry.hides_both_ends());
        entries.map(|entry| UdpFlow {
            protocol: entry.original.protocol,
            client: entry.original.source,
            requested: entry.original.destination,
            server: entry.reply.source,
            translated_client: entry.reply.destination,
            has_reply: entry.replied,
            is_stream: entry.assured,
            has_ended: entry.closed,
        })
    }

    /// Whether an open connection has a translation that `earlier` lacks.
    pub(crate) fn has_new_translations(&self, earlier: &Self) -> bool {
        let mut open = self.entries().filter(|entry| entry.is_translated() && !entry.closed);
        open.any(|entry| earlier.dumped(entry.socket(Direction::Outgoing)).is_none())
    }

    /// The dumped entries. The two entries of a connection through the host and a balancer are joined.
    fn entries(&self) -> impl Iterator<Item = ConntrackEntry> {
        let goes_on = |entry: &ConntrackEntry| {
            let next = entry.reply.mirrored().socket(Direction::Outgoing);
            self.balancers.iter().any(|balancer| balancer.table.translation(next).is_some())
        };
        let joined = |entry: &ConntrackEntry| {
            let previous = entry.original.mirrored().socket(Direction::Incoming);
            match self.host.as_ref().and_then(|host| host.table.translation(previous)) {
                Some(AddressTranslation { source, destination }) => {
                    ConntrackEntry { original: ConntrackTuple { source, destination, ..entry.original }, ..*entry }
                }
                None => *entry,
            }
        };
        let of_host = self.host.iter().flat_map(|host| host.table.entries());
        let of_balancers = self.balancers.iter().flat_map(|balancer| balancer.table.entries());
        let balanced = of_balancers.filter(|entry| entry.is_translated()).map(joined);
        of_host.filter(move |entry| !goes_on(entry)).copied().chain(balanced)
    }

    /// Follows a connection from one of its sockets through the host and a balancer. `find` looks it up in one of them.
    fn follow(
        &self,
        socket: SocketAddresses,
        find: impl Fn(&NamespaceConntrack, SocketAddresses) -> Option<AddressTranslation>,
    ) -> Option<AddressTranslation> {
        let host = self.host.as_ref()?;
        let in_balancers = |socket: SocketAddresses| {
            let mut in_reach = self.balancers.iter().filter(|balancer| balancer.is_in_network_of(socket.remote.ip()));
            in_reach.find_map(|balancer| find(balancer, socket))
        };
        match socket.direction {
            Direction::Outgoing => {
                let first = find(host, socket);
                let next = |first: AddressTranslation| SocketAddresses {
                    local: first.source,
                    remote: first.destination,
                    ..socket
                };
                in_balancers(first.map_or(socket, next)).or(first)
            }
            Direction::Incoming => {
                let last = in_balancers(socket);
                let previous = |last: AddressTranslation| SocketAddresses {
                    local: last.destination,
                    remote: last.source,
                    ..socket
                };
                find(host, last.map_or(socket, previous)).or(last)
            }
        }
    }
}

impl TranslationLookup for ConntrackSnapshot {
    fn ask(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        self.follow(socket, NamespaceConntrack::ask)
    }

    fn dumped(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        self.follow(socket, |namespace, socket| namespace.table.translation(socket))
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use topology::model::fact::InterfaceAddress;

    use super::*;

    fn at(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    /// A translated connection: client, requested address, server, and the client's address as the server sees it.
    fn entry(client: &str, requested: &str, server: &str, translated_client: &str) -> ConntrackEntry {
        let tuple = |source, destination| ConntrackTuple {
            protocol: Protocol::Tcp,
            source: at(source),
            destination: at(destination),
        };
        let original = tuple(client, requested);
        let reply = tuple(server, translated_client);
        ConntrackEntry { original, reply, zone: 0, replied: true, assured: true, closed: false }
    }

    fn namespace(entries: &[ConntrackEntry]) -> NamespaceConntrack {
        let networks = [([172, 18, 0, 2], 16), ([10, 255, 0, 2], 24)]
            .map(|(own, prefix)| InterfaceAddress::new("eth0", own.into(), prefix));
        NamespaceConntrack::new(entries.to_vec(), DumpExtent::Whole, networks.into())
            .expect("anybody may open the socket")
    }

    /// `client > server` is the socket of the client, and `server < client` that of the server.
    fn socket(text: &str) -> SocketAddresses {
        let words = Vec::from_iter(text.split(' '));
        let direction = if words[1] == ">" { Direction::Outgoing } else { Direction::Incoming };
        SocketAddresses { protocol: Protocol::Tcp, direction, local: at(words[0]), remote: at(words[2]) }
    }

    fn text(translation: AddressTranslation) -> String {
        format!("{} {}", translation.source, translation.destination)
    }

    #[test]
    fn a_connection_is_followed_through_the_host_and_a_balancer() {
        let published = entry("192.0.2.7:4000", "10.0.0.9:80", "172.18.0.2:80", "192.0.2.7:4000");
        let balanced = entry("192.0.2.7:4000", "172.18.0.2:80", "10.255.0.5:80", "10.255.0.2:4000");
        let snapshot = ConntrackSnapshot::new(namespace(&[published]), vec![namespace(&[balanced])]);
        let cases = [
            ("192.0.2.7:4000 > 10.0.0.9:80", Some("10.255.0.2:4000 10.255.0.5:80")),
            ("10.255.0.5:80 < 10.255.0.2:4000", Some("192.0.2.7:4000 10.0.0.9:80")),
            ("192.0.2.7:4000 < 10.0.0.9:80", None),
        ];
        for (of, want) in cases {
            assert_eq!(snapshot.dumped(socket(of)).map(text).as_deref(), want, "{of}");
        }
        let forwarded = Vec::from_iter(snapshot.udp_flows().map(|flow| (flow.requested, flow.server)));
        assert_eq!(forwarded, [(at("10.0.0.9:80"), at("10.255.0.5:80"))]);
        assert!(snapshot.has_new_translations(&ConntrackSnapshot::default()));
        assert!(!snapshot.has_new_translations(&snapshot));
    }
}
