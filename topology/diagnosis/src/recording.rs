//! The inputs of the diagnosis on one peer, round by round, so that they can be replayed in virtual time.
//!
//! A [`Round`] has the signals and the logs that the peer has read, and the changes of the facts of all hosts as this peer has received
//! them. It lacks the results of the diagnosis, and the texts that it does not read: command lines, variables, mounts and most labels.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use topology::cluster::{ClusterWriter, HostEntry};
use topology::model::fact::{Container, Fact, SettingHashes};
use topology::model::graph::{FactChange, HostGraph};
use topology::model::redaction::Redaction;
use topology::model::signal::Signal;
use topology::model::workload::labels;
use topology::{ClockOffset, Cluster, ContainerId, HostId, HostLiveness, Timestamp};

use crate::LogReading;

/// The prefixes of the labels that a recording keeps.
const KEPT_LABELS: [&str; 7] = [
    labels::COMPOSE_SERVICE,
    labels::COMPOSE_ONE_OFF,
    labels::SWARM_STACK,
    "com.docker.compose.container-number",
    "com.docker.swarm.",
    "com.amazonaws.ecs.",
    "io.kubernetes.",
];

/// The inputs of one round of one detector.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Round {
    /// The peer that has recorded it.
    pub peer: HostId,
    /// By the clock of this peer.
    pub at: Timestamp,
    /// Whether the peer has just started, so that it knows no earlier facts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_first: bool,
    /// The changes since the last round. `None` for a host that has left the map.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<HostId, Option<HostChanges>>,
    /// The signals since the last round.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signals: Vec<Signal>,
    /// The parts of logs that the peer has read since the last round, with masked secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<LogReading>,
}

/// The changes of one host between two rounds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostChanges {
    /// New and changed facts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub facts: Vec<Fact>,
    /// The keys of removed facts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    settings: BTreeMap<ContainerId, Settings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    life: Option<HostLiveness>,
    #[serde(skip_serializing_if = "Option::is_none")]
    clock_ahead_ms: Option<i64>,
}

/// The [`SettingHashes`] of a container, with a serial number in place of each hash. It shows only which values are equal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Settings {
    command: u64,
    #[serde(default)]
    health_check: u64,
    #[serde(default)]
    labels: BTreeMap<String, u64>,
    variables: Option<BTreeMap<String, u64>>,
    mounts: Option<BTreeMap<String, u64>>,
}

impl Round {
    /// Applies its changes to the cluster of the previous round.
    pub fn apply(&self, writer: &mut ClusterWriter) {
        if self.is_first {
            *writer = ClusterWriter::default();
        }
        for (peer, changes) in &self.hosts {
            let Some(changes) = changes else {
                writer.forget(peer);
                continue;
            };
            let removed = changes.removed.iter().filter_map(|key| key.parse().ok()).map(FactChange::Remove);
            let facts = changes.facts.iter().map(|fact| FactChange::put(changes.with_settings(fact.clone())));
            writer.apply(peer, removed.chain(facts));
            if let Some(life) = changes.life {
                writer.set_life(peer, life);
            }
            if let Some(ahead_ms) = changes.clock_ahead_ms {
                writer.set_clock(peer, ClockOffset { ahead_ms });
            }
        }
    }
}

impl HostChanges {
    fn with_settings(&self, mut fact: Fact) -> Fact {
        if let Fact::Container(container) = &mut fact
            && let Some(Settings { command, health_check, labels, variables, mounts }) =
                self.settings.get(&container.id).cloned()
        {
            container.setting_hashes =
                Some(Arc::new(SettingHashes { command, health_check, labels, variables, mounts }));
        }
        fact
    }
}

/// Turns the inputs of a detector into [`Round`]s. Its memory grows by at most the size of the rounds.
#[derive(Debug)]
pub struct Recorder {
    own: HostId,
    /// The cluster of the last round.
    previous: Option<Cluster>,
    /// The serial number of each hash of a setting.
    numbers: HashMap<u64, u64>,
}

impl Recorder {
    /// A recorder whose first round has all facts.
    #[must_use]
    pub fn new(own: HostId) -> Self {
        Self { own, previous: None, numbers: HashMap::new() }
    }

    /// Records the arguments of one round of the detector.
    pub fn round(&mut self, at: Timestamp, cluster: &Cluster, signals: &[Signal], logs: &[LogReading]) -> Round {
        let is_first = self.previous.is_none();
        let previous = self.previous.replace(cluster.clone()).unwrap_or_default();
        let departed = previous.hosts().filter(|(peer, _)| cluster.host(peer).is_none());
        let mut hosts: BTreeMap<_, _> = departed.map(|(peer, _)| (peer.clone(), None)).collect();
        for (peer, host) in cluster.hosts() {
            let changes = self.changes(previous.host(peer), host);
            if changes != HostChanges::default() {
                hosts.insert(peer.clone(), Some(changes));
            }
        }
        Round { peer: self.own.clone(), at, is_first, hosts, signals: signals.to_vec(), logs: logs.to_vec() }
    }

    fn changes(&mut self, old: Option<&HostEntry>, new: &HostEntry) -> HostChanges {
        let empty = HostGraph::new(new.graph.peer.clone());
        let old_graph = old.map_or(&empty, |old| &old.graph);
        let mut changes = HostChanges {
            life: (new.life != old.map_or_default(|old| old.life)).then_some(new.life),
            clock_ahead_ms: (new.clock != old.map_or_default(|old| old.clock)).then_some(new.clock.ahead_ms),
            ..HostChanges::default()
        };
        for key in new.graph.changed_keys(old_graph) {
            let fact = new.graph.fact(&key).and_then(recorded);
            if fact == old_graph.fact(&key).and_then(recorded) {
                continue;
            }
            if let Some(Fact::Container(Container { id, setting_hashes: Some(hashes), .. })) = &fact {
                changes.settings.insert(id.clone(), self.numbered(hashes));
            }
            match fact {
                Some(fact) => changes.facts.push(fact),
                None => changes.removed.push(key.to_string()),
            }
        }
        changes
    }

    fn numbered(&mut self, hashes: &SettingHashes) -> Settings {
        let mut number = |hash: u64| {
            let next = self.numbers.len() as u64;
            *self.numbers.entry(hash).or_insert(next)
        };
        let [command, health_check] = [hashes.command, hashes.health_check].map(&mut number);
        let mut table =
            |table: &BTreeMap<String, u64>| table.iter().map(|(name, hash)| (name.clone(), number(*hash))).collect();
        Settings {
            command,
            health_check,
            labels: table(&hashes.labels),
            variables: hashes.variables.as_ref().map(&mut table),
            mounts: hashes.mounts.as_ref().map(table),
        }
    }
}

/// The part of a fact that a recording keeps.
fn recorded(mut fact: Fact) -> Option<Fact> {
    // The errors of an orchestrator stay, like the logs.
    Redaction { args: !matches!(fact, Fact::Pod(_) | Fact::Object(_)), ..Redaction::default() }.redact_fact(&mut fact);
    match &mut fact {
        Fact::Symptom(_) | Fact::Workload(_) | Fact::Silence(_) | Fact::Image(_) => return None,
        Fact::Host(host) => [&mut host.os, &mut host.kernel, &mut host.boot_id].into_iter().for_each(String::clear),
        Fact::Container(container) => {
            let is_kept = |label: &str| {
                label == labels::COMPOSE_PROJECT || KEPT_LABELS.iter().any(|prefix| label.starts_with(prefix))
            };
            container.labels.retain(|label, _| is_kept(label));
            container.env.clear();
            container.mounts.clear();
        }
        Fact::Process(process) => {
            process.user.clear();
            process.threads = 1;
        }
        Fact::UnixListener(listener) => listener.path.clear(),
        Fact::Status(status) => status.sources.values_mut().for_each(|source| source.reason.clear()),
        _ => {}
    }
    Some(fact)
}
