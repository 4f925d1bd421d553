//! Row numbers in the table of peers.

use std::ops::{Index, IndexMut};

/// Row number of a peer in the peer table. In the messages to neighbours, this number is also the handle of the peer's
/// origin, see [`OriginHandle`](crate::wire::message::OriginHandle).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::mesh) struct PeerIndex(pub(in crate::mesh) u32);

/// Row of the local peer.
pub(in crate::mesh) const LOCAL_PEER: PeerIndex = PeerIndex(0);

/// The state that one part keeps for each row of the peer table.
#[derive(Debug)]
pub(in crate::mesh) struct Rows<T>(Vec<T>);

impl<T: Default> Rows<T> {
    /// Gives a row to a new peer.
    pub(in crate::mesh) fn assign(&mut self, ix: PeerIndex) {
        self.0.resize_with(self.0.len().max(ix.0 as usize + 1), T::default);
        self[ix] = T::default();
    }

    pub(in crate::mesh) fn iter(&self) -> impl Iterator<Item = (PeerIndex, &T)> {
        (0..).map(PeerIndex).zip(&self.0)
    }

    pub(in crate::mesh) fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut()
    }
}

impl<T: Default> Default for Rows<T> {
    /// Contains only the row [`LOCAL_PEER`].
    fn default() -> Rows<T> {
        Rows(vec![T::default()])
    }
}

impl<T> Index<PeerIndex> for Rows<T> {
    type Output = T;

    fn index(&self, ix: PeerIndex) -> &T {
        &self.0[ix.0 as usize]
    }
}

impl<T> IndexMut<PeerIndex> for Rows<T> {
    fn index_mut(&mut self, ix: PeerIndex) -> &mut T {
        &mut self.0[ix.0 as usize]
    }
}
