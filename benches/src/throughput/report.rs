//! The results of all scenarios, as tables for people and as JSON.

use std::fmt::Write as _;
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::workload::RoundSize;
use super::{Alternative, Measurement, Receiver, Scenario, Stage, Workload, median_of};

/// Width of the first column.
const NAME_CHARS: usize = 28;

/// Width of the other columns.
const CELL_CHARS: usize = 11;

/// The name of the processor and of the system.
#[must_use]
pub fn machine() -> String {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let cpus = read("/proc/cpuinfo");
    let model = cpus.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let has_sha = cpus.split_whitespace().any(|flag| matches!(flag, "sha_ni" | "sha2"));
    format!(
        "{} ({}, {} SHA instructions), Linux {}. Each row uses one core.",
        model.map_or("unknown processor", |(_, name)| name),
        std::env::consts::ARCH,
        if has_sha { "with" } else { "without" },
        read("/proc/sys/kernel/osrelease").trim(),
    )
}

/// All measurements of one scenario. Each is the mean of a round, in the pass with the median time.
#[derive(Debug)]
pub struct ScenarioResult {
    pub(super) name: String,
    pub(super) size: RoundSize,
    /// In the order of [`Alternative::STORES`].
    pub(super) stores: [Measurement; 4],
    /// In the order of [`Alternative::READERS`].
    pub(super) readers: [Measurement; 3],
    /// The whole way from frames to the cluster.
    pub(super) peer: Measurement,
}

impl ScenarioResult {
    /// Measures a scenario. This takes at least a second.
    #[must_use]
    pub fn measure(scenario: Scenario) -> ScenarioResult {
        let workload = Workload::of(scenario);
        let measure = |alternative: Alternative| median_of(|| alternative.measure(&workload));
        ScenarioResult {
            name: scenario.name(),
            size: workload.round_size(),
            stores: Alternative::STORES.map(measure),
            readers: Alternative::READERS.map(measure),
            peer: median_of(|| Receiver::measure(&workload)),
        }
    }

    fn keys_per_second(&self, measured: &Measurement) -> String {
        scaled(self.size.keys as f64 / measured.time.as_secs_f64(), [" ", " k", " M", " G"])
    }

    fn to_json(&self) -> Value {
        let cost =
            |cost: &Measurement| json!({ "seconds": cost.time.as_secs_f64(), "bytes_per_host": cost.bytes_per_host });
        let by_name = |names: &[Alternative], costs: &[Measurement]| -> Map<_, _> {
            names.iter().zip(costs).map(|(name, measurement)| (name.name().to_owned(), cost(measurement))).collect()
        };
        let stages = Stage::ALL.iter().zip(self.peer.stages.into_iter().flatten());
        let stages: Map<_, _> = stages.map(|(stage, time)| (stage.name().into(), time.as_secs_f64().into())).collect();
        json!({
            "name": self.name,
            "keys": self.size.keys,
            "received_bytes": self.size.received_bytes,
            "plain_bytes": self.size.plain_bytes,
            "merge": by_name(&Alternative::STORES, &self.stores),
            "peer": cost(&self.peer),
            "cpu_seconds": self.peer.cpu_time.map(|time| time.as_secs_f64()),
            "stage_seconds": stages,
            "read": by_name(&Alternative::READERS, &self.readers),
        })
    }
}

/// The results as one JSON object. `views` is the time to render all views from scratch.
#[must_use]
pub fn json(results: &[ScenarioResult], views: Duration) -> Value {
    let scenarios: Vec<Value> = results.iter().map(ScenarioResult::to_json).collect();
    json!({ "machine": machine(), "scenarios": scenarios, "views_seconds": views.as_secs_f64() })
}

/// The main results in three lines. `results` must have all scenarios.
#[must_use]
pub fn summary(results: &[ScenarioResult]) -> String {
    let row = |scenario: Scenario| results.iter().find(|row| row.name == scenario.name()).expect("all scenarios");
    let real = (row(Scenario::Labs).peer.time.as_secs_f64().recip() / 100.0).round() * 100.0;
    let against_crdts = |ours: Alternative| {
        let ratios = results.iter().map(|ScenarioResult { stores, .. }| {
            stores[Alternative::CrdtsMap as usize].time.div_duration_f64(stores[ours as usize].time)
        });
        format!("{:.1} to {:.1}", ratios.clone().fold(f64::INFINITY, f64::min), ratios.fold(0.0, f64::max))
    };
    let join = row(Scenario::Join { hosts: 1000, reports: 1 }).peer;
    format!(
        "One core verifies {real} changes per second and puts them on the map, such as the start of a container. 1,000 hosts at rest send 33.\n\
         A new peer computes the map of 1,000 synthetic hosts in {}, and uses {} of CPU time for it.\n\
         Our replicated map (a CRDT) merges {} times as fast as the Map of the crate crdts, and {} times without the hashes for signatures.",
        time(join.time),
        time(join.cpu_time.unwrap_or_default()),
        against_crdts(Alternative::Replica),
        against_crdts(Alternative::ReplicaWithoutHash),
    )
}

/// The results as three tables.
#[must_use]
pub fn tables(results: &[ScenarioResult]) -> String {
    let table = |title: &str, columns: &[&str], cells: &dyn Fn(&ScenarioResult) -> Vec<String>| {
        let header = line("", columns.iter().map(ToString::to_string));
        let rows: Vec<String> = results.iter().map(|result| line(&result.name, cells(result))).collect();
        format!("{title}\n{header}\n{}", rows.join("\n"))
    };
    let memory = |measurement: &Measurement| measurement.bytes_per_host.map_or_default(bytes);
    let stores = Alternative::STORES.map(Alternative::name);
    let with_memory = [Alternative::Replica, Alternative::CrdtsMap, Alternative::HashMap];
    let merge = table(
        "1. The CRDT merge alone, with and without its hashes, beside two maps that compute none: time, then memory per host",
        &[&["keys"], &stores[..], &with_memory.map(Alternative::name)[..]].concat(),
        &|row| {
            let times = row.stores.map(|cost| time(cost.time));
            let sizes = with_memory.map(|store| memory(&row.stores[store as usize]));
            [&[row.size.keys.to_string()], &times[..], &sizes[..]].concat()
        },
    );
    let peer = table(
        "2. The whole way from received frames to the map, and the time of each stage",
        &[&["received", "heap/host", "keys/s", "time"], &Stage::ALL.map(Stage::name)[..]].concat(),
        &|row| {
            let totals = [
                bytes(row.size.received_bytes),
                memory(&row.peer),
                row.keys_per_second(&row.peer),
                time(row.peer.time),
            ];
            totals.into_iter().chain(row.peer.stages.into_iter().flatten().map(time)).collect()
        },
    );
    let read = table(
        "3. For scale: the time to read the same keys and values once",
        &[&["bytes"], &Alternative::READERS.map(Alternative::name)[..]].concat(),
        &|row| [&[bytes(row.size.plain_bytes)], &row.readers.map(|cost| time(cost.time))[..]].concat(),
    );
    [merge, peer, read].join("\n\n")
}

/// A line with a name, and cells that are aligned to the right.
pub fn line(name: &str, cells: impl IntoIterator<Item = String>) -> String {
    let mut line = format!("{name:NAME_CHARS$}");
    for cell in cells {
        write!(line, "{:>CELL_CHARS$}", cell.trim_end()).expect("writing to memory does not fail");
    }
    line.trim_end().to_owned()
}

/// A time with three digits and a unit.
#[must_use]
pub fn time(time: Duration) -> String {
    scaled(time.as_secs_f64() * 1e9, [" ns", " µs", " ms", " s"])
}

/// A size with three digits and a decimal unit.
#[must_use]
pub fn bytes(bytes: usize) -> String {
    scaled(bytes as f64, [" B", " KB", " MB", " GB"])
}

/// Each unit is a thousand times the previous one.
fn scaled(mut value: f64, units: [&str; 4]) -> String {
    let mut unit = 0;
    while value >= 999.5 && unit + 1 < units.len() {
        value /= 1000.0;
        unit += 1;
    }
    let decimals = usize::from(value < 99.95) + usize::from(value < 9.995);
    format!("{value:.decimals$}{}", units[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_three_digits_and_the_largest_unit_that_fits() {
        let cases =
            [(1, "1.00 ns"), (999, "999 ns"), (9_996, "10.0 µs"), (999_600, "1.00 ms"), (72_340_000, "72.3 ms")];
        for (nanos, want) in cases {
            assert_eq!(time(Duration::from_nanos(nanos)), want);
        }
        assert_eq!(bytes(5_000_000_000_000), "5000 GB");
    }
}
