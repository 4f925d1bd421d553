//! Decides when the changes of the local host are published, so that the traffic of each host does not grow with the mesh.
//!
//! Every host receives the changes of all others. So each host may publish only its share of a common [`budget`]. Changes that
//! exceed the share wait here:
//!
//! - The queue holds only the newest change of each key. A value that is removed while it waits is never published.
//! - More important changes go first. Changes with the same [`Priority`] keep their order.
//! - A quarter of the bytes goes to the changes that have waited longest. So every change is published in the end.
//! - A change that would exceed the limits of the origin waits until a removal makes room.
//!
//! The queue has at most one change for each current or published key. Like the mesh, it does no IO and reads no clock.

mod budget;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use crate::mesh::{Mesh, Time};
use crate::{
    EntryChange, EntryKey, Footprint, OriginState, PublishError, ReplicaLimits, VALUE_BYTES_MAX, Version, wire,
};
use budget::Budget;

/// For this many bytes that are published by priority, one byte goes to the oldest change.
const BYTES_PER_OLD_BYTE: i64 = 3;

/// How important a change is. Lower values go first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// A small, regular change that contains its own time. It never waits here, but relays may send it together with other changes.
    Periodic,
    /// People wait for the change. It is sent at once if the budget is not used up.
    Urgent(u8),
    /// A small change that corrects the maps of other hosts. It travels together with others, but it may use the whole budget.
    Correction,
    /// The change travels together with others, and it leaves a part of the budget for the more important ones.
    Lazy,
}

/// The changes that are not published yet.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Number of changes that wait for the budget.
    pub delayed: usize,
    /// Time for which the oldest of them has waited.
    pub delay: Duration,
    /// Number of changes that would exceed the limits of the origin.
    pub without_room: usize,
}

/// The changes that the local host has not published yet, and its budget.
#[derive(Debug)]
pub struct PublishQueue {
    limits: ReplicaLimits,
    budget: Budget,
    /// Each change gets the next number when it enters the queue.
    last_number: u64,
    /// The priority and the number of each change in `delayed` and `without_room`.
    places: BTreeMap<EntryKey, (Priority, u64)>,
    /// The changes that wait for the budget, by their numbers.
    delayed: BTreeMap<u64, WaitingChange>,
    /// The order of `delayed`.
    order: BTreeSet<(Priority, u64)>,
    /// The changes that wait for room, the most important first.
    without_room: BTreeMap<(Priority, u64), WaitingChange>,
    /// Whether a change in `without_room` may fit now.
    may_have_room: bool,
    /// While this is positive, the oldest change goes first. In bytes, times [`BYTES_PER_OLD_BYTE`].
    credit_of_oldest: i64,
}

#[derive(Debug)]
struct WaitingChange {
    key: EntryKey,
    /// `None` removes the entry.
    value: Option<Bytes>,
    priority: Priority,
    since: Time,
}

impl PublishQueue {
    /// An empty queue with a full budget, for a mesh that started at `now` with these limits.
    #[must_use]
    pub fn new(limits: ReplicaLimits, now: Time) -> PublishQueue {
        PublishQueue {
            limits,
            budget: Budget::new(now),
            last_number: 0,
            places: BTreeMap::new(),
            delayed: BTreeMap::new(),
            order: BTreeSet::new(),
            without_room: BTreeMap::new(),
            may_have_room: false,
            credit_of_oldest: 0,
        }
    }

    /// An empty queue with a budget of its own, for the objects of a cluster that this host watches for all others.
    #[must_use]
    pub fn for_cluster_objects(limits: ReplicaLimits, now: Time) -> PublishQueue {
        PublishQueue { budget: Budget::for_cluster_objects(now), ..PublishQueue::new(limits, now) }
    }

    /// The same queue on a host that has used up its whole budget at `now`.
    pub fn with_used_budget(self, now: Time) -> PublishQueue {
        PublishQueue { budget: Budget::used(now), ..self }
    }

    /// Adds a new value (`Some`) or a removal (`None`). If a change of the key waits already, the new change takes its place in the
    /// queue. Call [`Self::publish`] afterwards.
    ///
    /// # Errors
    /// [`PublishError::ValueTooLong`]. The key is removed instead, because its published value is outdated.
    pub fn put(
        &mut self,
        now: Time,
        mesh: &Mesh,
        (key, value): (EntryKey, Option<Bytes>),
        priority: Priority,
    ) -> Result<(), PublishError> {
        if let Some(bytes) = value.as_ref().map(Bytes::len).filter(|bytes| *bytes > VALUE_BYTES_MAX) {
            self.put(now, mesh, (key.clone(), None), priority)?;
            return Err(PublishError::ValueTooLong { key, bytes });
        }
        let published = published(mesh, &key);
        let before = self.take(&key);
        if value.as_deref() != before.as_ref().map_or(published, |(_, before)| before.value.as_deref()) {
            // `scripts/mesh-cost.sh record` reads these lines.
            tracing::trace!(%key, ?priority, bytes = compressed_bytes(&key, value.as_ref()), "change");
        }
        if value.as_deref() == published {
            return Ok(());
        }
        match before {
            Some((number, before)) => {
                self.insert(number, WaitingChange { value, priority: priority.min(before.priority), ..before });
            }
            None => {
                self.last_number += 1;
                self.insert(self.last_number, WaitingChange { key, value, priority, since: now });
            }
        }
        Ok(())
    }

    /// Makes the waiting change of a key at least as important as `priority`. Does nothing if no change of the key waits.
    pub fn raise(&mut self, key: &EntryKey, priority: Priority) {
        if let Some((number, change)) = self.take(key) {
            self.insert(number, WaitingChange { priority: priority.min(change.priority), ..change });
        }
    }

    /// Publishes the changes that the budget allows now. Call this again at [`Self::poll_timeout`].
    pub fn publish(&mut self, now: Time, mesh: &mut Mesh) {
        self.budget.refill(now, mesh.live_peers());
        loop {
            if std::mem::take(&mut self.may_have_room) {
                self.admit(mesh);
            }
            if self.poll_timeout().is_none_or(|due| due > now) {
                return;
            }
            let batch = self.next_batch(mesh);
            let is_urgent = batch.iter().any(|change| matches!(change.priority, Priority::Urgent(_)));
            let changes = batch.into_iter().map(|change| (change.key, change.value));
            match if is_urgent { mesh.publish(now, changes) } else { mesh.publish_lazily(now, changes) } {
                Ok(Some(interval)) => self.budget.pay(|| wire::encode_payload(interval.changes()).len(), is_urgent),
                Ok(None) => {}
                Err(refused) => tracing::error!(%refused, "the mesh refused changes that are within its limits"),
            }
        }
    }

    /// The time at which the next changes can be published. `None` if no change waits for the budget.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.order.first().map(|(priority, _)| self.budget.due(*priority))
    }

    /// The changes that wait.
    #[must_use]
    pub fn backlog(&self, now: Time) -> Backlog {
        let delay = self.delayed.values().next().map_or(Duration::ZERO, |oldest| now.saturating_sub(oldest.since));
        Backlog { delayed: self.delayed.len(), delay, without_room: self.without_room.len() }
    }

    fn insert(&mut self, number: u64, change: WaitingChange) {
        self.places.insert(change.key.clone(), (change.priority, number));
        self.order.insert((change.priority, number));
        self.delayed.insert(number, change);
    }

    fn take(&mut self, key: &EntryKey) -> Option<(u64, WaitingChange)> {
        let place @ (_, number) = self.places.remove(key)?;
        self.order.remove(&place);
        // The changes behind one that has no room may be small enough.
        self.may_have_room |= self.without_room.first_key_value().is_some_and(|(first, _)| *first == place);
        let change = self.delayed.remove(&number).or_else(|| self.without_room.remove(&place))?;
        Some((number, change))
    }

    /// Takes the changes of one publication. They count with their size before compression, so the budget is rarely overdrawn.
    fn next_batch(&mut self, mesh: &Mesh) -> Vec<WaitingChange> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut footprint = footprint(mesh);
        while let Some((number, change)) = self.next_change(bytes) {
            if !self.reserve_room(mesh, &change, &mut footprint) {
                self.places.insert(change.key.clone(), (change.priority, number));
                self.without_room.insert((change.priority, number), change);
                continue;
            }
            bytes += change.bytes();
            self.may_have_room |= published(mesh, &change.key).is_some_and(|old| change.is_smaller_than(old));
            batch.push(change);
        }
        batch
    }

    /// Takes the next change, if the budget allows it after `spent` bytes.
    fn next_change(&mut self, spent: usize) -> Option<(u64, WaitingChange)> {
        let &(priority, most_important) =
            self.order.first().filter(|(priority, _)| self.budget.allows(*priority, spent))?;
        let oldest = *self.delayed.keys().next()?;
        let number = if self.credit_of_oldest > 0 { oldest } else { most_important };
        let (number, change) = self.take(&self.delayed[&number].key.clone())?;
        let bytes = i64::try_from(change.bytes()).unwrap_or(i64::MAX);
        if number != oldest {
            self.credit_of_oldest += bytes;
        } else if change.priority > priority {
            self.credit_of_oldest -= BYTES_PER_OLD_BYTE * bytes;
        } else {
            self.credit_of_oldest = 0;
        }
        Some((number, change))
    }

    /// Lets changes that had no room wait for the budget again, the most important first. Stops at the first change that does not fit.
    /// Otherwise smaller changes would always take the room that becomes free.
    fn admit(&mut self, mesh: &Mesh) {
        let mut footprint = footprint(mesh);
        while self.without_room.values().next().is_some_and(|first| self.reserve_room(mesh, first, &mut footprint))
            && let Some(((_, number), change)) = self.without_room.pop_first()
        {
            self.insert(number, change);
        }
    }

    /// Adds the growth of the origin by a change to `footprint`, if the result is within the limits. The room that a change frees
    /// counts only after its publication, so that [`Self::admit`] gets it first.
    fn reserve_room(&self, mesh: &Mesh, change: &WaitingChange, footprint: &mut Footprint) -> bool {
        let growth = match (published(mesh, &change.key), &change.value) {
            (_, None) => Footprint::default(),
            (None, Some(new)) => Footprint::of(change.key.as_bytes().len(), new.len()),
            (Some(old), Some(new)) => Footprint { entries: 0, bytes: new.len().saturating_sub(old.len()) },
        };
        let mut grown = *footprint;
        grown.add(growth);
        let fits = self.limits.check(mesh.origin().peer, grown, 0).is_ok();
        if fits {
            *footprint = grown;
        }
        fits
    }
}

impl WaitingChange {
    fn bytes(&self) -> usize {
        self.key.as_bytes().len() + self.value.as_ref().map_or(0, Bytes::len)
    }

    fn is_smaller_than(&self, old: &[u8]) -> bool {
        self.value.as_ref().is_none_or(|new| new.len() < old.len())
    }
}

fn local_origin(mesh: &Mesh) -> Option<&OriginState> {
    mesh.replica().origin(mesh.origin().peer)
}

fn published<'a>(mesh: &'a Mesh, key: &EntryKey) -> Option<&'a [u8]> {
    local_origin(mesh)?.get(key.as_bytes())
}

fn footprint(mesh: &Mesh) -> Footprint {
    local_origin(mesh).map_or_default(OriginState::footprint)
}

/// Size of a payload with only this change. 0 for a removal.
fn compressed_bytes(key: &EntryKey, value: Option<&Bytes>) -> usize {
    let change = |value: &Bytes| EntryChange { version: Version(1), key: key.clone(), value: Some(value.clone()) };
    value.map_or(0, |value| wire::encode_payload(&[change(value)]).len())
}
