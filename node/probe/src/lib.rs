//! Probes: the sources of facts about this host. Probes read data of the kernel and the container runtimes. Each probe has a
//! pure `parse` function and a thin reader. Each probe has its own schedule and reports its status. A probe that uses too
//! much CPU time runs less often. A probe that fails does not end the peer. If a source is missing or forbidden, the map
//! shows fewer facts and the status gives the reason.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod blocking_calls;
pub mod certificates;
pub mod cgroup;
mod confined_walk;
pub mod connections;
mod container_settings;
pub mod cri;
pub mod docker;
pub mod host;
mod image_names;
mod io_counters;
mod kernel_file;
mod limits;
pub mod names;
#[cfg(test)]
mod new_netns;
pub mod orchestrators;
mod packet_socket;
pub mod process;
pub mod refusals;
pub mod requests;
mod runtime_containers;
pub mod saturation;
pub mod schedule;
pub mod settings;
pub mod signals;
pub mod systemd;
mod viewers;

use std::collections::BTreeMap;
use std::fmt;

pub use flows::{ProcessRow, ProcessTable};
use tokio::sync::mpsc;
use topology::FactKey;
use topology::model::fact::{Fact, ProbeStatus, SourceStatus};
use topology::model::metrics::MetricBlock;

pub use runtime_containers::{ContainerInit, ContainerInits, RuntimeContainers};
pub use viewers::Viewers;

/// A source of facts. If two sources report the same fact, the source that is declared later in this enum has priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SourceId {
    /// The machine: `/proc`, `/sys`, interfaces.
    Host,
    /// Processes and cgroups.
    Process,
    /// Sockets of every network namespace.
    Connections,
    /// Ended connections, from an eBPF program in the kernel.
    Ebpf,
    /// Address translation, and flows without a connected socket.
    Conntrack,
    /// Names of remote addresses.
    Names,
    /// Requests, their errors and their latency.
    Requests,
    /// The certificates of the TLS listeners of this host.
    Certificates,
    /// Changes of configuration files and of the firewall.
    Settings,
    /// The checks of sites.
    Checks,
    /// Usage against limits, and stopped processes.
    Limits,
    /// The states of systemd units. The process probe puts them into its facts.
    Systemd,
    /// The judge, which turns the signals of the other sources into symptoms.
    Symptoms,
    /// The silences of problems. It has no status.
    Silences,
    /// The API server of Kubernetes.
    Kubernetes,
    /// The objects of its cluster, while this peer watches them. It has no status.
    KubernetesObjects,
    /// A manager of Docker Swarm.
    Swarm,
    /// The objects of its Swarm, while this peer watches them. It has no status.
    SwarmObjects,
    /// The target of notifications with this ID.
    Notify(u32),
    /// The regular calls to an external monitor. It has only a status.
    Heartbeat,
    /// The page that this host offers for the links in notifications. It has only a status.
    Page,
    /// podman of the user with this id, without root permissions.
    UserPodman(u32),
    /// Docker of the user with this id, without root permissions.
    UserDocker(u32),
    /// CRI-O, through Kubernetes' Container Runtime Interface (CRI).
    CriO,
    /// containerd, through CRI.
    Containerd,
    /// podman of root.
    Podman,
    /// The Docker daemon.
    Docker,
}

impl SourceId {
    /// Whether the source is a container runtime. `runtime_containers.rs` explains what such a source does.
    #[must_use]
    pub fn is_runtime(self) -> bool {
        self >= Self::UserPodman(0)
    }

    /// The user who runs this runtime without root permissions; `None` for all other sources. The user can replace such a runtime
    /// with any other program, so its reports count only for its own containers.
    #[must_use]
    pub fn user(self) -> Option<u32> {
        match self {
            Self::UserPodman(user) | Self::UserDocker(user) => Some(user),
            _ => None,
        }
    }
}

/// Writes the name that the page, the log and the metrics show, such as `docker` or `podman-1000`.
impl fmt::Display for SourceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Host => "host",
            Self::Process => "process",
            Self::Connections => "connections",
            Self::Ebpf => ProbeStatus::EBPF,
            Self::Conntrack => "conntrack",
            Self::Names => "names",
            Self::Requests => "requests",
            Self::Settings => "settings",
            Self::Certificates => "certificates",
            Self::Checks => "checks",
            Self::Limits => "limits",
            Self::Systemd => "systemd",
            Self::Symptoms => "symptoms",
            Self::Silences => "silences",
            Self::Kubernetes => "kubernetes",
            Self::KubernetesObjects => "kubernetes-objects",
            Self::Swarm => "swarm",
            Self::SwarmObjects => "swarm-objects",
            Self::Heartbeat => "heartbeat",
            Self::Page => "page",
            Self::Notify(target) => return write!(f, "notify-{target:08x}"),
            Self::UserPodman(user) => return write!(f, "podman-{user}"),
            Self::UserDocker(user) => return write!(f, "docker-{user}"),
            Self::CriO => "cri-o",
            Self::Containerd => "containerd",
            Self::Podman => "podman",
            Self::Docker => "docker",
        })
    }
}

/// A message from a probe to the hub.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "only a few updates wait at a time")]
pub enum ProbeUpdate {
    /// All current facts of the probe. The hub removes earlier facts of the probe that are not in this map.
    Facts(SourceId, BTreeMap<FactKey, Fact>),
    /// Current values of metrics. A probe reports only the containers that it can measure.
    MetricBlock(SourceId, MetricBlock),
    /// The recent requests. The hub adds them to the next blocks of flows and of containers.
    Requests(requests::RequestReport),
    /// The status of the probe. Sent when it changes.
    Status(SourceId, SourceStatus),
    /// Whether the source has stopped finishing its rounds. While it has, the hub does not show it as `ok`. See [`schedule::Watchdog`].
    Stalled(SourceId, bool),
    /// CPU cost of the probe since its last `Cost` message, in hundredths of a percent of one CPU.
    Cost(SourceId, u32),
    /// Number of events or packets that the probe has missed since its start. Sent when it changes.
    Lost(SourceId, u64),
    /// The source no longer exists, for example because the user of a runtime has logged out. The hub removes everything that the
    /// source has reported.
    Ended(SourceId),
}

/// The channel from the probes to the hub. Its length is limited. If the channel is full, the probe waits.
pub type UpdateSender = mpsc::Sender<ProbeUpdate>;

/// The merged facts of all probes. No other host can influence them, so they may decide which files and namespaces root opens.
pub type OwnFacts = tokio::sync::watch::Receiver<std::sync::Arc<topology::model::graph::HostGraph>>;
