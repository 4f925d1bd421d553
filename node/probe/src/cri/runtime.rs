//! Reads the pods and containers of a runtime.
//!
//! Each round lists all pods and containers. These lists are cheap, because the runtimes respond from their memory. The details of a
//! pod or container are read when it is new, and when its state has changed. Nothing else can change, because Kubernetes creates a
//! new container instead of restarting one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use limits::Backoff;
use probe_base::SourceId;
use probe_base::schedule::{ClockReading, EarlyRoundTrigger};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use topology::model::fact::{self, ContainerState, Fact};
use topology::model::workload::pod_uid;
use topology::{ContainerId, FactKey, ImageId};

use super::client::{RuntimeClient, RuntimeError, RuntimeRequest};
use super::convert::{self, Pod};
use super::messages::{
    Container, ContainerStatusRequest, ContainerStatusResponse, ListContainersRequest, ListImagesRequest,
    ListPodSandboxRequest, PodSandbox, PodSandboxStatusRequest, PodSandboxStatusResponse,
};
use super::{Config, POLL_INTERVAL, RESPONSE_TIMEOUT, events};
use crate::docker::event::id_of;
use crate::{ContainerInit, ContainerInits, image_names};

/// Maximum number of containers, and of pods. Kubernetes runs a few hundred on a host.
pub(super) const CONTAINERS_MAX: usize = 5_000;

/// Time limit of a round. A runtime that starts many containers at once may need seconds for their details.
const ROUND_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum number of requests at the same time.
const REQUESTS_MAX: usize = 8;

/// Longest backoff between two attempts to use a runtime that does not work.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// An ended pod keeps its sandbox with its addresses for this time. So its servers can name a job that has run for only a moment.
const ENDED_SANDBOX_KEPT: Duration = Duration::from_secs(90);

/// Whether the runtime works.
#[derive(Debug)]
pub(super) enum RuntimeState {
    /// It does not run, and has no known containers.
    Absent,
    /// It has responded in the last round.
    Works,
    /// A containerd that does not offer the CRI.
    WithoutCri,
    /// It has not worked since this time. Its containers may still run.
    Failed { since: ClockReading, error: RuntimeError },
}

/// A runtime, and the pods and containers that it has reported.
#[derive(Debug)]
pub(super) struct CriRuntime {
    config: Config,
    /// The socket that was used last.
    pub(super) socket: PathBuf,
    pub(super) state: RuntimeState,
    /// Number of pods beyond [`CONTAINERS_MAX`].
    pub(super) pods_left_out: usize,
    /// Number of containers beyond [`CONTAINERS_MAX`].
    pub(super) left_out: usize,
    backoff: Backoff,
    /// Follows the events of containerd.
    events: Option<AbortOnDropHandle<()>>,
    /// The pods by their ID. The number is the state that the list showed when the details were read.
    pods: BTreeMap<String, (i32, Pod)>,
    /// When each pod has ended that still has its sandbox.
    ended_at: BTreeMap<String, Instant>,
    /// The containers by their ID. The number is the state that the list showed when the details were read. It is `None` if the
    /// runtime has refused the details of the container or of its pod.
    containers: BTreeMap<ContainerId, (Option<i32>, fact::Container)>,
    images: BTreeMap<ImageId, fact::Image>,
    is_changed: bool,
}

impl CriRuntime {
    pub(super) fn new(config: Config) -> Self {
        Self {
            socket: config.socket().to_owned(),
            config,
            state: RuntimeState::Absent,
            pods_left_out: 0,
            left_out: 0,
            backoff: Backoff::new(POLL_INTERVAL, RETRY_MAX),
            events: None,
            pods: BTreeMap::new(),
            ended_at: BTreeMap::new(),
            containers: BTreeMap::new(),
            images: BTreeMap::new(),
            is_changed: false,
        }
    }

    /// Reads the current pods and containers, unless the runtime has just failed. Later changes trigger `changed`, which starts an
    /// early round.
    pub(super) async fn read(&mut self, now: ClockReading, changed: &EarlyRoundTrigger) {
        if !self.backoff.is_due(now.clock) {
            return;
        }
        self.config.socket().clone_into(&mut self.socket);
        self.forget_ended_sandboxes(now.clock);
        match timeout(ROUND_TIMEOUT, self.refresh(changed)).await {
            Ok(Ok(())) => {
                self.backoff.succeeded(now.clock);
                self.state = RuntimeState::Works;
            }
            Ok(Err(error)) => self.fail(now, error),
            Err(_) => self.fail(now, RuntimeError::Silent(ROUND_TIMEOUT)),
        }
    }

    fn forget_ended_sandboxes(&mut self, now: Instant) {
        let mut before = std::mem::take(&mut self.ended_at);
        for (id, (_, pod)) in self
            .pods
            .iter_mut()
            .filter(|(_, (_, pod))| pod.sandbox.as_ref().is_some_and(|sandbox| !sandbox.state.is_running()))
        {
            let ended_at = before.remove(id).unwrap_or(now);
            if now.saturating_duration_since(ended_at) < ENDED_SANDBOX_KEPT {
                self.ended_at.insert(id.clone(), ended_at);
            } else {
                (pod.sandbox, self.is_changed) = (None, true);
            }
        }
    }

    /// Marks the containers that wait for a restart. Kubernetes replaces a container to restart it, so its runtime calls it exited.
    fn mark_restarting(&mut self) {
        let name = |container: &fact::Container| (pod_uid(container).map(str::to_owned), container.name.clone());
        let mut newest = BTreeMap::new();
        for (_, container) in self.containers.values() {
            let attempt = newest.entry(name(container)).or_insert(0);
            *attempt = container.restart_count.max(*attempt);
        }
        let sandboxes = self.pods.values().filter_map(|(_, pod)| pod.sandbox.as_ref());
        let running: BTreeSet<&str> =
            sandboxes.filter(|sandbox| sandbox.state.is_running()).filter_map(pod_uid).collect();
        for (_, container) in self.containers.values_mut() {
            let Some(exit) = container.last_exit.filter(|exit| exit.is_failure() && container.restart_count > 0) else {
                continue;
            };
            let waits = newest[&name(container)] == container.restart_count
                && pod_uid(container).is_some_and(|uid| running.contains(uid));
            container.state = if waits { ContainerState::Restarting } else { ContainerState::Exited(exit.code) };
        }
    }

    fn fail(&mut self, now: ClockReading, error: RuntimeError) {
        let since = if let RuntimeState::Failed { since, .. } = self.state { since } else { now };
        let is_stopped = matches!(&error, RuntimeError::Connection(error)
            if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused));
        if is_stopped && self.is_empty() {
            self.state = RuntimeState::Absent;
            return;
        }
        if !is_stopped {
            // To look for a stopped runtime costs almost nothing, so there is no backoff.
            self.backoff.failed(now.clock);
        }
        self.state =
            if error.is_unimplemented() { RuntimeState::WithoutCri } else { RuntimeState::Failed { since, error } };
    }

    pub(super) fn is_empty(&self) -> bool {
        self.containers().next().is_none()
    }

    /// Whether changes are found at once, and not only in the next regular round.
    pub(super) fn has_events(&self) -> bool {
        self.events.as_ref().is_some_and(|events| !events.is_finished())
    }

    /// Whether the facts have changed since the last call.
    pub(super) fn take_changed(&mut self) -> bool {
        std::mem::take(&mut self.is_changed)
    }

    /// The containers, and the sandboxes of pods.
    fn containers(&self) -> impl Iterator<Item = &fact::Container> {
        let sandboxes = self.pods.values().filter_map(|(_, pod)| pod.sandbox.as_ref());
        self.containers.values().map(|(_, container)| container).chain(sandboxes)
    }

    /// All containers and their images.
    pub(super) fn facts(&self) -> BTreeMap<FactKey, Fact> {
        let used: BTreeSet<&ImageId> = self.containers().filter_map(|container| container.image_id.as_ref()).collect();
        image_names::facts(self.containers(), self.images.values().filter(|image| used.contains(&image.id)))
    }

    /// The first process of each container.
    pub(super) fn inits(&self) -> ContainerInits {
        let init = |container: &fact::Container| match container.init_pid {
            Some(pid) => ContainerInit::of(container, pid),
            None if container.state == ContainerState::Running => ContainerInit::Unknown,
            None => ContainerInit::Stopped,
        };
        self.containers().map(|container| (container.id.clone(), init(container))).collect()
    }

    async fn refresh(&mut self, changed: &EarlyRoundTrigger) -> Result<(), RuntimeError> {
        let client = RuntimeClient::connect(&self.socket, RESPONSE_TIMEOUT).await?;
        // The containers are listed first, so that the later list of pods has the pod of each container.
        let containers = client.call(&ListContainersRequest {}).await?.containers;
        let pods = client.call(&ListPodSandboxRequest {}).await?.items;
        if self.config.runtime == SourceId::Containerd && !self.has_events() {
            let events = events::follow(client.clone(), changed.clone());
            self.events = Some(AbortOnDropHandle::new(tokio::spawn(events)));
        }
        self.refresh_pods(&client, pods).await?;
        self.refresh_containers(&client, containers).await?;
        if self.is_changed {
            self.mark_restarting();
        }
        Ok(())
    }

    async fn refresh_pods(&mut self, client: &RuntimeClient, mut listed: Vec<PodSandbox>) -> Result<(), RuntimeError> {
        listed.sort_by_key(|pod| pod.state); // if there are too many, keep ready ones, whose state is 0
        self.pods_left_out = listed.len().saturating_sub(CONTAINERS_MAX);
        listed.truncate(CONTAINERS_MAX);
        let is_new = |pod: &&PodSandbox| self.pods.get(&pod.id).is_none_or(|(state, _)| *state != pod.state);
        let new: Vec<&PodSandbox> = listed.iter().filter(is_new).collect();
        let requests = new.iter().map(|pod| PodSandboxStatusRequest { pod_sandbox_id: pod.id.clone(), verbose: true });
        let responses: Vec<Option<PodSandboxStatusResponse>> = call_all(client, requests).await?;
        for (pod, response) in new.into_iter().zip(responses) {
            if let Some(details) = response.and_then(|response| Pod::of(&response, self.config.runtime)) {
                let old = self.pods.remove(&pod.id).filter(|_| details.sandbox.is_none());
                self.pods.insert(pod.id.clone(), (pod.state, old.map_or(details, |(_, old)| old.ended())));
                self.is_changed = true;
            }
        }
        let ids: BTreeSet<&String> = listed.iter().map(|pod| &pod.id).collect();
        let before = self.pods.len();
        self.pods.retain(|id, _| ids.contains(id));
        self.is_changed |= before != self.pods.len();
        Ok(())
    }

    async fn refresh_containers(&mut self, client: &RuntimeClient, listed: Vec<Container>) -> Result<(), RuntimeError> {
        let listed = listed.into_iter().filter_map(|container| Some((id_of(&container.id)?, container)));
        let mut listed: Vec<(ContainerId, Container)> = listed.collect();
        // If there are too many, keep running ones.
        listed.sort_by_key(|(_, container)| container.state() != super::messages::ContainerState::Running);
        self.left_out = listed.len().saturating_sub(CONTAINERS_MAX);
        listed.truncate(CONTAINERS_MAX);
        let is_new = |(id, container): &&(ContainerId, Container)| {
            self.containers.get(id).is_none_or(|(state, _)| *state != Some(container.state))
        };
        let new: Vec<&(ContainerId, Container)> = listed.iter().filter(is_new).collect();
        if !new.is_empty() {
            let images = client.call(&ListImagesRequest {}).await?.images;
            let requests =
                new.iter().map(|(id, _)| ContainerStatusRequest { container_id: id.to_string(), verbose: true });
            let responses: Vec<Option<ContainerStatusResponse>> = call_all(client, requests).await?;
            for ((id, container), response) in new.into_iter().zip(responses) {
                let pod = self.pods.get(&container.pod_sandbox_id).map(|(_, pod)| pod);
                let state = (response.is_some() && pod.is_some()).then_some(container.state);
                let details = response.unwrap_or_default();
                let container = convert::container(id.clone(), container, &details, pod, &images, &self.config);
                self.containers.insert(id.clone(), (state, container));
            }
            self.images = images.iter().filter_map(convert::image).map(|image| (image.id.clone(), image)).collect();
            self.is_changed = true;
        }
        let ids: BTreeSet<&ContainerId> = listed.iter().map(|(id, _)| id).collect();
        let before = self.containers.len();
        self.containers.retain(|id, _| ids.contains(id));
        self.is_changed |= before != self.containers.len();
        Ok(())
    }
}

/// Sends several requests at the same time. A response is `None` if the runtime refuses the request, for example because the container
/// has just been removed, or if it does not respond.
async fn call_all<R: RuntimeRequest>(
    client: &RuntimeClient,
    requests: impl Iterator<Item = R>,
) -> Result<Vec<Option<R::Response>>, RuntimeError> {
    let calls = requests.map(|request| async move {
        match client.call(&request).await {
            Ok(response) => Ok(Some(response)),
            Err(error @ RuntimeError::Connection(_)) => Err(error),
            Err(error) => {
                tracing::debug!(%error, method = R::METHOD, "a container runtime refused details");
                Ok(None)
            }
        }
    });
    stream::iter(calls).buffered(REQUESTS_MAX).try_collect().await
}
