//! The encoding of [`Message`]s.
//!
//! A frame is a sequence of CBOR items (RFC 8742), one per message. Each item is an array that contains the number of the
//! message kind, and then the fields of the message. New fields are added at the end, and new kinds get new numbers. Older
//! peers skip fields and kinds that they do not know. A frame does not contain its length, so the transport must separate
//! frames.
//!
//! ```text
//!  Have { handle: 5, version: 7 }   83 03 05 07
//!                                   │  │  │  └ version
//!                                   │  │  └ handle
//!                                   │  └ kind
//!                                   └ array of 3
//! ```
//!
//! A frame is decoded in one pass, without recursion and with constant memory. The decoder does not trust the lengths that a
//! frame declares, so it never allocates memory because of them. The payload of a [`Message::Push`] is a slice of the frame, so that a relay can
//! forward it unchanged. Only [`decode_payload`] allocates memory for the changes.

mod fields;
pub mod message;
mod payload;
pub mod peer_record;
pub mod signing;

use std::convert::Infallible;
use std::ops::AddAssign;

use bytes::Bytes;
use minicbor::Decoder;
use minicbor::encode::{self, Encoder, Write};

use crate::wire::message::{Message, OriginHandle, ResumePosition as Place};
use crate::wire::signing::{Heartbeat, SignedStateHash};
use crate::{Epoch, KeyTooLong, OriginId, PeerId, StateHash, VALUE_BYTES_MAX, Version, VersionRange};

pub(crate) use fields::{CborFields, MalformedCbor};
pub(crate) use payload::decode_payload_within;
pub use payload::{CHANGES_PER_PAYLOAD_MAX, PAYLOAD_BYTES_MAX, decode_payload, encode_payload};

/// Maximum length of a frame: twice the maximum length of a value.
pub const FRAME_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;

/// The highest useful size limit for [`Replica::respond`](crate::Replica::respond). Every interval that it returns with this
/// limit fits into a frame, even without compression. The mesh itself uses a smaller limit.
pub const INTERVAL_BUDGET_BYTES: usize = VALUE_BYTES_MAX;

/// Why a frame or payload is invalid. A peer that sends such data violates the protocol.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// A frame longer than [`FRAME_BYTES_MAX`].
    #[error("frame of {bytes} bytes, at most {FRAME_BYTES_MAX} are allowed")]
    FrameTooLong {
        /// Length of the frame.
        bytes: usize,
    },
    /// The data is not valid CBOR, it does not declare all lengths, or a field is missing or has the wrong type.
    #[error("malformed CBOR at byte {at}")]
    Malformed {
        /// Position at which decoding stopped.
        at: usize,
    },
    /// The payload is empty or has an unknown compression.
    #[error("payload is empty or has an unknown compression")]
    Compression,
    /// The payload cannot be decompressed, or does not declare its decompressed length.
    #[error("payload cannot be decompressed")]
    Decompress,
    /// The decompressed payload is longer than [`PAYLOAD_BYTES_MAX`].
    #[error("decompressed payload is longer than {PAYLOAD_BYTES_MAX} bytes")]
    PayloadTooLong,
    /// The changes take more memory than the caller allows. The payload may be valid.
    #[error("changes take more than {bytes_max} bytes of memory")]
    Memory {
        /// Limit of the caller.
        bytes_max: usize,
    },
    /// The payload declares more than [`CHANGES_PER_PAYLOAD_MAX`] changes.
    #[error("payload of {changes} changes, at most {CHANGES_PER_PAYLOAD_MAX} are allowed")]
    TooManyChanges {
        /// Declared number of changes.
        changes: u64,
    },
    /// A key is too long.
    #[error(transparent)]
    KeyTooLong(#[from] KeyTooLong),
    /// A value is longer than [`VALUE_BYTES_MAX`].
    #[error("value of {bytes} bytes, at most {VALUE_BYTES_MAX} are allowed")]
    ValueTooLong {
        /// Length of the value.
        bytes: usize,
    },
}

impl From<MalformedCbor> for WireError {
    fn from(malformed: MalformedCbor) -> WireError {
        WireError::Malformed { at: malformed.at }
    }
}

/// The numbers of the message kinds. Never reuse a number, because older peers would misread the message.
mod kind {
    pub(super) const HELLO: u64 = 0;
    pub(super) const KEEP: u64 = 1;
    pub(super) const NAME: u64 = 2;
    pub(super) const HAVE: u64 = 3;
    pub(super) const WANT: u64 = 4;
    pub(super) const GRAFT: u64 = 5;
    pub(super) const PRUNE: u64 = 6;
    pub(super) const PUSH: u64 = 7;
    pub(super) const BEAT: u64 = 8;
    pub(super) const ASK_BEAT: u64 = 9;
    pub(super) const DIGEST: u64 = 10;
    pub(super) const LOST: u64 = 11;
    pub(super) const ROLL_CALL: u64 = 12;
    pub(super) const KEEP_ALIVE: u64 = 13;
    pub(super) const LAZY: u64 = 14;
}

/// Appends a message to a frame. The caller must keep the frame within [`FRAME_BYTES_MAX`].
pub fn encode(message: &Message, frame: &mut Vec<u8>) {
    write(message, &mut Encoder::new(frame)).expect("writing to memory does not fail");
}

/// Decodes the messages of a frame, one at a time.
#[must_use]
pub fn decode(frame: Bytes) -> FrameMessages {
    FrameMessages { frame, at: 0, unknown: 0, failed: false }
}

/// Iterator over the messages of a frame. It ends after the first error, because the start of the next message is
/// unknown.
#[derive(Debug, Clone)]
pub struct FrameMessages {
    frame: Bytes,
    at: usize,
    unknown: usize,
    failed: bool,
}

impl FrameMessages {
    /// Number of messages that were skipped so far because their kind is unknown.
    #[must_use]
    pub fn unknown(&self) -> usize {
        self.unknown
    }

    /// The next message of a known kind. The caller has checked the length of the frame.
    fn read(&mut self) -> Result<Option<Message>, MalformedCbor> {
        let mut decoder = Decoder::new(&self.frame);
        while self.at < self.frame.len() {
            decoder.set_position(self.at);
            let mut fields = CborFields::open(&mut decoder)?;
            let message = read(&mut fields, &self.frame)?;
            fields.skip()?;
            self.at = decoder.position();
            if message.is_some() {
                return Ok(message);
            }
            self.unknown += 1;
        }
        Ok(None)
    }
}

impl Iterator for FrameMessages {
    type Item = Result<Message, WireError>;

    fn next(&mut self) -> Option<Result<Message, WireError>> {
        if self.failed {
            return None;
        }
        let bytes = self.frame.len();
        let read = match bytes {
            ..=FRAME_BYTES_MAX => self.read().map_err(WireError::from),
            _ => Err(WireError::FrameTooLong { bytes }),
        };
        self.failed = read.is_err();
        read.transpose()
    }
}

/// Number of bytes in messages, by purpose.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MessageByteCounts {
    /// Compressed changes.
    pub payload: usize,
    /// Metadata of the changes: origin, versions and signature.
    pub head: usize,
    /// Keep-alives, heartbeats, requests for them, and reports of lost peers.
    pub beat: usize,
    /// Everything else.
    pub control: usize,
}

impl MessageByteCounts {
    /// The bytes of one message, as [`encode()`] writes it.
    #[must_use]
    pub fn of(message: &Message) -> MessageByteCounts {
        let mut counter = Counter(0);
        write(message, &mut Encoder::new(&mut counter)).expect("writing to a counter does not fail");
        let bytes = counter.0;
        let none = MessageByteCounts::default();
        match message {
            Message::Push { payload, .. } => {
                MessageByteCounts { payload: payload.len(), head: bytes - payload.len(), ..none }
            }
            Message::Beat { .. }
            | Message::AskBeat { .. }
            | Message::Lost { .. }
            | Message::RollCall { .. }
            | Message::KeepAlive { .. } => MessageByteCounts { beat: bytes, ..none },
            _ => MessageByteCounts { control: bytes, ..none },
        }
    }

    /// The number of bytes for all purposes together.
    #[must_use]
    pub fn total(&self) -> usize {
        let MessageByteCounts { payload, head, beat, control } = self;
        payload + head + beat + control
    }
}

impl AddAssign for MessageByteCounts {
    fn add_assign(&mut self, other: MessageByteCounts) {
        let MessageByteCounts { payload, head, beat, control } = other;
        self.payload += payload;
        self.head += head;
        self.beat += beat;
        self.control += control;
    }
}

/// Counts the bytes that are written to it.
struct Counter(usize);

impl Write for Counter {
    type Error = Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0 += bytes.len();
        Ok(())
    }
}

fn write<W: Write>(message: &Message, e: &mut Encoder<W>) -> Result<(), encode::Error<W::Error>> {
    match message {
        Message::Hello { origin, keep } => {
            e.array(4)?.u64(kind::HELLO)?;
            write_origin(*origin, e)?.bool(*keep)?.ok()
        }
        Message::Keep(keep) => e.array(2)?.u64(kind::KEEP)?.bool(*keep)?.ok(),
        Message::Name { handle, origin, version, silent_ms } => {
            e.array(6)?.u64(kind::NAME)?.u32(handle.0)?;
            write_origin(*origin, e)?.u64(version.0)?.u32(*silent_ms)?.ok()
        }
        Message::Have { handle, version } => e.array(3)?.u64(kind::HAVE)?.u32(handle.0)?.u64(version.0)?.ok(),
        Message::Want { handle, from } => {
            e.array(5)?.u64(kind::WANT)?.u32(handle.0)?;
            write_position(*from, e)?.ok()
        }
        Message::Graft { handle, from } => {
            e.array(5)?.u64(kind::GRAFT)?.u32(handle.0)?;
            write_position(*from, e)?.ok()
        }
        Message::Prune { handle } => e.array(2)?.u64(kind::PRUNE)?.u32(handle.0)?.ok(),
        Message::Push { handle, head, span, payload } => {
            e.array(8)?.u64(kind::PUSH)?.u32(handle.0)?;
            write_span(*span, e)?.bytes(head.state.as_bytes())?.bytes(&head.signature)?.bytes(payload)?.ok()
        }
        Message::Beat { handle, beat: Heartbeat { chain, count, proof } } => {
            e.array(5)?.u64(kind::BEAT)?.u32(handle.0)?.u32(*chain)?.u32(*count)?.bytes(proof)?.ok()
        }
        Message::AskBeat { handle, chain, count } => {
            e.array(4)?.u64(kind::ASK_BEAT)?.u32(handle.0)?.u32(*chain)?.u32(*count)?.ok()
        }
        Message::Lost { handle, beat: Heartbeat { chain, count, proof } } => {
            e.array(5)?.u64(kind::LOST)?.u32(handle.0)?.u32(*chain)?.u32(*count)?.bytes(proof)?.ok()
        }
        Message::RollCall { id } => e.array(2)?.u64(kind::ROLL_CALL)?.u64(*id)?.ok(),
        Message::KeepAlive { watch } => e.array(2)?.u64(kind::KEEP_ALIVE)?.bool(*watch)?.ok(),
        Message::Lazy => e.array(1)?.u64(kind::LAZY)?.ok(),
        Message::Digest(hash) => e.array(2)?.u64(kind::DIGEST)?.bytes(hash)?.ok(),
    }
}

/// Result of writing a field: the encoder, so that calls can be chained.
type Written<'a, W> = Result<&'a mut Encoder<W>, encode::Error<<W as Write>::Error>>;

fn write_origin<W: Write>(origin: OriginId, e: &mut Encoder<W>) -> Written<'_, W> {
    e.bytes(origin.peer.as_bytes())?.u64(origin.epoch.0)
}

fn write_position<W: Write>(place: Place, e: &mut Encoder<W>) -> Written<'_, W> {
    e.u64(place.epoch.0)?.u64(place.version.0)?.u64(place.removals_after.0)
}

/// Writes `until`, and its distances from `since` and `complete_at`. Each distance usually takes only one byte. If the
/// versions are not in order, the distances wrap around and [`read_span`] rejects them.
fn write_span<W: Write>(span: VersionRange, e: &mut Encoder<W>) -> Written<'_, W> {
    let VersionRange { since, until, complete_at } = span;
    e.u64(until.0)?.u64(until.0.wrapping_sub(since.0))?.u64(complete_at.0.wrapping_sub(until.0))
}

/// Reads the fields of a message. `None` if the kind is unknown.
fn read(fields: &mut CborFields<'_, '_>, frame: &Bytes) -> Result<Option<Message>, MalformedCbor> {
    let message = match fields.u64()? {
        kind::HELLO => Message::Hello { origin: read_origin(fields)?, keep: fields.bool()? },
        kind::KEEP => Message::Keep(fields.bool()?),
        kind::NAME => Message::Name {
            handle: read_handle(fields)?,
            origin: read_origin(fields)?,
            version: read_version(fields)?,
            silent_ms: fields.u32()?,
        },
        kind::HAVE => Message::Have { handle: read_handle(fields)?, version: read_version(fields)? },
        kind::WANT => Message::Want { handle: read_handle(fields)?, from: read_position(fields)? },
        kind::GRAFT => Message::Graft { handle: read_handle(fields)?, from: read_position(fields)? },
        kind::PRUNE => Message::Prune { handle: read_handle(fields)? },
        kind::PUSH => {
            let handle = read_handle(fields)?;
            let span = read_span(fields)?;
            let state = StateHash::from_bytes(fields.fixed()?);
            let head = SignedStateHash { version: span.complete_at, state, signature: fields.fixed()? };
            Message::Push { handle, head, span, payload: frame.slice_ref(fields.bytes()?) }
        }
        kind::BEAT => Message::Beat { handle: read_handle(fields)?, beat: read_heartbeat(fields)? },
        kind::LOST => Message::Lost { handle: read_handle(fields)?, beat: read_heartbeat(fields)? },
        kind::ROLL_CALL => Message::RollCall { id: fields.u64()? },
        kind::KEEP_ALIVE => Message::KeepAlive { watch: fields.bool()? },
        kind::LAZY => Message::Lazy,
        kind::ASK_BEAT => Message::AskBeat { handle: read_handle(fields)?, chain: fields.u32()?, count: fields.u32()? },
        kind::DIGEST => Message::Digest(fields.fixed()?),
        _ => return Ok(None),
    };
    Ok(Some(message))
}

fn read_handle(fields: &mut CborFields<'_, '_>) -> Result<OriginHandle, MalformedCbor> {
    fields.u32().map(OriginHandle)
}

fn read_heartbeat(fields: &mut CborFields<'_, '_>) -> Result<Heartbeat, MalformedCbor> {
    Ok(Heartbeat { chain: fields.u32()?, count: fields.u32()?, proof: fields.fixed()? })
}

fn read_version(fields: &mut CborFields<'_, '_>) -> Result<Version, MalformedCbor> {
    fields.u64().map(Version)
}

fn read_origin(fields: &mut CborFields<'_, '_>) -> Result<OriginId, MalformedCbor> {
    Ok(OriginId { peer: PeerId::from_bytes(fields.fixed()?), epoch: Epoch(fields.u64()?) })
}

fn read_position(fields: &mut CborFields<'_, '_>) -> Result<Place, MalformedCbor> {
    let epoch = Epoch(fields.u64()?);
    Ok(Place { epoch, version: read_version(fields)?, removals_after: read_version(fields)? })
}

fn read_span(fields: &mut CborFields<'_, '_>) -> Result<VersionRange, MalformedCbor> {
    let until = fields.u64()?;
    let at = fields.at();
    let before = fields.u64()?;
    let since = until.checked_sub(before).filter(|&since| since < until).ok_or(MalformedCbor { at })?;
    let at = fields.at();
    let after = fields.u64()?;
    let complete_at = until.checked_add(after).ok_or(MalformedCbor { at })?;
    Ok(VersionRange { since: Version(since), until: Version(until), complete_at: Version(complete_at) })
}
