//! The one [`Tracker`] of a peer or a tenant. One task feeds it, and the list, `/metrics`, MCP and all notifications read it.

use std::ops::Deref;
use std::time::Instant;

use diagnosis::{Moment, Problem, Silences, Tracker};
use parking_lot::Mutex;
use topology::{Cluster, Timestamp, Timing};

use crate::server::clock::now;

/// The problems that this peer has seen.
pub struct ProblemLog {
    tracker: Mutex<Tracker>,
    /// The beginning of the uptime of the tracker.
    started: Instant,
    observed_at: Mutex<Option<Instant>>,
}

impl Default for ProblemLog {
    fn default() -> Self {
        Self::new(Timing::REAL)
    }
}

impl std::fmt::Debug for ProblemLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ProblemLog").finish_non_exhaustive()
    }
}

impl ProblemLog {
    /// A log without problems.
    #[must_use]
    pub fn new(timing: Timing) -> Self {
        Self { tracker: Mutex::new(Tracker::new(timing)), started: Instant::now(), observed_at: Mutex::new(None) }
    }

    /// Notes the first notification about an outage.
    pub fn note_notification(&self, reference: &str, at: Timestamp) {
        self.tracker.lock().note_notification(reference, at);
    }

    /// Takes all problems that exist now. Returns the tracker, which is locked until the result is dropped.
    pub fn observe(
        &self,
        cluster: &Cluster,
        problems: &[Problem],
        silences: &Silences,
    ) -> impl Deref<Target = Tracker> + use<'_> {
        *self.observed_at.lock() = Some(Instant::now());
        let mut tracker = self.tracker.lock();
        tracker.observe(Moment { uptime: self.started.elapsed(), at: now() }, cluster, problems, silences);
        tracker
    }

    /// The last call of [`Self::observe`].
    pub fn observed_at(&self) -> Option<Instant> {
        *self.observed_at.lock()
    }

    /// The tracker, which is locked until the result is dropped.
    pub fn tracker(&self) -> impl Deref<Target = Tracker> + use<'_> {
        self.tracker.lock()
    }

    /// Number of open problems.
    pub fn open_count(&self) -> usize {
        self.tracker().outages().iter().filter(|outage| outage.current.is_some()).count()
    }

    /// All open and ended problems.
    pub fn saved(&self) -> Vec<Problem> {
        self.tracker().saved()
    }

    /// Adds a result of [`Self::saved`].
    pub fn restore(&self, problems: Vec<Problem>) {
        self.tracker.lock().restore(problems, now());
    }
}
