//! Connections within one host, without published ports.

use testkit::hosts::lab::Lab;
use testkit::hosts::sockets::Awaited;
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

use super::visits;
use crate::matrix::row::{CONFIRMED, Case, Processes, Row};
use crate::matrix::world::{World, run_server};

/// Corresponds to integration tests 330 and 350 of Weave Scope. The case with short connections corresponds to test 310.
pub(crate) const BRIDGE: Row = Row::still(
    |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        let docker = world.docker();
        run_server(docker, "server", &[], 80);
        let address = docker.address("server", "bridge", "IPAddress");
        docker.run_client("client", &[], &address, 80);
        docker.run("visitor", &[], &visits(&format!("{address}:80")));
        world
    },
    &[
        Case {
            what: "containers on the default bridge, connected before the peer started",
            edges: &[("client", "server")],
            processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
            expected: CONFIRMED,
        },
        Case {
            what: "containers on the default bridge, connections of 1 ms",
            edges: &[("visitor", "server")],
            processes: Processes::ByEbpf(&[("visitor/traffic", "server/traffic")]),
            expected: CONFIRMED,
        },
    ],
);

/// Corresponds to integration tests 310 and 311 of Weave Scope. `short_connections.rs` checks the number of connections.
pub(crate) const SHORT_LIVED: Row = Row {
    world: |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        run_server(world.docker(), "server", &[], 80);
        world
    },
    once_launched: |world| {
        let docker = world.docker();
        let to = format!("{}:80", docker.address("server", "bridge", "IPAddress"));
        docker.docker(&["rm", "--force", "client"]);
        docker.run("client", &[], &["traffic", "connect", &to, "1000", "1", "5"]);
    },
    cases: &[Case {
        what: "1,000 connections per second, each of 1 ms",
        edges: &[("client", "server")],
        processes: Processes::ByEbpf(&[("client/traffic", "server/traffic")]),
        expected: CONFIRMED,
    }],
};

/// The server passes each connection to a child process, like inetd and PostgreSQL.
pub(crate) const HAND_OVER: Row = Row {
    world: |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        world.docker().run("server", &[], &["traffic", "hand-over", "80", "3"]);
        world.docker().wait_socket("server", Awaited::Listener(80));
        world
    },
    once_launched: connect_anew,
    cases: &[Case {
        what: "a server that passes the connection to a child process",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/cat")]),
        expected: CONFIRMED,
    }],
};

pub(crate) const WITHOUT_MAIN_THREAD: Row = Row::still(
    |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        let docker = world.docker();
        docker.run("server", &[], &["traffic", "without-main-thread", "serve", "80"]);
        let to = format!("{}:80", docker.address("server", "bridge", "IPAddress"));
        docker.run("client", &[], &["traffic", "without-main-thread", "hold", "1", &to]);
        world
    },
    &[Case {
        what: "processes whose main thread has ended",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/traffic", "server/traffic")]),
        expected: CONFIRMED,
    }],
);

pub(crate) const USER_NETWORK: Row = Row::still(
    |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        let docker = world.docker();
        docker.docker(&["network", "create", "shop"]);
        run_server(docker, "server", &["--network", "shop"], 80);
        docker.run_client("client", &["--network", "shop"], "server", 80);
        world
    },
    &[Case {
        what: "containers on a user-defined Docker network, by name",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
);

pub(crate) const HOST_NETWORK: Row = Row::still(
    |lab| {
        let mut world = World::with_docker(lab, &["alpha"]);
        let address = world.address(0);
        let docker = world.docker();
        run_server(docker, "server", &["--network", "host"], 7001);
        docker.run_client("client", &[], &address, 7001);
        world.connect(0, "127.0.0.1", 7001);
        world
    },
    &[
        Case {
            what: "a container to a container with `--network host`",
            edges: &[("client", "server")],
            processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
            expected: CONFIRMED,
        },
        Case {
            what: "a host process to a container with `--network host`, over loopback",
            edges: &[("alpha/uncontained", "server")],
            processes: Processes::Exactly(&[("alpha/nc", "server/traffic")]),
            expected: CONFIRMED,
        },
    ],
);

/// Corresponds to integration test 312 of Weave Scope.
pub(crate) const SHARED_NETNS: Row = Row::still(
    |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        let docker = world.docker();
        run_server(docker, "server", &[], 80);
        docker.run_client("client", &["--network", "container:server"], "127.0.0.1", 80);
        world
    },
    &[Case {
        what: "containers that share a network namespace, over loopback",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
);

/// Corresponds to integration test 314 of Weave Scope.
pub(crate) const ACCEPT: Row = Row {
    world: |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        run_server(world.docker(), "server", &[], 80);
        world
    },
    once_launched: connect_anew,
    cases: &[Case {
        what: "a server that called accept(2) before the peer started, and a client that connects later",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
};

/// Replaces the client container by a new one, which opens a new connection.
#[track_caller]
fn connect_anew(world: &mut World) {
    let docker = world.docker();
    let address = docker.address("server", "bridge", "IPAddress");
    docker.docker(&["rm", "--force", "client"]);
    docker.run_client("client", &[], &address, 80);
}

pub(crate) const V6: Row = Row::still(
    |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        let docker = world.docker();
        docker.docker(&["network", "create", "--ipv6", "--subnet", "fd00:6::/64", "six"]);
        run_server(docker, "server", &["--network", "six"], 80);
        let address = docker.address("server", "six", "GlobalIPv6Address");
        docker.run_client("client", &["--network", "six"], &address, 80);
        world
    },
    &[Case {
        what: "containers over IPv6",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
);

pub(crate) const LINK_LOCAL: Row = Row::still(
    |lab| {
        let world = World::with_docker(lab, &["alpha"]);
        let docker = world.docker();
        docker.docker(&["network", "create", "--ipv6", "--subnet", "fd00:6::/64", "six"]);
        run_server(docker, "server", &["--network", "six"], 80);
        let address = link_local(&world, "server");
        // The client must retry, because its own link-local address is not usable at once.
        let attempts = format!("until nc {address}%eth0 80; do sleep 0.2; done");
        docker.run("client", &["--interactive", "--network", "six"], &["sh", "-c", &attempts]);
        docker.wait_socket("client", Awaited::ConnectionTo(80));
        world
    },
    &[Case {
        what: "containers on one bridge, over link-local IPv6",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
);

/// Waits until the link-local address of a container's `eth0` is usable, and returns it.
#[track_caller]
fn link_local(world: &World, container: &str) -> String {
    let pid = world.docker().engine().inspect(container)["State"]["Pid"].to_string();
    wait_for("a link-local address", || {
        let scope = ["-6", "-oneline", "address", "show", "dev", "eth0", "scope", "link", "-tentative"];
        let shown = world.hosts[0].run("nsenter", &[&["--target", &pid, "--net", "ip"], &scope[..]].concat());
        let address = shown.split_whitespace().find_map(|word| word.strip_suffix("/64"));
        ensure(address.is_some(), || shown.clone())?;
        Ok(address.unwrap_or_default().to_owned())
    })
}

pub(crate) const HOST_LOOPBACK: Row = Row::still(
    |lab| {
        let mut world = World::new(lab, &["alpha"]);
        world.flags = &["--no-docker"];
        world.serve(0, 7000);
        world.connect(0, "127.0.0.1", 7000);
        world
    },
    &[Case {
        what: "host processes, over loopback",
        edges: &[("alpha/uncontained", "alpha/uncontained")],
        processes: Processes::Exactly(&[("alpha/nc", "alpha/traffic")]),
        expected: CONFIRMED,
    }],
);

pub(crate) const MOUNTED_NETNS: Row = Row::still(
    server_in_a_namespace_without_a_process,
    &[Case {
        what: "a server whose socket is in a network namespace of `ip netns` that has no process",
        edges: &[("alpha/uncontained", "alpha/uncontained")],
        processes: Processes::Exactly(&[("alpha/nc", "alpha/traffic")]),
        expected: CONFIRMED,
    }],
);

pub(crate) const NETNS_OF_A_SOCKET: Row = Row::still(
    |lab| {
        let world = server_in_a_namespace_without_a_process(lab);
        world.hosts[0].run("ip", &["netns", "delete", "empty"]);
        world
    },
    &[Case {
        what: "the same, if only the socket keeps the namespace alive",
        edges: &[("alpha/uncontained", "alpha/uncontained")],
        processes: Processes::Exactly(&[("alpha/nc", "alpha/traffic")]),
        expected: CONFIRMED,
    }],
);

fn server_in_a_namespace_without_a_process(lab: &Lab) -> World {
    let mut world = World::new(lab, &["alpha"]);
    world.flags = &["--no-docker"];
    let host = &world.hosts[0];
    for command in [
        "netns add empty",
        "link add outer type veth peer name inner netns empty",
        "address add 10.231.7.1/30 dev outer",
        "link set outer up",
        "-netns empty address add 10.231.7.2/30 dev inner",
        "-netns empty link set inner up",
    ] {
        host.run("ip", &command.split(' ').collect::<Vec<_>>());
    }
    let server = Process::applet(host, &["traffic", "serve-in", "/run/netns/empty", "7000"]);
    wait_for("the listener", || {
        let sockets = host.run("ip", &["netns", "exec", "empty", "cat", "/proc/net/tcp6"]);
        ensure(sockets.lines().count() > 1, || "no socket".to_owned())
    });
    world.keep(server);
    world.connect(0, "10.231.7.2", 7000);
    world
}

pub(crate) const HOST_TO_CONTAINER: Row = Row::still(
    |lab| {
        let mut world = World::with_docker(lab, &["alpha"]);
        run_server(world.docker(), "server", &[], 80);
        let address = world.docker().address("server", "bridge", "IPAddress");
        world.connect(0, &address, 80);
        world
    },
    &[Case {
        what: "a host process to a container's address",
        edges: &[("alpha/uncontained", "server")],
        processes: Processes::Exactly(&[("alpha/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
);

pub(crate) const NO_DOCKER: Row = Row::still(
    |lab| {
        let mut world = World::with_docker(lab, &["alpha"]);
        world.flags = &["--no-docker"];
        run_server(world.docker(), "server", &[], 80);
        let address = world.docker().address("server", "bridge", "IPAddress");
        world.docker().run_client("client", &[], &address, 80);
        world.know_by_id(&[(0, "server"), (0, "client")]);
        world
    },
    &[Case {
        what: "containers on the default bridge, without Docker's API",
        edges: &[("client", "server")],
        processes: Processes::Exactly(&[("client/nc", "server/traffic")]),
        expected: CONFIRMED,
    }],
);
