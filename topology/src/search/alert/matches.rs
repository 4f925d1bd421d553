//! Applies alert rules to a cluster, and puts the value of each match into words.

use std::cell::OnceCell;

use super::{AlertRule, is_condition, leaves};
use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::SymptomEndpoint;
use crate::model::id::Timestamp;
use crate::model::workload::is_sandbox;
use crate::search::evaluation::SearchedView;
use crate::search::fields::{NumberField, TextField};
use crate::search::parser::Term;
use crate::view::node::{Node, NodeSubject};
use crate::view::{View, ViewKind, ViewOptions};

/// A host or a container that matches a rule now. Its sentence is the metric, the name of the subject, and the values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertMatch {
    /// The host, or the workload with its container.
    pub subject: SymptomEndpoint,
    /// For example `Disk / on`. Empty for a state.
    pub metric: String,
    /// For example `is 91% full`.
    pub values: String,
}

/// A cluster with the views that its rules have needed so far.
#[derive(Debug)]
pub struct AlertSearch<'a> {
    cluster: &'a Cluster,
    now: Timestamp,
    hosts: OnceCell<View>,
    containers: OnceCell<View>,
}

impl<'a> AlertSearch<'a> {
    /// Renders nothing yet.
    #[must_use]
    pub fn new(cluster: &'a Cluster, now: Timestamp) -> Self {
        Self { cluster, now, hosts: OnceCell::new(), containers: OnceCell::new() }
    }

    /// The matches of a rule on the live hosts, ordered by their names.
    #[must_use]
    pub fn find(&self, rule: &AlertRule) -> Vec<AlertMatch> {
        let mut matches = Vec::new();
        for kind in &rule.views {
            let view = if *kind == ViewKind::Hosts { &self.hosts } else { &self.containers };
            let view = view.get_or_init(|| View::of(self.cluster, *kind, ViewOptions::default()));
            let searched = SearchedView::new(view, self.cluster, self.now);
            for node in searched.find(&rule.search.0).into_keys().filter_map(|id| view.node(id)) {
                let Some((host, subject)) = self.subject_of(node) else { continue };
                let (metric, values) = describe(&rule.search.0, &searched, node, host);
                matches.push(AlertMatch { subject, metric, values });
            }
        }
        matches.sort_by(|one, other| one.subject.cmp(&other.subject));
        matches
    }

    /// `None` for the nodes that stand for no application: pseudo nodes, the services of the system, and the sandboxes of pods.
    fn subject_of(&self, node: &Node) -> Option<(&'a HostEntry, SymptomEndpoint)> {
        let host = self.cluster.host(node.subject.peer()?).filter(|host| host.life.is_live())?;
        match &node.subject {
            NodeSubject::Host { .. } => Some((host, SymptomEndpoint::of_host(&host.graph))),
            NodeSubject::Container { container, .. } if !container.is_system_unit() && !is_sandbox(container) => {
                Some((host, SymptomEndpoint::of_container(&host.graph, container)))
            }
            _ => None,
        }
    }
}

/// The metric and the values of an [`AlertMatch`]. They describe the first comparison or state that the node fulfils, or else the first one
/// for which it has a value, because that is negated.
fn describe(rule: &Term, searched: &SearchedView<'_>, node: &Node, host: &HostEntry) -> (String, String) {
    let reading = |leaf: &Term| match leaf {
        Term::Number { name, field, comparison, limit } => {
            let value = searched.numbers(*field, node).next()?;
            Some((comparison(&value, limit), of_number(name, *field, value, node, host)))
        }
        Term::Text { fields, pattern } => {
            let (_, field) = *fields.first()?;
            let value = searched.texts(field, node).next()?;
            Some((pattern.find(&value, field.matching()).is_some(), (String::new(), of_state(field, &value))))
        }
        _ => None,
    };
    let readings = leaves(rule).into_iter().filter(|leaf| is_condition(leaf)).filter_map(reading);
    let best = readings.min_by_key(|(is_fulfilled, _)| !is_fulfilled);
    best.map_or_else(|| (String::new(), "matches".to_owned()), |(_, words)| words)
}

fn of_number(name: &str, field: NumberField, value: f64, node: &Node, host: &HostEntry) -> (String, String) {
    let place = if matches!(node.subject, NodeSubject::Host { .. }) { "on" } else { "of" };
    let text = field.unit().text(value);
    let (metric, values) = match name {
        "disk" => {
            let path = host.metrics.fullest_disk().map_or_default(|disk| format!(" {}", disk.object));
            // df(1) rounds up too.
            (format!("Disk{}", path.trim_end()), format!("is {}% full", value.ceil()))
        }
        "memory" if field == NumberField::MemoryShare => ("Memory".to_owned(), format!("is {text} full")),
        "requests" => ("Request rate".to_owned(), format!("is {text}/s")),
        _ => (metric_in_words(name).to_owned(), format!("is {text}")),
    };
    (format!("{metric} {place}"), values)
}

fn metric_in_words(name: &str) -> &'static str {
    match name {
        "cpu" => "CPU usage",
        "memory" => "Memory usage",
        "network-in" => "Incoming traffic",
        "network-out" => "Outgoing traffic",
        "disk-read" => "Disk read rate",
        "disk-written" => "Disk write rate",
        "errors" => "Error rate",
        "latency" => "Latency",
        "load" => "Load",
        "restarts" => "Restart count",
        "age" | "new" => "Age",
        _ => "The value",
    }
}

fn of_state(field: TextField, value: &str) -> String {
    match field {
        TextField::State => format!("has the state {value}"),
        TextField::Health => format!("has the health status {value}"),
        _ => format!("has {value}"),
    }
}
