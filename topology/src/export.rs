//! Exports the map as a JSON document.

pub mod report;
