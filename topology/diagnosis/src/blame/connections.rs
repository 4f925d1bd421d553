//! Decides what a failing connection or look-up is about: its server, its client, or something between them.

use std::collections::{BTreeMap, BTreeSet};

use topology::model::fact::{FailingEdge, Failure, SymptomEndpoint, SymptomKind, Traffic};
use topology::{HostId, Timestamp};

use super::facts::{Facts, Replica, Reported, reports};
use super::finding::{Detail, Finding};
use super::{networks, objects};
use crate::endpoint::is_monitoring;
use crate::problem::{ProblemEdge, Severity};
use crate::statement::{Kind, Statement, Weight, seen_by_client};
use crate::wording::listed;

/// A server that starts within this many milliseconds of its first failure was redeployed, and not repaired.
const REDEPLOYMENT_MS: u64 = 20_000;

/// The subject if the look-ups of several servers fail.
const DNS: &str = "DNS";

/// The first rule that applies gives the finding. Its severity is a warning, unless the rule knows better.
const RULES: [fn(&Failed<'_>, &Context<'_>) -> Option<Finding>; 11] = [
    host_of_server_is_lost,
    networks::shares_no_network,
    networks::uses_former_address,
    networks::listens_on_loopback,
    objects::service_is_empty,
    dns_is_down,
    server_is_down,
    record_has_vanished,
    network_between_hosts_is_down,
    server_has_worked,
    alias_of_troubled_server,
];

/// The failing connections or look-ups of one client to one destination.
pub(super) struct Failed<'a> {
    pub(super) reported: &'a Reported<'a>,
    pub(super) client: &'a SymptomEndpoint,
    pub(super) edge: &'a FailingEdge,
    pub(super) since: Timestamp,
}

/// The input of the connection rules, apart from the failure itself.
pub(super) struct Context<'a> {
    pub(super) facts: &'a Facts<'a>,
    /// The subjects with other findings than failing connections.
    troubled: BTreeSet<String>,
    /// The servers that may have run all the time, but whose look-ups get errors or no responses.
    unresolved: BTreeSet<&'a str>,
    /// The servers without a fault that get no packets, by the host of their clients and their own host.
    cut_off: BTreeMap<(&'a HostId, &'a HostId), BTreeSet<&'a str>>,
}

/// `others` are the findings of all other symptoms.
pub(super) fn findings<'a>(facts: &'a Facts<'a>, others: &[Finding]) -> Vec<Finding> {
    let failed = |reported: &'a Reported<'a>| match &reported.symptom.kind {
        SymptomKind::Failing(edge) => {
            Some(Failed { reported, client: &reported.symptom.subject, edge, since: reported.symptom.since })
        }
        _ => None,
    };
    let all: Vec<Failed<'a>> = facts.symptoms.iter().filter_map(failed).collect();
    let troubled = others
        .iter()
        .filter(|finding| finding.requests().is_none())
        .map(|finding| finding.subject.name.clone())
        .collect();
    let mut context = Context { facts, troubled, unresolved: BTreeSet::new(), cut_off: BTreeMap::new() };
    for failed in all.iter().filter(|failed| failed.edge.has_worked) {
        if failed.may_be_dns(facts) {
            context.unresolved.insert(&failed.edge.server.name);
        } else if let Some(hosts) = failed.hosts_of_lost_packets(&context) {
            context.cut_off.entry(hosts).or_default().insert(&failed.edge.server.name);
        }
    }
    all.iter().map(|failed| finding(failed, &context)).collect()
}

fn finding(failed: &Failed<'_>, context: &Context<'_>) -> Finding {
    let Failed { reported, client, edge, .. } = *failed;
    let mut finding = RULES.iter().find_map(|rule| rule(failed, context)).unwrap_or_else(|| wrong_destination(failed));
    // A destination that has never worked is only harm if it has replaced another one.
    let is_monitor = is_monitoring(&reported.host.graph, client);
    let is_harm =
        (edge.has_worked || !edge.lost.is_empty()) && !is_monitor && !failed.uses_other_replicas(context.facts);
    finding.severity = (!reported.is_pending).then_some(if is_harm { Severity::Critical } else { Severity::Warning });
    finding.is_early = reported.symptom.is_early;
    let seen = seen_by_client(edge);
    let position = if finding.subject.name == client.name { 0 } else { finding.evidence.len() };
    finding.evidence.insert(position, format!("{} {seen}", client.name));
    finding.client = (finding.subject.name != client.name && !is_monitor).then(|| client.name.clone());
    let server = match finding.statement.kind {
        Kind::NoEndpoints | Kind::RecordMissing => finding.subject.clone(),
        _ => failed.server(context.facts),
    };
    let edge =
        ProblemEdge { client: client.clone(), server, destination: edge.destination.clone(), failure: edge.failure };
    Finding { detail: Detail::Connections(Box::new(edge), seen), ..finding }
}

impl<'a> Failed<'a> {
    /// The server, with the container that has taken the place of a removed one.
    pub(super) fn server(&self, facts: &Facts<'_>) -> SymptomEndpoint {
        facts
            .replica_of(&self.edge.server)
            .map_or_else(|| self.edge.server.clone(), |replica| facts.endpoint_of(replica))
    }

    /// Whether the client still tries a replica that has ended, but gets its responses from the others.
    fn uses_other_replicas(&self, facts: &Facts<'_>) -> bool {
        let server = &self.edge.server;
        let host = self.reported.host;
        let own = reports(host).filter(|report| facts.own(host, &report.subject).name == self.client.name);
        let mut steady =
            own.flat_map(|report| &report.servers).filter(|dependency| dependency.traffic == Traffic::Steady);
        server.container.is_some()
            && !facts.container_of(server).is_some_and(Replica::runs)
            && steady.any(|dependency| facts.server(host, &dependency.server, None).name == server.name)
    }

    fn may_be_dns(&self, facts: &Facts<'_>) -> bool {
        matches!(self.edge.failure, Failure::LookupError | Failure::LookupTimedOut)
            && !facts.is_down(&self.edge.server)
            && !self.has_server_started_again(facts)
    }

    /// The hosts of the client and of the server, if the packets between two hosts are lost on the way to a server without a fault.
    fn hosts_of_lost_packets(&self, context: &Context<'_>) -> Option<(&'a HostId, &'a HostId)> {
        let server = &self.edge.server;
        let is_unexplained = matches!(self.edge.failure, Failure::TimedOut | Failure::Unreachable)
            && !context.troubled.contains(&server.name)
            && !context.facts.is_down(server);
        self.client.host.as_ref().zip(server.host.as_ref()).filter(|(from, to)| from != to && is_unexplained)
    }

    fn has_server_started_again(&self, facts: &Facts<'_>) -> bool {
        let started_at = facts.replica_of(&self.edge.server).and_then(Replica::started_at);
        started_at.is_some_and(|at| at.0 > self.since.0.saturating_add(REDEPLOYMENT_MS))
    }
}

/// The host of the server is lost, has left the map since, or has just returned.
fn host_of_server_is_lost(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let edge = failed.edge;
    if let Some(lost) = context.facts.lost_with(&edge.server) {
        return Some(Finding::new(lost.subject(), lost.statement(), failed.since));
    }
    let host = edge.server.host.clone().filter(|_| edge.is_host_lost && !edge.server_host.is_empty())?;
    let predicate =
        if context.facts.cluster.host(&host).is_some() { "is cut off from its clients" } else { "has left the map" };
    let subject = SymptomEndpoint { name: edge.server_host.clone(), host: Some(host), container: None };
    Some(Finding::new(subject, Statement::new(Kind::HostLost, Weight::Lost, predicate), failed.since))
}

/// The look-ups of several servers get errors or no responses.
fn dns_is_down(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let statement = Statement::new(Kind::DnsFailed, Weight::Cause, "does not work: the look-ups of several names fail");
    let applies = context.unresolved.len() > 1 && failed.may_be_dns(context.facts);
    applies.then(|| Finding::new(SymptomEndpoint::outside(DNS.to_owned()), statement, failed.since))
}

/// The facts show that the server does not run.
fn server_is_down(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let server = &failed.edge.server;
    context.facts.is_down(server).then(|| Finding::of_absence(context.facts, server, failed.since))
}

/// A name in DNS does not exist any more, although its server runs. The short name of a container comes and goes with the container.
fn record_has_vanished(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let edge = failed.edge;
    let applies = edge.has_worked && edge.failure == Failure::NoSuchName && edge.destination.contains('.');
    let statement = Statement::new(
        Kind::RecordMissing,
        Weight::Cause,
        "cannot be looked up any more: the name does not exist in DNS",
    );
    let finding = Finding::new(SymptomEndpoint::outside(edge.destination.clone()), statement, failed.since);
    (applies && !failed.has_server_started_again(context.facts)).then_some(finding)
}

/// The packets from one host to several running servers of another host are lost.
fn network_between_hosts_is_down(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let hosts = failed.hosts_of_lost_packets(context)?;
    context.cut_off.get(&hosts).filter(|servers| servers.len() > 1)?;
    let subject = network_between(context.facts, failed.client, &failed.edge.server)?;
    let statement = Statement::new(
        Kind::NetworkFailed,
        Weight::Cause,
        "does not work: connections to several servers get no response",
    );
    Some(Finding::new(subject, statement, failed.since))
}

/// The subject for the path from the host of a client to that of its server.
pub(super) fn network_between(
    facts: &Facts<'_>,
    client: &SymptomEndpoint,
    server: &SymptomEndpoint,
) -> Option<SymptomEndpoint> {
    let from = facts.host_of(client)?.graph.name();
    let to = facts.host_of(server)?.graph.name();
    Some(SymptomEndpoint::outside(format!("the network from {from} to {to}")))
}

/// The destination has worked before, so the client is as it was.
fn server_has_worked(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let statement = match failed.has_server_started_again(context.facts) {
        true => {
            Statement::new(Kind::Starting, Weight::Sign, "has started again, but its clients have not reached it yet")
        }
        false => Statement::of_server(failed.edge),
    };
    failed.edge.has_worked.then(|| Finding::new(failed.server(context.facts), statement, failed.since))
}

/// The name is unknown, but the client has just lost a server with a fault. It can know this server by an alias.
fn alias_of_troubled_server(failed: &Failed<'_>, context: &Context<'_>) -> Option<Finding> {
    let edge = failed.edge;
    let lost = edge.lost.iter().find(|name| edge.server.host.is_none() && context.troubled.contains(*name))?;
    Some(Finding::new(SymptomEndpoint::outside(lost.clone()), Statement::of_server(edge), failed.since))
}

/// The destination has never worked, so the client has a wrong setting, or an optional server.
fn wrong_destination(Failed { reported, client, edge, since }: &Failed<'_>) -> Finding {
    let mut finding = Finding::new((*client).clone(), Statement::of_symptom(&reported.symptom.kind, None), *since);
    finding.evidence.push(format!("scope has seen no working connection to {}", edge.destination));
    if !edge.lost.is_empty() {
        let lost = listed(&edge.lost);
        finding.evidence.push(format!(
            "at the same time, {} stopped using {lost}, so it probably has a wrong setting",
            client.name
        ));
    }
    finding
}
