//! Charts of the past, from the stored samples.

use rusqlite::{Connection, OptionalExtension as _};
use topology::model::metrics::MetricHistory;
use topology::{ContainerId, HostId, MetricValue, Timestamp};

use super::Recording;
use super::samples::{Sample, SampleReader};
use super::schema::{Based, Position};
use super::timeline::Run;
use crate::database::DatabaseError;

/// Maximum number of samples in a [`MetricSeries`].
pub const POINTS_MAX: usize = 500;

/// The thing on a host whose metrics are wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Measured {
    /// The host itself.
    Host,
    /// A container.
    Container(ContainerId),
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
    /// The number of the host's stay. `None` if the host has recorded the samples itself.
    stay: Option<i64>,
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
            spans.retain(|span| span.stay.is_none() || *of == Measured::Host);
            choose_points(connection, &spans)
        })?;
        let mut reader = SampleReader::default();
        let mut series = Vec::new();
        for (stay, point) in points {
            // The recorder can take the lock between two samples.
            let Some(sample) = self.store().database.read(|connection| reader.read(connection, point))? else {
                continue;
            };
            values(&sample, stay, of).into_iter().for_each(|value| append(&mut series, value));
        }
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
        return Ok(vec![Span { stay: None, from, to }]);
    }
    let sql = "SELECT id, since, until FROM stays WHERE id >= ? AND id < ? AND peer = ? ORDER BY id";
    let span = |row: &rusqlite::Row<'_>| {
        let (id, since, until): (i64, Position, Option<Position>) = row.try_into()?;
        Ok(Span { stay: Some(id - run.start), from: since.max(from), to: until.unwrap_or(to).clamp(0, to) })
    };
    connection.prepare_cached(sql)?.query_map((run.start, run.end(), host.as_str()), span)?.collect()
}

/// At most [`POINTS_MAX`] samples at equal distances, each with the stay of its span. The time between the spans does not count.
fn choose_points(connection: &Connection, spans: &[Span]) -> rusqlite::Result<Vec<(Option<i64>, Based)>> {
    let length = |span: &Span| (span.to - span.from).saturating_add(1).max(0);
    let step = spans.iter().map(length).fold(0, i64::saturating_add) / POINTS_MAX as i64 + 1;
    let sql = "SELECT position, base FROM samples WHERE position BETWEEN ? AND ? ORDER BY position LIMIT 1";
    let mut statement = connection.prepare_cached(sql)?;
    let mut points = Vec::new();
    let mut skip = 0;
    for span in spans.iter().filter(|span| length(span) > 0) {
        let mut next = span.from + skip;
        while let Some(point) = statement.query_row([next, span.to], Based::from_row).optional()? {
            points.push((span.stay, point));
            next += ((point.position - next) / step + 1) * step;
        }
        skip = (next - span.to - 1).max(0);
    }
    Ok(points)
}

fn values(sample: &Sample, stay: Option<i64>, of: &Measured) -> Vec<MetricValue> {
    let metrics = || {
        let mut metrics = MetricHistory::default();
        sample.blocks(&Sample::default()).for_each(|block| metrics.push(block));
        metrics
    };
    match of {
        Measured::Host => {
            let summary = stay.map_or_else(|| sample.own_summary(), |stay| sample.summary(stay));
            summary.map(MetricValue::of_host).unwrap_or_default()
        }
        Measured::Container(id) => MetricValue::of_container(id, &metrics()),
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
