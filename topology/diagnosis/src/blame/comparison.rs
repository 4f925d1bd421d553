//! Compares the time since some moment with the time before it, and ranks what is different. It knows no application.
//!
//! Each host compares its workloads with their own past all the time, and publishes the results with their times: changes, shifts,
//! symptoms and unusual log messages. So the comparison only has to choose those of a period, and to weigh them:
//!
//! ```text
//! weight = how telling its kind is  ×  how near it is in time  ×  how near its workload is to the problem
//! ```

mod lines;

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::RangeInclusive;

use topology::Timestamp;
use topology::problem::{Difference, DifferenceKind};

use super::graph::Graph;
use super::subject::Subject;
use crate::closeness::{BEFORE_CHANGE_MS, EFFECT_LATER_MS, TOGETHER_MS, is_within};
pub(super) use lines::{Line, of_log};

/// A list has this many differences.
const DIFFERENCES_MAX: usize = 5;

/// The comparison for a problem covers at most this many workloads and hosts. The nearest ones are first.
const CONNECTED_MAX: usize = 128;

/// A cause can be this many milliseconds older than the first symptom without counting less.
const LEAD_MS: u64 = 40_000;

/// The share of a difference that has begun within five minutes of a problem, and of a later or a somewhat older one.
const NEAR: f64 = 0.3;
const DISTANT: f64 = 0.1;

/// Each edge between a workload and the problem lowers the weight by this factor.
const PER_EDGE: f64 = 0.8;

/// Each further line of the same workload and kind counts this much of the one before it. States are few, and all count.
const PER_REPETITION: f64 = 0.6;

/// The later of the two periods.
#[derive(Clone, Debug)]
pub(super) enum Period {
    /// From the beginning of a problem on. Nobody knows exactly when its cause began, so the borders are soft.
    Around(Timestamp),
    /// One that somebody has asked for.
    Given(RangeInclusive<Timestamp>),
}

/// The differences of some workloads and hosts.
pub(super) struct Comparison<'g> {
    pub(super) lines: Vec<Line<'g>>,
}

impl Period {
    /// The factor for the weight of a line, from 0 to 1. It falls with the distance of the line from this period.
    fn share_of(&self, line: &Line<'_>) -> f64 {
        let at = line.difference.since;
        let since = match self {
            Self::Around(since) => *since,
            Self::Given(period) => return f64::from(period.contains(&at)),
        };
        if is_within(at, since, [LEAD_MS, BEFORE_CHANGE_MS]) {
            return 1.0;
        }
        let is_near = is_within(at, since, [EFFECT_LATER_MS; 2]);
        match (line.difference.kind, at < since) {
            // A later change is an attempt to repair the problem.
            (DifferenceKind::Change, false) => DISTANT,
            (_, false) if is_within(at, since, [0, TOGETHER_MS]) => 1.0,
            (_, false) => {
                if is_near {
                    NEAR
                } else {
                    DISTANT
                }
            }
            (_, true) if !line.lasts => 0.0,
            (_, true) if is_near => NEAR,
            (_, true) => {
                if is_within(at, since, [3 * EFFECT_LATER_MS, 0]) {
                    DISTANT
                } else {
                    0.0
                }
            }
        }
    }
}

/// The workloads and hosts that are connected to `starts`, in any direction, each with its distance. The nearest are first. A workload that
/// has just started, or uses more of a resource, counts as connected to its host.
pub(super) fn connected<'g>(graph: &'g Graph<'g>, starts: &[&'g Subject], since: Timestamp) -> Vec<(&'g Subject, i32)> {
    let mut seen = BTreeSet::new();
    let mut queue = VecDeque::from_iter(starts.iter().filter(|start| seen.insert(**start)).map(|start| (*start, 0)));
    let mut all = Vec::new();
    while let Some((subject, distance)) = queue.pop_front() {
        all.push((subject, distance));
        let node = graph.node(subject);
        let shifted =
            node.shifted_guests.iter().filter(|(_, at)| is_within(*at, since, [EFFECT_LATER_MS, TOGETHER_MS]));
        let neighbours = node.servers.keys().chain(&node.clients).chain(&node.hosts).chain(shifted.map(|(it, _)| it));
        for neighbour in neighbours {
            if seen.len() < CONNECTED_MAX && seen.insert(neighbour) {
                queue.push_back((neighbour, distance + 1));
            }
        }
    }
    all
}

/// Compares a period with the time before it, for some subjects with their distances. The findings of `members` count at any time.
pub(super) fn compare<'g>(
    graph: &'g Graph<'g>,
    subjects: &[(&'g Subject, i32)],
    members: &[&Subject],
    period: &Period,
) -> Comparison<'g> {
    let mut lines = Vec::new();
    for &(subject, distance) in subjects {
        for mut line in lines::of_subject(graph, subject) {
            let share = if line.is_finding && members.contains(&subject) { 1.0 } else { period.share_of(&line) };
            line.weight *= share * PER_EDGE.powi(distance);
            lines.extend((line.weight > 0.0).then_some(line));
        }
    }
    Comparison { lines }
}

impl Comparison<'_> {
    /// The most telling differences, the best first. None repeats another one, or a part of `headline`.
    pub(super) fn best(&self, headline: &str) -> Vec<Difference> {
        let mut left = Vec::from_iter(self.lines.iter().filter_map(|line| line.below(headline)));
        let mut repetitions = HashMap::<_, i32>::new();
        let mut best: Vec<Difference> = Vec::new();
        while best.len() < DIFFERENCES_MAX {
            let weight_of = |line: &Line<'_>| {
                let key = (line.difference.subject.clone(), line.difference.kind as u8);
                (line.weight * PER_REPETITION.powi(repetitions.get(&key).copied().unwrap_or_default()), key)
            };
            let weighed = left.iter().map(weight_of).enumerate().rev();
            let Some((position, (weight, key))) = weighed.max_by(|(_, (one, _)), (_, (other, _))| one.total_cmp(other))
            else {
                break;
            };
            let line = left.remove(position);
            if let Some(text) = line.texts().find(|text| best.iter().all(|earlier| earlier.text != *text)) {
                best.push(Difference { text, weight: (100.0 * weight) as u16, ..line.difference.clone() });
                *repetitions.entry(key).or_default() += i32::from(line.difference.kind != DifferenceKind::State);
            }
        }
        best
    }
}
