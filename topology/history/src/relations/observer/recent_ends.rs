//! Remembers which end a local end has last found at an address.
//!
//! An address loses its DNS name if a program keeps a response for longer than the probe does. It loses its container or
//! program if the peer of its host stops. Without this memory, the same relation would return as a new outside destination.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use topology::model::fact::{Direction, Protocol};

use crate::relations::{End, EndKind, RelationKey};

/// Number of entries in each of the two generations. Both together take about 1 MB.
const GENERATION_MAX: usize = 3500;

/// Time for which an address keeps its end after the facts have last confirmed it, if this end is in the cluster. Afterwards
/// the address counts as a machine without a peer. A DNS name has no such limit.
pub(super) const CLUSTER_END_KEPT: Duration = Duration::from_secs(3600);

/// The local end, the direction, the protocol and the remote address of a relation, with the port that the client has dialled.
pub(super) type Place = (Arc<End>, Direction, Protocol, IpAddr, u16);

#[derive(Clone, Debug)]
pub(super) struct RecentEnd {
    pub(super) end: Arc<End>,
    /// The port of the relation.
    pub(super) port: u16,
    pub(super) confirmed_at: Duration,
}

/// When the newer generation is full, it replaces the older one. So the entries that are in use stay.
#[derive(Debug, Default)]
pub(super) struct RecentEnds {
    newer: HashMap<Place, RecentEnd>,
    older: HashMap<Place, RecentEnd>,
}

impl RecentEnds {
    pub(super) fn remember(&mut self, place: Place, recent: RecentEnd) {
        if self.newer.len() >= GENERATION_MAX && !self.newer.contains_key(&place) {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(place, recent);
    }

    /// See [`Observer::recall`](super::Observer::recall).
    pub(super) fn recall(&mut self, key: &RelationKey, seen_from: Direction, address: IpAddr, now: Duration) {
        let (local, remote) =
            if seen_from == Direction::Outgoing { (&key.client, &key.server) } else { (&key.server, &key.client) };
        if !remote.is_other_addresses() && remote.name.parse::<IpAddr>().is_err() {
            let place = (Arc::new(local.clone()), seen_from, key.protocol, address, key.port);
            self.remember(place, RecentEnd { end: Arc::new(remote.clone()), port: key.port, confirmed_at: now });
        }
    }

    pub(super) fn get(&mut self, place: &Place, now: Duration) -> Option<RecentEnd> {
        if let Some(recent) = self.older.remove(place).filter(|_| !self.newer.contains_key(place)) {
            self.remember(place.clone(), recent);
        }
        let is_valid = |recent: &&RecentEnd| {
            recent.end.kind == EndKind::Outside || now.saturating_sub(recent.confirmed_at) < CLUSTER_END_KEPT
        };
        self.newer.get(place).filter(is_valid).cloned()
    }
}
