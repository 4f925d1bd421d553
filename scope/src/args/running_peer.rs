//! The flag by which commands find the peer that runs on this host.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::Args;
use node::state_dir::{StateDir, StateDirError};
use rustix::fs::{Mode, OFlags, open};
use rustix::io::Errno;

use crate::run_file::RunFile;

/// The state directory of root's peer.
pub(crate) const SYSTEM_STATE_DIR: &str = "/var/lib/scope";

/// The state directory of root's peer if the file system of [`SYSTEM_STATE_DIR`] is read-only. The content of this
/// directory is lost when the host restarts.
const VOLATILE_STATE_DIR: &str = "/run/scope";

/// The flag `--state-dir`.
#[derive(Debug, Clone, Args)]
pub(crate) struct RunningPeerArgs {
    /// Directory for the peer's key and log [default: /var/lib/scope, or ~/.local/state/scope if not root]
    ///
    /// All other commands find the peer by this directory, so they need the same value as `scope launch`. Only you and root may
    /// have permission to write to it.
    #[arg(long, value_name = "DIR", env = "SCOPE_STATE_DIR")]
    state_dir: Option<PathBuf>,
}

impl RunningPeerArgs {
    /// The state directory: from the command line, else the default of this user.
    ///
    /// # Errors
    /// If none is given and the user has no home directory.
    pub(crate) fn state_dir(&self) -> Result<PathBuf> {
        let given = self.state_dir.clone().or_else(default_state_dir);
        given.context("this user has no home directory: choose a state directory with --state-dir")
    }

    /// Opens the state directory for a new peer. Creates it if it is missing.
    ///
    /// # Errors
    /// If it cannot be written, or if another user could change it.
    pub(crate) fn create_state_dir(&self) -> Result<StateDir> {
        match StateDir::create(&self.state_dir()?) {
            Err(error @ StateDirError::Io { .. }) => {
                Err(error).context("a peer needs a directory for its key; --state-dir chooses another one")
            }
            created => Ok(created?),
        }
    }

    /// The flag for another peer, whose state directory is `name` in the state directory of this one.
    pub(crate) fn inside(&self, name: &str) -> Result<Self> {
        Ok(Self { state_dir: Some(self.state_dir()?.join(name)) })
    }

    /// Whether the peer loses its state directory when the host restarts, because no other place was writable.
    pub(crate) fn is_volatile(&self) -> bool {
        self.state_dir().is_ok_and(|dir| self.state_dir.is_none() && dir == Path::new(VOLATILE_STATE_DIR))
    }

    /// The state directory of a peer in a container. Such a peer always runs as root.
    pub(crate) fn state_dir_of_root(&self) -> PathBuf {
        self.state_dir.clone().unwrap_or_else(|| SYSTEM_STATE_DIR.into())
    }

    /// The command line of the subcommand `name` for the peer with this state directory. Messages tell the user to run it.
    pub(crate) fn command(&self, name: &str) -> String {
        match &self.state_dir {
            Some(state_dir) => format!("scope {name} --state-dir {}", state_dir.display()),
            None => format!("scope {name}"),
        }
    }

    /// Finds the running peer by its run file.
    ///
    /// # Errors
    /// If no peer runs, if this user has no permission to read the run file, or if another user may have written it.
    pub(crate) fn find(&self) -> Result<RunFile> {
        let state_dir = self.state_dir()?;
        let is_root = rustix::process::geteuid().is_root();
        match RunFile::find(&state_dir) {
            Ok(Some(run)) => Ok(run),
            Ok(None) if !is_root && self.state_dir.is_none() => {
                bail!("you have not started scope; if root has started it, use `sudo scope`")
            }
            Ok(None) => bail!(
                "no peer runs with state directory {}: use `scope launch` or `scope open`, or set another --state-dir",
                state_dir.display()
            ),
            Err(error) => match error.root_cause().downcast_ref::<std::io::Error>().map(std::io::Error::kind) {
                Some(ErrorKind::PermissionDenied) => {
                    bail!("no permission to read {}: use `sudo scope`", state_dir.display())
                }
                _ => Err(error.context("cannot find the running peer")),
            },
        }
    }
}

pub(crate) fn default_state_dir() -> Option<PathBuf> {
    if rustix::process::geteuid().is_root() {
        let [system, volatile] = [SYSTEM_STATE_DIR, VOLATILE_STATE_DIR].map(Path::new);
        // A disk can become read-only while its peer runs. Commands must still find that peer.
        let has_peer = matches!(RunFile::find(system), Ok(Some(_)));
        let is_volatile = !has_peer && is_read_only(system) && !is_read_only(volatile);
        return Some(if is_volatile { volatile } else { system }.into());
    }
    user_state_dir("scope")
}

/// The directory `name` in the place for the state of this user's programs. `None` if the user has no home directory.
pub(super) fn user_state_dir(name: &str) -> Option<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let home = || std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".local/state"));
    state.or_else(home).map(|state| state.join(name))
}

/// Whether the file system of `path` is read-only. If `path` does not exist, this checks the closest existing directory above it.
pub(crate) fn is_read_only(path: &Path) -> bool {
    // After an error of the disk, ext4 can refuse all writes although its mount has no flag for this. So this tries to create a file
    // without a name, which disappears at once.
    let create = |directory| open(directory, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty());
    path.ancestors().find(|part| part.is_dir()).is_some_and(|directory| matches!(create(directory), Err(Errno::ROFS)))
}
