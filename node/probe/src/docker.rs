//! Containers and images, from the daemons of this host that have Docker's API: Docker, podman, and the rootless daemons of users. Each
//! daemon has its own source, thread and status.
//!
//! The probe subscribes to events, lists and inspects all containers once, and then inspects only the containers and images
//! that an event names. If the daemon is silent for a while, the probe pings it. A full list every few minutes corrects
//! facts that are wrong because events were lost.
//!
//! ```text
//!            ┌──────────── backoff ◀──────────┐
//!            ▼                                │ connection lost: the facts stay
//!   connect ───▶ subscribe ─▶ list ─▶ inspect all ─▶ events ─▶ inspect what they name ─▶ facts
//! ```
//! - `endpoint.rs`: the address of the daemon, and messages that explain why it does not respond. `client.rs`: requests, with bollard.
//! - `response_limits.rs`: limits on the memory and CPU time that the responses of a daemon can cost.
//! - `exchange.rs`: a request and its response. The controls of containers use this file too. `unix.rs`, `tcp.rs`: connections.
//! - `user_daemons.rs`: the daemons of users, and what they may add to the map.
//! - `session.rs`: one connection. `event_feed.rs`: its events. `registry.rs`: the known containers and the next requests, without IO.
//! - `event.rs`, `convert.rs`, `ports.rs` convert the responses of the daemon to facts.
//! - `stats.rs`: CPU and memory use, only of containers whose cgroups cannot be read.
//! - `publisher.rs`: updates to the hub. `cpu_budget.rs`: CPU cost of the probe and its limit.
//!
//! A socket proxy in front of a daemon can refuse some requests. Without events, the probe lists the containers every few seconds. Only
//! a daemon that does not respond at all counts as lost.
//!
//! Containers can continue to run while their daemon does not (`live-restore`, a killed `dockerd`, podman without its API). So the facts
//! stay after the connection is lost. During [`DockerTiming::grace`], the hub shows all containers, because an upgrade of a daemon takes
//! only seconds. After that, it shows only the containers that still have processes.

mod client;
pub(crate) mod convert;
mod cpu_budget;
mod daemon;
mod endpoint;
pub(crate) mod event;
mod event_feed;
mod exchange;
mod exits;
#[cfg(test)]
mod fake_daemon;
pub(crate) mod ports;
mod publisher;
mod registry;
mod response_limits;
#[cfg(test)]
mod scenarios;
mod session;
mod stats;
mod tcp;
mod unix;
mod user_daemons;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::{ContainerId, Timestamp};

pub(crate) use self::client::get_json;
pub use self::client::{unversioned_path, without_unknown};
use self::cpu_budget::DockerCpuBudget;
use self::daemon::{DaemonFailure, DockerDaemon, connect};
pub use self::endpoint::{DockerEndpoint, InvalidDockerHost};
use self::event_feed::now_unix;
pub use self::exchange::{ExchangeError, error_message, exchange, limited_exchange};
use self::publisher::{DockerPublisher, HubClosed};
use self::registry::ContainerRegistry;
use self::session::DaemonSession;
use super::RuntimeContainers;
pub use crate::container_texts::ShownVariables;
use limits::Backoff;
use probe_base::schedule::{Watchdog, supervise, thread_cpu_time};
use probe_base::{ProbeUpdate, SourceId, UpdateSender};

/// The daemons that root runs. Each has a probe, even while the daemon does not exist.
pub const DAEMONS: [SourceId; 2] = [SourceId::Docker, SourceId::Podman];

/// Timeout of a list and of the first response, as a multiple of the request timeout. A busy daemon can need more than half a minute.
const LONG_TIMEOUTS: u32 = 60;

/// Interval of the search for daemons of users.
const SEARCH_EVERY: Duration = Duration::from_secs(5);

/// Addresses of the daemons, the intervals and timeouts of the probe, and what it reports.
#[derive(Clone, Debug)]
pub struct Config {
    /// Address of the daemon [`SourceId::Docker`]. An error means that `$DOCKER_HOST` is invalid. The probe reports this error in its
    /// status.
    docker: Result<DockerEndpoint, InvalidDockerHost>,
    /// Whether the operator has chosen this address. Then it is a problem if no daemon is there.
    is_docker_expected: bool,
    /// Intervals and timeouts.
    pub timing: DockerTiming,
    /// The part of the environment variables of containers that the map shows.
    pub variables: ShownVariables,
}

impl Config {
    /// Uses the Docker daemon at `docker_host` (`unix:///PATH`, `tcp://HOST:PORT` or `http://HOST:PORT`), else the one at
    /// `$DOCKER_HOST`, else the one at Docker's default socket. The other daemons have fixed addresses.
    ///
    /// # Errors
    /// [`InvalidDockerHost`] if `docker_host` has another form.
    pub fn new(docker_host: Option<&str>) -> Result<Self, InvalidDockerHost> {
        let environment = std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty());
        let docker = endpoint::docker(docker_host, environment.as_deref());
        if docker_host.is_some() {
            docker.clone()?;
        }
        let is_docker_expected = docker_host.is_some() || environment.is_some();
        Ok(Self { docker, is_docker_expected, timing: DockerTiming::default(), variables: ShownVariables::default() })
    }

    /// The address of a daemon that has Docker's API.
    ///
    /// # Errors
    /// [`InvalidDockerHost`] if `daemon` is Docker and `$DOCKER_HOST` is invalid.
    pub fn endpoint(&self, daemon: SourceId) -> Result<DockerEndpoint, InvalidDockerHost> {
        DockerEndpoint::of(daemon).map_or_else(|| self.docker.clone(), Ok)
    }

    /// Whether `endpoint` is also the address of [`SourceId::Docker`]. Then the source `daemon` must not follow it a second time.
    fn is_followed_as_docker(&self, daemon: SourceId, endpoint: &DockerEndpoint) -> bool {
        daemon != SourceId::Docker && self.docker.as_ref().is_ok_and(|docker| docker.is_same(endpoint))
    }
}

/// Intervals and timeouts of the probe.
#[derive(Clone, Debug)]
pub struct DockerTiming {
    /// Timeout of a request to the daemon. The first response and a list of containers may take sixty times as long.
    pub request_timeout: Duration,
    /// Wait before the first attempt to reconnect. The wait doubles with each failure. It is shortened by a random part, at
    /// most half.
    pub backoff_min: Duration,
    /// Longest wait between attempts.
    pub backoff_max: Duration,
    /// A connection or subscription that lasts this long counts as working. After its end, the first wait is short again.
    pub works_after: Duration,
    /// Time after the loss of the connection in which all containers stay on the map. After that, only containers with processes stay.
    pub grace: Duration,
    /// Silence after which the daemon is pinged.
    pub ping_every: Duration,
    /// Interval of full lists. The daemon does not send all events to a slow subscriber. A full list corrects the facts that
    /// are wrong because of lost events.
    pub list_every: Duration,
    /// Interval of lists while the daemon sends no events.
    pub poll_every: Duration,
    /// Wait before a container whose inspection failed is inspected again. The wait doubles with each failure, up to a
    /// minute.
    pub retry_min: Duration,
    /// Interval of metrics that only the daemon can provide.
    pub metrics_every: Duration,
}

impl Default for DockerTiming {
    fn default() -> Self {
        Self {
            request_timeout: Duration::from_secs(5),
            backoff_min: Duration::from_millis(100),
            backoff_max: Duration::from_secs(5),
            works_after: Duration::from_secs(10),
            grace: Duration::from_secs(10),
            ping_every: Duration::from_secs(15),
            list_every: Duration::from_secs(300),
            poll_every: Duration::from_secs(5),
            retry_min: Duration::from_secs(5),
            metrics_every: Duration::from_secs(2),
        }
    }
}

/// Channels between the probe and the rest of the program.
#[derive(Clone)]
pub struct DockerProbeChannels {
    /// Facts, status, metrics and cost go here.
    pub updates: UpdateSender,
    /// The containers of all runtimes. The probe writes those of its daemon when they change.
    pub runtime_containers: watch::Sender<RuntimeContainers>,
    /// Called when a container started or ended, because its processes and sockets have changed. The probe calls this
    /// function before it inspects the container. The function must not block.
    pub nudge: Arc<dyn Fn() + Send + Sync>,
    /// Containers whose CPU and memory use cannot be read from cgroup files.
    pub unreadable: watch::Receiver<Arc<BTreeSet<ContainerId>>>,
}

/// Follows one daemon on its own thread until `stop` is cancelled. The CPU time of the thread is the cost of the source. If the
/// probe panics, it is started again: see [`supervise`].
///
/// # Errors
/// If the kernel cannot create the thread or its epoll instance.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    config: Config,
    daemon: SourceId,
    channels: DockerProbeChannels,
    stop: CancellationToken,
) -> io::Result<thread::JoinHandle<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    let watchdog = Watchdog::start([daemon], channels.updates.clone());
    thread::Builder::new().name(format!("probe-{daemon}")).spawn(move || {
        let work = || {
            runtime.block_on(async {
                tokio::select! {
                    () = run(config.clone(), daemon, channels.clone(), stop.clone()) => {}
                    () = cpu_budget::report(daemon, channels.updates.clone(), &watchdog) => {}
                }
            });
        };
        let backoff = |due: std::time::Instant| {
            runtime.block_on(async { stop.run_until_cancelled(sleep_until(due.into())).await.is_some() })
        };
        supervise(cpu_budget::schedule(daemon), &channels.updates, backoff, work);
    })
}

/// Follows the daemons of users until `stop` is cancelled. Each gets its own thread while its socket exists.
pub async fn follow_users(config: Config, channels: DockerProbeChannels, stop: CancellationToken) {
    let mut threads: BTreeMap<SourceId, thread::JoinHandle<()>> = BTreeMap::new();
    let mut reported = None;
    loop {
        threads.retain(|_, thread| !thread.is_finished());
        let (daemons, left_out) = user_daemons::find();
        let left_out = left_out.filter(|daemon| !threads.contains_key(daemon));
        if left_out != reported {
            let ended = std::mem::replace(&mut reported, left_out).map(ProbeUpdate::Ended);
            let status = left_out.map(|daemon| ProbeUpdate::Status(daemon, user_daemons::too_many_users()));
            for update in ended.into_iter().chain(status) {
                let _ = channels.updates.send(update).await; // an error means that the program is ending
            }
        }
        for daemon in daemons {
            if threads.contains_key(&daemon) {
                continue;
            }
            match spawn(config.clone(), daemon, channels.clone(), stop.clone()) {
                Ok(thread) => drop(threads.insert(daemon, thread)),
                Err(error) => tracing::warn!(%daemon, %error, "cannot start the probe of a user's daemon"),
            }
        }
        if stop.run_until_cancelled(sleep(SEARCH_EVERY)).await.is_none() {
            break;
        }
    }
    // The panic of a thread is already in the log.
    let join = move || threads.into_values().for_each(|thread| drop(thread.join()));
    let _ = tokio::task::spawn_blocking(join).await;
}

/// Follows a daemon until `stop` is cancelled or the receiver of the updates is gone. The probe continues if the daemon is missing or
/// fails. Only the probe of a user's daemon ends when the socket has disappeared.
pub async fn run(config: Config, daemon: SourceId, channels: DockerProbeChannels, stop: CancellationToken) {
    let endpoint = config.endpoint(daemon);
    run_at(endpoint, config, daemon, channels, stop).await;
}

/// Like [`run`], but with the address `endpoint`.
async fn run_at(
    endpoint: Result<DockerEndpoint, InvalidDockerHost>,
    config: Config,
    daemon: SourceId,
    channels: DockerProbeChannels,
    stop: CancellationToken,
) {
    let DockerProbeChannels { updates, runtime_containers, nudge, unreadable } = channels;
    let containers_max = if daemon.user().is_some() { user_daemons::CONTAINERS_MAX } else { registry::CONTAINERS_MAX };
    let timing = &config.timing;
    let mut probe = DockerProbe {
        source: daemon,
        registry: ContainerRegistry::new(timing.retry_min, containers_max),
        backoff: Backoff::new(timing.backoff_min, timing.backoff_max).reset_after(timing.works_after),
        publisher: DockerPublisher::new(daemon, updates, runtime_containers, nudge),
        cpu_budget: DockerCpuBudget::new(std::time::Instant::now(), thread_cpu_time()),
        unreadable,
        loss: None,
        unavailable: SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason: String::new() },
        config,
    };
    let followed = async {
        match endpoint {
            Ok(endpoint) => probe.follow(&endpoint).await,
            Err(bad) => probe.give_up(&bad).await,
        }
    };
    // An error means that the program is ending.
    let _ = stop.run_until_cancelled(followed).await;
}

struct DockerProbe {
    source: SourceId,
    config: Config,
    registry: ContainerRegistry,
    publisher: DockerPublisher,
    cpu_budget: DockerCpuBudget,
    unreadable: watch::Receiver<Arc<BTreeSet<ContainerId>>>,
    /// Backoffs between attempts to connect.
    backoff: Backoff,
    /// Set while the daemon does not respond, if it has listed its containers before.
    loss: Option<DaemonLoss>,
    /// The last reported status of a daemon that does not respond.
    unavailable: SourceStatus,
}

/// The end of the last connection on which the daemon has listed its containers.
#[derive(Clone, Copy, Debug)]
struct DaemonLoss {
    at: Timestamp,
    /// End of the grace time. `None` after it has ended.
    grace_end: Option<Instant>,
}

impl DockerProbe {
    /// Returns when a user's socket has disappeared. Never returns for other daemons.
    async fn follow(&mut self, endpoint: &DockerEndpoint) -> Result<(), HubClosed> {
        while let Some(daemon) = self.reach(endpoint).await? {
            let mut session = DaemonSession::new(&daemon, self);
            let failure = session.run().await?;
            let listed_at = session.listed_at();
            if let Some(listed_at) = listed_at {
                self.backoff.succeeded(listed_at.into_std());
                let at = Timestamp(now_unix().as_secs() * 1000);
                self.loss = Some(DaemonLoss { at, grace_end: Some(Instant::now() + self.config.timing.grace) });
            }
            self.publisher.no_metrics().await?;
            self.report_unavailable(failure.reason(self.source, endpoint)).await?;
            self.wait().await?;
        }
        self.publisher.end().await
    }

    /// Tries to connect until the daemon responds. `None` if a user's socket has disappeared.
    async fn reach(&mut self, endpoint: &DockerEndpoint) -> Result<Option<DockerDaemon>, HubClosed> {
        loop {
            if self.config.is_followed_as_docker(self.source, endpoint) {
                self.report_absent(format!("the source docker already follows {endpoint}")).await?;
            } else {
                match self.connect(endpoint).await? {
                    Ok(daemon) => return Ok(Some(daemon)),
                    Err(DaemonFailure::Absent) if self.source.user().is_some() && !self.is_needed() => return Ok(None),
                    Err(failure) => {
                        let reason = failure.reason(self.source, endpoint);
                        let is_expected = self.source == SourceId::Docker && self.config.is_docker_expected;
                        if failure == DaemonFailure::Absent && self.loss.is_none() && !is_expected {
                            self.report_absent(reason).await?;
                        } else {
                            self.report_unavailable(reason).await?;
                        }
                    }
                }
            }
            self.wait().await?;
        }
    }

    /// Whether the containers of a daemon without a socket stay on the map. The socket disappears for a moment if the daemon restarts,
    /// and podman's containers continue to run without the API.
    fn is_needed(&self) -> bool {
        self.is_in_grace() || self.registry.first_processes().any(is_alive)
    }

    /// Waits for the first response of the daemon. Reports a daemon that needs longer than usual.
    async fn connect(&mut self, endpoint: &DockerEndpoint) -> Result<Result<DockerDaemon, DaemonFailure>, HubClosed> {
        let limit = self.config.timing.request_timeout;
        let mut response = pin!(connect(self.source, endpoint, limit / 2, limit * LONG_TIMEOUTS));
        let mut late_at = Some(Instant::now() + limit);
        loop {
            let grace_end = self.grace_end();
            tokio::select! {
                response = &mut response => return Ok(response),
                () = at(grace_end) => self.end_grace().await?,
                () = at(late_at) => {
                    late_at = None;
                    self.report_unavailable(DaemonFailure::Silent(limit).reason(self.source, endpoint)).await?;
                }
            }
        }
    }

    async fn wait(&mut self) -> Result<(), HubClosed> {
        let backoff = self.backoff.failed(Instant::now().into_std());
        self.or_end_grace(sleep(shortened(backoff, random_byte()))).await
    }

    /// Waits for `future`. If the grace time ends first, reports this and continues to wait.
    async fn or_end_grace<T>(&mut self, future: impl Future<Output = T>) -> Result<T, HubClosed> {
        let mut future = pin!(future);
        loop {
            let grace_end = self.grace_end();
            tokio::select! {
                value = &mut future => return Ok(value),
                () = at(grace_end) => self.end_grace().await?,
            }
        }
    }

    /// End of the grace time; `None` if there is none.
    fn grace_end(&self) -> Option<Instant> {
        self.loss?.grace_end
    }

    fn is_in_grace(&self) -> bool {
        self.grace_end().is_some_and(|end| Instant::now() < end)
    }

    /// Reports that the grace time has ended, so that the hub removes the containers without processes.
    async fn end_grace(&mut self) -> Result<(), HubClosed> {
        if let Some(loss) = &mut self.loss {
            loss.grace_end = None;
        }
        self.unavailable.state = SourceState::Off;
        self.publisher.status(self.unavailable.clone()).await
    }

    /// Reports that the daemon does not respond. The status is `Degraded` until the grace time ends, and `Off` afterwards.
    async fn report_unavailable(&mut self, mut reason: String) -> Result<(), HubClosed> {
        if let Some(DaemonLoss { at, .. }) = self.loss {
            reason.push_str(&format!("; containers that still run are shown as they were at {at}"));
        }
        let state = if self.is_in_grace() { SourceState::Degraded } else { SourceState::Off };
        self.unavailable = SourceStatus { state, mode: SourceMode::None, reason };
        self.publisher.status(self.unavailable.clone()).await
    }

    /// Reports that this host has no such daemon. This is no problem, unless containers of this daemon run here.
    async fn report_absent(&mut self, reason: String) -> Result<(), HubClosed> {
        self.unavailable = SourceStatus { state: SourceState::Off, mode: SourceMode::Absent, reason };
        self.publisher.status(self.unavailable.clone()).await
    }

    async fn give_up(&mut self, bad: &InvalidDockerHost) -> Result<(), HubClosed> {
        self.report_unavailable(format!("$DOCKER_HOST: {bad}, or --docker-host")).await?;
        std::future::pending().await
    }
}

/// Whether the process exists and this peer can see it.
fn is_alive(pid: u32) -> bool {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    pid.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}

async fn at(time: Option<Instant>) {
    match time {
        Some(time) => sleep_until(time).await,
        None => std::future::pending().await,
    }
}

/// Shortens `pause` by up to half. `dice` is a random number. If many peers lose a daemon at the same time, they connect
/// again at different times.
fn shortened(backoff: Duration, dice: u8) -> Duration {
    backoff / 2 + backoff / 2 * u32::from(dice) / 255
}

/// A random byte. It comes from the random keys of the standard library's hasher, so no further crate is needed.
fn random_byte() -> u8 {
    RandomState::new().build_hasher().finish().to_le_bytes()[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_half_of_a_backoff_is_left_out() {
        for (dice, want_ms) in [(0, 50), (51, 60), (255, 100)] {
            assert_eq!(shortened(Duration::from_millis(100), dice), Duration::from_millis(want_ms), "{dice}");
        }
    }

    #[test]
    fn only_an_invalid_argument_is_an_error() {
        assert_eq!(Config::new(Some("ssh://a")).err().map(|bad| bad.to_string().contains("ssh://a")), Some(true));
        assert!(Config::new(Some("tcp://a:1")).is_ok() && Config::new(None).is_ok());
    }
}
