//! The optional sources of the probe. Each round takes what they have found.

pub(crate) mod conntrack;
pub(crate) mod destroyed;
pub(crate) mod ebpf;
