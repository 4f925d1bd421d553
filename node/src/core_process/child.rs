//! Starts and ends the process of the front.

use std::ffi::OsStr;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::{env, thread};

use api::printable::escaped;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use rustix::process::{Pid, Signal, kill_process};
use sandbox::descriptors;

use crate::channel::encode;
use crate::front::Setup;

/// The beginnings of the variables that the front gets, in upper case. Others can have secrets of root. Both processes need the same
/// libraries and the same clock, also under libfaketime.
const VARIABLES: [&str; 13] = [
    "SCOPE_LOG",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
    "NO_PROXY",
    "SSL_CERT_",
    "RUST_BACKTRACE",
    "GLIBC_TUNABLES",
    "LD_",
    "FAKETIME",
    "NO_FAKE_STAT",
    "LOCALDOMAIN",
    "RES_OPTIONS",
];

/// A longer line in the log of the front is split.
const LINE_BYTES_MAX: u64 = 64 << 10;

/// A running front. Dropping it kills the process.
pub(super) struct FrontProcess {
    child: Child,
    /// Copies its log.
    log: Option<thread::JoinHandle<()>>,
}

impl FrontProcess {
    /// Runs this program again, even if an upgrade has replaced its file. Also returns the sockets for messages and for descriptors.
    /// The kernel kills the front when the calling thread ends.
    pub(super) fn start(
        arguments: &[String],
        setup: &Setup,
        files: &[BorrowedFd<'_>],
    ) -> io::Result<(Self, tokio::net::UnixStream, OwnedFd)> {
        let (for_files, input) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        let (mut messages, far_end) = UnixStream::pair()?;
        descriptors::send(&for_files, far_end)?;
        files.iter().try_for_each(|file| descriptors::send(&for_files, file))?;
        let mut child = Command::new("/proc/self/exe")
            .arg0(env::args_os().next().unwrap_or_default())
            .args(arguments)
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| is_passed_on(name)))
            .env("SQLITE_TMPDIR", ".")
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let log = child.stderr.take().expect("it is a pipe");
        let mut front = Self { child, log: None };
        front.log = Some(thread::Builder::new().name("scope-front-log".to_owned()).spawn(|| copy_log(log))?);
        messages.write_all(&encode(setup))?;
        messages.set_nonblocking(true)?;
        Ok((front, messages.try_into()?, for_files))
    }

    /// Asks the front to announce its leave, and to end.
    pub(super) fn ask_to_end(&self) {
        // The pid is still that of the child, because nobody has waited for it.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
    }

    /// Kills the front if it still runs, and waits for its end and the rest of its log.
    pub(super) fn end(&mut self) -> io::Result<ExitStatus> {
        let status = self.child.kill().and_then(|()| self.child.wait())?;
        drop(self.log.take().map(thread::JoinHandle::join));
        Ok(status)
    }
}

impl Drop for FrontProcess {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

fn is_passed_on(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_uppercase();
    VARIABLES.iter().any(|start| name.starts_with(start))
}

/// With the standard error of the core, the front could read the terminal, or the login link in a log file.
fn copy_log(log: ChildStderr) {
    let mut log = BufReader::new(log);
    let mut line = Vec::new();
    while log.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).is_ok_and(|bytes| bytes > 0) {
        let _ = io::stderr().write_all(harmless(&String::from_utf8_lossy(&line)).as_bytes());
        line.clear();
    }
}

/// Escapes all control characters of a line, except for its colours (SGR in ECMA-48).
fn harmless(line: &str) -> String {
    let mut parts = line.trim_end_matches('\n').split("\x1b[");
    let mut text = escaped(parts.next().unwrap_or_default()).to_string();
    for part in parts {
        let is_colour = part.trim_start_matches(|letter: char| letter.is_ascii_digit()).starts_with('m');
        text.extend([if is_colour { "\x1b[" } else { "^[[" }, &escaped(part)]);
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_front_can_send_only_colours_to_the_terminal() {
        assert_eq!(harmless("\x1b[32mINFO\x1b[0m up\n"), "\x1b[32mINFO\x1b[0m up\n");
        assert!(!harmless("\x1b[6n\x1b]52;c;eA==\x07\r\u{9b}2J").trim_end().contains(char::is_control));
    }
}
