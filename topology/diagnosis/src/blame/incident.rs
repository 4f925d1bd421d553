//! Joins the subjects that have the same cause.

use std::collections::BTreeMap;

use super::facts::Replica;
use super::finding::Finding;
use super::graph::Graph;
use super::is_within;
use super::rules::{self, Cause, Reason, TOGETHER_MS, Verdict, have_same_image};
use crate::problem::{Basis, PROBLEMS_MAX, Severity};
use crate::statement::{Kind, KindClass};

/// One cause, and all subjects whose findings it explains.
pub(super) struct Incident<'g> {
    pub(super) cause: Cause<'g>,
    /// The other members of its cluster that have the same fault.
    pub(super) fellows: Vec<String>,
    /// The names of the subjects with findings. The cause is among them if it has some.
    pub(super) members: Vec<&'g str>,
}

/// The incidents that open a problem.
pub(super) fn all<'g>(graph: &'g Graph<'g>) -> Vec<Incident<'g>> {
    let verdicts: BTreeMap<&str, Verdict<'g>> =
        graph.troubled().into_iter().filter_map(|(name, _)| Some((name, rules::verdict(graph, name)?))).collect();
    let mut by_cause = BTreeMap::<String, Incident<'g>>::new();
    for name in verdicts.keys() {
        let cause = cause_of(graph, &verdicts, name);
        let new = || Incident { cause: cause.clone(), fellows: Vec::new(), members: Vec::new() };
        let incident = by_cause.entry(cause.subject.clone()).or_insert_with(new);
        if cause.basis() < incident.cause.basis() {
            incident.cause = cause;
        }
        incident.members.push(name);
    }
    let open = by_cause.into_values().filter(|incident| incident.severity(graph).is_some());
    let (faults, others): (Vec<_>, Vec<_>) = open.partition(|incident| incident.cause.basis() <= Basis::Change);
    let mut incidents: Vec<Incident<'g>> = Vec::new();
    for incident in faults {
        // The limit bounds the time, which is quadratic.
        match incidents
            .iter_mut()
            .take(PROBLEMS_MAX)
            .find(|other| are_one_cluster(graph, &other.cause, &incident.cause))
        {
            Some(first) => {
                first.fellows.push(incident.cause.subject);
                first.members.extend(incident.members);
            }
            None => incidents.push(incident),
        }
    }
    incidents.extend(others);
    incidents
}

/// Follows the effects to their cause. In a cycle, this is the subject with the best explanation, and then the oldest one.
fn cause_of<'g>(graph: &'g Graph<'g>, verdicts: &BTreeMap<&'g str, Verdict<'g>>, start: &'g str) -> Cause<'g> {
    let mut chain = vec![start];
    loop {
        let next = match &verdicts[chain[chain.len() - 1]] {
            Verdict::Cause(cause) => return cause.clone(),
            Verdict::EffectOf(next) => *next,
        };
        if let Some(position) = chain.iter().position(|name| *name == next) {
            let rank = |name: &&&'g str| {
                (graph.node(name).best().map(|best| best.statement.weight), graph.node(name).since(), **name)
            };
            return rules::itself(graph, chain[position..].iter().min_by_key(rank).unwrap_or(&next));
        }
        chain.push(next);
    }
}

/// Members of one cluster that fail together are one cause. They use each other, or they run the same image and are related.
fn are_one_cluster(graph: &Graph<'_>, one: &Cause<'_>, other: &Cause<'_>) -> bool {
    let fault_of = |cause: &Cause<'_>| {
        graph.find(&cause.subject).and_then(|(_, node)| Some((node, node.best().filter(|best| best.is_fault())?)))
    };
    let Some(((first, fault), (second, other_fault))) = fault_of(one).zip(fault_of(other)) else { return false };
    let use_each_other = first.clients.contains(&other.subject) && second.clients.contains(&one.subject);
    let are_related = first.clients.contains(&other.subject)
        || second.clients.contains(&one.subject)
        || !first.clients.is_disjoint(&second.clients);
    let have_ended = [fault, other_fault].iter().all(|fault| fault.statement.kind.class() == KindClass::Ended);
    (fault.statement.kind == other_fault.statement.kind || have_ended)
        && is_within(fault.since, other_fault.since, [TOGETHER_MS; 2])
        && (use_each_other || (are_related && have_same_image(graph, &one.subject, &other.subject)))
}

impl Cause<'_> {
    pub(super) fn basis(&self) -> Basis {
        match self.reason {
            Reason::Fault => Basis::Fault,
            Reason::Change(_) => Basis::Change,
            Reason::Comparison(_) => Basis::Comparison,
            Reason::OpaqueEdge | Reason::Log => Basis::OpaqueEdge,
            Reason::DeepestHarm => Basis::DeepestHarm,
        }
    }
}

impl<'g> Incident<'g> {
    pub(super) fn findings(&self, graph: &'g Graph<'g>) -> impl Iterator<Item = &'g Finding> + Clone {
        self.members.iter().flat_map(|name| &graph.node(name).findings)
    }

    /// Whether its early findings can be those of a backup, a restart or a rollout: one of its workloads, or a server of these, was
    /// changed, was stopped on request, or has just started.
    fn has_grace(&self, graph: &'g Graph<'g>) -> bool {
        let Some(harm) = self.findings(graph).filter(|finding| finding.is_early).map(|finding| finding.since).min()
        else {
            return false;
        };
        let is_near = |at| is_within(at, harm, [TOGETHER_MS; 2]);
        let is_maintained = |replica: &Replica<'_>| {
            let was_stopped = replica.container.last_exit.is_none_or(|exit| !exit.is_failure());
            replica.started_at().is_some_and(is_near)
                || (!replica.runs() && was_stopped && replica.ended_at().is_none_or(is_near))
        };
        let servers = self.members.iter().flat_map(|name| graph.node(name).servers.keys());
        let mut names = servers.chain([&self.cause.subject]).map(String::as_str).chain(self.members.iter().copied());
        // Nobody knows whether a server outside the cluster restarts on request. A pause leaves no trace but the waiting.
        self.cause.basis() == Basis::Change
            || self.findings(graph).any(|finding| finding.subject.host.is_none() || finding.makes_wait())
            || self.findings(graph).any(|finding| {
                matches!(finding.statement.kind, Kind::Removed | Kind::Stopped | Kind::Paused | Kind::NoEndpoints)
            })
            || names.any(|name| graph.facts.replicas(name).iter().any(is_maintained))
    }

    /// That of its worst finding, unless its findings prove more together. `None` if it opens no problem.
    pub(super) fn severity(&self, graph: &'g Graph<'g>) -> Option<Severity> {
        let has_grace = self.has_grace(graph);
        // A partial failure without a known fault needs more time to show its cause.
        let is_urgent =
            |finding: &Finding| finding.is_critical() && (finding.is_total() || self.cause.basis() == Basis::Fault);
        let counts = |finding: &&Finding| {
            finding.severity.is_some() && (!finding.is_early || (is_urgent(finding) && !has_grace))
        };
        let lasting = || self.findings(graph).filter(counts);
        let worst = lasting().filter_map(|finding| finding.severity).min()?;
        let cause = graph.find(&self.cause.subject).map(|(_, node)| node);
        // A server that does not run has no long polls.
        let waits_for_halted_server = cause.is_some_and(|node| node.has(Kind::Frozen) || node.has(Kind::Paused))
            && lasting().any(Finding::makes_wait);
        // A long poll of an outside service does not make the requests to its client fail.
        let is_outside = cause.and_then(|node| node.endpoint.as_ref()).is_some_and(|endpoint| endpoint.host.is_none());
        let fails_for_outside_server = is_outside
            && lasting()
                .any(|finding| finding.subject.host.is_some() && finding.makes_wait() && finding.has_failures());
        let rejects_since_change =
            self.cause.basis() == Basis::Change && lasting().any(|finding| finding.statement.kind == Kind::Rejecting);
        Some(if waits_for_halted_server || fails_for_outside_server || rejects_since_change {
            Severity::Critical
        } else {
            worst
        })
    }
}
