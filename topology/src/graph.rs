//! The facts of one host, without gauges. Each fact is behind an `Arc`, so a new version of the graph shares the
//! unchanged facts with the previous one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use crate::fact::{
    Container, Fact, Flow, FlowKey, Host, Image, Listener, ListenerKey, Namespace, ProbeStatus, Process, RemoteName,
};
use crate::id::{ContainerId, HostId, ImageId, Netns, ProcessId};
use crate::key::FactKey;
use crate::services::ServiceRule;

/// A change of one key of an origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FactChange {
    /// The key has this value now.
    Put(Box<Fact>),
    /// The key was removed.
    Remove(FactKey),
}

/// The facts of one host.
#[derive(Clone, Debug)]
pub struct HostGraph {
    /// The peer that reports these facts.
    pub peer: HostId,
    /// The machine. Has default values until its fact arrives.
    pub host: Arc<Host>,
    /// Containers.
    pub containers: BTreeMap<ContainerId, Arc<Container>>,
    /// Images.
    pub images: BTreeMap<ImageId, Arc<Image>>,
    /// Processes by pid and start time.
    pub processes: BTreeMap<ProcessId, Arc<Process>>,
    /// Listening sockets.
    pub listeners: BTreeMap<ListenerKey, Arc<Listener>>,
    /// Flows.
    pub flows: BTreeMap<FlowKey, Arc<Flow>>,
    /// Network namespaces, except the host's own.
    pub namespaces: BTreeMap<Netns, Arc<Namespace>>,
    /// DNS names of the addresses that the host's flows lead to.
    pub names: BTreeMap<IpAddr, Arc<RemoteName>>,
    /// Rules by which the host's operator names services outside the cluster.
    pub services: Arc<Vec<ServiceRule>>,
    /// State of the probe's sources.
    pub status: Arc<ProbeStatus>,
}

/// Stores a value under `key`. Returns whether it differs from the previous value.
fn put<K: Ord, V: PartialEq>(map: &mut BTreeMap<K, Arc<V>>, key: K, value: V) -> bool {
    if map.get(&key).is_some_and(|old| **old == value) {
        return false;
    }
    map.insert(key, Arc::new(value));
    true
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
            containers: BTreeMap::new(),
            images: BTreeMap::new(),
            processes: BTreeMap::new(),
            listeners: BTreeMap::new(),
            flows: BTreeMap::new(),
            namespaces: BTreeMap::new(),
            names: BTreeMap::new(),
            services: Arc::default(),
            status: Arc::default(),
        }
    }

    /// Stores a fact. Returns whether this can change claims, edges or views. The summary is ignored, because it is
    /// not part of the graph.
    pub(crate) fn put(&mut self, fact: Fact) -> bool {
        match fact {
            Fact::Host(host) => set(&mut self.host, host),
            Fact::Status(status) => {
                set(&mut self.status, status);
                false
            }
            Fact::Container(it) => put(&mut self.containers, it.id.clone(), it),
            Fact::Image(it) => put(&mut self.images, it.id.clone(), it),
            Fact::Process(it) => put(&mut self.processes, it.id, it),
            Fact::Listener(it) => put(&mut self.listeners, it.key, it),
            Fact::Flow(it) => put(&mut self.flows, it.key, it),
            Fact::Namespace(it) => put(&mut self.namespaces, it.netns, it),
            Fact::RemoteName(it) => put(&mut self.names, it.address, it.bounded()),
            Fact::Services(rules) => set(&mut self.services, rules),
            Fact::Summary(_) => false,
        }
    }

    /// Removes a fact. Returns whether this can change claims, edges or views.
    pub(crate) fn remove(&mut self, key: &FactKey) -> bool {
        match key {
            FactKey::Host => set(&mut self.host, Host::default()),
            FactKey::Status => {
                self.status = Arc::default();
                false
            }
            FactKey::Container(id) => self.containers.remove(id).is_some(),
            FactKey::Image(id) => self.images.remove(id).is_some(),
            FactKey::Process(id) => self.processes.remove(id).is_some(),
            FactKey::Listener(key) => self.listeners.remove(key).is_some(),
            FactKey::Flow(key) => self.flows.remove(key).is_some(),
            FactKey::Namespace(netns) => self.namespaces.remove(netns).is_some(),
            FactKey::RemoteName(address) => self.names.remove(address).is_some(),
            FactKey::Services => set(&mut self.services, Vec::new()),
            FactKey::Summary => false,
        }
    }

    /// The process with this `pid`. The kernel reuses pids, so the graph can have several such processes. The process
    /// that started last is returned.
    #[must_use]
    pub fn process(&self, pid: u32) -> Option<&Arc<Process>> {
        let [from, to] = [0, u64::MAX].map(|start| ProcessId { pid, start });
        self.processes.range(from..=to).next_back().map(|(_, process)| process)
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

    /// Name of the host for people: its host name, or its peer id until the name is known.
    #[must_use]
    pub fn name(&self) -> &str {
        if self.host.name.is_empty() { self.peer.as_str() } else { &self.host.name }
    }
}
