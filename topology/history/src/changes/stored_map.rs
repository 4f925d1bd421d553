//! A small map that is in memory, and has a copy in the file.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use rusqlite::{Connection, params};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::schema::{decode, encode};

/// A map that remembers which of its entries differ from their rows in the table `maps`.
#[derive(Debug)]
pub(super) struct StoredMap<K, V> {
    name: &'static str,
    entries: BTreeMap<K, V>,
    unsaved: BTreeSet<K>,
}

impl<K, V> Deref for StoredMap<K, V> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.entries
    }
}

impl<K: Ord + Clone + Serialize + DeserializeOwned, V: PartialEq + Serialize + DeserializeOwned> StoredMap<K, V> {
    pub(super) fn load(connection: &Connection, name: &'static str) -> rusqlite::Result<Self> {
        let mut query = connection.prepare("SELECT key, value FROM maps WHERE name = ?")?;
        let entries = query.query_map([name], |row| Ok((decode(row, 0)?, decode(row, 1)?)))?;
        let entries = entries.collect::<Result<_, _>>()?;
        Ok(Self { name, entries, unsaved: BTreeSet::new() })
    }

    pub(super) fn insert(&mut self, key: K, value: V) {
        if self.entries.get(&key) != Some(&value) {
            self.unsaved.insert(key.clone());
            self.entries.insert(key, value);
        }
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let value = self.entries.remove(key)?;
        // While the disk fails, removed keys add up. A row that stays in the file is removed after the next start.
        if self.unsaved.len() < 2 * self.entries.len() + 1024 {
            self.unsaved.insert(key.clone());
        } else {
            self.unsaved.remove(key);
        }
        Some(value)
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&K) -> bool) {
        for key in Vec::from_iter(self.entries.keys().filter(|key| !is_kept(key)).cloned()) {
            self.remove(&key);
        }
    }
}

/// State in memory that has a copy in the file. It writes values and never increments, so a write can be repeated.
pub(super) trait Stored {
    /// Whether a transaction has something to write.
    fn has_unsaved(&self) -> bool;
    /// Writes the unsaved values.
    fn save(&self, connection: &Connection) -> rusqlite::Result<()>;
    /// Called after the transaction of [`Self::save`] has succeeded.
    fn mark_saved(&mut self);
    /// Called if the file has been replaced by an empty one.
    fn mark_all_unsaved(&mut self);
}

impl<K: Ord + Clone + Serialize, V: Serialize> Stored for StoredMap<K, V> {
    fn has_unsaved(&self) -> bool {
        !self.unsaved.is_empty()
    }

    fn save(&self, connection: &Connection) -> rusqlite::Result<()> {
        for key in &self.unsaved {
            match self.entries.get(key) {
                Some(value) => connection
                    .prepare_cached("INSERT OR REPLACE INTO maps VALUES (?, ?, ?)")?
                    .execute(params![self.name, encode(key), encode(value)])?,
                None => connection
                    .prepare_cached("DELETE FROM maps WHERE name = ? AND key = ?")?
                    .execute(params![self.name, encode(key)])?,
            };
        }
        Ok(())
    }

    fn mark_saved(&mut self) {
        self.unsaved.clear();
    }

    fn mark_all_unsaved(&mut self) {
        self.unsaved = self.entries.keys().cloned().collect();
    }
}
