//! Notices when a container runtime ends while it has containers.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::ContainerId;
use topology::model::fact::{Container, SourceStatus, SymptomEndpoint, SymptomKind};
use topology::model::graph::FactMap;
use topology::model::workload::{Workload, WorkloadKind};

use super::past_use::PastUse;
use super::round::{Observation, Round, Topic};

/// A runtime stops its containers within this time before it ends.
const SHUTDOWN: Duration = Duration::from_secs(30);

/// The containers of the host while a runtime responded.
#[derive(Debug)]
struct Snapshots {
    /// From one to two times [`SHUTDOWN`] ago.
    earlier: FactMap<ContainerId, Container>,
    later: FactMap<ContainerId, Container>,
    taken_at: Duration,
}

/// By the name of the source.
#[derive(Debug, Default)]
pub(super) struct Runtimes(BTreeMap<String, Snapshots>);

impl Runtimes {
    pub(super) fn round(&mut self, round: Round<'_>, past: &PastUse) -> Vec<Observation> {
        let sources = &round.host.graph.status.sources;
        self.0.retain(|name, _| sources.contains_key(name));
        let mut observations = Vec::new();
        for (name, status) in sources.iter().filter(|(name, _)| SourceStatus::is_runtime(name)) {
            if status.responds() {
                self.take_snapshot(round, name);
            } else if let Some(snapshots) = self.0.get(name) {
                observations.extend(observation(round, name, snapshots, past));
            }
        }
        observations
    }

    fn take_snapshot(&mut self, round: Round<'_>, source: &str) {
        let now = round.now.uptime;
        let containers = &round.host.graph.containers;
        let first = || Snapshots { earlier: containers.clone(), later: containers.clone(), taken_at: now };
        let snapshots = self.0.entry(source.to_owned()).or_insert_with(first);
        if now - snapshots.taken_at >= SHUTDOWN {
            snapshots.earlier = std::mem::replace(&mut snapshots.later, containers.clone());
            snapshots.taken_at = now;
        }
    }
}

/// It is an outage if a container in use has ended with its runtime, and has no replica on another host.
/// With `live-restore`, or after a crash of the daemon, they all go on.
fn observation(round: Round<'_>, source: &str, snapshots: &Snapshots, past: &PastUse) -> Option<Observation> {
    let graph = &round.host.graph;
    let before = snapshots.earlier.values().chain(snapshots.later.values());
    let mut before =
        before.filter(|container| container.state.has_processes() && container.source() == source).peekable();
    before.peek()?;
    let has_ended =
        |container: &Container| graph.containers.get(&container.id).is_none_or(|now| !now.state.has_processes());
    let was_in_use = |container: &Container| {
        past.was_in_use(&SymptomEndpoint::of_container(graph, container).name, snapshots.taken_at)
    };
    let is_outage =
        before.any(|container| has_ended(container) && was_in_use(container) && !runs_elsewhere(round, container));
    let subject = SymptomEndpoint::of_runtime(graph, source);
    Some(Observation {
        is_outage,
        ..Observation::new(subject, Topic::State("runtime"), SymptomKind::RuntimeDown, round.now)
    })
}

fn runs_elsewhere(round: Round<'_>, container: &Container) -> bool {
    let workload = Workload::of(container);
    let others = round.cluster.hosts().filter(|(peer, host)| **peer != round.host.graph.peer && host.life.is_live());
    let mut containers = others.flat_map(|(_, host)| host.graph.containers.values());
    matches!(workload.kind, WorkloadKind::Orchestrated(_))
        && containers.any(|other| other.state.has_processes() && Workload::of(other) == workload)
}
