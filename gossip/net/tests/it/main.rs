//! Tests of the drivers for libp2p and discovery, over real connections.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod discovery;
mod service;
mod swarm;
