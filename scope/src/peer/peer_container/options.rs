//! The options of the container, as a request to the daemon.

use std::path::Path;

use anyhow::{Context, Result};
use bollard::models::{
    ContainerCreateBody, HostConfig, HostConfigCgroupnsModeEnum, Mount, MountType, RestartPolicy, RestartPolicyNameEnum,
};

use super::daemon::RuntimeSocket;
use super::image::PROGRAM;
use super::{ContainerFlags, service};
use crate::args::LaunchArgs;
use crate::process::capabilities;

/// These options switch off AppArmor and SELinux for the container, because they would hide the processes of the host.
/// Ubuntu, for example, uses AppArmor, and Fedora uses SELinux.
const SECURITY_OPTIONS: [&str; 2] = ["apparmor=unconfined", "label=disable"];

/// The cgroups of the host. By default, a container sees only its own.
const CGROUPS: &str = "/sys/fs/cgroup:/sys/fs/cgroup:ro";

/// The names of other machines (hosts(5)).
const HOSTS_FILE: &str = "/etc/hosts";

/// Variables of this process that the peer needs too. All other settings are flags.
const VARIABLES: [&str; 2] = ["DOCKER_HOST", "SCOPE_LOG"];

/// The options that depend on the flags of `scope launch`. The others are constants.
#[derive(Clone, Debug)]
pub(super) struct ContainerOptions {
    image: String,
    /// The program and its arguments.
    command: Vec<String>,
    /// `NAME=value`
    variables: Vec<String>,
    /// Directories of the host, as `PATH:PATH`, with `:ro` if they are read-only.
    directories: Vec<String>,
    /// Files of the host, at the same path in the container. They are read-only, but the peer can still connect to a socket.
    files: Vec<String>,
    /// When the runtime starts the container again. After a reboot, most versions of podman start only containers with `always`.
    restart_policy: RestartPolicyNameEnum,
    /// Whether the container has all permissions of the host's root, because people may open a shell of the host.
    is_privileged: bool,
    capabilities: Vec<&'static str>,
}

impl ContainerOptions {
    /// # Errors
    /// If a path is not UTF-8.
    pub(super) fn new(launch: &LaunchArgs, flags: ContainerFlags, socket: &RuntimeSocket, image: &str) -> Result<Self> {
        let text = |path: &Path| {
            path.to_str().map(ToOwned::to_owned).with_context(|| format!("{} is not UTF-8", path.display()))
        };
        let state_dir = text(&std::path::absolute(launch.running.state_dir_of_root())?)?;
        let mut command = vec![PROGRAM.to_owned(), "launch".to_owned(), state_dir_argument(&state_dir)];
        command.extend(flags.arguments);
        let mut files = flags.paths.iter().map(|path| text(path)).collect::<Result<Vec<_>>>()?;
        if !launch.no_docker && !launch.no_probe {
            files.push(text(&socket.path)?);
        }
        // podman would not copy the host's `/etc/hosts`, although the container has the network of the host.
        files.extend(Path::new(HOSTS_FILE).exists().then(|| HOSTS_FILE.to_owned()));
        let variable = |name| Some(format!("{name}={}", std::env::var(name).ok()?));
        let mut variables: Vec<String> = VARIABLES.into_iter().filter_map(variable).collect();
        if launch.service.connection.has_token()
            || launch.notifications.has_targets()
            || launch.notifications.heartbeat.is_some()
            || launch.control.sign_on.is_on()
        {
            if let Some(file) = service::authorities_file() {
                variables.push(format!("{}={}", service::AUTHORITIES_VARIABLE, text(&file)?));
                files.push(text(&file)?);
            }
            variables.extend(service::proxy_variables(&launch.service.connection));
        }
        // A certificate and its key can be in one file.
        files.sort();
        files.dedup();
        let capabilities = capabilities::needed(launch);
        Ok(Self {
            image: image.to_owned(),
            command,
            variables,
            directories: vec![format!("{state_dir}:{state_dir}"), CGROUPS.to_owned()],
            files,
            restart_policy: if socket.is_podman() {
                RestartPolicyNameEnum::ALWAYS
            } else {
                RestartPolicyNameEnum::UNLESS_STOPPED
            },
            is_privileged: capabilities.is_all(),
            capabilities: capabilities.iter_names().map(|(name, _)| name).collect(),
        })
    }

    /// The request that creates the container.
    pub(super) fn into_request(self) -> ContainerCreateBody {
        let host = || Some("host".to_owned());
        let file = |path: String| Mount {
            typ: Some(MountType::BIND),
            source: Some(path.clone()),
            target: Some(path),
            read_only: Some(true),
            ..Mount::default()
        };
        let host_config = HostConfig {
            network_mode: host(),
            pid_mode: host(),
            uts_mode: host(),
            userns_mode: host(),
            cgroupns_mode: Some(HostConfigCgroupnsModeEnum::HOST),
            restart_policy: Some(RestartPolicy { name: Some(self.restart_policy), maximum_retry_count: None }),
            readonly_rootfs: Some(true),
            security_opt: Some(SECURITY_OPTIONS.map(ToOwned::to_owned).into()),
            privileged: Some(self.is_privileged),
            cap_drop: (!self.is_privileged).then(|| vec!["ALL".to_owned()]),
            cap_add: (!self.is_privileged).then(|| self.capabilities.into_iter().map(ToOwned::to_owned).collect()),
            binds: Some(self.directories),
            // Unlike `binds`, this never creates a directory in place of a missing file. If an empty directory were in
            // the place of a socket, the daemon of this socket could not start.
            mounts: Some(self.files.into_iter().map(file).collect()),
            ..HostConfig::default()
        };
        ContainerCreateBody {
            image: Some(self.image),
            cmd: Some(self.command),
            env: Some(self.variables),
            host_config: Some(host_config),
            ..ContainerCreateBody::default()
        }
    }
}

/// The argument of the program in the container that names its state directory.
pub(super) fn state_dir_argument(state_dir: &str) -> String {
    format!("--state-dir={state_dir}")
}
