//! Keeps a copy of one resource up to date: lists it, and then follows its changes.
//! <https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes>
//!
//! The `watcher` of `kube` is not used. It does not tell when it has reconnected, so it cannot say whether its copy is current.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use kube::Client;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::Request;
use limits::Backoff;
use parking_lot::Mutex;
use probe_base::schedule::read_clocks;
use serde_json::Value;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use topology::model::fact::Object;
use topology::{ClusterId, Timestamp};

use super::changes::{Changes, Key, key_of};
use super::connection::{Failure, send};
use super::convert::{self, Entry};
use super::events::Events;
use super::past::StartTimes;
use super::{RETRY_MAX, pods};
use crate::orchestrators::{OBJECTS_MAX, items, text};

/// Number of objects in one page of a list. The whole JSON of a page is in memory at once.
const PAGE_OBJECTS: u32 = 100;

/// Maximum number of pages in the first list of events. Those that still matter are repeated, so later lists have only one page.
const EVENT_PAGES_MAX: usize = 20;

/// The API server ends a watch after this time. One that lasts a little longer has lost its connection.
const WATCH_DURATION: Duration = Duration::from_secs(120);

/// Interval of the attempts to read a resource that is forbidden or does not exist.
const REFUSED_INTERVAL: Duration = Duration::from_secs(60);

/// After this many error responses to its first list, the other resources are published without a resource.
const ERRORS_MAX: u32 = 6;

/// The objects of one kind.
#[derive(Clone, Debug)]
pub(super) struct Resource {
    kind: &'static str,
    path: &'static str,
    /// A field selector.
    fields: Option<String>,
    /// Whether the list comes from the cache of the API server, in one page. Older servers would otherwise read all pods from etcd.
    is_small: bool,
    convert: fn(&ClusterId, &Value) -> Option<Entry>,
}

impl Resource {
    pub(super) fn pods_of(node: &str) -> Self {
        Self {
            kind: "Pod",
            path: "/api/v1/pods",
            fields: Some(format!("spec.nodeName={node}")),
            is_small: !node.is_empty(),
            convert: pods::pod,
        }
    }

    /// The resources of a watcher. `deploy/chart/templates/roles.yaml` allows them.
    pub(super) fn of_cluster() -> [Self; 11] {
        let all = |kind, path, convert| Self { kind, path, fields: None, is_small: false, convert };
        [
            Self::pods_of(""),
            all("Node", "/api/v1/nodes", convert::node),
            all("Service", "/api/v1/services", convert::service),
            all("DaemonSet", "/apis/apps/v1/daemonsets", convert::daemon_set),
            all("Deployment", "/apis/apps/v1/deployments", convert::deployment),
            all("StatefulSet", "/apis/apps/v1/statefulsets", convert::stateful_set),
            all("CronJob", "/apis/batch/v1/cronjobs", convert::cron_job),
            all("Ingress", "/apis/networking.k8s.io/v1/ingresses", convert::ingress),
            all("NetworkPolicy", "/apis/networking.k8s.io/v1/networkpolicies", |_, _| None),
            all("EndpointSlice", ENDPOINT_SLICES, convert::endpoint_slice),
            Self { fields: Some("type=Warning".to_owned()), ..all(EVENT, "/api/v1/events", |_, _| None) },
        ]
    }
}

const ENDPOINT_SLICES: &str = "/apis/discovery.k8s.io/v1/endpointslices";

const EVENT: &str = "Event";

/// The things that have happened in a cluster. All its watches write here.
#[derive(Debug, Default)]
pub(super) struct Journal {
    pub(super) changes: Changes,
    pub(super) events: Events,
}

/// Whether a copy is up to date.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum ResourceState {
    /// The first list has not ended.
    #[default]
    Starting,
    Current,
    /// The resource is forbidden or does not exist.
    Refused(Failure),
    /// The copy is as it was.
    Failed(Failure),
}

/// A copy of a resource. Dropping it ends the watch.
pub(super) struct Watch {
    path: &'static str,
    copy: Arc<Mutex<ResourceCopy>>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct ResourceCopy {
    /// By the UID of the object.
    entries: BTreeMap<String, Entry>,
    state: ResourceState,
    /// Whether a list has ended, or was given up.
    has_result: bool,
    is_changed: bool,
}

impl Watch {
    pub(super) fn start(client: Client, cluster: ClusterId, resource: Resource, journal: Arc<Mutex<Journal>>) -> Self {
        let path = resource.path;
        let copy = Arc::<Mutex<ResourceCopy>>::default();
        let follower = Follower {
            client,
            cluster,
            resource,
            copy: copy.clone(),
            journal,
            start_times: StartTimes::default(),
            version: None,
        };
        Self { path, copy, _task: AbortOnDropHandle::new(tokio::spawn(follower.run())) }
    }

    pub(super) fn state(&self) -> ResourceState {
        self.copy.lock().state.clone()
    }

    pub(super) fn has_result(&self) -> bool {
        self.copy.lock().has_result
    }

    pub(super) fn is_empty(&self) -> bool {
        self.copy.lock().entries.is_empty()
    }

    /// Whether the copy has changed since the last call.
    pub(super) fn take_changed(&self) -> bool {
        std::mem::take(&mut self.copy.lock().is_changed)
    }

    /// Why the copy is not complete and current, for people.
    pub(super) fn problem(&self) -> Option<String> {
        let copy = self.copy.lock();
        let name = self.path.rsplit('/').next().unwrap_or_default();
        match &copy.state {
            ResourceState::Refused(failure) | ResourceState::Failed(failure) => Some(failure.explained(name)),
            _ => (copy.entries.len() >= OBJECTS_MAX).then(|| format!("only {OBJECTS_MAX} {name} are shown")),
        }
    }
}

/// The objects of some watches at `now`, and the next time at which they change without an event.
pub(super) fn objects(watches: &[Watch], now: Timestamp) -> (Vec<Object>, Option<Timestamp>) {
    let copies: Vec<_> = watches.iter().map(|watch| (watch.path, watch.copy.lock())).collect();
    // Each cluster has the endpoints of its API server.
    let has_endpoints = copies.iter().any(|(path, copy)| *path == ENDPOINT_SLICES && !copy.entries.is_empty());
    convert::objects(copies.iter().flat_map(|(_, copy)| copy.entries.values()), has_endpoints, now)
}

struct Follower {
    client: Client,
    cluster: ClusterId,
    resource: Resource,
    copy: Arc<Mutex<ResourceCopy>>,
    journal: Arc<Mutex<Journal>>,
    start_times: StartTimes,
    /// The resource version of the copy. `None` if it needs a new list.
    version: Option<String>,
}

impl Follower {
    async fn run(mut self) {
        let mut backoff = Backoff::new(Duration::from_secs(1), RETRY_MAX);
        let mut errors = 0;
        loop {
            let result = match self.version.clone() {
                Some(version) => timeout(WATCH_DURATION + RETRY_MAX, self.watch(&version))
                    .await
                    .unwrap_or_else(|_| Err(Failure::silent())),
                None => self.list().await,
            };
            let pause = match result {
                Ok(()) => {
                    backoff.succeeded(Instant::now());
                    Duration::from_millis(200)
                }
                // The server has forgotten the version, or has been restored to an older one.
                Err(Failure { code: Some(410 | 504), .. }) if self.version.take().is_some() => {
                    backoff.failed(Instant::now())
                }
                // An API server that starts refuses all requests until it has read its roles. So only a repeated refusal counts.
                Err(failure @ Failure { code: Some(403 | 404), .. }) if self.was_refused() => {
                    let mut copy = self.copy.lock();
                    // If only the watch is forbidden, the lists keep the copy fairly current.
                    if self.version.take().is_none() {
                        copy.entries.clear();
                    }
                    (copy.state, copy.has_result, copy.is_changed) = (ResourceState::Refused(failure), true, true);
                    REFUSED_INTERVAL
                }
                Err(failure) => {
                    errors += u32::from(failure.code.is_some());
                    let mut copy = self.copy.lock();
                    copy.has_result |= errors >= ERRORS_MAX;
                    copy.state = ResourceState::Failed(failure);
                    backoff.failed(Instant::now())
                }
            };
            sleep(pause).await;
        }
    }

    fn was_refused(&self) -> bool {
        matches!(
            self.copy.lock().state,
            ResourceState::Refused(_) | ResourceState::Failed(Failure { code: Some(403 | 404), .. })
        )
    }

    async fn list(&mut self) -> Result<(), Failure> {
        let mut params = ListParams { field_selector: self.resource.fields.clone(), ..ListParams::default() };
        params = if self.resource.is_small { params.match_any() } else { params.limit(PAGE_OBJECTS) };
        let mut entries = BTreeMap::new();
        let mut present = BTreeSet::new();
        let mut pages_left = match self.resource.kind {
            EVENT if self.copy.lock().has_result => 1,
            EVENT => EVENT_PAGES_MAX,
            _ => usize::MAX,
        };
        loop {
            let page = send(&self.client, Request::new(self.resource.path).list(&params)).await?;
            for object in items(&page["items"]) {
                present.extend(self.record(object));
                put(&mut entries, object, self.entry(object));
            }
            pages_left -= 1;
            params.continue_token =
                page["metadata"]["continue"].as_str().filter(|token| !token.is_empty()).map(str::to_owned);
            if params.continue_token.is_none() || pages_left == 0 {
                self.journal.lock().changes.end_list(self.resource.kind, &present);
                self.version = Some(version_of(&page));
                *self.copy.lock() =
                    ResourceCopy { entries, state: ResourceState::Current, has_result: true, is_changed: true };
                return Ok(());
            }
        }
    }

    async fn watch(&mut self, version: &str) -> Result<(), Failure> {
        let field_selector = self.resource.fields.clone();
        let timeout = WATCH_DURATION.as_secs().try_into().ok();
        let request = Request::new(self.resource.path)
            .watch(&WatchParams { field_selector, timeout, ..WatchParams::default() }, version);
        let mut events = pin!(self.client.request_events::<Value>(request.map_err(kube::Error::BuildRequest)?).await?);
        self.copy.lock().state = ResourceState::Current;
        while let Some(event) = events.next().await.transpose()? {
            self.version = Some(match event {
                WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                    self.record(&object);
                    let entry = self.entry(&object);
                    self.update(&object, entry);
                    version_of(&object)
                }
                WatchEvent::Deleted(object) => {
                    self.journal.lock().changes.remove(&key_of(self.resource.kind, &object));
                    self.update(&object, None);
                    version_of(&object)
                }
                WatchEvent::Bookmark(bookmark) => bookmark.metadata.resource_version,
                WatchEvent::Error(status) => return Err(kube::Error::Api(status).into()),
            });
        }
        Ok(())
    }

    fn record(&self, object: &Value) -> Option<Key> {
        let mut journal = self.journal.lock();
        if self.resource.kind == EVENT {
            journal.events.put(object);
        }
        journal.changes.put(self.resource.kind, object)
    }

    fn entry(&mut self, object: &Value) -> Option<Entry> {
        let mut entry = (self.resource.convert)(&self.cluster, object)?;
        entry.date(self.copy.lock().entries.get(text(&object["metadata"]["uid"])), read_clocks().at);
        self.start_times.apply(&mut entry, pods::start_seconds(object));
        Some(entry)
    }

    fn update(&self, object: &Value, entry: Option<Entry>) {
        let mut copy = self.copy.lock();
        copy.is_changed |= put(&mut copy.entries, object, entry);
    }
}

/// Returns whether a field that scope shows has changed.
fn put(entries: &mut BTreeMap<String, Entry>, object: &Value, entry: Option<Entry>) -> bool {
    let uid = text(&object["metadata"]["uid"]);
    match entry {
        Some(entry) if entries.get(uid) == Some(&entry) => false,
        Some(entry) if entries.len() < OBJECTS_MAX || entries.contains_key(uid) => {
            entries.insert(uid.to_owned(), entry);
            true
        }
        _ => entries.remove(uid).is_some(),
    }
}

fn version_of(object: &Value) -> String {
    text(&object["metadata"]["resourceVersion"]).to_owned()
}
