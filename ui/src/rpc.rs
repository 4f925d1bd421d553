//! The protocol between peers.

pub(crate) mod clocks;
pub(crate) mod connection;
pub(crate) mod gauges;
pub mod streams;
pub(crate) mod summed_addresses;
