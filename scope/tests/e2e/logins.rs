//! Tests what an operator does with the key: opens the past, revokes tokens, and follows `docs/guides/stolen-host.md`.

use std::fs;

use rustix::process::Signal;
use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::closed_mesh::{self, OPERATOR_KEY, control};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{Peer, STATE_DIR, binary};
use testkit::wait::{ensure, wait_for};

use crate::history::recorded_host;

const FEW_SOURCES: [&str; 3] = ["--no-docker", "--no-ebpf", "--no-dns"];

const GUIDE: &str = include_str!("../../../docs/guides/stolen-host.md");

#[test]
fn scope_open_shows_the_time_before_its_start() {
    let lab = lab!();
    let laptop = lab.host("laptop");
    let mesh = closed_mesh::launch_with(laptop.namespaces(), vec![lab.host("alpha")], &FEW_SOURCES);
    let before = recorded_host(&mesh.peers[0].api()).to_string();
    let map = open(&laptop, &mesh.hosts[0]);
    let printed = map.output();
    let (page, _) = printed.split_whitespace().find_map(|word| word.split_once("#login=")).expect("a link");
    let token = laptop.run(binary(), &["login", "--token", "--role", "view", "--state-dir", STATE_DIR]);
    wait_for("a past map", || {
        let mut curl = laptop.namespaces().command("curl");
        curl.args(["--silent", "--oauth2-bearer", &token, &format!("{page}api/topology/hosts?timestamp={before}")]);
        let response = output(&mut curl);
        ensure(String::from_utf8_lossy(&response.stdout).contains("alpha"), || format!("{response:?}"))
    });
}

#[test]
fn a_revocation_succeeds_only_if_all_live_hosts_confirm_and_reaches_hosts_that_return() {
    let lab = lab!();
    let laptop = lab.host("laptop");
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let mut mesh = closed_mesh::launch_with(laptop.namespaces(), hosts.into(), &FEW_SOURCES);
    mesh.wait_met();
    let token = view_token(&laptop, OPERATOR_KEY);
    let apis: Vec<_> = mesh.apis().into_iter().map(|api| api.with_token(token.clone())).collect();
    let id = apis[1].json("/api/login").expect("a valid token")["id"].as_str().expect("an ID").to_owned();
    let login = |arguments: &[&str]| {
        let output = output(&mut control(laptop.namespaces(), &[&["login"], arguments].concat(), &[]));
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };

    let mut map = open(&laptop, &mesh.hosts[0]);
    let (is_complete, list) = login(&["list"]);
    assert!(
        is_complete && list.lines().any(|row| [&id, "ada", "beta"].iter().all(|word| row.contains(word))),
        "{list}"
    );
    // This host cannot store the revocation.
    let obstacle = mesh.hosts[2].namespaces().path(&format!("{STATE_DIR}/revoked.new"));
    fs::create_dir(&obstacle).expect("/run is writable");
    let (is_done, printed) = login(&["revoke", "00000000000000ff"]);
    assert!(!is_done && printed.contains("on 2 of 3 hosts") && printed.contains("gamma: "), "{printed}");
    fs::remove_dir(obstacle).expect("an empty directory");

    stop(&mut mesh.peers[2]);
    wait_for("the confirmation of two hosts", || {
        let (is_done, printed) = login(&["revoke", &id]);
        ensure(is_done && printed.contains("on 2 of 2 hosts"), || printed)
    });
    assert_eq!([&apis[0], &apis[1], &mesh.peers[0].api()].map(status), [401, 401, 200]);
    stop(&mut map);
    mesh.peers[2] = launch(&mesh, 2);
    wait_for("the revocation on gamma", || {
        let log = mesh.peers[2].output();
        ensure(status(&apis[2]) == 401 && log.contains(&format!("{id} on all hosts")), || log)
    });

    let _alone = open(&laptop, &laptop);
    let (is_done, printed) = login(&["revoke", "--all"]);
    assert!(!is_done && printed.contains("reaches no other host"), "{printed}");
}

#[test]
fn the_guide_shuts_a_stolen_host_out_without_splitting_the_map() {
    let lab = lab!();
    let laptop = lab.host("laptop");
    let hosts = ["alpha", "beta", "stolen"].map(|name| lab.host(name));
    let mut mesh = closed_mesh::launch_with(laptop.namespaces(), hosts.into(), &FEW_SOURCES);
    mesh.wait_met();
    let follow = |start: &str| {
        let line = GUIDE.lines().find(|line| line.starts_with(start)).expect("a command of the guide");
        let command = line.replacen("scope", binary(), 1);
        laptop.run("sh", &["-c", &format!("cd /run && SCOPE_STATE_DIR={STATE_DIR} {command}")])
    };
    let mut map = open(&laptop, &mesh.hosts[0]);
    assert!(follow("scope login revoke").contains("on 3 of 3 hosts"));
    assert_eq!(status(&mesh.peers[1].api()), 401);
    stop(&mut map);
    assert!(follow("scope secret rotate").ends_with("\n  scope open HOST --key new-keys/operator.key"));
    let [old, new] = [OPERATOR_KEY, "/run/new-keys/operator.key"].map(|key| view_token(&laptop, key));

    for (file, token) in [("overlap.secret", &old), ("join.secret", &new)] {
        for number in 0..2 {
            let secret = laptop.namespaces().path(&format!("/run/new-keys/{file}"));
            fs::copy(secret, mesh.hosts[number].namespaces().path("/run/join.secret")).expect("/run is writable");
            stop(&mut mesh.peers[number]);
            mesh.peers[number] = launch(&mesh, number);
            // The new run gets facts over a link, and metrics over a connection for requests.
            let api = mesh.peers[number].api().with_token(token.clone());
            api.wait_metrics(["beta", "alpha"][number]);
            wait_for("the state of the overlap", || {
                let report = api.json("/api/peers")?.to_string();
                ensure(report.contains("still work") == (file == "overlap.secret"), || report)
            });
        }
    }
    for peer in &mesh.peers[..2] {
        assert_eq!(status(&peer.api().with_token(old.clone())), 401);
    }
    let stolen = mesh.peers[2].api().with_token(old);
    wait_for("the refusal of the old secret", || {
        let report = stolen.json("/api/peers")?;
        let is_alone = report["peers"].as_array().into_iter().flatten().all(|peer| peer["link"].is_null());
        ensure(is_alone && report["mesh"]["problems"].to_string().contains("secret"), || report.to_string())
    });
}

fn open(laptop: &Host, host: &Host) -> Peer {
    let map =
        Peer::start(laptop, control(laptop.namespaces(), &["open"], &["--no-browser", &host.address().to_string()]));
    wait_for("a link", || ensure(map.output().contains("#login="), || map.output()));
    map
}

fn launch(mesh: &Mesh, number: usize) -> Peer {
    let other = mesh.hosts[usize::from(number == 0)].address().to_string();
    Peer::launch(&mesh.hosts[number], &[FEW_SOURCES, ["--secret-file", "/run/join.secret", &other]].concat())
}

fn stop(peer: &mut Peer) {
    peer.process().signal(Signal::TERM);
    assert!(peer.process().wait_exit().success());
}

fn view_token(laptop: &Host, key: &str) -> Option<String> {
    Some(laptop.run(binary(), &["login", "--key", key, "--role", "view", "--token", "--for", "ada"]))
}

fn status(api: &Api) -> u16 {
    api.get("/api").expect("a response").0
}
