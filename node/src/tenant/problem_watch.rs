//! Follows the problems of a tenant and notifies its targets, also while nobody looks.
//!
//! The facts are decoded only for a moment, after a symptom or the liveness of a host has changed. The caller stores the [state](
//! ProblemWatch::saved), so another process can go on with it. That state has the hosts too: the next process waits for them before it
//! believes that a problem has begun or ended, and reports those that do not return.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use diagnosis::{Problem, Severity, diagnose};
use futures_util::future::join_all;
use gossip::mesh::PeerLiveness;
use probe::schedule::{ClockReading, read_clocks};
use serde::{Deserialize, Serialize};
use topology::HostLiveness;
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, Host};
use topology::model::graph::FactChange;
use topology::{Cluster, HostId};
use tracing::warn;
use ui::{ProblemLog, SilenceStore};

use super::TenantSummary;
use crate::FORGET_AFTER;
use crate::notify::{Announcement, Delivery, NotifyTarget, Sender};

/// Time that hosts have to connect to a new process. They need about 20 s to notice one that hangs, and then try at least every 10 s.
const RECONNECT_WITHIN: Duration = Duration::from_secs(45);

/// While problems exist, the facts are decoded again after this time, because edges change and silences end.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(300);

/// The pause after a look at the facts is this many times as long as the look. So a large tenant cannot keep a core busy.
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
    hosts: BTreeMap<HostId, String>,
    problems: Vec<Problem>,
    outages: BTreeMap<String, Vec<Announcement>>,
}

/// The result of the last look at the facts.
struct Look {
    /// Of the [`TenantSummary`].
    version: u64,
    ended: Instant,
    took: Duration,
    /// The hosts with their names and their liveness, without other facts.
    hosts: Cluster,
    problems: Vec<Problem>,
}

/// The problems and the notifications of one tenant.
pub struct ProblemWatch {
    started: ClockReading,
    /// The names of the hosts of the previous process that have not returned.
    missing: BTreeMap<HostId, String>,
    /// The problems of the hosts that the previous process had lost already.
    inherited: Vec<Problem>,
    /// All hosts of the previous process.
    earlier_hosts: BTreeMap<HostId, String>,
    look: Option<Look>,
    log: Arc<ProblemLog>,
    targets: BTreeMap<String, (NotifyTarget, Delivery)>,
}

impl ProblemWatch {
    /// Goes on from a result of [`Self::saved`], and fills `log` with its problems.
    #[must_use]
    pub fn resume(saved: Option<&str>, targets: Vec<TenantTarget>, log: Arc<ProblemLog>) -> Self {
        let read = saved
            .map(serde_json::from_str)
            .transpose()
            .inspect_err(|error| warn!(%error, "the stored problems are invalid"));
        let Saved { hosts, problems, mut outages } = read.ok().flatten().unwrap_or_default();
        let inherited = problems.iter().filter(|it| it.until.is_none() && it.is_of_lost_hosts()).cloned().collect();
        let earlier_hosts = hosts.clone();
        log.restore(problems);
        let mut watch = Self {
            started: read_clocks(),
            missing: hosts,
            inherited,
            earlier_hosts,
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
        let (age, missing) = (self.started.clock.elapsed(), self.missing.len());
        // A host that has lost its key returns as another peer.
        let has_returned = |id: &HostId, name: &str| {
            summary.hosts.iter().any(|(other, host)| {
                (other == id || (host.name == name && !self.earlier_hosts.contains_key(other)))
                    && (host.life == PeerLiveness::Live || age >= RECONNECT_WITHIN)
            })
        };
        self.missing.retain(|id, name| age < FORGET_AFTER && !has_returned(id, name));
        if !self.missing.is_empty() && age < RECONNECT_WITHIN {
            return false;
        }
        if self.missing.len() != missing {
            self.look = None;
        }
        let is_outdated = self.look.as_ref().is_none_or(|look| {
            let is_old = look.ended.elapsed() > LOOK_AGAIN_AFTER && !summary.is_quiet();
            (look.version != summary.version || is_old) && look.ended.elapsed() >= PAUSE_FACTOR * look.took
        });
        if is_outdated {
            let begun = Instant::now();
            let cluster = if summary.is_quiet() {
                Some(hosts_only(summary.hosts.iter().map(|(id, it)| (id, &*it.name, HostLiveness::Live))))
            } else {
                cluster.await
            };
            let Some(cluster) = cluster else { return false };
            self.look = Some(self.look_at(&cluster, summary.version, begun));
        }
        if let Some(look) = &self.look {
            let now = read_clocks();
            let tracker = self.log.observe(now.clock, now.at, &look.hosts, &look.problems);
            self.targets.values_mut().for_each(|(_, delivery)| delivery.follow(now, &tracker));
        }
        is_outdated
    }

    fn look_at(&self, cluster: &Cluster, version: u64, begun: Instant) -> Look {
        let present = || cluster.hosts().map(|(id, host)| (id, host.graph.name(), host.life));
        let gone = HostLiveness::Gone { since: self.started.at };
        let missing = || self.missing.iter().map(|(id, name)| (id, name.as_str(), gone));
        let mut problems = diagnose(cluster);
        // Nobody knows any more whether a missing host has served others.
        let is_new = |id: &HostId| !self.inherited.iter().any(|problem| problem.hosts().any(|host| host == id));
        let newly_missing = diagnose(&hosts_only(missing().filter(|(id, ..)| is_new(id))));
        problems.extend(newly_missing.into_iter().map(|problem| Problem { severity: Severity::Critical, ..problem }));
        // A host is silent for a moment if a load balancer or a process on its way ends.
        let is_gone = |id: &HostId| cluster.host(id).is_none_or(|host| matches!(host.life, HostLiveness::Gone { .. }));
        problems.retain(|problem| !problem.is_of_lost_hosts() || problem.hosts().any(is_gone));
        SilenceStore::default().mark(cluster, &mut problems, read_clocks().at);
        problems
            .extend(self.inherited.iter().filter(|it| it.hosts().any(|host| self.missing.contains_key(host))).cloned());
        Look {
            version,
            ended: Instant::now(),
            took: begun.elapsed(),
            hosts: hosts_only(present().chain(missing())),
            problems,
        }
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
        let names =
            |look: &Look| look.hosts.hosts().map(|(id, host)| (id.clone(), host.graph.name().to_owned())).collect();
        let hosts = self.look.as_ref().map_or_else(|| self.earlier_hosts.clone(), names);
        let outages = self.targets.iter().map(|(id, (_, delivery))| (id.clone(), delivery.saved())).collect();
        let saved = Saved { hosts, problems: self.log.saved(), outages };
        serde_json::to_string(&saved).expect("plain data")
    }
}

impl std::fmt::Debug for ProblemWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProblemWatch").field("missing", &self.missing).finish_non_exhaustive()
    }
}

/// A cluster of hosts that have only a name.
fn hosts_only<'a>(hosts: impl Iterator<Item = (&'a HostId, &'a str, HostLiveness)>) -> Cluster {
    let mut writer = ClusterWriter::default();
    for (id, name, life) in hosts {
        writer.apply(id, [FactChange::put(Fact::Host(Host { name: name.to_owned(), ..Host::default() }))]);
        writer.set_life(id, life);
    }
    writer.cluster()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::tenant::summary::KnownHost;

    #[tokio::test]
    async fn a_process_that_still_waits_for_hosts_passes_all_of_them_on() {
        let hosts = json!({ "peer-a": "a", "peer-b": "b" });
        let mut watch = ProblemWatch::resume(Some(&json!({ "hosts": hosts }).to_string()), Vec::new(), Arc::default());
        let mut summary = TenantSummary::default();
        summary.hosts.insert(HostId::new("peer-a").unwrap(), KnownHost { name: "a".into(), life: PeerLiveness::Live });
        watch.observe(&summary, async { None }).await;
        assert_eq!(serde_json::from_str::<Value>(&watch.saved()).unwrap()["hosts"], hosts);
    }
}
