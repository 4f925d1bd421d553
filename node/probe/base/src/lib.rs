//! The building blocks of all probes: the messages that they send, their [`schedule`], and the readers of cgroups and of files in `/proc`.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

pub mod cgroup;
pub mod event_budget;
pub mod io_counters;
pub mod kernel_file;
pub mod own_container;
pub mod process;
pub mod schedule;
pub mod signals;
mod source;
pub mod truncate;
mod update;
mod viewers;

pub use source::SourceId;
pub use update::{OwnFacts, ProbeUpdate, RequestReport, UpdateSender};
pub use viewers::Viewers;
