//! The parts of the network that a peer needs if it connects directly to other peers: discovery, its own addresses, and the
//! reasons why peers cannot join.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use gossip::PeerId;
use gossip::mesh::{PeerLiveness, PeerStatus};
use gossip_net::discovery::{self, DiscoveryStatus, MeshAddresses};
use gossip_net::swarm::{DialError, NetworkCommand, NetworkEvent, Paths};
use limits::UntrustedAddresses;
use state_dir::StateDir;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::former_neighbours::FormerNeighbours;
use super::join_history::JoinHistory;
use super::join_problem::JoinProblem;
use super::lost_neighbours::LostNeighbours;
use super::own_addresses::OwnAddresses;
use super::refusals::Refusals;
use super::{Links, LocalMeshStatus, Zones};
use crate::shared::config::MeshConfig;
use crate::shared::interfaces::read_interfaces;

/// Maximum number of discovery results that wait for the hub. Each result is the list of addresses from one lookup.
const FOUND_MAX: usize = 16;

/// A rejected peer is shown as a problem for this time after its last attempt to connect.
const REJECTED_PEER_SHOWN_FOR: Duration = Duration::from_secs(300);

/// Maximum number of rejected peers that are shown. A further one replaces the oldest.
const REJECTED_PEERS_MAX: usize = 8;

/// Interval at which the interfaces are read again. The driver reports only changes of the addresses that it listens on.
const INTERFACES_INTERVAL: Duration = Duration::from_secs(60);

/// The problem during the rotation of a secret.
const OVERLAP: &str =
    "the old secret and the old operator key still work: when all hosts have overlap.secret, replace it by join.secret";

/// The state of discovery and of the attempts to join.
#[derive(Debug)]
pub(crate) struct DirectNetwork {
    pub(super) found: mpsc::Receiver<Vec<SocketAddr>>,
    /// `None` after the first successful dial.
    history: Option<JoinHistory>,
    join_problem: JoinProblem,
    /// `None` if the peer stays on this machine.
    former_neighbours: Option<FormerNeighbours>,
    lost_neighbours: LostNeighbours,
    pub(super) zones: Zones,
    listens: watch::Receiver<Vec<SocketAddr>>,
    view: watch::Sender<MeshAddresses>,
    status: watch::Receiver<DiscoveryStatus>,
    /// At most one for each address, the newest first.
    rejected: Vec<RejectedPeer>,
    pub(super) refusals: Refusals,
    untrusted: UntrustedAddresses,
    interfaces_read_at: Instant,
    /// Whether the peer accepts two secrets.
    has_overlap: bool,
    paths: Paths,
    /// Updated by [`DirectNetwork::addresses`].
    own: OwnAddresses,
}

/// A peer that could not join.
#[derive(Debug)]
struct RejectedPeer {
    address: IpAddr,
    problem: String,
    /// Time of its last attempt to connect.
    at: Instant,
}

impl DirectNetwork {
    /// `listens` and `paths` come from the driver. Also returns the search for peers, which runs until `stop` is cancelled.
    pub(crate) fn new(
        config: &MeshConfig,
        state_dir: &StateDir,
        listens: watch::Receiver<Vec<SocketAddr>>,
        paths: Paths,
        stop: CancellationToken,
    ) -> (Self, impl Future<Output = ()> + use<>) {
        let (found_out, found) = mpsc::channel(FOUND_MAX);
        let (view, seen) = watch::channel(MeshAddresses::default());
        let (status_out, status) = watch::channel(DiscoveryStatus::default());
        // An earlier run may have had neighbours on other machines.
        let is_local = config.discovery.peers.is_empty()
            && config.listen.iter().all(|address| address.ip().to_canonical().is_loopback());
        let has_overlap = config.secret.as_ref().is_some_and(|secret| secret.previous().is_some());
        if has_overlap {
            tracing::warn!("{OVERLAP}");
        }
        let network = Self {
            found,
            history: Some(JoinHistory::read(state_dir.clone())),
            former_neighbours: (!is_local)
                .then(|| FormerNeighbours::read(Instant::now(), state_dir.clone(), &config.discovery)),
            lost_neighbours: LostNeighbours::default(),
            join_problem: JoinProblem::new(Instant::now()),
            zones: Zones::default(),
            listens,
            view,
            status,
            rejected: Vec::new(),
            refusals: Refusals::default(),
            untrusted: config.untrusted.clone(),
            has_overlap,
            interfaces_read_at: Instant::now(),
            paths,
            own: OwnAddresses { advertised: config.advertise.clone(), interfaces: Vec::new() },
        };
        (network, discovery::run(config.discovery.clone(), config.untrusted.clone(), found_out, seen, status_out, stop))
    }

    #[cfg(test)]
    pub(super) fn unconnected() -> Self {
        Self {
            found: mpsc::channel(1).1,
            history: None,
            former_neighbours: None,
            lost_neighbours: LostNeighbours::default(),
            join_problem: JoinProblem::new(Instant::now()),
            zones: Zones::default(),
            listens: watch::channel(Vec::new()).1,
            view: watch::channel(MeshAddresses::default()).0,
            status: watch::channel(DiscoveryStatus::default()).1,
            rejected: Vec::new(),
            refusals: Refusals::default(),
            untrusted: UntrustedAddresses::default(),
            has_overlap: false,
            interfaces_read_at: Instant::now(),
            paths: Paths::default(),
            own: OwnAddresses::default(),
        }
    }

    /// The addresses through which earlier runs have joined.
    pub(super) fn worked_earlier(&self) -> Vec<SocketAddr> {
        self.history.as_ref().map_or_default(|history| history.addresses.clone())
    }

    /// Follows the links and the failed attempts to connect.
    pub(super) fn observe(&mut self, event: &NetworkEvent) {
        self.join_problem.observe(Instant::now(), event);
        self.refusals.observe(Instant::now(), event);
        match *event {
            NetworkEvent::Up { address, dialed, .. } => {
                self.rejected.retain(|rejected| rejected.address != address.ip());
                self.zones.learn(address);
                if let Some(history) = self.history.take_if(|_| dialed) {
                    tokio::task::spawn_blocking(move || history.add(address));
                }
            }
            NetworkEvent::DialFailed { ref addresses, reason: DialError::Secret, .. } => {
                if let Some(address) = addresses.first() {
                    self.reject_secret(*address);
                }
            }
            // The driver has logged it.
            NetworkEvent::HandshakeFailed { address, reason: DialError::Secret } => self.reject_secret(address),
            NetworkEvent::OtherVersion { address, ref agent } => {
                let own = concat!("scope/", env!("CARGO_PKG_VERSION"));
                let problem =
                    format!("{} runs {agent}, which is incompatible with {own}: upgrade the older one", address.ip());
                self.reject(address, problem);
            }
            _ => {}
        }
    }

    fn reject_secret(&mut self, address: SocketAddr) {
        let problem = format!("{address} has a different secret or none: start both peers with the same --secret-file");
        self.reject(address, problem);
    }

    fn reject(&mut self, address: SocketAddr, problem: String) {
        self.rejected.retain(|rejected| rejected.address != address.ip());
        self.rejected.insert(0, RejectedPeer { address: address.ip(), problem, at: Instant::now() });
        self.rejected.truncate(REJECTED_PEERS_MAX);
    }

    /// Adds the problems of the network and the state of discovery to `status`.
    pub(super) fn describe(&self, status: &mut LocalMeshStatus) {
        status.problems.extend(self.problems());
        status.problems.extend(self.refusals.problems());
        status.problems.extend(self.has_overlap.then(|| OVERLAP.to_owned()));
        let loss = self.paths.packet_loss();
        status.faults.loses_large_packets = loss.is_some();
        status.problems.extend(loss.map(|loss| loss.to_string()));
        status.discovery = self.status.borrow().clone();
    }

    /// Why peers cannot connect. Rejected peers replace the general message, because they name the exact cause.
    fn problems(&self) -> Vec<String> {
        let recent = self.rejected.iter().filter(|rejected| rejected.at.elapsed() < REJECTED_PEER_SHOWN_FOR);
        let mut problems: Vec<_> = recent.map(|rejected| rejected.problem.clone()).collect();
        problems.sort_unstable();
        match problems.len() {
            0 => problems.extend(self.join_problem.message(Instant::now())),
            REJECTED_PEERS_MAX => problems.push("further peers may have been rejected: see the log".to_owned()),
            _ => {}
        }
        problems
    }

    /// The addresses at which other peers reach this peer. `None` if they have not changed since the last call.
    pub(super) fn changed_addresses(&mut self) -> Option<Vec<SocketAddr>> {
        if self.interfaces_read_at.elapsed() >= INTERFACES_INTERVAL {
            self.interfaces_read_at = Instant::now();
            read_interfaces(&self.untrusted);
        }
        let has_changed = self.listens.has_changed().unwrap_or(false);
        has_changed.then(|| self.addresses())
    }

    /// The addresses at which other peers reach this peer, in the order in which they should try them.
    pub(crate) fn addresses(&mut self) -> Vec<SocketAddr> {
        self.own.interfaces = read_interfaces(&self.untrusted);
        self.own.in_dial_order(&self.listens.borrow_and_update())
    }

    /// Gives discovery the addresses of all peers. Discovery registers the addresses of this peer in DNS, and removes
    /// those of dead peers.
    pub(super) fn update_discovery(&self, peers: &[PeerStatus]) {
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

    /// Stores the neighbours for the next run, and dials those of the last run if discovery leads to no peer. Also dials those that a
    /// partition has cut off.
    pub(super) fn update_former_neighbours(
        &mut self,
        peers: &[PeerStatus],
        has_left: impl Fn(PeerId) -> bool,
        links: &Links,
    ) {
        let now = Instant::now();
        let of_last_run = self.former_neighbours.iter_mut().flat_map(|former| former.update(now, peers));
        for (peer, addresses) in of_last_run.chain(self.lost_neighbours.update(now, peers, has_left)) {
            // If the queue is full, the next round repeats the dial.
            links.try_send(NetworkCommand::Dial { peer: Some(peer), addresses });
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip::PeerId;

    use super::*;

    #[test]
    fn a_rejected_peer_is_a_problem_until_a_peer_at_its_address_connects() {
        let mut network = DirectNetwork::unconnected();
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        network.reject_secret(address("192.0.2.7:4030"));
        for (other, is_problem) in [("192.0.2.8:4030", true), ("192.0.2.7:50123", false)] {
            let peer = PeerId::from_bytes([1; 32]);
            network.observe(&NetworkEvent::Up { peer, address: address(other), dialed: false });
            assert_eq!(!network.problems().is_empty(), is_problem, "after {other} has connected");
        }
    }
}
