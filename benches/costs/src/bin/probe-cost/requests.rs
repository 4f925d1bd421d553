//! Measures what the source `requests` costs, and how much throughput a saturated nginx and Redis lose.
//!
//! Client and server run on one host, so the kernel counts each request at two ends: 5,000 requests cost as much as 10,000 at one end.

use std::fs;
use std::time::Duration;

use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::peers::peer::{Peer, program};
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

use crate::cost;
use crate::table::{megabytes, percent};

const NGINX: &str = "daemon off; pid /run/nginx.pid; events {}
    http { access_log off; keepalive_requests 1000000000; server { listen 80; return 200 ok; }
        server { listen 81 http2; add_trailer grpc-status 0; return 200 ok; } }";

/// The title of each load, and a script that prints its requests per second. `$T` is its time in seconds. Port 81 exchanges the frames of a
/// unary call of gRPC.
const LOADS: [(&str, &str); 4] = [
    (
        "nginx, 10,000 requests/s at one end",
        "h2load --h1 -c 100 --rps 50 -D $T http://127.0.0.1 | awk '/^finished/ { print $4 }'",
    ),
    (
        "gRPC, 5,000 calls/s at one end",
        "h2load -d /etc/debian_version -c 50 --rps 50 -D $T http://127.0.0.1:81 | awk '/^finished/ { print $4 }'",
    ),
    ("nginx, saturated", "h2load --h1 -c 100 -D $T http://127.0.0.1 | awk '/^finished/ { print $4 }'"),
    (
        "Redis, saturated",
        "redis-cli config resetstat >/dev/null; timeout $T redis-benchmark -l -t get >/dev/null;
         redis-cli info stats | awk -F: -v t=$T '/total_commands/ { print int($2 / t) }'",
    ),
];

pub(crate) fn measure(duration: Duration) {
    let lab = Lab::named("probe-cost.requests");
    let host = lab.host("alpha");
    fs::write(host.namespaces().path("/run/nginx.conf"), NGINX).expect("/run has room");
    let servers =
        ["exec nginx -e stderr -c /run/nginx.conf", "exec -a redis-server redis-check-rdb --save '' >/dev/null"];
    let _servers = servers.map(|script| serve(&host, script));
    wait_for("the servers", || {
        let listening = host.run("ss", &["-Hltn"]);
        ensure(listening.contains(":80 ") && listening.contains(":6379 "), || listening)
    });
    println!(
        "| load | peer | requests/s | CPU of the source, with the kernel | CPU of the peer | memory of the peer + BPF | mode |"
    );
    println!("|{}", " --- |".repeat(7));
    let mut peers = vec![("--no-requests", program(), Some("--no-requests")), ("default", program(), None)];
    peers.extend(std::env::var("OLD").ok().map(|old| ("old build", old, None)));
    for (title, script) in LOADS {
        for (name, program, flag) in &peers {
            let flags = Vec::from_iter(flag.iter().copied().chain(["--no-docker"]));
            let mut peer = Peer::launch_program(&host, program, &flags);
            peer.api().wait_source("ebpf", &["ok"]);
            let run = |time: Duration| host.run("bash", &["-c", &format!("T={}; {script}", time.as_secs())]);
            // The source reports the mean of ten seconds, and may use more at first.
            run(Duration::from_secs(12));
            let (rate, cost) = std::thread::scope(|scope| {
                let load = scope.spawn(|| run(duration));
                let cost = cost::over(duration, &mut peer, || 0);
                (load.join().expect("the load ends"), cost)
            });
            let source = percent(cost.sources.get("requests").copied().unwrap_or_default());
            let memory = format!("{} + {}", megabytes(cost.resident_bytes), megabytes(bpf_bytes(&mut peer)));
            let status = peer.api().source("requests").expect("the peer runs");
            let mode = status["mode"].as_str().unwrap_or_default();
            println!("| {title} | {name} | {rate} | {source} | {} | {memory} | {mode} |", percent(cost.cpu_percent));
        }
    }
}

/// The memory of the peer's BPF programs and maps, as the kernel reports it.
fn bpf_bytes(peer: &mut Peer) -> u64 {
    let files = fs::read_dir(format!("/proc/{}/fdinfo", peer.process().pid().expect("the peer runs"))).expect("root");
    let texts = files.flatten().filter_map(|file| fs::read_to_string(file.path()).ok());
    texts.map(|text| costs::usage::bytes(&text, "memlock:") / 1024).sum()
}

fn serve(host: &Host, script: &str) -> Process {
    let mut command = host.namespaces().command("bash");
    command.args(["-c", script]);
    Process::spawn(command)
}
