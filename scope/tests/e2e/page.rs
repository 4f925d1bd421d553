//! Tests the web page of a real peer in a browser.

use std::process::Command;
use std::thread;

use rustix::process::Signal;
use testkit::hosts::chain;
use testkit::lab;
use testkit::peers::browser::{self, picture};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, wait_for};

#[test]
fn the_page_shows_the_chain_in_a_browser() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    chain::start(&docker);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_view("containers", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));

    let edges = chain::EDGES.map(|(from, to)| format!("{from}>{to}")).join(",");
    let picture = picture("containers.png");
    let mut script = page_of(&peer);
    script.args(["--nodes", &chain::NAMES.join(","), "--edges", &edges, "--open", "web", "--screenshot"]);
    browser::run(script.arg(&picture));
    assert!(picture.is_file(), "the browser took a screenshot");
}

#[test]
fn the_page_lists_the_peers_and_shows_a_killed_peer_as_suspect() {
    let lab = lab!();
    let mut mesh = Mesh::launch(&lab, &["alpha", "beta"], &["--no-docker"]);
    mesh.wait_met();
    let live = picture("peers-live.png");
    let suspect = picture("peers-suspect.png");
    let mut script = page_of(&mesh.peers[0]);
    script.args(["--topology", "hosts", "--peers", "alpha=live,beta=live", "--peers-later", "alpha=live,beta=suspect"]);
    script.arg("--screenshot").arg(&live).arg("--screenshot-later").arg(&suspect);
    thread::scope(|scope| {
        let page = scope.spawn(|| browser::run(&mut script));
        wait_for("a page that shows both peers", || {
            ensure(live.is_file() || page.is_finished(), || "no screenshot yet".to_owned())
        });
        mesh.peers[1].process().signal(Signal::KILL);
    });
    assert!(suspect.is_file(), "the browser took a screenshot");
}

/// A command that opens the page of a peer in a browser and checks it.
fn page_of(peer: &Peer) -> Command {
    let mut script = browser::script("live.mjs");
    script.args(["--url", &peer.api().url()]);
    script
}
