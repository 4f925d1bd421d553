//! The part of Docker's description of a container that the controls need.

use std::path::PathBuf;
use std::time::Duration;

use host_controls::{ContainerPhase, ContainerState};
use serde::Deserialize;

use crate::host_reach::HostReach;
use crate::processes::HostProcesses;

/// A part of Docker's response to an inspection.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct InspectedContainer {
    id: String,
    name: String,
    pub(super) state: InspectedState,
    config: InspectedConfig,
    #[serde(default)]
    host_config: InspectedHostConfig,
    #[serde(default)]
    mounts: Vec<InspectedMount>,
}

/// The state of the main process.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct InspectedState {
    status: String,
    /// 0 if the container does not run.
    #[serde(default)]
    pub(super) pid: u32,
    #[serde(default)]
    pub(super) exit_code: Option<i32>,
    #[serde(default)]
    started_at: String,
    #[serde(default)]
    finished_at: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedConfig {
    #[serde(default)]
    tty: bool,
    #[serde(default)]
    open_stdin: bool,
    /// In seconds. -1 means no limit.
    #[serde(default)]
    stop_timeout: Option<i64>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedHostConfig {
    #[serde(default)]
    log_config: LogConfig,
    #[serde(default)]
    privileged: bool,
    /// `host`, `container:ID`, or empty.
    #[serde(default)]
    pid_mode: String,
    /// Additional capabilities.
    #[serde(default)]
    cap_add: Option<Vec<String>>,
    #[serde(default)]
    devices: Option<Vec<InspectedDevice>>,
    #[serde(default)]
    device_cgroup_rules: Option<Vec<String>>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedDevice {
    #[serde(default)]
    path_on_host: PathBuf,
}

/// A file or directory of the host in the container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct InspectedMount {
    /// Its path on the host.
    #[serde(default)]
    source: PathBuf,
    #[serde(default, rename = "RW")]
    is_writable: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
struct LogConfig {
    #[serde(default, rename = "Type")]
    driver: String,
}

impl InspectedContainer {
    pub(super) fn into_state(self, controls_host: Option<String>) -> ContainerState {
        let phase = self.phase();
        let Self { id, name, config: InspectedConfig { tty, open_stdin, .. }, .. } = self;
        let name = name.trim_start_matches('/').to_owned();
        ContainerState { id, name, phase, tty, open_stdin, controls_host }
    }

    pub(super) fn reach(&self, processes: &HostProcesses) -> HostReach {
        let InspectedHostConfig { privileged, pid_mode, cap_add, devices, device_cgroup_rules, .. } = &self.host_config;
        let joins_host = || pid_mode.starts_with("container:") && processes.has_host_pids(self.state.pid);
        HostReach {
            pid: self.state.pid,
            is_privileged: *privileged,
            has_host_pids: pid_mode == "host" || joins_host(),
            capabilities: cap_add.clone().unwrap_or_default(),
            mounts: self.mounts.iter().map(|mount| (mount.source.clone(), mount.is_writable)).collect(),
            devices: devices.iter().flatten().map(|device| device.path_on_host.clone()).collect(),
            device_rules: device_cgroup_rules.clone().unwrap_or_default(),
        }
    }

    pub(super) fn phase(&self) -> ContainerPhase {
        match self.state.status.as_str() {
            "running" | "stopping" => ContainerPhase::Running,
            "paused" => ContainerPhase::Paused,
            "restarting" => ContainerPhase::Restarting,
            "created" | "configured" | "initialized" => ContainerPhase::Created,
            "dead" | "removing" => ContainerPhase::Dead,
            _ => ContainerPhase::Exited, // podman also has `stopped`
        }
    }

    /// Whether the main process has a terminal.
    pub(super) fn has_terminal(&self) -> bool {
        self.config.tty
    }

    /// Time until the daemon kills the container after it has asked it to stop. Zero if the container has the daemon's default.
    pub(super) fn stop_timeout(&self) -> Duration {
        u64::try_from(self.config.stop_timeout.unwrap_or(0)).map_or(Duration::MAX, Duration::from_secs)
    }

    /// Name of the program or service that stores the logs.
    pub(super) fn log_driver(&self) -> &str {
        &self.host_config.log_config.driver
    }

    /// The times when the main process started and ended last. If both are unchanged, a stopped container has no new logs.
    pub(super) fn last_run(&self) -> (String, String) {
        (self.state.started_at.clone(), self.state.finished_at.clone())
    }
}

#[cfg(test)]
mod tests {
    use host_controls::ControlError;
    use serde_json::json;
    use state_dir::StateDir;

    use super::*;
    use crate::sessions::TerminalSessions;

    macro_rules! fixture {
        ($name:literal) => {
            serde_json::from_str(include_str!(concat!("../../../probe/tests/fixtures/docker/", $name))).unwrap()
        };
    }

    #[test]
    fn the_state_of_recorded_containers_is_recognized() {
        let cases: [(InspectedContainer, _, _); 5] = [
            (fixture!("inspect-web.json"), "web", ContainerPhase::Running),
            (fixture!("inspect-never.json"), "never", ContainerPhase::Created),
            (fixture!("inspect-failed.json"), "failed", ContainerPhase::Exited),
            (fixture!("inspect-frozen.json"), "frozen", ContainerPhase::Paused),
            (fixture!("inspect-crashing.json"), "crashing", ContainerPhase::Restarting),
        ];
        for (container, name, phase) in cases {
            assert_eq!(container.log_driver(), "json-file", "{name}");
            assert_eq!(container.state.pid > 0, matches!(phase, ContainerPhase::Running | ContainerPhase::Paused));
            let state = container.into_state(None);
            assert_eq!((state.name.as_str(), state.phase, state.tty), (name, phase, false));
            assert_eq!(state.id.len(), 64);
        }
    }

    #[tokio::test]
    async fn a_terminal_in_a_container_that_controls_the_host_needs_access_to_the_host() {
        let own_pid = std::process::id();
        let cases = [
            (json!({}), json!([]), false),
            (json!({ "Privileged": true }), json!([]), true),
            (json!({ "PidMode": "host" }), json!([]), true),
            // `Pid` is the test itself, which has the pids of the host. So the container `web` seems to have them too.
            (json!({ "PidMode": "container:web" }), json!([]), true),
            (json!({ "CapAdd": ["NET_ADMIN"] }), json!([]), false),
            (json!({ "CapAdd": ["CAP_SYS_ADMIN"] }), json!([]), true),
            (json!({ "CapAdd": ["sys_admin"] }), json!([]), true),
            (json!({}), json!([{ "Type": "bind", "Source": "/srv/run" }, { "Type": "tmpfs" }]), false),
            (json!({}), json!([{ "Type": "bind", "Source": "/var/run/docker.sock" }]), true),
            (json!({}), json!([{ "Type": "bind", "Source": "/run/containerd" }]), true),
            (json!({}), json!([{ "Type": "bind", "Source": "/var/run/k3s/" }]), true),
            (json!({}), json!([{ "Type": "bind", "Source": "/srv/docker.sock" }]), true),
            (json!({}), json!([{ "Type": "bind", "Source": "/" }]), true),
        ];
        let directory = tempfile::tempdir().unwrap();
        let state_dir = StateDir::create(directory.path()).unwrap();
        let sessions = TerminalSessions::new(HostProcesses::new("/proc".into()).into(), state_dir, &[]);
        for (host_config, mounts, controls_host) in cases {
            let container = json!({
                "Id": "a", "Name": "/a", "State": { "Status": "running", "Pid": own_pid }, "Config": {},
                "HostConfig": host_config, "Mounts": mounts,
            });
            let container: InspectedContainer = serde_json::from_value(container).unwrap();
            // The mounts of the test itself must not count.
            let reach = || HostReach { pid: 0, ..container.reach(sessions.processes()) };
            let refused = reach().check(&sessions, Err("no access".to_owned())).await;
            assert_eq!(matches!(refused, Err(ControlError::Forbidden(_))), controls_host, "{container:?}");
            assert_eq!(reach().check(&sessions, Ok(())).await, Ok(()));
        }
    }
}
