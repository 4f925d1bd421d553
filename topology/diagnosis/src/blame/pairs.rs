//! The findings of the symptoms that have two ends: anomalous traffic, stalled connections, lost packets and noisy neighbours. They are
//! about another subject than the one that has reported them. Locks and failures in logs are here too.

use topology::model::fact::{Anomaly, Stall, Symptom, SymptomEndpoint, SymptomKind};
use topology::model::kind::{Kind, Weight};

use super::facts::Facts;
use super::finding::{Detail, Finding};
use super::subject::Subject;
use crate::closeness::{EFFECT_LATER_MS, is_within};
use crate::statement::Statement;

/// `others` are the findings of all other symptoms.
pub(super) fn findings(facts: &Facts<'_>, others: &[Finding]) -> Vec<Finding> {
    let slow_since = |subject: &SymptomEndpoint| {
        let slow = others.iter().filter(|other| other.endpoint.name == subject.name && other.makes_wait());
        Vec::from_iter(slow.map(|other| other.since))
    };
    // A client that has a fault, or fails at one step of a request, never gets to its other servers, and logs errors.
    let fails_elsewhere = |client: &SymptomEndpoint, server: &SymptomEndpoint| {
        let affecting = others.iter().filter(|other| other.client == Some(Subject::of(client)) && other.is_total());
        affecting.map(|other| &other.endpoint.name).any(|name| ![&client.name, &server.name].contains(&name))
            || others.iter().any(|own| {
                own.subject == Subject::of(client) && own.is_critical() && own.statement.weight <= Weight::Cause
            })
    };
    let of_symptom = |symptom: &Symptom| match &symptom.kind {
        SymptomKind::Stalled { other, is_client, stall } => {
            facts.lost_with(other).is_none().then_some(of_stall(symptom, other, *is_client, *stall))
        }
        SymptomKind::TrafficAnomaly { server, anomaly: Anomaly::Ended, .. }
            if fails_elsewhere(&symptom.subject, server) =>
        {
            None
        }
        &SymptomKind::TrafficAnomaly { ref server, port, anomaly, is_error_of_server } => {
            of_anomaly(facts, symptom, (server, port), anomaly, is_error_of_server)
        }
        SymptomKind::PacketLoss { to, percent } => Some(of_loss(symptom, to, *percent)),
        // Pressure alone is no problem.
        SymptomKind::Starved(neighbour) if !slow_since(&symptom.subject).is_empty() => {
            let predicate = format!("probably takes the CPU that {} waits for", symptom.subject.name);
            let statement = Statement::new(Kind::NoisyNeighbour, predicate);
            Some(explanation(neighbour, statement, &symptom.subject, symptom))
        }
        // Programs that choose their leader with a lock wait for it all the time.
        SymptomKind::LockWait { has_idle_transaction }
            if slow_since(&symptom.subject).iter().any(|at| is_within(symptom.since, *at, [EFFECT_LATER_MS; 2])) =>
        {
            Some(of_lock(symptom, *has_idle_transaction))
        }
        SymptomKind::WorkCeased => Some(of_ceased_work(symptom)),
        _ => None,
    };
    facts.symptoms.iter().filter_map(|reported| of_symptom(&reported.symptom)).collect()
}

/// The finding is about the end that logs the error. Other findings describe an end that does not run.
fn of_anomaly(
    facts: &Facts<'_>,
    symptom: &Symptom,
    (server, port): (&SymptomEndpoint, u16),
    anomaly: Anomaly,
    is_error_of_server: bool,
) -> Option<Finding> {
    let is_down =
        |end: &SymptomEndpoint| facts.is_down(end) && !facts.replicas(&end.name).iter().any(|replica| replica.runs());
    if is_down(server) || is_down(&symptom.subject) || facts.lost_with(server).is_some() {
        return None;
    }
    let (client, name) = (&symptom.subject.name, &server.name);
    let traffic = match (anomaly, is_error_of_server) {
        (Anomaly::Ended, true) => format!("no longer gets traffic from {client}"),
        (Anomaly::Ended, false) => format!("no longer calls {name}"),
        (Anomaly::Moved(new), true) => format!("gets the traffic of {client} on port {new} instead of {port}"),
        (Anomaly::Moved(new), false) => format!("calls {name} on port {new} instead of {port}"),
        (Anomaly::Short, true) => format!("has only short connections from {client}"),
        (Anomaly::Short, false) => format!("has only short connections to {name}"),
    };
    let statement = Statement::new(Kind::TrafficAnomaly, format!("logs a new error, and {traffic}"));
    let (subject, other) = if is_error_of_server { (server, &symptom.subject) } else { (&symptom.subject, server) };
    let subject = facts.replica_of(subject).map_or_else(|| subject.clone(), |replica| facts.endpoint_of(replica));
    Some(Finding {
        client: is_error_of_server.then(|| Subject::of(other)),
        detail: Detail::OtherEnd(Subject::of(other)),
        quiet_since: symptom.quiet_since,
        ..Finding::new(subject, statement, symptom.since).critical_if(true)
    })
}

/// Backpressure can be intended, and a pool can hold a dead connection. So a stall only explains another impact.
fn of_stall(symptom: &Symptom, other: &SymptomEndpoint, is_client: bool, stall: Stall) -> Finding {
    let own = &symptom.subject;
    // Both ends can notice that their packets are lost. The subject is the server for both.
    let (subject, affected) = if stall == Stall::Unacknowledged && !is_client { (own, other) } else { (other, own) };
    let (kind, predicate) = match stall {
        Stall::Unread => {
            (Kind::NotReading, format!("does not read what {} sends: its TCP window is full", affected.name))
        }
        Stall::Unacknowledged => (
            Kind::Unacknowledged,
            format!("is cut off from {}: the network loses all packets of an open connection", affected.name),
        ),
    };
    explanation(subject, Statement::new(kind, predicate), affected, symptom)
}

/// The path has one name for both of its directions.
fn of_loss(symptom: &Symptom, to: &SymptomEndpoint, percent: u8) -> Finding {
    let from = &symptom.subject;
    let [first, second] = [from.min(to), from.max(to)];
    let subject = Subject::Link([first.name.clone(), second.name.clone()]);
    let path = SymptomEndpoint::outside(subject.to_string());
    let statement = Statement::new(Kind::PacketLoss, "loses packets");
    Finding {
        subject,
        evidence: vec![format!("{} retransmits {percent} % of its TCP segments to {}", from.name, to.name)],
        detail: Detail::Path(Box::new([first.clone(), second.clone()])),
        ..Finding::new(path, statement, symptom.since)
    }
}

fn of_lock(symptom: &Symptom, has_idle_transaction: bool) -> Finding {
    let holder = if has_idle_transaction { ", probably that of a session which is idle in a transaction" } else { "" };
    let statement = Statement::new(Kind::Lock, format!("hangs: its queries wait for a lock{holder}"));
    let statement = Statement { weight: Weight::CauseOrEffect, ..statement };
    Finding { severity: None, ..Finding::of_replica(symptom.subject.clone(), None, statement, symptom.since) }
}

fn of_ceased_work(Symptom { subject, since, .. }: &Symptom) -> Finding {
    let statement = Statement::new(Kind::FailingInLog, "logs a new error instead of its usual work");
    Finding::new(subject.clone(), statement, *since).critical_if(true)
}

/// A finding that opens no problem.
fn explanation(
    subject: &SymptomEndpoint,
    statement: Statement,
    affected: &SymptomEndpoint,
    symptom: &Symptom,
) -> Finding {
    Finding {
        severity: None,
        client: Some(Subject::of(affected)),
        ..Finding::of_replica(subject.clone(), None, statement, symptom.since)
    }
}
