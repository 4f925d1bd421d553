//! Tests of the kernel's interfaces that need root.

pub(crate) mod conntrack;
mod dns_tap;
mod ebpf;
mod requests;
