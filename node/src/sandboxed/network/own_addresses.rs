//! Chooses the addresses that this peer publishes. A host can have hundreds, and many of them lead nowhere from outside.

use std::net::{IpAddr, SocketAddr};

use gossip::wire::peer_record::ADDRESSES_MAX;
use topology::model::fact::InterfaceAddress;

/// How likely an address leads other hosts to this peer. The best kind is first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AddressKind {
    /// Given with `--advertise-addr`.
    Advertised,
    /// It connects this host with a network.
    Ordinary,
    /// It has no network. A cloud or a VPN gives a host one such address. But all hosts of a Kubernetes cluster can have the same
    /// ones, one for each service. So an address is worse if its interface has more of them.
    Single {
        on_interface: usize,
    },
    /// It belongs to a local bridge. Many hosts have the same one.
    Bridge,
    /// Only a peer that knows the interface can dial it.
    LinkLocal,
    Loopback,
}

/// Ranks the addresses of this peer.
#[derive(Debug, Default)]
pub(super) struct OwnAddresses {
    /// Addresses that a router or a container runtime forwards to this peer.
    pub(super) advertised: Vec<SocketAddr>,
    /// The addresses of this host's interfaces.
    pub(super) interfaces: Vec<InterfaceAddress>,
}

impl OwnAddresses {
    /// The addresses to publish, in the order in which other peers try them.
    ///
    /// On another host, a loopback address leads to that host itself. Peers on this host can use the other addresses too. So
    /// loopback addresses are published only if there are no others, except link-local ones.
    pub(super) fn in_dial_order(&self, listens: &[SocketAddr]) -> Vec<SocketAddr> {
        let mut ranked: Vec<_> =
            self.advertised.iter().chain(listens).map(|address| (self.kind(*address), *address)).collect();
        if ranked.iter().any(|(kind, _)| *kind < AddressKind::LinkLocal) {
            ranked.retain(|(kind, _)| *kind != AddressKind::Loopback);
        }
        ranked.sort_unstable();
        ranked.dedup();
        ranked.into_iter().take(ADDRESSES_MAX).map(|(_, address)| address).collect()
    }

    /// Whether an address belongs in DNS. Another host that dials a loopback or a bridge address would reach itself.
    pub(super) fn is_for_other_hosts(&self, address: SocketAddr) -> bool {
        self.kind(address) < AddressKind::Bridge
    }

    fn kind(&self, address: SocketAddr) -> AddressKind {
        let ip = address.ip();
        match self.interfaces.iter().find(|interface| interface.address == ip) {
            _ if self.advertised.contains(&address) => AddressKind::Advertised,
            _ if ip.is_loopback() => AddressKind::Loopback,
            _ if matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()) => AddressKind::LinkLocal,
            Some(own) if own.local_bridge().is_some() => AddressKind::Bridge,
            Some(own) if own.has_neighbours() => AddressKind::Ordinary,
            Some(own) => AddressKind::Single {
                on_interface: self.interfaces.iter().filter(|interface| interface.interface == own.interface).count(),
            },
            // The list of interfaces has a limit, and keeps the most useful addresses.
            None => AddressKind::Single { on_interface: usize::MAX },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    fn on(interface: &str, address: &str, prefix: u8) -> InterfaceAddress {
        InterfaceAddress::new(interface, address.parse().unwrap(), prefix)
    }

    fn published(own: &OwnAddresses) -> Vec<SocketAddr> {
        let listens: Vec<_> = own.interfaces.iter().map(|interface| SocketAddr::new(interface.address, 4030)).collect();
        own.in_dial_order(&listens.repeat(2))
    }

    #[test]
    fn addresses_that_other_hosts_reach_are_dialled_first() {
        let interfaces = vec![
            on("lo", "127.0.0.1", 8),
            on("eth0", "fe80::1", 64),
            on("docker0", "172.17.0.1", 16),
            on("wg0", "100.64.0.7", 32),
            on("eth0", "2001:db8::7", 64),
            on("eth0", "192.0.2.7", 24),
        ];
        let own = OwnAddresses { advertised: vec![parse("203.0.113.1:14030")], interfaces };
        let reachable = ["203.0.113.1:14030", "192.0.2.7:4030", "[2001:db8::7]:4030", "100.64.0.7:4030"].map(parse);
        let local = ["172.17.0.1:4030", "[fe80::1]:4030"].map(parse);
        assert_eq!(published(&own), [&reachable[..], &local].concat());
        assert_eq!(reachable.map(|address| own.is_for_other_hosts(address)), [true; 4]);
        assert_eq!(local.map(|address| own.is_for_other_hosts(address)), [false; 2]);
    }

    #[test]
    fn the_addresses_of_services_do_not_displace_that_of_the_host() {
        for prefix in [24, 32] {
            let services = (1..=100).map(|last| on("kube-ipvs0", &format!("10.96.0.{last}"), 32));
            let interfaces = services.chain([on("eth0", "192.0.2.7", prefix)]).collect();
            let addresses = published(&OwnAddresses { advertised: Vec::new(), interfaces });
            assert_eq!((addresses.len(), addresses[0]), (ADDRESSES_MAX, parse("192.0.2.7:4030")), "/{prefix}");
        }
    }

    #[test]
    fn loopback_addresses_are_published_only_if_no_other_address_can_be_dialled() {
        let loopback = parse("127.0.0.1:4030");
        for (other, is_published) in [("192.0.2.7:4030", false), ("[::1]:4030", true), ("[fe80::1]:4030", true)] {
            let published = OwnAddresses::default().in_dial_order(&[loopback, parse(other)]);
            assert_eq!(published.contains(&loopback), is_published, "beside {other}");
        }
    }
}
