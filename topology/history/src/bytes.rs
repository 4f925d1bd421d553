//! Numbers and byte strings in the blobs of the files, and their compression. A blob can come from an untrusted file, so reading
//! returns `None` for malformed bytes.

/// Maximum size of a decompressed blob. The mesh accepts 16 MiB of facts from one host, and their lengths need some more.
pub(crate) const PLAIN_BYTES_MAX: usize = 17 << 20;

/// Appends a number in LEB128: seven bits per byte, the lowest first.
pub(crate) fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Appends a number that can be negative. Numbers near zero are short.
pub(crate) fn put_signed(bytes: &mut Vec<u8>, number: i64) {
    put_number(bytes, ((number << 1) ^ (number >> 63)).cast_unsigned());
}

/// Appends a byte string with its length.
pub(crate) fn put_bytes(bytes: &mut Vec<u8>, string: &[u8]) {
    put_number(bytes, string.len() as u64);
    bytes.extend_from_slice(string);
}

/// Reads what the `put` functions have written. It contains the bytes that are left.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    pub(crate) fn signed(&mut self) -> Option<i64> {
        self.number().map(|number| (number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.0.split_off(..length)
    }
}

/// Compresses a blob. The context of zstd fits the size of the blob, and is freed at once.
pub(crate) fn pack(plain: &[u8]) -> Vec<u8> {
    let mut packed = zstd::bulk::compress(plain, 1).expect("the level exists, and the buffer has room for any result");
    packed.shrink_to_fit();
    packed
}

/// Decompresses blobs, up to a limit for all of them together.
pub(crate) struct Unpacker {
    context: zstd::bulk::Decompressor<'static>,
    bytes_left: usize,
}

impl Unpacker {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { context: zstd::bulk::Decompressor::default(), bytes_left: bytes_max }
    }

    /// Counts a blob that was decompressed earlier. `None` if it exceeds the limit.
    pub(crate) fn count(&mut self, bytes: usize) -> Option<()> {
        self.bytes_left = self.bytes_left.checked_sub(bytes)?;
        Some(())
    }

    /// `None` if the blob is malformed or exceeds a limit.
    pub(crate) fn unpack(&mut self, packed: &[u8]) -> Option<Vec<u8>> {
        let size = zstd::zstd_safe::get_frame_content_size(packed).ok()??;
        let size = usize::try_from(size).ok().filter(|size| *size <= PLAIN_BYTES_MAX)?;
        self.count(size)?;
        self.context.decompress(packed, size).ok()
    }
}
