//! Tests discovery by DNS: peers find each other, and the records of ended peers are removed.

use std::collections::BTreeSet;
use std::time::Instant;

use rustix::process::Signal;
use testkit::hosts::host::Host;
use testkit::hosts::lab::v6;
use testkit::lab;
use testkit::logs::measured;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer};
use testkit::servers::dns_server::{BindDnsServer, KEY_FILE};
use testkit::wait::{ensure, wait_for};

const NAME: &str = "scope.weave.local";

#[test]
fn peers_find_each_other_in_dns_and_only_live_peers_are_listed() {
    let lab = lab!();
    let dns = BindDnsServer::start(&lab);
    let hosts = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    hosts.iter().for_each(|host| dns.give_key(host));
    let server = dns.address().to_string();
    let arguments = ["--no-docker", "--dns-server", &server, "--dns-update-key-file", KEY_FILE];
    let start = Instant::now();
    let mut peers: Vec<_> = hosts.iter().map(|host| Peer::spawn(host, &arguments)).collect();
    peers.iter_mut().for_each(Peer::wait_serving);
    let mut mesh = Mesh { peers, hosts: hosts.into() };
    mesh.wait_met();
    measured("three peers found each other by DNS", start.elapsed());
    wait_for("the records of all three", || lists(&dns, &mesh.hosts));

    let killed = Instant::now();
    mesh.peers[1].process().signal(Signal::KILL);
    let stop = peer::run(&mesh.hosts[2], "stop", &[]);
    assert!(stop.status.success(), "{}", String::from_utf8_lossy(&stop.stderr));
    assert_eq!(lists(&dns, &mesh.hosts[..2]), Ok(()), "a stopped peer removes its records");

    wait_for("the removal of a killed peer's records", || lists(&dns, &mesh.hosts[..1]));
    measured("the records of a killed peer are removed", killed.elapsed());
    let status = peer::run(&mesh.hosts[0], "status", &[]);
    let text = String::from_utf8_lossy(&status.stdout).into_owned();
    assert!(text.contains(NAME), "`scope status` shows the DNS name: {text}");
}

/// Checks that the A, AAAA and SRV records contain exactly these hosts.
fn lists(dns: &BindDnsServer, hosts: &[Host]) -> Result<(), String> {
    let set = |of: &dyn Fn(&Host) -> Vec<String>| hosts.iter().flat_map(of).collect::<BTreeSet<String>>();
    let v4 = |host: &Host| host.address().to_string();
    let six = |host: &Host| v6(host.address().octets()[3].into());
    let target = |host: &Host| {
        // The label of an address consists of its parts, joined by dashes. IPv6 addresses are written in full.
        let six = six(host).segments().map(|part| format!("{part:04x}")).join("-");
        [v4(host).replace('.', "-"), six].map(|label| format!("0 0 4030 {label}.{NAME}.")).to_vec()
    };
    let wanted = [
        (NAME.to_owned(), "A", set(&|host| vec![v4(host)])),
        (NAME.to_owned(), "AAAA", set(&|host| vec![six(host).to_string()])),
        (format!("_scope._tcp.{NAME}"), "SRV", set(&target)),
    ];
    wanted.iter().try_for_each(|(name, kind, wanted)| {
        let records = dns.records(name, kind)?;
        ensure(records == *wanted, || format!("{name} {kind}: {records:?} instead of {wanted:?}"))
    })
}
