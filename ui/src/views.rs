//! Rendered views: a cache for plain requests, and live views for streams.

pub(crate) mod cache;
pub(crate) mod error;
pub(crate) mod live;
pub(crate) mod params;
