//! A queue of origins that contains each origin at most once.

use std::collections::VecDeque;

use super::peer_index::PeerIndex;

/// Origins in the order in which they were added. The queue is never longer than the peer table.
#[derive(Debug)]
pub(in crate::mesh) struct OriginQueue {
    order: VecDeque<PeerIndex>,
    /// The lowest row that can be queued.
    first: PeerIndex,
    /// Indexed by the distance from `first`.
    is_queued: Vec<bool>,
}

impl OriginQueue {
    /// Creates a queue for the rows from `first` on.
    pub(in crate::mesh) fn new(first: PeerIndex) -> OriginQueue {
        OriginQueue { order: VecDeque::new(), first, is_queued: Vec::new() }
    }

    /// Adds an origin, unless the queue already contains it.
    pub(in crate::mesh) fn push(&mut self, ix: PeerIndex) {
        let row = (ix.0 - self.first.0) as usize;
        if row >= self.is_queued.len() {
            self.is_queued.resize(row + 1, false);
        }
        if !std::mem::replace(&mut self.is_queued[row], true) {
            self.order.push_back(ix);
        }
    }

    pub(in crate::mesh) fn pop(&mut self) -> Option<PeerIndex> {
        self.order.pop_front().inspect(|ix| self.is_queued[(ix.0 - self.first.0) as usize] = false)
    }

    pub(in crate::mesh) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}
