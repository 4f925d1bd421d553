//! The format of a stream of metrics: records in one raw DEFLATE stream (RFC 1951). A record is a length of four bytes, most
//! significant first, followed by a block in CBOR. A record of length 0 ends a batch.
//!
//! Each stream has its own compressor. A block is very similar to the previous block of its kind, so this saves most of its bytes.

use std::io::Write as _;

use axum::body::Bytes;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Decompress, FlushDecompress};
use topology::model::codec::{self, VALUE_BYTES_MAX};
use topology::model::metrics::MetricBlock;
use tracing::debug;

use crate::deflate::take_blocks;

/// Number of bytes that are decompressed in one step.
const STEP_BYTES: usize = 16 * 1024;

const MEMORY: &str = "writing to memory cannot fail";

/// Writes a stream.
pub struct MetricEncoder(DeflateEncoder<Vec<u8>>);

impl Default for MetricEncoder {
    fn default() -> Self {
        Self(DeflateEncoder::new(Vec::new(), Compression::new(3)))
    }
}

impl MetricEncoder {
    /// Adds a block. Returns the next bytes of the stream, which are often empty. A block that no reader would accept is left out.
    pub fn add(&mut self, block: &MetricBlock) -> Bytes {
        let bytes = codec::encode_metrics(block);
        if bytes.len() <= VALUE_BYTES_MAX {
            self.write_record(&bytes);
        } else {
            debug!(bytes = bytes.len(), "block of metrics too long, left out");
        }
        std::mem::take(self.0.get_mut()).into()
    }

    /// Ends a batch. Returns all remaining bytes of it.
    pub fn end_batch(&mut self) -> Bytes {
        self.write_record(&[]);
        take_blocks(&mut self.0).into()
    }

    fn write_record(&mut self, bytes: &[u8]) {
        let length = u32::try_from(bytes.len()).expect("the caller checks the length");
        self.0.write_all(&length.to_be_bytes()).expect(MEMORY);
        self.0.write_all(bytes).expect(MEMORY);
    }
}

/// A part of a stream.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// A block in CBOR.
    Block(Vec<u8>),
    EndOfBatch,
}

/// The bytes are not a stream of metrics.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the host sent malformed metrics")]
pub(super) struct MalformedStream;

/// Reads a stream. It decompresses only as much as the next record needs, so a hostile host cannot fill the memory.
pub(super) struct MetricDecoder {
    decompressor: Decompress,
    compressed: Bytes,
    plain: Vec<u8>,
}

impl MetricDecoder {
    pub(super) fn new() -> Self {
        Self { decompressor: Decompress::new(false), compressed: Bytes::new(), plain: Vec::new() }
    }

    /// Takes the next bytes of the stream. Call this only after [`Self::next_record`] has returned `None`.
    pub(super) fn feed(&mut self, bytes: Bytes) {
        self.compressed = bytes;
    }

    /// The next record. `None` if more bytes are needed.
    pub(super) fn next_record(&mut self) -> Result<Option<Record>, MalformedStream> {
        loop {
            if let Some((length, rest)) = self.plain.split_first_chunk::<4>() {
                let length = u32::from_be_bytes(*length) as usize;
                if length > VALUE_BYTES_MAX {
                    return Err(MalformedStream);
                }
                if let Some(bytes) = rest.get(..length) {
                    let record = if bytes.is_empty() { Record::EndOfBatch } else { Record::Block(bytes.to_vec()) };
                    self.plain.drain(..4 + length);
                    return Ok(Some(record));
                }
            }
            if !self.decompress()? {
                return if self.compressed.is_empty() { Ok(None) } else { Err(MalformedStream) };
            }
        }
    }

    /// Decompresses some bytes. Returns whether it made progress.
    fn decompress(&mut self) -> Result<bool, MalformedStream> {
        let total = self.decompressor.total_in();
        let length = self.plain.len();
        self.plain.reserve(STEP_BYTES);
        let status = self.decompressor.decompress_vec(&self.compressed, &mut self.plain, FlushDecompress::None);
        status.map_err(|_| MalformedStream)?;
        let read = usize::try_from(self.decompressor.total_in() - total).expect("it has read a part of a slice");
        self.compressed = self.compressed.slice(read..);
        Ok(read > 0 || self.plain.len() > length)
    }
}

#[cfg(test)]
mod tests {
    use topology::Timestamp;
    use topology::demo::synthetic::SyntheticHost;
    use topology::model::metrics::ProcessMetrics;

    use super::*;

    fn decode(stream: &[u8], part_bytes: usize) -> Result<Vec<Record>, MalformedStream> {
        let mut decoder = MetricDecoder::new();
        let mut records = Vec::new();
        for part in stream.chunks(part_bytes) {
            decoder.feed(Bytes::copy_from_slice(part));
            while let Some(record) = decoder.next_record()? {
                records.push(record);
            }
        }
        Ok(records)
    }

    fn processes(count: u32) -> MetricBlock {
        MetricBlock::Processes(ProcessMetrics { pids: (0..count).collect(), ..ProcessMetrics::default() })
    }

    #[test]
    fn batches_are_read_completely_however_the_stream_is_split() {
        let mut encoder = MetricEncoder::default();
        let mut stream = Vec::new();
        let mut want = Vec::new();
        for batch in [SyntheticHost::new(0, 2).metrics(Timestamp(7)), Vec::new(), vec![processes(100_000)]] {
            for block in &batch {
                stream.extend(encoder.add(block));
                want.push(Record::Block(codec::encode_metrics(block)));
            }
            stream.extend(encoder.add(&processes(300_000))); // too long
            stream.extend(encoder.end_batch());
            want.push(Record::EndOfBatch);
        }
        for part_bytes in [1, 100, stream.len()] {
            assert!(decode(&stream, part_bytes).is_ok_and(|records| records == want), "parts of {part_bytes} bytes");
        }
    }

    #[test]
    fn hostile_streams_are_errors() {
        let deflated = |plain: &[u8]| {
            let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(plain).expect(MEMORY);
            encoder.finish().expect(MEMORY)
        };
        let after_the_end = [deflated(&[0; 4]), vec![1; 100]].concat();
        for stream in [vec![0xff; 100], deflated(&[0xff; 100]), after_the_end] {
            assert_eq!(decode(&stream, 50), Err(MalformedStream));
        }
    }
}
