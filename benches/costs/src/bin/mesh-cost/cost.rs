//! Measures the traffic, the CPU time and the memory of all peers of a mesh.

use std::fs;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use costs::usage::Usage;
use costs::{quantile, setting};
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::peers::mesh::Mesh;

use crate::load::{self, MeshLoad};
use crate::{Build, warm_up};

/// A rule that only counts. It matches the packets of the mesh, with the headers of IP and TCP.
const COUNTING_RULE: [&str; 8] = ["-A", "INPUT", "-p", "tcp", "-m", "multiport", "--ports", "4030"];

/// Peers connect over both IPv4 and IPv6.
const FIREWALLS: [&str; 2] = ["iptables", "ip6tables"];

/// The counters of one host.
pub(crate) struct Reading {
    at: Instant,
    packets: u64,
    bytes: u64,
    usage: Usage,
}

pub(crate) fn print_head() {
    println!("Medians of the hosts. With two hosts, the values of the server and of the other host.\n");
    println!(
        "| load | build | received, KB/s | packets/s | CPU, % of a core | memory, MB | targets | machine's load |"
    );
    println!("|{}", " --- |".repeat(8));
}

/// Prints one row. All callers that share `together` are measured in the same period.
pub(crate) fn measure(load: &MeshLoad, build: &Build, together: &Barrier) {
    let lab = Lab::named(&format!("mesh-cost.{}.{}", load.name, build.name));
    let hosts = load::hosts(&lab, load.hosts);
    hosts.iter().for_each(count_packets);
    let running = (load.start)(&hosts);
    let mut mesh = load::launch(hosts, &build.program, "info");
    together.wait();
    thread::sleep(warm_up());
    let before = read_all(&mut mesh);
    thread::sleep(Duration::from_secs(setting("DURATION", 300)));
    let after = read_all(&mut mesh);
    let cells = [
        columns(&before, &after),
        load.targets.unwrap_or_default().to_owned(),
        fs::read_to_string("/proc/loadavg").unwrap_or_default().split(' ').next().unwrap_or_default().to_owned(),
    ];
    println!("| {} | {} | {} |", load.title, build.name, cells.join(" | "));
    together.wait();
    // A mesh that has fallen apart would be cheap too.
    load::wait_complete(&mesh);
    drop(running);
}

/// Starts to count the packets of the mesh that a host receives.
pub(crate) fn count_packets(host: &Host) {
    FIREWALLS.iter().for_each(|firewall| drop(host.run(firewall, &COUNTING_RULE)));
}

/// Received KB/s, packets/s, percent of a core and MB of memory between two readings of the same hosts, as cells of a table.
pub(crate) fn columns(before: &[Reading], after: &[Reading]) -> String {
    let column = |decimals: usize, value: fn(&Reading, &Reading, f64) -> f64| {
        let of_host =
            |(before, after): (&Reading, &Reading)| value(before, after, (after.at - before.at).as_secs_f64());
        summary(&Vec::from_iter(before.iter().zip(after).map(of_host)), decimals)
    };
    let cells = [
        column(2, |before, after, seconds| (after.bytes - before.bytes) as f64 / seconds / 1e3),
        column(1, |before, after, seconds| (after.packets - before.packets) as f64 / seconds),
        column(2, |before, after, seconds| (after.usage.cpu - before.usage.cpu).as_secs_f64() / seconds * 100.0),
        column(0, |_, after, _| after.usage.resident_bytes as f64 / 1e6),
    ];
    cells.join(" | ")
}

pub(crate) fn read_all(mesh: &mut Mesh) -> Vec<Reading> {
    let pids = mesh.peers.iter_mut().map(|peer| peer.process().pid().expect("the peer runs"));
    mesh.hosts.iter().zip(pids).map(|(host, pid)| read(host, pid)).collect()
}

fn read(host: &Host, pid: u32) -> Reading {
    let [v4, v6] = FIREWALLS.map(|firewall| counted(host, firewall));
    Reading { at: Instant::now(), packets: v4[0] + v6[0], bytes: v4[1] + v6[1], usage: Usage::of(pid) }
}

/// The packets and the bytes that the rule has counted.
fn counted(host: &Host, firewall: &str) -> [u64; 2] {
    let rules = host.run(firewall, &["--list", "INPUT", "--numeric", "--verbose", "--exact"]);
    let rule = rules.lines().find(|line| line.contains("4030")).expect("the rule exists");
    let mut numbers = rule.split_whitespace().map(|field| field.parse().expect("a rule begins with its counters"));
    std::array::from_fn(|_| numbers.next().unwrap_or_default())
}

fn summary(values: &[f64], decimals: usize) -> String {
    if let [server, other] = values[..] {
        return format!("{server:.decimals$} / {other:.decimals$}");
    }
    format!("{:.decimals$}", quantile(values, 0.5))
}
