//! Serves a detector's log requests from all log lines of a recording, so that a replay can read logs at other times than the lab did.

use std::collections::BTreeMap;
use std::ops::Range;

use diagnosis::recording::Round;
use diagnosis::{LogReading, LogRequest};
use logs::Line;
use topology::{ContainerId, Timestamp};

const PART_LINES_MAX: usize = LogRequest::PART_LINES_MAX as usize;

/// The whole known log of each container of one host.
#[derive(Default)]
pub(crate) struct Archive(BTreeMap<ContainerId, LogReading>);

impl Archive {
    pub(crate) fn of(rounds: &[Round]) -> Self {
        let mut archive = Self::default();
        rounds.iter().flat_map(|round| &round.logs).for_each(|reading| archive.add(reading));
        archive
    }

    pub(crate) fn add(&mut self, reading: &LogReading) {
        let log = self
            .0
            .entry(reading.container.clone())
            .or_insert_with(|| LogReading { lines: Vec::new(), ..reading.clone() });
        let is_new = |line: &&Line| log.lines.binary_search_by_key(&line.time, |known| known.time).is_err();
        let new: Vec<Line> = reading.lines.iter().filter(is_new).cloned().collect();
        log.lines.extend(new);
        log.lines.sort_by_key(|line| line.time);
        if log.health_check.is_empty() {
            log.health_check.clone_from(&reading.health_check);
        }
    }

    /// Returns the lines that a peer would have read at the time `now`.
    pub(crate) fn read(&self, request: &LogRequest, now: Timestamp) -> Option<LogReading> {
        let log = self.0.get(&request.container)?;
        let mut lines = Vec::new();
        let skipped = log.lines.partition_point(|line| line.time < request.since.exact());
        let mut unread = &log.lines[skipped..];
        for end in [now].into_iter().chain(request.ends_of_parts()) {
            let before = &unread[..unread.partition_point(|line| line.time < end.exact())];
            let (earlier, part) = before.split_at(before.len().saturating_sub(PART_LINES_MAX));
            lines.splice(..0, part.iter().cloned());
            unread = earlier;
        }
        let health_check = if request.is_unhealthy { log.health_check.clone() } else { Vec::new() };
        Some(LogReading {
            lines,
            has_start: (log.has_start || skipped > 0) && unread.is_empty(),
            health_check,
            ..LogReading::empty(log.container.clone())
        })
    }

    /// The lines of a period, and as many earlier ones as a reading has.
    pub(crate) fn excerpt(&self, container: &ContainerId, period: &Range<Timestamp>) -> Option<LogReading> {
        let mut log = self.0.get(container)?.clone();
        log.lines.retain(|line| line.time < period.end.exact());
        let dropped = log.lines.partition_point(|line| line.time < period.start.exact()).saturating_sub(PART_LINES_MAX);
        log.lines.drain(..dropped);
        log.has_start &= dropped == 0;
        Some(log)
    }
}
