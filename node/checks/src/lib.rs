//! Finds the sites of a host, and calls each one once a minute. This needs no privileges.
//!
//! ```text
//! facts of this host ─▶ discovery ─▶ targets ─┐
//! shared settings ────▶ assignment ───────────┤
//!                                   --check ──┴─▶ checker ─▶ calls ─▶ outcomes ─▶ monitor of each site ─▶ facts, histories
//! ```
//!
//! Anybody who builds an image writes its labels. So a label chooses only the name and the path in a request, while the address is always
//! that of a listener of this host (`listeners`). The facts of other hosts never choose a URL, only who calls it. `discovery/candidates.rs` decides
//! which path a site may be called at. Only `call` does IO.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod assignment;
mod call;
mod checker;
mod discovery;
mod listeners;
mod monitor;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use call::{Call, LookUp, Outcome};
pub use checker::{Checker, SavedChecks};
pub use shared_settings::GivenCheck;

/// The sites that a peer checks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckConfig {
    /// Those of `--check`.
    pub given: Vec<GivenCheck>,
    /// Whether it also checks the sites that it finds.
    pub finds_sites: bool,
}
