//! Tests a server with hundreds of clients in the Internet.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::Command;

use serde_json::Value;
use testkit::hosts::sockets::{self, Awaited};
use testkit::lab;
use testkit::peers::api::{Api, encoded};
use testkit::peers::mesh::Mesh;
use testkit::process::Process;
use testkit::runtimes::image::TRAFFIC;
use testkit::wait::{ensure, wait_for};
use tokio::net::TcpSocket;

const CLIENTS: u64 = 300;

/// Addresses that the server's host publishes, and further addresses that it lists on demand.
const NAMED: u64 = 32;
const LISTED: u64 = 100;

const INTERNET: &str = "in-theinternet";
const PORT: u16 = 7000;

/// Pid of the host's first process, which is in the host's network namespace.
const INIT: u64 = 1;

#[test]
fn hundreds_of_clients_are_published_as_an_aggregate_and_listed_on_demand() {
    let lab = lab!();
    let mesh = Mesh::launch(&lab, &["alpha", "beta"], &["--no-docker"]);
    mesh.wait_met();
    let alpha = &mesh.hosts[0];
    let beta = &mesh.hosts[1];
    let _server = Process::applet(alpha, &[TRAFFIC, "answer", &PORT.to_string()]);
    sockets::wait(alpha.namespaces(), INIT, Awaited::Listener(PORT));
    // The test itself is the router of the hosts. It gets all addresses of the clients.
    let route = Command::new("ip").args(["route", "add", "local", "203.0.0.0/16", "dev", "lo"]).status();
    assert!(route.expect("ip was found").success());
    let _clients = connect_clients((alpha.address(), PORT).into());

    let apis = mesh.apis();
    let hosts = apis[1].wait_view("hosts", |view| view.has(&["alpha", "beta"]));
    let [alpha_id, beta_id] =
        ["alpha", "beta"].map(|name| hosts.find(name).expect("checked")["id"].as_str().expect("text"));
    for api in &apis {
        wait_for("the addresses in the details", || check_details(api, alpha_id));
    }
    let published = wait_for("the named addresses and one aggregate", || {
        let published = published_addresses(&apis[1]);
        ensure(published.len() as u64 == NAMED + 1, || format!("{published:?}")).map(|()| published)
    });

    // An aggregated address becomes an address of the other host.
    let aggregated = (0..CLIENTS).map(|number| client(number).to_string()).find(|address| !published.contains(address));
    let aggregated = aggregated.expect("most addresses are aggregated");
    beta.run("ip", &["address", "add", &format!("{aggregated}/32"), "dev", "eth0"]);
    wait_for("a flow of its own for the address of a host", || {
        let edge = apis[1].edge("hosts", beta_id, alpha_id)?;
        ensure(list(&edge["relations"]).any(|relation| relation["address"] == *aggregated), || edge.to_string())?;
        let edge = apis[1].edge("hosts", INTERNET, alpha_id)?;
        ensure(edge["open"] == CLIENTS - 1, || format!("{} open connections", edge["open"]))
    });
}

fn client(number: u64) -> Ipv4Addr {
    Ipv4Addr::new(203, 0, (number / 200) as u8, 1 + (number % 200) as u8)
}

/// Opens one connection from each client address.
fn connect_clients(server: SocketAddr) -> Vec<TcpStream> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
    let connect = |number| {
        runtime.block_on(async {
            let socket = TcpSocket::new_v4()?;
            socket.bind((client(number), 0).into())?;
            socket.connect(server).await?.into_std()
        })
    };
    (0..CLIENTS).map(|number| connect(number).expect("the server listens")).collect()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Checks that the details of the edge and of the server's host count each client once.
fn check_details(api: &Api, server: &str) -> Result<(), String> {
    let edge = api.edge("hosts", INTERNET, server)?;
    let open: u64 = list(&edge["relations"]).filter_map(|relation| relation["open"].as_u64()).sum();
    let addresses = list(&edge["relations"]).filter(|relation| relation["address"].is_string()).count() as u64;
    let node = api.json(&format!("/api/topology/hosts/{}", encoded(server)))?;
    let inbound = &node["node"]["connections"][0];
    let rows = list(&inbound["connections"]).filter(|row| row["nodeId"] == INTERNET).count() as u64;
    let got = [
        edge["open"].as_u64(),
        Some(open),
        Some(addresses),
        edge["more"].as_u64(),
        Some(rows),
        inbound["more"].as_u64(),
    ];
    let shown = NAMED + LISTED;
    let more = CLIENTS - NAMED - LISTED;
    let want = [CLIENTS, CLIENTS, shown, more, shown + 1, more].map(Some);
    ensure(got == want, || format!("{got:?} instead of {want:?}"))
}

/// The remote addresses of the server's flows in the facts that a peer has.
fn published_addresses(api: &Api) -> Vec<String> {
    let report = api.json("/api/report").expect("a report");
    let flows = report["Endpoint"]["nodes"].as_object().into_iter().flatten();
    let flows = flows.filter(|(id, _)| id.contains(";flow/") && id.ends_with(&format!("/{PORT}")));
    flows.map(|(_, flow)| flow["latest"]["remote"]["value"].as_str().expect("an address").to_owned()).collect()
}
