//! Measures the controls of a container on another host: the time from a key to its echo, and the speed of its logs.
//!
//! The commands run on the host `alpha`, and the containers on the host `gamma`:
//!
//! ```text
//! scope exec, scope logs ── peer of alpha ══ mesh ══ peer of gamma ── Docker ── container
//! ```

use std::io::{self, Read as _, Write as _};
use std::process::{Command, Stdio};
use std::time::Instant;

use costs::quantile;
use testkit::hosts::lab::Lab;
use testkit::peers::closed_mesh::{self, control};
use testkit::runtimes::dockerd::Dockerd;

/// Length of a line of the logs in bytes, with its line break.
const LINE_BYTES: usize = 100;

/// Number of times that each command reads the logs. The fastest time counts, because other programs only slow it down.
const ROUNDS: usize = 3;

/// Presses `keys` keys, and reads logs of `log_megabytes`.
pub(crate) fn measure(keys: u64, log_megabytes: u64) {
    let lab = Lab::named("probe-cost.controls");
    let hosts = ["alpha", "gamma"].map(|name| lab.host(name));
    let docker = Dockerd::start(&hosts[1]);
    docker.run("terminal", &[], &["sleep", "1000000"]);
    write_logs(&docker, log_megabytes * 1_000_000);
    let [alpha, gamma] = [&hosts[0], &hosts[1]].map(|host| host.namespaces().clone());
    let mesh = closed_mesh::launch(&alpha, hosts.into());
    mesh.wait_met();
    for api in mesh.apis() {
        api.wait_view("containers", |view| view.has(&["terminal", "log"]));
    }

    let echo = control(&alpha, &["exec"], &["--interactive", "--tty", "gamma/terminal", "--", "cat"]);
    let times = echo_times(echo, keys);
    println!(
        "{keys} keys in a terminal on another host, time until the echo: median {}, p99 {}",
        milliseconds(&times, 0.5),
        milliseconds(&times, 0.99)
    );

    let rate = |command: &dyn Fn() -> Command| {
        let times = (0..ROUNDS).map(|_| read_all(command(), log_megabytes * 1_000_000));
        megabytes_per_second(log_megabytes, times.fold(f64::INFINITY, f64::min))
    };
    let local = rate(&|| {
        let mut command = gamma.command("docker");
        command.args(["logs", "log"]);
        command
    });
    let remote = rate(&|| control(&alpha, &["logs"], &["gamma/log"]));
    println!(
        "logs of {log_megabytes} MB: `docker logs` on the same host {local}, `scope logs` from another host {remote}"
    );
}

/// Runs a container that writes many lines, and waits for its end.
fn write_logs(docker: &Dockerd, bytes: u64) {
    let line = "x".repeat(LINE_BYTES - 1);
    docker.run("log", &[], &["sh", "-c", &format!("busybox yes {line} | busybox head -c {bytes}")]);
    docker.docker(&["wait", "log"]);
}

/// Types keys into a terminal, each after the echo of the previous key. Returns the time from each key to its echo, in
/// seconds. The echo comes from the kernel, not from the program in the terminal.
fn echo_times(mut terminal: Command, keys: u64) -> Vec<f64> {
    let mut client = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("nsenter was found");
    let keyboard = client.stdin.take();
    let screen = client.stdout.take();
    let (mut keyboard, mut screen) = keyboard.zip(screen).expect("both are pipes");
    let mut press = || {
        let start = Instant::now();
        keyboard.write_all(b"x").expect("the command reads");
        screen.read_exact(&mut [0]).expect("the terminal is open");
        start.elapsed().as_secs_f64()
    };
    press(); // waits until the terminal is open
    let times = (0..keys).map(|_| press()).collect();
    // Ctrl-C ends the program in the terminal, and so the client.
    keyboard.write_all(b"\x03").expect("the command reads");
    client.wait().expect("a child of this process");
    times
}

/// Reads everything that a command prints. Returns the time in seconds.
fn read_all(mut command: Command, bytes: u64) -> f64 {
    let start = Instant::now();
    let mut child = command.stdout(Stdio::piped()).spawn().expect("nsenter was found");
    let read = io::copy(&mut child.stdout.take().expect("a pipe"), &mut io::sink()).expect("a pipe is readable");
    assert!(child.wait().expect("a child of this process").success(), "{command:?}");
    assert_eq!(read, bytes, "the logs are complete");
    start.elapsed().as_secs_f64()
}

fn megabytes_per_second(megabytes: u64, seconds: f64) -> String {
    #[expect(clippy::cast_precision_loss, reason = "a few thousand")]
    let rate = megabytes as f64 / seconds;
    format!("{rate:.1} MB/s")
}

fn milliseconds(seconds: &[f64], share: f64) -> String {
    format!("{:.1} ms", quantile(seconds, share) * 1e3)
}
