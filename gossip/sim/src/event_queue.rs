//! Events of the simulation, in the order of virtual time.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::net::SocketAddr;

use bytes::Bytes;

use crate::host::HostRun;
use crate::network::LinkEndId;
use gossip::PeerId;
use gossip::mesh::Time;

/// An event at a point in virtual time.
#[derive(Debug)]
pub(crate) enum SimulatedEvent {
    /// A complete frame reached the host at one end of a link. The frame waits until the host has time to process it.
    Arrive { at: LinkEndId, departed: Time, frame: Bytes },
    /// The host at one end of a link processes a frame.
    Process { at: LinkEndId, frame: Bytes },
    /// The buffers of the sending host have accepted a frame, so the frame now counts as written.
    Left { from: LinkEndId, bytes: u32 },
    /// The host at one end of a link notices that the link is closed or broken.
    Down { at: LinkEndId },
    /// The response to a ping arrived.
    Pong { at: LinkEndId },
    /// A dial succeeded or failed.
    Dialled { by: HostRun, peer: Option<PeerId>, addresses: Vec<SocketAddr>, outcome: SimulatedDialOutcome },
    /// The next timeout of a host's mesh may be due.
    Timer { of: HostRun },
    /// The next host gets a time slice of the shared CPU.
    Slice,
    /// A host looks up its configured DNS names again.
    Lookup { by: HostRun },
    /// The next recorded change of a host is due, or a change that waits for its budget.
    Replay { of: HostRun },
    /// A host publishes. `workload` is the number of the schedule that caused the event. If there is a newer schedule, the
    /// event is ignored.
    Publish { host: u32, workload: u32 },
}

/// Result of a dial at the network level.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SimulatedDialOutcome {
    /// A host listens at this address.
    Reached { host: u32, address: SocketAddr },
    /// No response, or the connection was refused.
    Failed,
}

/// Future events. Events with the same time happen in the order in which they were added. So two runs with the same seed are
/// the same.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    events: BinaryHeap<Entry>,
    added: u64,
}

#[derive(Debug)]
struct Entry {
    time: Time,
    number: u64,
    event: SimulatedEvent,
}

impl EventQueue {
    pub(crate) fn add(&mut self, time: Time, event: SimulatedEvent) {
        self.added += 1;
        self.events.push(Entry { time, number: self.added, event });
    }

    /// Time of the next event.
    pub(crate) fn next_time(&self) -> Option<Time> {
        self.events.peek().map(|entry| entry.time)
    }

    /// Removes and returns the next event.
    pub(crate) fn next(&mut self) -> Option<(Time, SimulatedEvent)> {
        self.events.pop().map(|entry| (entry.time, entry.event))
    }

    /// Number of events added so far.
    pub(crate) fn added(&self) -> u64 {
        self.added
    }
}

/// Reversed, because [`BinaryHeap`] returns the greatest entry and the earliest event must come first.
impl Ord for Entry {
    fn cmp(&self, other: &Entry) -> Ordering {
        (other.time, other.number).cmp(&(self.time, self.number))
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Entry) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Entry {}
