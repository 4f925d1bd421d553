//! Decides whom to blame for a failing connection or DNS look-up: the server, the client, or a host.

use topology::model::fact::{ChangeAction, Failure, SymptomEndpoint, SymptomKind};
use topology::model::kind::Kind;

use super::facts::{Facts, Reported};
use super::failed::Failed;
use super::finding::{Detail, Finding};
use super::subject::Subject;
use super::{networks, services};
use crate::endpoint::is_monitoring;
use crate::problem::{ProblemEdge, Severity};
use crate::statement::{Statement, seen_by_client};
use crate::wording::listed;

/// The first rule that applies gives the finding. Its severity is a warning, unless the rule knows better.
const RULES: [fn(&Failed<'_>) -> Option<Finding>; 9] = [
    host_of_server_is_lost,
    networks::shares_no_network,
    networks::uses_former_address,
    networks::listens_on_loopback,
    services::has_no_endpoints,
    services::dns_fails,
    server_is_down,
    record_has_vanished,
    server_has_worked,
];

pub(super) fn findings<'a>(facts: &'a Facts<'a>) -> Vec<Finding> {
    let failed = |reported: &'a Reported<'a>| {
        let SymptomKind::Failing(edge) = &reported.symptom.kind else { return None };
        Some(Failed { facts, reported, client: &reported.symptom.subject, edge, since: reported.symptom.since })
    };
    facts.symptoms.iter().filter_map(failed).map(|failed| finding(&failed)).collect()
}

fn finding(failed: &Failed<'_>) -> Finding {
    let Failed { reported, client, edge, .. } = *failed;
    let mut finding = RULES.iter().find_map(|rule| rule(failed)).unwrap_or_else(|| wrong_destination(failed));
    // A destination that has never worked counts as an impact only if it has replaced another one.
    let is_monitor = is_monitoring(&reported.host.graph, client);
    let is_impact = (edge.has_worked || !edge.lost.is_empty()) && !is_monitor && !failed.uses_other_replicas();
    finding.severity = (!reported.is_pending).then_some(if is_impact { Severity::Critical } else { Severity::Warning });
    finding.is_early = reported.symptom.is_early;
    finding.quiet_since = reported.symptom.quiet_since;
    let seen = seen_by_client(&client.name, edge);
    let position = if finding.endpoint.name == client.name { 0 } else { finding.evidence.len() };
    finding.evidence.insert(position, format!("{} {seen}", client.name));
    finding.client = (finding.endpoint.name != client.name && !is_monitor).then(|| Subject::of(client));
    let server = match finding.statement.kind {
        Kind::NoEndpoints | Kind::ServiceMismatch | Kind::RecordMissing => finding.endpoint.clone(),
        _ => failed.server(),
    };
    let edge =
        ProblemEdge { client: client.clone(), server, destination: edge.destination.clone(), failure: edge.failure };
    Finding { detail: Detail::Connections(Box::new(edge), seen), ..finding }
}

/// The host of the server is lost, has left the map since, or has just returned.
fn host_of_server_is_lost(failed: &Failed<'_>) -> Option<Finding> {
    let edge = failed.edge;
    if let Some(lost) = failed.facts.lost_with(&edge.server) {
        return Some(Finding::new(lost.subject(), lost.statement(), failed.since));
    }
    let host = edge.server.host.clone().filter(|_| edge.is_host_lost && !edge.server_host.is_empty())?;
    let predicate =
        if failed.facts.cluster.host(&host).is_some() { "is cut off from its clients" } else { "has left the map" };
    let subject = SymptomEndpoint { name: edge.server_host.clone(), host: Some(host), container: None };
    Some(Finding::new(subject, Statement::new(Kind::HostLost, predicate), failed.since))
}

/// The facts show that the server does not run.
fn server_is_down(failed: &Failed<'_>) -> Option<Finding> {
    let server = &failed.edge.server;
    failed.facts.is_down(server).then(|| Finding::of_absence(failed.facts, server, failed.since))
}

/// A name in DNS does not exist any more, although its server runs. The short name of a container comes and goes with the container.
fn record_has_vanished(failed: &Failed<'_>) -> Option<Finding> {
    let edge = failed.edge;
    let applies = edge.has_worked
        && edge.failure == Failure::NoSuchName
        && edge.destination.contains('.')
        && failed.facts.readiness(&edge.server.name).is_none();
    let statement = Statement::new(Kind::RecordMissing, "no longer resolves: the name does not exist in DNS");
    let finding = Finding::new(SymptomEndpoint::outside(edge.destination.clone()), statement, failed.since);
    (applies && !failed.has_server_started_again()).then_some(finding)
}

/// The destination has worked before, so the client is as it was. Or a new container has told its proxy a wrong port.
fn server_has_worked(failed: &Failed<'_>) -> Option<Finding> {
    let statement = match failed.has_server_started_again() {
        true => Statement::new(Kind::Restarted, "has started again, but its clients have not reached it yet"),
        false => Statement::of_server(failed.edge),
    };
    let was_replaced = |end| failed.facts.has_change(end, failed.since, |action| action == ChangeAction::Replaced);
    let server = &failed.edge.server;
    let has_moved = failed.edge.lost.contains(&server.name) && was_replaced(server) && !was_replaced(failed.client);
    (failed.edge.has_worked || has_moved).then(|| Finding::new(failed.server(), statement, failed.since))
}

/// The destination has never worked, so the client has a wrong setting, or an optional server.
fn wrong_destination(failed @ Failed { client, edge, since, .. }: &Failed<'_>) -> Finding {
    let predicate = services::missing_port(failed).unwrap_or_else(|| seen_by_client(&client.name, edge));
    let kind = if edge.lost.is_empty() { Kind::FailingDestination } else { Kind::WrongDestination };
    let mut finding = Finding::new((*client).clone(), Statement::new(kind, predicate), *since);
    finding.evidence.push(format!("scope has no record of a working connection to {}", edge.destination));
    if !edge.lost.is_empty() {
        let lost = listed(&edge.lost);
        finding.evidence.push(format!(
            "at the same time, {} stopped using {lost}, so it probably has a wrong setting",
            client.name
        ));
    }
    finding
}
