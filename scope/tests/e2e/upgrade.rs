//! Upgrades all hosts of a mesh from the previous release to this build, and then rolls from this build to itself. `make test-upgrade` builds that release and runs this test.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fs, thread};

use rustix::process::Signal;
use testkit::hosts::host::Host;
use testkit::hosts::lab::OUTSIDE;
use testkit::lab;
use testkit::logs::built_by;
use testkit::peers::api::{Api, View};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{Peer, STATE_DIR, binary};
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::webhook;
use testkit::wait::{WATCH_PAUSE, ensure, holds_for, wait_for};

use crate::lost_hosts::no_loss;

const HOSTS: [&str; 3] = ["alpha", "beta", "gamma"];

/// A link to the program that is installed on a host.
const PROGRAM: &str = "/run/installed";

/// Longer than the mesh needs to give a silent peer up, and a notifier to report it.
const SLOW_RESTART: Duration = Duration::from_secs(45);

#[test]
fn three_hosts_keep_their_ids_and_tokens_and_a_rolling_restart_causes_no_message() {
    let lab = lab!();
    let previous = built_by("make test-upgrade", "previous/scope").to_string_lossy().into_owned();
    let hosts = Vec::from(HOSTS.map(|name| lab.host(name)));
    let dockers: Vec<_> = hosts.iter().map(Dockerd::start).collect();
    hosts[0].run(&previous, &["secret", "new", "/run/keys"]);
    for host in &hosts {
        for file in ["join.secret", "operator.key"] {
            let original = hosts[0].namespaces().path(&format!("/run/keys/{file}"));
            fs::copy(original, host.namespaces().path(&format!("/run/{file}"))).expect("/run is writable");
        }
    }
    let new_token =
        |host: &Host| host.run(&previous, &["login", "--key", "/run/operator.key", "--role", "view", "--token"]);
    let token = new_token(&hosts[0]);
    let seeds = [0, 1].map(|seed| hosts[seed].address().to_string());
    let (url, messages) = webhook::start((OUTSIDE, 0), "hook");
    let launch = |host: &Host, program: &str| {
        host.run("ln", &["--symbolic", "--force", program, PROGRAM]);
        let mut peer = Peer::launch_program(
            host,
            PROGRAM,
            &["--secret-file", "/run/join.secret", "--notify", &url, &seeds[0], &seeds[1]],
        );
        peer.log_in(&token);
        peer
    };
    let mut mesh = Mesh { peers: hosts.iter().map(|host| launch(host, &previous)).collect(), hosts };
    dockers[0].run_server("db", &["--publish", "5432:5432"], 5432);
    dockers[1].run_client("web", &[], &seeds[0], 5432);
    dockers[2].run_client("worker", &[], &seeds[0], 5432);

    let id_of = |api: &Api| api.json("/api").expect("the operator's token is valid")["id"].to_string();
    let tokens_of = |(host, api): (&Host, Api)| {
        let [valid, revoked] = [(); 2].map(|()| api.clone().with_token(Some(new_token(host))));
        let of_host = api.with_token(Some(scope(host, "login", &["--role", "view", "--token"])));
        let login = revoked.json("/api/login").expect("a valid token");
        host.run(PROGRAM, &["login", "revoke", login["id"].as_str().expect("an id"), "--state-dir", STATE_DIR]);
        [valid, revoked, of_host]
    };
    let ids = Vec::from_iter(mesh.apis().iter().map(id_of));
    let tokens = Vec::from_iter(mesh.hosts.iter().zip(mesh.apis()).map(tokens_of));

    for number in 0..HOSTS.len() {
        terminate(&mut mesh.peers[number]);
        mesh.peers[number] = launch(&mesh.hosts[number], binary());
        if number == 0 {
            wait_for("the advice to upgrade the other hosts", || {
                let status = mesh.peers[0].api().json("/api/peers")?.to_string();
                ensure(status.contains("upgrade the older one"), || status)
            });
        }
    }
    mesh.wait_met();
    check_mesh(&mesh, &dockers);
    for (number, api) in mesh.apis().iter().enumerate() {
        assert_eq!(id_of(api), ids[number]);
        assert_eq!(tokens[number].each_ref().map(|api| api.get("/api").expect("a response").0), [200, 401, 200]);
    }

    for number in 0..HOSTS.len() {
        let neighbour = mesh.peers[(number + 1) % HOSTS.len()].api();
        let ((), gap) = with_gap_in_map(&neighbour, || {
            terminate(&mut mesh.peers[number]);
            if number == 0 {
                holds_for("no message during a slow restart", SLOW_RESTART, || no_loss(&messages));
            }
            mesh.peers[number] = launch(&mesh.hosts[number], binary());
            mesh.wait_met();
        });
        assert_eq!(gap, None);
    }
    holds_for("no message after the restarts", SLOW_RESTART, || no_loss(&messages));
}

fn terminate(peer: &mut Peer) {
    peer.process().signal(Signal::TERM);
    assert!(peer.process().wait_exit().success());
}

/// Runs `action` while it watches a map. Returns its result, and what the first incomplete map lacked.
fn with_gap_in_map<T>(api: &Api, action: impl FnOnce() -> T) -> (T, Option<String>) {
    let (running, ended) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let watcher = scope.spawn(move || {
            while ended.recv_timeout(WATCH_PAUSE) == Err(RecvTimeoutError::Timeout) {
                api.view("containers").and_then(|view| is_complete(&view))?;
            }
            Ok(())
        });
        let result = action();
        drop(running);
        (result, watcher.join().expect("the watcher does not panic").err())
    })
}

/// Checks that new facts, metrics, queries and controls travel between all peers.
fn check_mesh(mesh: &Mesh, dockers: &[Dockerd]) {
    let new = HOSTS.map(|host| format!("{host}-new"));
    for (docker, name) in dockers.iter().zip(&new) {
        docker.run(name, &[], &["sleep", "100000"]);
    }
    for (host, api) in mesh.hosts.iter().zip(mesh.apis()) {
        api.wait_view("containers", |view| view.has(&new.each_ref().map(String::as_str)).and(is_complete(view)));
        for (other, container) in HOSTS.iter().zip(&new) {
            api.wait_metrics(other);
            assert_eq!(
                scope(host, "exec", &["--key", "/run/operator.key", container, "--", "cat", "/etc/hostname"]),
                *container
            );
        }
        wait_for("the changes of all hosts", || {
            let response = api.json("/api/changes?since=1h")?;
            let changes = response["changes"].to_string();
            let has_all = new.iter().all(|name| changes.contains(name.as_str()));
            ensure(response["hosts"] == HOSTS.len() && has_all, || response.to_string())
        });
    }
}

fn is_complete(view: &View) -> Result<(), String> {
    view.has_exactly(&["db", "web", "worker"], &[("web", "db"), ("worker", "db")])
}

fn scope(host: &Host, subcommand: &str, arguments: &[&str]) -> String {
    host.run(PROGRAM, &[&[subcommand, "--state-dir", STATE_DIR], arguments].concat())
}
