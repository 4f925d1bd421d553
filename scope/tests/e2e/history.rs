//! Tests the map of past moments on real hosts: in the API, on the page, and on a disk that is full or read-only.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::thread;

use jiff::Timestamp;
use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::sockets::Awaited;
use testkit::peers::api::{Api, View};
use testkit::peers::browser;
use testkit::peers::mesh::{Mesh, lives, stale};
use testkit::peers::peer::{self, Peer, STATE_DIR, binary};
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::IMAGE;
use testkit::wait::{ensure, wait_for};
use testkit::{lab, logs};

const NEW_IMAGE: &str = "demo/busybox:2";

/// Flags of a peer that observes only its processes and connections.
const FEW_SOURCES: [&str; 2] = ["--no-docker", "--no-ebpf"];

#[test]
fn the_page_shows_a_killed_host_a_replaced_container_and_a_removed_edge_as_they_were() {
    let lab = lab!();
    let hosts = Vec::from(["alpha", "beta", "gamma"].map(|name| lab.host(name)));
    let [beta, gamma] = thread::scope(|scope| {
        [&hosts[1], &hosts[2]]
            .map(|host| scope.spawn(|| Dockerd::start(host)))
            .map(|thread| thread.join().expect("it starts"))
    });
    beta.run_server("db", &[], 5432);
    beta.run_server("web", &[], 80);
    let mut mesh = Mesh::on(hosts, &["--no-ebpf"]);
    mesh.wait_met();
    let api = mesh.peers[0].api();
    api.wait_view("containers", |view| view.has(&["db", "web"]));
    // These containers start later, so that the arrow keys find a change before the incident.
    let client = format!(
        "sleep 1000 | nc {} 5432 & echo $! > /client; exec sleep 1000",
        beta.address("db", "bridge", "IPAddress")
    );
    beta.run("api", &[], &["sh", "-c", &client]);
    beta.wait_socket("api", Awaited::ConnectionTo(5432));
    gamma.run_server("cache", &[], 6379);

    let as_before = |view: &View| view.has_exactly(&["db", "web", "api", "cache"], &[("api", "db")]);
    let before = recorded(&api, as_before);
    beta.docker(&["exec", "api", "sh", "-c", "kill $(cat /client)"]);
    beta.docker(&["tag", IMAGE, NEW_IMAGE]);
    beta.docker(&["rm", "--force", "web"]);
    beta.docker(&["run", "--detach", "--name", "web", NEW_IMAGE, "nc", "-ll", "-p", "80", "-e", "cat"]);
    gamma.run_server("last-words", &[], 1);
    api.wait_view("containers", |view| view.has(&["last-words"]));
    mesh.peers[2].process().signal(Signal::KILL);
    let after = wait_for("a map without the edge", || {
        record(&api, |view| {
            view.has_exactly(&["db", "web", "api", "cache", "last-words"], &[])?;
            ensure(stale(view.find("cache")?).is_some(), || "the host of cache is live".to_owned())
        })
    });

    let url = api.url();
    let screenshots = logs::directory();
    let past = json!({
        "url": url, "before": before, "after": after, "killedHost": "gamma", "killedContainer": "cache", "edge": ["api", "db"],
        "replacedContainer": "web", "oldImage": IMAGE, "newImage": NEW_IMAGE, "screenshots": screenshots,
    });
    browser::run(browser::script("live-history.mjs").arg(past.to_string()));
    let changes = json!({
        "url": url, "replacedContainer": "web", "newImage": NEW_IMAGE, "silentHost": "gamma", "screenshots": screenshots,
    });
    browser::run(browser::script("live-changes.mjs").arg(changes.to_string()));

    // The history survives the end of the peer that has recorded it. While this peer did not run, the hosts are unknown.
    mesh.peers[0].process().signal(Signal::KILL);
    wait_for("the end of the peer", || ensure(api.json("/healthz").is_err(), || "it responds".to_owned()));
    let between = Timestamp::now();
    mesh.peers[0] = Peer::launch(&mesh.hosts[0], &[]);
    as_before(&at(&api, "containers", before).expect("the past")).expect("the map as it was");
    let hosts = lives(&at(&api, "hosts", between).expect("the past"));
    assert_eq!(hosts["beta"].as_deref(), Some("unknown"), "{hosts:?}");
}

#[test]
fn a_full_disk_is_reported_and_does_not_stop_the_peer() {
    let lab = lab!();
    let host = lab.host("alpha");
    mount_small_disk(&host);
    let peer = Peer::launch(&host, &FEW_SOURCES);
    let api = peer.api();
    let before = recorded_host(&api);

    fill_disk(&host);
    wait_problem(&api, Some("the disk is full"));
    let status = host.run(binary(), &["status", "--state-dir", STATE_DIR]);
    assert!(status.contains("history.sqlite: the disk is full"), "{status}");
    assert_eq!(lives(&at(&api, "hosts", before).expect("the past"))["alpha"], None);
    let during = Timestamp::now();

    host.run("rm", &[&format!("{STATE_DIR}/filler")]);
    wait_problem(&api, None);
    let hosts = at(&api, "hosts", during).expect("the past");
    assert_eq!(lives(&hosts)["alpha"], None, "the peer has kept the changes in memory");
}

#[test]
fn a_peer_restarts_on_a_full_disk_with_its_key_and_its_past() {
    let lab = lab!();
    let host = lab.host("alpha");
    mount_small_disk(&host);
    let mut peer = Peer::launch(&host, &FEW_SOURCES);
    let api = peer.api();
    let id = api.json("/api").expect("a response")["id"].clone();
    let before = recorded_host(&api);
    for (epoch, signal) in [(2, Signal::TERM), (3, Signal::KILL)] {
        peer.process().signal(signal);
        peer.process().wait_exit();
        fill_disk(&host);
        peer = Peer::launch(&host, &FEW_SOURCES);
        assert_eq!(api.json("/api").expect("a response")["id"], id, "{signal:?}");
        assert_eq!(host.run("cat", &[&format!("{STATE_DIR}/epoch")]).trim(), epoch.to_string(), "{signal:?}");
        assert!(host.run(binary(), &["status", "--state-dir", STATE_DIR]).contains("alpha"), "{signal:?}");
        assert_eq!(lives(&at(&api, "hosts", before).expect("the past"))["alpha"], None, "{signal:?}");
    }
}

#[test]
fn a_new_peer_starts_on_a_full_disk_with_a_temporary_key() {
    let lab = lab!();
    let host = lab.host("alpha");
    mount_small_disk(&host);
    fill_disk(&host);
    let peer = Peer::launch(&host, &FEW_SOURCES);
    peer.api().wait_view("hosts", |view| view.has(&["alpha"]));
    wait_problem(&peer.api(), Some("the disk is full"));
    assert!(peer.output().contains("this run has a temporary key"), "{}", peer.output());

    host.run("rm", &[&format!("{STATE_DIR}/filler")]);
    wait_problem(&peer.api(), None);
    wait_for("a command that finds the peer", || {
        let status = peer::run(&host, "status", &[]);
        ensure(status.status.success(), || format!("{status:?}"))
    });
}

#[test]
fn a_disk_that_becomes_read_only_is_reported_and_keeps_the_past() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mount = "mkfs.ext4 -q /run/disk 100m && mount -o loop,errors=remount-ro /run/disk /var/lib";
    host.run("sh", &["-c", mount]);
    // Without --state-dir, the commands choose between the disk and /run.
    let launch = || {
        let mut command = host.namespaces().command(binary());
        command.arg("launch").args(FEW_SOURCES);
        let mut peer = Peer::start(&host, command);
        peer.wait_serving();
        peer
    };
    let mut peer = launch();
    let api = peer.api();
    let before = recorded_host(&api);

    // This has the same effect as a real error of the disk.
    let fail = "echo test > /sys/fs/ext4/$(basename $(findmnt --noheadings --output SOURCE /var/lib | tail -1))/trigger_fs_error";
    host.run("sh", &["-c", fail]);
    wait_problem(&api, Some("the disk is read-only"));
    let status = host.run(binary(), &["status"]);
    assert!(status.contains("history.sqlite: the disk is read-only"), "{status}");
    assert_eq!(lives(&at(&api, "hosts", before).expect("the past"))["alpha"], None);
    // The exit code depends on whether the store of changes has tried to write since the error.
    let changes = output(host.namespaces().command(binary()).args(["changes", "--json"]));
    let response: Value = serde_json::from_slice(&changes.stdout).expect("JSON");
    assert_eq!(response["hosts"], 1, "{changes:?}");

    peer.process().signal(Signal::TERM);
    assert!(peer.process().wait_exit().success());
    let peer = launch();
    assert!(peer.output().contains("/var/lib/scope is read-only"), "{}", peer.output());
}

#[test]
fn a_peer_runs_without_the_history_of_a_newer_version_and_does_not_change_it() {
    let lab = lab!();
    let host = lab.host("alpha");
    let stop = |mut peer: Peer| {
        peer.process().signal(Signal::TERM);
        assert!(peer.process().wait_exit().success());
    };
    let files = ["history.sqlite", "changes.sqlite"];
    // The version is at offset 60, see <https://sqlite.org/fileformat.html#the_database_header>.
    let set_high_byte_of_version = |byte| {
        for name in files {
            let file = File::options().write(true).open(host.namespaces().path(&format!("{STATE_DIR}/front/{name}")));
            file.and_then(|file| file.write_all_at(&[byte], 60)).expect("the peer has created the file");
        }
    };
    let checksums = || {
        host.run(
            "sh",
            &["-c", &format!("sha256sum {STATE_DIR}/front/history.sqlite* {STATE_DIR}/front/changes.sqlite*")],
        )
    };
    let peer = Peer::launch(&host, &FEW_SOURCES);
    let api = peer.api();
    let before = recorded_host(&api);
    stop(peer);

    set_high_byte_of_version(1);
    let newer = checksums();
    let peer = Peer::launch(&host, &FEW_SOURCES);
    api.wait_view("hosts", |view| view.has(&["alpha"]));
    for command in ["status", "doctor"] {
        let text = String::from_utf8(peer::run(&host, command, &[]).stdout).expect("UTF-8");
        assert!(files.iter().all(|name| text.contains(&format!("{name}: a newer version of scope"))), "{text}");
    }
    stop(peer);
    assert_eq!(checksums(), newer);

    set_high_byte_of_version(0);
    let _peer = Peer::launch(&host, &FEW_SOURCES);
    assert_eq!(lives(&at(&api, "hosts", before).expect("the past"))["alpha"], None);
}

fn mount_small_disk(host: &Host) {
    host.run("mkdir", &[STATE_DIR]);
    host.run("mount", &["-t", "tmpfs", "-o", "size=100m,mode=700", "tmpfs", STATE_DIR]);
}

fn fill_disk(host: &Host) {
    host.run("sh", &["-c", &format!("cat /dev/zero >> {STATE_DIR}/filler || true")]);
}

/// Waits for a time at which the file has the live host `alpha`.
#[track_caller]
pub(crate) fn recorded_host(api: &Api) -> Timestamp {
    wait_for("a recorded host", || {
        // A query about the past writes the changes up to that time.
        let time = Timestamp::from_second(Timestamp::now().as_second() - 1).expect("a valid time");
        let hosts = lives(&at(api, "hosts", time)?);
        ensure(hosts.get("alpha") == Some(&None), || format!("{hosts:?}")).map(|()| time)
    })
}

/// Waits until the map is accepted, and returns a time at which the history has such a map.
#[track_caller]
pub(crate) fn recorded(api: &Api, accept: impl Fn(&View) -> Result<(), String>) -> Timestamp {
    wait_for("a recorded map", || record(api, &accept))
}

/// Checks the map of two seconds ago. So the arrow keys do not take the next change as a part of the last one.
fn record(api: &Api, accept: impl Fn(&View) -> Result<(), String>) -> Result<Timestamp, String> {
    let time = Timestamp::from_second(Timestamp::now().as_second() - 2).expect("a valid time");
    accept(&at(api, "containers", time)?).map(|()| time)
}

pub(crate) fn at(api: &Api, topology: &str, time: Timestamp) -> Result<View, String> {
    api.view(&format!("{topology}?pseudo=hide&timestamp={time}"))
}

/// Waits until the recording has a problem with this text, or has data and no problem.
#[track_caller]
fn wait_problem(api: &Api, wanted: Option<&str>) {
    wait_for("the state of the history", || {
        let history = api.json("/api/history")?;
        let is_wanted = match (wanted, history["problem"].as_str()) {
            (Some(wanted), Some(problem)) => problem.contains(wanted),
            (None, None) => history["to"] != Value::Null,
            _ => false,
        };
        ensure(is_wanted, || history.to_string())
    });
}
