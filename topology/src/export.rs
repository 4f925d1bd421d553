//! The map as a document: diagrams and the JSON report.

pub mod diagram;
pub mod report;
