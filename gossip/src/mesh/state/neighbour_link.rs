//! State of the link to a neighbour, and the messages that wait to be sent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use limits::network;

use super::origin_queue::OriginQueue;
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::peer_table::OriginVersion;
use super::timers::next_multiple;
use crate::mesh::roles::Counterpart;
use crate::mesh::state::keep_alive::KeepAlive;
use crate::mesh::{LAZY_TICK, Time, Urgency, WINDOW_BYTES_MAX, WINDOW_BYTES_MIN};
use crate::wire::message::{Message, OriginHandle, ResumePosition};
use crate::{Epoch, PeerId};

/// On a slow connection, the send window is the amount of data that the connection transmits in this time. So
/// heartbeats do not wait much longer than this behind other data.
const WINDOW_FOR: Duration = Duration::from_millis(250);

/// Neighbours with few faults are preferred. To ignore small differences, the number of faults is divided by this constant
/// before the comparison. An unanswered request counts as one fault. A late version, and data that could not be verified,
/// each count as this number of faults. The number of faults decreases by one each second.
pub(in crate::mesh) const FAULTS_STEP: u32 = 4;

/// A neighbour that sends too many useless messages is disconnected. A useless message that is expensive to process
/// counts as this number of messages.
pub(in crate::mesh) const USELESS_STEP: u32 = 100;

/// Maximum number of useless messages per second from a neighbour, for example announcements of known versions. Even a
/// busy mesh causes fewer.
const USELESS_MAX: u32 = 20_000;

/// Maximum number of control messages that wait for a neighbour: a few for each possible origin.
const CONTROL_MAX: usize = 16 * 1024;

/// The side that has dialled a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::mesh) enum LinkInitiator {
    Local,
    Remote,
}

/// The link to a neighbour.
#[derive(Debug)]
pub(in crate::mesh) struct NeighbourLink {
    pub(in crate::mesh) counterpart: Counterpart,
    pub(in crate::mesh) address: SocketAddr,
    /// The [`network`] of the address. Limits apply to all neighbours in this network together.
    pub(in crate::mesh) host: IpAddr,
    pub(in crate::mesh) initiator: LinkInitiator,
    pub(in crate::mesh) since: Time,
    /// Run of the neighbour. `None` until its hello arrives.
    pub(in crate::mesh) greeted: Option<Epoch>,
    pub(in crate::mesh) keep_ours: bool,
    pub(in crate::mesh) keep_theirs: bool,
    pub(in crate::mesh) unwanted_since: Option<Time>,
    pub(in crate::mesh) keep_alive: KeepAlive,
    /// Urgency of the changes in the frame that is being read, see [`Message::Lazy`].
    pub(in crate::mesh) incoming_urgency: Urgency,

    /// The row that has handle 0 in the messages of this side. On the link to a publisher, this is the row of the publisher.
    /// So neither the size of this link nor its messages depend on the number of other peers.
    first_row: PeerIndex,
    /// State of each origin on this link, indexed by the handles of this side.
    of: Vec<LinkOriginState>,
    /// The origin that each [`OriginHandle`] of the neighbour stands for, indexed by handle.
    named: Vec<Option<HandleTarget>>,
    /// Announced peers that have no row in the peer table, because a limit was reached. They are added when there is room.
    pub(in crate::mesh) waiting: BTreeMap<OriginHandle, AnnouncedPeer>,

    /// Messages that are sent before everything else.
    pub(in crate::mesh) control: Vec<Message>,
    /// Origins with changes to send (`pushes`), with a version to announce (`haves`) and with a heartbeat to forward
    /// (`beats`).
    pub(in crate::mesh) pushes: OriginQueue,
    pub(in crate::mesh) haves: OriginQueue,
    pub(in crate::mesh) beats: OriginQueue,
    /// Like `pushes` and `haves`, but for lazy changes.
    pub(in crate::mesh) lazy_pushes: OriginQueue,
    pub(in crate::mesh) lazy_haves: OriginQueue,
    /// When `haves`, `beats` and `lazy_pushes` must be sent.
    pub(in crate::mesh) due: Option<Time>,

    /// Number of bytes that were handed to the driver but not yet written to the network.
    in_flight: usize,
    /// The send window. A frame is sent only while `in_flight` is below this number.
    window_bytes: usize,
    /// Measures the speed of the connection: the start of the measurement, and the number of bytes written since then.
    /// `None` while nothing is in flight.
    busy: Option<(Time, usize)>,
    /// Number of open requests to this neighbour.
    pub(in crate::mesh) pulls: usize,
    /// Origins that are not requested from this neighbour now, each with the end of its pause.
    paused: BTreeMap<PeerIndex, Time>,
    /// Number of intervals and parts with new changes from this neighbour.
    pub(in crate::mesh) useful: u64,
    /// Origins for which the neighbour sent forged heartbeats. Their number is limited.
    pub(in crate::mesh) forged: BTreeSet<PeerIndex>,
    /// When the neighbour's digest was last compared with ours.
    pub(in crate::mesh) compared: Time,
    /// When the latest request with a response was sent. The neighbour responds to requests in order. So if an older request is
    /// still open, the neighbour has skipped it.
    pub(in crate::mesh) responded: Time,
    /// Time of the first request timeout since the neighbour last sent new changes.
    pub(in crate::mesh) mute_since: Option<Time>,
    /// Recent faults: unanswered requests, late versions, and changes or heartbeats that could not be verified.
    pub(in crate::mesh) faults: u32,
    /// Number of useless messages in this second. A message that is expensive to process counts as several.
    pub(in crate::mesh) useless: u32,

    pub(in crate::mesh) rtt: Option<Duration>,
    pub(in crate::mesh) bytes_in: u64,
    pub(in crate::mesh) bytes_out: u64,
}

/// State of one origin on the link to a neighbour.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::mesh) struct LinkOriginState {
    /// The newest version that the neighbour holds, according to the messages that were sent and received on this link.
    pub(in crate::mesh) held_version: OriginVersion,
    /// The position of the neighbour's last request, until the request is served.
    pub(in crate::mesh) wants: Option<ResumePosition>,
    /// Whether the neighbour gets new changes as soon as they arrive.
    pub(in crate::mesh) is_child: bool,
    /// The run in the last [`Message::Name`] that this side sent for the peer. `None` if this side must send a name before
    /// its next message about the peer.
    pub(in crate::mesh) named_epoch: Option<Epoch>,
    /// Whether the last push was only a part. The neighbour then requests the next part.
    pub(in crate::mesh) is_cut: bool,
    /// Whether to announce the version even if the neighbour already holds it according to `held_version`.
    pub(in crate::mesh) must_announce: bool,
    /// Whether the neighbour waits for the next heartbeat.
    pub(in crate::mesh) awaits_heartbeat: bool,
    /// Urgency with which the neighbour announced `held_version`.
    pub(in crate::mesh) urgency: Urgency,
}

/// A peer that a neighbour has announced.
#[derive(Debug, Clone, Copy)]
pub(in crate::mesh) struct AnnouncedPeer {
    pub(in crate::mesh) id: PeerId,
    /// The version that the neighbour holds.
    pub(in crate::mesh) version: OriginVersion,
    /// Time of the peer's last sign of life, according to the neighbour.
    pub(in crate::mesh) last_seen: Time,
}

/// The meaning of a neighbour's handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::mesh) enum HandleTarget {
    /// A row of the peer table, and a run of that peer.
    Row(PeerIndex, Epoch),
    /// The peer table has no row for the peer.
    Refused,
}

impl NeighbourLink {
    /// Creates the link to the peer in row `to`.
    pub(in crate::mesh) fn new(
        to: PeerIndex,
        counterpart: Counterpart,
        address: SocketAddr,
        initiator: LinkInitiator,
        now: Time,
    ) -> NeighbourLink {
        let first_row = if counterpart == Counterpart::Publisher { to } else { LOCAL_PEER };
        NeighbourLink {
            counterpart,
            address,
            host: network(address.ip()),
            initiator,
            since: now,
            greeted: None,
            keep_ours: true,
            keep_theirs: true,
            unwanted_since: None,
            keep_alive: KeepAlive::for_link(now, counterpart),
            incoming_urgency: Urgency::Urgent,
            first_row,
            of: Vec::new(),
            named: Vec::new(),
            waiting: BTreeMap::new(),
            control: Vec::new(),
            pushes: OriginQueue::new(first_row),
            haves: OriginQueue::new(first_row),
            beats: OriginQueue::new(first_row),
            lazy_pushes: OriginQueue::new(first_row),
            lazy_haves: OriginQueue::new(first_row),
            due: None,
            in_flight: 0,
            window_bytes: WINDOW_BYTES_MAX,
            busy: None,
            pulls: 0,
            paused: BTreeMap::new(),
            useful: 0,
            forged: BTreeSet::new(),
            compared: Time::ZERO,
            responded: Time::ZERO,
            mute_since: None,
            faults: 0,
            useless: 0,
            rtt: None,
            bytes_in: 0,
            bytes_out: 0,
        }
    }

    /// Whether messages about an origin travel on this link, in any direction. Only these origins have a state here.
    pub(in crate::mesh) fn carries(&self, ix: PeerIndex) -> bool {
        if self.counterpart.has_one_origin() {
            ix == self.first_row
        } else {
            self.counterpart == Counterpart::Member || ix != LOCAL_PEER
        }
    }

    /// The handle of a carried origin in the messages that this side sends.
    pub(in crate::mesh) fn handle(&self, ix: PeerIndex) -> OriginHandle {
        OriginHandle(ix.0.checked_sub(self.first_row.0).expect("the link carries the origin"))
    }

    /// Whether the neighbour sends more useless messages than an ordinary error can cause.
    pub(in crate::mesh) fn is_flooded(&self) -> bool {
        self.useless > USELESS_MAX || self.control.len() > CONTROL_MAX
    }

    /// Called in each round of maintenance.
    pub(in crate::mesh) fn forgive(&mut self) {
        self.faults = self.faults.saturating_sub(1);
        self.useless = 0;
    }

    /// Records that the neighbour holds at least this version of an origin.
    pub(in crate::mesh) fn holds(&mut self, ix: PeerIndex, version: OriginVersion) {
        let of = self.origin_state_mut(ix);
        of.held_version = of.held_version.max(version);
    }

    pub(in crate::mesh) fn was_useful(&mut self) {
        self.useful += 1;
        self.mute_since = None;
    }

    /// Pauses the requests for an origin to this neighbour.
    pub(in crate::mesh) fn pause(&mut self, ix: PeerIndex, until: Time) {
        self.paused.insert(ix, until);
    }

    pub(in crate::mesh) fn is_paused(&self, now: Time, ix: PeerIndex) -> bool {
        self.paused.get(&ix).is_some_and(|until| *until > now)
    }

    /// Removes the pauses that have ended, and returns their origins.
    pub(in crate::mesh) fn end_pauses(&mut self, now: Time) -> Vec<PeerIndex> {
        let ended = self.paused.iter().filter(|(_, until)| **until <= now).map(|(ix, _)| *ix).collect();
        self.paused.retain(|_, until| *until > now);
        ended
    }

    pub(in crate::mesh) fn has_credit(&self) -> bool {
        self.in_flight < self.window_bytes
    }

    pub(in crate::mesh) fn hand_over(&mut self, now: Time, bytes: usize) {
        self.keep_alive.on_frame_sent(now);
        self.in_flight += bytes;
        self.bytes_out += bytes as u64;
        self.busy.get_or_insert((now, 0));
    }

    /// Called when the driver has written bytes to the network. Sets the send window to the amount of data that the
    /// connection transmits in [`WINDOW_FOR`].
    pub(in crate::mesh) fn on_bytes_written(&mut self, now: Time, bytes: usize) {
        self.in_flight = self.in_flight.saturating_sub(bytes);
        let Some((since, before)) = self.busy else { return };
        let time = now.saturating_sub(since);
        let total = before + bytes;
        if time >= WINDOW_FOR {
            let in_time = total as f64 * WINDOW_FOR.as_secs_f64() / time.as_secs_f64();
            self.window_bytes = (in_time as usize).clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
            self.busy = Some((now, 0));
        } else {
            self.busy = Some((since, total));
        }
        if self.in_flight == 0 {
            self.busy = None;
            if time < WINDOW_FOR {
                self.window_bytes = WINDOW_BYTES_MAX; // all data was written quickly, so the connection is not slow
            }
        }
    }

    pub(in crate::mesh) fn origin_state(&self, ix: PeerIndex) -> LinkOriginState {
        ix.0.checked_sub(self.first_row.0).and_then(|row| self.of.get(row as usize)).copied().unwrap_or_default()
    }

    pub(in crate::mesh) fn origin_state_mut(&mut self, ix: PeerIndex) -> &mut LinkOriginState {
        let row = self.handle(ix).0 as usize;
        if row >= self.of.len() {
            self.of.resize(row + 1, LinkOriginState::default());
        }
        &mut self.of[row]
    }

    /// The meaning of a neighbour's handle. `None` if the neighbour has not assigned it.
    pub(in crate::mesh) fn resolve_handle(&self, handle: OriginHandle) -> Option<HandleTarget> {
        self.named.get(handle.0 as usize).copied().flatten()
    }

    /// Stores the meaning of a handle. Returns `false` if the handle is `handles_max` or higher.
    pub(in crate::mesh) fn assign_handle(
        &mut self,
        handle: OriginHandle,
        named: HandleTarget,
        handles_max: usize,
    ) -> bool {
        let row = handle.0 as usize;
        if row >= handles_max {
            return false;
        }
        if row >= self.named.len() {
            self.named.resize(row + 1, None);
        }
        self.named[row] = Some(named);
        self.waiting.remove(&handle);
        true
    }

    /// Resets the state of an origin on this link, because another peer now uses its row in the peer table. The previous peer
    /// of the row, `id`, must wait until there is room again. `last_seen` is the time of its last sign of life.
    pub(in crate::mesh) fn forget(&mut self, ix: PeerIndex, id: PeerId, last_seen: Time) {
        let version = std::mem::take(self.origin_state_mut(ix)).held_version;
        self.paused.remove(&ix);
        for (handle, named) in (0..).map(OriginHandle).zip(&mut self.named) {
            if matches!(named, Some(HandleTarget::Row(row, _)) if *row == ix) {
                *named = Some(HandleTarget::Refused);
                // A viewer has only requested the peer, it has not announced it.
                if self.counterpart != Counterpart::Viewer {
                    self.waiting.insert(handle, AnnouncedPeer { id, version, last_seen });
                }
            }
        }
    }

    /// When lazy messages may be sent: at the first tick after the last frame. On a quiet link, this is now.
    pub(in crate::mesh) fn lazy_due(&self, now: Time) -> Time {
        next_multiple(self.keep_alive.sent_at(), LAZY_TICK).max(now)
    }

    /// Sends the queued messages at `due`, or earlier. If `due` is earlier than the previous due time of the link, returns
    /// `true`, and the caller must schedule a timer.
    pub(in crate::mesh) fn send_by(&mut self, due: Time) -> bool {
        let is_sooner = self.due.is_none_or(|before| due < before);
        if is_sooner {
            self.due = Some(due);
        }
        is_sooner
    }

    /// Whether there is something to send now.
    pub(in crate::mesh) fn is_urgent(&self, now: Time) -> bool {
        !self.control.is_empty() || !self.pushes.is_empty() || self.due.is_some_and(|due| due <= now)
    }
}
