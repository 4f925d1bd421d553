//! Verifies, collects and applies the changes that neighbours send.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::transfer::{EncodedInterval, ReceivedParts};
use super::{FORWARD_BYTES_MAX, Replication};
use crate::identity::key_conflict::RUN_STATEMENT_KEY;
use crate::mesh::eviction::host_bytes_max;
use crate::mesh::state::context::Context;
use crate::mesh::state::peer_index::{LOCAL_PEER, PeerIndex};
use crate::mesh::state::peer_table::OriginVersion;
use crate::mesh::trees::Delivery;
use crate::mesh::{Output, ProtocolViolation, ReachedLimit};
use crate::origin::limits::change_bytes;
use crate::wire::signing::SignedStateHash;
use crate::wire::{self, WireError};
use crate::{
    ApplyError, ApplyOutcome, EntryChange, Epoch, Interval, LimitError, OriginId, PartialInterval,
    PartialIntervalError, ReplicaLimits, Version, VersionRange,
};

/// A [`Message::Push`](crate::wire::message::Message::Push) from the neighbour `via` with changes of the origin `ix`.
pub(in crate::mesh) struct Push {
    pub(in crate::mesh) via: PeerIndex,
    pub(in crate::mesh) ix: PeerIndex,
    pub(in crate::mesh) epoch: Epoch,
    pub(in crate::mesh) head: SignedStateHash,
    pub(in crate::mesh) span: VersionRange,
    pub(in crate::mesh) payload: Bytes,
    /// Whether changes of the origin are accepted from this neighbour now.
    pub(in crate::mesh) is_allowed: bool,
    /// Whether the neighbour has the open request for the origin.
    pub(in crate::mesh) is_response: bool,
}

/// The result of [`Replication::receive`].
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one, and no value is stored")]
pub(in crate::mesh) enum Reception {
    /// The interval is complete, and can be applied.
    Complete(CompleteInterval),
    /// A part was stored. The caller must make room for it, or drop the parts.
    Part,
    /// Nothing was stored.
    Dropped(Delivery),
}

/// An interval with a valid signature. Only the replica can tell whether it leads to the signed state.
pub(in crate::mesh) struct CompleteInterval {
    pub(in crate::mesh) interval: Interval,
    via: PeerIndex,
    ix: PeerIndex,
    head: SignedStateHash,
    forward: Option<EncodedInterval>,
    /// The neighbour that sent the whole interval. `None` if several neighbours sent parts of it.
    by: Option<PeerIndex>,
}

/// The result of [`Replication::apply`].
#[derive(Debug, PartialEq, Eq)]
pub(in crate::mesh) enum Attempt {
    /// The replica holds the new version.
    Applied,
    /// The interval needs this number of further bytes. The caller may make room and try again.
    NoRoom(usize),
    /// The replica is unchanged.
    Dropped(Delivery),
}

impl Replication {
    /// Verifies and decodes a push.
    pub(in crate::mesh) fn receive(&mut self, cx: &mut Context, push: &Push) -> Result<Reception, ProtocolViolation> {
        let Push { via, ix, epoch, head, span, ref payload, .. } = *push;
        cx.counters.payload_received += payload.len() as u64;
        let peer = &cx.peers[ix];
        let origin = OriginId { peer: peer.id, epoch };
        // The first parts of a requested snapshot can end below the held version. They are needed nevertheless.
        let reached = OriginVersion { epoch, version: if push.is_response { head.version } else { span.until } };
        if head.version != span.complete_at {
            return Err(ProtocolViolation::Malformed);
        }
        let is_known = reached <= peer.held_version || peer.forgotten_version.is_some_and(|grave| reached <= grave);
        if is_known && ix != LOCAL_PEER {
            cx.counters.duplicates += 1;
            return Ok(drop_push(cx, push, span.until, Delivery::Duplicate));
        }
        if !push.is_allowed {
            return Ok(drop_push(cx, push, span.complete_at, Delivery::Unwanted));
        }
        let is_verified = ix != LOCAL_PEER && epoch == peer.held_version.epoch && self.origins[ix].head == Some(head);
        if !is_verified && !head.verify(&*self.signatures, self.cluster, origin) {
            return Err(ProtocolViolation::Forged);
        }
        if ix == LOCAL_PEER {
            if (OriginVersion { epoch, version: head.version }) > peer.held_version {
                let mut changes = decode(cx, via, payload)?.into_iter().flatten();
                let statement = changes.find(|change| change.key.as_bytes() == RUN_STATEMENT_KEY);
                cx.outputs.push_back(Output::Superseded {
                    epoch,
                    statement: statement.and_then(|statement| statement.value),
                });
            }
            return Ok(Reception::Dropped(Delivery::Own));
        }
        let Some(changes) = decode(cx, via, payload)? else {
            return Ok(drop_push(cx, push, span.complete_at, Delivery::PayloadTooLarge));
        };
        let interval = Interval::new(origin, span, changes).map_err(|_| ProtocolViolation::Malformed)?;
        Ok(self.collect_parts(cx, push, interval))
    }

    /// Returns the interval if it is complete, alone or with earlier parts.
    fn collect_parts(&mut self, cx: &mut Context, push: &Push, interval: Interval) -> Reception {
        let Push { via, ix, head, span, ref payload, is_response, .. } = *push;
        let now = cx.now;
        let origin = interval.origin();
        let host = cx.link(via).host;
        if !span.is_whole() && !is_response {
            return drop_push(cx, push, span.complete_at, Delivery::UnrequestedPart);
        }
        let complete = |interval, by| {
            let may_forward = span.is_whole() && payload.len() <= FORWARD_BYTES_MAX;
            let forward = may_forward.then(|| EncodedInterval { span, payload: payload.clone(), at: now });
            Reception::Complete(CompleteInterval { interval, via, ix, head, forward, by })
        };
        let parts = &mut self.origins[ix].parts;
        let goes_on = |collected: &ReceivedParts| {
            let position = collected.parts.position();
            position.origin == origin && position.version == span.since
        };
        // Only the response to the open request can complete the collected parts. Otherwise, any neighbour could spoil them.
        if span.is_whole() && !(is_response && parts.as_deref().is_some_and(goes_on)) {
            return complete(interval, Some(via));
        }
        // A request can be sent twice, for example if the origin announces a version during the transfer. The second response
        // must not replace the collected parts, and must not cause a further request.
        let is_elsewhere =
            |collected: &ReceivedParts| collected.parts.position().origin == origin && !goes_on(collected);
        if !interval.is_snapshot() && parts.as_deref().is_some_and(is_elsewhere) {
            return drop_push(cx, push, span.complete_at, Delivery::RepeatedPart);
        }
        let mut collected = parts.take().filter(|collected| goes_on(collected)).unwrap_or_else(|| {
            let parts = PartialInterval::new(origin, span.since, self.limits.bytes_per_origin_max);
            Box::new(ReceivedParts { parts, by: Some(via), bytes_from: BTreeMap::new(), at: now })
        });
        collected.by = collected.by.filter(|by| *by == via);
        collected.at = now;
        match collected.push(host, interval) {
            Err(PartialIntervalError::TooLarge { .. }) => {
                cx.reached_limits.record(now, ReachedLimit::LargeData { host });
                Reception::Dropped(Delivery::PartsTooLarge)
            }
            Err(refused) => {
                tracing::debug!(%refused, "cannot add a part, requesting the interval again");
                Reception::Dropped(Delivery::Incomplete)
            }
            Ok(()) if collected.parts.is_whole() => match collected.parts.into_interval() {
                Ok(whole) => complete(whole, collected.by),
                Err(_) => Reception::Dropped(Delivery::Incomplete),
            },
            Ok(()) => {
                *parts = Some(collected);
                cx.link(via).was_useful();
                Reception::Part
            }
        }
    }

    /// Applies an interval if it leads to the signed state. After two mismatches in a row, the next request is for a
    /// snapshot. A mismatch counts only if the interval `was_requested`, because any neighbour can send one.
    pub(in crate::mesh) fn apply(
        &mut self,
        cx: &mut Context,
        whole: &mut CompleteInterval,
        was_requested: bool,
    ) -> Result<Attempt, ProtocolViolation> {
        let bytes_max = self.bytes_max(cx, whole.ix);
        let delivery = match self.replica.apply_signed_within(&whole.interval, &whole.head.state, bytes_max) {
            Ok(ApplyOutcome::Changed(_) | ApplyOutcome::Replaced) => {
                self.hold(cx, whole);
                return Ok(Attempt::Applied);
            }
            Ok(ApplyOutcome::Known) => Delivery::Known,
            Err(ApplyError::Gap { .. }) => Delivery::Gap,
            Err(ApplyError::Limit(LimitError::ReplicaBytes { bytes, .. })) => {
                return Ok(Attempt::NoRoom(bytes.saturating_sub(self.replica.bytes())));
            }
            Err(ApplyError::Limit(refused)) => {
                tracing::debug!(%refused, "refused changes above a limit");
                cx.reached_limits.record(cx.now, ReachedLimit::Origin { peer: whole.interval.origin().peer });
                Delivery::AboveLimit
            }
            // A single neighbour sent the whole snapshot, so only this neighbour can have altered it.
            Err(_) if whole.interval.is_snapshot() && whole.by == Some(whole.via) => {
                return Err(ProtocolViolation::Forged);
            }
            Err(refused) => {
                tracing::debug!(%refused, "cannot apply an interval, requesting it again");
                if was_requested {
                    self.origins[whole.ix].on_mismatch();
                }
                Delivery::Mismatch
            }
        };
        Ok(Attempt::Dropped(delivery))
    }

    /// Stores the metadata of a state that was applied.
    fn hold(&mut self, cx: &mut Context, whole: &mut CompleteInterval) {
        let at = OriginVersion { epoch: whole.interval.origin().epoch, version: whole.interval.span().until };
        let transfer = &mut self.origins[whole.ix];
        if std::mem::replace(&mut cx.peers[whole.ix].held_version, at).epoch != at.epoch {
            transfer.collect_next = Version::ZERO;
        }
        transfer.on_new_version(whole.head, whole.forward.take());
        cx.counters.applied += 1;
        let link = cx.link(whole.via);
        link.was_useful();
        link.holds(whole.ix, at);
    }

    /// Maximum size of the replica after a change of the peer in row `ix`. It ensures that the facts from the host of this
    /// peer stay within their share.
    fn bytes_max(&self, cx: &Context, ix: PeerIndex) -> usize {
        let ReplicaLimits { bytes_max, bytes_per_origin_max, .. } = self.limits;
        let host_bytes_max = host_bytes_max(cx.role, bytes_max);
        if self.replica.bytes() + bytes_per_origin_max <= host_bytes_max {
            return bytes_max; // No host can exceed its share yet, so the exact share is not needed.
        }
        let host = cx.peers[ix].learned_from;
        let from_host = cx.peers.named().filter(|(_, peer)| peer.learned_from == host);
        let from_host: usize = from_host.map(|(_, peer)| self.held_bytes(peer.id)).sum();
        bytes_max.min(host_bytes_max + self.replica.bytes() - from_host)
    }
}

/// Decodes a payload within the budget of its sender. `None` if it takes too much memory.
fn decode(cx: &mut Context, via: PeerIndex, payload: &Bytes) -> Result<Option<Vec<EntryChange>>, ProtocolViolation> {
    let now = cx.now;
    let host = cx.link(via).host;
    let memory_max = cx.budgets.memory_of_payload(now, host, payload.len());
    match wire::decode_payload_within(payload, memory_max) {
        Ok(changes) => {
            cx.budgets.take_memory(now, host, payload.len(), changes.iter().map(change_bytes).sum());
            Ok(Some(changes))
        }
        Err(WireError::Memory { .. }) => {
            cx.budgets.take_stopped(now, host, memory_max);
            cx.reached_limits.record(now, ReachedLimit::LargeData { host });
            Ok(None)
        }
        Err(_) => Err(ProtocolViolation::Malformed),
    }
}

/// Ignores a push. Remembers that the neighbour holds `version`, so that this peer can request the version later.
fn drop_push(cx: &mut Context, push: &Push, version: Version, delivery: Delivery) -> Reception {
    let link = cx.link(push.via);
    link.useless += 1;
    link.holds(push.ix, OriginVersion { epoch: push.epoch, version });
    Reception::Dropped(delivery)
}
