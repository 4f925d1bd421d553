//! Measures the recording with synthetic hosts: the time for past maps, the cost of recording, and the bytes per day.
//!
//! Usage: `bench-history [HOSTS [MINUTES]]`. The mesh has 50 hosts by default. The bytes per day are projected from 120 minutes.
#![allow(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::recording::{Direction, Moment, Recording, Replay};
use topology::cluster::ClusterWriter;
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::Fact;
use topology::model::graph::FactChange;
use topology::model::metrics::{MetricBlock, MetricSummary};
use topology::{Timestamp, View, ViewKind, ViewOptions};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const START: Timestamp = Timestamp(1_800_000_000_000);

/// The probes of a host report every two seconds.
const ROUNDS_PER_MINUTE: u32 = 30;
const ROUND_MS: u64 = 2000;

/// A peer observes its cluster at most ten times a second.
const OBSERVATIONS_PER_ROUND: u32 = 20;

/// The rate of changes of a host.
#[derive(Clone, Copy)]
struct Load {
    name: &'static str,
    /// 26 of its 511 facts change once in so many rounds.
    churn_rounds: u32,
    /// One of so many containers, processes and flows has new metric values in each round.
    active_rows: usize,
}

const QUIET: Load = Load { name: "quiet", churn_rounds: 5 * ROUNDS_PER_MINUTE, active_rows: 10 };
const BUSY: Load = Load { name: "busy", churn_rounds: 1, active_rows: 1 };

fn main() -> Result {
    let argument = |position, default| std::env::args().nth(position).map_or(Ok(default), |text| text.parse());
    let hosts = argument(1, 50)?;
    let minutes = argument(2, 120)?;
    let directory = tempfile::tempdir()?;

    println!("{hosts} busy hosts for 12 minutes");
    let recording = record(directory.path().join("mesh.db"), hosts, BUSY, 12)?;
    measure_replay(&Arc::new(recording))?;

    for load in [QUIET, BUSY] {
        println!("one {} host for {minutes} minutes", load.name);
        let bytes = |name: &str, minutes| -> Result<u64> {
            let path = directory.path().join(format!("{}-{name}.db", load.name));
            // When the recording is dropped, SQLite moves its log into the file.
            drop(record(path.clone(), 1, load, minutes)?);
            Ok(path.metadata()?.len())
        };
        let growth = bytes("full", minutes)?.saturating_sub(bytes("empty", 0)?);
        println!("  {:.1} MB per day", growth as f64 / 1e6 * 24.0 * 60.0 / f64::from(minutes));
    }
    Ok(())
}

/// Records a mesh, and prints the cost. The first host is the own one.
fn record(path: PathBuf, count: u32, load: Load, minutes: u32) -> Result<Recording> {
    let hosts: Vec<_> = (0..count).map(|number| SyntheticHost::new(number, count)).collect();
    let recording = Recording::new(path, 256 << 20, hosts[0].peer());
    let mut writer = ClusterWriter::default();
    hosts.iter().for_each(|host| writer.apply(&host.peer(), host.changes()));
    recording.observe(START, &writer.cluster());
    recording.commit(START)?;

    let mut observations = Times::default();
    let mut commits = Times::default();
    let mut random = Random(1);
    for round in 1..=minutes * ROUNDS_PER_MINUTE {
        let mut now = Timestamp(START.0 + u64::from(round) * ROUND_MS);
        writer.add_metrics(&hosts[0].peer(), metrics(hosts[0], now, load, &mut random));
        for hosts in hosts.chunks(count.div_ceil(OBSERVATIONS_PER_ROUND) as usize) {
            hosts.iter().for_each(|host| writer.apply(&host.peer(), changes(*host, round, now, load, &mut random)));
            let cluster = writer.cluster();
            observations.measure(|| recording.observe(now, &cluster));
            now.0 += ROUND_MS / u64::from(OBSERVATIONS_PER_ROUND) - 1;
        }
        recording.observe(now, &writer.cluster());
        if round % 2 == 0 {
            commits.measure(|| recording.commit(now))?;
        }
    }
    if minutes > 0 {
        let share = |times: &Times| 100.0 * times.0.iter().sum::<Duration>().as_secs_f64() / 60.0 / f64::from(minutes);
        println!("  observe: {}, {:.3} % of the time", observations.summary(), share(&observations));
        println!("  commit, with the wait for the disk: {}, {:.3} % of the time", commits.summary(), share(&commits));
    }
    Ok(recording)
}

fn changes(host: SyntheticHost, round: u32, at: Timestamp, load: Load, random: &mut Random) -> Vec<FactChange> {
    let mut changes =
        if round.is_multiple_of(load.churn_rounds) { host.churn(round / load.churn_rounds) } else { Vec::new() };
    if round.is_multiple_of(ROUNDS_PER_MINUTE / 2) {
        let cpu = random.below(10_000);
        let memory_kib = random.below(1 << 22).into();
        let load1 = random.below(800);
        changes.push(FactChange::put(Fact::Summary(MetricSummary { at, cpu, memory_kib, load1 })));
    }
    changes
}

/// The metrics of a host, with random values in the active rows.
fn metrics(host: SyntheticHost, now: Timestamp, load: Load, random: &mut Random) -> Vec<MetricBlock> {
    let mut blocks = host.metrics(START);
    for block in &mut blocks {
        match block {
            MetricBlock::Host(it) => (it.at, it.cpu, it.load1) = (now, random.below(10_000), random.below(800)),
            MetricBlock::Containers(it) => {
                let rows = it.containers.len();
                (it.at, it.cpu, it.memory_kib) = (now, random.column(rows, load, 500), random.column(rows, load, 4096));
            }
            MetricBlock::Processes(it) => {
                let rows = it.pids.len();
                (it.at, it.cpu, it.memory_kib) = (now, random.column(rows, load, 500), random.column(rows, load, 4096));
            }
            MetricBlock::Limits(_) => {}
            MetricBlock::Flows(it) => {
                let rows = it.serials.len();
                (it.sent, it.received) = (random.column(rows, load, 1000), random.column(rows, load, 1000));
                (it.at, it.rtt) = (now, random.column(rows, load, 100));
            }
        }
    }
    blocks
}

/// Measures moments over five minutes, so that some of them are just before a snapshot.
fn measure_replay(recording: &Arc<Recording>) -> Result {
    let kind = ViewKind::Containers;
    let mut first = Times::default();
    let mut at = Timestamp(START.0 + 6 * 60_000);
    let new_viewer = || (Replay::new(recording.clone()), View::new(kind, ViewOptions::defaults(kind)));
    for step in 0..30 {
        first.measure(|| {
            let (mut replay, mut view) = new_viewer();
            show(&mut replay, &mut view, Timestamp(at.0 + step * 10_100)).map(|_| (replay, view))
        })?;
    }
    println!("  first past map: {} (limit: 100 ms for 50 hosts)", first.summary());

    let (mut replay, mut view) = new_viewer();
    let mut shown = show(&mut replay, &mut view, at)?;
    for (name, direction) in [("next", Direction::Later), ("previous", Direction::Earlier)] {
        let mut times = Times::default();
        for _ in 0..100 {
            let next = times.measure(|| -> Result<_> {
                at = recording.nearest_change(at, direction, kind)?.ok_or("there is no further change")?;
                show(&mut replay, &mut view, at)
            })?;
            // A peer also frees the previous moment after its response.
            drop(std::mem::replace(&mut shown, next));
        }
        println!("  {name} change: {} (limit: 16 ms)", times.summary());
    }
    Ok(())
}

/// Moves a replay and its view, as a peer does for a request.
fn show(replay: &mut Replay, view: &mut View, at: Timestamp) -> Result<Moment> {
    let threads = replay.threads().clone();
    Ok(threads.run(|| replay.go_to(at).inspect(|moment| drop(view.update(&moment.cluster))))?)
}

#[derive(Default)]
struct Times(Vec<Duration>);

impl Times {
    fn measure<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let result = work();
        self.0.push(start.elapsed());
        result
    }

    fn summary(&self) -> String {
        let mut sorted = self.0.clone();
        sorted.sort();
        format!("median {:.1?}, maximum {:.1?}", sorted[sorted.len() / 2], sorted[sorted.len() - 1])
    }
}

/// A linear congruential generator with Knuth's constants.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u32) -> u32 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 32) as u32 % limit
    }

    /// Random values in the active rows, and zero in the others.
    fn column<T: From<u32>>(&mut self, rows: usize, load: Load, limit: u32) -> Vec<T> {
        (0..rows).map(|row| if row % load.active_rows == 0 { self.below(limit) } else { 0 }.into()).collect()
    }
}
