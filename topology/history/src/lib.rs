//! The history of a peer: three SQLite files in its state directory.
//!
//! ```text
//!              ┌─ own host ──▶ changes ────▶ responses: what has changed, which connections are new
//! Cluster ─────┼─ own host ──▶ trends ─────▶ the charts of a year
//!              └─ all hosts ─▶ recording ──▶ the Cluster of a past moment
//! ```
//!
//! All three read the finished [`Cluster`](topology::Cluster), so the hub never waits for a disk. If a disk is slow, the next comparison covers
//! more time.
//!
//! They collect their rows in memory, and write them in one transaction every [`COMMIT_INTERVAL`]. A [`database`] has a size limit, and
//! deletes its oldest rows first. It reports a problem with the disk, and tries again later.
//!
//! This crate starts no threads and reads no clock. Its functions block while they use the disk.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod bytes;
pub mod changes;
pub mod database;
pub mod recording;
pub mod trends;

use std::time::Duration;

/// Time between two transactions of a file. A crash loses the changes of this time, and those of a transaction that has not ended.
pub const COMMIT_INTERVAL: Duration = Duration::from_secs(4);
