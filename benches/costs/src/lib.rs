//! Shared code of the programs in `bin`. They measure real peers and the hosted service. CONTRIBUTING.md lists their commands.
#![allow(missing_docs, reason = "only the programs of this package use it")]

pub mod usage;

/// Reads a number from an environment variable.
pub fn setting(name: &str, default: u64) -> u64 {
    let Ok(value) = std::env::var(name) else { return default };
    value.parse().unwrap_or_else(|_| panic!("{name} is not a number: {value}"))
}

/// A quantile by the nearest-rank method: 0 gives the minimum, and 1 the maximum. NaN for an empty sample.
pub fn quantile(sample: &[f64], share: f64) -> f64 {
    let mut sorted = sample.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).copied().unwrap_or(f64::NAN)
}
