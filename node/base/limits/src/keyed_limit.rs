//! A concurrency limit that counts its permits by key, for example by client.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;

/// Counts the permits of each key, for example of each client. The caller has the policy: it can refuse a permit, or evict another one.
/// Each permit can have a value `V` with which an evicted holder is stopped. Clones share the permits.
#[derive(Debug)]
pub struct KeyedLimit<K, V = ()>(Arc<Mutex<Holders<K, V>>>);

/// The permits that are in use.
#[derive(Debug)]
pub struct Holders<K, V> {
    total: usize,
    /// A newer permit has a higher number.
    last_number: u64,
    by_key: HashMap<K, BTreeMap<u64, V>>,
}

/// A permit of a [`KeyedLimit`]. Dropping it releases it.
#[derive(Debug)]
pub struct Permit<K: Eq + Hash, V = ()> {
    limit: KeyedLimit<K, V>,
    key: K,
    number: u64,
}

impl<K: Clone + Eq + Hash, V> KeyedLimit<K, V> {
    /// Acquires a permit, unless `policy` fails. The limit is locked while `policy` runs.
    ///
    /// # Errors
    /// The error of `policy`.
    pub fn acquire<E>(
        &self,
        key: K,
        value: V,
        policy: impl FnOnce(&mut Holders<K, V>) -> Result<(), E>,
    ) -> Result<Permit<K, V>, E> {
        let mut holders = self.0.lock();
        policy(&mut holders)?;
        holders.total += 1;
        holders.last_number += 1;
        let number = holders.last_number;
        holders.by_key.entry(key.clone()).or_default().insert(number, value);
        Ok(Permit { limit: self.clone(), key, number })
    }

    /// See [`Holders::total`].
    pub fn total(&self) -> usize {
        self.0.lock().total
    }

    /// See [`Holders::of`].
    pub fn of(&self, key: &K) -> usize {
        self.0.lock().of(key)
    }
}

impl<K: Eq + Hash, V> Holders<K, V> {
    /// The number of permits of all keys.
    pub fn total(&self) -> usize {
        self.total
    }

    /// The number of permits of one key.
    pub fn of(&self, key: &K) -> usize {
        self.by_key.get(key).map_or(0, BTreeMap::len)
    }

    /// Each key that has permits, with their number.
    pub fn counts(&self) -> impl Iterator<Item = (&K, usize)> + Clone {
        self.by_key.iter().map(|(key, permits)| (key, permits.len()))
    }

    /// Releases the oldest permit of a key, although its holder still has it. Returns its value.
    pub fn evict_oldest(&mut self, key: &K) -> Option<V> {
        let number = *self.by_key.get(key)?.first_key_value()?.0;
        self.release(key, number)
    }

    fn release(&mut self, key: &K, number: u64) -> Option<V> {
        let permits = self.by_key.get_mut(key)?;
        let value = permits.remove(&number)?;
        if permits.is_empty() {
            self.by_key.remove(key);
        }
        self.total -= 1;
        Some(value)
    }
}

impl<K: Eq + Hash, V> Drop for Permit<K, V> {
    fn drop(&mut self) {
        self.limit.0.lock().release(&self.key, self.number);
    }
}

impl<K, V> Default for KeyedLimit<K, V> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Holders { total: 0, last_number: 0, by_key: HashMap::new() })))
    }
}

impl<K, V> Clone for KeyedLimit<K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_evicted_permit_is_released_once_and_keys_without_permits_are_forgotten() {
        let limit = KeyedLimit::default();
        let [oldest, newest] = [1, 2].map(|value| limit.acquire("a", value, |_| Ok::<_, ()>(())));
        assert!(limit.acquire("b", 3, |_| Err(())).is_err());
        let other =
            limit.acquire("b", 4, |holders| holders.evict_oldest(&"a").filter(|value| *value == 1).map(drop).ok_or(()));
        drop(oldest);
        assert_eq!((limit.of(&"a"), limit.of(&"b"), limit.total()), (1, 1, 2));
        drop((newest, other));
        assert_eq!((limit.total(), limit.0.lock().by_key.len()), (0, 0));
    }
}
