//! Tests that a host says why it cannot connect to the service, and that it connects again by itself.

use std::net::SocketAddr;
use std::time::Instant;

use node::service::ServiceToken;
use rustix::process::Signal;
use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::hosts::lab::OUTSIDE;
use testkit::lab;
use testkit::logs::{measured, note};
use testkit::peers::peer::{self, Peer};
use testkit::peers::service::{FEW_SOURCES, Marker, Service};
use testkit::peers::topology_websocket::TopologyWebSocket;
use testkit::servers::http_proxy;
use testkit::wait::{ensure, wait_for};

#[test]
fn a_host_says_what_is_wrong_with_its_token() {
    let lab = lab!();
    let machine = lab.host("service");
    let host = lab.host("alpha");
    let service = Service::on(&machine);
    let _process = service.serve(&machine, &[]);
    let [acme, globex] = ["acme", "globex"].map(|name| service.add_tenant(name, &[]));

    let cut = peer::run(&host, "launch", &["--service-token", &acme.token[..acme.token.len() - 5]]);
    let errors = String::from_utf8_lossy(&cut.stderr);
    assert!(!cut.status.success() && errors.contains("token"), "{errors}");
    assert!(!errors.contains(&acme.token[20..60]), "the error contains the token: {errors}");

    let [right, other] = [&acme, &globex].map(|tenant| tenant.token.parse::<ServiceToken>().expect("a token"));
    let forged = ServiceToken { secret: other.secret.clone(), ..right.clone() };
    let swapped = ServiceToken { tenant: right.tenant, ..other };
    for token in [forged, swapped] {
        let peer = service.launch(&host, &token.reveal(), &FEW_SOURCES);
        wait_problem(&host, &peer, "token");
    }
    for tenant in [acme, globex] {
        tenant.wait_hosts(&[]);
    }
}

#[test]
fn revoking_ends_open_connections() {
    let lab = lab!();
    let machine = lab.host("service");
    let host = lab.host("alpha");
    let service = Service::on(&machine);
    let _process = service.serve(&machine, &[]);
    let tenant = service.add_tenant("acme", &[]);
    let peer = service.launch(&host, &tenant.token, &FEW_SOURCES);
    tenant.wait_hosts(&["alpha"]);

    let guest = service.invite("acme");
    let mut socket = TopologyWebSocket::open(&guest.api, "hosts", "");
    service.tenant(&["revoke", "acme", &guest.invitation]);
    // The socket responds to the pings of the service, so only the revocation can end it.
    socket.wait_end();
    let (status, reason) = guest.api.get("/api/topology").expect("the service responds");
    assert!(status == 401 && reason.contains("invitation"), "{status}: {reason}");
    Marker::start(&host).wait_on(&tenant.api);

    service.tenant(&["revoke", "acme", &tenant.token]);
    wait_problem(&host, &peer, "revoked");
    wait_for("a map without a live host", || {
        let members = tenant.api.members()?;
        ensure(members.iter().all(|member| member.is_self || member.life != "live"), || format!("{members:?}"))
    });
}

#[test]
fn a_host_reports_a_proxy_that_does_not_respond_and_uses_it_when_it_does() {
    let lab = lab!();
    let machine = lab.host("service");
    let host = lab.host("alpha");
    let service = Service::on(&machine).with_tls();
    let _process = service.serve(&machine, &[]);
    let tenant = service.add_tenant("acme", &[]);
    host.filter_output(&format!("ip daddr {} drop", machine.address()));

    let proxy = SocketAddr::from((OUTSIDE, 3128));
    let mut launch = peer::command(&host, "launch");
    launch.args(service.trust(&host)).args(FEW_SOURCES);
    launch.env("SCOPE_SERVICE_TOKEN", &tenant.token).env("HTTPS_PROXY", format!("http://ada:hunter2@{proxy}"));
    let peer = Peer::start(&host, launch);
    wait_problem(&host, &peer, "proxy");
    assert!(!(status(&host) + &peer.output()).contains("hunter2"), "the password of the proxy is secret");

    http_proxy::start(proxy);
    tenant.wait_hosts(&["alpha"]);
    wait_for("a status without the problem", || {
        let status = status(&host);
        ensure(status.contains(&service.url()) && !status.contains("proxy"), || status)
    });
}

#[test]
fn a_host_says_why_it_does_not_accept_the_certificate() {
    let lab = lab!();
    let machine = lab.host("service");
    let host = lab.host("alpha");
    let service = Service::on(&machine).with_tls();
    let _process = service.serve(&machine, &[]);
    let tenant = service.add_tenant("acme", &[]);

    let without_authority = Peer::spawn(&host, &[&["--service-token", &tenant.token], &FEW_SOURCES[..]].concat());
    wait_problem(&host, &without_authority, "--service-ca");
    drop(without_authority);

    for offset in ["FAKETIME=-5y", "FAKETIME=+5y"] {
        let mut launch = peer::launch_with_fake_clock(&host, &[offset]);
        launch.args(["--service-token", &tenant.token]).args(service.trust(&host)).args(FEW_SOURCES);
        wait_problem(&host, &Peer::start(&host, launch), "clock");
    }
}

#[test]
fn a_host_of_a_full_tenant_connects_when_the_limit_is_raised() {
    let lab = lab!();
    let [machine, alpha, beta] = ["service", "alpha", "beta"].map(|name| lab.host(name));
    let service = Service::on(&machine);
    let _process = service.serve(&machine, &[]);
    let tenant = service.add_tenant("acme", &["--max-hosts", "1"]);
    let _first = service.launch(&alpha, &tenant.token, &FEW_SOURCES);
    tenant.wait_hosts(&["alpha"]);

    let second = service.launch(&beta, &tenant.token, &FEW_SOURCES);
    wait_problem(&beta, &second, "full");
    assert_eq!(tenant.shows_hosts(&["alpha"]), Ok(()));

    service.tenant(&["limit", "acme", "--max-hosts", "2"]);
    tenant.wait_hosts(&["alpha", "beta"]);
}

#[test]
fn a_host_stays_connected_during_a_rename_and_returns_after_a_restart() {
    let lab = lab!();
    let machine = lab.host("service");
    let host = lab.host("alpha");
    let service = Service::on(&machine);
    let mut process = service.serve(&machine, &[]);
    let mut tenant = service.add_tenant("acme", &[]);
    let peer = service.launch(&host, &tenant.token, &FEW_SOURCES);
    tenant.wait_hosts(&["alpha"]);

    let connection = || host.run("ss", &["-Hnt", "state", "established"]).split_whitespace().nth(2).map(str::to_owned);
    let before = connection().expect("the host has a connection");
    service.tenant(&["rename", "acme", "emca"]);
    let old_name = std::mem::replace(&mut tenant.api, service.api("emca").with_token(Some(tenant.invitation.clone())));
    Marker::start(&host).wait_on(&tenant.api);
    assert!(old_name.json("/api").is_err(), "the old name is free");
    assert_eq!(connection(), Some(before));

    process.process().signal(Signal::TERM);
    assert!(process.process().wait_exit().success(), "{}", process.output());
    wait_problem(&host, &peer, "refused");
    let marker = Marker::start(&host);
    let _process = service.serve(&machine, &[]);
    let restarted = Instant::now();
    marker.wait_on(&tenant.api);
    measured("the map is live after a restart of the service", restarted.elapsed());
}

/// Waits until `scope status` and the log of the peer both show a problem that contains `words`.
#[track_caller]
fn wait_problem(host: &Host, peer: &Peer, words: &str) {
    let problem = wait_for(&format!("a problem with {words:?}"), || {
        let output = peer::run(host, "status", &["--json"]);
        let state: Value = serde_json::from_slice(&output.stdout).map_err(|_| format!("{output:?}"))?;
        let problems = &state["peers"]["mesh"]["problems"];
        let mut texts = problems.as_array().into_iter().flatten().filter_map(Value::as_str);
        let problem = texts.find(|problem| problem.contains(words)).ok_or_else(|| problems.to_string())?;
        let status = status(host);
        let log = peer.output();
        let is_logged = log.lines().any(|line| line.contains("WARN") && line.contains(words));
        ensure(status.contains(problem) && is_logged, || format!("{status}\n{log}")).map(|()| problem.to_owned())
    });
    note(&problem);
}

fn status(host: &Host) -> String {
    String::from_utf8_lossy(&peer::run(host, "status", &[]).stdout).into_owned()
}
