//! The task that owns the mesh of a tenant. Unlike the [hub of a host](crate::sandboxed::hub), it publishes nothing, and has a map only on demand.
//!
//! All tenants share the threads of one runtime. So the task works in short turns, and lets other tasks run between them.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossip::PeerId;
use gossip::mesh::{Input, Mesh, Output, PeerLiveness, ReachedLimit, Time};
use gossip_net::service::{StreamOpener, TenantAcceptor};
use gossip_net::swarm::NetworkEvent;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;
use topology::FactKey;
use tracing::debug;

use super::TenantSummary;
use super::assignments::Assignments;
use crate::sandboxed::hub::{Fetched, MapChannels, MeshMap, MeshTime, learn_settings};
use crate::sandboxed::network::{Links, LocalMeshStatus};
use crate::sandboxed::roster::{LEAVE_KEY, RosterFeed, SharedRoster};

/// A turn takes no further event or host after this time.
const TURN: Duration = Duration::from_millis(2);

/// A request to open the map.
pub(super) struct MapRequest {
    /// Takes the channels of the complete map.
    pub(super) response: oneshot::Sender<MapChannels>,
    /// The map is needed until the receiver of this channel is dropped.
    pub(super) open: oneshot::Sender<()>,
}

/// Owns the mesh of a tenant.
pub(super) struct TenantHub {
    time: MeshTime,
    mesh: Mesh,
    links: Links,
    acceptor: TenantAcceptor,
    assignments: Assignments,
    roster: RosterFeed,
    summary: watch::Sender<TenantSummary>,
    /// For each peer of the mesh, when this peer first learned of it. A later map needs this to find replaced hosts.
    known_since: BTreeMap<PeerId, Time>,
    /// The live peers, and the silent hosts that have not announced a leave.
    present: BTreeSet<PeerId>,
    /// Tells the [`TenantPeer`](super::TenantPeer) whether `present` has a peer.
    has_peers: Arc<AtomicBool>,
    requests: mpsc::Receiver<MapRequest>,
    map: Option<Box<OpenMap>>,
}

struct OpenMap {
    map: MeshMap,
    /// The channels of the map and their receiver, until the map is complete.
    unanswered: Option<(MapChannels, oneshot::Sender<MapChannels>)>,
    open: oneshot::Sender<()>,
}

enum WakeReason {
    Network(NetworkEvent),
    Timer,
    OpenMap(MapRequest),
    /// The map needs another turn to read the hosts.
    MapIncomplete,
    Fetched(Fetched),
    CloseMap,
}

impl TenantHub {
    /// The result is boxed, because a future that takes a value by move has room for two copies of it.
    pub(super) fn new(
        mesh: Mesh,
        links: Links,
        (acceptor, opener): (TenantAcceptor, StreamOpener),
        requests: mpsc::Receiver<MapRequest>,
        has_peers: Arc<AtomicBool>,
        roster: SharedRoster,
    ) -> Box<Self> {
        let time = MeshTime::start();
        let known_since = BTreeMap::new();
        let present = BTreeSet::new();
        Box::new(Self {
            time,
            mesh,
            links,
            acceptor,
            assignments: Assignments::new(opener),
            roster: RosterFeed::new(roster),
            summary: watch::Sender::default(),
            known_since,
            present,
            has_peers,
            requests,
            map: None,
        })
    }

    pub(super) fn summary(&self) -> watch::Receiver<TenantSummary> {
        self.summary.subscribe()
    }

    /// Runs until the network ends.
    pub(super) async fn run(mut self: Box<Self>) {
        while let Some(woken) = self.wait().await {
            let turn_end = self.time.now() + TURN;
            match woken {
                WakeReason::Network(event) => self.take_events(event, turn_end).await,
                WakeReason::Timer => self.handle(Input::Tick).await,
                WakeReason::OpenMap(MapRequest { response, open }) => {
                    let (map, channels) = MeshMap::new(self.known_since.clone(), self.roster.roster.clone());
                    self.map = Some(Box::new(OpenMap { map, unanswered: Some((channels, response)), open }));
                }
                WakeReason::MapIncomplete => {}
                WakeReason::Fetched(fetched) => {
                    if let Some(open) = &mut self.map {
                        open.map.store(self.time.now(), fetched);
                    }
                }
                WakeReason::CloseMap => self.map = None,
            }
            self.roster.maintain(self.time.now(), &self.mesh);
            self.update_map();
            self.summary.send_if_modified(TenantSummary::publish);
            if self.time.now() >= turn_end {
                yield_now().await;
            }
        }
    }

    /// `None` if the network has ended.
    async fn wait(&mut self) -> Option<WakeReason> {
        let report_due_at = self.map.as_ref().map(|open| open.map.report_due_at());
        let due = self.mesh.poll_timeout().into_iter().chain(report_due_at).min();
        let map = async {
            let Some(open) = self.map.as_deref_mut() else { return pending().await };
            if open.unanswered.is_some() && !open.open.is_closed() {
                return WakeReason::MapIncomplete;
            }
            tokio::select! {
                () = open.open.closed() => WakeReason::CloseMap,
                Some(fetched) = open.map.fetched() => WakeReason::Fetched(fetched),
            }
        };
        tokio::select! {
            event = self.links.event() => event.map(WakeReason::Network),
            () = self.time.sleep_until(due) => Some(WakeReason::Timer),
            Some(request) = self.requests.recv() => Some(WakeReason::OpenMap(request)),
            reason = map => Some(reason),
        }
    }

    /// Handles `first`, and further waiting events until the turn ends.
    async fn take_events(&mut self, first: NetworkEvent, turn_end: Time) {
        let mut next = Some(first);
        while let Some(event) = next {
            log_link(&event);
            if let Some(input) = self.links.input(event) {
                self.handle(input).await;
            }
            next = if self.time.now() < turn_end { self.links.try_event() } else { None };
        }
    }

    /// Gives an input to the mesh, and carries out its outputs.
    async fn handle(&mut self, input: Input) {
        self.mesh.handle(self.time.now(), input);
        while let Some(output) = self.mesh.poll_output() {
            self.observe(&output);
            if let Some(command) = self.links.command(output) {
                self.links.send(command).await;
            }
        }
    }

    /// Follows the peers of the mesh, and passes changes on to the map.
    fn observe(&mut self, output: &Output) {
        let now = self.time.now();
        self.roster.observe(now, &self.mesh, output);
        let map = self.map.as_mut().map(|open| &mut open.map);
        match *output {
            Output::Changed { ref interval, held, ref differences } => {
                let changes = differences.as_deref().unwrap_or_else(|| interval.changes_after(held));
                self.summary.send_modify(|summary| summary.observe(&self.mesh, interval.origin().peer, changes));
                self.assignments.observe(&self.mesh, interval.origin().peer, changes);
                learn_settings(&self.roster.roster.settings, changes);
                if let Some(map) = map {
                    map.take_changes(now, &self.mesh, interval.origin().peer, changes);
                }
            }
            Output::Life { peer, life } => {
                if let Some(map) = map {
                    map.update_life(now, &self.mesh, peer);
                }
                self.known_since.entry(peer).or_insert(now);
                self.summary.send_modify(|summary| summary.update_host(&self.mesh, peer));
                self.assignments.assign(&self.mesh);
                self.set_present(peer, life == PeerLiveness::Live || self.may_return(peer));
            }
            Output::Forgotten { peer } => {
                debug!(%peer, "peer forgotten");
                if let Some(map) = map {
                    map.forget(peer);
                }
                self.known_since.remove(&peer);
                self.summary.send_modify(|summary| summary.forget(&self.mesh, peer));
                self.assignments.forget(peer);
                self.set_present(peer, false);
            }
            // No other run has the key of this peer, so nothing supersedes it.
            Output::Superseded { .. } | Output::Dial { .. } | Output::Send { .. } | Output::Disconnect { .. } => {}
        }
    }

    /// Whether a silent peer is a host that has not announced a leave.
    fn may_return(&self, peer: PeerId) -> bool {
        let has = |key: &[u8]| self.mesh.entry(peer, key).is_some();
        has(FactKey::Host.to_string().as_bytes()) && !has(LEAVE_KEY)
    }

    fn set_present(&mut self, peer: PeerId, is_present: bool) {
        if is_present {
            self.present.insert(peer);
        } else {
            self.present.remove(&peer);
        }
        self.has_peers.store(!self.present.is_empty(), Ordering::Relaxed);
    }

    /// Reads further hosts into a new map, and sends the changes of the map to its readers.
    fn update_map(&mut self) {
        let Some(OpenMap { map, unanswered, .. }) = self.map.as_deref_mut() else { return };
        let turn_end = self.time.now() + TURN;
        let mut is_complete = false;
        while !is_complete && self.time.now() < turn_end {
            is_complete = !map.read_next(self.time.now(), &self.mesh);
        }
        // For an incomplete map, this spreads the resolution of the flows over the turns.
        map.send_cluster();
        let now = self.time.now();
        if !is_complete || !map.is_report_due(now) {
            return;
        }
        let peers = self.mesh.peers(now);
        map.follow_silent_hosts(now, &self.mesh, &peers);
        map.send_cluster();
        map.send_report(now, &peers, &status(&self.mesh, &self.acceptor));
        if let Some((channels, response)) = unanswered.take() {
            // If the caller has left, it has dropped the guard too.
            _ = response.send(channels);
        }
    }
}

/// The limits that the tenant has reached. The mesh's own texts about memory would blame one host, but this limit is for all of them.
fn status(mesh: &Mesh, acceptor: &TenantAcceptor) -> LocalMeshStatus {
    let is_memory = |limit: &_| matches!(limit, ReachedLimit::Memory { .. } | ReachedLimit::HostMemory { .. });
    let (of_memory, reached_limits): (Vec<_>, Vec<_>) = mesh.reached_limits().partition(is_memory);
    let memory_problem = (!of_memory.is_empty()).then(|| {
        format!(
            "the tenant is full (limit of bytes: {}), so facts are missing: stop scope on some hosts, or raise the limit with \
             `scope tenant limit NAME --max-bytes SIZE` on the service",
            mesh.limits().bytes_max
        )
    });
    let problems = acceptor.problem().into_iter().chain(memory_problem).collect();
    LocalMeshStatus { hides_self: true, problems, reached_limits, ..LocalMeshStatus::default() }
}

/// A service has thousands of links, so these lines are only for debugging.
fn log_link(event: &NetworkEvent) {
    match event {
        NetworkEvent::PublisherUp { peer, address } => debug!(%peer, %address, "host connected"),
        NetworkEvent::Up { peer, address, .. } => debug!(%peer, %address, "viewer connected"),
        NetworkEvent::Down { peer, reason } => debug!(%peer, %reason, "disconnected"),
        _ => {}
    }
}
