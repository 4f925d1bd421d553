//! Delays the contact with other peers until a new run has read its sources. Other peers drop all facts of the previous run when
//! they hear of a new one. Without the delay, each restart would leave a gap in their maps.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip::mesh::Time;
use probe::{ProbeUpdate, SourceId};
use topology::model::fact::SourceStatus;

use super::{LocalFacts, MESH_TIME_AT_START};

/// Longest delay. A neighbour waits twice as long for the first message.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// The sources that have not finished their first attempt, or `None` when the facts are complete.
#[derive(Default)]
pub(crate) struct FirstFacts(Option<BTreeSet<SourceId>>);

impl FirstFacts {
    pub(crate) fn of(sources: impl IntoIterator<Item = SourceId>) -> Self {
        Self(Some(sources.into_iter().collect()))
    }

    pub(super) fn observe(&mut self, update: &ProbeUpdate) {
        if let (Some(awaited), ProbeUpdate::Status(source, status)) = (&mut self.0, update)
            && status.mode != SourceStatus::STARTING
        {
            awaited.remove(source);
        }
    }

    pub(super) fn end_if_complete(&mut self, facts: &LocalFacts) {
        self.0.take_if(|awaited| awaited.is_empty() && !facts.awaits_description());
    }

    /// The latest end of the delay, or `None` if it is over.
    pub(super) fn awaited_until(&self, now: Time) -> Option<Time> {
        Some(MESH_TIME_AT_START + DELAY_MAX).filter(|end| now < *end && self.0.is_some())
    }
}
