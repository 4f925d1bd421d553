//! The current facts of this host, from all probes, and the changes that are not published yet. The privileged process has those of
//! the probes. The sandboxed process has those of its own sources, such as the checks, and the status of all sources.
//!
//! Several sources describe containers: the process probe, which finds them by their cgroups, and each container runtime. The
//! description by a runtime has priority. These rules keep each running container on the map, whatever happens to its runtime:
//! - If a runtime does not respond, its last descriptions stay, but only those of containers that still have processes.
//! - An absent runtime is reported as a problem only if its containers run here.
//! - A container that only the process probe knows is published after [`ROUNDS_UNTIL_SHOWN`] measurements. Usually, its runtime
//!   describes it much earlier, or has just removed it. If its runtime is switched off, it is published at once.

mod clock_steps;
mod pod_owners;

use std::collections::{BTreeMap, BTreeSet};

use topology::model::fact::{Container, Fact, ProbeStatus, SourceMode, SourceState, SourceStatus};
use topology::model::graph::FactChange;
use topology::model::metrics::{ContainerMetrics, LimitUsage, MetricBlock, MetricSummary};
use topology::{ContainerId, FactKey};

pub(crate) use clock_steps::uptime;
use clock_steps::{ClockSteps, has_times, read_time_and_uptime};
use pod_owners::PodOwners;
use probe::{ProbeUpdate, SourceId};

/// A container that no runtime describes is published after this number of measurements by the process probe. The probe measures
/// every two seconds, but the first measurement can follow directly after the container was found.
const ROUNDS_UNTIL_SHOWN: u8 = 2;

/// Name of an additional source in the status of this host. It reports that other hosts lack some facts.
const FACTS: &str = "facts";

/// Reason in the status of a runtime whose containers or images exceed a limit of the probe.
const OMITTED_ENTRIES: &str =
    "a container or image has too many labels, tags, variables, mounts, ports or networks: some are not shown";

/// Reason in the status of a source that hangs.
const STALLED: &str = "it has not finished a round for several intervals: what it has reported may be outdated";

/// The merged facts of all probes.
#[derive(Debug, Default)]
pub(crate) struct LocalFacts {
    facts_by_probe: BTreeMap<SourceId, BTreeMap<FactKey, Fact>>,
    status: ProbeStatus,
    /// In the sandboxed process: the status of the sources in the privileged process.
    privileged_status: ProbeStatus,
    /// Sources that have stopped finishing their rounds.
    stalled: BTreeSet<SourceId>,
    /// Sources that have worked in this run.
    worked: BTreeSet<SourceId>,
    /// In the sandboxed process: the names of the sources that had stopped working in the last run. A restart does not repair them.
    pub(crate) stopped_before: BTreeSet<String>,
    costs: BTreeMap<SourceId, u32>,
    losses: BTreeMap<SourceId, u64>,
    /// The metrics that each runtime has measured. They are used for containers that the process probe cannot measure.
    runtime_metrics: BTreeMap<SourceId, ContainerMetrics>,
    /// Runtimes that do not respond.
    silent_runtimes: BTreeSet<SourceId>,
    /// Runtimes with a container or image whose fact lacks entries.
    cut_runtimes: BTreeSet<SourceId>,
    /// Containers that have processes. This set is filled only if a silent runtime has described containers.
    populated: BTreeSet<ContainerId>,
    /// Containers that only the process probe knows, each with the number of measurements since it was found.
    undescribed: BTreeMap<ContainerId, u8>,
    /// Keys whose preferred fact may differ from the published one.
    changed_keys: BTreeSet<FactKey>,
    metrics: Vec<MetricBlock>,
    requests: probe::RequestReport,
    summary: Option<MetricSummary>,
    /// See [`DiskMetrics::used`](topology::model::metrics::DiskMetrics::used).
    disk_used: Option<u32>,
    clock_steps: ClockSteps,
    pod_owners: PodOwners,
}

impl LocalFacts {
    /// Stores an update of a probe.
    pub(crate) fn take(&mut self, update: ProbeUpdate) {
        match update {
            ProbeUpdate::Facts(name, facts) => self.take_facts(name, facts),
            ProbeUpdate::Status(name, source) => self.take_status(name, source),
            ProbeUpdate::Stalled(name, is_stalled) => self.set_stalled(name, is_stalled),
            ProbeUpdate::Cost(name, cost) => drop(self.costs.insert(name, cost)),
            ProbeUpdate::Lost(name, lost) => drop(self.losses.insert(name, lost)),
            ProbeUpdate::Ended(name) => self.forget(name),
            ProbeUpdate::MetricBlock(name, MetricBlock::Containers(block)) if name.is_runtime() => {
                self.runtime_metrics.insert(name, block);
            }
            ProbeUpdate::MetricBlock(_, MetricBlock::Containers(block)) => {
                self.count_measurement();
                let merged = self.runtime_metrics.values().fold(block, merge_metrics);
                self.metrics.push(MetricBlock::Containers(self.requests.add_to(merged)));
            }
            ProbeUpdate::MetricBlock(_, MetricBlock::Flows(block)) => {
                self.metrics.push(MetricBlock::Flows(block.with_requests(self.requests.flows.clone())));
            }
            ProbeUpdate::Requests(report) => self.requests = report,
            ProbeUpdate::MetricBlock(_, MetricBlock::Host(mut block)) => {
                block.probe_cpu = self.costs.iter().map(|(name, cost)| (name.to_string(), *cost)).collect();
                block.probe_lost = self.losses.iter().map(|(name, lost)| (name.to_string(), *lost)).collect();
                block.disks.used = self.disk_used;
                self.metrics.push(MetricBlock::Host(block));
            }
            ProbeUpdate::MetricBlock(_, MetricBlock::Limits(rows)) => {
                self.disk_used = LimitUsage::fullest_disk(&rows).map(LimitUsage::hundredths_of_percent);
                self.metrics.push(MetricBlock::Limits(rows));
            }
            ProbeUpdate::MetricBlock(_, block) => self.metrics.push(block),
        }
    }

    /// The blocks of metrics since the last call.
    pub(crate) fn take_metrics(&mut self) -> Vec<MetricBlock> {
        std::mem::take(&mut self.metrics)
    }

    pub(crate) fn set_privileged_status(&mut self, status: ProbeStatus) {
        self.privileged_status = status;
        self.changed_keys.insert(FactKey::Status);
    }

    /// See [`ProbeStatus::is_starting`]. Returns whether the status has changed.
    pub(crate) fn set_starting(&mut self, is_starting: bool) -> bool {
        let has_changed = std::mem::replace(&mut self.status.is_starting, is_starting) != is_starting;
        self.changed_keys.extend(has_changed.then_some(FactKey::Status));
        has_changed
    }

    /// Replaces the summary of the metrics.
    pub(crate) fn set_summary(&mut self, summary: MetricSummary) {
        self.summary = Some(summary);
        self.changed_keys.insert(FactKey::Summary);
    }

    /// If the clock of this host was set, returns the step in milliseconds. Call this before updates are taken, because they may have new times.
    pub(crate) fn follow_clock(&mut self) -> Option<i64> {
        let (now, uptime_ms) = read_time_and_uptime().or_else(read_time_and_uptime)?;
        let with_times = || self.facts_by_probe.values().flat_map(BTreeMap::values).filter(|fact| has_times(fact));
        let step_ms = self.clock_steps.observe(now, uptime_ms, with_times())?;
        self.changed_keys.extend(with_times().map(Fact::key));
        Some(step_ms)
    }

    fn take_facts(&mut self, name: SourceId, facts: BTreeMap<FactKey, Fact>) {
        let old = self.facts_by_probe.remove(&name).unwrap_or_default();
        let differs = facts.iter().filter(|(key, fact)| old.get(key) != Some(fact)).map(|(key, _)| key);
        let gone = old.keys().filter(|key| !facts.contains_key(key));
        self.changed_keys.extend(differs.chain(gone).cloned());
        let is_cut = |fact: &Fact| match fact {
            Fact::Container(container) => !container.omitted.is_empty(),
            Fact::Image(image) => !image.omitted.is_empty(),
            _ => false,
        };
        let is_cut = name.is_runtime() && facts.values().any(is_cut);
        let has_changed = if is_cut { self.cut_runtimes.insert(name) } else { self.cut_runtimes.remove(&name) };
        self.changed_keys.extend(has_changed.then_some(FactKey::Status));
        if name == SourceId::Kubernetes {
            let all = self.facts_by_probe.values().flat_map(BTreeMap::values);
            self.changed_keys.extend(self.pod_owners.replace(facts.values(), all));
        }
        self.facts_by_probe.insert(name, facts);
        if name == SourceId::Process || self.silent_runtimes.contains(&name) {
            self.find_populated();
        }
        if name == SourceId::Process || name.is_runtime() {
            self.find_undescribed();
        }
    }

    fn take_status(&mut self, name: SourceId, source: SourceStatus) {
        let state = source.state;
        if source.mode == SourceMode::Disabled {
            self.changed_keys.extend(self.undescribed.keys().cloned().map(FactKey::Container));
        }
        self.worked.extend((state != SourceState::Off && source.mode != SourceMode::Starting).then_some(name));
        self.status.sources.insert(name.to_string(), source);
        self.changed_keys.insert(FactKey::Status);
        if name.is_runtime() {
            if state != SourceState::Ok {
                // These metrics may be outdated. A runtime that still responds sends new ones soon.
                self.runtime_metrics.remove(&name);
            }
            let is_off = state == SourceState::Off;
            let has_changed =
                if is_off { self.silent_runtimes.insert(name) } else { self.silent_runtimes.remove(&name) };
            if has_changed {
                self.changed_keys.extend(containers(self.facts_by_probe.get(&name)).map(FactKey::Container));
                self.find_populated();
                self.find_undescribed();
            }
        }
    }

    fn set_stalled(&mut self, name: SourceId, is_stalled: bool) {
        let has_changed = if is_stalled { self.stalled.insert(name) } else { self.stalled.remove(&name) };
        self.changed_keys.extend(has_changed.then_some(FactKey::Status));
    }

    /// Removes everything that a source has reported.
    fn forget(&mut self, name: SourceId) {
        self.take_facts(name, BTreeMap::new());
        self.facts_by_probe.remove(&name);
        self.silent_runtimes.remove(&name);
        self.runtime_metrics.remove(&name);
        self.stalled.remove(&name);
        self.worked.remove(&name);
        self.costs.remove(&name);
        self.losses.remove(&name);
        self.status.sources.remove(&name.to_string());
        self.changed_keys.insert(FactKey::Status);
    }

    /// Finds the containers that have processes, if a silent runtime has described containers.
    fn find_populated(&mut self) {
        let has_facts = |name| self.facts_by_probe.get(name).is_some_and(|facts| !facts.is_empty());
        let is_needed = self.silent_runtimes.iter().any(has_facts);
        let by_process = self.facts_by_probe.get(&SourceId::Process).filter(|_| is_needed);
        let container = |fact: &Fact| if let Fact::Process(process) = fact { process.container.clone() } else { None };
        let populated: BTreeSet<ContainerId> =
            by_process.into_iter().flat_map(BTreeMap::values).filter_map(container).collect();
        let changed = self.populated.symmetric_difference(&populated).cloned().map(FactKey::Container);
        self.changed_keys.extend(changed);
        self.populated = populated;
    }

    /// Finds the containers that only the process probe knows, although a runtime can describe them.
    fn find_undescribed(&mut self) {
        let mut known = std::mem::take(&mut self.undescribed);
        let nameless = |(key, fact): (&FactKey, &Fact)| match fact {
            Fact::Container(container) if self.can_be_described(container) && !self.is_described(key) => {
                Some(container.id.clone())
            }
            _ => None,
        };
        let by_process = self.facts_by_probe.get(&SourceId::Process).into_iter().flatten();
        let undescribed = by_process.filter_map(nameless);
        self.undescribed = undescribed.map(|id| (id.clone(), known.remove(&id).unwrap_or_default())).collect();
        if !known.is_empty() {
            self.changed_keys.insert(FactKey::Status);
        }
    }

    /// Whether a runtime can describe a container of the process probe. That probe gives a name only to those without a runtime.
    fn can_be_described(&self, container: &Container) -> bool {
        // `--no-docker` and `--no-cri` each switch off two runtimes, and only one of them says so.
        let runtime = self.status.sources.get(match container.runtime.as_str() {
            "podman" => "docker",
            "cri-o" => "containerd",
            other => other,
        });
        container.name.is_empty() && runtime.is_none_or(|status| status.mode != SourceMode::Disabled)
    }

    fn is_described(&self, key: &FactKey) -> bool {
        let mut of_runtimes = self.facts_by_probe.iter().filter(|(name, _)| name.is_runtime());
        of_runtimes.any(|(name, facts)| facts.get(key).is_some_and(|fact| self.counts(*name, fact)))
    }

    /// Counts a measurement of all containers by the process probe.
    fn count_measurement(&mut self) {
        for (id, rounds) in &mut self.undescribed {
            *rounds = rounds.saturating_add(1);
            if *rounds == ROUNDS_UNTIL_SHOWN {
                self.changed_keys.extend([FactKey::Container(id.clone()), FactKey::Status]);
            }
        }
    }

    /// Whether a container is not published yet, because a runtime may still describe it.
    pub(crate) fn awaits_description(&self) -> bool {
        self.undescribed.values().any(|rounds| *rounds < ROUNDS_UNTIL_SHOWN)
    }

    /// Reports in the status of this host why other hosts lack some of its facts. Returns whether the status has changed.
    pub(crate) fn set_publishing_problem(&mut self, reason: Option<&str>) -> bool {
        if self.status.sources.get(FACTS).map(|source| source.reason.as_str()) == reason {
            return false;
        }
        self.status.sources.remove(FACTS);
        if let Some(reason) = reason {
            tracing::warn!(source = FACTS, reason, "degraded");
            let source =
                SourceStatus { state: SourceState::Degraded, mode: SourceMode::None, reason: reason.to_owned() };
            self.status.sources.insert(FACTS.to_owned(), source);
        }
        self.changed_keys.insert(FactKey::Status);
        true
    }

    /// The status to publish.
    fn published_status(&self) -> ProbeStatus {
        let mut status = self.status.clone();
        for (name, source) in &mut status.sources {
            if source.mode == SourceMode::Absent && self.misses_runtime(name) {
                source.mode = SourceMode::None;
            }
        }
        for name in &self.cut_runtimes {
            let source = status.sources.get_mut(&name.to_string());
            let Some(source) = source.filter(|source| source.state != SourceState::Off) else { continue };
            let separator = if source.reason.is_empty() { "" } else { "; " };
            source.reason.extend([separator, OMITTED_ENTRIES]);
            source.state = SourceState::Degraded;
        }
        for name in &self.stalled {
            let first = SourceStatus { state: SourceState::Degraded, mode: SourceMode::None, reason: String::new() };
            // The mode stays, because a runtime without one counts as down.
            let source = status.sources.entry(name.to_string()).or_insert(first);
            if source.state != SourceState::Off {
                source.state = SourceState::Degraded;
                STALLED.clone_into(&mut source.reason);
            }
        }
        let has_stopped = |name: &&SourceId| {
            status.sources.get(&name.to_string()).is_some_and(|source| match source.state {
                SourceState::Off => self.worked.contains(name) && !source.is_unused(),
                _ => self.stalled.contains(name),
            })
        };
        status.stopped = self.worked.union(&self.stalled).filter(has_stopped).map(SourceId::to_string).collect();
        status.stopped.extend(self.privileged_status.stopped.iter().cloned());
        status.sources.extend(self.privileged_status.sources.clone());
        let is_still_off = |name: &&String| {
            status.sources.get(*name).is_some_and(|it| it.state == SourceState::Off && !it.is_unused())
        };
        status.stopped.extend(self.stopped_before.iter().filter(is_still_off).cloned());
        status
    }

    /// Whether containers of the runtime `name` run here, but no runtime describes them. Only containers of root count.
    fn misses_runtime(&self, name: &str) -> bool {
        let by_process = self.facts_by_probe.get(&SourceId::Process);
        let is_of_runtime = |id: &ContainerId| {
            let fact = by_process.and_then(|facts| facts.get(&FactKey::Container(id.clone())));
            matches!(fact, Some(Fact::Container(container)) if container.runtime == name && container.user.is_none())
        };
        self.undescribed.iter().any(|(id, rounds)| *rounds >= ROUNDS_UNTIL_SHOWN && is_of_runtime(id))
    }

    /// The fact to publish for the key. If several sources have reported one, the fact of the last source in the order of
    /// [`SourceId`] is used.
    fn preferred_fact(&self, key: &FactKey) -> Option<&Fact> {
        let known = self.facts_by_probe.iter().rev().filter_map(|(name, facts)| Some((*name, facts.get(key)?)));
        known.filter(|(name, fact)| self.counts(*name, fact)).map(|(_, fact)| fact).next()
    }

    /// Whether a fact may be published. The module's documentation explains the rules for containers.
    fn counts(&self, name: SourceId, fact: &Fact) -> bool {
        let Fact::Container(container) = fact else { return true };
        if name == SourceId::Process {
            return !self.can_be_described(container)
                || self.undescribed.get(&container.id).is_some_and(|rounds| *rounds >= ROUNDS_UNTIL_SHOWN);
        }
        if self.silent_runtimes.contains(&name) && !self.populated.contains(&container.id) {
            return false;
        }
        // A user's runtime cannot describe the containers of others.
        name.user().is_none_or(|user| {
            let by_cgroup = self.facts_by_probe.get(&SourceId::Process).and_then(|facts| facts.get(&fact.key()));
            by_cgroup.is_none_or(|known| matches!(known, Fact::Container(known) if known.user == Some(user)))
        })
    }

    /// The facts that may have changed since the last call. Processes come before their listeners and flows.
    pub(crate) fn changes(&mut self) -> Vec<FactChange> {
        let touched = std::mem::take(&mut self.changed_keys);
        touched.into_iter().map(|key| self.change(key)).collect()
    }

    fn change(&self, key: FactKey) -> FactChange {
        match (&key, self.preferred_fact(&key)) {
            (FactKey::Status, _) => FactChange::put(Fact::Status(self.published_status())),
            (FactKey::Summary, _) => FactChange::put(Fact::Summary(self.summary.unwrap_or_default())),
            (_, Some(fact)) => FactChange::put(self.pod_owners.added_to(self.clock_steps.corrected(fact.clone()))),
            (_, None) => FactChange::Remove(key),
        }
    }
}

/// The ids of the containers in the facts of a probe.
fn containers(facts: Option<&BTreeMap<FactKey, Fact>>) -> impl Iterator<Item = ContainerId> {
    facts.into_iter().flat_map(BTreeMap::keys).filter_map(|key| match key {
        FactKey::Container(id) => Some(id.clone()),
        _ => None,
    })
}

/// Merges two blocks by container. If a container is in both blocks, its values in `first` are used.
fn merge_metrics(first: ContainerMetrics, second: &ContainerMetrics) -> ContainerMetrics {
    if second.containers.is_empty() {
        return first;
    }
    ContainerMetrics::of_rows(first.at, first.rows().chain(second.rows()))
}

#[cfg(test)]
mod tests {
    use topology::model::fact::{Limit, Process};
    use topology::model::metrics::ContainerSample;
    use topology::{ProcessId, Timestamp};

    use super::*;

    fn id() -> ContainerId {
        ContainerId::new("4f5e").expect("an id")
    }

    /// The fact of a container. Its name is empty if only its cgroup is known.
    fn container(name: &str, user: Option<u32>) -> (FactKey, Fact) {
        let fact = Fact::Container(Container { name: name.into(), user, ..Container::new(id()) });
        (fact.key(), fact)
    }

    /// The facts from the process probe about a running container of this user.
    fn by_process(user: Option<u32>) -> ProbeUpdate {
        let process = Process { container: Some(id()), ..Process::new(ProcessId { pid: 7, start: 1 }) };
        let process = Fact::Process(process);
        ProbeUpdate::Facts(SourceId::Process, [container("", user), (process.key(), process)].into())
    }

    fn by_runtime(runtime: SourceId, names: &[&str]) -> ProbeUpdate {
        ProbeUpdate::Facts(runtime, names.iter().map(|name| container(name, runtime.user())).collect())
    }

    fn measured() -> ProbeUpdate {
        ProbeUpdate::MetricBlock(SourceId::Process, MetricBlock::Containers(ContainerMetrics::default()))
    }

    fn docker(state: SourceState) -> ProbeUpdate {
        ProbeUpdate::Status(SourceId::Docker, SourceStatus { state, mode: SourceMode::None, reason: String::new() })
    }

    /// Names of the changed containers. `None` stands for a removed container.
    fn changed_containers(local_facts: &mut LocalFacts) -> Vec<Option<String>> {
        let name = |change: FactChange| match change {
            FactChange::Put(fact) => match *fact {
                Fact::Container(container) => Some(Some(container.name)),
                _ => None,
            },
            FactChange::Remove(FactKey::Container(_)) => Some(None),
            FactChange::Remove(_) => None,
        };
        local_facts.changes().into_iter().filter_map(name).collect()
    }

    #[test]
    fn the_fullest_disk_of_a_host_can_be_the_volume_of_a_container() {
        let disk =
            |container, used| LimitUsage { container, limit: Limit::Space, object: String::new(), used, max: 100 };
        let block = MetricBlock::Limits(vec![disk(None, 40), disk(Some(7), 94)]);
        let mut local_facts = LocalFacts::default();
        local_facts.take(ProbeUpdate::MetricBlock(SourceId::Process, block));
        assert_eq!(local_facts.disk_used, Some(9400));
    }

    /// Checks the changed containers after each update.
    fn check(steps: Vec<(ProbeUpdate, Vec<Option<&str>>)>) {
        let mut local_facts = LocalFacts::default();
        for (step, (update, want)) in steps.into_iter().enumerate() {
            local_facts.take(update);
            let want: Vec<Option<String>> = want.into_iter().map(|name| name.map(str::to_owned)).collect();
            assert_eq!(changed_containers(&mut local_facts), want, "step {step}");
        }
    }

    #[test]
    fn a_running_container_stays_on_the_map_whatever_its_runtime_does() {
        let by_docker = |names: &[&str]| by_runtime(SourceId::Docker, names);
        check(vec![
            (by_process(None), vec![None]), // its runtime may describe it soon
            (measured(), vec![]),
            (measured(), vec![Some("")]), // no runtime knows it
            (by_docker(&["web"]), vec![Some("web")]),
            (docker(SourceState::Degraded), vec![]),
            (docker(SourceState::Off), vec![Some("web")]), // Docker does not respond, but the container has a process
            (measured(), vec![]),
            (ProbeUpdate::Facts(SourceId::Process, BTreeMap::new()), vec![None]), // its process has ended
            (docker(SourceState::Ok), vec![Some("web")]),
            (by_process(None), vec![Some("web")]),
            (by_docker(&[]), vec![None]), // Docker has removed it, and the process probe has not noticed it yet
            (measured(), vec![]),
        ]);
    }

    #[test]
    fn a_source_has_stopped_if_it_fails_after_it_has_worked_also_in_the_last_run() {
        use SourceState::{Off, Ok};
        let cases: [(bool, &[SourceState], bool); 4] =
            [(false, &[Off], false), (false, &[Ok, Off], true), (true, &[Off], true), (true, &[Off, Ok], false)];
        for (had_stopped, states, want) in cases {
            let mut local_facts = LocalFacts::default();
            local_facts.stopped_before.extend(had_stopped.then(|| "docker".to_owned()));
            states.iter().for_each(|state| local_facts.take(docker(*state)));
            assert_eq!(local_facts.published_status().stopped.contains("docker"), want, "{had_stopped} {states:?}");
        }
    }

    #[test]
    fn a_source_is_not_ok_while_it_is_stalled() {
        let mut local_facts = LocalFacts::default();
        let steps = [
            (docker(SourceState::Ok), SourceState::Ok),
            (ProbeUpdate::Stalled(SourceId::Docker, true), SourceState::Degraded),
            (docker(SourceState::Off), SourceState::Off),
            (docker(SourceState::Ok), SourceState::Degraded),
            (ProbeUpdate::Stalled(SourceId::Docker, false), SourceState::Ok),
        ];
        for (update, want) in steps {
            local_facts.take(update);
            assert!(!local_facts.changes().is_empty(), "the status is published");
            assert_eq!(local_facts.published_status().sources["docker"].state, want);
        }
    }

    #[test]
    fn a_container_does_not_wait_for_a_runtime_that_is_switched_off() {
        let fact = Fact::Container(Container { runtime: "podman".into(), ..Container::new(id()) });
        let found = || ProbeUpdate::Facts(SourceId::Process, [(fact.key(), fact.clone())].into());
        let status = SourceStatus { state: SourceState::Off, mode: SourceMode::Disabled, reason: String::new() };
        let disabled = || ProbeUpdate::Status(SourceId::Docker, status.clone());
        check(vec![(disabled(), vec![]), (found(), vec![Some("")])]);
        check(vec![(found(), vec![None]), (disabled(), vec![Some("")])]);
    }

    #[test]
    fn a_runtime_is_degraded_while_a_container_exceeds_a_limit() {
        let mut local_facts = LocalFacts::default();
        local_facts.take(docker(SourceState::Ok));
        for (labels, want) in [(151, SourceState::Degraded), (0, SourceState::Ok)] {
            local_facts.changes();
            let mut container = Container::new(id());
            container.omitted.labels = labels;
            let fact = Fact::Container(container);
            local_facts.take(ProbeUpdate::Facts(SourceId::Docker, [(fact.key(), fact)].into()));
            let status = local_facts.published_status();
            assert_eq!(status.sources["docker"].state, want);
            assert!(local_facts.changes().contains(&FactChange::put(Fact::Status(status))));
        }
    }

    #[test]
    fn an_absent_runtime_is_a_problem_only_if_its_containers_run_here() {
        let mut local_facts = LocalFacts::default();
        let reason = "podman's API is off".to_owned();
        let absent = SourceStatus { state: SourceState::Off, mode: SourceMode::Absent, reason };
        local_facts.take(ProbeUpdate::Status(SourceId::Podman, absent));
        let mut mode = |update| {
            local_facts.take(update);
            let status = local_facts.changes().into_iter().find_map(|change| match change {
                FactChange::Put(fact) => {
                    if let Fact::Status(status) = *fact {
                        Some(status)
                    } else {
                        None
                    }
                }
                FactChange::Remove(_) => None,
            });
            status.map(|status| status.sources["podman"].mode.clone())
        };
        let container = |runtime: &str| {
            let fact = Fact::Container(Container { runtime: runtime.into(), ..Container::new(id()) });
            ProbeUpdate::Facts(SourceId::Process, [(fact.key(), fact)].into())
        };
        assert_eq!(mode(container("docker")), Some(SourceMode::Absent));
        assert_eq!((mode(measured()), mode(measured())), (None, Some(SourceMode::Absent)));
        assert_eq!(mode(ProbeUpdate::Facts(SourceId::Process, BTreeMap::new())), Some(SourceMode::Absent));
        assert_eq!(mode(container("podman")), None);
        assert_eq!((mode(measured()), mode(measured())), (None, Some(SourceMode::None)));
        assert_eq!(
            mode(by_runtime(SourceId::Docker, &["web"])),
            Some(SourceMode::Absent),
            "another source describes it"
        );
    }

    #[test]
    fn a_users_runtime_describes_only_containers_of_this_user() {
        let user = SourceId::UserPodman(1000);
        for (owner, shown) in [(None, None), (Some(1001), None), (Some(1000), Some("web"))] {
            check(vec![(by_process(owner), vec![None]), (by_runtime(user, &["web"]), vec![shown])]);
        }
        check(vec![
            (by_runtime(SourceId::Docker, &["web"]), vec![Some("web")]),
            (by_runtime(user, &["false"]), vec![Some("web")]),
            (ProbeUpdate::Ended(SourceId::Docker), vec![Some("false")]), // nobody else knows such a container
            (ProbeUpdate::Ended(user), vec![None]),
        ]);
    }

    #[test]
    fn container_metrics_come_from_cgroups_or_else_from_the_daemon() {
        let block = |containers: &[u64], cpu: u32| {
            let row = |id: &u64| (*id, ContainerSample { cpu, memory_kib: *id, ..ContainerSample::default() });
            ContainerMetrics::of_rows(Timestamp(0), containers.iter().map(row))
        };
        let mut local_facts = LocalFacts::default();
        local_facts.take(ProbeUpdate::MetricBlock(SourceId::Docker, MetricBlock::Containers(block(&[2, 3], 7))));
        assert!(local_facts.take_metrics().is_empty(), "metrics from Docker wait for those of the process probe");
        local_facts.take(ProbeUpdate::MetricBlock(SourceId::Process, MetricBlock::Containers(block(&[1, 2], 5))));
        let want = ContainerMetrics { cpu: vec![5, 5, 7], ..block(&[1, 2, 3], 0) };
        assert_eq!(local_facts.take_metrics(), [MetricBlock::Containers(want)]);

        local_facts.take(docker(SourceState::Degraded));
        local_facts.take(ProbeUpdate::MetricBlock(SourceId::Process, MetricBlock::Containers(block(&[1], 5))));
        let want = MetricBlock::Containers(block(&[1], 5));
        assert_eq!(local_facts.take_metrics(), [want], "old metrics of a failed daemon are not used");
    }

    #[test]
    fn unchanged_facts_are_not_returned_again() {
        let mut local_facts = LocalFacts::default();
        let facts: BTreeMap<_, _> = [container("web", None)].into();
        local_facts.take(ProbeUpdate::Facts(SourceId::Docker, facts.clone()));
        assert_eq!(local_facts.changes().len(), 1);
        local_facts.take(ProbeUpdate::Facts(SourceId::Docker, facts));
        assert_eq!(local_facts.changes().len(), 0);
    }
}
