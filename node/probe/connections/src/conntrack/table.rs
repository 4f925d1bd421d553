//! The conntrack entries of one dump. An entry is found by the addresses of a socket. This module does no IO.

use std::hash::BuildHasher as _;

use flows::{AddressTranslation, SocketAddresses};
use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::{ConntrackEntry, ConntrackTuple};

/// The entries of one network namespace.
#[derive(Debug, Default)]
pub(super) struct ConntrackTable {
    entries: Vec<ConntrackEntry>,
    /// The positions of the translated entries, under the hashes of both their tuples. Tuples as keys would take ten times the memory.
    positions: HashTable<usize>,
    hasher: RandomState,
}

impl ConntrackTable {
    pub(super) fn new(entries: Vec<ConntrackEntry>) -> Self {
        let hasher = RandomState::default();
        let translated = || entries.iter().enumerate().filter(|(_, entry)| entry.is_translated());
        let mut positions = HashTable::with_capacity(2 * translated().count());
        for (position, entry) in translated() {
            for tuple in [entry.original, entry.reply] {
                positions.insert_unique(hasher.hash_one(tuple), position, |_| unreachable!("the table has room"));
            }
        }
        Self { entries, positions, hasher }
    }

    /// `None` if the dump has no translated entry for this socket.
    pub(super) fn translation(&self, socket: SocketAddresses) -> Option<AddressTranslation> {
        let mut candidates = self.positions.iter_hash(self.hasher.hash_one(ConntrackTuple::sent_by(socket)));
        candidates.find_map(|position| self.entries[*position].translation(socket))
    }

    pub(super) fn entries(&self) -> &[ConntrackEntry] {
        &self.entries
    }
}
