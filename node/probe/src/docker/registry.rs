//! The known containers and images of the daemon, and what to inspect next. This module has no IO and no clock. `session.rs`
//! passes in events and responses, and sends the requests.
//!
//! ```text
//!            touched, listed              next_request              responded
//!   Idle ──────────────────▶ Queued ─────────────────────▶ Asked ─────────────▶ Idle      (found)
//!                              ▲                            │  │──────────────▶ Waiting   (no response)
//!                              └──── touched meanwhile ─────┘                     │ due, touched
//!                              ▲──────────────────────────────────────────────────┘
//! ```
//! A container is *touched* when an event names it. Each container is in exactly one of these states, so many events about a
//! container cause only one request. If events arrive during that request, a second request follows, because the first
//! response may be older than the events.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use limits::Backoff;
use tokio::time::Instant;
use topology::model::fact::{Container, ContainerState, Fact, Image};
use topology::{ContainerId, FactKey, ImageId, Timestamp};

use super::event::DockerEventAction;
use super::exits::{Exits, RunEvent};
use crate::image_names::{self, is_same_name};
use crate::{ContainerInit, ContainerInits};

/// Maximum number of containers of a daemon that root runs.
pub(super) const CONTAINERS_MAX: usize = 5_000;
/// Maximum number of concurrent requests. The daemon can respond to several requests at the same time. A few containers that do
/// not respond must not delay the requests for other containers.
const REQUESTS_MAX: usize = 8;
/// Maximum number of concurrent background requests, which come from lists and retries. The remaining requests are reserved
/// for events and images.
const BACKGROUND_MAX: usize = 6;
/// Maximum number of concurrent retries.
const RETRIES_MAX: usize = 2;
/// Longest wait before a retry.
const RETRY_MAX: Duration = Duration::from_secs(60);
/// A container that is removed within this time after its exit is published once more. Otherwise the history would miss the exit of
/// `docker run --rm`.
const EXIT_RECENT: Duration = Duration::from_secs(30);
/// It keeps its fact for this time then.
const EXIT_KEPT: Duration = Duration::from_secs(1);

/// An object to inspect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum InspectRequest {
    Container(ContainerId),
    Image(ImageId),
}

/// Outcome of an inspection.
#[derive(Debug)]
pub(super) enum InspectOutcome<T> {
    Found(T),
    /// The daemon does not know the object, or has removed it.
    Gone,
    /// The daemon, or a proxy in front of it, does not allow the request.
    Refused,
    /// No response, or an unreadable one.
    Failed,
}

/// The containers that are inspected after a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InspectScope {
    All,
    NewAndChanged,
}

/// The reason for an inspection. It decides which limits of concurrent requests apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InspectCause {
    Event,
    List,
    Retry,
}

/// Priority of a request, highest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum InspectPriority {
    /// An event named the container. These requests come first, because a user may be waiting for the change.
    Event,
    /// A list named the container.
    List,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
/// Progress of a container's inspection. The diagram above shows how the states follow each other.
enum InspectState {
    Idle,
    /// Priority, and the value of [`ContainerRegistry::step`] that orders requests of the same priority.
    Queued(InspectPriority, u64),
    /// The request is under way. `again` means that the container must be inspected once more after the response.
    Asked {
        cause: InspectCause,
        again: bool,
    },
    /// Time of the retry, and a value of [`ContainerRegistry::step`] that makes the entry in the queue unique.
    Waiting(Instant, u64),
}

#[derive(Debug)]
struct ContainerRecord {
    /// `None` until a list or an inspection describes the container.
    container: Option<Container>,
    is_inspected: bool,
    exits: Exits,
    /// When the event of its last exit arrived.
    died_at: Option<Instant>,
    /// The image in the last list. Docker lists the id instead of a name that has moved to another image.
    listed_image: Option<String>,
    progress: InspectState,
    /// Value of [`ContainerRegistry::step`] when an event last named the container.
    touched: u64,
    /// Backoffs between inspections while they fail. `None` if the last inspection did not fail.
    backoff: Option<Backoff>,
    /// Whether the daemon refuses to describe the container. Then its facts come from lists. It is inspected again only after an
    /// event or after [`ContainerRegistry::retry_refused`].
    is_refused: bool,
}

#[derive(Debug, Default)]
struct ImageRecord {
    image: Option<Image>,
    /// Whether a request is queued or under way.
    is_asked: bool,
    /// Whether the daemon could not describe the image. Then there is no further request until an event names the image, or until
    /// [`ContainerRegistry::retry_refused`].
    has_failed: bool,
    /// Whether the names of the image may have changed without an event.
    is_outdated: bool,
}

/// Numbers of missing and incomplete containers, for the status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MissingContainers {
    /// Containers beyond the limit.
    pub(super) unshown: usize,
    /// Containers whose inspection failed.
    pub(super) silent: usize,
    /// Whether the daemon refuses to describe containers.
    pub(super) containers_refused: bool,
    /// Whether the daemon refuses to describe images.
    pub(super) images_refused: bool,
}

/// The known containers and images, and the queues of requests.
#[derive(Debug)]
pub(super) struct ContainerRegistry {
    retry_min: Duration,
    /// Maximum number of containers. Further containers are not shown. The status reports their number.
    containers_max: usize,
    containers: BTreeMap<ContainerId, ContainerRecord>,
    /// Removed containers, each with the time at which its fact ends.
    removed: Vec<(Instant, Container)>,
    images: BTreeMap<ImageId, ImageRecord>,
    queue: BTreeMap<(InspectPriority, u64), ContainerId>,
    waiting: BTreeMap<(Instant, u64), ContainerId>,
    images_due: BTreeSet<ImageId>,
    /// Counter that orders events, lists and requests.
    step: u64,
    asked: PendingRequestCounts,
    unshown: usize,
    silent: usize,
    containers_refused: bool,
    images_refused: bool,
    is_changed: bool,
    /// End of the current backoff. Background requests wait until then, to save CPU time.
    rest_until: Option<Instant>,
}

/// Numbers of requests under way.
#[derive(Clone, Copy, Debug, Default)]
struct PendingRequestCounts {
    all: usize,
    background: usize,
    retries: usize,
}

impl ContainerRegistry {
    /// An empty registry. `retry_min` is the wait before the first retry of an inspection. The wait doubles with each
    /// failure.
    pub(super) fn new(retry_min: Duration, containers_max: usize) -> Self {
        Self {
            retry_min,
            containers_max,
            containers: BTreeMap::new(),
            removed: Vec::new(),
            images: BTreeMap::new(),
            queue: BTreeMap::new(),
            waiting: BTreeMap::new(),
            images_due: BTreeSet::new(),
            step: 0,
            asked: PendingRequestCounts::default(),
            unshown: 0,
            silent: 0,
            containers_refused: false,
            images_refused: false,
            is_changed: false,
            rest_until: None,
        }
    }

    /// Forgets all requests, because their connection is lost. Keeps the facts from earlier responses.
    pub(super) fn forget_requests(&mut self) {
        self.queue.clear();
        self.waiting.clear();
        self.images_due.clear();
        self.asked = PendingRequestCounts::default();
        for entry in self.containers.values_mut() {
            (entry.progress, entry.is_refused) = (InspectState::Idle, false);
        }
        self.images.retain(|_, entry| entry.image.is_some());
        // Names can move while there is no connection.
        self.images.values_mut().for_each(|entry| (entry.is_asked, entry.is_outdated) = (false, true));
    }

    /// Applies an event.
    pub(super) fn apply(&mut self, action: DockerEventAction) {
        match action {
            DockerEventAction::Inspect(id) | DockerEventAction::InspectProcesses(id) => self.touch(&id),
            DockerEventAction::Remove(id) => self.remove(&id),
            DockerEventAction::Images { id, names } => self.refresh_images(id.as_ref(), &names),
            DockerEventAction::Ignore => {}
        }
    }

    /// Takes an event that has happened `at` by the daemon's clock.
    pub(super) fn take_run_event(&mut self, id: &ContainerId, at: Timestamp, event: RunEvent, now: Instant) {
        let Some(entry) = self.containers.get_mut(id) else { return };
        // The fact changes with the inspection that follows, so that its exit fits its state.
        entry.exits.take_event(at, event);
        entry.died_at = matches!(event, RunEvent::Died(_)).then_some(now).or(entry.died_at);
    }

    /// Notes that the facts have been published, which begins the [`EXIT_KEPT`] of removed containers.
    pub(super) fn note_published(&mut self, now: Instant) {
        self.removed.iter_mut().for_each(|(until, _)| *until = (*until).min(now + EXIT_KEPT));
    }

    /// Drops the facts of removed containers whose time has passed.
    pub(super) fn forget_removed(&mut self, now: Instant) {
        self.is_changed |= self.removed.extract_if(.., |(until, _)| *until <= now).count() > 0;
    }

    /// When [`Self::forget_removed`] is due.
    pub(super) fn forget_at(&self) -> Option<Instant> {
        self.removed.iter().map(|(until, _)| *until).min()
    }

    /// Must be called before a list is requested. [`Self::listed`] needs the result.
    pub(super) fn list_mark(&mut self) -> u64 {
        self.step += 1;
        self.step
    }

    /// Applies a list of all containers that was requested after [`Self::list_mark`] returned `mark`. Containers that are
    /// not in the list are removed, unless an event named them after `mark`. Containers that wait for a retry
    /// continue to wait, whatever the `scope`.
    pub(super) fn listed(&mut self, mark: u64, mut listed: Vec<Container>, scope: InspectScope) {
        // Send the facts even if they are the same as before, because the hub may still have the facts of an earlier registry.
        self.is_changed |= scope == InspectScope::All;
        listed.sort_by_key(|container| !container.state.is_running()); // if there are too many, keep running ones
        self.unshown = listed.len().saturating_sub(self.containers_max);
        listed.truncate(self.containers_max);
        let named: BTreeSet<&ContainerId> = listed.iter().map(|container| &container.id).collect();
        let is_gone = |(id, entry): (&ContainerId, &ContainerRecord)| {
            (entry.touched < mark && !named.contains(id)).then(|| id.clone())
        };
        let gone: Vec<ContainerId> = self.containers.iter().filter_map(is_gone).collect();
        gone.iter().for_each(|id| self.remove(id));
        for container in listed {
            self.list_one(container, scope);
        }
    }

    /// Applies the outcome of a container's inspection.
    pub(super) fn container_responded(&mut self, id: &ContainerId, outcome: InspectOutcome<Container>, now: Instant) {
        self.asked.all = self.asked.all.saturating_sub(1);
        let Some(entry) = self.containers.get_mut(id) else { return };
        let InspectState::Asked { cause, again } = entry.progress else { return };
        entry.progress = InspectState::Idle;
        self.asked.background -= usize::from(cause != InspectCause::Event);
        self.asked.retries -= usize::from(cause == InspectCause::Retry);
        entry.is_refused = matches!(outcome, InspectOutcome::Refused);
        self.containers_refused = entry.is_refused;
        // The description may be outdated after `Refused` and `Failed`, so the next list replaces it.
        entry.is_inspected = false;
        match outcome {
            InspectOutcome::Found(container) => self.found(container),
            InspectOutcome::Gone if !again => return self.remove(id),
            InspectOutcome::Gone => {}
            InspectOutcome::Refused => self.silent -= usize::from(entry.backoff.take().is_some()),
            InspectOutcome::Failed => self.retry_later(id, now),
        }
        if again {
            self.enqueue(id, InspectPriority::Event);
        }
    }

    /// Applies the outcome of an image's inspection.
    pub(super) fn image_responded(&mut self, id: &ImageId, outcome: InspectOutcome<Image>) {
        self.asked.all = self.asked.all.saturating_sub(1);
        self.images_refused = matches!(outcome, InspectOutcome::Refused);
        let Some(entry) = self.images.get_mut(id) else { return };
        entry.is_asked = false;
        entry.has_failed = !matches!(outcome, InspectOutcome::Found(_));
        let image = match outcome {
            InspectOutcome::Found(image) => Some(image),
            // The image was deleted by force while containers use it. The known facts of the image are still correct, but
            // the image has no name any more.
            InspectOutcome::Gone => {
                let unknown = Image::new(id.clone());
                Some(Image { tags: Vec::new(), ..entry.image.clone().unwrap_or(unknown) })
            }
            InspectOutcome::Refused | InspectOutcome::Failed => return,
        };
        self.is_changed |= image != entry.image;
        entry.image = image;
    }

    /// Allows further inspections of containers and images that the daemon could not describe. The next list starts these
    /// inspections.
    pub(super) fn retry_refused(&mut self) {
        self.containers.values_mut().for_each(|entry| entry.is_refused = false);
        self.images.values_mut().for_each(|entry| entry.has_failed = false);
    }

    /// Inspects a container again if its first process has ended although the daemon has reported that the container runs.
    pub(super) fn inspect_ended(&mut self, has_ended: impl Fn(u32) -> bool) {
        let ended = |(id, entry): (&ContainerId, &ContainerRecord)| {
            let container = entry.container.as_ref().filter(|container| container.state.is_running())?;
            (entry.progress == InspectState::Idle && has_ended(container.init_pid?)).then(|| id.clone())
        };
        let ended: Vec<ContainerId> = self.containers.iter().filter_map(ended).collect();
        ended.iter().for_each(|id| self.enqueue(id, InspectPriority::List));
    }

    /// The first processes of all running containers, as far as they are known.
    pub(super) fn first_processes(&self) -> impl Iterator<Item = u32> {
        self.containers.values().filter_map(|entry| entry.container.as_ref()?.init_pid)
    }

    /// The next request to send. `None` if no request is ready or the limit of concurrent requests is reached. The caller
    /// must report the outcome of each request.
    pub(super) fn next_request(&mut self, now: Instant) -> Option<InspectRequest> {
        if self.asked.all >= REQUESTS_MAX {
            return None;
        }
        let is_event = self.queue.first_key_value().is_some_and(|((turn, _), _)| *turn == InspectPriority::Event);
        if is_event {
            return self.ask_queued(InspectCause::Event);
        }
        if let Some(id) = self.images_due.pop_first() {
            self.asked.all += 1;
            return Some(InspectRequest::Image(id));
        }
        if self.asked.background >= BACKGROUND_MAX || self.is_resting(now) {
            return None;
        }
        self.ask_queued(InspectCause::List).or_else(|| self.ask_waiting(now))
    }

    /// Pauses background requests until `until`.
    pub(super) fn rest(&mut self, until: Instant) {
        self.rest_until = Some(until);
    }

    /// Whether background requests are paused.
    pub(super) fn is_resting(&self, now: Instant) -> bool {
        self.rest_until.is_some_and(|until| now < until)
    }

    /// When the next delayed request can be sent. `None` if no request is delayed or no slot is free.
    pub(super) fn due_at(&self) -> Option<Instant> {
        let has_room = self.asked.all < REQUESTS_MAX && self.asked.background < BACKGROUND_MAX;
        let queued = self.rest_until.filter(|_| !self.queue.is_empty());
        let retry = self.retry_at().map(|due| self.rest_until.map_or(due, |until| due.max(until)));
        queued.into_iter().chain(retry).min().filter(|_| has_room)
    }

    /// When the next retry is due. `None` if no retry is waiting or [`RETRIES_MAX`] are under way.
    fn retry_at(&self) -> Option<Instant> {
        self.waiting.first_key_value().map(|((due, _), _)| *due).filter(|_| self.asked.retries < RETRIES_MAX)
    }

    /// Whether all requests have a response and none is queued.
    pub(super) fn is_settled(&self) -> bool {
        self.asked.all == 0 && self.queue.is_empty() && self.images_due.is_empty()
    }

    /// Whether the facts changed since they were last taken.
    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// Numbers of missing and incomplete containers.
    pub(super) fn problem(&self) -> MissingContainers {
        MissingContainers {
            unshown: self.unshown,
            silent: self.silent,
            containers_refused: self.containers_refused,
            images_refused: self.images_refused,
        }
    }

    /// Whether this container runs, according to the last response of the daemon.
    pub(super) fn is_running(&self, id: &ContainerId) -> bool {
        let container = self.containers.get(id).and_then(|entry| entry.container.as_ref());
        container.is_some_and(|container| container.state.is_running())
    }

    /// Whether this container has a network namespace of its own.
    pub(super) fn owns_network(&self, id: &ContainerId) -> bool {
        let container = self.containers.get(id).and_then(|entry| entry.container.as_ref());
        container.is_some_and(|container| !container.is_in_host_network() && container.network_of().is_none())
    }

    /// All facts: containers, and the images they were made from.
    pub(super) fn take_facts(&mut self) -> BTreeMap<FactKey, Fact> {
        self.is_changed = false;
        let containers = self.containers.values().filter_map(|entry| entry.container.as_ref());
        let containers = self.removed.iter().map(|(_, container)| container).chain(containers);
        let used: BTreeSet<&ImageId> = containers.clone().filter_map(|container| container.image_id.as_ref()).collect();
        self.images.retain(|id, entry| entry.is_asked || used.contains(id));
        image_names::facts(containers, self.images.values().filter_map(|entry| entry.image.as_ref()))
    }

    /// All containers with their first processes.
    pub(super) fn inits(&self) -> ContainerInits {
        let init = |container: &Container| match (container.init_pid, container.state) {
            (Some(pid), _) => ContainerInit::of(container, pid),
            // A list has no pids, and the pids of a daemon on another host are not valid here.
            (None, ContainerState::Running | ContainerState::Paused) => ContainerInit::Unknown,
            (None, _) => ContainerInit::Stopped,
        };
        let containers = self.containers.values().filter_map(|entry| entry.container.as_ref());
        containers.map(|container| (container.id.clone(), init(container))).collect()
    }

    fn touch(&mut self, id: &ContainerId) {
        self.step += 1;
        let step = self.step;
        if let Some(entry) = self.containers.get_mut(id) {
            entry.touched = step;
        } else if self.containers.len() < self.containers_max {
            self.containers.insert(id.clone(), ContainerRecord::new(step));
        } else {
            self.unshown += 1; // the next list corrects this number
            return;
        }
        self.enqueue(id, InspectPriority::Event);
    }

    fn enqueue(&mut self, id: &ContainerId, turn: InspectPriority) {
        let Some(entry) = self.containers.get_mut(id) else { return };
        match &mut entry.progress {
            InspectState::Asked { again, .. } => {
                *again = true;
                return;
            }
            InspectState::Queued(queued, _) if *queued <= turn => return,
            InspectState::Queued(queued, step) => {
                self.queue.remove(&(*queued, *step));
            }
            InspectState::Waiting(due, step) => {
                self.waiting.remove(&(*due, *step));
            }
            InspectState::Idle => {}
        }
        self.step += 1;
        entry.progress = InspectState::Queued(turn, self.step);
        self.queue.insert((turn, self.step), id.clone());
    }

    fn ask_queued(&mut self, cause: InspectCause) -> Option<InspectRequest> {
        let (_, id) = self.queue.pop_first()?;
        Some(self.ask(id, cause))
    }

    fn ask_waiting(&mut self, now: Instant) -> Option<InspectRequest> {
        let is_due = self.retry_at().is_some_and(|due| due <= now);
        let (_, id) = self.waiting.first_key_value().filter(|_| is_due)?;
        let id = id.clone();
        self.waiting.pop_first();
        Some(self.ask(id, InspectCause::Retry))
    }

    fn ask(&mut self, id: ContainerId, cause: InspectCause) -> InspectRequest {
        self.asked.all += 1;
        self.asked.background += usize::from(cause != InspectCause::Event);
        self.asked.retries += usize::from(cause == InspectCause::Retry);
        let entry = self.containers.get_mut(&id).expect("the queues hold only known containers: `remove` cleans them");
        entry.progress = InspectState::Asked { cause, again: false };
        InspectRequest::Container(id)
    }

    fn list_one(&mut self, mut listed: Container, scope: InspectScope) {
        let entry = self.containers.entry(listed.id.clone()).or_insert_with(|| ContainerRecord::new(0));
        let is_known = entry.is_inspected && entry.container.as_ref().is_some_and(|known| is_same(known, &listed));
        let id = listed.id.clone();
        let image = listed.image_id.clone();
        if entry.listed_image.as_ref() != Some(&listed.image)
            && entry.listed_image.replace(listed.image.clone()).is_some()
            && let Some(record) = image.as_ref().and_then(|id| self.images.get_mut(id))
        {
            record.is_outdated = true;
        }
        entry.exits.describe(&mut listed);
        if !entry.is_inspected && entry.container.as_ref() != Some(&listed) {
            entry.container = Some(listed);
            self.is_changed = true;
        }
        // Do not queue a container that waits for its retry after a failed inspection.
        let must_wait = entry.is_refused || matches!(entry.progress, InspectState::Waiting(..));
        if (scope == InspectScope::All || !is_known) && !must_wait {
            self.enqueue(&id, InspectPriority::List);
        }
        self.want_image(image);
    }

    fn found(&mut self, mut container: Container) {
        let image = container.image_id.clone();
        let Some(entry) = self.containers.get_mut(&container.id) else { return };
        self.silent -= usize::from(entry.backoff.take().is_some());
        entry.is_inspected = true;
        entry.exits.take_inspected(&container);
        entry.exits.describe(&mut container);
        if entry.container.as_ref() != Some(&container) {
            entry.container = Some(container);
            self.is_changed = true;
        }
        self.want_image(image);
    }

    fn retry_later(&mut self, id: &ContainerId, now: Instant) {
        let Some(entry) = self.containers.get_mut(id) else { return };
        self.silent += usize::from(entry.backoff.is_none());
        let backoff = entry.backoff.get_or_insert_with(|| Backoff::new(self.retry_min, RETRY_MAX));
        let due = now + backoff.failed(now.into_std());
        self.step += 1;
        entry.progress = InspectState::Waiting(due, self.step);
        self.waiting.insert((due, self.step), id.clone());
    }

    fn remove(&mut self, id: &ContainerId) {
        let Some(entry) = self.containers.remove(id) else { return };
        self.silent -= usize::from(entry.backoff.is_some());
        self.is_changed |= entry.container.is_some();
        match entry.progress {
            InspectState::Queued(turn, step) => drop(self.queue.remove(&(turn, step))),
            InspectState::Waiting(due, step) => drop(self.waiting.remove(&(due, step))),
            InspectState::Asked { cause, .. } => {
                // The request is still under way. `container_responded` subtracts it from `asked.all`.
                self.asked.background -= usize::from(cause != InspectCause::Event);
                self.asked.retries -= usize::from(cause == InspectCause::Retry);
            }
            InspectState::Idle => {}
        }
        if self.removed.len() < self.containers_max {
            self.removed.extend(entry.into_removed());
        }
    }

    fn want_image(&mut self, id: Option<ImageId>) {
        let Some(id) = id else { return };
        let entry = self.images.entry(id.clone()).or_default();
        if (entry.image.is_none() || entry.is_outdated) && !entry.is_asked && !entry.has_failed {
            (entry.is_asked, entry.is_outdated) = (true, false);
            self.images_due.insert(id);
        }
    }

    fn refresh_images(&mut self, id: Option<&ImageId>, names: &[String]) {
        for (known, entry) in &mut self.images {
            let mut tags = entry.image.iter().flat_map(|image| &image.tags);
            let has_name = tags.any(|tag| names.iter().any(|name| is_same_name(tag, name)));
            if Some(known) == id || has_name {
                entry.is_asked = true;
                self.images_due.insert(known.clone());
            }
        }
    }
}

impl ContainerRecord {
    fn new(touched: u64) -> Self {
        let progress = InspectState::Idle;
        Self {
            container: None,
            is_inspected: false,
            exits: Exits::default(),
            died_at: None,
            listed_image: None,
            progress,
            touched,
            backoff: None,
            is_refused: false,
        }
    }

    /// The entry for [`ContainerRegistry::removed`]. `None` if no event has reported an exit.
    fn into_removed(self) -> Option<(Instant, Container)> {
        let mut container = self.container?;
        self.exits.describe(&mut container);
        let exit = container.last_exit?;
        (container.state, container.init_pid) = (ContainerState::Exited(exit.code), None);
        container.networks.values_mut().for_each(Vec::clear);
        Some((self.died_at? + EXIT_RECENT, container))
    }
}

/// Whether a container in a list has the same state, health, name and addresses as before. A list has no start times, so it shows a
/// restart only if the addresses changed. Therefore all containers are inspected after each new connection to the daemon.
fn is_same(known: &Container, listed: &Container) -> bool {
    // Not every daemon lists the health.
    let has_same_health = listed.health.is_none() || known.health == listed.health;
    known.state == listed.state && has_same_health && known.name == listed.name && known.networks == listed.networks
}

#[cfg(test)]
mod tests;
