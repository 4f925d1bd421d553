//! Tests copied and lost state directories.

use std::collections::BTreeSet;
use std::fs;

use rustix::process::Signal;
use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::{Mesh, lives};
use testkit::peers::peer::{Peer, STATE_DIR};
use testkit::wait::{ensure, wait_for};

#[test]
fn copies_of_a_state_directory_take_new_keys() {
    let lab = lab!();
    let mut mesh = Mesh::launch(&lab, &["third", "original"], &["--no-docker"]);
    mesh.wait_met();
    let original = mesh.peers[1].api().wait_member("original").id;

    // The first copy meets the original only through the third peer. The second copy dials the original.
    for (name, seed) in [("relayed", 0), ("direct", 1)] {
        let host = lab.host(name);
        copy_identity(&mesh.hosts[1], &host);
        mesh.peers.push(Peer::launch(&host, &["--no-docker", &mesh.hosts[seed].address().to_string()]));
        mesh.hosts.push(host);
        mesh.wait_met();
    }
    for api in mesh.apis() {
        wait_for("the original with its key", || {
            let member = api.member("original")?;
            ensure(member.id == original, || format!("{member:?}"))
        });
    }
    let new_keys = mesh.peers.iter().map(|peer| peer.output().matches("takes a new key").count());
    assert_eq!(new_keys.collect::<Vec<_>>(), [0, 0, 1, 1]);
}

#[test]
fn a_host_is_replaced_after_its_state_is_lost_and_disappears_after_its_leave_message() {
    let lab = lab!();
    let mut mesh = Mesh::launch(&lab, &["alpha", "beta"], &["--no-docker"]);
    mesh.wait_met();
    let alpha = mesh.peers[0].api();
    let seed = mesh.hosts[0].address().to_string();
    let launch = |name| Peer::launch(&mesh.hosts[1], &["--no-docker", "--hostname", name, &seed]);
    let state = mesh.hosts[1].namespaces().path(STATE_DIR);
    let saved = mesh.hosts[1].namespaces().path("/run/saved");

    drop(mesh.peers.pop());
    fs::rename(&state, &saved).expect("the host's own /run is writable");
    let mut new = launch("new");
    wait_hosts(&alpha, &["alpha", "new"]);

    new.process().signal(Signal::TERM);
    new.process().wait_exit();
    wait_hosts(&alpha, &["alpha"]);

    fs::remove_dir_all(&state).and_then(|()| fs::rename(&saved, &state)).expect("the host's own /run is writable");
    let _old = launch("beta");
    wait_hosts(&alpha, &["alpha", "beta"]);
}

pub(crate) fn copy_identity(from: &Host, to: &Host) {
    to.run("mkdir", &["--mode=700", STATE_DIR]);
    for file in ["identity.key", "epoch"].map(|name| format!("{STATE_DIR}/{name}")) {
        fs::copy(from.namespaces().path(&file), to.namespaces().path(&file)).expect("root may copy the file");
    }
}

/// Waits until the map and the list of peers contain exactly these hosts.
#[track_caller]
fn wait_hosts(api: &Api, names: &[&str]) {
    let want: BTreeSet<String> = names.iter().map(|name| (*name).to_owned()).collect();
    wait_for(&format!("the hosts {names:?}"), || {
        let shown: BTreeSet<String> = lives(&api.view("hosts")?).into_keys().collect();
        let listed: BTreeSet<String> = api.members()?.into_iter().map(|member| member.host).collect();
        ensure(shown == want && listed == want, || format!("the map shows {shown:?}, the list has {listed:?}"))
    });
}
