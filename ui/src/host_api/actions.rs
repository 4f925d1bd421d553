//! The actions that are possible with a container, a process or a host in its current state.

use access::Role;
use api::control::Action;
use host_controls::{ContainerPhase, ContainerState, ProcessState, is_host_workload};

use crate::auth::{AccessError, Auth, Caller};

/// ID, label and role of an action, and whether people have to confirm it.
pub(super) struct Kind(pub(super) &'static str, pub(super) &'static str, pub(super) Role, pub(super) bool);

const LOGS: Kind = Kind("logs", "Logs", Role::Logs, false);
const EXEC: Kind = Kind("exec", "Terminal", Role::Exec, false);
const ATTACH: Kind = Kind("attach", "Attach", Role::Exec, false);
const INSPECT: Kind = Kind("inspect", "Inspect", Role::Exec, false);
const START: Kind = Kind("start", "Start", Role::Lifecycle, false);
const STOP: Kind = Kind("stop", "Stop", Role::Lifecycle, false);
const RESTART: Kind = Kind("restart", "Restart", Role::Lifecycle, false);
const PAUSE: Kind = Kind("pause", "Pause", Role::Lifecycle, false);
const UNPAUSE: Kind = Kind("unpause", "Unpause", Role::Lifecycle, false);
const KILL: Kind = Kind("kill", "Kill", Role::Lifecycle, true);
const REMOVE: Kind = Kind("remove", "Remove", Role::Lifecycle, true);
const SHELL: Kind = Kind("shell", "Terminal", Role::Host, false);

pub(super) fn offer(Kind(id, label, role, needs_confirmation): &Kind, auth: &Auth, caller: &Caller) -> Action {
    // The page shows equal reasons once, so one command should enable all buttons.
    let refused = caller.check_shown_role(auth, *role).err().map(|error| match error {
        AccessError::RoleTooLow { host, needed, has_operator, .. } => {
            AccessError::NeedsRole { host, needed, has_operator }
        }
        AccessError::Reduced { needed } => AccessError::Reduced { needed: needed.max(Role::Exec) },
        error => error,
    });
    let reason = refused.as_ref().map_or_default(ToString::to_string);
    Action { id, label, is_allowed: refused.is_none(), reason, needs_confirmation: *needs_confirmation, started: None }
}

/// An action in a container that can control the host. `why` says how.
fn offer_to_host_role(kind: &Kind, why: &str, auth: &Auth, caller: &Caller) -> Action {
    let action = offer(&Kind(kind.0, kind.1, Role::Host, kind.3), auth, caller);
    let reason = if action.is_allowed { String::new() } else { format!("{why}: {}", action.reason) };
    Action { reason, ..action }
}

/// The actions that are possible with a container.
pub(crate) fn container_actions(auth: &Auth, caller: &Caller, state: &ContainerState) -> Vec<Action> {
    let is_unit = is_host_workload(&state.id);
    let possible: &[Kind] = match state.phase {
        ContainerPhase::Running | ContainerPhase::Restarting if is_unit => &[LOGS, STOP, RESTART],
        _ if is_unit => &[LOGS, START],
        ContainerPhase::Created => &[START, REMOVE, INSPECT],
        ContainerPhase::Running if state.open_stdin => &[LOGS, EXEC, ATTACH, STOP, RESTART, PAUSE, KILL, INSPECT],
        ContainerPhase::Running => &[LOGS, EXEC, STOP, RESTART, PAUSE, KILL, INSPECT],
        ContainerPhase::Paused => &[LOGS, UNPAUSE, INSPECT],
        ContainerPhase::Restarting => &[LOGS, STOP, INSPECT],
        ContainerPhase::Exited => &[LOGS, START, REMOVE, INSPECT],
        ContainerPhase::Dead => &[REMOVE, INSPECT],
    };
    let action = |kind: &Kind| match &state.controls_host {
        Some(why) if is_unit || [EXEC.0, ATTACH.0].contains(&kind.0) => offer_to_host_role(kind, why, auth, caller),
        _ => offer(kind, auth, caller),
    };
    possible.iter().map(action).collect()
}

/// The actions with a container of a demo.
pub(crate) fn demo_actions() -> Vec<Action> {
    let Kind(id, label, _, needs_confirmation) = LOGS;
    vec![Action { id, label, is_allowed: true, reason: String::new(), needs_confirmation, started: None }]
}

/// The actions that are possible with a process.
pub(crate) fn process_actions(auth: &Auth, caller: &Caller, process: ProcessState) -> Vec<Action> {
    let role = if process.is_contained { Role::Exec } else { Role::Host };
    let kind = Kind("signal", "Send a signal", role, true);
    let signal = match process.controls_host {
        Some(why) => offer_to_host_role(&kind, &why, auth, caller),
        None => offer(&kind, auth, caller),
    };
    vec![Action { started: Some(process.id.start), ..signal }]
}

/// The actions that are possible with the host.
pub(crate) fn host_actions(auth: &Auth, caller: &Caller) -> Vec<Action> {
    vec![offer(&SHELL, auth, caller)]
}
