//! Compares two descriptions of an outage: the `old` one that the tracker keeps, and a `new` one from the diagnosis.

use topology::model::kind::Tag;

use crate::problem::{Basis, Problem};

/// Whether it only lists suspects. A fault is certain, even if another workload may have caused it.
pub(super) fn is_guess(problem: &Problem) -> bool {
    !problem.suspects.is_empty() && problem.basis != Basis::Fault
}

/// Whether `new` names the cause that `old` has lacked, or a fault that has taken the place of an equally certain one.
pub(super) fn is_new_fault_of(old: &Problem, new: &Problem) -> bool {
    let is_other_fault = new.id == old.id && new.kind != old.kind && new.is_fault() && !new.kind.is(Tag::Requested);
    let lacks_cause = !old.is_fault() && old.basis != Basis::Change;
    is_other_fault && (lacks_cause || (old.is_fault() && old.kind.weight() == new.kind.weight()))
}

/// Whether scope sees an impact on the subject itself, and not only in its clients.
pub(super) fn has_own_impact(problem: &Problem) -> bool {
    problem.steps.first().is_some_and(|step| !step.impact.is_empty())
}

pub(super) fn has_other_cause(old: &Problem, new: &Problem) -> bool {
    old.id != new.id || old.kind != new.kind
}

/// Which hosts are lost is a fact, so it replaces even a settled description.
pub(super) fn has_other_lost_hosts(old: &Problem, new: &Problem) -> bool {
    old.is_of_lost_hosts() && new.is_of_lost_hosts() && old.parties != new.parties
}

/// An equal description does not count, because the cause disappears first when a problem fades, and a repair can change the limit
/// that it names.
pub(super) fn is_better_description(old: &Problem, new: &Problem) -> bool {
    new.id != old.id
        || rank(new) < rank(old)
        || (rank(new) == rank(old) && new.kind != old.kind)
        || has_other_lost_hosts(old, new)
}

/// The best description has the lowest rank.
fn rank(problem: &Problem) -> impl Ord + use<> {
    (problem.severity, problem.basis, !problem.is_fault())
}

/// Whether `new` shows that `old` was wrong or incomplete.
pub(super) fn is_correction(old: &Problem, new: &Problem) -> bool {
    let is_surer = (new.severity, new.basis, is_guess(new)) < (old.severity, old.basis, is_guess(old));
    let has_more_hosts = has_other_lost_hosts(old, new) && new.parties.iter().any(|host| !old.parties.contains(host));
    is_surer || has_more_hosts || (new.explains(old) && new.is_fault())
}

/// Whether `new` blames another subject for the same impact, and does so at least as well.
pub(super) fn names_better_cause(old: &Problem, new: &Problem) -> bool {
    let was_effect = old.explains.contains(&new.subject);
    if new.explains(old) {
        // No guess replaces a fault that says what is wrong.
        let beats_old_fault = !is_guess(new) || old.basis != Basis::Fault || old.kind.is(Tag::Vague);
        return beats_old_fault && (!was_effect || new.basis <= old.basis);
    }
    let is_as_sure = new.basis <= old.basis && (is_guess(old) || !is_guess(new));
    if was_effect {
        return is_as_sure && is_guess(old) && !looks_repaired(old, new);
    }
    let is_rival = old.suspects.contains(&new.subject) || common_effect(old, new).is_some();
    is_rival && (is_as_sure || (is_guess(old) && !is_guess(new)))
}

/// Whether `old` can be missing because of a repair: the impact on its subject has ended, a change has lost its link to the impact, or
/// the connections of a network recover one by one.
fn looks_repaired(old: &Problem, new: &Problem) -> bool {
    has_own_impact(old)
        || old.basis == Basis::Change
        || (old.kind.is(Tag::LostPackets) && (new.kind.is(Tag::LostPackets) || is_guess(new)))
}

/// A name whose symptoms belong to both.
pub(super) fn common_effect<'p>(old: &Problem, new: &'p Problem) -> Option<&'p String> {
    new.explains.iter().find(|name| old.explains.contains(name) || **name == old.subject)
}
