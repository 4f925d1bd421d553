//! Turns the symptoms of all hosts into problems: one for each cause.
//!
//! ```text
//! symptoms ─▶ findings about subjects ─▶ graph ─▶ the cause of each subject ─▶ incidents ─▶ problems
//! ```
//!
//! 1. `symptoms` and `connections` decide what a symptom is about. A failing connection can be about its server, its client or a host.
//! 2. `graph` has the findings of each subject, and the dependencies from before the outage.
//! 3. `rules` decides the certain cases, and `ranking` scores the candidates for the cause of all others.
//! 4. `incident` joins the subjects with the same cause, and `describe` writes the sentences.
//! 5. `comparison` finds what is different around each incident. It supplies the evidence and further suspects.

mod case;
mod comparison;
mod connections;
mod describe;
mod facts;
mod failed;
mod finding;
mod graph;
mod incident;
mod lost_hosts;
mod networks;
mod objects;
mod pairs;
mod ranking;
mod rules;
mod services;
mod sites;
mod subject;
mod symptoms;

use std::ops::RangeInclusive;

use topology::model::fact::LogNote;
use topology::{Cluster, HostId, Timestamp};

use crate::problem::{Difference, LIST_MAX, PROBLEMS_MAX, Problem};
use comparison::{Period, compare};
use facts::{Facts, reports};
use graph::Graph;
use subject::Subject;

/// A problem, with what the detectors must know about it.
pub(crate) struct Diagnosis {
    pub(crate) problem: Problem,
    /// The names that its comparison covers. The nearest is first.
    pub(crate) connected: Vec<String>,
    /// Whether it has critical findings, and all of them come from a log or an alert.
    pub(crate) rests_on_log_or_alert: bool,
}

/// The problems of a cluster. The worst and then the oldest one is first. Costs nearly nothing while no host is lost or has a symptom.
#[must_use]
pub fn diagnose(cluster: &Cluster) -> Vec<Problem> {
    diagnoses(cluster).into_iter().map(|diagnosis| diagnosis.problem).collect()
}

pub(crate) fn diagnoses(cluster: &Cluster) -> Vec<Diagnosis> {
    let facts = Facts::of(cluster);
    let graph = Graph::of(&facts, symptoms::findings(&facts));
    let incidents = incident::all(&graph);
    let mut all = Vec::from_iter(incidents.iter().map(|incident| describe::diagnosis(&graph, incident)));
    all.sort_by(|one, other| one.problem.compare_urgency(&other.problem));
    if all.len() > PROBLEMS_MAX {
        Problem::sort_fairly(&mut all, |diagnosis| &diagnosis.problem);
        all.truncate(PROBLEMS_MAX);
        all.sort_by(|one, other| one.problem.compare_urgency(&other.problem));
    }
    all
}

/// The five most telling differences between a period and the time before it, the best first. `hosts` selects the hosts and their
/// workloads, or all if it is `None`. Hosts report their differences for a day, and their states only while these last.
#[must_use]
pub fn differences(cluster: &Cluster, period: RangeInclusive<Timestamp>, hosts: Option<&[HostId]>) -> Vec<Difference> {
    let facts = Facts::of(cluster);
    let graph = Graph::new(&facts, symptoms::findings(&facts), true);
    let is_selected = |subject: &&Subject| {
        let mut selected = hosts.unwrap_or_default().iter().filter_map(|peer| cluster.host(peer));
        let own = &graph.node(subject).hosts;
        hosts.is_none() || selected.any(|host| own.iter().any(|own| own.name() == host.graph.name()))
    };
    let subjects = Vec::from_iter(graph.subjects().into_iter().filter(is_selected).map(|subject| (subject, 0)));
    compare(&graph, &subjects, &[], &Period::Given(period)).best("")
}

/// The new errors that go on in the logs, one for each workload. The newest is first. All is well only if there are none.
#[must_use]
pub fn new_errors(cluster: &Cluster) -> Vec<Difference> {
    let mut all = Vec::new();
    for (peer, host) in cluster.hosts().filter(|(_, host)| host.life.is_live()) {
        for report in reports(host) {
            let Some(note) = report.logs.iter().find(|note| note.is_lasting_error()) else { continue };
            let subject = Subject::of(&facts::own(cluster, host, &report.subject));
            let note = LogNote { since: host.clock.ours(note.since), ..note.clone() };
            all.push(comparison::of_log(&subject, peer, &note).difference);
        }
    }
    all.sort_by(|one, other| one.subject.cmp(&other.subject).then(one.since.cmp(&other.since)));
    all.dedup_by(|later, first| later.subject == first.subject);
    all.sort_by_key(|error| std::cmp::Reverse(error.since));
    all.truncate(LIST_MAX);
    all
}
