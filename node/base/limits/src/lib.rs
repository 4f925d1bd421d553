//! Limits how often something happens, how much happens at once, and which addresses may connect. No IO and no clock: time is an argument.
#![forbid(unsafe_code)]

pub mod backoff;
mod keyed_limit;
mod network;
mod token_bucket;
mod untrusted;

pub use backoff::Backoff;
pub use keyed_limit::{Holders, KeyedLimit, Permit};
pub use network::network;
pub use token_bucket::{Rate, TokenBucket};
pub use untrusted::{UntrustedAddresses, is_private};
