//! Tests of the probe with a daemon that starts, stops, hangs, or changes while the probe reads it. The tests wait for
//! conditions, not for fixed times. Each wait has a time limit.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::process::{self, Child, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use probe_base::{ProbeUpdate, SourceId};
use rustix::process::geteuid;
use testwait::WAIT_MAX;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use topology::model::fact::{Container, ContainerState, Fact, Image, SourceState, SourceStatus};
use topology::model::metrics::{ContainerMetrics, MetricBlock};
use topology::{ContainerId, FactKey};

use super::convert::id;
use super::fake_daemon::{FakeDaemon, IMAGE, NO_PROCESS, REFUSAL, Refusal};
use super::{Config, DockerProbeChannels, DockerTiming, endpoint, run, run_at, spawn};
use crate::container_texts::ShownVariables;
use crate::{ContainerInit, RuntimeContainers};

/// A probe under test, and what it published.
struct Probe {
    source: SourceId,
    updates: mpsc::Receiver<ProbeUpdate>,
    runtime_containers: watch::Receiver<RuntimeContainers>,
    nudges: Arc<AtomicUsize>,
    unreadable: watch::Sender<Arc<BTreeSet<ContainerId>>>,
    facts: BTreeMap<FactKey, Fact>,
    _stop: DropGuard,
}

/// Short intervals and timeouts, so that tests do not wait long.
fn quick() -> DockerTiming {
    let ms = Duration::from_millis;
    DockerTiming {
        backoff_min: ms(5),
        backoff_max: ms(20),
        works_after: ms(50),
        grace: ms(100),
        retry_min: ms(20),
        metrics_every: ms(20),
        request_timeout: Duration::from_secs(10),
        ping_every: Duration::from_secs(10),
        list_every: Duration::from_secs(3600),
        poll_every: ms(20),
    }
}

fn probe(fake: &FakeDaemon, timing: DockerTiming) -> Probe {
    probe_as(SourceId::Docker, fake, timing)
}

/// Follows the daemon as if it were the one of `source`.
fn probe_as(source: SourceId, fake: &FakeDaemon, timing: DockerTiming) -> Probe {
    let config = Config { timing, ..Config::new(Some("unix:///missing/docker.sock")).expect("a socket") };
    let (sender, updates) = mpsc::channel(16);
    let (runtime_containers, containers_seen) = watch::channel(RuntimeContainers::default());
    let (unreadable, unreadable_seen) = watch::channel(Arc::default());
    let nudges = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&nudges);
    let nudge = Arc::new(move || {
        counter.fetch_add(1, Ordering::Relaxed);
    });
    let channels = DockerProbeChannels { updates: sender, runtime_containers, nudge, unreadable: unreadable_seen };
    let stop = CancellationToken::new();
    tokio::spawn(run_at(fake.host().parse(), config, source, channels, stop.clone()));
    Probe {
        source,
        updates,
        runtime_containers: containers_seen,
        nudges,
        unreadable,
        facts: BTreeMap::new(),
        _stop: stop.drop_guard(),
    }
}

async fn in_time<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future).await.unwrap_or_else(|_| panic!("timeout while waiting for {what}"))
}

/// Waits until the daemon has received at least `count` requests with this name.
async fn requests(fake: &FakeDaemon, request: &str, count: usize) {
    while fake.count(request) < count {
        tokio::task::yield_now().await;
    }
}

impl Probe {
    async fn update(&mut self, what: &str) -> ProbeUpdate {
        let update = in_time(what, self.updates.recv()).await.expect("the probe runs");
        if let ProbeUpdate::Facts(source, facts) = &update {
            assert_eq!(*source, self.source);
            self.facts.clone_from(facts);
        }
        update
    }

    /// Waits until exactly the containers in `want` are published. A running container is written as `id=name!`, and any
    /// other container as `id=name`. A container that was listed but not inspected is written as `id?`.
    async fn shows(&mut self, want: &[&str]) {
        while self.containers() != want {
            let what = format!("{want:?}, have {:?}", self.containers());
            self.update(&what).await;
        }
    }

    fn containers(&self) -> Vec<String> {
        let show = |container: &Container| match (container.hostname.is_empty(), container.state) {
            (true, _) => format!("{}?", container.id),
            (false, ContainerState::Running) => format!("{}={}!", container.id, container.name),
            (false, _) => format!("{}={}", container.id, container.name),
        };
        let containers = self.facts.values().filter_map(|fact| match fact {
            Fact::Container(container) => Some(show(container)),
            _ => None,
        });
        containers.collect()
    }

    /// The first process of a container, as the process probe learns it.
    fn init(&self, name: &str) -> Option<ContainerInit> {
        self.runtime_containers.borrow().find(&id(name)).map(|(_, init)| init)
    }

    fn tags(&self) -> Vec<&str> {
        let image = self.facts.values().find_map(|fact| match fact {
            Fact::Image(image) if image.id.as_str() == IMAGE => Some(image),
            _ => None,
        });
        image.map_or_default(|Image { tags, .. }| tags.iter().map(String::as_str).collect())
    }

    async fn status(&mut self, want: SourceState) -> SourceStatus {
        loop {
            if let ProbeUpdate::Status(_, source) = self.update(&format!("status {want:?}")).await
                && source.state == want
            {
                return source;
            }
        }
    }

    async fn metrics(&mut self, want: impl Fn(&ContainerMetrics) -> bool) {
        // Metrics arrive all the time, so a time limit for each update would never expire. This limit covers the whole loop.
        in_time("metrics", async {
            loop {
                if let ProbeUpdate::MetricBlock(SourceId::Docker, MetricBlock::Containers(block)) =
                    self.update("metrics").await
                    && want(&block)
                {
                    return;
                }
            }
        })
        .await;
    }
}

#[tokio::test]
async fn after_a_reconnect_the_containers_are_listed_again() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "running")]);
    fake.start();
    let mut probe = probe(&fake, DockerTiming { grace: 2 * WAIT_MAX, ..quick() });
    probe.shows(&["a=a!", "b=b!"]).await;
    fake.crash().await;
    let source = probe.status(SourceState::Degraded).await;
    assert!(source.reason.contains(&fake.socket().display().to_string()), "{source:?}");
    assert_eq!(probe.containers(), ["a=a!", "b=b!"], "facts stay after the connection is lost");

    fake.put("a", "exited");
    fake.remove("b");
    fake.put("c", "running");
    fake.start();
    probe.shows(&["a=a", "c=c!"]).await;
}

#[tokio::test]
async fn facts_of_a_daemon_that_stays_away_remain_with_their_time() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!"]).await;
    assert_eq!(probe.init("a"), Some(ContainerInit::Pid(NO_PROCESS)));
    fake.crash().await;
    let source = probe.status(SourceState::Off).await;
    assert!(source.reason.starts_with("nothing listens at"), "{source:?}");
    assert!(source.reason.contains("containers that still run are shown as they were at 2"), "{source:?}");
    assert_eq!((probe.containers(), probe.init("a")), (vec!["a=a!".to_owned()], Some(ContainerInit::Pid(NO_PROCESS))));

    fake.remove("a");
    fake.start();
    probe.shows(&[]).await;
    assert_eq!(probe.init("a"), None);
}

#[tokio::test]
async fn the_daemon_may_start_after_the_probe() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    let mut probe = probe(&fake, quick());
    let source = probe.status(SourceState::Off).await;
    assert!(source.reason.starts_with("no Docker daemon at") && source.reason.contains("--no-docker"), "{source:?}");
    fake.start();
    let source = probe.status(SourceState::Ok).await;
    assert_eq!((source.mode.as_str(), source.reason.as_str()), ("events", ""));
    probe.shows(&["a=a!"]).await;
}

#[tokio::test]
async fn a_container_has_the_runtime_that_responds() {
    for (is_podman, want) in [(false, "docker"), (true, "podman")] {
        let mut fake = FakeDaemon::new(&[("a", "running")]);
        if is_podman {
            fake.pose_as_podman();
        }
        fake.start();
        let mut probe = probe(&fake, quick());
        probe.shows(&["a=a!"]).await;
        let Some(Fact::Container(container)) = probe.facts.get(&FactKey::Container(id("a"))) else {
            panic!("no container: {:?}", probe.facts)
        };
        assert_eq!(container.runtime, want);
    }
}

#[tokio::test]
async fn states_and_events_that_only_podman_has_hide_no_others() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "stopped")]);
    fake.pose_as_podman();
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!", "b=b"]).await;
    fake.event("pod", "start", "p");
    fake.put("a", "exited");
    fake.event("container", "died", "a");
    probe.shows(&["a=a", "b=b"]).await;
}

#[tokio::test]
async fn a_proxy_that_refuses_events_leads_to_polling() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.refuse(&["events", "ping"]);
    fake.start();
    let mut probe = probe(&fake, quick());
    let source = probe.status(SourceState::Degraded).await;
    assert!(source.mode.as_str() == "polling" && source.reason.contains("(EVENTS=1)"), "{source:?}");
    probe.shows(&["a=a!"]).await;
    fake.put("b", "running");
    probe.shows(&["a=a!", "b=b!"]).await;
    assert_eq!(fake.count("inspect:a"), 1, "the connection is not lost");

    fake.refuse(&[]);
    assert_eq!(probe.status(SourceState::Ok).await.mode.as_str(), "events");
    fake.rename("a", "new");
    fake.event("container", "rename", "a");
    probe.shows(&["a=new!", "b=b!"]).await;
}

#[tokio::test]
async fn a_proxy_that_refuses_images_or_containers_is_reported() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.refuse(&["ping", "list"]);
    fake.start();
    let mut probe = probe(&fake, quick());
    let source = probe.status(SourceState::Off).await;
    assert!(source.reason.contains("(CONTAINERS=1)") && source.reason.contains(REFUSAL), "{source:?}");
    let image = format!("image:{IMAGE}");
    fake.refuse(&[&image]);
    let source = probe.status(SourceState::Degraded).await;
    assert!(source.reason.contains("(IMAGES=1)"), "{source:?}");
    probe.shows(&["a=a!"]).await;
    assert_eq!((fake.count("inspect:a"), fake.count(&image)), (1, 1));
}

#[tokio::test]
async fn lists_describe_containers_that_the_daemon_does_not_inspect() {
    for status in ["403 Forbidden", "404 Not Found"] {
        let mut fake = FakeDaemon::new(&[("a", "running")]);
        fake.refuse_with(Refusal::Response(status));
        fake.refuse(&["inspect"]);
        fake.start();
        let mut probe = probe(&fake, quick());
        let source = probe.status(SourceState::Degraded).await;
        assert!(source.mode.as_str() == "events" && source.reason.contains("`GET /containers/ID/json`"), "{source:?}");
        probe.shows(&["a?"]).await;
        fake.put("b", "running");
        fake.event("container", "start", "b");
        probe.shows(&["a?", "b?"]).await;
        assert_eq!((fake.count("inspect:a"), fake.count("inspect:b")), (1, 1), "{status}");
        fake.remove("a");
        fake.event("container", "destroy", "a");
        probe.shows(&["b?"]).await;
    }
}

#[tokio::test]
async fn a_proxy_may_refuse_by_closing_the_connection() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.refuse_with(Refusal::HangUp);
    fake.refuse(&["ping", "events", "image"]);
    fake.start();
    let mut probe = probe(&fake, DockerTiming { request_timeout: Duration::from_millis(500), ..quick() });
    probe.shows(&["a=a!"]).await;
    fake.put("b", "running");
    probe.shows(&["a=a!", "b=b!"]).await;
    assert_eq!(fake.count("inspect:a"), 1, "the connection is not lost");
}

#[tokio::test]
async fn a_proxy_without_its_daemon_counts_as_unavailable() {
    for refusal in [Refusal::Response("503 Service Unavailable"), Refusal::HangUp] {
        let mut fake = FakeDaemon::new(&[("a", "running")]);
        fake.refuse_with(refusal);
        fake.start();
        let mut probe = probe(&fake, DockerTiming { request_timeout: Duration::from_millis(500), ..quick() });
        probe.shows(&["a=a!"]).await;
        fake.crash().await;
        fake.refuse(&["ping", "events", "list", "inspect", "image"]);
        fake.start();
        let source = probe.status(SourceState::Off).await;
        assert!(source.reason.contains("shown as they were at"), "{source:?}");
        assert_eq!(probe.containers(), ["a=a!"]);
        fake.refuse(&[]);
        fake.remove("a");
        probe.shows(&[]).await;
        probe.status(SourceState::Ok).await;
    }
}

/// A process that runs until it is dropped.
struct Sleeper(Child);

impl Sleeper {
    fn start() -> Self {
        Self(Command::new("sleep").arg("1000").spawn().expect("every system has sleep"))
    }
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("a child can be killed");
    }
}

#[tokio::test]
async fn without_events_a_restart_is_noticed_by_the_end_of_the_first_process() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    let first = Sleeper::start();
    fake.set_process("a", first.0.id());
    fake.refuse(&["events"]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!"]).await;
    in_time("more lists", requests(&fake, "list", fake.count("list") + 2)).await;
    fake.set_process("a", process::id());
    drop(first);
    while probe.init("a") != Some(ContainerInit::Pid(process::id())) {
        probe.update("the new first process").await;
    }
}

#[tokio::test]
async fn a_users_daemon_without_socket_is_remembered_while_its_containers_run() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    let first = Sleeper::start();
    fake.set_process("a", first.0.id());
    fake.pose_as_podman();
    fake.start();
    let user = SourceId::UserPodman(geteuid().as_raw());
    let mut probe = probe_as(user, &fake, quick());
    probe.shows(&["a=a!"]).await;
    fake.stop().await;
    let source = probe.status(SourceState::Off).await;
    assert!(source.reason.contains("shown as they were at"), "{source:?}");
    drop(first);
    while !matches!(probe.update("the end").await, ProbeUpdate::Ended(ended) if ended == user) {}
}

#[tokio::test]
async fn a_users_daemon_is_forgotten_when_its_socket_disappears() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.pose_as_podman();
    fake.start();
    let user = SourceId::UserPodman(geteuid().as_raw());
    let mut probe = probe_as(user, &fake, quick());
    probe.shows(&["a=a!"]).await;
    let Some(Fact::Container(container)) = probe.facts.get(&FactKey::Container(id("a"))) else { panic!("a container") };
    assert_eq!((container.user, container.init_pid), (user.user(), None), "the process probe checks the first process");
    assert_eq!(probe.init("a"), Some(ContainerInit::Pid(NO_PROCESS)));
    fake.stop().await;
    while !matches!(probe.update("the end").await, ProbeUpdate::Ended(ended) if ended == user) {}
    assert_eq!(probe.init("a"), None);
}

#[tokio::test]
async fn an_invalid_docker_host_variable_is_reported_and_the_probe_can_be_stopped() {
    let (updates, mut received) = mpsc::channel(16);
    let (runtime_containers, _) = watch::channel(RuntimeContainers::default());
    let (_unreadable, unreadable) = watch::channel(Arc::default());
    let channels = DockerProbeChannels { updates, runtime_containers, nudge: Arc::new(|| {}), unreadable };
    let docker = endpoint::docker(None, Some("ssh://daemon"));
    let variables = ShownVariables::default();
    let config = Config { docker, is_docker_expected: true, timing: quick(), variables };
    let stop = CancellationToken::new();
    let task = tokio::spawn(run(config, SourceId::Docker, channels, stop.clone()));
    let Some(ProbeUpdate::Status(SourceId::Docker, source)) = in_time("a status", received.recv()).await else {
        panic!("no status")
    };
    assert_eq!(source.state, SourceState::Off);
    assert!(source.reason.contains("ssh://daemon") && source.reason.contains("--docker-host"), "{source:?}");
    stop.cancel();
    in_time("the end", task).await.expect("no panic");
}

#[tokio::test]
async fn a_container_started_between_list_and_subscription_is_not_missed() {
    let mut fake = FakeDaemon::new(&[]);
    fake.hold(&["events"]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.status(SourceState::Ok).await; // listed, but the subscription has no response yet
    fake.put("a", "running");
    fake.event("container", "start", "a");
    fake.release();
    probe.shows(&["a=a!"]).await;
}

#[tokio::test]
async fn a_container_started_while_the_list_is_pending_is_not_dropped() {
    let mut fake = FakeDaemon::new(&[("old", "running")]);
    fake.hold(&["list"]);
    fake.start();
    let mut probe = probe(&fake, quick());
    in_time("the list", requests(&fake, "list", 1)).await;
    in_time("the subscription", requests(&fake, "events", 1)).await;
    fake.put("new", "running");
    fake.event("container", "start", "new");
    probe.shows(&["new=new!"]).await;
    fake.release(); // the list has only the old container
    probe.shows(&["new=new!", "old=old!"]).await;
}

#[tokio::test]
async fn a_burst_of_events_about_one_container_causes_two_requests() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "running")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!", "b=b!"]).await;
    fake.hold(&["inspect:a"]);
    for _ in 0..50 {
        fake.event("container", "update", "a");
    }
    fake.rename("b", "marker");
    fake.event("container", "rename", "b");
    probe.shows(&["a=a!", "b=marker!"]).await; // the rename was sent last, so all earlier events are applied
    fake.rename("a", "last");
    fake.release();
    probe.shows(&["a=last!", "b=marker!"]).await;
    assert_eq!(fake.count("inspect:a"), 3, "one for the list, one for the first event, one for all others");
}

#[tokio::test]
async fn a_container_that_does_not_respond_is_shown_as_listed_and_blocks_no_other() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "running"), ("c", "exited")]);
    fake.hold(&["inspect:a"]);
    fake.start();
    let mut probe = probe(&fake, DockerTiming { request_timeout: Duration::from_secs(1), ..quick() });
    probe.shows(&["a?", "b=b!", "c=c"]).await;
    let source = probe.status(SourceState::Degraded).await;
    assert!(source.reason.contains("1 containers"), "{source:?}");
    fake.release();
    probe.shows(&["a=a!", "b=b!", "c=c"]).await;
    probe.status(SourceState::Ok).await;
}

#[tokio::test]
async fn a_daemon_that_hangs_counts_as_unavailable() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.start();
    let short = Duration::from_secs(1);
    let mut probe = probe(&fake, DockerTiming { request_timeout: short, ping_every: short / 10, ..quick() });
    probe.shows(&["a=a!"]).await;
    fake.hold(&["ping", "list", "inspect:a"]);
    let source = probe.status(SourceState::Degraded).await;
    assert!(source.reason.contains("did not respond within 1 s"), "{source:?}");
    assert_eq!(probe.containers(), ["a=a!"]);
    fake.release();
    probe.status(SourceState::Ok).await;
}

#[tokio::test]
async fn a_daemon_may_need_long_for_its_list() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.hold(&["list"]);
    fake.start();
    let mut probe = probe(&fake, DockerTiming { request_timeout: Duration::from_secs(1), ..quick() });
    let source = probe.status(SourceState::Off).await;
    assert!(source.reason.contains("has not listed its containers yet"), "{source:?}");
    fake.release();
    probe.shows(&["a=a!"]).await;
    assert_eq!(fake.count("list"), 1, "it was not asked again");
}

#[tokio::test]
async fn a_daemon_may_need_long_for_every_response() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.hold(&["ping", "list"]);
    fake.start();
    let short = Duration::from_millis(200);
    let mut probe = probe(&fake, DockerTiming { request_timeout: short, ping_every: short / 2, ..quick() });
    let source = probe.status(SourceState::Off).await;
    assert!(source.reason.contains("did not respond within 0.2 s"), "{source:?}");
    fake.respond("ping");
    in_time("the first list", requests(&fake, "list", 1)).await;
    fake.hold(&["ping"]);
    in_time("more pings", requests(&fake, "ping", fake.count("ping") + 2)).await;
    fake.release();
    probe.shows(&["a=a!"]).await;
    assert_eq!(fake.count("list"), 1, "it was not asked again");
}

#[tokio::test]
async fn a_probe_that_panics_is_off_until_it_restarts() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.start();
    let mut config = Config::new(Some(&fake.host())).expect("a socket");
    config.timing = quick();
    let (updates, mut received) = mpsc::channel(16);
    let (runtime_containers, containers) = watch::channel(RuntimeContainers::default());
    let (_unreadable, unreadable) = watch::channel(Arc::default());
    let nudge = Arc::new(|| panic!("wanted by this test"));
    let stop = CancellationToken::new();
    let channels = DockerProbeChannels { updates, runtime_containers, nudge, unreadable };
    let thread = spawn(config, SourceId::Docker, channels, stop.clone());
    while containers.borrow().find(&id("a")).is_none() {
        in_time("a first process", received.recv()).await.expect("the probe runs");
    }
    fake.event("container", "start", "a");
    let source = loop {
        match in_time("status off", received.recv()).await.expect("the probe runs") {
            ProbeUpdate::Status(SourceId::Docker, source) if source.state == SourceState::Off => break source,
            _ => {}
        }
    };
    assert!(source.reason.contains("the probe crashed"), "{source:?}");
    assert!(containers.borrow().find(&id("a")).is_some(), "the container still runs");
    let facts = loop {
        let update = in_time("facts after the restart", received.recv()).await.expect("the probe runs");
        if let ProbeUpdate::Facts(_, facts) = update {
            break facts;
        }
    };
    assert!(!facts.is_empty());
    stop.cancel();
    while in_time("the thread's end", received.recv()).await.is_some() {}
    thread.expect("a thread").join().expect("the thread ends without a panic");
}

#[tokio::test]
async fn metrics_end_with_the_connection() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.start();
    let mut probe = probe(&fake, DockerTiming { grace: 2 * WAIT_MAX, ..quick() });
    probe.shows(&["a=a!"]).await;
    probe.unreadable.send_replace(Arc::new([id("a")].into()));
    probe.metrics(|block| block.containers == [id("a").prefix()]).await;
    fake.crash().await;
    probe.metrics(|block| block.containers.is_empty()).await;
}

#[tokio::test]
async fn a_stream_of_samples_that_ended_is_opened_again() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!"]).await;
    probe.unreadable.send_replace(Arc::new([id("a")].into()));
    probe.metrics(|block| block.containers == [id("a").prefix()]).await;
    fake.end_streams();
    probe.metrics(|block| block.containers.is_empty()).await;
    probe.metrics(|block| block.containers == [id("a").prefix()]).await;
    assert_eq!(fake.count("stats:a"), 2);
}

#[tokio::test]
async fn a_removed_container_disappears_without_a_request() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "running")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!", "b=b!"]).await;
    fake.remove("a");
    fake.event("container", "destroy", "a");
    probe.shows(&["b=b!"]).await;
    assert_eq!((fake.count("inspect:a"), fake.count("list")), (1, 1));
    assert_eq!(probe.nudges.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_start_or_end_triggers_an_early_round_and_updates_the_first_processes() {
    let mut fake = FakeDaemon::new(&[("a", "created")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a"]).await;
    for (status, action, shown, nudges) in [("running", "start", "a=a!", 1), ("exited", "die", "a=a", 2)] {
        fake.put("a", status);
        fake.event("container", action, "a");
        probe.shows(&[shown]).await;
        let want = if status == "running" { ContainerInit::Pid(NO_PROCESS) } else { ContainerInit::Stopped };
        assert_eq!(probe.init("a"), Some(want), "{action}");
        assert_eq!(probe.nudges.load(Ordering::Relaxed), nudges, "{action}");
    }
}

#[tokio::test]
async fn an_image_gets_its_new_name() {
    let mut fake = FakeDaemon::new(&[("a", "running")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    while probe.tags() != ["toolbox:latest"] {
        probe.update("an image").await;
    }
    fake.tag(&["toolbox:2", "toolbox:latest"]);
    fake.event("image", "tag", &format!("sha256:{IMAGE}"));
    while probe.tags() != ["toolbox:2", "toolbox:latest"] {
        probe.update("two names").await;
    }
    fake.tag(&["toolbox:2"]);
    fake.event("image", "pull", "toolbox:latest"); // the name moves to an image that no container uses
    while probe.tags() != ["toolbox:2"] {
        probe.update("one name").await;
    }
}

#[tokio::test]
async fn the_next_list_corrects_lost_events() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "running")]);
    fake.start();
    let mut probe = probe(&fake, DockerTiming { list_every: Duration::from_millis(50), ..quick() });
    probe.shows(&["a=a!", "b=b!"]).await;
    fake.put("a", "exited");
    probe.shows(&["a=a", "b=b!"]).await;
    assert_eq!(fake.count("inspect:b"), 1, "an unchanged container is not inspected again");
}

#[tokio::test]
async fn samples_are_streamed_only_for_containers_with_unreadable_cgroups() {
    let mut fake = FakeDaemon::new(&[("a", "running"), ("b", "running"), ("c", "exited")]);
    fake.start();
    let mut probe = probe(&fake, quick());
    probe.shows(&["a=a!", "b=b!", "c=c"]).await;
    probe.unreadable.send_replace(Arc::new([id("a"), id("c"), id("unknown")].into()));
    probe
        .metrics(|block| block.containers == [id("a").prefix()] && block.cpu == [2500] && block.memory_kib == [4])
        .await;
    assert_eq!(*fake.streams().borrow(), 1);
    probe.unreadable.send_replace(Arc::default());
    probe.metrics(|block| block.containers.is_empty()).await;
    in_time("the stream's end", fake.streams().wait_for(|count| *count == 0)).await.expect("the fake daemon runs");
}
