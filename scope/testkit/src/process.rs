//! A process on a test host. The test starts `nsenter`, which starts the process in the namespaces of the host.

use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;

use rustix::process::{Pid, Signal, kill_process};

use super::wait::{poll, wait_for};
use crate::hosts::host::{Host, only_child};
use crate::runtimes::image::link_applets;

/// Directory on the host with the same programs as in the image.
const APPLETS: &str = "/run/applets";

/// A running process. Dropping this value kills the process.
pub struct Process {
    nsenter: Child,
}

impl Process {
    /// Starts a command that was created with `Namespaces::command` or [`Self::command_outside`].
    pub fn spawn(mut command: Command) -> Self {
        Self { nsenter: command.spawn().expect("nsenter was found") }
    }

    /// A command that runs outside the hosts. `unshare --fork` stands in for `nsenter`.
    #[must_use]
    pub fn command_outside(program: &str) -> Command {
        let mut command = Command::new("unshare");
        command.args(["--fork", program]);
        command
    }

    /// Starts a program of the image, such as `nc` or `sleep`, outside containers. Its standard input stays open.
    pub fn applet(host: &Host, command: &[&str]) -> Self {
        let directory = host.namespaces().path(APPLETS);
        if !directory.exists() {
            link_applets(&directory);
        }
        let program = format!("{APPLETS}/{}", command[0]);
        let mut child = host.namespaces().command(&program);
        child.args(&command[1..]).stdin(Stdio::piped());
        Self::spawn(child)
    }

    /// Ends the standard input of an [applet](Self::applet).
    #[allow(dead_code, reason = "only a measurement needs it")]
    pub fn close_input(&mut self) {
        drop(self.nsenter.stdin.take());
    }

    /// The pid as seen from outside the host. `None` after the process has ended.
    pub fn pid(&self) -> Option<u32> {
        only_child(self.nsenter.id())
    }

    #[track_caller]
    pub fn signal(&self, signal: Signal) {
        let pid = self.pid().expect("the process runs");
        send(pid, signal).expect("root may send signals");
    }

    /// The exit status. `None` while the process runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.nsenter.try_wait().expect("nsenter is a child of this process")
    }

    /// Waits for the process to end and returns its exit status.
    #[track_caller]
    pub fn wait_exit(&mut self) -> ExitStatus {
        wait_for("the process's end", || self.reap())
    }

    /// The exit status of a process that should end.
    fn reap(&mut self) -> Result<ExitStatus, String> {
        if let Some(status) = self.status() {
            return Ok(status);
        }
        // If the process was ever stopped, nsenter has stopped itself too, and does not continue with it.
        send(self.nsenter.id(), Signal::CONT)?;
        Err("still running".to_owned())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Waits until nsenter has ended. It ends after it has reaped the process, so the process is then gone from the
        // host's `/proc`.
        let reaped = poll(|| {
            self.reap().inspect_err(|_| {
                // The process may not exist yet, or no longer.
                if let Some(pid) = self.pid() {
                    let _ = send(pid, Signal::KILL);
                }
            })
        });
        if let Err(why) = reaped {
            let _ = self.nsenter.kill();
            let _ = self.nsenter.wait();
            assert!(thread::panicking(), "a killed process: {why}");
        }
    }
}

/// Sends a signal.
pub fn send(pid: u32, signal: Signal) -> Result<(), String> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let pid = pid.ok_or("invalid pid")?;
    kill_process(pid, signal).map_err(|error| error.to_string())
}
