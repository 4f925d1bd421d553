//! The loads: containers, connections and processes that run on a host while its peer is measured.

use std::fs;
use std::path::PathBuf;

use testkit::hosts::chain;
use testkit::hosts::host::Host;
use testkit::hosts::sockets::Awaited;
use testkit::peers::api::Api;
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

/// Number of container pairs with short connections: in each pair, one container connects to the other again and again.
const PAIRS: usize = 10;

/// Port of the servers.
const PORT: u16 = 80;

/// A time longer than any measurement, in seconds.
const FOREVER: &str = "1000000";

/// A load, and the targets for the cost of a peer on a host with this load.
pub struct Load {
    /// Name on the command line.
    pub name: &'static str,
    /// Description in the table.
    pub title: &'static str,
    /// Target for the peer's CPU time: the maximum in percent of one core.
    pub cpu_bar: Option<f64>,
    /// Cost of Weave Scope's probe with this load: CPU time in percent of one core, and memory in MB.
    pub ancestor: Option<(f64, f64)>,
    put: fn(&Host) -> World,
}

/// All loads, in the order of measurement.
pub const LOADS: [Load; 5] = [
    Load {
        name: "quiet",
        title: "4 containers, 110 processes",
        cpu_bar: Some(0.7),
        ancestor: Some((2.7, 91.0)),
        put: |host| quiet(host, 110),
    },
    Load {
        name: "containers",
        title: "65 containers, 2,000 open connections",
        cpu_bar: Some(2.0),
        ancestor: Some((11.4, 124.0)),
        put: |host| talking(host, 2_000),
    },
    Load {
        name: "connections",
        title: "65 containers, 10,000 open connections",
        cpu_bar: Some(5.0),
        ancestor: None,
        put: |host| talking(host, 10_000),
    },
    Load {
        name: "short",
        title: "20 containers, 10,000 short connections/s",
        cpu_bar: None,
        ancestor: None,
        put: |host| short(host, 10_000),
    },
    Load {
        name: "processes",
        title: "4 containers, 5,000 processes",
        cpu_bar: None,
        ancestor: None,
        put: |host| quiet(host, 5_000),
    },
];

impl Load {
    pub fn put_on(&self, host: &Host) -> World {
        (self.put)(host)
    }
}

/// The containers and processes of a load. They are killed when the host is dropped.
pub struct World {
    pub docker: Dockerd,
    _crowd: Option<Process>,
    containers: usize,
    /// Number of edges between containers.
    edges: usize,
    /// The file `/proc/PID/net/snmp` of each client with short connections. It counts the connections of its namespace.
    clients: Vec<PathBuf>,
}

impl World {
    fn new(docker: Dockerd, containers: usize, edges: usize) -> Self {
        Self { docker, _crowd: None, containers, edges, clients: Vec::new() }
    }

    /// Waits until the peer shows the whole load on its map. Without this, the measured costs would be too low.
    pub fn wait_seen(&self, api: &Api) {
        api.wait_view("containers", |view| {
            let containers = view.labels().len();
            let labels: Vec<&str> = view.labels().into_iter().collect();
            let edges = view.edges_among(&labels).len();
            ensure(containers >= self.containers && edges >= self.edges, || {
                format!("{containers} containers of {}, {edges} edges of {}", self.containers, self.edges)
            })
        });
    }

    /// Number of short connections that the clients have opened so far.
    pub fn opened(&self) -> u64 {
        self.clients.iter().map(|path| active_opens(&fs::read_to_string(path).unwrap_or_default())).sum()
    }
}

/// Reads `ActiveOpens` from the content of `/proc/net/snmp`, where a line of names comes before a line of numbers.
fn active_opens(text: &str) -> u64 {
    let mut lines = text.lines().filter_map(|line| line.strip_prefix("Tcp: ")).map(str::split_whitespace);
    let (Some(names), Some(numbers)) = (lines.next(), lines.next()) else { return 0 };
    let mut fields = names.zip(numbers);
    fields.find(|(name, _)| *name == "ActiveOpens").and_then(|(_, number)| number.parse().ok()).unwrap_or(0)
}

/// Starts four containers that are connected in a chain and send little data. Then starts idle processes outside
/// containers, until the host has `processes` processes in total.
pub fn quiet(host: &Host, processes: usize) -> World {
    let docker = Dockerd::start(host);
    chain::start(&docker);
    let mut world = World::new(docker, chain::NAMES.len(), chain::EDGES.len());
    world._crowd = Some(crowd(host, processes));
    world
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
pub fn talking(host: &Host, connections: usize) -> World {
    let docker = Dockerd::start(host);
    let servers = start_servers(&docker, "answer", SERVERS);
    let each = (connections / CLIENTS / SERVERS_OF_EACH).to_string();
    for number in 0..CLIENTS {
        let addresses = (0..SERVERS_OF_EACH).map(|offset| servers[(number + offset) % SERVERS].as_str());
        let command: Vec<&str> = [TRAFFIC, "hold", &each].into_iter().chain(addresses).collect();
        start(&docker, &format!("client{number}"), &command);
    }
    for number in 0..CLIENTS {
        docker.wait_socket(&format!("client{number}"), Awaited::ConnectionTo(PORT));
    }
    World::new(docker, CLIENTS + SERVERS, CLIENTS * SERVERS_OF_EACH)
}

/// Starts pairs of containers on Docker's default bridge. In each pair, the client closes each connection as soon as it is
/// open. All connections pass the host's connection tracking.
fn short(host: &Host, per_second: usize) -> World {
    // Without this setting, closed connections would fill the connection tracking table. Without `tcp_tw_reuse` below, they
    // would use up the local ports.
    host.run("sysctl", &["-qw", "net.netfilter.nf_conntrack_tcp_timeout_time_wait=10"]);
    let docker = Dockerd::start(host);
    let servers = start_servers(&docker, "serve", PAIRS);
    let rate = (per_second / PAIRS).to_string();
    let mut world = World::new(docker, 2 * PAIRS, PAIRS);
    for (number, server) in servers.iter().enumerate() {
        let name = format!("client{number}");
        let command = [TRAFFIC, "connect", server, &rate, "0", FOREVER];
        world.docker.run(&name, &["--sysctl", "net.ipv4.tcp_tw_reuse=1"], &command);
        let pid = &world.docker.engine().inspect(&name)["State"]["Pid"];
        world.clients.push(host.namespaces().path(&format!("/proc/{pid}/net/snmp")));
    }
    world
}

/// Starts server containers, waits until they listen, and returns their addresses with port.
fn start_servers(docker: &Dockerd, how: &str, count: usize) -> Vec<String> {
    let names: Vec<String> = (0..count).map(|number| format!("server{number}")).collect();
    names.iter().for_each(|name| start(docker, name, &[TRAFFIC, how, &PORT.to_string()]));
    let ready = |name: &String| {
        docker.wait_socket(name, Awaited::Listener(PORT));
        format!("{}:{PORT}", docker.address(name, "bridge", "IPAddress"))
    };
    names.iter().map(ready).collect()
}

/// Starts a container by Docker's API, which is faster than the `docker` command.
pub fn start(docker: &Dockerd, name: &str, command: &[&str]) {
    let id = docker.engine().create(name, IMAGE, command, "bridge");
    docker.engine().start(&id);
}
