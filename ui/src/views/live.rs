//! Live views: views that WebSockets subscribe to. Each live view has one task, which starts with the first subscriber and
//! ends after the last one. All subscribers of a view get the same messages.

mod deflated_json;
mod edge_columns;
mod event_stream;
mod format;
mod metrics_interval;
mod node_summaries;
mod numbered;
pub(crate) mod socket;
pub(crate) mod subscriber;
mod view_task;
mod weave_scope;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio_util::task::TaskTracker;
use topology::{Cluster, ViewKind, ViewOptions};

pub(crate) use format::{LiveFormat, LiveMessage, ViewMessages};
pub(crate) use metrics_interval::parse_metrics_interval;
pub(crate) use numbered::{NumberedMessages, StatePosition, StreamMessage};
pub(crate) use weave_scope::ViewMessage;

use crate::http::client::Client;
use crate::http::error::{ApiError, RequestError};
use crate::http::fair_limit::{FairLimit, Permit};
use crate::server::SOCKETS_MAX;
use crate::server::clock::ViewClock;
use crate::server::metrics::HttpMetrics;
use crate::server::render_limiter::RenderLimiter;
use crate::views::error::ViewError;
use crate::views::live::view_task::LiveViewTask;

/// Maximum number of live views whose options are not the default ones. Views with default options need no limit, because
/// they differ only in topology and metrics interval.
pub(crate) const CUSTOM_VIEWS_MAX: usize = 64;

/// Maximum size of a part in which a message is sent, so that a connection never stores a whole message.
const PART_BYTES: usize = 16 * 1024;

/// Identifies a live view. Subscribers with equal keys share one task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct LiveViewKey {
    pub(crate) kind: ViewKind,
    pub(crate) options: ViewOptions,
    pub(crate) format: LiveFormat,
    /// Minimum time between two messages that only change metrics; see [`parse_metrics_interval`].
    pub(crate) metrics_interval: Duration,
}

impl LiveViewKey {
    fn has_default_options(&self) -> bool {
        [ViewOptions::default(), ViewOptions::defaults(self.kind)].contains(&self.options)
    }
}

/// Request of a subscriber to the task of a live view.
#[derive(Debug)]
struct SubscribeRequest {
    /// The state that the subscriber has from an earlier subscription.
    since: Option<StatePosition>,
    response: oneshot::Sender<ViewSubscription>,
}

/// The request queue of each live view's task. An unused task removes its queue while it holds this lock, so no request is
/// sent to a task that is about to end.
type LiveViewTasks = Mutex<HashMap<LiveViewKey, mpsc::Sender<SubscribeRequest>>>;

/// A subscription to a live view.
#[derive(Debug)]
pub(crate) struct ViewSubscription {
    /// The first message. It contains everything that the subscriber does not have yet, usually the whole view.
    pub(crate) reset: LiveMessage,
    /// The messages after `reset`. A subscriber that reads too slowly gets [`RecvError::Lagged`].
    pub(crate) diffs: broadcast::Receiver<LiveMessage>,
}

/// All live views of one cluster: that of the peer, or that of a playback of the past.
#[derive(Debug)]
pub(crate) struct LiveViews {
    cluster: watch::Receiver<Cluster>,
    clock: ViewClock,
    owners: Arc<LiveViewTasks>,
    tasks: TaskTracker,
    metrics: Arc<HttpMetrics>,
    custom_views: FairLimit,
    renders: Arc<RenderLimiter>,
}

impl LiveViews {
    /// Creates an empty set of live views. `tasks` will track the task of each view. At most `renders_max` views render at the same
    /// time.
    pub(crate) fn new(
        cluster: watch::Receiver<Cluster>,
        clock: ViewClock,
        tasks: TaskTracker,
        metrics: Arc<HttpMetrics>,
        renders_max: usize,
    ) -> Self {
        let custom_views = FairLimit::new(CUSTOM_VIEWS_MAX);
        let renders = Arc::new(RenderLimiter::new(renders_max));
        Self { cluster, clock, owners: Arc::default(), tasks, metrics, custom_views, renders }
    }

    /// Subscribes to a view and starts its task if necessary. `since` is the state that the client has from an earlier subscription.
    /// The returned channel delivers the subscription. If the peer is shutting down, the channel closes without a subscription.
    ///
    /// # Errors
    /// [`ViewError::TooManyViews`] if [`CUSTOM_VIEWS_MAX`] views with special options exist, and none of them can be ended for
    /// this client (see [`FairLimit`]). [`RequestError::TooManySockets`] if too many requests wait for the task.
    pub(crate) fn follow(
        &self,
        key: LiveViewKey,
        client: Client,
        since: Option<StatePosition>,
    ) -> Result<oneshot::Receiver<ViewSubscription>, ApiError> {
        let (response, feed) = oneshot::channel();
        let ask = SubscribeRequest { since, response };
        let mut owners = self.owners.lock();
        let refused = match owners.get(&key) {
            Some(owner) => owner.try_send(ask),
            None => Err(TrySendError::Closed(ask)),
        };
        match refused {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => return Err(RequestError::TooManySockets(SOCKETS_MAX).into()),
            // The task does not exist yet, or it has failed.
            Err(TrySendError::Closed(ask)) => {
                let permit = match key.has_default_options() {
                    true => None,
                    false => Some(self.custom_views.take(client).ok_or(ViewError::TooManyViews(CUSTOM_VIEWS_MAX))?),
                };
                owners.insert(key, self.start(key, permit, ask));
            }
        }
        Ok(feed)
    }

    /// Number of live views.
    pub(crate) fn views(&self) -> usize {
        self.owners.lock().len()
    }

    /// Whether a live view has one of these kinds.
    pub(crate) fn shows(&self, kinds: &[ViewKind]) -> bool {
        self.owners.lock().keys().any(|key| kinds.contains(&key.kind))
    }

    fn start(
        &self,
        key: LiveViewKey,
        permit: Option<Permit>,
        first: SubscribeRequest,
    ) -> mpsc::Sender<SubscribeRequest> {
        let (asks, inbox) = mpsc::channel(SOCKETS_MAX);
        asks.try_send(first).expect("a new queue has room");
        let owner = LiveViewTask::new(
            key,
            permit,
            self.cluster.clone(),
            self.clock,
            inbox,
            self.owners.clone(),
            self.metrics.clone(),
        );
        self.tasks.spawn(owner.run(self.renders.clone()));
        asks
    }

    /// The next message for a subscriber in the state `since`. If the subscriber fell behind, this is a new snapshot, or everything
    /// that the subscriber lacks. `None` if the view has ended.
    pub(crate) async fn next_message(
        &self,
        key: LiveViewKey,
        client: Client,
        since: Option<StatePosition>,
        feed: &mut ViewSubscription,
        received: Result<LiveMessage, RecvError>,
    ) -> Option<LiveMessage> {
        match received {
            Ok(diff) => Some(diff),
            Err(RecvError::Closed) => None,
            Err(RecvError::Lagged(_)) => {
                self.metrics.lagged();
                *feed = self.follow(key, client, since).ok()?.await.ok()?;
                Some(feed.reset.clone())
            }
        }
    }
}

#[cfg(test)]
mod tests;
