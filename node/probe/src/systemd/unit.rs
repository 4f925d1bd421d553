//! Turns the properties of one service into its state, and finds out why each run has ended. No IO.

#[cfg(test)]
mod tests;

use topology::Timestamp;
use topology::model::fact::{ContainerExit, ContainerState, ExitCause, ResourceLimits};
use zbus::OwnedVariant;

use super::bus::Properties;

/// A run of this length, in microseconds, shows that a unit can work.
const WORKED_MICROS: u64 = 10_000_000;

/// Packages put no unit files here.
const LOCAL_DIRECTORIES: [&str; 2] = ["/etc/", "/usr/local/"];

/// The values of `si_code` for a child that has ended (sigaction(2)).
const EXITED: i32 = 1;
const KILLED: i32 = 2;
const DUMPED: i32 = 3;

/// A service, in the terms of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnitState {
    /// With the ending `.service`, and with the escapes of systemd.
    pub name: String,
    /// A service that waits for a client of its socket counts as running.
    pub state: ContainerState,
    /// False if it stays active without a main process, as the unit of an init script does.
    pub follows_processes: bool,
    /// When its last run has begun.
    pub started_at: Option<Timestamp>,
    /// `None` if it has always been failed, or if somebody has reset its failure.
    pub last_exit: Option<ContainerExit>,
    /// The number of automatic restarts since somebody has started it.
    pub restart_count: u64,
    /// Those of its own settings. Its slice can have further ones.
    pub limits: ResourceLimits,
    /// Whether it is meant to end, as the service of a timer is.
    pub is_job: bool,
    /// Whether the administrator has written its file, and not a package.
    pub is_local: bool,
    /// Whether it has failed, or waits for a restart.
    pub is_failing: bool,
}

/// The properties that signals carry. Times are microseconds since 1970, and 0 means never.
#[derive(Clone, Debug, Default)]
struct Status {
    active_state: String,
    sub_state: String,
    result: String,
    changed_at: u64,
    activated_at: u64,
    deactivating_at: u64,
    inactive_at: u64,
    main_exit_at: u64,
    main_code: i32,
    main_status: i32,
    restarts: u32,
}

/// The properties that signals do not carry.
#[derive(Clone, Debug, Default)]
struct Settings {
    name: String,
    is_job: bool,
    is_local: bool,
    is_transient: bool,
    has_socket: bool,
    /// The number of starts after which systemd gives up. `None` if it does not restart this unit.
    starts_max: Option<u32>,
    limits: ResourceLimits,
}

/// The end of a run.
#[derive(Clone, Debug)]
struct RunEnd {
    status: Status,
    /// Whether the unit has become active in this run.
    was_active: bool,
    /// Whether somebody has stopped the unit while it waited for its restart.
    was_cancelled: bool,
}

#[derive(Debug, Default)]
pub(super) struct Unit {
    settings: Option<Settings>,
    status: Status,
    /// The status after the previous step.
    previous: Option<Status>,
    /// When the last run has begun.
    started_at: u64,
    /// When the last run has ended.
    ended_at: u64,
    /// The last end that is worth reporting.
    end: Option<RunEnd>,
    /// Whether it has failed before this source began or during the boot, and has not worked since.
    has_always_failed: bool,
    is_failed: bool,
}

impl Unit {
    pub(super) fn take_state(&mut self, properties: &Properties) {
        let status = &mut self.status;
        update(&mut status.active_state, properties, "ActiveState");
        update(&mut status.sub_state, properties, "SubState");
        update(&mut status.result, properties, "Result");
        update(&mut status.changed_at, properties, "StateChangeTimestamp");
        update(&mut status.activated_at, properties, "ActiveEnterTimestamp");
        update(&mut status.deactivating_at, properties, "ActiveExitTimestamp");
        update(&mut status.inactive_at, properties, "InactiveEnterTimestamp");
        update(&mut status.main_exit_at, properties, "ExecMainExitTimestamp");
        update(&mut status.main_code, properties, "ExecMainCode");
        update(&mut status.main_status, properties, "ExecMainStatus");
        update(&mut status.restarts, properties, "NRestarts");
    }

    pub(super) fn take_settings(&mut self, properties: &Properties) {
        let text = |name| get::<String>(properties, name).unwrap_or_default();
        let flag = |name| get::<bool>(properties, name).unwrap_or_default();
        let limit = |name| get::<u64>(properties, name).filter(|limit| *limit != u64::MAX);
        let triggers = get::<Vec<String>>(properties, "TriggeredBy").unwrap_or_default();
        let is_triggered_by = |kind| triggers.iter().any(|trigger| trigger.ends_with(kind));
        self.settings = Some(Settings {
            name: text("Id"),
            is_job: (text("Type") == "oneshot" && !flag("RemainAfterExit")) || is_triggered_by(".timer"),
            is_local: LOCAL_DIRECTORIES.iter().any(|directory| text("FragmentPath").starts_with(directory)),
            is_transient: flag("Transient"),
            has_socket: is_triggered_by(".socket"),
            starts_max: get(properties, "StartLimitBurst").filter(|burst| *burst > 0 && text("Restart") != "no"),
            limits: ResourceLimits {
                memory_bytes: limit("MemoryMax").or_else(|| limit("MemoryLimit")),
                cpu_millicores: limit("CPUQuotaPerSecUSec").map(|micros| micros / 1000),
                pids: limit("TasksMax"),
                ..ResourceLimits::default()
            },
        });
    }

    /// Call this after the first [`Self::take_state`] of a unit that is older than this source.
    pub(super) fn finish_first_look(&mut self) {
        self.finish_step(true);
        self.started_at = self.status.activated_at;
        self.has_always_failed = self.is_failed;
    }

    /// Call this when [`Self::take_state`] has got all properties of one step.
    pub(super) fn finish_step(&mut self, has_booted: bool) {
        let status = &self.status;
        let previous = self.previous.replace(status.clone());
        if !status.has_ended() && previous.as_ref().is_none_or(Status::has_ended) {
            self.started_at = status.changed_at;
        }
        let was_failed = std::mem::replace(&mut self.is_failed, status.active_state == "failed");
        if was_failed && status.active_state == "inactive" {
            // This was `systemctl reset-failed`.
            self.end = None;
        }
        if let Some(end) = self.end.as_mut().filter(|_| self.is_failed) {
            // It was inactive only on its way to the start limit.
            end.was_cancelled = false;
        }
        if !status.has_ended() || status.inactive_at <= self.ended_at {
            return;
        }
        let was_active = status.activated_at > std::mem::replace(&mut self.ended_at, status.inactive_at);
        if previous.is_some_and(|previous| previous.waits_for_restart()) && status.active_state == "inactive" {
            // Before version 254, the restart itself passes through this state too, after it has been counted.
            self.end.iter_mut().for_each(|end| end.was_cancelled = status.restarts <= end.status.restarts);
            return;
        }
        let has_worked = status.result == "success"
            || (was_active && status.deactivating_at.saturating_sub(status.activated_at) >= WORKED_MICROS);
        self.has_always_failed = !has_worked && (self.has_always_failed || !has_booted);
        if !self.has_always_failed {
            self.end = Some(RunEnd { status: status.clone(), was_active, was_cancelled: false });
        }
    }

    /// Whether it is still of interest when systemd has unloaded it, because somebody can start it again.
    pub(super) fn is_lasting(&self) -> bool {
        self.settings.as_ref().is_some_and(|settings| !settings.is_transient && !settings.has_generated_name())
    }

    /// Whether its state can be the cause of an outage.
    pub(super) fn is_important(&self) -> bool {
        self.runs() || (self.is_failed && self.is_lasting())
    }

    pub(super) fn runs(&self) -> bool {
        !self.status.has_ended()
    }

    pub(super) fn needs_settings(&self) -> bool {
        self.settings.is_none() || self.status.active_state == "active"
    }

    /// `None` until its settings are known, and for a unit with a generated name.
    pub(super) fn state(&self) -> Option<UnitState> {
        let settings = self.settings.as_ref().filter(|settings| !settings.has_generated_name())?;
        let exit = self.end.as_ref().map(|end| self.exit(end, settings));
        let is_idle = settings.has_socket
            && self.status.active_state == "inactive"
            && exit.is_none_or(|exit| exit.cause == ExitCause::Unknown && !exit.is_failure());
        let state = match exit {
            _ if self.runs() || is_idle => ContainerState::Running,
            _ if self.status.waits_for_restart() => ContainerState::Restarting,
            Some(exit) => ContainerState::Exited(exit.code),
            None => ContainerState::Exited(self.status.exit_code()),
        };
        Some(UnitState {
            name: settings.name.clone(),
            state,
            follows_processes: self.status.sub_state != "exited",
            started_at: (self.started_at > 0).then(|| timestamp(self.started_at)),
            last_exit: exit,
            restart_count: self.status.restarts.into(),
            limits: settings.limits.clone(),
            is_job: settings.is_job,
            is_local: settings.is_local,
            is_failing: self.is_failed || state == ContainerState::Restarting,
        })
    }

    fn exit(&self, RunEnd { status, was_active, was_cancelled }: &RunEnd, settings: &Settings) -> ContainerExit {
        // systemd keeps the result of the last run when it gives up, unless that run has succeeded.
        let has_used_all_starts =
            settings.starts_max.is_some_and(|max| self.status.restarts > 0 && self.status.restarts + 1 >= max);
        let is_at_start_limit = self.is_failed && (self.status.result == "start-limit-hit" || has_used_all_starts);
        // A stop begins before the main process ends.
        let was_requested = *was_active && status.deactivating_at < status.main_exit_at;
        let cause = match status.result.as_str() {
            _ if *was_cancelled => ExitCause::Requested,
            "oom-kill" => ExitCause::OutOfMemory,
            _ if is_at_start_limit => ExitCause::StartLimit,
            "watchdog" => ExitCause::Unknown,
            _ if was_requested => ExitCause::Requested,
            _ if *was_active || settings.is_job => ExitCause::Unknown,
            "success" => ExitCause::Requested,
            _ => ExitCause::FailedStart,
        };
        let code = match cause {
            ExitCause::OutOfMemory => ContainerExit::KILLED,
            // A server can end by the signal that asks it to, and systemd counts this as a success.
            ExitCause::Requested if status.result == "success" => 0,
            _ => status.exit_code(),
        };
        ContainerExit { at: timestamp(status.inactive_at), code, cause }
    }
}

impl Status {
    fn has_ended(&self) -> bool {
        matches!(self.active_state.as_str(), "inactive" | "failed") || self.waits_for_restart()
    }

    fn waits_for_restart(&self) -> bool {
        self.sub_state.contains("auto-restart")
    }

    /// That of the main process. It is 1 if the unit has failed for another reason.
    fn exit_code(&self) -> i64 {
        match (self.main_code, i64::from(self.main_status)) {
            (KILLED | DUMPED, signal) => 128 + signal,
            (EXITED, code @ 1..) => code,
            _ => i64::from(self.result != "success"),
        }
    }
}

impl Settings {
    /// Whether systemd has chosen the name: for `systemd-run`, or for one connection of a socket with `Accept=yes`.
    fn has_generated_name(&self) -> bool {
        let instance = self.name.split_once('@').and_then(|(_, instance)| instance.split_once('-'));
        let is_numbered = instance.is_some_and(|(number, _)| number.parse::<u64>().is_ok());
        // The name of a connection has its addresses, even if systemd has forgotten its socket.
        (is_numbered && (self.has_socket || self.name.contains(':')))
            || (self.is_transient && self.name.starts_with("run-"))
    }
}

fn timestamp(micros: u64) -> Timestamp {
    Timestamp(micros / 1000)
}

fn get<T: TryFrom<OwnedVariant>>(properties: &Properties, name: &str) -> Option<T> {
    properties.get(name)?.try_clone().ok()?.try_into().ok()
}

fn update<T: TryFrom<OwnedVariant>>(field: &mut T, properties: &Properties, name: &str) {
    if let Some(value) = get(properties, name) {
        *field = value;
    }
}
