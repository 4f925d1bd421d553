//! Notifications: one message when a problem begins, and one when it ends.
//!
//! ```text
//! cluster ──▶ problems ──▶ tracker ──▶ announcements ──▶ target
//!    └──────▶ offers of the other peers ──▶ duty ──▶ status of this peer ──▶ hub
//! ```
//!
//! All peers with a target follow the same outages, but only the peer with the `duty` sends. Each target is a source in the status
//! of its host. This is the only thing that other peers learn, and it also shows failures to people. Only this file and `delivery` read a clock.

mod announcements;
mod delivery;
mod duty;
mod file;
mod heartbeat;
mod page;
mod target;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::status::NotifyResult;
use diagnosis::Severity;
use futures_util::future::{BoxFuture, join_all};
use gossip::identity::secret::ClusterSecret;
use gossip::identity::state_dir::StateDir;
use outbound::Webhook;
use probe::schedule::{ClockReading, read_clocks};
use probe::{ProbeUpdate, SourceId, UpdateSender};
use serde::{Deserialize, Serialize};
use serde_with::As;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use topology::Timing;
use topology::model::fact::{Fact, SourceStatus};
use topology::{Cluster, HostId};
pub use ui::Notifications;
use ui::{ProblemLog, SilenceStore};

use crate::channel::secrets::WebhookText;
pub(crate) use announcements::Announcement;
pub(crate) use delivery::Delivery;
use duty::{Offer, Role};
use file::AnnouncementFile;
pub(crate) use heartbeat::send_heartbeats;
pub use page::PageAddress;
pub(crate) use target::Sender;
pub use target::{InvalidNotifyTarget, NotifyTarget};

/// Time between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// A new peer waits for the facts of the others. If it was the sender before its restart, another peer takes over in this time.
const START: Duration = Duration::from_secs(6);

/// Where a peer sends notifications.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NotifyConfig {
    /// Each one gets all messages.
    #[serde(with = "As::<Vec<target::TargetText>>")]
    pub targets: Vec<NotifyTarget>,
    /// Whether warnings cause messages too.
    pub with_warnings: bool,
    /// The page of this peer, if it has one.
    pub page: Option<PageAddress>,
    /// The monitor that expects regular calls from this peer.
    #[serde(with = "As::<Option<WebhookText>>")]
    pub heartbeat: Option<Webhook>,
    /// When an outage ends.
    pub timing: Timing,
}

impl NotifyConfig {
    /// The names of the servers. They are parts of secret URLs, so their failed look-ups must not become symptoms.
    pub(crate) fn dns_names(&self) -> Vec<String> {
        let monitor = self.heartbeat.as_ref().and_then(|monitor| monitor.secret_url().host_str());
        self.targets.iter().filter_map(NotifyTarget::secret_host).chain(monitor.map(str::to_owned)).collect()
    }

    fn least_severity(&self) -> Severity {
        if self.with_warnings { Severity::Warning } else { Severity::Critical }
    }

    /// Lets the targets prove their passwords with the secret of the mesh.
    pub(crate) fn in_mesh(&self, secret: Option<&ClusterSecret>) -> Self {
        let targets = self.targets.iter().map(|target| target.clone().in_mesh(secret.cloned())).collect();
        Self { targets, ..self.clone() }
    }

    /// A task that offers the page of this peer for the links of all senders.
    pub(crate) fn page_offer(
        &self,
        state_dir: &StateDir,
        updates: UpdateSender,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let page = self.page.clone().filter(|_| !self.targets.is_empty())?;
        Some(page.keep_offering(page::offered_since(state_dir, read_clocks().at), updates))
    }

    fn link_for(&self, target: &NotifyTarget, cluster: &Cluster) -> Option<String> {
        page::chosen(cluster, target).or_else(|| self.page.as_ref()?.url())
    }

    /// A task for each target, so that a slow one delays no other. It runs until the hub has ended.
    pub(crate) fn tasks(
        &self,
        own: &HostId,
        cluster: &watch::Receiver<Cluster>,
        problems: &Arc<ProblemLog>,
        updates: &UpdateSender,
        state_dir: &StateDir,
    ) -> Vec<impl Future<Output = ()> + use<>> {
        let task = |target: &NotifyTarget| {
            let mut notifier =
                Notifier::new(own.clone(), target, self.least_severity(), problems.clone(), Instant::now());
            let (file, announcements) = AnnouncementFile::open(state_dir.clone(), notifier.source);
            notifier.restore(announcements);
            run(notifier, file, self.clone(), cluster.clone(), updates.clone())
        };
        self.targets.iter().map(task).collect()
    }
}

impl Notifications for NotifyConfig {
    fn link(&self, cluster: &Cluster) -> Option<String> {
        self.link_for(self.targets.first()?, cluster)
    }

    fn send_samples(&self, cluster: &Cluster) -> BoxFuture<'_, Vec<NotifyResult>> {
        Box::pin(join_all(self.targets.iter().map(|target| {
            let name = format!("{}, {target}", SourceId::Notify(target.id(self.least_severity())));
            let link = self.link_for(target, cluster);
            async move { NotifyResult { target: name, error: target.send_sample(link.as_deref()).await.err() } }
        })))
    }
}

/// Publishes the silences of this peer as facts. Runs until the hub has ended.
pub(crate) async fn publish_silences(store: SilenceStore, updates: UpdateSender) {
    let mut changes = store.changes();
    loop {
        let facts = changes.borrow_and_update().values().cloned().map(Fact::Silence).map(|it| (it.key(), it)).collect();
        if updates.send(ProbeUpdate::Facts(SourceId::Silences, facts)).await.is_err()
            || changes.changed().await.is_err()
        {
            return;
        }
    }
}

async fn run(
    mut notifier: Notifier,
    mut file: AnnouncementFile,
    config: NotifyConfig,
    clusters: watch::Receiver<Cluster>,
    updates: UpdateSender,
) {
    let (source, target) = (notifier.source, notifier.target.clone());
    let mut published = None;
    let mut writer: Option<JoinHandle<()>> = None;
    loop {
        let (cluster, now) = (clusters.borrow().clone(), read_clocks());
        notifier.observe(now, &cluster);
        let link = if notifier.delivery.is_idle() { None } else { config.link_for(&target, &cluster) };
        drop(cluster);
        let is_sender = notifier.is_sender();
        notifier.delivery.send_due(&target, Sender { link: link.as_deref(), tenant: None }, now, is_sender).await;
        for (reference, at) in notifier.delivery.announcements.times(now.at) {
            notifier.problems.note_notification(&reference, at);
        }
        if writer.as_ref().is_none_or(JoinHandle::is_finished) {
            writer = file.save(&notifier.delivery.announcements.all);
        }
        let status = notifier.status();
        if published.as_ref() != Some(&status) {
            published = Some(status.clone());
            if updates.send(ProbeUpdate::Status(source, status)).await.is_err() {
                return;
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Decides what this peer sends to one target. No IO.
struct Notifier {
    own: HostId,
    target: NotifyTarget,
    source: SourceId,
    started: Instant,
    role: Role,
    /// A new sender waits for one round. If two peers have taken the duty at once, one of them gives it up in this time.
    was_sender: bool,
    problems: Arc<ProblemLog>,
    delivery: Delivery,
}

impl Notifier {
    fn new(own: HostId, target: &NotifyTarget, least: Severity, problems: Arc<ProblemLog>, started: Instant) -> Self {
        Self {
            own,
            target: target.clone(),
            source: SourceId::Notify(target.id(least)),
            started,
            role: Role::Starting,
            was_sender: false,
            problems,
            delivery: Delivery::new(target, least),
        }
    }

    /// Continues with the announcements from before a restart.
    fn restore(&mut self, announcements: Vec<Announcement>) {
        self.problems.restore(announcements.iter().filter_map(Announcement::open_problem).collect());
        self.delivery.restore(announcements);
    }

    fn observe(&mut self, now: ClockReading, cluster: &Cluster) {
        self.delivery.follow(now, &self.problems.tracker());
        if now.clock.duration_since(self.started) < START {
            return;
        }
        self.was_sender = self.role == Role::Holder;
        let name = self.source.to_string();
        let others = duty::offers(cluster, &name, &self.target).filter(|(peer, _)| **peer != self.own);
        let (holder, offer) = duty::holder(&name, (&self.own, self.offer()), others);
        self.role = if *holder == self.own { Role::Holder } else { Role::Standby };
        let is_up_to_date = offer.role == Role::Holder
            && !offer.is_failing
            && offer.digest == self.delivery.announcements.wanted_digest();
        if self.role == Role::Standby && is_up_to_date {
            self.delivery.announcements.confirm_all(now.clock);
            self.delivery.failure = None;
        }
    }

    fn is_sender(&self) -> bool {
        self.was_sender && self.role == Role::Holder
    }

    fn status(&self) -> SourceStatus {
        self.offer().status(&self.target, &self.own, self.delivery.failure.as_deref())
    }

    fn offer(&self) -> Offer {
        Offer {
            role: self.role,
            is_failing: self.delivery.failure.is_some(),
            digest: self.delivery.announcements.announced_digest(),
        }
    }
}
