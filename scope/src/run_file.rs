//! The run file, which tells `scope stop` and `scope status` which peer runs. It exists while the peer works.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use node::state_dir::{StateDir, StateDirError};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use serde::{Deserialize, Serialize};

use crate::settings::ShownSetting;

const FILE: &str = "run.json";

/// The name of the run file while no peer runs. The next peer reuses its space, so it can write its run file on a full disk.
const SPARE_FILE: &str = "run.spare";

/// Maximum number of bytes that are read from a run file.
const BYTES_MAX: u64 = 1 << 20;

/// The content of the run file: a running peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunFile {
    /// Process id of the peer.
    pub(crate) pid: i32,
    /// Start time of the process in clock ticks since boot. The kernel reuses pids, so the pid alone does not identify the
    /// process.
    pub(crate) start: u64,
    /// Address of the map. A host of a service has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) http_addr: Option<SocketAddr>,
    /// Whether the peer is connected to a hosted service instead of other peers.
    #[serde(default)]
    pub(crate) uses_service: bool,
    #[serde(flatten)]
    pub(crate) settings: RunSettings,
}

/// The settings of `scope launch`, without secrets. Other commands that run a peer have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RunSettings {
    /// All settings as arguments.
    pub(crate) arguments: Vec<String>,
    /// The settings with their origins.
    pub(crate) origins: Vec<ShownSetting>,
    /// The file may be missing.
    pub(crate) settings_file: Option<PathBuf>,
    /// See `--public-url`.
    pub(crate) public_url: Option<String>,
    /// What this host does not allow for the sandboxed process, as texts for people.
    pub(crate) sandbox_gaps: Vec<String>,
}

/// Start time of a process, in clock ticks since the boot.
fn start_time(pid: i32) -> Option<u64> {
    Some(procfs::process::Process::new(pid).ok()?.stat().ok()?.starttime)
}

impl RunFile {
    /// Writes the run file of this process, which serves the map on `http_addr`. Commands find the peer until the guard is dropped.
    pub(crate) fn write(
        state_dir: StateDir,
        http_addr: Option<SocketAddr>,
        uses_service: bool,
        settings: RunSettings,
    ) -> Result<RunFileGuard, StateDirError> {
        let pid = rustix::process::getpid().as_raw_nonzero().get();
        let run = Self { pid, start: start_time(pid).unwrap_or(0), http_addr, uses_service, settings };
        // A killed peer leaves its run file. That file is the spare then.
        let _ = state_dir.rename(FILE, SPARE_FILE);
        state_dir.write_or_overwrite(SPARE_FILE, &serde_json::to_vec(&run).expect("plain data"))?;
        state_dir.rename(SPARE_FILE, FILE)?;
        Ok(RunFileGuard(state_dir))
    }

    /// The peer that runs with the state directory at this path. `None`: no peer runs.
    ///
    /// # Errors
    /// If the file cannot be read or is invalid, or if another user may have written it.
    pub(crate) fn find(state_dir: &Path) -> Result<Option<Self>> {
        StateDir::open(state_dir)?.map_or(Ok(None), |state_dir| Self::read(&state_dir))
    }

    /// Like [`RunFile::find`], for an opened state directory.
    pub(crate) fn read(state_dir: &StateDir) -> Result<Option<Self>> {
        let Some(file) = state_dir.read(FILE, BYTES_MAX)? else { return Ok(None) };
        let run = serde_json::from_slice(&file.bytes.unwrap_or_default());
        let run: Self = run.with_context(|| format!("{} is invalid", state_dir.path_of(FILE).display()))?;
        Ok((start_time(run.pid) == Some(run.start)).then_some(run))
    }

    /// The last peer with this state directory, whether it still runs or not.
    pub(crate) fn last(state_dir: &StateDir) -> Option<Self> {
        let read = |name| serde_json::from_slice(&state_dir.read(name, BYTES_MAX).ok()??.bytes?).ok();
        read(FILE).or_else(|| read(SPARE_FILE))
    }

    /// Opens a pidfd, which never refers to another process, even if the pid is reused. `None`: the process has ended.
    pub(crate) fn process(&self) -> Option<rustix::fd::OwnedFd> {
        let handle = pidfd_open(Pid::from_raw(self.pid)?, PidfdFlags::empty()).ok()?;
        (start_time(self.pid) == Some(self.start)).then_some(handle)
    }
}

/// Renames the run file to [`SPARE_FILE`] when dropped.
#[derive(Debug)]
pub(crate) struct RunFileGuard(StateDir);

impl Drop for RunFileGuard {
    fn drop(&mut self) {
        // If this fails, `RunFile::read` ignores the file later, because the process in it has ended.
        let _ = self.0.rename(FILE, SPARE_FILE);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_run_file_counts_only_while_its_process_runs() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(RunFile::find(dir.path()).expect("no file is no error"), None);
        let address = Some(SocketAddr::from(([127, 0, 0, 1], 4040)));
        let state_dir = StateDir::create(dir.path()).expect("a directory of this user");
        let guard = RunFile::write(state_dir, address, false, RunSettings::default()).expect("writes");
        let run = RunFile::find(dir.path()).expect("reads").expect("this process runs");
        assert_eq!((run.http_addr, run.process().is_some()), (address, true));

        let reused = RunFile { start: run.start + 1, ..run };
        let path = dir.path().join(FILE);
        fs::write(&path, serde_json::to_vec(&reused).expect("plain data")).expect("writes");
        assert_eq!(RunFile::find(dir.path()).expect("reads"), None, "another process has the pid now");
        assert!(reused.process().is_none());

        fs::write(&path, b"{").expect("writes");
        assert!(RunFile::find(dir.path()).is_err());
        drop(guard);
        assert_eq!(RunFile::find(dir.path()).expect("the guard renamed the file"), None);
    }

    #[test]
    fn a_run_file_that_another_user_may_have_written_is_an_error() {
        let dir = tempfile::tempdir().expect("a directory");
        let state_dir = StateDir::create(dir.path()).expect("a directory of this user");
        let _guard = RunFile::write(state_dir, None, true, RunSettings::default()).expect("writes");
        fs::set_permissions(dir.path(), Permissions::from_mode(0o777)).expect("the owner may change the mode");
        let error = RunFile::find(dir.path()).expect_err("others can write to the directory");
        assert!(error.to_string().contains("chmod go-w"), "{error}");
    }
}
