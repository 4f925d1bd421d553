//! Measures how soon a browser shows a new container, and how much CPU the peer uses while a browser is connected.

use std::thread;
use std::time::{Duration, Instant};

use costs::load::LOADS;
use costs::usage::Usage;
use testkit::hosts::lab::Lab;
use testkit::peers::peer::Peer;
use testkit::peers::topology_websocket::TopologyWebSocket;
use testkit::runtimes::engine::Engine;
use testkit::runtimes::image::IMAGE;
use testkit::wait::ensure;

use crate::table::{milliseconds, percent};

/// Duration of the CPU measurement with a connected browser, which gets a diff every second.
const WATCHED: Duration = Duration::from_secs(60);

/// Longest wait for a container to appear. After this time the measurement fails.
const START_BOUND: Duration = Duration::from_secs(10);

/// Runs both measurements on the host with the load `quiet`.
pub(crate) fn measure(starts: u64) {
    let lab = Lab::named("probe-cost.starts");
    let host = lab.host("alpha");
    let world = LOADS[0].put_on(&host);
    let mut peer = Peer::launch(&host, &[]);
    world.wait_seen(&peer.api());
    let pid = peer.process().pid().expect("the peer runs");
    let mut watch = TopologyWebSocket::open(&peer.api(), "containers", "t=1s");
    let watched = cpu_over(pid, || look(&mut watch, WATCHED));
    let figures = (0..starts).map(|number| start_seen(world.docker.engine(), &mut watch, number));
    let (mut from_call, mut from_return): (Vec<_>, Vec<_>) = figures.unzip();

    println!("{}, with one browser on the containers view: CPU {}", LOADS[0].title, percent(watched * 100.0));
    let samples = [("from the start call's return", &mut from_return), ("from the start call", &mut from_call)];
    for (what, sample) in samples {
        println!(
            "{starts} container starts to WebSocket, {what}: p50 {}, p99 {}",
            milliseconds(sample, 0.5),
            milliseconds(sample, 0.99)
        );
    }
}

/// Runs `work` and returns the CPU time that the process used meanwhile, as a share of one core.
fn cpu_over(pid: u32, work: impl FnOnce()) -> f64 {
    let (before, start) = (Usage::of(pid), Instant::now());
    work();
    let used = Usage::of(pid).cpu.saturating_sub(before.cpu);
    used.as_secs_f64() / start.elapsed().as_secs_f64()
}

/// Receives diffs for `duration`, like a browser.
fn look(watch: &mut TopologyWebSocket, duration: Duration) {
    let end = Instant::now() + duration;
    while watch.next_diff(end.saturating_duration_since(Instant::now())).is_some() {
        watch.take_changes();
    }
}

/// Starts a container. Returns two times in seconds: from the call of Docker's API to the diff that adds the container, and
/// from the return of that call to the diff. The second can be negative, because Docker sends the event before it responds.
fn start_seen(engine: &Engine, watch: &mut TopologyWebSocket, number: u64) -> (f64, f64) {
    let id = engine.create(&format!("start{number}"), IMAGE, &["sleep", "100000"], "bridge");
    let node = format!("{id};<container>");
    let (call, returned, seen) = thread::scope(|scope| {
        let call = Instant::now();
        let starter = scope.spawn(|| {
            engine.start(&id);
            Instant::now()
        });
        let seen = watch.wait_until("the container", START_BOUND, |view| {
            ensure(view.nodes.contains_key(&node), || "not there".to_owned())
        });
        (call, starter.join().expect("Docker starts the container"), seen)
    });
    engine.remove(&id);
    watch.wait_until("the removal of the container", START_BOUND, |view| {
        ensure(!view.nodes.contains_key(&node), || "still there".to_owned())
    });
    let from_call = seen.duration_since(call).as_secs_f64();
    (from_call, from_call - returned.duration_since(call).as_secs_f64())
}
