//! Addresses of peers as people write them, mostly on the command line.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Default port of the mesh.
pub const MESH_PORT: u16 = 4030;

/// Maximum length of the name of a network interface (netdevice(7)).
const INTERFACE_BYTES_MAX: usize = 15;

/// The address of a peer: a host name or an IP address, and a port. The port is never 0.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PeerAddress {
    host: PeerHost,
    port: u16,
}

/// The host part of a [`PeerAddress`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PeerHost {
    /// An IPv4 or IPv6 address.
    Address(IpAddr),
    /// A link-local IPv6 address, as in `fe80::1%eth0`.
    LinkLocal {
        /// The address.
        address: Ipv6Addr,
        /// Name or number of the interface of this host that leads there. It may not exist yet.
        interface: String,
    },
    /// A host name of at most 253 bytes, which must be looked up.
    Name(String),
}

/// A text that is not a valid peer address.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPeerAddress {
    /// The text is neither a name nor an address.
    #[error("{0:?} is not a valid peer: use a name or an address, e.g. `db1`, `10.0.0.2:4030`, `[2001:db8::1]:4030`")]
    Malformed(String),
    /// A link-local address has no interface.
    #[error("{0} is a link-local address: add the interface of this host that leads there, e.g. `{0}%eth0`")]
    WithoutInterface(Ipv6Addr),
}

impl PeerAddress {
    /// The host name or IP address.
    #[must_use]
    pub fn host(&self) -> &PeerHost {
        &self.host
    }

    /// The port on which the peer listens.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            PeerHost::Address(address) => SocketAddr::new(*address, self.port).fmt(f),
            PeerHost::LinkLocal { address, interface } => write!(f, "[{address}%{interface}]:{}", self.port),
            PeerHost::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

impl FromStr for PeerAddress {
    type Err = InvalidPeerAddress;

    fn from_str(text: &str) -> Result<Self, InvalidPeerAddress> {
        match parse(text).ok_or_else(|| InvalidPeerAddress::Malformed(text.to_owned()))? {
            PeerAddress { host: PeerHost::Address(IpAddr::V6(address)), .. } if address.is_unicast_link_local() => {
                Err(InvalidPeerAddress::WithoutInterface(address))
            }
            peer => Ok(peer),
        }
    }
}

fn parse(text: &str) -> Option<PeerAddress> {
    if let Some((address, rest)) = text.split_once('%') {
        return parse_with_zone(address, rest);
    }
    if let Ok(address) = text.trim_start_matches('[').trim_end_matches(']').parse() {
        return Some(PeerAddress { host: PeerHost::Address(address), port: MESH_PORT });
    }
    if let Ok(socket) = text.parse::<SocketAddr>() {
        return (socket.port() > 0).then(|| PeerAddress { host: PeerHost::Address(socket.ip()), port: socket.port() });
    }
    let (name, port) = split_port(text)?;
    is_host_name(name).then(|| PeerAddress { host: PeerHost::Name(name.to_owned()), port })
}

/// Parses the texts before and after the `%`. The name of an interface has no colon, so a port needs no brackets.
fn parse_with_zone(address: &str, rest: &str) -> Option<PeerAddress> {
    let (interface, port) = split_port(rest)?;
    let (address, interface) = match address.strip_prefix('[') {
        Some(address) => (address, interface.strip_suffix(']')?),
        None => (address, interface),
    };
    let address: Ipv6Addr = address.parse().ok()?;
    let is_interface = (1..=INTERFACE_BYTES_MAX).contains(&interface.len())
        && interface.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.@+".contains(&byte));
    let host = match address.is_unicast_link_local() {
        true => PeerHost::LinkLocal { address, interface: interface.to_owned() },
        false => PeerHost::Address(address.into()), // The kernel ignores the zone of other addresses too.
    };
    is_interface.then_some(PeerAddress { host, port })
}

/// Splits a text at its first colon. Without a colon, the port is [`MESH_PORT`].
fn split_port(text: &str) -> Option<(&str, u16)> {
    match text.split_once(':') {
        Some((host, port)) => Some((host, port.parse().ok().filter(|port| *port > 0)?)),
        None => Some((text, MESH_PORT)),
    }
}

/// Whether a text is a host name: labels of letters, digits, `-` and `_`, with 1 to 63 bytes each (RFC 1035 §2.3.4). A
/// text of only digits and dots is a mistyped address, not a name.
pub(super) fn is_host_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
            && !label.starts_with('-')
    };
    let is_numeric = name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    name.len() <= 253 && name.split('.').all(is_label) && !is_numeric
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_a_name_or_an_address_with_or_without_a_port() {
        let cases = [
            ("scope1", Some("scope1:4030")),
            ("scope1:4031", Some("scope1:4031")),
            ("noatrealhost.foo", Some("noatrealhost.foo:4030")),
            ("192.168.0.12", Some("192.168.0.12:4030")),
            ("192.168.0.11:4031", Some("192.168.0.11:4031")),
            ("2001:db8::1", Some("[2001:db8::1]:4030")),
            ("[2001:db8::1]", Some("[2001:db8::1]:4030")),
            ("[2001:db8::1]:9", Some("[2001:db8::1]:9")),
            ("fe80::1%eth0", Some("[fe80::1%eth0]:4030")),
            ("[fe80::1%eth0.7]", Some("[fe80::1%eth0.7]:4030")),
            ("[fe80::1%2]:9", Some("[fe80::1%2]:9")),
            ("fe80::1%eth0:9", Some("[fe80::1%eth0]:9")),
            ("[2001:db8::1%2]:9", Some("[2001:db8::1]:9")),
            ("fe80::1", None),
            ("[fe80::1]:9", None),
            ("fe80::1%", None),
            ("[fe80::1%eth0:9", None),
            ("[fe80::1%eth0]:0", None),
            ("fe80::1%a b", None),
            ("10.0.0.1%eth0", None),
            ("", None),
            ("scope1:", None),
            ("scope1:0", None),
            ("scope1:70000", None),
            ("10.0.0.1:0", None),
            ("300.1.1.1", None),
            ("http://scope1", None),
            ("a b", None),
            ("--detach", None),
        ];
        for (text, want) in cases {
            let got = text.parse::<PeerAddress>().ok().map(|peer| peer.to_string());
            assert_eq!(got.as_deref(), want, "{text:?}");
        }
    }
}
