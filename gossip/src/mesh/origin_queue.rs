//! A queue of origins that contains each origin at most once.

use std::collections::VecDeque;

use super::peer_index::PeerIndex;

/// Origins in the order in which they were added. The queue is never longer than the peer table.
#[derive(Debug, Default)]
pub(super) struct OriginQueue {
    order: VecDeque<PeerIndex>,
    /// Indexed by [`PeerIndex`].
    is_queued: Vec<bool>,
}

impl OriginQueue {
    /// Adds an origin, unless the queue already contains it.
    pub(super) fn push(&mut self, ix: PeerIndex) {
        let row = ix.0 as usize;
        if row >= self.is_queued.len() {
            self.is_queued.resize(row + 1, false);
        }
        if !std::mem::replace(&mut self.is_queued[row], true) {
            self.order.push_back(ix);
        }
    }

    pub(super) fn pop(&mut self) -> Option<PeerIndex> {
        self.order.pop_front().inspect(|ix| self.is_queued[ix.0 as usize] = false)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}
