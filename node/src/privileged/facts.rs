//! Merges the updates of the probes, so that only differences go to the sandboxed process.

use std::collections::BTreeSet;
use std::sync::Arc;

use probe::{ProbeUpdate, SourceId};
use tokio::sync::{mpsc, watch};
use topology::HostId;
use topology::model::fact::{Fact, SourceMode};
use topology::model::graph::{FactChange, HostGraph};

use crate::shared::channel::{EncodedChange, HostChanges, ToSandboxed};
use crate::shared::local_facts::LocalFacts;

/// Maximum number of updates that wait, and that become one message. If the queue is full, the probes wait.
pub(super) const UPDATES_MAX: usize = 64;

pub(crate) struct FactMerger {
    facts: LocalFacts,
    /// The sources that have not finished their first attempt.
    awaited: BTreeSet<SourceId>,
    /// See [`probe::OwnFacts`].
    pub(super) graph: watch::Sender<Arc<HostGraph>>,
}

impl FactMerger {
    pub(crate) fn new(own: HostId, sources: impl IntoIterator<Item = SourceId>) -> Self {
        Self {
            facts: LocalFacts::default(),
            awaited: sources.into_iter().collect(),
            graph: watch::Sender::new(HostGraph::new(own).into()),
        }
    }

    /// Runs until the probes or the sandboxed process have ended.
    pub(super) async fn run(
        mut self,
        mut updates: mpsc::Receiver<ProbeUpdate>,
        sandboxed: mpsc::Sender<ToSandboxed>,
    ) -> Option<()> {
        let mut batch = Vec::new();
        while updates.recv_many(&mut batch, UPDATES_MAX).await > 0 {
            let changes = self.take(batch.drain(..));
            if !changes.facts.is_empty() || !changes.metrics.is_empty() {
                sandboxed.send(ToSandboxed::Changes(changes)).await.ok()?;
            }
        }
        Some(())
    }

    pub(crate) fn take(&mut self, updates: impl IntoIterator<Item = ProbeUpdate>) -> HostChanges {
        self.facts.follow_clock();
        for update in updates {
            if let ProbeUpdate::Status(source, status) = &update
                && status.mode != SourceMode::Starting
            {
                self.awaited.remove(source);
            }
            self.facts.take(update);
        }
        let mut changes = self.facts.changes();
        let facts = changes.iter().map(EncodedChange::of).collect();
        // No probe reads the objects of a cluster, and they can be many.
        changes.retain(|change| !matches!(change, FactChange::Put(fact) if matches!(**fact, Fact::Object(_))));
        if !changes.is_empty() {
            self.graph.send_if_modified(|graph| Arc::make_mut(graph).apply(changes));
        }
        HostChanges {
            facts,
            metrics: self.facts.take_metrics(),
            is_complete: self.awaited.is_empty() && !self.facts.awaits_description(),
        }
    }
}
