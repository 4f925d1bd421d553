//! Tests the edges of a port whose owner ends while its clients go on.

use testkit::hosts::sockets::Awaited;
use testkit::lab;
use testkit::peers::api::View;
use testkit::peers::peer::Peer;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::TRAFFIC;
use testkit::wait::ensure;

#[test]
fn an_idle_connection_does_not_lead_to_the_next_owner_of_a_port_on_another_host() {
    let lab = lab!();
    let alpha = lab.host("alpha");
    let beta = lab.host("beta");
    let clients = Dockerd::start(&alpha);
    let servers = Dockerd::start(&beta);
    let serve = |name| {
        servers.run(name, &["--publish", "8080:80"], &[TRAFFIC, "serve", "80"]);
        servers.wait_socket(name, Awaited::Listener(80));
    };
    let connect = |docker: &Dockerd, name, to: String| docker.run(name, &[], &[TRAFFIC, "once", &to, "1000"]);
    serve("old");
    connect(&clients, "idle", format!("{}:8080", beta.address()));
    let first = Peer::launch(&alpha, &[]);
    let second = Peer::launch(&beta, &[&first.api().address().to_string()]);
    let wait_for_edges = |wanted: (&str, &str)| {
        for peer in [&first, &second] {
            peer.api().wait_view("containers", |view: &View| {
                let mut edges = view.edges();
                edges.retain(|(from, _)| ["idle", "fresh"].contains(from));
                ensure(edges == [wanted].into(), || format!("edges {edges:?}"))
            });
        }
    };
    wait_for_edges(("idle", "old"));

    servers.docker(&["rm", "--force", "old"]);
    serve("new");
    // The edge of this client shows that a peer knows the new container.
    connect(&servers, "fresh", format!("{}:80", servers.address("new", "bridge", "IPAddress")));
    wait_for_edges(("fresh", "new"));
}

#[test]
fn dockerd_does_not_become_a_client_when_a_published_container_restarts() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("server", &["--publish", "8080:80"], &[TRAFFIC, "serve", "80"]);
    docker.wait_socket("server", Awaited::Listener(80));
    let peer = Peer::launch(&host, &[]);
    let _asker = Process::applet(&host, &["sh", "-c", "while true; do nc 127.0.0.1 8080 </dev/null; sleep 1; done"]);
    // Each round has a new process of the server. The edge to it shows that the peer has seen the restart.
    let mut earlier = Vec::new();
    for round in 0..3 {
        if round > 0 {
            docker.docker(&["restart", "-t", "0", "server"]);
            docker.wait_socket("server", Awaited::Listener(80));
        }
        // Just after a restart, docker-proxy may fail to reach the container. It then closes the client's connection.
        let _holder = Process::applet(&host, &["sh", "-c", "while true; do nc 127.0.0.1 8080; sleep 1; done"]);
        docker.wait_socket("server", Awaited::ConnectionAt(80));
        let view = peer.api().wait_view("processes", |view| {
            let is_new = !earlier.contains(&view.find(TRAFFIC)?["id"]);
            ensure(is_new && view.edges().contains(&("nc", TRAFFIC)), || "no edge to the new server".to_owned())
        });
        assert!(view.edges().iter().all(|(from, _)| *from != "dockerd"), "round {round}: {:?}", view.edges());
        earlier.push(view.find(TRAFFIC).expect("just found")["id"].clone());
    }
}
