//! The flows of a host, in one sorted list. Most facts are flows, and each change of a host reads all of them. A list is faster to
//! read and to copy than a tree of pointers, and it takes half the memory.

use std::sync::Arc;

use crate::model::fact::{Flow, FlowKey};

/// The flows of one host, in the order of their keys. A clone shares them.
#[derive(Clone, Debug, Default)]
pub struct FlowTable(Arc<Vec<Flow>>);

/// A flow that is stored, or with `None`, a flow that is removed.
pub(super) type FlowChange = (FlowKey, Option<Flow>);

impl FlowTable {
    /// All flows, in the order of their keys.
    pub fn values(&self) -> std::slice::Iter<'_, Flow> {
        self.0.iter()
    }

    /// The flow with this key.
    #[must_use]
    pub fn get(&self, key: &FlowKey) -> Option<&Flow> {
        self.0.binary_search_by(|flow| flow.key.cmp(key)).ok().map(|at| &self.0[at])
    }

    /// Whether one table is a clone of the other.
    pub(super) fn is_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Applies changes, and returns whether a flow differs now. If a key occurs twice, the later change counts. If a flow differs,
    /// the whole list is copied. So the caller should pass all its changes together.
    pub(super) fn apply(&mut self, mut changes: Vec<FlowChange>) -> bool {
        changes.reverse();
        changes.sort_by_cached_key(|(key, _)| *key);
        changes.dedup_by_key(|(key, _)| *key);
        let mut length = self.0.len();
        changes.retain(|(key, new)| {
            let old = self.get(key);
            length = length + usize::from(new.is_some()) - usize::from(old.is_some());
            old != new.as_ref()
        });
        if changes.is_empty() {
            return false;
        }
        let (mut merged, mut rest) = (Vec::with_capacity(length), self.0.as_slice());
        for (key, new) in changes {
            merged.extend_from_slice(rest.split_off(..rest.partition_point(|flow| flow.key < key)).unwrap_or_default());
            if rest.first().is_some_and(|old| old.key == key) {
                rest = &rest[1..];
            }
            merged.extend(new);
        }
        merged.extend_from_slice(rest);
        self.0 = Arc::new(merged);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::model::fact::{Direction, FlowOwner, Protocol};
    use crate::model::id::{Netns, Timestamp};

    fn change((port, serial): (u16, Option<u32>)) -> FlowChange {
        let (owner, remote) = (FlowOwner::Netns(Netns(1)), [10, 0, 0, 1].into());
        let key = FlowKey { owner, direction: Direction::Outgoing, protocol: Protocol::Tcp, remote, port };
        (key, serial.map(|serial| Flow::new(key, serial, Netns(1), Timestamp(0))))
    }

    proptest! {
        #[test]
        fn a_table_has_the_same_flows_as_a_map(
            batches in prop::collection::vec(prop::collection::vec((0..12_u16, prop::option::of(0..2_u32)), 0..8), 1..20),
        ) {
            let (mut table, mut map) = (FlowTable::default(), BTreeMap::new());
            for batch in batches {
                let (changes, before): (Vec<_>, _) = (batch.into_iter().map(change).collect(), map.clone());
                for (key, flow) in changes.clone() {
                    match flow {
                        Some(flow) => map.insert(key, flow),
                        None => map.remove(&key),
                    };
                }
                prop_assert_eq!(table.apply(changes), map != before);
                prop_assert!(table.values().eq(map.values()));
            }
        }
    }
}
