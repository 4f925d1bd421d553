//! Chooses one complete set of objects for each Kubernetes cluster and each Swarm.
//!
//! Several hosts can have a set, for example during a partition, and none has one while a new watcher takes over. Readers get the
//! freshest complete set. If its host withdraws it or disappears, they keep it as *stale*.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use foldhash::HashMap;

use super::HostEntry;
use crate::model::fact::{CompleteSet, Member, Object, ObjectKind, ServicePort, ServiceSpec, WarningEvent};
use crate::model::graph::{FactMap, HostGraph, ReplicaNames};
use crate::model::id::{ClusterId, HostId, Timestamp};
use crate::model::workload::stable_pod_name;

/// A set is dropped after it has been stale for this many seconds.
const STALE_SECONDS_MAX: u64 = 3600;

/// The objects of all clusters. A clone copies no objects.
#[derive(Clone, Debug, Default)]
pub struct ObjectSets(Arc<BTreeMap<ClusterId, ObjectSet>>);

/// The objects of one cluster.
#[derive(Clone, Debug)]
pub struct ObjectSet {
    /// The peer that has published them.
    pub watcher: HostId,
    /// Since when they may be outdated, by the clock of this peer.
    pub stale_since: Option<Timestamp>,
    /// Grows with each change of the set.
    pub(crate) version: u64,
    cluster: ClusterId,
    /// They can include the objects of another cluster with the same watcher.
    of_watcher: FactMap<u64, Object>,
    /// The Services by their namespace and by each of their backends, ordered by name.
    services: Arc<HashMap<String, Vec<Arc<Object>>>>,
    ingresses: Arc<[Arc<Object>]>,
}

/// What Kubernetes says about the node of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// Its kubelet works.
    Ready,
    /// Its kubelet fails or is silent.
    NotReady,
    /// It is under maintenance.
    Cordoned,
    /// The cluster has only other nodes.
    Deleted,
}

impl NodeState {
    /// `None` if the object is no node.
    #[must_use]
    pub fn of(object: &Object) -> Option<Self> {
        match object.kind {
            ObjectKind::CordonedNode => Some(Self::Cordoned),
            ObjectKind::Node if object.trouble.is_some() || object.pending.is_some() => Some(Self::NotReady),
            ObjectKind::Node => Some(Self::Ready),
            _ => None,
        }
    }
}

/// A Service with one of its ports.
#[derive(Clone, Copy, Debug)]
pub struct UsedService<'a> {
    /// Its names.
    pub object: &'a Object,
    /// Its fields.
    pub spec: &'a ServiceSpec,
    /// The port.
    pub port: &'a ServicePort,
}

impl ObjectSets {
    /// The set of each cluster.
    pub fn iter(&self) -> impl Iterator<Item = (&ClusterId, &ObjectSet)> {
        self.0.iter()
    }

    /// The set of one cluster.
    #[must_use]
    pub fn get(&self, cluster: &str) -> Option<&ObjectSet> {
        self.0.get(cluster)
    }

    /// The Services in front of a pod, ordered by name.
    #[must_use]
    pub fn services_of(&self, replica: &ReplicaNames<'_>) -> &[Arc<Object>] {
        let find = || {
            let set = self.0.get(replica.cluster?)?;
            set.services.get(&backend_key(replica.workload.project, stable_pod_name(replica.pod?.0)))
        };
        find().map_or(&[], Vec::as_slice)
    }

    /// The Service through which a client has reached a pod at `dialled`.
    #[must_use]
    pub fn service_in_front(&self, replica: &ReplicaNames<'_>, dialled: SocketAddr) -> Option<UsedService<'_>> {
        ports(self.services_of(replica))
            .find(|used| used.has_address(dialled) || used.port.node_port == Some(dialled.port()))
    }

    /// The name of a namespace for people. If the mesh has several Kubernetes clusters, it names its cluster: `shop@1a2b3c4d`.
    #[must_use]
    pub fn qualified(&self, cluster: Option<&ClusterId>, namespace: &str) -> String {
        match cluster.filter(|cluster| cluster.is_kubernetes() && self.has_several_clusters()) {
            Some(cluster) => format!("{namespace}@{}", cluster.short()),
            None => namespace.to_owned(),
        }
    }

    /// Whether the mesh has several Kubernetes clusters.
    #[must_use]
    pub fn has_several_clusters(&self) -> bool {
        self.0.keys().filter(|cluster| cluster.is_kubernetes()).count() > 1
    }

    /// The state of the Kubernetes node of a host. `None` if it is no such node, or if the nodes are unknown or outdated.
    #[must_use]
    pub fn node_of(&self, host: &HostGraph) -> Option<NodeState> {
        let member = host.members.get(host.kubernetes()?)?;
        let set = self.0.get(&member.cluster).filter(|set| set.stale_since.is_none())?;
        match set.find("node", "", &member.node) {
            Some(node) => NodeState::of(node),
            None => set.objects().any(|object| NodeState::of(object).is_some()).then_some(NodeState::Deleted),
        }
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn has_same_services(&self, other: &Self) -> bool {
        self.0.iter().map(|(id, set)| (id, &set.services)).eq(other.0.iter().map(|(id, set)| (id, &set.services)))
    }

    /// Chooses the sets again. `watchers` are the hosts with a complete set, and a changed set gets `version`. Without the time, no
    /// withdrawn set is kept. Returns whether a set has changed.
    pub(super) fn update<'a>(
        &mut self,
        watchers: impl Iterator<Item = &'a HostEntry>,
        now: Option<Timestamp>,
        version: u64,
    ) -> bool {
        let published = watchers.flat_map(|host| {
            host.graph.complete_sets.values().take(Member::PER_HOST_MAX).map(move |set| Candidate::of(host, set))
        });
        let mut candidates: Vec<Candidate<'_>> = published.collect();
        for old in self.0.values().filter(|_| now.is_some()) {
            let of_watcher = || candidates.iter().filter(|candidate| *candidate.watcher == old.watcher);
            if of_watcher().count() < Member::PER_HOST_MAX
                && of_watcher().all(|candidate| *candidate.cluster != old.cluster)
            {
                let stale_since = old.stale_since.or(now);
                candidates.push(Candidate {
                    cluster: &old.cluster,
                    watcher: &old.watcher,
                    objects: &old.of_watcher,
                    stale_since,
                });
            }
        }
        candidates.retain(|candidate| {
            candidate.stale_since.zip(now).is_none_or(|(since, now)| since.seconds_until(now) < STALE_SECONDS_MAX)
        });
        candidates.sort_by_key(|candidate| {
            (candidate.cluster, candidate.stale_since.map(std::cmp::Reverse), candidate.watcher)
        });
        candidates.dedup_by_key(|candidate| candidate.cluster);
        let unchanged = |candidate: &Candidate<'_>| self.0.get(candidate.cluster).filter(|old| candidate.is(old));
        if candidates.len() == self.0.len() && candidates.iter().all(|candidate| unchanged(candidate).is_some()) {
            return false;
        }
        let set = |candidate: &Candidate<'_>| {
            (candidate.cluster.clone(), unchanged(candidate).cloned().unwrap_or_else(|| candidate.indexed(version)))
        };
        self.0 = Arc::new(candidates.iter().map(set).collect());
        true
    }
}

impl ObjectSet {
    /// All objects, in no particular order.
    pub fn objects(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.of_watcher.values().filter(|set| set.cluster == self.cluster)
    }

    /// The Kubernetes workload with this name that keeps replicas running.
    #[must_use]
    pub fn workload(&self, namespace: &str, name: &str) -> Option<&Object> {
        ["Deployment", "StatefulSet", "DaemonSet"].into_iter().find_map(|kind| self.find(kind, namespace, name))
    }

    /// The Service with this name.
    #[must_use]
    pub fn service(&self, namespace: &str, name: &str) -> Option<&Object> {
        self.find("service", namespace, name)
    }

    /// The warnings about a workload and its pods. The newest is first.
    #[must_use]
    pub fn events(&self, namespace: &str, name: &str) -> &[WarningEvent] {
        match self.find("events", namespace, name).map(|object| &object.kind) {
            Some(ObjectKind::Events(events)) => events,
            _ => &[],
        }
    }

    fn find(&self, kind: &str, namespace: &str, name: &str) -> Option<&Object> {
        self.of_watcher.get(&Object::number_of(&self.cluster, kind, namespace, name)).map(AsRef::as_ref)
    }

    /// All ports of all Services.
    pub fn ports(&self) -> impl Iterator<Item = UsedService<'_>> {
        ports(self.objects())
    }

    /// The Service with this address in the cluster.
    #[must_use]
    pub fn service_at(&self, address: SocketAddr) -> Option<UsedService<'_>> {
        self.ports().find(|used| used.has_address(address))
    }

    /// The host and the path of each route of an Ingress to a port of a Service.
    pub fn ingresses_of<'a>(&'a self, used: UsedService<'a>) -> impl Iterator<Item = &'a str> {
        let routes = self.ingresses.iter().filter(move |ingress| ingress.namespace == used.object.namespace).flat_map(
            |ingress| match &ingress.kind {
                ObjectKind::Ingress(routes) => routes.as_slice(),
                _ => &[],
            },
        );
        let is_its_port = move |port: &str| port == used.port.name || port.parse() == Ok(used.port.port);
        routes
            .filter(move |route| route.service == used.object.name && is_its_port(&route.port))
            .map(|route| route.url.as_str())
    }
}

impl UsedService<'_> {
    fn has_address(&self, address: SocketAddr) -> bool {
        self.port.port == address.port() && self.spec.addresses.contains(&address.ip().to_canonical())
    }
}

/// Writes `shop/web:80`.
impl std::fmt::Display for UsedService<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}:{}", self.object.namespace, self.object.name, self.port.port)
    }
}

/// All ports of the Services among some objects.
pub(crate) fn ports<'a>(objects: impl IntoIterator<Item = &'a Arc<Object>>) -> impl Iterator<Item = UsedService<'a>> {
    let services = objects.into_iter().filter_map(|object| Some((&**object, object.service()?)));
    services.flat_map(|(object, spec)| spec.ports.iter().map(move |port| UsedService { object, spec, port }))
}

/// A set that readers could use.
struct Candidate<'a> {
    cluster: &'a ClusterId,
    watcher: &'a HostId,
    objects: &'a FactMap<u64, Object>,
    stale_since: Option<Timestamp>,
}

impl<'a> Candidate<'a> {
    fn of(host: &'a HostEntry, set: &'a CompleteSet) -> Self {
        let silent_since = host.life.stale().and_then(|stale| stale.since);
        let stale_since = set.stale_since.map(|since| host.clock.ours(since)).or(silent_since);
        Self { cluster: &set.cluster, watcher: &host.graph.peer, objects: &host.graph.objects, stale_since }
    }

    fn is(&self, set: &ObjectSet) -> bool {
        (self.watcher, self.stale_since) == (&set.watcher, set.stale_since)
            && self.objects.is_shared_with(&set.of_watcher)
    }

    fn indexed(&self, version: u64) -> ObjectSet {
        let mut services = HashMap::<String, Vec<Arc<Object>>>::default();
        let own = || self.objects.values().filter(|object| object.cluster == *self.cluster);
        for object in own() {
            for backend in object.service().into_iter().flat_map(|spec| &spec.backends) {
                services.entry(backend_key(&object.namespace, backend)).or_default().push(object.clone());
            }
        }
        services.values_mut().for_each(|all| all.sort_by(|one, other| one.name.cmp(&other.name)));
        ObjectSet {
            watcher: self.watcher.clone(),
            stale_since: self.stale_since,
            version,
            cluster: self.cluster.clone(),
            of_watcher: self.objects.clone(),
            services: Arc::new(services),
            ingresses: own().filter(|object| matches!(object.kind, ObjectKind::Ingress(_))).cloned().collect(),
        }
    }
}

fn backend_key(namespace: &str, backend: &str) -> String {
    format!("{namespace}/{backend}")
}
