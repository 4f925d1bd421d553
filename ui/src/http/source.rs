//! Where a request comes from. Clients cannot influence it.

use std::net::IpAddr;

use axum::http::{Extensions, HeaderMap};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use topology::HostId;

use crate::http::client::{Client, TrustedProxies};
use crate::http::write_deadline::WriteLimit;

/// Where a request comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Source {
    /// The TCP port of the web page.
    Network {
        /// Address of the client, or of a proxy.
        address: IpAddr,
        /// Whether the connection uses TLS.
        is_encrypted: bool,
    },
    /// The Unix socket in the state directory. Only root and the user who runs the peer can open it. The sandboxed process cannot claim it.
    #[serde(skip)]
    LocalSocket,
    /// A stream of another peer. This peer does not trust the other one, so it checks the token itself.
    Peer {
        /// The peer. Its key is verified.
        id: HostId,
        /// Address of the peer.
        address: IpAddr,
    },
}

impl Source {
    /// Where the request with these extensions comes from.
    pub(crate) fn of(extensions: &Extensions) -> &Self {
        &RequestConnection::of(extensions).source
    }

    /// The sender of the request. The headers count only if they come from a trusted proxy.
    pub(crate) fn client(&self, proxies: &TrustedProxies, headers: &HeaderMap) -> Client {
        match self {
            Self::Network { address, .. } => proxies.client(*address, headers),
            Self::LocalSocket => Client::LOCAL_SOCKET,
            Self::Peer { address, .. } => Client::at(*address),
        }
    }

    /// Whether the client used HTTPS, directly or to a trusted proxy. A proxy can use HTTPS although its client does not.
    pub(crate) fn is_https(&self, proxies: &TrustedProxies, headers: &HeaderMap) -> bool {
        match self {
            Self::Network { address, is_encrypted } => proxies.is_https(*address, headers).unwrap_or(*is_encrypted),
            Self::LocalSocket | Self::Peer { .. } => false,
        }
    }

    /// Whether nobody between the client and this peer can read the request.
    pub(crate) fn is_private(&self, proxies: &TrustedProxies, headers: &HeaderMap) -> bool {
        match self {
            Self::Network { .. } => self.client(proxies, headers).is_this_machine() || self.is_https(proxies, headers),
            Self::LocalSocket | Self::Peer { .. } => true,
        }
    }
}

/// What the sandboxed process says about a request that it passes to the privileged process. Without a valid token, a lie gains it only
/// the role `view`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Relayed {
    pub(crate) source: Source,
    /// The address of the client, if it is untrusted.
    pub(crate) untrusted_address: Option<IpAddr>,
    /// Whether another host has the name of this one.
    pub(crate) has_namesake: bool,
}

/// The connection of a request. The server adds it to each request.
#[derive(Clone, Debug)]
pub(crate) struct RequestConnection {
    /// Where the request comes from.
    pub(crate) source: Source,
    /// Closes the connection when it is cancelled.
    pub(crate) end: CancellationToken,
    /// Time for which the client may read nothing of the response.
    pub(crate) write_limit: WriteLimit,
}

impl RequestConnection {
    /// The connection of the request with these extensions.
    pub(crate) fn of(extensions: &Extensions) -> &Self {
        extensions.get().expect("the server adds it to each request")
    }
}
