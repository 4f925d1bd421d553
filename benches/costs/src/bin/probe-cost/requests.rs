//! Measures how much a peer with default settings slows down a saturated application. Runs with and without the peer alternate.
//!
//! Client and server share one host, so the peer sees each packet at both ends.

use std::fs;
use std::time::Duration;

use costs::quantile;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::peers::peer::Peer;
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

const NGINX: &str = "daemon off; pid /run/nginx.pid; events {}
    http { access_log off; keepalive_requests 1000000000;
        server { listen 80; root /run; location = / { return 200 ok; } } }";

const WRK_REPORT: &str = "done = function(all, latency)
    print(all.requests / all.duration * 1e6, latency:percentile(99) / 1e3)
end";

/// The title of each load, and a script that runs for about `$T` seconds. Its last line has the requests per second, and their p99 in ms.
const LOADS: [(&str, &str); 4] = [
    ("nginx, small requests", "wrk -t 1 -d $T -s /run/report.lua -c 50 http://127.0.0.1/"),
    ("nginx, new connections", "wrk -t 1 -d $T -s /run/report.lua -c 50 -H 'Connection: close' http://$HOST:8080/"),
    ("nginx, files of 8 MB", "wrk -t 1 -d $T -s /run/report.lua -c 2 http://127.0.0.1/large"),
    ("Redis, small requests", "redis-benchmark -t get -n $((T * 50000)) --csv | awk -F '\"' '{ print $4, $14 }'"),
];

/// A new peer reads the whole host, and its sources may exceed their budgets for a moment.
const WARM_UP: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Default)]
struct Run {
    per_second: f64,
    p99_ms: f64,
}

/// Two runs of one load.
struct Pair {
    alone: Run,
    observed: Run,
}

pub(crate) fn measure(duration: Duration, pairs: usize) {
    assert!(pairs > 1, "a spread needs at least two PAIRS");
    let lab = Lab::named("probe-cost.requests");
    let host = lab.host("alpha");
    let _servers = start_servers(&host);
    let mut results = LOADS.map(|_| Vec::new());
    for number in 0..pairs {
        eprintln!("pair {} of {pairs}", number + 1);
        // The order alternates, so that a drift of the machine's speed does not count as a loss.
        let earlier = number.is_multiple_of(2).then(|| run_all(&host, number, duration));
        let peer = Peer::launch(&host, &[]);
        peer.api().wait_source("ebpf", &["ok"]);
        peer.api().wait_source("requests", &["ok"]);
        let observed = run_all(&host, number, duration);
        for source in ["requests", "names", "conntrack"] {
            eprintln!("the source `{source}`: {}", peer.api().source(source).expect("the peer runs"));
        }
        drop(peer);
        let alone = earlier.unwrap_or_else(|| run_all(&host, number, duration));
        for (load, pairs) in results.iter_mut().enumerate() {
            pairs.push(Pair { alone: alone[load], observed: observed[load] });
        }
    }
    println!(
        "| load | requests/s without a peer | loss, % | its range | p99 without a peer, ms | p99 with a peer, ms |"
    );
    println!("|{}", " --- |".repeat(6));
    LOADS.iter().zip(&results).for_each(|((title, _), pairs)| print_row(title, pairs));
}

fn start_servers(host: &Host) -> [Process; 2] {
    for (name, text) in [("nginx.conf", NGINX), ("report.lua", WRK_REPORT), ("large", &"x".repeat(8_000_000))] {
        fs::write(host.namespaces().path(&format!("/run/{name}")), text).expect("/run has room");
    }
    // Like a published port of Docker, this causes events of conntrack for each connection.
    host.run("sh", &["-c", "iptables -t nat -A OUTPUT -p tcp --dport 8080 -j DNAT --to-destination :80"]);
    let scripts =
        ["exec nginx -e stderr -c /run/nginx.conf", "exec -a redis-server redis-check-rdb --save '' >/dev/null"];
    let servers = scripts.map(|script| {
        let mut command = host.namespaces().command("bash");
        command.args(["-c", script]);
        Process::spawn(command)
    });
    wait_for("the servers", || {
        let listening = host.run("ss", &["-Hltn"]);
        ensure(listening.contains(":80 ") && listening.contains(":6379 "), || listening)
    });
    servers
}

/// Each pair begins with another load, so that no load always meets the same phase of the sampling.
fn run_all(host: &Host, first: usize, duration: Duration) -> [Run; LOADS.len()] {
    run(host, first % LOADS.len(), WARM_UP);
    let mut runs = [Run::default(); LOADS.len()];
    for load in (0..LOADS.len()).cycle().skip(first).take(LOADS.len()) {
        runs[load] = run(host, load, duration);
    }
    runs
}

fn run(host: &Host, load: usize, duration: Duration) -> Run {
    let (title, script) = LOADS[load];
    let output = host.run("bash", &["-c", &format!("T={}; HOST={}; {script}", duration.as_secs(), host.address())]);
    assert!(!output.contains("Non-2xx"), "{title} has failed: {output}");
    let fields = output.lines().last().unwrap_or_default().split_whitespace();
    match Vec::from_iter(fields.flat_map(str::parse))[..] {
        [per_second, p99_ms] => Run { per_second, p99_ms },
        _ => panic!("{title} has printed no result: {output}"),
    }
}

/// The loss is a mean with two standard errors, because a median would hide the periods in which a sampling peer counts.
fn print_row(title: &str, pairs: &[Pair]) {
    let column = |of: fn(&Pair) -> f64| Vec::from_iter(pairs.iter().map(of));
    let range = |values: &[f64], decimals| {
        format!("{:.decimals$} to {:.decimals$}", quantile(values, 0.0), quantile(values, 1.0))
    };
    let with_range = |values: &[f64]| format!("{:.2} ({})", quantile(values, 0.5), range(values, 2));

    let losses = column(|pair| 100.0 * (1.0 - pair.observed.per_second / pair.alone.per_second));
    let count = losses.len() as f64;
    let mean = losses.iter().sum::<f64>() / count;
    let variance = losses.iter().map(|loss| (loss - mean).powi(2)).sum::<f64>() / (count - 1.0);
    println!(
        "| {title} | {:.0} | {mean:.1} ± {:.1} | {} | {} | {} |",
        quantile(&column(|pair| pair.alone.per_second), 0.5),
        2.0 * (variance / count).sqrt(),
        range(&losses, 0),
        with_range(&column(|pair| pair.alone.p99_ms)),
        with_range(&column(|pair| pair.observed.p99_ms)),
    );
}
