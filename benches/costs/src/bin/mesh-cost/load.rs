//! The loads: how many hosts a mesh has, and what runs on them.

use std::any::Any;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, SocketType};
use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer};
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::{IMAGE, TRAFFIC};
use testkit::wait::{ensure, wait_for};

use crate::containers;

/// Port of the servers.
const PORT: u16 = 8080;

/// The addresses of the clients of a public server. No packet leaves the lab.
const CLIENTS: Ipv4Addr = Ipv4Addr::new(203, 0, 0, 0);

/// Everything that a load has started. The load ends when this is dropped.
pub(crate) type Running = Box<dyn Any>;

pub(crate) struct MeshLoad {
    /// Name on the command line.
    pub(crate) name: &'static str,
    /// Description in the table.
    pub(crate) title: &'static str,
    pub(crate) hosts: usize,
    /// The targets as text. `None` if the load is only recorded.
    pub(crate) targets: Option<&'static str>,
    pub(crate) start: fn(&[Host]) -> Running,
}

const fn load(
    name: &'static str,
    title: &'static str,
    hosts: usize,
    targets: Option<&'static str>,
    start: fn(&[Host]) -> Running,
) -> MeshLoad {
    MeshLoad { name, title, hosts, targets, start }
}

pub(crate) const LOADS: [MeshLoad; 16] = [
    load("rest-1", "1 host at rest", 1, Some(""), rest),
    load("rest-10", "10 hosts at rest", 10, Some("0.8 KB/s, 1 host + 0.05 %"), rest),
    load("rest-20", "20 hosts at rest", 20, Some("1.4 KB/s, 1 host + 0.1 %"), rest),
    load("rest-40", "40 hosts at rest", 40, Some("2.5 KB/s, 1 host + 0.2 %"), rest),
    load("busy-10", "10 busy hosts", 10, Some("8 KB/s, 1.0 %"), |hosts| busy(hosts, 5)),
    load("busy-20", "20 busy hosts", 20, Some("16 KB/s, 1.2 %"), |hosts| busy(hosts, 5)),
    load("clients-50", "2 hosts, 50 new clients/s", 2, Some("0.8 %, 45 MB"), |hosts| clients(&hosts[0], 50)),
    load("clients-300", "2 hosts, 300 new clients/s", 2, Some("1.5 %, 45 MB"), |hosts| clients(&hosts[0], 300)),
    load("quiet", "4 containers", 1, Some("0.3 %"), |hosts| Box::new(containers::quiet(&hosts[0], 110))),
    load("containers", "65 containers, 2,000 connections", 1, Some("1 %"), |hosts| {
        Box::new(containers::talking(&hosts[0], 2_000))
    }),
    load("short-5", "4 containers, 5 short processes/s", 1, Some("0.6 %"), |hosts| short_processes(hosts, 5)),
    load("short-50", "4 containers, 50 short processes/s", 1, Some("1.2 %"), |hosts| short_processes(hosts, 50)),
    load("idle-250", "250 idle containers", 1, Some("0.8 %"), |hosts| idle_containers(&hosts[0], 250)),
    load("deployment", "20 containers start and are removed", 1, None, |hosts| deployments(&hosts[0])),
    load("restarts", "a container fails every two seconds", 1, None, |hosts| restart_loop(&hosts[0])),
    load("mixed", "4 busy hosts, with deployments, restarts and quiet containers", 4, None, |hosts| {
        Box::new((busy(hosts, 5), deployments(&hosts[1]), restart_loop(&hosts[2]), containers::quiet(&hosts[3], 110)))
    }),
];

pub(crate) fn named(name: &str) -> &'static MeshLoad {
    let known = || LOADS.iter().map(|load| load.name).collect::<Vec<_>>().join(", ");
    LOADS
        .iter()
        .find(|load| load.name == name)
        .unwrap_or_else(|| panic!("unknown load {name}: choose from {}", known()))
}

/// Hosts with the names `host0`, `host1` and so on.
pub(crate) fn hosts(lab: &Lab, count: usize) -> Vec<Host> {
    (0..count).map(|number| lab.host(&format!("host{number}"))).collect()
}

/// Starts `program` on all hosts, and waits until each peer knows all hosts. `log` is the value of `SCOPE_LOG`.
pub(crate) fn launch(hosts: Vec<Host>, program: &str, log: &str) -> Mesh {
    let mesh = Mesh { peers: hosts.iter().map(|host| start_peer(host, &hosts[0], program, log, &[])).collect(), hosts };
    wait_complete(&mesh);
    mesh
}

/// Starts a peer that joins the peer on `first`, and waits until it serves.
pub(crate) fn start_peer(host: &Host, first: &Host, program: &str, log: &str, flags: &[&str]) -> Peer {
    let mut command = host.namespaces().command(program);
    command.args(["launch", "--state-dir", peer::STATE_DIR, "--no-dns"]).args(flags).env("SCOPE_LOG", log);
    command.args((host.address() != first.address()).then(|| first.address().to_string()));
    let mut peer = Peer::start(host, command);
    peer.wait_serving();
    peer
}

/// Waits until each peer knows all hosts as live. This does not look at the map, because the peers would then fetch metrics.
pub(crate) fn wait_complete(mesh: &Mesh) {
    mesh.peers.iter().for_each(|peer| wait_knows(peer, mesh.hosts.len()));
}

/// Waits until a peer knows this number of live hosts.
pub(crate) fn wait_knows(peer: &Peer, hosts: usize) {
    let api = peer.api();
    wait_for("all hosts, live", || {
        let live = api.members()?.iter().filter(|member| member.life == "live" && !member.host.is_empty()).count();
        ensure(live == hosts, || format!("{} knows {live} live hosts", api.address()))
    });
}

fn rest(_: &[Host]) -> Running {
    Box::new(())
}

/// On each host, `rate` short processes a second connect to a server on the next host, as health checks do.
fn busy(hosts: &[Host], rate: u32) -> Running {
    let start = |(host, next): (&Host, &Host)| {
        let client = [TRAFFIC, "checks", &format!("{}:{PORT}", next.address()), &rate.to_string()];
        [serve(host), Process::applet(host, &client)]
    };
    Box::new(hosts.iter().zip(hosts.iter().cycle().skip(1)).map(start).collect::<Vec<_>>())
}

fn short_processes(hosts: &[Host], rate: u32) -> Running {
    let containers = containers::quiet(&hosts[0], 110);
    Box::new((busy(hosts, rate), containers))
}

fn serve(host: &Host) -> Process {
    Process::applet(host, &[TRAFFIC, "serve", &PORT.to_string()])
}

/// A server with `rate` clients a second. Each client has a new address.
fn clients(host: &Host, rate: u32) -> Running {
    let route = output(Command::new("ip").args(["route", "add", "local", &format!("{CLIENTS}/16"), "dev", "lo"]));
    assert!(route.status.success(), "{route:?}");
    let server = SocketAddrV4::new(host.address(), PORT);
    let visit = move |number: u32| -> std::io::Result<()> {
        let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None)?;
        rustix::net::bind(&socket, &SocketAddrV4::new(Ipv4Addr::from(CLIENTS.to_bits() + 1 + number % 65_000), 0))?;
        rustix::net::connect(&socket, &server)?;
        TcpStream::from(socket).write_all(b"GET / HTTP/1.0\r\n\r\n")
    };
    // A visit fails until the server listens.
    Box::new((repeat(Duration::from_secs(1) / rate, move |number| drop(visit(number))), serve(host)))
}

fn idle_containers(host: &Host, count: usize) -> Running {
    let docker = Dockerd::start(host);
    (0..count).for_each(|number| containers::start(&docker, &format!("idle{number}"), &["sleep", "1000000"]));
    Box::new(docker)
}

/// Starts 20 servers, removes them half a minute later, and begins again after another half minute.
fn deployments(host: &Host) -> Running {
    let docker = Dockerd::start(host);
    let engine = docker.engine().clone();
    let mut running = Vec::new();
    let step = move |_| {
        if running.is_empty() {
            let create = |number| engine.create(&format!("app{number}"), IMAGE, &[TRAFFIC, "serve", "80"], "bridge");
            running.extend((0..20).map(create).inspect(|id| engine.start(id)));
        } else {
            running.drain(..).for_each(|id| engine.remove(&id));
        }
    };
    Box::new((repeat(Duration::from_secs(30), step), docker))
}

fn restart_loop(host: &Host) -> Running {
    let docker = Dockerd::start(host);
    let engine = docker.engine().clone();
    let id = engine.create("failing", IMAGE, &["sh", "-c", "sleep 0.5; exit 1"], "bridge");
    // Docker's own restart policy would soon wait for a minute between two attempts.
    let restart = move |_| {
        if engine.inspect(&id)["State"]["Running"] == false {
            engine.start(&id);
        }
    };
    Box::new((repeat(Duration::from_secs(2), restart), docker))
}

/// A thread that repeats some work until this is dropped.
struct Repetition {
    stop: Sender<()>,
    thread: Option<thread::JoinHandle<()>>,
}

/// Calls `work` at each `interval`, with the number of the call.
fn repeat(interval: Duration, mut work: impl FnMut(u32) + Send + 'static) -> Repetition {
    let (stop, stopped) = mpsc::channel();
    let start = Instant::now();
    let thread = thread::spawn(move || {
        for number in 0.. {
            let pause = (start + interval * number).saturating_duration_since(Instant::now());
            if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            work(number);
        }
    });
    Repetition { stop, thread: Some(thread) }
}

impl Drop for Repetition {
    fn drop(&mut self) {
        // Both calls fail only if the thread has panicked, and it has printed why.
        let _ = self.stop.send(());
        let _ = self.thread.take().map(thread::JoinHandle::join);
    }
}
