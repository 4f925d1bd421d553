//! Tests that a peer finds the only live address among hundreds of dead ones.

use std::net::Ipv4Addr;
use std::time::Instant;

use testkit::hosts::host::Host;
use testkit::lab;
use testkit::logs::measured;
use testkit::peers::peer::{Peer, STATE_DIR};
use testkit::servers::scripted_dns::{Reply, serve};
use testkit::wait::{ensure, wait_for};

#[test]
fn a_peer_joins_through_the_only_live_address_of_its_names() {
    let lab = lab!();
    let [seed, joiner] = ["seed", "joiner"].map(|name| lab.host(name));
    let _seed_peer = Peer::without_probes(&seed, &[]);
    let [silent, refusing, absent] = dead_networks(&joiner);
    let live = seed.address();
    let own = joiner.address();
    serve(53, move |name| {
        let addresses = match name {
            "many.test" => first(198, silent).chain([own, live]).chain(first(100, refusing)).collect(),
            "dead.test" => first(200, absent).collect(),
            _ => Vec::new(),
        };
        Some(Reply { addresses, ..Reply::default() })
    });

    let start = Instant::now();
    let peer = Peer::launch(&joiner, &["--no-probe", "dead.test", "many.test"]);
    peer.wait_link("a link");
    measured("joined through one of 500 addresses", start.elapsed());
    wait_for("the address for the next run", || {
        let file = std::fs::read_to_string(joiner.namespaces().path(&format!("{STATE_DIR}/front/joined-through")));
        ensure(file.as_ref().is_ok_and(|text| *text == format!("{live}:4030\n")), || format!("{file:?}"))
    });
}

/// Returns three networks: the first drops the packets of `host`, the second refuses them, and the third does not respond to ARP.
#[track_caller]
fn dead_networks(host: &Host) -> [[u8; 3]; 3] {
    host.run("ip", &["neighbour", "add", "10.77.255.1", "lladdr", "02:00:00:00:00:01", "dev", "eth0"]);
    host.run("ip", &["route", "add", "10.1.0.0/24", "via", "10.77.255.1"]);
    host.filter_output("ip daddr 10.2.0.0/24 tcp dport 4030 reject with tcp reset");
    [[10, 1, 0], [10, 2, 0], [10, 77, 1]]
}

fn first(count: u8, [a, b, c]: [u8; 3]) -> impl Iterator<Item = Ipv4Addr> {
    (1..=count).map(move |last| Ipv4Addr::new(a, b, c, last))
}
