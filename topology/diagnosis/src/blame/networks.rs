//! Explains failing connections to a running server by its networks and its listeners.

use std::net::{IpAddr, SocketAddr};

use topology::model::fact::{ChangeAction, Container, ContainerExit, Failure, Listener, Protocol, SymptomEndpoint};
use topology::model::kind::Kind;
use topology::model::workload::{Orchestrator, Workload, WorkloadKind};

use super::failed::Failed;
use super::finding::Finding;
use crate::closeness::{TOGETHER_MS, is_within};
use crate::statement::Statement;

/// Two containers of one host have used a common network, and one of them has left it.
pub(super) fn shares_no_network(failed: &Failed<'_>) -> Option<Finding> {
    let [clients, servers] = neighbours(failed)?;
    let shares_network = |client: &&Container| {
        servers.iter().any(|server| server.networks.keys().any(|name| client.networks.contains_key(name)))
    };
    if clients.iter().any(shares_network) {
        return None;
    }
    let server = failed.server();
    let has_changed = |end| {
        failed
            .facts
            .has_change(end, failed.since, |action| matches!(action, ChangeAction::Replaced | ChangeAction::Updated))
    };
    let has_only_client_changed = has_changed(failed.client) && !has_changed(&server);
    let has_client_moved = addresses(&clients).next().is_none() || has_only_client_changed;
    let (subject, other) = if has_client_moved { (failed.client, &server) } else { (&server, failed.client) };
    let statement = Statement::new(Kind::Disconnected, format!("shares no network with {} any more", other.name));
    Some(Finding::new(subject.clone(), statement, failed.since))
}

/// The server has got a new address, and the client has not looked it up again.
pub(super) fn uses_former_address(failed: &Failed<'_>) -> Option<Finding> {
    let [clients, servers] = neighbours(failed)?;
    let former = address(failed)?.ip();
    // A client that has just started knows no old addresses. After a reboot, they belong to other servers.
    let is_recent = |at| is_within(failed.reported.host.clock.ours(at), failed.since, [TOGETHER_MS, 0]);
    let is_new = clients.iter().all(|client| client.started_at.is_some_and(is_recent));
    if is_new || addresses(&servers).any(|current| current == former) || failed.has_server_started_again() {
        return None;
    }
    let predicate =
        format!("still uses the address {former}, which {} does not have any more", failed.edge.server.name);
    Some(Finding::new(failed.client.clone(), Statement::new(Kind::StaleAddress, predicate), failed.since))
}

/// The server listens on the port, but only on an address that clients in other namespaces cannot reach.
pub(super) fn listens_on_loopback(failed: &Failed<'_>) -> Option<Finding> {
    let dialled =
        address(failed).filter(|address| failed.edge.failure == Failure::Refused && !address.ip().is_loopback())?;
    let server = failed.server();
    let graph = &failed.facts.host_of(&server)?.graph;
    let container = failed.facts.container_of(&server).map(|replica| replica.container);
    let netns = match container.filter(|container| !container.id.is_host_workload()) {
        Some(container) => graph.process(container.init_pid?)?.netns?,
        None => graph.host.netns?,
    };
    let mut ports = container.into_iter().flat_map(|container| &container.ports);
    let published = ports.find(|port| port.published.is_some_and(|at| at.port() == dialled.port()));
    let port = published.map_or(dialled.port(), |port| port.container_port);
    let is_on_port = |listener: &&Listener| {
        (listener.key.netns, listener.key.protocol, listener.key.port) == (netns, Protocol::Tcp, port)
    };
    let bound: Vec<IpAddr> =
        graph.listeners.values().map(AsRef::as_ref).filter(is_on_port).map(|listener| listener.key.address).collect();
    let first = bound.first().filter(|_| bound.iter().all(|address| address.to_canonical().is_loopback()))?;
    let predicate =
        format!("listens only on the loopback address {}, so its clients are refused", SocketAddr::new(*first, port));
    Some(Finding::new(server, Statement::new(Kind::LoopbackOnly, predicate), failed.since))
}

fn address(failed: &Failed<'_>) -> Option<SocketAddr> {
    failed.edge.destination.parse().ok()
}

fn addresses<'a>(containers: &'a [&Container]) -> impl Iterator<Item = IpAddr> + 'a {
    containers.iter().flat_map(|container| container.networks.values().flatten()).copied()
}

/// The running containers of the client and of the server, if they have talked directly over a network of their host.
fn neighbours<'a>(failed: &Failed<'a>) -> Option<[Vec<&'a Container>; 2]> {
    let Failed { reported, client, edge, since, .. } = *failed;
    let graph = &reported.host.graph;
    // A published port works from any network.
    let is_direct = match address(failed).map(|address| address.ip()) {
        Some(ip) => graph
            .host
            .networks
            .iter()
            .any(|network| network.local_bridge().is_some() && network.contains(ip) && network.address != ip),
        None => edge.server.name.rsplit('/').next() == Some(&edge.destination),
    };
    if !edge.has_worked || edge.server.host != client.host || !is_direct {
        return None;
    }
    let running = |end: &SymptomEndpoint| {
        let replicas = failed.facts.replicas(&end.name).iter().filter(|replica| replica.host.graph.peer == graph.peer);
        let running: Vec<_> = replicas.filter(|replica| replica.container.state.is_running()).collect();
        // A container that restarts again and again has no address, or a new one each time.
        let is_stable = running.iter().all(|replica| {
            let has_crashed = replica.container.last_exit.is_some_and(ContainerExit::is_failure);
            !has_crashed || replica.ended_at().is_some_and(|at| at.0.saturating_add(TOGETHER_MS) < since.0)
        });
        let containers: Vec<&Container> = running.iter().map(|replica| replica.container).collect();
        (is_stable && !containers.is_empty() && containers.iter().all(|container| has_own_networks(container)))
            .then_some(containers)
    };
    Some([running(client)?, running(&edge.server)?])
}

/// A container in the namespace of another one, such as that of a pod, has no networks of its own.
fn has_own_networks(container: &Container) -> bool {
    let is_pod = Workload::of(container).kind == WorkloadKind::Orchestrated(Orchestrator::Kubernetes);
    !(is_pod
        || container.id.is_host_workload()
        || container.is_in_host_network()
        || container.network_mode.contains(':'))
}
