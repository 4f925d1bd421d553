//! Reads files that contain a secret or a key. Errors do not contain the path, so the caller has to add it.

use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::str::FromStr;

use anyhow::{Result, ensure};
use node::secret::{OperatorKey, OperatorPublicKey};
use node::service::ServiceToken;
use secrets::masked;
use tracing::warn;

/// Maximum number of bytes that are read from a file.
pub(crate) const BYTES_MAX: u64 = 4096;

/// Reads a secret that all hosts have: the secret of a mesh, or a service token. Logs a warning if other users can read the file.
pub(crate) fn shared_secret<Secret>(path: &Path) -> Result<Secret>
where
    Secret: FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    let (text, mode) = read(path)?;
    if is_readable_by_others(mode) {
        warn!(file = %path.display(), mode = format!("{mode:04o}"), "others can read the secret: run chmod 600");
    }
    Ok(text.parse()?)
}

/// Whether this is a regular file with a service token. Other files, such as pipes, can be read only once.
pub(crate) fn has_service_token(path: &Path) -> bool {
    path.is_file() && read(path).is_ok_and(|(text, _)| text.parse::<ServiceToken>().is_ok())
}

/// Reads an operator key.
///
/// # Errors
/// If the file cannot be read, contains no operator key, or if other users can read it.
pub(crate) fn operator_key(path: &Path) -> Result<OperatorKey> {
    let (text, mode) = read(path)?;
    let key = text.parse()?;
    ensure!(
        !is_readable_by_others(mode),
        "other users can read the key (mode {mode:04o}), and could control all hosts: run `chmod 600 {}`",
        path.display()
    );
    Ok(key)
}

/// Reads the public half of an operator key.
pub(crate) fn public_key(path: &Path) -> Result<OperatorPublicKey> {
    Ok(read(path)?.0.parse()?)
}

/// A path for an error message. People sometimes give a secret where a path is expected, so secrets are masked.
pub(crate) fn shown(path: &Path) -> String {
    masked(&path.to_string_lossy()).into_owned()
}

pub(crate) fn is_readable_by_others(mode: u32) -> bool {
    mode & 0o077 != 0
}

/// The text of a file, and its permission bits.
fn read(path: &Path) -> std::io::Result<(String, u32)> {
    let file = File::open(path)?;
    let mode = file.metadata()?.permissions().mode() & 0o7777;
    let mut text = String::new();
    file.take(BYTES_MAX).read_to_string(&mut text)?;
    Ok((text, mode))
}
