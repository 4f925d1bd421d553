//! Limits the number of relations of each local end. So a port scan or the clients of a public server cannot fill the table.
//!
//! A local end has a share for each direction and [`Origin`]. If a share is full, further remote ends count as
//! "other addresses". If these have too many ports, further ports count as port 0.

use std::hash::BuildHasher;
use std::time::Duration;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use topology::model::fact::Direction;

use super::{LocalRelation, RemoteEnd};

/// Number of relations in a share of incoming connections.
pub(super) const CLIENTS_MAX: usize = 256;

/// Number of relations in a share of outgoing connections.
pub(super) const SERVERS_MAX: usize = 1024;

/// Number of further relations in a full share, for the ports of "other addresses".
pub(super) const OTHER_PORTS_MAX: usize = 32;

/// Number of relations in all shares, about 1 MB, above which a share has room for only [`CROWDED_SHARE`] relations.
const CROWDED: usize = 32_768;
const CROWDED_SHARE: usize = 16;

/// Maximum number of shares. A further share replaces the one that was unused for the longest time.
const SHARES_MAX: usize = 4096;

/// Time without connections after which a relation gives up its place.
pub(super) const PLACE_KEPT: Duration = Duration::from_secs(24 * 3600);

const CLEANUP_INTERVAL: Duration = Duration::from_secs(600);

/// Where a remote end is. Clients from the Internet cannot take the places of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Origin {
    Cluster,
    PrivateNetwork,
    Internet,
}

/// Stores only hashes of ends and relations. A collision gives one relation a free place.
#[derive(Debug, Default)]
pub(super) struct Shares {
    shares: HashMap<u64, Share>,
    hasher: RandomState,
    relations: usize,
    cleaned_at: Duration,
}

#[derive(Debug, Default)]
struct Share {
    /// When each relation was last seen, in seconds.
    places: HashMap<u64, u64>,
    used_at: Duration,
}

impl Shares {
    /// Returns the relation under which `relation` is recorded.
    pub(super) fn admit(&mut self, relation: LocalRelation, origin: Origin, now: Duration) -> LocalRelation {
        let id = self.hasher.hash_one((&relation.local, relation.direction, origin));
        if self.shares.len() >= SHARES_MAX && !self.shares.contains_key(&id) {
            self.remove_oldest_share();
        }
        let size = match relation.direction {
            _ if self.relations >= CROWDED => CROWDED_SHARE,
            Direction::Incoming => CLIENTS_MAX,
            Direction::Outgoing => SERVERS_MAX,
        };
        let share = self.shares.entry(id).or_default();
        share.used_at = now;
        let mut has_place = |relation: &LocalRelation, size: usize| {
            let place = self.hasher.hash_one((&relation.remote, relation.protocol, relation.port));
            let has_place = share.places.len() < size || share.places.contains_key(&place);
            self.relations += usize::from(has_place && share.places.insert(place, now.as_secs()).is_none());
            has_place
        };
        if has_place(&relation, size) {
            return relation;
        }
        let other = LocalRelation { remote: RemoteEnd::Other, ..relation };
        if has_place(&other, size + OTHER_PORTS_MAX) { other } else { LocalRelation { port: 0, ..other } }
    }

    /// Frees the places of the relations that were not seen for [`PLACE_KEPT`].
    pub(super) fn forget_old(&mut self, now: Duration) {
        if now.saturating_sub(self.cleaned_at) < CLEANUP_INTERVAL {
            return;
        }
        self.cleaned_at = now;
        let oldest = now.saturating_sub(PLACE_KEPT).as_secs();
        self.shares.retain(|_, share| {
            share.places.retain(|_, seen_at| *seen_at >= oldest);
            share.places.shrink_to_fit();
            !share.places.is_empty()
        });
        self.relations = self.shares.values().map(|share| share.places.len()).sum();
    }

    fn remove_oldest_share(&mut self) {
        let oldest = self.shares.iter().min_by_key(|(_, share)| share.used_at).map(|(id, _)| *id);
        self.relations -= oldest.and_then(|id| self.shares.remove(&id)).map_or(0, |share| share.places.len());
    }
}
