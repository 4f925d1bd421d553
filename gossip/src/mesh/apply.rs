//! Verifies, collects and applies the changes that neighbours send.

use super::eviction::Droppable;
use super::frames::FORWARD_BYTES_MAX;
use super::neighbour_link::NeighbourLink;
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::peer_table::OriginVersion;
use super::reached_limits::ReachedLimit;
use super::replication::{EncodedInterval, ReceivedParts};
use super::{FAULTS_STEP, Mesh, Output, ProtocolViolation, Time, USELESS_STEP};
use crate::limits::change_bytes;
use crate::message::Message;
use crate::signing::SignedStateHash;
use crate::wire::{self, WireError};
use crate::{
    ApplyError, ApplyOutcome, EntryChange, Epoch, Interval, LimitError, OriginId, PartialInterval,
    PartialIntervalError, Version, VersionRange,
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Pause before an origin that exceeded a limit is requested again.
const REFUSED_FOR: Time = Time::from_secs(10);

/// Pause before an origin is requested again from a neighbour whose data took too much memory.
const PAUSED_FOR: Time = Time::from_secs(10);

pub(super) struct PushedInterval {
    pub(super) head: SignedStateHash,
    pub(super) span: VersionRange,
    pub(super) payload: Bytes,
}

struct CompleteInterval {
    interval: Interval,
    head: SignedStateHash,
    forward: Option<EncodedInterval>,
    /// The neighbour that sent the whole interval. `None` if several neighbours sent parts of it.
    by: Option<PeerIndex>,
}

impl Mesh {
    pub(super) fn on_push(
        &mut self,
        now: Time,
        via: PeerIndex,
        ix: PeerIndex,
        epoch: Epoch,
        pushed: PushedInterval,
    ) -> Result<(), ProtocolViolation> {
        let PushedInterval { head, span, payload } = pushed;
        self.counters.payload_received += payload.len() as u64;
        let peer = &self.peers[ix];
        let origin = OriginId { peer: peer.id, epoch };
        let reached = OriginVersion { epoch, version: span.until };
        if head.version != span.complete_at {
            return Err(ProtocolViolation::Malformed);
        }
        let is_known = reached <= peer.held_version || peer.forgotten_version.is_some_and(|grave| reached <= grave);
        if is_known && ix != LOCAL_PEER {
            self.counters.duplicates += 1;
            self.useless_push(now, via, ix, reached);
            return Ok(());
        }
        let offered = OriginVersion { epoch, version: span.complete_at };
        if !self.may_request(now, via, ix) {
            self.drop_push(now, via, ix, offered);
            return Ok(());
        }
        let is_verified =
            ix != LOCAL_PEER && epoch == peer.held_version.epoch && peer.replication.head.as_ref() == Some(&head);
        if !is_verified && !head.verify(&*self.signatures, self.config.cluster, origin) {
            return Err(ProtocolViolation::Forged);
        }
        if ix == LOCAL_PEER {
            if reached > self.peers[LOCAL_PEER].held_version {
                self.outputs.push_back(Output::Superseded { epoch });
            }
            return Ok(());
        }
        let host = self.link(via).host;
        let memory_max = self.budgets.memory_of_payload(now, host, payload.len());
        let changes = match wire::decode_payload_within(&payload, memory_max) {
            Ok(changes) => changes,
            Err(WireError::Memory { .. }) => {
                self.budgets.take_stopped(now, host, memory_max);
                self.reached_limits.record(now, ReachedLimit::LargeData { host });
                self.drop_push(now, via, ix, offered);
                self.pause_requests(now, via, ix);
                return Ok(());
            }
            Err(_) => return Err(ProtocolViolation::Malformed),
        };
        self.budgets.take_memory(now, host, payload.len(), memory_of(&changes));
        let interval = Interval::new(origin, span, changes).map_err(|_| ProtocolViolation::Malformed)?;
        let forward =
            (span.is_whole() && payload.len() <= FORWARD_BYTES_MAX).then(|| EncodedInterval { span, payload, at: now });
        match self.collect_parts(now, via, ix, interval) {
            Some((whole, by)) => self.apply(now, via, ix, CompleteInterval { interval: whole, head, forward, by }),
            None => Ok(()),
        }
    }

    /// Ignores a push that cannot be processed now. Remembers that the neighbour offers the version, so that this peer
    /// can request the version later.
    fn drop_push(&mut self, now: Time, via: PeerIndex, ix: PeerIndex, offered: OriginVersion) {
        let link = self.link(via);
        link.useless += 1;
        let of = link.origin_state_mut(ix);
        of.held_version = of.held_version.max(offered);
        self.queue_origin_message(now, via, ix, |handle| Message::Prune { handle });
    }

    /// Requests an origin only from other neighbours for [`PAUSED_FOR`], because the data from this neighbour took too
    /// much memory. The data could not be verified, so the neighbour may have invented it. If such data stopped the
    /// requests to all neighbours, any neighbour could hide any origin.
    pub(super) fn pause_requests(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        self.counters.refused += 1;
        let link = self.link(via);
        link.faults += FAULTS_STEP;
        link.pause(ix, now + PAUSED_FOR);
        self.leave_source(now, via, ix);
        self.catch_up(now, ix);
    }

    /// Ends the open request for an origin, if it was sent to this neighbour. The neighbour is also no longer the parent.
    fn leave_source(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        self.peers[ix].tree.leave(via);
        if self.peers[ix].replication.pull.is_some_and(|pull| pull.via == via) {
            self.finish_pull(now, ix);
        }
    }

    fn useless_push(&mut self, now: Time, via: PeerIndex, ix: PeerIndex, reached: OriginVersion) {
        let link = self.link(via);
        link.useless += 1;
        link.origin_state_mut(ix).held_version = link.origin_state(ix).held_version.max(reached);
        let peer = &self.peers[ix];
        let is_answer = peer.replication.pull.is_some_and(|pull| pull.via == via);
        if is_answer {
            self.finish_pull(now, ix);
        } else if peer.tree.parent() != Some(via) {
            self.queue_origin_message(now, via, ix, |handle| Message::Prune { handle });
        }
    }

    /// Returns the interval if it is complete, alone or with earlier parts. Also returns the neighbour that sent it, or
    /// `None` if several neighbours sent parts of it. If parts are missing, requests the next part instead.
    fn collect_parts(
        &mut self,
        now: Time,
        via: PeerIndex,
        ix: PeerIndex,
        interval: Interval,
    ) -> Option<(Interval, Option<PeerIndex>)> {
        let (origin, span) = (interval.origin(), interval.span());
        let bytes_max = self.config.limits.bytes_per_origin_max;
        let host = self.link(via).host;
        let is_answer = self.peers[ix].replication.pull.is_some_and(|pull| pull.via == via);
        if !span.is_whole() && !is_answer {
            // This part was not requested, so it is not collected. Request the missing changes instead.
            let link = self.link(via);
            link.useless += 1;
            let of = link.origin_state_mut(ix);
            of.held_version = of.held_version.max(OriginVersion { epoch: origin.epoch, version: span.complete_at });
            self.catch_up(now, ix);
            return None;
        }
        let peer = &mut self.peers[ix];
        let goes_on = |collected: &ReceivedParts| {
            let position = collected.parts.position();
            position.origin == origin && position.version == span.since
        };
        // Only the answer to the open request can complete the collected parts. Otherwise, any neighbour could spoil them.
        if span.is_whole()
            && !(is_answer && peer.replication.parts.as_ref().is_some_and(|collected| goes_on(collected)))
        {
            return Some((interval, Some(via)));
        }
        let collected = peer.replication.parts.take().filter(|collected| goes_on(collected));
        let mut collected = collected.unwrap_or_else(|| {
            let parts = PartialInterval::new(origin, span.since, bytes_max);
            Box::new(ReceivedParts { parts, by: Some(via), bytes_from: BTreeMap::new(), at: now })
        });
        collected.by = collected.by.filter(|by| *by == via);
        collected.at = now;
        if let Err(refused) = collected.push(host, interval) {
            if let PartialIntervalError::TooLarge { .. } = refused {
                self.reached_limits.record(now, ReachedLimit::LargeData { host });
                self.pause_requests(now, via, ix);
                return None;
            }
            tracing::debug!(%refused, "cannot add a part, requesting the interval again");
        } else if collected.parts.is_whole() {
            let by = collected.by;
            return collected.parts.into_interval().ok().map(|whole| (whole, by));
        } else {
            peer.replication.parts = Some(collected);
            self.link(via).was_useful();
            if !self.evict_for_memory(now, host, 0, Droppable::Parts(ix)) {
                self.peers[ix].replication.parts = None;
                self.pause_requests(now, via, ix);
                return None;
            }
        }
        self.want(now, via, ix);
        None
    }

    /// Handles an interval that did not lead to the signed state. Requests the changes again, preferably from another
    /// neighbour. If this happens twice in a row, requests a snapshot, because the held state may be wrong. An interval
    /// that this peer did not request is not counted, because any neighbour can send one.
    fn restart_transfer(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        let link = self.link(via);
        link.faults += FAULTS_STEP;
        link.useless += USELESS_STEP;
        let peer = &mut self.peers[ix];
        if peer.is_source(via) {
            peer.replication.on_mismatch();
        }
        self.leave_source(now, via, ix);
        self.queue_origin_message(now, via, ix, |handle| Message::Prune { handle });
        self.catch_up(now, ix);
    }

    /// Handles changes that exceed a limit, although their origin has signed them. For [`REFUSED_FOR`], this peer requests no
    /// changes of their origin from any neighbour.
    fn refuse(&mut self, now: Time, ix: PeerIndex) {
        self.counters.refused += 1;
        self.peers[ix].replication.refused_until = Some(now + REFUSED_FOR);
        if let Some(parent) = self.peers[ix].tree.take_parent() {
            self.queue_origin_message(now, parent, ix, |handle| Message::Prune { handle });
        }
        self.finish_pull(now, ix);
    }

    /// Applies a complete interval to the replica. If the interval does not lead to the signed state, requests it again, or
    /// reports a violation by the neighbour.
    fn apply(
        &mut self,
        now: Time,
        via: PeerIndex,
        ix: PeerIndex,
        whole: CompleteInterval,
    ) -> Result<(), ProtocolViolation> {
        let CompleteInterval { interval, head, forward, by } = whole;
        let is_only_theirs = interval.is_snapshot() && by == Some(via);
        let held = self.replica.origin(interval.origin().peer).filter(|_| interval.is_snapshot());
        let differences = held.map(|held| held.differences(&interval));
        let bytes_max = self.replica_bytes_max(ix);
        let mut applied = self.replica.apply_signed_within(&interval, &head.state, bytes_max);
        if let Err(ApplyError::Limit(LimitError::ReplicaBytes { bytes, .. })) = applied {
            let (host, growth) = (self.peers[ix].learned_from, bytes.saturating_sub(self.replica.bytes()));
            if self.evict_for_memory(now, host, growth, Droppable::Peer(ix)) {
                let bytes_max = self.replica_bytes_max(ix);
                applied = self.replica.apply_signed_within(&interval, &head.state, bytes_max);
            }
        }
        match applied {
            Ok(ApplyOutcome::Changed(_) | ApplyOutcome::Replaced) => {}
            Ok(ApplyOutcome::Known) => {
                self.finish_pull(now, ix);
                return Ok(());
            }
            Err(ApplyError::Gap { .. }) => {
                self.link(via).useless += USELESS_STEP;
                if self.peers[ix].replication.pull.is_none_or(|pull| pull.via == via) {
                    self.want(now, via, ix);
                }
                return Ok(());
            }
            Err(ApplyError::Limit(refused)) => {
                tracing::debug!(%refused, "refused changes above a limit");
                if !matches!(refused, LimitError::ReplicaBytes { .. }) {
                    self.reached_limits.record(now, ReachedLimit::Origin { peer: interval.origin().peer });
                }
                self.refuse(now, ix);
                return Ok(());
            }
            // A single neighbour sent the whole snapshot, so only this neighbour can have altered it.
            Err(_) if is_only_theirs => return Err(ProtocolViolation::Forged),
            Err(refused) => {
                tracing::debug!(%refused, "cannot apply an interval, requesting it again");
                self.restart_transfer(now, via, ix);
                return Ok(());
            }
        }
        self.counters.applied += 1;
        let held = self.peers[ix].held_version.version;
        self.hold(via, ix, &interval, head, forward);
        self.take_roster(now, ix, &interval);
        self.mark_proven(now, ix, self.peers[ix].last_heard_by_neighbours);
        self.on_new_version(now, via, ix);
        self.outputs.push_back(Output::Changed { interval, held, differences });
        Ok(())
    }

    /// Stores the metadata of a state that was applied.
    fn hold(
        &mut self,
        via: PeerIndex,
        ix: PeerIndex,
        interval: &Interval,
        head: SignedStateHash,
        forward: Option<EncodedInterval>,
    ) {
        let at = OriginVersion { epoch: interval.origin().epoch, version: interval.span().until };
        let peer = &mut self.peers[ix];
        if peer.held_version.epoch != at.epoch {
            peer.replication.collect_next = Version::ZERO;
        }
        peer.held_version = at;
        peer.replication.on_new_version(head, forward);
        let link = self.link(via);
        link.was_useful();
        let of = link.origin_state_mut(ix);
        of.held_version = of.held_version.max(at);
    }

    /// A new version was applied. Checks whether the parent is still the best one, and announces the version.
    fn on_new_version(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        let is_answer = self.peers[ix].replication.pull.is_some_and(|pull| pull.via == via);
        self.finish_pull(now, ix);
        // A requested version may be old, so it does not prove that the peer is alive now.
        let alive = if is_answer { self.peers[ix].last_heard_by_neighbours } else { now };
        self.detector.on_sign_of_life(now, ix, alive);
        let outcome = self.peers[ix].tree.on_delivery(via, is_answer);
        if let Some(link) = outcome.late_parent.and_then(|parent| self.links.get_mut(&parent)) {
            link.faults += FAULTS_STEP;
        }
        if let Some(better) = outcome.graft {
            self.graft(now, better, ix);
        }
        let urgency = self.link(via).incoming_urgency;
        self.announce_version(now, ix, urgency);
        self.catch_up_later(now, ix);
    }

    /// After a version was applied, checks whether a neighbour holds a newer one, and requests it.
    fn catch_up_later(&mut self, now: Time, ix: PeerIndex) {
        let at = self.peers[ix].held_version;
        let is_ahead = |(via, link): &(&PeerIndex, &NeighbourLink)| {
            link.origin_state(ix).held_version > at && self.may_request(now, **via, ix)
        };
        if let Some(via) = self.links.iter().find(is_ahead).map(|(via, _)| *via) {
            self.fetch_newer_version(now, via, ix);
        }
    }
}

fn memory_of(changes: &[EntryChange]) -> usize {
    changes.iter().map(change_bytes).sum()
}
