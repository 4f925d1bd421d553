//! Tests of replicas, the mesh protocol and the wire format.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod convergence;
mod laws;
mod mesh;
mod packed;
mod publish_queue;
mod replica;
mod replica_cluster;
mod service;
mod signed;
mod strangers;
mod wire;
mod wire_hostile;
mod wire_payload;
