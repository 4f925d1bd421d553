//! Addresses of the host's interfaces, with the networks they are in.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;

use nix::ifaddrs::getifaddrs;
use nix::sys::socket::SockaddrStorage;
use probe_base::kernel_file;
use topology::model::fact::InterfaceAddress;

use crate::links;

/// Maximum number of listed addresses of a network namespace. IPv6 link-local addresses have a limit of their own with the same
/// value. A host with many bridges has a few dozen addresses, but IPVS adds one for each service of Kubernetes.
pub const NETWORKS_MAX: usize = 512;

/// The interface of a default route gets this number of places before all other interfaces, for each IP version.
const DEFAULT_ROUTE_PLACES: usize = NETWORKS_MAX / 4;

/// The addresses of a network namespace, without 127.0.0.0/8 and ::1.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Networks {
    /// The most useful addresses, sorted.
    pub listed: Vec<InterfaceAddress>,
    /// The addresses that did not fit into `listed`, sorted by address.
    pub omitted: Vec<InterfaceAddress>,
}

impl Networks {
    /// Divides addresses, which are in the kernel's order.
    pub fn select(all: Vec<InterfaceAddress>) -> Self {
        let (link_local, others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|network| is_v6_link_local(network.address));
        let mut networks = Self::default();
        for mut kind in [link_local, others] {
            if kind.len() > NETWORKS_MAX {
                kind = most_useful_first(kind);
                networks.omitted.extend(kind.drain(NETWORKS_MAX..));
            }
            networks.listed.extend(kind);
        }
        networks.listed.sort_unstable();
        networks.listed.dedup();
        networks.omitted.sort_by_key(|network| network.address);
        networks
    }
}

/// The interfaces of default routes come first. Then the interfaces take turns, so that one interface with thousands of addresses
/// leaves room for the others.
fn most_useful_first(networks: Vec<InterfaceAddress>) -> Vec<InterfaceAddress> {
    let mut turns: HashMap<(String, bool), usize> = HashMap::new();
    let with_rank = |network: InterfaceAddress| {
        let turn = turns.entry((without_label(&network.interface).to_owned(), network.address.is_ipv4())).or_default();
        *turn += 1;
        ((!network.has_default_route || *turn > DEFAULT_ROUTE_PLACES, *turn), network)
    };
    let mut ranked: Vec<_> = networks.into_iter().map(with_rank).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, network)| network).collect()
}

/// `eth0` for `eth0:1`.
fn without_label(interface: &str) -> &str {
    interface.split(':').next().unwrap_or_default()
}

/// The interfaces of the default routes in this thread's network namespace.
fn default_interfaces() -> Vec<String> {
    let read = |name| kernel_file::read(&Path::new("/proc/thread-self/net").join(name)).unwrap_or_default();
    let routes = read("route") + &read("ipv6_route");
    routes.lines().filter_map(default_interface).map(str::to_owned).collect()
}

/// The interface in a line of `/proc/net/route` or `/proc/net/ipv6_route`, if the line is a default route.
fn default_interface(route: &str) -> Option<&str> {
    match route.split_whitespace().collect::<Vec<_>>()[..] {
        [.., "lo"] => None, // the kernel lists an unreachable default route there
        [interface, _, _, _, _, _, _, "00000000", _, _, _] | [_, "00", _, _, _, _, _, _, _, interface] => {
            Some(interface)
        }
        _ => None,
    }
}

/// Reads the addresses of this thread's network namespace. Leaves out IPv6 link-local addresses, because each is valid only on
/// one link.
///
/// # Errors
/// If the operating system does not list the interfaces.
pub fn read() -> std::io::Result<Networks> {
    Ok(Networks::select(list()?.filter(|network| !is_v6_link_local(network.address)).collect()))
}

pub(crate) fn is_v6_link_local(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

/// Like [`read`], but with IPv6 link-local addresses, because containers on one bridge can use them to reach each other.
///
/// # Errors
/// Like [`read`].
pub fn read_all() -> std::io::Result<Networks> {
    Ok(Networks::select(list()?.collect()))
}

fn list() -> std::io::Result<impl Iterator<Item = InterfaceAddress>> {
    let default_interfaces = default_interfaces();
    let subinterfaces = links::subinterfaces().unwrap_or_default();
    Ok(getifaddrs()?.filter_map(move |interface| {
        let address = ip(interface.address.as_ref()?).filter(|address| is_worth_publishing(*address))?;
        let is_among = |names: &[String]| names.iter().any(|name| name == without_label(&interface.interface_name));
        Some(InterfaceAddress {
            address,
            prefix: prefix(ip(interface.netmask.as_ref()?)?),
            has_default_route: is_among(&default_interfaces),
            is_subinterface: is_among(&subinterfaces),
            interface: interface.interface_name,
        })
    }))
}

/// The addresses that other hosts can use. The addresses of local bridges are left out, because only this host's own containers and
/// virtual machines can use them. Addresses on the loopback interface are left out, because several hosts can have them.
pub fn reachable(networks: Vec<InterfaceAddress>) -> Vec<IpAddr> {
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

fn is_worth_publishing(address: IpAddr) -> bool {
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
            assert_eq!(is_worth_publishing(address), of_namespace, "{text}");
            assert_eq!(is_worth_publishing(address) && !is_v6_link_local(address), of_host, "{text}");
        }
    }

    #[test]
    fn other_hosts_cannot_use_the_addresses_of_local_bridges() {
        let networks = ["br-0123456789ab", "br-lan", "docker0", "eth0", "lo", "virbr0"].into_iter().zip(1..);
        let networks = networks.map(|(interface, last)| InterfaceAddress::new(interface, [10, 0, 0, last].into(), 24));
        assert_eq!(reachable(networks.collect()), [IpAddr::from([10, 0, 0, 2]), [10, 0, 0, 4].into()]);
    }

    #[test]
    fn the_default_route_and_small_interfaces_keep_their_addresses() {
        let network = |interface: String, number: u32| InterfaceAddress {
            has_default_route: without_label(&interface) == "eth0",
            ..InterfaceAddress::new(interface, (0x0a00_0000 + number).to_be_bytes().into(), 32)
        };
        let many = |name: fn(u32) -> String| (0..600).map(move |number| network(name(number), number));
        let few = |name: &str| [network(name.to_owned(), 1000), network(name.to_owned(), 1001)];
        let cases = [
            // columns: name of the interface of each of 600 addresses, a further interface that must keep its addresses
            ((|_| "cbr0".to_owned()) as fn(u32) -> String, "wg0"),
            (|number| format!("br{number}"), "eth0"),
            (|number| format!("eth0:{number}"), "wg0"),
        ];
        for (name, kept) in cases {
            let got = Networks::select(many(name).chain(few(kept)).collect());
            assert!(few(kept).iter().all(|network| got.listed.contains(network)), "{kept} beside {}", name(0));
            assert_eq!((got.listed.len(), got.omitted.len()), (NETWORKS_MAX, 602 - NETWORKS_MAX));
        }
    }

    #[test]
    fn default_routes_are_recognized() {
        let v6 = |prefix: &str, interface: &str| {
            format!("{0} {prefix} {0} 00 {0} 00000400 00000001 00000000 00000003 {interface}", "0".repeat(32))
        };
        let cases = [
            ("eth0\t00000000\t0100000A\t0003\t0\t0\t0\t00000000\t0\t0\t0".to_owned(), Some("eth0")),
            ("eth0\t0000000A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0".to_owned(), None),
            (v6("00", "eth1"), Some("eth1")),
            (v6("40", "eth1"), None),
            (v6("00", "lo"), None),
        ];
        for (route, want) in cases {
            assert_eq!(default_interface(&route), want, "{route}");
        }
    }

    #[test]
    fn our_own_networks_are_sorted_and_without_loopback() {
        let networks = read().expect("interfaces").listed;
        assert!(networks.is_sorted() && networks.iter().all(|network| !network.address.is_loopback()), "{networks:?}");
    }
}

#[cfg(test)]
mod needs_root {
    use std::process::Command;

    use super::*;
    use testnetns::with_new_netns;

    fn ip(arguments: &str) {
        assert!(Command::new("ip").args(arguments.split(' ')).status().unwrap().success(), "ip {arguments}");
    }

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn addresses_on_the_loopback_interface_belong_to_the_host() {
        let add_and_read = || {
            ip("address add 203.0.113.77/32 dev lo label lo:0");
            ip("address add 2001:db8::77/128 dev lo");
            read().unwrap().listed
        };
        with_new_netns(add_and_read, |_, networks| {
            let addresses: Vec<_> = networks.iter().map(|network| network.address.to_string()).collect();
            assert_eq!(addresses, ["2001:db8::77", "203.0.113.77"]);
            assert!(networks.iter().all(InterfaceAddress::is_on_loopback));
        });
    }
}
