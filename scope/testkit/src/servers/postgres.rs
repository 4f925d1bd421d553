//! A PostgreSQL server for one test.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;

use crate::wait::WAIT_MAX;

const USER: &str = "scope";
pub const PASSWORD: &str = "password-of-the-test";

/// Where Debian installs the versions of PostgreSQL.
const VERSIONS_DIR: &str = "/usr/lib/postgresql";

/// A server with an empty database. Dropping it ends the server and deletes its files.
pub struct Postgres {
    dir: TempDir,
    prefix: Vec<String>,
    address: SocketAddr,
    server: Option<Child>,
}

impl Postgres {
    /// Starts a server on a loopback address. The address is its own, so nobody takes the port while the server is stopped.
    pub fn start() -> Self {
        let [.., high, low] = std::process::id().to_be_bytes();
        let free = TcpListener::bind(SocketAddr::from(([127, 54, high, low], 0))).and_then(|free| free.local_addr());
        Self::start_in(&[] as &[&str], free.expect("a free port"))
    }

    /// Starts a server at `address`. `prefix` is a command that replaces itself by the server, such as `nsenter --net=PATH`.
    pub fn start_in(prefix: &[impl AsRef<str>], address: SocketAddr) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let prefix = prefix.iter().map(|word| word.as_ref().to_owned()).collect();
        let mut postgres = Self { dir, prefix, address, server: None };
        postgres.create_files();
        postgres.start_again();
        postgres
    }

    /// The value for `--database`.
    pub fn url(&self) -> String {
        format!("postgres://{USER}:{PASSWORD}@{}/postgres", self.address)
    }

    /// Closes all connections, and waits until the server has ended.
    pub fn stop(&mut self) {
        self.end(Signal::INT);
    }

    /// Starts a stopped server with the same data and address. Waits until it accepts connections.
    pub fn start_again(&mut self) {
        assert!(self.server.is_none(), "the server runs already");
        let log = File::create(self.path("log")).expect("a log file");
        let mut command = self.command("postgres");
        command.args(["-h", &self.address.ip().to_string(), "-p", &self.address.port().to_string()]);
        for setting in
            ["unix_socket_directories=", "fsync=off", "shared_buffers=8MB", "dynamic_shared_memory_type=mmap"]
        {
            command.args(["-c", setting]);
        }
        self.server = Some(command.stdout(Stdio::null()).stderr(log).spawn().expect("postgres starts"));

        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let log = fs::read_to_string(self.path("log")).expect("the log exists");
            if log.contains("ready to accept connections") {
                return;
            }
            let has_ended = self.server.as_mut().is_some_and(|server| !matches!(server.try_wait(), Ok(None)));
            assert!(!has_ended && Instant::now() < deadline, "PostgreSQL does not start:\n{log}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Stops all processes of the server with SIGSTOP. Connections stay open, but get no response.
    pub fn freeze(&self) {
        self.signal_all(Signal::STOP);
    }

    /// Continues after [`Postgres::freeze`].
    pub fn thaw(&self) {
        self.signal_all(Signal::CONT);
    }

    fn create_files(&self) {
        fs::write(self.path("password"), PASSWORD).expect("a writable directory");
        let mut initdb = self.command("initdb");
        initdb.args(["--username", USER, "--auth=scram-sha-256", "--no-sync", "--no-locale", "--encoding=UTF8"]);
        let output = initdb.arg("--pwfile").arg(self.path("password")).output().expect("initdb starts");
        assert!(output.status.success(), "initdb failed: {}", String::from_utf8_lossy(&output.stderr));
        fs::write(self.path("data/pg_hba.conf"), "host all all all scram-sha-256\n").expect("a writable directory");
    }

    fn command(&self, program: &str) -> Command {
        // PostgreSQL refuses to run as root. In a new user namespace, root appears as `nobody`. This needs no capability.
        let as_nobody: &[&str] = if geteuid().is_root() { &["unshare", "--user"] } else { &[] };
        let mut command = Command::new("env");
        command.arg("LC_ALL=C").args(&self.prefix).args(as_nobody).arg(programs_dir().join(program));
        command.arg("-D").arg(self.path("data")).current_dir("/").stdin(Stdio::null());
        command
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Sends a signal to the server, and then to its children. Each of them has a process group of its own.
    fn signal_all(&self, signal: Signal) {
        let Some(server) = &self.server else { return };
        // A process may have ended in the meantime.
        let _ = kill_process(Pid::from_child(server), signal);
        for child in children_of(server.id()) {
            let _ = kill_process(child, signal);
        }
    }

    fn end(&mut self, signal: Signal) {
        self.thaw();
        let Some(mut server) = self.server.take() else { return };
        let _ = kill_process(Pid::from_child(&server), signal);
        let _ = server.wait();
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.end(Signal::QUIT);
    }
}

/// The programs of the newest installed version.
fn programs_dir() -> PathBuf {
    let versions = fs::read_dir(VERSIONS_DIR).into_iter().flatten().flatten();
    let dirs = versions.map(|version| version.path().join("bin")).filter(|dir| dir.join("postgres").exists());
    dirs.max().expect("PostgreSQL is missing: run `make setup`")
}

fn children_of(parent: u32) -> Vec<Pid> {
    let line = format!("PPid:\t{parent}\n");
    let processes = fs::read_dir("/proc").expect("Linux has /proc").flatten();
    processes
        .filter(|process| fs::read_to_string(process.path().join("status")).is_ok_and(|status| status.contains(&line)))
        .filter_map(|process| Pid::from_raw(process.file_name().to_str()?.parse().ok()?))
        .collect()
}
