//! Tests a mesh in which the clock of one host is wrong.

use std::fs;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::{Mesh, lives, stale};
use testkit::peers::peer::{self, Peer};
use testkit::wait::{ensure, wait_for};

/// An hour in seconds.
const HOUR: i64 = 3600;

/// Maximum difference between an age that a peer shows and the real age. A small difference is normal, because the test
/// reads the real age a moment later.
const AGE_TOLERANCE: Duration = Duration::from_secs(60);

#[test]
fn a_host_whose_clock_is_an_hour_ahead_is_live_with_correct_metrics_and_ages() {
    check_clock(&lab!(), HOUR);
}

#[test]
fn a_host_whose_clock_is_an_hour_behind_is_live_with_correct_metrics_and_ages() {
    check_clock(&lab!(), -HOUR);
}

/// The clock of beta changes while its peer runs. Its boot time in `/proc/stat` stays, like a time that was read before a step.
/// Nobody can dial beta, as behind NAT.
#[test]
fn a_wrong_clock_is_reported_once_until_it_is_corrected_and_uptimes_stay_right() {
    let lab = lab!();
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let seed = hosts[0].address().to_string();
    let [new_file, file] = ["/run/faketime.new", "/run/faketime"].map(|path| hosts[1].namespaces().path(path));
    let set_clock = |ahead: i64| {
        fs::write(&new_file, format!("{ahead:+}\n"))
            .and_then(|()| fs::rename(&new_file, &file))
            .expect("/run is writable");
    };
    set_clock(24 * HOUR);
    hosts[1].drop_incoming_mesh_connections();
    let right = Peer::launch(&hosts[0], &["--no-docker"]);
    let other = Peer::launch(&hosts[2], &["--no-docker", &seed]);
    right.api().wait_member("gamma");
    let wrong = launch_faked(&hosts[1], &["FAKETIME_TIMESTAMP_FILE=/run/faketime", "FAKETIME_NO_CACHE=1"], &seed);
    let mesh = Mesh { peers: vec![right, wrong, other], hosts: hosts.into() };
    mesh.wait_met();
    for (ahead, text) in [(24 * HOUR, "24 h ahead"), (-24 * HOUR, "24 h behind"), (-4, " s behind"), (0, "")] {
        set_clock(ahead);
        for (api, (clock, subject)) in mesh.apis().iter().zip([(0, "beta"), (ahead, "this host"), (0, "beta")]) {
            wait_for(&format!("an offset of {ahead} s at {}", api.address()), || {
                ["alpha", "beta"].iter().try_for_each(|host| check_host(api, clock, host))?;
                check_report(api, (ahead != 0).then_some((subject, text)), ahead - clock)?;
                let problems = api.json("/api/problems")?["problems"].take();
                let clocks =
                    problems.as_array().into_iter().flatten().filter(|problem| problem["kind"] == "wrong-clock");
                ensure(clocks.map(|problem| &problem["subject"]).eq((ahead != 0).then_some("beta")), || {
                    problems.to_string()
                })
            });
        }
    }
    for peer in [&mesh.peers[0], &mesh.peers[2]] {
        assert_eq!(peer.output().matches("the clock of beta is").count(), 1, "{}", peer.output());
    }
}

/// Checks the only problem of a peer by its subject and a part of its text, and the seconds by which beta's clock is ahead.
fn check_report(api: &Api, problem: Option<(&str, &str)>, ahead: i64) -> Result<(), String> {
    let report = api.json("/api/peers")?;
    let problems: Vec<&str> =
        report["mesh"]["problems"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let is_reported = match (&problems[..], problem) {
        ([got], Some((subject, text))) => got.starts_with(&format!("the clock of {subject} is")) && got.contains(text),
        (got, want) => got.is_empty() && want.is_none(),
    };
    let beta = report["peers"].as_array().into_iter().flatten().find(|peer| peer["host"] == "beta").ok_or("no beta")?;
    let error_ms = beta["clockAheadMs"].as_i64().unwrap_or(0) - ahead * 1000;
    ensure(is_reported && error_ms.abs() < 2000, || report.to_string())
}

/// Starts three hosts and checks what each of them shows. The clock of the second host is `ahead` seconds fast.
fn check_clock(lab: &Lab, ahead: i64) {
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let seed = hosts[0].address().to_string();
    let right = Peer::launch(&hosts[0], &["--no-docker"]);
    let wrong = launch_skewed(&hosts[1], ahead, &seed);
    let other = Peer::launch(&hosts[2], &["--no-docker", &seed]);
    let mesh = Mesh { peers: vec![right, wrong, other], hosts: hosts.into() };
    mesh.wait_met();
    let clocks = mesh.apis().iter().map(|api| offset_of(api).expect("the peer responds")).collect::<Vec<_>>();
    assert!(clocks[0].abs() < 60 && clocks[2].abs() < 60, "clocks {clocks:?}");
    assert!((clocks[1] - ahead).abs() < 60, "clocks {clocks:?}");

    for (api, clock) in mesh.apis().iter().zip(clocks) {
        for host in ["alpha", "beta", "gamma"] {
            wait_for(&format!("{host} with metrics and uptime at {}", api.address()), || check_host(api, clock, host));
        }
        let shown = lives(&api.view("hosts").expect("the view"));
        assert!(shown.values().all(Option::is_none), "no host is stale: {shown:?}");
        let processes = api.view("processes?unconnected=show").expect("the view");
        assert!(processes.nodes.values().all(|node| stale(node).is_none()), "no process is stale");
        let members = api.members().expect("the peer responds");
        assert!(members.iter().all(|member| member.life == "live" && member.silence < AGE_TOLERANCE), "{members:?}");
    }
}

/// Checks that a peer shows the correct uptime and current metrics of a host. The peer's own clock is `clock` seconds fast.
fn check_host(api: &Api, clock: i64, host: &str) -> Result<(), String> {
    let view = api.view("hosts")?;
    let id =
        view.find(host)?["id"].as_str().ok_or("no id")?.replace(';', "%3B").replace('<', "%3C").replace('>', "%3E");
    let node = api.json(&format!("/api/topology/hosts/{id}"))?["node"].take();
    let uptime: u64 = row(&node, "uptime")?.parse().map_err(|error| format!("uptime: {error}"))?;
    let wanted = machine_uptime();
    ensure(uptime.abs_diff(wanted) < AGE_TOLERANCE.as_secs(), || format!("uptime is {uptime} s instead of {wanted}"))?;
    let metrics = node["metrics"].as_array().ok_or("no metrics")?;
    let memory = metrics.iter().find(|metric| metric["id"] == "host_mem_usage_bytes").ok_or("no memory")?;
    ensure(memory["value"].as_f64() > Some(0.0) && memory["valueEmpty"] != true, || format!("{memory}"))?;
    let samples = memory["samples"].as_array().ok_or("no samples")?;
    let newest = samples.last().and_then(|sample| sample["date"].as_str()).ok_or("no sample")?;
    let age = now() + clock - seconds(newest)?;
    ensure(age.unsigned_abs() < AGE_TOLERANCE.as_secs(), || format!("the newest sample, {newest}, is {age} s old"))
}

fn row<'n>(node: &'n Value, id: &str) -> Result<&'n str, String> {
    let rows = node["metadata"].as_array().into_iter().flatten();
    let value = rows.filter(|row| row["id"] == id).find_map(|row| row["value"].as_str());
    value.ok_or_else(|| format!("no {id} in {node}"))
}

/// Starts a peer for which both the clock and the boot time in `/proc/stat` are `ahead` seconds fast.
#[track_caller]
pub(crate) fn launch_skewed(host: &Host, ahead: i64, seed: &str) -> Peer {
    let stat = fs::read_to_string(host.namespaces().path("/proc/stat")).expect("Linux always has this file");
    let skewed = |line: &str| match line.strip_prefix("btime ").and_then(|time| time.parse::<i64>().ok()) {
        Some(time) => format!("btime {}\n", time + ahead),
        None => format!("{line}\n"),
    };
    let stat: String = stat.lines().map(skewed).collect();
    fs::write(host.namespaces().path("/run/stat"), stat).expect("a host's own /run is writable");
    host.run("mount", &["--bind", "/run/stat", "/proc/stat"]);
    launch_faked(host, &[&format!("FAKETIME={ahead:+}")], seed)
}

/// Starts a peer with these variables for [`FAKETIME`].
#[track_caller]
fn launch_faked(host: &Host, variables: &[&str], seed: &str) -> Peer {
    let mut command = peer::launch_with_fake_clock(host, variables);
    command.args(["--no-docker", seed]);
    let mut peer = Peer::start(host, command);
    peer.wait_serving();
    peer
}

/// Number of seconds by which a peer's clock is ahead of the test's clock.
fn offset_of(api: &Api) -> Result<i64, String> {
    let about = api.json("/api")?;
    let time = about["time"].as_str().ok_or("no time")?;
    Ok(seconds(time)? - now())
}

fn machine_uptime() -> u64 {
    let uptime = fs::read_to_string("/proc/uptime").expect("Linux always has this file");
    uptime.split('.').next().and_then(|seconds| seconds.parse().ok()).expect("the file begins with the seconds")
}

fn now() -> i64 {
    Timestamp::now().as_second()
}

fn seconds(time: &str) -> Result<i64, String> {
    time.parse::<Timestamp>().map(Timestamp::as_second).map_err(|error| format!("{time}: {error}"))
}
