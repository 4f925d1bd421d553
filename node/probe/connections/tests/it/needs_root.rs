//! Tests of the kernel's interfaces that need root.

pub(crate) mod conntrack;
mod ebpf;
mod requests;
