//! The map as a document.

pub mod report;
