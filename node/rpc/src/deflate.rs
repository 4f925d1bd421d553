//! Pieces of DEFLATE streams (RFC 1951) and of gzip (RFC 1952), for text that is sent or joined before its stream ends.

use std::io::Write as _;

use flate2::write::DeflateEncoder;

/// The header of a gzip stream without name and time, from an unknown system (RFC 1952, section 2.3).
pub const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];

/// The empty last block.
pub const LAST_BLOCK: [u8; 2] = [0x03, 0x00];

/// The end of the empty block that a complete flush writes.
const FLUSH_MARKER: [u8; 4] = [0, 0, 0xff, 0xff];

/// Takes the remaining blocks of all text that was written. They end at a byte, so further blocks can follow.
pub fn take_blocks(encoder: &mut DeflateEncoder<Vec<u8>>) -> Vec<u8> {
    const MEMORY: &str = "writing to memory cannot fail";
    encoder.flush().expect(MEMORY);
    // If a large block was finished just before, the first flush writes only that block. The rest of the text would be lost
    // (flate2 1.1 with miniz_oxide 0.9).
    if !encoder.get_ref().ends_with(&FLUSH_MARKER) {
        encoder.flush().expect(MEMORY);
    }
    std::mem::take(encoder.get_mut())
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::Compression;
    use flate2::read::DeflateDecoder;

    use super::*;

    #[test]
    fn no_text_is_lost_after_a_large_block() {
        // Ids of containers compress badly, so their blocks are large.
        let random =
            std::iter::successors(Some(1_u64), |number| Some(number.wrapping_mul(6_364_136_223_846_793_005) | 1));
        let text: Vec<u8> =
            random.flat_map(|number| format!("{:08x}", number >> 32).into_bytes()).take(128 * 1024).collect();
        for length in (32 * 1024..text.len()).step_by(1024) {
            let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(&text[..length]).expect("room in memory");
            let stream = [&take_blocks(&mut encoder)[..], &LAST_BLOCK].concat();
            let mut read = Vec::new();
            let result = DeflateDecoder::new(&*stream).read_to_end(&mut read);
            assert!(result.is_ok() && read == text[..length], "{length} bytes: {result:?}");
        }
    }
}
