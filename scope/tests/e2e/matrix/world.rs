//! The world of a row: hosts, containers and processes. It is set up once and used in every mode.

use std::collections::BTreeMap;

use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::hosts::sockets::{self, Awaited};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::Peer;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;

use super::mode::Mode;

/// Pid of the host's first process, which is in the host's network namespace.
const INIT: u64 = 1;

/// Hosts, and what runs on them. Fields are dropped in this order: processes and daemons first, then their hosts.
pub(super) struct World {
    processes: Vec<Process>,
    pub(super) dockers: Vec<Dockerd>,
    /// The hosts on which a peer runs.
    pub(super) hosts: Vec<Host>,
    /// Machines without a peer.
    untrusted: Vec<Host>,
    /// Flags for all peers, in addition to those of the mode.
    pub(super) flags: &'static [&'static str],
    /// The names that the rows use for containers, by the container's label on the map. Contains only containers whose label
    /// differs from that name.
    pub(super) names: BTreeMap<String, &'static str>,
}

impl World {
    pub(super) fn new(lab: &Lab, hosts: &[&str]) -> Self {
        Self {
            processes: Vec::new(),
            dockers: Vec::new(),
            hosts: hosts.iter().map(|name| lab.host(name)).collect(),
            untrusted: Vec::new(),
            flags: &[],
            names: BTreeMap::new(),
        }
    }

    /// Creates hosts with a Docker daemon on each.
    pub(super) fn with_docker(lab: &Lab, hosts: &[&str]) -> Self {
        let mut world = Self::new(lab, hosts);
        world.dockers = world.hosts.iter().map(Dockerd::start).collect();
        world
    }

    /// The Docker daemon of the first host.
    pub(super) fn docker(&self) -> &Dockerd {
        &self.dockers[0]
    }

    /// Keeps a process running until the world is dropped.
    pub(super) fn keep(&mut self, process: Process) {
        self.processes.push(process);
    }

    /// Starts a server process on a host and waits until it listens.
    #[track_caller]
    pub(super) fn serve(&mut self, host: usize, port: u16) {
        let server = serve(&self.hosts[host], port);
        self.keep(server);
    }

    /// Like [`World::serve`], but on the machine without a peer that was added last.
    #[track_caller]
    pub(super) fn serve_stranger(&mut self, port: u16) {
        let server = serve(self.last_stranger(), port);
        self.keep(server);
    }

    /// Starts a process on a host. The process opens one connection and keeps it open.
    #[track_caller]
    pub(super) fn connect(&mut self, host: usize, to: &str, port: u16) {
        let client = connect(&self.hosts[host], to, port);
        self.keep(client);
    }

    /// Adds a machine outside the cluster with a public address, and returns the address. The first host has a route to it.
    pub(super) fn stranger(&mut self, lab: &Lab) -> &'static str {
        const PUBLIC: &str = "203.0.113.9";
        let stranger = lab.host("stranger");
        stranger.run("ip", &["address", "add", &format!("{PUBLIC}/32"), "dev", "lo"]);
        let host = &self.hosts[0];
        let target = host.address().to_string();
        stranger.run("ip", &["route", "add", &target, "dev", "eth0", "src", PUBLIC]);
        host.run("ip", &["route", "add", "203.0.113.0/24", "via", &stranger.address().to_string()]);
        self.untrusted.push(stranger);
        PUBLIC
    }

    /// Adds a machine without a peer to the hosts' network.
    pub(super) fn bystander(&mut self, lab: &Lab) -> &Host {
        self.untrusted.push(lab.host("bystander"));
        self.last_stranger()
    }

    fn last_stranger(&self) -> &Host {
        self.untrusted.last().expect("a machine without a peer was added")
    }

    /// Like [`World::connect`], but on the machine without a peer that was added last.
    #[track_caller]
    pub(super) fn connect_stranger(&mut self, to: &str, port: u16) {
        let client = connect(self.last_stranger(), to, port);
        self.keep(client);
    }

    /// The address of a host, as text.
    pub(super) fn address(&self, host: usize) -> String {
        self.hosts[host].address().to_string()
    }

    /// Adds containers to `names`. Each entry of `containers` is the number of a host and the name of a container.
    /// Without Docker's API, the label of a container is the first 12 characters of its id.
    #[track_caller]
    pub(super) fn know_by_id(&mut self, containers: &[(usize, &'static str)]) {
        for (host, name) in containers {
            let id = self.dockers[*host].engine().inspect(name)["Id"].as_str().unwrap_or_default().to_owned();
            self.names.insert(id[..12].to_owned(), name);
        }
    }

    /// Starts a peer on each host. The other peers get the address of the first peer.
    #[track_caller]
    pub(super) fn launch(&self, mode: Mode) -> Vec<Peer> {
        let flags = [self.flags, mode.flags()].concat();
        Mesh::launch_on(&self.hosts, &flags)
    }
}

/// Starts a server container and waits until it listens on `port`. The server is a single process, so the owner of a
/// connection is certain.
#[track_caller]
pub(super) fn run_server(docker: &Dockerd, name: &str, options: &[&str], port: u16) {
    docker.run(name, options, &["traffic", "serve", &port.to_string()]);
    docker.wait_socket(name, Awaited::Listener(port));
}

#[track_caller]
fn serve(host: &Host, port: u16) -> Process {
    let server = Process::applet(host, &["traffic", "serve", &port.to_string()]);
    sockets::wait(host.namespaces(), INIT, Awaited::Listener(port));
    server
}

/// Starts a process on a host and waits until it is connected to `port` of `address`.
#[track_caller]
fn connect(host: &Host, address: &str, port: u16) -> Process {
    let client = Process::applet(host, &["nc", address, &port.to_string()]);
    sockets::wait(host.namespaces(), INIT, Awaited::ConnectionTo(port));
    client
}
