//! The recording of the map: the facts of all hosts over time, and the metrics of the own host.
//!
//! ```text
//! Cluster ─▶ recorder ─▶ pending rows ─▶ SQLite ─▶ sources of a moment ─▶ Replay ─▶ Cluster
//! ```
//!
//! A host is a map of *entries*: its encoded facts, its liveness and its clock offset. Three kinds of rows give this map for any
//! moment:
//!
//! ```text
//! host a   F─────────P─────────P─────────F───────      F  full snapshot: all entries
//! host b   F────P─────────P─────────P─────────P──      P  partial snapshot: the entries that changed since the last F
//! log      ▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪▪      ▪  batch: the changed entries of all hosts, one row per commit
//! ```
//!
//! Each host gets a snapshot every five minutes, and the hosts take turns. So a moment needs at most two snapshots per host and five
//! minutes of the log. A quiet host has small partial snapshots, and seldom a full one.
//!
//! A *run* is a period of recording without a restart or a step of the clock. It needs no rows of other runs. Rows are ordered by
//! their *position*, which grows from run to run even if the clock goes back. The rows that were written first are deleted first.
//! If several runs cover a time, the newest one counts. A *stay* is a period of a run in which one host is on the map.
//!
//! All hosts share the size limit. So a host with many changes shortens the history of all hosts. The mesh limits how much each host
//! can publish.

mod activity;
mod batch;
mod entries;
mod host_source;
mod map_changes;
mod metric_table;
mod metrics;
mod pending;
mod recorder;
mod replay;
mod retention;
mod samples;
mod schema;
mod snapshots;
mod sources;
mod store;
mod timeline;

use std::fmt;
use std::path::PathBuf;

use parking_lot::{Mutex, MutexGuard};
use topology::{Cluster, HostId, Timestamp};

pub use activity::{Activity, Direction, STEPS_MAX};
pub use metrics::{Measured, MetricSeries, POINTS_MAX};
pub use replay::{Moment, Replay, UnknownHost};

use crate::database::{Database, DatabaseError, Schema};
use store::Store;

static SCHEMA: Schema = Schema {
    application_id: i32::from_be_bytes(*b"ScRe"),
    // Version 1 is from before 0.5, and has facts in other formats.
    oldest_version: 2,
    migrations: &[|_| Ok(()), |file| file.execute_batch(schema::VERSION_2)],
    delete_oldest: retention::delete_oldest,
};

/// The file with the recording, and the changes that are not in it yet.
///
/// Queries see all changes. A query about the last seconds writes the pending changes first.
pub struct Recording {
    own: HostId,
    store: Mutex<Store>,
}

/// The period, size and problem of a recording.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordingStatus {
    /// The earliest recorded moment. `None` if nothing is recorded.
    pub from: Option<Timestamp>,
    /// The moment that was recorded last.
    pub to: Option<Timestamp>,
    /// Size of the file and its log.
    pub bytes: u64,
    /// The size limit.
    pub bytes_max: u64,
    /// Why new history is not stored, or only a part of it. A text for people.
    pub problem: Option<String>,
}

impl Recording {
    /// A recording of the peer `own`. The file is opened on first use.
    #[must_use]
    pub fn new(path: PathBuf, bytes_max: u64, own: HostId) -> Self {
        let database = Database::new(path, bytes_max, &SCHEMA);
        Self { store: Mutex::new(Store::new(database, bytes_max)), own }
    }

    /// The host whose metrics are recorded.
    #[must_use]
    pub fn own(&self) -> &HostId {
        &self.own
    }

    /// Records the differences to the previous cluster, in memory.
    pub fn observe(&self, now: Timestamp, cluster: &Cluster) {
        self.store().observe(now, cluster, &self.own);
    }

    /// Takes the snapshots that are due, and writes all pending changes. A long time without a call of this function or of
    /// [`Self::observe`] counts as a gap in the recording.
    ///
    /// # Errors
    /// If the file cannot be written. The changes stay in memory for the next call. If they become too many, they are dropped.
    pub fn commit(&self, now: Timestamp) -> Result<(), DatabaseError> {
        self.store().commit(now)
    }

    /// The recorded period, the size of the file, and its problem.
    #[must_use]
    pub fn status(&self) -> RecordingStatus {
        self.store().status()
    }

    fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock()
    }
}

impl fmt::Debug for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recording").field("own", &self.own).finish_non_exhaustive()
    }
}
