//! Publishes the facts of this host. If the mesh has no room for all of them, the most important ones are published first.

use std::collections::BTreeSet;

use bytes::Bytes;
use gossip::{EntryKey, PublishError};
use topology::graph::FactChange;
use topology::{FactKey, codec};
use tracing::{debug, warn};

use super::Hub;
use super::adaptive_batch::{BatchOutcome, run_in_adaptive_batches};

/// A change of a fact, and the entry that it becomes in the mesh.
#[derive(Clone, Debug)]
struct EncodedChange {
    key: FactKey,
    change: FactChange,
    entry_key: EntryKey,
    /// `None` removes the entry.
    value: Option<Bytes>,
}

impl Hub {
    /// Publishes all changes. If not all of them fit, removals and new values of published facts come first, and new
    /// facts are deferred. Then as many deferred facts are published as fit, the most important ones first.
    pub(super) fn publish(&mut self) {
        let mut changes: Vec<EncodedChange> = self.local_facts.changes().into_iter().filter_map(encode).collect();
        if self.local_facts.has_deferred() || self.publish_all_or_none(&changes).is_err() {
            let new: Vec<FactKey> =
                changes.extract_if(.., |change| self.is_new_fact(change)).map(|change| change.key).collect();
            self.local_facts.defer(new);
            self.publish_what_fits(changes);
            self.publish_deferred();
        }
        self.local_facts.report_deferred();
    }

    /// Whether this host has not published the fact yet.
    fn is_new_fact(&self, change: &EncodedChange) -> bool {
        let origin = self.mesh.replica().origin(self.mesh.origin().peer);
        let is_known = origin.is_some_and(|origin| origin.get(change.entry_key.as_bytes()).is_some());
        change.value.is_some() && !is_known
    }

    /// Publishes as many of the changes as fit, and defers the rest.
    fn publish_what_fits(&mut self, changes: Vec<EncodedChange>) {
        let mut published = 0;
        run_in_adaptive_batches(changes.len(), |count| {
            let next = &changes[published..changes.len().min(published + count)];
            let outcome = self.publish_batch(next);
            if outcome == BatchOutcome::AllPublished {
                published += next.len();
            }
            outcome
        });
        self.local_facts.defer(changes.into_iter().skip(published).map(|change| change.key));
    }

    /// Publishes as many of the deferred facts as fit.
    fn publish_deferred(&mut self) {
        run_in_adaptive_batches(1, |count| {
            let next: Vec<EncodedChange> =
                self.local_facts.take_deferred(count).into_iter().filter_map(encode).collect();
            let outcome = self.publish_batch(&next);
            if outcome == BatchOutcome::DidNotFit {
                self.local_facts.defer(next.into_iter().map(|change| change.key));
            }
            outcome
        });
    }

    fn publish_batch(&mut self, changes: &[EncodedChange]) -> BatchOutcome {
        if changes.is_empty() {
            return BatchOutcome::NothingLeft;
        }
        match self.publish_all_or_none(changes) {
            Ok(()) => BatchOutcome::AllPublished,
            Err(error) => {
                debug!(%error, count = changes.len(), "facts do not fit");
                BatchOutcome::DidNotFit
            }
        }
    }

    /// Publishes all of the changes or none, and applies them to this host's own map.
    fn publish_all_or_none(&mut self, changes: &[EncodedChange]) -> Result<(), PublishError> {
        let entries = changes.iter().map(|change| (change.entry_key.clone(), change.value.clone()));
        let Some(interval) = self.mesh.publish(self.now(), entries)? else { return Ok(()) };
        // Facts that are the same as before are not in the interval.
        let changed: BTreeSet<&EntryKey> = interval.changes().iter().map(|entry| &entry.key).collect();
        let changes = changes.iter().filter(|change| changed.contains(&change.entry_key));
        let changes = changes.map(|change| change.change.clone()).collect();
        let host = self.host_id(interval.origin().peer);
        self.apply(&host, changes);
        Ok(())
    }
}

/// Encodes a change for the mesh. A fact that is too long is removed from the mesh, because no peer would accept the new
/// value, and the old value is outdated.
fn encode(change: FactChange) -> Option<EncodedChange> {
    let (key, value) = match &change {
        FactChange::Put(fact) => (fact.key(), Some(Bytes::from(codec::encode(fact)))),
        FactChange::Remove(key) => (key.clone(), None),
    };
    let entry_key = match EntryKey::new(key.to_string().as_bytes()) {
        Ok(entry_key) => entry_key,
        Err(error) => {
            warn!(%key, %error, "fact left out");
            return None;
        }
    };
    if let Some(value) = &value
        && value.len() > codec::VALUE_BYTES_MAX
    {
        warn!(%key, bytes = value.len(), "fact too long, left out");
        return Some(EncodedChange { change: FactChange::Remove(key.clone()), key, entry_key, value: None });
    }
    Some(EncodedChange { key, change, entry_key, value })
}
