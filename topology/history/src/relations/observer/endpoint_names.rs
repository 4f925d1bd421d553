//! Gives endpoints their stable names.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use topology::model::fact::{ContainerState, Protocol};
use topology::model::graph::HostGraph;
use topology::{Cluster, Endpoint, Netns};

use crate::relations::{End, EndKind};

/// A port of a network namespace, where connections end.
pub(super) type ServerPort = (Netns, Protocol, u16);

/// Names the endpoints of one version of the cluster.
pub(super) struct EndpointNames<'a> {
    cluster: &'a Cluster,
    /// Equal ends share their memory.
    ends: HashSet<Arc<End>>,
    /// The results of [`Self::of_namespace`].
    namespaces: HashMap<Netns, Option<Arc<End>>>,
}

impl<'a> EndpointNames<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self { cluster, ends: HashSet::default(), namespaces: HashMap::default() }
    }

    /// The end of an endpoint in the cluster. For a server, `port` is where it has accepted the connections. `None` while the fact of
    /// its host or container is missing.
    pub(super) fn of_endpoint(&mut self, endpoint: &Endpoint, port: Option<ServerPort>) -> Option<Arc<End>> {
        let graph = &self.cluster.host(endpoint.peer()?)?.graph;
        let host = Some(graph.host.name.as_str()).filter(|name| !name.is_empty())?;
        let end = match (endpoint.container(), endpoint) {
            (Some(container), _) => End::of_workload(host, container.workload()),
            (None, Endpoint::Process { process, .. })
                if process.container.as_ref().is_some_and(|id| !id.is_host_workload()) =>
            {
                return None;
            }
            // A server can pass its connections to other programs, as sshd does. The listener gives all of them one name.
            (None, Endpoint::Process { process, .. }) => {
                port.and_then(|port| listening_program(graph, port)).unwrap_or_else(|| End::of_process(graph, process))
            }
            (None, _) => End::of_host(host),
        };
        Some(self.shared(end))
    }

    /// The end that all processes in a namespace of this host have, as in a pod. `None` if they have different ends.
    pub(super) fn of_namespace(&mut self, own: &HostGraph, netns: Netns) -> Option<Arc<End>> {
        let find = || {
            let processes = own.processes.values().filter(|process| process.netns == Some(netns));
            let mut ends = processes.map(|process| own.container_of(process).map(|_| End::of_process(own, process)));
            let first = ends.next()??;
            ends.all(|end| end.as_ref() == Some(&first)).then(|| Arc::new(first))
        };
        self.namespaces.entry(netns).or_insert_with(find).clone()
    }

    pub(super) fn shared(&mut self, end: End) -> Arc<End> {
        self.ends.get(&end).cloned().unwrap_or_else(|| {
            let end = Arc::new(end);
            self.ends.insert(end.clone());
            end
        })
    }
}

/// Whether only the cgroup shows the container of an endpoint. Its runtime usually reports the name a moment later.
pub(super) fn lacks_name(endpoint: &Endpoint) -> bool {
    endpoint.container().is_some_and(|container| container.name().is_empty() && container.image().is_empty())
}

/// Whether the endpoint is a container whose start has not been reported. The cluster cannot tell yet if it is newer than a flow.
pub(super) fn is_starting(endpoint: &Endpoint) -> bool {
    lacks_name(endpoint) || endpoint.container().is_some_and(|container| container.state() == ContainerState::Created)
}

/// The program that listens on a port. `None` if there are several, on different addresses.
fn listening_program(graph: &HostGraph, (netns, protocol, port): ServerPort) -> Option<End> {
    let listeners = graph.listeners.with_prefix((netns, protocol), |key| (key.netns, key.protocol));
    let mut ends =
        listeners.filter(|(key, _)| key.port == port).filter_map(|(_, listener)| End::of_listener(graph, listener));
    let end = ends.next().filter(|end| end.kind == EndKind::Program)?;
    ends.all(|other| other == end).then_some(end)
}
