//! Describes nodes, edges and networks for people and API clients. The descriptions are created on request.

pub mod detail;
pub(crate) mod metadata;
pub(crate) mod metric;
pub mod names;
pub mod ports;
pub mod proxy_urls;
pub mod summary;
pub mod unwatched;
