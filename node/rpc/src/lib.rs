//! The requests that a peer sends to other peers: for metrics ([`metrics`]), for the time ([`clocks`]), for their history
//! ([`queries`]), and for the addresses behind aggregated flows and the results of checks ([`documents`]).
//!
//! A request is HTTP/1.1 ([`connection`]) on a stream of the mesh ([`streams`]). The other host may be hostile, so each response has a size
//! limit and a time limit. This crate knows no routes and no clients: the web server calls it.
#![forbid(unsafe_code)]

pub mod assignments;
pub mod clocks;
pub mod connection;
pub mod deflate;
pub mod documents;
pub mod metrics;
pub mod queries;
pub mod streams;

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use topology::Cluster;

use crate::streams::PeerStreams;

/// The shared state of all requests to other peers.
pub struct Rpc {
    /// The ID of this peer.
    pub own: String,
    /// The hosts to which requests can go.
    pub cluster: watch::Receiver<Cluster>,
    /// Opens the streams.
    pub streams: Arc<dyn PeerStreams>,
    /// Gets the tasks that fetch and serve metrics.
    pub tasks: TaskTracker,
    /// Ends these tasks, and all connections.
    pub stop: CancellationToken,
}

/// Maximum number of characters from outside that an error message repeats.
const QUOTED_CHARS_MAX: usize = 120;

/// The start of a text from a client or another peer, short enough for an error message.
pub fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}
