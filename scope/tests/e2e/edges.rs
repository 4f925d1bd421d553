//! Tests what the page shows about the edges on one host. The tests in `matrix` check which kinds of connections become edges.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;
use testkit::hosts::chain;
use testkit::hosts::host::Host;
use testkit::hosts::sockets::{self, Awaited};
use testkit::lab;
use testkit::peers::api::{View, label, parent};
use testkit::peers::peer::Peer;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::TRAFFIC;
use testkit::wait::{ensure, holds_for, wait_for};

/// The view of processes that have connections.
const CONNECTED: &str = "processes?unconnected=hide";

/// Process name of the peer.
const PEER: &str = "scope";

/// Pid of the host's first process, which is in the host's network namespace.
const INIT: u64 = 1;

#[test]
fn a_chain_of_containers_has_exactly_its_three_edges() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    chain::start(&docker);
    let peer = Peer::launch(&host, &[]);

    let view = peer.api().wait_view("containers", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));
    assert_eq!(view.labels(), chain::NAMES.into(), "the map has no other containers");
    let processes = peer.api().wait_view(CONNECTED, |view| {
        let edges = edges_by_container(view);
        let wanted = chain::EDGES.map(|(from, to)| (from.to_owned(), to.to_owned()));
        ensure(edges == wanted.into(), || format!("processes' edges by container: {edges:?}"))
    });
    let names = processes.labels();
    assert!(names.is_subset(&["cat", "nc", PEER].into()), "only the chain is connected: {names:?}");
}

#[test]
fn a_container_started_after_launch_gets_its_edges() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    chain::start(&docker);
    peer.api().wait_view("containers", |view| view.has_exactly(&chain::NAMES, &chain::EDGES));
    docker.run_client("late", &["--network", "shop"], "api", 9000);
    peer.api().wait_view("containers", |view| {
        let edges = [&chain::EDGES[..], &[("late", "api")]].concat();
        view.has_exactly(&[&chain::NAMES[..], &["late"]].concat(), &edges)
    });
}

#[test]
fn connections_over_unix_sockets_are_edges_if_they_leave_their_container() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("db", &["--volume", "sockets:/here"], &["traffic", "serve-unix", "/here/db"]);
    docker.run("other", &["--volume", "others:/here"], &["traffic", "serve-unix", "/here/db"]);
    docker.docker(&["exec", "--detach", "other", "traffic", "hold-unix", "/here/db"]);
    docker.run("app", &["--volume", "sockets:/there"], &["traffic", "hold-unix", "/there/db"]);
    docker.run("agent", &["--network", "host", "--volume", "/run/docker.sock:/d"], &["traffic", "hold-unix", "/d"]);
    let peer = Peer::launch(&host, &[]);
    let view = peer.api().wait_view(CONNECTED, |view| {
        let edges = edges_by_container(view);
        let wanted = [("app", "db"), ("agent", "dockerd")].map(|(from, to)| (from.to_owned(), to.to_owned()));
        ensure(edges == wanted.into(), || format!("processes' edges by container: {edges:?}"))
    });
    let id = |name| view.nodes.iter().find(|(_, node)| parent(node, "containers") == Some(name)).expect("a process").0;
    let edge = peer.api().edge("processes", id("app"), id("db")).expect("an edge");
    assert_eq!((&edge["relations"][0]["socket"], edge["relations"][0].get("address")), (&"/here/db".into(), None));
}

#[test]
fn a_published_port_used_on_the_host_leads_to_the_container_not_to_dockers_proxy() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run_server("server", &["--publish", "8080:80"], 80);
    let _client = connect_process(&host, "127.0.0.1", 8080);
    docker.wait_socket("server", Awaited::ConnectionAt(80));
    let peer = Peer::launch(&host, &[]);

    let processes = peer.api().wait_view(CONNECTED, |view| {
        let edges = edges_by_container(view);
        let wanted = ("nc".to_owned(), "server".to_owned());
        ensure(edges == [wanted].into(), || format!("processes' edges by container: {edges:?}"))
    });
    assert!(processes.find("docker-proxy").is_err(), "Docker's proxy is not shown");
    peer.api().wait_view("containers?pseudo=show", |view| {
        let edges = view.edges();
        ensure(edges.contains(&("Uncontained", "server")), || format!("edges {edges:?}"))
    });
}

#[test]
fn a_published_port_used_from_the_internet_leads_to_the_container() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run_server("server", &["--publish", "8080:80"], 80);
    // A machine with a public address. This machine and the host need routes to each other, because no router connects them.
    let stranger = lab.host("stranger");
    stranger.run("ip", &["address", "add", "203.0.113.9/32", "dev", "lo"]);
    let target = host.address().to_string();
    stranger.run("ip", &["route", "add", &target, "dev", "eth0", "src", "203.0.113.9"]);
    let back = stranger.address().to_string();
    host.run("ip", &["route", "add", "203.0.113.0/24", "via", &back]);
    let _client = connect_process(&stranger, &target, 8080);
    docker.wait_socket("server", Awaited::ConnectionAt(80));
    let peer = Peer::launch(&host, &[]);

    peer.api().wait_view("containers", |view| {
        let edges = edges_of_others(view);
        ensure(edges == [("The Internet", "server")].into(), || format!("edges {edges:?}"))
    });
}

#[test]
fn an_edge_shows_the_bytes_per_second_in_each_direction() {
    const PUSHED: f64 = 300_000.0;
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("server", &[], &[TRAFFIC, "serve", "80"]);
    docker.wait_socket("server", Awaited::Listener(80));
    let target = format!("{}:80", docker.address("server", "bridge", "IPAddress"));
    docker.run("client", &[], &[TRAFFIC, "push", &target, &PUSHED.to_string()]);
    // This container opens new connections in the client's network namespace. They cause additional scans of the namespace,
    // which must not change the rate of the long connection.
    let beside = ["--network", "container:client"];
    docker.run("beside", &beside, &[TRAFFIC, "connect", &target, "3", "600", "100000"]);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();

    let wanted = [("client", "server"), ("beside", "server")];
    let view = api.wait_view("containers", |view| view.has_exactly(&["client", "beside", "server"], &wanted));
    let id = |name: &str| view.find(name).expect("the node exists")["id"].as_str().expect("an id").to_owned();
    let look = || api.edge("containers", &id("client"), &id("server"));
    let is_right = || {
        let edge = look()?;
        let sent = edge["sent"].as_f64().unwrap_or_default();
        ensure((sent - PUSHED).abs() < PUSHED * 0.15, || format!("sent is not about {PUSHED}: {edge}"))
    };
    wait_for("the byte rate of the edge", is_right);
    holds_for("the byte rate of the edge", Duration::from_secs(20), is_right);
    let edge = look().expect("the node exists");
    assert!(edge["received"].as_f64().is_some_and(|received| received < PUSHED / 1000.0), "too much received: {edge}");
    assert_eq!((&edge["open"], &edge["confirmed"]), (&1.into(), &true.into()), "{edge}");
}

#[test]
fn a_services_file_names_addresses_outside_the_cluster() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let stranger = lab.host("stranger");
    for address in ["203.0.113.9/32", "198.51.100.9/32"] {
        stranger.run("ip", &["address", "add", address, "dev", "lo"]);
        host.run("ip", &["route", "add", address, "via", &stranger.address().to_string()]);
    }
    let _server = Process::applet(&stranger, &["nc", "-ll", "-p", "7000", "-e", "cat"]);
    sockets::wait(stranger.namespaces(), INIT, Awaited::Listener(7000));
    docker.run_client("clerk", &[], "203.0.113.9", 7000);
    docker.run_client("guest", &[], "198.51.100.9", 7000);
    let file = "/run/services.toml";
    let rules = "[[service]]\ncidr = \"203.0.113.0/24\"\nname = \"Bank\"\nicon = \"payment\"\ngroup = \"Money\"\n";
    std::fs::write(host.namespaces().path(file), rules).expect("a host's own /run is writable");
    let peer = Peer::launch(&host, &["--services", file]);

    let view = peer.api().wait_view("containers", |view| {
        let edges = edges_of_others(view);
        let wanted = [("clerk", "Bank"), ("guest", "The Internet")];
        ensure(edges == wanted.into(), || format!("edges {edges:?}"))
    });
    let bank = view.find("Bank").expect("the service is on the map");
    assert_eq!((&bank["icon"], &bank["labelMinor"]), (&"payment".into(), &"Money".into()), "{bank}");
}

/// All edges, without those of the peer itself and without the edge that the test's requests to the peer cause. That edge
/// leads from `Unknown hosts` to `Uncontained`, because the test's address belongs to no host and the peer runs outside
/// containers.
fn edges_of_others(view: &View) -> BTreeSet<(&str, &str)> {
    let mut edges = view.edges();
    edges.retain(|(from, to)| *from != PEER && *to != PEER && (*from, *to) != ("Unknown hosts", "Uncontained"));
    edges
}

/// The edges of the processes view, without those of the peer. Each end is the name of the process's container, or the name
/// of the process if it runs outside containers.
fn edges_by_container(view: &View) -> BTreeSet<(String, String)> {
    let name = |node: &Value| parent(node, "containers").unwrap_or_else(|| label(node)).to_owned();
    let target = |id: &Value| view.nodes.get(id.as_str()?).map(name);
    view.nodes
        .values()
        .flat_map(|node| {
            let targets = node["adjacency"].as_array().into_iter().flatten();
            targets.filter_map(target).map(|to| (name(node), to)).collect::<Vec<_>>()
        })
        .filter(|(from, to)| from != PEER && to != PEER)
        .collect()
}

/// Starts a process on the host and waits until it is connected to `port` of `address`.
#[track_caller]
fn connect_process(host: &Host, address: &str, port: u16) -> Process {
    let client = Process::applet(host, &["nc", address, &port.to_string()]);
    sockets::wait(host.namespaces(), INIT, Awaited::ConnectionTo(port));
    client
}
