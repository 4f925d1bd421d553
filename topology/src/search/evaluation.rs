//! Applies a search to a view. Each term selects a set of nodes, with the reasons why they match.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::iter;

use foldhash::HashMap;

use super::fields::{Neighbour, NumberField, TextField};
use super::parser::Term;
use super::values;
use crate::cluster::Cluster;
use crate::describe::metric::{self, SampleSelection};
use crate::describe::summary;
use crate::model::id::Timestamp;
use crate::view::node::{Node, NodeId, NodeSubject};
use crate::view::{Projection, View, ViewKind, condition};

/// The selected nodes, with the reasons.
type Selection<'a> = HashMap<&'a NodeId, Vec<String>>;

/// A view with everything that its nodes do not contain, but a search can ask for.
pub(super) struct SearchedView<'a> {
    view: &'a View,
    cluster: &'a Cluster,
    now: Timestamp,
    /// The members of each group. Empty if the nodes of the view are not groups.
    members: HashMap<NodeId, Vec<NodeSubject>>,
    /// The ports on which the processes of each node listen. Created on first use.
    listeners: OnceCell<HashMap<NodeId, BTreeSet<u16>>>,
}

impl<'a> SearchedView<'a> {
    pub(super) fn new(view: &'a View, cluster: &'a Cluster, now: Timestamp) -> Self {
        Self { view, cluster, now, members: members(view, cluster), listeners: OnceCell::new() }
    }

    /// The nodes that match a term.
    pub(super) fn find(&self, term: &Term) -> Selection<'a> {
        match term {
            Term::All(parts) => {
                let mut found = self.select(|_| Some(Vec::new()));
                for part in parts {
                    let mut next = self.find(part);
                    found.retain(|id, reasons| {
                        let more = next.remove(id);
                        let is_in_both = more.is_some();
                        reasons.extend(more.into_iter().flatten());
                        is_in_both
                    });
                }
                found
            }
            // Later entries replace earlier ones. So the reason of a node is the first part that it matches.
            Term::Any(parts) => parts.iter().rev().flat_map(|part| self.find(part)).collect(),
            Term::Not(part) => {
                let excluded = self.find(part);
                self.select(|node| (!excluded.contains_key(&node.id)).then(Vec::new))
            }
            Term::Text { fields, pattern } => self.select(|node| {
                let reason = fields.iter().find_map(|(name, field)| {
                    let found = self.texts(*field, node).find_map(|text| pattern.find(&text, field.matching()))?;
                    Some(format!("{name}: {found}"))
                });
                Some(vec![reason?])
            }),
            Term::Name(name) => self.select(|node| {
                let is_called = self.subjects(node).any(|subject| values::is_called(subject, name));
                is_called.then(|| vec![format!("name: {name}")])
            }),
            Term::Number { name, field, comparison, limit } => self.select(|node| {
                let found = self.numbers(*field, node).find(|value| comparison(value, limit))?;
                Some(vec![format!("{name}: {}", field.unit().text(found))])
            }),
            Term::Neighbour { name, end, other } => {
                let neighbours = self.neighbours(*end, &self.find(other));
                self.select(|node| {
                    let other = self.view.node(neighbours.get(&node.id)?)?;
                    Some(vec![format!("{name}: {}", summary::label(other).0)])
                })
            }
        }
    }

    /// The nodes for which `reasons` returns something.
    fn select(&self, reasons: impl Fn(&Node) -> Option<Vec<String>>) -> Selection<'a> {
        self.view.nodes().filter_map(|node| Some((&node.id, reasons(node)?))).collect()
    }

    /// For each node with an edge to or from one of `others`, this other node. If there are several, the one with the smallest
    /// id, so that the reason does not change.
    fn neighbours(&self, end: Neighbour, others: &Selection<'a>) -> HashMap<&'a NodeId, &'a NodeId> {
        let mut neighbours: HashMap<&NodeId, &NodeId> = HashMap::default();
        for (client, server) in self.edges() {
            let (own, other) = match end {
                Neighbour::Server => (client, server),
                Neighbour::Client => (server, client),
            };
            if others.contains_key(other) {
                let smallest = neighbours.entry(own).or_insert(other);
                *smallest = other.min(*smallest);
            }
        }
        neighbours
    }

    /// All edges from client to server. Options of the view can hide the server.
    fn edges(&self) -> impl Iterator<Item = (&'a NodeId, &'a NodeId)> + use<'a> {
        self.view.nodes().flat_map(|client| client.adjacency.iter().map(move |server| (&client.id, server)))
    }

    /// The nodes at this end of the edges.
    pub(super) fn nodes_at(&self, end: Neighbour) -> BTreeSet<&'a NodeId> {
        let shown = self.edges().filter(|(_, server)| self.view.node(server).is_some());
        shown.map(|(client, server)| if end == Neighbour::Server { server } else { client }).collect()
    }

    /// The subject of a node, then those of its members.
    fn subjects<'b>(&'b self, node: &'b Node) -> impl Iterator<Item = &'b NodeSubject> {
        iter::once(&node.subject).chain(self.members.get(&node.id).into_iter().flatten())
    }

    /// All texts that a node has in a field.
    pub(super) fn texts<'b>(&'b self, field: TextField, node: &'b Node) -> impl Iterator<Item = Cow<'b, str>> {
        self.subjects(node).flat_map(move |subject| values::texts(field, node, subject, self.cluster.objects()))
    }

    pub(super) fn numbers<'b>(&'b self, field: NumberField, node: &'b Node) -> impl Iterator<Item = f64> {
        let listened = (field == NumberField::Port).then(|| self.listened_ports(node)).into_iter().flatten();
        let own = self.subjects(node).flat_map(move |subject| self.numbers_of(field, subject));
        listened.chain(own)
    }

    fn listened_ports(&self, node: &Node) -> impl Iterator<Item = f64> {
        let listeners = self.listeners.get_or_init(|| listeners(self.view.kind(), self.cluster));
        listeners.get(&node.id).into_iter().flatten().copied().map(f64::from)
    }

    fn numbers_of(&self, field: NumberField, subject: &NodeSubject) -> Vec<f64> {
        let rows = |label: &'static str| {
            let all = metric::rows(subject, self.cluster, SampleSelection::Newest);
            all.into_iter().filter(move |row| row.label == label && !row.value_empty)
        };
        match field {
            NumberField::Port => values::container_ports(subject).map(f64::from).collect(),
            NumberField::Restarts => values::restarts(subject).map(number).into_iter().collect(),
            NumberField::Age => self.age(subject).map(number).into_iter().collect(),
            NumberField::Metric(label) => rows(label).map(|row| row.value).collect(),
            NumberField::MemoryShare => {
                rows("Memory").filter(|row| row.max > 0.0).map(|row| 100.0 * row.value / row.max).collect()
            }
        }
    }

    /// Age in seconds.
    fn age(&self, subject: &NodeSubject) -> Option<u64> {
        Some(condition::created_at(subject, self.cluster)?.seconds_until(self.now))
    }
}

/// A number for comparisons. Numbers above four billion are equal.
fn number(value: u64) -> f64 {
    u32::try_from(value).unwrap_or(u32::MAX).into()
}

/// The containers or processes in each group of a view.
fn members(view: &View, cluster: &Cluster) -> HashMap<NodeId, Vec<NodeSubject>> {
    let kind = view.kind();
    let options = view.options();
    let ids = Projection::new(kind, cluster);
    let mut members: HashMap<NodeId, Vec<NodeSubject>> = HashMap::default();
    let mut add = |group: Option<NodeId>, subject: NodeSubject| {
        if let Some(group) = group {
            members.entry(group).or_default().push(subject);
        }
    };
    for node in view.nodes() {
        if let NodeSubject::Collection(collection) = &node.subject {
            collection.containers().for_each(|container| add(Some(node.id.clone()), container));
        }
    }
    for (peer, entry) in cluster.hosts() {
        let graph = &entry.graph;
        match kind {
            ViewKind::ProcessesByName => {
                for process in graph.processes.values() {
                    let container = graph.container_of(process).cloned();
                    let group = ids.process(peer, process, container.as_deref());
                    let peer = peer.clone();
                    let host = graph.host.clone();
                    let process = process.clone();
                    add(group, NodeSubject::Process { peer, host, process, container });
                }
            }
            ViewKind::ContainersByImage | ViewKind::ContainersByHostname => {
                for container in graph.containers.values().filter(|container| options.show(container, graph)) {
                    let group = ids.container(peer, container);
                    let peer = peer.clone();
                    let host = graph.host.clone();
                    let container = container.clone();
                    add(group, NodeSubject::Container { peer, host, container });
                }
            }
            ViewKind::Processes
            | ViewKind::Containers
            | ViewKind::Workloads
            | ViewKind::Pods
            | ViewKind::Services
            | ViewKind::Hosts => {}
        }
    }
    members
}

/// The ports on which the processes of each node listen.
fn listeners(kind: ViewKind, cluster: &Cluster) -> HashMap<NodeId, BTreeSet<u16>> {
    let mut ports: HashMap<NodeId, BTreeSet<u16>> = HashMap::default();
    for (peer, entry) in cluster.hosts() {
        for (listener, process, container) in entry.graph.listening_processes() {
            if let Some(node) = Projection::new(kind, cluster).process(peer, process, container) {
                ports.entry(node).or_default().insert(listener.port);
            }
        }
    }
    ports
}
