//! JSON text that is compressed once and sent to many clients.
//!
//! The text is a raw DEFLATE stream (RFC 1951). All blocks except the last one end at a byte, and refer to no earlier text. So the
//! blocks of several texts can be joined to one stream, without compressing them again for each client.

use std::io::{BufWriter, Read as _};

use axum::body::Bytes;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use rpc::deflate::{LAST_BLOCK, take_blocks};
use serde::Serialize;

/// Size of the buffer before the compressor, because serde writes a few bytes at a time.
const BUFFER_BYTES: usize = 16 * 1024;

/// A compressed document. Clones share the text.
#[derive(Clone, Debug)]
pub(crate) struct DeflatedJson(Bytes);

impl DeflatedJson {
    /// Serializes and compresses a document. This can take tens of milliseconds.
    pub(crate) fn new(document: &impl Serialize) -> Self {
        let mut writer =
            BufWriter::with_capacity(BUFFER_BYTES, DeflateEncoder::new(Vec::new(), Compression::default()));
        serde_json::to_writer(&mut writer, document).expect("plain data with string keys can be serialized");
        let mut blocks = take_blocks(&mut writer.into_inner().expect("writing to memory cannot fail"));
        blocks.extend(LAST_BLOCK);
        Self(blocks.into())
    }

    /// The whole stream in parts of at most `bytes_max`.
    pub(crate) fn parts(&self, bytes_max: usize) -> impl ExactSizeIterator<Item = Bytes> + Send + use<> {
        parts(self.0.clone(), bytes_max)
    }

    /// Like [`Self::parts`], but without the last block, so that more blocks can follow.
    pub(crate) fn open_parts(&self, bytes_max: usize) -> impl ExactSizeIterator<Item = Bytes> + Send + use<> {
        parts(self.0.slice(..self.0.len() - LAST_BLOCK.len()), bytes_max)
    }

    /// The uncompressed text in parts of at most `bytes_max`. Each part is decompressed when it is needed.
    pub(crate) fn plain_parts(&self, bytes_max: usize) -> impl Iterator<Item = Bytes> + Send + use<> {
        let mut decoder = DeflateDecoder::new(std::io::Cursor::new(self.0.clone()));
        std::iter::from_fn(move || {
            let mut part = vec![0; bytes_max];
            let read = decoder.read(&mut part).expect("`new` compressed it");
            part.truncate(read);
            (read > 0).then(|| part.into())
        })
    }
}

/// The parts share the memory of `text`.
fn parts(text: Bytes, bytes_max: usize) -> impl ExactSizeIterator<Item = Bytes> + Send + use<> {
    (0..text.len().div_ceil(bytes_max)).map(move |part| {
        let start = part * bytes_max;
        text.slice(start..text.len().min(start + bytes_max))
    })
}

/// A block that contains `text` uncompressed. It can be joined with the blocks of other texts.
///
/// # Panics
/// If the text has 64 KiB or more.
pub(crate) fn stored_block(text: &[u8]) -> Bytes {
    let length = u16::try_from(text.len()).expect("a short text");
    [&[0][..], &length.to_le_bytes(), &(!length).to_le_bytes(), text].concat().into()
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;
    use rpc::deflate::GZIP_HEADER;

    fn document(length: usize) -> Vec<String> {
        (0..length).map(|number| format!("node {number}")).collect()
    }

    #[test]
    fn the_text_is_the_document_compressed_or_not() {
        for length in [0, 1, 100, 100_000] {
            let text = DeflatedJson::new(&document(length));
            let want = serde_json::to_vec(&document(length)).expect("plain data");
            let plain: Vec<u8> = text.plain_parts(1000).flatten().collect();
            assert!(plain == want, "{length}");
            let compressed: Vec<u8> = text.parts(1000).flatten().collect();
            let mut decompressed = Vec::new();
            DeflateDecoder::new(&*compressed).read_to_end(&mut decompressed).expect("a complete stream");
            assert!(decompressed == want, "{length}");
        }
    }

    #[test]
    fn several_texts_can_be_joined_to_one_gzip_stream() {
        let texts = [1, 2, 3000].map(|length| DeflatedJson::new(&document(length)));
        let mut stream = GZIP_HEADER.to_vec();
        for text in &texts {
            stream.extend(stored_block(b"data: "));
            stream.extend(text.open_parts(100).flatten());
            stream.extend(stored_block(b"\n\n"));
        }
        let want: Vec<u8> = texts
            .iter()
            .flat_map(|text| [&b"data: "[..], &text.plain_parts(100).flatten().collect::<Vec<_>>(), b"\n\n"].concat())
            .collect();
        let mut read = vec![0; want.len()];
        GzDecoder::new(&*stream).read_exact(&mut read).expect("the stream has all texts");
        assert!(read == want);
    }
}
