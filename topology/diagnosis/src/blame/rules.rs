//! Rules for the cases in which the facts alone show the cause. The first rule that applies names the only candidate.

use topology::model::fact::SymptomEndpoint;
use topology::model::kind::{Kind, KindClass, Weight};

use super::case::{Candidate, Case, Reason};
use super::finding::{Detail, Finding};
use super::subject::Subject;
use crate::closeness::{EFFECT_LATER_MS, TOGETHER_MS, is_within};

type Blame<'g> = Option<(&'g Subject, Reason<'g>)>;

const RULES: [for<'g> fn(&Case<'g>) -> Blame<'g>; 4] =
    [is_harmless_or_over, has_ended_with_its_runtime, uses_full_file_system_of_its_host, has_fault_of_its_own];

pub(super) fn decide<'g>(case: &Case<'g>) -> Option<Candidate<'g>> {
    RULES.iter().find_map(|rule| rule(case)).map(|(subject, reason)| reason.blames(subject, f64::MAX))
}

/// A finding that may always have been there is nobody's effect. Neither is a server that was down, and has just started again.
fn is_harmless_or_over<'g>(case: &Case<'g>) -> Blame<'g> {
    let statement = &case.best.statement;
    (statement.weight == Weight::Harmless || statement.kind == Kind::Restarted)
        .then_some((case.subject, Reason::DeepestImpact))
}

/// A container has ended, and so has the container runtime of its host.
fn has_ended_with_its_runtime<'g>(case: &Case<'g>) -> Blame<'g> {
    let replica = case.graph.facts.container_of(&case.best.endpoint);
    let own = replica.map(|it| SymptomEndpoint::of_runtime(&it.host.graph, &it.container.source()));
    let is_its_runtime = |runtime: &&Finding| {
        runtime.endpoint.host == case.best.endpoint.host
            && own.as_ref().is_none_or(|own| *own == runtime.endpoint)
            && is_within(case.since, runtime.since, [TOGETHER_MS, EFFECT_LATER_MS])
    };
    let runtime = case.graph.runtimes.iter().find(is_its_runtime)?;
    (case.best.statement.kind.class() == KindClass::Ended).then_some((&runtime.subject, Reason::Impact))
}

/// A volume is full because it is on a full file system of the host.
fn uses_full_file_system_of_its_host<'g>(case: &Case<'g>) -> Blame<'g> {
    let Detail::FileSystem(size) = case.best.detail else { return None };
    let is_same = |finding: &Finding| matches!(finding.detail, Detail::FileSystem(other) if other == size);
    let mut hosts = case.servers.iter().filter(|server| server.from == case.subject && server.edge.is_placement);
    hosts.find(|host| host.node.findings.iter().any(is_same)).map(|host| (host.name, Reason::Impact))
}

/// The subject has a fault that no dependency can cause.
fn has_fault_of_its_own<'g>(case: &Case<'g>) -> Blame<'g> {
    (case.best.statement.weight <= Weight::Cause).then_some((case.subject, Reason::Fault))
}
