use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

use probe::host::{Config, HostProbe};
use probe::{ProbeUpdate, SourceId};
use probe_base::schedule::{ClockReading, RoundReport, read_clocks};
use topology::model::fact::{Fact, Host, SourceState};
use topology::model::metrics::{HostMetrics, MetricBlock};
use topology::{FactKey, Netns, Timestamp};

use crate::tree::{Tree, debian};

fn probe(proc_root: &Path, name: Option<&str>) -> HostProbe {
    HostProbe::new(Config { proc_root: proc_root.to_owned(), name: name.map(str::to_owned), services: Vec::new() })
}

fn host(round: &RoundReport) -> Option<Host> {
    round.updates.iter().find_map(|update| match update {
        ProbeUpdate::Facts(SourceId::Host, facts) => match facts.get(&FactKey::Host) {
            Some(Fact::Host(host)) => Some(host.clone()),
            _ => None,
        },
        _ => None,
    })
}

fn metrics(round: &RoundReport) -> Option<HostMetrics> {
    round.updates.iter().find_map(|update| match update {
        ProbeUpdate::MetricBlock(_, MetricBlock::Host(metrics)) => Some(metrics.clone()),
        _ => None,
    })
}

#[test]
fn a_recorded_host_is_published_once() {
    let mut probe = probe(&debian(), None);
    let now = read_clocks();
    let round = probe.round(now);
    let published = Host {
        networks: Vec::new(),
        resolvers: Box::default(),
        scope_version: String::new(),
        ..host(&round).expect("a fact")
    };
    let want = Host {
        name: "larch".to_owned(),
        os: "Debian GNU/Linux 13 (trixie)".to_owned(),
        kernel: "6.12.48-amd64 #1 SMP PREEMPT_DYNAMIC Debian 6.12.48-1".to_owned(),
        booted_at: Timestamp(1_795_339_800_000),
        cpus: 2,
        memory_bytes: 8_192_000_000,
        netns: Some(Netns(4_026_531_840)),
        ..Host::default()
    };
    assert_eq!(published, want);
    assert_eq!(round.status.state, SourceState::Ok);
    let figures = metrics(&round).expect("metrics");
    assert_eq!((figures.cpu, figures.memory_kib, figures.load1), (0, 1_500_000, 52));
    assert_eq!(host(&probe.round(now)), None, "nothing has changed");
}

#[test]
fn the_operator_can_name_the_host() {
    let round = probe(&debian(), Some("front")).round(read_clocks());
    assert_eq!(host(&round).expect("a fact").name, "front");
}

#[test]
fn busy_time_is_measured_between_rounds() {
    let tree = Tree::of_debian();
    let mut probe = probe(tree.root(), None);
    let first = read_clocks();
    probe.round(first);
    // In 2 s two CPUs have 400 ticks. 100 of them were not idle.
    tree.edit("stat", "cpu  10000 200 5000 80000", "cpu  10060 200 5040 80300");
    let second = ClockReading { clock: first.clock + Duration::from_secs(2), ..first };
    assert_eq!(metrics(&probe.round(second)).expect("metrics").cpu, 2500);
}

#[test]
fn missing_files_give_a_reason_but_do_not_end_the_probe() {
    let empty = tempfile::tempdir().expect("a directory");
    let round = probe(empty.path(), None).round(read_clocks());
    assert_eq!((round.status.state, metrics(&round)), (SourceState::Degraded, None));
    assert!(round.status.reason.contains("cannot read CPU, memory and load"), "{}", round.status.reason);
    assert_eq!(host(&round).expect("a fact").cpus, 1);
}

#[test]
fn a_host_namespace_that_cannot_be_entered_gives_a_reason_and_no_networks() {
    let tree = Tree::of_debian();
    let link = tree.root().join("1/ns/net");
    std::fs::remove_file(&link).expect("was there");
    symlink("net:[1]", &link).expect("linked"); // no such namespace
    let round = probe(tree.root(), None).round(read_clocks());
    assert_eq!(host(&round).expect("a fact").networks, [], "our own networks do not count");
    assert_eq!(round.status.state, SourceState::Degraded);
    assert!(round.status.reason.contains("cannot read networks: cannot enter"), "{}", round.status.reason);
}

#[test]
fn the_values_of_this_machine_are_plausible() {
    let round = probe(&PathBuf::from("/proc"), None).round(read_clocks());
    let host = host(&round).expect("a fact");
    assert!(!host.name.is_empty() && !host.kernel.is_empty() && host.cpus >= 1, "{host:?}");
    assert!(host.memory_bytes > 64 << 20 && host.netns.is_some(), "{host:?}");
    assert!(host.booted_at > Timestamp(1_000_000_000_000) && host.booted_at < read_clocks().at, "{host:?}");
    let figures = metrics(&round).expect("metrics");
    assert!(figures.memory_kib > 0 && figures.memory_kib * 1024 < host.memory_bytes, "{figures:?}");
}

mod needs_root {
    use super::*;
    use testnetns::with_new_netns;

    /// A `/proc` with `init` as its first process and this process as `self`.
    fn proc_of(init: u32) -> tempfile::TempDir {
        let proc = tempfile::tempdir().expect("a directory");
        for (name, of) in [("1", init), ("self", std::process::id())] {
            symlink(format!("/proc/{of}"), proc.path().join(name)).expect("linked");
        }
        proc
    }

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn the_networks_are_those_of_the_hosts_namespace_not_of_ours() {
        let own = host(&probe(proc_of(std::process::id()).path(), None).round(read_clocks())).expect("a fact");
        with_new_netns(
            || (),
            |thread, ()| {
                let round = probe(proc_of(thread).path(), None).round(read_clocks());
                let its = host(&round).expect("a fact");
                assert_ne!(its.netns, own.netns);
                assert_eq!(its.networks, [], "a new namespace has none but its loopback; ours: {:?}", own.networks);
                let is_without_problem = !round.status.reason.contains("networks");
                assert!(!round.other_threads_cpu_time.is_zero() && is_without_problem, "{round:?}");
            },
        );
    }
}
