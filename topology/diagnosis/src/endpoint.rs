//! Finds the workload behind the end of an edge or the owner of a socket, and recognises the workloads that only watch others.

use std::collections::BTreeSet;
use std::net::IpAddr;

use topology::cluster::resolve::Edge;
use topology::model::fact::{
    Dependency, Direction, Flow, FlowOwner, Process, Protocol, SymptomEndpoint, Traffic, Visibility,
};
use topology::model::graph::HostGraph;
use topology::model::image_name::image_name;
use topology::model::signal::Holder;
use topology::model::workload::{is_monitor, is_sandbox};
use topology::{Cluster, Endpoint, Netns};

/// The workload, program or host at the end of an edge. `None` outside the cluster.
pub(crate) fn of_end(cluster: &Cluster, end: &Endpoint) -> Option<SymptomEndpoint> {
    let host = cluster.host(end.peer()?)?;
    let graph = &host.graph;
    Some(match (host.container_of(end), end) {
        (Some(container), _) => SymptomEndpoint::of_container(graph, container),
        (None, Endpoint::Process { process, .. }) => SymptomEndpoint::of_process(graph, process),
        (None, _) => SymptomEndpoint::of_host(graph),
    })
}

/// The server of an outgoing edge of a host, also if it is outside the cluster. `netns` is that of the client.
pub(crate) fn of_server(cluster: &Cluster, graph: &HostGraph, edge: &Edge, netns: Netns) -> SymptomEndpoint {
    let address = edge.flow.remote;
    of_end(cluster, &edge.server).unwrap_or_else(|| outside(&names_of(graph, address, netns), address))
}

/// The client of an edge of a host and its dependency, if the edge is a use of one workload by another. Nothing is known about its traffic.
pub(crate) fn dependency(
    cluster: &Cluster,
    graph: &HostGraph,
    flow: &Flow,
    edge: &Edge,
) -> Option<(SymptomEndpoint, Dependency)> {
    let is_connection =
        flow.key.direction == Direction::Outgoing && matches!(flow.key.protocol, Protocol::Tcp | Protocol::Unix);
    // A host at one end stands for something unknown on it.
    let has_host = [&edge.client, &edge.server].iter().any(|end| matches!(end, Endpoint::Host(_)));
    if !is_connection || has_host || !is_use(edge) {
        return None;
    }
    let client = of_end(cluster, &edge.client)?;
    let server = of_server(cluster, graph, edge, flow.netns);
    let address = server.host.is_none().then_some(flow.key.remote);
    let dependency = Dependency {
        server,
        port: edge.server_socket.1,
        address,
        visibility: Visibility::Connections,
        traffic: Traffic::Irregular,
    };
    (dependency.server.name != client.name).then_some((client, dependency))
}

/// The workload that owns a socket. `None` if it is unknown, a peer or a kubelet.
pub(crate) fn of_owner(graph: &HostGraph, owner: FlowOwner, netns: Netns) -> Option<SymptomEndpoint> {
    if let FlowOwner::Process(id) = owner
        && let Some(process) = graph.processes.get(&id)
    {
        return (!only_checks(process)).then(|| SymptomEndpoint::of_process(graph, process));
    }
    if graph.host.netns == Some(netns) {
        return Some(SymptomEndpoint::of_host(graph));
    }
    let is_of_sandbox = |process| graph.container_of(process).is_some_and(|container| is_sandbox(container));
    let processes = graph.processes.values().filter(|process| process.netns == Some(netns));
    let oldest = processes.min_by_key(|process| (is_of_sandbox(process), process.id.start))?;
    Some(SymptomEndpoint::of_process(graph, oldest))
}

/// The workload or host that has a limit or a setting.
pub(crate) fn of_holder(graph: &HostGraph, holder: &Holder) -> Option<SymptomEndpoint> {
    match holder {
        Holder::Host => Some(SymptomEndpoint::of_host(graph)),
        Holder::Container(id) => Some(SymptomEndpoint::of_container(graph, graph.containers.get(id)?)),
        Holder::Process(id) => Some(SymptomEndpoint::of_process(graph, graph.processes.get(id)?)),
    }
}

/// The DNS names that a namespace has received for an address.
pub(crate) fn names_of(graph: &HostGraph, address: IpAddr, netns: Netns) -> BTreeSet<String> {
    graph.names.get(&address).into_iter().flat_map(|names| names.received_by(netns)).map(str::to_owned).collect()
}

/// A server outside the cluster, with the first of its names.
pub(crate) fn outside(names: &BTreeSet<String>, address: IpAddr) -> SymptomEndpoint {
    SymptomEndpoint::outside(names.first().cloned().unwrap_or_else(|| address.to_string()))
}

/// Whether an edge belongs to the mesh, or to the probes of a kubelet.
pub(crate) fn is_of_infrastructure(edge: &Edge) -> bool {
    let is_it = |end: &Endpoint| matches!(end, Endpoint::Process { process, .. } if only_checks(process));
    is_it(&edge.client) || is_it(&edge.server)
}

/// Whether an edge shows that somebody needs its server. Monitors and the infrastructure only watch it.
#[must_use]
pub fn is_use(edge: &Edge) -> bool {
    let is_monitoring_program = matches!(&edge.client, Endpoint::Process { process, .. } if is_monitor(&process.name));
    !is_of_infrastructure(edge)
        && !is_monitoring_program
        && !edge.client.container().is_some_and(|client| is_monitor_image(client.image()))
}

/// Whether a workload or program of this host is a monitor.
pub(crate) fn is_monitoring(graph: &HostGraph, client: &SymptomEndpoint) -> bool {
    let Some(container) = client.container.as_ref().and_then(|id| graph.containers.get(id)) else {
        return client.container.is_none() && is_monitor(&client.name);
    };
    let program = container.init_pid.and_then(|pid| graph.process(pid));
    is_monitor_image(&container.image) || program.is_some_and(|process| is_monitor(&process.name))
}

fn is_monitor_image(image: &str) -> bool {
    is_monitor(image_name(image))
}

fn only_checks(process: &Process) -> bool {
    process.is_peer() || process.is_kubelet()
}

/// Adds the cluster to the name of a pod's workload, if the mesh has several Kubernetes clusters.
#[must_use]
pub fn qualified(cluster: &Cluster, endpoint: SymptomEndpoint) -> SymptomEndpoint {
    let name = || {
        let graph = &cluster.host(endpoint.host.as_ref()?)?.graph;
        let (namespace, name) = endpoint.name.split_once('/').filter(|(project, _)| *project != graph.name())?;
        Some(format!("{}/{name}", cluster.objects().qualified(graph.kubernetes(), namespace)))
    };
    match cluster.objects().has_several_clusters().then(name).flatten() {
        Some(name) => SymptomEndpoint { name, ..endpoint },
        None => endpoint,
    }
}
