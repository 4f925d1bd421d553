//! What Kubernetes and Swarm know: the pods of a node, and the objects of a whole cluster.
//!
//! Each peer publishes the pods of its node. One peer of each cluster, the *watcher*, publishes all other objects, and then a
//! [`CompleteSet`]. [`crate::cluster::objects`] chooses the set that readers use.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::{Direction, Flow, Protocol};
use crate::model::id::{ClusterId, Timestamp};
use crate::model::text::{self, stable_hash};
use crate::model::workload::workload_of_pod;

/// States that the host belongs to a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The cluster.
    pub cluster: ClusterId,
    /// The name of the host in the cluster.
    pub node: String,
    /// Whether the peer can be the watcher.
    pub offer: WatchOffer,
    /// Since when the peer cannot read the pods of its node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_since: Option<Timestamp>,
}

impl Member {
    /// Maximum number of clusters of a host: one of Kubernetes, and a Swarm. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 2;
}

/// The offer of a peer to be the watcher of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WatchOffer {
    /// It is the watcher.
    Watches,
    /// It is the watcher, but it does not reach the API server.
    Fails,
    /// It reaches the API server, and can take over.
    Standby,
    /// It does not reach the API server.
    #[serde(other)]
    None,
}

/// States that the host has published all objects of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompleteSet {
    /// The cluster.
    pub cluster: ClusterId,
    /// Since when the watcher does not reach the API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale_since: Option<Timestamp>,
}

/// An object of a cluster, with only the fields that scope shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// Its cluster.
    pub cluster: ClusterId,
    /// Its namespace, or its Swarm stack. Empty if it has none.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its kind, with the fields of this kind.
    pub kind: ObjectKind,
    /// A fault that has lasted longer than a normal start or rollout takes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<Box<Trouble>>,
    /// A fault that a normal start can still explain. It opens no problem, but can be the cause of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pending: Option<Box<Trouble>>,
}

/// The kinds of an [`Object`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectKind {
    /// A pod.
    Pod(Box<PodStatus>),
    /// An object that keeps replicas running.
    Workload {
        /// `Deployment`, `StatefulSet`, `DaemonSet`, `CronJob` or `Swarm service`.
        controller: String,
        /// `None` for a job.
        desired: Option<u32>,
        /// The number of replicas that are ready.
        ready: u32,
    },
    /// A Kubernetes Service.
    Service(Box<ServiceSpec>),
    /// The routes of an Ingress.
    Ingress(Vec<IngressRoute>),
    /// A machine of the cluster.
    Node,
    /// A machine of the cluster that takes no new pods, as before a drain.
    CordonedNode,
    /// The warnings of the last hour about the workload or Service of this name, and about its pods. The newest is first.
    /// Those about the volume claims of a namespace have an empty name.
    Events(Vec<WarningEvent>),
}

/// The newest Kubernetes event of the type Warning with one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WarningEvent {
    /// The name of the pod or other object that it is about.
    pub object: String,
    /// As in `kubectl get events`: `FailedMount`, `Unhealthy`, …
    pub reason: String,
    /// The part of its message that cannot contain a response or a value. Can be empty.
    pub message: String,
    /// When it has first occurred, by the clock of its source.
    pub since: Timestamp,
    /// When it has last occurred. Repetitions are published with a delay of up to two minutes.
    pub until: Timestamp,
}

/// The state of a pod, as its API server has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PodStatus {
    /// The UID that its container runtime knows. For a static pod, the API server has another one.
    pub uid: String,
    /// The name of its workload. A pod without a controller has its own name.
    pub workload: String,
    /// As in `kubectl get pods`: `Running`, `Pending`, `CrashLoopBackOff`, …
    pub status: String,
    /// Whether Services send connections to it.
    pub is_ready: bool,
    /// Whether it has succeeded or failed, and will not run again.
    pub has_ended: bool,
}

/// A Kubernetes Service and its endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceSpec {
    /// `ClusterIP`, `NodePort`, `LoadBalancer`, `ExternalName` or `Headless`.
    pub kind: String,
    /// Its addresses in the cluster.
    pub addresses: Vec<IpAddr>,
    /// The addresses and names of its load balancer. They are from its status, which the owner of a Service cannot write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub load_balancer: Vec<String>,
    /// The external addresses or the external name in its spec.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub external: Vec<String>,
    /// Its ports.
    pub ports: Vec<ServicePort>,
    /// The number of endpoints that are ready. `None` if the endpoints cannot be read.
    pub ready: Option<u32>,
    /// The [stable names](crate::model::workload::stable_pod_name) of the pods behind it. A rollout does not change this list.
    pub backends: Vec<String>,
    /// The labels of its pods, such as `app=web,tier=front`. Empty if something else provides its endpoints.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub selector: String,
    /// The workload that it used to lead to, if it has lost its pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub former_workload: Option<String>,
}

impl ServiceSpec {
    /// Whether clients outside the cluster can reach it without an Ingress.
    #[must_use]
    pub fn is_entrance(&self) -> bool {
        matches!(&*self.kind, "NodePort" | "LoadBalancer")
    }

    /// All its addresses and names outside the cluster.
    pub fn outside_addresses(&self) -> impl Iterator<Item = &String> {
        self.load_balancer.iter().chain(&self.external)
    }

    /// The name of the first workload behind it.
    #[must_use]
    pub fn workload(&self) -> Option<&str> {
        self.backends.first().map(|pod| workload_of_pod(pod)).or(self.former_workload.as_deref())
    }

    /// Why it would not lead to a pod even if that were ready, as a clause for people.
    #[must_use]
    pub fn mismatch(&self) -> Option<String> {
        if self.ready? > 0 {
            let has_no_target = !self.ports.is_empty() && self.ports.iter().all(|port| port.target.is_none());
            return has_no_target.then(|| "no pod has a port with the name of its targetPort".to_owned());
        }
        (self.backends.is_empty() && !self.selector.is_empty())
            .then(|| format!("its selector {} matches no pod", self.selector))
    }
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePort {
    /// Its name, by which an Ingress can refer to it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Its protocol.
    pub protocol: Protocol,
    /// The port at the addresses of the Service.
    pub port: u16,
    /// The port of its pods. `None` if it is a name, and no endpoint shows its number.
    pub target: Option<u16>,
    /// The port on all nodes that leads to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_port: Option<u16>,
}

/// A route of an Ingress to a Service of the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IngressRoute {
    /// The host and the path, such as `shop.example.org/api`. `*` stands for all hosts.
    pub url: String,
    /// The name of the Service.
    pub service: String,
    /// The number or the name of its port.
    pub port: String,
    /// The annotation [`Site::LABEL`](super::Site::LABEL) of the Ingress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// Whether it takes only an exact path, or has a further condition, such as the header of a canary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_limited: bool,
    /// The first address or name in the status of the Ingress. Its controller writes this, and its owner cannot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// When the Ingress was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
}

/// Something that is wrong with an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// The kind of the fault.
    pub kind: TroubleKind,
    /// The name of the image, or the message of the orchestrator.
    pub detail: String,
    /// When it began, by the clock of the orchestrator.
    pub since: Timestamp,
}

/// The kinds of a [`Trouble`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TroubleKind {
    /// The node cannot get the image.
    MissingImage,
    /// No node can run the replica.
    Unschedulable,
    /// A pod runs, but is not ready.
    NotReady,
    /// A node has ended a pod for lack of resources.
    Evicted,
    /// A rollout makes no progress.
    StuckRollout,
    /// A node does not work, and nobody has cordoned it.
    NodeNotReady,
    /// A pod or its containers are not created yet. Only events say why.
    Creating,
    /// An init container still runs. The detail is its name.
    Initializing,
    /// A container has ended as if it had been asked to, and the kubelet restarts it.
    Restarting,
    /// A Service no longer leads to its workload, although that is ready.
    NoEndpoints,
    /// A replica does not start for another reason.
    #[serde(other)]
    NotStarting,
}

impl TroubleKind {
    /// A few words for people.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::MissingImage => "missing image",
            Self::Unschedulable => "unschedulable",
            Self::NotReady | Self::NodeNotReady => "not ready",
            Self::Evicted => "evicted",
            Self::StuckRollout => "stuck rollout",
            Self::Creating | Self::Initializing | Self::NotStarting => "not starting",
            Self::Restarting => "restarting",
            Self::NoEndpoints => "no endpoints",
        }
    }
}

impl Object {
    /// Maximum length of each list of an object.
    pub const LIST_MAX: usize = 64;

    /// An object without a trouble.
    #[must_use]
    pub fn new(cluster: &ClusterId, namespace: &str, name: &str, kind: ObjectKind) -> Self {
        Self {
            cluster: cluster.clone(),
            namespace: namespace.into(),
            name: name.into(),
            kind,
            trouble: None,
            pending: None,
        }
    }

    /// Identifies the object in the key of its fact. Its names are too long for a key.
    #[must_use]
    pub fn number(&self) -> u64 {
        let kind = match &self.kind {
            ObjectKind::Pod(_) => "pod",
            ObjectKind::Workload { controller, .. } => controller,
            ObjectKind::Service(_) => "service",
            ObjectKind::Ingress(_) => "ingress",
            ObjectKind::Node | ObjectKind::CordonedNode => "node",
            ObjectKind::Events(_) => "events",
        };
        Self::number_of(&self.cluster, kind, &self.namespace, &self.name)
    }

    pub(crate) fn number_of(cluster: &ClusterId, kind: &str, namespace: &str, name: &str) -> u64 {
        stable_hash(&format!("{cluster}/{kind}/{namespace}/{name}"))
    }

    /// The numbers of its ready and its desired replicas. `None` unless it is a workload that keeps running.
    #[must_use]
    pub fn readiness(&self) -> Option<(u32, u32)> {
        if let ObjectKind::Workload { ready, desired, .. } = self.kind { Some((ready, desired?)) } else { None }
    }

    /// `None` unless it is a pod.
    #[must_use]
    pub fn pod(&self) -> Option<&PodStatus> {
        if let ObjectKind::Pod(status) = &self.kind { Some(status) } else { None }
    }

    /// `None` unless it is a Service.
    #[must_use]
    pub fn service(&self) -> Option<&ServiceSpec> {
        if let ObjectKind::Service(spec) = &self.kind { Some(spec) } else { None }
    }

    /// Limits the lists and the message of an object.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        match &mut self.kind {
            ObjectKind::Service(spec) => {
                spec.addresses.truncate(Self::LIST_MAX);
                spec.load_balancer.truncate(Self::LIST_MAX);
                spec.external.truncate(Self::LIST_MAX);
                spec.ports.truncate(Self::LIST_MAX);
                spec.backends.truncate(Self::LIST_MAX);
                text::limit(&mut spec.selector);
            }
            ObjectKind::Ingress(routes) => routes.truncate(Self::LIST_MAX),
            ObjectKind::Events(events) => events.truncate(Self::LIST_MAX),
            ObjectKind::Pod(_) | ObjectKind::Workload { .. } | ObjectKind::Node | ObjectKind::CordonedNode => {}
        }
        for trouble in self.trouble.iter_mut().chain(&mut self.pending) {
            text::limit(&mut trouble.detail);
        }
        self
    }
}

/// The cluster and the workload of a container in a pod, according to the API server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodOwner {
    /// The cluster of the pod.
    pub cluster: ClusterId,
    /// The name of its workload, if it does not follow from the name of the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
}

/// The address that the client of a flow has used. It tells which of several Services has led to a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialled {
    /// The client's host reports this address.
    ByClient(SocketAddr),
    /// The server's host has translated this address.
    Translated(SocketAddr),
    /// The server's host has seen only the address of the server.
    #[default]
    Unknown,
}

impl Dialled {
    /// Reads the address from a flow.
    #[must_use]
    pub fn of(flow: &Flow) -> Self {
        match flow.key.direction {
            Direction::Outgoing => Self::ByClient(flow.via.unwrap_or((flow.key.remote, flow.key.port).into())),
            Direction::Incoming => flow.via.map_or(Self::Unknown, Self::Translated),
        }
    }
}
