//! Symptoms: signals that a host has evaluated as bad. The crate `diagnosis` joins those of all hosts.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Certificate, Container, ContainerExit, Process};
use crate::model::graph::HostGraph;
use crate::model::id::{ContainerId, HostId, Timestamp};
use crate::model::metrics::ErrorCode;
use crate::model::text;
use crate::model::workload::Workload;
use crate::model::workload::programs::program_name;

/// A signal that has been bad for a while. Its fact exists until the signal is good again. It has no rates, so it seldom changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Symptom {
    /// Identifies the symptom in this run of its peer.
    pub serial: u32,
    /// The workload of this host that has the symptom, or the host itself. For a failing edge, this is the client.
    pub subject: SymptomEndpoint,
    /// The kind of signal, with its details.
    pub kind: SymptomKind,
    /// When the signal became bad.
    pub since: Timestamp,
    /// When it was last bad, if that is some minutes ago. Too few requests or connections have followed to show a recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quiet_since: Option<Timestamp>,
    /// Whether others have used the subject shortly before, or since.
    #[serde(default)]
    pub is_in_use: bool,
    /// Whether it is critical although no client fails, for example because a service has stayed dead after a crash.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_outage: bool,
    /// Whether it has lasted no longer than a restart takes. It opens no problem then if a stop or a start can explain it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_early: bool,
    /// For a crash loop: the servers that the subject has used shortly before. It can crash too early for a failing edge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<SymptomEndpoint>,
}

impl Symptom {
    /// Maximum number of symptoms of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 64;

    /// Maximum length of [`Self::servers`] and of [`FailingEdge::lost`].
    pub const SERVERS_MAX: usize = 8;

    /// A symptom of a subject that nobody uses, and that has not changed.
    #[must_use]
    pub fn new(serial: u32, subject: SymptomEndpoint, kind: SymptomKind, since: Timestamp) -> Self {
        Self {
            serial,
            subject,
            kind,
            since,
            quiet_since: None,
            is_in_use: false,
            is_outage: false,
            is_early: false,
            servers: Vec::new(),
        }
    }

    /// Limits the size of a symptom from another host.
    pub(crate) fn bounded(mut self) -> Self {
        self.servers.truncate(Self::SERVERS_MAX);
        let mut texts = vec![&mut self.subject.name];
        texts.extend(self.servers.iter_mut().map(|server| &mut server.name));
        match &mut self.kind {
            SymptomKind::Failing(edge) => {
                edge.lost.truncate(Self::SERVERS_MAX);
                texts.extend([&mut edge.destination, &mut edge.server.name, &mut edge.server_host]);
                texts.extend(&mut edge.lost);
            }
            SymptomKind::Degraded(degraded) => {
                texts.push(&mut degraded.client);
                texts.extend(degraded.server.iter_mut().map(|server| &mut server.name));
            }
            SymptomKind::Exhausted { object, .. } | SymptomKind::Filling { object, .. } => texts.push(object),
            SymptomKind::Stalled { other, .. }
            | SymptomKind::TrafficAnomaly { server: other, .. }
            | SymptomKind::PacketLoss { to: other, .. }
            | SymptomKind::Starved(other) => {
                texts.push(&mut other.name);
            }
            SymptomKind::CertificateOverdue { certificate, .. } => texts.push(&mut certificate.name),
            SymptomKind::Alert { rule, metric, values } => texts.extend([rule, metric, values]),
            _ => {}
        }
        texts.into_iter().for_each(text::limit);
        self
    }
}

/// The kinds of a [`Symptom`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SymptomKind {
    /// Connections or look-ups of the subject fail.
    Failing(Box<FailingEdge>),
    /// Requests fail more often, or take longer, than they used to.
    Degraded(Box<Degradation>),
    /// The usage stays near a limit.
    Exhausted {
        /// The kind of limit.
        limit: Limit,
        /// The volume, path, port or program with the limit. Empty if it is a limit of the whole subject.
        object: String,
        /// The value of the limit, in its unit.
        max: u64,
    },
    /// A file system will be full within a day if it goes on growing.
    Filling {
        /// The volume or mount point.
        object: String,
        /// Its size in bytes.
        max: u64,
    },
    /// This port of the host was in use and has closed, and clients outside the cluster are refused.
    PortClosed(u16),
    /// An open connection of the subject cannot send its data.
    Stalled {
        /// The other end.
        other: SymptomEndpoint,
        /// Whether the subject is the client.
        is_client: bool,
        /// The reason.
        stall: Stall,
    },
    /// The usual traffic from the subject to a server has changed, and since then one of them keeps logging a new error.
    TrafficAnomaly {
        /// The server.
        server: SymptomEndpoint,
        /// The port on which the subject used to reach it.
        port: u16,
        /// Whether the traffic has ended, has moved, or has only short connections.
        anomaly: Anomaly,
        /// Whether the error is in the log of the server. Otherwise it is in that of the subject.
        #[serde(default)]
        is_error_of_server: bool,
    },
    /// The subject keeps logging a new error, which has taken the place of a regular message.
    WorkCeased,
    /// A query to PostgreSQL waits for a lock.
    LockWait {
        /// Whether a session is idle in a transaction, and so keeps its locks.
        has_idle_transaction: bool,
    },
    /// The connections from the host to another one lose packets.
    PacketLoss {
        /// The other host.
        to: SymptomEndpoint,
        /// The share of retransmitted segments, at the beginning of the symptom.
        percent: u8,
    },
    /// The subject waits for the CPU, while this neighbour uses most of it.
    Starved(SymptomEndpoint),
    /// A certificate of the subject is [overdue](Certificate::overdue_at).
    CertificateOverdue {
        /// The one that ends first.
        certificate: Certificate,
        /// Whether its end has passed.
        has_expired: bool,
    },
    /// A container has failed, and does not run.
    Crashed(ContainerExit),
    /// The containers fail again and again. This is the first of these exits.
    CrashLoop(ContainerExit),
    /// The kernel has killed a process of a container for the first time, because it was out of memory. The container runs.
    OomKill,
    /// The kernel kills processes of a container again and again, because it is out of memory. Its first process survives.
    OomKills,
    /// The health check of a container fails.
    Unhealthy,
    /// A container is paused.
    Paused,
    /// A signal such as `SIGSTOP` has stopped the main process or a server.
    Frozen,
    /// A container runtime does not respond any more. The subject is its host, followed by its name: `db1/docker`.
    RuntimeDown,
    /// The clock of the host differs from those of most other hosts, or from that of its hosted service.
    WrongClock,
    /// Large packets are lost between the host and another one.
    LargePacketsLost,
    /// The subject has matched an [alert rule](crate::search::AlertRule) for its duration.
    Alert {
        /// The text of the rule.
        rule: String,
        /// The words before the name of the subject, such as `Disk / on`. Empty for a state.
        #[serde(default)]
        metric: String,
        /// The words after it, with the value at which the alert began to fire, such as `is 91% full`.
        values: String,
    },
}

/// The failing connections of a client to one destination, or its failing look-ups of one name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingEdge {
    /// How they fail.
    pub failure: Failure,
    /// The address with its port, or the name.
    pub destination: String,
    /// The last known owner of the destination.
    pub server: SymptomEndpoint,
    /// The name of the host of the server, which may leave the map. Empty if the destination has not worked, or is outside.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub server_host: String,
    /// Whether the mesh has lost the host of the server when the failures began.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_host_lost: bool,
    /// Whether the host has seen connections to this server and port, or to this name.
    pub has_worked: bool,
    /// The names of the servers that the client has stopped using when the failures began.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<String>,
}

/// The requests of one client to one port. The metrics are those from the beginning of the symptom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Degradation {
    /// The name of the client. Empty if it is unknown, or outside the cluster.
    pub client: String,
    /// The server, if the subject of the symptom is the client. Otherwise the subject is the server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<SymptomEndpoint>,
    /// The port of the server.
    pub port: u16,
    /// Whether the change is so large that it affects the client.
    pub is_severe: bool,
    /// Whether many requests are slow or get no response. Without [`Self::is_severe`], they can be long polls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub makes_wait: bool,
    /// Whether the first requests of this replica were already bad.
    pub is_from_start: bool,
    /// Whether another replica on this host serves the same client well.
    pub has_good_replica: bool,
    /// What has become worse.
    pub worse: Worse,
    /// The code that most of the bad requests have, or the alert of the failed handshakes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorCode>,
    /// The number of requests that still wait, if these are the bad ones. [`Worse::Latency`] then has the age of the oldest one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u32>,
    /// Whether the requests are queries to PostgreSQL or MySQL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sql: bool,
    /// If the bad requests are those that their client cancels after the same time: this time, in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_micros: Option<u64>,
}

/// A figure of requests. The first value is the present one, and the second one is the usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Worse {
    /// The share of failures, in percent.
    Errors(u8, u8),
    /// The 95th percentile of the time to the first byte, in microseconds.
    Latency(u64, u64),
    /// The share of responses with the status 4xx, in percent. They have taken the place of successful ones.
    Rejections(u8, u8),
}

/// The ways in which the traffic to a server can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Anomaly {
    /// It has ended, or goes to another server.
    Ended,
    /// It goes to this other port of the server.
    Moved(u16),
    /// Lasting connections have turned into a stream of short ones.
    Short,
}

/// Why an open TCP connection cannot send its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stall {
    /// The other end acknowledges nothing, so the network loses the packets.
    Unacknowledged,
    /// The receive window of the other end is zero, so its program does not read.
    Unread,
}

/// How a connection or a look-up has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// Nothing listens on the port, or a firewall rejects the connection.
    Refused,
    /// The handshake got no response until the kernel or the client gave up.
    TimedOut,
    /// No route leads to the address, or no machine has it.
    Unreachable,
    /// The name does not exist (NXDOMAIN), or has no address.
    NoSuchName,
    /// The DNS server has reported an error, such as SERVFAIL or REFUSED.
    LookupError,
    /// The DNS server has not responded.
    LookupTimedOut,
}

/// A limit that can be exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    /// The CPU quota, in thousandths of a core.
    Cpu,
    /// Memory without reclaimable cache, in bytes.
    Memory,
    /// Processes and threads.
    Pids,
    /// Open files of one process.
    OpenFiles,
    /// Connections that wait until a server accepts them.
    AcceptQueue,
    /// Space of a file system, in bytes.
    Space,
    /// Inodes of a file system.
    Inodes,
    /// Entries of the kernel's table of tracked connections.
    Conntrack,
}

/// A workload, a program, a host, or a server outside the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
pub struct SymptomEndpoint {
    /// `shop/db` for the workload of an orchestrator, which can span hosts. `db1/redis` for any other container or program, `db1` for
    /// a host, and the DNS name or address of anything else.
    pub name: String,
    /// The peer ID of its host. Absent outside the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<HostId>,
    /// One of its containers, which can have been removed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<ContainerId>,
}

impl SymptomEndpoint {
    /// The workload of a container.
    #[must_use]
    pub fn of_container(graph: &HostGraph, container: &Container) -> Self {
        let name = Workload::of(container).subject(graph.name());
        Self { name, host: Some(graph.peer.clone()), container: Some(container.id.clone()) }
    }

    /// The workload of a process, or its program if it runs in no container.
    #[must_use]
    pub fn of_process(graph: &HostGraph, process: &Process) -> Self {
        match graph.container_of(process) {
            Some(container) => Self::of_container(graph, container),
            None => Self { name: format!("{}/{}", graph.name(), program_name(process)), ..Self::of_host(graph) },
        }
    }

    /// A host itself.
    #[must_use]
    pub fn of_host(graph: &HostGraph) -> Self {
        Self { name: graph.name().to_owned(), host: Some(graph.peer.clone()), container: None }
    }

    /// A container runtime, by the name of its source.
    #[must_use]
    pub fn of_runtime(graph: &HostGraph, source: &str) -> Self {
        Self { name: format!("{}/{source}", graph.name()), ..Self::of_host(graph) }
    }

    /// The container that publishes a port of one of the `hosts`, or else that host. `None` if a client on `asker` reaches none of them at
    /// this address.
    pub fn at_address_of_host<'a>(
        mut hosts: impl Iterator<Item = &'a HostGraph>,
        asker: &HostGraph,
        address: SocketAddr,
    ) -> Option<Self> {
        let host = hosts.find(|host| {
            let ip = address.ip();
            let is_own = host.peer == asker.peer;
            host.host
                .networks
                .iter()
                .any(|network| network.address == ip && (is_own || network.local_bridge().is_none()))
                || (is_own && ip.is_loopback())
        })?;
        let publishes = |container: &&Container| {
            container.ports.iter().any(|port| port.published.is_some_and(|at| at.port() == address.port()))
        };
        let container = host.containers.values().map(AsRef::as_ref).find(publishes);
        Some(container.map_or_else(|| Self::of_host(host), |container| Self::of_container(host, container)))
    }

    /// A server outside the cluster, with its DNS name or address.
    #[must_use]
    pub fn outside(name: String) -> Self {
        Self { name, host: None, container: None }
    }
}
