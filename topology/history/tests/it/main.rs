//! Tests of the stores through their public interfaces, with real files and virtual time.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod changes;
mod recording;
mod trends;
