//! Turns the symptoms of all hosts into problems: one for each cause.
//!
//! ```text
//! symptoms ─▶ findings about subjects ─▶ graph ─▶ the cause of each subject ─▶ incidents ─▶ problems
//! ```
//!
//! 1. `finding` and `connections` decide what a symptom is about. A failing connection can be about its server, its client, DNS or a host.
//! 2. `graph` has the findings of each subject, and the dependencies from before the outage.
//! 3. `rules` finds the cause of each subject with findings, by an ordered list of named rules.
//! 4. `incident` joins the subjects with the same cause, and `describe` writes the sentences.

mod connections;
mod describe;
mod facts;
mod finding;
mod graph;
mod incident;
mod lost_hosts;
mod networks;
mod objects;
mod pairs;
mod rules;
mod sites;

use topology::{Cluster, Timestamp};

use crate::problem::{PROBLEMS_MAX, Problem};
use facts::Facts;
use graph::Graph;
pub use objects::qualified;
pub(crate) use rules::TOGETHER_MS;

/// Harm follows a change at most this many milliseconds later. After that, the workload has been healthy for a while.
const AFTER_CHANGE_MS: u64 = 30_000;

/// The harm of a replacement can begin this many milliseconds before it, when the old container stops.
const BEFORE_CHANGE_MS: u64 = 15_000;

/// The problems of a cluster. The worst and then the oldest one is first. Costs nearly nothing while no host is lost or has a symptom.
#[must_use]
pub fn diagnose(cluster: &Cluster) -> Vec<Problem> {
    let facts = Facts::of(cluster);
    let graph = Graph::of(&facts, finding::all(&facts));
    let incidents = incident::all(&graph);
    let mut problems: Vec<Problem> = incidents.iter().map(|incident| describe::problem(&graph, incident)).collect();
    problems.sort_by(Problem::compare_urgency);
    if problems.len() > PROBLEMS_MAX {
        Problem::sort_fairly(&mut problems, |problem| problem);
        problems.truncate(PROBLEMS_MAX);
        problems.sort_by(Problem::compare_urgency);
    }
    problems
}

/// Whether a change is so close to the beginning of some harm that it can explain it.
fn is_just_before(change: Timestamp, harm: Timestamp) -> bool {
    is_within(harm, change, [BEFORE_CHANGE_MS, AFTER_CHANGE_MS])
}

/// Whether `time` is at most these numbers of milliseconds before or after `other`.
fn is_within(time: Timestamp, other: Timestamp, [before_ms, after_ms]: [u64; 2]) -> bool {
    (other.0.saturating_sub(before_ms)..=other.0.saturating_add(after_ms)).contains(&time.0)
}
