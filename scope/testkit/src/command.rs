//! Runs commands with a timeout. Without it, a command that hangs would stop the test without an error message.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::wait::WAIT_MAX;

/// Runs a command to its end and returns its output.
///
/// # Panics
/// If the command cannot be started, or still runs after two minutes. A command that still runs is killed first.
#[track_caller]
pub fn output(command: &mut Command) -> Output {
    output_within(command, WAIT_MAX)
}

/// Like [`output`], with another timeout.
#[track_caller]
pub(crate) fn output_within(command: &mut Command, bound: Duration) -> Output {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let child = child.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let process = pidfd_open(Pid::from_child(&child), PidfdFlags::empty()).expect("the child was not waited for yet");
    let Ok(output) = in_background(|| child.wait_with_output()).recv_timeout(bound) else {
        // An error means that the command has just ended.
        let _ = pidfd_send_signal(&process, Signal::KILL);
        panic!("{command:?} has not ended after {bound:?}");
    };
    output.expect("pipes are readable")
}

/// Runs a command that must succeed, and returns what it has printed.
#[track_caller]
pub fn succeed(command: &mut Command) -> String {
    let output = output(command);
    let [printed, errors] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    assert!(output.status.success(), "{command:?}: {printed}{errors}");
    printed.trim().to_owned()
}

/// Reads the first line that a child prints, without the line break. Empty if the child ends without output.
///
/// # Panics
/// If the child neither prints a line nor ends within [`WAIT_MAX`].
#[track_caller]
pub(crate) fn read_line(child: &mut Child) -> String {
    let stdout = child.stdout.take().expect("stdout is a pipe");
    let line = in_background(|| {
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line).map(|_| line)
    });
    let line = line.recv_timeout(WAIT_MAX).unwrap_or_else(|_| panic!("a child printed nothing for {WAIT_MAX:?}"));
    line.expect("pipes are readable").trim_end().to_owned()
}

/// Runs `work` on a new thread. The receiver gets the result.
fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Receiver<T> {
    let (result, received) = mpsc::channel();
    // After a timeout the receiver is gone, which is no error.
    thread::spawn(move || drop(result.send(work())));
    received
}
