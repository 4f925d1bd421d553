//! A Docker daemon on a test host. Its data is in the host's `/run`, its socket at Docker's default path.

use std::fs;

use super::engine::Engine;
use super::image::{self, IMAGE};
use crate::hosts::host::{Host, Namespaces};
use crate::hosts::sockets::{self, Awaited};
use crate::logs::Log;
use crate::process::Process;
use crate::wait::wait_for;

/// Settings of the daemon, used instead of `/etc/docker/daemon.json`.
const SETTINGS_FILE: &str = "/run/daemon.json";

/// The Docker daemon of one host. Its containers keep running while the daemon is stopped. They are killed when the host
/// ends.
pub struct Dockerd {
    namespaces: Namespaces,
    engine: Engine,
    /// `None` while the daemon is stopped.
    process: Option<Process>,
    settings: &'static str,
    log: Log,
}

impl Dockerd {
    /// Starts a daemon with default settings, waits until it responds and imports [`IMAGE`].
    pub fn start(host: &Host) -> Self {
        Self::start_with(host, "{}")
    }

    /// [`Dockerd::start`] with settings in the format of `daemon.json`. The settings of the machine are not used.
    pub fn start_with(host: &Host, settings: &'static str) -> Self {
        let namespaces = host.namespaces().clone();
        let log = Log::create(&format!("dockerd-{}", namespaces.name()));
        let engine = Engine::at(namespaces.path("/run/docker.sock"));
        let mut daemon = Self { namespaces, engine, process: None, settings, log };
        daemon.serve();
        image::import(&daemon.namespaces, "docker", &[]);
        daemon
    }

    /// Starts the daemon and waits until it responds. Tests call this after [`Dockerd::kill`].
    pub fn serve(&mut self) {
        assert!(self.process.is_none(), "a host has one daemon");
        fs::write(self.namespaces.path(SETTINGS_FILE), self.settings).expect("a host's own /run is writable");
        let mut command = self.namespaces.command("dockerd");
        command
            .args(["--config-file", SETTINGS_FILE])
            .args(["--data-root=/run/docker-data", "--live-restore", "--log-level=warn"])
            .args(["--exec-opt=native.cgroupdriver=cgroupfs", "--storage-driver=overlay2"])
            .arg(format!("--cgroup-parent=/{}/docker", self.namespaces.cgroup()))
            .stdout(self.log.writer())
            .stderr(self.log.writer());
        let mut process = Process::spawn(command);
        wait_for("a Docker daemon that serves", || {
            if let Some(status) = process.status() {
                panic!("the Docker daemon ended: {status}");
            }
            self.engine.ping()
        });
        self.process = Some(process);
    }

    /// Kills the daemon with SIGKILL. Its containers keep running.
    pub fn kill(&mut self) {
        drop(self.process.take().expect("the daemon runs"));
    }

    /// The pid of the daemon, as seen from outside the host.
    pub fn pid(&self) -> u32 {
        self.process.as_ref().and_then(Process::pid).expect("the daemon runs")
    }

    /// Client of the daemon's HTTP API.
    pub fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Runs the `docker` command and returns its output.
    #[track_caller]
    pub fn docker(&self, arguments: &[&str]) -> String {
        self.namespaces.run("docker", arguments)
    }

    /// Starts a container in the background and returns its id.
    #[track_caller]
    pub fn run(&self, name: &str, options: &[&str], command: &[&str]) -> String {
        let start = ["run", "--detach", "--name", name, "--hostname", name];
        // A container that shares the network of another container or of the host has the same host name as that container
        // or host. So `--hostname` is left out.
        let shared = options.iter().any(|option| option.contains("container:") || *option == "host");
        let start = if shared { &start[..4] } else { &start[..] };
        self.docker(&[start, options, &[IMAGE], command].concat())
    }

    /// Starts a container with an echo server and waits until it listens on `port`.
    #[track_caller]
    pub fn run_server(&self, name: &str, options: &[&str], port: u16) {
        self.run(name, options, &["nc", "-ll", "-p", &port.to_string(), "-e", "cat"]);
        self.wait_socket(name, Awaited::Listener(port));
    }

    /// Starts a container that keeps one connection to `port` of `server`, and waits until it is connected.
    #[track_caller]
    pub fn run_client(&self, name: &str, options: &[&str], server: &str, port: u16) {
        // `--interactive` keeps standard input open. If standard input ended, nc would close its half of the connection.
        let options = [&["--interactive"], options].concat();
        self.run(name, &options, &["nc", server, &port.to_string()]);
        self.wait_socket(name, Awaited::ConnectionTo(port));
    }

    /// Waits until the container's network namespace has the awaited socket.
    #[track_caller]
    pub fn wait_socket(&self, container: &str, awaited: Awaited) {
        let pid = self.engine.inspect(container)["State"]["Pid"].as_u64().unwrap_or_default();
        assert_ne!(pid, 0, "{container} ended: {}", self.docker(&["logs", container]));
        sockets::wait(&self.namespaces, pid, awaited);
    }

    /// A container's address on a network. `kind` is `IPAddress` or `GlobalIPv6Address`.
    #[track_caller]
    pub fn address(&self, container: &str, network: &str, kind: &str) -> String {
        let networks = &self.engine.inspect(container)["NetworkSettings"]["Networks"];
        networks[network][kind].as_str().expect("the container is on the network").to_owned()
    }
}
