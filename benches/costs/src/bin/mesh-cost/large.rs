//! Measures a large mesh of real peers: at rest, with an open page, during a partition and during rolling restarts.
//!
//! The times of failures come from the logs of the peers, because polling all of them would load the machine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use costs::setting;
use jiff::Timestamp;
use rustix::process::Signal;
use testkit::hosts::lab::Lab;
use testkit::hosts::network_partition::NetworkPartition;
use testkit::peers::mesh::Mesh;
use testkit::runtimes::dockerd::Dockerd;

use crate::waits::{self, VIEWER};
use crate::{Build, cost, load, warm_up};

const LOG: &str = "info,node::hub::map=debug";

/// All hosts share one kernel, which allows only 64 eBPF programs at one hook. Each would also trace all other hosts.
const FLAGS: &[&str] = &["--no-ebpf"];

/// Time for which the page is open.
const PAGE_FOR: Duration = Duration::from_secs(60);

/// Length of the partition. It is long enough for all links between the halves to close.
const PARTITION_FOR: Duration = Duration::from_secs(40);

/// A host may count as lost until this time after its restart. By then it has links again.
const REJOIN_WITHIN: Duration = Duration::from_secs(2);

/// Time for which the mesh is watched after it has converged. If it still oscillates, the time to converge shows this.
const CALM_FOR: Duration = Duration::from_secs(30);

/// A line of the log: a peer has changed its opinion about another one. Hosts are positions in the mesh.
struct LivenessChange {
    at: Timestamp,
    by: usize,
    about: usize,
    is_live: bool,
}

/// When a rolling restart goes on to the next peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    /// When the previous peer knows all hosts.
    Careful,
    /// When the previous peer serves. This can overload a small machine, and then shows whether the mesh recovers.
    Hasty,
}

struct Run<'a> {
    build: &'a Build,
    mesh: Mesh,
    /// The hosts by the ids of their peers.
    hosts: BTreeMap<String, usize>,
    /// The logs of the peers that have ended, with their hosts.
    ended: Vec<(usize, String)>,
}

pub(crate) fn measure(build: &Build) {
    let lab = Lab::named(&format!("mesh-cost.large.{}", build.name));
    let hosts = load::hosts(&lab, setting("PEERS", 100) as usize);
    assert!(hosts.len() > VIEWER, "PEERS must be more than {VIEWER}");
    hosts.iter().for_each(cost::count_packets);
    let docker = Dockerd::start(&hosts[0]);
    let start = Instant::now();
    let mesh = Mesh {
        peers: hosts.iter().map(|host| load::start_peer(host, &hosts[0], &build.program, LOG, FLAGS)).collect(),
        hosts,
    };
    let started = start.elapsed();
    let last_serves = Timestamp::now();
    load::wait_complete(&mesh);
    let members = mesh.peers[0].api().members().expect("the peer responds");
    let number = |name: &str| name.trim_start_matches("host").parse().expect("the name of a host has its number");
    let hosts = members.into_iter().map(|member| (member.id, number(&member.host))).collect();
    let mut run = Run { build, mesh, hosts, ended: Vec::new() };
    let joined = last_after(last_serves, &run.verdicts_since(last_serves));
    run.print(format!(
        "{} peers started in {started:.0?}; all knew all {joined:.1?} after the last start",
        run.hosts.len()
    ));
    thread::sleep(warm_up());
    run.rest_and_page();
    let delays = waits::new_containers(&run.mesh, &docker, setting("SAMPLES", 30));
    waits::report(build, "a new container on the page of another host", delays);
    run.partition();
    run.rolling_restart(Pace::Careful);
    run.rolling_restart(Pace::Hasty);
    run.print_warnings();
}

impl Run<'_> {
    fn rest_and_page(&mut self) {
        let since = Timestamp::now();
        let length = Duration::from_secs(setting("DURATION", 600));
        let before = cost::read_all(&mut self.mesh);
        thread::sleep(length);
        let at_rest = cost::read_all(&mut self.mesh);
        let lost = self.lost_since(since, |_| true);
        let mut page = waits::watch(&self.mesh, "processes", "t=1s&unconnected=show");
        let with_page = page.read_during(|| {
            thread::sleep(PAGE_FOR);
            cost::read_all(&mut self.mesh)
        });
        println!(
            "\n| {} | received, KB/s | packets/s | CPU, % of a core | memory, MB |\n|{}",
            self.build.name,
            " --- |".repeat(5)
        );
        println!("| at rest, median (target 2.5 KB/s) | {} |", cost::columns(&before, &at_rest));
        println!("| one open page, median | {} |", cost::columns(&at_rest, &with_page));
        println!(
            "| the host of the page | {} |\n",
            cost::columns(&at_rest[VIEWER..=VIEWER], &with_page[VIEWER..=VIEWER])
        );
        self.print(format!("live hosts reported as lost in {length:?} at rest (target 0): {lost}"));
        self.print(format!(
            "live hosts reported as lost with the open page: {}",
            self.lost_since(since, |_| true) - lost
        ));
    }

    fn partition(&self) {
        let half = self.hosts.len() / 2;
        let is_across = |verdict: &LivenessChange| (verdict.by < half) != (verdict.about < half);
        let partition = NetworkPartition::between(&self.mesh.hosts[..half], &self.mesh.hosts[half..]);
        let cut = Timestamp::now();
        thread::sleep(PARTITION_FOR);
        let mut noticed = BTreeMap::new();
        for verdict in self.verdicts_since(cut).into_iter().filter(is_across) {
            noticed.entry((verdict.by, verdict.about)).or_insert(verdict);
        }
        assert!(!noticed.is_empty(), "the logs show no loss, so all other counts are worthless too");
        let pairs = noticed.len();
        let time = last_after(cut, &Vec::from_iter(noticed.into_values()));
        self.print(format!(
            "partition: {pairs} of {} losses noticed after {time:.1?}",
            2 * half * (self.hosts.len() - half)
        ));
        partition.heal();
        let healed = Timestamp::now();
        load::wait_complete(&self.mesh);
        thread::sleep(CALM_FOR);
        self.print(format!(
            "partition: all knew all {:.1?} after its end",
            last_after(healed, &self.verdicts_since(healed))
        ));
        self.print(format!(
            "partition: hosts of the own half reported as lost: {}",
            self.lost_since(cut, |pair| !is_across(pair))
        ));
    }

    fn rolling_restart(&mut self, pace: Pace) {
        let since = Timestamp::now();
        let Mesh { peers, hosts } = &mut self.mesh;
        let mut away: Vec<Range<Timestamp>> = Vec::new();
        for (number, peer) in peers.iter_mut().enumerate() {
            let stopped = Timestamp::now();
            peer.process().signal(Signal::TERM);
            peer.process().wait_exit();
            self.ended.push((number, peer.output()));
            *peer = load::start_peer(&hosts[number], &hosts[0], &self.build.program, LOG, FLAGS);
            away.push(stopped..Timestamp::now() + REJOIN_WITHIN);
            if pace == Pace::Careful {
                load::wait_knows(peer, hosts.len());
            }
        }
        let last_serves = Timestamp::now();
        load::wait_complete(&self.mesh);
        thread::sleep(CALM_FOR);
        let length = last_serves.duration_since(since).unsigned_abs();
        let joined = last_after(last_serves, &self.verdicts_since(last_serves));
        self.print(format!("{pace:?} restart in {length:.0?}; all knew all {joined:.1?} after the last start"));
        let lost = self.lost_since(since, |verdict| !away[verdict.about].contains(&verdict.at));
        self.print(format!("{pace:?} restart: running hosts reported as lost: {lost}"));
    }

    fn print_warnings(&self) {
        let mut counts = BTreeMap::<String, usize>::new();
        for (_, log) in self.logs() {
            for (_, warning) in
                log.lines().filter_map(|line| line.split_once(" WARN ").or_else(|| line.split_once(" ERROR ")))
            {
                *counts.entry(warning.split('=').next().unwrap_or(warning).to_owned()).or_default() += 1;
            }
        }
        self.print(format!("warnings in all logs: {counts:#?}"));
    }

    /// Counts the verdicts that a peer is lost.
    fn lost_since(&self, since: Timestamp, counts: impl Fn(&LivenessChange) -> bool) -> usize {
        self.verdicts_since(since).iter().filter(|verdict| !verdict.is_live && counts(verdict)).count()
    }

    fn verdicts_since(&self, since: Timestamp) -> Vec<LivenessChange> {
        let parse = |by, line: &str| {
            let (at, rest) = line.split_once(" DEBUG liveness changed peer=")?;
            let (about, life) = rest.split_once(" life=")?;
            Some(LivenessChange {
                at: at.trim().parse().ok()?,
                by,
                about: *self.hosts.get(about)?,
                is_live: life == "Live",
            })
        };
        let all = self.logs().flat_map(|(by, log)| Vec::from_iter(log.lines().filter_map(|line| parse(by, line))));
        all.filter(|verdict| verdict.at >= since).collect()
    }

    fn logs(&self) -> impl Iterator<Item = (usize, String)> {
        self.ended.iter().cloned().chain(self.mesh.peers.iter().map(testkit::peers::peer::Peer::output).enumerate())
    }

    fn print(&self, line: impl std::fmt::Display) {
        println!("{}: {line}", self.build.name);
    }
}

/// The time from `start` to the last verdict.
fn last_after(start: Timestamp, verdicts: &[LivenessChange]) -> Duration {
    verdicts.iter().map(|verdict| verdict.at.duration_since(start).unsigned_abs()).max().unwrap_or_default()
}
