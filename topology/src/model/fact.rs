//! Facts: what a peer reports about its own host. A fact has a [`FactKey`](crate::FactKey) and a value. Only the origin
//! writes a fact (invariant I2 in ARCHITECTURE.md). No value in a fact changes with time alone (I3): uptimes and ages
//! are computed where they are shown.
//!
//! Metric values change all the time. So they are not in the fact of the host, container, process or flow, but in
//! separate blocks: see [`crate::model::metrics`]. Only a small summary of them is a fact.

mod certificate;
mod change;
mod change_detail;
mod container;
mod log_note;
mod monitoring;
mod object;
mod object_change;
mod shift;
mod silence;
mod site;
mod source_mode;
mod symptom;
mod workload_report;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::address;
use crate::model::id::{ContainerId, ImageId, Netns, ProcessId, Timestamp};
use crate::model::metrics::MetricSummary;
use crate::model::services::{NAME_BYTES_MAX, ServiceRule};
pub use certificate::Certificate;
pub use change::{Change, ChangeAction, Edit, SettingDifference, SettingList};
pub use change_detail::ChangeDetail;
pub use container::{ContainerExit, ExitCause, ResourceLimits, SettingHashes};
pub use log_note::{LogNote, MessageKind};
pub use monitoring::{Candidacy, LastMessage, Monitoring, Notifier, PageOffer, SharedChecks};
pub use object::{
    CompleteSet, Dialled, IngressRoute, Member, Object, ObjectKind, PodOwner, PodStatus, ServicePort, ServiceSpec,
    Trouble, TroubleKind, WarningEvent, WatchOffer,
};
pub use object_change::{FieldChange, ObjectChange};
pub use shift::{Resource, Shift, ShiftKind};
pub use silence::LabelSilence;
pub use site::{CheckFailure, NotChecked, Site, SiteSource, SiteState};
pub use source_mode::SourceMode;
pub use symptom::{
    Anomaly, Degradation, FailingEdge, Failure, Limit, Stall, Symptom, SymptomEndpoint, SymptomKind, Worse,
};
pub use workload_report::{Dependency, Traffic, Visibility, WorkloadReport};

/// One fact about a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(clippy::large_enum_variant, reason = "a change boxes its fact, and graphs store the variants separately")]
pub enum Fact {
    /// The machine itself.
    Host(Host),
    /// A container. Removed containers have no fact.
    Container(Container),
    /// An image that a container was created from.
    Image(Image),
    /// A process.
    Process(Process),
    /// A listening socket.
    Listener(Listener),
    /// A listening Unix socket of a container, or one that a container uses.
    UnixListener(UnixListener),
    /// All connections between one local owner and one remote address, with one server port and in one direction.
    Flow(Flow),
    /// The addresses of a network namespace.
    Namespace(Namespace),
    /// DNS names of an address that a flow leads to.
    RemoteName(RemoteName),
    /// Rules by which the host's operator names services outside the cluster.
    Services(Vec<ServiceRule>),
    /// A signal that the host has evaluated as bad.
    Symptom(Symptom),
    /// The dependencies and the last changes of a workload.
    Workload(WorkloadReport),
    /// The host is expected to stay in the mesh.
    Expected(Expected),
    /// A silence that comes from a label.
    Silence(LabelSilence),
    /// A URL that the host checks.
    Site(Site),
    /// What the peer does about checks and alerts.
    Monitoring(Monitoring),
    /// A target to which the host can send notifications.
    Notifier(Notifier),
    /// A Kubernetes cluster or a Swarm that the host belongs to.
    Member(Member),
    /// A pod of this host, as its API server describes it.
    Pod(Object),
    /// An object of a cluster that this host watches.
    Object(Object),
    /// The objects of a cluster are complete.
    CompleteSet(CompleteSet),
    /// CPU, memory and load of the machine.
    Summary(MetricSummary),
    /// State of the probe's sources.
    Status(ProbeStatus),
}

/// The machine that a peer probes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Host {
    /// Host name from `uname -n`, or the name that the operator chose.
    pub name: String,
    /// `PRETTY_NAME` of os-release(5).
    pub os: String,
    /// Kernel release and version.
    pub kernel: String,
    /// Version of the `scope` that runs on the machine.
    pub scope_version: String,
    /// When the kernel started.
    pub booted_at: Timestamp,
    /// A random id that the kernel chooses when it starts. Empty if it is unknown.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub boot_id: String,
    /// Number of online CPUs.
    pub cpus: u32,
    /// Memory the kernel can use, in bytes.
    pub memory_bytes: u64,
    /// The host's own network namespace. The host's addresses and published ports are in this namespace.
    pub netns: Option<Netns>,
    /// Addresses of the host's interfaces with their networks, without 127.0.0.0/8 and ::1.
    pub networks: Vec<InterfaceAddress>,
    /// Number of further addresses that did not fit into `networks`.
    pub omitted_networks: usize,
    /// The DNS servers that the machine uses, including those behind a local cache.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub resolvers: Box<[IpAddr]>,
}

/// States that the host belongs to the mesh until it announces its leave, so that its loss is an outage. A peer publishes this after its
/// first minute, unless it runs with `--ephemeral`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Expected {
    /// Whether its peer has ended for a restart or a reboot.
    pub is_restarting: bool,
}

/// An address of an interface, and its network.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct InterfaceAddress {
    /// Name of the interface.
    pub interface: String,
    /// Address of the interface.
    pub address: IpAddr,
    /// Length of the network's prefix, in bits.
    pub prefix: u8,
    /// Whether a default route leaves through the interface.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_route: bool,
    /// Whether the interface sends through another one, and so is in the network of that one: macvlan, ipvlan or VLAN.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_subinterface: bool,
}

impl InterfaceAddress {
    /// An address of an ordinary interface without a default route.
    #[must_use]
    pub fn new(interface: impl Into<String>, address: IpAddr, prefix: u8) -> Self {
        Self { interface: interface.into(), address, prefix, has_default_route: false, is_subinterface: false }
    }

    /// Whether `other` is in this network. An IPv4 address mapped into IPv6 counts as IPv4.
    #[must_use]
    pub fn contains(&self, other: IpAddr) -> bool {
        address::contains(address::network(self.address.to_canonical(), self.prefix), other.to_canonical())
    }

    /// Whether the address is on the loopback interface, as for anycast or for load balancing with direct return. An address
    /// with a label has an interface name such as `lo:0`.
    #[must_use]
    pub fn is_on_loopback(&self) -> bool {
        self.interface == "lo" || self.interface.starts_with("lo:")
    }

    /// Whether the address connects its owner to a network. If not, it is an additional address, which other machines of the
    /// same network can have too.
    #[must_use]
    pub fn has_neighbours(&self) -> bool {
        let is_single = self.prefix >= if self.address.is_ipv4() { 32 } else { 128 };
        !(is_single || self.is_on_loopback() || self.interface.starts_with("dummy"))
    }

    /// Recognises a local bridge by the interface's name. `None` for all other interfaces.
    ///
    /// Container runtimes name a bridge `br-`, followed by the first 12 digits of the network's id. Other bridges whose
    /// names start with `br-`, such as `br-lan`, can be connected to the LAN.
    #[must_use]
    pub fn local_bridge(&self) -> Option<LocalBridge> {
        let name = self.interface.as_str();
        let is_id = |id: &str| id.len() == 12 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let is_numbered = |prefix: &&str| {
            let number = name.strip_prefix(*prefix);
            number.is_some_and(|number| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
        };
        let is_containers = name == "docker_gwbridge"
            || name.strip_prefix("br-").is_some_and(is_id)
            || ["docker", "podman", "cni-podman", "cni"].iter().any(is_numbered);
        if is_containers {
            return Some(LocalBridge::Containers);
        }
        ["virbr", "lxcbr", "lxdbr", "incusbr"].iter().any(is_numbered).then_some(LocalBridge::Machines)
    }
}

/// A bridge that exists only on this host. Other hosts can have bridges with the same addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalBridge {
    /// Created by a container runtime. Every address behind it belongs to a container of this host.
    Containers,
    /// For virtual machines and system containers (libvirt, LXC, LXD, Incus). Each virtual machine or system container
    /// counts as a host of its own.
    Machines,
}

/// A container as its runtime describes it, or a [host workload](ContainerId::is_host_workload).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Container {
    /// The runtime's id.
    pub id: ContainerId,
    /// Name without Docker's leading slash.
    #[serde(default)]
    pub name: String,
    /// Current name of the image, with tag or digest. The beginning of its id if it has no name.
    #[serde(default)]
    pub image: String,
    /// Image id, if the runtime reports it.
    #[serde(default)]
    pub image_id: Option<ImageId>,
    /// Command with its arguments.
    #[serde(default)]
    pub command: String,
    /// When it was created.
    #[serde(default)]
    pub created_at: Timestamp,
    /// When it was last started; `None` if never, or if this is unknown.
    #[serde(default)]
    pub started_at: Option<Timestamp>,
    /// Current state.
    #[serde(default)]
    pub state: ContainerState,
    /// Result of its health check; `None` if it has no health check.
    #[serde(default)]
    pub health: Option<ContainerHealth>,
    /// While it is unhealthy: the time of the first failed check in a row. A runtime remembers only five checks, so this can be too late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_failed_at: Option<Timestamp>,
    /// The runtime's flag that the kernel has killed one of its processes for lack of memory. Some runtimes keep it after a restart,
    /// so see [`Self::is_out_of_memory`].
    #[serde(default)]
    pub oom_killed: bool,
    /// The newest such kill since the container was last started. Only Docker reports these times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oom_kill_at: Option<Timestamp>,
    /// Its newest known exit. It stays when the container runs again, until the peer restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_exit: Option<ContainerExit>,
    /// Its limits. `None` if they are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<ResourceLimits>,
    /// Only the peer of its host has them. `None` if the settings are unknown.
    #[serde(skip)]
    pub setting_hashes: Option<Arc<SettingHashes>>,
    /// Number of restarts by its restart policy.
    #[serde(default)]
    pub restart_count: u64,
    /// Host name inside the container.
    #[serde(default)]
    pub hostname: String,
    /// `bridge`, `host`, `none` or a network's name. `container:ID` if it shares the network namespace of another container.
    #[serde(default)]
    pub network_mode: String,
    /// Addresses by name of the network.
    #[serde(default)]
    pub networks: BTreeMap<String, Vec<IpAddr>>,
    /// Exposed and published ports.
    #[serde(default)]
    pub ports: Vec<Port>,
    /// Files, directories and volumes of the host that it uses, ordered by their path in the container.
    #[serde(default)]
    pub mounts: Vec<Mount>,
    /// Labels, including those of its image.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Environment variables. A value is `None` if the whole value looked like a secret, or if the probe hides all
    /// values.
    #[serde(default)]
    pub env: BTreeMap<String, Option<String>>,
    /// `docker`, `containerd`, `podman`, …
    #[serde(default)]
    pub runtime: String,
    /// Id of the user who runs the runtime. `None` if this is root, or unknown.
    #[serde(default)]
    pub user: Option<u32>,
    /// Pid of the container's first process, in the host's pid namespace. `None` if the container does not run.
    #[serde(default)]
    pub init_pid: Option<u32>,
    /// `None` unless it belongs to a pod, and the peer knows the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Box<PodOwner>>,
    /// For a host workload: whether it serves or uses something, or has done so, and is no infrastructure.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_application: bool,
    /// Entries that did not fit into this fact.
    #[serde(default, skip_serializing_if = "OmittedEntries::is_empty")]
    pub omitted: OmittedEntries,
}

/// For each list of a [`Container`] or an [`Image`], the number of entries that a limit of the probe has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OmittedEntries {
    /// Networks.
    pub networks: usize,
    /// Ports.
    pub ports: usize,
    /// Mounts.
    pub mounts: usize,
    /// Labels.
    pub labels: usize,
    /// Environment variables.
    pub env: usize,
    /// Tags of an image.
    pub tags: usize,
}

impl OmittedEntries {
    /// Whether all lists are complete.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Container {
    /// The name of the source that reports it, such as `docker` or `podman-1000`.
    #[must_use]
    pub fn source(&self) -> String {
        self.user.map_or_else(|| self.runtime.clone(), |user| format!("{}-{user}", self.runtime))
    }

    /// A container of which only the id is known.
    #[must_use]
    pub fn new(id: ContainerId) -> Self {
        Self {
            id,
            name: String::new(),
            image: String::new(),
            image_id: None,
            command: String::new(),
            created_at: Timestamp::default(),
            started_at: None,
            state: ContainerState::default(),
            health: None,
            check_failed_at: None,
            oom_killed: false,
            oom_kill_at: None,
            last_exit: None,
            limits: None,
            setting_hashes: None,
            restart_count: 0,
            hostname: String::new(),
            network_mode: String::new(),
            networks: BTreeMap::new(),
            ports: Vec::new(),
            mounts: Vec::new(),
            labels: BTreeMap::new(),
            env: BTreeMap::new(),
            runtime: String::new(),
            user: None,
            init_pid: None,
            owner: None,
            is_application: false,
            omitted: OmittedEntries::default(),
        }
    }

    /// Whether it is a systemd unit that is no application, such as cron or sshd. Most views count it as a part of its host.
    #[must_use]
    pub fn is_system_unit(&self) -> bool {
        self.id.is_host_workload() && !self.is_application
    }

    /// Whether the container was killed for lack of memory, and has not started again.
    #[must_use]
    pub fn is_out_of_memory(&self) -> bool {
        !self.state.has_processes()
            && self.last_exit.map_or(self.oom_killed, |exit| exit.cause == ExitCause::OutOfMemory)
    }

    /// Whether the container shares the host's network namespace.
    #[must_use]
    pub fn is_in_host_network(&self) -> bool {
        self.network_mode == "host"
    }

    /// The id of the container whose network namespace this container shares. `None` if it shares none.
    #[must_use]
    pub fn network_of(&self) -> Option<&str> {
        self.network_mode.strip_prefix("container:")
    }
}

/// Result of a container's health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContainerHealth {
    /// The container has just started, and no check has succeeded yet.
    Starting,
    /// The last check succeeded.
    Healthy,
    /// Several checks have failed.
    Unhealthy,
    /// A result that this version does not know.
    #[serde(other)]
    Unknown,
}

/// A file, directory or volume of the host in a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Mount {
    /// Path in the container.
    pub target: String,
    /// `bind`, `volume`, `tmpfs`, …
    pub kind: String,
    /// Path on the host, or name of the volume. Empty if there is none.
    pub source: String,
    /// Whether the container can only read it.
    pub read_only: bool,
}

/// State of a container, in Docker's terms.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContainerState {
    /// Created, but never started.
    Created,
    /// Processes are running.
    #[default]
    Running,
    /// Its cgroup is frozen.
    Paused,
    /// Waiting for a restart by its restart policy.
    Restarting,
    /// Being deleted.
    Removing,
    /// Ended, with the exit code of its first process.
    Exited(i64),
    /// Docker failed to remove it, or a program has ended with an unknown exit code.
    Dead,
    /// A state that this version does not know.
    #[serde(other)]
    Unknown,
}

impl ContainerState {
    /// Whether the container counts as running. Paused and restarting containers count as running too.
    #[must_use]
    pub fn is_running(self) -> bool {
        matches!(self, Self::Running | Self::Paused | Self::Restarting)
    }

    /// Whether the container has processes.
    #[must_use]
    pub fn has_processes(self) -> bool {
        matches!(self, Self::Running | Self::Paused)
    }
}

/// A port of a container.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Port {
    /// Port inside the container.
    pub container_port: u16,
    /// Protocol of the port.
    pub protocol: Protocol,
    /// Host address and port where it is published. An unspecified address means all addresses. `None` if the port is
    /// only exposed.
    pub published: Option<SocketAddr>,
}

/// An image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// Id without `sha256:`.
    pub id: ImageId,
    /// Names with tags, sorted.
    #[serde(default)]
    pub tags: Vec<String>,
    /// Size of all its layers, in bytes.
    #[serde(default)]
    pub size_bytes: u64,
    /// Labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Tags and labels that did not fit into this fact.
    #[serde(default, skip_serializing_if = "OmittedEntries::is_empty")]
    pub omitted: OmittedEntries,
}

impl Image {
    /// An image of which only the id is known.
    #[must_use]
    pub fn new(id: ImageId) -> Self {
        Self { id, tags: Vec::new(), size_bytes: 0, labels: BTreeMap::new(), omitted: OmittedEntries::default() }
    }
}

/// A process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// Pid and start time.
    pub id: ProcessId,
    /// Base name of the program; `[comm]` for a kernel thread.
    #[serde(default)]
    pub name: String,
    /// Arguments joined by spaces, cut at the probe's limit.
    #[serde(default)]
    pub command_line: String,
    /// Pid of its parent.
    #[serde(default)]
    pub parent: u32,
    /// Container it runs in.
    #[serde(default)]
    pub container: Option<ContainerId>,
    /// User name, or the user's number if the host has no name for it.
    #[serde(default)]
    pub user: String,
    /// Number of threads.
    #[serde(default)]
    pub threads: u32,
    /// Network namespace, if the probe has permission to read it.
    #[serde(default)]
    pub netns: Option<Netns>,
    /// Soft limit of open files. `None` if unlimited or unknown.
    #[serde(default)]
    pub open_files_max: Option<u64>,
}

impl Process {
    /// Maximum length of a name, in bytes. A daemon can replace its arguments with a title of any length.
    pub const NAME_BYTES_MAX: usize = 64;

    /// Whether it is a peer, also from a file such as `scope-0.2`. Its connections say nothing about applications.
    #[must_use]
    pub fn is_peer(&self) -> bool {
        self.name.split(['-', '_', '.']).next() == Some("scope")
    }

    /// Whether it runs the probes of pods. They fail whenever a pod starts or ends, and they are no use of the pod.
    #[must_use]
    pub fn is_kubelet(&self) -> bool {
        matches!(&*self.name, "kubelet" | "kubelite" | "k3s-agent" | "k3s-server")
    }

    /// Whether a container runtime starts a program with this name, to forward connections into containers or out of them. Variants
    /// such as `pasta.avx2` and `rootlessport-child` count too.
    #[must_use]
    pub fn is_forwarder(name: &str) -> bool {
        let program = name.split(['-', '.']).next().unwrap_or_default();
        name == "docker-proxy"
            || ["rootlessport", "rootlesskit", "slirp4netns", "pasta", "passt", "gvproxy"].contains(&program)
    }

    /// A process of which only the id is known.
    #[must_use]
    pub fn new(id: ProcessId) -> Self {
        Self {
            id,
            name: String::new(),
            command_line: String::new(),
            parent: 0,
            container: None,
            user: String::new(),
            threads: 1,
            netns: None,
            open_files_max: None,
        }
    }
}

/// Transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// SCTP.
    Sctp,
    /// A Unix socket. Its port is 0. Only the client has a flow, see [`UnixListener::address`].
    Unix,
    /// A protocol that this version does not know.
    #[serde(other)]
    Other,
}

impl Protocol {
    /// `tcp`, `udp`, `sctp`, `unix` or `other`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
            Self::Sctp => "sctp",
            Self::Unix => "unix",
            Self::Other => "other",
        }
    }
}

/// Identifies a listening socket on its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ListenerKey {
    /// Network namespace of the socket.
    pub netns: Netns,
    /// Protocol.
    pub protocol: Protocol,
    /// Bound address. An unspecified address means all addresses of the namespace. `::` includes IPv4 unless
    /// [`Listener::v6_only`] is set.
    pub address: IpAddr,
    /// Bound port.
    pub port: u16,
}

/// A listening socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    /// Namespace, protocol, address and port.
    pub key: ListenerKey,
    /// Whether a socket bound to `::` refuses IPv4 connections (`IPV6_V6ONLY`, ipv6(7)).
    #[serde(default)]
    pub v6_only: bool,
    /// Processes that hold the socket, sorted. Empty if the probe has no permission to see them.
    #[serde(default)]
    pub owners: Vec<ProcessId>,
}

/// A listening Unix socket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnixListener {
    /// Identifies the socket on its host. The flows of its clients have this remote address. See [`Self::address_of`].
    pub address: IpAddr,
    /// The path as the server sees it. An abstract name begins with `@`.
    pub path: String,
    /// The process that listens.
    pub owner: ProcessId,
}

impl UnixListener {
    /// Maximum length of a path, in bytes (unix(7)).
    const PATH_BYTES_MAX: usize = 108;

    /// The address that stands for the Unix socket with this inode. It is from an unused part of the link-local block, so it
    /// belongs neither to a host nor to the Internet.
    #[must_use]
    pub fn address_of(inode: u64) -> IpAddr {
        Ipv6Addr::from_bits(0xfebf << 112 | u128::from(inode)).into()
    }

    /// Applies our limit to the path that a peer sent.
    pub(crate) fn bounded(mut self) -> Self {
        self.path.truncate(self.path.floor_char_boundary(Self::PATH_BYTES_MAX));
        self
    }
}

/// The local end of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FlowOwner {
    /// A process.
    Process(ProcessId),
    /// An unknown process of this network namespace. Either the socket no longer had a process when the probe read the
    /// socket, or the probe has no permission to see the process.
    Netns(Netns),
    /// The server at this address. The host only forwards the incoming connections to it, and hides their client from it. Examples are a
    /// NodePort of Kubernetes and the ingress mesh of Swarm. Peers that do not know this owner only relay the fact.
    Forwarded(IpAddr),
}

/// The side that opened the connections of a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The remote side opened the connections.
    Incoming,
    /// The flow's owner opened the connections.
    Outgoing,
}

/// Identifies a flow on its host. The client's host has one flow per `(owner, remote address, remote port)`. The server's
/// host has one flow per `(owner, local port, remote address)`. So the number of flows grows with the number of relations,
/// not with the number of sockets.
///
/// The remote address is the address of the real far end, because the host undoes its own address translation.
/// [`Flow::via`] has the address that the client connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FlowKey {
    /// Local end.
    pub owner: FlowOwner,
    /// The side that opened the connections.
    pub direction: Direction,
    /// Protocol.
    pub protocol: Protocol,
    /// Remote address.
    pub remote: IpAddr,
    /// Port of the server: the remote port if outgoing, the local port if incoming.
    pub port: u16,
}

/// All connections between one local owner and one remote address, with one server port and in one direction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flow {
    /// Identifies the flow on its host.
    pub key: FlowKey,
    /// Number that the origin gave to the flow. Metrics identify the flow by this number.
    pub serial: u32,
    /// Network namespace of the owner. Loopback addresses in this flow belong to this namespace, and so does the
    /// listener of an incoming flow.
    pub netns: Netns,
    /// When the probe first saw it. The first connection after `remote_has_left` starts the flow again.
    #[serde(default)]
    pub first_seen: Timestamp,
    /// Whether the endpoint at the remote end has ended or lost its address since the newest connection. See
    /// `resolve/owner_changes.rs`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub remote_has_left: bool,
    /// Whether a connection is open, or the last one ended only a few seconds ago. A flow that is not open is kept for a
    /// while, so that its edge can fade out on the map.
    #[serde(default)]
    pub open: bool,
    /// The address and port that the client connected to, if this host's address translation replaced them. Examples
    /// are service addresses and published ports. Both outgoing and incoming flows can have this value.
    #[serde(default)]
    pub via: Option<SocketAddr>,
    /// The owner's address as the far end sees it, if this host's address translation changes it (masquerade).
    #[serde(default)]
    pub masquerade: Option<IpAddr>,
    /// Sources that saw the flow.
    #[serde(default)]
    pub evidence: Evidence,
    /// The name of the first process that has opened a connection, and has ended too soon to be the owner. An example is `curl` in a
    /// script.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub opened_by: Option<Box<str>>,
}

impl Flow {
    /// An open flow without translation or evidence.
    #[must_use]
    pub fn new(key: FlowKey, serial: u32, netns: Netns, first_seen: Timestamp) -> Self {
        let evidence = Evidence::default();
        Self {
            key,
            serial,
            netns,
            first_seen,
            remote_has_left: false,
            open: true,
            via: None,
            masquerade: None,
            evidence,
            opened_by: None,
        }
    }
}

/// Set of sources that saw a flow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Evidence(u16);

impl Evidence {
    /// An open socket in the kernel's tables.
    pub const SOCK_DIAG: Self = Self(1);
    /// An open socket in `/proc/PID/net`.
    pub const PROC_NET: Self = Self(2);
    /// An eBPF event for a connection that ended.
    pub const EBPF: Self = Self(4);
    /// An entry of connection tracking.
    pub const CONNTRACK: Self = Self(8);
    /// The kernel's notification of a destroyed socket.
    pub const DESTROYED: Self = Self(16);
    /// A socket in `TIME_WAIT`, after its connection ended.
    pub const TIME_WAIT: Self = Self(32);

    const NAMES: [(Self, &'static str); 6] = [
        (Self::SOCK_DIAG, "sock_diag"),
        (Self::PROC_NET, "/proc/net"),
        (Self::EBPF, "eBPF"),
        (Self::CONNTRACK, "conntrack"),
        (Self::DESTROYED, "destroyed sockets"),
        (Self::TIME_WAIT, "TIME_WAIT"),
    ];

    /// Whether the set contains all sources of `other`.
    #[must_use]
    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Names of the sources, for people.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().filter(move |(source, _)| self.contains(*source)).map(|(_, name)| name)
    }
}

impl std::ops::BitOr for Evidence {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl std::ops::BitOrAssign for Evidence {
    fn bitor_assign(&mut self, other: Self) {
        *self = *self | other;
    }
}

/// A network namespace and its addresses. Through this fact, the addresses of a container are known even if its runtime
/// reports none. The host's own namespace has this fact only for addresses that are in use and missing in [`Host::networks`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespace {
    /// Id of the namespace.
    pub netns: Netns,
    /// Addresses of its interfaces with their networks, without 127.0.0.0/8 and ::1.
    #[serde(default)]
    pub networks: Vec<InterfaceAddress>,
}

/// Maximum number of names per address, for all network namespaces of a host together.
pub const REMOTE_NAMES_MAX: usize = 32;

/// DNS names of an address that a flow leads to.
///
/// Any container can run its own DNS server, which returns any address for any name. So a name counts only for the
/// connections of the network namespace that received it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteName {
    /// The address.
    pub address: IpAddr,
    /// Names that programs of this host looked up and that resolved to the address. At most [`REMOTE_NAMES_MAX`].
    #[serde(default)]
    pub names: Vec<String>,
    /// For each of `names`, the network namespaces that received it in a DNS answer. If this list is empty,
    /// the names count for all connections of the host.
    #[serde(default)]
    pub receivers: Vec<BTreeSet<Netns>>,
    /// Name from a reverse lookup. A forward lookup of this name returned the address.
    #[serde(default)]
    pub reverse: Option<String>,
}

impl RemoteName {
    /// The name to show for connections from `netns`. If the namespace received several names, the text has all of them,
    /// because a connection can belong to any of them.
    pub fn label_for(&self, netns: Netns) -> Option<String> {
        let received: Vec<&str> = self.received_by(netns).collect();
        if received.is_empty() { self.reverse.clone() } else { Some(received.join(" or ")) }
    }

    /// The names that the network namespace `netns` received in DNS answers.
    pub fn received_by(&self, netns: Netns) -> impl Iterator<Item = &str> {
        let received = self.names.iter().enumerate().filter(move |(index, _)| {
            self.receivers.is_empty()
                || self.receivers.get(*index).is_some_and(|namespaces| namespaces.contains(&netns))
        });
        received.map(|(_, name)| name.as_str())
    }

    /// Applies our limits to the names that a peer sent. Drops names that are too long for DNS, and all names after the
    /// first [`REMOTE_NAMES_MAX`]. If the peer sent `receivers`, names without an entry in this list are dropped too.
    #[must_use]
    pub(crate) fn bounded(mut self) -> Self {
        let is_name = |name: &String| name.len() <= NAME_BYTES_MAX;
        if self.receivers.is_empty() {
            self.names.retain(is_name);
            self.names.truncate(REMOTE_NAMES_MAX);
        } else {
            let received = self.names.into_iter().zip(self.receivers);
            (self.names, self.receivers) = received.filter(|(name, _)| is_name(name)).take(REMOTE_NAMES_MAX).unzip();
        }
        self.reverse = self.reverse.filter(is_name);
        self
    }
}

/// State of the probe's sources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProbeStatus {
    /// Sources by name.
    pub sources: BTreeMap<String, SourceStatus>,
    /// The names of the sources that hang, or that have failed after they had worked.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<String>,
    /// Whether the peer has just started, so that a missing fact means nothing yet.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_starting: bool,
}

impl ProbeStatus {
    /// Name of the eBPF source, which gets an event for each TCP connection that ends.
    pub const EBPF: &str = "ebpf";

    /// The status of a peer that has started, and whose sources have not stopped.
    #[must_use]
    pub fn of(sources: BTreeMap<String, SourceStatus>) -> Self {
        Self { sources, ..Self::default() }
    }

    /// Whether the probe counts every TCP connection that ends.
    #[must_use]
    pub fn counts_every_end(&self) -> bool {
        self.sources.get(Self::EBPF).is_some_and(|source| source.state == SourceState::Ok)
    }
}

/// State of one source of the probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceStatus {
    /// Whether the source works.
    pub state: SourceState,
    /// The method that the source uses, or why it has none.
    #[serde(default)]
    pub mode: SourceMode,
    /// Why the source does not work completely, and what to do about it. Empty if the state is `ok`.
    #[serde(default)]
    pub reason: String,
}

impl SourceStatus {
    /// Whether the source is off, and this is no problem.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.state != SourceState::Ok && matches!(self.mode, SourceMode::Absent | SourceMode::Disabled)
    }

    /// Whether the source is a container runtime that the host does not have.
    #[must_use]
    pub fn is_absent(&self) -> bool {
        self.is_unused() && self.mode == SourceMode::Absent
    }

    /// Whether the source with this name is a container runtime.
    #[must_use]
    pub fn is_runtime(name: &str) -> bool {
        ["docker", "podman", "containerd", "cri-o"].iter().any(|runtime| name.starts_with(runtime))
    }

    /// Whether the source with this name is a container runtime that responds, or did so until a moment ago.
    #[must_use]
    pub fn is_working_runtime(&self, name: &str) -> bool {
        self.state != SourceState::Off && Self::is_runtime(name)
    }

    /// Whether the container runtime with this status responds. One that has just stopped responding is degraded, and has no mode.
    #[must_use]
    pub fn responds(&self) -> bool {
        self.state == SourceState::Ok || (self.state == SourceState::Degraded && self.mode != SourceMode::None)
    }
}

/// Whether a source works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceState {
    /// The source works completely.
    Ok,
    /// The source works in part.
    Degraded,
    /// The source does not work.
    Off,
    /// A state that this version does not know.
    #[serde(other)]
    Unknown,
}
