//! Measures the CPU and memory that a peer uses during an interval.

use std::collections::BTreeMap;
use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use costs::usage::Usage;
use serde_json::Value;
use testkit::peers::api::Api;
use testkit::peers::peer::Peer;

/// Interval between two memory readings.
const LOOK: Duration = Duration::from_secs(1);

/// `/api/probes` is requested once after this many memory readings. The peer updates the costs of its sources every ten
/// seconds.
const LOOKS_A_REPORT: usize = 10;

/// Results of the measurement of one peer.
pub(crate) struct Cost {
    /// CPU time of the process, in percent of one core.
    pub(crate) cpu_percent: f64,
    /// CPU time by source, in percent of one core, as the peer reports it.
    pub(crate) sources: BTreeMap<String, f64>,
    pub(crate) resident_bytes: u64,
    pub(crate) peak_bytes: u64,
    /// Events that the sources have lost since the peer started, as the peer reports it.
    pub(crate) lost: u64,
    /// Short connections per second.
    pub(crate) opened: f64,
    /// Load average of the machine at the end. A high value means that other programs disturbed the measurement.
    pub(crate) machine_load: String,
}

/// Measures a peer for `duration`. The values come from the kernel, except those of the sources, which the peer reports.
/// `opened` is the number of short connections so far.
pub(crate) fn over(duration: Duration, peer: &mut Peer, opened: impl Fn() -> u64) -> Cost {
    let api = peer.api();
    let pid = peer.process().pid().expect("the peer runs");
    let before = Usage::of(pid);
    let opened_before = opened();
    let start = Instant::now();
    let mut resident = Vec::new();
    let mut reports = Vec::new();
    while start.elapsed() < duration {
        thread::sleep(LOOK);
        resident.push(Usage::of(pid).resident_bytes);
        if resident.len() % LOOKS_A_REPORT == 0 {
            reports.push(sources(&api));
        }
    }
    let after = Usage::of(pid);
    let seconds = start.elapsed().as_secs_f64();
    let lost = sources(&api).values().map(|source| source.lost).sum();
    Cost {
        cpu_percent: after.cpu.saturating_sub(before.cpu).as_secs_f64() / seconds * 100.0,
        sources: mean(&reports),
        resident_bytes: resident.iter().sum::<u64>() / resident.len().max(1) as u64,
        peak_bytes: after.peak_bytes,
        lost,
        opened: opened().saturating_sub(opened_before) as f64 / seconds,
        machine_load: machine_load(),
    }
}

struct ReportedCosts {
    cpu_percent: f64,
    lost: u64,
}

/// Reads the costs of all sources from `/api/probes`.
fn sources(api: &Api) -> BTreeMap<String, ReportedCosts> {
    let probes = api.json("/api/probes").expect("the peer runs");
    // The mesh has only one host.
    let sources = probes[0]["sources"].as_array().into_iter().flatten();
    let told = |source: &Value| {
        let told = ReportedCosts {
            cpu_percent: source["cpuPercent"].as_f64().unwrap_or_default(),
            lost: source["lost"].as_u64().unwrap_or_default(),
        };
        (source["name"].as_str().unwrap_or_default().to_owned(), told)
    };
    sources.map(told).collect()
}

fn mean(reports: &[BTreeMap<String, ReportedCosts>]) -> BTreeMap<String, f64> {
    let mut aggregates: BTreeMap<String, f64> = BTreeMap::new();
    for (name, told) in reports.iter().flatten() {
        *aggregates.entry(name.clone()).or_default() += told.cpu_percent / reports.len() as f64;
    }
    aggregates
}

/// Load average of the last minute.
pub(crate) fn machine_load() -> String {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().unwrap_or_default().to_owned()
}
