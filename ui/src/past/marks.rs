//! The events that the charts of a workload show.

use api::past::{Mark, MarkKind};
use diagnosis::Tracker;
use history::changes::{Change, ChangeFilter, ChangeKind, ChangeStore, EndKind, ROWS_MAX};
use topology::Timestamp;
use topology::model::workload::Workload;

/// Maximum number of marks of a chart. The newest ones stay.
const MARKS_MAX: usize = 100;

/// Maximum number of queries for the changes of a host. Each has [`ROWS_MAX`] changes of all workloads.
const PAGES_MAX: usize = 10;

/// Equal changes within this number of milliseconds are those of several replicas.
const TOGETHER_MS: u64 = 10_000;

/// The changes of the workload with this [key](Workload::key) on this host. Empty if the table cannot be read.
pub(super) fn of_changes(changes: &ChangeStore, workload: u32, from: Timestamp, to: Timestamp) -> Vec<Mark> {
    let mark = |Change { at, kind, subject, detail, .. }| {
        let kind = match kind {
            ChangeKind::ContainerReplaced | ChangeKind::ContainerUpdated | ChangeKind::ConfigurationEdited => {
                MarkKind::Deployment
            }
            ChangeKind::ContainerRestarted => MarkKind::Restart,
            _ => return None,
        };
        let is_own = subject.kind != EndKind::Host && Workload::key_of(&subject.project, &subject.name) == workload;
        is_own.then_some(Mark { at, kind, text: detail })
    };
    let mut marks = Vec::new();
    let mut until = to;
    for _ in 0..PAGES_MAX {
        let Ok(page) = changes.changes(from, until, ChangeFilter::All, ROWS_MAX) else { break };
        let oldest = page.rows.last().map(|change| change.at).filter(|_| page.omitted > 0);
        marks.extend(page.rows.into_iter().filter_map(mark));
        let Some(oldest) = oldest else { break };
        until = oldest;
    }
    ordered(marks)
}

/// The problems that have begun in a period, and that concern the workload or host with this name.
pub(super) fn of_problems(tracker: &Tracker, subject: &str, from: Timestamp, to: Timestamp) -> Vec<Mark> {
    let problems = tracker.past().into_iter().chain(tracker.current());
    let own =
        problems.filter(|problem| problem.subject == subject || problem.affected.iter().any(|name| name == subject));
    let marks = own.map(|problem| Mark { at: problem.since, kind: MarkKind::Problem, text: problem.summary });
    marks.filter(|mark| (from..=to).contains(&mark.at)).collect()
}

/// Sorts the marks, merges those of replicas, and applies the limit.
pub(super) fn ordered(mut marks: Vec<Mark>) -> Vec<Mark> {
    marks.sort_by_key(|mark| mark.at);
    marks.dedup_by(|next, first| {
        (next.kind, &next.text) == (first.kind, &first.text) && next.at.0 - first.at.0 <= TOGETHER_MS
    });
    marks.split_off(marks.len().saturating_sub(MARKS_MAX))
}
