//! The settings of the probes.

use std::path::PathBuf;
use std::sync::Arc;

use probe::orchestrators::kubernetes::{self};
use probe::{SourceId, connections, cri, docker};
use topology::Timing;

use crate::Redaction;

/// Which sources of facts a peer reads, and where it finds them.
#[derive(Clone, Debug)]
pub struct ProbeConfig {
    /// Name to show instead of the machine's host name.
    pub hostname: Option<String>,
    /// The `/proc` of the host.
    pub proc_root: PathBuf,
    /// The daemons with Docker's API. `None` disables them.
    pub docker: Option<docker::Config>,
    /// containerd and CRI-O. Empty disables them.
    pub cri: Vec<cri::Config>,
    /// How to reach the API server of Kubernetes. `None` disables this source.
    pub kubernetes: Option<kubernetes::Connection>,
    /// Whether to read the services of a Swarm, if this host is one of its managers.
    pub swarm: bool,
    /// Sources of connections that are used besides the socket tables.
    pub sources: connections::ConnectionSources,
    /// Whether to find the names of remote addresses, from DNS answers on this host and by reverse lookups.
    pub names: bool,
    /// Whether to measure usage against limits.
    pub limits: bool,
    /// Whether to follow the units of systemd.
    pub systemd: bool,
    /// Whether to count requests.
    pub requests: bool,
    /// Whether to read the certificates of TLS listeners. Without [`Self::requests`], only that of port 443 is read.
    pub certificates: bool,
    /// The sites to check.
    pub checks: checks::CheckConfig,
    /// Whether this host may vanish without a problem, as a laptop or an autoscaled machine does.
    pub is_ephemeral: bool,
    /// The rules of `--alert`.
    pub alerts: Vec<topology::search::AlertRule>,
    /// Names that the operator gave to services outside the cluster.
    pub services: Vec<topology::model::services::ServiceRule>,
    /// The texts that are removed from the facts before the hub gets them.
    pub redaction: Redaction,
    /// The lifetimes of flows, and the holds of signals.
    pub timing: Timing,
    /// The file that gets the inputs of the diagnosis.
    pub diagnosis_recording: Option<Arc<std::fs::File>>,
}

impl ProbeConfig {
    /// The sources that report a status on every host.
    pub(crate) fn sources(&self) -> impl Iterator<Item = SourceId> {
        use SourceId::{
            Certificates, Connections, Conntrack, Docker, Ebpf, Host, Limits, Names, Podman, Process, Requests,
            Settings, Systemd,
        };
        let runtimes = self.cri.iter().map(|cri| cri.runtime).chain(self.docker.is_some().then_some(Podman));
        [Host, Process, Connections, Ebpf, Conntrack, Names, Limits, Requests, Certificates, Settings, Systemd, Docker]
            .into_iter()
            .chain(runtimes)
            .chain(self.kubernetes.is_some().then_some(SourceId::Kubernetes))
    }
}
