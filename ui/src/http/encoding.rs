//! Compression and caching of response bodies.

pub(crate) mod accept_encoding;
pub(crate) mod etag;
pub(crate) mod json_parts;
pub(crate) mod shared_json;
