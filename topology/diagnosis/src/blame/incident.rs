//! Groups the subjects that have the same cause into one incident.

use std::collections::{BTreeMap, BTreeSet};

use topology::model::fact::ChangeAction;
use topology::model::kind::{Kind, KindClass, Tag, Weight};

use super::case::{Candidate, Case, Reason};
use super::facts::Replica;
use super::finding::{Detail, Finding};
use super::graph::Graph;
use super::ranking::rank;
use super::subject::Subject;
use crate::closeness::{TOGETHER_MS, is_just_before, is_within};
use crate::problem::{Basis, PROBLEMS_MAX, Severity};

/// scope is sure of a cause whose points are this many times those of the next candidate.
const SURE_LEAD: f64 = 3.0;

/// Maximum number of suspects.
pub(super) const SUSPECTS_MAX: usize = 3;

/// One cause, and all subjects whose findings it explains.
pub(super) struct Incident<'g> {
    pub(super) cause: Candidate<'g>,
    /// The subject whose findings have led to the cause. This can be the same one.
    pub(super) seen_at: &'g Subject,
    /// The cause and the next candidates of the ranking. Empty if it has no doubt.
    pub(super) suspects: Vec<Subject>,
    /// The other members of its cluster that have the same fault.
    pub(super) also_failing: Vec<Subject>,
    /// The subjects with findings. The cause is among them if it has some.
    pub(super) members: Vec<&'g Subject>,
}

type Rankings<'g> = BTreeMap<&'g Subject, Vec<Candidate<'g>>>;

/// The incidents that open a problem.
pub(super) fn all<'g>(graph: &'g Graph<'g>) -> Vec<Incident<'g>> {
    let cases = Vec::from_iter(graph.troubled().into_iter().filter_map(|subject| Case::of(graph, subject)));
    let rankings: Rankings<'g> = cases.iter().map(|case| case.subject).zip(rank(&cases)).collect();
    let mut single = Vec::from_iter(cases.iter().map(|case| Incident::of(graph, &rankings, case.subject)));
    single.sort_by_key(|incident| incident.cause.reason.basis());
    let mut by_cause = BTreeMap::<Subject, Incident<'g>>::new();
    for mut incident in single {
        let members = std::mem::take(&mut incident.members);
        by_cause.entry(incident.cause.subject.clone()).or_insert(incident).members.extend(members);
    }
    let mut incidents: Vec<Incident<'g>> = Vec::new();
    for incident in by_cause.into_values() {
        // The limit bounds the time, which is quadratic.
        let mut others = incidents.iter_mut().take(PROBLEMS_MAX);
        match others.find(|other| {
            have_one_change(&other.cause, &incident.cause)
                || are_one_cluster(graph, &other.cause.subject, &incident.cause.subject)
        }) {
            Some(first) => {
                first.also_failing.push(incident.cause.subject);
                first.members.extend(incident.members);
            }
            None => incidents.push(incident),
        }
    }
    incidents.retain(|incident| incident.severity(graph).is_some());
    incidents
}

/// A `NetworkPolicy` or an Ingress can concern several workloads.
fn have_one_change(one: &Candidate<'_>, other: &Candidate<'_>) -> bool {
    let [namespace, other_namespace] = [one, other].map(|cause| cause.subject.name().split('/').next());
    let (Reason::Change(one), Reason::Change(other)) = (&one.reason, &other.reason) else { return false };
    namespace == other_namespace
        && one.object.is_some()
        && one.object == other.object
        && is_within(one.at, other.at, [TOGETHER_MS; 2])
}

/// Members of one cluster that fail together are one cause. They use each other, or they run the same program and are related.
fn are_one_cluster(graph: &Graph<'_>, one: &Subject, other: &Subject) -> bool {
    let [first, second] = [one, other].map(|subject| graph.node(subject));
    let Some((fault, other_fault)) = first.best().zip(second.best()) else { return false };
    let uses = [first.clients.contains(other), second.clients.contains(one)];
    let are_related = uses.contains(&true) || !first.clients.is_disjoint(&second.clients);
    let have_ended = [fault, other_fault].iter().all(|fault| fault.statement.kind.class() == KindClass::Ended);
    (fault.statement.kind == other_fault.statement.kind || have_ended)
        && fault.statement.weight < Weight::Harmless
        && is_within(fault.since, other_fault.since, [TOGETHER_MS; 2])
        && (uses == [true; 2] || (are_related && graph.run_same_program(one, other)))
}

impl<'g> Incident<'g> {
    /// Follows the impact of one subject to its cause. In a cycle, the search ends at the best explanation, and then at the oldest one.
    fn of(graph: &'g Graph<'g>, rankings: &Rankings<'g>, start: &'g Subject) -> Self {
        let mut chain = Vec::new();
        let mut seen_at = start;
        while let Candidate { subject, reason: Reason::Impact, .. } = &rankings[seen_at][0]
            && let Some((&next, _)) = rankings.get_key_value(subject)
        {
            chain.push(seen_at);
            seen_at = next;
            if let Some(position) = chain.iter().position(|subject| *subject == next) {
                let order = |it: &&'g Subject| {
                    (graph.node(it).best().map(|best| best.statement.weight), graph.node(it).since(), *it)
                };
                seen_at = chain[position..].iter().copied().min_by_key(order).unwrap_or(next);
                break;
            }
        }
        let mut ranking = rankings[seen_at].iter().filter(|candidate| candidate.reason != Reason::Impact);
        let cause = ranking.next().cloned().unwrap_or_else(|| Reason::Fault.blames(seen_at, 0.0));
        // Everything has a host and servers. But a network is a suspect if it alone lies between a server and the clients that time out.
        let is_rival = |it: &&Candidate<'_>| it.reason != Reason::Shared || matches!(it.subject, Subject::Route { .. });
        let rivals = Vec::from_iter(ranking.filter(is_rival).take(SUSPECTS_MAX - 1));
        let is_close = rivals.first().is_some_and(|next| SURE_LEAD * next.points > cause.points);
        let is_inferred = cause.subject != *seen_at && !graph.facts.is_name_of_host(cause.subject.name());
        let candidates = [&cause].into_iter().chain(rivals).filter(|_| is_close || is_inferred);
        let mut suspects = Vec::from_iter(candidates.map(|candidate| candidate.subject.clone()));
        // Either end of anomalous traffic can be wrong.
        if let Some(Detail::OtherEnd(other)) = graph.node(seen_at).best().map(|best| &best.detail) {
            let ends = [seen_at, other].into_iter().filter(|end| **end != cause.subject);
            suspects = [&cause.subject].into_iter().chain(ends).cloned().collect();
        }
        Self { cause, seen_at, suspects, also_failing: Vec::new(), members: vec![start] }
    }

    pub(super) fn findings(&self, graph: &'g Graph<'g>) -> impl Iterator<Item = &'g Finding> + Clone {
        self.members.iter().flat_map(|name| &graph.node(name).findings)
    }

    /// Whether it has critical findings, and all of them come from a log or an alert.
    pub(super) fn rests_on_log_or_alert(&self, graph: &'g Graph<'g>) -> bool {
        let mut critical = self.findings(graph).filter(|finding| finding.is_critical()).peekable();
        critical.peek().is_some()
            && critical.all(|it| matches!(it.statement.kind, Kind::FailingInLog | Kind::TrafficAnomaly | Kind::Alert))
    }

    /// Whether its early findings can be those of a backup, a restart or a rollout: one of its workloads, or a server of these, was
    /// changed, was stopped on request, or has just started.
    fn has_grace(&self, graph: &'g Graph<'g>) -> bool {
        let Some(impact) = self.findings(graph).filter(|finding| finding.is_early).map(|finding| finding.since).min()
        else {
            return false;
        };
        let is_near = |at| is_within(at, impact, [TOGETHER_MS; 2]);
        let is_maintained = |replica: &Replica<'_>| {
            let was_stopped = replica.container.last_exit.is_none_or(|exit| !exit.is_failure());
            replica.started_at().is_some_and(is_near)
                || (!replica.runs() && was_stopped && replica.ended_at().is_none_or(is_near))
        };
        let servers = self.members.iter().flat_map(|name| graph.node(name).servers.keys());
        let mut names = servers.chain([&self.cause.subject]).chain(self.members.iter().copied());
        let is_changed = |name: &Subject| {
            let mut changes = graph.node(name).changes.iter().filter(|change| change.action != ChangeAction::Load);
            changes.any(|change| is_just_before(change.at, impact))
        };
        // Nobody knows whether a server outside the cluster restarts on request. A pause leaves no trace but the waiting.
        self.cause.reason.basis() == Basis::Change
            || names.clone().any(is_changed)
            || self.findings(graph).any(|finding| finding.endpoint.host.is_none() || finding.makes_wait())
            || self.findings(graph).any(|finding| finding.statement.kind.is(Tag::Requested))
            || names.any(|name| graph.facts.replicas(name.name()).iter().any(is_maintained))
    }

    /// That of its worst finding, unless its findings prove more together. `None` if it opens no problem.
    pub(super) fn severity(&self, graph: &'g Graph<'g>) -> Option<Severity> {
        let has_grace = self.has_grace(graph);
        // A partial failure without a known fault needs more time to show its cause.
        let is_urgent = |finding: &Finding| {
            finding.is_critical() && (finding.is_total() || self.cause.reason.basis() == Basis::Fault)
        };
        let counts = |finding: &&Finding| {
            finding.severity.is_some() && (!finding.is_early || (is_urgent(finding) && !has_grace))
        };
        let lasting = || self.findings(graph).filter(counts);
        let worst = lasting().filter_map(|finding| finding.severity).min()?;
        let cause = graph.node(&self.cause.subject);
        // A server that does not run has no long polls.
        let waits_for_halted_server = cause.is_halted() && lasting().any(Finding::makes_wait);
        // A long poll of an outside service does not make the requests to its client fail.
        let is_outside = cause.endpoint.as_ref().is_some_and(|endpoint| endpoint.host.is_none());
        let fails_for_outside_server = is_outside
            && lasting()
                .any(|finding| finding.endpoint.host.is_some() && finding.makes_wait() && finding.has_failures());
        // Long polls cause no errors in a log. Requests that only wait need an error that goes on.
        let waits_with_errors = lasting().filter(|finding| finding.makes_wait()).any(|finding| {
            let error = graph.node(&finding.subject).logged_error(finding.since);
            let hangs = finding.requests().is_some_and(|requests| requests.waiting.is_some());
            error.is_some_and(|error| finding.has_failures() || (hangs && error.is_lasting_error()))
        });
        // One client can have an expired token. Several, or a proxy and its server, show a fault.
        let rejections = lasting().filter(|finding| finding.statement.kind == Kind::Rejecting);
        let rejected = BTreeSet::from_iter(rejections.map(|finding| (&finding.subject, &finding.client)));
        let rejects_wrongly = match self.cause.reason {
            Reason::Change(_) => !rejected.is_empty(),
            Reason::Comparison(_) => false,
            _ => rejected.len() > 1,
        };
        Some(if waits_for_halted_server || fails_for_outside_server || waits_with_errors || rejects_wrongly {
            Severity::Critical
        } else {
            worst
        })
    }
}
