//! Measures the traffic of all hosts between two points in time.

use crate::host::MeshTrafficTotals;
use crate::network::FRAME_OVERHEAD_BYTES;
use crate::simulation::Simulation;
use gossip::mesh::Time;

/// Counters of all hosts at one point in time.
#[derive(Debug)]
pub(crate) struct TrafficSnapshot {
    at: Time,
    tally: MeshTrafficTotals,
    /// Bytes sent and received by each host.
    bytes: Vec<u64>,
    sent_bytes: u64,
    frames: u64,
    transport_bytes: u64,
}

/// Traffic between two snapshots.
#[derive(Debug)]
pub(crate) struct TrafficUsage {
    pub(crate) tally: MeshTrafficTotals,
    pub(crate) sent_bytes: u64,
    pub(crate) frames: u64,
    /// The part of `sent_bytes` that TCP and IP headers, acknowledgements and pings take.
    pub(crate) transport_bytes: u64,
    /// Bytes per second of each host, sent and received, in rising order.
    pub(crate) rates: Vec<f64>,
    pub(crate) seconds: f64,
}

impl TrafficUsage {
    /// Sent bytes that are not payload, by purpose. The names must not change, because the baseline file contains them.
    pub(crate) fn classes(&self) -> [(&'static str, f64); 5] {
        [
            ("of it heads", self.tally.heads as f64),
            ("of it control", self.tally.control as f64),
            ("of it beats", self.tally.beats as f64),
            ("of it frame overhead", self.frames as f64 * FRAME_OVERHEAD_BYTES as f64),
            ("of it TCP/IP and pings", self.transport_bytes as f64),
        ]
    }
}

impl Simulation {
    pub(crate) fn read_meters(&self) -> TrafficSnapshot {
        let mut tally = MeshTrafficTotals::default();
        for host in &self.hosts {
            tally += host.past;
            if let Some(mesh) = &host.mesh {
                tally += MeshTrafficTotals::from(mesh.counters());
            }
        }
        let traffic = self.hosts.iter().map(|host| host.traffic);
        TrafficSnapshot {
            at: self.now,
            tally,
            bytes: traffic.clone().map(|traffic| traffic.sent_bytes + traffic.received_bytes).collect(),
            sent_bytes: traffic.clone().map(|traffic| traffic.sent_bytes).sum(),
            transport_bytes: traffic.clone().map(|traffic| traffic.transport_bytes).sum(),
            frames: traffic.map(|traffic| traffic.frames).sum(),
        }
    }

    pub(crate) fn used_since(&self, before: &TrafficSnapshot) -> TrafficUsage {
        let now = self.read_meters();
        let seconds = (now.at - before.at).as_secs_f64();
        let bytes = now.bytes.iter().zip(&before.bytes);
        let mut rates: Vec<f64> = bytes.map(|(now, before)| (now - before) as f64 / seconds).collect();
        rates.sort_by(f64::total_cmp);
        TrafficUsage {
            tally: now.tally - before.tally,
            sent_bytes: now.sent_bytes - before.sent_bytes,
            frames: now.frames - before.frames,
            transport_bytes: now.transport_bytes - before.transport_bytes,
            rates,
            seconds,
        }
    }
}
