//! Four containers that several tests use. They are connected as `client → web → api → redis`, on their own Docker network.

use super::sockets::Awaited;
use crate::runtimes::dockerd::Dockerd;

/// The containers, in the direction of their connections.
pub const NAMES: [&str; 4] = ["client", "web", "api", "redis"];

/// All edges between the containers.
pub const EDGES: [(&str, &str); 3] = [("client", "web"), ("web", "api"), ("api", "redis")];

/// Starts the four containers and waits for the three long-lived connections between them.
///
/// Each server forks a process per connection, like inetd. So the process that listens and the process that owns the
/// connection differ, but belong to the same container.
pub fn start(docker: &Dockerd) {
    docker.docker(&["network", "create", "shop"]);
    let network = ["--network", "shop"];
    docker.run_server("redis", &network, 6379);
    docker.run("api", &network, &["nc", "-ll", "-p", "9000", "-e", "nc", "redis", "6379"]);
    docker.wait_socket("api", Awaited::Listener(9000));
    docker.run("web", &network, &["nc", "-ll", "-p", "80", "-e", "nc", "api", "9000"]);
    docker.wait_socket("web", Awaited::Listener(80));
    docker.run_client("client", &network, "web", 80);
    docker.wait_socket("api", Awaited::ConnectionTo(6379));
}
