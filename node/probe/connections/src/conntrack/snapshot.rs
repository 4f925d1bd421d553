//! The translations of a host: its own, followed by those of its [balancers](super::balancers).

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use flows::{AddressTranslation, SocketAddresses, TranslationLookup, UdpFlow};
use probe_base::truncate::first;
use topology::model::fact::{Direction, Protocol};

use super::{ConntrackEntry, ConntrackTuple, NamespaceConntrack};
use crate::netlink::DumpExtent;

/// Maximum number of different translations for one pair of addresses, for example the backends of one service. Those with
/// the most connections are kept.
pub(super) const TRANSLATIONS_MAX: usize = 64;

/// What one round of the source has read. The default has no translations.
#[derive(Debug, Default)]
pub struct ConntrackSnapshot {
    host: Option<NamespaceConntrack>,
    balancers: Vec<NamespaceConntrack>,
    /// By the addresses of a socket without the client port.
    for_any_port: HashMap<SocketAddresses, Vec<(AddressTranslation, u32)>>,
    /// Whether an address leads to more than [`TRANSLATIONS_MAX`] servers.
    pub(super) has_omitted_servers: bool,
}

impl ConntrackSnapshot {
    /// Dump the host last. Then it has the first part of each connection that a balancer has.
    #[must_use]
    pub fn new(host: NamespaceConntrack, balancers: Vec<NamespaceConntrack>) -> Self {
        let mut snapshot = Self { host: Some(host), balancers, ..Self::default() };
        for (socket, counts) in count_translations(snapshot.entries()) {
            let translation = |((destination, source), count)| (AddressTranslation { source, destination }, count);
            let mut translations = Vec::from_iter(counts.into_iter().map(translation));
            if translations.len() > TRANSLATIONS_MAX {
                translations.sort_by_key(|(_, count)| Reverse(*count));
            }
            let (kept, omitted) = first(translations, TRANSLATIONS_MAX);
            // A server cannot distinguish several clients behind one address. So there, the limit loses no edge.
            snapshot.has_omitted_servers |= omitted > 0 && socket.direction == Direction::Outgoing;
            snapshot.for_any_port.insert(socket, kept);
        }
        snapshot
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
        let in_balancers = |socket| self.balancers.iter().find_map(|balancer| find(balancer, socket));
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

    fn dumped_for_any_port(&self, socket: SocketAddresses) -> Vec<(AddressTranslation, u32)> {
        self.for_any_port.get(&socket.without_client_port()).cloned().unwrap_or_default()
    }
}

/// Numbers of connections, by the destination and the source of their translation. So their order does not depend on that of the dump.
type TranslationCounts = BTreeMap<(SocketAddr, SocketAddr), u32>;

/// Counts the TCP connections that differ only in their client port, for both of their ends.
fn count_translations(entries: impl Iterator<Item = ConntrackEntry>) -> HashMap<SocketAddresses, TranslationCounts> {
    let mut all = HashMap::<SocketAddresses, TranslationCounts>::new();
    for entry in entries.filter(|entry| entry.original.protocol == Protocol::Tcp) {
        for socket in [Direction::Outgoing, Direction::Incoming].map(|direction| entry.socket(direction)) {
            let Some(translation) = entry.translation(socket) else { continue };
            let AddressTranslation { source, destination } = translation.without_client_port();
            *all.entry(socket.without_client_port()).or_default().entry((destination, source)).or_default() += 1;
        }
    }
    all
}

#[cfg(test)]
mod tests {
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
        NamespaceConntrack::new(entries.to_vec(), DumpExtent::Whole).expect("anybody may open the socket")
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
    fn connections_that_differ_only_in_their_client_port_are_counted_together() {
        let entries = [
            entry("172.17.0.2:4000", "10.0.0.9:80", "172.17.0.9:8000", "172.17.0.1:4000"),
            entry("172.17.0.2:4001", "10.0.0.9:80", "172.17.0.9:8000", "172.17.0.1:4001"),
            // One service with two servers.
            entry("172.17.0.2:4003", "10.96.0.1:443", "172.17.0.6:443", "172.17.0.2:4003"),
            entry("172.17.0.2:4002", "10.96.0.1:443", "172.17.0.5:443", "172.17.0.2:4002"),
            entry("172.17.0.2:4004", "10.96.0.1:443", "172.17.0.5:443", "172.17.0.2:4004"),
            // Two clients behind the same address.
            entry("172.17.0.3:4000", "10.0.0.9:81", "172.17.0.9:8001", "172.17.0.1:4000"),
            entry("172.17.0.4:4000", "10.0.0.9:81", "172.17.0.9:8001", "172.17.0.1:4001"),
        ];
        let snapshot = ConntrackSnapshot::new(namespace(&entries), Vec::new());
        let cases: [(&str, &[&str]); 6] = [
            ("172.17.0.2:7 > 10.0.0.9:80", &["172.17.0.1:0 172.17.0.9:8000 2"]),
            ("172.17.0.2:7 > 10.96.0.1:443", &["172.17.0.2:0 172.17.0.5:443 2", "172.17.0.2:0 172.17.0.6:443 1"]),
            ("172.17.0.8:7 > 10.0.0.9:80", &[]),
            ("172.17.0.9:8000 < 172.17.0.1:7", &["172.17.0.2:0 10.0.0.9:80 2"]),
            ("172.17.0.9:8001 < 172.17.0.1:7", &["172.17.0.3:0 10.0.0.9:81 1", "172.17.0.4:0 10.0.0.9:81 1"]),
            ("172.17.0.9:8000 < 10.1.1.1:7", &[]),
        ];
        for (of, want) in cases {
            let found = snapshot.dumped_for_any_port(socket(of)).into_iter();
            assert_eq!(Vec::from_iter(found.map(|(one, count)| format!("{} {count}", text(one)))), want, "{of}");
        }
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

    #[test]
    fn an_address_with_too_many_servers_keeps_the_most_used() {
        for servers in [TRANSLATIONS_MAX, 200] {
            // The last ten servers have two connections each.
            let connection = |(port, server)| {
                let client = format!("172.17.0.2:{port}");
                entry(&client, "10.96.0.1:443", &format!("10.1.0.{server}:443"), &client)
            };
            let entries = Vec::from_iter((4000..).zip((0..servers).chain(servers - 10..servers)).map(connection));
            let snapshot = ConntrackSnapshot::new(namespace(&entries), Vec::new());
            let kept = snapshot.dumped_for_any_port(socket("172.17.0.2:7 > 10.96.0.1:443"));
            let busy = kept.iter().filter(|(_, count)| *count == 2).count();
            assert_eq!((kept.len(), busy), (TRANSLATIONS_MAX, 10));
            assert_eq!(snapshot.has_omitted_servers, servers > TRANSLATIONS_MAX);
        }
    }
}
