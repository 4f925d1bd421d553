//! Finds the node that stands for a process, a container or an endpoint in a view.

use std::sync::{Arc, LazyLock};

use super::ViewKind;
use crate::cluster::Cluster;
use crate::cluster::claims::{ContainerIdentity, Endpoint};
use crate::cluster::objects::{self, ObjectSet, ObjectSets, UsedService};
use crate::cluster::resolve::Relation;
use crate::model::fact::{Container, Dialled, Object, ObjectKind, Process};
use crate::model::graph::ReplicaNames;
use crate::model::id::{ClusterId, HostId};
use crate::model::image_name::image_name;
use crate::model::workload::{WorkloadKind, is_sandbox};
use crate::view::node::NodeId;

/// Gives the ids of the nodes in the views of one kind. Each function returns `None` if such a view has no node for its argument.
#[derive(Clone, Copy, Debug)]
pub struct Projection<'a> {
    /// The kind of the views.
    pub kind: ViewKind,
    objects: &'a ObjectSets,
}

impl<'a> Projection<'a> {
    /// The projection of a cluster.
    #[must_use]
    pub fn new(kind: ViewKind, cluster: &'a Cluster) -> Self {
        Self { kind, objects: cluster.objects() }
    }

    /// A projection that knows no Kubernetes Services. It is enough for all other views.
    #[must_use]
    pub fn without_services(kind: ViewKind) -> Self {
        static NONE: LazyLock<ObjectSets> = LazyLock::new(ObjectSets::default);
        Self { kind, objects: &NONE }
    }

    /// The node of a client. A kubelet probes every pod, so its edges are only in the views of processes and hosts.
    #[must_use]
    pub fn client(self, endpoint: &Endpoint) -> Option<NodeId> {
        match endpoint {
            Endpoint::Internet => Some(NodeId::InternetIn),
            Endpoint::Process { process, .. } if process.is_kubelet() => {
                self.endpoint(endpoint).filter(|id| !matches!(id, NodeId::Uncontained(_)))
            }
            _ => self.endpoint(endpoint),
        }
    }

    /// The node of a server. `port` is the one on which it listens.
    #[must_use]
    pub fn server(self, endpoint: &Endpoint, port: u16, dialled: Dialled) -> Option<NodeId> {
        let container = endpoint.container().map(ContainerIdentity::names);
        match container.filter(|container| self.kind == ViewKind::Services && container.owner.is_some()) {
            Some(container) => self.service(&ReplicaNames::of(container), port, dialled),
            None if *endpoint == Endpoint::Internet => Some(NodeId::InternetOut),
            None => self.endpoint(endpoint),
        }
    }

    /// The Service that has led to a port of a pod, or the workload if the client has used none. `None` if several are possible.
    fn service(self, pod: &ReplicaNames<'_>, port: u16, dialled: Dialled) -> Option<NodeId> {
        if let Dialled::ByClient(address) | Dialled::Translated(address) = dialled
            && let Some(used) = self.objects.service_in_front(pod, address)
        {
            return of_object(used.object);
        }
        let possible = || objects::ports(self.objects.services_of(pod)).filter(|used| used.port.target == Some(port));
        // A client of a headless Service connects to the pod itself, and so does an ingress controller.
        let direct =
            || only(possible().filter(|used| used.spec.addresses.is_empty())).unwrap_or_else(|| workload_id(None, pod));
        only(possible())
            .or_else(|| (matches!(dialled, Dialled::ByClient(_)) || possible().next().is_none()).then(direct))
    }

    /// The nodes of the Kubernetes workload or Service with a name, or of its pods. They need no container.
    #[must_use]
    pub fn named(self, cluster: &Cluster, namespace: &str, name: &str) -> Vec<NodeId> {
        let sets = || self.objects.iter().map(|(_, set)| set);
        match self.kind {
            ViewKind::Workloads => sets().filter_map(|set| of_object(set.workload(namespace, name)?)).collect(),
            ViewKind::Services => sets().filter_map(|set| of_object(set.service(namespace, name)?)).collect(),
            ViewKind::Pods => {
                let all = cluster
                    .hosts()
                    .flat_map(|(_, host)| host.graph.pods.values())
                    .chain(sets().flat_map(ObjectSet::objects));
                let own = all.filter_map(|object| {
                    Some((object, object.pod().filter(|pod| pod.workload == name && object.namespace == namespace)?))
                });
                own.flat_map(|(object, pod)| self.collections(None, &ReplicaNames::of_pod(object, pod))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The nodes of the client and the server of a relation.
    pub(crate) fn ends(self, relation: &Relation) -> Option<(NodeId, NodeId)> {
        Some((self.client(&relation.client)?, self.server(&relation.server, relation.server_port, relation.dialled)?))
    }

    fn endpoint(self, endpoint: &Endpoint) -> Option<NodeId> {
        match endpoint {
            Endpoint::Process { peer, process, container } => {
                self.process(peer, process, container.as_ref().map(ContainerIdentity::names))
            }
            Endpoint::Container { peer, container } => self.container(peer, container.names()),
            // The real endpoint can be a container behind the host's masquerade, so only the hosts view can show this edge.
            Endpoint::Host(peer) => (self.kind == ViewKind::Hosts).then(|| NodeId::Host(peer.clone())),
            Endpoint::Service(service) => Some(NodeId::Service(service.name.clone())),
            Endpoint::Unknown { network, prefix } => Some(NodeId::Unknown(*network, *prefix)),
            Endpoint::Internet => None,
        }
    }

    /// The node of a process: the process itself, or what contains it.
    pub(crate) fn process(self, peer: &HostId, process: &Process, container: Option<&Container>) -> Option<NodeId> {
        match (self.kind, container) {
            (ViewKind::Processes, _) => Some(NodeId::Process(peer.clone(), process.id.pid)),
            (ViewKind::ProcessesByName, _) => name(&process.name).map(NodeId::ProcessName),
            (ViewKind::Hosts, _) => Some(NodeId::Host(peer.clone())),
            (_, Some(container)) if self.shows(container) => self.container(peer, container),
            _ => Some(NodeId::Uncontained(peer.clone())),
        }
    }

    /// The node of a container: the container itself, or what contains it. A sandbox stands for its pod.
    #[must_use]
    pub fn container(self, peer: &HostId, container: &Container) -> Option<NodeId> {
        match self.kind {
            ViewKind::Processes | ViewKind::ProcessesByName => None,
            ViewKind::Hosts => Some(NodeId::Host(peer.clone())),
            _ if !self.shows(container) => None,
            ViewKind::Workloads | ViewKind::Pods | ViewKind::Services => {
                self.collections(Some(peer), &ReplicaNames::of(container)).into_iter().next()
            }
            _ if is_sandbox(container) => None,
            ViewKind::Containers => Some(NodeId::Container(container.id.clone())),
            ViewKind::ContainersByImage => name(image_name(&container.image)).map(NodeId::ImageName),
            ViewKind::ContainersByHostname => name(&container.hostname).map(NodeId::Hostname),
        }
    }

    /// Whether the view can have a node for a container. A host workload has neither an image, nor a host name, nor a pod.
    fn shows(self, container: &Container) -> bool {
        match self.kind {
            ViewKind::Containers => true,
            ViewKind::Workloads => !container.is_system_unit(),
            _ => !container.id.is_host_workload(),
        }
    }

    /// The nodes that contain a replica. The first one stands for it as a client.
    pub(super) fn collections(self, peer: Option<&HostId>, replica: &ReplicaNames<'_>) -> Vec<NodeId> {
        match self.kind {
            ViewKind::Pods => Vec::from_iter(replica.pod.map(|(_, uid)| NodeId::Pod(uid.into()))),
            ViewKind::Services => match self.objects.services_of(replica) {
                [] if replica.cluster.is_some() => vec![workload_id(peer, replica)],
                services => services.iter().filter_map(|service| of_object(service)).collect(),
            },
            _ => vec![workload_id(peer, replica)],
        }
    }

    /// Whether a node stands for this process or contains it.
    pub(crate) fn has_process(
        self,
        id: &NodeId,
        peer: &HostId,
        process: &Process,
        container: Option<&Container>,
    ) -> bool {
        match (id, container) {
            (NodeId::KubernetesService(_), Some(container)) => self.has_container(id, peer, container),
            _ => self.process(peer, process, container).as_ref() == Some(id),
        }
    }

    /// Whether a node stands for this container or contains it.
    #[must_use]
    pub fn has_container(self, id: &NodeId, peer: &HostId, container: &Container) -> bool {
        match id {
            NodeId::KubernetesService(_) => self.collections(Some(peer), &ReplicaNames::of(container)).contains(id),
            _ => self.container(peer, container).as_ref() == Some(id),
        }
    }
}

/// The node of the workload of a replica on the host `peer`.
pub(crate) fn workload_id(peer: Option<&HostId>, ReplicaNames { cluster, workload, .. }: &ReplicaNames<'_>) -> NodeId {
    let place = match workload.kind {
        WorkloadKind::Orchestrated(_) => cluster.map(ClusterId::as_str),
        _ => peer.map(HostId::as_str),
    };
    NodeId::Workload(path(place, workload.project, &workload.name))
}

/// The node of a workload or a Service. The workers of a Swarm do not know its id, so its workloads have none.
pub(super) fn of_object(object: &Object) -> Option<NodeId> {
    let path =
        || path(object.cluster.is_kubernetes().then(|| object.cluster.as_str()), &object.namespace, &object.name);
    match object.kind {
        ObjectKind::Workload { .. } => Some(NodeId::Workload(path())),
        ObjectKind::Service(_) => Some(NodeId::KubernetesService(path())),
        ObjectKind::Pod(_)
        | ObjectKind::Ingress(_)
        | ObjectKind::Node
        | ObjectKind::CordonedNode
        | ObjectKind::Events(_) => None,
    }
}

/// The node of a Service, if all ports belong to it.
fn only<'a>(mut ports: impl Iterator<Item = UsedService<'a>>) -> Option<NodeId> {
    let first = ports.next()?.object;
    of_object(first).filter(|_| ports.all(|used| used.object.name == first.name))
}

fn path(place: Option<&str>, project: &str, name: &str) -> Arc<str> {
    [place.unwrap_or_default(), project, name].join("/").into()
}

/// The name of a group. `None` if the text is empty, because a process or container without a name belongs to no group.
fn name(text: &str) -> Option<Arc<str>> {
    (!text.is_empty()).then(|| text.into())
}
