//! Tests of the map with pods, as Kubernetes creates them. They use a real containerd.

use testkit::lab;
use testkit::peers::api::{Api, View, encoded, label};
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::containerd::Containerd;
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::ensure;

/// Keeps a connection to a server, given by its address and port. `nc` ends when its standard input ends, and containers of pods
/// have an empty standard input. So `sleep` keeps the input of `nc` open.
fn client(server: &str) -> [String; 3] {
    ["sh", "-c", &format!("while :; do sleep 100000 | nc {server}; sleep 0.1; done")].map(str::to_owned)
}

const SERVER: &[&str] = &["nc", "-ll", "-p", "80", "-e", "cat"];

#[test]
fn the_containers_of_pods_have_names_and_edges() {
    let lab = lab!();
    let host = lab.host("alpha");
    let containerd = Containerd::start(&host);
    let peer = Peer::launch(&host, &["--no-docker"]);
    let api = peer.api();
    let source = api.wait_source("containerd", &["ok"]);
    assert_eq!(source["mode"], "events");

    // The first pod gets the first address after that of the bridge.
    let clients = ["127.0.0.1 80", "10.88.0.2 80", &format!("{} 8080", host.address())].map(client);
    let [local, direct, published] = clients.each_ref().map(|client| client.each_ref().map(String::as_str));
    containerd.run_published_pod("shop-1", &[(8080, 80)], &[("server", SERVER), ("sidecar", &local)]);
    let visitors = containerd.run_pod("visitors-1", &[("neighbour", &direct), ("customer", &published)]);
    let names = ["server", "sidecar", "neighbour", "customer"];
    let edges = [("sidecar", "server"), ("neighbour", "server"), ("customer", "server")];
    api.wait_view("containers", |view| view.has_exactly(&names, &edges));
    let found = details(&api, "server");
    for text in ["io.kubernetes.pod.name", "shop-1", "demo/busybox", "nc -ll"] {
        assert!(found.contains(text), "{text} in {found}");
    }
    assert!(api.view("containers").expect("the view").find("shop-1").is_err(), "a sandbox is not a container");
    let between_pods = [("shop-1", "shop-1"), ("visitors-1", "shop-1")];
    api.wait_view("pods", |view| view.has_exactly(&["shop-1", "visitors-1"], &between_pods));
    let exec = |arguments: &[&str]| peer::run(&host, "exec", &[arguments, &["--", "busybox", "hostname"]].concat());
    assert_eq!(exec(&["shop/shop-1", "-c", "sidecar"]).stdout, b"shop-1\n");
    assert!(!exec(&["shop/shop-1", "-c", "absent"]).status.success());

    containerd.remove_pod(&visitors);
    api.wait_view("containers", |view| {
        view.has_exactly(&names[..2], &edges[..1])?;
        ensure(view.find("customer").is_err(), || "a removed container is still on the map".to_owned())
    });
}

/// Without eBPF, only conntrack sees a short connection, and it knows no processes.
#[test]
fn a_connection_without_a_process_belongs_to_its_pod() {
    let lab = lab!();
    let host = lab.host("alpha");
    let containerd = Containerd::start(&host);
    let peer = Peer::launch(&host, &["--no-docker", "--no-ebpf"]);
    let ask: &[&str] = &["sh", "-c", "while sleep 0.5; do traffic check 10.88.0.2:80; done"];
    containerd.run_pod("server", &[("main", &["traffic", "serve", "80"])]);
    containerd.run_pod("single", &[("only", ask)]);
    containerd.run_pod("double", &[("first", ask), ("second", &["sleep", "100000"])]);
    let edges = [("double", "server"), ("single", "server")];
    peer.api().wait_view("pods", |view| view.has_exactly(&["server", "single", "double"], &edges));
    peer.api().wait_view("containers", |view| view.has_exactly(&["main", "only", "second"], &[("only", "main")]));
}

#[test]
fn a_stopped_containerd_hides_none_of_its_running_containers() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut containerd = Containerd::start(&host);
    let pod = containerd.run_pod("shop-1", &[("server", SERVER)]);
    let peer = Peer::launch(&host, &["--no-docker"]);
    let api = peer.api();
    api.wait_view("containers", |view| view.has(&["server"]));

    containerd.kill();
    let source = api.wait_source("containerd", &["off"]);
    let reason = source["reason"].as_str().unwrap_or_default();
    assert!(reason.contains("start it") && reason.contains("shown as they were at"), "{reason}");
    api.view("containers").and_then(|view| view.has(&["server"])).expect("they still run");

    containerd.serve();
    api.wait_source("containerd", &["ok"]);
    containerd.remove_pod(&pod);
    api.wait_view("containers", |view| {
        ensure(view.find("server").is_err(), || "a removed container is still on the map".to_owned())
    });
}

#[test]
fn containers_that_docker_runs_in_the_same_containerd_appear_once() {
    let lab = lab!();
    let host = lab.host("alpha");
    let containerd = Containerd::start(&host);
    let docker = Dockerd::start_with(&host, r#"{"containerd": "/run/containerd/containerd.sock"}"#);
    docker.run("by-docker", &[], &["sleep", "100000"]);
    let pod = containerd.run_pod("pod", &[("by-kubernetes", &["sleep", "100000"])]);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    for source in ["docker", "containerd"] {
        api.wait_source(source, &["ok"]);
    }
    let containers = |view: &View| -> Vec<String> {
        view.nodes.values().filter(|node| node["pseudo"] != true).map(|node| label(node).to_owned()).collect()
    };
    let mut found = containers(&api.wait_view("containers", |view| view.has(&["by-docker", "by-kubernetes"])));
    found.sort_unstable();
    assert_eq!(found, ["by-docker", "by-kubernetes"], "{pod:?}");
}

/// All details of a container, as text.
fn details(api: &Api, name: &str) -> String {
    let view = api.view("containers").expect("the view");
    let id = view.find(name).expect("the container")["id"].as_str().expect("a node has an ID").to_owned();
    api.json(&format!("/api/topology/containers/{}", encoded(&id))).expect("the details").to_string()
}
