//! Decides which addresses a peer without a secret refuses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use ipnet::{IpNet, Ipv4Net};
use parking_lot::RwLock;

/// The addresses for carrier-grade NAT (RFC 6598). VPNs use them too.
const SHARED: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10);

/// The addresses that cannot join, are not dialled, and need a token for the page. Clones share their exceptions.
///
/// The default contains no address. It is for a mesh with a secret.
#[derive(Clone, Debug, Default)]
pub struct UntrustedAddresses(Option<Arc<RwLock<Exceptions>>>);

/// The public addresses that are trusted.
#[derive(Debug, Default)]
struct Exceptions {
    allowed: Vec<IpNet>,
    /// The addresses of each peer of the command line, by its position. Discovery limits their number.
    named: BTreeMap<usize, BTreeSet<IpAddr>>,
    /// The addresses of this host, and the IPv6 networks of its LANs.
    local: Vec<IpNet>,
}

impl UntrustedAddresses {
    /// All public addresses outside the `allowed` networks.
    pub fn public_except(allowed: Vec<IpNet>) -> Self {
        Self(Some(Arc::new(RwLock::new(Exceptions { allowed, ..Exceptions::default() }))))
    }

    /// The networks that it was [created](Self::public_except) with. `None` for the default.
    pub fn allowed(&self) -> Option<Vec<IpNet>> {
        Some(self.0.as_ref()?.read().allowed.clone())
    }

    /// Whether the address is untrusted. An unspecified address stands for an unknown one, so no exception applies to it.
    pub fn contains(&self, address: IpAddr) -> bool {
        let Some(exceptions) = &self.0 else { return false };
        let address = address.to_canonical();
        let exceptions = exceptions.read();
        let is_admitted = is_private(address)
            || exceptions.allowed.iter().chain(&exceptions.local).any(|network| network.contains(&address))
            || exceptions.named.values().any(|addresses| addresses.contains(&address));
        !is_admitted || address.is_unspecified()
    }

    /// Replaces the addresses of the peer at this position of the command line.
    pub fn set_named_peer(&self, position: usize, addresses: impl IntoIterator<Item = IpAddr>) {
        let Some(exceptions) = &self.0 else { return };
        exceptions
            .write()
            .named
            .insert(position, addresses.into_iter().map(|address| address.to_canonical()).collect());
    }

    /// Replaces the addresses of this host. Each has the name of its interface and the length of its prefix.
    ///
    /// Machines on a LAN also have global IPv6 addresses. So the IPv6 networks of an interface are admitted if it has a private
    /// IPv4 address and no public one. Other interfaces do not count, because hosting providers put several customers into one /64.
    pub fn set_interfaces<'a>(&self, addresses: impl IntoIterator<Item = (&'a str, IpAddr, u8)>) {
        let Some(exceptions) = &self.0 else { return };
        let mut is_lan = BTreeMap::new();
        let mut networks = Vec::new();
        for (label, address, prefix) in addresses {
            let interface = label.split(':').next().unwrap_or(label); // `eth0:1` is an alias of `eth0`
            // A machine can give itself a link-local address on any network.
            if matches!(address, IpAddr::V4(address) if !address.is_link_local()) {
                *is_lan.entry(interface).or_insert(true) &= is_private(address);
            }
            networks.extend(IpNet::new(address, prefix).map(|network| (interface, network)));
        }
        let admitted = |(interface, network): (&str, IpNet)| match (network, is_lan.get(interface)) {
            (IpNet::V6(_), Some(true)) => network,
            _ => network.addr().into(),
        };
        exceptions.write().local = networks.into_iter().map(admitted).collect();
    }
}

/// Whether an address is a loopback, link-local or unique local one, or belongs to RFC 1918 or RFC 6598.
pub fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.is_loopback() || v4.is_link_local() || v4.is_private() || SHARED.contains(&v4),
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unicast_link_local() || v6.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(text: &str) -> impl Iterator<Item = IpAddr> {
        text.split_whitespace().map(|address| address.parse().expect("an address"))
    }

    #[track_caller]
    fn check(untrusted: &UntrustedAddresses, admitted: &str, refused: &str) {
        addresses(admitted).for_each(|address| assert!(!untrusted.contains(address), "{address} is refused"));
        addresses(refused).for_each(|address| assert!(untrusted.contains(address), "{address} is admitted"));
    }

    #[test]
    fn public_addresses_are_untrusted() {
        let private =
            "127.0.0.9 10.0.0.1 172.31.0.1 192.168.0.1 100.127.0.1 169.254.0.1 ::1 fe80::1 fd00::1 ::ffff:10.0.0.1";
        let public = "192.0.2.1 172.32.0.1 100.128.0.1 0.0.0.0 :: 2001:db8::1 ::ffff:192.0.2.1 64:ff9b::10.0.0.1";
        check(&UntrustedAddresses::public_except(Vec::new()), private, public);
        check(&UntrustedAddresses::default(), public, "");
    }

    #[test]
    fn allowed_networks_and_the_current_addresses_of_named_peers_are_admitted() {
        let untrusted = UntrustedAddresses::public_except(vec!["0.0.0.0/0".parse().expect("a network")]);
        for (position, found) in [(0, "2001:db8::1"), (1, "2001:db8::2"), (0, "2001:db8::3")] {
            untrusted.clone().set_named_peer(position, addresses(found));
        }
        check(&untrusted, "192.0.2.1 ::ffff:192.0.2.1 2001:db8::2 2001:db8::3", "2001:db8::1 0.0.0.0");
    }

    #[test]
    fn an_ipv6_network_is_admitted_only_on_a_lan() {
        // Columns: the IPv4 addresses of the interface; whether its IPv6 neighbours are untrusted.
        let cases =
            [("10.0.0.1", false), ("", true), ("169.254.0.1", true), ("192.0.2.1", true), ("192.0.2.1 10.0.0.1", true)];
        let untrusted = UntrustedAddresses::public_except(Vec::new());
        for (v4, want) in cases {
            let on = |label, text, prefix| addresses(text).map(move |address| (label, address, prefix));
            let own = on("eth0", "2001:db8::1", 64).chain(on("eth0:1", v4, 24)).chain(on("docker0", "172.17.0.1", 16));
            untrusted.set_interfaces(own);
            assert_eq!(addresses("2001:db8::2").all(|address| untrusted.contains(address)), want, "{v4}");
            check(&untrusted, "2001:db8::1", "2001:db8:0:1::2 192.0.2.2");
        }
    }
}
