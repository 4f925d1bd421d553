//! Stores the provisional sightings of usage that has not reached the table yet.
//!
//! Usage is held by the tracker, and can then wait in the observer. Each transaction replaces the list of its sightings, so
//! a connection is either in this list or in a row. The next start adds the list to the rows. Queries never read it.

use std::io::Read;

use foldhash::HashMap;
use rusqlite::{Connection, OptionalExtension};
use serde::{Deserialize, Serialize};
use topology::model::fact::Direction;

use super::End;
use super::observer::Sighting;
use super::schema::{damaged, encode};
use super::stored_map::{Extent, Stored};

/// Maximum number of sightings in the list. They take a few pages of the file.
const SIGHTINGS_MAX: usize = 512;

/// Maximum size of the list after decompression. A real list is far smaller.
const DECOMPRESSED_BYTES_MAX: u64 = 16 << 20;

/// The fastest normal level of zstd.
const COMPRESSION_LEVEL: i32 = 1;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingList {
    pub(super) sightings: Vec<Sighting>,
    /// Whether connections were left out because of [`SIGHTINGS_MAX`].
    pub(super) is_cut: bool,
}

/// The list, and its compressed copy in one row of the table `maps`.
#[derive(Debug)]
pub(super) struct Pending {
    list: PendingList,
    /// Whether `list` is from an earlier run, and has not been added to the rows yet.
    is_from_earlier_run: bool,
    is_unsaved: bool,
}

impl Pending {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        let query = "SELECT value FROM maps WHERE name = 'pending'";
        let bytes: Option<Vec<u8>> = connection.query_row(query, [], |row| row.get(0)).optional()?;
        let list = bytes.map_or_else(|| Some(PendingList::default()), |bytes| PendingList::decompress(&bytes));
        Ok(Self { list: list.ok_or_else(damaged)?, is_from_earlier_run: true, is_unsaved: false })
    }

    pub(super) fn sightings(&self) -> &[Sighting] {
        &self.list.sightings
    }

    /// Returns the list of the earlier run, once. The next transaction removes it from the file.
    pub(super) fn recover(&mut self) -> PendingList {
        if !std::mem::take(&mut self.is_from_earlier_run) {
            return PendingList::default();
        }
        self.is_unsaved = !self.list.sightings.is_empty();
        std::mem::take(&mut self.list)
    }

    /// Replaces the list. [`Self::recover`] must have been called before.
    pub(super) fn replace(&mut self, sightings: Vec<Sighting>) {
        let list = PendingList::limited(sightings);
        self.is_unsaved |= list != self.list;
        self.list = list;
    }
}

impl PendingList {
    /// New connections come before mere bytes, and all local ends get equal shares.
    fn limited(sightings: Vec<Sighting>) -> Self {
        if sightings.len() <= SIGHTINGS_MAX {
            return Self { sightings, is_cut: false };
        }
        let mut counts: HashMap<(bool, &End), usize> = HashMap::default();
        let mut ranks = Vec::new();
        for (index, Sighting { key, seen_from, connections, .. }) in sightings.iter().enumerate() {
            let local = if *seen_from == Direction::Outgoing { &key.client } else { &key.server };
            let count = counts.entry((*connections == 0, local)).or_default();
            *count += 1;
            ranks.push((*connections == 0, *count, index));
        }
        ranks.sort_unstable();
        let (kept, left_out) = ranks.split_at(SIGHTINGS_MAX);
        Self {
            sightings: kept.iter().map(|(.., index)| sightings[*index].clone()).collect(),
            is_cut: left_out.iter().any(|(has_only_bytes, ..)| !has_only_bytes),
        }
    }

    fn decompress(bytes: &[u8]) -> Option<Self> {
        ciborium::from_reader(zstd::Decoder::new(bytes).ok()?.take(DECOMPRESSED_BYTES_MAX)).ok()
    }
}

impl Stored for Pending {
    fn has_unsaved(&self, _: Extent) -> bool {
        self.is_unsaved
    }

    fn save(&self, connection: &Connection, _: Extent) -> rusqlite::Result<()> {
        if !self.is_unsaved {
            return Ok(());
        }
        if self.list.sightings.is_empty() {
            return connection.prepare_cached("DELETE FROM maps WHERE name = 'pending'")?.execute([]).map(drop);
        }
        let bytes = zstd::bulk::compress(&encode(&self.list), COMPRESSION_LEVEL)
            .map_err(|error| rusqlite::Error::ToSqlConversionFailure(error.into()))?;
        connection.prepare_cached("INSERT OR REPLACE INTO maps VALUES ('pending', x'', ?)")?.execute([bytes]).map(drop)
    }

    fn mark_saved(&mut self, _: Extent) {
        self.is_unsaved = false;
    }

    fn mark_all_unsaved(&mut self) {
        self.is_unsaved = true;
    }
}
