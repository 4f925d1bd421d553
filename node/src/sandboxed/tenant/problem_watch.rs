//! Follows the problems of a tenant and notifies its targets, also while nobody looks.
//!
//! The facts are decoded only for a moment, after a symptom or the liveness of a host has changed. The caller stores the [state](
//! ProblemWatch::saved), so another process can go on with it. That state has the expected hosts too: the next process waits for them before
//! it believes that a problem has begun or ended, and reports those that do not return.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use diagnosis::{Problem, Severity, diagnose};
use futures_util::future::join_all;
use probe::schedule::read_clocks;
use serde::{Deserialize, Serialize};
use shared_settings::{Settings, StoredSettings};
use tokio::sync::watch;
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, Host};
use topology::model::graph::FactChange;
use topology::{Cluster, HostId, HostLiveness, Timestamp};
use tracing::warn;
use ui::ProblemLog;

use super::{TenantPeer, TenantSummary};
use crate::sandboxed::notify::{Announcement, Delivery, Sender};
use crate::sandboxed::roster::{RECONNECT_WITHIN, SharedRoster, StoredRoster};
use crate::shared::config::NotifyTarget;

/// The stored hosts and settings get a new time this often. The next process takes it as the last contact with a host that does not return.
const SAVED_EVERY: Duration = Duration::from_mins(5);

/// While problems exist, the facts are decoded again after this time, because edges change and silences end.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(300);

/// The pause after a look at the facts is this many times as long as the look. So a large tenant cannot keep a privileged process busy.
const PAUSE_FACTOR: u32 = 10;

/// A target of a tenant.
#[derive(Debug)]
pub struct TenantTarget {
    /// Identifies it in the stored state.
    pub id: String,
    /// The receiver.
    pub target: NotifyTarget,
    /// Whether warnings cause messages too.
    pub with_warnings: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Saved {
    roster: StoredRoster,
    settings: StoredSettings,
    problems: Vec<Problem>,
    outages: BTreeMap<String, Vec<Announcement>>,
}

/// The result of the last look at the facts.
struct Look {
    /// Of the [`TenantSummary`], and of the roster.
    versions: (u64, u64),
    ended: Instant,
    took: Duration,
    /// The hosts, with only the facts that the tracker reads.
    hosts: Cluster,
    problems: Vec<Problem>,
}

/// The problems and the notifications of one tenant.
pub struct ProblemWatch {
    started: Instant,
    roster: SharedRoster,
    settings: watch::Receiver<Settings>,
    /// The time in the result of [`Self::saved`].
    saved_at: Timestamp,
    /// Whether the previous process had a problem or an expected host.
    has_past: bool,
    look: Option<Look>,
    log: Arc<ProblemLog>,
    targets: BTreeMap<String, (NotifyTarget, Delivery)>,
}

impl ProblemWatch {
    /// Goes on from a result of [`Self::saved`]. Gives its hosts and settings to `peer`, and its problems to `log`.
    #[must_use]
    pub fn resume(saved: Option<&str>, targets: Vec<TenantTarget>, peer: &TenantPeer, log: Arc<ProblemLog>) -> Self {
        let read = saved
            .map(serde_json::from_str)
            .transpose()
            .inspect_err(|error| warn!(%error, "the stored problems are invalid"));
        let Saved { roster: hosts, settings, problems, mut outages } = read.ok().flatten().unwrap_or_default();
        let roster = peer.roster.clone();
        let now = roster.now();
        let has_past = !hosts.is_empty() || problems.iter().any(|problem| problem.until.is_none());
        roster.settings.add_stored(settings);
        roster.lock().restore(hosts, RECONNECT_WITHIN, now);
        log.restore(problems);
        let mut watch = Self {
            started: Instant::now(),
            settings: roster.settings.changes(),
            roster,
            saved_at: now.at,
            has_past,
            look: None,
            log,
            targets: BTreeMap::new(),
        };
        watch.set_targets(targets);
        for (id, (_, delivery)) in &mut watch.targets {
            delivery.restore(outages.remove(id).unwrap_or_default());
        }
        watch
    }

    /// Replaces the targets. A new one learns of the open problems.
    pub fn set_targets(&mut self, targets: Vec<TenantTarget>) {
        let mut old = std::mem::take(&mut self.targets);
        for TenantTarget { id, target, with_warnings } in targets {
            let least = if with_warnings { Severity::Warning } else { Severity::Critical };
            let delivery = old.remove(&id).map_or_else(|| Delivery::new(&target, least), |(_, delivery)| delivery);
            self.targets.insert(id, (target, delivery));
        }
    }

    /// Updates the problems. `cluster` is awaited only if the facts are needed. Returns whether [`Self::saved`] can have changed.
    pub async fn observe(&mut self, summary: &TenantSummary, cluster: impl Future<Output = Option<Cluster>>) -> bool {
        self.roster.advance();
        let is_incomplete = summary.live_hosts() == 0 || self.roster.lock().awaits_host();
        if self.has_past && is_incomplete && self.started.elapsed() < RECONNECT_WITHIN {
            return false;
        }
        self.has_past = false;
        let versions = (summary.version, self.roster.lock().version());
        let is_quiet = summary.is_quiet() && self.roster.lock().silent().next().is_none() && self.open_problems() == 0;
        let has_new_settings = self.settings.has_changed().unwrap_or_default();
        let is_outdated = self.look.as_ref().is_none_or(|look| {
            let is_old = look.ended.elapsed() > LOOK_AGAIN_AFTER && !is_quiet;
            (look.versions != versions || has_new_settings || is_old)
                && look.ended.elapsed() >= PAUSE_FACTOR * look.took
        });
        if is_outdated {
            let begun = Instant::now();
            self.settings.mark_unchanged();
            let cluster = if is_quiet { Some(names_only(summary)) } else { cluster.await };
            let Some(cluster) = cluster else { return false };
            self.look = Some(Look::at(&cluster, versions, begun));
        }
        let now = read_clocks();
        if let Some(look) = &self.look {
            let silences = self.roster.settings.silences(&look.hosts);
            let tracker = self.log.observe(&look.hosts, &look.problems, &silences);
            self.targets.values_mut().for_each(|(_, delivery)| delivery.follow(now, &tracker));
        }
        let is_due = self.saved_at.seconds_until(now.at) >= SAVED_EVERY.as_secs();
        if is_outdated || is_due {
            self.saved_at = now.at;
            self.roster.settings.expire();
        }
        is_outdated || is_due
    }

    /// Sends the messages that are due. `link` is the address of the tenant's page.
    pub async fn notify(&mut self, tenant: &str, link: &str) {
        let (now, sender) = (read_clocks(), Sender { link: Some(link), tenant: Some(tenant) });
        join_all(self.targets.values_mut().map(|(target, delivery)| delivery.send_due(target, sender, now, true)))
            .await;
    }

    /// Whether a target knows of an open outage, or needs a message. Then [`Self::saved`] can change at any time.
    #[must_use]
    pub fn has_outages(&self) -> bool {
        self.targets.values().any(|(_, delivery)| !delivery.is_idle())
    }

    /// Whether the tenant must run even if no host connects.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.has_outages() || self.look.as_ref().is_none_or(|look| look.hosts.hosts().len() > 0)
    }

    /// Number of open problems.
    #[must_use]
    pub fn open_problems(&self) -> usize {
        self.log.open_count()
    }

    /// Number of targets whose last message has failed.
    #[must_use]
    pub fn failing_targets(&self) -> usize {
        self.targets.values().filter(|(_, delivery)| delivery.failure.is_some()).count()
    }

    /// The state for the next process, as JSON.
    #[must_use]
    pub fn saved(&self) -> String {
        let roster = self.roster.lock().stored(self.saved_at);
        let settings = self.settings.borrow().stored(self.saved_at);
        let outages = self.targets.iter().map(|(id, (_, delivery))| (id.clone(), delivery.saved())).collect();
        let saved = Saved { roster, settings, problems: self.log.saved(), outages };
        serde_json::to_string(&saved).expect("plain data")
    }
}

impl std::fmt::Debug for ProblemWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProblemWatch").finish_non_exhaustive()
    }
}

impl Look {
    fn at(cluster: &Cluster, versions: (u64, u64), begun: Instant) -> Self {
        let mut problems = diagnose(cluster);
        // A host is silent for a moment if a load balancer or a process on its way ends.
        let is_gone = |id: &HostId| cluster.host(id).is_none_or(|host| matches!(host.life, HostLiveness::Gone { .. }));
        problems.retain(|problem| !problem.is_of_lost_hosts() || problem.hosts().any(is_gone));
        let mut hosts = ClusterWriter::default();
        for (id, host) in cluster.hosts() {
            let graph = &host.graph;
            let sites = graph.checked_sites().cloned().map(Fact::Site);
            let labels = graph.silences.values().map(|silence| Fact::Silence((**silence).clone()));
            let facts =
                [named(graph.name()), Fact::Status((*graph.status).clone())].into_iter().chain(sites).chain(labels);
            hosts.apply(id, facts.map(FactChange::put));
            hosts.set_life(id, host.life);
        }
        Self { versions, ended: Instant::now(), took: begun.elapsed(), hosts: hosts.cluster(), problems }
    }
}

/// The cluster of a tenant whose hosts are all live, and have nothing to report.
fn names_only(summary: &TenantSummary) -> Cluster {
    let mut writer = ClusterWriter::default();
    for (id, host) in &summary.hosts {
        writer.apply(id, [FactChange::put(named(&host.name))]);
    }
    writer.cluster()
}

fn named(name: &str) -> Fact {
    Fact::Host(Host { name: name.to_owned(), ..Host::default() })
}
