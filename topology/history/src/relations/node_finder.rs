//! Finds the nodes of the live map that stand for an [`End`].

use std::net::IpAddr;
use std::sync::OnceLock;

use foldhash::HashMap;
use topology::cluster::HostEntry;
use topology::view::{client_id, server_id};
use topology::{Cluster, HostId, NodeId, Party, ViewKind};

use super::{End, EndKind};

/// Maximum number of nodes of one end.
const NODES_MAX: usize = 32;

/// The side of a relation.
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
    hosts: HashMap<String, Vec<(HostId, OnceLock<PartiesByEnd>)>>,
    /// The parties outside the cluster that have an edge, by address.
    outside: OnceLock<HashMap<IpAddr, Party>>,
}

type PartiesByEnd = HashMap<End, Vec<Party>>;

impl NodeFinder {
    /// A finder for the nodes in views of this kind.
    #[must_use]
    pub fn new(cluster: &Cluster, kind: ViewKind) -> Self {
        let mut hosts: HashMap<String, Vec<_>> = HashMap::default();
        for (id, entry) in cluster.hosts() {
            hosts.entry(entry.graph.name().to_owned()).or_default().push((id.clone(), OnceLock::new()));
        }
        Self { cluster: cluster.clone(), kind, hosts, outside: OnceLock::new() }
    }

    /// The ids of at most 32 nodes, those of running containers first. The options of a view can hide some of them.
    /// `addresses` are needed only for an end outside the cluster.
    #[must_use]
    pub fn nodes(&self, end: &End, role: Role, addresses: &[IpAddr]) -> Vec<NodeId> {
        let mut parties: Vec<Party> = match end.kind {
            EndKind::Outside => self.outside_parties(end, role, addresses),
            _ => self.parties(end).map(|(_, party)| party.clone()).collect(),
        };
        parties.sort_by_key(|party| !is_running(party));
        let id = if role == Role::Client { client_id } else { server_id };
        let mut nodes = Vec::new();
        for node in parties.iter().filter_map(|party| id(self.kind, party)) {
            if nodes.len() < NODES_MAX && !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        nodes
    }

    /// See [`End::runs`].
    #[must_use]
    pub fn runs(&self, end: &End) -> bool {
        end.kind == EndKind::Outside || self.parties(end).any(|(host, party)| host.life.is_live() && is_running(party))
    }

    fn parties<'a>(&'a self, end: &'a End) -> impl Iterator<Item = (&'a HostEntry, &'a Party)> {
        let hosts = self.hosts.get(&end.host).into_iter().flatten();
        hosts.filter_map(|(id, parties)| Some((self.cluster.host(id)?, parties))).flat_map(move |(host, parties)| {
            let parties = parties.get_or_init(|| parties_by_end(host)).get(end);
            parties.into_iter().flatten().map(move |party| (host, party))
        })
    }

    fn outside_parties(&self, end: &End, role: Role, addresses: &[IpAddr]) -> Vec<Party> {
        let (internet, with_edge) = (self.cluster.internet(), self.outside.get_or_init(|| self.outside_with_edge()));
        let party = |address: &IpAddr| {
            let service = internet.service(*address, &[&end.name]).filter(|_| role == Role::Server);
            let public = || internet.contains(*address, &[]).then_some(Party::Internet);
            service.map(Party::Service).or_else(|| with_edge.get(address).cloned()).or_else(public)
        };
        let named = end.name.parse().ok();
        if addresses.is_empty() && named.is_none() {
            let service = internet.service(std::net::Ipv4Addr::UNSPECIFIED.into(), &[&end.name]);
            return vec![service.map_or(Party::Internet, Party::Service)];
        }
        addresses.iter().chain(&named).filter_map(party).collect()
    }

    fn outside_with_edge(&self) -> HashMap<IpAddr, Party> {
        let edges = self.cluster.hosts().flat_map(|(_, host)| host.edges.iter());
        // A known service depends on the DNS name, which can differ between two clients of one address.
        let unknown = edges.filter(|edge| matches!(edge.remote_party(), Party::Unknown { .. } | Party::Internet));
        unknown.map(|edge| (edge.remote.to_canonical(), edge.remote_party().clone())).collect()
    }
}

fn parties_by_end(host: &HostEntry) -> PartiesByEnd {
    let (graph, mut parties) = (&host.graph, PartiesByEnd::default());
    let mut add = |end, party| parties.entry(end).or_default().push(party);
    add(End::of_host(graph.name()), Party::Host(graph.peer.clone()));
    for container in graph.containers.values() {
        let party = Party::Container { peer: graph.peer.clone(), container: container.clone() };
        add(End::of_container(graph.name(), container), party);
    }
    for process in graph.processes.values() {
        let container = graph.container_of(process).cloned();
        let party = Party::Process { peer: graph.peer.clone(), process: process.clone(), container };
        add(End::of_process(graph, process), party);
    }
    parties
}

fn is_running(party: &Party) -> bool {
    !matches!(party, Party::Container { container, .. } if !container.state.is_running())
}
