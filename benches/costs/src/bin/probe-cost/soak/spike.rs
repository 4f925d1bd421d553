//! Measures whether a peer returns its memory after a spike on its host: thousands of processes, sockets and network namespaces
//! that come and go.

use std::thread;
use std::time::Duration;

use costs::load;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::peers::api::Api;
use testkit::peers::peer::Peer;
use testkit::process::Process;
use testkit::runtimes::image::traffic;
use testkit::wait::{ensure, wait_for};

use super::memory_check::{MemoryCheck, MemoryLimits};

const PROCESSES: usize = 5_000;
const NAMESPACES: usize = 500;
const SOCKETS: usize = 20_000;

/// Number of programs that open connections to another program. Each connection has two sockets. A program may not have more
/// open files than the limit of its user, which is often 20,000 or less.
const CLIENTS: usize = 4;

/// Number of times that the spike comes and goes.
const TIMES: usize = 3;

/// Time for which the spike stays after the peer has found its processes. In this time, the peer also reads the sockets of all
/// namespaces.
const STAY: Duration = Duration::from_secs(10);

const LIMITS: MemoryLimits = MemoryLimits { is_limited_during_load: false, returned_within: Duration::from_secs(120) };

/// Prints the memory of a peer before, during and after the spike. Returns whether the peer gave the memory back in
/// time.
pub(super) fn run() -> bool {
    let lab = Lab::named("probe-cost.spike");
    let host = lab.host("alpha");
    let world = load::quiet(&host, 110);
    let mut peer = Peer::launch(&host, &[]);
    let api = peer.api();
    world.wait_seen(&api);
    let mut check = MemoryCheck::of_idle_peer(peer.process().pid().expect("the peer runs"));
    let what = format!("{PROCESSES} processes, {SOCKETS} sockets and {NAMESPACES} network namespaces, {TIMES} times");
    check.run(&what, LIMITS, || (0..TIMES).for_each(|_| come_and_go(&host, &api)));
    check.is_passed()
}

fn come_and_go(host: &Host, api: &Api) {
    let spike = start(host);
    wait_for("all processes on the map", || {
        let shown = sleeping(api)?;
        ensure(shown >= PROCESSES, || format!("{shown} processes"))
    });
    thread::sleep(STAY);
    drop(spike);
    wait_for("the end of all processes on the map", || {
        let shown = sleeping(api)?;
        ensure(shown < NAMESPACES, || format!("{shown} processes"))
    });
}

/// Starts all processes. They end together with the returned process, because it is the first process of their PID namespace.
fn start(host: &Host) -> Process {
    let plain = PROCESSES - NAMESPACES;
    let each = SOCKETS / 2 / CLIENTS;
    let traffic = traffic();
    let script = format!(
        "for port in $(seq 9001 $((9000 + {CLIENTS}))); do
            {traffic} response $port &
            {traffic} hold {each} 127.0.0.1:$port >/dev/null &
        done
        for _ in $(seq {NAMESPACES}); do unshare --net sleep 1000000 & done
        for _ in $(seq {plain}); do sleep 1000000 & done
        wait",
        traffic = traffic.display()
    );
    let mut command = host.namespaces().command("unshare");
    command.args(["--pid", "--fork", "--kill-child", "bash", "-c", &script]);
    Process::spawn(command)
}

/// Number of processes called `sleep` on the map.
fn sleeping(api: &Api) -> Result<usize, String> {
    let view = api.view("processes-by-name?unconnected=show")?;
    let Ok(node) = view.find("sleep") else { return Ok(0) };
    let count = node["labelMinor"].as_str().and_then(|text| text.split(' ').next()?.parse().ok());
    count.ok_or_else(|| format!("no number of processes in {node}"))
}
