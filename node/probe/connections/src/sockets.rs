//! Interprets the scan of a network namespace: the direction and the owner of each socket, failed attempts and lost segments.

pub(crate) mod attempts;
pub mod direction;
pub(crate) mod network_roles;
pub(crate) mod snapshot;
pub mod socket_owners;
pub(crate) mod transport;
pub(crate) mod unix_connections;
