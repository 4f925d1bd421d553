//! One simulated host: its mesh, its place in the network, and its traffic.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::{AddAssign, Sub};
use std::time::Duration;

use crate::misbehaving_relay::MisbehavingRelay;
use crate::network::LinkEndId;
use crate::replay::Replay;
use gossip::PeerId;
use gossip::mesh::{Mesh, MeshCounters, Time};

/// A simulated host. It keeps its peer ID and clock when the program restarts.
#[derive(Debug)]
pub(crate) struct SimulatedHost {
    pub(crate) peer: PeerId,
    pub(crate) epoch: u64,
    /// `None` while the process does not run.
    pub(crate) mesh: Option<Mesh>,
    /// Number of starts. Events for an earlier run are ignored.
    pub(crate) runs: u32,
    /// `false` after a power loss. The host then does not respond at all, so dials to it time out instead of being refused.
    pub(crate) powered: bool,
    /// Reading of this host's clock at virtual time zero. It is random, so no two clocks agree.
    pub(crate) clock: Time,
    /// When the host was suspended, like a laptop that sleeps. `None` if it is awake. The clock of a suspended host stands
    /// still.
    pub(crate) frozen_since: Option<Time>,
    /// Side of a partition. A host can reach only hosts on its own side.
    pub(crate) side: u8,
    /// Links by the number of the other host.
    pub(crate) links: BTreeMap<u32, LinkEndId>,
    /// Whether a link has opened or closed since the last scheduled publication.
    pub(crate) have_links_changed: bool,
    /// Time at which the host has processed all frames that it has received so far.
    pub(crate) busy_until: Time,
    /// Time at which the host's line has transmitted all frames that the host has sent so far.
    pub(crate) uplink_busy_until: Time,
    /// Time at which the host's line has transmitted all frames that others have sent to the host so far. Used only if
    /// `bits_per_second` is set.
    pub(crate) downlink_busy_until: Time,
    /// Bandwidth of this host, if it differs from [`NetworkModel::bits_per_second`](super::NetworkModel::bits_per_second).
    pub(crate) bits_per_second: Option<u64>,
    /// Time of the earliest scheduled timer event.
    pub(crate) timer: Option<Time>,
    /// Addresses to which the configured DNS names resolve.
    pub(crate) names: Vec<SocketAddr>,
    /// Changes the messages that the host sends. `None` if the host behaves correctly.
    pub(crate) relay: Option<MisbehavingRelay>,
    /// `None` if the host replays no recording.
    pub(crate) replay: Option<Replay>,
    pub(crate) traffic: HostTraffic,
    /// Counters of earlier runs.
    pub(crate) past: MeshTrafficTotals,
}

/// One run of the program on a host. Events for an earlier run are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HostRun {
    pub(crate) host: u32,
    pub(crate) number: u32,
}

/// Bytes that a host sent and received, with all headers, acknowledgements and pings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct HostTraffic {
    pub(crate) sent_bytes: u64,
    pub(crate) received_bytes: u64,
    pub(crate) frames: u64,
    /// The part of `sent_bytes` that TCP and IP headers, acknowledgements and pings take.
    pub(crate) transport_bytes: u64,
}

/// Counters of a host's mesh, summed over all runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct MeshTrafficTotals {
    pub(crate) payload: u64,
    pub(crate) heads: u64,
    pub(crate) control: u64,
    pub(crate) beats: u64,
    pub(crate) payload_received: u64,
    pub(crate) duplicates: u64,
}

impl From<&MeshCounters> for MeshTrafficTotals {
    fn from(counters: &MeshCounters) -> MeshTrafficTotals {
        let sent = &counters.sent;
        MeshTrafficTotals {
            payload: sent.payload as u64,
            heads: sent.head as u64,
            control: sent.control as u64,
            beats: sent.beat as u64,
            payload_received: counters.payload_received,
            duplicates: counters.duplicates,
        }
    }
}

impl AddAssign for MeshTrafficTotals {
    fn add_assign(&mut self, other: MeshTrafficTotals) {
        self.payload += other.payload;
        self.heads += other.heads;
        self.control += other.control;
        self.beats += other.beats;
        self.payload_received += other.payload_received;
        self.duplicates += other.duplicates;
    }
}

impl Sub for MeshTrafficTotals {
    type Output = MeshTrafficTotals;

    fn sub(self, other: MeshTrafficTotals) -> MeshTrafficTotals {
        MeshTrafficTotals {
            payload: self.payload - other.payload,
            heads: self.heads - other.heads,
            control: self.control - other.control,
            beats: self.beats - other.beats,
            payload_received: self.payload_received - other.payload_received,
            duplicates: self.duplicates - other.duplicates,
        }
    }
}

impl SimulatedHost {
    pub(crate) fn new(peer: PeerId, clock: Time) -> SimulatedHost {
        SimulatedHost {
            peer,
            epoch: 0,
            mesh: None,
            runs: 0,
            powered: true,
            clock,
            frozen_since: None,
            side: 0,
            links: BTreeMap::new(),
            have_links_changed: false,
            busy_until: Time::ZERO,
            uplink_busy_until: Time::ZERO,
            downlink_busy_until: Time::ZERO,
            bits_per_second: None,
            timer: None,
            names: Vec::new(),
            relay: None,
            replay: None,
            traffic: HostTraffic::default(),
            past: MeshTrafficTotals::default(),
        }
    }

    /// Whether the program runs and the host is not suspended.
    pub(crate) fn is_live(&self) -> bool {
        self.mesh.is_some() && self.frozen_since.is_none()
    }

    /// Converts virtual time to this host's clock.
    pub(crate) fn local_time(&self, now: Time) -> Time {
        now + self.clock
    }

    /// Converts a time of this host's clock to virtual time.
    pub(crate) fn world_time(&self, local: Time) -> Time {
        local.saturating_sub(self.clock)
    }

    /// Sets the clock back by `lost`, the time for which it stood still.
    pub(crate) fn lose_time(&mut self, lost: Duration) {
        // This cannot underflow, because each clock starts at one hour or more, and no host is suspended for that long.
        self.clock -= lost;
    }
}
