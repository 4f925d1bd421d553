//! Charts of the past, from the stored samples.

use rusqlite::{Connection, OptionalExtension as _};
use topology::model::metrics::MetricHistory;
use topology::replica_metrics::RESTARTS;
use topology::{ContainerId, HostId, MetricValue, Timestamp};

use super::Recording;
use super::samples::{Lineage, Sample, SampleReader};
use super::schema::{DeltaPosition, Position};
use super::timeline::Run;
use crate::database::DatabaseError;

/// Maximum number of samples in a [`MetricSeries`].
pub const POINTS_MAX: usize = 500;

/// The thing on a host whose metrics are wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Measured {
    /// The host itself.
    Host,
    /// A container, and before it the containers that it has replaced.
    Container(ContainerId),
    /// All replicas of the workload with this [key](topology::model::workload::Workload::key).
    Workload(u32),
    /// All processes that have had this pid.
    Process(u32),
}

/// The values of one metric over time.
#[derive(Clone, Debug, PartialEq)]
pub struct MetricSeries {
    /// The id of the [`MetricRow`](topology::MetricRow).
    pub id: &'static str,
    /// Oldest first, in the unit of that row. The times are by this peer's clock.
    pub samples: Vec<(Timestamp, f64)>,
}

/// A period in which the samples can have values of a host.
struct Span {
    /// The number of the host's session. `None` if the host has recorded the samples itself.
    session: Option<i64>,
    from: Position,
    to: Position,
}

impl Recording {
    /// The metrics from `from` to `to`. Of other hosts than [`Self::own`], only [`Measured::Host`] has values.
    ///
    /// If the period has more than [`POINTS_MAX`] samples, those between the points are skipped. So a short peak can be missing.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn metrics(
        &self,
        host: &HostId,
        of: &Measured,
        from: Timestamp,
        to: Timestamp,
    ) -> Result<Vec<MetricSeries>, DatabaseError> {
        let points = self.store().query(to, |connection, timeline| {
            let mut spans = Vec::new();
            for period in timeline.periods(from, to) {
                spans.extend(spans_of(connection, host, period.run, period.positions())?);
            }
            spans.retain(|span| span.session.is_none() || *of == Measured::Host);
            choose_points(connection, &spans)
        })?;
        let mut reader = SampleReader::default();
        let mut selector = ContainerSelector::default();
        let mut all = Vec::new();
        // The newest sample is first, because a container leads to its predecessors.
        for (session, point) in points.into_iter().rev() {
            // The recorder can take the lock between two samples.
            all.push(self.store().database.read(|connection| {
                let Some(sample) = reader.read(connection, point)? else { return Ok(Vec::new()) };
                let containers = selector.select(&sample, of);
                Ok(values(&sample, session, of, &containers))
            })?);
        }
        let mut series = Vec::new();
        all.into_iter().rev().flatten().for_each(|value| append(&mut series, value));
        Ok(series)
    }
}

fn spans_of(
    connection: &Connection,
    host: &HostId,
    run: &Run,
    [from, to]: [Position; 2],
) -> rusqlite::Result<Vec<Span>> {
    if run.own == *host {
        return Ok(vec![Span { session: None, from, to }]);
    }
    let sql = "SELECT id, since, until FROM sessions WHERE id >= ? AND id < ? AND peer = ? ORDER BY id";
    let span = |row: &rusqlite::Row<'_>| {
        let (id, since, until): (i64, Position, Option<Position>) = row.try_into()?;
        Ok(Span { session: Some(id - run.start), from: since.max(from), to: until.unwrap_or(to).clamp(0, to) })
    };
    connection.prepare_cached(sql)?.query_map((run.start, run.end(), host.as_str()), span)?.collect()
}

/// At most [`POINTS_MAX`] samples at equal distances, each with the session of its span. The time between the spans does not count.
fn choose_points(connection: &Connection, spans: &[Span]) -> rusqlite::Result<Vec<(Option<i64>, DeltaPosition)>> {
    let length = |span: &Span| (span.to - span.from).saturating_add(1).max(0);
    let step = spans.iter().map(length).fold(0, i64::saturating_add) / POINTS_MAX as i64 + 1;
    let sql = "SELECT position, base FROM samples WHERE position BETWEEN ? AND ? ORDER BY position LIMIT 1";
    let mut statement = connection.prepare_cached(sql)?;
    let mut points = Vec::new();
    let mut skip = 0;
    for span in spans.iter().filter(|span| length(span) > 0) {
        let mut next = span.from + skip;
        while let Some(point) = statement.query_row([next, span.to], DeltaPosition::from_row).optional()? {
            points.push((span.session, point));
            next += ((point.position - next) / step + 1) * step;
        }
        skip = (next - span.to - 1).max(0);
    }
    Ok(points)
}

/// Finds the containers of a chart in samples that go back in time.
#[derive(Default)]
struct ContainerSelector {
    /// That of the wanted container, once a sample has had it.
    wanted: Option<Lineage>,
}

impl ContainerSelector {
    fn select(&mut self, sample: &Sample, of: &Measured) -> Vec<(u64, Lineage)> {
        if matches!(of, Measured::Host | Measured::Process(_)) {
            return Vec::new();
        }
        let mut all: Vec<_> = sample.containers().collect();
        match of {
            Measured::Container(id) => {
                let own = all.iter().find(|(other, _)| *other == id.prefix()).copied();
                self.wanted = own.map(|(_, lineage)| lineage).filter(|lineage| lineage.workload != 0).or(self.wanted);
                let is_predecessor = |(_, other): &(u64, Lineage)| {
                    self.wanted
                        .is_some_and(|wanted| (wanted.workload, wanted.replica) == (other.workload, other.replica))
                };
                all = Vec::from_iter(own.or_else(|| all.into_iter().find(is_predecessor)));
            }
            _ => all.retain(|(_, lineage)| *of == Measured::Workload(lineage.workload as u32)),
        }
        all
    }
}

fn values(sample: &Sample, session: Option<i64>, of: &Measured, containers: &[(u64, Lineage)]) -> Vec<MetricValue> {
    let prefixes = Vec::from_iter(containers.iter().map(|(prefix, _)| *prefix));
    let metrics = || {
        let mut metrics = MetricHistory::default();
        sample.blocks(&Sample::default()).for_each(|block| metrics.push(block));
        metrics
    };
    match of {
        Measured::Host => {
            let summary = session.map_or_else(|| sample.own_summary(), |session| sample.summary(session));
            let disks = session.is_none().then(|| MetricValue::of_disks(&metrics()));
            summary.map(MetricValue::of_host).into_iter().chain(disks).flatten().collect()
        }
        Measured::Container(_) | Measured::Workload(_) if containers.is_empty() => Vec::new(),
        Measured::Container(_) => MetricValue::of_containers(&prefixes, &metrics()),
        Measured::Workload(_) => {
            let value = containers.iter().map(|(_, lineage)| lineage.restarts as f64).sum();
            let restarts = MetricValue { id: RESTARTS, at: sample.containers_at(), value };
            [MetricValue::of_containers(&prefixes, &metrics()), vec![restarts]].concat()
        }
        Measured::Process(pid) => MetricValue::of_process(*pid, &metrics()),
    }
}

/// Adds a value to its series, unless an earlier sample had the same reading.
fn append(all: &mut Vec<MetricSeries>, MetricValue { id, at, value }: MetricValue) {
    match all.iter_mut().find(|series| series.id == id) {
        Some(series) if series.samples.last().is_some_and(|(last, _)| *last >= at) => {}
        Some(series) => series.samples.push((at, value)),
        None => all.push(MetricSeries { id, samples: vec![(at, value)] }),
    }
}
