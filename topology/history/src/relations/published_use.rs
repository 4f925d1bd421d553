//! Decides whether a relation needs a published port. `scope ports`, the page and `scope policy` give the same advice with it.

use topology::model::fact::{Container, Protocol};

use super::{End, EndKind, SeenRelation};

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
        let (client, host) = (&seen.key.client, &seen.key.server.host);
        let is_published = seen.published_port.is_some();
        if seen.is_over_loopback() {
            let is_of_host = matches!(client.kind, EndKind::Program | EndKind::Host);
            return if is_published || is_of_host { Self::Loopback } else { Self::None };
        }
        let is_known = client.host == *host && client.kind != EndKind::Host && *client != End::unknown_client(host);
        if is_known && !is_published { Self::None } else { Self::Network }
    }

    /// Why the relations can lack clients of a published port, as text for people.
    pub(crate) fn blind_spot(container: &Container, protocol: Protocol) -> Option<&'static str> {
        match protocol {
            _ if container.user.is_some() => Some("a rootless runtime hides the addresses of clients"),
            Protocol::Tcp => None,
            _ => Some("scope can miss clients that do not use TCP"),
        }
    }
}
