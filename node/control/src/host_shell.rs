//! A login shell on the host, in a pseudoterminal.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use futures_util::TryStreamExt as _;
use host_controls::{ControlError, ControlFuture, Output, OutputChannel, Terminal, TerminalSession, TerminalSize};
use rustix::process::{chdir, geteuid, ioctl_tiocsctty, setsid};
use rustix::thread::move_into_link_name_space;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio_util::io::ReaderStream;

use super::processes::SessionStart;
use super::pty::PtyController;
use super::runtime::{SHELL, TERM};
use super::sessions::{OpenSession, TerminalSessions};

/// Value of `PATH`, until the startup files of the login shell set another one.
pub(super) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Longest passwd file that is read.
const PASSWD_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Maximum number of bytes that are read at once.
const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// The shell enters these namespaces of the host if this peer runs in other ones.
const NAMESPACES: [&str; 5] = ["cgroup", "ipc", "net", "uts", "mnt"];

/// Starts a login shell of the user who runs this peer.
pub(super) fn start(sessions: &TerminalSessions, size: TerminalSize) -> Result<Terminal, ControlError> {
    sessions.processes().check()?;
    let slot = sessions.admit()?;
    let failed = |error: io::Error| ControlError::Failed(format!("cannot start a shell on this host: {error}"));
    let start = SessionStart::now(None);
    let proc_root = sessions.processes().proc_root();
    let (pty, user_side) = PtyController::open(proc_root, size).map_err(failed)?;
    let child = spawn(proc_root, &user_side).map_err(failed)?;
    let (progress, exit) = watch::channel(None);
    sessions.spawn(follow(child, start, sessions.clone(), progress, slot));
    let output = ReaderStream::with_capacity(pty.clone(), OUTPUT_BYTES_MAX);
    Ok(Terminal {
        input: Box::pin(pty.clone()),
        output: Box::pin(output.map_ok(|bytes| Output { channel: OutputChannel::Stdout, bytes })),
        session: Box::new(HostShell { pty, exit }),
    })
}

/// Controls a shell on the host. Dropping it ends the shell.
struct HostShell {
    pty: PtyController,
    exit: watch::Receiver<Option<ExitStatus>>,
}

impl TerminalSession for HostShell {
    fn resize(&mut self, size: TerminalSize) -> ControlFuture<'_, ()> {
        let resized = self.pty.resize(size);
        Box::pin(async move {
            resized.map_err(|error| ControlError::Failed(format!("cannot change the size of the terminal: {error}")))
        })
    }

    fn exit_code(&mut self) -> ControlFuture<'_, Option<i32>> {
        Box::pin(async move {
            let status = self.exit.wait_for(Option::is_some).await;
            Ok(status.ok().and_then(|status| exit_code((*status)?)))
        })
    }
}

/// The exit code as a shell reports it. For a killed process, this is 128 plus the number of the signal.
fn exit_code(status: ExitStatus) -> Option<i32> {
    status.code().or_else(|| Some(128 + status.signal()?))
}

/// Waits until the shell ends or `progress` has no receiver. Then ends all processes of the session.
async fn follow(
    mut child: Child,
    start: SessionStart,
    sessions: TerminalSessions,
    progress: watch::Sender<Option<ExitStatus>>,
    _slot: OwnedSemaphorePermit,
) {
    let session = sessions.processes().session(start, child.id());
    sessions.store(OpenSession::Running(session.clone())).await;
    let process = sessions.processes().open(session.leader).ok();
    let is_over = async {
        if let Some(process) = process {
            tokio::select! {
                () = process.ended() => {}
                () = progress.closed() => {}
            }
        }
    };
    let patience = sessions.wait_until(is_over).await;
    sessions.end(session, patience).await;
    // The exit status is read last. Until then, no other process gets this pid.
    match child.try_wait() {
        Ok(status) => drop(progress.send_replace(status)),
        Err(error) => tracing::warn!(%error, "the exit status of a shell is unknown"),
    }
}

/// Starts the shell in a new session whose terminal is `terminal`.
fn spawn(proc_root: &Path, terminal: &OwnedFd) -> io::Result<Child> {
    let account = Account::of_this_user(proc_root);
    let namespaces = namespaces(proc_root, &NAMESPACES)?;
    let home = std::ffi::CString::new(account.home.as_str())?;
    let program = account.shell.rsplit('/').next().unwrap_or_default();
    let mut command = Command::new(&account.shell);
    // A dash before the name makes it a login shell. The variables of this peer may contain secrets, so the shell gets only `LANG`
    // from them.
    command.arg0(format!("-{program}")).env_clear();
    command.envs([("PATH", PATH), ("TERM", TERM), ("HOME", &account.home), ("SHELL", &account.shell)]);
    command.envs([("USER", &account.name), ("LOGNAME", &account.name)]);
    command.envs(std::env::var("LANG").map(|language| ("LANG", language)));
    command.stdin(Stdio::from(terminal.try_clone()?));
    command.stdout(Stdio::from(terminal.try_clone()?));
    command.stderr(Stdio::from(terminal.try_clone()?));
    let prepare = move || {
        // A program also ignores the signals that its parent ignores. After `nohup scope launch`, all programs in the shell would
        // ignore SIGHUP at the end of the session. Editors would then be killed before they have saved their files.
        for signal in [libc::SIGHUP, libc::SIGQUIT] {
            // SAFETY: this is async-signal-safe, and only changes the new process.
            unsafe { libc::signal(signal, libc::SIG_DFL) };
        }
        setsid()?;
        ioctl_tiocsctty(rustix::stdio::stdin())?;
        for namespace in &namespaces {
            move_into_link_name_space(namespace.as_fd(), None)?;
        }
        // As login(1) does, the shell starts in the root directory if there is no home.
        Ok(chdir(home.as_c_str()).or_else(|_| chdir(c"/"))?)
    };
    // SAFETY: the closure only makes system calls. It neither allocates memory nor takes locks.
    unsafe { command.pre_exec(prepare) };
    command.spawn()
}

/// The namespaces of the host that this peer does not share. The peer may run in a container, or in a systemd service with its own
/// view of the file system.
pub(super) fn namespaces(proc_root: &Path, names: &[&str]) -> io::Result<Vec<File>> {
    let mut namespaces = Vec::new();
    for name in names {
        let of_host = proc_root.join("1/ns").join(name);
        match fs::read_link(&of_host) {
            Ok(link) if fs::read_link(Path::new("/proc/thread-self/ns").join(name))? != link => {
                namespaces.push(File::open(of_host)?);
            }
            Ok(_) => {}
            // Only root may see and enter the namespaces of the host.
            Err(_) if !geteuid().is_root() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(namespaces)
}

/// A user of the host, from passwd(5).
#[derive(Debug, PartialEq, Eq)]
struct Account {
    name: String,
    home: String,
    shell: String,
}

impl Account {
    /// The user who runs this peer. The peer may run in a container, so this reads the host's passwd file through the root
    /// directory of process 1.
    fn of_this_user(proc_root: &Path) -> Self {
        let paths = [proc_root.join("1/root/etc/passwd"), "/etc/passwd".into()];
        let is_short = |path: &Path| fs::metadata(path).is_ok_and(|file| file.len() <= PASSWD_BYTES_MAX);
        let text = paths.iter().filter(|path| is_short(path)).find_map(|path| fs::read(path).ok());
        Self::find(&String::from_utf8_lossy(&text.unwrap_or_default()), geteuid().as_raw())
    }

    /// The user with this number. A user without a line in the file gets `/bin/sh`.
    fn find(passwd: &str, uid: u32) -> Self {
        let uid = uid.to_string();
        let accounts = passwd.lines().map(|line| line.split(':').collect::<Vec<_>>());
        let found = accounts.into_iter().find(|fields| fields.len() == 7 && fields[2] == uid);
        let field = |index: usize, default: &str| {
            let text = found.as_ref().map_or("", |fields| fields[index]);
            if text.is_empty() { default.to_owned() } else { text.to_owned() }
        };
        Self { name: field(0, &uid), home: field(5, "/"), shell: field(6, SHELL) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures_util::StreamExt as _;
    use host_controls::OutputStream;
    use state_dir::StateDir;
    use testwait::WAIT_MAX;
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::timeout;

    use super::*;
    use crate::processes::HostProcesses;
    use crate::sessions::FILE;

    const SIZE: TerminalSize = TerminalSize { columns: 91, rows: 17 };

    #[test]
    fn the_shell_and_the_home_of_a_user_come_from_the_passwd_file() {
        let passwd = "root:x:0:0:root:/root:/bin/bash\nann:x:1000:1000::/home/ann:\nbad:x:1001\n";
        let account = |name: &str, home: &str, shell: &str| Account {
            name: name.to_owned(),
            home: home.to_owned(),
            shell: shell.to_owned(),
        };
        assert_eq!(Account::find(passwd, 0), account("root", "/root", "/bin/bash"));
        assert_eq!(Account::find(passwd, 1000), account("ann", "/home/ann", "/bin/sh"));
        assert_eq!(Account::find(passwd, 1001), account("1001", "/", "/bin/sh"));
    }

    /// A shell enters the namespaces of the host, and only root may do so.
    mod needs_root {
        use super::*;

        fn sessions(state_dir: &Path) -> TerminalSessions {
            let state_dir = StateDir::create(state_dir).unwrap();
            TerminalSessions::new(Arc::new(HostProcesses::new("/proc".into())), state_dir, &[])
        }

        /// Starts a process that ignores SIGHUP. Returns its pid.
        async fn start_stubborn(Terminal { input, output, .. }: &mut Terminal) -> u32 {
            input.write_all(b"(trap '' HUP; exec sh -c 'echo \"[$$]\"; exec sleep 1000') &\n").await.unwrap();
            let text = read_until(output, "]\r\n").await;
            // The next prompt may follow, and its escape sequences contain brackets.
            text.split_once("]\r\n").unwrap().0.rsplit_once('[').unwrap().1.parse().unwrap()
        }

        /// Reads output until it contains `wanted`.
        async fn read_until(output: &mut OutputStream, wanted: &str) -> String {
            let mut text = String::new();
            while !text.contains(wanted) {
                let piece = timeout(WAIT_MAX, output.next()).await;
                let piece = piece.unwrap_or_else(|_| panic!("no {wanted:?} in {text:?}"));
                let piece = piece.unwrap_or_else(|| panic!("the output ended without {wanted:?}: {text:?}")).unwrap();
                text.push_str(&String::from_utf8_lossy(&piece.bytes));
            }
            text
        }

        #[tokio::test]
        #[ignore = "needs root: run `make unit-as-root`"]
        async fn a_shell_has_a_terminal_with_a_size_and_returns_its_exit_code() {
            let state_dir = tempfile::tempdir().unwrap();
            let sessions = sessions(state_dir.path());
            let Terminal { mut input, mut output, mut session } = start(&sessions, SIZE).unwrap();
            input.write_all(b"stty size; echo \"<$TERM $HOME>\"\n").await.unwrap();
            let text = read_until(&mut output, "<xterm-256color /").await;
            assert!(text.contains("17 91"), "{text:?}");
            session.resize(TerminalSize { columns: 40, rows: 9 }).await.unwrap();
            input.write_all(b"stty size\n").await.unwrap();
            read_until(&mut output, "9 40").await;
            input.write_all(b"exit 3\n").await.unwrap();
            assert_eq!(timeout(WAIT_MAX, session.exit_code()).await.unwrap(), Ok(Some(3)));
            while let Some(piece) = timeout(WAIT_MAX, output.next()).await.unwrap() {
                piece.unwrap();
            }
        }

        #[tokio::test]
        #[ignore = "needs root: run `make unit-as-root`"]
        async fn the_end_of_a_session_kills_all_processes_of_the_shell() {
            let state_dir = tempfile::tempdir().unwrap();
            let sessions = sessions(state_dir.path());
            for is_stop in [false, true] {
                let mut terminal = start(&sessions, SIZE).unwrap();
                let pid = start_stubborn(&mut terminal).await;
                let sleep = sessions.processes().open(pid).unwrap();
                if is_stop {
                    timeout(WAIT_MAX, sessions.end_all()).await.unwrap();
                } else {
                    drop(terminal);
                }
                timeout(WAIT_MAX, sleep.ended()).await.unwrap();
            }
        }

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn the_next_run_of_the_peer_kills_what_a_killed_peer_has_left_behind() {
            let state_dir = tempfile::tempdir().unwrap();
            let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let killed = runtime();
            let pid = killed.block_on(async {
                let mut terminal = start(&sessions(state_dir.path()), SIZE).unwrap();
                let pid = start_stubborn(&mut terminal).await;
                let is_stored = async {
                    while !state_dir.path().join(FILE).exists() {
                        tokio::task::yield_now().await;
                    }
                };
                timeout(WAIT_MAX, is_stored).await.unwrap();
                pid
            });
            // Stops all tasks at once, as if the peer was killed.
            drop(killed);
            runtime().block_on(async {
                let sleep = HostProcesses::new("/proc".into()).open(pid).unwrap();
                let _sessions = sessions(state_dir.path());
                timeout(WAIT_MAX, sleep.ended()).await.unwrap();
            });
        }
    }
}
