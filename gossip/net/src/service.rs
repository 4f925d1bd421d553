//! The mesh of one tenant of the hosted service. It has the shape of a star: each host and each viewer has one connection,
//! to the service. Both sides offer the same [commands](crate::swarm::NetworkCommand) and
//! [events](crate::swarm::NetworkEvent) as the [swarm](crate::swarm), so the mesh protocol runs unchanged on top.
//!
//! ```text
//!  host    start_uplink ──┐                                              ┌ authenticate
//!                         ├─ TCP, [proxy], [TLS], WebSocket, Noise, Yamux ┤
//!  viewer  start_uplink ──┘                                              └ TenantAcceptor::serve
//! ```
//!
//! The Noise prologue is derived from the secret of the [`ServiceToken`]. A connection carries three kinds of streams:
//!
//! | stream | opened by | content |
//! | --- | --- | --- |
//! | link | the service, once | the frames of the mesh |
//! | request | the service, to a host | anything, for example a request for metrics |
//! | circuit | a viewer, to a host | a second Noise session. The service only copies its bytes |
//!
//! The viewer checks the peer id of the host at the other end of a circuit. So the service can delay or end a circuit, but
//! cannot read or change it.
//!
//! A tenant does not use a libp2p swarm, because one process serves thousands of tenants. An idle connection has one task,
//! and one timer that fires only after silence.

// The configuration of a host.

// One connection, from the bottom up.
mod socket;

mod handshake;
mod session;
mod stream;

mod links;
mod opener;

// The two sides.
mod tenant;
mod uplink;

#[cfg(test)]
mod tests;

pub use libp2p_identity::Keypair;
pub use outbound::{Proxy, ServiceUrl};

pub use handshake::{Authenticated, HandshakeError, authenticate};
pub use opener::{OpenError, StreamOpener};
pub use service_token::{InvalidId, ServiceToken, ServiceTokenError, TenantId, TokenId, TokenSecret, UplinkRole};
pub use socket::websocket_accept;
pub use stream::{IncomingStream, ServiceStream, secure_incoming, secure_outgoing};
pub use tenant::{TenantAcceptor, TenantNetwork, TenantNetworkConfig, start_tenant};
pub use uplink::{Uplink, UplinkConfig, UplinkStartError, UplinkStatus, check_uplink, start_uplink};

/// The service sets this header if it refuses an HTTP request for a connection. The body is then plain text for people. A
/// response without this header comes from a proxy.
pub const REFUSAL_HEADER: &str = "x-scope-refusal";
