//! A large JSON response for one client that waits for it. Several threads compress it while it is serialized, at the fastest level.
//!
//! Each thread writes DEFLATE blocks (RFC 1951) that end at a byte and refer to no earlier text. So they can be joined to one stream
//! of gzip (RFC 1952). The program `pigz` does the same with its option `--independent`.

use std::convert::Infallible;
use std::io::Write as _;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE, VARY};
use axum::response::{IntoResponse, Response};
use flate2::write::DeflateEncoder;
use flate2::{Compression, Crc};
use futures_util::stream;
use rpc::deflate::{GZIP_HEADER, LAST_BLOCK, take_blocks};
use serde::Serialize;
use topology::Threads;

use crate::http::encoding::json_parts::for_each_part;
use crate::http::encoding::shared_json::StoredBytes;

/// Size of the text that one thread compresses at a time. DEFLATE refers to at most 32 KiB of earlier text, so little is lost.
const PART_BYTES: usize = 128 * 1024;

/// Size of the text that is collected before the threads compress it.
const TEXT_BYTES: usize = 2 * PART_BYTES;

/// A document in the format of gzip, in parts.
pub(crate) struct GzipJson(Vec<Bytes>);

impl GzipJson {
    /// Serializes and compresses a document. This can take tens of milliseconds.
    pub(crate) fn new(document: &impl Serialize, threads: &Threads) -> Self {
        let mut parts = vec![Bytes::from_static(&GZIP_HEADER)];
        let mut checksum = Crc::new();
        for_each_part(document, TEXT_BYTES, &mut |text| {
            checksum.update(text);
            parts.extend(threads.map(text.chunks(PART_BYTES).collect(), open_blocks));
        });
        parts.push([&LAST_BLOCK[..], &checksum.sum().to_le_bytes(), &checksum.amount().to_le_bytes()].concat().into());
        Self(parts)
    }
}

impl IntoResponse for GzipJson {
    fn into_response(self) -> Response {
        let stored = StoredBytes(self.0.iter().map(Bytes::len).sum());
        let headers = [(CONTENT_TYPE, "application/json"), (CONTENT_ENCODING, "gzip"), (VARY, "accept-encoding")];
        let body = Body::from_stream(stream::iter(self.0.into_iter().map(Ok::<_, Infallible>)));
        (headers, Extension(stored), body).into_response()
    }
}

/// Compresses a text to blocks that further blocks can follow.
fn open_blocks(text: &[u8]) -> Bytes {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).expect("writing to memory cannot fail");
    take_blocks(&mut encoder).into_boxed_slice().into()
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn the_parts_together_are_the_document_with_its_checksum() {
        // The quotes add two bytes.
        let lengths = [0, PART_BYTES - 2, PART_BYTES - 1, TEXT_BYTES - 2, TEXT_BYTES - 1, 5 * PART_BYTES];
        for (length, threads) in lengths.into_iter().flat_map(|length| [(length, 1), (length, 2)]) {
            let digits = (0_u64..).flat_map(|number| (number * number).to_string().into_bytes());
            let document: String = digits.take(length).map(char::from).collect();
            let GzipJson(parts) = GzipJson::new(&document, &Threads::start(threads));
            let mut text = String::new();
            GzDecoder::new(&*parts.concat()).read_to_string(&mut text).expect("a valid stream");
            assert!(text == format!("\"{document}\""), "{length} bytes, {threads} threads");
        }
    }
}
