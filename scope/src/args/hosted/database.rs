//! The flags by which `scope serve` and `scope tenant` find the database of the service.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use accounts::Database;
use anyhow::{Context, Result, bail};
use clap::Args;
use node::state_dir::{StateDir, StateDirError};
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

use crate::args::running_peer::user_state_dir;

/// The state directory of a service that root or the systemd unit runs.
const SYSTEM_STATE_DIR: &str = "/var/lib/scope-service";

/// The file of SQLite in the state directory.
const DATABASE_FILE: &str = "service.db";

/// The flags `--state-dir` and `--database`.
#[derive(Clone, Args)]
pub(crate) struct DatabaseArgs {
    /// Directory of the service [default: /var/lib/scope-service, or ~/.local/state/scope-service if not root]
    ///
    /// Without --database, it contains all tenants and their secrets, in the SQLite file `service.db`. `scope serve` and
    /// `scope tenant` need the same value.
    #[arg(long, value_name = "DIR", env = "SCOPE_SERVICE_STATE_DIR", global = true)]
    state_dir: Option<PathBuf>,

    /// Use PostgreSQL instead of the file in the state directory: postgres://USER:PASSWORD@HOST/DATABASE
    ///
    /// Other users of this machine can see flags, so give the password in the environment or in ~/.pgpass. Add
    /// `?sslmode=verify-full` to require TLS with a valid certificate.
    #[arg(long, value_name = "URL", env = "SCOPE_DATABASE", hide_env_values = true, global = true)]
    database: Option<String>,
}

impl DatabaseArgs {
    /// Opens the state directory. Creates it if it is missing.
    ///
    /// # Errors
    /// If it cannot be created, or if another user could change it.
    pub(crate) fn state_dir(&self) -> Result<StateDir> {
        match StateDir::create(&self.state_path()?) {
            Err(error @ StateDirError::Io { .. }) => {
                Err(error).context("the service needs a state directory; --state-dir chooses another one")
            }
            created => Ok(created?),
        }
    }

    /// The database, which need not exist yet. For SQLite, this creates the state directory.
    ///
    /// # Errors
    /// As [`Self::state_dir`].
    pub(crate) fn database(&self) -> Result<Database> {
        match self.postgres() {
            Some(postgres) => Ok(postgres),
            None => Ok(Database::Sqlite(self.state_dir()?.path_of(DATABASE_FILE))),
        }
    }

    /// Like [`Self::database`], but creates nothing.
    ///
    /// # Errors
    /// Also if the file of SQLite is missing.
    pub(crate) fn existing_database(&self) -> Result<Database> {
        if let Some(postgres) = self.postgres() {
            return Ok(postgres);
        }
        let file = self.state_path()?.join(DATABASE_FILE);
        match file.symlink_metadata().map_err(|error| error.kind()) {
            Err(ErrorKind::NotFound) => bail!(
                "the database {} does not exist: give the same --state-dir or --database as to `scope serve`, and run \
                 this as the same user",
                file.display()
            ),
            Err(ErrorKind::PermissionDenied) => {
                bail!("no permission to read {}: run this as the same user as `scope serve`", file.display())
            }
            _ => self.database(),
        }
    }

    /// If root uses the database of the systemd unit, changes to the user of the unit. As root, this process would follow the links of
    /// that user, and create files that the service cannot open.
    ///
    /// Call this before other threads are started, because the kernel changes only the calling thread.
    pub(crate) fn become_owner(&self) -> Result<()> {
        if !geteuid().is_root() || self.postgres().is_some() || self.state_path()? != Path::new(SYSTEM_STATE_DIR) {
            return Ok(());
        }
        let Some((user, group)) = system_owner().filter(|(user, _)| !user.is_root()) else { return Ok(()) };
        let changed = set_thread_groups(&[]).and_then(|()| set_thread_gid(group)).and_then(|()| set_thread_uid(user));
        changed.with_context(|| format!("cannot change to the owner of {SYSTEM_STATE_DIR}: run this as that user"))
    }

    /// An empty variable counts as not set.
    fn postgres(&self) -> Option<Database> {
        self.database.clone().filter(|url| !url.is_empty()).map(Database::Postgres)
    }

    fn state_path(&self) -> Result<PathBuf> {
        let default = || match geteuid().is_root() || system_owner().is_some_and(|(user, _)| user == geteuid()) {
            true => Some(SYSTEM_STATE_DIR.into()),
            false => user_state_dir("scope-service"),
        };
        let path = self.state_dir.clone().or_else(default);
        path.context("this user has no home directory: choose a state directory with --state-dir")
    }
}

/// The owner of [`SYSTEM_STATE_DIR`], if it exists.
fn system_owner() -> Option<(Uid, Gid)> {
    let directory = fs::metadata(SYSTEM_STATE_DIR).ok()?;
    Some((Uid::from_raw(directory.uid()), Gid::from_raw(directory.gid())))
}

impl fmt::Debug for DatabaseArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DatabaseArgs").field("state_dir", &self.state_dir).field("database", &self.postgres()).finish()
    }
}
