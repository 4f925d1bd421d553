//! The payload of a push: the encoded and compressed changes. Relays usually forward it unchanged.
//!
//! ```text
//!  compression  1 byte: 0 none, 1 zstd
//!  changes      CBOR: [version, key, value, version, key, value, …]
//!               version: difference from the previous version; value: null for a removal
//! ```

use std::cell::RefCell;
use std::convert::Infallible;

use bytes::Bytes;
use minicbor::Decoder;
use minicbor::encode::{self, Encoder};
use tracing::trace_span;
use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::DCtx;
use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall;

use super::{CborFields, MalformedCbor, WireError};
use crate::origin::limits::change_bytes;
use crate::{EntryChange, EntryKey, VALUE_BYTES_MAX, Version};

/// Maximum length of a decompressed payload.
pub const PAYLOAD_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Maximum number of changes in a payload. Without this limit, a short payload could need much memory: a change can
/// take only three bytes in the payload, but about a hundred bytes after decoding.
pub const CHANGES_PER_PAYLOAD_MAX: u64 = 64 * 1024;

/// Minimum length for compression. Shorter data would hardly get smaller.
const COMPRESS_FROM_BYTES: usize = 200;

/// The fastest regular level. Negative levels are faster, but compress less.
const ZSTD_LEVEL: i32 = 1;

/// The first buffer for the decompressed data has this number of bytes for each compressed byte. Ordinary changes need
/// about eight. If the data does not fit, the next buffer is larger by the same factor.
const BUFFER_GROWTH: usize = 16;

const NONE: u8 = 0;
const ZSTD: u8 = 1;

/// Version, key and value.
const FIELDS_PER_CHANGE: u64 = 3;

/// Estimated bytes that a change takes besides its key and value: the headers of three CBOR items.
const CHANGE_OVERHEAD_BYTES: usize = 16;

/// Room for one change is reserved per this many bytes, at most. So a false count of changes cannot cause a large allocation.
const USUAL_CHANGE_BYTES_MIN: usize = 64;

/// Encodes changes, which must be in the order of their versions. The receiver refuses a payload that exceeds
/// [`PAYLOAD_BYTES_MAX`] or [`CHANGES_PER_PAYLOAD_MAX`]. An interval within
/// [`INTERVAL_BUDGET_BYTES`](super::INTERVAL_BUDGET_BYTES) always stays within these two limits.
#[must_use]
pub fn encode_payload(changes: &[EntryChange]) -> Bytes {
    let sizes = changes.iter().map(|change| change.bytes() + CHANGE_OVERHEAD_BYTES);
    let mut plain = Vec::with_capacity(CHANGE_OVERHEAD_BYTES + sizes.sum::<usize>());
    plain.push(NONE);
    write(changes, &mut plain).expect("writing to memory does not fail");
    compress(&plain).unwrap_or_else(|| plain.into())
}

/// Compresses the changes. `None` if the result is not shorter.
fn compress(plain: &[u8]) -> Option<Bytes> {
    let changes = plain.get(1..).filter(|changes| changes.len() >= COMPRESS_FROM_BYTES)?;
    let compressed = COMPRESSOR.with_borrow_mut(|kept| match kept {
        Some(compressor) => compressor.compress(changes),
        None => kept.insert(Compressor::new(ZSTD_LEVEL)?).compress(changes),
    });
    let compressed = compressed.ok()?;
    (compressed.len() < changes.len()).then(|| [&[ZSTD], compressed.as_slice()].concat().into())
}

fn write(changes: &[EntryChange], plain: &mut Vec<u8>) -> Result<(), encode::Error<Infallible>> {
    let mut e = Encoder::new(plain);
    e.array(changes.len() as u64 * FIELDS_PER_CHANGE)?;
    let mut last = Version::ZERO;
    for EntryChange { version, key, value } in changes {
        // If the changes are not in order, the difference wraps around, and the receiver refuses the payload.
        e.u64(version.0.wrapping_sub(last.0))?.bytes(key.as_bytes())?;
        match value {
            Some(value) => e.bytes(value)?,
            None => e.null()?,
        };
        last = *version;
    }
    Ok(())
}

/// Decodes the changes of a payload. The versions of the changes are above 0 and in ascending order. All keys and values
/// share one new buffer, so they do not keep the received frame in memory. The caller should verify the signature of the push
/// before this call. Memory is allocated for the received data, not for the length that the payload declares.
/// [`PAYLOAD_BYTES_MAX`] and [`CHANGES_PER_PAYLOAD_MAX`] limit the memory.
///
/// # Errors
/// [`WireError`] if the payload is invalid.
pub fn decode_payload(payload: &[u8]) -> Result<Vec<EntryChange>, WireError> {
    decode_payload_within(payload, usize::MAX)
}

/// Like [`decode_payload`], but stops as soon as the changes take more than `bytes_max` of memory, by the estimate of
/// [`change_bytes`].
///
/// # Errors
/// [`WireError::Memory`] if the changes take too much memory. Another [`WireError`] if the payload is invalid.
pub(crate) fn decode_payload_within(payload: &[u8], bytes_max: usize) -> Result<Vec<EntryChange>, WireError> {
    match payload.split_first() {
        Some((&NONE, plain)) if plain.len() > PAYLOAD_BYTES_MAX => Err(WireError::PayloadTooLong),
        Some((&NONE, plain)) => read(&Bytes::copy_from_slice(plain), bytes_max),
        Some((&ZSTD, compressed)) => read(&decompress(compressed, bytes_max)?.into(), bytes_max),
        _ => Err(WireError::Compression),
    }
}

thread_local! {
    /// One decompressor per thread, because creating it takes five times as long as decompressing a small payload.
    static DECOMPRESSOR: RefCell<Option<DCtx<'static>>> = const { RefCell::new(None) };

    /// One compressor per thread, because creating it also takes long.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
}

fn decompress(compressed: &[u8], bytes_max: usize) -> Result<Vec<u8>, WireError> {
    const TOO_SMALL: usize = 0_usize.wrapping_sub(ZSTD_error_dstSize_tooSmall as usize);

    let _stage = trace_span!("decompress").entered();
    let declared = Decompressor::upper_bound(compressed).ok_or(WireError::Decompress)?;
    if declared > PAYLOAD_BYTES_MAX {
        return Err(WireError::PayloadTooLong);
    }
    if declared > bytes_max {
        return Err(WireError::Memory { bytes_max });
    }
    let mut buffer_bytes = compressed.len();
    loop {
        buffer_bytes = buffer_bytes.saturating_mul(BUFFER_GROWTH).min(declared);
        let mut plain = Vec::with_capacity(buffer_bytes);
        let written = DECOMPRESSOR.with_borrow_mut(|kept| match kept {
            Some(decompressor) => decompressor.decompress(&mut plain, compressed),
            None => kept.insert(DCtx::try_create().ok_or(0_usize)?).decompress(&mut plain, compressed),
        });
        match written {
            Ok(_) => {
                // The decoded changes keep this buffer. A sender can cause a large spare capacity, which no limit would count.
                plain.shrink_to_fit();
                return Ok(plain);
            }
            Err(TOO_SMALL) if buffer_bytes < declared => {}
            Err(_) => return Err(WireError::Decompress),
        }
    }
}

fn read(plain: &Bytes, bytes_max: usize) -> Result<Vec<EntryChange>, WireError> {
    let _stage = trace_span!("decode").entered();
    let mut decoder = Decoder::new(plain);
    let mut fields = CborFields::open(&mut decoder)?;
    let count = fields.left() / FIELDS_PER_CHANGE;
    if count > CHANGES_PER_PAYLOAD_MAX {
        return Err(WireError::TooManyChanges { changes: count });
    }
    // Each field takes at least one byte, so more fields than bytes are impossible.
    if fields.left() % FIELDS_PER_CHANGE > 0 || fields.left() > plain.len() as u64 {
        return Err(WireError::Malformed { at: 0 });
    }
    let mut changes = Vec::with_capacity((count as usize).min(plain.len() / USUAL_CHANGE_BYTES_MIN));
    let mut bytes = 0;
    let mut last = Version::ZERO;
    while fields.left() > 0 {
        let change = read_change(plain, &mut fields, last)?;
        last = change.version;
        bytes += change_bytes(&change);
        if bytes > bytes_max {
            return Err(WireError::Memory { bytes_max });
        }
        changes.push(change);
    }
    match fields.at() {
        at if at < plain.len() => Err(WireError::Malformed { at }),
        _ => Ok(changes),
    }
}

/// `fields` reads from `plain`.
fn read_change(plain: &Bytes, fields: &mut CborFields<'_, '_>, last: Version) -> Result<EntryChange, WireError> {
    let at = fields.at();
    let after = fields.u64()?;
    let version = last.0.checked_add(after).filter(|&version| version > last.0).ok_or(MalformedCbor { at })?;
    let key = EntryKey::try_from(plain.slice_ref(fields.bytes()?))?;
    let value = match fields.bytes_or_null()? {
        Some(value) if value.len() > VALUE_BYTES_MAX => {
            return Err(WireError::ValueTooLong { bytes: value.len() });
        }
        value => value.map(|value| plain.slice_ref(value)),
    };
    Ok(EntryChange { version: Version(version), key, value })
}
