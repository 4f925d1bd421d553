//! The relations that were used in the last minutes, and their journal.
//!
//! To update hundreds of rows in each commit would write hundreds of pages. So a commit writes only the rows that have changed in
//! more than their [`Counters`], which happens about once an hour. The counters of all used relations go into one row of the table
//! `journal`. A *fold* ([`Extent::All`]) writes all rows, and empties the journal and this cache. After a restart, the journal fills
//! the cache again.
//!
//! The journal has totals and no increments. So it does no harm if a transaction is in the file twice.

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;

use foldhash::HashMap;
use rusqlite::Connection;

use super::End;
use super::row::{Class, Row, RowHead, RowKey};
use super::schema::{decode, encode, next_id};
use super::stored_map::{Extent, Stored};
use super::usage::{Counters, Usage};

/// The cache asks for a fold if it has this number of relations.
const RELATIONS_FOR_FOLD: usize = 2048;

/// Maximum number of relations of one local end and direction. So a flood at one end leaves room for the others.
const RELATIONS_PER_END_MAX: usize = 2 * RELATIONS_FOR_FOLD;

/// Maximum number of relations.
const RELATIONS_MAX: usize = 3 * RELATIONS_FOR_FOLD;

/// About the size of one relation in the journal.
const JOURNAL_BYTES_PER_RELATION: u64 = 24;

/// The part of a relation that the next commit must write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Unsaved {
    Nothing,
    Counters,
    Row,
}

#[derive(Debug)]
struct Cached {
    /// `None` until the table has been searched for the relation. Until then, `usage` has only the newest use.
    head: Option<RowHead>,
    usage: Usage,
    unsaved: Unsaved,
    /// Whether the row in the table has older values.
    is_row_outdated: bool,
    /// Whether the relation has probably begun before the first start.
    is_baseline: bool,
}

/// A relation that the table does not have.
#[derive(Debug)]
pub(super) struct UnknownRelation<'a> {
    pub(super) key: &'a RowKey,
    pub(super) usage: &'a Usage,
    /// See [`RelationCache::add`].
    pub(super) is_baseline: bool,
    /// Whether this is the server's row, and the client is on this host and has a row too.
    pub(super) is_second_row: bool,
}

#[derive(Debug)]
pub(super) struct RelationCache {
    relations: HashMap<RowKey, Cached>,
    /// Number of outgoing and of incoming relations of each local end.
    counts: HashMap<End, [usize; 2]>,
    next_id: i64,
    journal_bytes: u64,
}

impl RelationCache {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        let next_id = next_id(connection, "relations")?;
        let mut cache = Self { relations: HashMap::default(), counts: HashMap::default(), next_id, journal_bytes: 0 };
        let mut newest = BTreeMap::new();
        let mut query = connection.prepare("SELECT counters FROM journal ORDER BY id")?;
        for entry in query.query_map([], |row| decode::<Vec<(i64, Counters)>>(row, 0))? {
            let entry = entry?;
            cache.journal_bytes += JOURNAL_BYTES_PER_RELATION * entry.len() as u64;
            newest.extend(entry);
        }
        for (id, counters) in newest {
            // The row may have been deleted. No other row may get its id while the journal has it.
            cache.next_id = cache.next_id.max(id.min(i64::MAX / 2) + 1);
            let Some(Row { head, key, mut usage }) = Row::select(connection, "id = ?", [id])?.pop() else { continue };
            let is_row_outdated = std::mem::replace(&mut usage.counters, counters) != counters;
            let cached =
                Cached { head: Some(head), usage, unsaved: Unsaved::Nothing, is_row_outdated, is_baseline: false };
            cache.relations.insert(key, cached);
        }
        Ok(cache)
    }

    /// Adds the newest use of a relation. `is_baseline` says that it has probably begun before the first start. Returns `false` if
    /// there is no room for it.
    pub(super) fn add(&mut self, key: RowKey, usage: Usage, is_baseline: bool) -> bool {
        let is_full = self.relations.len() >= RELATIONS_MAX;
        match self.relations.entry(key) {
            Entry::Occupied(entry) => {
                let cached = entry.into_mut();
                let unsaved = if cached.usage.add(usage) { Unsaved::Row } else { Unsaved::Counters };
                (cached.unsaved, cached.is_row_outdated) = (cached.unsaved.max(unsaved), true);
            }
            Entry::Vacant(_) if is_full => return false,
            Entry::Vacant(entry) => {
                let key = entry.key();
                let count = &mut self.counts.entry(key.local().clone()).or_default()[usize::from(key.is_incoming)];
                if *count >= RELATIONS_PER_END_MAX {
                    return false;
                }
                *count += 1;
                entry.insert(Cached { head: None, usage, unsaved: Unsaved::Row, is_row_outdated: true, is_baseline });
            }
        }
        true
    }

    /// Searches the table for the relations that have entered the cache. For each one that is not found, the oldest first, `admit`
    /// returns its class and [`RowHead::is_new_outside`].
    pub(super) fn look_up(
        &mut self,
        connection: &Connection,
        mut admit: impl FnMut(UnknownRelation<'_>) -> rusqlite::Result<(Class, bool)>,
    ) -> rusqlite::Result<()> {
        let mut unknown = Vec::new();
        for (key, cached) in self.relations.iter_mut().filter(|(_, cached)| cached.head.is_none()) {
            let Some(row) = Row::find(connection, key)? else {
                unknown.push((cached.usage.first_seen, key.relation.clone(), key.is_incoming));
                continue;
            };
            let newest = std::mem::replace(&mut cached.usage, row.usage);
            cached.unsaved = if cached.usage.add(newest) { Unsaved::Row } else { Unsaved::Counters };
            cached.head = Some(row.head);
        }
        unknown.sort_unstable();
        for (_, relation, is_incoming) in unknown {
            let outgoing = RowKey { relation, is_incoming: false };
            let is_second_row = is_incoming && self.relations.contains_key(&outgoing);
            let key = RowKey { is_incoming, ..outgoing };
            let cached = self.relations.get_mut(&key).expect("the key is from this map");
            // The probe does not count the connections that were open at its start.
            cached.usage.counters.connections = cached.usage.counters.connections.max(1);
            let usage = &cached.usage;
            let is_baseline = cached.is_baseline;
            let (class, is_new_outside) = admit(UnknownRelation { key: &key, usage, is_baseline, is_second_row })?;
            cached.head = Some(RowHead { id: self.next_id, class, is_new_outside });
            self.next_id += 1;
        }
        Ok(())
    }

    /// The current usage of a relation, if it is newer than its row.
    pub(super) fn usage(&self, key: &RowKey) -> Option<&Usage> {
        self.relations.get(key).filter(|cached| cached.head.is_some()).map(|cached| &cached.usage)
    }

    /// Whether a search in the table would miss a relation.
    pub(super) fn has_unsaved_rows(&self) -> bool {
        self.relations.values().any(|cached| cached.unsaved == Unsaved::Row)
    }

    /// Whether the cache or the journal is so large that the next commit should be a fold.
    pub(super) fn needs_fold(&self, journal_bytes_max: u64) -> bool {
        self.relations.len() >= RELATIONS_FOR_FOLD || self.journal_bytes >= journal_bytes_max
    }
}

/// [`RelationCache::look_up`] must have succeeded before a save.
impl Stored for RelationCache {
    fn has_unsaved(&self, extent: Extent) -> bool {
        self.relations.values().any(|cached| cached.unsaved != Unsaved::Nothing || extent == Extent::All)
    }

    fn save(&self, connection: &Connection, extent: Extent) -> rusqlite::Result<()> {
        let mut counters = Vec::new();
        for (key, cached) in &self.relations {
            let Some(head) = cached.head else { continue };
            if cached.unsaved == Unsaved::Row || (extent == Extent::All && cached.is_row_outdated) {
                Row::write(connection, head, key, &cached.usage)?;
            }
            // Written rows are in the journal too, because it may have older counters of them.
            counters.extend((cached.unsaved != Unsaved::Nothing).then_some((head.id, cached.usage.counters)));
        }
        if extent == Extent::All {
            connection.execute("DELETE FROM journal", [])?;
        } else if !counters.is_empty() {
            connection.prepare_cached("INSERT INTO journal (counters) VALUES (?)")?.execute([encode(&counters)])?;
        }
        Ok(())
    }

    fn mark_saved(&mut self, extent: Extent) {
        if extent == Extent::All {
            (self.relations, self.counts, self.journal_bytes) = Default::default();
        }
        for cached in self.relations.values_mut().filter(|cached| cached.unsaved != Unsaved::Nothing) {
            cached.is_row_outdated = cached.unsaved != Unsaved::Row;
            cached.unsaved = Unsaved::Nothing;
            self.journal_bytes += JOURNAL_BYTES_PER_RELATION;
        }
    }

    fn mark_all_unsaved(&mut self) {
        for cached in self.relations.values_mut() {
            (cached.unsaved, cached.is_row_outdated) = (Unsaved::Row, true);
        }
    }
}
