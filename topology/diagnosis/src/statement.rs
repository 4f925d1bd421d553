//! Describes each symptom in one sentence.

use topology::model::clock_offset::ADVICE;
use topology::model::fact::{
    Certificate, Container, ContainerExit, Degradation, ExitCause, FailingEdge, Failure, Limit, SymptomKind, Trouble,
    TroubleKind, Worse,
};
use topology::model::kind::{Kind, Weight};
use topology::model::metrics::{ErrorCode, RequestProtocol};
use topology::model::units::{latency, whole_size};
use topology::search::AlertRule;

/// A sentence about the fault of a subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) kind: Kind,
    /// That of its kind, unless the details say more.
    pub(crate) weight: Weight,
    /// The part of the subject that it is about, such as `Disk / on`. Usually empty.
    pub(crate) part: String,
    /// A sentence without its subject.
    pub(crate) predicate: String,
}

impl Statement {
    pub(crate) fn new(kind: Kind, predicate: impl Into<String>) -> Self {
        Self { kind, weight: kind.weight(), part: String::new(), predicate: predicate.into() }
    }

    /// The whole sentence.
    pub(crate) fn about(&self, subject: &str) -> String {
        format!("{} {subject} {}", self.part, self.predicate).trim_start().to_owned()
    }

    /// A symptom as a statement about its own subject. `container` is that of the subject, if it still exists. `None` for the symptoms
    /// that the module `pairs` describes.
    pub(crate) fn of_symptom(symptom: &SymptomKind, container: Option<&Container>) -> Option<Self> {
        let memory = || out_of_memory(container);
        Some(match symptom {
            SymptomKind::Crashed(exit) => Self::of_exit(*exit, container),
            SymptomKind::CrashLoop(exit) if exit.cause == ExitCause::OutOfMemory => Self {
                weight: Weight::Cause,
                ..Self::new(Kind::CrashLoop, format!("is in a crash loop: {}", memory()))
            },
            SymptomKind::CrashLoop(exit) if exit.cause == ExitCause::FailedStart => {
                Self::new(Kind::CrashLoop, "keeps failing to start")
            }
            SymptomKind::CrashLoop(exit) => Self::new(Kind::CrashLoop, format!("is in a crash loop with {exit}")),
            SymptomKind::OomKill => Self::new(Kind::OomKill, format!("has lost a process: {}", memory())),
            SymptomKind::OomKills => Self::new(Kind::OomKills, format!("keeps losing processes: {}", memory())),
            SymptomKind::Frozen => Self::new(Kind::Frozen, "is frozen by a signal such as SIGSTOP"),
            SymptomKind::Paused => Self::new(Kind::Paused, "is paused"),
            SymptomKind::Unhealthy => Self::new(Kind::Unhealthy, "fails its health check"),
            SymptomKind::RuntimeDown => Self::new(Kind::RuntimeDown, "has stopped, or does not respond"),
            SymptomKind::WrongClock => Self::new(Kind::WrongClock, format!("has clock skew: {ADVICE}")),
            SymptomKind::LargePacketsLost => {
                Self::new(Kind::LargePacketsLost, "loses large packets on the way to another host: check the MTU")
            }
            SymptomKind::Exhausted { limit, object, max } => Self::of_limit(*limit, object, *max),
            SymptomKind::Filling { object, max } => {
                let size = whole_size(*max);
                Self::new(Kind::DiskFilling, format!("will run out of disk space within a day: {object} ({size})"))
            }
            SymptomKind::CertificateOverdue { certificate: Certificate { name, port, not_after, .. }, has_expired } => {
                let (kind, certificate) = match has_expired {
                    true => (Kind::CertificateExpired, "an expired TLS certificate"),
                    false => (Kind::CertificateExpiring, "a TLS certificate that expires soon"),
                };
                Self::new(kind, format!("has {certificate}: {name} on port {port}, valid until {not_after}"))
            }
            SymptomKind::Alert { rule, metric, values } => {
                let condition = rule.parse().map_or_else(|_| rule.clone(), |rule: AlertRule| rule.in_words());
                Self { part: metric.clone(), ..Self::new(Kind::Alert, format!("{values} (alert: {condition})")) }
            }
            SymptomKind::Degraded(_)
            | SymptomKind::Failing(_)
            | SymptomKind::LockWait { .. }
            | SymptomKind::WorkCeased
            | SymptomKind::PacketLoss { .. }
            | SymptomKind::PortClosed(_)
            | SymptomKind::TrafficAnomaly { .. }
            | SymptomKind::Stalled { .. }
            | SymptomKind::Starved(_) => return None,
        })
    }

    /// A fault that an orchestrator reports.
    pub(crate) fn of_trouble(Trouble { kind, detail, .. }: &Trouble) -> Self {
        let (kind, predicate) = match kind {
            TroubleKind::MissingImage => (Kind::MissingImage, "cannot pull its image"),
            TroubleKind::Unschedulable => (Kind::Unschedulable, "cannot be scheduled"),
            TroubleKind::NotStarting | TroubleKind::Creating => (Kind::NotStarting, "cannot start"),
            TroubleKind::Initializing => {
                return Self::new(Kind::Initializing, format!("waits for its init container {detail}"));
            }
            TroubleKind::Restarting => (Kind::CrashLoop, "is in a crash loop"),
            TroubleKind::NoEndpoints => (Kind::ServiceMismatch, "is a Service without endpoints"),
            TroubleKind::Evicted => (Kind::Evicted, "was evicted"),
            TroubleKind::NodeNotReady => (Kind::NodeNotReady, "is a node that is NotReady"),
            TroubleKind::NotReady => (Kind::NotReady, "is not ready"),
            TroubleKind::StuckRollout => (Kind::StuckRollout, "is stuck in a rollout"),
        };
        Self::new(kind, predicate).because(detail)
    }

    /// Appends a reason, unless it is empty.
    pub(crate) fn because(self, reason: &str) -> Self {
        match reason.trim_end_matches('.') {
            "" => self,
            reason => Self { predicate: format!("{}: {reason}", self.predicate), ..self },
        }
    }

    /// A container that does not run. `None` stands for one that does not exist any more.
    pub(crate) fn of_absence(container: Option<&Container>) -> Self {
        match container.map(|container| container.last_exit) {
            None => Self::new(Kind::Removed, "was removed"),
            Some(None) if container.is_some_and(|container| container.id.is_host_workload()) => {
                Self::new(Kind::Stopped, "has stopped or was killed")
            }
            Some(None) => Self::new(Kind::Stopped, "does not run"),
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
                (Kind::LookupFailed, format!("cannot be resolved: the name {destination} does not exist"))
            }
            Failure::LookupError | Failure::LookupTimedOut => {
                (Kind::LookupFailed, format!("cannot be resolved: DNS queries for {destination} fail"))
            }
        };
        Self::new(kind, predicate)
    }

    /// `client` is the name of the client, if it is known.
    pub(crate) fn of_requests(degradation: &Degradation, client: Option<&str>) -> Self {
        let code = degradation.error.filter(|code| code.is_specific());
        let in_brackets = code.map_or_default(|code| format!(" ({})", code.with_name()));
        if let Some(error) = degradation.error
            && let Some(cause) = cause_of(error, client)
        {
            // Its host can be the one that lacks memory or space.
            let weight = match error.class() {
                Kind::OutOfMemory | Kind::DiskFull => Weight::CauseOrEffect,
                kind => kind.weight(),
            };
            return Self { weight, ..Self::new(Kind::Failing, cause + &in_brackets) };
        }
        if let Some(deadline) = degradation.deadline_micros.map(latency) {
            return Self::new(
                Kind::Slow,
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
                let [one, several] = if degradation.is_sql { ["query", "queries"] } else { ["request", "requests"] };
                let requests = if count == 1 { format!("a {one} has") } else { format!("{count} {several} have") };
                (Kind::Slow, format!("hangs: {requests} been waiting for {}", latency(age)))
            }
            (Worse::Latency(now, usual), None) => {
                (Kind::Slow, format!("responds slowly: {} instead of {} (p95)", latency(now), latency(usual)))
            }
        };
        Self::new(kind, predicate)
    }

    fn of_limit(limit: Limit, object: &str, max: u64) -> Self {
        let size = whole_size(max);
        let (kind, predicate) = match limit {
            Limit::Cpu => (Kind::Throttled, format!("is throttled by its CPU limit of {} cores", max as f64 / 1000.0)),
            Limit::Space => (Kind::DiskFull, format!("is out of disk space: {object} ({size})")),
            Limit::Inodes => (Kind::InodesFull, format!("is out of inodes in {object} ({max})")),
            Limit::Conntrack => (Kind::ConntrackFull, format!("has a full conntrack table ({max} entries)")),
            Limit::Memory => (Kind::MemoryFull, format!("is at its memory limit of {size}")),
            Limit::Pids => (Kind::PidsFull, format!("is at its limit of {max} processes and threads")),
            Limit::OpenFiles => (Kind::FilesFull, format!("is at its limit of {max} open files ({object})")),
            Limit::AcceptQueue => (Kind::QueueFull, format!("has a full accept queue on port {object}")),
        };
        Self::new(kind, predicate)
    }

    fn of_exit(exit: ContainerExit, container: Option<&Container>) -> Self {
        match exit.cause {
            ExitCause::OutOfMemory => Self::new(Kind::OutOfMemory, format!("was killed: {}", out_of_memory(container))),
            ExitCause::Requested => {
                Self::new(Kind::Stopped, format!("was stopped on request (exit code {})", exit.code))
            }
            ExitCause::Killed => Self::new(Kind::Killed, format!("was killed on request (exit code {})", exit.code)),
            ExitCause::FailedStart => Self::new(Kind::FailedStart, "has failed to start"),
            ExitCause::StartLimit => Self::new(Kind::StartLimit, format!("crashed with {exit}")),
            // A stop that has timed out ends like this too, and a peer that has started later has not seen the request.
            ExitCause::Unknown if exit.code == ContainerExit::KILLED => {
                Self::new(Kind::Crashed, format!("was killed with {exit}"))
            }
            ExitCause::Unknown if exit.is_failure() => Self::new(Kind::Crashed, format!("crashed with {exit}")),
            ExitCause::Unknown => {
                Self { weight: Weight::CauseOrEffect, ..Self::new(Kind::Stopped, format!("stopped with {exit}")) }
            }
        }
    }
}

/// The sentence about a server with this error. `None` if it names no cause.
fn cause_of(error: ErrorCode, client: Option<&str>) -> Option<String> {
    let client = client.unwrap_or("a client");
    Some(match error.class() {
        Kind::OutOfMemory if error.protocol == RequestProtocol::Redis => {
            "is out of memory at its maxmemory, and refuses writes".to_owned()
        }
        Kind::LoginRefused => format!("refuses the login of {client}"),
        Kind::SchemaMismatch => format!("lacks a table, column or database that {client} needs"),
        Kind::TooManyConnections => "has too many connections".to_owned(),
        Kind::Lock => "fails queries with lock timeouts or deadlocks".to_owned(),
        Kind::CertificateRejected => format!("fails TLS handshakes with {client}: a certificate is rejected"),
        Kind::HandshakeFailed => format!("fails TLS handshakes with {client}"),
        Kind::CertificateExpired => "has an expired TLS certificate".to_owned(),
        Kind::OutOfMemory => "is out of memory, and refuses requests".to_owned(),
        Kind::DiskFull => "cannot write to its disk, and refuses requests".to_owned(),
        Kind::ReadOnly => "is read-only, and refuses writes".to_owned(),
        Kind::Starting => "is starting or stopping, and refuses requests".to_owned(),
        _ => return None,
    })
}

fn out_of_memory(container: Option<&Container>) -> String {
    let limit = container.and_then(|container| container.limits.as_ref()?.memory_bytes);
    limit.map_or_else(|| "out of memory".to_owned(), |bytes| format!("out of memory (limit {})", whole_size(bytes)))
}

/// The failure as the client of the edge sees it, without the subject of the sentence.
pub(crate) fn seen_by_client(client: &str, FailingEdge { failure, destination, server, .. }: &FailingEdge) -> String {
    // The address of the loopback interface belongs to the client itself.
    let is_named = !destination.contains(&server.name) && server.name != client;
    let to = if is_named { format!("{} at {destination}", server.name) } else { destination.clone() };
    match failure {
        Failure::Refused => format!("cannot connect to {to}: connection refused"),
        Failure::TimedOut => format!("cannot connect to {to}: timed out"),
        Failure::Unreachable => format!("cannot connect to {to}: unreachable"),
        Failure::NoSuchName => format!("cannot resolve {destination}: no such name"),
        Failure::LookupError => format!("cannot resolve {destination}: the DNS server reports an error"),
        Failure::LookupTimedOut => format!("cannot resolve {destination}: the DNS server does not respond"),
    }
}
