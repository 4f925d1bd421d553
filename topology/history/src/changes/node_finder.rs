//! Finds the nodes of the live map that stand for an [`End`].

use std::net::IpAddr;
use std::sync::OnceLock;

use foldhash::HashMap;
use topology::cluster::HostEntry;
use topology::model::fact::Dialled;
use topology::view::Projection;
use topology::{Cluster, Endpoint, HostId, NodeId, ViewKind};

use super::{End, EndKind};

/// Maximum number of nodes of one end.
const NODES_MAX: usize = 32;

/// The side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Opens the connections.
    Client,
    /// Accepts them.
    Server,
}

/// Finds nodes in one version of the cluster. It reads the facts of a host when it first gets an end on this host.
#[derive(Debug)]
pub struct NodeFinder {
    cluster: Cluster,
    kind: ViewKind,
    /// Several peers can have the same host name, for example after a peer has lost its key.
    hosts: HashMap<String, Vec<(HostId, OnceLock<EndpointsByEnd>)>>,
    /// The endpoints outside the cluster that have an edge, by address.
    outside: OnceLock<HashMap<IpAddr, Endpoint>>,
    /// The servers in the Internet that have an edge and no rule, by their DNS names.
    unlisted: OnceLock<HashMap<String, Endpoint>>,
}

type EndpointsByEnd = HashMap<End, Vec<Endpoint>>;

impl NodeFinder {
    /// A finder for the nodes in views of this kind.
    #[must_use]
    pub fn new(cluster: &Cluster, kind: ViewKind) -> Self {
        let mut hosts: HashMap<String, Vec<_>> = HashMap::default();
        for (id, entry) in cluster.hosts() {
            hosts.entry(entry.graph.name().to_owned()).or_default().push((id.clone(), OnceLock::new()));
        }
        Self { cluster: cluster.clone(), kind, hosts, outside: OnceLock::new(), unlisted: OnceLock::new() }
    }

    /// The ids of at most 32 nodes, those of running containers first. The options of a view can hide some of them.
    /// `address` is needed only for an end outside the cluster.
    #[must_use]
    pub fn nodes(&self, end: &End, role: Role, address: Option<IpAddr>) -> Vec<NodeId> {
        let ids = Projection::new(self.kind, &self.cluster);
        let mut endpoints: Vec<Endpoint> = match end.kind {
            EndKind::Service if end.host.is_empty() => {
                return ids.named(&self.cluster, &end.project, &end.name).into_iter().take(NODES_MAX).collect();
            }
            EndKind::Outside => self.outside_endpoints(end, role, address),
            _ => self.endpoints(end).cloned().collect(),
        };
        endpoints.sort_by_key(|endpoint| !is_running(endpoint));
        let id = |endpoint| {
            if role == Role::Client { ids.client(endpoint) } else { ids.server(endpoint, 0, Dialled::Unknown) }
        };
        let mut nodes = Vec::new();
        for node in endpoints.iter().filter_map(id) {
            if nodes.len() < NODES_MAX && !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        nodes
    }

    fn endpoints<'a>(&'a self, end: &'a End) -> impl Iterator<Item = &'a Endpoint> {
        let hosts = self.hosts.get(&end.host).into_iter().flatten();
        hosts.filter_map(|(id, endpoints)| Some((self.cluster.host(id)?, endpoints))).flat_map(
            move |(host, endpoints)| endpoints.get_or_init(|| endpoints_by_end(host)).get(end).into_iter().flatten(),
        )
    }

    fn outside_endpoints(&self, end: &End, role: Role, address: Option<IpAddr>) -> Vec<Endpoint> {
        if role == Role::Server
            && let Some(named) = self.unlisted.get_or_init(|| self.unlisted_with_edge()).get(end.name.as_str())
        {
            return vec![named.clone()];
        }
        let internet = self.cluster.internet();
        let with_edge = self.outside.get_or_init(|| self.outside_with_edge());
        let endpoint = |address: &IpAddr| {
            let service = internet.service(*address, &[&end.name]).filter(|_| role == Role::Server);
            let public = || internet.contains(*address, &[]).then_some(Endpoint::Internet);
            service.map(Endpoint::Service).or_else(|| with_edge.get(address).cloned()).or_else(public)
        };
        if address.is_none() {
            let service = internet.service(std::net::Ipv4Addr::UNSPECIFIED.into(), &[&end.name]);
            return vec![service.map_or(Endpoint::Internet, Endpoint::Service)];
        }
        address.iter().filter_map(endpoint).collect()
    }

    fn unlisted_with_edge(&self) -> HashMap<String, Endpoint> {
        let edges = self.cluster.hosts().flat_map(|(_, host)| host.edges.values());
        let named = edges.filter_map(|edge| match &edge.server {
            Endpoint::Service(service) if service.is_unlisted => Some((service.name.to_string(), edge.server.clone())),
            _ => None,
        });
        named.collect()
    }

    fn outside_with_edge(&self) -> HashMap<IpAddr, Endpoint> {
        let edges = self.cluster.hosts().flat_map(|(_, host)| host.edges.values());
        // A known service depends on the DNS name, which can differ between two clients of one address.
        let unknown = edges.filter(|edge| match edge.remote_endpoint() {
            Endpoint::Service(service) => service.resolver_address().is_some(),
            endpoint => endpoint.peer().is_none(),
        });
        unknown.map(|edge| (edge.flow.remote.to_canonical(), edge.remote_endpoint().clone())).collect()
    }
}

fn endpoints_by_end(host: &HostEntry) -> EndpointsByEnd {
    let graph = &host.graph;
    let mut endpoints = EndpointsByEnd::default();
    let mut add = |end, endpoint| endpoints.entry(end).or_default().extend(endpoint);
    add(End::of_host(graph.name()), Some(Endpoint::Host(graph.peer.clone())));
    for container in graph.containers.values() {
        add(End::of_container(graph.name(), container), host.container(&container.id));
    }
    for process in graph.processes.values() {
        add(End::of_process(graph, process), host.process(process.id));
    }
    endpoints
}

fn is_running(endpoint: &Endpoint) -> bool {
    !matches!(endpoint, Endpoint::Container { container, .. } if !container.state().is_running())
}
