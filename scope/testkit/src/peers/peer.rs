//! The program under test: `scope` on a test host.

use std::cell::Cell;
use std::process::{Command, Output};
use std::sync::LazyLock;

use super::api::Api;
use crate::command::output;
use crate::hosts::host::{Host, Namespaces};
use crate::logs::{Log, profile_directory};
use crate::process::Process;
use crate::wait::wait_for;

/// State directory of the peers, in the host's own `/run`.
pub const STATE_DIR: &str = "/run/scope";

/// The library that changes the clock. The dynamic linker replaces `$LIB` by the machine's library directory.
const FAKETIME: &str = "/usr/$LIB/faketime/libfaketimeMT.so.1";

/// Path of the `scope` that was built with the same profile as this program.
pub fn binary() -> &'static str {
    static PATH: LazyLock<String> = LazyLock::new(|| profile_directory().join("scope").display().to_string());
    &PATH
}

/// The program that peers run. `MEASURED_PROGRAM` names another build, so that measurements can compare two.
pub fn program() -> String {
    std::env::var("MEASURED_PROGRAM").unwrap_or_else(|_| binary().to_owned())
}

thread_local! {
    static SPEED: Cell<u32> = const { Cell::new(1) };
}

/// Halves the [`Timing`](topology::Timing) of all peers that this test starts from now on. Shorter times would leave too little room for a
/// busy machine.
pub fn at_double_speed() {
    SPEED.set(2);
}

/// A running `scope launch`. Dropping this value kills the process.
pub struct Peer {
    namespaces: Namespaces,
    /// See [`Peer::log_in`].
    token: Option<String>,
    process: Process,
    log: Log,
}

impl Peer {
    /// Starts a peer and waits until it responds on port 4040 of its host.
    #[track_caller]
    pub fn launch(host: &Host, arguments: &[&str]) -> Self {
        Self::launch_program(host, &program(), arguments)
    }

    /// Like [`Peer::launch`], with another build of `scope`.
    #[track_caller]
    pub fn launch_program(host: &Host, program: &str, arguments: &[&str]) -> Self {
        let mut command = host.namespaces().command(program);
        command.args(["launch", "--state-dir", STATE_DIR]).args(arguments);
        let mut peer = Self::start(host, command);
        peer.wait_serving();
        peer
    }

    /// Like [`Peer::launch`], but the peer does not observe its host and does not look up the mesh's name.
    #[track_caller]
    pub fn without_probes(host: &Host, arguments: &[&str]) -> Self {
        Self::launch(host, &[&["--no-probe", "--no-dns"], arguments].concat())
    }

    /// Starts a peer without waiting for it.
    pub fn spawn(host: &Host, arguments: &[&str]) -> Self {
        let mut command = command(host, "launch");
        command.args(arguments);
        Self::start(host, command)
    }

    /// Starts a peer by running `command`, which must be a command for this host that runs `scope launch`. Does not wait for
    /// the peer.
    pub fn start(host: &Host, mut command: Command) -> Self {
        let namespaces = host.namespaces().clone();
        let log = Log::create(&format!("scope-{}", namespaces.name()));
        command.env("SCOPE_TEST_SPEED", SPEED.get().to_string());
        command.stdout(log.writer()).stderr(log.writer());
        let process = Process::spawn(command);
        Self { namespaces, token: None, process, log }
    }

    #[track_caller]
    pub fn wait_serving(&mut self) {
        let api = self.api();
        wait_for("a peer that serves", || {
            if let Some(status) = self.process.status() {
                panic!("the peer ended: {status}: {}", self.log.text());
            }
            // The other routes may need a token.
            api.json("/healthz").map(|_| ())
        });
    }

    /// Client of the peer's API.
    pub fn api(&self) -> Api {
        Api::at(self.namespaces.address()).with_token(self.token.clone())
    }

    /// Uses a token for all later clients of the API. The peer must accept it without encryption, so its role must be `view`.
    pub fn log_in(&mut self, token: &str) {
        self.token = Some(token.to_owned());
    }

    /// Everything that the peer has printed so far.
    pub fn output(&self) -> String {
        self.log.text()
    }

    pub fn process(&mut self) -> &mut Process {
        &mut self.process
    }

    /// The pid of its sandboxed process, as seen from outside the host.
    pub fn sandboxed_pid(&self) -> Option<u32> {
        sandboxed_of(self.process.pid()?)
    }
}

/// The command `scope SUBCOMMAND --state-dir …` on a host, not started yet.
pub fn command(host: &Host, subcommand: &str) -> Command {
    let mut command = host.namespaces().command(&program());
    command.args([subcommand, "--state-dir", STATE_DIR]);
    command
}

/// The command `scope launch` with a wrong clock, not started yet. `variables` are settings of libfaketime, such as `FAKETIME=+1d`.
pub fn launch_with_fake_clock(host: &Host, variables: &[&str]) -> Command {
    let mut command = host.namespaces().command("env");
    command.arg(format!("LD_PRELOAD={FAKETIME}")).args(variables);
    // File times and the monotonic clock stay correct.
    command.args(["NO_FAKE_STAT=1", "FAKETIME_DONT_FAKE_MONOTONIC=1"]);
    command.args([&program(), "launch", "--state-dir", STATE_DIR]);
    command
}

/// Runs `scope SUBCOMMAND` on a host to its end and returns the output.
#[track_caller]
pub fn run(host: &Host, subcommand: &str, arguments: &[&str]) -> Output {
    output(command(host, subcommand).args(arguments))
}

/// The pid of the sandboxed process of a core.
pub fn sandboxed_of(privileged: u32) -> Option<u32> {
    let children = std::fs::read_to_string(format!("/proc/{privileged}/task/{privileged}/children")).ok()?;
    let is_sandboxed =
        |pid: &&str| std::fs::read(format!("/proc/{pid}/comm")).is_ok_and(|name| name == b"scope-front\n");
    children.split_whitespace().find(is_sandboxed)?.parse().ok()
}
