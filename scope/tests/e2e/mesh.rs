//! Tests meshes of several hosts: peers that join, are killed and restart.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use testkit::lab;
use testkit::logs::{measured, note};
use testkit::peers::api::Api;
use testkit::peers::mesh::{Mesh, common_graph, lives};
use testkit::peers::peer::{self, Peer};
use testkit::peers::topology_websocket::{NodeChange, TopologyWebSocket};
use testkit::wait::{ensure, wait_for};

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];

/// Number of peers that join at the same time.
const CROWD: u8 = 20;

/// Time for which a mesh is watched for false alarms. It includes several keep-alives and their time limits.
const WATCHED: Duration = Duration::from_secs(8);

/// Maximum memory of each of the [`CROWD`] peers, in KB. The limit includes the debug information of a test build.
const CROWD_RSS_KB_MAX: u64 = 256 * 1024;

#[test]
fn three_hosts_are_on_every_map_if_two_of_them_know_the_first_by_name() {
    let lab = lab!();
    let hosts = NAMES.map(|name| lab.host(name));
    hosts[1..].iter().for_each(|host| host.knows(&hosts));
    let alpha = Peer::launch(&hosts[0], &[]);
    let start = Instant::now();
    let others = [1, 2].map(|number| Peer::spawn(&hosts[number], &["alpha"]));
    let mesh = Mesh { peers: [alpha].into_iter().chain(others).collect(), hosts: hosts.into() };
    mesh.wait_met();
    measured("three hosts are on each map", start.elapsed());

    let apis = mesh.apis();
    let graph = wait_for("the same graph of hosts", || {
        let graph = common_graph(&apis, "hosts")?;
        let edges: usize = graph.values().map(|(_, adjacency)| adjacency.len()).sum();
        // The connections of the mesh itself are on the map too.
        ensure(edges > 0, || format!("no edges yet: {graph:?}"))?;
        Ok(graph)
    });
    measured("all peers have the same graph", start.elapsed());
    assert_eq!(graph.values().filter(|(label, _)| NAMES.contains(&label.as_str())).count(), 3);
    for host in &mesh.hosts {
        wait_for("three peers in `scope status`", || {
            let status = peer::run(host, "status", &[]);
            let text = String::from_utf8_lossy(&status.stdout).into_owned();
            ensure(status.status.success() && text.contains("3 peers live"), || text)
        });
    }
}

#[test]
fn a_killed_host_is_stale_on_the_others_and_returns_as_the_same_host() {
    let lab = lab!();
    let mut mesh = Mesh::launch(&lab, &NAMES, &["--no-docker"]);
    mesh.wait_met();
    let before = mesh.peers[0].api().wait_member("gamma");
    assert_eq!(before.epoch, 1);

    let killed = Instant::now();
    mesh.peers[2].process().signal(Signal::KILL);
    mesh.peers[2].process().wait_exit();
    let survivors = &mesh.apis()[..2];
    wait_for("gamma suspect on the others", || {
        survivors.iter().try_for_each(|api| {
            let shown = lives(&api.view("hosts")?);
            let suspect = shown.get("gamma").and_then(Option::as_deref) == Some("suspect");
            ensure(suspect && shown.len() == 3, || format!("{} shows {shown:?}", api.address()))
        })
    });
    measured("a killed host is suspect", killed.elapsed());
    for api in survivors {
        let shown = lives(&api.view("hosts").expect("the view"));
        assert!(shown["alpha"].is_none() && shown["beta"].is_none(), "running hosts are live: {shown:?}");
        let stale = api.view("processes?unconnected=show").expect("the view");
        let of_gamma = stale.nodes.iter().filter(|(id, _)| id.starts_with(&before.id));
        assert!(of_gamma.clone().count() > 0, "the processes of the killed host stay on the map");
        assert!(of_gamma.clone().all(|(_, node)| node["stale"]["since"].is_string()), "`since` is missing");
    }

    let mut watch = TopologyWebSocket::open(&survivors[0], "hosts", "t=1s");
    watch.take_changes();
    let restarted = Instant::now();
    let seed = mesh.peers[0].api().address().to_string();
    mesh.peers[2] = Peer::launch(&mesh.hosts[2], &["--no-docker", &seed]);
    mesh.wait_met();
    measured("a restarted host is live on each map", restarted.elapsed());
    watch.wait_until("gamma live in the diffs", |view| {
        let shown = lives(view);
        ensure(shown.values().all(Option::is_none), || format!("{shown:?}"))
    });
    let changes = watch.take_changes();
    // The test itself is the node "Unknown hosts", because it connects to the peers. This node can appear at any time.
    let stays = |change: &NodeChange| match change {
        NodeChange::Update(label) => NAMES.contains(&label.as_str()) || label == "Unknown hosts",
        NodeChange::Add(label) => label == "Unknown hosts",
        _ => false,
    };
    assert!(changes.iter().all(stays), "nodes are only updated: {changes:?}");
    wait_for("the second run of the same peer", || {
        mesh.apis().iter().try_for_each(|api| {
            let after = api.member("gamma")?;
            let same = after.id == before.id && after.epoch == 2 && after.life == "live";
            ensure(same && api.members()?.len() == 3, || format!("{before:?} has become {after:?}"))
        })
    });
    for api in survivors {
        let peers = api.json("/api/peers").expect("the peer responds");
        assert_eq!(peers["mesh"]["problems"], serde_json::json!([]), "no problem is reported");
    }
}

#[test]
fn twenty_peers_that_join_at_once_through_one_peer_show_twenty_hosts() {
    let lab = lab!();
    let names: Vec<String> = (1..=CROWD).map(|number| format!("host{number:02}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let hosts: Vec<_> = names.iter().map(|name| lab.host(name)).collect();
    let start = Instant::now();
    // The peers share a kernel, so each packet would pass the programs of all of them.
    let mut mesh = Mesh::on(hosts, &["--no-docker", "--no-requests"]);
    measured("twenty peers respond", start.elapsed());
    let apis = mesh.apis();
    wait_for("twenty live peers at each peer", || {
        apis.iter().try_for_each(|api| {
            let live = api.json("/api")?["peers"]["live"].as_u64();
            ensure(live == Some(CROWD.into()), || format!("{} knows {live:?}", api.address()))
        })
    });
    // Only one map is opened, because each open map fetches the metrics of all hosts. One machine would need 380 connections for this.
    wait_for("twenty hosts in the cluster of each peer", || {
        apis.iter().try_for_each(|api| {
            let hosts = api.json("/healthz")?["hosts"].as_u64();
            ensure(hosts == Some(CROWD.into()), || format!("{} has {hosts:?}", api.address()))
        })
    });
    apis[0].wait_view("hosts", |view| view.has(&names));
    measured("twenty hosts are on each map", start.elapsed());

    let alarms = false_alarms(&apis);
    note(&format!("false alarms: {alarms:?}"));
    assert_eq!(alarms, BTreeSet::new(), "no peer reports a running peer as silent");
    let complaints = mesh.peers.iter().filter(|peer| peer.output().contains("cannot join")).count();
    assert_eq!(complaints, 0, "no peer is refused");
    let usages: Vec<Usage> = mesh.peers.iter_mut().map(usage).collect();
    let cpu: f64 = usages.iter().map(|usage| usage.cpu.as_secs_f64()).sum();
    let rss_max = usages.iter().map(|usage| usage.rss_kb).max().unwrap_or_default();
    note(&format!("the twenty peers used {cpu:.1} s of CPU; the largest uses {} MiB of memory", rss_max / 1024));
    assert!(rss_max < CROWD_RSS_KB_MAX, "{rss_max} KB");
}

/// Watches all peers for [`WATCHED`]. Returns the pairs (A, B) where host A meanwhile reported
/// that host B is not live.
fn false_alarms(apis: &[Api]) -> BTreeSet<(String, String)> {
    let mut alarms = BTreeSet::new();
    let start = Instant::now();
    wait_for("the end of the observation", || {
        for api in apis {
            let members = api.members()?;
            let own = members.iter().find(|member| member.is_self).ok_or("the peer is missing in its own list")?;
            let silent = members.iter().filter(|member| member.life != "live");
            alarms.extend(silent.map(|member| (own.host.clone(), member.host.clone())));
        }
        ensure(start.elapsed() >= WATCHED, || "still watching".to_owned())
    });
    alarms
}

/// CPU time and memory of a process.
struct Usage {
    cpu: Duration,
    rss_kb: u64,
}

fn usage(peer: &mut Peer) -> Usage {
    let pid = peer.sandboxed_pid().expect("the peer runs");
    let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).expect("the peer runs");
    let stat = read("stat");
    let status = read("status");
    // The fields 14 and 15 of proc_pid_stat(5), utime and stime, are in hundredths of a second.
    let (_, fields) = stat.rsplit_once(") ").expect("the name is in parentheses");
    let ticks: u64 = fields.split(' ').skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
    let rss = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("a process has memory");
    let rss_kb = rss.trim().trim_end_matches(" kB").parse().expect("a number of kB");
    Usage { cpu: Duration::from_millis(ticks * 10), rss_kb }
}
