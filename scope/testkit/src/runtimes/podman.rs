//! podman on a test host, with its API at the default path. Its data is in the host's `/run`.

use std::fs;

use super::engine::Engine;
use super::image::{self, IMAGE};
use crate::hosts::host::{Host, Namespaces};
use crate::logs::Log;
use crate::process::Process;
use crate::wait::wait_for;

/// Options of all commands. The settings of the machine are not used.
const OPTIONS: [&str; 4] =
    ["--storage-driver=vfs", "--cgroup-manager=cgroupfs", "--events-backend=file", "--log-level=error"];

/// podman of one user. Its containers are killed when the host ends.
pub struct Podman {
    namespaces: Namespaces,
    /// The start of all commands: the program and its options.
    command: Vec<String>,
    /// Options of containers.
    container_options: Vec<String>,
    _api: Process,
}

impl Podman {
    /// Starts the API of root's podman, waits until it responds and imports [`IMAGE`].
    #[track_caller]
    pub fn start(host: &Host) -> Self {
        let data = ["podman", "--root=/run/podman-data", "--runroot=/run/podman-run", "--tmpdir=/run/podman-tmp"];
        let parent = format!("--cgroup-parent=/{}/podman", host.namespaces().cgroup());
        host.run("mkdir", &["-p", "/run/podman", "/run/docker-config"]);
        // podman also uses the settings of the `docker` command, and fails if they are missing.
        let settings = host.namespaces().path("/run/docker-config/config.json");
        fs::write(settings, "{}").expect("a host's own /run is writable");
        Self::serve(host, &data, vec![parent], "/run/podman/podman.sock")
    }

    /// [`Podman::start`] for a user without root permissions. The user needs no entry in `/etc/passwd`.
    #[track_caller]
    pub fn start_rootless(host: &Host, user: u32) -> Self {
        let home = format!("/run/home-{user}");
        let runtime = format!("/run/user/{user}");
        let socket = format!("{runtime}/podman/podman.sock");
        host.run("mkdir", &["-p", &home, &format!("{runtime}/podman")]);
        host.run("chown", &["--recursive", &format!("{user}:{user}"), &home, &runtime]);
        let user = [&format!("--reuid={user}"), &format!("--regid={user}"), "--clear-groups"];
        let path = format!("PATH={}", std::env::var("PATH").unwrap_or_default());
        let variables = [&format!("--chdir={home}"), &format!("HOME={home}"), &format!("XDG_RUNTIME_DIR={runtime}")];
        let command = [&["setpriv"], &user[..], &["env", "--ignore-environment"], &variables.map(String::as_str)];
        Self::serve(host, &[&command.concat()[..], &[&path, "podman"]].concat(), Vec::new(), &socket)
    }

    #[track_caller]
    fn serve(host: &Host, command: &[&str], container_options: Vec<String>, socket: &str) -> Self {
        let namespaces = host.namespaces().clone();
        let command = [command, &OPTIONS].concat();
        let log = Log::create(&format!("podman-{}", namespaces.name()));
        let mut api = namespaces.command(command[0]);
        api.args(&command[1..]).args(["system", "service", "--time=0", &format!("unix://{socket}")]);
        api.stdout(log.writer()).stderr(log.writer());
        let api = Process::spawn(api);
        let engine = Engine::at(namespaces.path(socket));
        wait_for("podman's API", || engine.ping());
        image::import(&namespaces, command[0], &command[1..]);
        let command = command.into_iter().map(str::to_owned).collect();
        Self { namespaces, command, container_options, _api: api }
    }

    /// Runs the `podman` command and returns its output.
    #[track_caller]
    pub fn podman(&self, arguments: &[&str]) -> String {
        let options: Vec<&str> = self.command[1..].iter().map(String::as_str).collect();
        self.namespaces.run(&self.command[0], &[&options, arguments].concat())
    }

    /// Starts a container without a network in the background and returns its id.
    #[track_caller]
    pub fn run(&self, name: &str, command: &[&str]) -> String {
        self.run_with(name, &[], command)
    }

    /// Like [`Podman::run`], with further options.
    #[track_caller]
    pub fn run_with(&self, name: &str, further: &[&str], command: &[&str]) -> String {
        // podman raises these limits by default, which needs a permission that a test machine may not have.
        let limits = ["--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024"];
        let start = ["run", "--detach", "--network=none", "--name", name];
        let options: Vec<&str> = self.container_options.iter().map(String::as_str).collect();
        self.podman(&[&start[..], &limits, &options, further, &[IMAGE], command].concat())
    }
}
