//! Runs the simulator's scenarios. All invariants must hold, and no result may be worse than the baseline.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use gossip_sim::{self as sim, RelayMisbehaviour, Scenario, ScenarioOutcome};

const SEED: u64 = 1;

/// The accepted results.
const BASELINE: &str = include_str!("../baselines/tests.txt");

/// If this environment variable is set, the test writes its results to the baseline file.
const ACCEPT: &str = "SCOPE_SIM_ACCEPT";

#[test]
fn the_same_seed_gives_the_same_run() {
    for scenario in [Scenario::Churn, Scenario::Flap, Scenario::Liars(RelayMisbehaviour::Invent)] {
        let run = || sim::run(scenario, 10, 7);
        let first = run();
        let second = run();
        assert!(first.events > 1000, "{scenario:?}");
        assert_eq!(first, second, "{scenario:?}");
        assert_ne!(first.events, sim::run(scenario, 10, 8).events, "{scenario:?}: another seed must give another run");
    }
}

/// Simulates 10 and 40 hosts. `make simulate` simulates 100 and 1,000 hosts.
#[test]
fn all_scenarios_keep_the_invariants_and_are_not_worse_than_the_baseline() {
    let runs: Vec<(Scenario, u32)> =
        [40, 10].into_iter().flat_map(|hosts| Scenario::ALL.map(|scenario| (scenario, hosts))).collect();
    let mut outcomes = at_once(&runs);
    outcomes.sort_by_key(|(run, _)| (runs[*run].1, *run));
    let mut figures = Vec::new();
    let mut broken = Vec::new();
    for (run, outcome) in outcomes {
        let (scenario, hosts) = runs[run];
        broken.extend(outcome.violations.into_iter().map(|what| format!("{hosts} hosts, {}: {what}", scenario.name())));
        figures.extend(outcome.figures);
    }
    assert!(broken.is_empty(), "with seed {SEED}:\n{}", broken.join("\n"));
    if std::env::var_os(ACCEPT).is_some() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/baselines/tests.txt");
        return std::fs::write(path, sim::baseline(&figures)).unwrap();
    }
    let worse = sim::worse_than(BASELINE, &figures);
    assert!(
        worse.is_empty(),
        "{}\nworse than before:\n{}\nIf this is intended, run: {ACCEPT}=1 make check P=gossip-sim",
        sim::table(&figures),
        worse.join("\n"),
    );
}

/// Runs all scenarios in parallel, with one thread for each core. Returns each outcome with its index in `runs`.
fn at_once(runs: &[(Scenario, u32)]) -> Vec<(usize, ScenarioOutcome)> {
    let next = AtomicUsize::new(0);
    let outcomes = Mutex::new(Vec::new());
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let run = next.fetch_add(1, Ordering::Relaxed);
                    let Some(&(scenario, hosts)) = runs.get(run) else { return };
                    let outcome = sim::run(scenario, hosts, SEED);
                    outcomes.lock().unwrap().push((run, outcome));
                }
            });
        }
    });
    outcomes.into_inner().unwrap()
}
