//! Compares two versions of a host's graph. Maps and facts that both versions share are not read.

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
        keys.extend((self.expected != earlier.expected).then_some(FactKey::Expected));
        keys.extend((self.status != earlier.status).then_some(FactKey::Status));
        keys.extend(self.containers.changed_keys(&earlier.containers).cloned().map(FactKey::Container));
        keys.extend(self.images.changed_keys(&earlier.images).cloned().map(FactKey::Image));
        keys.extend(self.processes.changed_keys(&earlier.processes).copied().map(FactKey::Process));
        keys.extend(self.listeners.changed_keys(&earlier.listeners).copied().map(FactKey::Listener));
        keys.extend(self.unix_listeners.changed_keys(&earlier.unix_listeners).copied().map(FactKey::UnixListener));
        keys.extend(self.symptoms.changed_keys(&earlier.symptoms).copied().map(FactKey::Symptom));
        keys.extend(self.workloads.changed_keys(&earlier.workloads).copied().map(FactKey::Workload));
        keys.extend(self.silences.changed_keys(&earlier.silences).copied().map(FactKey::Silence));
        keys.extend(self.sites.changed_keys(&earlier.sites).copied().map(FactKey::Site));
        keys.extend((self.monitoring != earlier.monitoring).then_some(FactKey::Monitoring));
        keys.extend(self.notifiers.changed_keys(&earlier.notifiers).copied().map(FactKey::Notifier));
        keys.extend(self.namespaces.changed_keys(&earlier.namespaces).copied().map(FactKey::Namespace));
        keys.extend(self.names.changed_keys(&earlier.names).copied().map(FactKey::RemoteName));
        keys.extend(self.members.changed_keys(&earlier.members).cloned().map(FactKey::Member));
        keys.extend(self.pods.changed_keys(&earlier.pods).copied().map(FactKey::Pod));
        keys.extend(self.objects.changed_keys(&earlier.objects).copied().map(FactKey::Object));
        keys.extend(self.complete_sets.changed_keys(&earlier.complete_sets).cloned().map(FactKey::CompleteSet));
        keys.extend(self.flows.changed_keys(&earlier.flows).copied().map(FactKey::Flow));
        keys
    }

    /// A copy of the fact with this key. `None` for the summary, because it is not part of the graph.
    #[must_use]
    pub fn fact(&self, key: &FactKey) -> Option<Fact> {
        fn copy<K: Ord + Clone, V: Clone>(map: &FactMap<K, V>, key: &K) -> Option<V> {
            map.get(key).map(|value| V::clone(value))
        }
        match key {
            FactKey::Host => Some(Fact::Host((*self.host).clone())),
            FactKey::Expected => self.expected.map(Fact::Expected),
            FactKey::Services => Some(Fact::Services((*self.services).clone())),
            FactKey::Status => Some(Fact::Status((*self.status).clone())),
            FactKey::Container(id) => copy(&self.containers, id).map(Fact::Container),
            FactKey::Image(id) => copy(&self.images, id).map(Fact::Image),
            FactKey::Process(id) => copy(&self.processes, id).map(Fact::Process),
            FactKey::Listener(key) => copy(&self.listeners, key).map(Fact::Listener),
            FactKey::UnixListener(address) => copy(&self.unix_listeners, address).map(Fact::UnixListener),
            FactKey::Symptom(serial) => copy(&self.symptoms, serial).map(Fact::Symptom),
            FactKey::Workload(key) => copy(&self.workloads, key).map(Fact::Workload),
            FactKey::Silence(key) => copy(&self.silences, key).map(Fact::Silence),
            FactKey::Site(key) => copy(&self.sites, key).map(Fact::Site),
            FactKey::Monitoring => Some(Fact::Monitoring((*self.monitoring).clone())),
            FactKey::Notifier(id) => copy(&self.notifiers, id).map(Fact::Notifier),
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
