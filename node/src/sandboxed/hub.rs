//! The hub connects the probes, the mesh and the cluster. It publishes the facts of this host in the mesh, receives the
//! facts of other hosts, and builds the cluster from both. One task owns the state of the mesh and the writer of the
//! cluster. Readers get the finished cluster and never wait for the hub.
//!
//! ```text
//! the sources of both processes ───────────own facts, at once───────────────▶ ┌───────────────┐
//!                             └──▶ PublishQueue ──▶ ┌──────┐                  │    MeshMap    │ ──▶ Cluster
//! network ──NetworkEvent────────────────Input─────▶ │ Mesh │ ─others' facts─▶ └───────────────┘
//!    ▲                                              └──────┘
//!    └──────NetworkCommand──────────────Output─────────┘
//! ```
//!
//! The hub decodes frames and merges facts itself, so that the network task only has to transfer bytes.

mod clocks;
mod copied_key;
mod departures;
mod dial_back;
mod map;
mod mesh_report;
mod mesh_time;
mod metrics;
mod new_edges;
mod presence;
mod publish;
mod relay;
mod revoked_tokens;

use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use gossip::mesh::{Input, Mesh, Output, Time};
use gossip::{EntryChange, PeerId, PublishQueue};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use topology::Timestamp;
use topology::model::codec;
use topology::model::fact::Fact;
use topology::model::graph::FactChange;
use tracing::{info, warn};

use crate::sandboxed::detector::HostFaults;
use crate::sandboxed::metrics::PeerMetrics;
use crate::sandboxed::network::{LocalMeshStatus, NetworkChannels};
use crate::sandboxed::roster::{RosterFeed, SharedRoster};
use crate::shared::channel::{EncodedChange, HostChanges, QUEUE_MAX};
use crate::shared::identity::MESH_TIME_AT_START;
use crate::shared::local_facts::LocalFacts;
pub(crate) use copied_key::CopiedKey;
pub(crate) use dial_back::DialBackSync;
pub(crate) use map::{Fetched, MapChannels, MeshMap};
pub(crate) use mesh_time::MeshTime;
use metrics::SummarySchedule;
pub(crate) use presence::{Farewell, Presence};
use probe::ProbeUpdate;
use probe::schedule::read_clocks;
use publish::Publisher;
use relay::Relay;
pub(crate) use relay::learn_settings;
pub(crate) use revoked_tokens::RevokedTokenSync;

/// Maximum number of updates that wait for the hub. If the queue is full, the probes wait.
const UPDATES_MAX: usize = 64;

/// Maximum number of probe updates, or of network events, that are processed together. A burst of this size causes only
/// one new cluster.
const BATCH_MAX: usize = 32;

/// Longest wait for the first facts. A neighbour waits twice as long for the first message.
const FIRST_FACTS_DELAY_MAX: Duration = Duration::from_secs(5);

// Every value that can be published can also be decoded.
const _: () = assert!(gossip::VALUE_BYTES_MAX == codec::VALUE_BYTES_MAX);

/// Owns the state of the mesh and the writer of the cluster.
pub(crate) struct Hub {
    time: MeshTime,
    mesh: Mesh,
    links: NetworkChannels,
    map: MeshMap,
    roster: RosterFeed,
    relay: Relay,
    pub(crate) presence: Presence,
    copied_key: CopiedKey,
    pub(crate) local_facts: LocalFacts,
    publisher: Publisher,
    summaries: SummarySchedule,
    /// `None` if this peer uses a service.
    member: Option<MemberEntries>,
    metrics: PeerMetrics,
    mesh_status: LocalMeshStatus,
    remote_watch: topology::cluster::resolve::RemoteWatch,
    /// The connections probe takes these flows.
    pub(crate) flows_to_mark: watch::Sender<probe::connections::FlowsToMark>,
    /// The detector reads these.
    pub(crate) faults: watch::Sender<HostFaults>,
    /// Delays the contact with other peers until the privileged process has read its sources. Other peers drop all facts of the previous
    /// run when they hear of a new one, so each restart would leave a gap in their maps. The first run of a peer does not wait.
    pub(crate) awaits_first_facts: bool,
    host_changes: mpsc::Receiver<HostChanges>,
    updates: mpsc::Receiver<ProbeUpdate>,
}

/// The place of a hub in the network.
pub(crate) struct HubNetwork {
    pub(crate) links: NetworkChannels,
    pub(crate) status: LocalMeshStatus,
    /// `None` if this peer uses a service.
    pub(crate) member: Option<MemberEntries>,
}

/// The entries that equal peers exchange besides their facts. Peers that use a service need neither: the service relays all
/// requests, and their hosts accept no token that lasts longer than one request.
pub(crate) struct MemberEntries {
    pub(crate) revoked_tokens: RevokedTokenSync,
    pub(crate) dial_back: DialBackSync,
}

/// The ends of the hub's channels for the probes and the readers.
pub(crate) struct HubChannels {
    pub(crate) host_changes: mpsc::Sender<HostChanges>,
    /// Takes the updates of the sources in the sandboxed process.
    pub(crate) updates: mpsc::Sender<ProbeUpdate>,
    pub(crate) map: MapChannels,
}

enum WakeReason {
    Updates(usize),
    PrivilegedProcess(HostChanges),
    Fetched(Fetched),
    Network,
    RevokedTokens,
    DialBackCalls,
    Settings,
    Timer,
}

impl Hub {
    /// Creates a hub. The time of `mesh` must be [`MESH_TIME_AT_START`].
    pub(crate) fn new(
        mesh: Mesh,
        HubNetwork { links, status, member }: HubNetwork,
        metrics: PeerMetrics,
        copied_key: CopiedKey,
        roster: SharedRoster,
    ) -> (Self, HubChannels) {
        let (updates, received) = mpsc::channel(UPDATES_MAX);
        let (host_changes, from_privileged) = mpsc::channel(QUEUE_MAX);
        let (map, map_channels) = MeshMap::new([].into(), roster.clone());
        let hub = Self {
            time: MeshTime::start(),
            publisher: Publisher::new(
                PublishQueue::new(mesh.limits(), MESH_TIME_AT_START),
                PublishQueue::for_cluster_objects(mesh.limits(), MESH_TIME_AT_START),
            ),
            mesh,
            links,
            map,
            relay: Relay::new(&roster),
            roster: RosterFeed::new(roster),
            presence: Presence::default(),
            copied_key,
            local_facts: LocalFacts::default(),
            summaries: SummarySchedule::default(),
            member,
            metrics,
            remote_watch: topology::cluster::resolve::RemoteWatch::default(),
            flows_to_mark: watch::Sender::default(),
            faults: watch::Sender::default(),
            mesh_status: status,
            awaits_first_facts: false,
            host_changes: from_privileged,
            updates: received,
        };
        (hub, HubChannels { host_changes, updates, map: map_channels })
    }

    /// Runs until `stop` is cancelled. Cancels it if this peer needs a new key. At its end, it announces `farewell` if that is set.
    pub(crate) async fn run(mut self, stop: CancellationToken, farewell: Arc<OnceLock<Farewell>>) {
        self.follow_presence();
        self.perform().await;
        self.report();
        let mut updates = Vec::with_capacity(BATCH_MAX);
        let mut has_probes = true;
        while let Some(woken) = stop.run_until_cancelled(self.wait(&mut updates, has_probes)).await {
            self.follow_own_clock();
            match woken {
                WakeReason::Updates(0) => has_probes = false, // All probes have ended. Their last facts stay.
                WakeReason::Updates(_) => self.take_updates(updates.drain(..)),
                WakeReason::PrivilegedProcess(changes) => self.take_host_changes(changes),
                WakeReason::Fetched(fetched) => self.map.store(self.now(), fetched),
                WakeReason::Network => self.take_events(),
                WakeReason::RevokedTokens => self.publish_revoked_tokens(),
                WakeReason::DialBackCalls => self.publish_dial_back_calls(),
                WakeReason::Settings => self.relay_entries(&self.mesh.peers(self.now())),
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
            if self.map.is_report_due(self.now()) {
                self.report();
            }
        }
        if let Some(farewell) = farewell.get() {
            self.announce(*farewell).await;
        }
    }

    /// Sends the cluster to its readers, if it has changed.
    fn send_cluster(&mut self) {
        if let Some(before) = self.map.send_cluster() {
            let host = self.map.host_id(self.mesh.origin().peer);
            let marks = self.remote_watch.compare(&host, &before, &self.map.cluster());
            if !marks.is_empty() {
                self.flows_to_mark.send_modify(|waiting| waiting.add(marks));
            }
        }
    }

    async fn wait(&mut self, updates: &mut Vec<ProbeUpdate>, has_probes: bool) -> WakeReason {
        let joins_at = self.joins_at(self.now());
        let due = [self.mesh.poll_timeout(), self.publisher.poll_timeout(), joins_at, Some(self.map.report_due_at())];
        let due = due.into_iter().flatten().min();
        let member = async {
            let Some(member) = &mut self.member else { return pending().await };
            tokio::select! {
                () = member.revoked_tokens.changed() => WakeReason::RevokedTokens,
                () = member.dial_back.changed() => WakeReason::DialBackCalls,
            }
        };
        tokio::select! {
            count = self.updates.recv_many(updates, BATCH_MAX), if has_probes => WakeReason::Updates(count),
            Some(changes) = self.host_changes.recv() => WakeReason::PrivilegedProcess(changes),
            Some(fetched) = self.map.fetched() => WakeReason::Fetched(fetched),
            () = self.links.readable(), if joins_at.is_none() => WakeReason::Network,
            reason = member => reason,
            () = self.relay.settings_changed() => WakeReason::Settings,
            () = self.time.sleep_until(due) => WakeReason::Timer,
        }
    }

    fn now(&self) -> Time {
        self.time.now()
    }

    /// The latest end of the wait for the first facts, or `None` if it is over.
    fn joins_at(&self, now: Time) -> Option<Time> {
        Some(MESH_TIME_AT_START + FIRST_FACTS_DELAY_MAX).filter(|end| now < *end && self.awaits_first_facts)
    }

    fn follow_own_clock(&mut self) {
        let Some(step_ms) = self.local_facts.follow_clock() else { return };
        info!(step_ms, "the clock of this host was set");
        // The next two summaries follow at once, and show the step to the other hosts.
        self.summaries = SummarySchedule::default();
        self.map.clocks.observe_own_step(self.now());
    }

    fn take_updates(&mut self, updates: impl Iterator<Item = ProbeUpdate>) {
        updates.for_each(|update| self.local_facts.take(update));
        self.publish(self.now());
    }

    fn take_host_changes(&mut self, HostChanges { facts, metrics, is_complete }: HostChanges) {
        let mut changes = Vec::new();
        for change in facts.into_iter().map(EncodedChange::decode) {
            match change {
                Ok(FactChange::Put(fact)) => match *fact {
                    Fact::Status(status) => self.local_facts.set_privileged_status(status),
                    _ => changes.push(FactChange::Put(fact)),
                },
                Ok(change) => changes.push(change),
                Err(error) => warn!(%error, "fact left out"),
            }
        }
        self.awaits_first_facts &= !is_complete;
        self.presence.has_read_sources |= is_complete;
        self.store_local_metrics(metrics);
        self.publish_with(self.now(), changes);
    }

    fn take_events(&mut self) {
        for _ in 0..BATCH_MAX {
            let Some(input) = self.links.next() else { return };
            let has_link_ended = matches!(input, Input::Down { .. });
            self.mesh.handle(self.now(), input);
            if let Some((conflict, address)) = self.links.key_conflict.take() {
                match self.member {
                    // A new key makes the tokens of a peer invalid. A host of a service has none, so it can take a new key at any age.
                    None if !conflict.keeps_key() => self.copied_key.needs_new_key = true,
                    _ => self.copied_key.on_conflict(self.now(), conflict, Some(address)),
                }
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
            self.roster.observe(self.now(), &self.mesh, &output);
            match output {
                Output::Changed { interval, held, differences } => {
                    let changes = differences.as_deref().unwrap_or_else(|| interval.changes_after(held));
                    self.take_changes(interval.origin().peer, changes);
                }
                Output::Life { peer, .. } => self.map.update_life(self.now(), &self.mesh, peer),
                Output::Forgotten { peer } => {
                    info!(%peer, "peer forgotten");
                    self.map.forget(peer);
                }
                Output::Superseded { epoch, statement } => self.superseded(self.now(), epoch, statement.as_deref()),
                Output::Dial { .. } | Output::Send { .. } | Output::Disconnect { .. } => {
                    if let Some(command) =
                        self.links.command(output).and_then(|command| self.copied_key.filter(self.now(), command))
                    {
                        self.links.send(command).await;
                    }
                }
            }
        }
    }

    /// Takes the new entries of another peer.
    fn take_changes(&mut self, peer: PeerId, changes: &[EntryChange]) {
        if let Some(member) = &self.member {
            member.revoked_tokens.learn(changes);
            member.dial_back.learn(peer, changes);
        }
        self.relay.learn(&self.mesh, changes);
        self.map.take_changes(self.now(), &self.mesh, peer, changes);
    }

    /// Sends the state of the mesh to its readers, to discovery and to the metrics.
    fn report(&mut self) {
        let now = self.now();
        let peers = self.mesh.peers(now);
        self.roster.maintain(now, &self.mesh);
        self.map.follow_silent_hosts(now, &self.mesh, &peers);
        self.follow_presence();
        self.relay_entries(&peers);
        self.send_cluster();
        self.metrics.observe_mesh(&peers, self.mesh.counters());
        self.mesh_status.problems = Vec::from_iter(self.copied_key.problem(now));
        self.links.update(&peers, |peer| self.map.has_departed(peer), &mut self.mesh_status);
        self.mesh_status.backlog = self.publisher.backlog(now);
        self.mesh_status.reached_limits = self.mesh.reached_limits().collect();
        self.map.send_report(now, &peers, &self.mesh_status);
        let mut faults = self.mesh_status.faults;
        faults.has_wrong_clock |= self.map.clocks.differs_from_most;
        self.faults.send_replace(faults);
        if let Some(addresses) = self.links.changed_addresses() {
            self.mesh.set_addresses(now, addresses);
        }
    }
}

/// The current time by this host's clock.
fn wall_clock() -> Timestamp {
    read_clocks().at
}

#[cfg(test)]
mod tests;
