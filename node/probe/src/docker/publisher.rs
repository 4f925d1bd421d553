//! Sends facts, status and metrics of one daemon to the hub. A status is sent only if it changed.

use std::sync::Arc;

use probe_base::schedule::read_clocks;
use probe_base::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::model::metrics::{ContainerMetrics, MetricBlock};

use super::registry::ContainerRegistry;
use super::user_daemons::restricted;
use crate::RuntimeContainers;

/// The hub has ended, because the program is ending.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct HubClosed;

/// Sends the updates of one daemon, and remembers the last status.
pub(super) struct DockerPublisher {
    source: SourceId,
    updates: UpdateSender,
    runtime_containers: watch::Sender<RuntimeContainers>,
    nudge: Arc<dyn Fn() + Send + Sync>,
    published_status: Option<SourceStatus>,
    /// Whether the last block of metrics had rows.
    has_metrics: bool,
}

impl DockerPublisher {
    pub(super) fn new(
        source: SourceId,
        updates: UpdateSender,
        runtime_containers: watch::Sender<RuntimeContainers>,
        nudge: Arc<dyn Fn() + Send + Sync>,
    ) -> Self {
        Self { source, updates, runtime_containers, nudge, published_status: None, has_metrics: false }
    }

    /// Sends the status if it changed. Changes are logged here, so a daemon that stays unavailable causes only one log
    /// line.
    pub(super) async fn status(&mut self, status: SourceStatus) -> Result<(), HubClosed> {
        if self.published_status.as_ref() == Some(&status) {
            return Ok(());
        }
        let source = self.source;
        match status.state {
            SourceState::Ok => tracing::info!(%source, mode = %status.mode, "the source works"),
            _ if status.mode == SourceMode::Absent => {
                tracing::info!(%source, reason = status.reason, "the source is off");
            }
            _ => {
                tracing::warn!(%source, state = ?status.state, reason = status.reason, "the source is degraded or off");
            }
        }
        self.published_status = Some(status.clone());
        self.send(ProbeUpdate::Status(source, status)).await
    }

    /// Sends all facts, and the containers with their first processes if they changed. Returns the number of facts.
    pub(super) async fn facts(&mut self, registry: &mut ContainerRegistry) -> Result<usize, HubClosed> {
        let inits = Arc::new(registry.inits());
        self.runtime_containers.send_if_modified(|known| known.replace(self.source, &inits));
        let mut facts = registry.take_facts();
        if let Some(user) = self.source.user() {
            facts = facts.into_iter().map(|(key, fact)| (key, restricted(fact, user))).collect();
        }
        let count = facts.len();
        self.send(ProbeUpdate::Facts(self.source, facts)).await?;
        Ok(count)
    }

    pub(super) async fn metrics(&mut self, block: ContainerMetrics) -> Result<(), HubClosed> {
        self.has_metrics = !block.containers.is_empty();
        self.send(ProbeUpdate::MetricBlock(self.source, MetricBlock::Containers(block))).await
    }

    /// Sends an empty block of metrics if the last one had rows.
    pub(super) async fn no_metrics(&mut self) -> Result<(), HubClosed> {
        if !self.has_metrics {
            return Ok(());
        }
        self.metrics(ContainerMetrics { at: read_clocks().at, ..ContainerMetrics::default() }).await
    }

    /// Removes everything that was sent, because the daemon no longer exists.
    pub(super) async fn end(&mut self) -> Result<(), HubClosed> {
        self.runtime_containers.send_if_modified(|known| known.remove(self.source));
        self.send(ProbeUpdate::Ended(self.source)).await
    }

    /// Asks the probes that read processes for an early round, because processes started or ended.
    pub(super) fn nudge(&self) {
        (self.nudge)();
    }

    async fn send(&mut self, update: ProbeUpdate) -> Result<(), HubClosed> {
        self.updates.send(update).await.map_err(|_| HubClosed)
    }
}
