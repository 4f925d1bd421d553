//! Tests a network partition: the mesh is split into two sides and joined again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use testkit::hosts::network_partition::NetworkPartition;
use testkit::lab;
use testkit::logs::measured;
use testkit::peers::api::Api;
use testkit::peers::mesh::{Member, Mesh, common_graph, lives};
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

const NAMES: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];

/// Number of hosts on the first side.
const SPLIT: usize = 2;

/// Duration of the partition. By its end, the peers have given up all connections to the other side. The environment
/// variable `SCOPE_E2E_CUT_SECONDS` sets another duration.
const CUT: Duration = Duration::from_secs(20);

const PROCESSES: &str = "processes?unconnected=show";

#[test]
fn each_side_of_a_partition_shows_the_other_as_stale_and_all_agree_after_it() {
    let lab = lab!();
    let mesh = Mesh::launch(&lab, &NAMES, &["--no-docker"]);
    mesh.wait_met();
    let apis = mesh.apis();
    let sides = [(&apis[..SPLIT], &NAMES[SPLIT..]), (&apis[SPLIT..], &NAMES[..SPLIT])];

    let (left, right) = mesh.hosts.split_at(SPLIT);
    let cut = NetworkPartition::between(left, right);
    let start = Instant::now();
    wait_for("each side stale on the other", || {
        sides.iter().try_for_each(|(here, others)| here.iter().try_for_each(|api| shows_stale(api, others)))
    });
    measured("each side is stale on the other", start.elapsed());
    // These processes start during the partition. Each must appear on the other side afterwards.
    let _news = [Process::applet(&left[0], &["sleep", "100000"]), Process::applet(&right[0], &["cat"])];
    for (here, others) in &sides {
        for api in *here {
            api.wait_view(PROCESSES, |view| view.has(&[if others.len() == SPLIT { "cat" } else { "sleep" }]));
            wait_for("a long silence", || silence(api, others, cut_time()));
        }
    }

    cut.heal();
    let start = Instant::now();
    mesh.wait_met();
    measured("after the partition, all hosts are live on each map", start.elapsed());
    wait_for("the new processes on each map", || {
        apis.iter().try_for_each(|api| api.view(PROCESSES)?.has(&["cat", "sleep"]))
    });
    measured("after the partition, the new processes are on each map", start.elapsed());
    wait_for("peers without missing versions", || {
        apis.iter().try_for_each(|api| {
            let members = api.members()?;
            let is_well = |member: &Member| member.life == "live" && member.lag == 0;
            ensure(members.len() == NAMES.len() && members.iter().all(is_well), || format!("{members:?}"))
        })
    });
    measured("after the partition, no peer has missing versions", start.elapsed());
    for topology in [PROCESSES, "hosts"] {
        wait_for("the same graph on each map", || common_graph(&apis, topology));
    }
    measured("after the partition, all peers have the same graphs", start.elapsed());
}

/// Checks that all hosts are on the map, and exactly `others` are stale.
fn shows_stale(api: &Api, others: &[&str]) -> Result<(), String> {
    let shown = lives(&api.view("hosts")?);
    let wanted: BTreeMap<String, bool> = NAMES.iter().map(|name| (name.to_string(), others.contains(name))).collect();
    let stale: BTreeMap<String, bool> = shown.iter().map(|(name, life)| (name.clone(), life.is_some())).collect();
    ensure(stale == wanted, || format!("{} shows {shown:?}", api.address()))
}

/// Checks that the last message of each of the `others` is at least `time` old.
fn silence(api: &Api, others: &[&str], time: Duration) -> Result<(), String> {
    others.iter().try_for_each(|host| {
        let member = api.member(host)?;
        ensure(member.silence >= time, || format!("{member:?}"))
    })
}

fn cut_time() -> Duration {
    let seconds = std::env::var("SCOPE_E2E_CUT_SECONDS").ok().and_then(|seconds| seconds.parse().ok());
    seconds.map_or(CUT, Duration::from_secs)
}
