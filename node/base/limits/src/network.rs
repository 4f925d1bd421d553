//! Groups remote addresses by host, so that a limit applies to a whole host, even if the host uses many keys or addresses.

use std::net::IpAddr;

/// The address that represents a host in limits. For IPv4, this is the address itself. For IPv6, this is the first address
/// of the /64 network, because one host can use all addresses of its network. The IPv6 loopback address is returned
/// unchanged.
pub fn network(host: IpAddr) -> IpAddr {
    match host.to_canonical() {
        IpAddr::V4(host) => host.into(),
        IpAddr::V6(host) if host.is_loopback() => host.into(),
        IpAddr::V6(host) => {
            let [a, b, c, d, ..] = host.segments();
            [a, b, c, d, 0, 0, 0, 0].into()
        }
    }
}
