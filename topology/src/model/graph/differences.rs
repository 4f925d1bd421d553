//! Compares two versions of a host's graph. Maps and facts that both versions share are not read.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{FactMap, HostGraph};
use crate::model::fact::Fact;
use crate::model::key::FactKey;

impl HostGraph {
    /// The keys of the facts that were added, changed or removed since `earlier`.
    #[must_use]
    pub fn changed_keys(&self, earlier: &Self) -> Vec<FactKey> {
        let mut keys = Vec::new();
        keys.extend((self.host != earlier.host).then_some(FactKey::Host));
        keys.extend((self.services != earlier.services).then_some(FactKey::Services));
        keys.extend((self.status != earlier.status).then_some(FactKey::Status));
        compare_maps(&earlier.containers, &self.containers, |id| keys.push(FactKey::Container(id.clone())));
        compare_maps(&earlier.images, &self.images, |id| keys.push(FactKey::Image(id.clone())));
        compare_maps(&earlier.processes, &self.processes, |id| keys.push(FactKey::Process(*id)));
        compare_maps(&earlier.listeners, &self.listeners, |key| keys.push(FactKey::Listener(*key)));
        compare_maps(&earlier.unix_listeners, &self.unix_listeners, |at| keys.push(FactKey::UnixListener(*at)));
        compare_maps(&earlier.symptoms, &self.symptoms, |serial| keys.push(FactKey::Symptom(*serial)));
        compare_maps(&earlier.silences, &self.silences, |key| keys.push(FactKey::Silence(*key)));
        compare_maps(&earlier.namespaces, &self.namespaces, |netns| keys.push(FactKey::Namespace(*netns)));
        compare_maps(&earlier.names, &self.names, |address| keys.push(FactKey::RemoteName(*address)));
        compare_maps(&earlier.members, &self.members, |id| keys.push(FactKey::Member(id.clone())));
        compare_maps(&earlier.pods, &self.pods, |number| keys.push(FactKey::Pod(*number)));
        compare_maps(&earlier.objects, &self.objects, |number| keys.push(FactKey::Object(*number)));
        compare_maps(&earlier.complete_sets, &self.complete_sets, |id| keys.push(FactKey::CompleteSet(id.clone())));
        if !self.flows.is_shared_with(&earlier.flows) {
            let [old, new] = [earlier, self].map(|graph| graph.flows.values().map(|flow| (&flow.key, flow)));
            compare(old, new, |key| keys.push(FactKey::Flow(*key)));
        }
        keys
    }

    /// A copy of the fact with this key. `None` for the summary, because it is not part of the graph.
    #[must_use]
    pub fn fact(&self, key: &FactKey) -> Option<Fact> {
        fn copy<K: Ord, V: Clone>(map: &FactMap<K, V>, key: &K) -> Option<V> {
            map.get(key).map(|value| V::clone(value))
        }
        match key {
            FactKey::Host => Some(Fact::Host((*self.host).clone())),
            FactKey::Services => Some(Fact::Services((*self.services).clone())),
            FactKey::Status => Some(Fact::Status((*self.status).clone())),
            FactKey::Container(id) => copy(&self.containers, id).map(Fact::Container),
            FactKey::Image(id) => copy(&self.images, id).map(Fact::Image),
            FactKey::Process(id) => copy(&self.processes, id).map(Fact::Process),
            FactKey::Listener(key) => copy(&self.listeners, key).map(Fact::Listener),
            FactKey::UnixListener(address) => copy(&self.unix_listeners, address).map(Fact::UnixListener),
            FactKey::Symptom(serial) => copy(&self.symptoms, serial).map(Fact::Symptom),
            FactKey::Silence(key) => copy(&self.silences, key).map(Fact::Silence),
            FactKey::Namespace(netns) => copy(&self.namespaces, netns).map(Fact::Namespace),
            FactKey::RemoteName(address) => copy(&self.names, address).map(Fact::RemoteName),
            FactKey::Flow(key) => self.flows.get(key).cloned().map(Fact::Flow),
            FactKey::Member(id) => copy(&self.members, id).map(Fact::Member),
            FactKey::Pod(number) => copy(&self.pods, number).map(Fact::Pod),
            FactKey::Object(number) => copy(&self.objects, number).map(Fact::Object),
            FactKey::CompleteSet(id) => copy(&self.complete_sets, id).map(Fact::CompleteSet),
            FactKey::Summary => None,
        }
    }
}

/// `V: Eq` lets `Arc` compare the pointers first.
fn compare_maps<K: Ord, V: Eq>(old: &FactMap<K, V>, new: &FactMap<K, V>, differs: impl FnMut(&K)) {
    if !Arc::ptr_eq(old, new) {
        compare(old.iter(), new.iter(), differs);
    }
}

/// Calls `differs` for each key that has different values in two sorted lists, or that only one of them has.
fn compare<'a, K: Ord + 'a, V: Eq + 'a>(
    mut old: impl Iterator<Item = (&'a K, &'a V)>,
    mut new: impl Iterator<Item = (&'a K, &'a V)>,
    mut differs: impl FnMut(&K),
) {
    let (mut next_old, mut next_new) = (old.next(), new.next());
    while let (Some((old_key, old_value)), Some((new_key, new_value))) = (next_old, next_new) {
        let order = old_key.cmp(new_key);
        if order.is_ne() || old_value != new_value {
            differs(if order == Ordering::Less { old_key } else { new_key });
        }
        if order.is_le() {
            next_old = old.next();
        }
        if order.is_ge() {
            next_new = new.next();
        }
    }
    next_old.into_iter().chain(old).chain(next_new).chain(new).for_each(|(key, _)| differs(key));
}
