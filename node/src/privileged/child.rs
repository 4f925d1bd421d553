//! Starts and stops the sandboxed process.

use std::ffi::OsStr;
use std::io::{self, Write as _};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use procfs::process::Process;
use rustix::net::{AddressFamily, Shutdown, SocketFlags, SocketType, shutdown, socketpair};
use rustix::process::{Pid, Signal, kill_process};
use sandbox::descriptors;

use super::sandboxed_log::SandboxedLog;
use crate::shared::channel::encode;
use crate::shared::setup::Setup;

/// The beginnings of the variables that the sandboxed process gets, in upper case. Others can have secrets of root. Both processes need the same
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

/// A killed sandboxed process that needs longer to end has a thread that waits in the kernel, for example for a frozen disk.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
const KILL_POLL: Duration = Duration::from_millis(5);

/// Time between two looks for such a sandboxed process.
const STUCK_POLL: Duration = Duration::from_secs(4);

/// Maximum number of sockets on which a sandboxed process listens.
const LISTENERS_MAX: usize = 64;

/// A running sandboxed process. Dropping it kills the process.
pub(super) struct SandboxedChild {
    /// `None` once it was given up as stuck.
    child: Option<Child>,
    /// The sandboxed process sends its listening sockets here. Nobody reads them until it has ended.
    listeners: OwnedFd,
    log: SandboxedLog,
}

impl SandboxedChild {
    /// Runs this program again, even if an upgrade has replaced its file. Also returns the sockets for messages and for descriptors.
    /// The kernel kills the sandboxed process when the calling thread ends.
    pub(super) fn start(
        arguments: &[String],
        setup: &Setup,
        files: &[BorrowedFd<'_>],
    ) -> io::Result<(Self, tokio::net::UnixStream, OwnedFd)> {
        let (for_files, input) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        let (mut messages, far_end) = UnixStream::pair()?;
        descriptors::send(&for_files, far_end)?;
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let (listeners, far_end) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)?;
        descriptors::send(&for_files, far_end)?;
        files.iter().try_for_each(|file| descriptors::send(&for_files, file))?;
        let (log, log_writer) = SandboxedLog::start(io::stderr())?;
        let child = Command::new("/proc/self/exe")
            .arg0(env::args_os().next().unwrap_or_default())
            .args(arguments)
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| is_passed_on(name)))
            .env("SQLITE_TMPDIR", ".")
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(log_writer)
            .spawn()?;
        let sandboxed = Self { child: Some(child), listeners, log };
        messages.write_all(&encode(setup))?;
        messages.set_nonblocking(true)?;
        Ok((sandboxed, messages.try_into()?, for_files))
    }

    /// Asks the sandboxed process to tell the other peers why it ends, and to end.
    pub(super) fn ask_to_end(&self, is_leaving: bool) {
        if let Some(child) = &self.child {
            // The pid is still that of the child, because nobody has waited for it.
            let _ = kill_process(Pid::from_child(child), if is_leaving { Signal::INT } else { Signal::TERM });
        }
    }

    /// Waits until the main thread of the sandboxed process has been dead for some time. Another thread then keeps its sockets open.
    pub(super) fn until_stuck(&self) -> impl Future<Output = ()> + use<> {
        let pid = self.child.as_ref().map(|child| child.id().cast_signed());
        let is_dead = |pid| Process::new(pid).and_then(|process| process.stat()).is_ok_and(|stat| stat.state == 'Z');
        async move {
            let mut was_dead = false;
            while !was_dead {
                was_dead = pid.is_none_or(is_dead);
                tokio::time::sleep(STUCK_POLL).await;
            }
        }
    }

    /// Kills the sandboxed process if it still runs, frees its ports, and waits for the rest of its log. `None` if it is stuck.
    pub(super) fn end(&mut self) -> io::Result<Option<ExitStatus>> {
        let Some(child) = &mut self.child else { return Ok(None) };
        child.kill()?;
        let deadline = Instant::now() + KILL_TIMEOUT;
        while child.try_wait()?.is_none() && Instant::now() < deadline {
            thread::sleep(KILL_POLL);
        }
        let status = child.try_wait()?;
        let received = std::iter::from_fn(|| descriptors::receive(&self.listeners).ok());
        for listener in received.take(LISTENERS_MAX).flatten() {
            let _ = shutdown(listener, Shutdown::Both);
        }
        match self.child.take_if(|_| status.is_none()) {
            Some(mut stuck) => drop(thread::Builder::new().spawn(move || stuck.wait())?),
            None => self.log.finish(),
        }
        Ok(status)
    }
}

impl Drop for SandboxedChild {
    fn drop(&mut self) {
        let _ = self.end();
    }
}

fn is_passed_on(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_uppercase();
    VARIABLES.iter().any(|start| name.starts_with(start))
}
