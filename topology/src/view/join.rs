//! The join of a view. A *share* is what one host knows about one node. The join merges the shares of all hosts into nodes,
//! and renders only the nodes that can have changed. Vertices are numbered, so following an edge needs no hash lookup.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::options::UnconnectedNodes;
use super::part::NodeShare;
use crate::id::HostId;
use crate::liveness::HostLiveness;
use crate::node::{Node, NodeId, NodeSubject};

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

/// Elements of `a` that are not in `b`. `b` must be sorted.
fn without(a: &[VertexIndex], b: &[VertexIndex]) -> Vec<VertexIndex> {
    a.iter().filter(|place| b.binary_search(place).is_err()).copied().collect()
}

/// One host's share of a node, with the vertices that its edges lead to, sorted.
#[derive(Debug)]
struct IndexedNodeShare {
    peer: HostId,
    share: NodeShare,
    targets: Box<[VertexIndex]>,
}

/// Everything about one node id: the hosts' shares, the vertices that point to it, and the rendered node.
#[derive(Debug)]
struct Vertex {
    id: NodeId,
    /// The shares of all hosts, sorted by peer.
    held: Vec<IndexedNodeShare>,
    /// Vertices with an edge to this one, sorted. If several hosts report the edge, the vertex is listed once for each
    /// of them.
    pointers: Vec<VertexIndex>,
    /// Whether at least one host knows what the node stands for.
    is_known: bool,
    /// Whether the node must be rendered again.
    is_touched: bool,
    node: Option<Arc<Node>>,
}

impl Vertex {
    fn new(id: NodeId) -> Self {
        Self { id, held: Vec::new(), pointers: Vec::new(), is_known: false, is_touched: false, node: None }
    }

    /// The node's subject and liveness, merged from all shares. For a group, the member counts are added up. For any
    /// other node, the share of the host with the best liveness is used. If several hosts have the same liveness, the
    /// share of the host with the smallest id is used.
    fn subject(&self) -> Option<(NodeSubject, HostLiveness)> {
        let mut shares = self.held.iter().map(|held| &held.share).filter(|share| share.subject.is_some());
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
                let hosts = self.held.iter().flat_map(|held| held.share.image_hosts()).cloned().collect();
                NodeSubject::Group { members: total, hosts }
            }
            other => other.clone(),
        };
        Some((subject, best.life))
    }
}

/// The vertices and nodes of a view.
#[derive(Debug)]
pub(super) struct ViewJoin {
    unconnected: UnconnectedNodes,
    places: HashMap<NodeId, VertexIndex>,
    vertices: Vec<Vertex>,
    /// Indexes of removed vertices, for reuse.
    free: Vec<VertexIndex>,
    /// Vertices whose nodes must be rendered again.
    touched: Vec<VertexIndex>,
    /// Known nodes that are left out because they have no edges.
    hidden: HashSet<VertexIndex>,
}

impl ViewJoin {
    pub(super) fn new(unconnected: UnconnectedNodes) -> Self {
        Self {
            unconnected,
            places: HashMap::default(),
            vertices: Vec::new(),
            free: Vec::new(),
            touched: Vec::new(),
            hidden: HashSet::default(),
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
        self.hidden.len()
    }

    fn vertex(&self, place: VertexIndex) -> &Vertex {
        &self.vertices[place as usize]
    }

    fn vertex_mut(&mut self, place: VertexIndex) -> &mut Vertex {
        &mut self.vertices[place as usize]
    }

    fn place(&mut self, id: NodeId) -> VertexIndex {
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
        *vacant.insert(place)
    }

    fn touch(&mut self, place: VertexIndex) {
        let vertex = self.vertex_mut(place);
        if !std::mem::replace(&mut vertex.is_touched, true) {
            self.touched.push(place);
        }
    }

    /// Stores one host's share of a node and replaces the host's previous share. Marks the nodes that must be rendered
    /// again.
    pub(super) fn put(&mut self, peer: &HostId, id: NodeId, share: NodeShare) -> VertexIndex {
        let place = self.place(id);
        if self.held(place, peer).is_none_or(|held| held.share != share) {
            let mut targets: Box<[VertexIndex]> =
                share.adjacency.iter().map(|target| self.place(target.clone())).collect();
            targets.sort_unstable();
            self.replace(place, peer, Some(IndexedNodeShare { peer: peer.clone(), share, targets }));
        }
        place
    }

    /// Removes one host's share of a node.
    pub(super) fn take(&mut self, peer: &HostId, place: VertexIndex) {
        self.replace(place, peer, None);
    }

    fn held(&self, place: VertexIndex, peer: &HostId) -> Option<&IndexedNodeShare> {
        let held = &self.vertex(place).held;
        held.binary_search_by(|held| held.peer.cmp(peer)).ok().map(|at| &held[at])
    }

    fn replace(&mut self, place: VertexIndex, peer: &HostId, new: Option<IndexedNodeShare>) {
        self.touch(place);
        let old = self.swap(place, peer, new);
        let [gone, come] = {
            let [old, new] =
                [old.as_ref(), self.held(place, peer)].map(|held| held.map_or(&[][..], |held| &held.targets));
            [without(old, new), without(new, old)]
        };
        for target in gone {
            self.unpoint(place, target);
        }
        for target in come {
            self.point(place, target);
        }
        let is_known = self.vertex(place).held.iter().any(|held| held.share.subject.is_some());
        if is_known != std::mem::replace(&mut self.vertex_mut(place).is_known, is_known) {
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

    /// Stores or removes a host's share of a vertex, and returns the previous one.
    fn swap(&mut self, place: VertexIndex, peer: &HostId, new: Option<IndexedNodeShare>) -> Option<IndexedNodeShare> {
        let held = &mut self.vertex_mut(place).held;
        match (held.binary_search_by(|held| held.peer.cmp(peer)), new) {
            (Ok(at), Some(new)) => Some(std::mem::replace(&mut held[at], new)),
            (Ok(at), None) => Some(held.remove(at)),
            (Err(at), Some(new)) => {
                held.insert(at, new);
                None
            }
            (Err(_), None) => None,
        }
    }

    fn touch_neighbours(&mut self, place: VertexIndex) {
        let vertex = self.vertex(place);
        let targets = vertex.held.iter().flat_map(|held| &held.targets);
        let neighbours: Vec<VertexIndex> = vertex.pointers.iter().chain(targets).copied().collect();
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
        let vertex = self.vertex(place);
        if vertex.node.is_none() && vertex.is_known && !vertex.id.is_pseudo() {
            self.hidden.insert(place);
        } else {
            self.hidden.remove(&place);
        }
        let vertex = self.vertex(place);
        if vertex.held.is_empty() && vertex.pointers.is_empty() {
            let id = vertex.id.clone();
            self.places.remove(&id);
            self.free.push(place);
        }
    }

    /// Renders the node of a vertex. `None` if it is not in the view.
    fn draw(&self, place: VertexIndex) -> Option<Node> {
        let vertex = self.vertex(place);
        if !vertex.is_known {
            return None;
        }
        let targets = || vertex.held.iter().flat_map(|held| &held.targets).map(|target| self.vertex(*target));
        let must_connect = vertex.id.is_pseudo() || self.unconnected == UnconnectedNodes::Hide;
        let is_connected = || {
            targets().any(|target| target.is_known) || vertex.pointers.iter().any(|from| self.vertex(*from).is_known)
        };
        if must_connect && !is_connected() {
            return None;
        }
        let mut adjacency: Vec<NodeId> =
            targets().filter(|target| target.is_known).map(|target| target.id.clone()).collect();
        adjacency.sort_unstable();
        adjacency.dedup();
        let (subject, life) = vertex.subject()?;
        Some(Node { id: vertex.id.clone(), subject, adjacency, life })
    }
}
