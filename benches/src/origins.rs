//! Inputs of the merge benchmarks: intervals of origins, with the facts of synthetic hosts or with plain keys.

use bytes::Bytes;
use gossip::{
    ApplyOutcome, EntryChange, EntryKey, Epoch, Interval, LocalOrigin, OriginId, OriginPosition, PeerId, Replica,
    ReplicaLimits, ReplicaResponse, StateHash, Version, VersionRange,
};
use topology::demo::synthetic::SyntheticHost;
use topology::model::codec;
use topology::model::graph::FactChange;

/// Size of a plain key's value, in bytes: about the mean size of a fact.
const VALUE_BYTES: usize = 180;

/// The origin of a synthetic peer's first run.
#[must_use]
pub fn origin_id(number: u32) -> OriginId {
    let mut public_key = [7; 32];
    public_key[..4].copy_from_slice(&number.to_be_bytes());
    OriginId { peer: PeerId::from_bytes(public_key), epoch: Epoch(1) }
}

/// The peer whose replica receives all intervals.
#[must_use]
pub fn reader() -> PeerId {
    PeerId::from_bytes([0xff; 32])
}

/// Limits of the replicas. A real peer drops its tombstones after about a minute. The benchmarks have no clock, so they
/// limit the number of tombstones instead. A host creates 128 tombstones in about 21 steps, see
/// [`SyntheticHost::churn`].
#[must_use]
pub fn limits() -> ReplicaLimits {
    ReplicaLimits { tombstones_per_origin_max: 128, ..ReplicaLimits::default() }
}

/// # Panics
/// Never: the key is short.
fn plain_key(number: u64) -> EntryKey {
    EntryKey::new(format!("flow/{}.88301/outgoing/tcp/10.0.0.2/{number}", number / 7).as_bytes()).expect("a short key")
}

/// An origin that writes keys without facts.
#[derive(Debug)]
pub struct PlainKeyOrigin {
    id: OriginId,
    version: u64,
}

impl PlainKeyOrigin {
    /// Origin `number`, which has written nothing yet.
    #[must_use]
    pub fn new(number: u32) -> PlainKeyOrigin {
        PlainKeyOrigin { id: origin_id(number), version: 0 }
    }

    /// Writes the next `keys` keys.
    ///
    /// # Panics
    /// Never: the interval is well-formed.
    pub fn write(&mut self, keys: u32) -> Interval {
        let since = Version(self.version);
        let changes = (0..keys).map(|_| {
            self.version += 1;
            EntryChange {
                version: Version(self.version),
                key: plain_key(self.version),
                value: Some(vec![7; VALUE_BYTES].into()),
            }
        });
        let changes = changes.collect();
        Interval::new(self.id, VersionRange::whole(since, Version(self.version)), changes)
            .expect("versions rise one by one")
    }
}

/// A synthetic host and its published facts.
#[derive(Debug)]
pub struct HostOrigin {
    /// The host.
    pub host: SyntheticHost,
    /// The id of the host in the cluster.
    pub peer: topology::HostId,
    /// Its facts.
    pub facts: FactOrigin,
}

impl HostOrigin {
    /// Host `number` of `hosts`. It has published all its facts.
    #[must_use]
    pub fn new(number: u32, hosts: u32) -> HostOrigin {
        let host = SyntheticHost::new(number, hosts);
        HostOrigin { host, peer: host.peer(), facts: FactOrigin::new(origin_id(number), host.changes()) }
    }

    /// Publishes one step of [`SyntheticHost::churn`].
    pub fn churn(&mut self, step: u32) -> Interval {
        self.facts.publish(self.host.churn(step))
    }
}

/// An origin that publishes facts.
#[derive(Debug)]
pub struct FactOrigin {
    local: LocalOrigin,
    replica: Replica,
}

impl FactOrigin {
    /// An origin that has published these facts. Only the id of a real key can have a valid signature.
    #[must_use]
    pub fn new(id: OriginId, facts: Vec<FactChange>) -> FactOrigin {
        let mut origin = FactOrigin { local: LocalOrigin::new(id, limits()), replica: Replica::new(id.peer, limits()) };
        origin.publish(facts);
        origin
    }

    /// Publishes changes as an interval.
    ///
    /// # Panics
    /// If nothing changes.
    pub fn publish(&mut self, changes: Vec<FactChange>) -> Interval {
        self.write(changes.into_iter().map(encode))
    }

    /// Like [`FactOrigin::publish`], for encoded changes.
    ///
    /// # Panics
    /// If nothing changes.
    pub fn write(&mut self, changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>) -> Interval {
        let interval = self.local.publish(changes).expect("a host keeps within the limits").expect("something changes");
        self.replica.record(&interval).expect("our own interval is the next one");
        interval
    }

    /// The hash of the host's current state. The origin signs this hash.
    ///
    /// # Panics
    /// Never: [`FactOrigin::new`] publishes the facts of the host.
    #[must_use]
    pub fn state_hash(&self) -> StateHash {
        self.replica.origin(self.local.id().peer).expect("its own origin").state_hash()
    }

    /// A snapshot of everything that the host has published.
    ///
    /// # Panics
    /// Never: [`FactOrigin::new`] publishes the facts of the host.
    #[must_use]
    pub fn snapshot(&self) -> Interval {
        match self.replica.respond(&OriginPosition::nothing(self.local.id().peer), usize::MAX) {
            ReplicaResponse::Interval(snapshot) => snapshot,
            other => unreachable!("an empty replica gets a snapshot, not {other:?}"),
        }
    }
}

/// Encodes the change of a fact as a change of an origin.
///
/// # Panics
/// Never: a synthetic host's keys are short.
#[must_use]
pub fn encode(change: FactChange) -> (EntryKey, Option<Bytes>) {
    let (key, value) = match change {
        FactChange::Put(fact) => (fact.key(), Some(Bytes::from(codec::encode(&fact)))),
        FactChange::Remove(key) => (key, None),
    };
    (EntryKey::new(key.to_string().as_bytes()).expect("a short key"), value)
}

/// Decodes a change of an origin as the change of a fact.
///
/// # Panics
/// If the change does not contain a valid fact.
#[must_use]
pub fn decode(change: &EntryChange) -> FactChange {
    codec::decode_change(change.key.as_bytes(), change.value.as_deref()).expect("a fact")
}

/// Applies an interval and returns the changes. For a snapshot, these are the differences from the previous state.
///
/// # Panics
/// If the interval does not follow the replica's state.
pub fn apply(replica: &mut Replica, interval: &Interval) -> Vec<EntryChange> {
    let differences = replica.differences(interval);
    match replica.try_apply(interval) {
        Ok(ApplyOutcome::Changed(changes)) => changes.to_vec(),
        Ok(ApplyOutcome::Replaced) => differences.unwrap_or_else(|| interval.changes().to_vec()),
        other => panic!("the interval is in order, but the result is {other:?}"),
    }
}
