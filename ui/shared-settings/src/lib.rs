//! The settings that people write on any host, and that outlive this host: checks, alerts, silences, maintenance, dismissed problems and
//! removed hosts. No IO, no clock.
//!
//! ```text
//!  a person ── request ──▶ any host ── Entry: the request with a signature ══ mesh ══▶ each peer ── Trust ──▶ Settings
//! ```
//!
//! - A [`Write`] is one decision. Its text form is the HTTP request that asks for it, so the proof of that request signs the setting too.
//! - An [`Entry`] for all hosts has the proof of the operator key, or of a login from it. Any other one has the signature of a host, and
//!   concerns only that host. So a captured host cannot silence or remove another, nor make it call a URL. [`Trust`] checks this.
//! - [`Settings`] is a map of last-writer-wins registers (Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated
//!   Data Types", 2011, section 3.2.1). A removal is a value too. It is kept for [`KEPT_FOR`], so a copy that is older than that must be
//!   discarded, or it would bring back what was removed. Checks and alerts last until they are removed, and their removals
//!   until the map is full.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod check;
mod entry;
mod monitoring;
mod settings;
#[cfg(test)]
mod tests;
mod write;

pub use check::{CheckOptions, GivenCheck, InvalidCheck, is_loopback, is_metadata};
pub use entry::{Entry, EntryError, Signature, Trust};
pub use libp2p_identity::Keypair;
pub use monitoring::{Scoped, SharedCheck, SiteChoice, Watched};
pub use settings::{KEPT_FOR, Settings, SettingsError, StoredSettings};
pub use write::{DURATION_MAX, Decision, InvalidWrite, Write};
