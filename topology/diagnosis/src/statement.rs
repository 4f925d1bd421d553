//! The kinds of problems, and the words and the weight of each kind of symptom.

use std::fmt;

use serde::{Deserialize, Serialize};
use topology::model::clock_offset::ADVICE;
use topology::model::fact::{
    Certificate, Container, ContainerExit, Degradation, ExitCause, FailingEdge, Failure, Limit, SymptomKind, Trouble,
    TroubleKind, Worse,
};
use topology::model::metrics::ErrorClass;
use topology::model::units::{latency, whole_size};
use utoipa::ToSchema;

/// The kind of the cause of a problem. `Statement` has the sentence of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the sentences below say what each one means")]
pub enum Kind {
    // A container does not run, or not for long.
    Crashed,
    CrashLoop,
    FailedStart,
    Killed,
    OomKill,
    OomKills,
    OutOfMemory,
    Removed,
    StartLimit,
    Stopped,
    // It runs, but does not work.
    CertificateExpired,
    CertificateExpiring,
    Frozen,
    LoopbackOnly,
    Paused,
    PortClosed,
    NotReading,
    Starting,
    Unhealthy,
    // Limits.
    ConntrackFull,
    DiskFilling,
    DiskFull,
    FilesFull,
    InodesFull,
    MemoryFull,
    NoisyNeighbour,
    PidsFull,
    QueueFull,
    Throttled,
    // Connections.
    Disconnected,
    FailingClient,
    FailingDestination,
    LookupFailed,
    RecordMissing,
    Refused,
    Shifted,
    StaleAddress,
    TimedOut,
    Unacknowledged,
    Unreachable,
    WrongDestination,
    // Requests.
    Failing,
    Rejecting,
    SiteDown,
    Slow,
    // Hosts, and what lies between them.
    DnsFailed,
    HostLost,
    LargePacketsLost,
    NetworkFailed,
    PacketLoss,
    RuntimeDown,
    WrongClock,
    // Kubernetes and Swarm.
    Evicted,
    MissingImage,
    NoEndpoints,
    NodeNotReady,
    NotReady,
    NotStarting,
    StuckRollout,
    Unschedulable,
    /// A rule of `--alert`.
    Alert,
    /// The sample of `scope notify test`.
    Test,
    /// A kind of a later version.
    #[serde(other)]
    Unknown,
}

/// Writes its name in the API.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Groups the kinds of problems by the state of their subject, so that a reader need not know each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KindClass {
    /// A container has ended.
    Ended,
    /// Its containers end and start again and again.
    Restarting,
    /// An orchestrator cannot run it.
    NotRunning,
    /// Connections work, but their requests do not. The problem lists the clients, but no edges.
    Degraded,
    /// Anything else.
    #[default]
    #[serde(other)]
    Other,
}

impl Kind {
    /// Its class.
    #[must_use]
    pub fn class(self) -> KindClass {
        use Kind::*;
        match self {
            Crashed | FailedStart | Killed | OutOfMemory | Removed | StartLimit | Stopped => KindClass::Ended,
            CrashLoop => KindClass::Restarting,
            Evicted | MissingImage | NoEndpoints | NotReady | NotStarting | StuckRollout | Unschedulable => {
                KindClass::NotRunning
            }
            Failing | Rejecting | Slow => KindClass::Degraded,
            _ => KindClass::Other,
        }
    }
}

/// How well a statement explains a problem. The best one gives the summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// The subject is a lost host.
    Lost,
    /// It is a fault of the subject that no failing dependency explains.
    Cause,
    /// It is a fault that a failing dependency can cause.
    CauseOrEffect,
    /// It shows that something is wrong, but not what.
    Sign,
    /// It may always have been there, such as the look-up of an optional server.
    Harmless,
}

/// A sentence about the fault of a subject, with its kind and its weight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) kind: Kind,
    pub(crate) weight: Weight,
    /// Whether it is critical for a server in use, even if no connection fails.
    pub(crate) harms_clients: bool,
    /// A sentence without its subject.
    pub(crate) predicate: String,
}

impl Statement {
    pub(crate) fn new(kind: Kind, weight: Weight, predicate: impl Into<String>) -> Self {
        Self { kind, weight, harms_clients: false, predicate: predicate.into() }
    }

    fn harmful(kind: Kind, weight: Weight, predicate: impl Into<String>) -> Self {
        Self { harms_clients: true, ..Self::new(kind, weight, predicate) }
    }

    /// A symptom as a statement about its own subject. `container` is that of the subject, if it still exists.
    pub(crate) fn of_symptom(symptom: &SymptomKind, container: Option<&Container>) -> Self {
        use Weight::{Cause, CauseOrEffect, Harmless, Sign};
        let memory = || out_of_memory(container);
        match symptom {
            SymptomKind::Crashed(exit) => Self::of_exit(*exit, container),
            SymptomKind::CrashLoop(exit) if exit.cause == ExitCause::OutOfMemory => {
                Self::harmful(Kind::CrashLoop, Cause, format!("is killed again and again: {}", memory()))
            }
            SymptomKind::CrashLoop(exit) if exit.cause == ExitCause::FailedStart => {
                Self::harmful(Kind::CrashLoop, CauseOrEffect, "fails to start again and again")
            }
            SymptomKind::CrashLoop(exit) => {
                Self::harmful(Kind::CrashLoop, CauseOrEffect, format!("crashes again and again: {exit}"))
            }
            SymptomKind::OomKill => Self::new(Kind::OomKill, Cause, format!("has lost a process: {}", memory())),
            SymptomKind::OomKills => {
                Self::harmful(Kind::OomKills, Cause, format!("loses processes again and again: {}", memory()))
            }
            SymptomKind::Degraded(degradation) => Self::of_requests(degradation, None),
            SymptomKind::Frozen => Self::new(Kind::Frozen, Cause, "is frozen by a signal such as SIGSTOP"),
            SymptomKind::Paused => Self::new(Kind::Paused, Cause, "is paused"),
            SymptomKind::Unhealthy => Self::new(Kind::Unhealthy, Sign, "fails its health check"),
            SymptomKind::RuntimeDown => Self::new(Kind::RuntimeDown, Cause, "has stopped, or does not respond"),
            SymptomKind::WrongClock => {
                Self::new(Kind::WrongClock, Harmless, format!("has a clock that differs from the others: {ADVICE}"))
            }
            SymptomKind::LargePacketsLost => Self::new(
                Kind::LargePacketsLost,
                Harmless,
                "loses large packets on the way to another host: check the MTU",
            ),
            SymptomKind::Exhausted { limit, object, max } => Self::of_limit(*limit, object, *max),
            SymptomKind::Filling { object, max } => {
                let size = whole_size(*max);
                let predicate =
                    format!("will have a full file system within a day at its present growth: {object} ({size})");
                Self::new(Kind::DiskFilling, Harmless, predicate)
            }
            SymptomKind::PortClosed(port) => {
                Self::new(Kind::PortClosed, CauseOrEffect, format!("has closed port {port}, and refuses its clients"))
            }
            SymptomKind::CertificateOverdue {
                certificate: Certificate { name, port, not_after, .. },
                has_expired: true,
            } => {
                let predicate =
                    format!("has an expired TLS certificate: that of {name} on port {port} ended at {not_after}");
                Self::new(Kind::CertificateExpired, Cause, predicate)
            }
            SymptomKind::CertificateOverdue {
                certificate: Certificate { name, port, not_after, .. },
                has_expired: false,
            } => {
                let predicate = format!(
                    "has a TLS certificate that expires soon: that of {name} on port {port} ends at {not_after}"
                );
                Self::new(Kind::CertificateExpiring, Harmless, predicate)
            }
            SymptomKind::Alert { rule, values } => {
                let values = if values.is_empty() { String::new() } else { format!(" ({values})") };
                Self::new(Kind::Alert, Harmless, format!("matches the alert \"{rule}\"{values}"))
            }
            // The blame has better sentences for these, about their other end.
            SymptomKind::Stalled { other, .. } => {
                Self::new(Kind::Unacknowledged, Sign, format!("cannot send to {}", other.name))
            }
            SymptomKind::PacketLoss { to, .. } => {
                Self::new(Kind::PacketLoss, Sign, format!("loses packets to {}", to.name))
            }
            SymptomKind::Shifted { server, .. } => {
                Self::new(Kind::Shifted, Sign, format!("no longer uses {} as usual", server.name))
            }
            SymptomKind::NewErrors => Self::new(Kind::Shifted, Sign, "keeps logging a new error"),
            SymptomKind::Starved(_) => Self::new(Kind::NoisyNeighbour, Sign, "waits for the CPU"),
            SymptomKind::Failing(edge) if edge.lost.is_empty() => {
                Self::new(Kind::FailingDestination, Harmless, seen_by_client(edge))
            }
            SymptomKind::Failing(edge) => Self::new(Kind::WrongDestination, CauseOrEffect, seen_by_client(edge)),
        }
    }

    /// A fault that an orchestrator reports.
    pub(crate) fn of_trouble(Trouble { kind, detail, .. }: &Trouble) -> Self {
        use Weight::{Cause, Sign};
        let (kind, weight, predicate) = match kind {
            TroubleKind::MissingImage => (Kind::MissingImage, Cause, "cannot get its image"),
            TroubleKind::Unschedulable => (Kind::Unschedulable, Cause, "cannot be scheduled"),
            TroubleKind::NotStarting => (Kind::NotStarting, Cause, "cannot start"),
            TroubleKind::Evicted => (Kind::Evicted, Cause, "was evicted"),
            TroubleKind::NodeNotReady => (Kind::NodeNotReady, Cause, "is not ready as a node"),
            TroubleKind::NotReady => (Kind::NotReady, Sign, "is not ready"),
            TroubleKind::StuckRollout => (Kind::StuckRollout, Sign, "is stuck in a rollout"),
        };
        Self::harmful(kind, weight, format!("{predicate}: {}", detail.trim_end_matches('.')))
    }

    /// A container that does not run. `None` stands for one that does not exist any more.
    pub(crate) fn of_absence(container: Option<&Container>) -> Self {
        match container.map(|container| container.last_exit) {
            None => Self::new(Kind::Removed, Weight::Cause, "was removed"),
            Some(None) if container.is_some_and(|container| container.id.is_host_workload()) => {
                Self::new(Kind::Stopped, Weight::Cause, "has stopped or was killed")
            }
            Some(None) => Self::new(Kind::Stopped, Weight::Cause, "does not run"),
            Some(Some(exit)) => Self::of_exit(exit, container),
        }
    }

    /// A failing edge as a statement about its server.
    pub(crate) fn of_server(FailingEdge { failure, destination, .. }: &FailingEdge) -> Self {
        let (kind, predicate) = match failure {
            Failure::Refused => (Kind::Refused, format!("refuses connections at {destination}")),
            Failure::TimedOut => (Kind::TimedOut, format!("does not respond at {destination}: connections time out")),
            Failure::Unreachable => (Kind::Unreachable, format!("is unreachable at {destination}")),
            Failure::NoSuchName => {
                (Kind::LookupFailed, format!("cannot be found: the name {destination} does not exist"))
            }
            Failure::LookupError | Failure::LookupTimedOut => {
                (Kind::LookupFailed, format!("cannot be found: look-ups of {destination} fail"))
            }
        };
        Self::new(kind, Weight::Sign, predicate)
    }

    /// `client` is the name of the client, if it is known.
    pub(crate) fn of_requests(degradation: &Degradation, client: Option<&str>) -> Self {
        let code = degradation.error.filter(|code| code.is_specific());
        let in_brackets = code.map(|code| format!(" ({code})")).unwrap_or_default();
        if let Some((weight, cause)) = degradation.error.and_then(|code| cause_of(code.class(), client)) {
            return Self::new(Kind::Failing, weight, cause + &in_brackets);
        }
        if let Some(deadline) = degradation.deadline_micros.map(latency) {
            return Self::new(
                Kind::Slow,
                Weight::Sign,
                format!("is too slow: {} gives up after about {deadline}", client.unwrap_or("its client")),
            );
        }
        let (kind, predicate) = match (degradation.worse, degradation.waiting) {
            (Worse::Errors(percent, _), _) => (Kind::Failing, format!("fails {percent} % of requests{in_brackets}")),
            (Worse::Rejections(percent, _), _) => {
                let status = code.map_or_else(|| "status 4xx".to_owned(), |code| code.to_string());
                (Kind::Rejecting, format!("rejects {percent} % of requests with the {status}"))
            }
            (Worse::Latency(age, _), Some(count)) => {
                let requests = if count == 1 { "a request".to_owned() } else { format!("{count} requests") };
                (Kind::Slow, format!("lets {requests} wait: no response after {}", latency(age)))
            }
            (Worse::Latency(now, usual), None) => {
                (Kind::Slow, format!("responds slowly: {} instead of {} (p95)", latency(now), latency(usual)))
            }
        };
        Self::new(kind, Weight::Sign, predicate)
    }

    fn of_limit(limit: Limit, object: &str, max: u64) -> Self {
        use Weight::{Cause, CauseOrEffect};
        let size = whole_size(max);
        let (kind, weight, predicate) = match limit {
            Limit::Cpu => {
                (Kind::Throttled, Cause, format!("is throttled by its CPU limit of {} cores", max as f64 / 1000.0))
            }
            Limit::Space => (Kind::DiskFull, Cause, format!("has a full file system: {object} ({size})")),
            Limit::Inodes => (Kind::InodesFull, Cause, format!("has no free inodes in {object} ({max})")),
            Limit::Conntrack => (Kind::ConntrackFull, Cause, format!("has a full conntrack table ({max} entries)")),
            Limit::Memory => (Kind::MemoryFull, CauseOrEffect, format!("is at its memory limit of {size}")),
            Limit::Pids => (Kind::PidsFull, CauseOrEffect, format!("is at its limit of {max} processes and threads")),
            Limit::OpenFiles => {
                (Kind::FilesFull, CauseOrEffect, format!("is at its limit of {max} open files ({object})"))
            }
            Limit::AcceptQueue => (Kind::QueueFull, CauseOrEffect, format!("has a full accept queue on port {object}")),
        };
        Self::harmful(kind, weight, predicate)
    }

    fn of_exit(exit: ContainerExit, container: Option<&Container>) -> Self {
        use Weight::{Cause, CauseOrEffect};
        match exit.cause {
            ExitCause::OutOfMemory => {
                Self::new(Kind::OutOfMemory, Cause, format!("was killed: {}", out_of_memory(container)))
            }
            ExitCause::Requested => {
                Self::new(Kind::Stopped, Cause, format!("was stopped on request (exit code {})", exit.code))
            }
            ExitCause::Killed => {
                Self::new(Kind::Killed, Cause, format!("was killed on request (exit code {})", exit.code))
            }
            ExitCause::FailedStart => Self::new(Kind::FailedStart, CauseOrEffect, "has failed to start"),
            ExitCause::StartLimit => {
                let predicate = format!("has failed so often that systemd does not start it again: {exit}");
                Self::new(Kind::StartLimit, CauseOrEffect, predicate)
            }
            ExitCause::Unknown if exit.is_failure() => {
                Self::new(Kind::Crashed, CauseOrEffect, format!("has crashed: {exit}"))
            }
            ExitCause::Unknown => Self::new(Kind::Stopped, CauseOrEffect, format!("has stopped: {exit}")),
        }
    }
}

/// What errors of a class say about their server. Those that a client can cause are only a sign. `None` if they name no cause.
fn cause_of(class: ErrorClass, client: Option<&str>) -> Option<(Weight, String)> {
    use Weight::{Cause, CauseOrEffect, Sign};
    let client = client.unwrap_or("a client");
    Some(match class {
        ErrorClass::LoginRefused => (Sign, format!("refuses the login of {client}")),
        ErrorClass::SchemaMismatch => (Sign, format!("lacks a table, column or database that {client} needs")),
        ErrorClass::TooManyConnections => (Sign, "has too many connections".to_owned()),
        ErrorClass::Lock => (Sign, "fails requests because of locks or deadlocks".to_owned()),
        ErrorClass::CertificateRejected => {
            (Sign, format!("fails TLS handshakes with {client}: a certificate is rejected"))
        }
        ErrorClass::HandshakeFailed => (Sign, format!("fails TLS handshakes with {client}")),
        ErrorClass::CertificateExpired => (Cause, "has an expired TLS certificate".to_owned()),
        ErrorClass::OutOfMemory => (CauseOrEffect, "is out of memory, and refuses requests".to_owned()),
        ErrorClass::OutOfSpace => (CauseOrEffect, "cannot write to its disk, and refuses requests".to_owned()),
        ErrorClass::ReadOnly => (CauseOrEffect, "is read-only, and refuses writes".to_owned()),
        ErrorClass::Starting => (CauseOrEffect, "is starting or stopping, and refuses requests".to_owned()),
        ErrorClass::Expected | ErrorClass::Other => return None,
    })
}

fn out_of_memory(container: Option<&Container>) -> String {
    let limit = container.and_then(|container| container.limits.as_ref()?.memory_bytes);
    limit.map_or_else(|| "out of memory".to_owned(), |bytes| format!("out of memory (limit {})", whole_size(bytes)))
}

/// The failure as the client of the edge sees it, without the subject of the sentence.
pub(crate) fn seen_by_client(FailingEdge { failure, destination, server, .. }: &FailingEdge) -> String {
    let is_named = !destination.contains(&server.name);
    let to = if is_named { format!("{} at {destination}", server.name) } else { destination.clone() };
    match failure {
        Failure::Refused => format!("cannot connect to {to}: refused"),
        Failure::TimedOut => format!("cannot connect to {to}: timed out"),
        Failure::Unreachable => format!("cannot connect to {to}: unreachable"),
        Failure::NoSuchName => format!("cannot look up {destination}: no such name"),
        Failure::LookupError => format!("cannot look up {destination}: the DNS server reports an error"),
        Failure::LookupTimedOut => format!("cannot look up {destination}: the DNS server does not respond"),
    }
}
