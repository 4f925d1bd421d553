//! Joins the parts of networks that span hosts, such as overlay networks.
//!
//! Equal names prove nothing, because one Compose file creates a network with the same name on each host. So networks of two hosts
//! are joined only if they have the same name, neither is a bridge of its host, and one of these is true:
//! - A member of one has connected to the address of a member of the other, and both ends report the connection.
//! - Both have a task of the same Swarm service, and their addresses are in no network of their hosts.

use std::net::IpAddr;

use foldhash::HashMap;

use super::Group;
use crate::cluster::Cluster;
use crate::cluster::claims::Endpoint;
use crate::model::fact::InterfaceAddress;
use crate::model::workload::labels;
use crate::view::node::NodeId;

/// Maximum number of addresses of a member that are compared. A container has one for each IP version, but another peer can send
/// thousands, and all containers in its namespace repeat them.
const ADDRESSES_MAX: usize = 8;

/// Moves the members of each network that spans hosts to its first part.
pub(super) fn join<'a>(networks: Vec<Group<'a>>, cluster: &Cluster) -> Vec<Group<'a>> {
    let mut parts = DisjointSets((0..networks.len()).collect());
    for (one, other) in connected(&networks, cluster).into_iter().chain(with_same_service(&networks, cluster)) {
        parts.join(one, other);
    }
    let mut joined: Vec<Group<'a>> = Vec::with_capacity(networks.len());
    for (index, mut network) in networks.into_iter().enumerate() {
        if let Some(first) = joined.get_mut(parts.first(index)) {
            first.host = "";
            first.members.append(&mut network.members);
        }
        joined.push(network);
    }
    joined.retain(|network| !network.members.is_empty());
    joined
}

/// Pairs of networks with a connection between them, as positions in `networks`.
fn connected(networks: &[Group<'_>], cluster: &Cluster) -> Vec<(usize, usize)> {
    let is_bridge = |network| host_interfaces(network, cluster).any(|it| it.local_bridge().is_some());
    let mut memberships: HashMap<(&NodeId, &str), usize> = HashMap::default();
    let mut addresses: HashMap<(&NodeId, IpAddr), usize> = HashMap::default();
    for (index, network) in networks.iter().enumerate().filter(|(_, network)| !is_bridge(network)) {
        for member in &network.members {
            memberships.insert((&member.id, network.name), index);
            let own = member.container.networks.get(network.name).into_iter().flatten().take(ADDRESSES_MAX);
            addresses.extend(own.map(|address| ((&member.id, *address), index)));
        }
    }
    // Most clusters have only bridges. Their relations are not needed.
    if addresses.is_empty() {
        return Vec::new();
    }
    let node = |endpoint: &Endpoint| Some(NodeId::Container(endpoint.container()?.id.clone()));
    let relations = cluster.relations();
    let between_hosts = relations.iter().filter(|it| it.is_confirmed() && it.client.peer() != it.server.peer());
    let pairs = between_hosts.filter_map(|relation| {
        let of_server = *addresses.get(&(&node(&relation.server)?, relation.remote))?;
        let of_client = *memberships.get(&(&node(&relation.client)?, networks[of_server].name))?;
        Some((of_client, of_server))
    });
    pairs.collect()
}

/// Pairs of networks with tasks of the same Swarm service, as positions in `networks`.
fn with_same_service(networks: &[Group<'_>], cluster: &Cluster) -> Vec<(usize, usize)> {
    let mut first_networks = HashMap::default();
    let mut pairs = Vec::new();
    for (index, network) in networks.iter().enumerate() {
        let mut services =
            network.members.iter().filter_map(|it| it.container.labels.get(labels::SWARM_SERVICE_ID)).peekable();
        if services.peek().is_some() && host_interfaces(network, cluster).next().is_none() {
            let firsts = services.map(|service| *first_networks.entry((service, network.name)).or_insert(index));
            pairs.extend(firsts.filter(|first| networks[*first].peer != network.peer).map(|first| (first, index)));
        }
    }
    pairs
}

/// The interfaces with which the host itself is in a network of its containers.
fn host_interfaces<'a>(
    network: &Group<'_>,
    cluster: &'a Cluster,
) -> impl Iterator<Item = &'a InterfaceAddress> + use<'a> {
    let address = network.members.first().and_then(|it| it.container.networks.get(network.name)?.first().copied());
    let interfaces = cluster.host(network.peer).into_iter().flat_map(|entry| &entry.graph.host.networks);
    interfaces.filter(move |interface| address.is_some_and(|address| interface.contains(address)))
}

/// A union-find structure. Each element points to a smaller element of its set, or to itself.
struct DisjointSets(Vec<usize>);

impl DisjointSets {
    /// The smallest element in the set of `element`.
    fn first(&mut self, mut element: usize) -> usize {
        while self.0[element] != element {
            self.0[element] = self.0[self.0[element]];
            element = self.0[element];
        }
        element
    }

    fn join(&mut self, one: usize, other: usize) {
        let (one, other) = (self.first(one), self.first(other));
        self.0[one.max(other)] = one.min(other);
    }
}
