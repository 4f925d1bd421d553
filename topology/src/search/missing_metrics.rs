//! Finds the hosts on which a search can miss nodes, because this peer does not have their metrics.

use std::fmt;

use serde::{Serialize, Serializer};

use super::fields::NumberField;
use super::parser::Term;
use super::units::Comparison;
use crate::cluster::Cluster;
use crate::describe::metric::Measured;
use crate::view::ViewKind;

/// Why the result of a search may be incomplete. It is serialized as a sentence for people.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MissingMetrics {
    /// Number of live hosts that have sent no metrics of their containers and processes.
    pub unanswered_hosts: usize,
    /// Number of hosts that have sent only their top entries, although further nodes of them could match.
    pub cut_hosts: usize,
}

/// A comparison with a metric in a search.
pub(super) struct MetricTerm {
    label: &'static str,
    comparison: Comparison,
    limit: f64,
}

impl MissingMetrics {
    /// `None` if the cluster has all metrics that the search needs.
    pub(super) fn of(term: &Term, kind: ViewKind, cluster: &Cluster) -> Option<Self> {
        let terms = metric_terms(term, kind);
        let measured = (!terms.is_empty()).then_some(Measured::in_view(kind))?;
        let mut missing = Self::default();
        let hosts = cluster.hosts().map(|(_, entry)| entry);
        for entry in hosts.filter(|entry| entry.life.is_live() && !entry.has_metrics() && measured.runs_on(entry)) {
            let could_match = |MetricTerm { label, comparison, limit }: &MetricTerm| {
                let highest = measured.omitted_max(label, &entry.metrics);
                highest.is_some_and(|highest| comparison(&highest, limit) || comparison(&0.0, limit))
            };
            missing.unanswered_hosts += usize::from(!entry.metrics.is_top());
            missing.cut_hosts += usize::from(terms.iter().any(could_match));
        }
        (missing != Self::default()).then_some(missing)
    }
}

/// The comparisons with metrics that the nodes of a view have, and that are not in the summaries of the hosts.
pub(super) fn metric_terms(term: &Term, kind: ViewKind) -> Vec<MetricTerm> {
    match term {
        Term::All(parts) | Term::Any(parts) => parts.iter().flat_map(|part| metric_terms(part, kind)).collect(),
        Term::Not(part) | Term::Neighbour { other: part, .. } => metric_terms(part, kind),
        &Term::Number { field: NumberField::Metric(label), comparison, limit, .. }
            if Measured::in_view(kind).has_metric(label) =>
        {
            vec![MetricTerm { label, comparison, limit }]
        }
        // A container that uses little memory can have a small limit, so each omitted one could match.
        Term::Number { field: NumberField::MemoryShare, .. } if kind != ViewKind::Hosts => {
            vec![MetricTerm { label: "Memory", comparison: f64::ge, limit: 0.0 }]
        }
        Term::Number { .. } | Term::Text { .. } | Term::Name(_) => Vec::new(),
    }
}

impl fmt::Display for MissingMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the result may be incomplete")?;
        let mut separator = ':';
        for (hosts, sent) in [(self.unanswered_hosts, "no metrics"), (self.cut_hosts, "only the highest values")] {
            if hosts > 0 {
                write!(f, "{separator} {hosts} {} sent {sent}", if hosts == 1 { "host" } else { "hosts" })?;
                separator = ',';
            }
        }
        Ok(())
    }
}

impl Serialize for MissingMetrics {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
