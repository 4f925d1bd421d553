//! Notifications: one message when a problem begins, at most one when its cause changes, and one when it ends.
//!
//! ```text
//! cluster ──▶ problems ──▶ tracker ──▶ announcements ──▶ target
//!    └──────▶ offers of the other peers ──▶ leader ──▶ fact of this peer ──▶ hub
//! ```
//!
//! All peers with a target follow the same outages, but only the leader sends. Each peer publishes a
//! [`fact::Notifier`] for each target, by which the others elect the leader. Only this file and `delivery` read a clock.

mod announcements;
mod delivery;
mod heartbeat;
mod offers;
mod page;
#[cfg(test)]
mod simulation;
mod target;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::status::NotifyResult;
use diagnosis::{Severity, Tracker};
use futures_util::future::{BoxFuture, join_all};
use gossip::identity::secret::ClusterSecret;
use probe::schedule::{ClockReading, read_clocks};
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use tokio::time::sleep;
use topology::model::fact::{self, Fact, LastMessage, PageOffer, SourceState, SourceStatus};
use topology::{Cluster, HostId};
use ui::{Notifications, ProblemLog};

use crate::shared::config::{NotifyConfig, NotifyTarget};
use crate::shared::state_files::StateFiles;
pub(crate) use announcements::Announcement;
pub(crate) use delivery::Delivery;
pub(crate) use heartbeat::Heartbeat;
use offers::{Offer, Role};
pub(crate) use target::Sender;

/// Time between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// The address of this host is read in one of this many rounds.
const ROUNDS_PER_ADDRESS: u64 = 5;

/// A new peer waits for the facts of the others. If it was the sender before its restart, another peer takes over in this time.
const START: Duration = Duration::from_secs(6);

impl NotifyConfig {
    fn least_severity(&self) -> Severity {
        if self.with_warnings { Severity::Warning } else { Severity::Critical }
    }

    /// The names of the targets in the status of this host.
    fn sources(&self) -> impl Iterator<Item = SourceId> {
        self.targets.iter().map(|target| SourceId::Notify(target.id(self.least_severity())))
    }

    /// Lets the targets prove their passwords with the secret of the mesh.
    pub(crate) fn in_mesh(&self, secret: Option<&ClusterSecret>) -> Self {
        let targets = self.targets.iter().map(|target| target.clone().in_mesh(secret.cloned())).collect();
        Self { targets, ..self.clone() }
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
        files: &StateFiles,
    ) -> Vec<impl Future<Output = ()> + use<>> {
        let task = |target: &NotifyTarget| {
            let mut notifier = Notifier::new(own.clone(), target, self.least_severity(), Instant::now());
            let announcements: Vec<Announcement> = files.read(&notifier.file());
            problems.restore(announcements.iter().filter_map(Announcement::open_problem).collect());
            notifier.delivery.restore(announcements);
            run(notifier, problems.clone(), files.clone(), self.clone(), cluster.clone(), updates.clone())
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
            let id = target.id(self.least_severity());
            let link = self.link_for(target, cluster);
            async move {
                let error = target.send_sample(link.as_deref()).await.err();
                self.samples.lock().insert(id, LastMessage { at: read_clocks().at, error: error.clone() });
                NotifyResult { target: format!("{}, {target}", SourceId::Notify(id)), error }
            }
        })))
    }
}

async fn run(
    mut notifier: Notifier,
    problems: Arc<ProblemLog>,
    files: StateFiles,
    config: NotifyConfig,
    clusters: watch::Receiver<Cluster>,
    updates: UpdateSender,
) {
    let (source, target) = (notifier.source, notifier.target.clone());
    let own_page = config.page.as_ref().map(|page| (page, page::offered_since(&files, read_clocks().at)));
    let mut published = None;
    for round in 0_u64.. {
        if round.is_multiple_of(ROUNDS_PER_ADDRESS) {
            notifier.page = own_page.and_then(|(page, since)| page.offer(since));
        }
        let (cluster, now) = (clusters.borrow().clone(), read_clocks());
        notifier.observe(now, &cluster, &problems.tracker());
        let link = if notifier.delivery.is_idle() { None } else { config.link_for(&target, &cluster) };
        drop(cluster);
        let is_sender = notifier.is_sender();
        notifier.delivery.send_due(&target, Sender { link: link.as_deref(), tenant: None }, now, is_sender).await;
        for (reference, at) in notifier.delivery.announcements.times(now.at) {
            problems.note_notification(&reference, at);
        }
        files.write(&notifier.file(), &notifier.delivery.announcements.all);
        if let Some(sample) = config.samples.lock().remove(&notifier.id) {
            notifier.delivery.last_message = Some(sample);
        }
        let current = (notifier.status(), Fact::Notifier(notifier.fact()));
        if published.as_ref() != Some(&current) {
            let (status, fact) = published.insert(current).clone();
            for update in [ProbeUpdate::Status(source, status), ProbeUpdate::Facts(source, [(fact.key(), fact)].into())]
            {
                if updates.send(update).await.is_err() {
                    return;
                }
            }
        }
        sleep(INTERVAL).await;
    }
}

/// Decides what this peer sends to one target. No IO.
struct Notifier {
    own: HostId,
    target: NotifyTarget,
    id: u32,
    source: SourceId,
    started: Instant,
    role: Role,
    /// A new sender waits for one round. If two peers have become the leader at once, one of them steps down in this time.
    was_sender: bool,
    delivery: Delivery,
    page: Option<PageOffer>,
}

impl Notifier {
    fn new(own: HostId, target: &NotifyTarget, least: Severity, started: Instant) -> Self {
        Self {
            own,
            target: target.clone(),
            id: target.id(least),
            source: SourceId::Notify(target.id(least)),
            started,
            role: Role::Starting,
            was_sender: false,
            delivery: Delivery::new(target, least),
            page: None,
        }
    }

    /// The name of the file with what the target knows, so that a restart of the peer repeats no message and loses none.
    fn file(&self) -> String {
        format!("{}.json", self.source)
    }

    fn observe(&mut self, now: ClockReading, cluster: &Cluster, tracker: &Tracker) {
        self.delivery.follow(now, tracker);
        if now.clock.duration_since(self.started) < START {
            return;
        }
        self.was_sender = self.role == Role::Leader;
        let name = self.source.to_string();
        let others = offers::of_peers(cluster, self.id, &self.target).filter(|(peer, _)| **peer != self.own);
        let others = Vec::from_iter(others);
        let (leader, offer) = offers::leader(&name, (&self.own, self.offer()), others.iter().copied());
        self.role = if *leader == self.own { Role::Leader } else { Role::Standby };
        if self.is_sender() {
            self.delivery.announcements.take_over(!others.is_empty());
        } else if self.role == Role::Standby && self.offer().is_failing && offer.digest == self.offer().digest {
            // After a partition, the digests can be equal too. But the target may know an outage of each side under another ID.
            self.delivery.announcements.hand_over();
        }
        let is_up_to_date = offer.role == Role::Leader
            && !offer.is_failing
            && offer.digest == self.delivery.announcements.wanted_digest();
        if self.role == Role::Standby && is_up_to_date {
            self.delivery.announcements.confirm_all(now.clock);
            self.delivery.failure = None;
        } else if self.role == Role::Standby {
            self.delivery.announcements.keep_own();
        }
    }

    fn is_sender(&self) -> bool {
        self.was_sender && self.role == Role::Leader
    }

    /// For people. Other peers read [`Self::fact`].
    fn status(&self) -> SourceStatus {
        let role = match self.role {
            Role::Leader => "sends",
            Role::Standby => "standby",
            Role::Starting => "starting",
        };
        let mode = format!("{}, {role}", self.target.kind());
        match &self.delivery.failure {
            Some(reason) => SourceStatus {
                state: SourceState::Degraded,
                mode: mode.into(),
                reason: format!("cannot send a notification: {reason}"),
            },
            None => SourceStatus { state: SourceState::Ok, mode: mode.into(), reason: String::new() },
        }
    }

    fn fact(&self) -> fact::Notifier {
        let last_message = self.delivery.last_message.clone();
        fact::Notifier {
            id: self.id,
            kind: self.target.kind().to_owned(),
            is_failing: self.delivery.failure.is_some() || last_message.as_ref().is_some_and(|it| it.error.is_some()),
            last_message,
            url_proof: self.target.proof(&self.own),
            candidacy: self.offer().published(),
            page: self.page.clone(),
        }
    }

    fn offer(&self) -> Offer {
        Offer {
            role: self.role,
            is_failing: self.delivery.failure.is_some(),
            digest: self.delivery.announcements.announced_digest(),
        }
    }
}
