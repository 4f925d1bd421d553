//! Explains a failing edge between two running containers of one host by their networks.

use std::net::SocketAddr;

use super::rules::{Rule, Weight, rule};
use crate::model::fact::{Container, FailingEdge, Symptom, SymptomEndpoint};
use crate::model::graph::HostGraph;
use crate::model::workload::{Orchestrator, Workload, WorkloadKind};

const POD: WorkloadKind = WorkloadKind::Orchestrated(Orchestrator::Kubernetes);

/// A crash can be the cause of failures that begin this many seconds later.
const CRASH_BEFORE_S: u64 = 30;

/// The rule, and the end of the edge that it describes. `None` if the networks explain nothing.
pub(super) fn explain<'a>(
    graph: &HostGraph,
    symptom: &'a Symptom,
    edge: &'a FailingEdge,
) -> Option<(Rule, &'a SymptomEndpoint)> {
    let (client, server) = (&symptom.subject, &edge.server);
    let running = |party: &SymptomEndpoint| -> Vec<&Container> {
        let all = graph.containers.values().map(AsRef::as_ref).filter(|it| it.state.is_running());
        all.filter(|it| SymptomEndpoint::of_container(graph, it).name == party.name).collect()
    };
    if !edge.has_worked || server.host.as_ref() != Some(&graph.peer) {
        return None;
    }
    let (clients, servers) = (running(client), running(server));
    let address = edge.destination.parse::<SocketAddr>().ok().map(|address| address.ip());
    // A published port works from any network.
    let is_direct = match address {
        Some(ip) => {
            graph.host.networks.iter().any(|it| it.local_bridge().is_some() && it.contains(ip) && it.address != ip)
        }
        None => server.name.rsplit('/').next() == Some(&edge.destination),
    };
    let addresses =
        |all: &[&Container]| all.iter().flat_map(|it| it.networks.values().flatten()).copied().collect::<Vec<_>>();
    let shares_network =
        |one: &&Container| servers.iter().any(|it| it.networks.keys().any(|name| one.networks.contains_key(name)));
    // A container in the namespace of another one, such as that of a pod, has no networks of its own.
    let is_unknown = |all: &[&Container]| {
        all.is_empty()
            || all.iter().any(|it| {
                it.id.is_service()
                    || it.network_mode == "host"
                    || it.network_mode.contains(':')
                    || Workload::of(it).kind == POD
            })
    };
    // A container that restarts again and again has no address, or a new one each time.
    let is_unstable = |it: &&Container| {
        it.last_exit.is_some_and(|exit| exit.is_failure() && exit.at.seconds_until(symptom.since) <= CRASH_BEFORE_S)
    };
    if !is_direct || clients.iter().chain(&servers).any(is_unstable) || is_unknown(&clients) || is_unknown(&servers) {
        None
    } else if !clients.iter().any(shares_network) {
        let has_moved = addresses(&clients).is_empty() || (!symptom.change.is_empty() && edge.server_change.is_empty());
        let (subject, other) = if has_moved { (client, server) } else { (server, client) };
        Some((
            rule("disconnected", Weight::Cause, false, format!("shares no network with {} any more", other.name)),
            subject,
        ))
    } else {
        let former = address.filter(|ip| !addresses(&servers).contains(ip))?;
        let predicate = format!("does not have the address {former} any more, but {} still uses it", client.name);
        Some((rule("stale-address", Weight::Cause, false, predicate), server))
    }
}
