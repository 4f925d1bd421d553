//! Rendered views: a cache for plain requests, and live views for streams.

pub(crate) mod cache;
pub(crate) mod live;
