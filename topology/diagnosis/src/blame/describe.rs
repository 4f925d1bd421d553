//! Writes the problem of an incident.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use topology::Timestamp;
use topology::model::fact::{LogClass, LogNote, SymptomEndpoint};

use super::finding::{Detail, Finding};
use super::graph::{Graph, KnownLog, Node, Reached};
use super::incident::Incident;
use super::rules::{EFFECT_LATER_MS, Reason, hides};
use super::{BEFORE_CHANGE_MS, is_within};
use crate::problem::{LIST_MAX, PathStep, Problem, ProblemChange, ProblemEdge, QuotedLog, Severity};
use crate::statement::{Kind, KindClass, Weight};
use crate::wording::{cut, listed, without_rule};

/// Maximum number of suspects.
const SUSPECTS_MAX: usize = 3;

struct Description<'g> {
    graph: &'g Graph<'g>,
    incident: &'g Incident<'g>,
    subject: &'g str,
    /// That of the subject. The network between two hosts can lack one.
    node: Option<&'g Node>,
    /// The finding that has led to the cause, and the name of its subject.
    lead: &'g Finding,
    seen_at: &'g str,
    since: Timestamp,
}

pub(super) fn problem<'g>(graph: &'g Graph<'g>, incident: &'g Incident<'g>) -> Problem {
    let subject = &incident.cause.subject;
    let seen_at = incident.cause.seen_at;
    let lead = graph.node(seen_at).best().expect("a verdict needs a finding");
    let critical = incident.findings(graph).filter(|finding| finding.is_critical());
    let since = critical.map(|finding| finding.since).fold(lead.since, Timestamp::min);
    let description =
        Description { graph, incident, subject, node: graph.find(subject).map(|(_, node)| node), lead, seen_at, since };

    let severity = incident.severity(graph).unwrap_or(Severity::Warning);
    let suspects = description.suspects();
    let logs = description.logs(&suspects);
    let (kind, summary) = description.summary(&suspects);
    let affected = description.affected(severity);
    let path = description.path();
    // Pending failures open no problem, but a problem that is open already shows them.
    let edges = BTreeSet::from_iter(incident.findings(graph).filter_map(Finding::edge));
    let changes = Vec::from_iter(path.iter().chain(&suspects).flat_map(|name| description.changes_of(name)));
    let sites = description.sites();
    let mut problem = Problem {
        basis: incident.cause.basis(),
        summary: cut(summary + &description.cause_in_log(kind).unwrap_or_default()),
        impact: cut(with_sites(&sites, description.impact(&edges, &affected, &path))),
        sites: names(sites),
        evidence: names(description.evidence(&logs)),
        logs: logs.iter().map(|(name, log)| quoted(name, log)).collect(),
        suspects: names(suspects),
        steps: path.iter().take(LIST_MAX).map(|name| description.step(name)).collect(),
        path: names(path),
        affected: names(affected),
        explains: names(incident.members.iter().copied().filter(|member| member != subject)),
        parties: description.parties().into_iter().take(LIST_MAX).collect(),
        edges: edges.into_iter().take(LIST_MAX).cloned().collect(),
        ..Problem::new(&cut(subject.clone()), kind, severity, since)
    };
    problem.add_changes(changes);
    problem
}

/// Puts the sites that are down before the other effects.
fn with_sites(sites: &BTreeSet<&str>, impact: String) -> String {
    let verb = match sites.len() {
        0 => return impact,
        1 => "is",
        _ => "are",
    };
    let separator = if impact.is_empty() { "" } else { ". " };
    format!("{} {verb} down{separator}{impact}", listed(sites))
}

fn quoted(name: &str, KnownLog { host, note, .. }: &KnownLog) -> QuotedLog {
    let LogNote { container, since, class, count, .. } = note.clone();
    QuotedLog { name: cut(name.to_owned()), host: host.clone(), container, quote: since.0, class, count }
}

fn log_evidence(name: &str, note: &LogNote) -> String {
    match (note.is_before_crash, note.class, note.count) {
        (_, class, _) if note.is_of_health_check => format!("the health check of {name} reports {class}"),
        (true, LogClass::Other, _) => format!("the last lines in the log of {name} probably say why it ended"),
        (true, class, _) => format!("the log of {name} reports {class} just before the end"),
        (false, LogClass::Other, 1) => format!("the log of {name} has a new error"),
        (false, LogClass::Other, count) => format!("the log of {name} has a new error, at least {count} times"),
        (false, class, 1) => format!("the log of {name} now reports {class}"),
        (false, class, count) => format!("the log of {name} now reports {class}, at least {count} times"),
    }
}

/// Limits a list of texts, and removes repeated ones.
fn names(all: impl IntoIterator<Item = impl Into<String>>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    all.into_iter().map(|text| cut(text.into())).filter(|text| seen.insert(text.clone())).take(LIST_MAX).collect()
}

impl<'g> Description<'g> {
    /// The findings about the subject that belong to this incident.
    fn own_findings(&self) -> &'g [Finding] {
        self.node.filter(|_| self.incident.members.contains(&self.subject)).map_or(&[], |node| &node.findings)
    }

    fn sites(&self) -> BTreeSet<&'g str> {
        let url = |finding: &'g Finding| if let Detail::Site(url) = &finding.detail { Some(&**url) } else { None };
        self.incident.findings(self.graph).filter_map(url).collect()
    }

    fn summary(&self, suspects: &[&str]) -> (Kind, String) {
        let Self { subject, seen_at, lead, .. } = *self;
        let own =
            self.own_findings().first().filter(|own| own.statement.weight < Weight::Harmless || seen_at == subject);
        let seen = &lead.statement.predicate;
        let kind = own.unwrap_or(lead).statement.kind;
        let probable_kind = if lead.statement.kind == Kind::Slow { Kind::Slow } else { Kind::Failing };
        match (&self.incident.cause.reason, own) {
            _ if kind == Kind::Alert => (kind, format!("{} {seen}", without_rule(subject))),
            (Reason::Change(change), Some(own))
                if seen_at == subject || own.statement.kind.class() == KindClass::Degraded =>
            {
                let comma = if kind.class() == KindClass::Degraded { "" } else { "," };
                (kind, format!("{subject} {}{comma} since it {}", own.statement.predicate, change.predicate))
            }
            (Reason::Change(change), _) => {
                (probable_kind, format!("{subject} is probably broken since it {}: {seen_at} {seen}", change.predicate))
            }
            (Reason::Comparison(_), _) => {
                let kind = if self.node.is_some() { Kind::FailingClient } else { Kind::NetworkFailed };
                match &lead.detail {
                    Detail::Connections(edge, seen) if edge.client.name == subject => (
                        kind,
                        format!("{subject} {seen}, while other clients succeed, so the cause is probably on its side"),
                    ),
                    _ => (
                        kind,
                        format!(
                            "{subject} is probably the cause: {seen_at} {seen} only for it, while other clients succeed"
                        ),
                    ),
                }
            }
            (Reason::Log, _) if seen_at == subject => (kind, format!("{subject} {seen}")),
            (Reason::OpaqueEdge, _) if lead.makes_wait() => {
                (probable_kind, format!("{subject} probably does not respond in time: its client {seen_at} {seen}"))
            }
            (Reason::OpaqueEdge | Reason::Log, _) => {
                (probable_kind, format!("{subject} is probably the cause: its client {seen_at} {seen}"))
            }
            (Reason::Fault | Reason::DeepestHarm, _) if !self.incident.fellows.is_empty() => {
                (kind, format!("{subject} {seen}, together with {}", listed(&self.incident.fellows)))
            }
            (Reason::DeepestHarm, _) if !suspects.is_empty() => (
                kind,
                format!(
                    "{subject} {seen}; the cause is probably there, or behind it in {}",
                    suspects[1..].join(" or ")
                ),
            ),
            (Reason::Fault | Reason::DeepestHarm, _) => (kind, format!("{subject} {seen}")),
        }
    }

    /// The logs of the subject and of the suspects that have something to say.
    fn logs(&self, suspects: &[&'g str]) -> Vec<(&'g str, &'g KnownLog)> {
        let names = if suspects.is_empty() { &[self.subject][..] } else { suspects };
        names.iter().filter_map(|name| Some((*name, self.graph.find(name)?.1.log(self.since)?))).collect()
    }

    /// The end of the summary, if it only says that the subject fails, and the log says why.
    fn cause_in_log(&self, kind: Kind) -> Option<String> {
        let lacks_cause = matches!(
            kind,
            Kind::Crashed
                | Kind::CrashLoop
                | Kind::FailedStart
                | Kind::StartLimit
                | Kind::Failing
                | Kind::Unhealthy
                | Kind::Shifted
                | Kind::SiteDown
        );
        let LogNote { class, is_of_health_check, .. } = self.node?.log(self.since)?.note;
        let owner = if is_of_health_check {
            "the health check".to_owned()
        } else if self.seen_at == self.subject {
            "its log".to_owned()
        } else {
            format!("the log of {}", self.subject)
        };
        (lacks_cause && self.lead.error_class().is_none() && class != LogClass::Other)
            .then(|| format!("; {owner} reports {class}"))
    }

    /// Empty if the evidence does not end at an opaque edge, at a comparison or at shifted traffic.
    fn suspects(&self) -> Vec<&'g str> {
        if self.lead.statement.kind == Kind::Shifted {
            let ends = [self.seen_at].into_iter().chain(self.lead.client.as_deref());
            return [self.subject].into_iter().chain(ends.filter(|end| *end != self.subject)).collect();
        }
        let is_sure = self.seen_at == self.subject
            && (self.lead.requests().is_none()
                || !matches!(self.incident.cause.reason, Reason::DeepestHarm | Reason::Log));
        if is_sure {
            return Vec::new();
        }
        let mut hidden = self.graph.servers_of(self.seen_at, |edge| hides(edge, self.lead));
        // The end of traffic supports a suspicion. A server with opaque edges of its own can hide more than a sink for logs.
        let has_lost_traffic = |server: &Reached<'_>| {
            server.node.servers.values().chain([server.edge]).any(|edge| edge.has_just_ended(self.since))
        };
        hidden.sort_by_key(|server| {
            (
                server.node.log(self.since).is_none(),
                !has_lost_traffic(server),
                !server.node.servers.values().any(|edge| edge.is_opaque),
            )
        });
        let mut suspects = vec![self.subject];
        for name in [self.seen_at].into_iter().chain(hidden.iter().map(|server| server.name)) {
            if !suspects.contains(&name) && suspects.len() < SUSPECTS_MAX {
                suspects.push(name);
            }
        }
        if suspects.len() > 1 { suspects } else { Vec::new() }
    }

    /// The observations about the cause, its changes, and one sentence for each effect.
    fn evidence(&self, logs: &[(&str, &KnownLog)]) -> Vec<String> {
        let fellows = self.incident.fellows.iter().flat_map(|fellow| &self.graph.node(fellow).findings);
        let of_lead = self.graph.node(self.seen_at).findings.iter().filter(|_| self.seen_at != self.subject);
        let findings: Vec<&Finding> = self.own_findings().iter().chain(fellows).chain(of_lead).collect();
        // A server knows more than its clients, and pending findings are only needed while there are no others.
        let lasting = || findings.iter().filter(|finding| finding.severity.is_some());
        let with_lasting: BTreeSet<&str> = lasting().map(|finding| &*finding.subject.name).collect();
        let of_servers = lasting().filter(|finding| finding.requests().is_some() && !finding.is_from_client());
        let with_own_figures: BTreeSet<&str> = of_servers.map(|finding| &*finding.subject.name).collect();
        let needed = findings.iter().filter(|finding| {
            let is_pending = finding.severity.is_none() && !finding.is_fault();
            let name = &*finding.subject.name;
            !(is_pending && with_lasting.contains(name) || finding.is_from_client() && with_own_figures.contains(name))
        });
        let mut evidence: Vec<String> = needed.flat_map(|finding| finding.evidence.clone()).collect();
        evidence.extend(logs.iter().map(|(name, log)| log_evidence(name, &log.note)));
        evidence.extend(self.change());
        evidence.extend(self.reasoning());
        let effects = self
            .incident
            .members
            .iter()
            .filter(|name| ![self.subject, self.seen_at].contains(name) && !self.is_fellow(name));
        let effects = effects.filter_map(|name| self.effect(name));
        evidence.extend(
            effects
                .map(|effect| format!("{} {}, probably as a result", effect.subject.name, effect.statement.predicate)),
        );
        evidence
    }

    /// A fault such as a lack of memory can take some minutes to follow from a change.
    fn change(&self) -> Option<String> {
        let change = match self.incident.cause.reason {
            Reason::Change(change) => change,
            Reason::Fault => self
                .node?
                .changes
                .iter()
                .rfind(|change| is_within(change.at, self.lead.since, [EFFECT_LATER_MS, BEFORE_CHANGE_MS]))?,
            _ => return None,
        };
        let when = match change.at.seconds_until(self.lead.since) / 60 {
            0 => "shortly".to_owned(),
            minutes => format!("{minutes} min"),
        };
        Some(format!("{when} before, {} was {}", self.subject, change.text))
    }

    fn reasoning(&self) -> Option<String> {
        let Self { subject, seen_at, .. } = *self;
        match &self.incident.cause.reason {
            Reason::Comparison(witnesses) if witnesses.is_empty() => {
                Some(format!("{seen_at} still serves its clients outside the cluster"))
            }
            Reason::Comparison(witnesses) => Some(format!("{seen_at} still serves {}", listed(witnesses))),
            Reason::OpaqueEdge if self.lead.requests().is_some_and(|requests| requests.mirrors.is_some()) => Some(
                format!("{seen_at} fails as many requests as it sends to {subject}, whose errors scope cannot see"),
            ),
            Reason::OpaqueEdge if self.graph.node(seen_at).servers.get(subject)?.has_just_ended(self.since) => {
                Some(format!(
                    "the steady responses of {subject} to {seen_at} have ended, and scope sees no other cause behind {seen_at}"
                ))
            }
            Reason::OpaqueEdge => {
                Some(format!("scope cannot see the errors of {subject}, and sees no other cause behind {seen_at}"))
            }
            _ => None,
        }
    }

    /// The best finding about a member. The figures of pending requests are from their first seconds, so they do not count.
    fn effect(&self, member: &str) -> Option<&'g Finding> {
        self.graph.node(member).findings.iter().find(|finding| finding.severity.is_some() || finding.is_fault())
    }

    fn is_fellow(&self, name: &str) -> bool {
        self.incident.fellows.iter().any(|fellow| fellow == name)
    }

    /// The clients that are harmed. For a critical problem, all clients of the subject and of its effects.
    fn affected(&self, severity: Severity) -> BTreeSet<&'g str> {
        let graph = self.graph;
        let mut affected: BTreeSet<&str> =
            self.incident.findings(graph).filter_map(|finding| finding.client.as_deref()).collect();
        // The server of a client that is to blame has other clients, which are well.
        let is_server_of_cause =
            |name: &str| self.node.is_none_or(|node| node.servers.contains_key(name)) && name == self.seen_at;
        let members = self.incident.members.iter().copied().filter(|name| !is_server_of_cause(name));
        affected.extend(members.clone());
        if severity == Severity::Critical {
            // The clients of a lost host are those of its workloads.
            let lost = self.node.filter(|_| self.lead.statement.kind == Kind::HostLost);
            let workloads = lost
                .into_iter()
                .flat_map(|host| &host.clients)
                .filter(|name| graph.node(name).servers[self.subject].is_placement);
            for name in members.chain(self.node.map(|_| self.subject)).chain(workloads.map(String::as_str)) {
                let uses = |client: &&String| !graph.node(client).servers[name].is_placement;
                affected.extend(graph.node(name).clients.iter().filter(uses).map(String::as_str));
            }
        }
        if matches!(self.incident.cause.reason, Reason::Change(_)) {
            for server in graph.servers_of(self.subject, |edge| edge.is_harmed) {
                affected.remove(server.name);
            }
        }
        affected.retain(|name| *name != self.subject && !self.is_fellow(name));
        affected
    }

    /// The way from the subject to the outermost client that is harmed.
    fn path(&self) -> Vec<&'g str> {
        // A runtime and a network have no edges. The way continues at the containers that have ended, or at the server.
        let starts = match self.node {
            None => vec![self.seen_at],
            Some(_) if self.lead.statement.kind == Kind::RuntimeDown => self.incident.members.clone(),
            Some(_) => vec![self.subject],
        };
        let is_outermost = |way: &[&str]| way.last().is_some_and(|end| self.graph.node(end).clients.is_empty());
        let ways = starts.into_iter().take(LIST_MAX).flat_map(|start| self.ways_from(start));
        let mut way = ways.min_by_key(|way| (!is_outermost(way), Reverse(way.len()))).unwrap_or_default();
        if way.first() != Some(&self.subject) {
            way.insert(0, self.subject);
        }
        way
    }

    fn step(&self, name: &str) -> PathStep {
        let effect = self.incident.members.contains(&name).then(|| self.effect(name)).flatten();
        let replica = effect.map(|effect| &effect.subject).or_else(|| self.graph.find(name)?.1.endpoint.as_ref());
        let endpoint = SymptomEndpoint {
            name: cut(name.to_owned()),
            host: replica.and_then(|replica| replica.host.clone()),
            container: replica.and_then(|replica| replica.container.clone()),
        };
        PathStep { endpoint, harm: effect.map(|effect| cut(effect.statement.predicate.clone())).unwrap_or_default() }
    }

    fn changes_of(&self, name: &str) -> Vec<ProblemChange> {
        let changes = self.graph.find(name).into_iter().flat_map(|(_, node)| &node.changes);
        changes
            .map(|change| ProblemChange { at: change.at, text: cut(format!("{name} was {}", change.text)) })
            .collect()
    }

    /// The shortest way from a node to each client that is harmed.
    fn ways_from(&self, start: &'g str) -> Vec<Vec<&'g str>> {
        let members = &self.incident.members;
        let mut ways = BTreeMap::from([(start, vec![start])]);
        let mut harmed = Vec::new();
        for client in self.graph.clients_of(start, |edge| edge.may_carry(self.since)) {
            let way = [&ways[client.from][..], &[client.name]].concat();
            if members.contains(&client.name) || (client.edge.is_harmed && members.contains(&client.from)) {
                harmed.push(way.clone());
            }
            ways.insert(client.name, way);
        }
        harmed
    }

    fn impact(&self, edges: &BTreeSet<&ProblemEdge>, affected: &BTreeSet<&str>, path: &[&str]) -> String {
        let is_host = self.lead.statement.kind == Kind::HostLost;
        let is_own =
            |edge: &&&ProblemEdge| edge.server.name == self.subject || self.is_fellow(&edge.server.name) || is_host;
        let mut failing: BTreeSet<&str> = edges.iter().filter(is_own).map(|edge| edge.client.name.as_str()).collect();
        failing.remove(self.subject);
        let effects = path
            .iter()
            .rev()
            .filter(|name| ![self.subject, self.seen_at].contains(name) && self.incident.members.contains(name));
        let outermost = effects.filter_map(|name| self.effect(name)).find(|effect| effect.requests().is_some());
        let has_ended =
            |name: &&&str| self.effect(name).is_some_and(|effect| effect.statement.kind.class() == KindClass::Ended);
        let ended = listed(self.incident.members.iter().filter(has_ended));
        match outermost {
            _ if self.lead.statement.kind == Kind::RuntimeDown && !ended.is_empty() => format!("{ended} ended with it"),
            _ if !failing.is_empty() => format!("{} cannot reach it", listed(failing)),
            _ if self.own_findings().iter().any(|finding| matches!(finding.detail, Detail::RefusedOutside)) => {
                "Clients outside the cluster cannot reach it".to_owned()
            }
            Some(effect) => format!("As a result, {} {}", effect.subject.name, effect.statement.predicate),
            None if affected.is_empty() => String::new(),
            None if affected.len() == 1 => format!("{} depends on it", listed(affected)),
            None => format!("{} depend on it", listed(affected)),
        }
    }

    /// The containers or hosts of the subject.
    fn parties(&self) -> BTreeSet<SymptomEndpoint> {
        let facts = self.graph.facts;
        if let Some(lost) = facts.lost_with(&self.lead.subject).filter(|_| self.lead.statement.kind == Kind::HostLost) {
            return lost.hosts.iter().map(|host| SymptomEndpoint::of_host(&host.graph)).collect();
        }
        let fellows = self.incident.fellows.iter().flat_map(|fellow| &self.graph.node(fellow).findings);
        let mut parties: BTreeSet<_> =
            self.own_findings().iter().chain(fellows).map(|finding| finding.subject.clone()).collect();
        if parties.is_empty() {
            parties.extend(
                facts
                    .replicas(self.subject)
                    .iter()
                    .filter(|replica| replica.runs())
                    .map(|replica| facts.endpoint_of(*replica)),
            );
        }
        if parties.is_empty() {
            parties.extend(self.node.and_then(|node| node.endpoint.clone()));
        }
        // A client knows less about a server than its own host does. DNS and networks have no place on the map.
        let has_container = parties.iter().any(|party| party.container.is_some());
        let is_between = matches!(
            self.lead.statement.kind,
            Kind::DnsFailed | Kind::NetworkFailed | Kind::PacketLoss | Kind::NoEndpoints
        );
        parties.retain(|party| (party.container.is_some() || !has_container) && !(is_between && party.host.is_none()));
        parties
    }
}
