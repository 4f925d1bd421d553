//! Scenarios in virtual time. The recordings of real applications are in `benches/incidents`.
#![expect(clippy::unwrap_used, reason = "helpers of tests")]

mod alerts;
mod anomalies;
mod broken_workloads;
mod causes;
mod closed_ports;
mod differences;
mod lasting_outages;
mod outages;
mod quiet_servers;
mod reports;
mod requests;
mod shop;
mod sites;
mod tracker;
mod wire_evidence;
