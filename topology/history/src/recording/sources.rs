//! Finds the hosts that existed at a past moment, and the stored bytes that contain their entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::HashMap;
use rusqlite::{Connection, OptionalExtension as _};
use topology::HostId;

use super::batch::{self, Record};
use super::host_source::{HostSource, Piece};
use super::schema::{self, Position};
use super::timeline::Run;
use crate::bytes::{PLAIN_BYTES_MAX, Unpacker};

/// Maximum number of hosts in a moment.
const HOSTS_MAX: usize = 8192;

/// Maximum number of sessions after a moment that are searched for unknown hosts.
const LATER_SESSIONS_MAX: usize = 1024;

/// The hosts of the previous run are unknown for so many milliseconds of the next run, unless they return earlier.
const RETURN_MS: i64 = 10 * 60_000;

/// Maximum size of the entries of one host at one moment: a snapshot, and as many changes. A larger host is unknown.
const HOST_BYTES_MAX: usize = 2 * PLAIN_BYTES_MAX;

/// The decompressed rows of a moment can have this size, however small the file is.
const MOMENT_BYTES_MIN: u64 = 16 << 20;

/// Maximum size of the decompressed rows of a moment. The mesh accepts as many bytes from all hosts. The hosts whose rows exceed the
/// limit are unknown.
const MOMENT_BYTES_MAX: u64 = 512 << 20;

/// The decompressed rows of a moment can be this many times as large as the file.
const EXPANSION_MAX: u64 = 64;

/// The hosts of a moment.
#[derive(Default)]
pub(super) struct Sources {
    pub(super) recorded: BTreeMap<HostId, HostSource>,
    /// The hosts without entries at this moment, with their names.
    pub(super) unknown: BTreeMap<HostId, String>,
}

/// The sessions around a position.
struct HostSessions {
    /// The id of each session that includes the position, with its host.
    current: Vec<(i64, HostId)>,
    /// The names of these hosts, and of those that may exist although they have no session then.
    names: BTreeMap<HostId, String>,
}

impl HostSessions {
    fn load(connection: &Connection, (previous, run): (Option<&Run>, &Run), at: Position) -> rusqlite::Result<Self> {
        let first = previous.filter(|_| at - run.start < RETURN_MS).unwrap_or(run).start;
        let mut current = Vec::new();
        let mut names = BTreeMap::new();
        let mut removed = BTreeSet::new();
        let mut later = 0;
        let mut statement = connection.prepare_cached("SELECT * FROM sessions WHERE id >= ? ORDER BY id")?;
        for row in statement.query_map([first], |row| row.try_into())? {
            let (id, peer, name, since, until): (i64, String, String, Position, Option<Position>) = row?;
            let Ok(peer) = HostId::new(&peer) else { continue };
            if since > at {
                later += 1;
                if !removed.contains(&peer) {
                    names.entry(peer).or_insert(name);
                }
            } else if until.is_some_and(|until| until <= at) {
                names.remove(&peer);
                removed.insert(peer);
            } else {
                current.extend((run.start..run.end()).contains(&id).then(|| (id, peer.clone())));
                names.insert(peer, name);
            }
            if later >= LATER_SESSIONS_MAX || current.len().max(names.len()) >= HOSTS_MAX {
                break;
            }
        }
        Ok(Self { current, names })
    }
}

/// Identifies a row with entries.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum RowKey {
    Snapshot { session: i64, position: Position },
    Batch(Position),
}

/// A decompressed row.
struct PlainRow {
    bytes: Arc<Vec<u8>>,
    /// The records of a batch. Each moment reads those of several minutes, and this list is faster to read than the bytes.
    records: Box<[Record]>,
}

/// Reads moments. It keeps the decompressed rows of the last one, because a near moment needs most of them too.
#[derive(Default)]
pub(super) struct SourceReader {
    rows: HashMap<RowKey, Arc<PlainRow>>,
}

impl SourceReader {
    /// The hosts at a position of a run. `runs` are the previous run and this one.
    pub(super) fn read(
        &mut self,
        connection: &Connection,
        runs: (Option<&Run>, &Run),
        at: Position,
    ) -> rusqlite::Result<Sources> {
        let HostSessions { current, mut names } = HostSessions::load(connection, runs, at)?;
        let earlier = std::mem::take(&mut self.rows);
        let unpacker = Unpacker::new(moment_bytes_max(connection)?);
        let mut loader = Loader { connection, earlier, rows: &mut self.rows, unpacker };
        let mut hosts = HashMap::default();
        for (session, _) in &current {
            hosts.extend(loader.snapshots(*session, at)?.map(|host| (*session, host)));
        }
        loader.add_records(&mut hosts, runs.1.start, at)?;
        hosts.retain(|_, (_, source)| source.0.iter().map(|piece| piece.range.len()).sum::<usize>() <= HOST_BYTES_MAX);
        let recorded = current.into_iter().filter_map(|(session, peer)| Some((peer, hosts.remove(&session)?.1)));
        let recorded: BTreeMap<_, _> = recorded.collect();
        names.retain(|peer, _| !recorded.contains_key(peer));
        Ok(Sources { recorded, unknown: names })
    }
}

fn moment_bytes_max(connection: &Connection) -> rusqlite::Result<usize> {
    let pragma = |name| connection.pragma_query_value(None, name, |row| row.get::<_, u32>(0)).map(u64::from);
    let file_bytes = pragma("page_count")? * pragma("page_size")?;
    Ok((file_bytes * EXPANSION_MAX).clamp(MOMENT_BYTES_MIN, MOMENT_BYTES_MAX) as usize)
}

/// The hosts of a moment that is not recorded. `at` is the nearest position that is.
pub(super) fn in_gap(connection: &Connection, runs: (Option<&Run>, &Run), at: Position) -> rusqlite::Result<Sources> {
    Ok(Sources { recorded: BTreeMap::new(), unknown: HostSessions::load(connection, runs, at)?.names })
}

/// Loads the rows of one moment.
struct Loader<'a> {
    connection: &'a Connection,
    /// The rows of the previous moment.
    earlier: HashMap<RowKey, Arc<PlainRow>>,
    rows: &'a mut HashMap<RowKey, Arc<PlainRow>>,
    unpacker: Unpacker,
}

impl Loader<'_> {
    /// The position of the newest snapshot of a session, and the entries at that position.
    fn snapshots(&mut self, session: i64, at: Position) -> rusqlite::Result<Option<(Position, HostSource)>> {
        let Some(newest) = schema::snapshot_at(self.connection, session, at)? else { return Ok(None) };
        let mut pieces = Vec::new();
        for position in (newest.base != newest.position).then_some(newest.base).into_iter().chain([newest.position]) {
            let Some(row) = self.row(RowKey::Snapshot { session, position })? else { return Ok(None) };
            pieces.push(Piece::whole(row.bytes.clone()));
        }
        Ok(Some((newest.position, HostSource(pieces))))
    }

    /// Adds the records from each snapshot up to `at`. Removes the hosts that need a batch that cannot be read.
    fn add_records(
        &mut self,
        hosts: &mut HashMap<i64, (Position, HostSource)>,
        start: Position,
        at: Position,
    ) -> rusqlite::Result<()> {
        let from = hosts.values().map(|(snapshot, _)| *snapshot).fold(at, i64::min);
        let mut unreadable = None;
        for (position, first) in schema::batches(self.connection, from, at)? {
            let Some(row) = self.row(RowKey::Batch(position))? else {
                unreadable = Some(position);
                continue;
            };
            for record in &row.records {
                let Some((snapshot, source)) = hosts.get_mut(&start.saturating_add(record.session)) else { continue };
                // A record at the position of a snapshot can be newer than the snapshot.
                if !(*snapshot..=at).contains(&first.saturating_add(record.delay)) {
                    continue;
                }
                if self.unpacker.count(size_of::<Piece>()).is_none() {
                    unreadable = Some(position);
                    break;
                }
                source.0.push(Piece { row: row.bytes.clone(), range: record.entries.clone() });
            }
        }
        hosts.retain(|_, (snapshot, _)| unreadable.is_none_or(|position| position < *snapshot));
        Ok(())
    }

    /// `None` if the row is missing, malformed or too large.
    fn row(&mut self, key: RowKey) -> rusqlite::Result<Option<Arc<PlainRow>>> {
        let row = match self.earlier.remove(&key) {
            Some(row) => self.unpacker.count(row.bytes.len() + size_of_val(&*row.records)).map(|()| row),
            None => self.packed(key)?.and_then(|packed| self.unpack(key, &packed)).map(Arc::new),
        };
        self.rows.extend(row.clone().map(|row| (key, row)));
        Ok(row)
    }

    fn unpack(&mut self, key: RowKey, packed: &[u8]) -> Option<PlainRow> {
        let bytes = self.unpacker.unpack(packed)?;
        let counted = |record| self.unpacker.count(size_of::<Record>()).map(|()| record);
        let records = match key {
            RowKey::Snapshot { .. } => Box::default(),
            RowKey::Batch(_) => batch::read(&bytes).map(counted).collect::<Option<_>>()?,
        };
        Some(PlainRow { bytes: Arc::new(bytes), records })
    }

    fn packed(&self, key: RowKey) -> rusqlite::Result<Option<Vec<u8>>> {
        let (sql, values) = match key {
            RowKey::Snapshot { session, position } => {
                ("SELECT entries FROM snapshots WHERE session = ? AND position = ?", &[session, position][..])
            }
            RowKey::Batch(position) => ("SELECT records FROM log WHERE position = ?", &[position][..]),
        };
        self.connection.prepare_cached(sql)?.query_row(rusqlite::params_from_iter(values), |row| row.get(0)).optional()
    }
}
