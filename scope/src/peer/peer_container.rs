//! `scope launch --container`: runs the peer in a container of Docker or podman.
//!
//! - `image.rs`: the image, which contains only this program.
//! - `options.rs`: the options of the container.
//! - `daemon.rs`: the daemon of the container runtime. `scope stop` uses it too.
//! - `readiness.rs`: the test whether the new peer works.
//! - `service.rs`: the proxy and the certificates for a hosted service.
//! - `upgrade.rs`: the replacement of an older container.
//!
//! All paths are the same in the container and on the host, and the container has the pids of the host. So the other commands
//! of scope find the peer as if it ran on the host.

mod daemon;
mod image;
mod options;
mod readiness;
mod service;
mod upgrade;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::printable::escaped_lines;
use node::RESERVED_PORTS;
use node::state_dir::StateDir;
use tokio::time::{Instant, sleep};

use crate::args::LaunchArgs;
use crate::client::local_peer::block_on;
use crate::output::stdout::{print_line, print_notice};
use crate::peer::announcement::Announcement;
use crate::peer::detach::READY_TIMEOUT;
use crate::peer::launch::listen;
use crate::run_file::RunFile;
use crate::secret_file::shown;
use crate::settings::{self, MEMBERSHIP, Origin, STATE_DIR, Settings, SettingsFile};

use crate::client::local_peer;
use daemon::{ContainerDaemon, FoundContainer, RuntimeSocket};
use image::PeerImage;
use options::ContainerOptions;
use readiness::PeerEndpoint;
use upgrade::{ContainerUpgrade, secret_file};

pub(crate) use daemon::{container_of, container_without_map};

/// Name of the container. Weave Scope used the same name, and the map recognises it as a system container.
const NAME: &str = "weavescope";

/// Interval between two attempts to reach the peer.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Settings that reach the container in another form, like those of [`MEMBERSHIP`].
const CONVERTED: [&str; 3] = ["SCOPE_OPERATOR", "SCOPE_SERVICE_PROXY", STATE_DIR];

/// The arguments of the peer in the container, and the files that it reads.
struct ContainerFlags {
    arguments: Vec<String>,
    paths: Vec<PathBuf>,
}

/// Starts the container, and returns when its peer works.
pub(crate) fn launch(launch: &LaunchArgs, settings: &Settings) -> Result<()> {
    ensure!(launch.http_addr.port() != 0, "a container needs a fixed port: choose one with --http-addr");
    let socket = RuntimeSocket::find(launch.docker_host.as_deref())?;
    let daemon = ContainerDaemon::at(&socket.path)?;
    let image = PeerImage::of_this_program()?;
    let state_dir = std::path::absolute(launch.running.state_dir_of_root())?;
    let mut flags = flags(launch, settings)?;
    let secret_file = secret_file(image.name());
    let secret = secret_text(launch);
    if let Some((file_flag, _)) = secret {
        flags.arguments.insert(0, format!("{file_flag}={}", state_dir.join(&secret_file).display()));
    }
    let peer = local_peer::in_state_dir(&state_dir);
    let endpoint = if let Some(address) = launch.page() {
        PeerEndpoint::Page(address)
    } else {
        StateDir::create(&state_dir)
            .context("a host of a service responds only in its state directory: use `sudo scope`")?;
        PeerEndpoint::Socket(peer.clone())
    };
    let options = ContainerOptions::new(launch, flags, &socket, image.name())?;
    block_on(async {
        daemon.refuse_rootless().await?;
        let upgrade = ContainerUpgrade { daemon: &daemon, socket: &socket, state_dir: &state_dir, image: image.name() };
        let old = upgrade.settle(&endpoint).await?;
        check_not_running(launch, &image, old.as_ref()).await?;
        let started = async {
            prepare_state_dir(&state_dir, &secret_file, secret.map(|(_, text)| text))?;
            if !daemon.has_image(image.name()).await? {
                progress(&format!("Creating the image {} from this program", image.name()));
                daemon.create_image(&image).await?;
            }
            if let Some(old) = &old {
                upgrade.make_room(old).await?;
            }
            progress(&format!("Starting the container {NAME}"));
            daemon.start(NAME, options.into_request()).await?;
            wait_until_serving(&daemon, NAME, &endpoint).await
        };
        match started.await {
            Ok(()) => upgrade.complete().await,
            Err(reason) => Err(upgrade.undo(reason).await),
        }
    })?;
    block_on(Announcement::new(launch).print_with_lookups(&peer, launch.page()))?;
    print_line(format_args!(
        "`{} logs {NAME}` prints the log. Stop the peer with `sudo {}`.",
        socket.program(),
        launch.running.command("stop")
    ))
}

/// Restarts the container of a peer, and returns its name when the peer works. `None` if the peer runs in no container. An error of
/// `check` prevents the restart.
pub(super) async fn restart(
    run: &RunFile,
    state_dir: &Path,
    file: &SettingsFile,
    check: impl FnOnce() -> Result<()>,
) -> Result<Option<String>> {
    let Some((daemon, container)) = container_of(run.pid).await else { return Ok(None) };
    check()?;
    // A container keeps the mounts with which it was created.
    let named =
        file.variables().into_iter().filter(|(name, _)| settings::names_path(name) && !CONVERTED.contains(name));
    for path in named.map(|(_, value)| Path::new(value)).chain([file.path.as_path()]).filter(|path| path.exists()) {
        let inside = fs::metadata(format!("/proc/{}/root/{}", run.pid, path.display()));
        ensure!(
            !inside.is_err_and(|error| error.kind() == ErrorKind::NotFound),
            "the container cannot read {}: create it again with `sudo scope install --container`",
            shown(path)
        );
    }
    daemon.stop(&container).await?;
    daemon.start_again(&container).await?;
    wait_until_serving(&daemon, &container.name, &PeerEndpoint::Socket(local_peer::in_state_dir(state_dir))).await?;
    Ok(Some(container.name))
}

/// The secret or the service token, if it is given as a text, and the flag that reads it from a file instead.
fn secret_text(launch: &LaunchArgs) -> Option<(&'static str, &str)> {
    let secret = launch.mesh.secret_text().map(|text| ("--secret-file", text));
    secret.or_else(|| Some(("--service-token-file", launch.service.connection.token_text()?)))
}

/// The flags for the peer in the container. It reads the settings file itself.
fn flags(launch: &LaunchArgs, Settings { file, given, turned_off, .. }: &Settings) -> Result<ContainerFlags> {
    if let Some(variable) = turned_off.first() {
        bail!("the container reads {}: remove {variable} there", file.path.display());
    }
    let mut given = given.clone();
    given.retain(|setting| !CONVERTED.contains(&setting.variable.as_str()) && !setting.value().is_empty());
    let own = || given.iter().filter(|setting| setting.origin != Origin::File);
    if let Some(secret) = own().find(|setting| setting.is_secret() && !MEMBERSHIP.contains(&setting.variable.as_str()))
    {
        bail!(
            "every user can read the command line of a container: use `scope install --container`, which writes {} to {}",
            secret.variable,
            file.path.display()
        );
    }
    let paths = given.iter().filter(|setting| setting.is_path()).flat_map(|setting| &setting.values).map(PathBuf::from);
    let mut flags = ContainerFlags { arguments: settings::arguments(own()), paths: paths.collect() };
    flags.paths.extend((file.is_of_system() && file.path.exists()).then(|| file.path.clone()));
    // The container gets the text of the public key, so that it needs no file.
    flags.arguments.extend(launch.service.operator()?.map(|key| format!("--operator={key}")));
    for path in &flags.paths {
        // A user with access to the container runtime may have no permission to see the file. Then the runtime checks it.
        let is_missing = fs::metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound);
        ensure!(!is_missing, "{} does not exist", shown(path));
    }
    Ok(flags)
}

/// Creates the state directory, and stores the secret of the command line there. Without a secret, removes the secret of an
/// earlier start.
fn prepare_state_dir(path: &Path, secret_file: &str, secret: Option<&str>) -> Result<()> {
    // A user with access to the container runtime may have no access to the directory. In this case, the runtime creates the
    // directory.
    if secret.is_none() && !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let state_dir = StateDir::create(path)?;
    let Some(secret) = secret else { return Ok(state_dir.remove(secret_file)?) };
    let stored = state_dir.write(secret_file, 0o600, secret.as_bytes());
    stored.context("cannot store the secret for the container: use --secret-file or --service-token-file")
}

/// # Errors
/// If a peer already runs.
async fn check_not_running(launch: &LaunchArgs, image: &PeerImage, old: Option<&FoundContainer>) -> Result<()> {
    if let Some(old) = old {
        ensure!(
            !old.is_running || old.image != image.name(),
            "already running in the container {NAME}: to change its flags, stop it first, with `sudo {}`",
            launch.running.command("stop")
        );
        if old.is_running {
            return Ok(()); // The old peer uses the state directory and the port until it is replaced.
        }
    }
    // Without permission to read the state directory, the port shows whether a peer runs.
    if let Ok(Some(run)) = RunFile::find(&launch.running.state_dir_of_root()) {
        bail!("already running, process {}: stop it with `sudo {}`", run.pid, launch.running.command("stop"));
    }
    let Some(address) = launch.page() else { return Ok(()) };
    match listen(address).await {
        // Only root may use this port, and the peer in the container is root.
        Err(_) if RESERVED_PORTS.contains(&address.port()) && !rustix::process::geteuid().is_root() => Ok(()),
        listener => listener.map(drop),
    }
}

/// Waits until the peer responds.
///
/// # Errors
/// If the peer has ended or needs too long. The error contains the end of its log.
async fn wait_until_serving(daemon: &ContainerDaemon, name: &str, endpoint: &PeerEndpoint) -> Result<()> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        let container = daemon.find(name).await?.context("somebody has removed the container")?;
        let has_ended = !container.is_running || container.restarts > 0;
        if !has_ended && endpoint.responds().await {
            return Ok(());
        }
        if has_ended || Instant::now() > deadline {
            let problem = if has_ended { "ended at once" } else { "does not respond" };
            let log = daemon.last_log_lines(name).await.unwrap_or_else(|error| format!("{error:#}"));
            bail!("the peer in the container {problem}:\n{}", escaped_lines(&log));
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Prints the next step to standard error, because standard output contains only the result.
fn progress(step: &str) {
    print_notice(&format!("{step}…"));
}
