//! Builds what people see of a mesh: the cluster, and the report about the peers. Both follow from the outputs of the mesh. So
//! the hub of a host and the hub of a [tenant](crate::sandboxed::tenant) share this code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use gossip::mesh::{Mesh, PeerLiveness, PeerStatus, Time};
use gossip::{EntryChange, PeerId};
use tokio::sync::{mpsc, watch};
use topology::cluster::ClusterWriter;
use topology::cluster::objects::NodeState;
use topology::model::clock_offset::ClockMeasurement;
use topology::model::codec::{self, DecodeError};
use topology::model::fact::Fact;
use topology::model::graph::FactChange;
use topology::model::metrics::MetricBlock;
use topology::{Cluster, HostId, Timestamp};
use tracing::debug;
use ui::{FetchedMetrics, MeshReport};

use super::clocks::MeshClocks;
use super::departures::{Departures, SilentHost};
use super::mesh_report::forgotten_peer;
use super::{LocalMeshStatus, wall_clock};
use crate::sandboxed::roster::{Overlay, SharedRoster, host_liveness};

/// Maximum number of fetched metrics that wait for the hub. If the queue is full, the fetching tasks wait.
const FETCHED_MAX: usize = 64;

/// Minimum time between two reports about the mesh. A change of a peer's liveness is reported at once.
const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Owns the writer of the cluster.
pub(crate) struct MeshMap {
    writer: ClusterWriter,
    /// Whether the cluster has changed since it was last sent to its readers.
    is_changed: bool,
    /// For each peer of the mesh, its host id in the cluster.
    host_ids: BTreeMap<PeerId, HostId>,
    /// Peers that the mesh had before this map existed, and whose entries are not read yet.
    unread: BTreeSet<PeerId>,
    departures: Departures,
    roster: SharedRoster,
    overlay: Overlay,
    pub(super) clocks: MeshClocks,
    /// Time of the last report about the mesh. Zero means that a new report is due.
    reported: Time,
    cluster: watch::Sender<Cluster>,
    peers: watch::Sender<Arc<MeshReport>>,
    fetched_metrics: mpsc::Receiver<FetchedMetrics>,
}

/// The ends of the map's channels for the web server.
pub(crate) struct MapChannels {
    /// Takes the metrics of other hosts.
    pub(crate) metrics: mpsc::Sender<FetchedMetrics>,
    /// The hosts whose clocks the web server must measure.
    pub(crate) clock_requests: ui::ClockRequests,
    /// The current cluster.
    pub(crate) cluster: watch::Receiver<Cluster>,
    /// The current report of the mesh.
    pub(crate) peers: watch::Receiver<Arc<MeshReport>>,
}

/// A result that the web server has got from another host.
pub(crate) enum Fetched {
    MetricBlock(FetchedMetrics),
    /// `None` if the host has not responded.
    Clock(HostId, Option<ClockMeasurement>),
}

impl MeshMap {
    /// Creates an empty map. `known_since` has the peers that the mesh knows already, each with the time when it first learned
    /// of them. [`MeshMap::read_next`] adds their hosts.
    pub(crate) fn new(known_since: BTreeMap<PeerId, Time>, roster: SharedRoster) -> (Self, MapChannels) {
        let (metrics, fetched_metrics) = mpsc::channel(FETCHED_MAX);
        let (cluster, published) = watch::channel(Cluster::default());
        let (peers, reports) = watch::channel(Arc::default());
        let (clocks, clock_requests) = MeshClocks::new();
        let map = Self {
            writer: ClusterWriter::default(),
            is_changed: false,
            host_ids: BTreeMap::new(),
            unread: known_since.keys().copied().collect(),
            departures: Departures::new(known_since),
            roster,
            overlay: Overlay::default(),
            clocks,
            reported: Time::ZERO,
            cluster,
            peers,
            fetched_metrics,
        };
        (map, MapChannels { metrics, clock_requests, cluster: published, peers: reports })
    }

    /// Adds one of the peers that the mesh had before this map. Returns `false` if none is left.
    pub(crate) fn read_next(&mut self, now: Time, mesh: &Mesh) -> bool {
        let Some(peer) = self.unread.pop_first() else { return false };
        self.update_life(now, mesh, peer);
        self.take_changes(now, mesh, peer, &mesh.entries(peer));
        true
    }

    /// Applies the new entries of another peer, and compares its clock with ours if they contain a summary.
    pub(crate) fn take_changes(&mut self, now: Time, mesh: &Mesh, peer: PeerId, changes: &[EntryChange]) {
        if self.unread.contains(&peer) {
            return;
        }
        self.departures.observe(peer, changes);
        if self.departures.contains(peer) {
            return;
        }
        let host = self.host_id(peer);
        let mut facts = changes.iter().filter_map(decode).collect::<Vec<_>>();
        if self.overlay.has(&host) {
            // The last facts stay until the mesh can replace them.
            if mesh.entry(peer, b"host").is_none() {
                return;
            }
            self.drop_host(&host);
            self.update_life(now, mesh, peer);
            facts = mesh.entries(peer).iter().filter_map(decode).collect();
        }
        let summary_time = facts.iter().find_map(summary_time);
        self.apply(&host, facts);
        if let Some(read) = summary_time {
            self.clocks.observe_summary(now, &host, read, wall_clock());
            self.writer.set_clock(&host, self.clocks.offset(&host));
        }
    }

    pub(super) fn apply(&mut self, host: &HostId, changes: Vec<FactChange>) {
        // A peer that has published no facts (`--no-probe`) is not shown as a host.
        if changes.is_empty() {
            return;
        }
        self.writer.apply(host, changes);
        self.is_changed = true;
    }

    /// Stores the new liveness of a peer. Puts a departed host back on the map if its peer is live again.
    pub(crate) fn update_life(&mut self, now: Time, mesh: &Mesh, peer: PeerId) {
        if self.departures.note_life(now, peer, mesh.life(peer)) {
            self.take_changes(now, mesh, peer, &mesh.entries(peer));
        }
        let host = self.host_id(peer);
        let life = self.roster.lock().life(&host).unwrap_or_else(|| host_liveness(now, mesh, peer));
        debug!(peer = %host, ?life, "liveness changed");
        self.writer.set_life(&host, life);
        self.is_changed = true;
        self.reported = Time::ZERO; // sends a report at once
    }

    /// Whether a peer has announced its leave, or was removed or replaced.
    pub(crate) fn has_departed(&self, peer: PeerId) -> bool {
        self.departures.contains(peer)
    }

    /// Removes a peer that the mesh has forgotten. An expected host stays, with the facts that the roster has.
    pub(crate) fn forget(&mut self, peer: PeerId) {
        self.unread.remove(&peer);
        self.departures.forget(peer);
        if let Some(host) = self.host_ids.remove(&peer) {
            self.drop_host(&host);
            self.overlay.apply(&self.roster.lock(), &mut self.writer);
        }
    }

    fn drop_host(&mut self, host: &HostId) {
        self.overlay.release(host);
        self.writer.forget(host);
        self.is_changed = true;
    }

    /// Stores new metrics of this host.
    pub(super) fn add_metrics(&mut self, host: &HostId, blocks: Vec<MetricBlock>) {
        self.writer.add_metrics(host, blocks);
        self.is_changed = true;
    }

    /// Waits for a result of the web server. `None` if no result will come. Cancel safe.
    pub(crate) async fn fetched(&mut self) -> Option<Fetched> {
        tokio::select! {
            Some(metrics) = self.fetched_metrics.recv() => Some(Fetched::MetricBlock(metrics)),
            Some((host, measured)) = self.clocks.results.recv() => Some(Fetched::Clock(host, measured)),
            else => None,
        }
    }

    /// Stores a result of the web server.
    pub(crate) fn store(&mut self, now: Time, fetched: Fetched) {
        match fetched {
            Fetched::MetricBlock(FetchedMetrics { host, history }) => self.writer.set_metrics(&host, history),
            Fetched::Clock(host, measured) => {
                self.clocks.observe_round_trip(now, &host, measured);
                self.writer.set_clock(&host, self.clocks.offset(&host));
            }
        }
        self.is_changed = true;
    }

    /// Sends the cluster to its readers, if it has changed. Then returns the previous cluster.
    pub(crate) fn send_cluster(&mut self) -> Option<Cluster> {
        std::mem::take(&mut self.is_changed).then(|| {
            self.writer.set_time(wall_clock());
            self.cluster.send_replace(self.writer.cluster())
        })
    }

    /// The cluster that was last sent.
    pub(super) fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    pub(crate) fn is_report_due(&self, now: Time) -> bool {
        now >= self.report_due_at()
    }

    pub(crate) fn report_due_at(&self) -> Time {
        self.reported + REPORT_EVERY
    }

    /// Shows the silent hosts of the roster, and removes the hosts that will not return and the objects that have been stale for too long.
    pub(crate) fn follow_silent_hosts(&mut self, now: Time, mesh: &Mesh, peers: &[PeerStatus]) {
        self.is_changed |= self.writer.set_time(wall_clock());
        self.roster.advance();
        self.is_changed |= self.overlay.apply(&self.roster.lock(), &mut self.writer);
        let of_mesh = peers.iter().filter(|peer| peer.life != PeerLiveness::Live).map(|peer| peer.origin.peer);
        let of_roster = self.overlay.hosts().filter_map(|host| host.as_str().parse().ok());
        let silent: BTreeSet<PeerId> = of_mesh.filter(|peer| !self.has_departed(*peer)).chain(of_roster).collect();
        let (writer, roster, cluster) = (&self.writer, &self.roster, self.cluster());
        let silent = silent.into_iter().filter_map(|peer| silent_host(now, mesh, peer, writer, roster, &cluster));
        let host_fact = |peer| Some(&*writer.host(self.host_ids.get(&peer)?)?.graph.host);
        for peer in self.departures.find_new(now, (mesh, peers), silent.collect(), host_fact) {
            let host = crate::shared::host_id(peer);
            self.roster.lock().remove(&host);
            self.drop_host(&host);
        }
    }

    /// Sends the report about the mesh to its readers. `peers` is the result of [`Mesh::peers`].
    pub(crate) fn send_report(&mut self, now: Time, peers: &[PeerStatus], status: &LocalMeshStatus) {
        self.reported = now;
        let host_ids: Vec<HostId> = peers.iter().map(|peer| self.host_id(peer.origin.peer)).collect();
        let cluster = self.cluster();
        let mut report = status.report(wall_clock(), (peers, &host_ids), &cluster);
        report.mesh.problems.extend(self.roster.lock().problem());
        let forgotten = self.overlay.hosts().filter(|host| !host_ids.contains(host));
        report.peers.extend(forgotten.filter_map(|host| forgotten_peer(report.at, cluster.host(host)?)));
        self.clocks.complete_report(now, &cluster, &mut report);
        self.peers.send_replace(Arc::new(report));
    }

    pub(super) fn host_id(&mut self, peer: PeerId) -> HostId {
        self.host_ids.entry(peer).or_insert_with(|| crate::shared::host_id(peer)).clone()
    }
}

/// `None` if the peer responds again. `cluster` has the objects of Kubernetes.
fn silent_host<'a>(
    now: Time,
    mesh: &Mesh,
    peer: PeerId,
    writer: &'a ClusterWriter,
    roster: &SharedRoster,
    cluster: &Cluster,
) -> Option<SilentHost<'a>> {
    let id = crate::shared::host_id(peer);
    let entry = writer.host(&id);
    let last_contact = entry.map_or_else(|| host_liveness(now, mesh, peer), |entry| entry.life).stale()?.since?;
    let removal = if roster.settings.changes().borrow().removed_at(&id, wall_clock()) >= Some(last_contact) {
        Some("somebody has removed it")
    } else {
        let node = entry.and_then(|entry| cluster.objects().node_of(&entry.graph));
        (node == Some(NodeState::Deleted)).then_some("its Kubernetes node was deleted")
    };
    let last_seen = now.saturating_sub(Duration::from_millis(wall_clock().0.saturating_sub(last_contact.0)));
    Some(SilentHost { peer, host: entry.map(|entry| &*entry.graph.host), last_seen, removal })
}

fn summary_time(change: &FactChange) -> Option<Timestamp> {
    let FactChange::Put(fact) = change else { return None };
    if let Fact::Summary(summary) = **fact { Some(summary.at) } else { None }
}

/// Decodes a change. `None` if this release cannot decode the change, for example because a newer release has published
/// a new kind of fact.
fn decode(change: &EntryChange) -> Option<FactChange> {
    match codec::decode_change(change.key.as_bytes(), change.value.as_deref()) {
        Ok(change) => Some(change),
        Err(DecodeError::UnknownKey) => None,
        Err(error) => {
            // This is not a warning, because a newer release may send such a fact every few seconds.
            debug!(key = %change.key, %error, "fact skipped");
            None
        }
    }
}
