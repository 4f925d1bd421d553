//! The usage of flows: their connections and bytes since the last report. The history of a host adds these numbers up.
//!
//! Usage is not a fact, and never leaves its host. Unlike metrics, it is exact, and it covers the single addresses in an
//! [aggregate](crate::cluster::aggregates).

use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::fact::FlowKey;
use crate::model::id::Netns;

/// The traffic of a flow since its last report. A report without connections and bytes says that a connection was open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowUsage {
    /// The flow. Its owner can have ended since. Its remote address is never that of an aggregate.
    pub key: FlowKey,
    /// Network namespace of the owner.
    pub netns: Netns,
    /// See [`Flow::via`](crate::model::fact::Flow::via).
    pub via: Option<SocketAddr>,
    /// Whether a connection is still open.
    pub is_open: bool,
    /// Number of new connections.
    pub connections: u64,
    /// Bytes that the owner sent.
    pub sent: u64,
    /// Bytes that the owner received.
    pub received: u64,
    /// The program, if its process was too short to own the flow. The kernel cuts this name to 15 bytes.
    pub program: Option<Arc<str>>,
    /// A DNS name of the server, if the flow is in an aggregate. The facts have the names of all other servers.
    pub name: Option<Arc<str>>,
}

impl FlowUsage {
    /// A report of an open flow without new connections and bytes.
    #[must_use]
    pub fn new(key: FlowKey, netns: Netns) -> Self {
        Self { key, netns, via: None, is_open: true, connections: 0, sent: 0, received: 0, program: None, name: None }
    }

    /// Adds a later report of the same flow.
    pub fn add(&mut self, later: Self) {
        self.via = later.via.or(self.via);
        self.is_open = later.is_open;
        self.connections = self.connections.saturating_add(later.connections);
        self.sent = self.sent.saturating_add(later.sent);
        self.received = self.received.saturating_add(later.received);
        self.name = self.name.take().or(later.name);
    }
}
