//! The public side of the table: it takes observations, and responds to queries.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use topology::model::fact::Direction;
use topology::model::graph::HostGraph;
use topology::model::usage::FlowUsage;
use topology::{Cluster, HostId, Timestamp};

use super::observer::{Observer, Sighting};
use super::queries::Queries;
use super::row::{Class, Row};
use super::schema::{MinorRows, SCHEMA, deleted_until};
use super::state::State;
use super::watch::hour_of;
use super::{Change, HostResponse, RecentChanges, SeenRelation};
use crate::database::{BYTES_MIN, Database, DatabaseError};

/// Maximum number of rows in the response of one host.
pub const ROWS_MAX: usize = 2000;

/// Maximum number of sightings that wait until the file has been read, and the host has a name.
const WAITING_MAX: usize = 8192;

/// Number of relations of each class that the observer gets after a restart.
const RECALLED_MAX: u32 = 1000;

/// The journal is folded when it has this size, or a 32nd of the size limit.
const JOURNAL_BYTES_MAX: u64 = 1024 * 1024;

/// The size and the state of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelationsStatus {
    /// The table knows nothing before this time. `None` if it has not started.
    pub known_since: Option<Timestamp>,
    /// Size of the file and its log.
    pub bytes: u64,
    /// Limit of `bytes`.
    pub bytes_max: u64,
    /// Why the table is incomplete, as text for people.
    pub problem: Option<String>,
}

/// The relations, containers and ports of one host, in an SQLite file.
///
/// All functions except [`Self::new`] can wait for the disk. Queries also see what has not been committed. They return at most
/// `rows_max` rows, and never more than [`ROWS_MAX`]. They fail if the file cannot be read. If it only cannot be written, the response
/// has a [`HostResponse::problem`].
#[derive(Debug)]
pub struct Relations {
    own: HostId,
    table: Mutex<Table>,
}

#[derive(Debug)]
struct Table {
    database: Database,
    bytes_max: u64,
    observer: Observer,
    /// `None` until the file has been read.
    state: Option<State>,
    /// Why the file could not be read.
    read_failure: Option<String>,
    /// The newest facts of this host. `None` until they have its name, which is part of each end.
    graph: Option<Arc<HostGraph>>,
    /// The newest cluster, and the usage that the tracker held at its time.
    held: Option<(Cluster, Arc<[FlowUsage]>)>,
    /// Sightings that `state` has not taken yet.
    waiting: Vec<Sighting>,
    /// The newest time that a caller has passed.
    now: Timestamp,
}

impl Relations {
    /// A table for the host `own`, in a file of at most `bytes_max` bytes. The file is opened on first use.
    #[must_use]
    pub fn new(path: PathBuf, bytes_max: u64, own: HostId) -> Self {
        let table = Table {
            database: Database::new(path, bytes_max, &SCHEMA),
            bytes_max: bytes_max.max(BYTES_MIN),
            observer: Observer::new(own.clone()),
            state: None,
            read_failure: None,
            graph: None,
            held: None,
            waiting: Vec::new(),
            now: Timestamp::default(),
        };
        Self { own, table: Mutex::new(table) }
    }

    /// Takes the current cluster, and what the flows of this host have transferred since the last call. Must be called every few
    /// seconds. Only the first call uses the disk.
    pub fn observe(&self, now: Timestamp, cluster: &Cluster, usage: Vec<FlowUsage>) {
        self.observe_with_held(now, cluster, usage, Arc::default());
    }

    /// Like [`Self::observe`]. `held` is all usage that the tracker has counted and not reported yet. It replaces that of the last
    /// call, and counts only if the peer ends before it is reported.
    pub fn observe_with_held(&self, now: Timestamp, cluster: &Cluster, usage: Vec<FlowUsage>, held: Arc<[FlowUsage]>) {
        let mut table = self.lock();
        table.held = Some((cluster.clone(), held));
        table.now = now;
        table.graph =
            cluster.host(&self.own).map(|host| host.graph.clone()).filter(|graph| !graph.host.name.is_empty());
        if table.read_failure.is_none() {
            // A commit tries again, and returns the error.
            let _ = table.load();
        }
        let dropped = table.observer.dropped();
        let sightings = table.observer.observe(now, cluster, usage);
        let has_dropped = table.observer.dropped() > dropped;
        table.advance(now, sightings);
        if let Some(state) = &mut table.state {
            state.observe_hosts(cluster);
            if has_dropped {
                state.note_loss();
            }
        }
    }

    /// Notes that the usage of the last [`Self::observe`] was incomplete. The responses of the next hour get a problem.
    pub fn note_loss(&self) {
        self.lock().state.iter_mut().for_each(State::note_loss);
    }

    /// Writes what has been observed. Must be called every [`COMMIT_INTERVAL`](crate::COMMIT_INTERVAL), because the table counts a
    /// long time without calls as downtime.
    ///
    /// # Errors
    /// If the file cannot be read or written. The next commit writes the same values again.
    pub fn commit(&self, now: Timestamp) -> Result<(), DatabaseError> {
        let mut table = self.lock();
        table.load()?;
        table.advance(now, Vec::new());
        table.look_up()?;
        table.save()
    }

    /// The size and the state of the table.
    #[must_use]
    pub fn status(&self) -> RelationsStatus {
        let mut table = self.lock();
        let known_since =
            table.read(0, |queries| Ok(queries.known_since(deleted_until(queries.file, MinorRows::Excluded)?)));
        let (known_since, problem) = match known_since {
            Ok(known_since) => (known_since, table.problem()),
            Err(error) => (None, Some(error.to_string())),
        };
        RelationsStatus { known_since, bytes: table.database.bytes(), bytes_max: table.bytes_max, problem }
    }

    /// The changes of a period, the newest first.
    pub fn changes(
        &self,
        since: Timestamp,
        until: Timestamp,
        rows_max: usize,
    ) -> Result<HostResponse<Change>, DatabaseError> {
        self.ask(rows_max, |queries| queries.changes(since, until))
    }

    /// The relations to servers outside the cluster that have begun in a period, the newest first.
    pub fn new_outside(
        &self,
        since: Timestamp,
        until: Timestamp,
        rows_max: usize,
    ) -> Result<HostResponse<Change>, DatabaseError> {
        self.ask(rows_max, |queries| queries.new_outside(since, until))
    }

    /// The relations that were used since a time. Regular ones come first, and clients from outside the cluster last.
    /// No route offers this list: tests use it to check what the table remembers.
    pub fn relations(
        &self,
        since: Timestamp,
        now: Timestamp,
        rows_max: usize,
    ) -> Result<HostResponse<SeenRelation>, DatabaseError> {
        self.ask(rows_max, |queries| queries.relations(since, now))
    }

    /// The changes after the position that an earlier call has returned, from memory. With `None`, the result has only the current
    /// position. A position from before a restart of this peer returns all changes since the restart.
    #[must_use]
    pub fn changes_after(&self, after: Option<u64>) -> RecentChanges {
        self.lock().state.as_ref().map(|state| state.log.after(after)).unwrap_or_default()
    }

    fn ask<T>(
        &self,
        rows_max: usize,
        query: impl FnOnce(&Queries<'_>) -> rusqlite::Result<HostResponse<T>>,
    ) -> Result<HostResponse<T>, DatabaseError> {
        let mut table = self.lock();
        table.load()?;
        let now = table.now;
        table.advance(now, Vec::new());
        table.look_up()?;
        if table.state.as_ref().is_some_and(|state| state.cache.has_unsaved_rows()) {
            // A failure becomes the problem of the response.
            let _ = table.save();
        }
        let response = table.read(rows_max.min(ROWS_MAX), query)?;
        Ok(HostResponse { problem: table.problem(), ..response })
    }

    /// A panic in one query must not end the history.
    fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock()
    }
}

impl Table {
    fn load(&mut self) -> Result<(), DatabaseError> {
        if self.state.is_none() {
            let state = self.recall().and_then(|()| State::load(&mut self.database));
            let failure = state.as_ref().err().map(ToString::to_string);
            if let (None, Some(error)) = (&self.read_failure, &failure) {
                tracing::warn!(error, "relations are not stored");
            }
            self.read_failure = failure;
            for sighting in self.state.insert(state?).pending.sightings() {
                self.observer.recall(&sighting.key, sighting.seen_from, sighting.address);
            }
            self.advance(self.now, Vec::new());
        }
        Ok(())
    }

    /// Tells the observer the names that earlier runs have seen at each address in the last day.
    fn recall(&mut self) -> Result<(), DatabaseError> {
        let yesterday = hour_of(self.now).saturating_sub(24);
        self.database.read(|file| {
            for class in [Class::Rare, Class::Regular] {
                let newest =
                    "SELECT id FROM relations WHERE class = ? AND last_hour >= ? ORDER BY last_hour DESC LIMIT ?";
                let condition = format!("id IN ({newest}) ORDER BY last_hour");
                Row::for_each(
                    file,
                    &condition,
                    (class as u8, yesterday, RECALLED_MAX),
                    |Row { key, usage, .. }| {
                        let direction = if key.is_incoming { Direction::Incoming } else { Direction::Outgoing };
                        usage
                            .addresses
                            .iter()
                            .for_each(|address| self.observer.recall(&key.relation, direction, *address));
                    },
                )?;
            }
            Ok(())
        })
    }

    fn advance(&mut self, now: Timestamp, mut sightings: Vec<Sighting>) {
        self.now = now;
        self.waiting.append(&mut sightings);
        match (&mut self.state, &self.graph) {
            (Some(state), Some(graph)) => {
                state.follow_generation(&self.database);
                state.observe(now, graph, std::mem::take(&mut self.waiting));
            }
            _ => self.waiting.truncate(WAITING_MAX),
        }
    }

    fn look_up(&mut self) -> Result<(), DatabaseError> {
        self.state.as_mut().map_or(Ok(()), |state| state.look_up(&mut self.database))
    }

    fn save(&mut self) -> Result<(), DatabaseError> {
        let journal_bytes_max = JOURNAL_BYTES_MAX.min(self.bytes_max / 32);
        let pending =
            self.held.as_ref().map(|(cluster, held)| self.observer.pending(cluster, held)).unwrap_or_default();
        self.state.as_mut().map_or(Ok(()), |state| state.save(&mut self.database, pending, journal_bytes_max))
    }

    fn read<T>(
        &mut self,
        rows_max: usize,
        query: impl FnOnce(&Queries<'_>) -> rusqlite::Result<T>,
    ) -> Result<T, DatabaseError> {
        self.load()?;
        let state = self.state.as_ref().expect("it has just been loaded");
        self.database.read(|file| query(&Queries { file, state, rows_max }))
    }

    fn problem(&self) -> Option<String> {
        self.database.problem().or_else(|| self.state.as_ref()?.problem())
    }
}
