//! Test hosts, and the networks between them.

pub mod chain;
pub(crate) mod firewall;
pub mod host;
pub mod lab;
pub mod network_partition;
pub mod on_host;
pub mod prerequisites;
pub mod site;
pub mod sockets;
pub mod systemd;
pub mod vm;
