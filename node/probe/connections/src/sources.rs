//! The optional sources of the probe. Each one starts its reader, reads it in each round, and reports its status.

pub(crate) mod conntrack;
pub(crate) mod destroyed;
pub(crate) mod ebpf;
