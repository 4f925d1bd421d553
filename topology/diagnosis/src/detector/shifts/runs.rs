//! Notices when a workload begins or ceases to run on this host. A restart or a replacement is a change, and no such shift.

use std::collections::BTreeMap;

use topology::model::fact::{Container, ContainerExit, Shift, ShiftKind, SymptomEndpoint};
use topology::model::graph::{FactMap, HostGraph};
use topology::model::workload::{is_job, is_sandbox};
use topology::{ContainerId, Timestamp};

use crate::detector::round::Round;

#[derive(Debug, Default)]
pub(super) struct Runs {
    /// The containers that it has compared last.
    compared: FactMap<ContainerId, Container>,
    /// The time of the first round. Workloads that have started before are not new.
    began_at: Option<Timestamp>,
    /// By the name of the workload.
    all: BTreeMap<String, Run>,
    /// The workloads that have ended, and may only be restarting.
    ending: BTreeMap<String, (SymptomEndpoint, Shift)>,
}

/// The container of a workload that runs, or else has started last.
#[derive(Debug)]
struct Run {
    subject: SymptomEndpoint,
    image: String,
    started_at: Timestamp,
    is_running: bool,
    is_job: bool,
    exit: Option<ContainerExit>,
}

impl Runs {
    pub(super) fn round(&mut self, round: Round<'_>) -> Vec<(SymptomEndpoint, Shift)> {
        let graph = &round.host.graph;
        let now = round.now.at;
        // The containers of a runtime that is down vanish from the facts, although they may run.
        if !round.host.has_complete_facts() || !graph.status.stopped.is_empty() {
            return Vec::new();
        }
        let mut shifts = Vec::new();
        if !std::mem::replace(&mut self.compared, graph.containers.clone()).is_shared_with(&graph.containers) {
            shifts = self.compare(runs_of(graph), now);
        }
        let has_lasted = |shift: &Shift| shift.at.seconds_until(now) >= round.timing.signal_hold.as_secs();
        shifts.extend(self.ending.extract_if(.., |_, (_, shift)| has_lasted(shift)).map(|(_, ended)| ended));
        shifts
    }

    fn compare(&mut self, new: BTreeMap<String, Run>, now: Timestamp) -> Vec<(SymptomEndpoint, Shift)> {
        let began_at = *self.began_at.get_or_insert(now);
        let mut old = std::mem::replace(&mut self.all, new);
        let mut shifts = Vec::new();
        for (name, run) in &self.all {
            let before = old.remove(name);
            let was_running = before.as_ref().is_some_and(|before| before.is_running);
            let has_started = run.started_at > before.map_or(began_at, |before| before.started_at);
            if has_started && !was_running && (self.ending.remove(name).is_none() || run.is_job) {
                let kind = ShiftKind::Started(run.image.clone());
                shifts.push((run.subject.clone(), Shift { at: run.started_at, kind }));
            }
            if (has_started || was_running) && !run.is_running {
                let shift = Shift { at: run.exit.map_or(now, |exit| exit.at), kind: ShiftKind::Ended(run.exit) };
                self.ending.insert(name.clone(), (run.subject.clone(), shift));
            }
        }
        for (name, removed) in old.into_iter().filter(|(_, run)| run.is_running) {
            self.ending.insert(name, (removed.subject, Shift { at: now, kind: ShiftKind::Ended(None) }));
        }
        shifts
    }
}

fn runs_of(graph: &HostGraph) -> BTreeMap<String, Run> {
    let containers = graph.containers.values().filter(|it| !is_sandbox(it) && !it.is_system_unit());
    let mut runs = Vec::from_iter(containers.filter_map(|container| {
        Some(Run {
            subject: SymptomEndpoint::of_container(graph, container),
            image: container.image.clone(),
            started_at: container.started_at.filter(|_| topology::changes::is_described(container))?,
            is_running: container.state.has_processes(),
            is_job: is_job(container),
            exit: container.last_exit,
        })
    }));
    runs.sort_by_key(|run| (run.is_running, run.started_at));
    runs.into_iter().map(|run| (run.subject.name.clone(), run)).collect()
}
