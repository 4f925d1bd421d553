//! The environment of a test: a network with hosts, and a Docker daemon and a `scope` on each host.
//!
//! Every test creates its own environment and drops it at the end, so tests do not affect each other. The environment
//! consists of namespaces. It adds nothing to the machine's own network, and it ends even if the test run is killed.
//!
//! ```text
//!   test thread, browser ── lab0 (bridge, 10.77.0.1) ──┬── eth0 of host "alpha" (10.77.0.2)
//!          the lab's network namespace                 └── eth0 of host "beta"  (10.77.0.3)
//! ```
#![allow(missing_docs, clippy::new_without_default, reason = "only our tests use this crate")]

pub mod command;
pub mod hosts;
pub mod logs;
pub mod peers;
pub mod process;
pub mod runtimes;
pub mod servers;
pub mod synthetic;

pub use testwait as wait;
