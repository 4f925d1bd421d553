//! JSON documents that several clients get. A document is serialized once and kept in compressed parts, which are decompressed while
//! they are sent. So a document takes about a tenth of its size in memory, however many clients there are, and however slowly
//! they read.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::{Body, Bytes};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use lz4_flex::block::{compress_prepend_size, decompress_size_prepended};
use serde::Serialize;
use tokio::time::Instant;

use crate::http::encoding::json_parts::for_each_part;

/// Size of the parts before compression. For each client that does not read, the server has one uncompressed part in memory.
const PART_BYTES: usize = 16 * 1024;

/// Maximum age of a text that clients share. Metrics and ages in a document change without a new version of the cluster.
const AGE_MAX: Duration = Duration::from_secs(1);

/// A serialized document. Clones share the text.
#[derive(Clone, Debug, Hash)]
pub(crate) struct SharedJson {
    parts: Arc<[Box<[u8]>]>,
}

impl SharedJson {
    /// Serializes a document. This can take tens of milliseconds.
    pub(crate) fn new(document: &impl Serialize) -> Self {
        let mut parts = Vec::new();
        for_each_part(document, PART_BYTES, &mut |text| parts.push(compress_prepend_size(text).into()));
        Self { parts: parts.into() }
    }

    /// The parts of the text, in order. Each has [`PART_BYTES`] bytes, except the last one.
    pub(crate) fn parts(&self) -> impl ExactSizeIterator<Item = Bytes> + Send + use<> {
        let parts = self.parts.clone();
        (0..parts.len()).map(move |index| decompress_size_prepended(&parts[index]).expect("`new` compressed it").into())
    }

    /// Whether two documents use the same memory.
    #[cfg(test)]
    pub(crate) fn shares_text_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.parts, &other.parts)
    }
}

/// The memory that a response keeps until the client has read it. An extension of responses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredBytes(pub(crate) usize);

impl IntoResponse for SharedJson {
    fn into_response(self) -> Response {
        let stored = StoredBytes(self.parts.iter().map(|part| part.len()).sum());
        let mut parts = self.parts();
        let body = match parts.len() {
            1 => parts.next().map_or_else(Body::empty, Body::from),
            _ => Body::from_stream(stream::iter(parts.map(Ok::<_, Infallible>))),
        };
        ([(CONTENT_TYPE, "application/json")], Extension(stored), body).into_response()
    }
}

/// The newest text of a document. Clients that ask at about the same time share it.
#[derive(Debug, Default)]
pub(crate) struct RecentJson(Option<(u64, Instant, SharedJson)>);

impl RecentJson {
    /// The text of a document that shows this version of the cluster. Calls `create` if there is no text, or if it is older than
    /// [`AGE_MAX`].
    pub(crate) fn get(&mut self, version: u64, create: impl FnOnce() -> SharedJson) -> SharedJson {
        match &self.0 {
            Some((of, at, text)) if *of == version && at.elapsed() < AGE_MAX => text.clone(),
            _ => self.0.insert((version, Instant::now(), create())).2.clone(),
        }
    }

    /// Frees the text if it is older than [`AGE_MAX`].
    pub(crate) fn sweep(&mut self) {
        self.0.take_if(|(_, at, _)| at.elapsed() >= AGE_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_together_are_the_document() {
        for length in [0, 1, PART_BYTES, 10 * PART_BYTES] {
            let document: Vec<String> = (0..length / 10).map(|number| format!("node {number}")).collect();
            let shared = SharedJson::new(&document);
            let text: Vec<u8> = shared.parts().flatten().collect();
            assert_eq!(text, serde_json::to_vec(&document).expect("plain data"));
            assert!(shared.parts().all(|part| part.len() <= PART_BYTES));
        }
    }
}
