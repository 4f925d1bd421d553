//! The links to all neighbours.

use std::collections::BTreeMap;
use std::ops::Index;

use super::neighbour_link::NeighbourLink;
use super::peer_index::PeerIndex;
use crate::mesh::roles::Counterpart;

/// The links, by the `PeerIndex` of their neighbour. A service has thousands of links to publishers, and each carries one origin.
/// They are stored apart, so that the work for one origin does not grow with their number.
///
/// The links are boxed, because a map allocates room for eleven values at once.
#[derive(Debug, Default)]
pub(in crate::mesh) struct Links {
    publishers: BTreeMap<PeerIndex, Box<NeighbourLink>>,
    others: BTreeMap<PeerIndex, Box<NeighbourLink>>,
}

impl Links {
    /// Adds the link to a neighbour that has none.
    pub(in crate::mesh) fn insert(&mut self, ix: PeerIndex, link: NeighbourLink) {
        let links = if link.counterpart == Counterpart::Publisher { &mut self.publishers } else { &mut self.others };
        links.insert(ix, Box::new(link));
    }

    pub(in crate::mesh) fn remove(&mut self, ix: &PeerIndex) -> Option<Box<NeighbourLink>> {
        self.others.remove(ix).or_else(|| self.publishers.remove(ix))
    }

    pub(in crate::mesh) fn get(&self, ix: &PeerIndex) -> Option<&NeighbourLink> {
        self.others.get(ix).or_else(|| self.publishers.get(ix)).map(Box::as_ref)
    }

    pub(in crate::mesh) fn get_mut(&mut self, ix: &PeerIndex) -> Option<&mut NeighbourLink> {
        self.others.get_mut(ix).or_else(|| self.publishers.get_mut(ix)).map(Box::as_mut)
    }

    pub(in crate::mesh) fn contains_key(&self, ix: &PeerIndex) -> bool {
        self.get(ix).is_some()
    }

    pub(in crate::mesh) fn len(&self) -> usize {
        self.others.len() + self.publishers.len()
    }

    pub(in crate::mesh) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(in crate::mesh) fn iter(&self) -> impl Iterator<Item = (&PeerIndex, &NeighbourLink)> {
        self.others.iter().chain(&self.publishers).map(|(ix, link)| (ix, &**link))
    }

    pub(in crate::mesh) fn iter_mut(&mut self) -> impl Iterator<Item = (&PeerIndex, &mut NeighbourLink)> {
        self.others.iter_mut().chain(&mut self.publishers).map(|(ix, link)| (ix, &mut **link))
    }

    pub(in crate::mesh) fn keys(&self) -> impl Iterator<Item = &PeerIndex> {
        self.iter().map(|(ix, _)| ix)
    }

    pub(in crate::mesh) fn values(&self) -> impl Iterator<Item = &NeighbourLink> {
        self.iter().map(|(_, link)| link)
    }

    pub(in crate::mesh) fn values_mut(&mut self) -> impl Iterator<Item = &mut NeighbourLink> {
        self.iter_mut().map(|(_, link)| link)
    }

    /// The links that [carry](NeighbourLink::carries) an origin.
    pub(in crate::mesh) fn carrying(
        &self,
        origin: PeerIndex,
    ) -> impl Iterator<Item = (&PeerIndex, &NeighbourLink)> + Clone {
        let links = self.others.iter().chain(self.publishers.get_key_value(&origin));
        links.map(|(ix, link)| (ix, &**link)).filter(move |(_, link)| link.carries(origin))
    }

    pub(in crate::mesh) fn carrying_mut(
        &mut self,
        origin: PeerIndex,
    ) -> impl Iterator<Item = (&PeerIndex, &mut NeighbourLink)> {
        let links = self.others.iter_mut().chain(self.publishers.range_mut(origin..=origin));
        links.map(|(ix, link)| (ix, &mut **link)).filter(move |(_, link)| link.carries(origin))
    }
}

impl Index<&PeerIndex> for Links {
    type Output = NeighbourLink;

    fn index(&self, ix: &PeerIndex) -> &NeighbourLink {
        self.get(ix).expect("the caller knows that the link is open")
    }
}
