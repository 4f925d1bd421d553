//! Signals: numbers and states that a host measures all the time, so that it can evaluate them. They never reach the mesh. A signal that
//! stays bad becomes a [symptom](super::fact::Symptom).

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fact::{Certificate, Change, ChangeDetail, Direction, Failure, FlowOwner, Limit, Stall};
use super::id::{ContainerId, Netns, ProcessId, Timestamp};
use super::metrics::{RequestCounts, RequestProtocol};

/// One measurement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Signal {
    /// Attempts of a client since the last signal. A probe reports successes only for destinations that have recently failed.
    Attempts {
        /// The client. A look-up has only a namespace.
        client: FlowOwner,
        /// Its network namespace.
        netns: Netns,
        /// The address or name that it has tried.
        destination: Destination,
        /// `None` if the attempts have succeeded.
        failure: Option<Failure>,
        /// Their number, at least 1.
        count: u64,
    },
    /// The usage of a limit. A probe repeats it every 5 seconds while at least half of the limit is used, or a period is throttled,
    /// and once more.
    Usage {
        /// The owner of the limit.
        holder: Holder,
        /// The kind of limit.
        limit: Limit,
        /// The volume or mount point of a file system, the port of an accept queue, or the program with the open files. Otherwise empty.
        object: String,
        /// The used part, from 0 to 100. For [`Limit::Cpu`], this is the part of the recent periods that were throttled.
        percent: u8,
        /// The value of the limit, in its unit.
        max: u64,
    },
    /// A file system grows steadily, and will be full within a day. A probe repeats this every 10 seconds.
    Filling {
        /// Its owner.
        holder: Holder,
        /// Its volume or mount point.
        object: String,
        /// Its size in bytes.
        max: u64,
    },
    /// This host has refused connections of a client since the last signal. A probe reports this only for ports that the detector names.
    Refused {
        /// The address and port that the client has asked for. If this host is a router, they can be those of another machine.
        server: SocketAddr,
        /// The address of the client. An IPv4 address is never mapped into IPv6.
        client: IpAddr,
    },
    /// An open TCP connection cannot send its data. A probe repeats this with each reading of the sockets, usually every 5 seconds.
    Stalled {
        /// The network namespace of this end.
        netns: Netns,
        /// The address of this end.
        local: SocketAddr,
        /// The address of the other end, before any translation.
        remote: SocketAddr,
        /// The reason.
        stall: Stall,
    },
    /// The TCP segments with data that open connections have sent since the last reading. A probe reports them only after recent losses.
    Segments {
        /// Their network namespace.
        netns: Netns,
        /// Their destination, before any translation.
        remote: IpAddr,
        /// Their number.
        sent: u32,
        /// Of these, the ones that were sent again.
        retransmitted: u32,
    },
    /// A container waits for the CPU, because its host or a parent cgroup is saturated. A probe repeats this every 10 seconds.
    Starved {
        /// The container that waits.
        victim: ContainerId,
        /// The container that uses the most of the saturated CPU.
        neighbour: ContainerId,
    },
    /// A listener presents this certificate. A probe repeats this every 5 seconds.
    Certificate {
        /// The process of the listener.
        owner: ProcessId,
        /// The certificate.
        certificate: Certificate,
        /// Whether it was overdue when the probe last read it. A later time does not count, because the server may have renewed it.
        is_overdue: bool,
    },
    /// A configuration file or the firewall has changed within the last 10 seconds.
    Changed {
        /// The container or the host.
        holder: Holder,
        /// What has changed.
        detail: ChangeDetail,
        /// Its exact time, if this is known.
        at: Option<Timestamp>,
    },
    /// A Kubernetes object has changed.
    ObjectChanged {
        /// The [name](super::fact::SymptomEndpoint::name) of a workload or host that this concerns.
        subject: String,
        /// The change.
        change: Change,
    },
    /// The probe of [`Self::Usage`] and [`Self::Frozen`] has delayed this round to save CPU time. Holds the time since its last round.
    SamplesDelayed(Duration),
    /// The requests of one end since the last signal.
    Requests {
        /// This end.
        owner: FlowOwner,
        /// Its network namespace.
        netns: Netns,
        /// Outgoing if it is the client.
        direction: Direction,
        /// The port of the server.
        port: u16,
        /// As their first bytes show it.
        protocol: RequestProtocol,
        /// The serial of their flow. `None` for a server that cannot tell its clients apart.
        flow: Option<u32>,
        /// Their numbers and times.
        counts: RequestCounts,
    },
    /// The serials of the outgoing flows on which at least as many connections have ended in the last 15 seconds as are open.
    /// Repeated in each round.
    ShortConnections(Vec<u32>),
    /// A signal such as `SIGSTOP` has stopped this process, which listens or is the first one of its container. A probe repeats this
    /// at least every 5 seconds.
    Frozen(ProcessId),
    /// A session of PostgreSQL waits for a lock. A probe repeats this every 10 seconds.
    LockWait {
        /// The container or unit of the server.
        server: ContainerId,
        /// Whether another session is idle in a transaction.
        has_idle_transaction: bool,
    },
    /// The clock of the host differs from those of most other hosts, or from that of its hosted service. Repeated in each round.
    WrongClock,
    /// Large packets are lost between the host and another one. Repeated in each round.
    LargePacketsLost,
}

/// The destination of a connection or a look-up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Destination {
    /// A TCP server, at the address that the client has dialled. An IPv4 address is never mapped into IPv6.
    Address(SocketAddr),
    /// A DNS name in lower case, as the program has asked for it: without a final dot, and without a suffix of the search list.
    Name(String),
}

/// The owner of a limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holder {
    /// The host itself.
    Host,
    /// A container, or a systemd unit.
    Container(ContainerId),
    /// A process.
    Process(ProcessId),
}
