//! The table of relations.

#[allow(dead_code, reason = "more tests follow")]
mod peer;
mod questions;
