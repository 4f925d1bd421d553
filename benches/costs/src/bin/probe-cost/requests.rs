//! Measures what a saturated nginx loses to a peer, and to each of its sources. Each run with a peer lies between two runs without one.
//!
//! No other peer may run on the machine, because its eBPF programs would slow down the runs without a peer too.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use costs::quantile;
use testkit::hosts::lab::Lab;
use testkit::peers::peer;

use crate::saturated::{LOADS, Load, Run, SaturatedHost};

/// A new peer reads the whole host, and loads its eBPF programs.
const START: Duration = Duration::from_secs(3);

/// A row of the table.
struct Setup {
    title: &'static str,
    flags: &'static [&'static str],
    /// The seconds of load before the measurement, which use up the bursts of all budgets.
    warm_up_secs: u64,
    /// Whether its source needs eBPF. Its loss is then the difference to [`TRACER`].
    is_beside_tracer: bool,
}

const TRACER: &str = "the tracer";

const fn setup(title: &'static str, flags: &'static [&'static str]) -> Setup {
    Setup { title, flags, warm_up_secs: 0, is_beside_tracer: false }
}

const SETUPS: [Setup; 8] = [
    setup("all sources, in the first seconds", &[]),
    Setup { warm_up_secs: 20, ..setup("all sources, after 20 seconds", &[]) },
    Setup { is_beside_tracer: true, ..setup("`names`", &["--no-requests", "--no-conntrack"]) },
    Setup { is_beside_tracer: true, ..setup("`requests`", &["--no-names", "--no-conntrack"]) },
    Setup { is_beside_tracer: true, ..setup("`conntrack`", &["--no-names", "--no-requests"]) },
    setup(TRACER, &["--no-names", "--no-requests", "--no-conntrack"]),
    setup("without eBPF, and with all four off", &["--no-ebpf", "--no-names", "--no-conntrack"]),
    setup("all sources without eBPF", &["--no-ebpf"]),
];

pub(crate) fn measure(duration: Duration, rounds: u64, rows: usize) {
    let lab = Lab::named("probe-cost.requests");
    let host = SaturatedHost::start(lab.host("alpha"), "return 200 ok;");
    let old = std::env::var("OLD").ok().filter(|old| !old.is_empty()).map(|old| ("old", old));
    let builds = Vec::from_iter(old.into_iter().chain([("new", peer::program())]));
    let setups = &SETUPS[..rows.min(SETUPS.len())];
    let mut columns = Vec::new();
    for load @ (title, _) in LOADS {
        let mut losses = vec![BTreeMap::<&str, Vec<f64>>::new(); builds.len()];
        host.run(load, duration);
        let mut alone = vec![host.run(load, duration)];
        for round in 1..=rounds {
            for setup in setups {
                for ((build, program), losses) in builds.iter().zip(&mut losses) {
                    let observed = run_with_peer(&host, program, setup, load, duration);
                    let before = alone[alone.len() - 1];
                    let after = host.run(load, duration);
                    alone.push(after);
                    let loss = 100.0 * (1.0 - before.steps.midpoint(after.steps) / observed.steps);
                    eprintln!("{title}, round {round} of {rounds}, {build}, {}: {loss:.1} %", setup.title);
                    losses.entry(setup.title).or_default().push(loss);
                }
            }
        }
        let micros = quantile(&Vec::from_iter(alone.iter().map(|run| run.micros)), 0.5);
        println!("{title}: without a peer, a request takes {micros:.1} µs");
        columns.extend(builds.iter().zip(losses).map(|((build, _), losses)| (format!("{title}, {build}"), losses)));
    }
    print_table(setups, &columns);
}

fn run_with_peer(host: &SaturatedHost, program: &str, setup: &Setup, load: Load, duration: Duration) -> Run {
    let mut peer = host.launch(program, setup.flags);
    sleep(START);
    if setup.warm_up_secs > 0 {
        host.run(load, Duration::from_secs(setup.warm_up_secs));
    }
    let run = host.run(load, duration);
    assert!(peer.process().status().is_none(), "the peer has ended: {}", peer.output());
    drop(peer);
    // The kernel removes the programs a moment later.
    sleep(Duration::from_millis(300));
    run
}

/// Each cell has the median and the range.
fn print_table(setups: &[Setup], columns: &[(String, BTreeMap<&str, Vec<f64>>)]) {
    let titles = Vec::from_iter(columns.iter().map(|(title, _)| title.as_str()));
    println!("\n| loss of nginx, % | {} |", titles.join(" | "));
    println!("|{}", " --- |".repeat(1 + columns.len()));
    for setup in setups {
        let cell = |(_, losses): &(String, BTreeMap<&str, Vec<f64>>)| {
            let base = losses.get(TRACER).filter(|_| setup.is_beside_tracer).map_or(0.0, |all| quantile(all, 0.5));
            let [median, min, max] = [0.5, 0.0, 1.0].map(|share| quantile(&losses[setup.title], share) - base);
            format!("{median:.1} ({min:.0} to {max:.0})")
        };
        println!("| {} | {} |", setup.title, Vec::from_iter(columns.iter().map(cell)).join(" | "));
    }
}
