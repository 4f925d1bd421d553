//! Tests the edges of a port whose owner ends while its clients go on.

use crate::harness::api::View;
use crate::harness::dockerd::Dockerd;
use crate::harness::image::TRAFFIC;
use crate::harness::lab::lab;
use crate::harness::peer::Peer;
use crate::harness::sockets::Awaited;
use crate::harness::wait::ensure;

#[test]
fn an_idle_connection_does_not_lead_to_the_next_owner_of_a_port_on_another_host() {
    let lab = lab!();
    let (alpha, beta) = (lab.host("alpha"), lab.host("beta"));
    let (clients, servers) = (Dockerd::start(&alpha), Dockerd::start(&beta));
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
