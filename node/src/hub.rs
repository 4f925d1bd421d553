//! The hub connects the probes, the mesh and the cluster. It publishes the facts of this host in the mesh, receives the
//! facts of other hosts, and builds the cluster from both. One task owns the state of the mesh and the writer of the
//! cluster. Readers get the finished cluster and never wait for the hub.
//!
//! ```text
//! probes ──ProbeUpdate──▶ LocalFacts ──own facts, at once───────────────────▶ ┌───────────────┐
//!                             └──▶ PublishQueue ──▶ ┌──────┐                  │ ClusterWriter │ ──▶ Cluster
//! network ──NetworkEvent────────────────Input─────▶ │ Mesh │ ─others' facts─▶ └───────────────┘
//!    ▲                                              └──────┘
//!    └──────NetworkCommand──────────────Output─────────┘
//! ```
//!
//! The hub decodes frames and merges facts itself, so that the network task only has to transfer bytes.

mod clock_steps;
mod clocks;
mod copied_key;
mod departures;
mod dial_back;
mod gauges;
mod local_facts;
mod mesh_report;
mod new_relations;
mod publish;
mod revoked_logins;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossip::mesh::{Input, Mesh, Output, PeerLiveness, Time};
use gossip::{Interval, PublishQueue, Version};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use topology::clock_offset::ClockMeasurement;
use topology::cluster::ClusterWriter;
use topology::fact::Fact;
use topology::graph::FactChange;
use topology::{Cluster, FactKey, HostId, Timestamp, codec};
use tracing::{debug, info};

use crate::metrics::PeerMetrics;
use crate::network::NetworkChannels;
use clocks::MeshClocks;
pub(crate) use copied_key::CopiedKey;
use departures::Departures;
pub(crate) use dial_back::DialBackSync;
use gauges::SummarySchedule;
use local_facts::LocalFacts;
pub(crate) use mesh_report::LocalMeshStatus;
use probe::ProbeUpdate;
use probe::schedule::read_clocks;
use publish::Publisher;
pub(crate) use revoked_logins::RevokedLoginSync;

/// Maximum number of updates that wait for the hub. If the queue is full, the probes wait.
const UPDATES_MAX: usize = 64;

/// Maximum number of probe updates, or of network events, that are processed together. A burst of this size causes only
/// one new cluster.
const BATCH_MAX: usize = 32;

/// Minimum time between two reports about the mesh. A change of a peer's liveness is reported at once.
const REPORT_EVERY: Duration = Duration::from_secs(1);

/// Value of the mesh's clock when this peer starts. It is not zero, because the mesh also stores times before the start,
/// such as the time of another peer's last message.
pub(crate) const MESH_TIME_AT_START: Time = Duration::from_secs(24 * 3600);

// Every value that can be published can also be decoded.
const _: () = assert!(gossip::VALUE_BYTES_MAX == codec::VALUE_BYTES_MAX);

/// Owns the state of the mesh and the writer of the cluster.
pub(crate) struct Hub {
    started: Instant,
    mesh: Mesh,
    links: NetworkChannels,
    copied_key: CopiedKey,
    departures: Departures,
    /// For each peer of the mesh, its host id in the cluster.
    host_ids: BTreeMap<gossip::PeerId, HostId>,
    local_facts: LocalFacts,
    publisher: Publisher,
    summaries: SummarySchedule,
    clocks: MeshClocks,
    revoked_logins: RevokedLoginSync,
    dial_back: DialBackSync,
    metrics: PeerMetrics,
    writer: ClusterWriter,
    /// Whether the cluster has changed since it was last sent to its readers.
    cluster_changed: bool,
    mesh_status: LocalMeshStatus,
    /// Time of the last report about the mesh. Zero means that a new report is due.
    reported: Time,
    cluster: watch::Sender<Cluster>,
    remote_watch: topology::resolve::RemoteWatch,
    /// The connections probe takes these flows.
    pub(crate) flows_to_mark: probe::connections::FlowsToMark,
    peers: watch::Sender<Arc<ui::MeshReport>>,
    updates: mpsc::Receiver<ProbeUpdate>,
    fetched_gauges: mpsc::Receiver<ui::FetchedGauges>,
}

/// The ends of the hub's channels for the probes and the readers.
pub(crate) struct HubChannels {
    /// Takes the updates of the probes.
    pub(crate) updates: mpsc::Sender<ProbeUpdate>,
    /// Takes the gauges of other hosts.
    pub(crate) gauges: mpsc::Sender<ui::FetchedGauges>,
    /// The hosts whose clocks the web server must measure.
    pub(crate) clock_requests: ui::ClockRequests,
    /// The current cluster.
    pub(crate) cluster: watch::Receiver<Cluster>,
    /// The current report of the mesh.
    pub(crate) peers: watch::Receiver<Arc<ui::MeshReport>>,
}

enum WakeReason {
    Updates(usize),
    Gauges(ui::FetchedGauges),
    Clock(HostId, Option<ClockMeasurement>),
    Network,
    RevokedLogins,
    DialBackCalls,
    Timer,
}

impl Hub {
    /// Creates a hub. `started` is the instant that corresponds to [`MESH_TIME_AT_START`].
    pub(crate) fn new(
        mesh: Mesh,
        started: Instant,
        links: NetworkChannels,
        mesh_status: LocalMeshStatus,
        metrics: PeerMetrics,
        copied_key: CopiedKey,
        (revoked_logins, dial_back): (RevokedLoginSync, DialBackSync),
    ) -> (Self, HubChannels) {
        let (updates, received) = mpsc::channel(UPDATES_MAX);
        let (gauges, fetched_gauges) = mpsc::channel(UPDATES_MAX);
        let (cluster, published) = watch::channel(Cluster::default());
        let (peers, reports) = watch::channel(Arc::default());
        let (clocks, clock_requests) = MeshClocks::new();
        let hub = Self {
            started,
            publisher: Publisher::new(PublishQueue::new(mesh.limits(), MESH_TIME_AT_START)),
            mesh,
            links,
            copied_key,
            departures: Departures::default(),
            host_ids: BTreeMap::new(),
            local_facts: LocalFacts::default(),
            summaries: SummarySchedule::default(),
            clocks,
            revoked_logins,
            dial_back,
            metrics,
            writer: ClusterWriter::default(),
            cluster_changed: false,
            remote_watch: topology::resolve::RemoteWatch::default(),
            flows_to_mark: probe::connections::FlowsToMark::default(),
            mesh_status,
            reported: Time::ZERO,
            cluster,
            peers,
            updates: received,
            fetched_gauges,
        };
        (hub, HubChannels { updates, gauges, clock_requests, cluster: published, peers: reports })
    }

    /// Runs until `stop` is cancelled. Cancels it if this peer needs a new key. Says goodbye if `stopped_by_user` is cancelled too.
    pub(crate) async fn run(mut self, stop: CancellationToken, stopped_by_user: CancellationToken) {
        self.perform().await;
        self.report();
        let mut updates = Vec::with_capacity(BATCH_MAX);
        let mut has_probes = true;
        while let Some(woken) = stop.run_until_cancelled(self.wait(&mut updates, has_probes)).await {
            self.follow_own_clock();
            match woken {
                WakeReason::Updates(0) => has_probes = false, // All probes have ended. Their last facts stay.
                WakeReason::Updates(_) => {
                    for update in updates.drain(..) {
                        self.metrics.observe(&update);
                        self.local_facts.take(update);
                    }
                    self.store_local_gauges();
                    self.publish(self.now());
                }
                WakeReason::Gauges(fetched) => self.store_fetched_gauges(fetched),
                WakeReason::Clock(host, measured) => self.store_clock(&host, measured),
                WakeReason::Network => self.take_events(),
                WakeReason::RevokedLogins => self.publish_revoked_logins(),
                WakeReason::DialBackCalls => self.publish_dial_back_calls(),
                WakeReason::Timer => {
                    self.publish(self.now());
                    self.mesh.handle(self.now(), Input::Tick);
                }
            }
            self.perform().await;
            if self.copied_key.needs_new_key {
                return stop.cancel();
            }
            self.send_cluster();
            if self.now() >= self.reported + REPORT_EVERY {
                self.report();
            }
        }
        if stopped_by_user.is_cancelled() {
            self.say_goodbye().await;
        }
    }

    /// Sends the cluster to its readers, if it has changed.
    fn send_cluster(&mut self) {
        if std::mem::take(&mut self.cluster_changed) {
            let (host, cluster) = (self.host_id(self.mesh.origin().peer), self.writer.cluster());
            let before = self.cluster.send_replace(cluster.clone());
            self.flows_to_mark.add(self.remote_watch.compare(&host, &before, &cluster));
        }
    }

    async fn wait(&mut self, updates: &mut Vec<ProbeUpdate>, has_probes: bool) -> WakeReason {
        let due = self.mesh.poll_timeout().into_iter().chain(self.publisher.poll_timeout()).min();
        let due = due.map(|at| self.started + at.saturating_sub(MESH_TIME_AT_START));
        let timer = async {
            match due {
                Some(due) => tokio::time::sleep_until(due.into()).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            count = self.updates.recv_many(updates, BATCH_MAX), if has_probes => WakeReason::Updates(count),
            Some(fetched) = self.fetched_gauges.recv() => WakeReason::Gauges(fetched),
            Some((host, measured)) = self.clocks.results.recv() => WakeReason::Clock(host, measured),
            () = self.links.readable() => WakeReason::Network,
            () = self.revoked_logins.changed() => WakeReason::RevokedLogins,
            () = self.dial_back.changed() => WakeReason::DialBackCalls,
            () = timer => WakeReason::Timer,
        }
    }

    fn now(&self) -> Time {
        MESH_TIME_AT_START + self.started.elapsed()
    }

    fn take_events(&mut self) {
        for _ in 0..BATCH_MAX {
            let Some(input) = self.links.next() else { return };
            let has_link_ended = matches!(input, Input::Down { .. });
            self.mesh.handle(self.now(), input);
            if let Some((conflict, address)) = self.links.key_conflict.take() {
                self.copied_key.on_conflict(self.now(), conflict, Some(address));
            }
            // Frames for this link may still wait. The hub sends them first, so that the next link does not get them.
            if has_link_ended {
                return;
            }
        }
    }

    /// Carries out the outputs of the mesh.
    async fn perform(&mut self) {
        while let Some(output) = self.mesh.poll_output() {
            match output {
                Output::Changed { interval, held, differences } => {
                    self.apply_remote_interval(&interval, held, differences.as_deref());
                }
                Output::Life { peer, life } => self.note_peer_life(peer, life),
                Output::Forgotten { peer } => {
                    let host = self.host_id(peer);
                    info!(peer = %host, "peer forgotten");
                    self.host_ids.remove(&peer);
                    self.departures.forget(peer);
                    self.writer.forget(&host);
                    self.cluster_changed = true;
                }
                Output::Superseded { epoch, statement } => self.superseded(self.now(), epoch, statement.as_deref()),
                Output::Dial { .. } | Output::Send { .. } | Output::Disconnect { .. } => {
                    if let Some(command) =
                        self.links.command(output).and_then(|it| self.copied_key.filter(self.now(), it))
                    {
                        self.links.send(command).await;
                    }
                }
            }
        }
    }

    /// Applies the new facts of another peer.
    fn apply_remote_interval(
        &mut self,
        interval: &Interval,
        held: Version,
        differences: Option<&[gossip::EntryChange]>,
    ) {
        let host = self.host_id(interval.origin().peer);
        let changes = differences.unwrap_or_else(|| interval.changes_after(held));
        self.revoked_logins.learn(changes);
        self.dial_back.learn(interval.origin().peer, changes);
        if !self.departures.contains(interval.origin().peer) {
            self.apply_remote_facts(&host, changes.iter().filter_map(decode).collect());
        }
    }

    /// Applies facts of another host, and compares its clock with ours if they contain a summary.
    fn apply_remote_facts(&mut self, host: &HostId, changes: Vec<FactChange>) {
        let summary_time = changes.iter().find_map(summary_time);
        self.apply(host, changes);
        if let Some(read) = summary_time {
            self.observe_clock(host, read);
        }
    }

    fn apply(&mut self, host: &HostId, changes: Vec<FactChange>) {
        // A peer that has published no facts (`--no-probe`) is not shown as a host.
        if changes.is_empty() {
            return;
        }
        self.writer.apply(host, changes);
        self.cluster_changed = true;
    }

    /// Stores the new liveness of a peer.
    fn note_peer_life(&mut self, peer: gossip::PeerId, life: PeerLiveness) {
        self.note_arrival(peer, life);
        let silent = self.mesh.silence(self.now(), peer).as_millis();
        let since = Timestamp(wall_clock().0.saturating_sub(u64::try_from(silent).unwrap_or(u64::MAX)));
        let life = match life {
            PeerLiveness::Live => topology::HostLiveness::Live,
            PeerLiveness::Suspect => topology::HostLiveness::Suspect { since },
            PeerLiveness::Gone => topology::HostLiveness::Gone { since },
        };
        let host = self.host_id(peer);
        debug!(peer = %host, ?life, "liveness changed");
        self.writer.set_life(&host, life);
        self.cluster_changed = true;
        self.reported = Time::ZERO; // sends a report at once
    }

    fn host_id(&mut self, peer: gossip::PeerId) -> HostId {
        let host_id = || HostId::new(&peer.to_string()).expect("a peer id is base58");
        self.host_ids.entry(peer).or_insert_with(host_id).clone()
    }

    /// Sends the state of the mesh to its readers, to discovery and to the metrics.
    fn report(&mut self) {
        let now = self.now();
        self.reported = now;
        let peers = self.mesh.peers(now);
        self.remove_departed(now, &peers);
        self.send_cluster();
        self.links.update_discovery(&peers);
        self.links.update_former_neighbours(&peers);
        self.metrics.observe_mesh(&peers, self.mesh.counters());
        let host_ids: Vec<HostId> = peers.iter().map(|peer| self.host_id(peer.origin.peer)).collect();
        let cluster = self.cluster.borrow().clone();
        self.mesh_status.problems = Vec::from_iter(self.copied_key.problem(now));
        self.mesh_status.rejected_peer = self.links.problem();
        self.mesh_status.packet_loss = self.links.packet_loss();
        self.mesh_status.backlog = self.publisher.backlog(now);
        self.mesh_status.reached_limits = self.mesh.reached_limits().collect();
        let mut report = self.mesh_status.report(wall_clock(), (&peers, &host_ids), &cluster, &self.links.discovery());
        self.clocks.complete_report(now, &cluster, &mut report);
        self.peers.send_replace(Arc::new(report));
        if let Some(addresses) = self.links.changed_addresses() {
            self.mesh.set_addresses(now, addresses);
        }
    }
}

/// The current time by this host's clock.
fn wall_clock() -> Timestamp {
    read_clocks().at
}

fn summary_time(change: &FactChange) -> Option<Timestamp> {
    let FactChange::Put(fact) = change else { return None };
    if let Fact::Summary(summary) = **fact { Some(summary.at) } else { None }
}

/// Decodes a change. `None` if this release cannot decode the change, for example because a newer release has published
/// a new kind of fact.
fn decode(change: &gossip::EntryChange) -> Option<FactChange> {
    let text = std::str::from_utf8(change.key.as_bytes()).ok()?;
    let key: FactKey = text.parse().ok()?;
    let Some(value) = &change.value else { return Some(FactChange::Remove(key)) };
    match codec::decode(&key, value) {
        Ok(fact) => Some(FactChange::put(fact)),
        Err(error) => {
            // This is not a warning, because a newer release may send such a fact every few seconds.
            debug!(key = text, %error, "fact skipped");
            None
        }
    }
}

#[cfg(test)]
mod tests;
