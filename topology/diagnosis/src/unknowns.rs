//! Lists the blind spots: what scope should see, but does not. An empty list of problems means that all is well only if there are none.

use std::collections::BTreeSet;

use topology::Cluster;
use topology::cluster::HostEntry;
use topology::model::fact::SiteState;

use crate::problem::LIST_MAX;
use crate::wording::{cut, listed};

/// One sentence without a final dot for each gap in what a cluster shows. A source that is off or unsupported is no gap.
#[must_use]
pub fn unknowns(cluster: &Cluster) -> Vec<String> {
    if cluster.hosts().len() == 0 {
        return vec!["No host reports".to_owned()];
    }
    cluster.hosts().flat_map(|(_, host)| of_host(host)).take(LIST_MAX).map(cut).collect()
}

fn of_host(host: &HostEntry) -> Vec<String> {
    let graph = &host.graph;
    let name = graph.name();
    if !host.life.is_live() {
        let state =
            |is_restarting| if is_restarting { "was shut down, and is expected back" } else { "does not respond" };
        return Vec::from_iter(graph.expected.map(|expected| format!("{name} {}", state(expected.is_restarting))));
    }
    if graph.status.is_starting {
        return vec![format!("The peer on {name} is still starting")];
    }
    let mut all = Vec::new();
    match graph.status.stopped.len() {
        0 => {}
        1 => all.push(format!("The source {} of {name} has stopped working", listed(&graph.status.stopped))),
        _ => all.push(format!("The sources {} of {name} have stopped working", listed(&graph.status.stopped))),
    }
    let unreadable = graph.workloads.values().filter(|report| report.has_unreadable_log);
    let workloads = BTreeSet::from_iter(unreadable.map(|report| &report.subject.name));
    match workloads.len() {
        0 => {}
        1 => all.push(format!("The log of {} cannot be read on {name}", listed(workloads))),
        _ => all.push(format!("The logs of {} cannot be read on {name}", listed(workloads))),
    }
    let pending = graph.checked_sites().filter(|site| site.state == SiteState::Pending);
    all.extend(pending.map(|site| format!("{} has failed its last check from {name}", site.url)));
    all
}
