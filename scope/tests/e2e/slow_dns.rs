//! Tests that peers join although DNS servers are slow or silent.

use std::time::{Duration, Instant};

use testkit::lab;
use testkit::logs::measured;
use testkit::peers::peer::Peer;
use testkit::servers::scripted_dns::{Reply, serve};

#[test]
fn one_slow_answer_is_enough_to_join() {
    let lab = lab!();
    let seed = lab.host("seed");
    let _seed_peer = Peer::without_probes(&seed, &[]);
    let address = seed.address();
    let after = move |ms| Reply { addresses: vec![address], delay: Duration::from_millis(ms), ignores_ipv6: false };
    serve(53, move |name| match name {
        "slow.test" | "slow-mesh.test" => Some(after(3000)),
        "only-system.test" => Some(after(0)),
        "no-ipv6.test" => Some(Reply { ignores_ipv6: true, ..after(0) }),
        "only-given.test" => None,
        _ => Some(Reply::default()),
    });
    let given = serve(5353, move |name| match name {
        "unknown-to-system.test" => Some(after(4500)),
        "only-given.test" => Some(after(0)),
        _ => None,
    });
    let given = given.to_string();
    let cases: [&[&str]; 6] = [
        &["slow.test"],
        &["--dns-name", "slow-mesh.test"],
        &["no-ipv6.test"],
        &["--dns-server", &given, "unknown-to-system.test"],
        &["--dns-server", &given, "only-given.test"],
        &["--dns-server", &given, "only-system.test"],
    ];
    for arguments in cases {
        // Each case has a new host, so that no other peer knows its address and dials it.
        let host = lab.host("joiner");
        let start = Instant::now();
        let peer = Peer::launch(&host, &[&["--no-probe"], arguments].concat());
        peer.wait_link(&format!("a link with {arguments:?}"));
        measured(&format!("joined with {arguments:?}"), start.elapsed());
    }
}
