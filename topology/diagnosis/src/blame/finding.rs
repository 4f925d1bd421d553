//! Findings: statements about subjects. Each symptom gives one, but not always about the workload that has reported it.

use std::collections::BTreeSet;

use topology::Timestamp;
use topology::model::fact::{ContainerHealth, Degradation, Limit, Symptom, SymptomEndpoint, SymptomKind, Worse};
use topology::model::metrics::{ErrorClass, ErrorCode};
use topology::model::workload::{Orchestrator, Workload, WorkloadKind, labels};

use super::facts::{Facts, Replica, Reported};
use super::{TOGETHER_MS, connections, objects, pairs, sites};
use crate::problem::{ProblemEdge, Severity};
use crate::statement::{Kind, Statement, Weight};

/// One thing that is wrong with one subject.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) subject: SymptomEndpoint,
    pub(super) statement: Statement,
    pub(super) since: Timestamp,
    /// `None` if it can explain a problem, but opens none.
    pub(super) severity: Option<Severity>,
    /// See [`Symptom::is_early`].
    pub(super) is_early: bool,
    pub(super) evidence: Vec<String>,
    /// The name of the client that is harmed, if it is known.
    pub(super) client: Option<String>,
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
    /// The URL of a site that is down.
    Site(String),
    /// The names of the workloads whose checks fail through this proxy.
    Proxy(BTreeSet<String>),
}

impl Finding {
    /// A warning without evidence.
    pub(super) fn new(subject: SymptomEndpoint, statement: Statement, since: Timestamp) -> Self {
        Self {
            subject,
            statement,
            since,
            severity: Some(Severity::Warning),
            is_early: false,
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
        Self { evidence: vec![format!("{name} {}", statement.predicate)], ..Self::new(subject, statement, since) }
    }

    /// A warning about a server that does not run.
    pub(super) fn of_absence(facts: &Facts<'_>, server: &SymptomEndpoint, since: Timestamp) -> Self {
        let replica = facts.replica_of(server);
        let subject = replica.map_or_else(|| server.clone(), |replica| facts.endpoint_of(replica));
        // The containers of a runtime that is down vanish from the facts, although they exist.
        let mut symptoms = facts.host_of(server).into_iter().flat_map(|host| host.graph.symptoms.values());
        let statement = match replica {
            None if symptoms.any(|symptom| symptom.kind == SymptomKind::RuntimeDown) => {
                Statement::new(Kind::Stopped, Weight::Cause, "does not run")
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

    /// Whether it is a fault of the subject, and not only a sign of one.
    pub(super) fn is_fault(&self) -> bool {
        self.statement.weight <= Weight::CauseOrEffect
    }

    pub(super) fn requests(&self) -> Option<&Degradation> {
        if let Detail::Requests(degradation) = &self.detail { Some(degradation) } else { None }
    }

    /// The class of the errors of its requests, if it names their cause.
    pub(super) fn error_class(&self) -> Option<ErrorClass> {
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

    /// Whether it has the figures of a client, and not those of the server.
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
fn class_of(degradation: &Degradation) -> Option<ErrorClass> {
    degradation.error.map(ErrorCode::class).filter(|class| !matches!(class, ErrorClass::Expected | ErrorClass::Other))
}

/// The findings of all symptoms, lost hosts and orchestrators.
pub(super) fn all<'a>(facts: &'a Facts<'a>) -> Vec<Finding> {
    let mut findings: Vec<Finding> = facts.lost.iter().map(|lost| lost.finding(facts)).collect();
    findings.extend(objects::troubles(facts));
    for reported in &facts.symptoms {
        match &reported.symptom.kind {
            SymptomKind::Failing(_)
            | SymptomKind::Stalled { .. }
            | SymptomKind::PacketLoss { .. }
            | SymptomKind::Shifted { .. }
            | SymptomKind::NewErrors
            | SymptomKind::Starved(_) => {}
            SymptomKind::Degraded(degradation) => findings.extend(of_requests(facts, reported, degradation)),
            SymptomKind::PortClosed(port) => findings.push(of_closed_port(facts, &reported.symptom, *port)),
            SymptomKind::Alert { rule, .. } => findings.push(of_alert(facts, &reported.symptom, rule)),
            _ => findings.extend(of_own_state(facts, reported)),
        }
    }
    findings.extend(connections::findings(facts, &findings));
    findings.extend(pairs::findings(facts, &findings));
    findings.extend(sites::findings(facts));
    findings
}

/// Requests that have become worse are a finding about their server.
fn of_requests(facts: &Facts<'_>, reported: &Reported<'_>, degradation: &Degradation) -> Option<Finding> {
    let symptom = &reported.symptom;
    let server = degradation.server.as_ref().unwrap_or(&symptom.subject);
    // A server on another host often sees only the host of a client.
    let client = match &degradation.server {
        Some(_) => Some(symptom.subject.name.clone()),
        None => Some(&degradation.client).filter(|name| !name.is_empty() && !facts.is_name_of_host(name)).cloned(),
    };
    if facts.lost_with(server).is_some() {
        return None;
    }
    let mut statement = Statement::of_requests(degradation, client.as_deref());
    let name = facts.container_of(server).map_or_else(|| server.name.clone(), Replica::name);
    let mut text = format!("{name} {} on port {}", statement.predicate, degradation.port);
    match degradation.worse {
        Worse::Errors(share, usual) if class_of(degradation).is_some() || degradation.deadline_micros.is_some() => {
            text = format!("{text}: {share} % fail, and usually {usual} %");
        }
        Worse::Errors(_, usual) | Worse::Rejections(_, usual) => text = format!("{text}, and usually {usual} %"),
        Worse::Latency(..) => {}
    }
    if degradation.server.is_some() {
        text = format!("{} sees that {text}", symptom.subject.name);
    } else if let Some(client) = &client {
        text = format!("for {client}, {text}");
    }
    if degradation.has_good_replica {
        statement.predicate += ", but not on all replicas";
    }
    // Rejections are what the clients deserve, unless a change explains them.
    let is_critical = degradation.is_severe && statement.kind != Kind::Rejecting;
    let finding = Finding::new(server.clone(), statement, symptom.since).critical_if(is_critical);
    let severity = finding.severity.filter(|_| !reported.is_pending);
    Some(Finding {
        severity,
        is_early: symptom.is_early,
        evidence: vec![text],
        client,
        detail: Detail::Requests(Box::new(degradation.clone())),
        ..finding
    })
}

/// An alert has a subject of its own. Otherwise an alert that lasts would swallow the notification of a later outage.
fn of_alert(facts: &Facts<'_>, Symptom { subject, kind, since, .. }: &Symptom, rule: &str) -> Finding {
    let statement = Statement::of_symptom(kind, None);
    let mut finding = Finding::of_replica(subject.clone(), facts.container_of(subject), statement, *since);
    finding.subject.name = format!("{} ({rule})", subject.name);
    finding.critical_if(true)
}

/// If the server of a closed port does not run, the facts say why.
fn of_closed_port(facts: &Facts<'_>, symptom: &Symptom, port: u16) -> Finding {
    let Symptom { subject, since, .. } = symptom;
    let mut finding = match facts.is_down(subject) {
        true => Finding::of_absence(facts, subject, *since),
        false => Finding::new(subject.clone(), Statement::of_symptom(&symptom.kind, None), *since),
    };
    let host = facts.host_of(subject).map_or("its host", |host| host.graph.name());
    finding.evidence.push(format!("port {port} of {host} was in use and has closed, so its clients are refused"));
    Finding { detail: Detail::RefusedOutside, ..finding.critical_if(symptom.is_outage) }
}

/// A workload in a crash loop can end before its connections fail. So its servers that do not run get a finding too.
fn of_own_state(facts: &Facts<'_>, Reported { symptom, is_pending, .. }: &Reported<'_>) -> Vec<Finding> {
    let subject = &symptom.subject;
    let replica = facts.container_of(subject);
    let statement = Statement::of_symptom(&symptom.kind, replica.map(|replica| replica.container));
    let is_harmful = symptom.is_outage || (statement.harms_clients && symptom.is_in_use);
    let is_critical = is_harmful && !others_carry_on(facts, symptom, replica);
    let detail = match symptom.kind {
        SymptomKind::Exhausted { limit: Limit::Space | Limit::Inodes, max, .. } => Detail::FileSystem(max),
        _ => Detail::None,
    };
    let own = Finding {
        detail,
        ..Finding::of_replica(subject.clone(), replica, statement, symptom.since).critical_if(is_critical)
    };
    if *is_pending {
        return vec![Finding { severity: None, ..own }];
    }
    let of_server = |server| Finding {
        client: Some(subject.name.clone()),
        ..Finding::of_absence(facts, server, symptom.since).critical_if(true)
    };
    [own].into_iter().chain(symptom.servers.iter().filter(|server| facts.is_down(server)).map(of_server)).collect()
}

/// Whether another replica does the work of one that is broken.
fn others_carry_on(facts: &Facts<'_>, symptom: &Symptom, own: Option<Replica<'_>>) -> bool {
    // A unit and a container can have the same name, and so do all containers of a pod.
    let is_alike = |other: &&Replica<'_>| {
        own.is_none_or(|own| {
            own.container.id.is_host_workload() == other.container.id.is_host_workload()
                && own.container.labels.get(labels::POD_CONTAINER) == other.container.labels.get(labels::POD_CONTAINER)
        })
    };
    let is_frozen = |other: &Replica<'_>| {
        let mut frozen = other.host.graph.symptoms.values().filter(|symptom| symptom.kind == SymptomKind::Frozen);
        frozen.any(|symptom| symptom.subject.container.as_ref() == Some(&other.container.id))
    };
    let works = |other: &&Replica<'_>| {
        other.runs()
            && other.host.life.is_live()
            && other.container.health != Some(ContainerHealth::Unhealthy)
            && !is_frozen(other)
    };
    let others = || facts.replicas(&symptom.subject.name).iter().filter(is_alike).filter(works);
    match symptom.kind {
        SymptomKind::Crashed(_) | SymptomKind::Unhealthy | SymptomKind::Frozen => others().next().is_some(),
        SymptomKind::CrashLoop(first) => others().any(|other| {
            // The replicas of the loop run now and then too.
            let is_stable = other.container.started_at.is_some_and(|at| {
                at < first.at || own.is_some_and(|own| own.container.started_at > Some(Timestamp(at.0.saturating_add(TOGETHER_MS))))
            });
            // Without an orchestrator, nothing moves its clients to another host.
            let takes_clients = symptom.subject.host.as_ref() == Some(&other.host.graph.peer)
                || matches!(Workload::of(other.container).kind, WorkloadKind::Orchestrated(by) if by != Orchestrator::Compose);
            is_stable && (takes_clients || !symptom.is_in_use)
        }),
        _ => false,
    }
}
