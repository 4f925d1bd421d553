//! Tests of views, details and resolution on small clusters that are written as text. A property test checks that an
//! updated view equals a view rendered from scratch.

mod aggregates;
mod demo;
mod details;
mod drawn;
mod edges;
mod fixture;
mod incremental;
mod life;
mod metric_summary;
mod names;
mod orchestrators;
mod outside;
mod owner_changes;
mod proxy_urls;
mod relations;
mod report;
mod resolution;
mod reuse;
mod search;
mod unwatched;
mod views;
mod virtual_addresses;
mod weave_scope;
