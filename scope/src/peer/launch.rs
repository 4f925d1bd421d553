//! `scope launch`: runs a peer in the foreground until a signal stops it.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use api::client::LocalPeer;
use futures_util::future::OptionFuture;
use node::probe::host::{is_in_container, join_host_cgroups};
use node::state_dir::StateDirError;
use node::{Membership, NotifyConfig, PageAddress};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::level_filters::LevelFilter;
use tracing::{info, warn};

use crate::args::{LaunchArgs, is_read_only};
use crate::client::local_peer;
use crate::peer::announcement::Announcement;
use crate::peer::{detach, host_names, systemd, watchdog};
use crate::process::signals::stop_or_leave_on_signal;
use crate::process::{capabilities, log, memory};
use crate::run_file::{RunFile, RunFileGuard, RunSettings};
use crate::settings::{self, Origin, Setting, Settings, ShownSetting, kept_secret};

/// Time between two attempts to write the run file.
const RUN_FILE_RETRY: Duration = Duration::from_secs(2);

/// After a privileged process was killed, its sandboxed process holds the ports until the kernel has ended it too. A new peer waits this
/// long for that.
const PORT_WAIT_MAX: Duration = Duration::from_secs(3);
const PORT_RETRY: Duration = Duration::from_millis(100);

/// Number of threads for HTTP. The probes, the hub and the network have their own threads.
const WORKERS: usize = 2;

/// Number of files that a peer may open. The limits of the web page and of the mesh allow about 2,000 connections. Most
/// systems start programs with a limit of 1,024, which clients could use up.
const FILES_MAX: u64 = 4096;

/// Runs a peer until SIGINT or SIGTERM.
pub(crate) fn launch(mut launch: LaunchArgs, Settings { file, given, .. }: &Settings) -> Result<()> {
    let kept = kept_secret::restore(&mut launch)?;
    join_host_cgroups(&launch.proc_root);
    let dropped = capabilities::keep_only(capabilities::needed(&launch));
    let log = log::start(launch.log_format, LevelFilter::INFO);
    if let Err(error) = dropped {
        warn!(%error, "cannot drop unneeded capabilities: allow the system calls capset and prctl");
    }
    for warning in super::warnings(&launch, file) {
        warn!(warning, "check the settings");
    }
    let mut settings = RunSettings {
        arguments: settings::arguments(given),
        origins: given.iter().map(Setting::shown).collect(),
        settings_file: Some(file.path.clone()),
        public_url: launch.public_url().map(ToString::to_string),
        sandbox_gaps: Vec::new(),
    };
    if let Some(kept) = kept {
        info!("using the secret of the last start; --no-secret starts without it");
        let value = kept.display().to_string();
        settings.origins.push(ShownSetting {
            variable: settings::SECRET_FILE.to_owned(),
            value,
            origin: Origin::EarlierStart,
        });
    }
    block_on_peer(run(launch, settings, log))
}

/// The threads and files of a long-running command.
#[derive(Clone, Copy)]
pub(crate) struct Resources {
    /// Number of threads of the runtime.
    pub(crate) workers: usize,
    /// Number of files that may be open.
    pub(crate) files: u64,
}

/// Runs `work` to its end, with the threads and the limits that a peer needs.
pub(crate) fn block_on_peer(work: impl Future<Output = Result<()>>) -> Result<()> {
    block_on(Resources { workers: WORKERS, files: FILES_MAX }, work)
}

/// Runs `work` to its end.
pub(crate) fn block_on(resources: Resources, work: impl Future<Output = Result<()>>) -> Result<()> {
    memory::configure();
    raise_file_limit(resources.files);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(resources.workers)
        .thread_name("scope-worker")
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(work);
    // Does not wait for threads that are blocked in a system call. They end with the process.
    runtime.shutdown_background();
    result
}

async fn run(launch: LaunchArgs, settings: RunSettings, log: log::LogStyle) -> Result<()> {
    check_container(&launch.running.state_dir()?)?;
    let state_dir = launch.running.create_state_dir()?;
    if launch.running.is_volatile() {
        warn!(
            directory = %state_dir.path().display(),
            "the file system of /var/lib/scope is read-only: after the next boot this is a new peer, and its tokens are invalid; \
             --state-dir chooses a directory that stays"
        );
    }
    let probes = launch.probes()?;
    let listener = OptionFuture::from(launch.page().map(listen_when_free)).await.transpose()?;
    if !launch.no_probe && !rustix::process::geteuid().is_root() {
        warn!("not root: connections of other users' processes are missing; `sudo scope launch` shows all");
    }
    let hostname = launch.hostname.clone().unwrap_or_else(node::own_hostname);
    let mut secret_files = launch.secret_files();
    secret_files.extend(Path::new(settings::SYSTEM_FILE).exists().then(|| settings::SYSTEM_FILE.into()));
    let config = node::Config {
        state_dir,
        hostname: launch.hostname.clone(),
        probes,
        access: access(&launch, &hostname),
        control: launch.control.config(secret_files)?,
        mesh: match launch.service.config()? {
            Some(service) => Membership::Service(service),
            None => Membership::Peers(mesh(&launch, &hostname)?),
        },
        history: launch.history.config(),
        notify: notify(&launch, listener.as_ref())?,
        demo: launch.demo.map(|containers| node::DemoConfig { containers, skipped_s: launch.demo_skip.unwrap_or(0) }),
        sandboxed_arguments: super::sandboxed::arguments(log),
        supervision: node::Supervision::default(),
    };
    let announcement = Announcement::new(&launch);
    let state_dir = config.state_dir.clone();
    let secret = config.mesh.secret().cloned();
    tokio::spawn(detach::limit_log(state_dir.clone()));
    let keep_secret = || {
        if launch.demo.is_none()
            && let Err(error) = kept_secret::store(&state_dir, secret.as_ref())
        {
            warn!(error = format!("{:#}", anyhow!(error)), "cannot keep the secret for the next start");
        }
        settings
    };
    serve(config, listener, keep_secret, |peer, page| async move {
        if let Err(error) = announcement.print(&peer, page).await {
            warn!(error = format!("{error:#}"), "cannot print how to open the map");
        }
    })
    .await
}

/// The names under which the web page responds, its proxies,  and the sites that may embed it.
fn access(launch: &LaunchArgs, hostname: &str) -> node::Access {
    let resolv_conf = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let mut names = host_names::likely(hostname, &launch.peers, &launch.mesh.dns_name().to_string(), &resolv_conf);
    names.extend(host_names::likely(&node::own_hostname(), &[], "localhost", &resolv_conf));
    names.extend_from_slice(&launch.access.allow_host);
    names.extend(launch.control.sign_on.page().and_then(|page| page.url().host_str()).map(str::to_owned));
    names.extend(launch.public_url().and_then(|url| url.host_str()).map(str::to_owned));
    node::Access {
        host_names: names,
        trusted_proxies: launch.access.trusted_proxy.clone(),
        embed_origins: launch.access.allow_embed.clone(),
        ..node::Access::default()
    }
}

/// The targets of notifications, with a link to the page at `listener`.
fn notify(launch: &LaunchArgs, listener: Option<&TcpListener>) -> Result<NotifyConfig> {
    let targets = launch.notifications.targets()?;
    // The peers choose the sender by the status of their hosts.
    ensure!(targets.is_empty() || !launch.no_probe, "only a peer that observes its host can notify: omit --no-probe");
    let page = listener.filter(|_| !targets.is_empty()).and_then(|listener| listener.local_addr().ok());
    let public = launch.public_url().map(|url| PageAddress::Public(url.to_string()));
    Ok(NotifyConfig {
        targets,
        with_warnings: launch.notifications.notify_warnings,
        page: public.or(page.map(PageAddress::Listener)),
        heartbeat: launch.notifications.monitor()?,
        timing: crate::process::timing::timing(),
        ..NotifyConfig::default()
    })
}

/// How the peer finds and accepts other peers.
fn mesh(launch: &LaunchArgs, hostname: &str) -> Result<node::MeshConfig> {
    let secret = launch.mesh.secret()?;
    if secret.is_none() && launch.mesh.reachable_port().is_some() {
        info!(
            "open mesh: everyone with a private or allowed address can join and see everything; `sudo scope init` secures it"
        );
    }
    Ok(node::MeshConfig {
        listen: launch.mesh.mesh_addr.clone(),
        advertise: launch.mesh.advertise_addr.clone(),
        secret,
        untrusted: launch.mesh.untrusted(),
        discovery: launch.mesh.discovery(launch.peers.clone(), format!("scope-{hostname}"))?,
    })
}

/// Runs a peer until SIGINT or SIGTERM. When the peer works, calls `greet` with the address of its page, if it has one.
/// Before that, when the state directory is locked, `on_start` returns the settings for the [`RunFile`].
pub(crate) async fn serve<Greeting>(
    config: node::Config,
    listener: Option<TcpListener>,
    on_start: impl FnOnce() -> RunSettings,
    greet: impl FnOnce(LocalPeer, Option<SocketAddr>) -> Greeting,
) -> Result<()>
where
    Greeting: Future<Output = ()> + Send + 'static,
{
    let address = listener.as_ref().map(TcpListener::local_addr).transpose();
    let address = address.context("cannot read the address of the HTTP listener")?;
    let uses_service = matches!(config.mesh, Membership::Service(_));
    let state_dir = config.state_dir.clone();
    let stop = CancellationToken::new();
    tokio::spawn(stop_or_leave_on_signal(stop.clone(), config.supervision.leave.clone())?);
    tokio::spawn(watchdog::follow(config.supervision.progress.subscribe()));
    tokio::spawn(memory::return_freed());
    let mut guard = None;
    let mut retry = JoinSet::new();
    node::run(config, listener, stop, |peer, sandbox_gaps| {
        for gap in &sandbox_gaps {
            warn!("{gap}");
        }
        info!(%peer, address = address.map(display), "serving");
        let local_peer = local_peer::in_state_dir(state_dir.path());
        let settings = RunSettings { sandbox_gaps, ..on_start() };
        let write = move || RunFile::write(state_dir.clone(), address, uses_service, settings.clone());
        match write() {
            Ok(written) => guard = Some(written),
            Err(error) => {
                warn!(
                    error = format!("{error:#}"),
                    "no run file: `scope stop` and other commands cannot find this peer"
                );
                // `retry` keeps the guard that the task returns, until this function ends.
                retry.spawn(repeat_until_written(write));
            }
        }
        // The greeting follows the run file, because people and scripts may run the next command as soon as they see it. The task ends
        // with the peer at the latest.
        drop(tokio::spawn(greet(local_peer, address)));
        if let Err(error) = systemd::report_ready() {
            warn!(%error, "cannot tell systemd that this peer works, so systemd will stop it");
        }
    })
    .await
    .context("the peer failed")?;
    info!("ended");
    Ok(())
}

/// Tries again and again to write the run file, for example until a full disk has room.
async fn repeat_until_written(write: impl Fn() -> Result<RunFileGuard, StateDirError>) -> RunFileGuard {
    loop {
        sleep(RUN_FILE_RETRY).await;
        if let Ok(guard) = write() {
            return guard;
        }
    }
}

/// Allows this process to open this number of files, if the system permits it.
fn raise_file_limit(files: u64) {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(files, |maximum| maximum.min(files));
    if limit.current.is_some_and(|current| current < wanted) {
        // If this fails, the peer works with the old limit, but accepts fewer clients.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), ..limit });
    }
}

/// # Errors
/// If the peer could not store its identity, because it runs in a read-only container. The error names the missing option.
fn check_container(state_dir: &Path) -> Result<()> {
    ensure!(
        !is_in_container() || !is_read_only(state_dir),
        "the file system of this container is read-only: start it with --volume={0}:{0}, so that the peer can store its identity",
        state_dir.display()
    );
    Ok(())
}

/// Like [`listen`], but waits up to [`PORT_WAIT_MAX`] for a port that is in use.
async fn listen_when_free(address: SocketAddr) -> Result<TcpListener> {
    let deadline = Instant::now() + PORT_WAIT_MAX;
    while Instant::now() < deadline {
        match TcpListener::bind(address).await {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => sleep(PORT_RETRY).await,
            Err(_) => break,
        }
    }
    listen(address).await
}

/// Opens the port of the web page.
///
/// # Errors
/// If the port cannot be opened. The error suggests a solution.
pub(crate) async fn listen(address: SocketAddr) -> Result<TcpListener> {
    TcpListener::bind(address).await.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => anyhow!(
            "port {} is in use, perhaps by another peer: use `sudo scope stop`, or choose another port with --http-addr",
            address.port()
        ),
        io::ErrorKind::PermissionDenied => {
            anyhow!("no permission to listen on {address}: ports below 1024 need root; see --http-addr")
        }
        io::ErrorKind::AddrNotAvailable => anyhow!("this host has no address {}: see --http-addr", address.ip()),
        _ => anyhow!("cannot listen on {address}: {error}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_new_peer_waits_for_the_port_of_a_killed_one() {
        let old = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = old.local_addr().expect("it is bound");
        assert!(listen_when_free(address).await.expect_err("it stays open").to_string().contains("is in use"));
        let (new, ()) = tokio::join!(biased; listen_when_free(address), async { drop(old) });
        new.expect("the port has become free");
    }

    #[test]
    fn a_peer_may_open_more_files_than_programs_usually_may() {
        let before = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: Some(1024), ..before }).expect("everybody may lower this limit");
        raise_file_limit(FILES_MAX);
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, Some(limit.maximum.unwrap_or(FILES_MAX).min(FILES_MAX)));
        assert_eq!(limit.maximum, before.maximum);
    }
}
