//! Finds out which client sent a request. Clients share the limits of the server, so one client must not count as several.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use axum::http::HeaderMap;
use ipnet::IpNet;

/// A client: one IPv4 address, or one IPv6 network with a prefix of 64 bits. A machine with IPv6 can use all addresses of
/// its network. The user of the local socket is also a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Client(IpAddr);

/// Number of bits that identify an IPv6 network.
const NETWORK_BITS: u32 = 64;

impl Client {
    /// The user of the local socket, which is usually root. [`Client::at`] never returns this value, so root has its own share of
    /// the limits. Other users of this machine share the address 127.0.0.1, and cannot use up the share of root.
    pub(crate) const LOCAL_SOCKET: Self = Self(IpAddr::V6(Ipv6Addr::LOCALHOST));

    /// The client with this address. All loopback addresses are one client.
    pub(crate) fn at(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            loopback if loopback.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> NETWORK_BITS << NETWORK_BITS).into(),
            v4 @ IpAddr::V4(_) => v4,
        })
    }

    /// The address, or the first address of the network.
    pub(crate) fn address(self) -> IpAddr {
        self.0
    }

    /// Whether the client runs on the same machine as the server.
    pub(crate) fn is_this_machine(self) -> bool {
        self.0.is_loopback()
    }
}

/// Networks of reverse proxies whose headers about the client are trusted. Proxies on this machine are always trusted.
#[derive(Clone, Debug, Default)]
pub(crate) struct TrustedProxies(pub(crate) Vec<IpNet>);

impl TrustedProxies {
    fn contains(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        address.is_loopback() || self.0.iter().any(|network| network.contains(&address))
    }

    /// The client that sent a request over a connection from `from`. If `from` is a trusted proxy, the client is the last
    /// address in `X-Forwarded-For` (or `Forwarded`, RFC 7239) that is not a trusted proxy. Earlier addresses are ignored,
    /// because any client can invent them.
    pub(crate) fn client(&self, from: IpAddr, headers: &HeaderMap) -> Client {
        Client::at(self.client_address(from, headers))
    }

    /// The full address of [`TrustedProxies::client`]. All clients whose address a proxy hides have the unspecified address.
    pub(crate) fn client_address(&self, from: IpAddr, headers: &HeaderMap) -> IpAddr {
        let mut client = from;
        for hop in forwarded_for(headers).into_iter().rev() {
            if !self.contains(client) {
                break;
            }
            let Some(address) = hop else { return Ipv4Addr::UNSPECIFIED.into() };
            client = address;
        }
        client.to_canonical()
    }

    /// Whether the client used HTTPS, according to a trusted proxy. `None` if no trusted proxy reports it.
    pub(crate) fn is_https(&self, from: IpAddr, headers: &HeaderMap) -> Option<bool> {
        let last = |name: &str| Some(last_value(headers, name)?.rsplit(',').next()?.trim().to_ascii_lowercase());
        let proto = last("x-forwarded-proto").or_else(|| parameter(&last("forwarded")?, "proto"));
        // Traefik writes `wss` if the request opens a WebSocket.
        proto.filter(|_| self.contains(from)).map(|proto| ["https", "wss"].contains(&proto.as_str()))
    }
}

/// The addresses that proxies added to a request, in order. `None` for a hidden or malformed address.
fn forwarded_for(headers: &HeaderMap) -> Vec<Option<IpAddr>> {
    // An unreadable line counts as one hidden address.
    let hops = |name: &str| -> Vec<String> {
        let lines = headers.get_all(name).into_iter().map(|value| value.to_str().unwrap_or_default());
        lines.flat_map(|line| line.split(',')).map(|hop| hop.trim().to_owned()).collect()
    };
    let older: Vec<_> = hops("x-forwarded-for").iter().map(|hop| address(hop)).collect();
    let newer: Vec<_> = hops("forwarded").iter().map(|hop| address(&parameter(hop, "for")?)).collect();
    match (older.last(), newer.last()) {
        (Some(_), None) => older,
        (None, _) => newer,
        (Some(one), Some(other)) if one == other => older,
        // The proxy has written one of the headers, and the client the other one. It is unknown which.
        _ => vec![None],
    }
}

fn last_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get_all(name).into_iter().next_back()?.to_str().ok()
}

/// A parameter of one element of the header `Forwarded`, for example `for` in `for="[2001:db8::1]:4711";proto=https`.
fn parameter(element: &str, name: &str) -> Option<String> {
    let parameters = element.split(';').filter_map(|pair| pair.trim().split_once('='));
    let (_, value) = parameters.into_iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(value.trim_matches('"').to_ascii_lowercase())
}

/// Parses an address with or without a port.
fn address(text: &str) -> Option<IpAddr> {
    let bare = text.trim_start_matches('[').trim_end_matches(']');
    bare.parse().ok().or_else(|| text.parse::<SocketAddr>().ok().map(|address| address.ip()))
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};

    use super::*;

    /// Names and values of headers.
    type Lines = &'static [(&'static str, &'static str)];

    fn headers(lines: Lines) -> HeaderMap {
        let parse = |(name, value): &(&str, &str)| {
            (name.parse::<HeaderName>().expect("a name"), HeaderValue::from_bytes(value.as_bytes()).expect("a value"))
        };
        lines.iter().map(parse).collect()
    }

    #[test]
    fn addresses_of_one_machine_are_one_client() {
        let cases = [
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("10.0.0.1", "10.0.0.2", false),
            ("127.0.0.1", "::1", true),
            ("127.0.0.1", "127.8.8.8", true),
            ("2001:db8::1", "2001:db8::ffff:1", true),
            ("2001:db8::1", "2001:db8:0:1::1", false),
        ];
        for (one, other, want) in cases {
            let [one, other] = [one, other].map(|text| Client::at(text.parse().expect("an address")));
            assert_eq!(one == other, want, "{one:?} {other:?}");
        }
    }

    #[test]
    fn only_trusted_proxies_may_name_the_client() {
        let proxies = TrustedProxies(vec!["10.0.0.0/24".parse().expect("a network")]);
        let cases: [(&str, Lines, &str); 16] = [
            // columns: address of the connection, headers, client
            ("192.0.2.1", &[], "192.0.2.1"),
            ("192.0.2.1", &[("x-forwarded-for", "192.0.2.9")], "192.0.2.1"),
            ("10.0.0.5", &[], "10.0.0.5"),
            ("10.0.0.5", &[("x-forwarded-for", "192.0.2.9")], "192.0.2.9"),
            ("::ffff:10.0.0.5", &[("x-forwarded-for", "192.0.2.9")], "192.0.2.9"),
            ("127.0.0.1", &[("x-forwarded-for", "192.0.2.9")], "192.0.2.9"),
            ("10.0.0.5", &[("x-forwarded-for", "1.1.1.1, 192.0.2.9")], "192.0.2.9"),
            ("10.0.0.5", &[("x-forwarded-for", "1.1.1.1"), ("x-forwarded-for", "192.0.2.9, 10.0.0.6")], "192.0.2.9"),
            ("10.0.0.5", &[("x-forwarded-for", "192.0.2.9:4711")], "192.0.2.9"),
            ("10.0.0.5", &[("x-forwarded-for", "unknown")], "0.0.0.0"),
            ("10.0.0.5", &[("forwarded", "for=192.0.2.9;proto=https")], "192.0.2.9"),
            ("10.0.0.5", &[("forwarded", "for=1.1.1.1, For=\"[2001:db8::9]:4711\"")], "2001:db8::9"),
            ("10.0.0.5", &[("forwarded", "for=_hidden")], "0.0.0.0"),
            ("10.0.0.5", &[("forwarded", "for=192.0.2.9"), ("x-forwarded-for", "1.1.1.1, 192.0.2.9")], "192.0.2.9"),
            ("10.0.0.5", &[("forwarded", "for=127.0.0.1"), ("x-forwarded-for", "192.0.2.9")], "0.0.0.0"),
            ("10.0.0.5", &[("forwarded", "for=127.0.0.1"), ("x-forwarded-for", "\u{e9}, 192.0.2.9")], "0.0.0.0"),
        ];
        for (from, lines, want) in cases {
            let got = proxies.client(from.parse().expect("an address"), &headers(lines));
            assert_eq!(got, Client::at(want.parse().expect("an address")), "{from} {lines:?}");
        }
    }

    #[test]
    fn only_trusted_proxies_may_say_that_the_client_used_https() {
        let cases: [(&str, Lines, Option<bool>); 8] = [
            ("127.0.0.1", &[("x-forwarded-proto", "https")], Some(true)),
            ("127.0.0.1", &[("x-forwarded-proto", "wss")], Some(true)),
            ("127.0.0.1", &[("x-forwarded-proto", "ws")], Some(false)),
            ("127.0.0.1", &[("x-forwarded-proto", "https, http")], Some(false)),
            ("127.0.0.1", &[("forwarded", "for=192.0.2.9;proto=https")], Some(true)),
            ("127.0.0.1", &[("forwarded", "for=192.0.2.9")], None),
            ("127.0.0.1", &[], None),
            ("192.0.2.1", &[("x-forwarded-proto", "https")], None),
        ];
        for (from, lines, want) in cases {
            let got = TrustedProxies::default().is_https(from.parse().expect("an address"), &headers(lines));
            assert_eq!(got, want, "{from} {lines:?}");
        }
    }
}
