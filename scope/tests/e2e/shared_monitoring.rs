//! Tests that checks and alerts that are set on one host apply on all hosts.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use testkit::command::{output, succeed};
use testkit::hosts::host::Host;
use testkit::hosts::lab::OUTSIDE;
use testkit::hosts::network_partition::NetworkPartition;
use testkit::lab;
use testkit::peers::browser::{self, picture};
use testkit::peers::closed_mesh::{self, JOIN_SECRET, OPERATOR_KEY};
use testkit::peers::peer::{self, Peer, STATE_DIR, binary};
use testkit::servers::{nginx, webhook};
use testkit::wait::{WAIT_MAX, ensure, holds_for, wait_for};

use crate::sites::wait_site;

const FLAGS: [&str; 2] = ["--no-docker", "--no-ebpf"];

/// The disk of the machine that runs the test is the fullest one of each host, until the test fills another.
const DISK_RULE: &str = "disk > 94% for 10s";

#[test]
fn a_check_and_an_alert_from_a_browser_outlive_their_host_and_reach_a_later_one() {
    peer::at_double_speed();
    let lab = lab!();
    let (hook, messages) = webhook::start((OUTSIDE, 0), "hook");
    let [laptop, server] = ["laptop", "server"].map(|name| lab.host(name));
    let _nginx = nginx::start(&server, &["shop.test"], "server { listen 80; return 200 'all good'; }");
    let url = format!("http://{}", server.address());
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let mount = "mkfs.ext4 -q -m0 /run/disk 40m && mkdir /run/data && mount -o loop /run/disk /run/data";
    hosts[2].run("sh", &["-c", mount]);
    let flags = [&FLAGS[..], &["--notify", &hook]].concat();
    let mut mesh = closed_mesh::launch_with(laptop.namespaces(), hosts.into(), &flags);
    mesh.wait_met();

    let printed = laptop.run(binary(), &["login", "--key", OPERATOR_KEY, "--role", "lifecycle"]);
    let (_, code) = printed.split_whitespace().find_map(|word| word.split_once("#login=")).expect("a link");
    let link = format!("https://{}:4040/#login={code}", mesh.hosts[0].address());
    browser::run(browser::script("live-monitoring.mjs").args([&link, &url, DISK_RULE]).arg(picture("monitoring")));
    assert_eq!(messages.recv_timeout(WAIT_MAX).expect("the test message")["problem"]["subject"], "scope/test");
    for action in ["add check", "add alert", "remove alert"] {
        assert!(mesh.peers[0].output().contains(&format!(r#"action="{action}""#)), "{}", mesh.peers[0].output());
    }

    succeed(&mut peer::command(&mesh.hosts[0], "stop"));
    mesh.peers.remove(0).process().wait_exit();
    let api = mesh.peers[0].api();
    wait_for("two other hosts that check", || {
        let row = wait_site(&api, &url, "up");
        ensure(row["hosts"] == serde_json::json!(["beta", "gamma"]), || row.to_string())
    });
    server.filter_input("tcp dport 80 reject with tcp reset");
    let fill = "fallocate -l $(( $(df -B1 --output=avail /run/data | tail -1) / 100 * 96 )) /run/data/file";
    mesh.hosts[2].run("sh", &["-c", fill]);
    let mut texts = [(); 2].map(|()| messages.recv_timeout(WAIT_MAX).expect("a message")["text"].to_string());
    texts.sort_by_key(|text| text.contains(&url));
    assert!(texts[0].contains("Disk /run/data on gamma is 9"), "{texts:?}");
    assert!(texts[0].contains("% full (alert: above 94% for 10 s)") && texts[1].contains("refused"), "{texts:?}");

    let delta = lab.host("delta");
    fs::copy(mesh.hosts[1].namespaces().path(JOIN_SECRET), delta.namespaces().path(JOIN_SECRET)).expect("room");
    let _delta =
        Peer::launch(&delta, &[&flags[..], &["--secret-file", JOIN_SECRET, &api.address().to_string()]].concat());
    wait_entries(&delta, &[&url, DISK_RULE]);
    holds_for("no further message", Duration::from_secs(40), || {
        messages.try_recv().map_or(Ok(()), |message| Err(message.to_string()))
    });
}

#[test]
fn both_sides_of_a_partition_agree_and_a_host_that_was_off_for_a_week_brings_nothing_back() {
    peer::at_double_speed();
    let lab = lab!();
    let laptop = lab.host("laptop");
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let mut mesh = closed_mesh::launch_with(laptop.namespaces(), hosts.into(), &FLAGS);
    mesh.wait_met();
    let [alpha, beta, gamma] = &mesh.hosts[..] else { unreachable!("three hosts") };
    for host in [alpha, beta] {
        fs::copy(laptop.namespaces().path(OPERATOR_KEY), host.namespaces().path("/run/operator.key")).expect("room");
    }
    let change = |host: &Host, command: &str, entry: &str| {
        let kind = if entry.contains("://") { "check" } else { "alert" };
        host.run(binary(), &[kind, command, entry, "--state-dir", STATE_DIR, "--key", "/run/operator.key"]);
    };
    let [kept, old_check, new_check] = ["tcp://kept.test:1", "tcp://old.test:1", "tcp://new.test:1"];
    let [old_rule, new_rule, brief_rule] = ["cpu > 98% for 1h", "cpu > 97% for 1h", "cpu > 96% for 1h"];
    [kept, old_check, old_rule].into_iter().for_each(|entry| change(alpha, "add", entry));
    [beta, gamma].into_iter().for_each(|host| wait_entries(host, &[kept, old_check, old_rule]));
    stop(mesh.peers.remove(2));

    let cut = NetworkPartition::between(&mesh.hosts[..1], &mesh.hosts[1..]);
    change(alpha, "rm", old_check);
    change(alpha, "add", new_rule);
    change(alpha, "add", brief_rule);
    change(beta, "rm", old_rule);
    change(beta, "add", new_check);
    change(beta, "add", brief_rule);
    change(beta, "rm", brief_rule);
    wait_entries(alpha, &[kept, old_rule, new_rule, brief_rule]);
    cut.heal();
    let agreed = [kept, new_check, new_rule];
    [alpha, beta].into_iter().for_each(|host| wait_entries(host, &agreed));

    mesh.peers.drain(..).for_each(stop);
    let start_next_week = |host: &Host| {
        let mut command = peer::launch_with_fake_clock(host, &["FAKETIME=+7d"]);
        command.args(FLAGS).args(["--secret-file", JOIN_SECRET, &gamma.address().to_string()]);
        Peer::start(host, command)
    };
    let _gamma = start_next_week(gamma);
    wait_entries(gamma, &[kept, old_check, old_rule]);
    let _others = [alpha, beta].map(start_next_week);
    [gamma, alpha, beta].into_iter().for_each(|host| wait_entries(host, &agreed));
}

#[test]
fn a_single_host_takes_checks_and_alerts_without_a_restart_and_refuses_bad_ones() {
    let lab = lab!();
    let host = lab.host("alpha");
    let _nginx = nginx::start(&host, &["shop.test"], "server { listen 80; return 200 'all good'; }");
    let of_flag = "cpu > 99% for 1h";
    let peer = Peer::launch(&host, &[&FLAGS[..], &["--alert", of_flag]].concat());
    let run = |words: &[&str]| output(host.namespaces().command(binary()).args(words).args(["--state-dir", STATE_DIR]));

    let refused: [(&[&str], &str); 7] = [
        (&["check", "add", "ftp://shop.test"], "tcp://"),
        (&["check", "add", "http://169.254.169.254/latest"], "metadata"),
        (&["alert", "add", "cpu>99 for 60m"], "exists as"),
        (&["check", "add", "http://shop.test", "--host", "omega"], "no host is called omega"),
        (&["alert", "add", "disk > 100% for 1m"], "never fire"),
        (&["alert", "rm", "disk > 1% for 1m"], "no such"),
        (&["alert", "rm", of_flag], "flag"),
    ];
    for (words, reason) in refused {
        let printed = run(words);
        let error = String::from_utf8_lossy(&printed.stderr);
        assert!(!printed.status.success() && error.contains(reason), "{words:?}: {error}");
    }
    wait_entries(&host, &[of_flag]);

    assert!(run(&["check", "add", "http://127.0.0.1", "--name", "shop"]).status.success());
    assert_eq!(wait_site(&peer.api(), "http://127.0.0.1#alpha", "up")["name"], "shop");
    assert!(run(&["alert", "add", "errors > 1% for 1m"]).status.success());
    wait_for("the lacking source", || {
        let listed = String::from_utf8_lossy(&run(&["alert", "ls"]).stdout).into_owned();
        ensure(listed.contains("requests") && listed.contains("alpha"), || listed)
    });
    let planned = run(&["silence", "shop", "--reason", "new disk"]);
    assert!(String::from_utf8_lossy(&planned.stdout).starts_with("http://127.0.0.1#alpha is under"), "{planned:?}");
    assert!(run(&["check", "rm", "shop"]).status.success());
    wait_entries(&host, &[of_flag, "errors > 1% for 1m"]);
}

fn stop(mut peer: Peer) {
    peer.process().signal(Signal::TERM);
    peer.process().wait_exit();
}

/// Waits until a host lists exactly these checks and alerts, apart from the sites that it has found.
#[track_caller]
fn wait_entries(host: &Host, wanted: &[&str]) {
    let list = |command: &str, rows: &str, field: &str| {
        let printed =
            output(host.namespaces().command(binary()).args([command, "ls", "--json", "--state-dir", STATE_DIR]));
        let json: Value = serde_json::from_slice(&printed.stdout).map_err(|_| format!("{printed:?}"))?;
        let given = json[rows].as_array().into_iter().flatten().filter(|row| row["origins"][0].is_object());
        Ok::<_, String>(Vec::from_iter(given.filter_map(|row| row[field].as_str()).map(str::to_owned)))
    };
    wait_for("the same checks and alerts", || {
        let listed = [list("check", "sites", "url")?, list("alert", "rules", "rule")?].concat();
        let is_same = BTreeSet::from_iter(listed.iter().map(String::as_str)) == wanted.iter().copied().collect();
        ensure(is_same, || format!("{} lists {listed:?}", host.namespaces().name()))
    });
}
