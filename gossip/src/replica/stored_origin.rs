//! An origin in a replica, packed or not. The replica treats both forms alike.

use std::sync::OnceLock;

use bytes::Bytes;

use crate::origin::HashedChanges;
use crate::origin::limits::{Footprint, ReplicaLimits};
use crate::replica::packed_origin::PackedOrigin;
use crate::{EntryChange, Interval, OriginId, OriginState, StateHash, Version};

/// The state of one origin. The methods are documented at [`OriginState`].
#[derive(Debug, Clone)]
pub(crate) enum StoredOrigin {
    Plain(OriginState),
    Packed {
        origin: PackedOrigin,
        /// The copy that [`StoredOrigin::plain`] has made. The next write or collection drops it.
        unpacked: OnceLock<Box<OriginState>>,
    },
}

/// Evaluates an expression that is valid for both forms.
macro_rules! either {
    ($stored:expr, $origin:ident => $result:expr) => {
        match $stored {
            StoredOrigin::Plain($origin) => $result,
            StoredOrigin::Packed { origin: $origin, .. } => $result,
        }
    };
}

impl StoredOrigin {
    pub(crate) fn plain_from(snapshot: &Interval) -> StoredOrigin {
        StoredOrigin::Plain(OriginState::from_snapshot(snapshot))
    }

    pub(crate) fn packed_from(snapshot: &Interval) -> StoredOrigin {
        StoredOrigin::Packed { origin: PackedOrigin::from_snapshot(snapshot), unpacked: OnceLock::new() }
    }

    /// The state without compression. For a packed origin, this is a copy that stays in memory for a while.
    pub(crate) fn plain(&self) -> &OriginState {
        match self {
            StoredOrigin::Plain(origin) => origin,
            StoredOrigin::Packed { origin, unpacked } => unpacked.get_or_init(|| Box::new(origin.unpack())),
        }
    }

    pub(crate) fn id(&self) -> OriginId {
        either!(self, origin => origin.id())
    }

    pub(crate) fn version(&self) -> Version {
        either!(self, origin => origin.version())
    }

    pub(crate) fn gc_version(&self) -> Version {
        either!(self, origin => origin.gc_version())
    }

    pub(crate) fn footprint(&self) -> Footprint {
        either!(self, origin => origin.footprint())
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<Bytes> {
        match self {
            StoredOrigin::Plain(origin) => origin.get(key).map(Bytes::copy_from_slice),
            StoredOrigin::Packed { origin, .. } => origin.get(key),
        }
    }

    pub(crate) fn differences(&self, snapshot: &Interval) -> Vec<EntryChange> {
        match self {
            StoredOrigin::Plain(origin) => origin.differences(snapshot),
            StoredOrigin::Packed { origin, .. } => origin.unpack().differences(snapshot),
        }
    }

    /// Always `None` for a packed origin, because the comparison would decompress all its blocks.
    pub(crate) fn writes_towards(&self, snapshot: &Interval) -> Option<Vec<EntryChange>> {
        match self {
            StoredOrigin::Plain(origin) => origin.writes_towards(snapshot),
            StoredOrigin::Packed { .. } => None,
        }
    }

    pub(crate) fn interval(&self, since: Version, budget_bytes: usize) -> Interval {
        either!(self, origin => origin.interval(since, budget_bytes))
    }

    pub(crate) fn contradiction<'a>(&self, changes: &'a [EntryChange]) -> Option<&'a EntryChange> {
        either!(self, origin => origin.contradiction(changes))
    }

    pub(crate) fn state_hash(&self) -> StateHash {
        either!(self, origin => origin.state_hash())
    }

    pub(crate) fn state_hash_after(&self, writes: &HashedChanges<'_>, until: Version) -> StateHash {
        either!(self, origin => origin.state_hash_after(writes, until))
    }

    /// Upper bound for the footprint after `changes`, without looking up their keys.
    pub(crate) fn footprint_at_most(&self, changes: &[EntryChange]) -> Footprint {
        changes.iter().map(Footprint::of_change).chain([self.footprint()]).sum()
    }

    pub(crate) fn footprint_after(&self, changes: &[EntryChange]) -> Footprint {
        either!(self, origin => origin.footprint_after(changes))
    }

    /// Applies the writes. Then drops the oldest tombstones if there are more than the limit allows.
    pub(crate) fn write(&mut self, writes: &HashedChanges<'_>, until: Version, limits: &ReplicaLimits) {
        self.drop_unpacked();
        either!(self, origin => {
            origin.write(writes, until);
            origin.collect_beyond(limits);
        });
    }

    pub(crate) fn collect(&mut self, up_to: Version) {
        self.drop_unpacked();
        either!(self, origin => origin.collect(up_to));
    }

    /// Completes the writes of [`StoredOrigin::writes_towards`].
    pub(crate) fn forget_removals(&mut self) {
        if let StoredOrigin::Plain(origin) = self {
            origin.forget_removals();
        }
    }

    fn drop_unpacked(&mut self) {
        if let StoredOrigin::Packed { unpacked, .. } = self {
            unpacked.take();
        }
    }
}
