//! The instructions of a filter. A packet begins with its IP header.
//!
//! The jumps [`equal`] and [`any_bit`] skip `then` steps if their condition is true, and `or` steps if it is false.

use nix::libc::{self, sock_filter};

pub(crate) const PACKET_OUTGOING: u32 = 4;
/// The index of the loopback interface.
pub(crate) const LOOPBACK: u32 = 1;
pub(crate) const TCP: u32 = 6;

fn step(code: u32, jt: u8, jf: u8, k: u32) -> sock_filter {
    sock_filter { code: code as u16, jt, jf, k }
}

/// Loads a property of the packet, such as `SKF_AD_PROTOCOL`.
pub(crate) fn ancillary(what: libc::c_int) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0, (libc::SKF_AD_OFF + what).cast_unsigned())
}

pub(crate) fn byte(at: u32) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_B | libc::BPF_ABS, 0, 0, at)
}

pub(crate) fn half(at: u32) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_H | libc::BPF_ABS, 0, 0, at)
}

/// Loads a byte after the IP header, whose length an earlier step must have set.
pub(crate) fn byte_after(at: u32) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_B | libc::BPF_IND, 0, 0, at)
}

pub(crate) fn half_after(at: u32) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_H | libc::BPF_IND, 0, 0, at)
}

pub(crate) fn word_after(at: u32) -> sock_filter {
    step(libc::BPF_LD | libc::BPF_W | libc::BPF_IND, 0, 0, at)
}

/// Sets the length of the IP header to four times the lower half of the byte at `at`, as IPv4 needs it.
pub(crate) fn header_length(at: u32) -> sock_filter {
    step(libc::BPF_LDX | libc::BPF_B | libc::BPF_MSH, 0, 0, at)
}

pub(crate) fn fixed_header_length(bytes: u32) -> sock_filter {
    step(libc::BPF_LDX | libc::BPF_IMM, 0, 0, bytes)
}

pub(crate) fn skip(steps: u32) -> sock_filter {
    step(libc::BPF_JMP | libc::BPF_JA, 0, 0, steps)
}

pub(crate) fn equal(value: u32, then: u8, or: u8) -> sock_filter {
    step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, then, or, value)
}

pub(crate) fn any_bit(bits: u32, then: u8, or: u8) -> sock_filter {
    step(libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K, then, or, bits)
}

/// Accepts this number of bytes of the packet. 0 drops it.
pub(crate) fn take(bytes: u32) -> sock_filter {
    step(libc::BPF_RET | libc::BPF_K, 0, 0, bytes)
}
