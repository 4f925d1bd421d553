//! The alternative to intervals: replicas that exchange and merge their whole state.

use std::collections::BTreeMap;

use bytes::Bytes;
use crdts::map::Op as MapOp;
use crdts::mvreg::Op as RegOp;
use crdts::{CmRDT, CvRDT, Dot, MVReg, Map};
use gossip::{EntryKey, Interval, PeerId};

/// The newest write of each key of each peer, in ordered maps.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OrderedMapState(BTreeMap<PeerId, BTreeMap<EntryKey, (u64, Option<Bytes>)>>);

/// The same data as in [`OrderedMapState`], stored in a `Map` of the `crdts` crate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CrdtMapState(Map<PeerKey, MVReg<Vec<u8>, PeerId>, PeerId>);

type PeerKey = (PeerId, Vec<u8>);

impl OrderedMapState {
    /// Applies an interval.
    pub fn write(&mut self, interval: &Interval) {
        let entries = self.0.entry(interval.origin().peer).or_default();
        for change in interval.changes() {
            entries.insert(change.key.clone(), (change.version.0, change.value.clone()));
        }
    }

    /// Merges the whole state of another replica.
    pub fn merge(&mut self, other: OrderedMapState) {
        for (peer, theirs) in other.0 {
            let ours = self.0.entry(peer).or_default();
            for (key, entry) in theirs {
                if ours.get(&key).is_none_or(|held| held.0 < entry.0) {
                    ours.insert(key, entry);
                }
            }
        }
    }
}

impl CrdtMapState {
    /// Applies an interval. Removals are stored as empty values.
    pub fn write(&mut self, interval: &Interval) {
        let actor = interval.origin().peer;
        for change in interval.changes() {
            let dot = Dot::new(actor, change.version.0);
            let val = change.value.as_deref().unwrap_or_default().to_vec();
            let op = RegOp::Put { clock: dot.into(), val };
            self.0.apply(MapOp::Up { dot, key: (actor, change.key.as_bytes().to_vec()), op });
        }
    }

    /// Merges the whole state of another replica.
    pub fn merge(&mut self, other: CrdtMapState) {
        self.0.merge(other.0);
    }
}
