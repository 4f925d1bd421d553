//! `scope launch --detach`: starts a peer in the background and waits until it works.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use node::state_dir::StateDir;
use rustix::fs::{Stat, fstat, stat};
use tracing::warn;

use crate::args::LaunchArgs;
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::{print_line, print_notice};
use crate::peer::announcement::Announcement;
use crate::run_file::RunFile;

/// Maximum time until the peer works. systemd waits as long for a service.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(90);

/// After this time, the command says that it still waits.
const NOTICE_AFTER: Duration = Duration::from_secs(5);

/// Interval at which the run file is checked.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The log of a peer in the background.
const LOG_FILE: &str = "scope.log";

/// A larger log replaces [`OLDER_LOG_FILE`].
const LOG_BYTES_MAX: u64 = 10_000_000;
const OLDER_LOG_FILE: &str = "scope.log.1";
const LOG_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of bytes of the log that are searched for its last lines.
const TAIL_BYTES_MAX: u64 = 16 * 1024;

/// Starts a peer in the background.
pub(crate) fn detach(launch: &LaunchArgs) -> Result<()> {
    let state_dir = launch.running.create_state_dir()?;
    let stop = launch.running.command("stop");
    if let Ok(Some(run)) = RunFile::read(&state_dir) {
        bail!("a peer already runs with this state directory, process {}: stop it with `{stop}`", run.pid);
    }
    let log_path = state_dir.path_of(LOG_FILE);
    let mut log = state_dir.append(LOG_FILE)?;
    // The log still contains the lines of earlier runs.
    let log_start = log.metadata().with_context(|| format!("cannot read {}", log_path.display()))?.len();
    let mut child = start(&log)?;
    let began = Instant::now();
    let mut notice = Some(format!("The peer is still starting. Its log is {}.", log_path.display()));
    loop {
        let pid = i32::try_from(child.id()).context("a pid above 2³¹")?;
        if let Ok(Some(run)) = RunFile::read(&state_dir)
            && run.pid == pid
        {
            let peer = local_peer::in_state_dir(state_dir.path());
            block_on(Announcement::new(launch).print_with_lookups(&peer, run.http_addr))?;
            let sudo = if rustix::process::geteuid().is_root() { "sudo " } else { "" };
            return print_line(format_args!("The log is {}. Stop the peer with `{sudo}{stop}`.", log_path.display()));
        }
        if let Some(status) = child.try_wait().context("cannot wait for the peer")? {
            let lines =
                last_lines(&mut log, log_start).with_context(|| format!("cannot read {}", log_path.display()))?;
            bail!("the peer ended at once ({status}):\n{lines}");
        }
        if let Some(notice) = notice.take_if(|_| began.elapsed() > NOTICE_AFTER) {
            print_notice(&notice);
        }
        if began.elapsed() > READY_TIMEOUT {
            bail!("the peer does not work yet, or its disk is full. Its process is {pid}; see {}", log_path.display());
        }
        thread::sleep(LOOK_EVERY);
    }
}

/// Runs this command again without `--detach`, in its own session, so that the peer keeps running when the terminal
/// closes.
fn start(log: &File) -> Result<Child> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).filter(|argument| argument != "--detach").collect();
    let mut command = Command::new(std::env::current_exe().context("cannot find this program")?);
    command.args(arguments).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?);
    // SAFETY: setsid is async-signal-safe, and the closure neither allocates memory nor takes locks.
    unsafe { command.pre_exec(|| Ok(rustix::process::setsid().map(drop)?)) };
    command.spawn().context("cannot start the peer")
}

/// Whether a peer was started with `--detach`. `process` is its directory in `/proc`.
pub(super) fn is_detached(process: &Path, state_dir: &Path) -> bool {
    let id = |path: PathBuf| stat(path).ok().map(|file| (file.st_dev, file.st_ino));
    id(state_dir.join(LOG_FILE)).is_some_and(|log| id(process.join("fd/2")) == Some(log))
}

/// Rotates the log of this process, if it was started with `--detach`.
pub(super) async fn limit_log(state_dir: StateDir) {
    let is_log = |own: &Stat| {
        stat(state_dir.path_of(LOG_FILE)).is_ok_and(|log| (log.st_dev, log.st_ino) == (own.st_dev, own.st_ino))
    };
    if !fstat(io::stderr()).is_ok_and(|own| is_log(&own)) {
        return;
    }
    loop {
        tokio::time::sleep(LOG_CHECK_INTERVAL).await;
        let is_full = fstat(io::stderr()).is_ok_and(|log| log.st_size.unsigned_abs() > LOG_BYTES_MAX);
        if is_full && let Err(error) = rotate_log(&state_dir) {
            warn!(error = format!("{error:#}"), "cannot rotate the log");
        }
    }
}

fn rotate_log(state_dir: &StateDir) -> Result<()> {
    // Somebody may have removed the log.
    let _ = state_dir.rename(LOG_FILE, OLDER_LOG_FILE);
    let log = state_dir.append(LOG_FILE)?;
    for output in [libc::STDOUT_FILENO, libc::STDERR_FILENO] {
        // SAFETY: both descriptors are open, and `output` stays open.
        ensure!(unsafe { libc::dup2(log.as_raw_fd(), output) } >= 0, io::Error::last_os_error());
    }
    Ok(())
}

/// The last five lines of a log after the byte `start`.
fn last_lines(log: &mut File, start: u64) -> io::Result<String> {
    let end = log.metadata()?.len();
    log.seek(SeekFrom::Start(start.max(end.saturating_sub(TAIL_BYTES_MAX))))?;
    let mut bytes = Vec::new();
    log.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    Ok(lines[lines.len().saturating_sub(5)..].join("\n"))
}
