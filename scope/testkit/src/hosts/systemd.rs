//! A systemd on a test host, for tests of services and packages.

use std::path::PathBuf;
use std::process::Command;

use super::host::{Host, Namespaces, only_child};
use crate::command::output;
use crate::logs::Log;
use crate::process::Process;
use crate::wait::wait_for;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/systemd.sh");

/// A running systemd, with the network of its host and the files of this machine. Dropping this value kills all its services.
pub struct Systemd {
    host: Namespaces,
    /// The pid of systemd, as seen from outside.
    init: u32,
    process: Process,
    _log: Log,
}

impl Systemd {
    /// Starts systemd and waits until it accepts commands. It runs only the most basic services.
    #[track_caller]
    pub fn boot(host: &Host) -> Self {
        let host = host.namespaces().clone();
        let log = Log::create("systemd");
        let mut command = host.command("bash");
        command.args([SCRIPT, host.cgroup()]).stdout(log.writer()).stderr(log.writer());
        let mut process = Process::spawn(command);
        let init = wait_for("systemd", || {
            if let Some(status) = process.status() {
                panic!("systemd ended: {status}: {}", log.text());
            }
            let init = process.pid().and_then(only_child).ok_or("not started yet")?;
            let state = output(command_in(init, "systemctl").arg("is-system-running"));
            match String::from_utf8_lossy(&state.stdout).trim() {
                "running" | "degraded" => Ok(init),
                other => Err(format!("{other}{}", String::from_utf8_lossy(&state.stderr))),
            }
        });
        Self { host, init, process, _log: log }
    }

    /// Runs a program in the namespaces of the services, and returns its standard output, trimmed.
    ///
    /// # Panics
    /// If the program fails. The message contains its output.
    #[track_caller]
    pub fn run(&self, program: &str, arguments: &[&str]) -> String {
        let output = output(command_in(self.init, program).args(arguments));
        let [printed, errors] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
        assert!(output.status.success(), "{program} {}: {printed}{errors}", arguments.join(" "));
        printed.trim().to_owned()
    }

    /// Stops all services in their order, and waits until systemd has ended.
    pub fn power_off(mut self) {
        // The command can be killed before it returns.
        output(command_in(self.init, "systemctl").args(["start", "--no-block", "poweroff.target"]));
        self.process.wait_exit();
    }

    /// Converts an absolute path in the file system of the services into a path that works outside of it.
    pub fn path(&self, path: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{path}", self.init))
    }

    /// The files that were created, changed or removed since the start, except those in `/run`, `/tmp`, `/var/log` and
    /// `/etc/systemd/system`.
    #[track_caller]
    pub fn changed_files(&self) -> Vec<String> {
        let files = self.host.run("find", &["/run/machine/changes", "-not", "-type", "d", "-printf", "/%P\\n"]);
        files.lines().map(ToOwned::to_owned).collect()
    }
}

fn command_in(init: u32, program: &str) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--target={init}"));
    command.args(["--mount", "--net", "--pid", "--uts", "--ipc", "--cgroup", "--", program]);
    command
}
