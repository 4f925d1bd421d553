//! The links of one side: carries out the commands of the mesh, and reports events. A tenant has many links, and an uplink
//! has at most one.
//!
//! The task of each connection sends its own events, and waits if the consumer is slow. Commands never wait, so the consumer
//! can wait for room in the command channel without a deadlock.

use std::collections::HashMap;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use gossip::PeerId;
use gossip::mesh::UNREPORTED_BYTES_MAX;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::handshake::Hello;
use super::stream::{STREAMS_PER_CONNECTION_MAX, StreamLimits};
use crate::streams::{SessionOpener, Socket, StreamCalls};
use crate::swarm::link::{self, FrameReceiver, FrameSender};
use crate::swarm::{EVENTS_MAX, LinkDownReason, NetworkCommand, NetworkEvent};

/// Maximum number of banned peers. A further ban replaces the one that ends first.
const BANS_MAX: usize = 256;

/// At the end, a link has this time to deliver its last frames, such as the leave message of a host.
const CLOSE_MAX: Duration = Duration::from_millis(500);

/// The links of one side.
#[derive(Debug)]
pub(super) struct Links {
    table: Mutex<LinkTable>,
    /// Cancelled when the command channel is closed.
    pub(super) closing: CancellationToken,
}

/// The connected and the banned peers.
#[derive(Debug)]
pub(super) struct LinkTable {
    peers: HashMap<PeerId, ConnectedPeer>,
    bans: HashMap<PeerId, Instant>,
    /// Number of `Up` and `PublisherUp` events so far.
    links_started: u64,
    /// `None` after the command channel was closed.
    events: Option<mpsc::Sender<NetworkEvent>>,
}

#[derive(Debug)]
struct ConnectedPeer {
    /// All older connections of the peer are ending.
    newest: Arc<Connection>,
    /// Number of [`Registration`]s.
    connections: usize,
    /// A connection holds this lock from its `Up` event to its `Down` event, so that these events alternate.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The number of the newest connection's link, and its queue. `None` before its `Up` event.
    link: Option<(u64, FrameSender)>,
}

/// The part of a connection that other tasks use.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) peer: PeerId,
    pub(super) address: SocketAddr,
    /// The hello of the side that has opened the connection.
    pub(super) hello: Hello,
    pub(super) streams: SessionOpener,
    pub(super) limits: StreamLimits,
    end: CancellationToken,
    end_reason: OnceLock<LinkDownReason>,
}

/// The entry of a connection in [`Links`]. Dropping it removes the entry.
pub(super) struct Registration {
    links: Arc<Links>,
    connection: Arc<Connection>,
    turn: Arc<tokio::sync::Mutex<()>>,
    events: mpsc::Sender<NetworkEvent>,
}

impl Links {
    pub(super) fn new() -> (Arc<Links>, mpsc::Receiver<NetworkEvent>) {
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let table = LinkTable { peers: HashMap::new(), bans: HashMap::new(), links_started: 0, events: Some(sender) };
        (Arc::new(Links { table: Mutex::new(table), closing: CancellationToken::new() }), events)
    }

    /// Carries out commands until their channel is closed. Then closes all links.
    pub(super) async fn run(self: Arc<Links>, mut commands: mpsc::Receiver<NetworkCommand>) {
        while let Some(command) = commands.recv().await {
            match command {
                NetworkCommand::Dial { .. } => {}
                NetworkCommand::Send { to, frame, links_seen } => self.table().send(to, frame, links_seen),
                NetworkCommand::Disconnect { peer, ban } => self.table().disconnect(peer, ban),
            }
        }
        let mut table = self.table();
        table.events = None;
        table.peers.values_mut().for_each(|peer| peer.link = None);
        self.closing.cancel();
    }

    pub(super) fn table(&self) -> MutexGuard<'_, LinkTable> {
        self.table.lock()
    }

    /// Adds a connection if `admit` agrees, and ends an older one of the same peer. `Ok(None)` if the links are closed.
    pub(super) fn register<E>(
        self: &Arc<Links>,
        connection: &Arc<Connection>,
        admit: impl FnOnce(&LinkTable) -> Result<(), E>,
    ) -> Result<Option<Registration>, E> {
        let mut table = self.table();
        let Some(events) = table.events.clone() else { return Ok(None) };
        admit(&table)?;
        let new = || ConnectedPeer { newest: connection.clone(), connections: 0, turn: Arc::default(), link: None };
        let peer = table.peers.entry(connection.peer).and_modify(|link| link.replace(connection)).or_insert_with(new);
        peer.connections += 1;
        Ok(Some(Registration { links: self.clone(), connection: connection.clone(), turn: peer.turn.clone(), events }))
    }
}

impl LinkTable {
    /// The newest connection of each peer.
    pub(super) fn connections(&self) -> impl ExactSizeIterator<Item = &Arc<Connection>> {
        self.peers.values().map(|peer| &peer.newest)
    }

    /// The newest connection of a peer, unless it is ending.
    pub(super) fn connection(&self, peer: PeerId) -> Option<&Arc<Connection>> {
        self.peers.get(&peer).map(|peer| &peer.newest).filter(|connection| !connection.end.is_cancelled())
    }

    /// The rest of a peer's ban. Zero if it is not banned.
    pub(super) fn ban(&self, peer: PeerId) -> Duration {
        self.bans.get(&peer).map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// Sends an event that belongs to no link. Drops it if the channel is full.
    pub(super) fn try_report(&self, event: NetworkEvent) {
        if let Some(events) = &self.events {
            let _ = events.try_send(event);
        }
    }

    fn send(&self, to: PeerId, frame: Bytes, links_seen: u64) {
        if let Some(ConnectedPeer { newest, link: Some((number, frames)), .. }) = self.peers.get(&to)
            && *number <= links_seen
            && let Err(reason) = frames.push(frame)
        {
            newest.end(reason);
        }
    }

    fn disconnect(&mut self, peer: PeerId, ban: Option<Duration>) {
        if let Some(until) = ban.and_then(|ban| Instant::now().checked_add(ban)) {
            if self.bans.len() >= BANS_MAX
                && let Some((&first, _)) = self.bans.iter().min_by_key(|(_, until)| **until)
            {
                self.bans.remove(&first);
            }
            self.bans.insert(peer, until);
        }
        if let Some(connection) = self.connection(peer) {
            connection.end(LinkDownReason::Asked);
        }
    }
}

impl ConnectedPeer {
    fn replace(&mut self, connection: &Arc<Connection>) {
        std::mem::replace(&mut self.newest, connection.clone()).end(LinkDownReason::Replaced);
        self.link = None;
    }
}

impl Connection {
    /// Also returns the calls that the session of the connection must respond.
    pub(super) fn new(peer: PeerId, address: SocketAddr, hello: Hello) -> (Arc<Connection>, StreamCalls) {
        let (streams, calls) = SessionOpener::new(STREAMS_PER_CONNECTION_MAX);
        let limits = StreamLimits::of_connections(1);
        let end = CancellationToken::new();
        let end_reason = OnceLock::new();
        (Arc::new(Connection { peer, address, hello, streams, limits, end, end_reason }), calls)
    }

    /// Ends the connection. If there are several reasons, the first one is reported.
    pub(super) fn end(&self, reason: LinkDownReason) {
        self.end_reason.get_or_init(|| reason);
        self.end.cancel();
    }

    async fn ended(&self) -> LinkDownReason {
        self.end.cancelled().await;
        self.end_reason.get().cloned().unwrap_or(LinkDownReason::Closed)
    }
}

impl Registration {
    /// Sends the event `up`, and moves frames over `stream` until the link or the session ends. Then drops the session, and
    /// sends `Down`. If the connection ends before the consumer has room for `up`, neither event is sent.
    pub(super) async fn run(
        &self,
        up: NetworkEvent,
        stream: Box<dyn Socket>,
        session: BoxFuture<'_, LinkDownReason>,
    ) -> LinkDownReason {
        let mut turn = None;
        let reason = tokio::select! {
            biased;
            reason = self.connection.ended() => reason,
            reason = session => reason,
            reason = async {
                let lock = self.turn.lock().await;
                let Some(frames) = self.announce(up).await else { return LinkDownReason::Closed };
                turn = Some(lock);
                self.move_frames(stream, frames).await
            } => reason,
            () = async { self.links.closing.cancelled().await; sleep(CLOSE_MAX).await } => LinkDownReason::Closed,
        };
        self.connection.end(reason.clone());
        if turn.is_some() {
            let down = NetworkEvent::Down { peer: self.connection.peer, reason: reason.clone() };
            self.links.closing.run_until_cancelled(self.events.send(down)).await;
        }
        reason
    }

    /// Sends `up` and gives the link its number, in one step. So the numbers have the order of the events.
    async fn announce(&self, up: NetworkEvent) -> Option<FrameReceiver> {
        let room = self.events.reserve().await.ok()?;
        let table = &mut *self.links.table();
        let peer =
            table.peers.get_mut(&self.connection.peer).filter(|link| Arc::ptr_eq(&link.newest, &self.connection))?;
        table.events.as_ref()?;
        let (sender, frames) = link::queue();
        table.links_started += 1;
        peer.link = Some((table.links_started, sender));
        room.send(up);
        Some(frames)
    }

    async fn move_frames(&self, stream: Box<dyn Socket>, frames: FrameReceiver) -> LinkDownReason {
        let peer = self.connection.peer;
        let (inbound, mut outbound) = stream.split();
        let read = async {
            let result = link::read(peer, inbound, &self.events, |_| ()).await;
            // A consumer that has ended may have queued its last frames.
            if self.events.is_closed() { pending().await } else { result }
        };
        let write = async {
            link::write(peer, &mut outbound, frames, &self.events, UNREPORTED_BYTES_MAX).await?;
            // The other side closes the connection when it has read all frames.
            outbound.close().await.map_err(|error| link::broken(&error))
        };
        tokio::try_join!(read, write).err().unwrap_or(LinkDownReason::Closed)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut table = self.links.table();
        let Some(peer) = table.peers.get_mut(&self.connection.peer) else { return };
        peer.connections -= 1;
        if peer.connections == 0 {
            table.peers.remove(&self.connection.peer);
        }
    }
}
