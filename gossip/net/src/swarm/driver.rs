//! The task that owns the libp2p swarm. It executes commands, converts libp2p's events, and keeps the state of all
//! neighbours.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use super::address::multiaddr;
use super::behaviour::Behaviour;
use super::dial::{DenialReason, DialError};
use super::event_outbox::{DIALS_MAX, EventOutbox};
use super::link::{self, LinkDownReason};
use super::listen::MeshListener;
use super::neighbour::{LinkState, Neighbour, NeighbourConnection, RunningLink};
use super::warning_limiter::{AddressWarningLimiter, WarningLimiter};
use super::{Config, NetworkCommand, NetworkEvent};
use gossip::PeerId;

mod events;

/// Maximum number of addresses for one dial.
const DIAL_ADDRESSES_MAX: usize = 16;

/// Maximum number of addresses in [`SwarmHandle::addresses`](super::SwarmHandle::addresses).
/// Each container adds a link-local address to its host, and the useful addresses must still find room.
const ADDRESSES_MAX: usize = 4096;

/// Maximum number of bans. A further ban replaces the ban that ends first.
const BANS_MAX: usize = 1024;

/// Time after which a connection without a link is closed, as a multiple of [`Config::silence_max`]. The factor must be
/// more than 1, because the connection may be the replacement for a silent link. In this case, it must stay open until
/// both sides have noticed the silence.
const UNUSED_FACTOR: u32 = 2;

/// Maximum time to wait for the ports that the system chooses. Usually the ports are known immediately. A port stays
/// unknown if no network interface has an address that matches the configured address.
const LISTENING_MAX: Duration = Duration::from_secs(1);

/// Timeout for closing all connections at shutdown.
const FAREWELL_MAX: Duration = Duration::from_millis(300);

/// A [`NetworkCommand::Dial`] that has not ended yet.
struct DialAttempt {
    peer: Option<PeerId>,
    addresses: Vec<SocketAddr>,
}

/// State of the driver's task.
pub(super) struct Driver {
    us: PeerId,
    swarm: libp2p::Swarm<Behaviour>,
    listeners: Vec<MeshListener>,
    addresses: watch::Sender<Vec<SocketAddr>>,
    silence_max: Duration,
    unused_max: Duration,
    unreported_bytes_max: usize,
    neighbours: BTreeMap<PeerId, Neighbour>,
    /// Tasks of the running links.
    links: JoinSet<(PeerId, LinkDownReason)>,
    attempts: HashMap<ConnectionId, DialAttempt>,
    /// The banned peers, with the end of each ban.
    bans: BTreeMap<PeerId, Instant>,
    outbox: EventOutbox,
    /// Number of links that have started so far.
    links_started: u64,
    complaints: AddressWarningLimiter,
    memory_complaint: WarningLimiter,
}

impl Driver {
    pub(super) fn new(
        swarm: libp2p::Swarm<Behaviour>,
        listeners: Vec<MeshListener>,
        addresses: watch::Sender<Vec<SocketAddr>>,
        config: &Config,
        us: PeerId,
    ) -> Driver {
        Driver {
            us,
            swarm,
            listeners,
            addresses,
            silence_max: config.silence_max,
            unused_max: config.silence_max.saturating_mul(UNUSED_FACTOR),
            unreported_bytes_max: config.unreported_bytes_max,
            neighbours: BTreeMap::new(),
            links: JoinSet::new(),
            attempts: HashMap::new(),
            bans: BTreeMap::new(),
            outbox: EventOutbox::default(),
            links_started: 0,
            complaints: AddressWarningLimiter::default(),
            memory_complaint: WarningLimiter::default(),
        }
    }

    /// Waits until the ports that the system chose are known. Returns the addresses that this peer listens on.
    pub(super) async fn until_listening(&mut self) -> Vec<SocketAddr> {
        let learn_ports = async {
            while self.listeners.iter().any(|listener| listener.address.port() == 0) {
                let event = self.swarm.select_next_some().await;
                self.on_swarm_event(event);
            }
        };
        if tokio::time::timeout(LISTENING_MAX, learn_ports).await.is_err() {
            debug!("a listener has no port yet");
        }
        self.listeners.iter().map(|listener| listener.address).collect()
    }

    pub(super) async fn run(
        mut self,
        mut commands: mpsc::Receiver<NetworkCommand>,
        events: mpsc::Sender<NetworkEvent>,
        shutdown: CancellationToken,
    ) {
        let period = (self.silence_max / 5).max(Duration::from_millis(10));
        let mut ticker = tokio::time::interval(period);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => break,
                command = commands.recv() => match command {
                    Some(command) => self.on_command(command),
                    None => break,
                },
                event = self.swarm.select_next_some() => self.on_swarm_event(event),
                Some(ended) = self.links.join_next() => self.on_link_ended(ended),
                permit = events.reserve(), if !self.outbox.is_empty() => match permit {
                    Ok(permit) => self.deliver(permit, &events),
                    Err(_) => break,
                },
                _ = ticker.tick() => self.on_tick(Instant::now()),
            }
        }
        // Each link has its own sender of this channel. After the driver has dropped its own sender, the channel closes
        // as soon as all links have ended. So the consumer does not have to wait until all connections are closed.
        drop(events);
        self.close().await;
    }

    fn on_command(&mut self, command: NetworkCommand) {
        match command {
            NetworkCommand::Dial { peer: Some(peer), addresses } => self.dial_peer(peer, addresses),
            NetworkCommand::Dial { peer: None, addresses } => {
                addresses.into_iter().take(DIAL_ADDRESSES_MAX).for_each(|address| self.dial_address(address));
            }
            NetworkCommand::Send { to, frame, links_seen } => self.send(to, frame, links_seen),
            NetworkCommand::Disconnect { peer, ban } => self.disconnect(peer, ban),
        }
    }

    fn dial_peer(&mut self, peer: PeerId, mut addresses: Vec<SocketAddr>) {
        addresses.truncate(DIAL_ADDRESSES_MAX);
        let attempt = DialAttempt { peer: Some(peer), addresses };
        if peer == self.us {
            return self.dial_failed(attempt, DialError::Itself);
        }
        if self.is_linked(&peer) {
            return self.dial_failed(attempt, DialError::AlreadyUp { found: peer });
        }
        if attempt.addresses.is_empty() {
            return self.dial_failed(attempt, DialError::NoAddress);
        }
        let options = DialOpts::peer_id(peer.into())
            .condition(PeerCondition::Always)
            .addresses(attempt.addresses.iter().copied().map(multiaddr).collect())
            .allocate_new_port()
            .build();
        self.dial(attempt, options);
    }

    fn dial_address(&mut self, address: SocketAddr) {
        let options = DialOpts::unknown_peer_id().address(multiaddr(address)).allocate_new_port().build();
        self.dial(DialAttempt { peer: None, addresses: vec![address] }, options);
    }

    fn dial(&mut self, attempt: DialAttempt, options: DialOpts) {
        let connection = options.connection_id();
        if self.attempts.len() + self.outbox.dials() >= DIALS_MAX {
            debug!(addresses = ?attempt.addresses, "dial dropped: too many are running");
        } else if let Err(error) = self.swarm.dial(options) {
            self.dial_failed(attempt, DialError::from_swarm(error));
        } else {
            self.attempts.insert(connection, attempt);
        }
    }

    fn dial_failed(&mut self, attempt: DialAttempt, reason: DialError) {
        let DialAttempt { peer, addresses } = attempt;
        let host = addresses.first().map(SocketAddr::ip);
        if reason == DialError::Secret && host.is_some_and(|host| self.complaints.is_due(host, Instant::now())) {
            warn!(?addresses, "cannot join the peer at these addresses: {reason}");
        } else {
            debug!(?peer, ?addresses, %reason, "dial failed");
        }
        if let (&DialError::SameKey(conflict), Some(&address)) = (&reason, addresses.first()) {
            self.outbox.push(NetworkEvent::SameKey { address, conflict });
        }
        if let DialError::Denied(denied) = &reason {
            self.warn_about_memory(denied);
        }
        if self.attempts.len() + self.outbox.dials() < DIALS_MAX {
            self.outbox.push(NetworkEvent::DialFailed { peer, addresses, reason });
        }
    }

    /// Warns, at most once a minute, that new connections are denied because of the memory limit.
    fn warn_about_memory(&mut self, denied: &DenialReason) {
        if matches!(denied, DenialReason::Memory { .. }) && self.memory_complaint.is_due(Instant::now()) {
            warn!("new connections are denied: {denied}");
        }
    }

    fn send(&mut self, to: PeerId, frame: Bytes, links_seen: u64) {
        let Some(Neighbour { link: LinkState::Running(link), .. }) = self.neighbours.get(&to) else { return };
        if link.number <= links_seen
            && let Err(reason) = link.frames.push(frame)
        {
            self.end_link(to, reason);
        }
    }

    fn disconnect(&mut self, peer: PeerId, ban: Option<Duration>) {
        if let Some(until) = ban.and_then(|ban| Instant::now().checked_add(ban)) {
            self.ban(peer, until);
        }
        self.end_link(peer, LinkDownReason::Asked);
        let connections = self
            .neighbours
            .get(&peer)
            .map_or_else(Vec::new, |neighbour| neighbour.connections.iter().map(|connection| connection.id).collect());
        for connection in connections {
            self.close_connection(peer, connection, DialError::Dropped);
        }
    }

    fn ban(&mut self, peer: PeerId, until: Instant) {
        if self.bans.len() >= BANS_MAX
            && let Some(first) = self.bans.iter().min_by_key(|(_, until)| **until).map(|(peer, _)| *peer)
        {
            self.lift_ban(first);
        }
        self.bans.insert(peer, until);
        self.swarm.behaviour_mut().banned.block_peer(peer.into());
        debug!(%peer, "banned");
    }

    fn lift_ban(&mut self, peer: PeerId) {
        self.bans.remove(&peer);
        self.swarm.behaviour_mut().banned.unblock_peer(peer.into());
    }

    /// Sends the next event to the consumer. A link starts only after its `Up` event was sent, so all events of the link
    /// come after `Up`.
    fn deliver(&mut self, permit: mpsc::Permit<'_, NetworkEvent>, events: &mpsc::Sender<NetworkEvent>) {
        let Some(event) = self.outbox.pop() else { return };
        let up = if let NetworkEvent::Up { peer, .. } = event { Some(peer) } else { None };
        permit.send(event);
        if let Some(peer) = up {
            self.start_link(peer, events.clone());
        }
    }

    fn start_link(&mut self, peer: PeerId, events: mpsc::Sender<NetworkEvent>) {
        let announced =
            self.neighbours.get_mut(&peer).filter(|neighbour| matches!(neighbour.link, LinkState::Announced));
        let neighbour = announced.expect("an Up event is retracted if its link ends before the event is sent");
        let (id, inbound, outbound) = neighbour.take_substreams().expect("only a ready connection is announced");
        // From here on, the dial counts as successful. If the link ends earlier, the caller gets `DialFailed` and no `Up`.
        self.attempts.remove(&id);
        let (sender, frames) = link::queue();
        let received_bytes = Arc::<AtomicU64>::default();
        let end = CancellationToken::new();
        self.links_started += 1;
        neighbour.link = LinkState::Running(RunningLink {
            number: self.links_started,
            frames: sender,
            received_bytes: received_bytes.clone(),
            end: end.clone(),
            reason: None,
            received_bytes_before: 0,
        });
        let unreported_bytes_max = self.unreported_bytes_max;
        let task =
            link::LinkTask { peer, inbound, outbound, frames, events, unreported_bytes_max, received_bytes, end };
        self.links.spawn(task.run());
    }

    /// Ends the link to a peer, if there is one, and closes its connection. When the link's task has ended,
    /// [`on_link_ended`](Driver::on_link_ended) reports the end of the link to the consumer.
    fn end_link(&mut self, peer: PeerId, reason: LinkDownReason) {
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        match &mut neighbour.link {
            LinkState::None => return,
            LinkState::Announced => {
                self.outbox.retract_up(peer);
                neighbour.link = LinkState::None;
            }
            LinkState::Running(link) => {
                link.reason.get_or_insert(reason);
                link.end.cancel();
            }
        }
        if let Some(chosen) = neighbour.chosen {
            self.close_connection(peer, chosen, DialError::Dropped);
        }
    }

    fn on_link_ended(&mut self, ended: Result<(PeerId, LinkDownReason), JoinError>) {
        let (peer, seen) = match ended.map_err(JoinError::try_into_panic) {
            Ok(ended) => ended,
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            // The runtime is shutting down and will end this task too.
            Err(Err(_)) => return,
        };
        self.end_link(peer, seen);
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        let LinkState::Running(link) = std::mem::take(&mut neighbour.link) else { return };
        let reason = link.reason.unwrap_or(LinkDownReason::Closed);
        debug!(%peer, %reason, "link down");
        self.outbox.push(NetworkEvent::Down { peer, reason });
        self.settle(peer);
    }

    fn on_tick(&mut self, now: Instant) {
        let over: Vec<_> = self.bans.iter().filter(|(_, until)| **until <= now).map(|(peer, _)| *peer).collect();
        over.into_iter().for_each(|peer| self.lift_ban(peer));
        let peers: Vec<_> = self.neighbours.keys().copied().collect();
        peers.into_iter().for_each(|peer| self.look_after(peer, now));
    }

    fn look_after(&mut self, peer: PeerId, now: Instant) {
        let we_decide = self.us < peer;
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        neighbour.update_received_at(now);
        let superfluous = neighbour.superfluous(now, self.unused_max, we_decide);
        if neighbour.is_silent(now, self.silence_max) {
            self.end_link(peer, LinkDownReason::Silent);
        }
        for connection in superfluous {
            self.close_connection(peer, connection, DialError::Timeout);
        }
    }

    fn close_connection(&mut self, peer: PeerId, id: ConnectionId, why: DialError) {
        let connection = self.neighbours.get_mut(&peer).and_then(|neighbour| neighbour.connection(id));
        if let Some(connection) = connection.filter(|connection| connection.closing.is_none()) {
            connection.closing = Some(why);
            self.swarm.close_connection(id);
        }
    }

    /// Takes the next possible steps to set up a link: picks a connection, opens our substream on it, and announces the link
    /// once both substreams are open. Removes the neighbour if it has no connection left.
    fn settle(&mut self, peer: PeerId) {
        let we_decide = self.us < peer;
        let Some(neighbour) = self.neighbours.get_mut(&peer) else { return };
        if !matches!(neighbour.link, LinkState::None) {
            return;
        }
        if neighbour.connections.is_empty() {
            self.neighbours.remove(&peer);
            return;
        }
        if let Some(connection) = neighbour.choose(we_decide) {
            self.swarm.behaviour_mut().sync.open(peer, connection);
        }
        let Some(&mut NeighbourConnection { address, dialed, .. }) = neighbour.ready() else { return };
        neighbour.link = LinkState::Announced;
        debug!(%peer, %address, dialed, "link up");
        self.outbox.push(NetworkEvent::Up { peer, address, dialed });
    }

    fn is_linked(&self, peer: &PeerId) -> bool {
        self.neighbours.get(peer).is_some_and(|neighbour| !matches!(neighbour.link, LinkState::None))
    }

    /// Aborts all links, even those that wait for room in the event channel. Then closes all connections. Returns when all
    /// connections are closed, or after [`FAREWELL_MAX`].
    async fn close(mut self) {
        for listener in &self.listeners {
            self.swarm.remove_listener(listener.id);
        }
        self.links.shutdown().await;
        let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
        for peer in peers {
            // Fails only if the peer is already disconnected.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        let gone = async {
            while self.swarm.connected_peers().next().is_some() {
                self.swarm.select_next_some().await;
            }
        };
        if tokio::time::timeout(FAREWELL_MAX, gone).await.is_err() {
            debug!("some connections were not closed in time");
        }
    }
}
