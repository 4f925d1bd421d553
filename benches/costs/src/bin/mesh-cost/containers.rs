//! Benchmark loads that run real containers on one host.

use std::fs;

use testkit::hosts::chain;
use testkit::hosts::host::Host;
use testkit::hosts::sockets::Awaited;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::{IMAGE, TRAFFIC};
use testkit::wait::{ensure, wait_for};

/// Number of client containers on the host with 65 containers.
const CLIENTS: usize = 40;

/// Number of server containers on the host with 65 containers.
const SERVERS: usize = 25;

/// Number of servers to which each client connects. If each client connected to all 25 servers, the kernel's neighbour table
/// would need 2,000 entries. All namespaces of a machine share this table, and by default it has at most 1,024 entries.
const SERVERS_OF_EACH: usize = 5;

/// Port of the servers.
const PORT: u16 = 80;

/// A time longer than any measurement, in seconds.
const FOREVER: &str = "1000000";

/// Starts four containers that are connected in a chain and send little data. Then starts idle processes outside
/// containers, until the host has `processes` processes in total.
pub(crate) fn quiet(host: &Host, processes: usize) -> (Dockerd, Process) {
    let docker = Dockerd::start(host);
    chain::start(&docker);
    (docker, crowd(host, processes))
}

/// Starts idle processes until the host has `wanted` processes.
fn crowd(host: &Host, wanted: usize) -> Process {
    let missing = wanted.saturating_sub(processes(host) + 1);
    let script = format!("i=0; while [ $i -lt {missing} ]; do sleep {FOREVER} & i=$((i+1)); done; wait");
    let shell = Process::applet(host, &["sh", "-c", &script]);
    wait_for("all processes of the host", || {
        let running = processes(host);
        ensure(running >= wanted, || format!("{running} processes"))
    });
    shell
}

fn processes(host: &Host) -> usize {
    let entries = fs::read_dir(host.namespaces().path("/proc")).expect("the host runs");
    let is_pid = |name: &str| name.bytes().all(|byte| byte.is_ascii_digit());
    entries.flatten().filter(|entry| entry.file_name().to_str().is_some_and(is_pid)).count()
}

/// Starts 65 containers on Docker's default bridge. Each client keeps connections to five servers. Every second it sends a
/// byte on each connection, and the server responds.
pub(crate) fn talking(host: &Host, connections: usize) -> Dockerd {
    let docker = Dockerd::start(host);
    let servers = start_servers(&docker);
    let each = (connections / CLIENTS / SERVERS_OF_EACH).to_string();
    for number in 0..CLIENTS {
        let addresses = (0..SERVERS_OF_EACH).map(|offset| servers[(number + offset) % SERVERS].as_str());
        let command: Vec<&str> = [TRAFFIC, "hold", &each].into_iter().chain(addresses).collect();
        start(&docker, &format!("client{number}"), &command);
    }
    for number in 0..CLIENTS {
        docker.wait_socket(&format!("client{number}"), Awaited::ConnectionTo(PORT));
    }
    docker
}

/// Starts server containers, waits until they listen, and returns their addresses with port.
fn start_servers(docker: &Dockerd) -> Vec<String> {
    let names: Vec<String> = (0..SERVERS).map(|number| format!("server{number}")).collect();
    names.iter().for_each(|name| start(docker, name, &[TRAFFIC, "answer", &PORT.to_string()]));
    let ready = |name: &String| {
        docker.wait_socket(name, Awaited::Listener(PORT));
        format!("{}:{PORT}", docker.address(name, "bridge", "IPAddress"))
    };
    names.iter().map(ready).collect()
}

/// Starts a container by Docker's API, which is faster than the `docker` command.
pub(crate) fn start(docker: &Dockerd, name: &str, command: &[&str]) {
    let id = docker.engine().create(name, IMAGE, command, "bridge");
    docker.engine().start(&id);
}
