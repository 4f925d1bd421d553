//! The join of a view. A *share* is what one host knows about one node. The join merges the shares of all hosts into nodes,
//! and renders only the nodes that can have changed. Vertices are numbered, so following an edge needs no hash lookup.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use foldhash::HashMap;

use super::ViewKind;
use super::collection::Collection;
use super::options::UnconnectedNodes;
use crate::model::id::HostId;
use crate::model::liveness::HostLiveness;
use crate::view::node::{ImageHost, Node, NodeId, NodeSubject};

/// Differences between two versions of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewDiff {
    /// New nodes.
    pub added: Vec<Arc<Node>>,
    /// Nodes that changed.
    pub updated: Vec<Arc<Node>>,
    /// Ids of the nodes that were removed.
    pub removed: Vec<NodeId>,
}

impl ViewDiff {
    /// Whether there are no differences.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.added.is_empty() && self.updated.is_empty() && self.removed.is_empty()
    }
}

/// Index of a vertex in [`ViewJoin::vertices`].
pub(super) type VertexIndex = u32;

/// The contribution of one host to one node.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NodeShare {
    /// The node's subject, if this host knows it.
    pub(super) subject: Option<NodeSubject>,
    /// Vertices that the node connects to according to this host, sorted.
    pub(super) targets: Box<[VertexIndex]>,
    /// Liveness of this host.
    pub(super) life: HostLiveness,
}

impl NodeShare {
    /// Number of members that this host adds to a group. 0 if the node is not a group.
    fn members(&self) -> usize {
        if let Some(NodeSubject::Group { members, .. }) = self.subject { members } else { 0 }
    }

    /// This host, if the node is a group by image.
    fn image_hosts(&self) -> &[ImageHost] {
        if let Some(NodeSubject::Group { hosts, .. }) = &self.subject { hosts } else { &[] }
    }
}

/// Everything about one node id: the hosts' shares, the vertices that point to it, and the rendered node.
#[derive(Debug)]
struct Vertex {
    id: NodeId,
    /// The shares of all hosts, sorted by peer.
    held: Vec<(HostId, NodeShare)>,
    /// Vertices with an edge to this one, sorted. If several hosts report the edge, the vertex is listed once for each
    /// of them.
    pointers: Vec<VertexIndex>,
    /// Whether at least one host knows what the node stands for.
    is_known: bool,
    /// Whether the node must be rendered again.
    is_touched: bool,
    /// Whether the node is known, but left out because it has no edges.
    is_hidden: bool,
    node: Option<Arc<Node>>,
}

impl Vertex {
    fn new(id: NodeId) -> Self {
        Self {
            id,
            held: Vec::new(),
            pointers: Vec::new(),
            is_known: false,
            is_touched: false,
            is_hidden: false,
            node: None,
        }
    }

    /// The position of a host's share in `held`, or the position where it belongs.
    fn find(&self, peer: &HostId) -> Result<usize, usize> {
        self.held.binary_search_by(|(other, _)| other.cmp(peer))
    }

    /// The targets of all shares. A target is listed once for each host that reports the edge.
    fn targets(&self) -> impl Iterator<Item = VertexIndex> {
        self.held.iter().flat_map(|(_, share)| &share.targets).copied()
    }

    /// The node's subject and liveness, merged from all shares. For a group, the member counts are added up, and collections are joined. For any
    /// other node, the share of the host with the best liveness is used. If several hosts have the same liveness, the
    /// share of the host with the smallest id is used.
    fn subject(&self) -> Option<(NodeSubject, HostLiveness)> {
        let mut shares = self.held.iter().map(|(_, share)| share).filter(|share| share.subject.is_some());
        let mut best = shares.next()?;
        let mut total = best.members();
        for share in shares {
            total += share.members();
            if share.life.precedence() > best.life.precedence() {
                best = share;
            }
        }
        let subject = match best.subject.as_ref()? {
            NodeSubject::Group { .. } => {
                let hosts = self.held.iter().flat_map(|(_, share)| share.image_hosts()).cloned().collect();
                NodeSubject::Group { members: total, hosts }
            }
            NodeSubject::Collection(_) => {
                let mut all = Collection::default();
                for (_, share) in &self.held {
                    if let Some(NodeSubject::Collection(more)) = &share.subject {
                        all.merge(more.clone());
                    }
                }
                NodeSubject::Collection(all)
            }
            other => other.clone(),
        };
        Some((subject, best.life))
    }
}

/// The vertices and nodes of a view.
#[derive(Debug)]
pub(super) struct ViewJoin {
    kind: ViewKind,
    unconnected: UnconnectedNodes,
    places: HashMap<NodeId, VertexIndex>,
    vertices: Vec<Vertex>,
    /// Indexes of removed vertices, for reuse.
    free: Vec<VertexIndex>,
    /// Vertices whose nodes must be rendered again.
    touched: Vec<VertexIndex>,
    /// Number of hidden vertices.
    hidden: usize,
}

impl ViewJoin {
    pub(super) fn new(kind: ViewKind, unconnected: UnconnectedNodes) -> Self {
        Self {
            kind,
            unconnected,
            places: HashMap::default(),
            vertices: Vec::new(),
            free: Vec::new(),
            touched: Vec::new(),
            hidden: 0,
        }
    }

    pub(super) fn node(&self, id: &NodeId) -> Option<&Arc<Node>> {
        self.vertex(*self.places.get(id)?).node.as_ref()
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.vertices.iter().filter_map(|vertex| vertex.node.as_ref())
    }

    /// Number of known nodes that are left out because they have no edges.
    pub(super) fn unconnected(&self) -> usize {
        self.hidden
    }

    fn vertex(&self, place: VertexIndex) -> &Vertex {
        &self.vertices[place as usize]
    }

    fn vertex_mut(&mut self, place: VertexIndex) -> &mut Vertex {
        &mut self.vertices[place as usize]
    }

    /// The vertex of a node id. A new vertex is freed by [`Self::redraw_touched`] unless it has got a share or an edge.
    pub(super) fn place(&mut self, id: NodeId) -> VertexIndex {
        let vacant = match self.places.entry(id) {
            Entry::Occupied(known) => return *known.get(),
            Entry::Vacant(vacant) => vacant,
        };
        let vertex = Vertex::new(vacant.key().clone());
        let place = match self.free.pop() {
            Some(place) => {
                self.vertices[place as usize] = vertex;
                place
            }
            None => {
                self.vertices.push(vertex);
                VertexIndex::try_from(self.vertices.len() - 1).expect("fewer than 2³² nodes fit into memory")
            }
        };
        vacant.insert(place);
        self.touch(place);
        place
    }

    fn touch(&mut self, place: VertexIndex) {
        let vertex = self.vertex_mut(place);
        if !std::mem::replace(&mut vertex.is_touched, true) {
            self.touched.push(place);
        }
    }

    /// Stores one host's share of a node and replaces the host's previous share. Marks the nodes that must be rendered
    /// again.
    pub(super) fn put(&mut self, peer: &HostId, place: VertexIndex, share: NodeShare) {
        let vertex = self.vertex_mut(place);
        match vertex.find(peer) {
            Ok(at) if vertex.held[at].1 == share => return,
            Ok(at) => {
                let old_targets = std::mem::take(&mut vertex.held[at].1.targets);
                self.replace_edges(place, &old_targets, &share.targets);
                self.vertex_mut(place).held[at].1 = share;
            }
            Err(at) => {
                // Most vertices have one share, and a `Vec` would begin with room for four.
                vertex.held.reserve_exact(usize::from(vertex.held.is_empty()));
                self.replace_edges(place, &[], &share.targets);
                self.vertex_mut(place).held.insert(at, (peer.clone(), share));
            }
        }
        self.on_new_shares(place);
    }

    /// Removes one host's share of a node.
    pub(super) fn take(&mut self, peer: &HostId, place: VertexIndex) {
        let vertex = self.vertex_mut(place);
        let Ok(at) = vertex.find(peer) else { return };
        let (_, old) = vertex.held.remove(at);
        self.replace_edges(place, &old.targets, &[]);
        self.on_new_shares(place);
    }

    /// `old` and `new` are sorted.
    fn replace_edges(&mut self, from: VertexIndex, old: &[VertexIndex], new: &[VertexIndex]) {
        old.iter().filter(|to| new.binary_search(to).is_err()).for_each(|to| self.unpoint(from, *to));
        new.iter().filter(|to| old.binary_search(to).is_err()).for_each(|to| self.point(from, *to));
    }

    fn on_new_shares(&mut self, place: VertexIndex) {
        self.touch(place);
        let vertex = self.vertex_mut(place);
        let is_known = vertex.held.iter().any(|(_, share)| match &share.subject {
            Some(NodeSubject::Collection(collection)) => !collection.is_filtered,
            other => other.is_some(),
        });
        if is_known != std::mem::replace(&mut vertex.is_known, is_known) {
            self.touch_neighbours(place);
        }
    }

    /// Adds an edge. `to` must be rendered again, because some nodes are in the view only if they have an edge.
    fn point(&mut self, from: VertexIndex, to: VertexIndex) {
        let pointers = &mut self.vertex_mut(to).pointers;
        let at = pointers.partition_point(|pointer| *pointer < from);
        pointers.insert(at, from);
        self.touch(to);
    }

    fn unpoint(&mut self, from: VertexIndex, to: VertexIndex) {
        let pointers = &mut self.vertex_mut(to).pointers;
        if let Ok(at) = pointers.binary_search(&from) {
            pointers.remove(at);
        }
        self.touch(to);
    }

    fn touch_neighbours(&mut self, place: VertexIndex) {
        let vertex = self.vertex(place);
        let neighbours = vertex.pointers.iter().copied().chain(vertex.targets());
        let neighbours: Vec<VertexIndex> = neighbours.filter(|neighbour| !self.vertex(*neighbour).is_touched).collect();
        for neighbour in neighbours {
            self.touch(neighbour);
        }
    }

    /// Renders the touched nodes again and returns the differences.
    pub(super) fn redraw_touched(&mut self) -> ViewDiff {
        let mut diff = ViewDiff::default();
        for place in std::mem::take(&mut self.touched) {
            let new = self.draw(place);
            let vertex = self.vertex_mut(place);
            vertex.is_touched = false;
            match (vertex.node.take(), new) {
                (None, Some(new)) => diff.added.push(vertex.node.insert(Arc::new(new)).clone()),
                (Some(old), Some(new)) if *old == new => vertex.node = Some(old),
                (Some(_), Some(new)) => diff.updated.push(vertex.node.insert(Arc::new(new)).clone()),
                (Some(_), None) => diff.removed.push(vertex.id.clone()),
                (None, None) => {}
            }
            self.tidy(place);
        }
        diff
    }

    /// Updates `hidden` for a vertex, and frees the vertex if it has no shares and no pointers.
    fn tidy(&mut self, place: VertexIndex) {
        let vertex = &mut self.vertices[place as usize];
        let is_hidden = vertex.node.is_none() && vertex.is_known && !vertex.id.is_pseudo();
        self.hidden += usize::from(is_hidden);
        self.hidden -= usize::from(std::mem::replace(&mut vertex.is_hidden, is_hidden));
        if vertex.held.is_empty() && vertex.pointers.is_empty() {
            self.places.remove(&vertex.id);
            self.free.push(place);
        }
    }

    /// Renders the node of a vertex. `None` if it is not in the view.
    fn draw(&self, place: VertexIndex) -> Option<Node> {
        let vertex = self.vertex(place);
        if !vertex.is_known {
            return None;
        }
        let is_known = |place: &VertexIndex| self.vertex(*place).is_known;
        let mut targets: Vec<VertexIndex> = vertex.targets().filter(is_known).collect();
        let is_only_client = self.kind == ViewKind::Services && matches!(vertex.id, NodeId::Workload(_));
        let must_connect = vertex.id.is_pseudo() || is_only_client || self.unconnected == UnconnectedNodes::Hide;
        if must_connect && targets.is_empty() && !vertex.pointers.iter().any(is_known) {
            return None;
        }
        // Numbers are faster to sort than ids, so the duplicates are removed first.
        targets.sort_unstable();
        targets.dedup();
        targets.sort_unstable_by_key(|target| &self.vertex(*target).id);
        let adjacency = targets.iter().map(|target| self.vertex(*target).id.clone()).collect();
        let (subject, life) = vertex.subject()?;
        Some(Node { id: vertex.id.clone(), subject, adjacency, life })
    }
}
