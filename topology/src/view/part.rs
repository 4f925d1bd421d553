//! The per-host part of a view: the nodes that one host knows, and the edges that it reports.

use std::sync::Arc;

use foldhash::HashMap;

use super::ViewKind;
use super::join::{NodeShare, VertexIndex, ViewJoin};
use super::options::ViewOptions;
use crate::cluster::HostEntry;
use crate::cluster::claims::Endpoint;
use crate::cluster::resolve::EdgeList;
use crate::model::fact::{Container, Process};
use crate::model::graph::HostGraph;
use crate::model::id::HostId;
use crate::model::image_name::image_name;
use crate::model::liveness::HostLiveness;
use crate::view::ViewMembers;
use crate::view::node::{ImageHost, NodeId, NodeSubject};

/// Position of a node id in [`HostPart::ids`].
type IdIndex = u32;

/// The contribution of one host to a view. It depends only on the entry of that host.
#[derive(Debug, Default)]
pub(super) struct HostPart {
    /// The nodes that the host knows or has an edge with. An id can be listed several times.
    ids: Vec<NodeId>,
    /// A group is listed once for each member.
    subjects: Vec<(IdIndex, NodeSubject)>,
    edges: Vec<(IdIndex, IdIndex)>,
    life: HostLiveness,
    /// Number of containers that the options exclude.
    pub(super) filtered: usize,
}

impl HostPart {
    pub(super) fn of(kind: ViewKind, options: ViewOptions, entry: &HostEntry) -> Self {
        let part = Self { edges: Vec::with_capacity(entry.edges.iter().len()), life: entry.life, ..Self::default() };
        let mut builder = PartBuilder { kind, part, inside: HashMap::default(), outside: HashMap::default() };
        match kind.members() {
            ViewMembers::Processes => builder.take_processes(&entry.graph),
            ViewMembers::Containers => {
                builder.take_containers(options, &entry.graph);
            }
            ViewMembers::Hosts => builder.take_host(&entry.graph),
        }
        builder.take_edges(&entry.edges);
        builder.part
    }

    /// Combines the subjects and the edges of each vertex into one share. `join` gets a vertex for each new node id. The result is
    /// sorted by vertex.
    pub(super) fn into_shares(self, join: &mut ViewJoin) -> Vec<(VertexIndex, NodeShare)> {
        let vertices: Vec<VertexIndex> = self.ids.into_iter().map(|id| join.place(id)).collect();
        let vertex = |index: IdIndex| vertices[index as usize];
        let mut subjects: Vec<_> = self.subjects.into_iter().map(|(index, subject)| (vertex(index), subject)).collect();
        let mut edges: Vec<_> =
            self.edges.into_iter().map(|(client, server)| (vertex(client), vertex(server))).collect();
        subjects.sort_by_key(|(vertex, _)| *vertex);
        edges.sort_unstable_by_key(|(client, server)| u64::from(*client) << 32 | u64::from(*server));
        edges.dedup();

        let mut shares = Vec::with_capacity(subjects.len());
        let mut subjects = subjects.into_iter().peekable();
        let mut edges = edges.chunk_by(|a, b| a.0 == b.0).peekable();
        while let Some(vertex) = subjects.peek().map(|it| it.0).into_iter().chain(edges.peek().map(|it| it[0].0)).min()
        {
            let subject = std::iter::from_fn(|| subjects.next_if(|it| it.0 == vertex)).map(|it| it.1).reduce(combine);
            let targets = edges.next_if(|it| it[0].0 == vertex).unwrap_or_default().iter().map(|it| it.1).collect();
            shares.push((vertex, NodeShare { subject, targets, life: self.life }));
        }
        shares
    }

    fn add_id(&mut self, id: NodeId) -> IdIndex {
        self.ids.push(id);
        IdIndex::try_from(self.ids.len() - 1).expect("fewer than 2³² nodes fit into memory")
    }

    /// Adds a node that the host knows.
    fn know(&mut self, id: NodeId, subject: NodeSubject) -> IdIndex {
        let index = self.add_id(id);
        self.subjects.push((index, subject));
        index
    }
}

struct PartBuilder {
    kind: ViewKind,
    part: HostPart,
    /// The nodes of endpoints in the cluster. Many edges have the same endpoint, and its node id is built only once.
    inside: HashMap<NodeSource, Option<IdIndex>>,
    /// The nodes of endpoints outside the cluster.
    outside: HashMap<NodeId, IdIndex>,
}

/// The fact from which the node id of an endpoint follows, by its address in memory. Addresses are faster to compare than ids.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum NodeSource {
    Process(*const Process),
    ProcessIn(*const Container),
    ProcessOn(*const u8),
    Container(*const Container),
    Host(*const u8),
}

impl NodeSource {
    /// `None` for an endpoint outside the cluster.
    fn of(kind: ViewKind, endpoint: &Endpoint) -> Option<Self> {
        let host = endpoint.peer()?.as_str().as_ptr();
        Some(match (kind, endpoint) {
            (ViewKind::Hosts, _) => Self::Host(host),
            (ViewKind::Processes | ViewKind::ProcessesByName, Endpoint::Process { process, .. }) => {
                Self::Process(Arc::as_ptr(process))
            }
            (ViewKind::Containers, Endpoint::Process { container: Some(container), .. }) => {
                Self::Container(Arc::as_ptr(container))
            }
            (_, Endpoint::Process { container: Some(container), .. }) => Self::ProcessIn(Arc::as_ptr(container)),
            (_, Endpoint::Process { container: None, .. }) => Self::ProcessOn(host),
            (_, Endpoint::Container { container, .. }) => Self::Container(Arc::as_ptr(container)),
            (_, _) => Self::Host(host),
        })
    }
}

impl PartBuilder {
    fn take_processes(&mut self, graph: &HostGraph) {
        self.inside.reserve(graph.processes.len() * 3 / 2);
        self.part.ids.reserve(graph.processes.len() * 3 / 2);
        self.part.subjects.reserve(graph.processes.len());
        for process in graph.processes.values() {
            let Some(id) = of_process(self.kind, &graph.peer, process, None) else { continue };
            let subject = match self.kind {
                ViewKind::Processes => NodeSubject::Process {
                    peer: graph.peer.clone(),
                    host: graph.host.clone(),
                    process: process.clone(),
                    container: graph.container_of(process).cloned(),
                },
                _ => NodeSubject::Group { members: 1, hosts: Vec::new() },
            };
            let index = self.part.know(id, subject);
            self.inside.insert(NodeSource::Process(Arc::as_ptr(process)), Some(index));
        }
    }

    fn take_containers(&mut self, options: ViewOptions, graph: &HostGraph) {
        self.inside.reserve(graph.containers.len() * 3);
        for container in graph.containers.values() {
            if !options.show(container) {
                self.part.filtered += 1;
                continue;
            }
            let Some(id) = of_container(self.kind, &graph.peer, container) else { continue };
            let (peer, host) = (|| graph.peer.clone(), || graph.host.clone());
            let subject = match self.kind {
                ViewKind::Containers => {
                    NodeSubject::Container { peer: peer(), host: host(), container: container.clone() }
                }
                ViewKind::ContainersByImage => {
                    let image = graph.image_of(container).cloned();
                    NodeSubject::Group { members: 1, hosts: vec![ImageHost { peer: peer(), host: host(), image }] }
                }
                _ => NodeSubject::Group { members: 1, hosts: Vec::new() },
            };
            let index = self.part.know(id, subject);
            self.inside.insert(NodeSource::Container(Arc::as_ptr(container)), Some(index));
        }
        if !options.hide_uncontained {
            self.part
                .know(NodeId::Uncontained(graph.peer.clone()), NodeSubject::Pseudo { host: Some(graph.host.clone()) });
        }
    }

    fn take_host(&mut self, graph: &HostGraph) {
        let subject = NodeSubject::Host { peer: graph.peer.clone(), host: graph.host.clone() };
        self.part.know(NodeId::Host(graph.peer.clone()), subject);
    }

    /// Adds the host's edges, and the nodes outside the cluster at which an edge starts or ends.
    fn take_edges(&mut self, edges: &EdgeList) {
        let mut outside: HashMap<IdIndex, &Endpoint> = HashMap::default();
        for edge in edges.iter() {
            let Some(client) = self.index_of(&edge.client, client_id) else { continue };
            for endpoint in std::iter::once(&edge.server).chain(&edge.servers) {
                let Some(server) = self.index_of(endpoint, server_id) else { continue };
                if self.part.edges.last() != Some(&(client, server)) {
                    self.part.edges.push((client, server));
                }
                for (index, endpoint) in [(server, endpoint), (client, &edge.client)] {
                    if endpoint.peer().is_none() {
                        outside.insert(index, endpoint);
                    }
                }
            }
        }
        self.part.subjects.extend(outside.into_iter().map(|(index, endpoint)| match endpoint {
            Endpoint::Service(service) => (index, NodeSubject::Service { service: service.clone() }),
            _ => (index, NodeSubject::Pseudo { host: None }),
        }));
    }

    fn index_of(&mut self, endpoint: &Endpoint, id: fn(ViewKind, &Endpoint) -> Option<NodeId>) -> Option<IdIndex> {
        let Self { kind, part, inside, outside } = self;
        match NodeSource::of(*kind, endpoint) {
            Some(source) => *inside.entry(source).or_insert_with(|| id(*kind, endpoint).map(|id| part.add_id(id))),
            None => Some(*outside.entry(id(*kind, endpoint)?).or_insert_with_key(|id| part.add_id(id.clone()))),
        }
    }
}

/// Combines two subjects of one node. A group gets one more member. Otherwise the second subject counts, for example the newer of
/// two processes with the same pid.
fn combine(first: NodeSubject, second: NodeSubject) -> NodeSubject {
    match first {
        NodeSubject::Group { members, hosts } => NodeSubject::Group { members: members + 1, hosts },
        _ => second,
    }
}

/// The node that stands for a client in a view.
#[must_use]
pub fn client_id(kind: ViewKind, endpoint: &Endpoint) -> Option<NodeId> {
    if *endpoint == Endpoint::Internet { Some(NodeId::InternetIn) } else { endpoint_id(kind, endpoint) }
}

/// The node that stands for a server in a view.
#[must_use]
pub fn server_id(kind: ViewKind, endpoint: &Endpoint) -> Option<NodeId> {
    if *endpoint == Endpoint::Internet { Some(NodeId::InternetOut) } else { endpoint_id(kind, endpoint) }
}

fn endpoint_id(kind: ViewKind, endpoint: &Endpoint) -> Option<NodeId> {
    match endpoint {
        Endpoint::Process { peer, process, container } => of_process(kind, peer, process, container.as_deref()),
        Endpoint::Container { peer, container } => of_container(kind, peer, container),
        // The real endpoint can be a container behind the host's masquerade, so only the hosts view can show this edge.
        Endpoint::Host(peer) => (kind == ViewKind::Hosts).then(|| NodeId::Host(peer.clone())),
        Endpoint::Service(service) => Some(NodeId::Service(service.name.clone())),
        Endpoint::Unknown { network, prefix } => Some(NodeId::Unknown(*network, *prefix)),
        Endpoint::Internet => None,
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
