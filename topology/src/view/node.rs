//! Nodes: the vertices of a view. A node is a small value, because it refers to its facts and does not copy them.
//! [`crate::describe::summary`] creates the node's labels, rows and metrics on demand.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::model::address;
use crate::model::fact::{Container, Host, Image, Process};
use crate::model::id::{ContainerId, HostId, ImageId, text_schema};
use crate::model::liveness::HostLiveness;
use crate::model::services::Service;
use crate::view::ViewKind;
use crate::view::collection::Collection;

/// Identifies a node within one view. Written as text, it has the format of Weave Scope, but with the peer id instead
/// of the host name. Processes and containers can have any name. If such a name looks like another kind of id, it gets
/// the prefix `name:`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NodeId {
    /// A host.
    Host(HostId),
    /// A process, by host and pid.
    Process(HostId, u32),
    /// A container.
    Container(ContainerId),
    /// An image. Only the JSON report has such nodes. Views have one node per image name.
    Image(ImageId),
    /// All containers with this image name.
    ImageName(Arc<str>),
    /// All processes with this name.
    ProcessName(Arc<str>),
    /// All containers with this host name.
    Hostname(Arc<str>),
    /// A pod, by its UID.
    Pod(Arc<str>),
    /// A workload: `CLUSTER/PROJECT/NAME`. A single container has its peer in place of the cluster.
    Workload(Arc<str>),
    /// A Kubernetes Service: `CLUSTER/NAMESPACE/NAME`.
    KubernetesService(Arc<str>),
    /// Clients on the Internet.
    InternetIn,
    /// Servers on the Internet.
    InternetOut,
    /// A known service outside the cluster.
    Service(Arc<str>),
    /// Unknown hosts of one network. The fields are the network's first address and its prefix length.
    Unknown(IpAddr, u8),
    /// Processes of a host that run in no container.
    Uncontained(HostId),
}

const UNCONTAINED: &str = "pseudo:uncontained:";
const UNKNOWN: &str = "pseudo:unknown:";
const SERVICE: &str = "service-";
const INTERNET_IN: &str = "in-theinternet";
const INTERNET_OUT: &str = "out-theinternet";

/// Prefix for names that look like another kind of id.
const NAME: &str = "name:";

impl NodeId {
    /// Whether the node is a pseudo node: something outside the cluster, or the processes of a host that run in no
    /// container.
    #[must_use]
    pub fn is_pseudo(&self) -> bool {
        self.is_outside() || matches!(self, Self::Uncontained(_))
    }

    /// Whether the node is outside the cluster. Such a node can stand for many machines, so its connections are listed
    /// by address.
    #[must_use]
    pub fn is_outside(&self) -> bool {
        matches!(self, Self::InternetIn | Self::InternetOut | Self::Service(_) | Self::Unknown(..))
    }

    /// The kind of view that an id belongs to. Only ids of hosts, containers, images, collections, processes and
    /// [`Self::Uncontained`] show their kind. For all other texts, the result is `None`.
    #[must_use]
    pub fn kind_of(text: &str) -> Option<ViewKind> {
        if text.starts_with(UNCONTAINED) {
            return Some(ViewKind::Containers);
        }
        let (name, suffix) = text.rsplit_once(';')?;
        match suffix {
            "<host>" => Some(ViewKind::Hosts),
            "<container>" => Some(ViewKind::Containers),
            "<container_image>" => Some(ViewKind::ContainersByImage),
            "<pod>" => Some(ViewKind::Pods),
            "<workload>" => Some(ViewKind::Workloads),
            "<service>" => Some(ViewKind::Services),
            pid => (HostId::new(name).is_ok() && pid.parse::<u32>().is_ok()).then_some(ViewKind::Processes),
        }
    }

    /// Parses the id of a node in a view of this `kind`. `None` if no node of such a view can have this id.
    #[must_use]
    pub fn parse(kind: ViewKind, text: &str) -> Option<Self> {
        match text {
            INTERNET_IN => return Some(Self::InternetIn),
            INTERNET_OUT => return Some(Self::InternetOut),
            _ => {}
        }
        // A text with a `;` is the id of a node in the cluster, even if it starts with one of the prefixes below.
        let is_bare = !text.contains(';');
        if let Some(peer) = text.strip_prefix(UNCONTAINED).filter(|_| is_bare) {
            return HostId::new(peer).ok().map(Self::Uncontained);
        }
        if let Some(network) = text.strip_prefix(UNKNOWN).filter(|_| is_bare) {
            return network_of(network);
        }
        if let Some(name) = text.strip_prefix(SERVICE).filter(|_| is_bare) {
            return service_name(name).map(|name| Self::Service(name.into()));
        }
        match kind {
            ViewKind::ProcessesByName => return own_name(text).map(|name| Self::ProcessName(name.into())),
            ViewKind::ContainersByHostname => return own_name(text).map(|name| Self::Hostname(name.into())),
            ViewKind::ContainersByImage => {
                return Some(Self::ImageName(text.strip_suffix(";<container_image>")?.into()));
            }
            ViewKind::Processes
            | ViewKind::Containers
            | ViewKind::Workloads
            | ViewKind::Pods
            | ViewKind::Services
            | ViewKind::Hosts => {}
        }
        let (name, suffix) = text.rsplit_once(';')?;
        match suffix {
            "<host>" => HostId::new(name).ok().map(Self::Host),
            "<container>" => ContainerId::new(name).ok().map(Self::Container),
            "<pod>" => Some(Self::Pod(name.into())),
            "<workload>" => Some(Self::Workload(name.into())),
            "<service>" => Some(Self::KubernetesService(name.into())),
            pid => Some(Self::Process(HostId::new(name).ok()?, pid.parse().ok()?)),
        }
    }
}

/// Whether a name looks like another kind of id, or starts with [`NAME`].
fn is_ambiguous(name: &str) -> bool {
    matches!(name, INTERNET_IN | INTERNET_OUT)
        || [UNCONTAINED, UNKNOWN, SERVICE, NAME].iter().any(|start| name.starts_with(start))
}

/// The process name or host name in an id. `None` if `text` is not the id of a process name or host name.
fn own_name(text: &str) -> Option<&str> {
    match text.strip_prefix(NAME) {
        Some(name) => is_ambiguous(name).then_some(name),
        None => (!is_ambiguous(text)).then_some(text),
    }
}

/// Parses the network of a [`NodeId::Unknown`]. `None` if this is not the exact text that [`NodeId`] writes for a
/// network.
fn network_of(text: &str) -> Option<NodeId> {
    let (first, prefix) = text.split_once('/')?;
    let net = (first.parse().ok()?, prefix.parse().ok()?);
    let is_network = address::network(net.0, net.1) == net && format!("{}/{}", net.0, net.1) == text;
    is_network.then_some(NodeId::Unknown(net.0, net.1))
}

/// The name of a service as it is written after [`SERVICE`] in an id. A `;` in the name is escaped, because only ids of
/// nodes in the cluster can contain a `;`.
fn service_text(name: &str) -> Cow<'_, str> {
    if name.contains(['%', ';']) { name.replace('%', "%25").replace(';', "%3B").into() } else { name.into() }
}

/// Reverses [`service_text`]. `None` if that function never returns this text.
fn service_name(text: &str) -> Option<Cow<'_, str>> {
    let name: Cow<'_, str> =
        if text.contains('%') { text.replace("%3B", ";").replace("%25", "%").into() } else { text.into() };
    (!name.is_empty() && service_text(&name) == text).then_some(name)
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The ID of a group by name does not show its view, so it becomes a [`NodeId::ProcessName`]. Its text stays the same.
impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let kinds = Self::kind_of(&text).into_iter().chain([ViewKind::ContainersByImage, ViewKind::ProcessesByName]);
        let id = kinds.filter_map(|kind| Self::parse(kind, &text)).find(|id| id.to_string() == text);
        id.ok_or_else(|| D::Error::custom("invalid ID of a node"))
    }
}

text_schema!(NodeId);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(peer) => write!(f, "{peer};<host>"),
            Self::Process(peer, pid) => write!(f, "{peer};{pid}"),
            Self::Container(id) => write!(f, "{id};<container>"),
            Self::Image(id) => write!(f, "{id};<container_image>"),
            Self::ImageName(name) => write!(f, "{name};<container_image>"),
            Self::ProcessName(name) | Self::Hostname(name) if is_ambiguous(name) => write!(f, "{NAME}{name}"),
            Self::ProcessName(name) | Self::Hostname(name) => f.write_str(name),
            Self::Pod(uid) => write!(f, "{uid};<pod>"),
            Self::Workload(path) => write!(f, "{path};<workload>"),
            Self::KubernetesService(path) => write!(f, "{path};<service>"),
            Self::InternetIn => f.write_str(INTERNET_IN),
            Self::InternetOut => f.write_str(INTERNET_OUT),
            Self::Service(name) => write!(f, "{SERVICE}{}", service_text(name)),
            Self::Unknown(network, prefix) => write!(f, "{UNKNOWN}{network}/{prefix}"),
            Self::Uncontained(peer) => write!(f, "{UNCONTAINED}{peer}"),
        }
    }
}

/// The thing that a node stands for, with its facts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeSubject {
    /// A host.
    Host {
        /// Its peer.
        peer: HostId,
        /// Its facts.
        host: Arc<Host>,
        /// The reasons why it needs attention.
        troubles: Vec<&'static str>,
    },
    /// A process.
    Process {
        /// Peer of its host.
        peer: HostId,
        /// Its host.
        host: Arc<Host>,
        /// Its facts.
        process: Arc<Process>,
        /// Its container, if it runs in one.
        container: Option<Arc<Container>>,
    },
    /// A container.
    Container {
        /// Peer of its host.
        peer: HostId,
        /// Its host.
        host: Arc<Host>,
        /// Its facts.
        container: Arc<Container>,
    },
    /// All processes with one name, or all containers with one image or host name.
    Group {
        /// Number of members.
        members: usize,
        /// The hosts of the members, ordered by peer. Only groups by image have them.
        hosts: Vec<ImageHost>,
    },
    /// A pod, a workload or a Kubernetes Service.
    Collection(Collection),
    /// A known service outside the cluster.
    Service {
        /// Its name, group and icon.
        service: Arc<Service>,
    },
    /// The Internet, unknown addresses of a network, or the processes of a host that run in no container.
    Pseudo {
        /// The host of the processes. `None` for the Internet and for unknown addresses.
        host: Option<Arc<Host>>,
    },
}

/// A host that has containers with a certain image name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageHost {
    /// Its peer.
    pub peer: HostId,
    /// Its facts.
    pub host: Arc<Host>,
    /// The image of one of these containers, if it is known.
    pub image: Option<Arc<Image>>,
}

impl NodeSubject {
    /// Peer of the host that the subject belongs to. Groups, collections, services and pseudo nodes have none.
    #[must_use]
    pub fn peer(&self) -> Option<&HostId> {
        match self {
            Self::Host { peer, .. } | Self::Process { peer, .. } | Self::Container { peer, .. } => Some(peer),
            Self::Group { .. } | Self::Collection(_) | Self::Service { .. } | Self::Pseudo { .. } => None,
        }
    }
}

/// A vertex of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its id in the view.
    pub id: NodeId,
    /// The thing that it stands for.
    pub subject: NodeSubject,
    /// Nodes it connects to as a client, sorted.
    pub adjacency: Vec<NodeId>,
    /// Liveness of the host that knows the node. If several hosts know it, the best liveness among them.
    pub life: HostLiveness,
}
