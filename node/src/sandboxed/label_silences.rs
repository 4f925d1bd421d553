//! Publishes a silence for each workload of this host whose containers have the [label](LabelSilence::LABEL).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use probe::schedule::read_clocks;
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use tokio::time::sleep;
use topology::model::fact::{Fact, LabelSilence, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::{Cluster, HostId, Timestamp};
use ui::ProblemLog;

use crate::shared::state_files::StateFiles;

/// Has the silences, because their containers can be gone when the peer starts again.
const FILE: &str = "label-silences.json";

/// Time between two looks at the containers.
const INTERVAL: Duration = Duration::from_secs(2);

/// A silence lasts this much longer than its last container and its last problem, because the removal can cause a problem.
const KEPT_FOR: Duration = Duration::from_mins(2);

/// The task that follows the labels.
pub(crate) struct LabelTask {
    pub(crate) own: HostId,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) problems: Arc<ProblemLog>,
    pub(crate) files: StateFiles,
    pub(crate) updates: UpdateSender,
}

/// The silences, each with the last time at which its workload had a container or a problem.
struct Labels(Vec<(LabelSilence, Timestamp)>);

impl LabelTask {
    /// Runs until the hub has ended.
    pub(crate) async fn run(self) -> Option<()> {
        let stored: Vec<LabelSilence> = self.files.read(FILE);
        let mut labels = Labels(stored.into_iter().map(|silence| (silence, read_clocks().at)).collect());
        let mut published = Vec::new();
        loop {
            let graph = self.cluster.borrow().host(&self.own).map(|host| host.graph.clone());
            if let Some(graph) = graph {
                let tracker = self.problems.tracker();
                let open = || tracker.outages().iter().filter_map(|outage| outage.current.as_ref());
                labels.follow(&graph, |subject| open().any(|problem| problem.subject == subject), read_clocks().at);
            }
            let silences = Vec::from_iter(labels.0.iter().map(|(silence, _)| silence.clone()));
            if silences != published {
                self.files.write(FILE, &silences);
                let facts = silences.iter().cloned().map(Fact::Silence).map(|fact| (fact.key(), fact)).collect();
                self.updates.send(ProbeUpdate::Facts(SourceId::Silences, facts)).await.ok()?;
                published = silences;
            }
            sleep(INTERVAL).await;
        }
    }
}

impl Labels {
    fn follow(&mut self, graph: &HostGraph, has_problem: impl Fn(&str) -> bool, now: Timestamp) {
        let has_label =
            |labels: &BTreeMap<String, String>| labels.get(LabelSilence::LABEL).is_some_and(|it| it == "true");
        if self.0.is_empty() && !graph.containers.values().any(|container| has_label(&container.labels)) {
            return;
        }
        // A container inherits the labels of its image, also those that name a workload. So one alone cannot speak for the others.
        let mut is_labelled = BTreeMap::new();
        for container in graph.containers.values() {
            let workload = SymptomEndpoint::of_container(graph, container).name;
            *is_labelled.entry(workload).or_insert(true) &= has_label(&container.labels);
        }
        self.0.retain_mut(|(silence, seen_at)| {
            let present = is_labelled.remove(&silence.subject);
            if present.is_some() || has_problem(&silence.subject) {
                *seen_at = now;
            }
            present.unwrap_or(seen_at.seconds_until(now) < KEPT_FOR.as_secs())
        });
        let new = is_labelled.into_iter().filter(|(_, is_labelled)| *is_labelled);
        let room = LabelSilence::PER_HOST_MAX.saturating_sub(self.0.len());
        self.0.extend(new.take(room).map(|(subject, _)| (LabelSilence { subject, from: now }, now)));
    }
}

#[cfg(test)]
mod tests {
    use topology::ContainerId;
    use topology::model::fact::{Container, Host};
    use topology::model::graph::FactChange;

    use super::*;

    /// A host with these containers. The name of one with the label ends with `*`.
    fn graph(names: &[&str]) -> HostGraph {
        let container = |(number, name): (usize, &&str)| {
            let labels = name.ends_with('*').then(|| (LabelSilence::LABEL.to_owned(), "true".to_owned()));
            let empty = Container::new(ContainerId::new(&format!("c{number}")).unwrap());
            Fact::Container(Container { name: name.replace('*', ""), labels: labels.into_iter().collect(), ..empty })
        };
        let host = Fact::Host(Host { name: "a".to_owned(), ..Host::default() });
        let mut graph = HostGraph::new(HostId::new("peer").unwrap());
        graph.apply(names.iter().enumerate().map(container).chain([host]).map(FactChange::put));
        graph
    }

    #[test]
    fn a_label_silences_a_workload_until_it_has_a_container_without_it_or_is_long_gone() {
        let steps: [(u64, &[&str], bool, &str); 5] = [
            // the second, the containers, whether all workloads have a problem; the silenced workloads
            (0, &["db", "db*", "removed*", "replaced*"], false, "a/removed a/replaced"),
            (2, &["replaced"], false, "a/removed"),
            (1000, &[], true, "a/removed"),
            (1100, &[], false, "a/removed"),
            (1120, &[], false, ""),
        ];
        let mut labels = Labels(Vec::new());
        for (second, containers, has_problem, want) in steps {
            labels.follow(&graph(containers), |_| has_problem, Timestamp(1000 * second));
            let subjects = Vec::from_iter(labels.0.iter().map(|(silence, _)| silence.subject.as_str()));
            assert_eq!(subjects.join(" "), want, "second {second}");
        }
    }
}
