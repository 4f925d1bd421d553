//! Decides whether a relation needs a published port. `scope ports`, the page and `scope policy` share these rules.

use topology::describe::ports::NOT_TCP;
use topology::model::fact::{Container, Protocol};

use super::{End, EndKind, SeenRelation};

/// Minimum number of consecutive published ports in a range.
const RANGE_MIN: u16 = 3;

/// Where the port of a server must be published for a client. Each variant includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PublishedUse {
    /// Nowhere: the client connects to the container directly.
    None,
    /// On the loopback interface of the host.
    Loopback,
    /// Where it is published now. This is also the result if the way of the client is uncertain.
    Network,
}

impl PublishedUse {
    pub(crate) fn of(seen: &SeenRelation) -> Self {
        let client = &seen.key.client;
        let host = &seen.key.server.host;
        let is_published = seen.published_port.is_some();
        if seen.is_over_loopback() {
            let is_of_host = matches!(client.kind, EndKind::Program | EndKind::Host);
            return if is_published || is_of_host { Self::Loopback } else { Self::None };
        }
        let is_known = client.host == *host && client.kind != EndKind::Host && *client != End::unknown_client(host);
        if is_known && !is_published { Self::None } else { Self::Network }
    }

    /// Why a published port can be needed although it has no known clients, as text for people.
    pub(crate) fn doubt(container: &Container, protocol: Protocol, port: u16) -> Option<&'static str> {
        let published = container.ports.iter().filter(|port| port.published.is_some());
        let has = |protocol, port| {
            published.clone().any(|mapping| (mapping.protocol, mapping.container_port) == (protocol, port))
        };
        let is_range = |first: u16| (0..RANGE_MIN).all(|offset| has(protocol, first.saturating_add(offset)));
        if container.user.is_some() {
            Some("a rootless runtime hides the addresses of clients")
        } else if protocol != Protocol::Tcp {
            Some(NOT_TCP)
        } else if has(Protocol::Udp, port) {
            Some("clients of the same UDP port can fall back to TCP, as those of DNS do")
        } else if (0..RANGE_MIN).any(|offset| is_range(port.saturating_sub(offset))) {
            Some("it is part of a range, from which a server can choose any port, as FTP does")
        } else {
            None
        }
    }
}
