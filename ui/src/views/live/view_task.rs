//! The task of one live view. It follows the cluster and creates the messages for all subscribers.
//!
//! Changes of nodes and edges are sent at once. Changes shortly after a message are combined into the next message. Metrics
//! are sent once per metrics interval. Only the first metrics of a host are sent at once.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep_until};
use topology::Cluster;
use tracing::debug;

use super::format::{self, LiveFormat, LiveMessage, ViewMessages};
use super::{LiveViewKey, LiveViewTasks, SubscribeRequest, ViewSubscription};
use crate::http::fair_limit::Permit;
use crate::server::clock::ViewClock;
use crate::server::metrics::{HttpMetrics, MessageTrigger};
use crate::server::render_limiter::RenderLimiter;

/// Number of messages kept for slow subscribers. A subscriber that falls further behind gets a new snapshot. Together with
/// the time limit for sending, this limits the memory that a stalled browser can use.
pub(super) const BACKLOG_MAX: usize = 16;

/// Time for which a client can continue after a break. A longer break usually means that the machine slept, and then much has changed.
const RESUME_TIME: Duration = Duration::from_secs(30);

/// After a message, further changes are collected for this long. The start of a container gives a dozen facts within a few
/// milliseconds, and a page draws at most every 16 ms.
const BATCH_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct LiveViewTask {
    key: LiveViewKey,
    /// The permit of this view in the limit on views with special options (see `FairLimit`). `None` for a view with default
    /// options, because the limit does not apply to it.
    permit: Option<Permit>,
    cluster: watch::Receiver<Cluster>,
    clock: ViewClock,
    inbox: mpsc::Receiver<SubscribeRequest>,
    owners: Arc<LiveViewTasks>,
    metrics: Arc<HttpMetrics>,
    diffs: broadcast::Sender<LiveMessage>,
    beat: Interval,
    messages: Box<dyn ViewMessages>,
    /// Version of the cluster that the view shows.
    shown: Option<u64>,
    /// Number of hosts that have metrics in that cluster.
    hosts_with_metrics: usize,
    /// Snapshot for new subscribers. Cleared when the view changes and at each metrics interval.
    reset: Option<LiveMessage>,
    /// Until this time, changes are collected instead of sent. `None` if the next change is sent at once.
    quiet_until: Option<Instant>,
    /// When this task ends, unless a subscriber comes. `None` if there are subscribers.
    unused_until: Option<Instant>,
}

impl LiveViewTask {
    pub(super) fn new(
        key: LiveViewKey,
        permit: Option<Permit>,
        cluster: watch::Receiver<Cluster>,
        clock: ViewClock,
        inbox: mpsc::Receiver<SubscribeRequest>,
        owners: Arc<LiveViewTasks>,
        metrics: Arc<HttpMetrics>,
    ) -> Self {
        let mut beat = interval_at(Instant::now() + key.metrics_interval, key.metrics_interval);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            key,
            permit,
            cluster,
            clock,
            inbox,
            owners,
            metrics,
            diffs: broadcast::Sender::new(BACKLOG_MAX),
            beat,
            messages: format::messages(&key),
            shown: None,
            hosts_with_metrics: 0,
            reset: None,
            quiet_until: None,
            unused_until: None,
        }
    }

    /// Serves subscribers until the last one has left, another client needs the permit of this view, or this peer shuts down.
    pub(super) async fn run(mut self, renders: Arc<RenderLimiter>) {
        renders.run(|| self.update(MessageTrigger::MetricsInterval)).await;
        loop {
            let quiet_until = self.quiet_until;
            let unused_until = self.unused_until;
            let is_used = unused_until.is_none();
            tokio::select! {
                biased;
                ask = self.inbox.recv() => match ask {
                    Some(ask) => renders.run(|| self.add_subscriber(ask)).await,
                    None => break,
                },
                () = self.diffs.closed(), if is_used => self.unused_until = Some(Instant::now() + self.resume_time()),
                () = sleep_until(unused_until.unwrap_or_else(Instant::now)), if !is_used => if self.stop_if_unused() { break },
                () = lost(self.permit.as_ref()) => {
                    self.owners.lock().remove(&self.key);
                    break;
                }
                // Checked before changes, so that frequent changes do not delay the metrics.
                _ = self.beat.tick(), if is_used => renders.run(|| self.follow(MessageTrigger::MetricsInterval)).await,
                changed = self.cluster.changed(), if quiet_until.is_none() => match changed {
                    Ok(()) if is_used => renders.run(|| self.follow(MessageTrigger::Structure)).await,
                    Ok(()) => {} // the view is updated when a subscriber comes
                    Err(_) => break, // the peer is shutting down
                },
                () = sleep_until(quiet_until.unwrap_or_else(Instant::now)), if quiet_until.is_some() => self.quiet_until = None,
            }
        }
        debug!(view = self.key.kind.id(), "live view ended");
    }

    /// Time for which the view is kept after its last subscriber has left, so that a client can continue after a break. Zero if
    /// the view has special options and half of the permits for such views are taken. So unused views never use up the limit.
    fn resume_time(&self) -> Duration {
        match self.key.format {
            LiveFormat::Numbered if self.permit.as_ref().is_none_or(Permit::has_plenty) => RESUME_TIME,
            _ => Duration::ZERO,
        }
    }

    /// Responds to a new subscriber with what it lacks, and a receiver for all later messages.
    fn add_subscriber(&mut self, ask: SubscribeRequest) {
        if self.unused_until.take().is_some() {
            self.follow(MessageTrigger::MetricsInterval);
        }
        let reset = match (&self.reset, ask.since) {
            (Some(reset), None) => reset.clone(),
            (_, since) => {
                self.metrics.message(MessageTrigger::Reset);
                self.messages.all_since(since, self.clock.now())
            }
        };
        if ask.since.is_none() {
            self.reset = Some(reset.clone());
        }
        // If the subscriber has left in the meantime, its receiver is dropped with the response.
        drop(ask.response.send(ViewSubscription { reset, diffs: self.diffs.subscribe() }));
    }

    /// Removes the task from the list if it has neither subscribers nor new requests. Returns whether it was removed.
    fn stop_if_unused(&mut self) -> bool {
        let mut owners = self.owners.lock();
        let alone = self.inbox.is_empty() && self.diffs.receiver_count() == 0;
        if alone {
            owners.remove(&self.key);
        }
        alone
    }

    /// Updates the view to the newest cluster and sends the changes. If only the metrics of a node changed, they are sent at the
    /// end of the metrics interval.
    fn follow(&mut self, made: MessageTrigger) {
        let differs = self.update(made);
        if differs || made == MessageTrigger::MetricsInterval {
            self.reset = None; // the snapshot contains ages, which are out of date after a metrics interval
        }
        if differs && self.diffs.receiver_count() > 0 {
            self.metrics.message(made);
            self.quiet_until = Some(Instant::now() + BATCH_INTERVAL);
            // Fails only if the last subscriber has just left.
            drop(self.diffs.send(self.messages.changes(self.clock.now())));
        }
    }

    /// Updates the view to the newest cluster. Returns whether there is something to send.
    fn update(&mut self, made: MessageTrigger) -> bool {
        let cluster = self.cluster.borrow_and_update().clone();
        if self.shown.replace(cluster.version()) != Some(cluster.version()) {
            self.metrics.view_updated(self.key.kind);
        }
        let hosts_with_metrics = cluster.hosts().filter(|(_, entry)| entry.has_metrics()).count();
        let has_first_metrics =
            std::mem::replace(&mut self.hosts_with_metrics, hosts_with_metrics) < hosts_with_metrics;
        self.messages.update(&cluster, if has_first_metrics { MessageTrigger::MetricsInterval } else { made })
    }
}

async fn lost(permit: Option<&Permit>) {
    match permit {
        Some(permit) => permit.lost().await,
        None => std::future::pending().await,
    }
}
