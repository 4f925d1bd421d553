//! The encoded entries of a host at one moment, and their differences to another moment. No fact is decoded here.

use std::ops::Range;
use std::sync::Arc;

use foldhash::{HashMap, HashMapExt as _};

use super::entries::{self, Entry};

/// The usual size of an entry.
const ENTRY_BYTES: usize = 100;

/// The entries of a host at one moment: its snapshots, followed by its records. The last value of a key counts.
#[derive(Default, PartialEq)]
pub(super) struct HostSource(pub(super) Vec<Piece>);

/// Entries in a decompressed row.
pub(super) struct Piece {
    pub(super) row: Arc<Vec<u8>>,
    pub(super) range: Range<usize>,
}

impl Piece {
    pub(super) fn whole(row: Arc<Vec<u8>>) -> Self {
        Self { range: 0..row.len(), row }
    }

    fn bytes(&self) -> &[u8] {
        &self.row[self.range.clone()]
    }
}

impl PartialEq for Piece {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.bytes(), other.bytes()) || self.bytes() == other.bytes()
    }
}

impl HostSource {
    /// A host of which only the name is known.
    pub(super) fn unknown(name: &str) -> Self {
        Self(vec![Piece::whole(Arc::new(entries::of_unknown_host(name)))])
    }

    /// The entries that turn `old` into this host. Each key occurs at most once.
    ///
    /// Near moments begin with the same pieces, so only the keys in the other pieces can differ. A step forward reads no shared piece.
    pub(super) fn changes_since<'a>(&'a self, old: &'a Self) -> Vec<Entry<'a>> {
        let shared = self.0.iter().zip(&old.0).take_while(|(new, old)| new == old).count();
        let mut changes = Changes::for_pieces(&self.0[shared..]);
        read_pieces(&self.0[shared..]).for_each(|(key, value)| changes.of(key).new = value);
        let new_keys = changes.list.len();
        read_pieces(&old.0[shared..]).for_each(|(key, value)| changes.of(key).old = Some(value));
        // The keys that only the old pieces have get their values from the shared pieces.
        if changes.list.len() > new_keys {
            for (key, value) in read_pieces(&self.0[..shared]) {
                if let Some(index) = changes.indexes.get(key).filter(|index| **index >= new_keys) {
                    changes.list[*index].new = value;
                }
            }
        }
        changes
            .list
            .into_iter()
            .filter(|change| change.old != Some(change.new))
            .map(|change| (change.key, change.new))
            .collect()
    }
}

fn read_pieces(pieces: &[Piece]) -> impl Iterator<Item = Entry<'_>> {
    pieces.iter().flat_map(|piece| entries::read(piece.bytes()))
}

/// The keys that may differ between two moments. They keep the order of the snapshot, because sorted facts are faster to store.
struct Changes<'a> {
    list: Vec<Change<'a>>,
    indexes: HashMap<&'a [u8], usize>,
}

struct Change<'a> {
    key: &'a [u8],
    /// `None` if it was not looked up.
    old: Option<&'a [u8]>,
    new: &'a [u8],
}

impl<'a> Changes<'a> {
    /// Has room for the entries of the largest piece, which is usually a snapshot.
    fn for_pieces(pieces: &[Piece]) -> Self {
        let entries = pieces.iter().map(|piece| piece.range.len() / ENTRY_BYTES).max().unwrap_or(0);
        Self { list: Vec::with_capacity(entries), indexes: HashMap::with_capacity(entries) }
    }

    fn of(&mut self, key: &'a [u8]) -> &mut Change<'a> {
        let index = *self.indexes.entry(key).or_insert(self.list.len());
        if index == self.list.len() {
            self.list.push(Change { key, old: None, new: &[] });
        }
        &mut self.list[index]
    }
}
