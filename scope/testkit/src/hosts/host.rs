//! A test host, made of namespaces. `scope` and Docker see it as a machine with its own name, processes, network, mounts and
//! `/run`.

use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::{fs, process};

use crate::command::{output, read_line};
use crate::wait::poll;

const INIT_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/init.sh");

/// Prefix of the names of the hosts' cgroups. The pid of the test run and the number of the host follow.
const CGROUP_PREFIX: &str = "scope-e2e";

/// A running test host. Dropping it kills all its processes and removes everything that belongs to it.
pub struct Host {
    namespaces: Namespaces,
    /// The parent of the host's init. The host ends when the standard input of this process is closed (see `init.sh`).
    unshare: Child,
}

/// Runs commands in the namespaces of a host. The host ends when its [`Host`] is dropped, even if this value still exists.
#[derive(Clone, Debug)]
pub struct Namespaces {
    init: u32,
    name: String,
    address: Ipv4Addr,
    cgroup: String,
}

impl Host {
    /// Starts a host without a network.
    pub(crate) fn boot(name: &str, address: Ipv4Addr) -> Self {
        static HOSTS: AtomicU16 = AtomicU16::new(0);
        let number = HOSTS.fetch_add(1, Ordering::Relaxed);
        let cgroup = format!("{CGROUP_PREFIX}-{}-{number}", process::id());
        let mut unshare = Command::new("unshare")
            .args(["--net", "--pid", "--fork", "--mount-proc", "--uts", "--ipc", "--mount", "--"])
            .args(["bash", INIT_SCRIPT, name, &cgroup])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare was found");
        assert_eq!(read_line(&mut unshare), "ready", "the first process of host {name}");
        let init = only_child(unshare.id()).expect("init has printed that it is ready");
        Self { namespaces: Namespaces { init, name: name.to_owned(), address, cgroup }, unshare }
    }

    pub fn namespaces(&self) -> &Namespaces {
        &self.namespaces
    }

    /// Runs `program` on the host and returns its standard output, trimmed.
    ///
    /// # Panics
    /// If the program fails. The message contains its standard error.
    #[track_caller]
    pub fn run(&self, program: &str, arguments: &[&str]) -> String {
        self.namespaces.run(program, arguments)
    }

    /// The host's address on the lab's network.
    pub fn address(&self) -> Ipv4Addr {
        self.namespaces.address
    }

    /// Name of the bridge port to which the host is connected.
    pub fn port(&self) -> String {
        format!("port{}", self.namespaces.address.octets()[3])
    }

    /// Writes the names of the other hosts to this host's `/etc/hosts`.
    #[track_caller]
    pub fn knows(&self, others: &[Self]) {
        let lines: String =
            others.iter().map(|other| format!("{} {}\n", other.address(), other.namespaces.name)).collect();
        fs::write(self.namespaces.path("/run/hosts"), lines).expect("a host's own /run is writable");
        self.run("mount", &["--bind", "/run/hosts", "/etc/hosts"]);
    }
}

impl Namespaces {
    /// The pid of the host's first process, as seen from outside the host.
    pub fn init(&self) -> u32 {
        self.init
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// The parent cgroup of the host's containers, relative to the root of each hierarchy.
    pub fn cgroup(&self) -> &str {
        &self.cgroup
    }

    /// Converts an absolute path on the host into a path that works outside of it.
    pub fn path(&self, path: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{path}", self.init))
    }

    /// A command that will run on the host. If it still runs when the host ends, it is killed.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--target={}", self.init));
        command.args(["--mount", "--net", "--pid", "--uts", "--ipc", "--", program]);
        command.stdin(Stdio::null());
        for (name, _) in std::env::vars_os().filter(|(name, _)| is_personal(name)) {
            command.env_remove(name);
        }
        command.env("DOCKER_CONFIG", "/run/docker-config");
        command
    }

    /// See [`Host::run`].
    #[track_caller]
    pub fn run(&self, program: &str, arguments: &[&str]) -> String {
        let output = output(self.command(program).args(arguments));
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{program} {}: {stderr}", arguments.join(" "));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        drop(self.unshare.stdin.take());
        let gone = poll(|| match self.unshare.try_wait() {
            Ok(Some(_)) => Ok(()),
            Ok(None) => Err("still running".to_owned()),
            Err(error) => Err(error.to_string()),
        });
        if let Err(why) = gone {
            assert!(std::thread::panicking(), "host {}: {why}", self.namespaces.name);
        }
    }
}

/// Whether an environment variable is a developer's setting, which must not affect a test host.
fn is_personal(variable: &OsStr) -> bool {
    let name = variable.to_string_lossy().to_ascii_uppercase();
    name.starts_with("SCOPE_") || name.starts_with("DOCKER_") || name.ends_with("_PROXY") || name == "RUST_LOG"
}

/// The pid of the only child of a process such as `unshare` or `nsenter`. `None` if it has no child.
pub fn only_child(pid: u32) -> Option<u32> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    children.trim().parse().ok()
}
