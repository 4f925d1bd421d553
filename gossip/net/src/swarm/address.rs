//! Converts addresses between libp2p and the standard library.

use std::net::{SocketAddr, SocketAddrV6};

use libp2p::multiaddr::{Multiaddr, Protocol};

/// Converts an address to libp2p's form. The zone of a link-local address comes first: `/ip6zone/2/ip6/fe80::1/tcp/4030`.
pub(super) fn multiaddr(address: SocketAddr) -> Multiaddr {
    let zone = match address {
        SocketAddr::V6(v6) if v6.scope_id() != 0 => Protocol::Ip6zone(v6.scope_id().to_string().into()).into(),
        _ => Multiaddr::empty(),
    };
    zone.with(address.ip().into()).with(Protocol::Tcp(address.port()))
}

/// Converts an address from libp2p's form. The address must consist of an IP address and a TCP port, with or without a zone
/// and a peer id. Returns `None` for any other address.
pub(super) fn socket_address(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    let (zone, ip) = match parts.next()? {
        Protocol::Ip6zone(zone) => (zone.parse().ok()?, parts.next()?),
        ip => (0, ip),
    };
    let (Protocol::Tcp(port), None | Some(Protocol::P2p(_))) = (parts.next()?, parts.next()) else { return None };
    match ip {
        Protocol::Ip4(ip) => Some((ip, port).into()),
        Protocol::Ip6(ip) => Some(SocketAddrV6::new(ip, port, 0, zone).into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_convert_to_libp2p_and_back() {
        for text in ["127.0.0.1:4030", "[::1]:4030", "[fe80::1]:1", "[fe80::1%7]:1", "0.0.0.0:0"] {
            let address: SocketAddr = text.parse().unwrap();
            assert_eq!(socket_address(&multiaddr(address)), Some(address));
        }
        for other in ["/ip4/1.2.3.4", "/dns4/a.example/tcp/1", "/ip4/1.2.3.4/udp/1", "/ip4/1.2.3.4/tcp/1/ws"] {
            assert_eq!(socket_address(&other.parse().unwrap()), None, "{other}");
        }
    }
}
