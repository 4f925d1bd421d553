//! The driver's state for one peer: its connections, which of them is used, and the link on that connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use libp2p::swarm::{ConnectionId, Stream};
use tokio_util::sync::CancellationToken;

use super::dial::DialError;
use super::link::{FrameSender, LinkDownReason};

/// A connection whose handshakes are done.
#[derive(Debug)]
pub(super) struct NeighbourConnection {
    pub(super) id: ConnectionId,
    pub(super) address: SocketAddr,
    pub(super) dialed: bool,
    pub(super) since: Instant,
    /// When a frame or a response to a ping last arrived.
    pub(super) received_at: Instant,
    /// The substream that the other side opened, to read from.
    pub(super) inbound: Option<Stream>,
    /// The substream that this side opened, to write to.
    pub(super) outbound: Option<Stream>,
    /// Why this side is closing the connection. `None` while it is open. If this side dialled the connection and it never
    /// carried a link, this reason is reported as the result of the dial.
    pub(super) closing: Option<DialError>,
    /// Random id of the run at the other end. `None` until the peer has sent it.
    pub(super) run: Option<u64>,
}

/// State of the link to a neighbour.
#[derive(Debug, Default)]
pub(super) enum LinkState {
    /// There is no link.
    #[default]
    None,
    /// Both substreams are open. The link starts after the `Up` event was sent to the consumer.
    Announced,
    /// The link carries frames.
    Running(RunningLink),
}

/// A link whose task is running.
#[derive(Debug)]
pub(super) struct RunningLink {
    /// The first link of the driver has the number 1.
    pub(super) number: u64,
    pub(super) frames: FrameSender,
    /// Number of bytes received, with length prefixes. The task updates it.
    pub(super) received_bytes: Arc<AtomicU64>,
    /// Ends the task.
    pub(super) end: CancellationToken,
    /// Why the link ended. `None` while it runs. If there are several reasons, this is the first one.
    pub(super) reason: Option<LinkDownReason>,
    /// Value of `received_bytes` at the last silence check.
    pub(super) received_bytes_before: u64,
}

/// A peer with at least one connection, or with a link that is ending.
#[derive(Debug, Default)]
pub(super) struct Neighbour {
    /// The connections in the order in which they were established. There are only a few, because the number of connections
    /// per peer is limited.
    pub(super) connections: Vec<NeighbourConnection>,
    /// The picked connection, which carries the link or will carry it. The peer with the smaller id picks a connection and
    /// opens its substream there. The other peer picks the connection on which this substream arrives, so both sides use the
    /// same one.
    pub(super) chosen: Option<ConnectionId>,
    pub(super) link: LinkState,
}

impl Neighbour {
    pub(super) fn connection(&mut self, id: ConnectionId) -> Option<&mut NeighbourConnection> {
        self.connections.iter_mut().find(|connection| connection.id == id)
    }

    pub(super) fn chosen(&mut self) -> Option<&mut NeighbourConnection> {
        self.connection(self.chosen?)
    }

    pub(super) fn remove(&mut self, id: ConnectionId) -> Option<NeighbourConnection> {
        let at = self.connections.iter().position(|connection| connection.id == id)?;
        Some(self.connections.remove(at))
    }

    /// Picks a connection if none is picked, or if the picked one is closing. Returns the connection if it was newly
    /// picked.
    pub(super) fn choose(&mut self, we_decide: bool) -> Option<ConnectionId> {
        if self.chosen().is_some_and(|connection| connection.closing.is_none()) {
            return None;
        }
        let usable = |connection: &&NeighbourConnection| {
            connection.closing.is_none() && (we_decide || connection.inbound.is_some())
        };
        self.chosen = self.connections.iter().find(usable).map(|connection| connection.id);
        self.chosen
    }

    /// The picked connection, once both substreams are open.
    pub(super) fn ready(&mut self) -> Option<&mut NeighbourConnection> {
        self.chosen().filter(|connection| connection.inbound.is_some() && connection.outbound.is_some())
    }

    /// Takes the substreams of a connection that is [`ready`](Neighbour::ready): the one to read from, then the one to
    /// write to.
    pub(super) fn take_substreams(&mut self) -> Option<(ConnectionId, Stream, Stream)> {
        let connection = self.ready()?;
        Some((connection.id, connection.inbound.take()?, connection.outbound.take()?))
    }

    /// Updates the time of the last received data, if the link has received anything since the last call.
    pub(super) fn update_received_at(&mut self, now: Instant) {
        let LinkState::Running(link) = &mut self.link else { return };
        let received_bytes = link.received_bytes.load(Relaxed);
        let came = std::mem::replace(&mut link.received_bytes_before, received_bytes) != received_bytes;
        if came && let Some(connection) = self.chosen() {
            connection.received_at = now;
        }
    }

    /// Whether the link has received nothing for longer than `silence_max`.
    pub(super) fn is_silent(&mut self, now: Instant, silence_max: Duration) -> bool {
        let running = matches!(self.link, LinkState::Running(_));
        running && self.chosen().is_some_and(|connection| now.duration_since(connection.received_at) > silence_max)
    }

    /// The connections of other runs than the one that has connected last. After a power loss, they are dead. If two machines
    /// use one key, each needs a link for a moment to learn of the other.
    pub(super) fn of_replaced_runs(&self) -> Vec<ConnectionId> {
        let runs = self
            .connections
            .iter()
            .filter(|connection| connection.closing.is_none())
            .filter_map(|connection| Some((connection.id, connection.run?)));
        let last = runs.clone().next_back().map(|(_, run)| run);
        runs.filter(|(_, run)| Some(*run) != last).map(|(id, _)| id).collect()
    }

    /// Connections to close. A connection that does not carry the link is closed after `unused_max`.
    ///
    /// If `we_decide` is true, this side picks the connection. In this case, a second connection is closed earlier: as
    /// soon as the link has received data after the second connection was established. Before that, the link may be
    /// dead. The peer may have noticed this first, and may have dialled the second connection as a replacement.
    pub(super) fn superfluous(&mut self, now: Instant, unused_max: Duration, we_decide: bool) -> Vec<ConnectionId> {
        let linked = if matches!(self.link, LinkState::None) { None } else { self.chosen };
        let alive_at = self.chosen().map(|connection| connection.received_at).filter(|_| linked.is_some() && we_decide);
        let open =
            self.connections.iter().filter(|connection| connection.closing.is_none() && Some(connection.id) != linked);
        open.filter(|connection| {
            now.duration_since(connection.since) > unused_max || alive_at.is_some_and(|at| at > connection.since)
        })
        .map(|connection| connection.id)
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECIDES: bool = true;

    /// A neighbour with connections of these ids and ages in seconds. No connection has received data since it was
    /// established.
    fn neighbour(ages: &[(usize, u64)], now: Instant) -> Neighbour {
        let connection = |&(id, age): &(usize, u64)| NeighbourConnection {
            id: ConnectionId::new_unchecked(id),
            address: ([127, 0, 0, 1], 4030).into(),
            dialed: true,
            since: now - Duration::from_secs(age),
            received_at: now - Duration::from_secs(age),
            inbound: None,
            outbound: None,
            closing: None,
            run: None,
        };
        Neighbour { connections: ages.iter().map(connection).collect(), ..Neighbour::default() }
    }

    fn ids(ids: &[usize]) -> Vec<ConnectionId> {
        ids.iter().copied().map(ConnectionId::new_unchecked).collect()
    }

    fn start() -> Instant {
        Instant::now() + Duration::from_secs(3600)
    }

    #[test]
    fn the_deciding_side_picks_the_first_connection_that_is_not_closing() {
        let mut ours = neighbour(&[(1, 2), (2, 1)], start());
        assert_eq!(ours.choose(DECIDES).into_iter().collect::<Vec<_>>(), ids(&[1]));
        assert_eq!(ours.choose(DECIDES), None, "it is already picked");
        ours.connections[0].closing = Some(DialError::Dropped);
        assert_eq!(ours.choose(DECIDES).into_iter().collect::<Vec<_>>(), ids(&[2]));
        ours.remove(ids(&[2])[0]);
        assert_eq!(ours.choose(DECIDES), None);
        assert_eq!(ours.chosen, None);
        let mut theirs = neighbour(&[(1, 2), (2, 1)], start());
        assert_eq!(theirs.choose(!DECIDES), None, "they have not opened a substream yet");
    }

    #[test]
    fn a_second_connection_is_closed_once_the_link_has_received_data() {
        let seconds = Duration::from_secs;
        // Columns: seconds since the second connection was established; seconds since the link last received data; whether
        // this side decides; whether the second connection is closed.
        let cases = [
            (2, 3, DECIDES, false), // the link may be dead
            (2, 1, DECIDES, true),
            (2, 1, !DECIDES, false), // the other side may be about to use it
            (11, 3, DECIDES, true),  // unused for too long
            (11, 1, !DECIDES, true),
        ];
        for (age, silence, we_decide, want) in cases {
            let now = start();
            let mut neighbour = neighbour(&[(1, 60), (2, age)], now);
            neighbour.choose(DECIDES);
            neighbour.link = LinkState::Announced;
            neighbour.connections[0].received_at = now - seconds(silence);
            let closed = neighbour.superfluous(now, seconds(10), we_decide);
            assert_eq!(closed, ids(if want { &[2] } else { &[] }), "{age} {silence} {we_decide}");
        }
    }

    #[test]
    fn a_connection_of_another_run_replaces_the_earlier_ones() {
        // Columns: the runs of three connections; the connections to close.
        let cases: [([Option<u64>; 3], &[usize]); 4] = [
            ([Some(7), Some(7), None], &[]),
            ([None, Some(7), Some(7)], &[]),
            ([Some(7), Some(8), None], &[1]),
            ([Some(7), Some(7), Some(8)], &[1, 2]),
        ];
        for (runs, want) in cases {
            let mut neighbour = neighbour(&[(1, 60), (2, 1), (3, 0)], start());
            neighbour.connections.iter_mut().zip(runs).for_each(|(connection, run)| connection.run = run);
            assert_eq!(neighbour.of_replaced_runs(), ids(want), "{runs:?}");
        }
    }

    #[test]
    fn an_unused_connection_is_closed() {
        let now = start();
        let mut neighbour = neighbour(&[(1, 11), (2, 9)], now);
        neighbour.choose(DECIDES);
        assert_eq!(neighbour.superfluous(now, Duration::from_secs(10), DECIDES), ids(&[1]));
    }
}
