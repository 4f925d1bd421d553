//! Addresses of the host's interfaces, with the networks they are in.

use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use topology::fact::InterfaceAddress;

/// Maximum number of networks. If there are more, the first ones are kept. A host with many bridges has a few dozen.
const NETWORKS_MAX: usize = 512;

/// Reads the addresses of this thread's network namespace, sorted. Leaves out 127.0.0.0/8 and ::1. Also leaves out IPv6
/// link-local addresses, because each is valid only on one link.
///
/// # Errors
/// If the operating system does not list the interfaces.
pub(crate) fn read() -> std::io::Result<Vec<InterfaceAddress>> {
    Ok(read_all()?.into_iter().filter(|network| !is_v6_link_local(network.address)).take(NETWORKS_MAX).collect())
}

fn is_v6_link_local(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

/// Like [`read`], but with IPv6 link-local addresses, because containers on one bridge can use them to reach each other.
///
/// # Errors
/// Like [`read`].
pub(crate) fn read_all() -> std::io::Result<Vec<InterfaceAddress>> {
    let mut networks: Vec<InterfaceAddress> = getifaddrs()?
        .filter_map(|interface| {
            let address = ip(interface.address.as_ref()?)?;
            let prefix = prefix(ip(interface.netmask.as_ref()?)?);
            is_worth_telling(address).then_some(InterfaceAddress {
                interface: interface.interface_name,
                address,
                prefix,
            })
        })
        .collect();
    networks.sort_unstable();
    networks.dedup();
    networks.truncate(2 * NETWORKS_MAX);
    Ok(networks)
}

/// The addresses that other hosts can use. The addresses of local bridges are left out, because only this host's own containers and
/// virtual machines can use them. Addresses on the loopback interface are left out, because several hosts can have them.
pub(crate) fn reachable(networks: Vec<InterfaceAddress>) -> Vec<IpAddr> {
    networks
        .into_iter()
        .filter(|network| network.local_bridge().is_none() && !network.is_on_loopback())
        .map(|network| network.address)
        .collect()
}

fn ip(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
    v4.or_else(|| Some(IpAddr::V6(address.as_sockaddr_in6()?.ip())))
}

/// Prefix length of a netmask.
fn prefix(netmask: IpAddr) -> u8 {
    let ones = match netmask {
        IpAddr::V4(mask) => mask.to_bits().leading_ones(),
        IpAddr::V6(mask) => mask.to_bits().leading_ones(),
    };
    u8::try_from(ones).unwrap_or(128)
}

fn is_worth_telling(address: IpAddr) -> bool {
    !address.is_unspecified() && !address.is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_length_is_the_number_of_leading_ones() {
        let cases = [
            ("255.255.255.0", 24),
            ("255.255.0.0", 16),
            ("0.0.0.0", 0),
            ("255.255.255.255", 32),
            ("ffff:ffff::", 32),
            ("::", 0),
        ];
        for (mask, want) in cases {
            assert_eq!(prefix(mask.parse().expect("an address")), want, "{mask}");
        }
    }

    #[test]
    fn link_local_addresses_count_for_a_namespace_but_not_for_the_host() {
        let cases = [
            ("fe80::1", true, false),
            ("::", false, false),
            ("::1", false, false),
            ("127.0.0.53", false, false),
            ("0.0.0.0", false, false),
            ("169.254.1.1", true, true),
            ("10.0.0.1", true, true),
            ("fd00::1", true, true),
        ];
        for (text, of_namespace, of_host) in cases {
            let address = text.parse().expect("an address");
            assert_eq!(is_worth_telling(address), of_namespace, "{text}");
            assert_eq!(is_worth_telling(address) && !is_v6_link_local(address), of_host, "{text}");
        }
    }

    #[test]
    fn other_hosts_cannot_use_the_addresses_of_local_bridges() {
        let networks = ["br-0123456789ab", "br-lan", "docker0", "eth0", "lo", "virbr0"].into_iter().zip(1..);
        let networks = networks.map(|(interface, last)| InterfaceAddress {
            interface: interface.to_owned(),
            address: [10, 0, 0, last].into(),
            prefix: 24,
        });
        assert_eq!(reachable(networks.collect()), [IpAddr::from([10, 0, 0, 2]), [10, 0, 0, 4].into()]);
    }

    #[test]
    fn our_own_networks_are_sorted_and_without_loopback() {
        let networks = read().expect("interfaces");
        assert!(networks.is_sorted() && networks.iter().all(|network| !network.address.is_loopback()), "{networks:?}");
    }
}

#[cfg(test)]
mod needs_root {
    use std::process::Command;

    use super::*;
    use crate::new_netns::with_new_netns;

    fn ip(arguments: &str) {
        assert!(Command::new("ip").args(arguments.split(' ')).status().unwrap().success(), "ip {arguments}");
    }

    #[test]
    fn addresses_on_the_loopback_interface_belong_to_the_host() {
        let add_and_read = || {
            ip("address add 203.0.113.77/32 dev lo label lo:0");
            ip("address add 2001:db8::77/128 dev lo");
            read().unwrap()
        };
        with_new_netns(add_and_read, |_, networks| {
            let addresses: Vec<_> = networks.iter().map(|network| network.address.to_string()).collect();
            assert_eq!(addresses, ["2001:db8::77", "203.0.113.77"]);
            assert!(networks.iter().all(InterfaceAddress::is_on_loopback));
        });
    }
}
