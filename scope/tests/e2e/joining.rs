//! Tests of peers whose PEER does not respond, or is no longer the same peer.

use testkit::lab;
use testkit::peers::peer::{Peer, STATE_DIR, command};
use testkit::wait::{ensure, wait_for};

const FLAGS: [&str; 2] = ["--no-probe", "--no-dns"];

#[test]
fn a_seed_that_is_reinstalled_without_state_and_peers_is_found_again() {
    let lab = lab!();
    let hosts = ["seed", "first", "second"].map(|name| lab.host(name));
    let seed = Peer::launch(&hosts[0], &FLAGS);
    let members = [&hosts[1], &hosts[2]].map(|host| {
        let mut launch = command(host, "launch");
        launch.args(FLAGS).arg(hosts[0].address().to_string()).env("SCOPE_LOG", "info,node::sandboxed::network=debug");
        Peer::start(host, launch)
    });
    members.iter().for_each(|member| wait_for_live_peers(member, 3));

    drop(seed);
    for member in &members {
        // The pauses between dials grow only after some failures.
        wait_for("many failed dials", || {
            ensure(member.output().matches("dial failed").count() >= 20, || member.output())
        });
    }
    hosts[0].run("rm", &["-r", STATE_DIR]);
    wait_for_live_peers(&Peer::launch(&hosts[0], &FLAGS), 3);
}

#[test]
fn a_peer_says_why_it_cannot_join_until_it_has_a_link() {
    let lab = lab!();
    let [seed, joiner] = ["seed", "joiner"].map(|name| lab.host(name));
    let address = format!("{}:4030", seed.address());
    let peer = Peer::launch(&joiner, &[FLAGS[0], FLAGS[1], &address]);
    let problems = || peer.api().json("/api/peers").map(|response| response["mesh"]["problems"].to_string());
    let message = format!("cannot reach any other peer: {address} (connection refused)");
    wait_for("the problem", || problems().and_then(|shown| ensure(shown.contains(&message), || shown)));

    let _seed_peer = Peer::launch(&seed, &FLAGS);
    wait_for("no problem", || problems().and_then(|shown| ensure(shown == "[]", || shown)));
    assert_eq!(peer.output().matches(&message).count(), 1, "{}", peer.output());
}

#[track_caller]
fn wait_for_live_peers(peer: &Peer, count: usize) {
    wait_for("live peers", || {
        let members = peer.api().members()?;
        ensure(members.iter().filter(|member| member.life == "live").count() == count, || format!("{members:?}"))
    });
}
