//! Finds the applications among the units and programs of the host, and remembers them when they have ended.
//!
//! A unit becomes an application when one of its processes serves or uses something. So does a program without a unit, together with its
//! children. Jobs, sessions and [infrastructure](is_infrastructure) never do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use connections::{NetworkRole, NetworkRoles};
use probe_base::cgroup::plain_id;
use topology::model::fact::{Container, ContainerState};
use topology::model::workload::programs::{
    PROGRAM, SYSTEMD, is_application_server, is_infrastructure, is_infrastructure_unit, is_shell, program_name,
    starts_sessions,
};
use topology::{ContainerId, ProcessId, Timestamp};

use super::scanned_process::ScannedProcess;
use crate::systemd::{UnitState, Units};

/// Maximum number of applications.
const APPLICATIONS_MAX: usize = 1024;

/// A program that only uses something is an application if it has run for this number of seconds. Most commands end sooner.
const CLIENT_SECONDS_MIN: u64 = 10;

/// An application that has ended is shown for this time, unless it is a failed unit.
const ENDED_KEPT: Duration = Duration::from_hours(24);

/// Maximum number of ancestors that are searched. The limit also ends loops, which only recorded trees can have.
const ANCESTORS_MAX: usize = 64;

type Processes = BTreeMap<u32, ScannedProcess>;

/// The input from other probes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkloadHints {
    /// The processes that serve or use something.
    pub roles: Arc<NetworkRoles>,
    /// The states of the units.
    pub units: Units,
}

#[derive(Debug)]
struct Application {
    /// Its fact from when it last had processes.
    fact: Container,
    has_served: bool,
    ended_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct HostWorkloads {
    boot_id: String,
    pub(super) hints: WorkloadHints,
    applications: BTreeMap<ContainerId, Application>,
    /// The first processes of the programs. Several instances of a program are one application.
    roots: BTreeMap<ProcessId, ContainerId>,
    /// The units that contain infrastructure.
    system_units: BTreeSet<ContainerId>,
    /// Whether applications were left out because of the limit.
    pub(super) is_full: bool,
}

impl HostWorkloads {
    pub(super) fn new(boot_id: String) -> Self {
        Self { boot_id, ..Self::default() }
    }

    pub(super) fn is_application(&self, id: &ContainerId) -> bool {
        self.applications.contains_key(id)
    }

    /// Call this when the processes have changed.
    pub(super) fn follow(&mut self, processes: &Processes) {
        self.roots.retain(|root, _| processes.get(&root.pid).is_some_and(|process| process.fact.id == *root));
        let is_of_system = |process: &&ScannedProcess| {
            process.plain.is_some() && (process.fact.id.pid == std::process::id() || is_infrastructure(name(process)))
        };
        self.system_units =
            processes.values().filter(is_of_system).filter_map(|process| process.plain.clone()).collect();
        self.applications.retain(|id, _| !self.system_units.contains(id));
    }

    /// Adds the new applications, and forgets those that have ended long ago. Returns whether there were any. `age` gives the seconds
    /// since the start of a process.
    pub(super) fn update(&mut self, processes: &Processes, now: Instant, age: impl Fn(ProcessId) -> u64) -> bool {
        let before = self.applications.len();
        let units = self.hints.units.clone().unwrap_or_default();
        self.applications.retain(|id, application| {
            let unit = units.get(id);
            let is_recent = application.ended_at.is_none_or(|at| now - at < ENDED_KEPT);
            // A unit can be older than what systemd says about it.
            unit.is_none_or(can_be_application) && (is_recent || unit.is_some_and(|unit| unit.is_failing))
        });
        let mut has_changed = self.applications.len() < before;
        self.is_full = false;
        // A parent comes before its children, so that they become a part of it.
        let mut roles = Vec::from_iter(self.hints.roles.iter().map(|(id, role)| (*id, *role)));
        roles.sort_by_key(|(id, _)| id.start);
        for (id, role) in roles {
            if let Some(process) = processes.get(&id.pid).filter(|process| process.fact.id == id) {
                has_changed |= self.adopt(process, role, processes, &age);
            }
        }
        has_changed
    }

    /// Returns whether the process has become a part of an application.
    fn adopt(
        &mut self,
        process: &ScannedProcess,
        role: NetworkRole,
        processes: &Processes,
        age: impl Fn(ProcessId) -> u64,
    ) -> bool {
        let program = name(process);
        let known = process.fact.container.as_ref().filter(|id| !self.system_units.contains(*id));
        let unit = known.and_then(|id| self.hints.units.as_ref()?.get(id));
        if role == NetworkRole::UnixListener
            && !is_application_server(program)
            && !unit.is_some_and(|unit| unit.is_local)
        {
            return false;
        }
        let has_served = role != NetworkRole::Client;
        if let Some(id) = known.or_else(|| self.program_of(process, processes)).cloned() {
            if let Some(application) = self.applications.get_mut(&id) {
                application.has_served |= has_served;
                return false;
            }
            let is_service = match self.hints.units {
                Some(_) => unit.is_some_and(can_be_application),
                None => has_served || age(process.fact.id) >= CLIENT_SECONDS_MIN,
            };
            return id.is_host_workload() && is_service && self.add(Container::new(id), has_served);
        }
        let root = lineage(process, processes).take_while(|other| name(other) == program).last().unwrap_or(process);
        let is_daemon = || {
            age(root.fact.id) >= CLIENT_SECONDS_MIN
                && !lineage(root, processes).any(|other| starts_sessions(name(other)))
        };
        let is_own = root.fact.id.pid == std::process::id();
        if is_own || is_shell(program) || is_infrastructure(program) || !(has_served || is_daemon()) {
            return false;
        }
        let id = plain_id(&self.boot_id, PROGRAM, program);
        let fact = Container {
            name: program.to_owned(),
            command: root.fact.command_line.clone(),
            runtime: PROGRAM.to_owned(),
            ..Container::new(id.clone())
        };
        let is_added = self.add(fact, has_served);
        self.roots.extend(is_added.then_some((root.fact.id, id)));
        is_added
    }

    /// Returns false if there is no room.
    fn add(&mut self, fact: Container, has_served: bool) -> bool {
        if self.applications.len() >= APPLICATIONS_MAX && !self.is_application(&fact.id) {
            let ended =
                self.applications.iter().filter_map(|(id, application)| Some((application.ended_at?, id.clone())));
            let Some((_, oldest)) = ended.min() else {
                self.is_full = true;
                return false;
            };
            self.applications.remove(&oldest);
        }
        let command = fact.command.clone();
        let new = Application { fact, has_served, ended_at: None };
        self.applications.entry(new.fact.id.clone()).or_insert(new).fact.command = command;
        true
    }

    /// The program of a process that is in no container, and in no unit but that of a session or of other infrastructure.
    pub(super) fn program_of(&self, process: &ScannedProcess, processes: &Processes) -> Option<&ContainerId> {
        if self.roots.is_empty() || process.plain.as_ref().is_some_and(|unit| !self.system_units.contains(unit)) {
            return None;
        }
        let mut own = lineage(process, processes).take_while(|other| !is_infrastructure(name(other)));
        own.find_map(|other| self.roots.get(&other.fact.id))
    }

    /// Completes the facts of the containers that have processes, and adds the programs and the host workloads that have ended.
    pub(super) fn describe(
        &mut self,
        populated: impl Iterator<Item = Container>,
        now: Instant,
        started_at: impl Fn(ProcessId) -> Timestamp,
    ) -> Vec<Container> {
        let mut facts: BTreeMap<ContainerId, Container> = populated.map(|fact| (fact.id.clone(), fact)).collect();
        let mut roots = Vec::from_iter(&self.roots);
        roots.sort_by_key(|(root, _)| root.start);
        for (root, id) in roots {
            let Some(Application { fact, .. }) = self.applications.get(id) else { continue };
            let running =
                || Container { init_pid: Some(root.pid), started_at: Some(started_at(*root)), ..fact.clone() };
            facts.entry(id.clone()).or_insert_with(running);
        }
        // Nobody misses a program that has only been a client.
        self.applications
            .retain(|id, known| known.has_served || known.fact.runtime != PROGRAM || facts.contains_key(id));
        for (id, application) in &mut self.applications {
            let fact = application.describe(facts.remove(id), now);
            facts.extend((!fact.name.is_empty()).then(|| (id.clone(), fact)));
        }
        for (id, unit) in self.hints.units.iter().flat_map(|units| units.iter()) {
            if unit.is_failing {
                let failed =
                    || Container { name: unit.name.clone(), runtime: SYSTEMD.to_owned(), ..Container::new(id.clone()) };
                facts.entry(id.clone()).or_insert_with(failed);
            }
            if let Some(fact) = facts.get_mut(id) {
                add_unit_state(fact, unit);
            }
        }
        facts.into_values().collect()
    }
}

impl Application {
    /// `running` is its fact if it has processes.
    fn describe(&mut self, running: Option<Container>, now: Instant) -> Container {
        let Some(running) = running else {
            self.ended_at.get_or_insert(now);
            return Container { state: ContainerState::Dead, init_pid: None, ..self.fact.clone() };
        };
        let created_at = Some(self.fact.created_at).filter(|at| at.0 > 0).or(running.started_at).unwrap_or_default();
        self.fact = Container { created_at, is_application: true, ..running };
        self.ended_at = None;
        self.fact.clone()
    }
}

fn can_be_application(unit: &UnitState) -> bool {
    !unit.is_job && !is_infrastructure_unit(&unit.name)
}

/// systemd knows better than the cgroup, in which processes can stay behind.
fn add_unit_state(fact: &mut Container, unit: &UnitState) {
    if unit.follows_processes {
        fact.state = unit.state;
    }
    fact.init_pid = fact.init_pid.filter(|_| unit.state.has_processes());
    fact.started_at = unit.started_at.or(fact.started_at);
    fact.last_exit = unit.last_exit;
    fact.restart_count = unit.restart_count;
    fact.limits = Some(unit.limits.clone());
}

fn name(process: &ScannedProcess) -> &str {
    program_name(&process.fact)
}

/// A process, and then its ancestors.
fn lineage<'a>(process: &'a ScannedProcess, processes: &'a Processes) -> impl Iterator<Item = &'a ScannedProcess> {
    std::iter::successors(Some(process), |child| processes.get(&child.fact.parent)).take(ANCESTORS_MAX)
}
