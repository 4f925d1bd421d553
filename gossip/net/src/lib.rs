//! Connects the mesh of the crate [`gossip`] with the network. [`swarm`] runs the mesh over libp2p. [`discovery`] finds the
//! addresses of other peers in DNS. [`service`] runs the mesh between hosts and a hosted service.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

pub mod discovery;
pub mod service;
mod streams;
pub mod swarm;
