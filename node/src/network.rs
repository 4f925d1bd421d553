//! Connects the [hub](crate::hub) to the network: the libp2p driver of the mesh, and discovery.

mod former_neighbours;
mod join_history;
mod join_problem;
mod own_addresses;
mod zones;

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::thread;
use std::time::{Duration, Instant};

use gossip::key_conflict::KeyConflict;
use gossip::mesh::{DisconnectReason, Input, Output, PeerLiveness, PeerStatus};
use gossip::state_dir::StateDir;
use gossip_net::discovery::{self, DiscoveryStatus, MeshAddresses};
use gossip_net::swarm::{
    self, DialError, IncomingRequestStream, NetworkCommand, NetworkEvent, Paths, RequestOpener, SwarmHandle,
    SwarmStartError,
};
use tokio::runtime::{self, Handle};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, info};

use former_neighbours::FormerNeighbours;
use join_history::JoinHistory;
use join_problem::JoinProblem;
use own_addresses::OwnAddresses;
pub(crate) use zones::Zones;

/// Maximum number of discovery results that wait for the hub. Each result is the list of addresses from one lookup.
const FOUND_MAX: usize = 16;

/// Time for which the driver refuses a peer that violated the protocol.
const BAN: Duration = Duration::from_secs(60);

/// A rejected peer is shown as a problem for this time after its last attempt to connect.
const REJECTED_PEER_SHOWN_FOR: Duration = Duration::from_secs(300);

/// The hub's channels to the network driver and to discovery.
#[derive(Debug)]
pub(crate) struct NetworkChannels {
    events: mpsc::Receiver<NetworkEvent>,
    commands: Option<mpsc::Sender<NetworkCommand>>,
    found: mpsc::Receiver<Vec<SocketAddr>>,
    /// An input that [`NetworkChannels::readable`] has already taken from its queue.
    next: Option<Input>,
    /// `None` after the first successful dial.
    history: Option<JoinHistory>,
    join_problem: JoinProblem,
    /// `None` only in tests.
    former_neighbours: Option<FormerNeighbours>,
    zones: Zones,
    /// Number of links of which the mesh has learned.
    links_seen: u64,
    listens: watch::Receiver<Vec<SocketAddr>>,
    view: watch::Sender<MeshAddresses>,
    status: watch::Receiver<DiscoveryStatus>,
    rejected: Option<RejectedPeer>,
    /// Another run with the key of this peer, and its address. The hub takes it.
    pub(crate) key_conflict: Option<(KeyConflict, IpAddr)>,
    paths: Paths,
    /// Updated by [`NetworkChannels::addresses`].
    own: OwnAddresses,
}

/// The last peer that could not join.
#[derive(Debug)]
struct RejectedPeer {
    address: IpAddr,
    problem: String,
    /// Time of its last attempt to connect.
    at: Instant,
}

/// A started network: its channels, its listen addresses, and the tasks to wait for at shutdown.
pub(crate) struct StartedNetwork {
    pub(crate) links: NetworkChannels,
    pub(crate) listen: Vec<SocketAddr>,
    /// Opens streams for requests to other peers.
    pub(crate) request_opener: RequestOpener,
    /// Streams that other peers have opened.
    pub(crate) incoming_requests: mpsc::Receiver<IncomingRequestStream>,
    pub(crate) tasks: Vec<JoinHandle<()>>,
}

/// The thread of the network tasks. It ends when this value is dropped.
///
/// On a runtime with several workers, each frame would also wake a second worker. And a slow HTTP request could delay
/// keep-alives.
pub(crate) struct NetworkThread {
    runtime: Handle,
    _running: DropGuard,
}

impl NetworkThread {
    pub(crate) fn spawn() -> io::Result<NetworkThread> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let dropped = CancellationToken::new();
        let network = NetworkThread { runtime: runtime.handle().clone(), _running: dropped.clone().drop_guard() };
        thread::Builder::new().name("scope-network".to_owned()).spawn(move || runtime.block_on(dropped.cancelled()))?;
        Ok(network)
    }

    /// Runs `work` on this thread. The tasks that it spawns run there too.
    pub(crate) fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.runtime.spawn(work)
    }
}

/// Starts to listen and to search for peers. `stop` ends the search. The links stay open until the [`NetworkChannels`] are dropped,
/// so that the hub can say goodbye.
///
/// # Errors
/// [`SwarmStartError`] if it cannot listen.
pub(crate) async fn start(
    swarm: swarm::Config,
    discovery: discovery::Config,
    advertised: Vec<SocketAddr>,
    state_dir: StateDir,
    stop: CancellationToken,
) -> Result<StartedNetwork, SwarmStartError> {
    let SwarmHandle { listens, addresses, commands, events, requests, incoming_requests, paths, task, .. } =
        swarm::start(swarm, CancellationToken::new()).await?;
    let (found_out, found) = mpsc::channel(FOUND_MAX);
    let (view, seen) = watch::channel(MeshAddresses::default());
    let (status_out, status) = watch::channel(DiscoveryStatus::default());
    let former_neighbours = Some(FormerNeighbours::read(Instant::now(), state_dir.clone(), &discovery));
    let looking = tokio::spawn(discovery::run(discovery, found_out, seen, status_out, stop));
    let history = JoinHistory::read(state_dir);
    let links = NetworkChannels {
        events,
        commands: Some(commands),
        found,
        next: Some(Input::WorkedEarlier(history.addresses.clone())),
        history: Some(history),
        former_neighbours,
        join_problem: JoinProblem::new(Instant::now()),
        zones: Zones::default(),
        links_seen: 0,
        listens: addresses,
        view,
        status,
        rejected: None,
        key_conflict: None,
        paths,
        own: OwnAddresses { advertised, interfaces: Vec::new() },
    };
    Ok(StartedNetwork {
        links,
        listen: listens,
        request_opener: requests,
        incoming_requests,
        tasks: vec![task, looking],
    })
}

impl NetworkChannels {
    /// Channels without a network behind them.
    #[cfg(test)]
    pub(crate) fn unconnected() -> NetworkChannels {
        NetworkChannels {
            events: mpsc::channel(1).1,
            commands: None,
            found: mpsc::channel(1).1,
            next: None,
            history: None,
            former_neighbours: None,
            join_problem: JoinProblem::new(Instant::now()),
            zones: Zones::default(),
            links_seen: 0,
            listens: watch::channel(Vec::new()).1,
            view: watch::channel(MeshAddresses::default()).0,
            status: watch::channel(DiscoveryStatus::default()).1,
            rejected: None,
            key_conflict: None,
            paths: Paths::default(),
            own: OwnAddresses::default(),
        }
    }

    /// Waits until [`NetworkChannels::next`] has an input. Waits for ever if the network has ended. Cancel safe.
    pub(crate) async fn readable(&mut self) {
        while self.next.is_none() {
            self.next = tokio::select! {
                Some(event) = self.events.recv() => self.input(event),
                Some(addresses) = self.found.recv() => Some(Input::Found(addresses)),
                else => std::future::pending().await,
            };
        }
    }

    /// The next input for the mesh, without waiting.
    pub(crate) fn next(&mut self) -> Option<Input> {
        if let Some(taken) = self.next.take() {
            return Some(taken);
        }
        while let Ok(event) = self.events.try_recv() {
            if let Some(input) = self.input(event) {
                return Some(input);
            }
        }
        None
    }

    /// Why peers cannot connect. A rejected peer comes first, because its message names the exact cause.
    pub(crate) fn problem(&self) -> Option<String> {
        let rejected = self.rejected.as_ref().filter(|rejected| rejected.at.elapsed() < REJECTED_PEER_SHOWN_FOR);
        rejected.map(|rejected| rejected.problem.clone()).or_else(|| self.join_problem.message(Instant::now()))
    }

    /// The message about network paths that lose large packets.
    pub(crate) fn packet_loss(&self) -> Option<String> {
        self.paths.packet_loss().map(|loss| loss.to_string())
    }

    fn reject_secret(&mut self, address: SocketAddr) {
        let problem = format!("{address} has a different secret or none: start both peers with the same --secret-file");
        self.reject(address, problem);
    }

    fn reject(&mut self, address: SocketAddr, problem: String) {
        self.rejected = Some(RejectedPeer { address: address.ip(), problem, at: Instant::now() });
    }

    /// Sends a command to the network driver. Does nothing once the driver has ended.
    pub(crate) async fn send(&mut self, mut command: NetworkCommand) {
        if let NetworkCommand::Dial { peer: Some(_), addresses } = &mut command {
            *addresses = self.zones.complete(std::mem::take(addresses));
        }
        if let Some(commands) = &self.commands
            && commands.send(command).await.is_err()
        {
            self.commands = None;
        }
    }

    /// The addresses at which other peers reach this peer. `None` if they have not changed since the last call.
    pub(crate) fn changed_addresses(&mut self) -> Option<Vec<SocketAddr>> {
        let has_changed = self.listens.has_changed().unwrap_or(false);
        has_changed.then(|| self.addresses())
    }

    /// The addresses at which other peers reach this peer, in the order in which they should try them.
    pub(crate) fn addresses(&mut self) -> Vec<SocketAddr> {
        self.own.interfaces = probe::host::networks();
        self.own.in_dial_order(&self.listens.borrow_and_update())
    }

    /// Gives discovery the addresses of all peers. Discovery registers the addresses of this peer in DNS, and removes
    /// those of dead peers.
    pub(crate) fn update_discovery(&self, peers: &[PeerStatus]) {
        let Some((me, others)) = peers.split_first() else { return };
        let of = |gone: bool| -> BTreeSet<SocketAddr> {
            let peers = others.iter().filter(|peer| (peer.life == PeerLiveness::Gone) == gone);
            peers.flat_map(|peer| peer.addresses.iter().copied()).collect()
        };
        let live = of(false);
        let local: BTreeSet<SocketAddr> =
            me.addresses.iter().copied().filter(|address| self.own.is_for_other_hosts(*address)).collect();
        let gone = of(true).into_iter().filter(|address| !live.contains(address) && !local.contains(address)).collect();
        let view = MeshAddresses { local, live, gone };
        self.view.send_if_modified(|old| std::mem::replace(old, view.clone()) != view);
    }

    /// Stores the neighbours for the next run, and dials those of the last run if discovery leads to no peer.
    pub(crate) fn update_former_neighbours(&mut self, peers: &[PeerStatus]) {
        let (Some(former), Some(commands)) = (&mut self.former_neighbours, &self.commands) else { return };
        for (peer, addresses) in former.update(Instant::now(), peers) {
            // If the queue is full, the next round repeats the dial.
            _ = commands.try_send(NetworkCommand::Dial { peer: Some(peer), addresses });
        }
    }

    /// The state of discovery.
    pub(crate) fn discovery(&self) -> DiscoveryStatus {
        self.status.borrow().clone()
    }
}

impl NetworkChannels {
    /// Converts an event to an input for the mesh. `None` if the mesh does not need it.
    fn input(&mut self, event: NetworkEvent) -> Option<Input> {
        self.join_problem.observe(Instant::now(), &event);
        match event {
            NetworkEvent::Up { peer, address, dialed } => {
                info!(%peer, %address, "connected");
                self.rejected.take_if(|rejected| rejected.address == address.ip());
                self.links_seen += 1;
                self.zones.learn(address);
                if let Some(history) = self.history.take_if(|_| dialed) {
                    tokio::task::spawn_blocking(move || history.add(address));
                }
                Some(Input::Up { peer, address, dialed })
            }
            NetworkEvent::PublisherUp { .. } => None, // only the network of a tenant reports it
            NetworkEvent::Down { peer, reason } => {
                info!(%peer, %reason, "disconnected");
                Some(Input::Down { peer })
            }
            NetworkEvent::Received { from, frame } => Some(Input::Received { from, frame }),
            NetworkEvent::Sent { to, bytes } => Some(Input::Sent { to, bytes }),
            NetworkEvent::Rtt { peer, rtt } => Some(Input::Rtt { peer, rtt }),
            NetworkEvent::DialFailed { peer, addresses, reason } => {
                debug!(?peer, ?addresses, %reason, "dial failed");
                if let (DialError::Secret, Some(address)) = (&reason, addresses.first()) {
                    self.reject_secret(*address);
                }
                Some(Input::DialFailed { peer, addresses, itself: matches!(reason, DialError::Itself) })
            }
            NetworkEvent::HandshakeFailed { address, .. } => {
                self.reject_secret(address); // the driver has logged it
                None
            }
            NetworkEvent::SameKey { address, conflict } => {
                self.key_conflict = Some((conflict, address.ip()));
                Some(Input::Tick) // wakes the hub
            }
            NetworkEvent::OtherVersion { address, agent } => {
                let own = concat!("scope/", env!("CARGO_PKG_VERSION"));
                let problem =
                    format!("{address} runs {agent}, which is incompatible with {own}: upgrade the older one");
                self.reject(address, problem);
                None
            }
        }
    }

    /// Converts an output of the mesh to a command for the network driver. `None` if the output is for the hub.
    pub(crate) fn command(&self, output: Output) -> Option<NetworkCommand> {
        match output {
            Output::Dial { peer, addresses } => Some(NetworkCommand::Dial { peer, addresses }),
            Output::Send { to, frame } => Some(NetworkCommand::Send { to, frame, links_seen: self.links_seen }),
            Output::Disconnect { peer, why } => {
                let ban = match why {
                    DisconnectReason::Unwanted => None,
                    DisconnectReason::Misbehaved(_) => Some(BAN),
                };
                Some(NetworkCommand::Disconnect { peer, ban })
            }
            Output::Changed { .. } | Output::Life { .. } | Output::Forgotten { .. } | Output::Superseded { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip::PeerId;

    use super::*;

    #[test]
    fn a_rejected_peer_is_a_problem_until_a_peer_at_its_address_connects() {
        let mut links = NetworkChannels::unconnected();
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        links.reject_secret(address("192.0.2.7:4030"));
        for (other, is_problem) in [("192.0.2.8:4030", true), ("192.0.2.7:50123", false)] {
            let peer = PeerId::from_bytes([1; 32]);
            links.input(NetworkEvent::Up { peer, address: address(other), dialed: false });
            assert_eq!(links.problem().is_some(), is_problem, "after {other} has connected");
        }
    }
}
