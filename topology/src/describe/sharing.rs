//! The networks, volumes and network namespaces that running containers share.
//!
//! The result lists groups and not pairs, so its size is linear in the number of containers. Each host has its own groups. Networks of
//! several hosts are joined only if the facts prove that they are one network (`spanning`).

mod host_groups;
mod spanning;

use serde::Serialize;
use utoipa::ToSchema;

use crate::cluster::Cluster;
use crate::describe::summary::container_label;
use crate::model::fact::Container;
use crate::model::id::HostId;
use crate::view::node::NodeId;
use host_groups::HostContainers;

/// Maximum number of members in all groups of one kind. The hosts share this limit fairly.
pub const MEMBERS_MAX: usize = 20_000;

/// Longest name or path, in bytes. The probes have the same limit, but another peer can send more.
const TEXT_BYTES_MAX: usize = 256;

/// The groups of a cluster, in the order of their hosts and names.
#[derive(Debug, Serialize, ToSchema)]
pub struct Sharing<'a> {
    /// Networks of container runtimes. A container in the namespace of another one is a member of the networks of that one.
    pub networks: Vec<Group<'a>>,
    /// Volumes, files and directories that several containers mount.
    pub volumes: Vec<Group<'a>>,
    /// Network namespaces with several containers. The first member is the owner.
    pub namespaces: Vec<Group<'a>>,
    /// Number of members that [`MEMBERS_MAX`] has removed.
    pub omitted: usize,
}

/// The containers that share one thing.
#[derive(Debug, Serialize, ToSchema)]
pub struct Group<'a> {
    /// Unique among all groups.
    pub id: String,
    /// Name of the network or volume, path on the host, or label of the namespace's owner.
    pub name: &'a str,
    /// Name of the host. Empty for a network that spans hosts.
    pub host: &'a str,
    /// The containers.
    pub members: Vec<Member<'a>>,
    #[serde(skip)]
    peer: &'a HostId,
}

/// A container in a group.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member<'a> {
    /// Its node in the view of containers.
    pub id: NodeId,
    /// Label of that node.
    pub label: &'a str,
    /// Its address in the network, or the path at which it mounts the volume.
    pub detail: String,
    /// Whether it can only read the volume.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// The container. In a network, this is the owner of its namespace.
    #[serde(skip)]
    container: &'a Container,
}

impl<'a> Sharing<'a> {
    /// Finds the groups of all hosts, including the silent ones.
    #[must_use]
    pub fn of(cluster: &'a Cluster) -> Self {
        let (mut networks, mut volumes, mut namespaces) = (Vec::new(), Vec::new(), Vec::new());
        for (_, entry) in cluster.hosts() {
            let containers = HostContainers::of(&entry.graph);
            networks.push(containers.networks());
            volumes.push(containers.volumes());
            namespaces.push(containers.namespaces());
        }
        let omitted = [&mut networks, &mut volumes, &mut namespaces].into_iter().map(|hosts| limit(hosts)).sum();
        let with_members = |hosts: Vec<Vec<Group<'a>>>, least: usize| -> Vec<Group<'a>> {
            hosts.into_iter().flatten().filter(|group| group.members.len() >= least).collect()
        };
        Self {
            networks: spanning::join(with_members(networks, 1), cluster),
            volumes: with_members(volumes, 2),
            namespaces: with_members(namespaces, 2),
            omitted,
        }
    }
}

impl<'a> Member<'a> {
    fn new(container: &'a Container, detail: &str) -> Self {
        let (id, label) = (NodeId::Container(container.id.clone()), cut(container_label(container)));
        Self { id, label, detail: cut(detail).to_owned(), read_only: false, container }
    }
}

fn cut(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

/// Removes members from the hosts that have the most, until [`MEMBERS_MAX`] are left. Returns the number of removed members.
fn limit(hosts: &mut [Vec<Group<'_>>]) -> usize {
    let size = |groups: &[Group<'_>]| groups.iter().map(|group| group.members.len()).sum::<usize>();
    let mut smallest_first: Vec<_> = hosts.iter_mut().collect();
    smallest_first.sort_by_cached_key(|groups| size(groups));
    let (mut room, mut omitted) = (MEMBERS_MAX, 0);
    for (waiting_hosts, groups) in (1..=smallest_first.len()).rev().zip(smallest_first) {
        let mut share = room / waiting_hosts;
        for group in groups {
            let kept = group.members.len().min(share);
            omitted += group.members.len() - kept;
            group.members.truncate(kept);
            share -= kept;
            room -= kept;
        }
    }
    omitted
}
