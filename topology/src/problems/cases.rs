//! Collects the findings about each subject, and joins the subjects that have one cause.

mod objects;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use foldhash::HashMap;

use super::lost_hosts::LostHosts;
use super::routes;
use super::rules::{self, Rule, Weight};
use super::{EFFECT_LATER_MS, HOST_LOST, Problem, ProblemEdge, Severity, cut, listed, stable_hash};
use crate::cluster::claims::Endpoint;
use crate::cluster::{Cluster, HostEntry};
use crate::describe::summary::container_label;
use crate::model::fact::{
    Container, Degradation, Direction, FailingEdge, Failure, Symptom, SymptomEndpoint, SymptomKind, Worse,
};
use crate::model::id::{HostId, Timestamp};
use crate::model::liveness::HostLiveness;
use crate::model::workload::{is_sandbox, labels};

/// An effect can be noticed this many milliseconds before its cause, because hosts sample at intervals.
const EFFECT_EARLIER_MS: u64 = 60_000;

/// A server that starts within this many milliseconds of its first failure was redeployed, and not repaired.
const REDEPLOYMENT_MS: u64 = 20_000;

/// Maximum number of entries in each list of a problem.
const LIST_MAX: usize = 32;

/// Everything that is known about one subject.
#[derive(Debug)]
struct Case {
    /// The finding that explains the most.
    best: Rule,
    best_since: Timestamp,
    /// The beginning of the first critical finding.
    critical_since: Option<Timestamp>,
    /// Whether many of its requests are slow or get no response.
    makes_wait: bool,
    evidence: Vec<String>,
    parties: BTreeSet<SymptomEndpoint>,
    edges: BTreeSet<ProblemEdge>,
    /// The names of its clients, and of the subjects whose cases it has absorbed.
    affected: BTreeSet<String>,
}

/// The cases of a cluster, by the name of their subject.
pub(super) struct Cases<'a> {
    cluster: &'a Cluster,
    cases: BTreeMap<String, Case>,
    /// The subject of the case of each lost host.
    lost: BTreeMap<&'a HostId, String>,
}

impl<'a> Cases<'a> {
    pub(super) fn of(cluster: &'a Cluster) -> Self {
        let mut cases = Self { cluster, cases: BTreeMap::new(), lost: BTreeMap::new() };
        LostHosts::of(cluster).iter().for_each(|hosts| cases.add_lost(hosts));
        let live = cluster.hosts().map(|(_, host)| host).filter(|host| host.life.is_live());
        let all =
            live.flat_map(|host| host.graph.symptoms.values().take(Symptom::PER_HOST_MAX).map(move |it| (host, it)));
        let all: Vec<_> = all
            .map(|(host, symptom)| (host, objects::qualified_symptom(cluster, located(cluster, host, symptom))))
            .collect();
        let symptoms = || all.iter().map(|(host, symptom)| (*host, &**symptom));
        cases.add_troubles();
        let (mut of_servers, mut of_clients) = (Vec::new(), Vec::new());
        for (host, symptom) in symptoms().filter(|(_, symptom)| !matches!(symptom.kind, SymptomKind::Failing(_))) {
            match &symptom.kind {
                SymptomKind::Degraded(it) if it.server.is_some() => of_clients.push((host, symptom, it)),
                SymptomKind::Degraded(it) => of_servers.push((host, symptom, it)),
                _ => cases.add_own(host, symptom),
            }
        }
        of_servers.into_iter().for_each(|(host, symptom, it)| cases.add_degraded(host, symptom, it));
        // A server knows more than its clients: which replica it is, and what has changed.
        of_clients.retain(|(.., it)| it.server.as_ref().is_some_and(|server| !cases.is_explained(server)));
        of_clients.into_iter().for_each(|(host, symptom, it)| cases.add_degraded(host, symptom, it));
        let troubled: BTreeSet<String> = cases.cases.keys().cloned().collect();
        let failing = symptoms().filter_map(|(host, symptom)| match &symptom.kind {
            SymptomKind::Failing(edge) => Some((host, symptom, &**edge)),
            _ => None,
        });
        let mut failing: Vec<_> = failing.collect();
        failing.retain(|(host, symptom, edge)| {
            let Some((rule, subject)) = routes::explain(&host.graph, symptom, edge) else { return true };
            let case = cases.add_between(&subject.name, rule, host, symptom, edge);
            case.parties.insert(SymptomEndpoint { host: Some(host.graph.peer.clone()), ..subject.clone() });
            case.note_change(&symptom.subject, &symptom.change);
            false
        });
        let unresolved =
            failing.iter().filter(|(host, symptom, edge)| edge.has_worked && cases.may_be_dns(host, symptom, edge));
        let is_dns_down = unresolved.map(|(.., edge)| &edge.server.name).collect::<BTreeSet<_>>().len() > 1;
        for (host, symptom, edge) in failing {
            if cases.add_empty_service(host, symptom, edge) {
                continue;
            }
            if is_dns_down && cases.may_be_dns(host, symptom, edge) {
                cases.add_between(rules::DNS, rules::of_dns(), host, symptom, edge);
            } else if let Some((departed, rule)) = cases.departed_host(edge) {
                cases.add_between(&departed.name.clone(), rule, host, symptom, edge).parties.insert(departed);
            } else {
                cases.add_failing(host, symptom, edge, &troubled);
            }
        }
        cases.add_clients();
        cases.follow_dependencies();
        cases
    }

    pub(super) fn into_problems(self) -> Vec<Problem> {
        // A peer that restarts is a suspect for some seconds.
        let is_gone = |it: &SymptomEndpoint| {
            it.host
                .as_ref()
                .and_then(|it| self.cluster.host(it))
                .is_some_and(|it| matches!(it.life, HostLiveness::Gone { .. }))
        };
        let is_certain = |case: &Case| {
            case.best.weight != Weight::Lost || !case.edges.is_empty() || case.parties.iter().any(is_gone)
        };
        self.cases
            .into_iter()
            .filter(|(_, case)| is_certain(case))
            .map(|(subject, case)| case.into_problem(&subject))
            .collect()
    }

    /// Adds a finding, and returns the case of its subject.
    fn add(&mut self, subject: &str, rule: Rule, since: Timestamp) -> &mut Case {
        let case = self.cases.entry(subject.to_owned()).or_insert_with(|| {
            let (critical_since, makes_wait, evidence, parties, edges, affected) = Default::default();
            Case {
                best: rule.clone(),
                best_since: since,
                critical_since,
                makes_wait,
                evidence,
                parties,
                edges,
                affected,
            }
        });
        // A crash loop says more than its newest crash.
        if (rule.weight, !rule.harms_clients, since) < (case.best.weight, !case.best.harms_clients, case.best_since) {
            (case.best, case.best_since) = (rule, since);
        }
        case
    }

    fn add_lost(&mut self, lost: &LostHosts<'a>) {
        let names: Vec<&str> = lost.hosts.iter().map(|host| host.graph.name()).collect();
        let (subject, others) = (names[0], &names[1..]);
        let predicate = if others.is_empty() {
            "does not respond".to_owned()
        } else {
            format!("and {} do not respond", others.join(", "))
        };
        let is_alone = self.cluster.hosts().filter(|(_, host)| host.life.is_live()).count() == 1;
        // Only a hosted service can lose all hosts. Then nobody is left to report a symptom.
        let are_all_gone = self.cluster.hosts().all(|(_, host)| matches!(host.life, HostLiveness::Gone { .. }));
        self.lost.extend(lost.hosts.iter().map(|host| (&host.graph.peer, subject.to_owned())));
        let case = self.add(subject, rules::rule(HOST_LOST, Weight::Lost, false, predicate), lost.since);
        case.note_harm(are_all_gone || lost.have_served(), lost.since);
        case.parties.extend(lost.hosts.iter().map(|host| SymptomEndpoint::of_host(&host.graph)));
        case.note(format!("the mesh has lost contact with {}", listed(&names)));
        if is_alone {
            case.note("this host reaches no other one, so it may be cut off itself".to_owned());
        }
    }

    fn is_explained(&self, server: &SymptomEndpoint) -> bool {
        server.host.as_ref().is_some_and(|host| self.lost.contains_key(host))
            || self.cases.get(&server.name).is_some_and(|case| case.critical_since.is_some())
    }

    /// Blames the server of requests that have become worse. [`Self::follow_dependencies`] then finds the last such server.
    fn add_degraded(&mut self, host: &HostEntry, symptom: &Symptom, degradation: &Degradation) {
        let Degradation { client, server, port, is_severe, makes_wait, is_from_start, has_good_replica, worse } =
            degradation;
        let party = server.clone().unwrap_or_else(|| own_party(host, symptom));
        let (mut rule, since) = (rules::of_symptom(&symptom.kind, None), host.clock.ours(symptom.since));
        let mut text = format!("{} on port {port}", sentence(host, &party, self.container_of(&party), &rule));
        if let Worse::Errors(_, usual) = worse {
            text = format!("{text}, and usually {usual} %");
        }
        if server.is_some() {
            text = format!("{client} sees that {text}");
        }
        let change = if server.is_some() { "" } else { &symptom.change };
        if *is_from_start && !change.is_empty() {
            rule.predicate = format!("{} since it {}", rule.predicate, rules::main_change(change));
        }
        if *has_good_replica {
            rule.predicate += ", but not on all replicas";
        }
        let case = self.add(&party.name, rule, since);
        // A server that does not run has no long polls.
        let is_halted = [rules::FROZEN, rules::PAUSED].contains(&case.best.kind);
        case.note_harm(*is_severe || *makes_wait && is_halted, since);
        // Older peers do not set the field.
        case.makes_wait |= *makes_wait || matches!(worse, Worse::Latency(..));
        case.note(text);
        case.note_change(&party, change);
        case.affected.extend((!client.is_empty()).then(|| client.clone()));
        case.parties.insert(party);
    }

    /// Takes a symptom that is no failing edge.
    fn add_own(&mut self, host: &HostEntry, symptom: &Symptom) {
        let party = own_party(host, symptom);
        let container = self.container_of(&party);
        let rule = rules::of_symptom(&symptom.kind, container);
        let (is_critical, text) = (rule.harms_clients && symptom.is_in_use, sentence(host, &party, container, &rule));
        let since = host.clock.ours(symptom.since);
        let case = self.add(&party.name, rule, since);
        case.note_harm(is_critical, since);
        case.note(text);
        case.note_change(&party, &symptom.change);
        case.parties.insert(party);
        for server in &symptom.servers {
            let Some((rule, text)) = self.why_down(server) else { continue };
            let case = self.add(&server.name, rule, since);
            case.note_harm(true, since);
            case.note(text);
            case.parties.insert(server.clone());
            case.affected.insert(symptom.subject.name.clone());
        }
    }

    /// Whether a look-up gets an error or no response, although its server may have run all the time.
    fn may_be_dns(
        &self,
        host: &HostEntry,
        symptom: &Symptom,
        FailingEdge { failure, server, .. }: &FailingEdge,
    ) -> bool {
        matches!(failure, Failure::LookupError | Failure::LookupTimedOut)
            && self.why_down(server).is_none()
            && !self.has_started_after(server, host.clock.ours(symptom.since))
    }

    /// Blames a failing edge on something between its client and its server, such as DNS or a network.
    fn add_between(
        &mut self,
        subject: &str,
        rule: Rule,
        host: &HostEntry,
        symptom: &Symptom,
        edge: &FailingEdge,
    ) -> &mut Case {
        let (client, server, destination) = (own_party(host, symptom), edge.server.clone(), edge.destination.clone());
        let since = host.clock.ours(symptom.since);
        let case = self.add(subject, rule, since);
        case.note_harm(true, since);
        case.note(format!("{} {}", client.name, rules::of_client(edge)));
        case.note_change(&server, &edge.server_change);
        case.affected.insert(client.name.clone());
        case.edges.insert(ProblemEdge { client, server, destination, failure: edge.failure });
        case
    }

    /// The host that the client has lost, if the map does not show it as lost: it has left the map, or has just returned.
    fn departed_host(&self, edge: &FailingEdge) -> Option<(SymptomEndpoint, Rule)> {
        let host = edge
            .server
            .host
            .clone()
            .filter(|it| edge.is_host_lost && !edge.server_host.is_empty() && !self.lost.contains_key(it))?;
        let predicate =
            if self.cluster.host(&host).is_some() { "is cut off from its clients" } else { "has left the map" };
        let rule = rules::rule(HOST_LOST, Weight::Lost, false, predicate);
        Some((SymptomEndpoint { name: edge.server_host.clone(), host: Some(host), container: None }, rule))
    }

    /// Blames the server or the client of a failing edge. `troubled` has the subjects with a symptom of their own.
    fn add_failing(&mut self, host: &HostEntry, symptom: &Symptom, edge: &FailingEdge, troubled: &BTreeSet<String>) {
        let container = self.replica_of(&edge.server).map(|it| it.id.clone()).or_else(|| edge.server.container.clone());
        let server = &SymptomEndpoint { container, ..edge.server.clone() };
        let (client, since) = (own_party(host, symptom), host.clock.ours(symptom.since));
        let lost_host = server.host.as_ref().and_then(|host| self.lost.get(host)).cloned();
        let down = self.why_down(server).filter(|_| lost_host.is_none());
        // The client can know a server by an alias.
        let lost_server = edge.lost.iter().find(|name| server.host.is_none() && troubled.contains(*name));
        let blames_server = edge.has_worked || down.is_some() || lost_host.is_some();
        let observed = format!("{} {}", client.name, rules::of_client(edge));
        let case = match lost_server.filter(|_| !blames_server) {
            None if !blames_server => {
                let case = self.add(&client.name, rules::of_symptom(&symptom.kind, None), since);
                case.note(observed);
                case.note_wrong_destination(symptom, edge);
                case.parties.insert(client.clone());
                case
            }
            _ => {
                let subject = lost_host.as_ref().or(lost_server.filter(|_| !blames_server)).unwrap_or(&server.name);
                let (rule, state) = down.map_or_else(
                    || (rules::of_server(edge, self.has_started_after(server, since)), None),
                    |(rule, text)| (rule, Some(text)),
                );
                let case = self.add(subject, rule, since);
                state.into_iter().chain([observed]).for_each(|text| case.note(text));
                case.note_change(server, &edge.server_change);
                case.parties.extend((*subject == server.name).then(|| server.clone()));
                case.affected.insert(client.name.clone());
                case
            }
        };
        case.note_harm(edge.has_worked || !edge.lost.is_empty(), since);
        let (server, destination) = (server.clone(), edge.destination.clone());
        case.edges.insert(ProblemEdge { client, server, destination, failure: edge.failure });
    }

    fn container_of(&self, party: &SymptomEndpoint) -> Option<&'a Container> {
        self.cluster.host(party.host.as_ref()?)?.graph.containers.get(party.container.as_ref()?).map(AsRef::as_ref)
    }

    /// The container of a party, or its successor.
    fn replica_of(&self, party: &SymptomEndpoint) -> Option<&'a Container> {
        let graph = &self.cluster.host(party.host.as_ref()?).filter(|_| party.container.is_some())?.graph;
        let replicas = graph.containers.values().filter(|it| {
            !is_sandbox(it)
                && objects::qualified(self.cluster, SymptomEndpoint::of_container(graph, it)).name == party.name
        });
        self.container_of(party)
            .filter(|it| !is_sandbox(it))
            .or_else(|| replicas.max_by_key(|it| (it.state.has_processes(), it.created_at)).map(AsRef::as_ref))
    }

    /// Whether a server has started well after its failures began.
    fn has_started_after(&self, server: &SymptomEndpoint, since: Timestamp) -> bool {
        let started =
            || Some(self.cluster.host(server.host.as_ref()?)?.clock.ours(self.replica_of(server)?.started_at?));
        started().is_some_and(|at| at.0 > since.0.saturating_add(REDEPLOYMENT_MS))
    }

    /// The rule and the evidence, if the facts show that a server does not run.
    fn why_down(&self, server: &SymptomEndpoint) -> Option<(Rule, String)> {
        let host = self.cluster.host(server.host.as_ref()?).filter(|_| server.container.is_some())?;
        let container = self.replica_of(server);
        let rule = match container {
            None => rules::rule("removed", Weight::Cause, false, "was removed"),
            Some(container) if container.state.has_processes() => return None,
            Some(container) => match container.last_exit {
                Some(exit) => rules::of_exit(exit, Some(container)),
                None => rules::rule("stopped", Weight::Cause, false, "does not run"),
            },
        };
        let text = sentence(host, server, container, &rule);
        Some((rule, text))
    }

    /// Adds the workloads that have edges to the subject of a critical case.
    fn add_clients(&mut self) {
        let critical = self.cases.iter().filter(|(_, case)| case.critical_since.is_some());
        let containers = critical.flat_map(|(name, case)| case.parties.iter().map(move |party| (party, name)));
        let containers: HashMap<_, _> =
            containers.filter_map(|(it, name)| Some((it.container.clone()?, name.clone()))).collect();
        if containers.is_empty() && self.lost.is_empty() {
            return;
        }
        for (_, host) in self.cluster.hosts().filter(|(_, host)| host.life.is_live()) {
            for edge in host.edges.values().filter(|edge| edge.flow.direction == Direction::Outgoing) {
                let Some(server) = edge.server.container() else { continue };
                let subject = containers.get(&server.id).or_else(|| self.lost.get(edge.server.peer()?));
                let Some(case) = subject.and_then(|subject| self.cases.get_mut(subject)) else { continue };
                let client = match &edge.client {
                    Endpoint::Process { process, .. } if !process.is_kubelet() => {
                        SymptomEndpoint::of_process(&host.graph, process)
                    }
                    Endpoint::Container { container, .. } => SymptomEndpoint::of_container(&host.graph, container),
                    _ => continue,
                };
                case.affected.insert(objects::qualified(self.cluster, client).name);
            }
        }
    }

    /// Moves each case that can be an effect into the case of its cause. The oldest cases go last, so they stay in a cycle.
    fn follow_dependencies(&mut self) {
        let mut effects: Vec<_> = self.cases.iter().filter(|(_, case)| case.best.weight > Weight::Cause).collect();
        effects.sort_by_key(|(_, case)| std::cmp::Reverse(case.since()));
        let effects: Vec<String> = effects.into_iter().map(|(name, _)| name.clone()).collect();
        for name in effects {
            let Some(effect) = self.cases.remove(&name) else { continue };
            let explains = |cause: &&mut Case| {
                let (Timestamp(first), Timestamp(then)) = (cause.since(), effect.since());
                let period = first.saturating_sub(EFFECT_EARLIER_MS)..=first.saturating_add(EFFECT_LATER_MS);
                let harms = cause.critical_since.is_some()
                    || cause.makes_wait && effect.makes_wait && effect.critical_since.is_some();
                harms && cause.affected.contains(&name) && period.contains(&then)
            };
            match self.cases.values_mut().filter(explains).min_by_key(|cause| (cause.best.weight, cause.since())) {
                Some(cause) => cause.absorb(&name, effect),
                None => drop(self.cases.insert(name, effect)),
            }
        }
    }
}

impl Case {
    /// An old warning does not make an outage older.
    fn since(&self) -> Timestamp {
        self.critical_since.map_or(self.best_since, |since| since.min(self.best_since))
    }

    fn note_harm(&mut self, is_critical: bool, since: Timestamp) {
        self.critical_since = self.critical_since.into_iter().chain(is_critical.then_some(since)).min();
    }

    fn note(&mut self, text: String) {
        if self.evidence.len() < LIST_MAX && !self.evidence.contains(&text) {
            self.evidence.push(text);
        }
    }

    fn note_change(&mut self, subject: &SymptomEndpoint, change: &str) {
        if !change.is_empty() {
            self.note(format!("shortly before, {} was {change}", subject.name));
        }
    }

    fn note_wrong_destination(&mut self, symptom: &Symptom, FailingEdge { destination, lost, .. }: &FailingEdge) {
        self.note(format!("scope has seen no working connection to {destination}"));
        if !lost.is_empty() {
            let (client, lost) = (&symptom.subject.name, listed(lost));
            self.note(format!("at the same time, {client} stopped using {lost}, so it probably has a wrong setting"));
        }
        self.note_change(&symptom.subject, &symptom.change);
    }

    fn absorb(&mut self, name: &str, effect: Self) {
        self.note(format!("{name} {}, probably as a result", effect.best.predicate));
        self.note_harm(true, effect.since());
        self.affected.extend(effect.affected);
        self.edges.extend(effect.edges);
    }

    fn into_problem(mut self, subject: &str) -> Problem {
        self.affected.remove(subject);
        let since = self.since();
        let is_own = |edge: &&ProblemEdge| edge.server.name == subject || self.best.weight == Weight::Lost;
        let failing: BTreeSet<&String> = self.edges.iter().filter(is_own).map(|edge| &edge.client.name).collect();
        let failing = Vec::from_iter(failing.into_iter().filter(|name| *name != subject));
        let impact = match (failing.len(), self.affected.len()) {
            (0, 0) => String::new(),
            (0, 1) => format!("{} depends on it", listed(&Vec::from_iter(&self.affected))),
            (0, _) => format!("{} depend on it", listed(&Vec::from_iter(&self.affected))),
            _ => format!("{} cannot reach it", listed(&failing)),
        };
        Problem {
            id: format!("{:016x}", stable_hash(subject)),
            severity: if self.critical_since.is_some() { Severity::Critical } else { Severity::Warning },
            kind: self.best.kind.to_owned(),
            subject: cut(subject.to_owned()),
            summary: cut(format!("{subject} {}", self.best.predicate)),
            impact: cut(impact),
            evidence: self.evidence.into_iter().map(cut).collect(),
            affected: self.affected.into_iter().take(LIST_MAX).map(cut).collect(),
            since,
            until: None,
            parties: self.parties.into_iter().take(LIST_MAX).collect(),
            edges: self.edges.into_iter().take(LIST_MAX).collect(),
            silence: None,
        }
    }
}

/// The subject of a symptom. It is on the host that reports it, whatever the fact says.
fn own_party(host: &HostEntry, symptom: &Symptom) -> SymptomEndpoint {
    SymptomEndpoint { host: Some(host.graph.peer.clone()), ..symptom.subject.clone() }
}

/// A finding as evidence. It names the replica.
fn sentence(host: &HostEntry, party: &SymptomEndpoint, container: Option<&Container>, rule: &Rule) -> String {
    match container {
        Some(container) if let Some(pod) = container.labels.get(labels::POD_NAME) => {
            format!("{}/{pod}/{} {}", host.graph.name(), container_label(container), rule.predicate)
        }
        Some(container) => format!("{}/{} {}", host.graph.name(), container_label(container), rule.predicate),
        None => format!("{} {}", party.name, rule.predicate),
    }
}

/// A symptom whose server is named if it is on another host. A host of a hosted service knows no other hosts, so it takes their servers
/// for servers outside the cluster.
fn located<'a>(cluster: &Cluster, reporter: &HostEntry, symptom: &'a Symptom) -> Cow<'a, Symptom> {
    let others = cluster.hosts().map(|(_, host)| &*host.graph).filter(|it| it.peer != reporter.graph.peer);
    if let SymptomKind::Failing(edge) = &symptom.kind
        && edge.server.host.is_none()
        && let Ok(address) = edge.destination.parse()
        && let Some(server) = SymptomEndpoint::at_address_of_host(others, &reporter.graph, address)
    {
        let kind = SymptomKind::Failing(Box::new(FailingEdge { server, ..(**edge).clone() }));
        return Cow::Owned(Symptom { kind, ..symptom.clone() });
    }
    Cow::Borrowed(symptom)
}
