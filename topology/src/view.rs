//! Views: named graphs rendered from a [`Cluster`]. A [`View`] holds one graph for one set of options and follows the
//! cluster: [`View::update`] renders the hosts that changed, joins the results and returns the differences.
//!
//! ```text
//! HostEntry ──part──▶ shares by node ──join──▶ nodes ──▶ ViewDiff
//!  (changed)          (of that host)          (touched)
//! ```
//!
//! A *part* is what one host contributes to a view: the nodes it knows and the edges it reports. The part consists of
//! *shares*, one for each node. The *join* merges the shares of all hosts. For example, it adds up the member counts of
//! groups.
//!
//! A node is in the view if at least one host knows what the node stands for. A pseudo node must also have an edge. With
//! [`options::UnconnectedNodes::Hide`], every node must have an edge. Rendering from scratch runs the same code with every
//! host marked as changed.

pub mod collection;
pub mod condition;
mod join;
mod kind;
pub(crate) mod node;
pub mod options;
mod part;
pub(crate) mod projection;

use std::collections::BTreeSet;
use std::sync::Arc;

use foldhash::HashMap;

pub use join::ViewDiff;
pub use kind::{ViewDescriptor, ViewKind, ViewMembers};
pub use options::ViewOptions;
pub use projection::Projection;

use crate::cluster::Cluster;
use crate::cluster::objects::ObjectSets;
use crate::model::clock_offset::ClockOffset;
use crate::model::id::HostId;
use crate::view::node::{Node, NodeId};
use join::{VertexIndex, ViewJoin};
use part::HostPart;

/// Numbers of nodes and edges of a view. The API shows them in its list of views.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ViewStats {
    /// Nodes in the view.
    pub nodes: usize,
    /// Nodes in the view that are not pseudo nodes.
    pub nonpseudo_nodes: usize,
    /// Edges in the view.
    pub edges: usize,
    /// Containers and unconnected nodes that the options exclude, and nodes that do not match a search.
    pub filtered: usize,
}

impl ViewStats {
    /// Counts nodes and their edges.
    #[must_use]
    pub fn of<'a>(nodes: impl IntoIterator<Item = &'a Arc<Node>>, filtered: usize) -> Self {
        let mut stats = Self { filtered, ..Self::default() };
        for node in nodes {
            stats.nodes += 1;
            stats.nonpseudo_nodes += usize::from(!node.id.is_pseudo());
            stats.edges += node.adjacency.len();
        }
        stats
    }
}

/// The last rendered state of one host in the view.
#[derive(Debug, Default)]
struct RenderedHost {
    /// Version of the host's entry that was rendered.
    version: u64,
    clock: ClockOffset,
    /// Vertices to which the host contributes a share, sorted.
    places: Vec<VertexIndex>,
    /// Number of the host's containers that the options exclude.
    filtered: usize,
}

/// A view with one set of options. [`Self::update`] brings it up to date with the cluster.
#[derive(Debug)]
pub struct View {
    kind: ViewKind,
    options: ViewOptions,
    /// The objects of a cluster count as a host with the id of this cluster.
    rendered_hosts: HashMap<HostId, RenderedHost>,
    rendered_objects: ObjectSets,
    join: ViewJoin,
}

impl View {
    /// An empty view.
    #[must_use]
    pub fn new(kind: ViewKind, options: ViewOptions) -> Self {
        let options = options.of(kind);
        Self {
            kind,
            options,
            rendered_hosts: HashMap::default(),
            rendered_objects: ObjectSets::default(),
            join: ViewJoin::new(kind, options.unconnected),
        }
    }

    /// Renders a view of `cluster`.
    #[must_use]
    pub fn of(cluster: &Cluster, kind: ViewKind, options: ViewOptions) -> Self {
        let mut view = Self::new(kind, options);
        view.update(cluster);
        view
    }

    /// The kind of this view.
    #[must_use]
    pub fn kind(&self) -> ViewKind {
        self.kind
    }

    /// The options of this view. Those that have no effect on it have their default values.
    pub(crate) fn options(&self) -> ViewOptions {
        self.options
    }

    /// The node with this id, if it is in the view.
    #[must_use]
    pub fn node(&self, id: &NodeId) -> Option<&Arc<Node>> {
        self.join.node(id)
    }

    /// Parses the text of a node id of this view. The node does not have to exist.
    #[must_use]
    pub fn find(&self, text: &str) -> Option<NodeId> {
        NodeId::parse(self.kind, text)
    }

    /// Whether the view has an edge from `source` to `target`.
    #[must_use]
    pub fn has_edge(&self, source: &NodeId, target: &NodeId) -> bool {
        self.node(source).is_some_and(|node| node.adjacency.binary_search(target).is_ok())
            && self.node(target).is_some()
    }

    /// All nodes, in no particular order.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.join.nodes()
    }

    /// Counts the nodes and edges.
    #[must_use]
    pub fn stats(&self) -> ViewStats {
        let filtered: usize = self.rendered_hosts.values().map(|followed| followed.filtered).sum();
        ViewStats::of(self.nodes(), filtered + self.join.unconnected())
    }

    /// Updates the view to `cluster` and returns the differences. The cost depends on the number of changed hosts and
    /// of the nodes to which these hosts contribute.
    pub fn update(&mut self, cluster: &Cluster) -> ViewDiff {
        let is_gone = |peer: &&HostId| cluster.host(peer).is_none() && cluster.objects().get(peer.as_str()).is_none();
        let gone: Vec<HostId> = self.rendered_hosts.keys().filter(is_gone).cloned().collect();
        for peer in gone {
            self.replace_host_part(&peer, 0, ClockOffset::default(), HostPart::default());
            self.rendered_hosts.remove(&peer);
        }
        let ids = Projection::new(self.kind, cluster);
        let options = self.options;
        let has_new_services =
            self.kind == ViewKind::Services && !self.rendered_objects.has_same_services(cluster.objects());
        self.update_objects(ids, cluster.objects());
        let changed = cluster
            .hosts()
            .filter(|(peer, entry)| has_new_services || !self.is_rendered(peer, entry.version))
            .collect();
        let parts = cluster.threads().map(changed, |(peer, entry)| (peer, entry, HostPart::of(ids, options, entry)));
        let mut with_new_clock = BTreeSet::new();
        for (peer, entry, part) in parts {
            with_new_clock
                .extend(self.rendered_hosts.get(peer).filter(|rendered| rendered.clock != entry.clock).map(|_| peer));
            self.replace_host_part(peer, entry.version, entry.clock, part);
        }
        let mut diff = self.join.redraw_touched();
        self.add_nodes_of(&with_new_clock, &mut diff);
        diff
    }

    fn is_rendered(&self, peer: &HostId, version: u64) -> bool {
        self.rendered_hosts.get(peer).is_some_and(|rendered| rendered.version == version)
    }

    /// Renders the sets of objects that have changed.
    fn update_objects(&mut self, ids: Projection<'_>, objects: &ObjectSets) {
        if !self.kind.has_collections()
            || std::mem::replace(&mut self.rendered_objects, objects.clone()).is_same(objects)
        {
            return;
        }
        for (cluster, set) in objects.iter() {
            let key = HostId::new(cluster.as_str()).expect("all ids have the same form");
            if !self.is_rendered(&key, set.version) {
                self.replace_host_part(
                    &key,
                    set.version,
                    ClockOffset::default(),
                    HostPart::of_objects(ids, self.options, set),
                );
            }
        }
    }

    /// Marks all nodes of some hosts as updated. After a change of a clock, the nodes are the same, but their ages differ.
    fn add_nodes_of(&self, hosts: &BTreeSet<&HostId>, diff: &mut ViewDiff) {
        if hosts.is_empty() {
            return;
        }
        let listed: BTreeSet<NodeId> = diff.added.iter().chain(&diff.updated).map(|node| node.id.clone()).collect();
        let of_hosts = self.nodes().filter(|node| node.subject.peer().is_some_and(|peer| hosts.contains(peer)));
        diff.updated.extend(of_hosts.filter(|node| !listed.contains(&node.id)).cloned());
    }

    /// Replaces what a host contributes to the view.
    fn replace_host_part(&mut self, peer: &HostId, version: u64, clock: ClockOffset, part: HostPart) {
        let filtered = part.filtered;
        let shares = part.into_shares(&mut self.join);
        let places: Vec<VertexIndex> = shares.iter().map(|(place, _)| *place).collect();
        for (place, share) in shares {
            self.join.put(peer, place, share);
        }
        let old = self.rendered_hosts.remove(peer).unwrap_or_default();
        for place in old.places.into_iter().filter(|place| places.binary_search(place).is_err()) {
            self.join.take(peer, place);
        }
        self.rendered_hosts.insert(peer.clone(), RenderedHost { version, clock, places, filtered });
    }
}
