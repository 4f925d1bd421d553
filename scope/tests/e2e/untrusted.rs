//! Tests which addresses a peer without a secret admits. The public addresses exist only in the network of the test.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::lab::{Lab, ip};
use testkit::lab;
use testkit::peers::peer::{self, Peer, STATE_DIR};
use testkit::servers::scripted_dns::{self, Reply};
use testkit::wait::{ensure, holds_for, wait_for};

const PUBLIC: &str = "203.0.113.9";
const COMMAND: &str = "`scope launch --allow-from 203.0.113.9`";

#[test]
fn private_hosts_need_no_flags_and_a_public_one_reads_nothing_until_it_is_allowed() {
    let lab = lab!();
    let [alpha, beta] = ["alpha", "beta"].map(|name| lab.host(name));
    let outsider = public_host(&lab, &[&alpha, &beta]);
    let seed = alpha.address().to_string();
    let first = Peer::launch(&alpha, &[]);
    let second = Peer::launch(&beta, &[&seed]);
    second.api().wait_view("hosts", |view| view.has(&["alpha", "beta"]));

    let third = Peer::launch(&outsider, &[&seed]);
    for (host, peer) in [(&alpha, &first), (&outsider, &third)] {
        wait_for_command(|| peer.output());
        wait_for_command(|| printed(host, "status"));
        assert_eq!(peer.output().matches(COMMAND).count(), 1, "{}", peer.output());
    }
    let doctor = printed(&outsider, "doctor");
    assert!(doctor.lines().any(|line| line.contains("way there") && line.contains(COMMAND)), "{doctor}");
    assert_eq!(third.api().members().map(|members| members.len()), Ok(1));
    let forwarded = format!("/api/hosts/{}/access", first.api().wait_member("beta").id);
    for path in ["/api", "/api/report", "/api/history", "/metrics", &forwarded] {
        assert!(!reads(&outsider, &seed, path) && reads(&beta, &seed, path), "{path}");
    }

    drop(first);
    let _first = Peer::launch(&alpha, &["--allow-from", "203.0.113.0/28"]);
    wait_for("the whole map", || third.api().view("hosts")?.has(&["alpha", "beta", "outsider"]));
    assert!(reads(&outsider, &seed, "/api/report"));
    // The flag applies only to the peer that has it.
    wait_for_command(|| second.output());
}

#[test]
fn a_public_address_is_dialled_if_it_is_a_named_peer_but_not_because_of_the_mesh_name() {
    let lab = lab!();
    let alpha = lab.host("alpha");
    let outsider = public_host(&lab, &[&alpha]);
    let other = Peer::without_probes(&outsider, &[]);
    scripted_dns::serve(53, |_| Some(Reply { addresses: vec![PUBLIC.parse().ok()?], ..Reply::default() }));

    let peer = Peer::launch(&alpha, &["--no-probe"]);
    wait_for_command(|| peer.output());
    assert_eq!(other.api().members().map(|members| members.len()), Ok(1));

    drop(peer);
    let peer = Peer::without_probes(&alpha, &["outsider.example.org"]);
    wait_for_link(&peer);
    assert!(reads(&outsider, &alpha.address().to_string(), "/api/report"));
}

#[test]
fn a_secret_or_a_public_page_admits_public_addresses() {
    let lab = lab!();
    let alpha = lab.host("alpha");
    let outsider = public_host(&lab, &[&alpha]);
    let seed = alpha.address().to_string();
    let peer = Peer::without_probes(&alpha, &["--view-without-login"]);
    assert!(reads(&outsider, &seed, "/api/report"));

    drop(peer);
    let secret = alpha.run(&peer::program(), &["secret", "new"]);
    let _peer = Peer::without_probes(&alpha, &["--secret", secret.trim()]);
    wait_for_link(&Peer::without_probes(&outsider, &["--secret", secret.trim(), &seed]));
}

#[test]
fn dual_stack_hosts_need_no_flags_and_cause_no_warnings() {
    let lab = lab!();
    let [alpha, near, far] = ["alpha", "near", "far"].map(|name| lab.host(name));
    for (host, address) in [(&alpha, "2001:db8::1/64"), (&near, "2001:db8::2/64"), (&far, "2001:db8:1::3/64")] {
        host.run("ip", &["address", "add", address, "dev", "eth0", "nodad"]);
        host.run("ip", &["route", "add", "2001:db8::/32", "dev", "eth0"]);
    }
    let outsider = public_host(&lab, &[&alpha]);
    let seed = alpha.address().to_string();
    let first = Peer::without_probes(&alpha, &["--http-addr", "[::]:4040"]);
    let peers = [Peer::without_probes(&near, &["2001:db8::1"]), Peer::without_probes(&far, &["2001:db8::1", &seed])];
    peers.iter().for_each(wait_for_link);

    // Earlier refusals would be reported before this one.
    let _stranger = Peer::without_probes(&outsider, &[&seed]);
    wait_for_command(|| first.output());
    for log in peers.iter().chain([&first]).map(Peer::output) {
        assert!(!log.contains("--allow-from 2001"), "{log}");
    }
    assert_eq!([&near, &far].map(|host| reads(host, "[2001:db8::1]", "/api/report")), [true, false]);
}

#[test]
fn a_stranger_learns_only_its_own_address_from_the_mesh_port() {
    let lab = lab!();
    let alpha = lab.host("alpha");
    let _peer = Peer::without_probes(&alpha, &[]);
    ip(&format!("address add {PUBLIC} dev lab0"));
    ip(&format!("route add {} dev lab0 src {PUBLIC}", alpha.address()));
    let address = PUBLIC.parse::<Ipv4Addr>().expect("an address").to_ipv6_mapped();
    let refusal = [*b"scope: stranger\n", address.octets()].concat();
    let cases =
        [("size test 1\n\0\0\0\0", &*refusal), ("/scope/request/1\x01", &refusal), ("\x13/multistream/1.0.0\n", &[])];
    for (sent, want) in cases {
        let mut stream = TcpStream::connect((alpha.address(), 4030)).expect("a port");
        let mut received = Vec::new();
        stream.write_all(sent.as_bytes()).expect("an open connection");
        let _ = stream.read_to_end(&mut received); // the peer may reset the connection
        assert_eq!(received, want, "{sent:?}");
    }
}

#[test]
fn a_local_peer_dials_neither_the_mesh_name_nor_its_former_neighbours() {
    let lab = lab!();
    let [local, loopback, other] = ["local", "loopback", "other"].map(|name| lab.host(name));
    let hosts = [&local, &loopback];
    let address = other.address();
    let earlier = hosts.map(|host| Peer::without_probes(host, &[]));
    let neighbour = Peer::without_probes(&other, &[&local.address().to_string(), &loopback.address().to_string()]);
    for file in hosts.map(|host| host.namespaces().path(&format!("{STATE_DIR}/front/neighbours"))) {
        wait_for("the stored neighbour", || {
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            ensure(text.contains(&address.to_string()), || text)
        });
    }
    drop((earlier, neighbour));

    let neighbour = Peer::without_probes(&other, &[]);
    scripted_dns::serve(53, move |_| Some(Reply { addresses: vec![address], ..Reply::default() }));
    let _peers = [Peer::spawn(&local, &["--local"]), Peer::launch(&loopback, &["--mesh-addr", "127.0.0.1"])];
    wait_for("the local page", || ensure(peer::run(&local, "status", &[]).status.success(), String::new));
    assert!(reads(&local, "127.0.0.1", "/api/report"));
    assert!([4030, 4040].into_iter().all(|port| TcpStream::connect((local.address(), port)).is_err()));
    // Former neighbours would be dialled after five seconds.
    holds_for("no link", Duration::from_secs(8), || {
        ensure(neighbour.api().members()?.len() == 1, || neighbour.output())
    });
}

/// A host that the `others` reach only at [`PUBLIC`]. The test still uses its private address.
fn public_host(lab: &Lab, others: &[&Host]) -> Host {
    let host = lab.host("outsider");
    host.run("ip", &["-6", "address", "flush", "dev", "eth0"]);
    host.run("ip", &["address", "add", &format!("{PUBLIC}/24"), "dev", "eth0"]);
    // As a single address, the private one is not the one that the peer prefers.
    host.run("ip", &["address", "del", &format!("{}/16", host.address()), "dev", "eth0"]);
    host.run("ip", &["address", "add", &host.address().to_string(), "dev", "eth0"]);
    host.run("ip", &["route", "replace", "default", "dev", "eth0", "src", PUBLIC]);
    for other in others {
        other.run("ip", &["route", "add", PUBLIC, "dev", "eth0"]);
        other.run("ip", &["route", "add", "prohibit", &host.address().to_string()]);
    }
    host
}

/// Whether a request without a token gets past the check of the token.
#[track_caller]
fn reads(client: &Host, server: &str, path: &str) -> bool {
    let url = format!("http://{server}:4040{path}");
    let wget = output(client.namespaces().command("busybox").args(["wget", "-Y", "off", "-SO", "/dev/null", &url]));
    let headers = String::from_utf8_lossy(&wget.stderr);
    assert!(headers.contains("HTTP/1.1 "), "{headers}");
    !headers.contains("HTTP/1.1 401")
}

fn printed(host: &Host, command: &str) -> String {
    String::from_utf8_lossy(&peer::run(host, command, &[]).stdout).into_owned()
}

#[track_caller]
fn wait_for_command(text: impl Fn() -> String) {
    wait_for("the command", || ensure(text().contains(COMMAND), &text));
}

#[track_caller]
fn wait_for_link(peer: &Peer) {
    wait_for("a link", || ensure(peer.output().contains(" connected"), || peer.output()));
}
