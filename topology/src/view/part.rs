//! The per-host part of a view: the nodes that one host knows, and the edges that it reports.

use std::sync::Arc;

use foldhash::HashMap;

use super::ViewKind;
use super::options::{ViewOptions, image_name};
use crate::claims::Party;
use crate::cluster::HostEntry;
use crate::fact::{Container, Process};
use crate::id::HostId;
use crate::liveness::HostLiveness;
use crate::node::{ImageHost, NodeId, NodeSubject};

/// The contribution of one host to one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeShare {
    /// The node's subject, if this host knows it.
    pub(super) subject: Option<NodeSubject>,
    /// Nodes it connects to according to this host, sorted.
    pub(super) adjacency: Vec<NodeId>,
    /// Liveness of this host.
    pub(super) life: HostLiveness,
}

impl NodeShare {
    /// Number of members that this host adds to a group. 0 if the node is not a group.
    pub(super) fn members(&self) -> usize {
        if let Some(NodeSubject::Group { members, .. }) = self.subject { members } else { 0 }
    }

    /// This host, if the node is a group by image.
    pub(super) fn image_hosts(&self) -> &[ImageHost] {
        if let Some(NodeSubject::Group { hosts, .. }) = &self.subject { hosts } else { &[] }
    }
}

/// The contribution of one host to a view.
#[derive(Debug, Default)]
pub(super) struct HostPart {
    pub(super) shares: HashMap<NodeId, NodeShare>,
    /// Number of containers that the options exclude.
    pub(super) filtered: usize,
}

impl HostPart {
    pub(super) fn of(kind: ViewKind, options: ViewOptions, entry: &HostEntry) -> Self {
        let mut part = Self::default();
        match kind {
            ViewKind::Processes | ViewKind::ProcessesByName => part.take_processes(kind, entry),
            ViewKind::Containers | ViewKind::ContainersByImage | ViewKind::ContainersByHostname => {
                part.take_containers(kind, options, entry);
            }
            ViewKind::Hosts => part.take_host(entry),
        }
        part.take_edges(kind, entry);
        part.finish(entry.life);
        part
    }

    fn take_processes(&mut self, kind: ViewKind, entry: &HostEntry) {
        let graph = &entry.graph;
        self.shares.reserve(graph.processes.len());
        for process in graph.processes.values() {
            let subject = || NodeSubject::Process {
                peer: graph.peer.clone(),
                host: graph.host.clone(),
                process: process.clone(),
                container: graph.container_of(process).cloned(),
            };
            self.know(of_process(kind, &graph.peer, process, None), kind, subject);
        }
    }

    fn take_containers(&mut self, kind: ViewKind, options: ViewOptions, entry: &HostEntry) {
        let graph = &entry.graph;
        for container in graph.containers.values() {
            if !options.show(container) {
                self.filtered += 1;
                continue;
            }
            let subject = || NodeSubject::Container {
                peer: graph.peer.clone(),
                host: graph.host.clone(),
                container: container.clone(),
            };
            let subject = self.know(of_container(kind, &graph.peer, container), kind, subject);
            if let (ViewKind::ContainersByImage, Some(NodeSubject::Group { members: 1, hosts })) = (kind, subject) {
                let image = graph.image_of(container).cloned();
                *hosts = vec![ImageHost { peer: graph.peer.clone(), host: graph.host.clone(), image }];
            }
        }
        if !options.hide_uncontained {
            let pseudo = NodeSubject::Pseudo { host: Some(graph.host.clone()) };
            self.share(NodeId::Uncontained(graph.peer.clone())).subject = Some(pseudo);
        }
    }

    fn take_host(&mut self, entry: &HostEntry) {
        let graph = &entry.graph;
        let subject = NodeSubject::Host { peer: graph.peer.clone(), host: graph.host.clone() };
        self.share(NodeId::Host(graph.peer.clone())).subject = Some(subject);
    }

    /// Adds the host's edges. Flows are ordered by owner, so consecutive edges often have the same client. Then the
    /// client's node is looked up only once.
    fn take_edges(&mut self, kind: ViewKind, entry: &HostEntry) {
        for run in entry.edges.chunk_by(|a, b| a.client == b.client) {
            let Some(client) = client_id(kind, &run[0].client) else { continue };
            let servers = run.iter().flat_map(|edge| std::iter::once(&edge.server).chain(&edge.servers));
            let servers = servers.filter_map(|server| Some((server_id(kind, server)?, server)));
            let servers: Vec<(NodeId, &Party)> = servers.collect();
            if servers.is_empty() {
                continue;
            }
            for (id, party) in servers.iter().map(|(id, party)| (id, *party)).chain([(&client, &run[0].client)]) {
                self.know_outside(id, party);
            }
            self.share(client).adjacency.extend(servers.into_iter().map(|(id, _)| id));
        }
    }

    /// Adds a node outside the cluster. The node is in the view because an edge starts or ends at it.
    fn know_outside(&mut self, id: &NodeId, party: &Party) {
        let subject = match party {
            Party::Internet | Party::Unknown { .. } => NodeSubject::Pseudo { host: None },
            Party::Service(service) => NodeSubject::Service { service: service.clone() },
            Party::Process { .. } | Party::Container { .. } | Party::Host(_) => return,
        };
        self.share(id.clone()).subject = Some(subject);
    }

    fn finish(&mut self, life: HostLiveness) {
        for share in self.shares.values_mut() {
            share.life = life;
            share.adjacency.sort_unstable();
            share.adjacency.dedup();
        }
    }

    fn share(&mut self, id: NodeId) -> &mut NodeShare {
        self.shares.entry(id).or_default()
    }

    /// Adds a node, or a member to its group. Returns the subject of the node.
    fn know(
        &mut self,
        id: Option<NodeId>,
        kind: ViewKind,
        subject: impl Fn() -> NodeSubject,
    ) -> Option<&mut NodeSubject> {
        let share = self.share(id?);
        let subject = match (kind, share.subject.take()) {
            (ViewKind::Processes | ViewKind::Containers | ViewKind::Hosts, _) => subject(),
            (_, Some(NodeSubject::Group { members, hosts })) => NodeSubject::Group { members: members + 1, hosts },
            (_, _) => NodeSubject::Group { members: 1, hosts: Vec::new() },
        };
        Some(share.subject.insert(subject))
    }
}

/// The node that stands for a client in a view.
pub(crate) fn client_id(kind: ViewKind, party: &Party) -> Option<NodeId> {
    if *party == Party::Internet { Some(NodeId::InternetIn) } else { party_id(kind, party) }
}

/// The node that stands for a server in a view.
pub(crate) fn server_id(kind: ViewKind, party: &Party) -> Option<NodeId> {
    if *party == Party::Internet { Some(NodeId::InternetOut) } else { party_id(kind, party) }
}

fn party_id(kind: ViewKind, party: &Party) -> Option<NodeId> {
    match party {
        Party::Process { peer, process, container } => of_process(kind, peer, process, container.as_deref()),
        Party::Container { peer, container } => of_container(kind, peer, container),
        // The real party can be a container behind the host's masquerade, so only the hosts view can show this edge.
        Party::Host(peer) => (kind == ViewKind::Hosts).then(|| NodeId::Host(peer.clone())),
        Party::Service(service) => Some(NodeId::Service(service.name.clone())),
        Party::Unknown { network, prefix } => Some(NodeId::Unknown(*network, *prefix)),
        Party::Internet => None,
    }
}

/// The node of a process: the process itself, or what contains it. `None` if a view of this kind has no such node.
pub(crate) fn of_process(
    kind: ViewKind,
    peer: &HostId,
    process: &Process,
    container: Option<&Container>,
) -> Option<NodeId> {
    match kind {
        ViewKind::Processes => Some(NodeId::Process(peer.clone(), process.id.pid)),
        ViewKind::ProcessesByName => name(&process.name).map(NodeId::ProcessName),
        ViewKind::Hosts => Some(NodeId::Host(peer.clone())),
        ViewKind::Containers | ViewKind::ContainersByImage | ViewKind::ContainersByHostname => match container {
            Some(container) if kind == ViewKind::Containers || !container.id.is_service() => {
                of_container(kind, peer, container)
            }
            // A service of systemd has neither an image nor a host name of its own.
            _ => Some(NodeId::Uncontained(peer.clone())),
        },
    }
}

/// The node of a container: the container itself, or what contains it. `None` if a view of this kind has no such node.
pub(crate) fn of_container(kind: ViewKind, peer: &HostId, container: &Container) -> Option<NodeId> {
    match kind {
        ViewKind::Containers => Some(NodeId::Container(container.id.clone())),
        ViewKind::ContainersByImage => name(image_name(&container.image)).map(NodeId::ImageName),
        ViewKind::ContainersByHostname => name(&container.hostname).map(NodeId::Hostname),
        ViewKind::Hosts => Some(NodeId::Host(peer.clone())),
        ViewKind::Processes | ViewKind::ProcessesByName => None,
    }
}

/// The name of a group. `None` if the text is empty, because a process or container without a name belongs to no group.
fn name(text: &str) -> Option<Arc<str>> {
    (!text.is_empty()).then(|| text.into())
}

/// Whether a node stands for this process or contains it.
pub(crate) fn is_process_of(
    kind: ViewKind,
    peer: &HostId,
    process: &Process,
    container: Option<&Container>,
    id: &NodeId,
) -> bool {
    of_process(kind, peer, process, container).as_ref() == Some(id)
}

/// Whether a node stands for this container or contains it.
pub(crate) fn is_container_of(kind: ViewKind, peer: &HostId, container: &Container, id: &NodeId) -> bool {
    of_container(kind, peer, container).as_ref() == Some(id)
}
