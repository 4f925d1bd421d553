//! Handles the messages of neighbours: maintains the trees and requests missing changes.

use super::apply::PushedInterval;
use super::eviction::PeerSource;
use super::neighbour_link::{AnnouncedPeer, HandleTarget, NeighbourLink};
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::peer_table::OriginVersion;
use super::reached_limits::ReachedLimit;
use super::replication::PendingPull;
use super::tree_position::AnnouncementOutcome;
use super::{
    DIGEST_EVERY, FAULTS_STEP, MUTE_AFTER, Mesh, PULL_RTTS, PULL_TIMEOUT, PULLS_MAX, ProtocolViolation, Time, Timer,
    USELESS_STEP, Urgency,
};
use crate::message::{Message, OriginHandle, ResumePosition};
use crate::{Epoch, OriginId, PeerId, Version, wire};
use bytes::Bytes;
use std::collections::BTreeSet;

/// Maximum number of useless messages per second from a neighbour, for example announcements of known versions. Even a
/// busy mesh causes fewer.
const USELESS_MAX: u32 = 20_000;

/// Announced peers must wait if there is no room for them. Each second, at most this number of them is added for each
/// neighbour.
const WAITING_ADDED_MAX: usize = 64;

/// Maximum number of control messages that wait for a neighbour: a few for each possible origin.
const CONTROL_MAX: usize = 16 * 1024;

impl Mesh {
    pub(super) fn received(&mut self, now: Time, from: PeerId, frame: &Bytes) {
        let Some(ix) = self.peers.find(from) else { return };
        let Some(link) = self.links.get_mut(&ix) else { return };
        link.bytes_in += frame.len() as u64;
        link.keep_alive.on_frame_received(now);
        link.incoming_urgency = Urgency::Urgent;
        if link.greeted.is_some() {
            self.detector.on_frame(now, ix); // any message proves that the peer is alive
        }
        self.links.values_mut().for_each(|link| link.keep_alive.on_traffic(now, frame.len()));
        self.counters.frames_received += 1;
        for message in wire::decode(frame.clone()) {
            self.handle_liveness_events(now);
            let taken = match message {
                Ok(message) => self.handle_message(now, ix, message),
                Err(error) => {
                    tracing::debug!(peer = %from, %error, "unreadable frame");
                    Err(ProtocolViolation::Malformed)
                }
            };
            if let Err(offence) = taken {
                return self.disconnect_violator(now, ix, offence);
            }
            if !self.links.contains_key(&ix) {
                return;
            }
        }
        let is_flood = |link: &NeighbourLink| link.useless > USELESS_MAX || link.control.len() > CONTROL_MAX;
        if self.links.get(&ix).is_some_and(is_flood) {
            self.disconnect_violator(now, ix, ProtocolViolation::Flood);
        }
    }

    fn handle_message(&mut self, now: Time, via: PeerIndex, message: Message) -> Result<(), ProtocolViolation> {
        let greeted = self.links.get(&via).is_some_and(|link| link.greeted.is_some());
        if greeted == matches!(message, Message::Hello { .. }) {
            return Err(ProtocolViolation::OutOfTurn);
        }
        match message {
            Message::Hello { origin, keep } => self.on_hello(now, via, origin, keep),
            Message::Keep(keep) => {
                self.link(via).keep_theirs = keep;
                Ok(())
            }
            Message::Name { handle, origin, version, silent_ms } => {
                let heard = now.saturating_sub(Time::from_millis(silent_ms.into()));
                let version = OriginVersion { epoch: origin.epoch, version };
                self.on_name(now, via, handle, AnnouncedPeer { id: origin.peer, version, heard })
            }
            Message::Have { handle, version } => {
                if let Some(waiting) = self.link(via).waiting.get_mut(&handle) {
                    waiting.heard = now;
                }
                self.with(via, handle, |mesh, ix, epoch| {
                    mesh.on_have(now, via, ix, OriginVersion { epoch, version });
                    Ok(())
                })
            }
            Message::Want { handle, from } => self.with(via, handle, |mesh, ix, _| {
                mesh.queue_requested_interval(via, ix, from, false);
                Ok(())
            }),
            Message::Graft { handle, from } => self.with(via, handle, |mesh, ix, _| {
                mesh.on_graft(now, via, ix, from);
                Ok(())
            }),
            Message::Prune { handle } => self.with(via, handle, |mesh, ix, _| {
                mesh.link(via).origin_state_mut(ix).is_child = false;
                Ok(())
            }),
            Message::Push { handle, head, span, payload } => self.with(via, handle, |mesh, ix, epoch| {
                mesh.on_push(now, via, ix, epoch, PushedInterval { head, span, payload })
            }),
            Message::Beat { handle, beat } => {
                self.with(via, handle, |mesh, ix, epoch| mesh.on_heartbeat(now, via, ix, epoch, beat))
            }
            Message::AskBeat { handle, chain, count } => self.with(via, handle, |mesh, ix, _| {
                mesh.on_heartbeat_request(now, via, ix, (chain, count));
                Ok(())
            }),
            Message::Lost { handle, beat } => {
                self.with(via, handle, |mesh, ix, epoch| mesh.on_lost(now, via, ix, epoch, beat))
            }
            Message::RollCall { id } => {
                self.on_roll_call(now, id);
                Ok(())
            }
            Message::KeepAlive { watch } => {
                self.link(via).keep_alive.is_watched = watch;
                Ok(())
            }
            Message::Lazy => {
                self.link(via).incoming_urgency = Urgency::Lazy;
                Ok(())
            }
            Message::Digest(theirs) => {
                self.on_digest(now, via, theirs);
                Ok(())
            }
        }
    }

    /// The link of the neighbour whose message is being handled.
    pub(super) fn link(&mut self, via: PeerIndex) -> &mut NeighbourLink {
        self.links.get_mut(&via).expect("the link is checked before each message")
    }

    /// Calls `act` for the origin that a handle stands for. Does nothing if the peer table has no row for the origin.
    fn with(
        &mut self,
        via: PeerIndex,
        handle: OriginHandle,
        act: impl FnOnce(&mut Mesh, PeerIndex, Epoch) -> Result<(), ProtocolViolation>,
    ) -> Result<(), ProtocolViolation> {
        match self.link(via).resolve_handle(handle) {
            Some(HandleTarget::Row(ix, epoch)) => act(self, ix, epoch),
            Some(HandleTarget::Refused) => Ok(()),
            None => Err(ProtocolViolation::OutOfTurn),
        }
    }

    fn on_hello(&mut self, now: Time, via: PeerIndex, origin: OriginId, keep: bool) -> Result<(), ProtocolViolation> {
        if origin.peer != self.peers[via].id {
            return Err(ProtocolViolation::OutOfTurn);
        }
        let link = self.link(via);
        link.greeted = Some(origin.epoch);
        link.keep_theirs = keep;
        self.mark_proven(now, via, now);
        self.detector.on_connected(now, via);
        self.dialler.on_hello(via);
        Ok(())
    }

    fn on_name(
        &mut self,
        now: Time,
        via: PeerIndex,
        handle: OriginHandle,
        peer: AnnouncedPeer,
    ) -> Result<(), ProtocolViolation> {
        let handles_max = self.config.limits.origins_max;
        if !self.link(via).assign_handle(handle, HandleTarget::Refused, handles_max) {
            return Err(ProtocolViolation::OutOfTurn);
        }
        let is_new = self.peers.find(peer.id).is_none();
        if is_new && !self.link(via).waiting.is_empty() {
            let link = self.link(via);
            link.useless += 1;
            link.waiting.insert(handle, peer); // peers that were announced earlier are still waiting
        } else {
            self.add_announced_peer(now, via, handle, peer);
        }
        Ok(())
    }

    /// Assigns a row to an announced peer and requests its facts. If a limit is reached, the peer must wait.
    fn add_announced_peer(&mut self, now: Time, via: PeerIndex, handle: OriginHandle, peer: AnnouncedPeer) {
        let AnnouncedPeer { id, version, heard } = peer;
        let is_new = self.peers.find(id).is_none();
        if is_new && now.saturating_sub(heard) >= self.config.forget_after {
            self.link(via).waiting.remove(&handle);
            return;
        }
        let host = self.link(via).host;
        let row = if is_new && !self.budgets.take_peer(now, host) {
            self.reached_limits.record(now, ReachedLimit::AnnouncedPeers { host });
            None
        } else {
            self.row(now, id, heard, PeerSource::Announced(host))
        };
        let Some(ix) = row else {
            self.link(via).waiting.insert(handle, peer);
            return;
        };
        let handles_max = self.config.limits.origins_max;
        self.link(via).assign_handle(handle, HandleTarget::Row(ix, version.epoch), handles_max);
        self.peers[ix].last_heard_by_neighbours = self.peers[ix].last_heard_by_neighbours.max(heard);
        self.on_neighbour_version(now, via, ix, version);
    }

    /// Adds announced peers that had to wait, as far as there is room now. Neighbours with few waiting peers come first, and
    /// the peers of each neighbour in random order. So a neighbour that announces many peers cannot delay all others.
    pub(super) fn add_waiting_peers(&mut self, now: Time) {
        use rand::seq::SliceRandom as _;
        let waiting = self.links.iter().filter(|(_, link)| !link.waiting.is_empty());
        let mut waiting: Vec<(usize, PeerIndex)> = waiting.map(|(via, link)| (link.waiting.len(), *via)).collect();
        waiting.sort_unstable();
        for (_, via) in waiting {
            let peers = self.links[&via].waiting.iter().map(|(handle, peer)| (*handle, *peer));
            let (known, mut new): (Vec<_>, Vec<_>) = peers.partition(|(_, peer)| self.peers.find(peer.id).is_some());
            new.shuffle(&mut self.rng);
            new.truncate(WAITING_ADDED_MAX);
            for (handle, peer) in known.into_iter().chain(new) {
                self.add_announced_peer(now, via, handle, peer);
            }
        }
    }

    /// A neighbour announces that it now holds this version of an origin.
    fn on_have(&mut self, now: Time, via: PeerIndex, ix: PeerIndex, at: OriginVersion) {
        if at > self.peers[ix].held_version {
            self.peers[ix].last_heard_by_neighbours = now;
        }
        self.on_neighbour_version(now, via, ix, at);
    }

    /// Stores which version of an origin a neighbour holds. If this version is newer than the version held here, requests
    /// the missing changes.
    fn on_neighbour_version(&mut self, now: Time, via: PeerIndex, ix: PeerIndex, at: OriginVersion) {
        let link = self.link(via);
        let is_child = link.origin_state(ix).is_child;
        link.origin_state_mut(ix).urgency = link.incoming_urgency;
        link.origin_state_mut(ix).held_version = link.origin_state(ix).held_version.max(at);
        let peer = &mut self.peers[ix];
        if peer.replication.pull.is_some_and(|pull| pull.via == via) && at <= peer.held_version {
            // This answers our request: the neighbour has nothing newer.
            self.finish_pull(now, ix);
        }
        let peer = &mut self.peers[ix];
        if ix == LOCAL_PEER {
            if at > peer.held_version && peer.tree.waits_until.is_none_or(|until| until <= now) {
                // This run did not write that version. Request it, because its signature shows whether another run uses the
                // private key of this peer.
                peer.tree.waits_until = Some(now + PULL_TIMEOUT);
                self.want(now, via, ix);
            }
            return;
        }
        // A forgotten peer is added again only with a proof that it is alive: a newer signed version or a heartbeat.
        if let Some(grave) = peer.forgotten_version
            && at <= grave
        {
            // The neighbour has no newer version. But the peer may be alive without having published changes, so
            // request a heartbeat.
            if at == grave && peer.tree.waits_until.is_none_or(|until| until <= now) {
                peer.tree.waits_until = Some(now + PULL_TIMEOUT);
                self.request_heartbeat(now, via, ix);
            }
            return;
        }
        let peer = &self.peers[ix];
        if at > peer.held_version {
            self.fetch_newer_version(now, via, ix);
        } else if at == peer.held_version
            && at.version > Version::ZERO
            && (via == ix || (peer.tree.parent().is_none() && !is_child))
        {
            // Choose this neighbour as the parent if there is no parent yet, or if the neighbour is the origin itself. The
            // origin is the best parent, because it always has its newest version first.
            if peer.tree.parent() != Some(via) {
                self.try_parent(now, via, ix);
            }
        } else {
            self.link(via).useless += 1;
        }
    }

    /// Requests a newer version that a neighbour holds. If another neighbour is the parent, first gives the parent
    /// some time to deliver the version, unless `via` is the origin itself or the parent is untried.
    pub(super) fn fetch_newer_version(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        if !self.may_request(now, via, ix) {
            return;
        }
        if via == ix {
            // The origin itself is the best source. Cancel the request to another neighbour.
            self.drop_pull(ix);
            return self.graft(now, via, ix);
        }
        if self.peers[ix].replication.pull.is_some() {
            return;
        }
        let urgency = self.link(via).origin_state(ix).urgency;
        match self.peers[ix].tree.on_announcement(now, via, urgency) {
            AnnouncementOutcome::Graft => self.graft(now, via, ix),
            AnnouncementOutcome::WaitUntil(until) => self.arm_peer(until, ix),
        }
    }

    /// Whether changes of an origin may be requested from a neighbour now. No request is sent without this check.
    pub(super) fn may_request(&self, now: Time, via: PeerIndex, ix: PeerIndex) -> bool {
        self.peers[ix].replication.refused_until.is_none_or(|until| until <= now)
            && self.links.get(&via).is_some_and(|link| !link.is_paused(now, ix))
    }

    /// Makes a neighbour the parent for an origin, and requests the changes that the neighbour already holds. Does nothing if
    /// [`Mesh::may_request`] does not allow it.
    pub(super) fn graft(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        if !self.may_request(now, via, ix) {
            return;
        }
        let from = self.position(ix);
        let at = self.peers[ix].held_version;
        let Some(link) = self.links.get_mut(&via) else { return };
        let has_more = link.origin_state(ix).held_version > at;
        if has_more && link.pulls >= PULLS_MAX {
            self.backlog.insert(ix);
            return;
        }
        link.origin_state_mut(ix).is_child = false;
        if let Some(old) = self.peers[ix].tree.set_parent(via) {
            self.queue_origin_message(now, old, ix, |handle| Message::Prune { handle });
        }
        if has_more {
            self.start_pull(now, via, ix);
        }
        self.queue_origin_message(now, via, ix, |handle| Message::Graft { handle, from });
    }

    /// Requests the changes that a neighbour already holds, without making it the parent. Does nothing if
    /// [`Mesh::may_request`] does not allow it.
    pub(super) fn want(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        if !self.may_request(now, via, ix) {
            return;
        }
        let from = if ix == LOCAL_PEER {
            ResumePosition::of(&crate::OriginPosition::nothing(self.origin.peer))
        } else {
            self.position(ix)
        };
        if ix != LOCAL_PEER {
            if self.links.get(&via).is_none_or(|link| link.pulls >= PULLS_MAX) {
                self.backlog.insert(ix);
                return;
            }
            self.start_pull(now, via, ix);
        }
        self.queue_origin_message(now, via, ix, |handle| Message::Want { handle, from });
    }

    fn start_pull(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        self.drop_pull(ix);
        if let Some(link) = self.links.get_mut(&via) {
            link.pulls += 1;
        }
        let (useful, rtt) = self.links.get(&via).map_or((0, None), |link| (link.useful, link.rtt));
        let until = now + PULL_TIMEOUT + PULL_RTTS * rtt.unwrap_or_default();
        let peer = &mut self.peers[ix];
        peer.tree.waits_until = None;
        peer.replication.pull = Some(PendingPull { via, asked: now, until, useful });
        self.backlog.remove(&ix);
        self.arm_peer(until, ix);
    }

    pub(super) fn drop_pull(&mut self, ix: PeerIndex) -> Option<PendingPull> {
        let pull = self.peers[ix].replication.pull.take()?;
        if let Some(link) = self.links.get_mut(&pull.via) {
            link.pulls = link.pulls.saturating_sub(1);
        }
        Some(pull)
    }

    /// Marks the request for an origin as answered, and sends requests that were waiting.
    pub(super) fn finish_pull(&mut self, now: Time, ix: PeerIndex) {
        if let Some(pull) = self.drop_pull(ix) {
            if let Some(link) = self.links.get_mut(&pull.via) {
                link.answered = link.answered.max(pull.asked);
            }
            self.work_backlog(now);
        }
    }

    fn work_backlog(&mut self, now: Time) {
        let waiting: Vec<PeerIndex> = self.backlog.iter().copied().take(2 * PULLS_MAX).collect();
        for ix in waiting {
            if self.links.values().all(|link| link.pulls >= PULLS_MAX) {
                return;
            }
            self.backlog.remove(&ix);
            self.catch_up(now, ix);
        }
    }

    /// Queues a message about an origin. If the neighbour does not know the handle of the origin, queues a [`Message::Name`]
    /// first.
    pub(super) fn queue_origin_message(
        &mut self,
        now: Time,
        to: PeerIndex,
        ix: PeerIndex,
        message: impl FnOnce(OriginHandle) -> Message,
    ) {
        let silent_ms = self.silent_ms(now, ix);
        let Some(link) = self.links.get_mut(&to) else { return };
        let peer = &self.peers[ix];
        if link.origin_state(ix).named_epoch != Some(peer.held_version.epoch) {
            let origin = OriginId { peer: peer.id, epoch: peer.held_version.epoch };
            link.origin_state_mut(ix).named_epoch = Some(peer.held_version.epoch);
            link.control.push(Message::Name {
                handle: OriginHandle(ix.0),
                origin,
                version: peer.held_version.version,
                silent_ms,
            });
        }
        link.control.push(message(OriginHandle(ix.0)));
        self.ready.insert(to);
    }

    /// Requests changes of an origin if a neighbour holds a newer version. Prefers neighbours with few faults, then
    /// those with few open requests.
    pub(super) fn catch_up(&mut self, now: Time, ix: PeerIndex) {
        let peer = &self.peers[ix];
        if ix == LOCAL_PEER || peer.replication.pull.is_some() {
            return;
        }
        let at = peer.forgotten_version.unwrap_or(peer.held_version);
        let has_more = self
            .links
            .iter()
            .filter(|(via, link)| link.origin_state(ix).held_version > at && self.may_request(now, **via, ix));
        let best = has_more.min_by_key(|(via, link)| (link.faults / FAULTS_STEP, link.pulls, **via));
        let Some(via) = best.map(|(via, _)| *via) else { return };
        match peer.tree.parent() {
            Some(parent) if parent != via && self.links.contains_key(&parent) => self.want(now, via, ix),
            _ => self.graft(now, via, ix),
        }
    }

    /// Chooses a parent for an origin that has none, and sends a graft to this parent. The parent must hold the same version
    /// as this peer, or a newer one. The origin itself is preferred. Children are excluded unless they hold a newer version,
    /// because they get their changes from this peer.
    pub(super) fn find_parent(&mut self, now: Time, ix: PeerIndex) {
        use rand::seq::IndexedRandom as _;
        let peer = &self.peers[ix];
        if ix == LOCAL_PEER || peer.tree.parent().is_some() || peer.forgotten_version.is_some() {
            return;
        }
        let fits = |via: PeerIndex, link: &NeighbourLink| {
            let of = link.origin_state(ix);
            of.held_version >= peer.held_version
                && of.held_version.version > Version::ZERO
                && (!of.is_child || of.held_version > peer.held_version)
                && self.may_request(now, via, ix)
        };
        let via = if self.links.get(&ix).is_some_and(|link| fits(ix, link)) {
            Some(ix)
        } else {
            let fitting = self.links.iter().filter(|(via, link)| fits(**via, link));
            let fewest = fitting.clone().map(|(_, link)| link.faults / FAULTS_STEP).min();
            let fitting = fitting.filter(|(_, link)| Some(link.faults / FAULTS_STEP) == fewest);
            let fitting: Vec<PeerIndex> = fitting.map(|(via, _)| *via).collect();
            fitting.choose(&mut self.rng).copied()
        };
        if let Some(via) = via {
            self.try_parent(now, via, ix);
        }
    }

    /// Makes a neighbour the parent, although it has not shown that it gets new versions before this peer.
    fn try_parent(&mut self, now: Time, via: PeerIndex, ix: PeerIndex) {
        self.graft(now, via, ix);
        if via != ix {
            self.peers[ix].tree.mark_untried();
        }
    }

    /// Chooses parents for origins that have none, and drops old encoded intervals and parts.
    pub(super) fn look_after_parents(&mut self, now: Time) {
        let orphans = self
            .peers
            .others()
            .filter(|(_, peer)| peer.tree.parent().is_none() && peer.held_version.version > Version::ZERO);
        let orphans: Vec<PeerIndex> = orphans.map(|(ix, _)| ix).collect();
        for ix in orphans {
            self.find_parent(now, ix);
        }
        for peer in self.peers.iter_mut() {
            peer.replication.drop_old(now);
        }
        self.work_backlog(now);
    }

    /// Requests the changes of origins whose pause has ended.
    pub(super) fn end_pauses(&mut self, now: Time) {
        let mut ended: BTreeSet<PeerIndex> = self.links.values_mut().flat_map(|link| link.end_pauses(now)).collect();
        for ix in self.peers.all() {
            if self.peers[ix].replication.refused_until.take_if(|until| *until <= now).is_some() {
                ended.insert(ix);
            }
        }
        for ix in ended {
            self.catch_up(now, ix);
        }
    }

    /// Queues the changes that a neighbour requested: those after the position `from`.
    fn queue_requested_interval(&mut self, via: PeerIndex, ix: PeerIndex, from: ResumePosition, as_child: bool) {
        let link = self.link(via);
        let of = link.origin_state_mut(ix);
        of.is_cut = false;
        of.wants = Some(from);
        if as_child {
            of.is_child = true;
            of.held_version = OriginVersion { epoch: from.epoch, version: from.version };
        }
        link.pushes.push(ix);
        self.ready.insert(via);
    }

    fn on_graft(&mut self, now: Time, via: PeerIndex, ix: PeerIndex, from: ResumePosition) {
        let theirs = OriginVersion { epoch: from.epoch, version: from.version };
        let mine = self.peers[ix].held_version;
        let of = *self.link(via).origin_state_mut(ix);
        // The recorded version of a child includes changes that are still on their way to the child. These changes need not
        // be sent again.
        let is_on_its_way = of.is_child && !of.is_cut && of.held_version >= theirs;
        if theirs < mine && !is_on_its_way {
            self.queue_requested_interval(via, ix, from, true);
        } else {
            let link = self.link(via);
            let of = link.origin_state_mut(ix);
            of.is_child = true;
            of.is_cut = false;
            of.held_version = of.held_version.max(theirs);
            link.pushes.push(ix);
            self.ready.insert(via);
        }
        // If two peers were each other's parent, each would wait for changes from the other.
        if self.peers[ix].tree.leave(via) {
            self.find_parent(now, ix);
        }
    }

    fn on_digest(&mut self, now: Time, via: PeerIndex, theirs: [u8; 16]) {
        let link = self.link(via);
        if link.compared + DIGEST_EVERY / 6 > now {
            link.useless += USELESS_STEP;
            return;
        }
        link.compared = now;
        if self.replica.digest().hash() == theirs {
            return;
        }
        let held: Vec<PeerIndex> =
            self.peers.all().filter(|ix| self.peers[*ix].held_version.version > Version::ZERO).collect();
        let link = self.link(via);
        for ix in held {
            // The neighbour may hold other versions than we have recorded, so announce every version.
            link.origin_state_mut(ix).must_tell = true;
            link.lazy_haves.push(ix);
        }
    }

    // Timeouts.

    pub(super) fn arm_peer(&mut self, at: Time, ix: PeerIndex) {
        let peer = &mut self.peers[ix];
        if at < peer.armed {
            peer.armed = at;
            self.schedule_timer(at, Timer::Peer(ix));
        }
    }

    pub(super) fn peer_due(&mut self, now: Time, at: Time, ix: PeerIndex) {
        if self.peers[ix].armed != at {
            return;
        }
        self.peers[ix].armed = Time::MAX;
        if let Some(pull) = self.peers[ix].replication.pull.filter(|pull| pull.until <= now) {
            self.on_pull_timeout(now, ix, pull);
        }
        if self.peers[ix].tree.waits_until.is_some_and(|until| until <= now) {
            self.parent_is_late(now, ix);
        }
        let peer = &self.peers[ix];
        let next = [peer.replication.pull.map(|pull| pull.until), peer.tree.waits_until].into_iter().flatten().min();
        if let Some(next) = next {
            self.arm_peer(next, ix);
        }
    }

    fn on_pull_timeout(&mut self, now: Time, ix: PeerIndex, pull: PendingPull) {
        let is_slow = |link: &NeighbourLink| {
            link.useful > pull.useful && link.answered <= pull.asked && now < pull.asked + MUTE_AFTER
        };
        if self.links.get(&pull.via).is_some_and(is_slow) {
            // The neighbour still delivers changes, and has not answered a later request before this one. So only its
            // connection is slow. A request to another neighbour would transfer the same changes twice.
            let asked = pull.asked;
            self.start_pull(now, pull.via, ix);
            if let Some(pull) = &mut self.peers[ix].replication.pull {
                pull.asked = asked;
            }
            return;
        }
        self.drop_pull(ix);
        let peer = &mut self.peers[ix];
        peer.tree.leave(pull.via);
        let at = peer.held_version;
        if let Some(link) = self.links.get_mut(&pull.via) {
            // The neighbour announced the version but did not send it. Request it from another neighbour.
            link.origin_state_mut(ix).held_version = link.origin_state(ix).held_version.min(at);
            link.faults += 1;
            if *link.mute_since.get_or_insert(now) + MUTE_AFTER <= now {
                self.disconnect_violator(now, pull.via, ProtocolViolation::Mute);
            }
        }
        self.catch_up(now, ix);
        self.work_backlog(now);
    }

    fn parent_is_late(&mut self, now: Time, ix: PeerIndex) {
        self.peers[ix].tree.waits_until = None;
        self.catch_up(now, ix);
    }

    /// Records that a peer has proven its existence. If the peer was forgotten, it is known again from now on. `alive`
    /// is the time of its last sign of life.
    pub(super) fn mark_proven(&mut self, now: Time, ix: PeerIndex, alive: Time) {
        let peer = &mut self.peers[ix];
        let was_forgotten = peer.forgotten_version.take().is_some();
        let was_proven = std::mem::replace(&mut peer.is_proven, true);
        if was_forgotten {
            peer.tree.waits_until = None;
            self.detector.on_sign_of_life(now, ix, alive);
        }
        if was_forgotten || !was_proven {
            self.detector.track(now, ix);
            self.handle_liveness_events(now);
        }
    }
}
