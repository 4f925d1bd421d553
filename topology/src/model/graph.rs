//! The facts of one host, without metrics. A new version of the graph shares its unchanged maps and facts with the previous
//! one.

mod differences;
mod networking;
mod replicas;

use std::net::IpAddr;
use std::sync::Arc;

use crate::model::fact::{
    CompleteSet, Container, Expected, Fact, Flow, FlowKey, FlowOwner, Host, Image, LabelSilence, Listener, ListenerKey,
    Member, Monitoring, Namespace, Notifier, Object, ProbeStatus, Process, RemoteName, Site, Symptom, UnixListener,
    WorkloadReport,
};
use crate::model::id::{ClusterId, ContainerId, HostId, ImageId, Netns, ProcessId};
use crate::model::key::FactKey;
use crate::model::services::ServiceRule;
use crate::model::shared_map::{MapEntry, SharedMap};

pub use replicas::{Replica, ReplicaNames};

/// A change of one key of an origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FactChange {
    /// The key has this value now.
    Put(Box<Fact>),
    /// The key was removed.
    Remove(FactKey),
}

/// The facts of one kind, by their keys.
pub type FactMap<K, V> = SharedMap<(K, Arc<V>)>;

/// Most facts are flows, so they are stored without a pointer and without a copy of their key.
impl MapEntry for Flow {
    type Key = FlowKey;
    type Value = Self;

    fn key(&self) -> &FlowKey {
        &self.key
    }

    fn value(&self) -> &Self {
        self
    }
}

/// The facts of one host.
#[derive(Clone, Debug)]
pub struct HostGraph {
    /// The peer that reports these facts.
    pub peer: HostId,
    /// The machine. Has default values until its fact arrives.
    pub host: Arc<Host>,
    /// Containers.
    pub containers: FactMap<ContainerId, Container>,
    /// Images.
    pub images: FactMap<ImageId, Image>,
    /// Processes by pid and start time.
    pub processes: FactMap<ProcessId, Process>,
    /// Listening sockets.
    pub listeners: FactMap<ListenerKey, Listener>,
    /// Listening Unix sockets.
    pub unix_listeners: FactMap<IpAddr, UnixListener>,
    /// Flows.
    pub flows: SharedMap<Flow>,
    /// Network namespaces, except the host's own.
    pub namespaces: FactMap<Netns, Namespace>,
    /// DNS names of the addresses that the host's flows lead to.
    pub names: FactMap<IpAddr, RemoteName>,
    /// Rules by which the host's operator names services outside the cluster.
    pub services: Arc<Vec<ServiceRule>>,
    /// The signals that the host has evaluated as bad.
    pub symptoms: FactMap<u32, Symptom>,
    /// The dependencies and the last changes of its workloads.
    pub workloads: FactMap<u64, WorkloadReport>,
    /// `None` if the host may vanish without a problem.
    pub expected: Option<Expected>,
    /// The silences that come from the labels of its containers.
    pub silences: FactMap<u64, LabelSilence>,
    /// The sites that the host checks. Readers use [`Self::checked_sites`].
    pub sites: FactMap<u64, Site>,
    /// The flags of its peer about checks and alerts.
    pub monitoring: Arc<Monitoring>,
    /// The targets of its notifications.
    pub notifiers: FactMap<u32, Notifier>,
    /// The Kubernetes cluster and the Swarm that the host belongs to.
    pub members: FactMap<ClusterId, Member>,
    /// The pods of the host, as their API server describes them.
    pub pods: FactMap<u64, Object>,
    /// The objects of the clusters that the host watches. Readers use [`Cluster::objects`](crate::Cluster::objects) instead.
    pub objects: FactMap<u64, Object>,
    /// The clusters whose objects are complete.
    pub complete_sets: FactMap<ClusterId, CompleteSet>,
    /// State of the probe's sources.
    pub status: Arc<ProbeStatus>,
}

/// Stores a value under `key`. Returns whether it differs from the previous value.
fn put<K: Ord + Clone, V: PartialEq>(map: &mut FactMap<K, V>, key: K, value: V) -> bool {
    map.put((key, Arc::new(value)))
}

/// Removes the value under `key`. Returns whether there was one.
fn remove<E: MapEntry>(map: &mut SharedMap<E>, key: &E::Key) -> bool {
    map.remove(key).is_some()
}

fn set<V: PartialEq>(slot: &mut Arc<V>, value: V) -> bool {
    let differs = **slot != value;
    if differs {
        *slot = Arc::new(value);
    }
    differs
}

impl FactChange {
    /// The change that stores `fact`.
    #[must_use]
    pub fn put(fact: Fact) -> Self {
        Self::Put(Box::new(fact))
    }
}

impl HostGraph {
    /// A graph without facts.
    #[must_use]
    pub fn new(peer: HostId) -> Self {
        Self {
            peer,
            host: Arc::default(),
            containers: SharedMap::default(),
            images: SharedMap::default(),
            processes: SharedMap::default(),
            listeners: SharedMap::default(),
            unix_listeners: SharedMap::default(),
            flows: SharedMap::default(),
            namespaces: SharedMap::default(),
            names: SharedMap::default(),
            services: Arc::default(),
            symptoms: SharedMap::default(),
            workloads: SharedMap::default(),
            expected: None,
            silences: SharedMap::default(),
            sites: SharedMap::default(),
            monitoring: Arc::default(),
            notifiers: SharedMap::default(),
            members: SharedMap::default(),
            pods: SharedMap::default(),
            objects: SharedMap::default(),
            complete_sets: SharedMap::default(),
            status: Arc::default(),
        }
    }

    /// Applies changes. Returns whether they can change claims, edges or views. The summary is ignored, because it is not part
    /// of the graph.
    pub fn apply(&mut self, changes: impl IntoIterator<Item = FactChange>) -> bool {
        let mut differs = false;
        for change in changes {
            differs |= match change {
                FactChange::Put(fact) => self.put(*fact),
                FactChange::Remove(key) => self.remove(&key),
            };
        }
        differs
    }

    /// Stores a fact, and returns whether this can change claims, edges or views.
    fn put(&mut self, fact: Fact) -> bool {
        match fact {
            Fact::Host(host) => set(&mut self.host, host),
            Fact::Status(status) => {
                set(&mut self.status, status);
                false
            }
            Fact::Container(container) => put(&mut self.containers, container.id.clone(), container),
            Fact::Image(image) => put(&mut self.images, image.id.clone(), image),
            Fact::Process(process) => put(&mut self.processes, process.id, process),
            Fact::Listener(listener) => put(&mut self.listeners, listener.key, listener),
            Fact::UnixListener(listener) => put(&mut self.unix_listeners, listener.address, listener.bounded()),
            Fact::Symptom(symptom) => put(&mut self.symptoms, symptom.serial, symptom.bounded()),
            Fact::Workload(report) => {
                put(&mut self.workloads, report.key(), report.bounded());
                false
            }
            Fact::Expected(expected) => {
                self.expected = Some(expected);
                false
            }
            Fact::Silence(silence) => put(&mut self.silences, silence.key(), silence),
            Fact::Site(site) => {
                put(&mut self.sites, site.key(), site.bounded());
                false
            }
            Fact::Monitoring(monitoring) => {
                set(&mut self.monitoring, monitoring.bounded());
                false
            }
            Fact::Notifier(notifier) => {
                put(&mut self.notifiers, notifier.id, notifier.bounded());
                false
            }
            Fact::Flow(flow) => self.flows.put(flow),
            Fact::Namespace(namespace) => put(&mut self.namespaces, namespace.netns, namespace),
            Fact::RemoteName(name) => put(&mut self.names, name.address, name.bounded()),
            Fact::Services(rules) => set(&mut self.services, rules),
            Fact::Member(member) => put(&mut self.members, member.cluster.clone(), member),
            Fact::Pod(pod) => put(&mut self.pods, pod.number(), pod.bounded()),
            Fact::Object(object) => put(&mut self.objects, object.number(), object.bounded()),
            Fact::CompleteSet(set) => put(&mut self.complete_sets, set.cluster.clone(), set),
            Fact::Summary(_) => false,
        }
    }

    /// Like [`Self::put`], for a removal.
    fn remove(&mut self, key: &FactKey) -> bool {
        match key {
            FactKey::Host => set(&mut self.host, Host::default()),
            FactKey::Status => {
                self.status = Arc::default();
                false
            }
            FactKey::Container(id) => remove(&mut self.containers, id),
            FactKey::Image(id) => remove(&mut self.images, id),
            FactKey::Process(id) => remove(&mut self.processes, id),
            FactKey::Listener(key) => remove(&mut self.listeners, key),
            FactKey::UnixListener(address) => remove(&mut self.unix_listeners, address),
            FactKey::Symptom(serial) => remove(&mut self.symptoms, serial),
            FactKey::Workload(key) => {
                remove(&mut self.workloads, key);
                false
            }
            FactKey::Expected => {
                self.expected = None;
                false
            }
            FactKey::Silence(key) => remove(&mut self.silences, key),
            FactKey::Site(key) => {
                remove(&mut self.sites, key);
                false
            }
            FactKey::Monitoring => {
                self.monitoring = Arc::default();
                false
            }
            FactKey::Notifier(id) => {
                remove(&mut self.notifiers, id);
                false
            }
            FactKey::Flow(key) => remove(&mut self.flows, key),
            FactKey::Namespace(netns) => remove(&mut self.namespaces, netns),
            FactKey::RemoteName(address) => remove(&mut self.names, address),
            FactKey::Services => set(&mut self.services, Vec::new()),
            FactKey::Member(cluster) => remove(&mut self.members, cluster),
            FactKey::Pod(number) => remove(&mut self.pods, number),
            FactKey::Object(number) => remove(&mut self.objects, number),
            FactKey::CompleteSet(cluster) => remove(&mut self.complete_sets, cluster),
            FactKey::Summary => false,
        }
    }

    /// The process with this `pid`. The kernel reuses pids, so the graph can have several such processes. The process
    /// that started last is returned.
    #[must_use]
    pub fn process(&self, pid: u32) -> Option<&Arc<Process>> {
        self.processes.last_up_to(&ProcessId { pid, start: u64::MAX }).filter(|process| process.id.pid == pid)
    }

    /// The flows of all processes with this `pid`.
    pub(crate) fn flows_of(&self, pid: u32) -> impl Iterator<Item = &Flow> {
        // The other kinds of owners are ordered after the processes.
        let pid_of = |key: &FlowKey| if let FlowOwner::Process(id) = key.owner { id.pid.into() } else { u64::MAX };
        self.flows.with_prefix(u64::from(pid), pid_of)
    }

    /// The container that a process runs in. `None` if it runs in no container, or if the container's fact is missing.
    #[must_use]
    pub fn container_of(&self, process: &Process) -> Option<&Arc<Container>> {
        process.container.as_ref().and_then(|id| self.containers.get(id))
    }

    /// The image of a container. `None` if the image's fact is missing.
    #[must_use]
    pub fn image_of(&self, container: &Container) -> Option<&Arc<Image>> {
        container.image_id.as_ref().and_then(|id| self.images.get(id))
    }

    /// All listeners, with each process that owns them and its container.
    pub(crate) fn listening_processes(&self) -> impl Iterator<Item = (&ListenerKey, &Process, Option<&Container>)> {
        self.listeners.values().flat_map(move |listener| {
            let owners = listener.owners.iter().filter_map(|owner| self.processes.get(owner));
            owners.map(move |process| (&listener.key, &**process, self.container_of(process).map(AsRef::as_ref)))
        })
    }

    /// The first [`Site::PER_HOST_MAX`] sites.
    pub fn checked_sites(&self) -> impl Iterator<Item = &Site> {
        self.sites.values().take(Site::PER_HOST_MAX).map(AsRef::as_ref)
    }

    /// The Kubernetes cluster that the host belongs to.
    #[must_use]
    pub fn kubernetes(&self) -> Option<&ClusterId> {
        self.members.keys().take(Member::PER_HOST_MAX).find(|cluster| cluster.is_kubernetes())
    }

    /// Name of the host for people: its host name, or its peer id until the name is known.
    #[must_use]
    pub fn name(&self) -> &str {
        if self.host.name.is_empty() { self.peer.as_str() } else { &self.host.name }
    }
}
