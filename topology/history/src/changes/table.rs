//! The public interface of the list of changes: it records the changes between versions of the cluster, and answers queries.

use std::path::PathBuf;
use std::time::Duration;

use parking_lot::Mutex;
use topology::{Cluster, HostId, Moment, Timestamp};

use super::change_log::ChangeLog;
use super::inventory::Inventory;
use super::schema::{SCHEMA, deleted_until};
use super::stored_map::Stored;
use super::{Change, ChangeFilter, HostResponse, RecentChanges, clock, merge_changes};
use crate::database::{BYTES_MIN, Database, DatabaseError};

/// Maximum number of rows in the response of one host.
pub const ROWS_MAX: usize = 2000;

/// For this time after a limit has been reached, responses say so.
const LOSS_REPORT_DURATION: Duration = Duration::from_hours(1);

/// The size and the state of the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeStoreStatus {
    /// The list has no changes from before this time. `None` if it has not started.
    pub known_since: Option<Timestamp>,
    /// Size of the file and its log.
    pub bytes: u64,
    /// Limit of `bytes`.
    pub bytes_max: u64,
    /// Why the list is incomplete, as text for people.
    pub problem: Option<String>,
}

/// The changes of one host, in an SQLite file.
///
/// All functions except [`Self::new`] can wait for the disk.
#[derive(Debug)]
pub struct ChangeStore {
    own: HostId,
    bytes_max: u64,
    table: Mutex<Table>,
}

#[derive(Debug)]
struct Table {
    database: Database,
    /// `None` until the file has been read.
    state: Option<State>,
    /// Why the file could not be read.
    read_failure: Option<String>,
}

/// The part of the list that is in memory.
#[derive(Debug)]
struct State {
    inventory: Inventory,
    log: ChangeLog,
    /// The time of the last observation.
    time: Option<Moment>,
    /// The [`Database::generation`] that this state belongs to.
    generation: u64,
}

impl ChangeStore {
    /// The list of the host `own`, in a file of at most `bytes_max` bytes. The file is opened on first use.
    #[must_use]
    pub fn new(path: PathBuf, bytes_max: u64, own: HostId) -> Self {
        let table = Table { database: Database::new(path, bytes_max, &SCHEMA), state: None, read_failure: None };
        Self { own, bytes_max: bytes_max.max(BYTES_MIN), table: Mutex::new(table) }
    }

    /// Finds the changes since the last call. Must be called every few seconds. Only the first call uses the disk.
    pub fn observe(&self, now: Timestamp, cluster: &Cluster) {
        let table = &mut *self.table.lock();
        if table.read_failure.is_none() {
            // A commit tries again, and returns the error.
            let _ = table.load();
        }
        // The name of the host is a part of each subject.
        let own = cluster.host(&self.own).filter(|host| !host.graph.host.name.is_empty());
        let (Some(state), Some(own)) = (&mut table.state, own) else { return };
        state.follow_generation(&table.database);
        let time = *state.time.insert(clock::advance(state.time, now));
        state.inventory.compare(cluster, own, time, &mut state.log);
        state.log.release(time);
    }

    /// Writes what has been observed. Call it every [`COMMIT_INTERVAL`](crate::COMMIT_INTERVAL).
    ///
    /// # Errors
    /// If the file cannot be read or written. The next commit writes the same values again.
    pub fn commit(&self) -> Result<(), DatabaseError> {
        let mut table = self.table.lock();
        let (state, database) = table.load()?;
        state.follow_generation(database);
        state.save(database)
    }

    /// The size and the state of the list.
    #[must_use]
    pub fn status(&self) -> ChangeStoreStatus {
        let mut table = self.table.lock();
        let (known_since, problem) = match table.known_since() {
            Ok(known_since) => (known_since, table.problem()),
            Err(error) => (None, Some(error.to_string())),
        };
        ChangeStoreStatus { known_since, bytes: table.database.bytes(), bytes_max: self.bytes_max, problem }
    }

    /// The changes of a period, the newest first, including those that are not committed. Returns at most `rows_max` of them, and
    /// never more than [`ROWS_MAX`].
    ///
    /// # Errors
    /// If the file cannot be read. If it only cannot be written, the response has a [`HostResponse::problem`].
    pub fn changes(
        &self,
        since: Timestamp,
        until: Timestamp,
        filter: ChangeFilter,
        rows_max: usize,
    ) -> Result<HostResponse<Change>, DatabaseError> {
        let mut table = self.table.lock();
        let known_since = table.known_since()?.unwrap_or_default();
        let (state, database) = table.load()?;
        let rows_max = rows_max.min(ROWS_MAX);
        let (rows, omitted) = database.read(|file| state.log.between(file, (since, until), filter, rows_max))?;
        Ok(HostResponse { known_since, rows: merge_changes(rows), omitted, problem: table.problem() })
    }

    /// The changes after the position that an earlier call has returned, from memory. With `None`, the result has only the current
    /// position. A position from before a restart of this peer returns all changes since the restart.
    #[must_use]
    pub fn changes_after(&self, after: Option<u64>) -> RecentChanges {
        self.table.lock().state.as_ref().map_or_default(|state| state.log.after(after))
    }
}

impl Table {
    /// Reads the file, unless this has succeeded before.
    fn load(&mut self) -> Result<(&mut State, &mut Database), DatabaseError> {
        let loaded = self.state.take().map_or_else(|| State::load(&mut self.database), Ok);
        let failure = loaded.as_ref().err().map(ToString::to_string);
        if let (None, Some(error)) = (&self.read_failure, &failure) {
            tracing::warn!(error, "changes are not stored");
        }
        self.read_failure = failure;
        Ok((self.state.insert(loaded?), &mut self.database))
    }

    /// The time since which the list is complete. `None` before the first observation.
    fn known_since(&mut self) -> Result<Option<Timestamp>, DatabaseError> {
        let (state, database) = self.load()?;
        Ok(state.known_since(database.read(deleted_until)?))
    }

    fn problem(&self) -> Option<String> {
        self.database.problem().or_else(|| self.state.as_ref()?.problem())
    }
}

impl State {
    fn load(database: &mut Database) -> Result<Self, DatabaseError> {
        let (inventory, log) = database.read(|file| Ok((Inventory::load(file)?, ChangeLog::load(file)?)))?;
        Ok(Self { inventory, log, time: None, generation: database.generation() })
    }

    fn save(&mut self, database: &mut Database) -> Result<(), DatabaseError> {
        let parts = self.stored_parts();
        if parts.iter().any(|part| part.has_unsaved()) {
            database.write(|file| parts.iter().try_for_each(|part| part.save(file)))?;
        }
        parts.into_iter().for_each(Stored::mark_saved);
        Ok(())
    }

    fn known_since(&self, deleted_until: Timestamp) -> Option<Timestamp> {
        let known_since = self.inventory.first_start()?.max(deleted_until);
        let Some(time) = self.time.filter(|time| time.at < known_since) else { return Some(known_since) };
        // The clock has been set back, so only the start of this run is certain.
        let run_start = time.at.0.saturating_sub(u64::try_from(time.uptime.as_millis()).unwrap_or(u64::MAX));
        Some(if deleted_until > time.at { time.at } else { Timestamp(run_start) })
    }

    /// Why recent changes are missing, or may be wrong.
    fn problem(&self) -> Option<String> {
        let now = self.time?;
        let is_recent = |at: &Moment| now.since(at.uptime) < LOSS_REPORT_DURATION;
        if let Some(lost) = self.log.lost_at.filter(is_recent) {
            return Some(format!("too many changes at once: some were not stored, the last ones at {}", lost.at));
        }
        let forgot = self.inventory.forgot_connections_at().filter(is_recent)?;
        Some(format!(
            "too many different connections: old ones were forgotten at {}, and can be listed as new",
            forgot.at
        ))
    }

    /// If the file has been replaced by an empty one, it gets everything that is in memory.
    fn follow_generation(&mut self, database: &Database) {
        if std::mem::replace(&mut self.generation, database.generation()) != self.generation {
            self.inventory.start_again();
            self.stored_parts().into_iter().for_each(Stored::mark_all_unsaved);
        }
    }

    fn stored_parts(&mut self) -> Vec<&mut dyn Stored> {
        let mut parts: Vec<&mut dyn Stored> = vec![&mut self.log];
        parts.extend(self.inventory.stored_parts());
        parts
    }
}
