//! Limits how often something happens. No IO and no clock: time is an argument.
#![forbid(unsafe_code)]

pub mod backoff;
mod network;
mod token_bucket;

pub use backoff::Backoff;
pub use network::network;
pub use token_bucket::{Rate, TokenBucket};
