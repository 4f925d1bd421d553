//! Simulator: runs the real mesh code for up to a thousand peers, in virtual time and without a network.
//!
//! A simulation has hosts, links and one event queue. All randomness comes from one seed, so the same seed gives exactly the
//! same run. Each host runs a real [`Mesh`](gossip::mesh::Mesh) and has its own clock. No two clocks show the same time. A
//! [`NetworkModel`] describes the network. A [`Scenario`] selects the faults and the load. The results are
//! [`ScenarioMeasurement`]s.
//!
//! Invariants are checked during the run:
//! - A host holds only states that their origin published, and never goes back to an older version of an origin.
//! - All hosts that hold the same version of an origin hold the same facts of that origin.
//! - No host sends a frame on a link whose send window is full ([`WINDOW_BYTES_MAX`](gossip::mesh::WINDOW_BYTES_MAX)).
//!
//! At the end of each scenario, all running hosts must hold the same state.
#![forbid(unsafe_code)]

mod cpu;
mod event_queue;
mod faults;
mod host;
mod liveness_monitor;
mod measurement;
mod misbehaving_relay;
mod network;
mod recording;
mod replay;
mod replication_monitor;
mod scenario;
mod scenario_run;
mod signatures;
mod simulation;
mod traffic;
mod transport;
mod workload;

pub use measurement::{ScenarioMeasurement, baseline, table, worse_than};
pub use misbehaving_relay::RelayMisbehaviour;
pub use network::{BUFFER_BYTES, DETECT_AFTER, DIAL_TIMEOUT, FRAME_OVERHEAD_BYTES, LINKS_MAX, NetworkModel};
pub use scenario::{LoadMix, Scenario, ScenarioOutcome};
pub use scenario_run::run;
pub use simulation::SimulationSettings;
pub use workload::{PublishSchedule, WorkloadFacts};
