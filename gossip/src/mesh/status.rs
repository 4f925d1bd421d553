//! Status and statistics of the protocol.

use std::net::SocketAddr;
use std::time::Duration;

use super::liveness::PeerLiveness;
use super::roles::Counterpart;
use super::state::neighbour_link::LinkInitiator;
use super::state::peer_index::{LOCAL_PEER, PeerIndex};
use super::{Mesh, ProtocolViolation, ReachedLimit, Role, Time};
use crate::{OriginId, Version};

pub use crate::wire::MessageByteCounts;

/// Statistics since the start.
#[derive(Debug, Clone, Default)]
pub struct MeshCounters {
    /// Frames sent.
    pub frames_sent: u64,
    /// Frames received.
    pub frames_received: u64,
    /// Bytes of the sent frames.
    pub sent: MessageByteCounts,
    /// Bytes of received payloads, including duplicates.
    pub payload_received: u64,
    /// Intervals applied.
    pub applied: u64,
    /// Received intervals that were already known.
    pub duplicates: u64,
    /// Intervals refused because of a limit.
    pub refused: u64,
    /// Heartbeats that are not from the chain of their origin.
    pub forged_beats: u64,
    /// Number of protocol violations by neighbours, in the order of [`ProtocolViolation::ALL`].
    pub offences: [u64; ProtocolViolation::ALL.len()],
}

impl MeshCounters {
    pub(super) fn count(&mut self, offence: ProtocolViolation) {
        self.offences[offence as usize] += 1;
    }
}

impl ProtocolViolation {
    /// All kinds, in the order of their declaration.
    pub const ALL: [ProtocolViolation; 5] = [
        ProtocolViolation::Malformed,
        ProtocolViolation::Forged,
        ProtocolViolation::OutOfTurn,
        ProtocolViolation::Mute,
        ProtocolViolation::Flood,
    ];

    /// The name of the violation in metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            ProtocolViolation::Malformed => "malformed",
            ProtocolViolation::Forged => "forged",
            ProtocolViolation::OutOfTurn => "out_of_turn",
            ProtocolViolation::Mute => "mute",
            ProtocolViolation::Flood => "flood",
        }
    }
}

/// Status of a peer.
#[derive(Debug, Clone)]
pub struct PeerStatus {
    /// The peer, and the run whose state is held here. Epoch 0 if nothing is held.
    pub origin: OriginId,
    /// The version held here.
    pub version: Version,
    /// Number of versions that are missing here, although a neighbour holds them.
    pub lag: u64,
    /// Liveness of the peer.
    pub life: PeerLiveness,
    /// Time since the last sign of life.
    pub silent: Duration,
    /// Name and version of the program. Empty if the peer record is not known.
    pub agent: String,
    /// The addresses at which the peer can be reached, according to its peer record.
    pub addresses: Vec<SocketAddr>,
    /// The link to the peer, if it is a neighbour.
    pub link: Option<LinkStatus>,
}

/// Status of a link.
#[derive(Debug, Clone, Copy)]
pub struct LinkStatus {
    /// Address of the neighbour.
    pub address: SocketAddr,
    /// Whether this side dialled.
    pub dialed: bool,
    /// Time since the link was opened.
    pub age: Duration,
    /// Round trip time, if it was measured.
    pub rtt: Option<Duration>,
    /// Bytes of received frames.
    pub bytes_in: u64,
    /// Bytes of sent frames.
    pub bytes_out: u64,
}

impl Mesh {
    /// Statistics since the start.
    #[must_use]
    pub fn counters(&self) -> &MeshCounters {
        &self.cx.counters
    }

    /// Number of live peers, including this one.
    #[must_use]
    pub fn live_peers(&self) -> usize {
        match self.cx.role {
            Role::Member => self.neighbours.live_peers(),
            _ => self.cx.peers.all().filter(|ix| self.liveness.life(*ix) == PeerLiveness::Live).count(),
        }
    }

    /// The limits that were reached in the last five minutes. Peers or facts may be missing because of them.
    pub fn reached_limits(&self) -> impl Iterator<Item = ReachedLimit> {
        self.cx.reached_limits.iter()
    }

    /// Liveness of a peer. An unknown peer counts as gone.
    #[must_use]
    pub fn life(&self, peer: crate::PeerId) -> PeerLiveness {
        self.cx.peers.find(peer).map_or(PeerLiveness::Gone, |ix| self.liveness.life(ix))
    }

    /// Time since a silent peer has probably stopped. An unknown peer counts as silent since the start of [`Time`].
    #[must_use]
    pub fn silence(&self, now: Time, peer: crate::PeerId) -> Duration {
        self.cx.peers.find(peer).map_or(now, |ix| now.saturating_sub(self.liveness.stopped_at(ix)))
    }

    /// Status of all known peers, except forgotten ones. The local peer is first. A service does not list its viewers.
    #[must_use]
    pub fn peers(&self, now: Time) -> Vec<PeerStatus> {
        let me = (LOCAL_PEER, &self.cx.peers[LOCAL_PEER]);
        let status = |(ix, peer): (PeerIndex, &super::state::peer_table::PeerEntry)| {
            let sources = self.cx.links.carrying(ix).filter(|(_, link)| link.counterpart != Counterpart::Viewer);
            let of = sources.map(|(_, link)| link.origin_state(ix).held_version).max().unwrap_or_default();
            let is_ahead = ix != LOCAL_PEER && of > peer.held_version;
            let same_run = of.epoch == peer.held_version.epoch;
            let lag = if same_run { of.version.0.saturating_sub(peer.held_version.version.0) } else { of.version.0 };
            PeerStatus {
                origin: OriginId { peer: peer.id, epoch: peer.held_version.epoch },
                version: peer.held_version.version,
                lag: if is_ahead { lag } else { 0 },
                life: self.liveness.life(ix),
                silent: self.liveness.silence(now, ix),
                agent: peer.roster.as_ref().map_or_default(|roster| roster.agent.clone()),
                addresses: peer.roster.as_ref().map_or_default(|roster| roster.addresses.clone()),
                link: self.cx.links.get(&ix).map(|link| LinkStatus {
                    address: link.address,
                    dialed: link.initiator == LinkInitiator::Local,
                    age: now.saturating_sub(link.since),
                    rtt: link.rtt,
                    bytes_in: link.bytes_in,
                    bytes_out: link.bytes_out,
                }),
            }
        };
        std::iter::once(me).chain(self.cx.peers.others()).map(status).collect()
    }
}
