//! Probes: the sources of facts about this host. Probes read data of the kernel and the container runtimes. Each probe has a
//! pure `parse` function and a thin reader. Each probe has its own schedule and reports its status. A probe that uses too
//! much CPU time runs less often. A probe that fails does not end the peer. If a source is missing or forbidden, the map
//! shows fewer facts and the status gives the reason.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod blocking_calls;
pub mod certificates;
mod confined_walk;
mod container_settings;
mod container_texts;
pub mod cri;
pub mod docker;
pub mod host;
mod image_names;
pub mod limits;
pub mod names;
pub mod orchestrators;
mod packet_socket;
pub mod process;
pub mod refusals;
pub mod requests;
mod runtime_containers;
pub mod settings;
pub mod systemd;

pub use connections;
pub use flows::{ProcessRow, ProcessTable};
pub use probe_base::{
    OwnFacts, ProbeUpdate, RequestReport, SourceId, UpdateSender, Viewers, cgroup, schedule, signals,
};

pub use runtime_containers::{ContainerInit, ContainerInits, RuntimeContainers};
