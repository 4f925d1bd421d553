//! A finding: one thing that is wrong with one subject, such as a workload or a host.

use std::collections::BTreeSet;

use topology::model::fact::{ContainerExit, Degradation, SymptomEndpoint, SymptomKind, Worse};
use topology::model::kind::{Kind, Weight};
use topology::model::metrics::ErrorCode;
use topology::{ContainerId, Timestamp};

use super::facts::{Facts, Replica};
use super::subject::Subject;
use crate::closeness::TOGETHER_MS;
use crate::problem::{ProblemEdge, Severity};
use crate::statement::Statement;

/// One thing that is wrong with one subject.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) subject: Subject,
    /// The replica or the host of the subject.
    pub(super) endpoint: SymptomEndpoint,
    pub(super) statement: Statement,
    pub(super) since: Timestamp,
    /// `None` if it can explain a problem, but opens none.
    pub(super) severity: Option<Severity>,
    /// See [`Symptom::is_early`].
    pub(super) is_early: bool,
    /// See [`Symptom::quiet_since`].
    pub(super) quiet_since: Option<Timestamp>,
    /// Whether the host of the endpoint has only run a check, and is no suspect.
    pub(super) is_host_a_witness: bool,
    pub(super) evidence: Vec<String>,
    /// The client that is affected, if it is known.
    pub(super) client: Option<Subject>,
    pub(super) detail: Detail,
}

/// Further data that the rules need for some kinds of findings.
#[derive(Clone, Debug)]
pub(super) enum Detail {
    None,
    /// With the failure as the client sees it, as a sentence without its subject.
    Connections(Box<ProblemEdge>, String),
    Requests(Box<Degradation>),
    /// The size of a full file system. It is the same for the host and for all containers that use it.
    FileSystem(u64),
    /// Clients outside the cluster are refused.
    RefusedOutside,
    /// The hosts at both ends of a path that loses packets.
    Path(Box<[SymptomEndpoint; 2]>),
    /// The other end of anomalous traffic.
    OtherEnd(Subject),
    /// The URL of a site that is down.
    Site(String),
    /// The workloads whose checks fail through this proxy.
    Proxy(BTreeSet<Subject>),
}

impl Finding {
    /// A warning without evidence.
    pub(super) fn new(endpoint: SymptomEndpoint, statement: Statement, since: Timestamp) -> Self {
        Self {
            subject: Subject::of(&endpoint),
            endpoint,
            statement,
            since,
            severity: Some(Severity::Warning),
            is_early: false,
            quiet_since: None,
            is_host_a_witness: false,
            evidence: Vec::new(),
            client: None,
            detail: Detail::None,
        }
    }

    /// A warning whose evidence is its statement about one replica.
    pub(super) fn of_replica(
        subject: SymptomEndpoint,
        replica: Option<Replica<'_>>,
        statement: Statement,
        since: Timestamp,
    ) -> Self {
        let name = replica.map_or_else(|| subject.name.clone(), Replica::name);
        Self { evidence: vec![statement.about(&name)], ..Self::new(subject, statement, since) }
    }

    /// A warning about a server that does not run.
    pub(super) fn of_absence(facts: &Facts<'_>, server: &SymptomEndpoint, since: Timestamp) -> Self {
        let replica = facts.replica_of(server);
        let subject = replica.map_or_else(|| server.clone(), |replica| facts.endpoint_of(replica));
        // The containers of a runtime that is down vanish from the facts, although they exist.
        let mut symptoms = facts.host_of(server).into_iter().flat_map(|host| host.graph.symptoms.values());
        let has_crashed = replica.is_some_and(|it| {
            !it.runs()
                && it.container.restart_count > 0
                && it.container.last_exit.is_some_and(ContainerExit::is_failure)
        });
        let statement = match replica {
            _ if let Some((0, desired)) = facts.readiness(&server.name).filter(|_| !has_crashed) => {
                let statement = match desired {
                    0 => Statement::new(Kind::ScaledToZero, "was scaled to zero"),
                    _ => Statement::new(Kind::NoEndpoints, "has no ready pod"),
                };
                return Self::of_replica(subject, None, statement, since);
            }
            None if symptoms.any(|symptom| symptom.kind == SymptomKind::RuntimeDown) => {
                Statement::new(Kind::Stopped, "does not run")
            }
            // A peer forgets a unit or a program that has stopped.
            None if server.container.as_ref().is_some_and(ContainerId::is_host_workload) => {
                Statement::new(Kind::Stopped, "does not run")
            }
            Some(replica) if let Some(boot) = replica.ending_boot() => {
                let predicate = format!("did not come back after {}: check its restart policy", boot.clause());
                Statement::new(Kind::Stopped, predicate)
            }
            _ => Statement::of_absence(replica.map(|replica| replica.container)),
        };
        Self::of_replica(subject, replica, statement, since)
    }

    pub(super) fn critical_if(self, is_critical: bool) -> Self {
        Self { severity: Some(if is_critical { Severity::Critical } else { Severity::Warning }), ..self }
    }

    pub(super) fn is_critical(&self) -> bool {
        self.severity == Some(Severity::Critical)
    }

    /// Whether it is only a sign, and was last seen well before some impact began. Then it is neither the cause nor the start of that impact.
    pub(super) fn is_left_over_at(&self, impact: Timestamp) -> bool {
        !self.is_fault() && self.quiet_since.is_some_and(|at| at.0.saturating_add(TOGETHER_MS) < impact.0)
    }

    /// Whether it is a fault of the subject, and not only a sign of one.
    pub(super) fn is_fault(&self) -> bool {
        self.statement.weight <= Weight::CauseOrEffect
    }

    pub(super) fn requests(&self) -> Option<&Degradation> {
        if let Detail::Requests(degradation) = &self.detail { Some(degradation) } else { None }
    }

    /// The class of the errors of its requests, if it names their cause.
    pub(super) fn error_class(&self) -> Option<Kind> {
        self.requests().and_then(class_of)
    }

    pub(super) fn edge(&self) -> Option<&ProblemEdge> {
        if let Detail::Connections(edge, _) = &self.detail { Some(edge) } else { None }
    }

    /// Whether connections fail, or nearly all requests.
    pub(super) fn is_total(&self) -> bool {
        self.edge().is_some()
            || self.requests().is_some_and(|requests| matches!(requests.worse, Worse::Errors(90.., _)))
    }

    /// Whether requests end with an error, or without a response.
    pub(super) fn has_failures(&self) -> bool {
        self.requests().is_some_and(|requests| matches!(requests.worse, Worse::Errors(..)))
    }

    /// See [`Degradation::is_from_start`].
    pub(super) fn is_from_start(&self) -> bool {
        self.requests().is_some_and(|requests| requests.is_from_start)
    }

    /// Whether it has the metrics of a client, and not those of the server.
    pub(super) fn is_from_client(&self) -> bool {
        self.requests().is_some_and(|requests| requests.server.is_some())
    }

    /// Whether many requests are slow or get no response.
    pub(super) fn makes_wait(&self) -> bool {
        self.requests().is_some_and(|requests| requests.makes_wait || matches!(requests.worse, Worse::Latency(..)))
    }

    /// Whether long polls that have become idle would look the same.
    pub(super) fn may_be_idle(&self) -> bool {
        self.makes_wait() && self.requests().is_some_and(|requests| !requests.is_severe)
    }
}

/// The class of the errors, if it names their cause.
pub(super) fn class_of(degradation: &Degradation) -> Option<Kind> {
    degradation.error.map(ErrorCode::class).filter(|class| !matches!(class, Kind::Expected | Kind::Other))
}
