//! Measures the delays that users notice on the map of another host, in a mesh of ten busy hosts.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use costs::setting;
use rustix::process::Signal;
use serde_json::Value;
use testkit::hosts::lab::Lab;
use testkit::peers::api::{View, parent};
use testkit::peers::mesh::{Mesh, lives};
use testkit::peers::topology_websocket::TopologyWebSocket;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::{IMAGE, TRAFFIC};
use testkit::wait::ensure;

use crate::{Build, load, warm_up};

/// The host whose map is watched. The changes happen on host 0.
pub(crate) const VIEWER: usize = 5;

/// Pause between two changes. With a shorter one, the host would soon have used up its share of the mesh.
const PAUSE: Duration = Duration::from_millis(1700);

/// Time after which the peer regards a container without sockets as idle, with a margin.
const IDLE_AFTER: Duration = Duration::from_secs(25);

pub(crate) fn measure(build: &Build) {
    let lab = Lab::named(&format!("mesh-cost.waits.{}", build.name));
    let busy = load::named("busy-10");
    let hosts = load::hosts(&lab, busy.hosts);
    let docker = Dockerd::start(&hosts[0]);
    let _running = (busy.start)(&hosts);
    let mut mesh = load::launch(hosts, &build.program, "info");
    thread::sleep(warm_up());
    let samples = setting("SAMPLES", 30);
    report(build, "first metrics of other hosts (target 1 s)", vec![first_metrics(&mesh)]);
    report(build, "new container, from the return of Docker's call (150 ms)", new_containers(&mesh, &docker, samples));
    report(build, "new edge of an old process (1 s)", new_edges(&mesh, samples));
    report(build, "edge of a new process (1 s)", new_processes(&mesh, samples));
    report(build, "edge of a new process in a series of short clients (1 s)", lasting_clients(&mesh, samples));
    report(build, "UDP edge of an idle container (1 s)", udp_edges(&mesh, &docker, samples));
    report(build, "killed peer", vec![killed_peer(&mut mesh)]);
}

/// Measures the time from the start of the first of three new peers until each map shows all hosts. The builds take turns.
pub(crate) fn measure_start(builds: &[Build]) {
    let lab = Lab::named("mesh-cost.start");
    let mut names = (0..).map(|number| format!("host{number}"));
    let mut samples = vec![Vec::new(); builds.len()];
    for _ in 0..setting("SAMPLES", 10) {
        for (build, sample) in builds.iter().zip(&mut samples) {
            let hosts = Vec::from_iter(names.by_ref().take(3).map(|name| lab.host(&name)));
            let started = Instant::now();
            let start = |host| load::start_peer(host, &hosts[0], &build.program, "info", &[]);
            let mesh = Mesh { peers: hosts.iter().map(start).collect(), hosts };
            mesh.wait_met();
            sample.push(started.elapsed());
        }
    }
    builds
        .iter()
        .zip(samples)
        .for_each(|(build, sample)| report(build, "three new peers know each other (2 s)", sample));
}

pub(crate) fn report(build: &Build, what: &str, mut sample: Vec<Duration>) {
    sample.sort();
    let median = sample[sample.len() / 2].as_millis();
    let slowest = sample[sample.len() - 1].as_millis();
    println!("{}: {what}: median {median} ms, slowest of {} {slowest} ms", build.name, sample.len());
}

pub(crate) fn watch(mesh: &Mesh, topology: &str, query: &str) -> TopologyWebSocket {
    TopologyWebSocket::open(&mesh.peers[VIEWER].api(), topology, query)
}

/// Nobody has looked at a map before, so no connection for requests is open.
fn first_metrics(mesh: &Mesh) -> Duration {
    let opened = Instant::now();
    let seen = watch(mesh, "processes", "t=1s").wait_until("metrics of all servers", |view| {
        let has_metrics = |node: &&Value| node["metrics"].as_array().is_some_and(|all| !all.is_empty());
        let measured = view.nodes.values().filter(has_metrics).filter_map(|node| parent(node, "hosts"));
        let hosts = measured.collect::<BTreeSet<_>>().len();
        ensure(hosts == mesh.hosts.len(), || format!("{hosts} hosts"))
    });
    seen - opened
}

pub(crate) fn new_containers(mesh: &Mesh, docker: &Dockerd, samples: u64) -> Vec<Duration> {
    let mut map = watch(mesh, "containers", "t=1s");
    let sample = |number| {
        let id = docker.engine().create(&format!("new{number}"), IMAGE, &["sleep", "100000"], "bridge");
        map.read_during(|| thread::sleep(PAUSE));
        let node = format!("{id};<container>");
        thread::scope(|scope| {
            let starter = scope.spawn(|| {
                docker.engine().start(&id);
                Instant::now()
            });
            let is_shown = |view: &View| ensure(view.nodes.contains_key(&node), || "not there".to_owned());
            let seen = map.wait_until("the container", is_shown);
            seen.saturating_duration_since(starter.join().expect("Docker starts the container"))
        })
    };
    (0..samples).map(sample).collect()
}

/// Each client waits for the end of its input. So it is old when it connects.
fn new_edges(mesh: &Mesh, samples: u64) -> Vec<Duration> {
    let client_host = &mesh.hosts[0];
    let server_host = &mesh.hosts[3];
    let ports: Vec<String> = (0..samples).map(|number| (9000 + number).to_string()).collect();
    let start = |port: &String| {
        let script =
            format!("read -r _; exec /run/applets/{TRAFFIC} hold 1 {}:{port} >/dev/null", server_host.address());
        let server = Process::applet(server_host, &[TRAFFIC, "answer", port]);
        (Process::applet(client_host, &["sh", "-c", &script]), server)
    };
    let mut pairs: Vec<_> = ports.iter().map(start).collect();
    let mut map = watch(mesh, "processes", "t=1s");
    map.read_during(|| thread::sleep(Duration::from_secs(12)));
    let sample = |((client, _), port): (&mut (Process, Process), &String)| {
        map.read_during(|| thread::sleep(PAUSE));
        let started = Instant::now();
        client.close_input();
        map.wait_until("the edge", |view| has_edge(view, "", &format!("answer {port}"))) - started
    };
    pairs.iter_mut().zip(&ports).map(sample).collect()
}

/// The time includes the start of the process. The edge must begin at this process, not at its host.
fn new_processes(mesh: &Mesh, samples: u64) -> Vec<Duration> {
    let mut map = watch(mesh, "processes", "t=1s");
    let sample = |port| {
        let (_server, address) = serve(mesh, "answer", port);
        map.read_during(|| thread::sleep(PAUSE));
        let started = Instant::now();
        let script = format!("exec /run/applets/{TRAFFIC} hold 1 {address} >/dev/null 2>&1");
        let _client = Process::applet(&mesh.hosts[1], &["sh", "-c", &script]);
        map.wait_until("the edge", |view| has_edge(view, "hold 1", &format!("answer {port}"))) - started
    };
    (10_000..10_000 + samples).map(sample).collect()
}

/// A shell starts five short clients a second. After a signal, it starts a client of the same server that keeps running.
fn lasting_clients(mesh: &Mesh, samples: u64) -> Vec<Duration> {
    let mut map = watch(mesh, "processes", "t=1s");
    let sample = |port| {
        let (_server, address) = serve(mesh, "answer", port);
        // The command line of the shell must not contain the command line of the client.
        let script = format!(
            "PATH=/run/applets; n=1; trap '{TRAFFIC} hold $n {address} >/dev/null 2>&1 &' USR1; \
             while true; do {TRAFFIC} check {address}; sleep 0.2 & wait $!; done"
        );
        let shell = Process::applet(&mesh.hosts[2], &["sh", "-c", &script]);
        map.read_during(|| thread::sleep(2 * PAUSE));
        let started = Instant::now();
        shell.signal(Signal::USR1);
        map.wait_until("the edge", |view| has_edge(view, "hold 1", &format!("answer {port}"))) - started
    };
    (11_000..11_000 + samples).map(sample).collect()
}

/// Each container sleeps until it gets a signal, and then sends datagrams.
fn udp_edges(mesh: &Mesh, docker: &Dockerd, samples: u64) -> Vec<Duration> {
    let start = |port| {
        let (server, address) = serve(mesh, "serve-udp", port);
        let script = format!("trap 'exec {TRAFFIC} ask {address} connected' USR1; sleep 100000 & wait");
        let id = docker.engine().create(&format!("udp{port}"), IMAGE, &["sh", "-c", &script], "bridge");
        docker.engine().start(&id);
        (port, id, server)
    };
    let clients: Vec<_> = (12_000..12_000 + samples).map(start).collect();
    let mut map = watch(mesh, "processes", "t=1s");
    map.read_during(|| thread::sleep(IDLE_AFTER));
    let sample = |(port, id, _): &(u64, String, Process)| {
        map.read_during(|| thread::sleep(PAUSE));
        let pid = docker.engine().inspect(id)["State"]["Pid"].to_string();
        let started = Instant::now();
        mesh.hosts[0].run("sh", &["-c", &format!("kill -USR1 {pid}")]);
        map.wait_until("the edge", |view| has_edge(view, "", &format!("serve-udp {port}"))) - started
    };
    clients.iter().map(sample).collect()
}

/// Starts a server on host 3. Also returns its address with the port.
fn serve(mesh: &Mesh, how: &str, port: u64) -> (Process, String) {
    let host = &mesh.hosts[3];
    (Process::applet(host, &[TRAFFIC, how, &port.to_string()]), format!("{}:{port}", host.address()))
}

/// Checks that an edge connects two nodes whose details contain the texts `client` and `server`.
fn has_edge(view: &View, client: &str, server: &str) -> Result<(), String> {
    let contains = |node: &Value, text| node["metadata"].to_string().contains(text);
    let clients = view.nodes.values().filter(|node| contains(node, client));
    let targets = clients.flat_map(|node| node["adjacency"].as_array().into_iter().flatten());
    let mut targets = targets.filter_map(|id| view.nodes.get(id.as_str()?));
    ensure(targets.any(|node| contains(node, server)), || "not there".to_owned())
}

fn killed_peer(mesh: &mut Mesh) -> Duration {
    let mut map = watch(mesh, "hosts", "t=1s");
    let killed = Instant::now();
    mesh.peers[0].process().signal(Signal::KILL);
    map.wait_until("a silent host", |view| ensure(lives(view)["host0"].is_some(), || "live".to_owned())) - killed
}
