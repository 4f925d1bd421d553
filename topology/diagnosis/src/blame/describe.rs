//! Turns an incident into the problem that users see, with its texts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use topology::model::fact::{ChangeAction, MessageKind, SymptomEndpoint};
use topology::model::kind::{Kind, KindClass, Tag, Weight};
use topology::{Cluster, Timestamp};

use super::Diagnosis;
use super::case::Reason;
use super::comparison::{Comparison, Line, Period, compare, connected};
use super::finding::{Detail, Finding};
use super::graph::{Graph, Node};
use super::incident::{Incident, SUSPECTS_MAX};
use super::lost_hosts::LostHosts;
use super::subject::Subject;
use crate::closeness::BEFORE_CHANGE_MS;
use crate::problem::{DifferenceKind, LIST_MAX, PathStep, Problem, ProblemEdge, Severity};
use crate::wording::{cut, listed};

/// A difference of this weight makes its workload a suspect.
const SUSPECT_WEIGHT_MIN: f64 = 0.9;

struct Description<'g> {
    graph: &'g Graph<'g>,
    incident: &'g Incident<'g>,
    subject: &'g Subject,
    node: &'g Node,
    /// The finding that has led to the cause, and the name of its subject.
    lead: &'g Finding,
    seen_at: &'g Subject,
    since: Timestamp,
}

pub(super) fn diagnosis<'g>(graph: &'g Graph<'g>, incident: &'g Incident<'g>) -> Diagnosis {
    let subject = &incident.cause.subject;
    let seen_at = incident.seen_at;
    let lead = graph.node(seen_at).best().expect("a verdict needs a finding");
    // Harm from before the change that is to blame is left over from an earlier outage.
    let is_left_over = |finding: &Finding| match incident.cause.reason {
        Reason::Change(change) => finding.since.0 < change.at.0.saturating_sub(BEFORE_CHANGE_MS),
        _ => finding.is_left_over_at(lead.since),
    };
    let critical = incident.findings(graph).filter(|finding| finding.is_critical() && !is_left_over(finding));
    let since = critical.map(|finding| finding.since).fold(lead.since, Timestamp::min);
    let description = Description { graph, incident, subject, node: graph.node(subject), lead, seen_at, since };

    let severity = incident.severity(graph).unwrap_or(Severity::Warning);
    let (kind, summary) = description.summary();
    let affected = description.affected(severity);
    let path = description.path();
    // Pending failures open no problem, but a problem that is open already shows them.
    let edges = BTreeSet::from_iter(incident.findings(graph).filter_map(Finding::edge));
    let sites = description.sites();
    let impact = with_sites(graph.facts.cluster, &sites, subject, description.impact(&edges, &affected, &path));
    let starts = Vec::from_iter([subject, seen_at].into_iter().chain(&incident.suspects).chain(&incident.also_failing));
    let mut connected = connected(graph, &starts, since);
    // A runtime, a network and DNS have no edges to their effects.
    let unconnected = incident.members.iter().filter(|member| connected.iter().all(|(known, _)| known != *member));
    connected.extend(Vec::from_iter(unconnected.take(LIST_MAX).map(|member| (*member, 1))));
    let mut comparison = compare(graph, &connected, &incident.members, &Period::Around(since));
    comparison.lines.extend(description.witnesses().map(|text| Line::of_reason(seen_at, since, text)));
    let mut problem = Problem {
        basis: incident.cause.reason.basis(),
        differences: comparison.best(&format!("{summary}. {impact}")),
        summary: cut(summary),
        impact: cut(impact),
        sites: names(sites),
        quiet_since: quiet_since(graph, incident),
        suspects: names(description.suspects(&comparison)),
        steps: path.iter().take(LIST_MAX).map(|name| description.step(name)).collect(),
        path: names(path),
        affected: names(affected),
        explains: names(incident.members.iter().copied().filter(|member| *member != subject)),
        parties: description.parties().into_iter().take(LIST_MAX).collect(),
        edges: edges.into_iter().take(LIST_MAX).cloned().collect(),
        ..Problem::new(&cut(subject.to_string()), kind, severity, since)
    };
    if let Some(lost) = graph.facts.lost_with(&lead.endpoint).filter(|_| kind == Kind::HostLost) {
        add_loss(&mut problem, lost, graph.facts.cluster);
    }
    Diagnosis {
        problem,
        connected: connected.into_iter().map(|(subject, _)| subject.name().to_owned()).collect(),
        rests_on_log_or_alert: incident.rests_on_log_or_alert(graph),
    }
}

/// The last impact of an incident whose symptoms are all quiet.
fn quiet_since<'g>(graph: &'g Graph<'g>, incident: &'g Incident<'g>) -> Option<Timestamp> {
    let lasting = incident.findings(graph).filter(|finding| finding.severity.is_some());
    lasting.map(|finding| finding.quiet_since).collect::<Option<Vec<_>>>()?.into_iter().max()
}

/// Adds the earlier losses, and the sites that nobody checks any more.
fn add_loss(problem: &mut Problem, lost: &LostHosts<'_>, cluster: &Cluster) {
    problem.explains = names(lost.earlier.iter().copied().chain(problem.explains.iter().map(String::as_str)));
    let mut unchecked = lost.sites(cluster);
    unchecked.retain(|url| !problem.sites.iter().any(|down| down == url));
    let sentence = match unchecked.len() {
        0 => return,
        1 => format!("The site {} is probably down", listed(&unchecked)),
        _ => format!("The sites {} are probably down", listed(&unchecked)),
    };
    problem.impact = cut(if problem.impact.is_empty() { sentence } else { format!("{}. {sentence}", problem.impact) });
    problem.sites = names(problem.sites.iter().map(String::as_str).chain(unchecked));
}

/// Puts the sites that are down before the other effects. A site can have the name of its host, and "it" would then mean the site.
fn with_sites(cluster: &Cluster, sites: &BTreeSet<&str>, subject: &Subject, impact: String) -> String {
    let with_name = |url: &&str| {
        let mut all = cluster.hosts().flat_map(|(_, host)| host.graph.checked_sites());
        let name = all.find_map(|site| site.name.as_ref().filter(|_| site.url == *url));
        name.map_or_else(|| (*url).to_owned(), |name| format!("{name} ({url})"))
    };
    let named = listed(sites.iter().map(with_name));
    let down = match sites.len() {
        0 => return impact,
        1 => format!("The site {named} is down"),
        _ => format!("The sites {named} are down"),
    };
    match impact.strip_suffix(" it") {
        Some(rest) => format!("{down}. {rest} {subject}"),
        None if impact.is_empty() => down,
        None => format!("{down}. {impact}"),
    }
}

/// Limits a list of texts, and removes repeated ones.
fn names(all: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    all.into_iter().map(|text| cut(text.to_string())).filter(|text| seen.insert(text.clone())).take(LIST_MAX).collect()
}

impl<'g> Description<'g> {
    /// The findings about the subject that belong to this incident.
    fn own_findings(&self) -> &'g [Finding] {
        if self.incident.members.contains(&self.subject) { &self.node.findings } else { &[] }
    }

    fn sites(&self) -> BTreeSet<&'g str> {
        let url = |finding: &'g Finding| if let Detail::Site(url) = &finding.detail { Some(&**url) } else { None };
        self.incident.findings(self.graph).filter_map(url).collect()
    }

    /// The kind of the problem, and one sentence. It says what fails, unless the cause is confirmed.
    fn summary(&self) -> (Kind, String) {
        let Self { subject, seen_at, lead, incident, .. } = *self;
        let seen = &lead.statement.predicate;
        let has_changed = matches!(incident.cause.reason, Reason::Change(it) if it.action != ChangeAction::Firewall);
        let confirms_change = |own: &&Finding| has_changed && own.statement.weight < Weight::Harmless;
        if let Some(own) = self.own_findings().first().filter(|own| seen_at == subject || confirms_change(own)) {
            return (own.statement.kind, self.own_summary(own));
        }
        let kind = if lead.statement.kind == Kind::Slow { Kind::Slow } else { Kind::Failing };
        match (&incident.cause.reason, subject) {
            (Reason::Change(change), _) if change.action == ChangeAction::Firewall => (
                Kind::NetworkFailed,
                format!("{subject} drops the traffic of its containers since {}", change.clause()),
            ),
            (Reason::Change(change), _) => (kind, format!("{subject} fails since {}", change.clause())),
            (_, Subject::PodNetwork { .. }) => {
                (Kind::NetworkFailed, format!("{subject} probably drops packets: {seen_at} has ready pods, but {seen}"))
            }
            (_, Subject::Dns) => (Kind::DnsFailed, "DNS is down: several names cannot be resolved".to_owned()),
            (_, Subject::Disk { .. }) => {
                (Kind::DiskFull, format!("{subject} is probably full or read-only: several workloads cannot write"))
            }
            (Reason::Comparison(_), Subject::Route { .. }) => {
                (Kind::NetworkFailed, format!("{subject} probably fails: {seen_at} works for its other clients"))
            }
            (Reason::Comparison(_), _) => match &lead.detail {
                Detail::Connections(edge, seen) if edge.client.name == subject.name() => {
                    (Kind::FailingClient, format!("{subject} {seen}, while other clients succeed"))
                }
                _ => (Kind::FailingClient, format!("{seen_at} {seen}, but only for {subject}")),
            },
            (Reason::Shared, _) if lead.statement.kind.is(Tag::LostPackets) => (
                Kind::NetworkFailed,
                format!("{subject} probably drops packets, as a firewall would: several servers are unreachable"),
            ),
            (Reason::Shared, _) if self.graph.facts.is_name_of_host(subject.name()) => {
                (kind, format!("Several workloads on {subject} began to fail at once"))
            }
            (Reason::Shared, _) => (kind, format!("Several clients of {subject} began to fail at once")),
            _ => (kind, format!("{seen_at} {seen}, and {subject} logs a new error")),
        }
    }

    /// The summary of a cause that has a finding of its own.
    fn own_summary(&self, own: &Finding) -> String {
        let Incident { cause, also_failing, .. } = self.incident;
        let comma = if own.statement.predicate.contains([':', ',']) { "," } else { "" };
        // Only the last words and the health check are certain to be about this failure.
        let final_error = self.node.logged_error(self.since).filter(|note| note.kind < MessageKind::Error);
        let words = final_error.and_then(|note| note.class.words()).filter(|_| own.statement.kind.is(Tag::Vague));
        let end = match (&cause.reason, words) {
            (Reason::Change(change), _) => format!("{comma} since {}", change.clause()),
            _ if !also_failing.is_empty() => format!(", together with {}", listed(also_failing)),
            (_, Some(words)) => format!(": {words}"),
            _ => String::new(),
        };
        own.statement.about(&own.endpoint.name) + &end
    }

    /// The clients that show that a server is well.
    fn witnesses(&self) -> Option<String> {
        let Reason::Comparison(witnesses) = &self.incident.cause.reason else { return None };
        (!witnesses.is_empty()).then(|| format!("{} still serves {}", self.seen_at, listed(witnesses)))
    }

    /// The subject, and the workloads that can also be the cause. Empty if scope is sure: the subject has a fault that nothing else can
    /// cause, or neither the ranking nor the comparison has a rival.
    fn suspects(&self, comparison: &Comparison<'g>) -> Vec<&'g Subject> {
        let Self { graph, subject, incident, .. } = *self;
        let is_certain = match incident.cause.reason {
            Reason::Fault => self.lead.statement.weight <= Weight::Cause,
            _ => self.lead.statement.weight == Weight::Harmless,
        };
        // The errors and the states of its clients are effects.
        let clients = BTreeSet::from_iter(graph.clients_of(self.seen_at, |_| true).into_iter().map(|it| it.name));
        let is_suspicious = |line: &&Line<'g>| match line.difference.kind {
            DifferenceKind::Change | DifferenceKind::Usage => true,
            _ => !clients.contains(line.subject),
        };
        let mut lines = Vec::from_iter(comparison.lines.iter().filter(is_suspicious));
        lines.retain(|line| !is_certain && line.weight >= SUSPECT_WEIGHT_MIN && !self.is_fellow(line.subject));
        lines.sort_by(|one, other| other.weight.total_cmp(&one.weight));

        let mut seen = BTreeSet::new();
        let all = [subject].into_iter().chain(&incident.suspects).chain(lines.iter().map(|line| line.subject));
        let suspects = Vec::from_iter(all.filter(|suspect| seen.insert(*suspect)).take(SUSPECTS_MAX));
        // A server whose errors scope cannot see is no suspect for that, but it leaves a doubt.
        let has_blind_spot = incident.cause.reason == Reason::DeepestImpact
            && self.lead.requests().is_some()
            && self.node.servers.values().any(|edge| edge.is_opaque);
        if suspects.len() == 1 && incident.suspects.is_empty() && !has_blind_spot { Vec::new() } else { suspects }
    }

    /// The best finding about a member. The metrics of pending requests are from their first seconds, so they do not count.
    fn effect(&self, member: &Subject) -> Option<&'g Finding> {
        self.graph.node(member).findings.iter().find(|finding| finding.severity.is_some() || finding.is_fault())
    }

    fn is_fellow(&self, name: &Subject) -> bool {
        self.incident.also_failing.iter().any(|other| other == name)
    }

    /// The clients that are affected. For a critical problem, all clients of the subject and of its effects.
    fn affected(&self, severity: Severity) -> BTreeSet<&'g Subject> {
        let graph = self.graph;
        let mut affected: BTreeSet<&Subject> =
            self.incident.findings(graph).filter_map(|finding| finding.client.as_ref()).collect();
        // The server of a client that is to blame has other clients, which are well.
        let is_server_of_cause = |name: &Subject| match self.subject {
            Subject::Route { .. } | Subject::Dns => {
                name == self.seen_at || graph.node(name).best().and_then(Finding::edge).is_some()
            }
            _ => name == self.seen_at && self.node.servers.contains_key(name),
        };
        let members = self.incident.members.iter().copied().filter(|name| !is_server_of_cause(name));
        affected.extend(members.clone());
        if severity == Severity::Critical {
            // The clients of a lost host are those of its workloads.
            let lost = (self.lead.statement.kind == Kind::HostLost).then_some(self.node);
            let workloads = lost
                .into_iter()
                .flat_map(|host| &host.clients)
                .filter(|name| graph.node(name).servers[self.subject].is_placement);
            for name in members.chain([self.subject]).chain(workloads) {
                let uses = |client: &&Subject| !graph.node(client).servers[name].is_placement;
                affected.extend(graph.node(name).clients.iter().filter(uses));
            }
        }
        if matches!(self.incident.cause.reason, Reason::Change(_)) {
            for server in graph.servers_of(self.subject, |edge| edge.is_affected) {
                affected.remove(server.name);
            }
        }
        affected.retain(|name| *name != self.subject && !self.is_fellow(name));
        affected
    }

    /// The way from the subject to the outermost client that is affected.
    fn path(&self) -> Vec<&'g Subject> {
        // A runtime and a network have no edges. The way continues at the containers that have ended, or at the server.
        let starts = if self.node.clients.is_empty() && self.node.servers.is_empty() {
            self.incident.members.clone()
        } else {
            vec![self.subject]
        };
        let is_outermost = |way: &[&Subject]| way.last().is_some_and(|end| self.graph.node(end).clients.is_empty());
        let ways = starts.into_iter().take(LIST_MAX).flat_map(|start| self.ways_from(start));
        let mut way = ways.min_by_key(|way| (!is_outermost(way), Reverse(way.len()))).unwrap_or_default();
        if way.first() != Some(&self.subject) {
            way.insert(0, self.subject);
        }
        way
    }

    fn step(&self, name: &Subject) -> PathStep {
        let effect = self.incident.members.contains(&name).then(|| self.effect(name)).flatten();
        let replica = effect.map(|effect| &effect.endpoint).or(self.graph.node(name).endpoint.as_ref());
        let endpoint = SymptomEndpoint {
            name: cut(name.to_string()),
            host: replica.and_then(|replica| replica.host.clone()),
            container: replica.and_then(|replica| replica.container.clone()),
        };
        PathStep { endpoint, impact: effect.map_or_default(|effect| cut(effect.statement.predicate.clone())) }
    }

    /// The shortest way from a node to each client that is affected.
    fn ways_from(&self, start: &'g Subject) -> Vec<Vec<&'g Subject>> {
        let members = &self.incident.members;
        let mut ways = BTreeMap::from([(start, vec![start])]);
        let mut affected = Vec::new();
        for client in self.graph.clients_of(start, |edge| edge.may_carry(self.since)) {
            let way = [&ways[client.from][..], &[client.name]].concat();
            if members.contains(&client.name) || (client.edge.is_affected && members.contains(&client.from)) {
                affected.push(way.clone());
            }
            ways.insert(client.name, way);
        }
        affected
    }

    fn impact(&self, edges: &BTreeSet<&ProblemEdge>, affected: &BTreeSet<&Subject>, path: &[&Subject]) -> String {
        let is_host = self.lead.statement.kind == Kind::HostLost;
        let is_own = |edge: &&&ProblemEdge| {
            edge.server.name == self.subject.name() || self.is_fellow(&Subject::of(&edge.server)) || is_host
        };
        let mut failing: BTreeSet<_> = edges.iter().filter(is_own).map(|edge| Subject::of(&edge.client)).collect();
        failing.remove(self.subject);
        let members = &self.incident.members;
        // The path can end at a worker, which has no requests.
        let outermost_first = path.iter().rev().filter(|name| members.contains(name)).chain(members);
        let effects =
            outermost_first.filter(|name| ![self.subject, self.seen_at].contains(name) && !self.is_fellow(name));
        let outermost = effects.filter_map(|name| self.effect(name)).find(|effect| effect.requests().is_some());
        let has_ended = |name: &&&Subject| {
            self.effect(name).is_some_and(|effect| effect.statement.kind.class() == KindClass::Ended)
        };
        let ended = listed(self.incident.members.iter().filter(has_ended));
        let result = outermost.map(|effect| format!("As a result, {} {}", effect.subject, effect.statement.predicate));
        match result {
            _ if self.was_replaced() => {
                format!("{} has a new container, and the next requests will show whether that has helped", self.subject)
            }
            _ if self.lead.statement.kind == Kind::RuntimeDown && !ended.is_empty() => format!("{ended} ended with it"),
            // A site that is down says the same as the result.
            Some(result) if !failing.is_empty() && self.sites().is_empty() => {
                format!("{} cannot reach it. {result}", listed(failing))
            }
            _ if !failing.is_empty() => format!("{} cannot reach it", listed(failing)),
            _ if self.own_findings().iter().any(|finding| matches!(finding.detail, Detail::RefusedOutside)) => {
                "Clients outside the cluster cannot reach it".to_owned()
            }
            Some(result) => result,
            None if affected.is_empty() => String::new(),
            None if affected.len() == 1 => format!("{} depends on it", listed(affected)),
            None => format!("{} depend on it", listed(affected)),
        }
    }

    /// Whether the subject runs, but its bad requests were all counted in containers that have ended.
    fn was_replaced(&self) -> bool {
        let facts = self.graph.facts;
        let is_of_predecessor = |finding: &Finding| {
            let successor = facts.replica_of(&finding.endpoint).filter(|replica| replica.runs());
            finding.requests().is_some() && successor.is_some() && facts.container_of(&finding.endpoint).is_none()
        };
        let mut of_server = self.own_findings().iter().filter(|finding| !finding.is_from_client()).peekable();
        of_server.peek().is_some() && of_server.all(is_of_predecessor)
    }

    /// The containers or hosts of the subject.
    fn parties(&self) -> BTreeSet<SymptomEndpoint> {
        let facts = self.graph.facts;
        if let Some(lost) = facts.lost_with(&self.lead.endpoint).filter(|_| self.lead.statement.kind == Kind::HostLost)
        {
            return lost.hosts.iter().map(|host| SymptomEndpoint::of_host(&host.graph)).collect();
        }
        let also_failing = self.incident.also_failing.iter().flat_map(|other| &self.graph.node(other).findings);
        let mut parties: BTreeSet<_> =
            self.own_findings().iter().chain(also_failing).map(|finding| finding.endpoint.clone()).collect();
        if parties.is_empty() {
            parties.extend(
                facts
                    .replicas(self.subject.name())
                    .iter()
                    .filter(|replica| replica.runs())
                    .map(|replica| facts.endpoint_of(*replica)),
            );
        }
        if parties.is_empty() {
            let name = match self.subject {
                Subject::Disk { host } | Subject::PodNetwork { host } | Subject::Network { host, .. } => host,
                other => other.name(),
            };
            let host = facts.live_hosts().find(|host| host.graph.name() == name);
            parties
                .extend(host.map(|host| SymptomEndpoint::of_host(&host.graph)).or_else(|| self.node.endpoint.clone()));
        }
        // A client knows less about a server than its own host does. DNS and networks have no place on the map.
        let has_container = parties.iter().any(|party| party.container.is_some());
        let is_between = self.subject.name().is_empty()
            || matches!(self.lead.statement.kind, Kind::NoEndpoints | Kind::ServiceMismatch);
        parties.retain(|party| (party.container.is_some() || !has_container) && !(is_between && party.host.is_none()));
        parties
    }
}
