//! The per-host part of a view: the nodes that one host knows, and the edges that it reports.

use std::sync::Arc;

use foldhash::HashMap;

use super::ViewKind;
use super::collection::{Collection, WatchedObject};
use super::join::{NodeShare, VertexIndex, ViewJoin};
use super::options::ViewOptions;
use super::projection::{self, Projection};
use crate::cluster::HostEntry;
use crate::cluster::claims::Endpoint;
use crate::cluster::objects::ObjectSet;
use crate::cluster::resolve::Edge;
use crate::model::fact::{Container, Dialled, Process};
use crate::model::graph::{HostGraph, Replica};
use crate::model::liveness::HostLiveness;
use crate::model::workload::is_sandbox;
use crate::view::ViewMembers;
use crate::view::node::{ImageHost, NodeId, NodeSubject};

/// Position of a node id in [`HostPart::ids`].
type IdIndex = u32;

/// The contribution of one host to a view. It depends only on the entry of that host, and on the Services.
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
    pub(super) fn of(ids: Projection<'_>, options: ViewOptions, entry: &HostEntry) -> Self {
        let part = Self { edges: Vec::with_capacity(entry.edges.len()), life: entry.life, ..Self::default() };
        let mut builder = PartBuilder::new(ids, part);
        let graph = &entry.graph;
        match ids.kind.members() {
            ViewMembers::Processes => builder.take_processes(graph),
            ViewMembers::Containers if ids.kind.has_collections() => builder.take_replicas(options, graph),
            ViewMembers::Containers => builder.take_containers(options, graph),
            ViewMembers::Hosts => builder.take_host(graph),
        }
        if ids.kind.members() == ViewMembers::Containers && !options.hide_uncontained {
            builder
                .part
                .know(NodeId::Uncontained(graph.peer.clone()), NodeSubject::Pseudo { host: Some(graph.host.clone()) });
        }
        if ids.kind == ViewKind::Services {
            builder.take_edges(entry.flows_with_edges().filter_map(|(flow, edge)| Some((edge?, Dialled::of(flow)))));
        } else {
            builder.take_edges(entry.edges.values().map(|edge| (edge, Dialled::Unknown)));
        }
        builder.part
    }

    /// The contribution of the objects of a cluster: workloads and Services, also those without a replica, and unscheduled pods.
    pub(super) fn of_objects(ids: Projection<'_>, options: ViewOptions, set: &ObjectSet) -> Self {
        let life = set.stale_since.map_or(HostLiveness::Live, |since| HostLiveness::Suspect { since });
        let mut builder = PartBuilder::new(ids, Self { life, ..Self::default() });
        let unscheduled = set.objects().filter(|object| object.pod().is_some());
        builder.add_replicas(
            options,
            unscheduled.map(|object| Replica { object: Some(object.clone()), ..Replica::default() }),
            None,
        );
        for object in set.objects() {
            // In the view of Services, a workload of Kubernetes can be a client.
            let is_drawn = |id: &NodeId| match ids.kind {
                ViewKind::Workloads => matches!(id, NodeId::Workload(_)),
                kind => kind == ViewKind::Services && object.cluster.is_kubernetes(),
            };
            let Some(id) = projection::of_object(object).filter(is_drawn) else { continue };
            let is_filtered = !options.show_object(object);
            let object = Some(WatchedObject {
                object: object.clone(),
                watcher: set.watcher.clone(),
                stale_since: set.stale_since,
            });
            builder.part.know(id, NodeSubject::Collection(Collection { replicas: Vec::new(), object, is_filtered }));
        }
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
        while let Some(vertex) =
            subjects.peek().map(|subject| subject.0).into_iter().chain(edges.peek().map(|group| group[0].0)).min()
        {
            let subject = std::iter::from_fn(|| subjects.next_if(|subject| subject.0 == vertex))
                .map(|subject| subject.1)
                .reduce(combine);
            let targets =
                edges.next_if(|group| group[0].0 == vertex).unwrap_or_default().iter().map(|edge| edge.1).collect();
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

struct PartBuilder<'a> {
    ids: Projection<'a>,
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
                Self::Container(container.names())
            }
            (_, Endpoint::Process { container: Some(container), .. }) => Self::ProcessIn(container.names()),
            (_, Endpoint::Process { container: None, .. }) => Self::ProcessOn(host),
            (_, Endpoint::Container { container, .. }) => Self::Container(container.names()),
            (_, _) => Self::Host(host),
        })
    }
}

impl<'a> PartBuilder<'a> {
    fn new(ids: Projection<'a>, part: HostPart) -> Self {
        Self { ids, part, inside: HashMap::default(), outside: HashMap::default() }
    }

    fn take_processes(&mut self, graph: &HostGraph) {
        self.inside.reserve(graph.processes.len() * 3 / 2);
        self.part.ids.reserve(graph.processes.len() * 3 / 2);
        self.part.subjects.reserve(graph.processes.len());
        for process in graph.processes.values() {
            let Some(id) = self.ids.process(&graph.peer, process, None) else { continue };
            let subject = match self.ids.kind {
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
        for container in graph.containers.values().filter(|container| !is_sandbox(container)) {
            if !options.show(container, graph) {
                self.part.filtered += 1;
                continue;
            }
            let Some(id) = self.ids.container(&graph.peer, container) else { continue };
            let peer = || graph.peer.clone();
            let host = || graph.host.clone();
            let subject = match self.ids.kind {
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
    }

    fn take_replicas(&mut self, options: ViewOptions, graph: &HostGraph) {
        let single = graph.single_replicas().take(if self.ids.kind == ViewKind::Workloads { usize::MAX } else { 0 });
        self.add_replicas(options, graph.pod_replicas().into_values().chain(single), Some(graph));
    }

    fn add_replicas(
        &mut self,
        options: ViewOptions,
        replicas: impl Iterator<Item = Replica>,
        graph: Option<&HostGraph>,
    ) {
        let mut nodes = HashMap::<NodeId, Collection>::default();
        for replica in replicas.map(Arc::new) {
            let is_filtered = !options.show_replica(&replica, graph);
            for id in self.ids.collections(graph.map(|graph| &graph.peer), &replica.names()) {
                let collection = nodes.entry(id).or_insert_with(|| Collection { is_filtered, ..Collection::default() });
                collection.is_filtered &= is_filtered;
                collection.replicas.push(replica.clone());
            }
        }
        for (id, collection) in nodes {
            self.part.filtered += usize::from(collection.is_filtered);
            self.part.know(id, NodeSubject::Collection(collection));
        }
    }

    fn take_host(&mut self, graph: &HostGraph) {
        let troubles = super::condition::of_host(graph);
        let subject = NodeSubject::Host { peer: graph.peer.clone(), host: graph.host.clone(), troubles };
        self.part.know(NodeId::Host(graph.peer.clone()), subject);
    }

    /// Adds the host's edges, and the nodes outside the cluster at which an edge starts or ends.
    fn take_edges<'e>(&mut self, edges: impl Iterator<Item = (&'e Edge, Dialled)>) {
        let mut outside: HashMap<IdIndex, &Endpoint> = HashMap::default();
        for (edge, dialled) in edges {
            let Some(client) = self.index_of(&edge.client, |ids| ids.client(&edge.client)) else { continue };
            for endpoint in std::iter::once(&edge.server).chain(&edge.servers) {
                let id = |ids: Projection<'_>| ids.server(endpoint, edge.server_socket.1, dialled);
                // The node of a Service also depends on the flow, so it is not remembered for its endpoint.
                let server = match self.ids.kind == ViewKind::Services && endpoint.container().is_some() {
                    true => id(self.ids).map(|id| self.part.add_id(id)),
                    false => self.index_of(endpoint, id),
                };
                let Some(server) = server else { continue };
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

    fn index_of(&mut self, endpoint: &Endpoint, id: impl Fn(Projection<'_>) -> Option<NodeId>) -> Option<IdIndex> {
        let Self { ids, part, inside, outside } = self;
        match NodeSource::of(ids.kind, endpoint) {
            Some(source) => *inside.entry(source).or_insert_with(|| id(*ids).map(|id| part.add_id(id))),
            None => Some(*outside.entry(id(*ids)?).or_insert_with_key(|id| part.add_id(id.clone()))),
        }
    }
}

/// Combines two subjects of one node. A group gets one more member. Otherwise the second subject counts, for example the newer of
/// two processes with the same pid.
fn combine(first: NodeSubject, second: NodeSubject) -> NodeSubject {
    match (first, second) {
        (NodeSubject::Group { members, hosts }, _) => NodeSubject::Group { members: members + 1, hosts },
        (NodeSubject::Collection(mut all), NodeSubject::Collection(more)) => {
            all.merge(more);
            NodeSubject::Collection(all)
        }
        (_, second) => second,
    }
}
