//! The edges of a host. The next version of the list shares the edges that have not changed.
//!
//! A reference count for each edge would do this too. But a new version would then touch the memory of all edges, which takes
//! longer than the rest of the resolution. So most edges are in one shared block, and a version lists their positions.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use super::Edge;

/// The edges of one host, in the order of their flows.
#[derive(Default)]
pub struct EdgeList {
    block: Arc<[Edge]>,
    slots: Vec<Slot>,
}

enum Slot {
    InBlock(usize),
    /// An edge that is newer than the block.
    Single(Arc<Edge>),
}

/// An edge for the next version of a list.
pub(super) enum NextEdge<'a> {
    /// The edge at this position of the current list's block.
    InBlock(usize, &'a Edge),
    Single(Arc<Edge>),
}

impl EdgeList {
    /// The edges, in the order of their flows.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Edge> {
        self.slots.iter().map(|slot| match slot {
            Slot::InBlock(position) => &self.block[*position],
            Slot::Single(edge) => edge,
        })
    }

    /// Like [`Self::iter`], for the next version.
    pub(super) fn share(&self) -> impl Iterator<Item = NextEdge<'_>> {
        self.slots.iter().map(|slot| match slot {
            Slot::InBlock(position) => NextEdge::InBlock(*position, &self.block[*position]),
            Slot::Single(edge) => NextEdge::Single(edge.clone()),
        })
    }

    /// The next version of this list. It gets a new block if it would use less than half of this one, or if most of its edges are
    /// single. So removed edges take limited memory.
    pub(super) fn next(&self, edges: Vec<NextEdge<'_>>) -> Self {
        let in_block = edges.iter().filter(|edge| matches!(edge, NextEdge::InBlock(..))).count();
        if 2 * in_block < self.block.len().max(edges.len()) {
            let slots = (0..edges.len()).map(Slot::InBlock).collect();
            return Self { block: edges.into_iter().map(NextEdge::into_owned).collect(), slots };
        }
        let slots = edges.into_iter().map(|edge| match edge {
            NextEdge::InBlock(position, _) => Slot::InBlock(position),
            NextEdge::Single(edge) => Slot::Single(edge),
        });
        Self { block: self.block.clone(), slots: slots.collect() }
    }
}

impl PartialEq for EdgeList {
    fn eq(&self, other: &Self) -> bool {
        self.slots.len() == other.slots.len()
            && self.iter().zip(other.iter()).all(|(a, b)| std::ptr::eq(a, b) || a == b)
    }
}

impl fmt::Debug for EdgeList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl NextEdge<'_> {
    pub(super) fn into_owned(self) -> Edge {
        match self {
            Self::InBlock(_, edge) => edge.clone(),
            Self::Single(edge) => Arc::unwrap_or_clone(edge),
        }
    }
}

impl Deref for NextEdge<'_> {
    type Target = Edge;

    fn deref(&self) -> &Edge {
        match self {
            Self::InBlock(_, edge) => edge,
            Self::Single(edge) => edge,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::claims::Endpoint;
    use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Protocol};
    use crate::model::id::{Netns, Timestamp};

    fn edge<'a>(serial: u32) -> NextEdge<'a> {
        let (owner, remote) = (FlowOwner::Netns(Netns(1)), [192, 0, 2, 1].into());
        let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port: 80 };
        let flow = Flow::new(key, serial, Netns(1), Timestamp(0));
        NextEdge::Single(Arc::new(Edge::of(&flow, Endpoint::Internet, Endpoint::Internet, (None, 80))))
    }

    #[test]
    fn a_list_shares_its_block_while_it_uses_half_of_it() {
        let first = EdgeList::default().next((0..10).map(edge).collect());
        // kept edges, new edges, whether the block is shared
        for (kept, new, is_shared) in [(10, 0, true), (5, 5, true), (4, 0, false), (10, 11, false), (0, 0, false)] {
            let next = first.next(first.share().take(kept).chain((100..100 + new).map(edge)).collect());
            assert!(next.iter().map(|edge| edge.serial).eq((0..10).take(kept).chain(100..100 + new)));
            assert_eq!(Arc::ptr_eq(&first.block, &next.block), is_shared, "{kept} kept, {new} new");
            assert_eq!(next == first, (kept, new) == (10, 0));
        }
    }
}
