//! The daemon of the container runtime: Docker, or podman, which has the same API.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bollard::errors::Error;
use bollard::models::ContainerCreateBody;
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, CreateImageOptionsBuilder, InspectContainerOptions, InspectImageOptions,
    LogsOptionsBuilder, RemoveContainerOptionsBuilder, RemoveImageOptions, RenameContainerOptionsBuilder,
    StartContainerOptions, StopContainerOptions,
};
use bollard::{Docker, body_try_stream};
use futures_util::TryStreamExt as _;
use node::probe::cgroup;
use node::probe::docker::{DockerEndpoint, without_unknown};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::io::{ReaderStream, SyncIoBridge};

use super::NAME;
use super::image::PeerImage;
use super::options::state_dir_argument;

/// The usual sockets of Docker and podman.
const SOCKETS: [&str; 2] = ["/var/run/docker.sock", "/run/podman/podman.sock"];

/// Time limit of a request. A slow disk may need this long to store the image.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Time limit of the search for the container of a peer, for each socket. The socket can belong to another program,
/// which may never respond.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Size of the pieces in which the image is sent, in bytes.
const PIECE_BYTES: usize = 256 * 1024;

/// Number of log lines to show if the peer has ended.
const LOG_LINES: &str = "5";

/// The socket of a container runtime on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RuntimeSocket {
    pub(super) path: PathBuf,
}

impl RuntimeSocket {
    /// The socket that `--docker-host` or else `$DOCKER_HOST` names. Without both, Docker's or podman's usual socket.
    ///
    /// # Errors
    /// If the runtime has no socket on this machine.
    pub(super) fn find(docker_host: Option<&str>) -> Result<Self> {
        if let Some(named) = docker_host.map(ToOwned::to_owned).or_else(docker_host_variable) {
            return match named.parse::<DockerEndpoint>()? {
                DockerEndpoint::Unix(path) => Ok(Self { path: path.into() }),
                DockerEndpoint::Tcp(_) => {
                    bail!("{named}: a container needs the socket of a runtime on this machine, as in unix:///PATH")
                }
            };
        }
        let existing = SOCKETS.into_iter().find(|path| Path::new(path).exists());
        let path = existing.with_context(|| {
            format!(
                "neither Docker nor podman has a socket here, {}: start one of them, or name its socket with --docker-host",
                SOCKETS.join(" or ")
            )
        })?;
        Ok(Self { path: path.into() })
    }

    /// The program with which people use this runtime.
    pub(super) fn program(&self) -> &'static str {
        if self.is_podman() { "podman" } else { "docker" }
    }

    /// Whether this is a socket of podman. On some distributions, Docker's socket is a link to podman's socket.
    pub(super) fn is_podman(&self) -> bool {
        let path = fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        path.file_name().is_some_and(|name| name == "podman.sock")
    }
}

/// The value of `$DOCKER_HOST`, if it is set.
fn docker_host_variable() -> Option<String> {
    std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty())
}

/// Client of a daemon.
#[derive(Clone, Debug)]
pub(crate) struct ContainerDaemon {
    client: Docker,
}

/// The daemon's description of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FoundContainer {
    pub(crate) id: String,
    pub(crate) name: String,
    /// Name of its image.
    pub(crate) image: String,
    /// Whether its program runs. False while the daemon waits before it starts the program again.
    pub(crate) is_running: bool,
    /// Whether the daemon waits before it starts the program again.
    pub(crate) is_restarting: bool,
    /// The arguments of its program.
    pub(crate) arguments: Vec<String>,
    /// Its first process.
    pub(crate) pid: Option<i64>,
    /// Number of times that the daemon has started the program again.
    pub(crate) restarts: i64,
}

impl ContainerDaemon {
    /// Connects to the daemon.
    ///
    /// # Errors
    /// If the socket cannot be opened, with the reason.
    pub(crate) fn at(socket: &Path) -> Result<Self> {
        let path = socket.display();
        // Tests the socket before the client uses it, because the errors of the client do not say what to do.
        UnixStream::connect(socket).map_err(|error| match error.kind() {
            ErrorKind::NotFound => {
                anyhow!("no container runtime at {path}: start it, or name its socket with --docker-host")
            }
            ErrorKind::ConnectionRefused => anyhow!("nothing listens at {path}: is the container runtime running?"),
            ErrorKind::PermissionDenied => {
                anyhow!("no permission to use {path}: run this as root, or add this user to the group docker")
            }
            _ => anyhow!("cannot open {path}: {error}"),
        })?;
        let path = socket.to_str().with_context(|| format!("{path} is not UTF-8"))?;
        // This constructor names no version of the API, so the daemon uses its own.
        let client = Docker::connect_with_host(&format!("unix://{path}"))?;
        Ok(Self { client: client.with_timeout(TIMEOUT) })
    }

    /// # Errors
    /// If the daemon runs without root permissions. Its containers cannot see the host.
    pub(super) async fn refuse_rootless(&self) -> Result<()> {
        // If the daemon gives no information about itself, a later request fails.
        let options = self.client.info().await.ok().and_then(|info| info.security_options).unwrap_or_default();
        ensure!(
            !options.iter().any(|option| option.starts_with("name=rootless")),
            "this container runtime runs without root permissions, so its containers cannot see this machine: use the \
             runtime of root, or start scope without --container"
        );
        Ok(())
    }

    /// Finds a container by its name or ID.
    pub(crate) async fn find(&self, container: &str) -> Result<Option<FoundContainer>> {
        let response = without_unknown(self.client.inspect_container(container, None::<InspectContainerOptions>).await);
        let found = if_exists(response).context("the container runtime does not describe its container")?;
        Ok(found.map(|found| {
            let state = found.state.unwrap_or_default();
            FoundContainer {
                id: found.id.unwrap_or_default(),
                name: found.name.unwrap_or_default().trim_start_matches('/').to_owned(),
                image: found.config.and_then(|config| config.image).unwrap_or_default(),
                is_running: state.running == Some(true) && state.restarting != Some(true),
                is_restarting: state.restarting == Some(true),
                arguments: found.args.unwrap_or_default(),
                pid: state.pid,
                restarts: found.restart_count.unwrap_or(0),
            }
        }))
    }

    pub(super) async fn has_image(&self, name: &str) -> Result<bool> {
        let image = if_exists(self.client.inspect_image(name, None::<InspectImageOptions>).await);
        Ok(image.context("the container runtime does not describe its images")?.is_some())
    }

    /// Sends the files of the image to the daemon.
    pub(super) async fn create_image(&self, image: &PeerImage) -> Result<()> {
        let (reader, writer) = tokio::io::duplex(PIECE_BYTES);
        let files = image.clone();
        let packing = spawn_blocking(move || files.write_tar(SyncIoBridge::new(writer)));
        // podman ignores the parameter `tag`, so the tag is a part of the name.
        let options = CreateImageOptionsBuilder::new().from_src("-").repo(image.name()).build();
        let body = body_try_stream(ReaderStream::with_capacity(reader, PIECE_BYTES));
        let created = self.client.create_image(Some(options), Some(body), None).try_collect::<Vec<_>>().await;
        match packing.await.context("the image cannot be packed")? {
            // The daemon has closed the connection, and its response says why.
            Err(error) if error.kind() == ErrorKind::BrokenPipe && created.is_err() => {}
            packed => packed.context("cannot read the files of this program")?,
        }
        created.map(drop).context("the container runtime cannot create the image")
    }

    /// Creates and starts a container. If it cannot start, it still exists.
    pub(super) async fn start(&self, name: &str, request: ContainerCreateBody) -> Result<()> {
        let options = CreateContainerOptionsBuilder::new().name(name).build();
        let created = self.client.create_container(Some(options), request).await;
        created.context("the container runtime cannot create the container")?;
        let started = self.client.start_container(name, None::<StartContainerOptions>).await;
        started.map(drop).context("the container runtime cannot start the container")
    }

    /// Starts a container that was stopped.
    pub(super) async fn start_again(&self, container: &FoundContainer) -> Result<()> {
        let started = self.client.start_container(&container.id, None::<StartContainerOptions>).await;
        started.map(drop).with_context(|| format!("the container runtime cannot start {}", container.name))
    }

    pub(super) async fn rename(&self, container: &FoundContainer, name: &str) -> Result<()> {
        let options = RenameContainerOptionsBuilder::new().name(name).build();
        let renamed = self.client.rename_container(&container.id, options).await;
        renamed.with_context(|| format!("the container runtime cannot rename {}", container.name))
    }

    /// Asks the program in the container to end. The daemon kills it after ten seconds, and does not start it again.
    pub(crate) async fn stop(&self, container: &FoundContainer) -> Result<()> {
        let stopped = self.client.stop_container(&container.id, None::<StopContainerOptions>).await;
        stopped.map(drop).with_context(|| format!("the container runtime cannot stop {}", container.name))
    }

    /// Stops and removes a container, and its image if that is not `needed_image`.
    pub(super) async fn remove(&self, container: &FoundContainer, needed_image: Option<&str>) -> Result<()> {
        self.stop(container).await?;
        let force = RemoveContainerOptionsBuilder::new().force(true).build();
        let removed = self.client.remove_container(&container.id, Some(force)).await;
        removed.with_context(|| format!("the container runtime cannot remove {}", container.name))?;
        if needed_image != Some(&container.image) {
            // If another container uses the image, it stays.
            let _ = self.client.remove_image(&container.image, None::<RemoveImageOptions>, None).await;
        }
        Ok(())
    }

    pub(super) async fn last_log_lines(&self, container: &str) -> Result<String> {
        let options = LogsOptionsBuilder::new().stdout(true).stderr(true).tail(LOG_LINES).build();
        let lines: Vec<_> = self.client.logs(container, Some(options)).try_collect().await?;
        Ok(lines.iter().map(ToString::to_string).collect())
    }
}

/// `None` if the daemon responds that the object does not exist.
fn if_exists<T>(response: Result<T, Error>) -> Result<Option<T>, Error> {
    match response {
        Err(Error::DockerResponseServerError { status_code: 404, .. }) => Ok(None),
        response => response.map(Some),
    }
}

/// The container of a peer, and the daemon of the container. `None` if the peer does not run in a container of Docker or podman. Also
/// `None` if the peer is not the main program of the container, for example in a development container.
pub(crate) async fn container_of(pid: i32) -> Option<(ContainerDaemon, FoundContainer)> {
    let id = cgroup::parse(&fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?)?.id;
    let process = procfs::process::Process::new(pid).ok()?;
    // With `docker run --init`, the first process of the container is the parent of the peer.
    let parent = process.stat().ok()?.ppid;
    let is_first = |container: &FoundContainer| [pid, parent].map(|pid| Some(i64::from(pid))).contains(&container.pid);
    // The container of a peer usually has the socket of its runtime, at the same path as on the host.
    let mounts = process.mountinfo().ok()?;
    let mounted = mounts.iter().filter_map(|mount| mount.mount_point.to_str()).filter(|point| point.ends_with(".sock"));
    for socket in mounted.chain(SOCKETS) {
        let Ok(daemon) = ContainerDaemon::at(Path::new(socket)) else { continue };
        // A daemon also finds a container whose name is the wanted ID. So the ID is compared.
        let found = timeout(SEARCH_TIMEOUT, daemon.find(id.as_str())).await.ok().and_then(Result::ok).flatten();
        if let Some(container) = found.filter(|container| container.id == id.as_str()) {
            return is_first(&container).then_some((daemon, container));
        }
    }
    None
}

/// Finds the container of a peer that does not serve the map, for example because the peer ends soon after each start.
/// `None` if no container with this state directory runs or is about to start again.
pub(crate) async fn container_without_map(state_dir: &Path) -> Option<(ContainerDaemon, FoundContainer)> {
    let daemon = ContainerDaemon::at(&RuntimeSocket::find(None).ok()?.path).ok()?;
    let container = timeout(SEARCH_TIMEOUT, daemon.find(NAME)).await.ok()?.ok()??;
    let is_active = container.is_running || container.is_restarting;
    let is_peer = PeerImage::is_name(&container.image);
    let has_state_dir = container.arguments.contains(&state_dir_argument(state_dir.to_str()?));
    (is_active && is_peer && has_state_dir).then_some((daemon, container))
}
