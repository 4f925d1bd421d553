//! The client of the peer on this host. Commands reach the other hosts through this peer.

pub(crate) mod host_requests;
pub(crate) mod host_responses;
pub(crate) mod local_peer;
pub(crate) mod nodes;
pub(crate) mod quotes;
pub(crate) mod service_connection;
pub(crate) mod target;
