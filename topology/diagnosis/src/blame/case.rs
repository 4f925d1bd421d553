//! A case: one subject with findings, and the candidates for their cause. The rules and the ranking choose among these.

use topology::Timestamp;
use topology::model::fact::Change;

use super::finding::Finding;
use super::graph::{Graph, Node, Reached};
use super::subject::Subject;
use crate::problem::Basis;

/// A subject with findings.
pub(super) struct Case<'g> {
    pub(super) graph: &'g Graph<'g>,
    pub(super) subject: &'g Subject,
    pub(super) node: &'g Node,
    pub(super) best: &'g Finding,
    pub(super) since: Timestamp,
    /// Everything whose impact can reach the subject. The nearest is first.
    pub(super) servers: Vec<Reached<'g>>,
}

/// A possible cause.
#[derive(Clone, Debug)]
pub(super) struct Candidate<'g> {
    pub(super) subject: Subject,
    /// Its strongest clue.
    pub(super) reason: Reason<'g>,
    pub(super) points: f64,
}

/// See [`Basis`].
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reason<'g> {
    /// It has findings too, so its own case continues the search.
    Impact,
    Fault,
    Change(&'g Change),
    /// With the clients that succeed.
    Comparison(Vec<&'g Subject>),
    /// Several affected subjects have it in common.
    Shared,
    /// scope cannot read its responses, but it logs a new error.
    Log,
    DeepestImpact,
}

impl<'g> Case<'g> {
    pub(super) fn of(graph: &'g Graph<'g>, subject: &'g Subject) -> Option<Self> {
        let node = graph.node(subject);
        let since = node.since()?;
        let servers = graph.servers_of(subject, |edge| edge.may_carry(since));
        Some(Self { graph, subject, node, best: node.best()?, since, servers })
    }
}

impl<'g> Reason<'g> {
    pub(super) fn blames(self, subject: &Subject, points: f64) -> Candidate<'g> {
        Candidate { subject: subject.clone(), reason: self, points }
    }

    pub(super) fn basis(&self) -> Basis {
        match self {
            Self::Fault => Basis::Fault,
            Self::Change(_) => Basis::Change,
            Self::Comparison(_) | Self::Shared => Basis::Comparison,
            Self::Log => Basis::Log,
            Self::Impact | Self::DeepestImpact => Basis::DeepestImpact,
        }
    }
}
