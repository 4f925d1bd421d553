//! The variables of the settings file that have no flag, such as `HTTPS_PROXY`, `SSL_CERT_FILE` and `SCOPE_LOG`.
//!
//! Libraries read them from the environment, where systemd puts them for the service. In all other cases, the program replaces
//! itself once by a run that has them.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::SettingsFile;
use super::setting::flags_by_variable;

/// This variable lists the variables that came from the file, with spaces between them.
const ADDED: &str = "_SCOPE_VARIABLES_OF_FILE";

/// Returns only if the environment needs no further variables, or with the error of `execve`.
pub(crate) fn apply(file: &SettingsFile, command_line: &[OsString]) -> Result<()> {
    let flags = flags_by_variable();
    let mut missing = file.variables();
    missing.retain(|name, _| !flags.contains_key(*name) && env::var_os(name).is_none());
    if missing.is_empty() || env::var_os(ADDED).is_some() {
        return Ok(());
    }
    let mut command = Command::new(env::current_exe().context("cannot find this program")?);
    command.arg0(&command_line[0]).args(&command_line[1..]);
    command.env(ADDED, Vec::from_iter(missing.keys().copied()).join(" ")).envs(missing);
    Err(command.exec()).with_context(|| format!("cannot apply the variables in {}", file.path.display()))
}

/// Removes what [`apply`] has added from a command with the environment of a peer, so that the command reads the file again.
pub(crate) fn remove_from(command: &mut Command) {
    let added = command.get_envs().find(|(name, _)| *name == ADDED).and_then(|(_, names)| names?.to_str());
    let added = added.unwrap_or_default().to_owned();
    for name in added.split_whitespace().chain([ADDED]) {
        command.env_remove(name);
    }
}
