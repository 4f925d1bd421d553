//! Turns an incident into the problem that users see, with its texts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use topology::model::fact::{Change, ChangeAction, LogNote, SymptomEndpoint};
use topology::model::kind::{Kind, KindClass, Tag, Weight};
use topology::{Cluster, Timestamp};

use super::case::Reason;
use super::finding::{Detail, Finding};
use super::graph::{Graph, KnownLog, Node};
use super::incident::Incident;
use super::lost_hosts::LostHosts;
use super::subject::Subject;
use crate::closeness::{BEFORE_CHANGE_MS, EFFECT_LATER_MS, is_just_before, is_within};
use crate::problem::{LIST_MAX, PathStep, Problem, ProblemChange, ProblemEdge, QuotedLog, Severity};
use crate::wording::{cut, listed};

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

pub(super) fn problem<'g>(graph: &'g Graph<'g>, incident: &'g Incident<'g>) -> Problem {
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
    let suspects = &incident.suspects;
    let logs = description.logs();
    let (kind, summary) = description.summary();
    // The log ends a summary that only says that the subject fails.
    let log = description.node.log(since).filter(|log| {
        (kind.is(Tag::Vague) || (kind == Kind::Slow && log.note.class == Kind::OutOfMemory))
            && description.own_findings().first().unwrap_or(lead).error_class().is_none()
    });
    let words = log.and_then(|log| log.note.class.words()).map(|words| format!(": {words}"));
    let affected = description.affected(severity);
    let path = description.path();
    // Pending failures open no problem, but a problem that is open already shows them.
    let edges = BTreeSet::from_iter(incident.findings(graph).filter_map(Finding::edge));
    let host = graph.facts.host_of(&lead.endpoint).map(|host| Subject::of(&SymptomEndpoint::of_host(&host.graph)));
    let changes =
        Vec::from_iter(path.iter().copied().chain(suspects).chain(&host).flat_map(|name| description.changes_of(name)));
    let sites = description.sites();
    let mut problem = Problem {
        basis: incident.cause.reason.basis(),
        before_quote: log.map(|_| cut(summary.clone())),
        summary: cut(summary + &words.unwrap_or_default()),
        impact: cut(with_sites(graph.facts.cluster, &sites, subject, description.impact(&edges, &affected, &path))),
        sites: names(sites),
        quiet_since: quiet_since(graph, incident),
        evidence: names(description.evidence(&logs)),
        logs: logs.iter().map(|(name, log)| quoted(name, log)).collect(),
        suspects: names(suspects),
        steps: path.iter().take(LIST_MAX).map(|name| description.step(name)).collect(),
        path: names(path),
        affected: names(affected),
        explains: names(incident.members.iter().copied().filter(|member| *member != subject)),
        parties: description.parties().into_iter().take(LIST_MAX).collect(),
        edges: edges.into_iter().take(LIST_MAX).cloned().collect(),
        ..Problem::new(&cut(subject.to_string()), kind, severity, since)
    };
    problem.add_changes(changes);
    if let Some(lost) = graph.facts.lost_with(&lead.endpoint).filter(|_| kind == Kind::HostLost) {
        add_loss(&mut problem, lost, graph.facts.cluster);
    }
    problem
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

fn quoted(name: &Subject, KnownLog { host, note, .. }: &KnownLog) -> QuotedLog {
    let LogNote { container, since, class, count, .. } = note.clone();
    QuotedLog { name: cut(name.to_string()), host: host.clone(), container, quote: since.0, class, count }
}

fn log_evidence(name: &Subject, note: &LogNote) -> String {
    let words = note.class.words().map(|words| format!(": {words}")).unwrap_or_default();
    match note.count {
        _ if note.is_of_health_check => format!("the health check of {name} fails{words}"),
        _ if note.is_before_crash => format!("{name} logged an error just before it ended{words}"),
        0 => format!("the last line in the log of {name} may say what it waits for"),
        1 => format!("{name} logged a new error{words}"),
        count => format!("{name} logged a new error at least {count} times{words}"),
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

    /// The kind of the problem, and one sentence with one cause.
    fn summary(&self) -> (Kind, String) {
        let Self { subject, seen_at, lead, incident, .. } = *self;
        let seen = &lead.statement.predicate;
        let has_changed = matches!(incident.cause.reason, Reason::Change(it) if it.action != ChangeAction::Firewall);
        let confirms_change = |own: &&Finding| has_changed && own.statement.weight < Weight::Harmless;
        if let Some(own) = self.own_findings().first().filter(|own| seen_at == subject || confirms_change(own)) {
            return (own.statement.kind, self.own_summary(own));
        }
        let kind = if lead.statement.kind == Kind::Slow { Kind::Slow } else { Kind::Failing };
        let (kind, predicate) = match (&incident.cause.reason, subject) {
            (Reason::Change(change), _) if change.action == ChangeAction::Firewall => {
                (Kind::NetworkFailed, format!("drops the traffic of its containers since {}", change.clause()))
            }
            (Reason::Change(change), _) => {
                (kind, format!("is probably broken since {}: {seen_at} {seen}", change.clause()))
            }
            (_, Subject::PodNetwork { .. }) => {
                (Kind::NetworkFailed, format!("probably drops packets: {seen_at} has ready pods, but {seen}"))
            }
            (_, Subject::Dns) => (Kind::DnsFailed, "is down: several names cannot be resolved".to_owned()),
            (_, Subject::Disk { .. }) => {
                (Kind::DiskFull, "is probably full or read-only: several workloads cannot write".to_owned())
            }
            (Reason::Shared, _) if lead.statement.kind.is(Tag::LostPackets) => (
                Kind::NetworkFailed,
                "probably drops packets, as a firewall would: several servers are unreachable".to_owned(),
            ),
            (Reason::Shared, _) => {
                (kind, "is probably the cause: several of its workloads began to fail at once".to_owned())
            }
            (Reason::Comparison(_), _)
                if let Detail::Connections(edge, seen) = &lead.detail
                    && edge.client.name == subject.name() =>
            {
                (
                    Kind::FailingClient,
                    format!("{seen}, while other clients succeed, so the cause is probably on its side"),
                )
            }
            (Reason::Comparison(_), _) => {
                let kind =
                    if matches!(subject, Subject::Route { .. }) { Kind::NetworkFailed } else { Kind::FailingClient };
                (kind, format!("is probably the cause: {seen_at} {seen} only for it, while other clients succeed"))
            }
            _ if lead.makes_wait() => (kind, format!("probably does not respond in time: its client {seen_at} {seen}")),
            _ => (kind, format!("is probably why {seen_at} {seen}")),
        };
        (kind, format!("{subject} {predicate}"))
    }

    /// The summary of a cause that has a finding of its own.
    fn own_summary(&self, own: &Finding) -> String {
        let Incident { cause, suspects, also_failing, .. } = self.incident;
        let predicate = &own.statement.predicate;
        let comma = if predicate.contains([':', ',']) { "," } else { "" };
        let end = match cause.reason {
            Reason::Change(change) => format!("{comma} since {}", change.clause()),
            _ if !also_failing.is_empty() => format!(", together with {}", listed(also_failing)),
            _ if let Some(client) = self.graph.new_client_of(self.subject) => {
                format!("{comma} since its client {client} started")
            }
            _ if let Some(load) = self.recent_change().filter(|it| it.action == ChangeAction::Load) => {
                format!("{comma} since {}", load.clause())
            }
            Reason::DeepestImpact if !suspects.is_empty() && self.node.log(self.since).is_none() => {
                ", and is probably the cause itself".to_owned()
            }
            _ => String::new(),
        };
        own.statement.about(&own.endpoint.name) + &end
    }

    /// The logs of the subject and of the suspects that have something to say.
    fn logs(&self) -> Vec<(&'g Subject, &'g KnownLog)> {
        let all = [self.subject].into_iter().chain(self.incident.suspects.iter().skip(1));
        all.filter_map(|name| Some((name, self.graph.node(name).log(self.since)?))).collect()
    }

    /// The observations about the cause, its changes, and one sentence for each effect.
    fn evidence(&self, logs: &[(&Subject, &KnownLog)]) -> Vec<String> {
        let also_failing = self.incident.also_failing.iter().flat_map(|other| &self.graph.node(other).findings);
        let of_lead = self.graph.node(self.seen_at).findings.iter().filter(|_| self.seen_at != self.subject);
        let findings: Vec<&Finding> = self.own_findings().iter().chain(also_failing).chain(of_lead).collect();
        // Pending findings are only needed while there are no others.
        let lasting = findings.iter().filter(|finding| finding.severity.is_some());
        let with_lasting: BTreeSet<&Subject> = lasting.map(|finding| &finding.subject).collect();
        // Replicas and clients count in different periods. Only the first figure stays, because the summary has it.
        let mut with_figure = BTreeSet::new();
        let needed = findings.iter().filter(|finding| {
            let is_pending = finding.severity.is_none() && !finding.is_fault();
            !(is_pending && with_lasting.contains(&finding.subject))
                && (finding.requests().is_none() || with_figure.insert((&finding.subject, finding.statement.kind)))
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
            effects.map(|effect| format!("{} {}, probably as a result", effect.subject, effect.statement.predicate)),
        );
        evidence
    }

    /// The change that is to blame. A fault such as a lack of memory can also follow from one after some minutes, and overload from a client.
    fn recent_change(&self) -> Option<&'g Change> {
        let kind = self.lead.statement.kind;
        let may_be_overload = self.lead.makes_wait()
            || kind.is(Tag::Harmful)
            || self.lead.error_class() == Some(Kind::TooManyConnections);
        let explains = |change: &&Change| match change.action {
            ChangeAction::Load => may_be_overload && is_just_before(change.at, self.since),
            _ => {
                self.incident.cause.reason == Reason::Fault
                    && is_within(change.at, self.lead.since, [EFFECT_LATER_MS, BEFORE_CHANGE_MS])
            }
        };
        if let Reason::Change(change) = self.incident.cause.reason {
            Some(change)
        } else {
            self.node.changes.iter().rfind(explains)
        }
    }

    fn change(&self) -> Option<String> {
        let change = self.recent_change()?;
        let when = match change.at.seconds_until(self.lead.since) / 60 {
            0 => "shortly".to_owned(),
            minutes => format!("{minutes} min"),
        };
        Some(format!("{when} before, {}", change.sentence(self.subject.name())))
    }

    fn reasoning(&self) -> Option<String> {
        let Self { subject, seen_at, .. } = *self;
        Some(match &self.incident.cause.reason {
            Reason::Comparison(witnesses) if witnesses.is_empty() => {
                format!("{seen_at} still serves its clients outside the cluster")
            }
            Reason::Comparison(witnesses) => format!("{seen_at} still serves {}", listed(witnesses)),
            Reason::OpaqueEdge(clue) if subject != seen_at => {
                format!("scope cannot see the errors of {subject}, but it {clue}")
            }
            Reason::DeepestImpact if let [_, others @ ..] = &self.incident.suspects[..] => {
                format!("scope cannot rule out {}", listed(others))
            }
            _ => return None,
        })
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
            let lost = Some(self.node).filter(|_| self.lead.statement.kind == Kind::HostLost);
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
        PathStep { endpoint, impact: effect.map(|effect| cut(effect.statement.predicate.clone())).unwrap_or_default() }
    }

    fn changes_of(&self, name: &Subject) -> Vec<ProblemChange> {
        let changes = self.graph.node(name).changes.iter();
        changes.map(|change| ProblemChange { at: change.at, text: cut(change.sentence(name.name())) }).collect()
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
        let effects = path
            .iter()
            .rev()
            .filter(|name| ![self.subject, self.seen_at].contains(name) && self.incident.members.contains(name));
        let outermost = effects.filter_map(|name| self.effect(name)).find(|effect| effect.requests().is_some());
        let has_ended = |name: &&&Subject| {
            self.effect(name).is_some_and(|effect| effect.statement.kind.class() == KindClass::Ended)
        };
        let ended = listed(self.incident.members.iter().filter(has_ended));
        match outermost {
            _ if self.lead.statement.kind == Kind::RuntimeDown && !ended.is_empty() => format!("{ended} ended with it"),
            _ if !failing.is_empty() => format!("{} cannot reach it", listed(failing)),
            _ if self.own_findings().iter().any(|finding| matches!(finding.detail, Detail::RefusedOutside)) => {
                "Clients outside the cluster cannot reach it".to_owned()
            }
            Some(effect) => format!("As a result, {} {}", effect.subject, effect.statement.predicate),
            None if affected.is_empty() => String::new(),
            None if affected.len() == 1 => format!("{} depends on it", listed(affected)),
            None => format!("{} depend on it", listed(affected)),
        }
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
