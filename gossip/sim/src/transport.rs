//! The simulated transport: sends and delivers frames, opens and closes links.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use crate::event_queue::{SimulatedDialOutcome, SimulatedEvent};
use crate::host::HostRun;
use crate::network::{
    BUFFER_BYTES, DETECT_AFTER, DIAL_TIMEOUT, FRAME_OVERHEAD_BYTES, LINKS_MAX, LinkEndId, Packets, SimulatedLink,
    address, host_at, transmission,
};
use crate::replication_monitor::host_of;
use crate::simulation::Simulation;
use gossip::PeerId;
use gossip::mesh::{self, Input, Time};

/// Interval at which a host measures the round trip time to each neighbour. The pings do not detect silent links: hosts notice
/// a silent link after [`DETECT_AFTER`].
const PING_EVERY: Duration = Duration::from_secs(60);

/// Lengths of the pings that each side of a link sends in [`PING_EVERY`]: one of libp2p, and one of Yamux every 10 s. Each
/// response has the same length as its ping.
const PING_BYTES: [usize; 7] = [62, 30, 30, 30, 30, 30, 30];

/// When the sender's buffers have accepted a frame (`taken`), and when the frame is completely transmitted (`departed`).
#[derive(Debug, Clone, Copy)]
struct FrameTiming {
    taken: Time,
    departed: Time,
}

impl Simulation {
    // Frames

    pub(crate) fn arrive(&mut self, at: LinkEndId, departed: Time, frame: Bytes) {
        let link = &self.links[at.link as usize];
        if !link.delivers(at.end, departed, self.now) {
            return;
        }
        let receiver = link.host(at.end);
        let sender = link.host(1 - at.end);
        let bytes = frame.len() + FRAME_OVERHEAD_BYTES;
        let model = &self.settings.model;
        let work = model.processing + transmission(bytes, model.bits_per_second);
        let now = self.now;
        self.count_received(sender, receiver, bytes);
        let host = self.host(receiver);
        host.busy_until = host.busy_until.max(now) + work;
        let done = host.busy_until;
        self.queue.add(done, SimulatedEvent::Process { at, frame });
    }

    /// Counts the packets that carry this many bytes.
    fn count_sent(&mut self, sender: u32, bytes: usize) {
        let header_bytes = Packets::carrying(bytes).header_bytes;
        let traffic = &mut self.host(sender).traffic;
        traffic.sent_bytes += (bytes + header_bytes) as u64;
        traffic.transport_bytes += header_bytes as u64;
    }

    /// Counts the arrival of the packets that carry this many bytes, and their acknowledgements.
    fn count_received(&mut self, sender: u32, receiver: u32, bytes: usize) {
        let Packets { header_bytes, ack_bytes } = Packets::carrying(bytes);
        let traffic = &mut self.host(receiver).traffic;
        traffic.received_bytes += (bytes + header_bytes) as u64;
        traffic.sent_bytes += ack_bytes as u64;
        traffic.transport_bytes += ack_bytes as u64;
        self.host(sender).traffic.received_bytes += ack_bytes as u64;
    }

    fn count_pings(&mut self, a: u32, b: u32) {
        for bytes in PING_BYTES {
            for (sender, receiver) in [(a, b), (b, a)] {
                self.count_sent(sender, bytes);
                self.count_received(sender, receiver, bytes);
                self.host(sender).traffic.transport_bytes += bytes as u64;
            }
        }
    }

    pub(crate) fn process(&mut self, at: LinkEndId, frame: Bytes) {
        let link = &self.links[at.link as usize];
        if link.ends[usize::from(at.end)].open {
            let from = self.hosts[link.host(1 - at.end) as usize].peer;
            self.handle_input(link.host(at.end), Input::Received { from, frame });
        }
    }

    pub(crate) fn left(&mut self, from: LinkEndId, bytes: u32) {
        let link = &mut self.links[from.link as usize];
        let bytes = bytes as usize;
        let end = link.end(from.end);
        end.unsent_bytes -= bytes;
        end.unreported_bytes += bytes;
        if end.unreported_bytes <= mesh::UNREPORTED_BYTES_MAX {
            return;
        }
        let bytes = std::mem::take(&mut end.unreported_bytes);
        if end.open && link.silent_since.is_none_or(|since| self.now < since) {
            let host = link.host(from.end);
            let other = link.host(1 - from.end);
            let to = self.hosts[other as usize].peer;
            self.handle_input(host, Input::Sent { to, bytes });
        }
    }

    pub(crate) fn send(&mut self, from: u32, to: PeerId, frame: Bytes) {
        let host = &mut self.hosts[from as usize];
        let Some(&at) = host.links.get(&host_of(to)) else {
            self.monitor.broken(|| format!("host {from} sends to {to} without a link"));
            return;
        };
        let bytes = frame.len() + FRAME_OVERHEAD_BYTES;
        host.traffic.frames += 1;
        let end = self.links[at.link as usize].end(at.end);
        let unsent = end.unsent_bytes;
        end.unsent_bytes += frame.len();
        if unsent >= mesh::WINDOW_BYTES_MAX {
            self.monitor.broken(|| format!("host {from} sends despite a full send window: {unsent} bytes unsent"));
        }
        let left = u32::try_from(frame.len()).expect("a frame is below 4 GB");
        let passed = match &mut host.relay {
            Some(relay) => relay.pass_on(frame),
            None => Some(frame),
        };
        self.count_sent(from, bytes);
        let FrameTiming { taken, departed } = self.trip(at, bytes);
        self.queue.add(taken, SimulatedEvent::Left { from: at, bytes: left });
        if let Some(frame) = passed {
            let arrives = departed + self.links[at.link as usize].latency;
            self.queue.add(arrives, SimulatedEvent::Arrive { at: at.other(), departed, frame });
        }
    }

    /// Timing of a frame that is sent now. Earlier frames on the lines of both hosts delay it.
    fn trip(&mut self, from: LinkEndId, bytes: usize) -> FrameTiming {
        let now = self.now;
        let model_bits = self.settings.model.bits_per_second;
        let link = &self.links[from.link as usize];
        let sender = link.host(from.end);
        let receiver = link.host(1 - from.end);
        let host = self.host(sender);
        let mut bits = host.bits_per_second.unwrap_or(model_bits);
        host.uplink_busy_until = host.uplink_busy_until.max(now) + transmission(bytes, bits);
        let mut departed = host.uplink_busy_until;
        // If the receiver has its own bandwidth, the sender must wait until the receiver's line is free. Otherwise, the
        // transmission time that `arrive` adds is enough.
        let host = self.host(receiver);
        if let Some(narrow) = host.bits_per_second {
            bits = bits.min(narrow);
            host.downlink_busy_until = host.downlink_busy_until.max(departed) + transmission(bytes, narrow);
            departed = host.downlink_busy_until;
        }
        let end = self.links[from.link as usize].end(from.end);
        end.busy_until = end.busy_until.max(departed);
        let departed = end.busy_until;
        let taken = departed.saturating_sub(transmission(BUFFER_BYTES, bits)).max(now);
        FrameTiming { taken, departed }
    }

    // Links

    pub(crate) fn dial(&mut self, by: u32, peer: Option<PeerId>, addresses: Vec<SocketAddr>) {
        let run = self.run_of(by);
        let found = addresses.iter().find_map(|&address| {
            let host = host_at(address, self.hosts.len())?;
            (self.reaches(by, host) && self.hosts[host as usize].mesh.is_some()).then_some((host, address))
        });
        let (after, outcome) = match found {
            Some((host, address)) => {
                let way = self.latency(by, host);
                (way * 3, SimulatedDialOutcome::Reached { host, address }) // 1.5 round trips
            }
            None if addresses.iter().any(|&address| self.refuses(by, address)) => {
                (self.settings.model.latency.1 * 2, SimulatedDialOutcome::Failed)
            }
            None => (DIAL_TIMEOUT, SimulatedDialOutcome::Failed),
        };
        self.queue.add(self.now + after, SimulatedEvent::Dialled { by: run, peer, addresses, outcome });
    }

    /// Whether the machine at this address is reachable, so that it refuses the connection immediately and the dial does not
    /// time out.
    fn refuses(&self, by: u32, address: SocketAddr) -> bool {
        host_at(address, self.hosts.len()).is_some_and(|host| self.reaches(by, host))
    }

    /// Whether packets from one machine reach another.
    pub(crate) fn reaches(&self, from: u32, to: u32) -> bool {
        let a = &self.hosts[from as usize];
        let b = &self.hosts[to as usize];
        a.side == b.side && b.powered && b.frozen_since.is_none()
    }

    fn latency(&self, a: u32, b: u32) -> Duration {
        self.settings.model.latency_between(self.settings.seed, a, b)
    }

    pub(crate) fn dialled(
        &mut self,
        by: HostRun,
        peer: Option<PeerId>,
        addresses: Vec<SocketAddr>,
        outcome: SimulatedDialOutcome,
    ) {
        if !self.is_current(by) {
            return;
        }
        let refused = |itself| Input::DialFailed { peer, addresses, itself };
        match outcome {
            SimulatedDialOutcome::Reached { host, .. } if host == by.host => self.handle_input(by.host, refused(true)),
            SimulatedDialOutcome::Reached { host, .. } if self.hosts[by.host as usize].links.contains_key(&host) => {
                // These hosts already have a link, for example because the other host dialled first. Its `Up` event was
                // reported earlier.
                if peer.is_none() {
                    self.handle_input(by.host, refused(false));
                }
            }
            SimulatedDialOutcome::Reached { host, address } if self.can_link(by.host, host, peer) => {
                self.link(by.host, host, address);
            }
            _ => self.handle_input(by.host, refused(false)),
        }
    }

    fn can_link(&self, from: u32, to: u32, expected: Option<PeerId>) -> bool {
        let a = &self.hosts[from as usize];
        let b = &self.hosts[to as usize];
        b.mesh.is_some()
            && self.reaches(from, to)
            && expected.is_none_or(|peer| peer == b.peer)
            && !b.links.contains_key(&from) // false until `b` has noticed the end of a previous connection
            && a.links.len() < LINKS_MAX
            && b.links.len() < LINKS_MAX
    }

    fn link(&mut self, dialer: u32, listener: u32, dialled: SocketAddr) {
        let number = u32::try_from(self.links.len()).expect("fewer than 2^32 links");
        let latency = self.latency(dialer, listener);
        self.links.push(SimulatedLink::between(dialer, listener, latency));
        for (end, host, other) in [(0, dialer, listener), (1, listener, dialer)] {
            let at = LinkEndId { link: number, end };
            self.host(host).links.insert(other, at);
            self.host(host).have_links_changed = true;
            self.witness.linked(host, self.hosts[host as usize].links.len());
            self.queue.add(self.now + latency * 2, SimulatedEvent::Pong { at });
        }
        let names = [dialer, listener].map(|host| self.hosts[host as usize].peer);
        // The listener sees the port from which the dialer connects. This is not the port on which the dialer listens.
        let from = SocketAddr::new(address(dialer).ip(), 40_000);
        self.handle_input(dialer, Input::Up { peer: names[1], address: dialled, dialed: true });
        self.handle_input(listener, Input::Up { peer: names[0], address: from, dialed: false });
    }

    pub(crate) fn pong(&mut self, at: LinkEndId) {
        let link = &self.links[at.link as usize];
        if link.ends[usize::from(at.end)].open && link.silent_since.is_none() {
            let host = link.host(at.end);
            let other = link.host(1 - at.end);
            let rtt = link.latency * 2 + self.queues_between(host, other);
            let peer = self.hosts[other as usize].peer;
            self.count_pings(host, other);
            self.handle_input(host, Input::Rtt { peer, rtt });
            self.queue.add(self.now + PING_EVERY, SimulatedEvent::Pong { at });
        }
    }

    /// Total time that a ping and its response wait behind other frames.
    fn queues_between(&self, a: u32, b: u32) -> Duration {
        let a = &self.hosts[a as usize];
        let b = &self.hosts[b as usize];
        let ends = [a.uplink_busy_until, a.downlink_busy_until, b.uplink_busy_until, b.downlink_busy_until];
        ends.into_iter().map(|busy_until| busy_until.saturating_sub(self.now)).sum()
    }

    /// Closes one side of a link. The other side first receives the frames that were completely transmitted, and then
    /// notices the end of the link.
    pub(crate) fn close(&mut self, at: LinkEndId) {
        let link = &mut self.links[at.link as usize];
        if !link.end(at.end).open {
            return;
        }
        link.end(at.end).open = false;
        link.end(at.end).closed_at = Some(self.now);
        let host = link.host(at.end);
        let other = link.host(1 - at.end);
        let notice = self.now + link.latency;
        let silent = link.silent_since.is_some();
        self.host(host).links.remove(&other);
        self.host(host).have_links_changed = true;
        if !silent {
            self.queue.add(notice, SimulatedEvent::Down { at: at.other() });
        }
    }

    /// Makes a link fall silent: no frame arrives any more, and both sides notice only after [`DETECT_AFTER`].
    pub(crate) fn silence(&mut self, link: u32) {
        let now = self.now;
        let silenced = &mut self.links[link as usize];
        if silenced.silent_since.is_none() {
            silenced.silent_since = Some(now);
            for end in 0..2 {
                self.queue.add(now + DETECT_AFTER, SimulatedEvent::Down { at: LinkEndId { link, end } });
            }
        }
    }

    pub(crate) fn end_down(&mut self, at: LinkEndId) {
        let link = &self.links[at.link as usize];
        let host = link.host(at.end);
        let other = link.host(1 - at.end);
        if !link.ends[usize::from(at.end)].open || self.hosts[host as usize].frozen_since.is_some() {
            return;
        }
        self.close(at);
        let peer = self.hosts[other as usize].peer;
        self.handle_input(host, Input::Down { peer });
    }
}

#[cfg(test)]
mod tests {
    use super::super::scenario::Scenario;
    use super::*;

    #[test]
    fn a_frame_may_be_sent_only_while_the_send_window_has_room() {
        // Columns: number of bytes that are not sent yet; number of broken invariants.
        for (unsent, want) in [(mesh::WINDOW_BYTES_MAX - 1, 0), (mesh::WINDOW_BYTES_MAX, 1)] {
            let mut world = Simulation::new(Scenario::Idle.settings(2, 1));
            world.start(0, Vec::new());
            world.start(1, Vec::new());
            world.link(0, 1, address(1));
            let at = world.hosts[0].links[&1];
            world.links[at.link as usize].end(at.end).unsent_bytes = unsent;
            let to = world.hosts[1].peer;
            world.send(0, to, Bytes::from_static(b"frame"));
            assert_eq!(world.monitor.violations().0, want, "{unsent} bytes unsent: {:?}", world.monitor.violations());
        }
    }
}
