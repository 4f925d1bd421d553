//! Publishes what Kubernetes and Swarm know, and decides whether this peer is the watcher of its cluster.
//!
//! ```text
//! API server ──▶ source ──▶ pods of this node ─────────────▶ hub
//!                  ▲   └──▶ objects, if it is the watcher ──▶ hub, with a budget of their own
//!                  └ election ◀─ offers of the other members, or the assignment of a hosted service
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use probe::orchestrators::{Orchestrator, Report};
use probe::schedule::{Watchdog, read_clocks};
use probe::signals::SignalQueue;
use probe::{ProbeUpdate, UpdateSender};
use state_dir::StateDir;
use tokio::sync::watch;
use tokio::time::sleep;
use topology::model::fact::{CompleteSet, Fact, Member, SourceStatus, WatchOffer};
use topology::{ClusterId, FactKey, HostId, Timestamp};
use tracing::{info, warn};

use crate::shared::channel::MeshHints;
use crate::shared::watcher::watcher_of;

/// Time between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

/// A new peer waits for this many seconds, until it knows the offers of the others.
const START_S: u64 = 6;

/// The same if it knows no other peer. Otherwise all peers of a new installation could list the whole cluster at once.
const LONELY_START_S: u64 = 20;

/// A watcher keeps its role for this many seconds after it has lost the API server. So a restart of the server causes no takeover.
const PATIENCE_S: u64 = 30;

/// The file with the ID of the Kubernetes cluster. With it, the pods stay in their cluster if the peer starts without an API server.
const CLUSTER_FILE: &str = "kubernetes-cluster";

/// Connects the source of an orchestrator with the peer.
#[derive(Clone)]
pub(crate) struct OrchestratorTask {
    pub(crate) own: HostId,
    pub(crate) facts: probe::OwnFacts,
    pub(crate) hints: watch::Receiver<MeshHints>,
    pub(crate) state_dir: StateDir,
    pub(crate) updates: UpdateSender,
    pub(crate) signals: SignalQueue,
}

impl OrchestratorTask {
    /// The Kubernetes cluster of the previous run.
    pub(crate) fn stored_cluster(&self) -> Option<ClusterId> {
        let bytes = self.state_dir.read(CLUSTER_FILE, topology::ID_BYTES_MAX as u64).ok()??.bytes?;
        ClusterId::new(std::str::from_utf8(&bytes).ok()?).ok()
    }

    /// Runs until the hub has ended.
    pub(crate) async fn run<O: Orchestrator>(self, mut source: O) {
        let [own_source, of_objects] = O::SOURCES;
        let started = read_clocks().clock;
        let mut watcher = Watcher::default();
        let mut published = BTreeMap::new();
        let mut status = None::<SourceStatus>;
        let mut stored = self.stored_cluster();
        let watchdog = Watchdog::start([own_source], self.updates.clone());
        loop {
            let graph = self.facts.borrow().clone();
            let now = read_clocks().at;
            let mut report = source.round(&graph, watcher.is_leader, now).await;
            let objects = report.objects.take();
            self.signals.send(std::mem::take(&mut report.changes));
            let had_objects = watcher.has_objects;
            watcher.observe(&report, objects.is_some(), now);
            if let Some((cluster, _)) = report
                .member
                .as_ref()
                .filter(|(cluster, _)| cluster.is_kubernetes() && stored.as_ref() != Some(cluster))
            {
                stored = Some(cluster.clone());
                self.store(cluster);
            }
            let is_lonely = matches!(*self.hints.borrow(), MeshHints { assigned: None, has_other_hosts: false, .. });
            if started.elapsed().as_secs() >= if is_lonely { LONELY_START_S } else { START_S } {
                let is_leader =
                    report.member.as_ref().is_some_and(|(cluster, _)| self.is_leader(cluster, watcher.offer(now)));
                watcher.set_leader(is_leader, own_source);
            }
            // The objects come before the fact that they are complete, and go after it.
            let mut updates = Vec::from_iter(
                objects.map(|all| ProbeUpdate::Facts(of_objects, by_key(all.into_iter().map(Fact::Object)))),
            );
            let facts = watcher.facts(&report, now);
            if facts != published {
                published = facts.clone();
                updates.push(ProbeUpdate::Facts(own_source, facts));
            }
            if (had_objects || !updates.is_empty()) && !watcher.has_objects {
                updates.push(ProbeUpdate::Facts(of_objects, BTreeMap::new()));
            }
            if std::mem::replace(&mut status, report.status) != status {
                updates.push(
                    status
                        .clone()
                        .map_or(ProbeUpdate::Ended(own_source), |status| ProbeUpdate::Status(own_source, status)),
                );
            }
            for update in updates {
                if self.updates.send(update).await.is_err() {
                    return;
                }
            }
            watchdog.finish_round(INTERVAL);
            sleep(INTERVAL).await;
        }
    }

    fn is_leader(&self, id: &ClusterId, own: WatchOffer) -> bool {
        let hints = self.hints.borrow();
        if let Some(assigned) = &hints.assigned {
            return assigned.contains(id);
        }
        let offers = hints.offers.get(id).map(|(peer, offer)| (peer, *offer)).into_iter();
        watcher_of(id, offers.chain([(&self.own, own)])) == Some(&self.own)
    }

    fn store(&self, cluster: &ClusterId) {
        if let Err(error) = self.state_dir.write(CLUSTER_FILE, 0o600, cluster.as_str().as_bytes()) {
            warn!(%error, "cannot store the ID of the Kubernetes cluster");
        }
    }
}

/// The state of this peer in the election.
#[derive(Debug, Default)]
struct Watcher {
    is_leader: bool,
    /// Whether it has sent a complete set of objects since it is the leader.
    has_objects: bool,
    unreachable_since: Option<Timestamp>,
}

impl Watcher {
    fn observe(&mut self, report: &Report, has_objects: bool, now: Timestamp) {
        self.has_objects |= has_objects;
        self.unreachable_since = (!report.is_reachable).then(|| self.unreachable_since.unwrap_or(now));
    }

    fn set_leader(&mut self, is_leader: bool, source: probe::SourceId) {
        if std::mem::replace(&mut self.is_leader, is_leader) != is_leader {
            info!(%source, is_leader, "the watcher of the cluster has changed");
        }
        self.has_objects &= is_leader;
    }

    fn offer(&self, now: Timestamp) -> WatchOffer {
        match (self.is_leader, self.unreachable_since) {
            (true, Some(since)) if since.seconds_until(now) >= PATIENCE_S => WatchOffer::Fails,
            // A new watcher must not displace one with a complete set.
            (true, _) if self.has_objects => WatchOffer::Watches,
            (true, _) | (false, None) => WatchOffer::Standby,
            (false, Some(_)) => WatchOffer::None,
        }
    }

    /// All facts except the objects.
    fn facts(&self, report: &Report, now: Timestamp) -> BTreeMap<FactKey, Fact> {
        let Some((cluster, node)) = report.member.clone() else { return BTreeMap::new() };
        let complete =
            self.has_objects.then(|| CompleteSet { cluster: cluster.clone(), stale_since: self.unreachable_since });
        let member =
            Fact::Member(Member { cluster, node, offer: self.offer(now), stale_since: self.unreachable_since });
        by_key(report.pods.iter().cloned().map(Fact::Pod).chain([member]).chain(complete.map(Fact::CompleteSet)))
    }
}

fn by_key(facts: impl Iterator<Item = Fact>) -> BTreeMap<FactKey, Fact> {
    facts.map(|fact| (fact.key(), fact)).collect()
}
