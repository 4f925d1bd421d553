//! The names of the sources of facts, and their priority.

use std::fmt;

use topology::model::fact::ProbeStatus;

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
    /// The detector, which turns the signals of the other sources into symptoms.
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
    /// Whether the source is a container runtime. `runtime_containers.rs` in `probe` explains what such a source does.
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
