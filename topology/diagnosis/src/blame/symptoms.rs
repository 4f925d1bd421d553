//! Turns symptoms into findings. Each symptom gives one, but not always about the workload that has reported it.

use topology::Timestamp;
use topology::model::fact::{ContainerHealth, Degradation, Limit, Symptom, SymptomKind, Worse};
use topology::model::kind::{Kind, Tag};
use topology::model::workload::{Orchestrator, Workload, WorkloadKind, labels};

use super::facts::{Facts, Replica, Reported};
use super::finding::{Detail, Finding, class_of};
use super::lost_hosts::LostHosts;
use super::subject::Subject;
use super::{connections, objects, pairs, sites};
use crate::closeness::TOGETHER_MS;
use crate::statement::Statement;

/// The findings of all symptoms, lost hosts and orchestrators.
pub(super) fn findings<'a>(facts: &'a Facts<'a>) -> Vec<Finding> {
    let mut findings: Vec<Finding> = facts.lost.iter().map(|lost| of_lost_hosts(facts, lost)).collect();
    findings.extend(objects::troubles(facts));
    findings.extend(objects::nodes_without_peer(facts));
    for reported in &facts.symptoms {
        match &reported.symptom.kind {
            SymptomKind::Degraded(degradation) => findings.extend(of_requests(facts, reported, degradation)),
            SymptomKind::PortClosed(port) => findings.push(of_closed_port(facts, &reported.symptom, *port)),
            _ => findings.extend(of_own_state(facts, reported)),
        }
    }
    findings.extend(connections::findings(facts));
    findings.extend(pairs::findings(facts, &findings));
    findings.extend(sites::findings(facts));
    objects::explain_kills(&mut findings);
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
        statement.predicate += " on some of its replicas";
    }
    // Rejections can be what one client deserves, so the incident decides whether they are critical.
    let is_critical = degradation.is_severe && statement.kind != Kind::Rejecting;
    let finding = Finding::new(server.clone(), statement, symptom.since).critical_if(is_critical);
    let severity = finding.severity.filter(|_| !reported.is_pending);
    Some(Finding {
        severity,
        is_early: symptom.is_early,
        quiet_since: symptom.quiet_since,
        evidence: vec![text],
        client: client.map(Subject::Endpoint),
        detail: Detail::Requests(Box::new(degradation.clone())),
        ..finding
    })
}

fn of_lost_hosts(facts: &Facts<'_>, lost: &LostHosts<'_>) -> Finding {
    Finding {
        severity: lost.severity(facts.cluster),
        evidence: lost.evidence(facts.cluster),
        ..Finding::new(lost.subject(), lost.statement(), lost.since)
    }
}

/// If the server of a closed port does not run, the facts say why.
fn of_closed_port(facts: &Facts<'_>, symptom: &Symptom, port: u16) -> Finding {
    let Symptom { subject, since, .. } = symptom;
    let mut finding = match facts.is_down(subject) || matches!(facts.readiness(&subject.name), Some((0, _))) {
        true => Finding::of_absence(facts, subject, *since),
        false if facts.readiness(&subject.name).is_some() => {
            let statement = Statement::new(Kind::PortClosed, format!("refuses its visitors at port {port}"));
            Finding::new(subject.clone(), statement, *since)
        }
        false => Finding::new(
            subject.clone(),
            Statement::new(Kind::PortClosed, format!("has closed port {port}, and refuses its clients")),
            *since,
        ),
    };
    let host = facts.host_of(subject).map_or("its host", |host| host.graph.name());
    finding.evidence.push(format!("port {port} of {host} was in use and has closed, so its clients are refused"));
    Finding {
        detail: Detail::RefusedOutside,
        quiet_since: symptom.quiet_since,
        ..finding.critical_if(symptom.is_outage)
    }
}

/// A workload in a crash loop can end before its connections fail. So its servers that do not run get a finding too.
fn of_own_state(facts: &Facts<'_>, Reported { symptom, is_pending, .. }: &Reported<'_>) -> Vec<Finding> {
    let subject = &symptom.subject;
    let replica = facts.container_of(subject);
    let Some(statement) = Statement::of_symptom(&symptom.kind, replica.map(|replica| replica.container)) else {
        return Vec::new();
    };
    // A failing health check and a new error are two independent signs.
    let is_confirmed_by_log = symptom.kind == SymptomKind::Unhealthy && facts.has_lasting_error(subject);
    let is_harmful = symptom.is_outage || (statement.kind.is(Tag::Harmful) && symptom.is_in_use) || is_confirmed_by_log;
    let is_critical = is_harmful && !others_carry_on(facts, symptom, replica);
    let detail = match symptom.kind {
        SymptomKind::Exhausted { limit: Limit::Space | Limit::Inodes, max, .. } => Detail::FileSystem(max),
        _ => Detail::None,
    };
    let own = Finding {
        detail,
        ..Finding::of_replica(subject.clone(), replica, statement, symptom.since).critical_if(is_critical)
    };
    if let SymptomKind::Alert { rule, .. } = &symptom.kind {
        let subject = Subject::Alert { endpoint: subject.name.clone(), rule: rule.clone() };
        return vec![Finding { subject, ..own.critical_if(true) }];
    }
    if *is_pending {
        return vec![Finding { severity: None, ..own }];
    }
    let of_server = |server| Finding {
        client: Some(Subject::of(subject)),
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
