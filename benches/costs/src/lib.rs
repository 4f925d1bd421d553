//! Shared code of the programs in `bin`. They measure real peers and the hosted service. CONTRIBUTING.md lists their commands.
#![allow(missing_docs, reason = "only the programs of this package use it")]

pub mod load;
pub mod usage;

/// Reads a number from an environment variable.
pub fn setting(name: &str, default: u64) -> u64 {
    let Ok(value) = std::env::var(name) else { return default };
    value.parse().unwrap_or_else(|_| panic!("{name} is not a number: {value}"))
}
