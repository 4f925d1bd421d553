//! Runs commands of `scope`.

use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use testkit::wait::{ensure, wait_for};

/// The command `scope SUBCOMMAND --state-dir …`, not started yet.
pub(crate) fn scope(subcommand: &str, state_dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_scope"));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SCOPE_")) {
        command.env_remove(name);
    }
    command.arg(subcommand).arg("--state-dir").arg(state_dir).stdin(Stdio::null());
    command
}

/// Runs a command to its end and returns its output.
pub(crate) fn run(command: &mut Command) -> Output {
    command.output().expect("cargo has built scope")
}

/// The text that a command has printed to standard error.
pub(crate) fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Starts a peer without probes on free ports, and waits until it serves.
pub(crate) fn launch(state_dir: &Path, log: impl Into<Stdio>) -> KilledOnDrop {
    let mut launch = scope("launch", state_dir);
    launch.stdout(Stdio::null()).stderr(log);
    launch.args(["--no-probe", "--no-dns", "--http-addr", "127.0.0.1:0", "--mesh-addr", "127.0.0.1:0"]);
    let mut peer = KilledOnDrop(launch.spawn().expect("cargo has built scope"));
    wait_for("a peer that serves", || {
        assert_eq!(peer.0.try_wait().expect("our own child"), None, "the peer ended");
        ensure(state_dir.join("run.json").exists(), || "no run file".to_owned())
    });
    peer
}

pub(crate) struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        // Fails only if the peer has already ended.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
