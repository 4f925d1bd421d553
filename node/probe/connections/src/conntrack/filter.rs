//! A filter in classic BPF (`linux/filter.h`) that the kernel runs on each event before it queues the event for us. So an
//! event that we would ignore costs no copy, no wake-up and no space in the queue.
//!
//! ```text
//! UDP, SCTP                all events
//! TCP, both addresses new  all events, because the host may only forward it, and then no socket shows its end
//! TCP, one address new     new and removed entries
//! TCP, not translated      new and removed entries of one in 64 connections, so that the budget can count the others
//! ```
//!
//! Without the filter, a short TCP connection causes six or seven events. If an event lacks an attribute that the filter
//! needs, the event passes, and the table decides whether to store the entry. The filter treats an entry as translated if
//! its status has a NAT flag. IPVS translates addresses without setting these flags. So if conntrack also tracks the
//! connections of IPVS, the events of all new and removed TCP entries pass.

use std::mem::size_of;
use std::os::fd::{AsFd, AsRawFd};

use rustix::io::Errno;
use topology::model::fact::Protocol;

use super::ConntrackEntry;
use super::parse::{ENTRY_GONE, FAMILY_HEADER_BYTES, attribute, protocol, status};
use crate::netlink::HEADER_BYTES;

/// Selects the events that pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConntrackEventFilter {
    /// Whether conntrack also tracks the connections of IPVS (`net.ipv4.vs.conntrack`).
    pub has_ipvs: bool,
}

impl ConntrackEventFilter {
    /// The number of connections for which an event that has passed stands.
    pub(super) fn weight(self, entry: &ConntrackEntry) -> u64 {
        let is_sample = !self.has_ipvs && entry.original.protocol == Protocol::Tcp && !entry.is_translated();
        if is_sample { 1 << SAMPLE_BITS.count_ones() } else { 1 }
    }
}

/// A connection is a sample if these bits of the client's port are 0. The lowest bit is left out, because Linux prefers even ports.
const SAMPLE_BITS: u32 = 0b111_1110;

/// One instruction, `struct sock_filter`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
struct BpfInstruction {
    code: u16,
    jump_true: u8,
    jump_false: u8,
    operand: u32,
}

/// Target of a jump. A BPF instruction can only jump forward, and contains the number of instructions to skip. Here the
/// targets have names, and [`assembled`] calculates the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JumpTarget {
    Next,
    Label(JumpLabel),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JumpLabel {
    Tcp,
    Update,
    Destination,
    NewOrGone,
    Accept,
    Drop,
}

/// A step of the program: an instruction, or a label for the next instruction.
#[derive(Clone, Copy, Debug)]
enum FilterStep {
    Do { code: u16, operand: u32 },
    Test { code: u16, operand: u32, yes: JumpTarget, no: JumpTarget },
    Here(JumpLabel),
}

// Instruction codes of `linux/bpf_common.h`.
const LOAD_CONSTANT: u16 = 0x00;
const LOAD_WORD_AT: u16 = 0x20;
const LOAD_HALF_AT: u16 = 0x28;
const LOAD_WORD_AT_X: u16 = 0x40;
const LOAD_HALF_AT_X: u16 = 0x48;
const LOAD_BYTE_AT_X: u16 = 0x50;
const LOAD_MEMORY: u16 = 0x60;
const LOAD_X_CONSTANT: u16 = 0x01;
const STORE_MEMORY: u16 = 0x02;
const COPY_TO_X: u16 = 0x07;
const JUMP_IF_EQUAL: u16 = 0x15;
const JUMP_IF_SET: u16 = 0x45;
const RETURN: u16 = 0x06;

/// `SKF_AD_OFF + SKF_AD_NLATTR`: a load from this address searches for an attribute. Register X contains the kind of the
/// attribute, and register A the offset at which the search starts. The load returns the attribute's offset, or 0 if there
/// is none.
const FIND_ATTRIBUTE: u32 = 0xffff_f000 + 12;
/// Like `FIND_ATTRIBUTE`, but searches inside the attribute at the offset in register A.
const FIND_NESTED: u32 = 0xffff_f000 + 16;
/// Size of `struct nlattr`, which is the distance from an attribute to its value.
const ATTRIBUTE_HEADER_BYTES: u32 = 4;
/// Offsets in `struct nlmsghdr`.
const MESSAGE_TYPE_AT: u32 = 4;
const MESSAGE_FLAGS_AT: u32 = 6;
/// Offset of the first attribute, after `struct nlmsghdr` and `struct nfgenmsg`.
const ATTRIBUTES_AT: u32 = (HEADER_BYTES + FAMILY_HEADER_BYTES) as u32;
/// Slot of the scratch memory that holds the status.
const STATUS: u32 = 0;
const TRANSLATED: u32 = status::SOURCE_NAT | status::DESTINATION_NAT;
const WHOLE_MESSAGE: u32 = u32::MAX;

/// Builds the filter program.
fn program(ConntrackEventFilter { has_ipvs }: ConntrackEventFilter) -> Vec<FilterStep> {
    use JumpLabel::{Accept, Destination, Drop, NewOrGone, Tcp, Update};
    let mut steps = Vec::new();
    find(&mut steps, &[attribute::STATUS]);
    steps.push(FilterStep::Do { code: LOAD_WORD_AT_X, operand: ATTRIBUTE_HEADER_BYTES });
    steps.push(FilterStep::Do { code: STORE_MEMORY, operand: STATUS });
    find(&mut steps, &[attribute::TUPLE_ORIGINAL, attribute::TUPLE_PROTOCOL, attribute::PROTOCOL_NUMBER]);
    steps.push(FilterStep::Do { code: LOAD_BYTE_AT_X, operand: ATTRIBUTE_HEADER_BYTES });
    steps.push(if_equal(protocol::TCP.into(), JumpTarget::Label(Tcp), JumpTarget::Next));
    steps.push(if_equal(protocol::UDP.into(), JumpTarget::Label(Accept), JumpTarget::Next));
    steps.push(if_equal(protocol::SCTP.into(), JumpTarget::Label(Accept), JumpTarget::Label(Drop)));

    steps.push(FilterStep::Here(Tcp));
    steps.push(FilterStep::Do { code: LOAD_HALF_AT, operand: MESSAGE_TYPE_AT });
    steps.push(if_equal(as_loaded(ENTRY_GONE), JumpTarget::Label(NewOrGone), JumpTarget::Next));
    // A new entry has the flag `NLM_F_CREATE`. An update has no flags.
    steps.push(FilterStep::Do { code: LOAD_HALF_AT, operand: MESSAGE_FLAGS_AT });
    steps.push(if_equal(0, JumpTarget::Label(Update), JumpTarget::Label(NewOrGone)));

    steps.push(FilterStep::Here(Update));
    steps.push(FilterStep::Do { code: LOAD_MEMORY, operand: STATUS });
    steps.push(if_set(
        status::SOURCE_NAT,
        JumpTarget::Label(if has_ipvs { Accept } else { Destination }),
        JumpTarget::Label(Drop),
    ));
    steps.push(FilterStep::Here(Destination));
    steps.push(if_set(status::DESTINATION_NAT, JumpTarget::Label(Accept), JumpTarget::Label(Drop)));

    steps.push(FilterStep::Here(NewOrGone));
    let otherwise = if has_ipvs { JumpTarget::Label(Accept) } else { JumpTarget::Next };
    steps.push(FilterStep::Do { code: LOAD_MEMORY, operand: STATUS });
    steps.push(if_set(TRANSLATED, JumpTarget::Label(Accept), otherwise));
    find(&mut steps, &[attribute::TUPLE_ORIGINAL, attribute::TUPLE_PROTOCOL, attribute::PROTOCOL_SOURCE_PORT]);
    steps.push(FilterStep::Do { code: LOAD_HALF_AT_X, operand: ATTRIBUTE_HEADER_BYTES });
    steps.push(if_set(SAMPLE_BITS, JumpTarget::Label(Drop), JumpTarget::Label(Accept)));

    steps.push(FilterStep::Here(Drop));
    steps.push(FilterStep::Do { code: RETURN, operand: 0 });
    steps.push(FilterStep::Here(Accept));
    steps.push(FilterStep::Do { code: RETURN, operand: WHOLE_MESSAGE });
    steps
}

/// Adds the steps that load the offset of an attribute into register X. `path` contains the kind of an attribute of the
/// message, then the kind of an attribute nested in the first one, and so on. If an event lacks one of these attributes, the
/// event passes.
fn find(steps: &mut Vec<FilterStep>, path: &[u16]) {
    steps.push(FilterStep::Do { code: LOAD_CONSTANT, operand: ATTRIBUTES_AT });
    for (depth, kind) in path.iter().enumerate() {
        let operand = if depth == 0 { FIND_ATTRIBUTE } else { FIND_NESTED };
        steps.push(FilterStep::Do { code: LOAD_X_CONSTANT, operand: (*kind).into() });
        steps.push(FilterStep::Do { code: LOAD_WORD_AT, operand });
        steps.push(if_equal(0, JumpTarget::Label(JumpLabel::Accept), JumpTarget::Next));
    }
    steps.push(FilterStep::Do { code: COPY_TO_X, operand: 0 });
}

fn if_equal(operand: u32, yes: JumpTarget, no: JumpTarget) -> FilterStep {
    FilterStep::Test { code: JUMP_IF_EQUAL, operand, yes, no }
}

fn if_set(operand: u32, yes: JumpTarget, no: JumpTarget) -> FilterStep {
    FilterStep::Test { code: JUMP_IF_SET, operand, yes, no }
}

/// Converts a number of the netlink header to the value that BPF loads for it. The header has the byte order of this
/// machine, but BPF reads numbers in network byte order.
fn as_loaded(number: u16) -> u32 {
    u16::from_be_bytes(number.to_ne_bytes()).into()
}

/// Converts the steps to instructions. Replaces each label by the number of instructions to skip.
fn assembled(steps: &[FilterStep]) -> Vec<BpfInstruction> {
    let is_instruction = |step: &&FilterStep| !matches!(step, FilterStep::Here(_));
    let distance = |from: usize, to: JumpTarget| {
        let JumpTarget::Label(label) = to else { return 0 };
        let named = |step: &FilterStep| matches!(step, FilterStep::Here(name) if *name == label);
        let after = steps[from..].iter().position(named).expect("every label is after all jumps to it");
        let skipped = steps[from + 1..from + after].iter().filter(is_instruction).count();
        u8::try_from(skipped).expect("the program is shorter than 256 instructions")
    };
    let instruction = |(at, step): (usize, &FilterStep)| match *step {
        FilterStep::Here(_) => None,
        FilterStep::Do { code, operand } => Some(BpfInstruction { code, jump_true: 0, jump_false: 0, operand }),
        FilterStep::Test { code, operand, yes, no } => {
            Some(BpfInstruction { code, jump_true: distance(at, yes), jump_false: distance(at, no), operand })
        }
    };
    steps.iter().enumerate().filter_map(instruction).collect()
}

/// Makes the kernel filter what `socket` receives from now on. Replaces the socket's previous filter.
///
/// # Errors
/// The errors of setsockopt(2).
pub(super) fn attach(socket: impl AsFd, filter: ConntrackEventFilter) -> Result<(), Errno> {
    let mut instructions = assembled(&program(filter));
    let program = libc::sock_fprog {
        len: u16::try_from(instructions.len()).expect("the program is shorter than 256 instructions"),
        filter: instructions.as_mut_ptr().cast(),
    };
    // SAFETY: the arguments are a pointer to `program` and its size. `program` contains a pointer to the instructions and
    // their number. `BpfInstruction` has the layout of `sock_filter`. The kernel copies the program and its instructions,
    // and keeps no pointer.
    let result = unsafe {
        libc::setsockopt(
            socket.as_fd().as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_ATTACH_FILTER,
            (&raw const program).cast(),
            size_of::<libc::sock_fprog>() as libc::socklen_t,
        )
    };
    if result == 0 { Ok(()) } else { Err(Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO)) }
}

#[cfg(test)]
mod tests;
