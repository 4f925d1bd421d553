//! Stores the signed state of all origins: writes the local changes, verifies and applies those of other peers, and encodes
//! what a neighbour lacks. [`trees`](super::trees) decides who sends changes to whom.

mod receive;
mod transfer;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::state::context::Context;
use super::state::neighbour_link::USELESS_STEP;
use super::state::peer_index::{LOCAL_PEER, PeerIndex, Rows};
use super::state::peer_table::{OriginVersion, PeerTable};
use super::{Config, Role, Time};
use crate::wire::message::{Message, ResumePosition};
use crate::wire::peer_record::PEER_RECORD_KEY;
use crate::wire::signing::{ClusterId, SignatureScheme, SignedStateHash};
use crate::{
    Digest, EntryKey, Epoch, Interval, LocalOrigin, OriginId, OriginPosition, PeerId, PublishError, Replica,
    ReplicaLimits, ReplicaResponse, Version, VersionRange, wire,
};

pub(super) use receive::{Attempt, CompleteInterval, Push, Reception};

use transfer::{EncodedInterval, Transfer};

/// Size limit for the changes of one origin in one push, before compression.
const INTERVAL_BYTES: usize = 128 * 1024;

/// Maximum length of a received payload that is forwarded unchanged. The changes of a longer payload are encoded again for
/// each neighbour.
const FORWARD_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of encoded intervals that are kept per origin.
const MADE_MAX: usize = 4;

/// Interval at which a random neighbour gets a hash of all versions.
const DIGEST_EVERY: Duration = Duration::from_secs(30);

/// Minimum time for which tombstones are kept, unless there are too many. A peer that needs an older tombstone gets a
/// snapshot. Twice this time is less than the two minutes in which a peer returns its memory after a spike.
const TOMBSTONES_FOR: Duration = Duration::from_secs(45);

/// The replica, the local origin, and the transfers of all origins.
pub(super) struct Replication {
    cluster: ClusterId,
    limits: ReplicaLimits,
    signatures: Arc<dyn SignatureScheme>,
    local: LocalOrigin,
    replica: Replica,
    origins: Rows<Transfer>,
    next_digest: Time,
    next_collection: Time,
}

impl Replication {
    pub(super) fn new(
        now: Time,
        config: &Config,
        origin: OriginId,
        signatures: Arc<dyn SignatureScheme>,
    ) -> Replication {
        let Config { cluster, limits, .. } = *config;
        // A service holds the facts of thousands of hosts, and reads them only for viewers.
        let new_replica = if config.role == Role::Service { Replica::packed } else { Replica::new };
        Replication {
            cluster,
            limits,
            signatures,
            local: LocalOrigin::new(origin, limits),
            replica: new_replica(origin.peer, limits),
            origins: Rows::default(),
            next_digest: now + DIGEST_EVERY,
            next_collection: now + TOMBSTONES_FOR,
        }
    }

    /// The local peer and its current run.
    pub(super) fn origin(&self) -> OriginId {
        self.local.id()
    }

    pub(super) fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Gives a row to a new peer.
    pub(super) fn assign(&mut self, ix: PeerIndex) {
        self.origins.assign(ix);
    }

    /// Drops the facts of a peer. Its row keeps the number of its last version.
    pub(super) fn forget(&mut self, cx: &mut Context, ix: PeerIndex) {
        let peer = &mut cx.peers[ix];
        peer.forgotten_version = Some(std::mem::take(&mut peer.held_version));
        peer.roster = None;
        self.origins[ix].clear();
        self.replica.forget(peer.id);
    }

    pub(super) fn drop_parts(&mut self, ix: PeerIndex) {
        self.origins[ix].parts = None;
    }

    /// Starts an empty, newer run of the local peer. Returns the entries of the previous run, except the peer record.
    pub(super) fn restart(&mut self, epoch: Epoch) -> Vec<(EntryKey, Option<Bytes>)> {
        let new = LocalOrigin::new(OriginId { epoch, ..self.origin() }, self.limits);
        let old = std::mem::replace(&mut self.local, new);
        let entries = old.iter().filter(|(key, _)| key.as_bytes() != PEER_RECORD_KEY);
        entries.map(|(key, value)| (key.clone(), Some(value.clone()))).collect()
    }

    /// Writes changes to the local origin, and signs the new state.
    pub(super) fn write(
        &mut self,
        cx: &mut Context,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        let Some(interval) = self.local.publish(changes)? else { return Ok(None) };
        if let Err(refused) = self.replica.record(&interval) {
            // This should never happen, because only this function writes to the local origin and to its copy in the
            // replica.
            tracing::error!(%refused, "the local replica refused a published interval");
            return Ok(None);
        }
        let origin = self.local.id();
        let version = self.local.version();
        let held = self.replica.origin(origin.peer).expect("the interval was just recorded");
        let head = SignedStateHash::sign(&*self.signatures, self.cluster, origin, version, held.state_hash());
        let bytes: usize = interval.changes().iter().map(|change| change.value.as_ref().map_or(0, Bytes::len)).sum();
        // An interval above `INTERVAL_BYTES` is not encoded here, because it is sent in parts.
        let made = (bytes <= INTERVAL_BYTES).then(|| EncodedInterval {
            span: interval.span(),
            payload: wire::encode_payload(interval.changes()),
            at: cx.now,
        });
        cx.peers[LOCAL_PEER].held_version = OriginVersion { epoch: origin.epoch, version };
        self.origins[LOCAL_PEER].on_new_version(head, made);
        Ok(Some(interval))
    }

    /// The position from which to request changes of a peer.
    pub(super) fn position(&self, peers: &PeerTable, ix: PeerIndex) -> ResumePosition {
        let transfer = &self.origins[ix];
        let position = match &transfer.parts {
            Some(collected) => collected.parts.position(),
            None if ix == LOCAL_PEER || transfer.needs_snapshot() => OriginPosition::nothing(peers[ix].id),
            None => self.replica.position(peers[ix].id),
        };
        ResumePosition::of(&position)
    }

    /// The signed hash of the held state, and the encoded changes after a position, or the first part of them.
    pub(super) fn interval_since(
        &mut self,
        now: Time,
        peers: &PeerTable,
        ix: PeerIndex,
        from: ResumePosition,
    ) -> Option<(SignedStateHash, VersionRange, Bytes)> {
        let peer = &peers[ix];
        let transfer = &mut self.origins[ix];
        let head = transfer.head?;
        if let Some(made) = transfer.encoded_intervals.iter().find(|made| made.responds(from, peer.held_version)) {
            return Some((head, made.span, made.payload.clone()));
        }
        let ReplicaResponse::Interval(interval) = self.replica.respond(&from.position(peer.id), INTERVAL_BYTES) else {
            return None;
        };
        let span = interval.span();
        let payload = wire::encode_payload(interval.changes());
        if span.is_whole() && payload.len() <= FORWARD_BYTES_MAX {
            transfer.encoded_intervals.truncate(MADE_MAX - 1);
            transfer.encoded_intervals.push(EncodedInterval { span, payload: payload.clone(), at: now });
        }
        Some((head, span, payload))
    }

    /// Memory of the facts of a peer.
    pub(super) fn held_bytes(&self, peer: PeerId) -> usize {
        self.replica.footprint(peer).bytes
    }

    /// Memory of the collected parts of an origin, by the host that sent them.
    pub(super) fn collected_bytes(&self, ix: PeerIndex) -> impl Iterator<Item = (IpAddr, usize)> {
        self.origins[ix].parts.iter().flat_map(|collected| &collected.bytes_from).map(|(host, bytes)| (*host, *bytes))
    }

    /// Memory of all facts and all collected parts.
    pub(super) fn total_bytes(&self) -> usize {
        let collected = self.origins.iter().filter_map(|(_, transfer)| transfer.parts.as_ref());
        self.replica.bytes() + collected.map(|collected| collected.parts.bytes()).sum::<usize>()
    }

    /// Drops old encoded intervals and parts.
    pub(super) fn drop_old(&mut self, now: Time) {
        self.origins.values_mut().for_each(|transfer| transfer.drop_old(now));
    }

    /// Maintenance: sends a digest and collects tombstones, if they are due.
    pub(super) fn round(&mut self, cx: &mut Context) {
        if cx.now >= self.next_digest && cx.role.publishes() {
            self.next_digest = cx.now + DIGEST_EVERY;
            self.send_digest(cx);
        }
        if cx.now >= self.next_collection {
            self.next_collection = cx.now + TOMBSTONES_FOR;
            self.collect_tombstones(&cx.peers);
        }
    }

    /// Drops the tombstones that already existed at the previous call.
    fn collect_tombstones(&mut self, peers: &PeerTable) {
        for ix in peers.all() {
            let up_to = std::mem::replace(&mut self.origins[ix].collect_next, peers[ix].held_version.version);
            self.replica.collect(peers[ix].id, up_to);
        }
    }

    /// Sends a hash of all held versions to a random neighbour.
    fn send_digest(&self, cx: &mut Context) {
        use rand::seq::IteratorRandom as _;
        if let Some(to) = cx.links.keys().copied().choose(&mut cx.rng) {
            let digest = self.replica.digest().hash();
            cx.queue_message(to, Message::Digest(digest));
        }
    }

    /// Compares the digest of a neighbour with the held versions. If they differ, announces all versions.
    pub(super) fn on_digest(&self, cx: &mut Context, via: PeerIndex, theirs: [u8; 16]) {
        let now = cx.now;
        let link = cx.link(via);
        if link.compared + DIGEST_EVERY / 6 > now {
            link.useless += USELESS_STEP;
            return;
        }
        link.compared = now;
        let is_held = |ix: &PeerIndex| cx.peers[*ix].held_version.version > Version::ZERO;
        // A publisher holds only its own origin.
        let (ours, held): (_, Vec<PeerIndex>) = if cx.role == Role::Service {
            let peer = cx.peers[via].id;
            let OriginVersion { epoch, version } = cx.peers[via].held_version;
            (Digest::new([(OriginId { peer, epoch }, version)], 1).ok(), vec![via])
        } else {
            (Some(self.replica.digest()), cx.peers.all().filter(is_held).collect())
        };
        if ours.is_some_and(|ours| ours.hash() == theirs) {
            return;
        }
        let link = cx.link(via);
        for ix in held {
            // The neighbour may hold other versions than we have recorded, so announce every version.
            link.origin_state_mut(ix).must_announce = true;
            link.lazy_haves.push(ix);
        }
    }
}

#[cfg(test)]
mod tests;
