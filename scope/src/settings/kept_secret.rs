//! A peer keeps a copy of its secret in its state directory. Otherwise a forgotten flag or a mistyped variable would take the host out
//! of its mesh, and show its map to everybody. Only `--no-secret` removes the copy.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use node::secret::ClusterSecret;
use node::state_dir::{StateDir, StateDirError};

use crate::args::LaunchArgs;
use crate::run_file::RunFile;
use crate::secret_file;

const FILE: &str = "kept.secret";

/// Gives the peer the secret of its last start, unless the settings say where it belongs. Returns the file of that secret.
///
/// # Errors
/// If the peer was protected at its last start, and cannot be now.
pub(crate) fn restore(launch: &mut LaunchArgs) -> Result<Option<PathBuf>> {
    if launch.mesh.has_secret()
        || launch.mesh.no_secret
        || launch.service.connection.has_token()
        || launch.demo.is_some()
    {
        return Ok(None);
    }
    // The peer cannot start with a directory that it cannot open, and says why.
    let Ok(Some(state_dir)) = StateDir::open(&launch.running.state_dir()?) else { return Ok(None) };
    let last_run = RunFile::last(&state_dir);
    let kept = Some(state_dir.path_of(FILE)).filter(|file| !matches!(file.try_exists(), Ok(false)));
    // A peer on a full disk has kept no copy.
    let named = || last_run.as_ref()?.settings.arguments.iter().find_map(|word| word.strip_prefix("--secret-file="));
    let Some(file) = kept.or_else(|| named().map(PathBuf::from)) else {
        ensure!(
            last_run.iter().flat_map(|run| &run.settings.origins).all(|setting| setting.variable != super::SECRET),
            "this host has had a secret: give it again, or --no-secret to show its map to the network"
        );
        ensure!(
            last_run.is_none_or(|run| run.http_addr.is_some()),
            "this host reports to a hosted service: give it --service-token-file again, or --no-secret to show its map to the network"
        );
        return Ok(None);
    };
    ensure!(
        !matches!(file.try_exists(), Ok(false)),
        "the secret of this host was in {}, which is gone: give it --secret-file, or --no-secret to show its map to the network",
        file.display()
    );
    launch.mesh.secret_file = Some(file.clone());
    Ok(Some(file))
}

/// The secret of the last start of the peer with this state directory.
pub(crate) fn read(state_dir: &Path) -> Option<ClusterSecret> {
    secret_file::shared_secret(&state_dir.join(FILE)).ok()
}

/// Stores the secret of a peer that has started, or removes the copy if it has none.
pub(crate) fn store(state_dir: &StateDir, secret: Option<&ClusterSecret>) -> Result<(), StateDirError> {
    match secret {
        Some(secret) => state_dir.write_or_overwrite(FILE, secret.reveal().as_bytes()),
        None => state_dir.remove(FILE),
    }
}
