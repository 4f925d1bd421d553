//! Tests that a lost host is a problem until it returns or is removed, unless it is ephemeral or has announced that it leaves.

use std::fs;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::hosts::lab::OUTSIDE;
use testkit::hosts::systemd::Systemd;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::{Mesh, lives};
use testkit::peers::peer::{self, Peer, STATE_DIR, binary};
use testkit::peers::service::{FEW_SOURCES, Service};
use testkit::servers::webhook;
use testkit::wait::{WAIT_MAX, ensure, holds_for, wait_for};
use topology::Timing;

use crate::queries::{ask, wait_line};

const FLAGS: [&str; 2] = ["--no-docker", "--no-ebpf"];

/// Longer than the mesh needs to give a silent peer up, and a notifier to report it.
const GONE: Duration = Duration::from_secs(45);

#[test]
fn a_lost_host_stays_over_restarts_until_it_is_removed() {
    peer::at_double_speed();
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), "hook");
    let flags = [&FLAGS[..], &["--notify", &url]].concat();
    let mut mesh = Mesh::launch(&lab, &["alpha", "gamma"], &flags);
    let alpha = mesh.peers[0].api();
    let seed = alpha.address().to_string();
    wait_expected(&mesh.peers[1].api(), &mesh.hosts[0]);
    mesh.peers.remove(1).process().signal(Signal::KILL);
    let beginning = next_loss(&messages);
    assert_eq!(beginning["text"], "Critical: gamma does not respond.");
    assert!(beginning["problem"]["differences"].to_string().contains("scope host rm gamma"), "{beginning}");

    // After this, no mesh knows gamma.
    mesh.peers[0].process().signal(Signal::TERM);
    mesh.peers.remove(0).process().wait_exit();
    let _alpha = Peer::launch(&mesh.hosts[0], &flags);
    let beta = lab.host("beta");
    let joined = Peer::launch(&beta, &[&FLAGS[..], &[&seed]].concat());
    for (host, api) in [(&mesh.hosts[0], &alpha), (&beta, &joined.api())] {
        wait_life(api, "gamma", Some("gone"));
        wait_line(host, "problems", &[], &["CRITICAL", "gamma does not respond"]);
        wait_line(host, "ps", &["hosts"], &["gamma"]);
    }

    let remove =
        |name| beta.namespaces().command(binary()).args(["host", "rm", name, "--state-dir", STATE_DIR]).output();
    assert!(!remove("alpha").expect("it starts").status.success(), "a host that responds stays");
    assert!(remove("gamma").expect("it starts").status.success());
    [&alpha, &joined.api()].into_iter().for_each(|api| wait_life(api, "gamma", None));
    let end = next_loss(&messages);
    assert_eq!((&end["status"], &end["problem"]["id"]), (&"resolved".into(), &beginning["problem"]["id"]));
    assert!(end["text"].to_string().contains("no recovery"), "{end}");

    let _gamma = Peer::launch(&mesh.hosts[1], &[&FLAGS[..], &[&seed]].concat());
    wait_life(&alpha, "gamma", Some("live"));
}

#[test]
fn a_host_that_is_stopped_interrupted_or_ephemeral_is_no_outage() {
    peer::at_double_speed();
    let lab = lab!();
    let mut mesh = Mesh::launch(&lab, &["alpha", "stopped", "interrupted"], &FLAGS);
    let alpha = mesh.peers[0].api();
    let laptop = lab.host("laptop");
    let mut ephemeral = Peer::launch(&laptop, &[&FLAGS[..], &["--ephemeral", &alpha.address().to_string()]].concat());
    // It is younger than the ephemeral one.
    let last = lab.host("last");
    let witness = Peer::launch(&last, &[&FLAGS[..], &[&alpha.address().to_string()]].concat());
    wait_expected(&witness.api(), &mesh.hosts[0]);

    assert_eq!(ask(&mesh.hosts[1], "stop", &[]).code, 0);
    mesh.peers[2].process().signal(Signal::INT);
    ephemeral.process().signal(Signal::KILL);
    ["stopped", "interrupted"].into_iter().for_each(|name| wait_life(&alpha, name, None));
    wait_line(&mesh.hosts[0], "problems", &[], &["WARNING", "laptop does not respond"]);
    assert!(!ask(&mesh.hosts[0], "problems", &[]).rows.contains("UNKNOWN"));
}

#[test]
fn with_systemd_a_reboot_causes_no_message_and_a_power_off_causes_one() {
    peer::at_double_speed();
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), "hook");
    let [alpha, beta] = ["alpha", "beta"].map(|name| lab.host(name));
    let watcher = Peer::launch(&alpha, &[&FLAGS[..], &["--notify", &url]].concat());
    // Each boot begins without files, so the state directory is on a disk of its own.
    let disk = format!("/dev/shm/{}", beta.namespaces().cgroup().replace('/', "-"));
    let boot = || {
        let systemd = Systemd::boot(&beta);
        fs::copy(binary(), systemd.path("/usr/local/bin/scope")).expect("the file system of the host has room");
        systemd.run("sh", &["-c", &format!("mkdir -pm 700 {disk} /var/lib/scope; mount --bind {disk} /var/lib/scope")]);
        systemd.run("scope", &[&["install", "--yes", &alpha.address().to_string()], &FLAGS[..]].concat());
        systemd
    };
    let systemd = boot();
    wait_expected(&Api::at(beta.address()), &alpha);
    systemd.power_off();
    wait_line(&alpha, "problems", &[], &["UNKNOWN", "beta was shut down, and is expected back"]);
    holds_for("no message during the reboot", GONE, || no_loss(&messages));
    let systemd = boot();
    wait_life(&watcher.api(), "beta", Some("live"));

    systemd.power_off();
    assert_eq!(next_loss(&messages)["text"], "Critical: beta does not respond.");
    fs::remove_dir_all(&disk).expect("the directory of this test");
}

#[test]
fn a_service_keeps_a_lost_host_over_its_restart_until_an_invitation_removes_it() {
    peer::at_double_speed();
    let lab = lab!();
    let [machine, alpha] = ["service", "alpha"].map(|name| lab.host(name));
    let service = Service::on(&machine).with_tls();
    let mut process = service.serve(&machine, &[]);
    let tenant = service.add_tenant("acme", &[]);
    let (url, messages) = webhook::start((OUTSIDE, 0), "hook");
    service.tenant(&["notify", "add", "acme", &url]);
    let mut peer = service.launch(&alpha, &tenant.token, &FEW_SOURCES);
    tenant.wait_hosts(&["alpha"]);
    let id = tenant.api.wait_member("alpha").id;
    holds_for("its first minute", Timing::REAL.expected_after, || tenant.shows_hosts(&["alpha"]));
    peer.process().signal(Signal::KILL);
    assert_eq!(next_loss(&messages)["status"], "firing");
    holds_for("one message", Timing::REAL.burst, || no_loss(&messages));

    process.process().signal(Signal::TERM);
    process.process().wait_exit();
    let _process = service.serve(&machine, &[]);
    wait_life(&tenant.api, "alpha", Some("gone"));
    let remove = |api: &Api| {
        let path = format!("/api/hosts/{id}/settings?kind=remove-host&subject={id}&at={}", jiff::Timestamp::now());
        api.send("POST", &path).expect("a response").status().as_u16()
    };
    assert_eq!(remove(&tenant.api), 403);
    let invitation = service.tenant(&["invite", "acme", "--role", "lifecycle", "--token"]);
    assert_eq!(remove(&service.api("acme").with_token(Some(invitation))), 200);
    wait_life(&tenant.api, "alpha", None);
    assert_eq!(next_loss(&messages)["status"], "resolved");
}

#[test]
fn a_peer_in_a_container_ends_if_its_privileged_process_hangs() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut launch = peer::command(&host, "launch");
    launch.args(FLAGS).env("container", "test");
    let mut peer = Peer::start(&host, launch);
    peer.api().wait_source("symptoms", &["ok"]);
    let pid = peer.process().pid().expect("it runs");
    peer.process().signal(Signal::STOP);
    // `wait_exit` would let it continue.
    wait_for("its end", || {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        ensure(status.is_empty() || status.contains("zombie"), || status)
    });
    assert!(!peer.process().wait_exit().success());
}

/// Waits until the peer on `watcher` has stored that it expects the host of `api`.
pub(crate) fn wait_expected(api: &Api, watcher: &Host) {
    wait_for("an expected host", || {
        let id = api.json("/api")?["id"].to_string();
        let stored = fs::read_to_string(watcher.namespaces().path(&format!("{STATE_DIR}/front/hosts.json")));
        ensure(stored.is_ok_and(|stored| stored.contains(&id)), || format!("{id} is not stored"))
    });
}

/// `None` waits until the host is not on the map.
pub(crate) fn wait_life(api: &Api, host: &str, want: Option<&str>) {
    wait_for(&format!("{host} as {want:?}"), || {
        let shown = lives(&api.view("hosts")?);
        ensure(shown.get(host).map(|life| life.as_deref().unwrap_or("live")) == want, || format!("{shown:?}"))
    });
}

/// The machine can have problems of its own, such as a full disk.
fn is_loss(message: &Value) -> bool {
    message["problem"]["kind"] == "host-lost"
}

fn next_loss(messages: &Receiver<Value>) -> Value {
    std::iter::from_fn(|| messages.recv_timeout(WAIT_MAX).ok()).find(is_loss).expect("a message")
}

pub(crate) fn no_loss(messages: &Receiver<Value>) -> Result<(), String> {
    messages.try_iter().find(is_loss).map_or(Ok(()), |message| Err(message.to_string()))
}
