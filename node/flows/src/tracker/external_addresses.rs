//! Selects the remote addresses that are outside this host. Names are looked up only for these addresses.

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;

use topology::model::fact::{InterfaceAddress, LocalBridge};

/// Remembers which remote addresses belong to this host.
#[derive(Debug, Default)]
pub(super) struct ExternalAddresses {
    /// The remote addresses in the last call that belong to this host.
    own: BTreeSet<IpAddr>,
}

impl ExternalAddresses {
    /// The addresses in `remotes` that are outside this host. `networks` are the addresses of all namespaces of this
    /// host.
    ///
    /// A container often ends before the flows to it. So the container's address still belongs to this host as long as
    /// a flow leads to that address. All addresses in the network of a container runtime's bridge also belong to this
    /// host.
    pub(super) fn select<'a>(
        &mut self,
        remotes: BTreeSet<IpAddr>,
        networks: impl Iterator<Item = &'a InterfaceAddress> + Clone,
    ) -> BTreeSet<IpAddr> {
        let assigned: HashSet<IpAddr> = networks.clone().map(|network| network.address.to_canonical()).collect();
        let is_of_containers = |network: &&InterfaceAddress| network.local_bridge() == Some(LocalBridge::Containers);
        let bridges: Vec<&InterfaceAddress> = networks.filter(is_of_containers).collect();
        let is_own = |address: &IpAddr| {
            assigned.contains(address)
                || self.own.contains(address)
                || bridges.iter().any(|bridge| bridge.contains(*address))
        };
        let (own, external) = remotes.into_iter().partition(is_own);
        self.own = own;
        external
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(text: &str) -> BTreeSet<IpAddr> {
        text.split_whitespace().map(|address| address.parse().expect("an address")).collect()
    }

    fn network(text: &str) -> InterfaceAddress {
        let (interface, rest) = text.split_once(' ').expect("an interface");
        let (address, prefix) = rest.split_once('/').expect("a prefix");
        InterfaceAddress::new(interface, address.parse().expect("an address"), prefix.parse().expect("a number"))
    }

    #[test]
    fn addresses_of_this_host_and_its_containers_are_not_external() {
        let cases: [(&[&str], &str, &str); 8] = [
            // networks, remote addresses, external addresses
            (&[], "172.17.0.2 192.0.2.1", "172.17.0.2 192.0.2.1"),
            (&["eth0 192.168.1.5/24"], "192.168.1.5 192.168.1.6", "192.168.1.6"),
            (&["eth0 10.0.0.1/24", "eth0 172.20.0.2/16"], "172.20.0.2 172.20.0.3 10.0.0.1", "172.20.0.3"),
            (&["docker0 172.17.0.1/16"], "172.17.0.1 172.17.255.9 172.18.0.1", "172.18.0.1"),
            (&["br-0123456789ab 172.18.0.1/16"], "172.18.0.7 172.19.0.7", "172.19.0.7"),
            (&["br-lan 192.168.1.1/24"], "192.168.1.1 192.168.1.6", "192.168.1.6"),
            (&["docker0 fd00:1::1/64"], "fd00:1::2 fd00:2::2 172.17.0.2", "fd00:2::2 172.17.0.2"),
            (&["docker0 0.0.0.0/0"], "192.0.2.1 2001:db8::1", "2001:db8::1"),
        ];
        for (networks, remotes, want) in cases {
            let networks: Vec<InterfaceAddress> = networks.iter().map(|text| network(text)).collect();
            let got = ExternalAddresses::default().select(addresses(remotes), networks.iter());
            assert_eq!(got, addresses(want), "{remotes} on {networks:?}");
        }
    }

    #[test]
    fn an_address_of_this_host_stays_its_own_until_no_flow_leads_there() {
        let mut external = ExternalAddresses::default();
        let container = network("eth0 172.20.0.2/16");
        let mut select =
            |remotes: &str, networks: &[InterfaceAddress]| external.select(addresses(remotes), networks.iter());
        let both = "172.20.0.2 192.0.2.1";
        assert_eq!(select(both, std::slice::from_ref(&container)), addresses("192.0.2.1"));
        assert_eq!(select(both, &[]), addresses("192.0.2.1"), "its container has ended");
        assert_eq!(select("192.0.2.1", &[]), addresses("192.0.2.1"));
        assert_eq!(select(both, &[]), addresses(both), "another machine can have it now");
    }
}
