//! Tests of the map with pods, as Kubernetes creates them. They use a real containerd.

use testkit::lab;
use testkit::peers::api::{Api, View, encoded, label};
use testkit::peers::peer::Peer;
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
    assert!(details(&api, "shop-1").contains("8080"), "the sandbox is a container too, and has the ports");
    let applications = api.view("containers?system=application").expect("the view");
    assert!(applications.find("shop-1").is_err() && applications.find("server").is_ok());

    containerd.remove_pod(&visitors);
    api.wait_view("containers", |view| {
        view.has_exactly(&names[..2], &edges[..1])?;
        ensure(view.find("customer").is_err(), || "a removed container is still on the map".to_owned())
    });
}

#[test]
fn a_stopped_containerd_hides_none_of_its_running_containers() {
    let lab = lab!();
    let host = lab.host("alpha");
    let mut containerd = Containerd::start(&host);
    let pod = containerd.run_pod("shop-1", &[("server", SERVER)]);
    let peer = Peer::launch(&host, &["--no-docker"]);
    let api = peer.api();
    api.wait_view("containers", |view| view.has(&["server", "shop-1"]));

    containerd.kill();
    let source = api.wait_source("containerd", &["off"]);
    let reason = source["reason"].as_str().unwrap_or_default();
    assert!(reason.contains("start it") && reason.contains("shown as they were at"), "{reason}");
    api.view("containers").and_then(|view| view.has(&["server", "shop-1"])).expect("they still run");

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
    let mut found = containers(&api.wait_view("containers", |view| view.has(&["by-docker", "by-kubernetes", "pod"])));
    found.sort_unstable();
    assert_eq!(found, ["by-docker", "by-kubernetes", "pod"], "{pod:?}");
}

/// All details of a container, as text.
fn details(api: &Api, name: &str) -> String {
    let view = api.view("containers").expect("the view");
    let id = view.find(name).expect("the container")["id"].as_str().expect("a node has an ID").to_owned();
    api.json(&format!("/api/topology/containers/{}", encoded(&id))).expect("the details").to_string()
}
