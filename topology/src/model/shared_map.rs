//! A sorted map whose versions share memory. Readers keep old versions of the cluster while the writer changes it.
//!
//! The entries are in sorted chunks, like the leaves of a B-tree with two levels. A change copies its chunk and the list of chunks.
//! Persistent maps with one node for each entry need more memory, are slower to iterate, and cannot list the differences of two versions.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// Maximum number of entries in a chunk.
const CHUNK_MAX: usize = 32;

/// A chunk grows to the next multiple of this number of entries. Doubling would waste too much memory.
const GROWTH: usize = 4;

/// An entry of a [`SharedMap`]: a pair, or a value that contains its key.
pub trait MapEntry: Clone {
    /// The key that orders the entries.
    type Key: Ord;
    /// The result of a lookup.
    type Value;

    /// Its key.
    fn key(&self) -> &Self::Key;
    /// Its value.
    fn value(&self) -> &Self::Value;
}

impl<K: Ord + Clone, V: Clone> MapEntry for (K, V) {
    type Key = K;
    type Value = V;

    fn key(&self) -> &K {
        &self.0
    }

    fn value(&self) -> &V {
        &self.1
    }
}

/// A sorted map. A clone takes constant time, and shares all chunks that neither map changes.
#[derive(Clone)]
pub struct SharedMap<E> {
    /// No chunk is empty.
    chunks: Arc<Vec<Arc<Vec<E>>>>,
    len: usize,
}

impl<E: MapEntry> SharedMap<E> {
    /// Number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The value with this key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&E::Value>
    where
        E::Key: Borrow<Q>,
    {
        self.find(key).ok().map(|(chunk, at)| self.chunks[chunk][at].value())
    }

    /// Whether an entry has this key.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        E::Key: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    /// Keys and values, in the order of the keys.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&E::Key, &E::Value)> + Clone {
        self.entries().map(|entry| (entry.key(), entry.value()))
    }

    /// The keys in their order.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &E::Key> + Clone {
        self.entries().map(E::key)
    }

    /// The values, in the order of their keys.
    pub fn values(&self) -> impl ExactSizeIterator<Item = &E::Value> + Clone {
        self.entries().map(E::value)
    }

    /// The entries whose keys begin with `prefix`. `prefix_of` must return the part of a key that is compared first.
    pub fn with_prefix<P: Ord + Clone>(
        &self,
        prefix: P,
        prefix_of: impl Fn(&E::Key) -> P + Clone,
    ) -> impl Iterator<Item = &E> + Clone {
        let (chunk, at) = self.partition_point(|key| prefix_of(key) < prefix);
        let rest = self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter()).skip(at);
        rest.take_while(move |entry| prefix_of(entry.key()) == prefix)
    }

    /// The value with the greatest key that is not greater than `key`.
    pub(crate) fn last_up_to(&self, key: &E::Key) -> Option<&E::Value> {
        match self.partition_point(|other| other <= key) {
            (chunk, 0) => self.chunks[chunk.checked_sub(1)?].last(),
            (chunk, at) => self.chunks[chunk].get(at - 1),
        }
        .map(E::value)
    }

    /// Whether one map is an unchanged clone of the other.
    #[must_use]
    pub fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.chunks, &other.chunks)
    }

    /// Stores an entry, and returns whether the map has changed.
    pub(crate) fn put(&mut self, entry: E) -> bool
    where
        E: PartialEq,
    {
        let place = self.place_of(entry.key());
        let differs = !place.is_ok_and(|(chunk, at)| self.chunks[chunk][at] == entry);
        if differs {
            self.store(place, entry);
        }
        differs
    }

    /// Stores an entry without a comparison.
    pub fn insert(&mut self, entry: E) {
        self.store(self.place_of(entry.key()), entry);
    }

    /// Inserts several entries in the order of their keys. This is faster, and fills the chunks of a new map completely.
    pub(crate) fn insert_all(&mut self, mut entries: Vec<E>) {
        entries.sort_by(|a, b| a.key().cmp(b.key()));
        entries.into_iter().for_each(|entry| self.insert(entry));
    }

    /// Removes the entry with this key, and returns it.
    pub(crate) fn remove(&mut self, key: &E::Key) -> Option<E> {
        let (chunk, at) = self.find(key).ok()?;
        let chunks = Arc::make_mut(&mut self.chunks);
        let entries = Arc::make_mut(&mut chunks[chunk]);
        let removed = entries.remove(at);
        entries.shrink_to_fit();
        self.len -= 1;
        let first = chunk.saturating_sub(1);
        if entries.is_empty() {
            chunks.remove(chunk);
        } else if let [left, right, ..] = &chunks[first..]
            && left.len() + right.len() <= CHUNK_MAX / 2
        {
            chunks[first] = Arc::new([&left[..], &right[..]].concat());
            chunks.remove(first + 1);
        }
        Some(removed)
    }

    /// The entries that differ between `old` and this map, as `[old, new]`. Shared chunks are not read.
    pub fn differences<'a>(&'a self, old: &'a Self) -> impl Iterator<Item = [Option<&'a E>; 2]>
    where
        E: PartialEq,
    {
        let is_shared = self.is_shared_with(old);
        let mut old = old.entries();
        let mut new = self.entries();
        std::iter::from_fn(move || {
            loop {
                let order = match (old.rest_of_chunk(), new.rest_of_chunk()) {
                    _ if is_shared => return None,
                    ([], []) => return None,
                    (a, b) if std::ptr::eq(a, b) => {
                        old.skip_chunk();
                        new.skip_chunk();
                        continue;
                    }
                    ([a, ..], [b, ..]) => a.key().cmp(b.key()),
                    ([], _) => Ordering::Greater,
                    (_, []) => Ordering::Less,
                };
                let pair = [order.is_le().then(|| old.next()).flatten(), order.is_ge().then(|| new.next()).flatten()];
                if pair[0] != pair[1] {
                    return Some(pair);
                }
            }
        })
    }

    /// The keys of [`Self::differences`].
    pub(crate) fn changed_keys<'a>(&'a self, old: &'a Self) -> impl Iterator<Item = &'a E::Key>
    where
        E: PartialEq,
    {
        self.differences(old).filter_map(|[old, new]| old.or(new)).map(E::key)
    }

    fn entries(&self) -> Entries<'_, E> {
        Entries { chunk: &[], later: self.chunks.iter(), len: self.len }
    }

    /// The place of the first entry whose key is not `is_before`, or else the place after the last entry.
    fn partition_point(&self, is_before: impl Fn(&E::Key) -> bool) -> Place {
        let Some((_, others)) = self.chunks.split_last() else { return (0, 0) };
        let chunk = others.partition_point(|chunk| is_before(chunk[chunk.len() - 1].key()));
        (chunk, self.chunks[chunk].partition_point(|entry| is_before(entry.key())))
    }

    /// Like [`slice::binary_search`].
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Place, Place>
    where
        E::Key: Borrow<Q>,
    {
        let (chunk, at) = self.partition_point(|other| other.borrow().cmp(key).is_lt());
        let found = self.chunks.get(chunk).and_then(|chunk| chunk.get(at));
        if found.is_some_and(|entry| entry.key().borrow() == key) { Ok((chunk, at)) } else { Err((chunk, at)) }
    }

    /// Like [`Self::find`], but looks at the end first. Most entries of a new map arrive in their order.
    fn place_of(&self, key: &E::Key) -> Result<Place, Place> {
        match self.chunks.last() {
            Some(last) if last[last.len() - 1].key() < key => Err((self.chunks.len() - 1, last.len())),
            _ => self.find(key),
        }
    }

    fn store(&mut self, place: Result<Place, Place>, entry: E) {
        let chunks = Arc::make_mut(&mut self.chunks);
        let (Ok((chunk, at)) | Err((chunk, at))) = place;
        self.len += usize::from(place.is_err());
        // Entries that arrive in their order fill the chunks completely.
        if chunks.is_empty() || at == CHUNK_MAX {
            return chunks.push(Arc::new(vec![entry]));
        }
        let entries = Arc::make_mut(&mut chunks[chunk]);
        if place.is_ok() {
            return entries[at] = entry;
        }
        if entries.len() == entries.capacity() {
            entries.reserve_exact(GROWTH - entries.len() % GROWTH);
        }
        entries.insert(at, entry);
        if entries.len() > CHUNK_MAX {
            let half = entries.split_off(CHUNK_MAX / 2);
            entries.shrink_to_fit();
            chunks.insert(chunk + 1, Arc::new(half));
        }
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<(K, V)> {
    /// The value with this key, for changes.
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (chunk, at) = self.find(key).ok()?;
        Some(&mut Arc::make_mut(&mut Arc::make_mut(&mut self.chunks)[chunk])[at].1)
    }
}

impl<E> Default for SharedMap<E> {
    fn default() -> Self {
        Self { chunks: Arc::default(), len: 0 }
    }
}

impl<E: MapEntry + PartialEq> PartialEq for SharedMap<E> {
    fn eq(&self, other: &Self) -> bool {
        self.differences(other).next().is_none()
    }
}

impl<E: MapEntry + fmt::Debug> fmt::Debug for SharedMap<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.entries()).finish()
    }
}

/// The position of a chunk, and a position in it.
type Place = (usize, usize);

#[derive(Clone)]
struct Entries<'a, E> {
    chunk: &'a [E],
    later: std::slice::Iter<'a, Arc<Vec<E>>>,
    len: usize,
}

impl<'a, E> Entries<'a, E> {
    /// Empty only at the end of the map.
    fn rest_of_chunk(&mut self) -> &'a [E] {
        if self.chunk.is_empty() {
            self.chunk = self.later.next().map_or(&[], |chunk| chunk);
        }
        self.chunk
    }

    fn skip_chunk(&mut self) {
        self.len -= std::mem::take(&mut self.chunk).len();
    }
}

impl<'a, E> Iterator for Entries<'a, E> {
    type Item = &'a E;

    fn next(&mut self) -> Option<&'a E> {
        let (first, rest) = self.rest_of_chunk().split_first()?;
        (self.chunk, self.len) = (rest, self.len - 1);
        Some(first)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len, Some(self.len))
    }
}

impl<E> ExactSizeIterator for Entries<'_, E> {}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn all_versions_equal_those_of_a_btree_map(
            // Each step writes or removes a run of keys, so that chunks are split and joined.
            steps in prop::collection::vec((0..300_u16, 1..80_u16, 1..4_usize, prop::option::of(0..2_u8)), 1..20),
        ) {
            let mut map = SharedMap::default();
            let mut model = BTreeMap::new();
            for (first, count, stride, value) in steps {
                let old = map.clone();
                let old_model = model.clone();
                for key in (first..first + count).step_by(stride) {
                    match value {
                        Some(value) => prop_assert_eq!(map.put((key, value)), model.insert(key, value) != Some(value)),
                        None => prop_assert_eq!(map.remove(&key), model.remove_entry(&key)),
                    }
                }
                prop_assert!(map.iter().eq(&model) && old.iter().eq(&old_model));
                prop_assert_eq!((map.values().len(), map.is_shared_with(&old)), (model.len(), model == old_model));
                prop_assert!((0..400).all(|key| map.get(&key) == model.get(&key)));
                let last_up_to = |key: u16| model.range(..=key).next_back().map(|(_, entry)| entry);
                prop_assert!((0..400).all(|key| map.last_up_to(&key) == last_up_to(key)));
                let group = map.with_prefix(first / 50, |key| key / 50).map(|(key, _)| key);
                prop_assert!(group.eq(model.keys().filter(|key| *key / 50 == first / 50)));
                let keys = BTreeSet::from_iter(model.keys().chain(old_model.keys()));
                prop_assert!(map.changed_keys(&old).eq(keys.into_iter().filter(|key| model.get(key) != old_model.get(key))));
            }
        }
    }

    #[test]
    fn a_change_copies_only_its_chunk() {
        let mut map = SharedMap::default();
        let shared = Arc::new(());
        (0..10_000).for_each(|key| map.insert((key, shared.clone())));
        let _old = map.clone();
        map.remove(&5000);
        assert_eq!(Arc::strong_count(&shared), 10_000 + CHUNK_MAX);
    }
}
