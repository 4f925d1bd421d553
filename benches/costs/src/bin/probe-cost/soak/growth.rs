//! Measures whether the memory of a peer grows over time.
//!
//! The host has 65 containers with 2,000 open connections, and many short connections. Every three seconds a new container
//! starts, connects once per second and is removed soon after. So the host changes in minutes as much as a normal host in
//! hours.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use costs::load;
use costs::usage::Usage;
use testkit::hosts::lab::Lab;
use testkit::hosts::sockets::Awaited;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::engine::Engine;
use testkit::runtimes::image::{IMAGE, TRAFFIC};

use crate::cost::machine_load;
use crate::table::{megabytes, percent};

/// Interval between two memory readings.
const LOOK: Duration = Duration::from_secs(10);

/// Interval between the starts of two containers.
const CHURN: Duration = Duration::from_secs(3);

/// Number of short-lived containers that run at the same time.
const PASSING: usize = 5;

/// Short connections per second.
const RATE: &str = "200";

/// Prints the memory of the peer every ten seconds, and its growth at the end.
pub(super) fn run(length: Duration) {
    let lab = Lab::named("probe-cost.soak");
    let host = lab.host("alpha");
    let world = load::talking(&host, 2_000);
    let target = start_short(&world.docker);
    let mut peer = Peer::launch(&host, &[]);
    world.wait_seen(&peer.api());
    let pid = peer.process().pid().expect("the peer runs");
    let is_over = AtomicBool::new(false);
    let mut looks = Vec::new();
    thread::scope(|scope| {
        scope.spawn(|| churn(world.docker.engine(), &target, &is_over));
        let start = Instant::now();
        let mut before = Usage::of(pid);
        while start.elapsed() < length {
            thread::sleep(LOOK);
            let usage = Usage::of(pid);
            let cpu = usage.cpu.saturating_sub(before.cpu).as_secs_f64() / LOOK.as_secs_f64() * 100.0;
            println!(
                "{:>5.0} s: {}, CPU {}, machine's load {}",
                start.elapsed().as_secs_f64(),
                megabytes(usage.resident_bytes),
                percent(cpu),
                machine_load()
            );
            looks.push((start.elapsed().as_secs_f64(), usage.resident_bytes as f64));
            before = usage;
        }
        is_over.store(true, Ordering::Relaxed);
    });
    let half = &looks[looks.len() / 2..];
    println!("maximum: {}", megabytes(Usage::of(pid).peak_bytes));
    println!("growth by linear fit: {:+.2} MB an hour", slope(&looks) * 3600.0 / 1e6);
    println!("growth in the second half: {:+.2} MB an hour", slope(half) * 3600.0 / 1e6);
}

/// Starts a server and a client with short connections to it. Returns the address of the server.
fn start_short(docker: &Dockerd) -> String {
    load::start(docker, "busy-server", &[TRAFFIC, "serve", "80"]);
    docker.wait_socket("busy-server", Awaited::Listener(80));
    let target = format!("{}:80", docker.address("busy-server", "bridge", "IPAddress"));
    load::start(docker, "busy-client", &[TRAFFIC, "connect", &target, RATE, "1", "1000000"]);
    target
}

fn churn(engine: &Engine, target: &str, is_over: &AtomicBool) {
    let mut passing = VecDeque::new();
    for number in 0.. {
        if is_over.load(Ordering::Relaxed) {
            return;
        }
        let id = engine.create(&format!("passing{number}"), IMAGE, &[TRAFFIC, "every", target, "1"], "bridge");
        engine.start(&id);
        passing.push_back(id);
        if passing.len() > PASSING {
            engine.remove(&passing.pop_front().expect("the queue is not empty"));
        }
        thread::sleep(CHURN);
    }
}

/// The slope of the line that fits the points (x, y) best, by least squares.
fn slope(points: &[(f64, f64)]) -> f64 {
    let count = points.len() as f64;
    let mean = |of: fn(&(f64, f64)) -> f64| points.iter().map(of).sum::<f64>() / count;
    let (x, y) = (mean(|point| point.0), mean(|point| point.1));
    let covariance: f64 = points.iter().map(|point| (point.0 - x) * (point.1 - y)).sum();
    let variance: f64 = points.iter().map(|point| (point.0 - x).powi(2)).sum();
    if variance > 0.0 { covariance / variance } else { 0.0 }
}
