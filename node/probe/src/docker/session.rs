//! A session with a daemon, from the first request until the connection is lost.
//!
//! The session subscribes to events before it lists the containers, and also asks for the events of the last second. So a
//! container that starts between the two requests is in the list, in the events or in both. Requests run concurrently. Only
//! the task of the session changes the registry, one response at a time.
//!
//! A refused or slow request does not end the session. Only a ping without a response ends it. A busy daemon gets more time to
//! respond to a ping.

use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{ContainerSummary, EventMessage};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use limits::Backoff;
use probe_base::schedule::thread_cpu_time;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use topology::model::fact::{Container, Image, SourceState, SourceStatus};
use topology::{ContainerId, ImageId, Timestamp};

use super::client::DaemonClient;
use super::daemon::{DaemonFailure, DockerDaemon};
use super::event::{self, DockerEventAction};
use super::event_feed::{EventFeed, FeedProblem, FeedUpdate, now_unix};
use super::publisher::HubClosed;
use super::registry::{InspectOutcome, InspectRequest, InspectScope, MissingContainers};
use super::stats::DockerStatsStreams;
use super::{DockerProbe, LONG_TIMEOUTS, convert, is_alive};
use crate::container_texts::ShownVariables;

/// The first facts are published when all containers are inspected, but at the latest after this time. In this time, a few
/// hundred containers can be inspected.
const FIRST_LIST_PATIENCE: Duration = Duration::from_millis(200);
/// Pause after a message to the hub, for each fact in the message. Each message contains all facts, so many facts cost much CPU
/// time. The pause limits this cost to a few percent of a CPU. It is 1 ms after 50 facts and 100 ms after 5,000 facts.
const PACE_PER_FACT: Duration = Duration::from_micros(20);
/// First and longest backoff after a list that failed.
const LIST_BACKOFFS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(60)];

/// A response of the daemon, with the request it belongs to.
enum DaemonResponse {
    List(u64, Result<Vec<ContainerSummary>, DaemonFailure>),
    Container(ContainerId, Box<InspectOutcome<Container>>),
    Image(ImageId, InspectOutcome<Image>),
    /// The time that the daemon needed.
    Ping(Result<Duration, DaemonFailure>),
}

/// One connection to a daemon.
pub(super) struct DaemonSession<'a> {
    daemon: &'a DockerDaemon,
    probe: &'a mut DockerProbe,
    events: EventFeed,
    stats: DockerStatsStreams,
    responses: FuturesUnordered<BoxFuture<'static, DaemonResponse>>,
    /// When the first list arrived.
    listed_at: Option<Instant>,
    /// Why the last list is missing.
    list_problem: Option<String>,
    list_backoff: Backoff,
    /// Whether all containers of the first list have been inspected.
    has_settled: bool,
    is_listing: bool,
    is_pinging: bool,
    /// Time limit of short requests.
    patience: Duration,
    /// Whether this peer has seen the first process of any container. If not, the processes of this daemon may be invisible to
    /// this peer.
    sees_processes: bool,
    last_seen: Instant,
    list_at: Instant,
    /// Time from which the next list also repeats refused requests. If the daemon sends no events, all containers are then
    /// inspected again.
    refresh_at: Instant,
    /// When the first list counts as slow.
    slow_at: Option<Instant>,
    publish_at: Instant,
    stats_at: Instant,
}

impl<'a> DaemonSession<'a> {
    pub(super) fn new(daemon: &'a DockerDaemon, probe: &'a mut DockerProbe) -> Self {
        probe.registry.forget_requests();
        let now = Instant::now();
        let timing = &probe.config.timing;
        let patience = patience(timing.request_timeout, daemon.responded_after);
        Self {
            daemon,
            events: EventFeed::open(daemon.client.clone(), timing.works_after, patience),
            stats: DockerStatsStreams::new(),
            responses: FuturesUnordered::new(),
            listed_at: None,
            list_problem: None,
            list_backoff: Backoff::new(LIST_BACKOFFS[0], LIST_BACKOFFS[1]),
            has_settled: false,
            is_listing: false,
            is_pinging: false,
            patience,
            sees_processes: false,
            last_seen: now,
            list_at: now,
            refresh_at: now + timing.list_every,
            slow_at: Some(now + timing.request_timeout),
            publish_at: now + FIRST_LIST_PATIENCE,
            stats_at: now,
            probe,
        }
    }

    /// When the daemon has first listed its containers on this connection.
    pub(super) fn listed_at(&self) -> Option<Instant> {
        self.listed_at
    }

    /// Follows the daemon until the connection is lost. Returns the reason.
    ///
    /// # Errors
    /// [`HubClosed`] when the receiver of the updates is gone.
    pub(super) async fn run(&mut self) -> Result<DaemonFailure, HubClosed> {
        self.ask_list();
        loop {
            if self.probe.source.user().is_some() {
                // Backoff here, because a user's daemon could send events all the time.
                let rest = self.rest();
                if !rest.is_zero() {
                    sleep(rest).await;
                }
            }
            self.ask_next();
            self.publish().await?;
            let wake_at = self.wake_at();
            tokio::select! {
                update = self.events.next() => self.take_update(&update),
                Some(response) = self.responses.next() => {
                    if let Err(failure) = self.take_response(response) {
                        return Ok(failure);
                    }
                }
                () = self.stats.collect() => {}
                Ok(()) = self.probe.unreadable.changed() => self.follow_unreadable(),
                () = sleep_until(wake_at) => self.tick().await?,
            }
        }
    }

    fn take_update(&mut self, update: &FeedUpdate) {
        match update {
            FeedUpdate::Event(event) => self.take_event(event),
            // Do not request a list yet: after a problem, the new subscription may end again at once.
            FeedUpdate::Subscribed if self.events.problem().is_some() => {}
            FeedUpdate::Subscribed | FeedUpdate::Recovered => self.list_at = Instant::now(),
            FeedUpdate::Ended => {
                if self.events.problem().is_some() {
                    self.list_at = self.list_at.min(Instant::now() + self.probe.config.timing.poll_every);
                }
                self.ping();
            }
        }
    }

    fn take_event(&mut self, event: &EventMessage) {
        self.last_seen = Instant::now();
        let action = event::action(event);
        if matches!(action, DockerEventAction::InspectProcesses(_)) {
            self.probe.publisher.nudge();
        }
        self.probe.registry.apply(action);
        if let Some((id, at, event)) = event::run_event(event) {
            self.probe.registry.take_run_event(&id, at, event, self.last_seen);
        }
    }

    /// Applies a response of the daemon.
    ///
    /// # Errors
    /// The failure of a ping, because it shows that the daemon is unavailable.
    fn take_response(&mut self, response: DaemonResponse) -> Result<(), DaemonFailure> {
        let now = Instant::now();
        match response {
            DaemonResponse::List(mark, list) => {
                self.is_listing = false;
                match list {
                    Ok(list) => self.take_list(mark, &list),
                    Err(failure) => {
                        self.list_problem = Some(self.explain_missing_list(&failure));
                        self.list_at = now + self.list_backoff.failed(now.into_std());
                        self.ping();
                    }
                }
            }
            DaemonResponse::Container(id, outcome) => {
                let outcome = as_seen_here(*outcome, self.daemon.endpoint.is_local());
                if matches!(outcome, InspectOutcome::Refused | InspectOutcome::Failed) {
                    self.list_at = self.list_at.min(now + self.probe.config.timing.poll_every);
                }
                self.probe.registry.container_responded(&id, outcome, now);
            }
            DaemonResponse::Image(id, outcome) => self.probe.registry.image_responded(&id, outcome),
            DaemonResponse::Ping(pong) => {
                self.is_pinging = false;
                self.last_seen = now;
                match pong {
                    Ok(took) => self.patience = patience(self.probe.config.timing.request_timeout, took),
                    // Some daemons respond to nothing else while they prepare their first list.
                    Err(failure @ DaemonFailure::Silent(_)) if self.is_listing && self.listed_at.is_none() => {
                        self.list_problem = Some(failure.reason(self.probe.source, &self.daemon.endpoint));
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(())
    }

    fn take_list(&mut self, mark: u64, list: &[ContainerSummary]) {
        let now = Instant::now();
        let timing = &self.probe.config.timing;
        let runtime = self.daemon.runtime;
        let has_events = self.events.problem().is_none();
        let is_refresh = now >= self.refresh_at;
        if is_refresh {
            self.refresh_at = now + timing.list_every;
            self.probe.registry.retry_refused();
        }
        self.list_at = now + if has_events { timing.list_every } else { timing.poll_every };
        let list = list.iter().filter_map(|row| convert::listed_container(row, runtime)).collect();
        // A list does not show all changes. Without events, only an inspection does.
        let needs_all = self.listed_at.is_none() || (is_refresh && !has_events);
        let scope = if needs_all { InspectScope::All } else { InspectScope::NewAndChanged };
        self.probe.registry.listed(mark, list, scope);
        if !has_events {
            self.inspect_restarted();
        }
        self.listed_at.get_or_insert(now);
        self.list_problem = None;
        self.list_backoff.succeeded(now.into_std());
        self.probe.loss = None;
        self.last_seen = now;
    }

    /// Inspects containers again that have restarted between two lists. A list does not show a restart, but the old first
    /// process has ended.
    fn inspect_restarted(&mut self) {
        self.sees_processes |= self.probe.registry.first_processes().any(is_alive);
        if self.sees_processes {
            self.probe.registry.inspect_ended(|pid| !is_alive(pid));
        }
    }

    /// A text for people that explains why a list is missing.
    fn explain_missing_list(&self, failure: &DaemonFailure) -> String {
        let endpoint = &self.daemon.endpoint;
        match failure {
            DaemonFailure::Denied(error) => format!(
                "{endpoint} does not list its containers: {error}; a socket proxy must allow `GET /containers` (CONTAINERS=1)"
            ),
            failure => failure.reason(self.probe.source, endpoint),
        }
    }

    async fn tick(&mut self) -> Result<(), HubClosed> {
        let now = Instant::now();
        if now >= self.ping_at() {
            self.ping();
        }
        if now >= self.list_at && !self.is_listing {
            self.ask_list();
        }
        if self.slow_at.take_if(|slow_at| now >= *slow_at).is_some() && self.listed_at.is_none() {
            let endpoint = &self.daemon.endpoint;
            let problem = || format!("{endpoint} responds, but has not listed its containers yet: is it busy?");
            self.list_problem.get_or_insert_with(problem);
        }
        if self.probe.grace_end().is_some_and(|end| now >= end) {
            self.probe.end_grace().await?;
        }
        if now >= self.stats_at {
            self.stats_at = now + self.probe.config.timing.metrics_every;
            self.follow_unreadable();
            if let Some(block) = self.stats.block(Timestamp(now_unix().as_millis().try_into().unwrap_or(u64::MAX))) {
                self.probe.publisher.metrics(block).await?;
            }
        }
        Ok(())
    }

    /// Publishes the facts and the status if they changed. Changed facts wait until the minimum time since the last message
    /// has passed.
    async fn publish(&mut self) -> Result<(), HubClosed> {
        let now = Instant::now();
        self.probe.registry.forget_removed(now);
        if !self.has_settled && self.listed_at.is_some() && self.probe.registry.is_settled() {
            self.has_settled = true;
            self.publish_at = now;
        }
        if self.probe.registry.is_changed() && now >= self.publish_at {
            let count = self.probe.publisher.facts(&mut self.probe.registry).await?;
            self.probe.registry.note_published(Instant::now());
            let pace = PACE_PER_FACT * u32::try_from(count).unwrap_or(u32::MAX);
            let pace = if self.has_settled { pace } else { pace.max(FIRST_LIST_PATIENCE) };
            self.publish_at = now + pace.max(self.rest());
        }
        // The first status tells the hub that the facts are complete, unless the daemon is slow.
        if self.listed_at.is_some() && !self.has_settled && self.slow_at.is_some() {
            return Ok(());
        }
        let status = self.listed_at.map(|_| self.status());
        let is_ok = status.as_ref().is_some_and(|status| status.state == SourceState::Ok);
        // The response to a ping shows whether a problem concerns one request or the whole daemon.
        if self.is_pinging && !is_ok {
            return Ok(());
        }
        match (status, self.list_problem.clone()) {
            (Some(status), _) => self.probe.publisher.status(status).await,
            (None, Some(problem)) => self.probe.report_unavailable(problem).await,
            (None, None) => Ok(()),
        }
    }

    /// The status after the first list.
    fn status(&self) -> SourceStatus {
        let endpoint = &self.daemon.endpoint;
        let timing = &self.probe.config.timing;
        let MissingContainers { unshown, silent, containers_refused, images_refused } = self.probe.registry.problem();
        let late = || format!("changes appear after up to {} s, because", timing.poll_every.as_secs());
        let mut reasons = Vec::new();
        reasons.extend(self.events.problem().map(|problem| match problem {
            FeedProblem::Refused => {
                format!(
                    "{} {endpoint} refuses to send events: a socket proxy must allow `GET /events` (EVENTS=1)",
                    late()
                )
            }
            FeedProblem::Interrupted => {
                format!("{} {endpoint} ends the stream of events: does a proxy have a short timeout?", late())
            }
            FeedProblem::Silent => {
                format!("{} {endpoint} does not start the stream of events: does a proxy buffer it?", late())
            }
        }));
        reasons.extend(self.list_problem.clone());
        reasons.extend(self.stats.problem());
        if unshown > 0 {
            reasons.push(format!("{unshown} containers are not shown, because there are too many"));
        }
        if silent > 0 {
            let command = self.daemon.runtime;
            reasons.push(format!(
                "the daemon did not respond to requests for details of {silent} containers: try `{command} inspect`"
            ));
        }
        if containers_refused {
            reasons.push(format!(
                "details of containers are missing, because {endpoint} refuses them: a socket proxy must allow \
                 `GET /containers/ID/json` (CONTAINERS=1)"
            ));
        }
        if images_refused {
            reasons.push(format!(
                "details of images are missing, because {endpoint} refuses them: a socket proxy must allow `GET /images` (IMAGES=1)"
            ));
        }
        let state = if reasons.is_empty() { SourceState::Ok } else { SourceState::Degraded };
        let mode = if self.events.problem().is_some() { "polling" } else { "events" };
        SourceStatus { state, mode: mode.into(), reason: reasons.join("; ") }
    }

    fn wake_at(&self) -> Instant {
        let registry = &self.probe.registry;
        let listing = (!self.is_listing).then_some(self.list_at);
        let publishing = registry.is_changed().then_some(self.publish_at);
        let statistics =
            (!self.probe.unreadable.borrow().is_empty() || self.stats.is_active()).then_some(self.stats_at);
        let others = [
            listing,
            publishing,
            statistics,
            registry.due_at(),
            registry.forget_at(),
            self.slow_at,
            self.probe.grace_end(),
        ];
        others.into_iter().flatten().fold(self.ping_at(), Instant::min)
    }

    /// When to ping the daemon if it stays silent until then.
    fn ping_at(&self) -> Instant {
        self.last_seen + self.probe.config.timing.ping_every
    }

    /// Asks whether the daemon still responds.
    fn ping(&mut self) {
        self.last_seen = Instant::now(); // the next ping follows after the usual time
        if std::mem::replace(&mut self.is_pinging, true) {
            return;
        }
        let client = self.daemon.client.clone();
        let limit = self.patience;
        self.responses.push(Box::pin(async move {
            let asked_at = Instant::now();
            let pong = timeout(limit, client.ping(limit / 2)).await.map_err(|_| DaemonFailure::Silent(limit));
            let pong = pong.and_then(|pong| pong.map_err(|error| DaemonFailure::of(&error)));
            DaemonResponse::Ping(pong.map(|_| asked_at.elapsed()))
        }));
    }

    fn follow_unreadable(&mut self) {
        let unreadable = Arc::clone(&self.probe.unreadable.borrow_and_update());
        let running = unreadable.iter().filter(|id| self.probe.registry.is_running(id));
        self.stats.follow(&self.daemon.client, running, |id| self.probe.registry.owns_network(id));
    }

    fn ask_list(&mut self) {
        self.is_listing = true;
        let mark = self.probe.registry.list_mark();
        let client = self.daemon.client.clone();
        let limit = self.probe.config.timing.request_timeout * LONG_TIMEOUTS;
        self.responses.push(Box::pin(async move {
            let list = timeout(limit, client.list()).await;
            let list = list.map_err(|_| DaemonFailure::Silent(limit));
            DaemonResponse::List(mark, list.and_then(|list| list.map_err(|error| DaemonFailure::of(&error))))
        }));
    }

    fn ask_next(&mut self) {
        let now = Instant::now();
        let is_resting = self.probe.registry.is_resting(now);
        while let Some(request) = self.probe.registry.next_request(now) {
            let client = self.daemon.client.clone();
            let limit = self.patience;
            let runtime = self.daemon.runtime;
            let variables = self.probe.config.variables;
            self.responses.push(match request {
                InspectRequest::Container(id) => Box::pin(inspect_container(client, id, runtime, variables, limit)),
                InspectRequest::Image(id) => Box::pin(inspect_image(client, id, limit)),
            });
        }
        // A pause is never extended, and some requests are sent between two pauses. So the probe inspects all containers
        // even of a very long list.
        if !is_resting {
            let rest = self.rest();
            self.probe.registry.rest(now + rest);
        }
    }

    /// The time for which the probe must backoff now, because of the CPU time that it has used.
    fn rest(&mut self) -> Duration {
        self.probe.cpu_budget.rest(Instant::now().into_std(), thread_cpu_time())
    }
}

/// Time limit of short requests to a daemon that needed the time `took` for its last response. A busy daemon gets more time than
/// `usual`.
fn patience(usual: Duration, took: Duration) -> Duration {
    usual.max(took * 2)
}

async fn inspect_container(
    client: DaemonClient,
    id: ContainerId,
    runtime: &'static str,
    variables: ShownVariables,
    limit: Duration,
) -> DaemonResponse {
    let response = timeout(limit, client.container(&id)).await;
    let container = |response| convert::container(&response, runtime, variables).filter(|found| found.id == id);
    let outcome = outcome(response.ok(), container);
    DaemonResponse::Container(id, Box::new(outcome))
}

async fn inspect_image(client: DaemonClient, id: ImageId, limit: Duration) -> DaemonResponse {
    let response = timeout(limit, client.image(&id)).await;
    // For a multi-platform image, the id in the daemon's response differs from the requested id. Keep the requested id,
    // because the container's fact refers to it.
    let outcome = outcome(response.ok(), |response| Some(Image { id: id.clone(), ..convert::image(&response)? }));
    DaemonResponse::Image(id, outcome)
}

/// The container as this host sees it. Removes the pid if the daemon is on another host, because that pid is not valid on
/// this host.
fn as_seen_here(outcome: InspectOutcome<Container>, is_local: bool) -> InspectOutcome<Container> {
    match outcome {
        InspectOutcome::Found(container) if !is_local => {
            InspectOutcome::Found(Container { init_pid: None, ..container })
        }
        outcome => outcome,
    }
}

fn outcome<A, T>(response: Option<Result<A, Error>>, convert: impl FnOnce(A) -> Option<T>) -> InspectOutcome<T> {
    match response {
        Some(Ok(response)) => convert(response).map_or(InspectOutcome::Failed, InspectOutcome::Found),
        Some(Err(Error::DockerResponseServerError { status_code: 404, message })) if says_gone(&message) => {
            InspectOutcome::Gone
        }
        Some(Err(Error::DockerResponseServerError { status_code: 400..=499, .. })) => InspectOutcome::Refused,
        Some(Err(error)) => {
            tracing::debug!(%error, "an inspection failed");
            InspectOutcome::Failed
        }
        None => InspectOutcome::Failed,
    }
}

/// Whether a message means that an object does not exist. Some proxies refuse requests with the same status code.
fn says_gone(message: &str) -> bool {
    // Docker writes `No such container: …`. podman writes `… no such container` and `… image not known`.
    let message = message.to_lowercase();
    ["no such", "not known"].iter().any(|words| message.contains(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pids_of_a_daemon_on_another_host_are_dropped() {
        for (is_local, want) in [(true, Some(7)), (false, None)] {
            let found = Container { init_pid: Some(7), ..Container::new(convert::id("a")) };
            let InspectOutcome::Found(container) = as_seen_here(InspectOutcome::Found(found), is_local) else {
                panic!("found")
            };
            assert_eq!((container.init_pid, container.id), (want, convert::id("a")), "local: {is_local}");
        }
    }
}
