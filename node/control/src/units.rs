//! Controls of systemd units: their logs, and start, stop and restart.
//!
//! Units include sshd, the firewall and scope itself, and their logs contain the logins of the host. So all controls of a unit need the role
//! `host`, unless the operator has opted in and the unit is an application.

mod journal;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use host_controls::{
    ContainerChange, ContainerPhase, ContainerState, ControlError, ControlFuture, Environment, HostAccess, LogOptions,
    OutputStream, Terminal, TerminalSize,
};
use probe::systemd::{BusError, Job, Systemd, UnitState, Units};
use tokio::sync::watch;
use tokio::time::timeout;
use topology::ContainerId;
use topology::model::fact::{self, Container};
use topology::model::workload::programs::{PROGRAM, is_infrastructure_unit};

use super::runtime::{ContainerRuntime, ExecRequest};

/// Time limit of a change. The job of systemd goes on after it.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(600);

/// Time limit of the wait for the source `systemd`. A unit can be on the map earlier, because the process probe sees its cgroup.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);

/// A unit that takes more units than this with it when it stops needs the role `host`.
const DEPENDENTS_MAX: usize = 32;

/// The systemd units of this host.
#[derive(Clone)]
pub struct UnitControls {
    /// The facts of this host say which units are applications.
    pub facts: probe::OwnFacts,
    /// The units as systemd reports them.
    pub units: watch::Receiver<Units>,
    /// Where the host's `/proc` is mounted.
    pub proc_root: PathBuf,
    /// Whether the roles `logs` and `lifecycle` cover the units that are applications. Otherwise all need the role `host`.
    pub is_opted_in: bool,
}

impl UnitControls {
    fn has_fact(&self, id: &ContainerId, is_wanted: impl Fn(&Container) -> bool) -> bool {
        self.facts.borrow().containers.get(id).is_some_and(|fact| is_wanted(fact))
    }

    async fn find(&self, id: &ContainerId) -> Result<UnitState, ControlError> {
        let not_possible = |reason: &str| Err(ControlError::NotPossible(reason.to_owned()));
        if self.has_fact(id, |fact| fact.runtime == PROGRAM) {
            return not_possible("this program has no systemd unit, so it has no logs and controls");
        }
        let is_on_map = self.has_fact(id, |_| true);
        let is_read = |units: &Units| units.as_ref().is_some_and(|units| units.contains_key(id) || !is_on_map);
        // A source that is switched off has dropped its sender, which ends the wait at once.
        _ = timeout(SOURCE_TIMEOUT, self.units.clone().wait_for(is_read)).await;
        let Some(units) = self.units.borrow().clone() else {
            return not_possible("units have no controls, because the source systemd is off; `scope status` says why");
        };
        units.get(id).cloned().ok_or_else(|| ControlError::NotFound(format!("this host has no unit {id}")))
    }

    /// Whether the unit with this name is an application.
    fn is_application(&self, name: &str) -> bool {
        let units = self.units.borrow().clone().unwrap_or_default();
        units.iter().any(|(id, unit)| unit.name == name && self.has_fact(id, |fact| fact.is_application))
    }

    /// Why the controls of a unit need the role `host`. `None` if they do not.
    async fn why_host_role(&self, name: &str) -> Result<Option<String>, BusError> {
        if !self.is_application(name) {
            return Ok(Some(format!("{name} is a part of the host")));
        }
        if !self.is_opted_in {
            return Ok(Some(format!(
                "{name} needs the role host, unless its peer runs with --control-units (SCOPE_CONTROL_UNITS=1 in /etc/default/scope)"
            )));
        }
        let systemd = Systemd::connect().await?;
        let mut seen = BTreeSet::from([name.to_owned()]);
        let mut unvisited = vec![name.to_owned()];
        while let Some(unit) = unvisited.pop() {
            for dependent in systemd.dependents(&unit).await?.into_iter().filter(|other| seen.insert(other.clone())) {
                if !self.may_follow(&dependent) {
                    return Ok(Some(format!("{dependent} is a part of the host, and would stop with {name}")));
                }
                // Every unit conflicts with this target, and a conflict only stops it.
                unvisited.extend(Some(dependent).filter(|name| name != "shutdown.target"));
            }
            if seen.len() > DEPENDENTS_MAX {
                return Ok(Some(format!("more than {DEPENDENTS_MAX} units would stop with {name}")));
            }
        }
        Ok(None)
    }

    /// Whether a unit may stop together with an application. Targets and sockets have no processes, and neither has a service that has ended.
    fn may_follow(&self, name: &str) -> bool {
        let units = self.units.borrow().clone().unwrap_or_default();
        let has_ended = units.values().any(|unit| unit.name == name && !unit.state.is_running());
        let has_no_processes = [".target", ".socket"].iter().any(|kind| name.ends_with(kind));
        !is_infrastructure_unit(name) && (has_no_processes || has_ended || self.is_application(name))
    }
}

impl ContainerRuntime for UnitControls {
    fn container(&self, id: ContainerId) -> ControlFuture<'_, ContainerState> {
        Box::pin(async move {
            let UnitState { name, state, .. } = self.find(&id).await?;
            let phase = match state {
                fact::ContainerState::Running => ContainerPhase::Running,
                fact::ContainerState::Restarting => ContainerPhase::Restarting,
                _ => ContainerPhase::Exited,
            };
            let controls_host = self.why_host_role(&name).await.map_err(|error| failure(&error))?;
            Ok(ContainerState { id: id.to_string(), name, phase, tty: false, open_stdin: false, controls_host })
        })
    }

    fn change(&self, id: ContainerId, change: ContainerChange) -> ControlFuture<'_, ()> {
        let job = match change {
            ContainerChange::Start => Job::Start,
            ContainerChange::Stop => Job::Stop,
            ContainerChange::Restart => Job::Restart,
            _ => return unsupported(),
        };
        Box::pin(async move {
            let name = self.find(&id).await?.name;
            let done = timeout(CHANGE_TIMEOUT, async { Systemd::connect().await?.run(job, &name).await }).await;
            let still_works = |_| ControlError::Unavailable(format!("systemd still works on {name}"));
            match done.map_err(still_works)?.map_err(|error| failure(&error))?.as_str() {
                "done" => Ok(()),
                result => Err(ControlError::Failed(format!(
                    "systemd reports the result \"{result}\" for {name}; see its logs"
                ))),
            }
        })
    }

    fn logs(&self, id: ContainerId, options: LogOptions) -> ControlFuture<'_, OutputStream> {
        Box::pin(async move { journal::read(&self.proc_root, &self.find(&id).await?.name, options) })
    }

    fn inspect(&self, _: ContainerId) -> ControlFuture<'_, serde_json::Value> {
        unsupported()
    }

    fn environment(&self, _: ContainerId) -> ControlFuture<'_, Environment> {
        unsupported()
    }

    fn exec(&self, _: ContainerId, _: ExecRequest) -> ControlFuture<'_, Terminal> {
        unsupported()
    }

    fn attach(&self, _: ContainerId, _: TerminalSize, _: HostAccess) -> ControlFuture<'_, Terminal> {
        unsupported()
    }
}

fn unsupported<T: Send + 'static>() -> ControlFuture<'static, T> {
    let reason = "this is no container; a systemd unit has only logs, start, stop and restart";
    Box::pin(std::future::ready(Err(ControlError::NotPossible(reason.to_owned()))))
}

fn failure(error: &BusError) -> ControlError {
    match error {
        BusError::Call(_) => ControlError::Failed(error.to_string()),
        BusError::Connect(_) | BusError::Closed => ControlError::Unavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use topology::HostId;
    use topology::model::graph::HostGraph;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_control_waits_until_the_source_has_read_the_units() {
        for (delay, wanted) in [(SOURCE_TIMEOUT / 2, "has no unit"), (SOURCE_TIMEOUT * 2, "systemd is off")] {
            let (source, units) = watch::channel(None);
            let controls = UnitControls {
                facts: watch::channel(HostGraph::new(HostId::new("own").expect("an ID")).into()).1,
                units,
                proc_root: PathBuf::new(),
                is_opted_in: true,
            };
            tokio::spawn(async move {
                sleep(delay).await;
                source.send_replace(Some(Arc::default()));
            });
            let error = controls.find(&ContainerId::new("abc").expect("an ID")).await.expect_err("no such unit");
            assert!(error.to_string().contains(wanted), "after {delay:?}: {error}");
        }
    }
}
