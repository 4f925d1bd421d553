//! A sample has the newest metrics of the own host and the summaries of all other hosts. One is stored every 15 seconds.
//!
//! Every twentieth sample is a full one. The others are differences to the last full one, so any sample needs at most two rows.

use std::collections::HashMap;

use rusqlite::{Connection, OptionalExtension as _};
use topology::Timestamp;
use topology::cluster::HostEntry;
use topology::model::graph::HostGraph;
use topology::model::metrics::{
    ContainerMetrics, DiskMetrics, FlowMetrics, Histogram, HostMetrics, MetricBlock, MetricHistory, MetricSummary,
    ProcessMetrics, Quantized, RequestCounts, RequestProtocol, RequestSample,
};
use topology::model::text::stable_hash;
use topology::model::workload::{Workload, is_sandbox, replica_name};

use super::metric_table::MetricTable;
use super::pending::{PendingRun, Row};
use super::schema::{DeltaPosition, Offset, Position};
use crate::bytes::{self, Reader, Unpacker};

/// Time between two samples, in milliseconds.
const SAMPLE_INTERVAL_MS: i64 = 15_000;

/// Time between two full samples, in milliseconds.
const FULL_INTERVAL_MS: i64 = 20 * SAMPLE_INTERVAL_MS;

/// Number of samples in the cluster of a moment. They cover two minutes.
const RECENT_SAMPLES: i64 = 9;

/// Maximum size of a decompressed sample. The probe's limits keep real samples far smaller.
const SAMPLE_BYTES_MAX: usize = 2 << 20;

/// The first of the columns with the [`Lineage`] of a container.
const LINEAGE_COLUMN: usize = 10;

/// Connects the rows of a container with those of its predecessors. All fields are 0 for a row that belongs to no workload.
#[derive(Clone, Copy, Default)]
pub(super) struct Lineage {
    /// The [key](Workload::key) of its workload.
    pub(super) workload: u64,
    /// A hash of its [name among the replicas](replica_name).
    pub(super) replica: u64,
    pub(super) restarts: u64,
}

impl Lineage {
    /// The lineage of the containers of a host, by the prefixes of their IDs.
    fn of_all(graph: &HostGraph) -> HashMap<u64, Self> {
        let of_workloads =
            graph.containers.values().filter(|container| !container.is_system_unit() && !is_sandbox(container));
        let named = of_workloads.filter(|container| !container.name.is_empty());
        let lineages = named.map(|container| {
            let workload = Workload::of(container).key().into();
            let replica = stable_hash(&replica_name(container)) >> 32;
            (container.id.prefix(), Self { workload, replica, restarts: container.restart_count })
        });
        lineages.collect()
    }
}

/// The metric values of one time.
#[derive(Default)]
pub(super) struct Sample {
    /// Has one row.
    host: MetricTable,
    containers: MetricTable,
    processes: MetricTable,
    flows: MetricTable,
    /// The keys are the numbers of the sessions. The times are by this peer's clock.
    summaries: MetricTable,
}

impl Sample {
    /// `others` are the other hosts with the numbers of their sessions.
    pub(super) fn of<'a>(own: Option<&HostEntry>, others: impl Iterator<Item = (i64, &'a HostEntry)>) -> Self {
        let (containers, processes, flows) = own.map_or_default(|own| own.metrics.newest());
        let summary =
            |host: &HostEntry| host.summary.map(|summary| MetricSummary { at: host.clock.ours(summary.at), ..summary });
        let host = own.and_then(|own| own.metrics.host().next_back());
        Self {
            host: host.map_or_else(|| summary_table([].into_iter()), host_table),
            containers: containers.zip(own).map_or_default(|(block, own)| container_table(block, &own.graph)),
            processes: processes.map_or_default(process_table),
            flows: flows.map_or_default(flow_table),
            summaries: summary_table(
                others.filter_map(|(session, host)| Some((session.cast_unsigned(), summary(host)?))),
            ),
        }
    }

    /// The values of the own host itself.
    pub(super) fn own_summary(&self) -> Option<MetricSummary> {
        summary_in(&self.host, 0)
    }

    /// The summary of another host, by the number of its session.
    pub(super) fn summary(&self, session: i64) -> Option<MetricSummary> {
        summary_in(&self.summaries, session.cast_unsigned())
    }

    /// When the values of the containers were read.
    pub(super) fn containers_at(&self) -> Timestamp {
        Timestamp(self.containers.at)
    }

    /// The containers that have values, by the prefixes of their IDs.
    pub(super) fn containers(&self) -> impl Iterator<Item = (u64, Lineage)> {
        let table = &self.containers;
        let lineage = |row| {
            let [workload, replica, restarts] = [0, 1, 2].map(|at| table.value(LINEAGE_COLUMN + at, Some(row)));
            Lineage { workload, replica, restarts }
        };
        table.keys.iter().copied().zip((0..).map(lineage))
    }

    /// The blocks of the own host, except those that were read at the same time as in `earlier`.
    pub(super) fn blocks(&self, earlier: &Self) -> impl Iterator<Item = MetricBlock> {
        let host = self.own_summary().filter(|_| self.host != earlier.host).map(|summary| {
            let MetricSummary { at, cpu, memory_kib, load1 } = summary;
            MetricBlock::Host(HostMetrics {
                at,
                cpu,
                memory_kib,
                load1,
                disks: disks_in(&self.host),
                ..HostMetrics::default()
            })
        });
        let block = |table: &MetricTable, earlier: &MetricTable, convert: fn(&MetricTable) -> MetricBlock| {
            (table.at != 0 && table.at != earlier.at).then(|| convert(table))
        };
        let containers = block(&self.containers, &earlier.containers, container_block);
        let processes = block(&self.processes, &earlier.processes, process_block);
        [host, containers, processes, block(&self.flows, &earlier.flows, flow_block)].into_iter().flatten()
    }

    fn tables(&self) -> [&MetricTable; 5] {
        [&self.host, &self.containers, &self.processes, &self.flows, &self.summaries]
    }

    fn encode(&self, base: &Self) -> Vec<u8> {
        let mut plain = Vec::new();
        self.tables().into_iter().zip(base.tables()).for_each(|(table, base)| table.encode(base, &mut plain));
        bytes::pack(&plain)
    }

    fn decode(packed: &[u8], base: &Self) -> Option<Self> {
        let plain = Unpacker::new(SAMPLE_BYTES_MAX).unpack(packed)?;
        let mut reader = Reader(&plain);
        let [host, containers, processes, flows, summaries] =
            base.tables().map(|table| MetricTable::decode(table, &mut reader));
        Some(Self { host: host?, containers: containers?, processes: processes?, flows: flows?, summaries: summaries? })
    }
}

/// Turns the samples of a run into rows.
#[derive(Default)]
pub(super) struct SampleWriter {
    due: Offset,
    /// The last full sample.
    full: Option<(Offset, Sample)>,
}

impl SampleWriter {
    pub(super) fn is_due(&self, run: &PendingRun) -> bool {
        run.last >= self.due
    }

    /// Adds a sample at the current time of the run, unless it is empty.
    pub(super) fn add(&mut self, run: &mut PendingRun, sample: Sample) {
        if sample.tables().iter().all(|table| table.keys.is_empty()) {
            return;
        }
        let offset = run.last;
        self.due = (offset / SAMPLE_INTERVAL_MS + 1) * SAMPLE_INTERVAL_MS;
        // At the start of a run, the first sample lacks the blocks of the slower probes.
        let is_base = |(full, _): &&(Offset, Sample)| offset - full < FULL_INTERVAL_MS && *full >= SAMPLE_INTERVAL_MS;
        if let Some((base, full)) = self.full.as_ref().filter(is_base) {
            run.push(Row::Sample { offset, base: *base, metrics: sample.encode(full) });
        } else {
            run.push(Row::Sample { offset, base: offset, metrics: sample.encode(&Sample::default()) });
            self.full = Some((offset, sample));
        }
    }
}

/// The samples for the cluster at the position `at` of the run that begins at `start`, oldest first.
pub(super) fn recent(connection: &Connection, start: Position, at: Position) -> rusqlite::Result<Vec<DeltaPosition>> {
    let sql = "SELECT position, base FROM samples WHERE position BETWEEN ? AND ? ORDER BY position DESC LIMIT ?";
    let mut statement = connection.prepare_cached(sql)?;
    let mut samples: Vec<_> =
        statement.query_map([start, at, RECENT_SAMPLES], DeltaPosition::from_row)?.collect::<Result<_, _>>()?;
    samples.reverse();
    Ok(samples)
}

/// Reads samples. It keeps the last full one, because the next sample often needs it too.
#[derive(Default)]
pub(super) struct SampleReader {
    full: Option<(Position, Sample)>,
}

impl SampleReader {
    /// `None` if a row is missing or malformed.
    pub(super) fn read(&mut self, connection: &Connection, sample: DeltaPosition) -> rusqlite::Result<Option<Sample>> {
        let read = |position: Position, base: &Sample| -> rusqlite::Result<Option<Sample>> {
            let mut statement = connection.prepare_cached("SELECT metrics FROM samples WHERE position = ?")?;
            let packed: Option<Vec<u8>> = statement.query_row([position], |row| row.get(0)).optional()?;
            Ok(packed.and_then(|packed| Sample::decode(&packed, base)))
        };
        if sample.base == sample.position {
            return read(sample.position, &Sample::default());
        }
        if self.full.as_ref().is_none_or(|(position, _)| *position != sample.base) {
            self.full = read(sample.base, &Sample::default())?.map(|full| (sample.base, full));
        }
        self.full.as_ref().map_or(Ok(None), |(_, full)| read(sample.position, full))
    }

    /// The metrics of the own host in some samples.
    pub(super) fn history(
        &mut self,
        connection: &Connection,
        samples: &[DeltaPosition],
    ) -> rusqlite::Result<MetricHistory> {
        let mut history = MetricHistory::default();
        let mut earlier = Sample::default();
        for sample in samples {
            let Some(sample) = self.read(connection, *sample)? else { continue };
            sample.blocks(&earlier).for_each(|block| history.push(block));
            earlier = sample;
        }
        Ok(history)
    }
}

fn summary_table(summaries: impl Iterator<Item = (u64, MetricSummary)>) -> MetricTable {
    let (keys, rows): (Vec<_>, Vec<_>) = summaries
        .map(|(key, summary)| (key, [summary.at.0, summary.cpu.into(), summary.memory_kib, summary.load1.into()]))
        .unzip();
    MetricTable::new(0, &keys, &[0, 1, 2, 3].map(|column| rows.iter().map(|row| row[column]).collect()))
}

/// The columns of a summary, and then those of the disks. The used space is stored plus 1, so that 0 means unknown.
fn host_table(HostMetrics { at, cpu, memory_kib, load1, disks, .. }: &HostMetrics) -> MetricTable {
    let used = disks.used.map_or(0, |used| u64::from(used) + 1);
    let row = [at.0, (*cpu).into(), *memory_kib, (*load1).into(), used, disks.read.0.into(), disks.written.0.into()];
    MetricTable::new(0, &[0], &row.map(|value| vec![value]))
}

fn disks_in(host: &MetricTable) -> DiskMetrics {
    let [used, read, written] = [4, 5, 6].map(|column| host.value(column, Some(0)));
    DiskMetrics { used: (used as u32).checked_sub(1), read: Quantized(read as u16), written: Quantized(written as u16) }
}

fn summary_in(table: &MetricTable, key: u64) -> Option<MetricSummary> {
    let row = table.keys.binary_search(&key).ok()?;
    let [at, cpu, memory_kib, load1] = [0, 1, 2, 3].map(|column| table.value(column, Some(row)));
    Some(MetricSummary { at: Timestamp(at), cpu: cpu as u32, memory_kib, load1: load1 as u32 })
}

fn container_table(block: &ContainerMetrics, graph: &HostGraph) -> MetricTable {
    let ContainerMetrics { at, containers, cpu, memory_kib, memory_max_kib, .. } = block;
    let rates = block.rates().map(|column| column.iter().map(|rate| rate.0.into()).collect());
    let mut columns = Vec::from_iter([widen(cpu), memory_kib.clone(), memory_max_kib.clone()].into_iter().chain(rates));
    let lineages = Lineage::of_all(graph);
    let column = |field: fn(&Lineage) -> u64| containers.iter().map(|id| lineages.get(id).map_or(0, field)).collect();
    columns.extend([column(|row| row.workload), column(|row| row.replica), column(|row| row.restarts)]);
    MetricTable::new(at.0, containers, &columns)
}

fn container_block(table: &MetricTable) -> MetricBlock {
    let rates = |column| table.column(column).iter().map(|code| Quantized(*code as u16)).collect();
    MetricBlock::Containers(ContainerMetrics {
        at: Timestamp(table.at),
        containers: table.keys.clone(),
        cpu: narrow(table.column(0)),
        memory_kib: table.column(1).into(),
        memory_max_kib: table.column(2).into(),
        network_received: rates(3),
        network_sent: rates(4),
        disk_read: rates(5),
        disk_written: rates(6),
        request_rate: rates(7),
        request_errors: rates(8),
        request_latency: rates(9),
    })
}

fn process_table(block: &ProcessMetrics) -> MetricTable {
    let ProcessMetrics { at, pids, cpu, memory_kib, open_files } = block;
    MetricTable::new(at.0, &widen(pids), &[widen(cpu), memory_kib.clone(), widen(open_files)])
}

fn process_block(table: &MetricTable) -> MetricBlock {
    MetricBlock::Processes(ProcessMetrics {
        at: Timestamp(table.at),
        pids: narrow(&table.keys),
        cpu: narrow(table.column(0)),
        memory_kib: table.column(1).into(),
        open_files: narrow(table.column(2)),
    })
}

/// The first of the columns of [`request_row`].
const REQUEST_COLUMN: usize = 8;

/// A row keeps the figures that people see, but no totals. It has only zeros if the flow has no requests.
fn request_row(sample: &RequestSample) -> [u64; 6] {
    let figures = sample.metrics();
    let rates = sample.rates();
    let protocol = sample.protocol as u64 + 1;
    let [p50, p99] = [figures.p50_micros, figures.p99_micros].map(|micros| micros.map_or_default(Quantized::new));
    let [rate, errors, p50, p95, p99] = [rates.rate, rates.errors, p50, rates.latency, p99].map(|rate| rate.0.into());
    [protocol, rate, errors, p50, p95, p99]
}

/// Makes up counts with the figures of a row.
fn request_sample([protocol, values @ ..]: [u64; 6]) -> Option<RequestSample> {
    let protocol = RequestProtocol::from_number(u8::try_from(protocol.checked_sub(1)?).ok()?)?;
    let [rate, errors, p50, p95, p99] = values.map(|code| Quantized(code as u16).value());
    // So that the sum of several flows weighs each by its rate.
    let weight = (rate.unwrap_or(0) / 100).clamp(1, 20_000) as u32;
    let durations = [(p50, 9000), (p95, 700), (p99, 300)].into_iter();
    let recent = RequestCounts {
        responses: 10_000 * weight,
        checked: errors.map_or(0, |_| 10_000 * weight),
        server_errors: errors.unwrap_or(0).min(10_000) as u32 * weight,
        latency: Histogram::of(durations.filter_map(|(micros, count)| Some((micros?, count * weight)))),
        ..RequestCounts::default()
    };
    Some(RequestSample { protocol, recent, rate: rate.unwrap_or(0), ..RequestSample::default() })
}

/// The column of a counter. The first counter is older than the columns 5 to 13.
fn counter_column(counter: usize) -> usize {
    if counter == 0 { 4 } else { 13 + counter }
}

fn flow_table(block: &FlowMetrics) -> MetricTable {
    let mut columns =
        [&block.open, &block.ended, &block.opened, &block.rtt, &block.idle].map(|column| widen(column)).to_vec();
    columns.extend([block.sent.clone(), block.received.clone()]);
    let rows: HashMap<u32, [u64; 6]> =
        block.requests.iter().map(|(serial, requests)| (*serial, request_row(requests))).collect();
    let serials = if rows.is_empty() { &[][..] } else { &block.serials };
    columns.extend((0..6).map(|at| serials.iter().map(|serial| rows.get(serial).map_or(0, |row| row[at])).collect()));
    block.counters().values().enumerate().for_each(|(at, values)| columns.insert(counter_column(at), widen(values)));
    MetricTable::new(block.at.0, &widen(&block.serials), &columns)
}

fn flow_block(table: &MetricTable) -> MetricBlock {
    let [open, ended, opened, rtt, idle] = [0, 1, 2, 3, 5].map(|column| narrow(table.column(column)));
    let at = Timestamp(table.at);
    let serials = narrow(&table.keys);
    let sent = table.column(6).into();
    let received = table.column(7).into();
    let mut block =
        FlowMetrics { at, serials, open, ended, opened, sent, received, rtt, idle, ..FlowMetrics::default() };
    block
        .counters_mut()
        .values()
        .enumerate()
        .for_each(|(at, values)| *values = narrow(table.column(counter_column(at))));
    let row = |row| request_sample(std::array::from_fn(|at| table.value(REQUEST_COLUMN + at, Some(row))));
    block.requests = block.serials.iter().enumerate().filter_map(|(at, serial)| Some((*serial, row(at)?))).collect();
    MetricBlock::Flows(block)
}

fn widen(column: &[u32]) -> Vec<u64> {
    column.iter().copied().map(u64::from).collect()
}

fn narrow(column: &[u64]) -> Vec<u32> {
    column.iter().map(|value| *value as u32).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_of_requests_are_stored_and_can_be_added() {
        let latency = Histogram::of([(1000, 54_000), (90_000, 6000)]);
        let recent = RequestCounts {
            responses: 60_000,
            checked: 60_000,
            server_errors: 600,
            latency,
            ..RequestCounts::default()
        };
        let sample =
            RequestSample { protocol: RequestProtocol::Redis, recent, rate: 400_000, ..RequestSample::default() };
        let block = FlowMetrics { serials: vec![1, 2], requests: vec![(2, sample)], ..FlowMetrics::default() };
        let MetricBlock::Flows(FlowMetrics { requests, .. }) = flow_block(&flow_table(&block)) else {
            panic!("no flows")
        };
        let [(2, stored)] = &requests[..] else { panic!("{requests:?}") };
        let mut sum = stored.clone();
        (1..10).for_each(|_| sum.add(stored));
        let found = sum.metrics();
        assert_eq!(
            (found.protocol, found.rate, found.error_percent),
            (RequestProtocol::Redis, Some(40_000.0), Some(1.0))
        );
        assert!(found.p95_micros.is_some_and(|micros| micros.abs_diff(90_000) < 9000), "{found:?}");
    }
}
