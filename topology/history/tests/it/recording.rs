//! Tests of the recording. This file has the peer that all of them use.

mod changes;
mod damage;
mod disk;
mod metrics;
mod moments;
mod random_histories;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use history::recording::{Moment, Recording, Replay};
use tempfile::TempDir;
use topology::cluster::ClusterWriter;
use topology::model::fact::{Container, Fact, Host};
use topology::model::graph::{FactChange, HostGraph};
use topology::model::metrics::MetricSummary;
use topology::{Cluster, ContainerId, FactKey, HostId, HostLiveness, Timestamp};

/// A whole minute.
const START: Timestamp = Timestamp(1_800_000_000_000);
const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const YEAR: u64 = 365 * 24 * 60 * MINUTE;
const MIB: u64 = 1 << 20;

/// The peer `a`, with a cluster, a clock and a recording.
struct Peer {
    writer: ClusterWriter,
    now: Timestamp,
    recording: Arc<Recording>,
    path: PathBuf,
    bytes_max: u64,
    directory: TempDir,
}

impl Peer {
    /// A peer with an empty cluster. `file` is relative to a new directory.
    fn with_file(file: &str, bytes_max: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(file);
        let recording = Arc::new(Recording::new(path.clone(), bytes_max, id("a")));
        Self { writer: ClusterWriter::default(), now: START, recording, path, bytes_max, directory }
    }

    /// A peer that has recorded these hosts for a minute.
    fn with_hosts(hosts: &[&str], bytes_max: u64) -> Self {
        let mut peer = Self::with_file("map.db", bytes_max);
        hosts.iter().for_each(|name| peer.add_host(name));
        peer.run_for(MINUTE);
        peer
    }

    fn add_host(&mut self, name: &str) {
        self.put(name, [Fact::Host(Host { name: format!("host-{name}"), ..Host::default() })]);
    }

    fn put(&mut self, host: &str, facts: impl IntoIterator<Item = Fact>) {
        self.change(|writer| writer.apply(&id(host), facts.into_iter().map(FactChange::put)));
    }

    fn remove(&mut self, host: &str, key: FactKey) {
        self.change(|writer| writer.apply(&id(host), [FactChange::Remove(key)]));
    }

    fn change(&mut self, change: impl FnOnce(&mut ClusterWriter)) {
        change(&mut self.writer);
        self.recording.observe(self.now, &self.writer.cluster());
    }

    /// Moves the clock without a commit.
    fn wait(&mut self, ms: u64) -> Timestamp {
        self.now.0 += ms;
        self.now
    }

    /// Moves the clock, and commits at least once a minute.
    fn run_for(&mut self, ms: u64) -> Timestamp {
        let end = self.now.0 + ms;
        while self.now.0 < end {
            self.wait(MINUTE.min(end - self.now.0));
            self.commit();
        }
        self.now
    }

    fn commit(&self) {
        self.recording.commit(self.now).unwrap();
    }

    /// Ends the peer without a commit, and starts it later with an empty cluster. No replay may exist.
    fn restart_after(&mut self, ms: u64) {
        self.recording = Arc::new(Recording::new(self.path.clone(), self.bytes_max, id("a")));
        self.writer = ClusterWriter::default();
        self.wait(ms);
    }

    fn moment(&self, at: Timestamp) -> Moment {
        Replay::new(self.recording.clone()).go_to(at).unwrap()
    }

    /// The hosts of a moment as text.
    fn map(&self, at: Timestamp) -> String {
        describe(&self.moment(at))
    }
}

fn id(host: &str) -> HostId {
    HostId::new(host).unwrap()
}

fn container(name: &str) -> Fact {
    Fact::Container(Container { name: name.into(), ..Container::new(ContainerId::new(name).unwrap()) })
}

fn container_key(name: &str) -> FactKey {
    container(name).key()
}

/// A container whose fact needs about so many bytes after compression.
fn large_container(name: &str, bytes: usize, seed: u64) -> Fact {
    let mut random = seed;
    let letter = || {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        char::from(b'0' + (random >> 58) as u8)
    };
    let command = std::iter::repeat_with(letter).take(bytes * 8 / 6).collect();
    Fact::Container(Container { command, ..Container::new(ContainerId::new(name).unwrap()) })
}

/// For example `host-a(web db) host-b gone() host-c unknown()`.
fn describe(moment: &Moment) -> String {
    let unknown = moment.cluster.hosts().filter(|(_, host)| host.life == HostLiveness::Unknown);
    let listed = moment.unknown.iter().map(|host| (&host.id, host.name.as_str()));
    assert!(unknown.map(|(id, host)| (id, host.graph.name())).eq(listed));
    let hosts = moment.cluster.hosts().map(|(_, host)| {
        let life = host.life.stale().map_or_default(|stale| format!(" {}", stale.state));
        let containers: Vec<_> = host.graph.containers.keys().map(ContainerId::as_str).collect();
        format!("{}{life}({})", host.graph.name(), containers.join(" "))
    });
    hosts.collect::<Vec<_>>().join(" ")
}

/// Everything that is recorded of a host, except its metrics.
type RecordedHost = (Vec<Fact>, Option<MetricSummary>, HostLiveness, i64);

/// The hosts that are not unknown.
fn recorded_hosts(cluster: &Cluster) -> BTreeMap<HostId, RecordedHost> {
    let known = cluster.hosts().filter(|(_, host)| host.life != HostLiveness::Unknown);
    known.map(|(id, host)| (id.clone(), (facts(&host.graph), host.summary, host.life, host.clock.ahead_ms))).collect()
}

fn facts(graph: &HostGraph) -> Vec<Fact> {
    let HostGraph {
        peer: _,
        host,
        containers,
        images,
        processes,
        listeners,
        flows,
        namespaces,
        names,
        unix_listeners,
        symptoms,
        workloads,
        expected,
        silences,
        sites,
        monitoring,
        notifiers,
        members,
        pods,
        objects,
        complete_sets,
        services,
        status,
    } = graph;
    let mut facts =
        vec![Fact::Host((**host).clone()), Fact::Services((**services).clone()), Fact::Status((**status).clone())];
    facts.extend(containers.values().map(|container| Fact::Container((**container).clone())));
    facts.extend(members.values().map(|member| Fact::Member((**member).clone())));
    facts.extend(pods.values().map(|pod| Fact::Pod((**pod).clone())));
    facts.extend(objects.values().map(|object| Fact::Object((**object).clone())));
    facts.extend(complete_sets.values().map(|set| Fact::CompleteSet((**set).clone())));
    facts.extend(images.values().map(|image| Fact::Image((**image).clone())));
    facts.extend(processes.values().map(|process| Fact::Process((**process).clone())));
    facts.extend(listeners.values().map(|listener| Fact::Listener((**listener).clone())));
    facts.extend(unix_listeners.values().map(|listener| Fact::UnixListener((**listener).clone())));
    facts.push(Fact::Monitoring((**monitoring).clone()));
    facts.extend(notifiers.values().map(|notifier| Fact::Notifier((**notifier).clone())));
    facts.extend(expected.map(Fact::Expected));
    facts.extend(silences.values().map(|silence| Fact::Silence((**silence).clone())));
    facts.extend(sites.values().map(|site| Fact::Site((**site).clone())));
    facts.extend(symptoms.values().map(|symptom| Fact::Symptom((**symptom).clone())));
    facts.extend(workloads.values().map(|report| Fact::Workload((**report).clone())));
    facts.extend(flows.values().cloned().map(Fact::Flow));
    facts.extend(namespaces.values().map(|namespace| Fact::Namespace((**namespace).clone())));
    facts.extend(names.values().map(|name| Fact::RemoteName((**name).clone())));
    facts
}
