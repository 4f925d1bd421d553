//! The commands that start, install, check and stop the peer on this host.

pub(crate) mod announcement;
pub(crate) mod detach;
pub(crate) mod doctor;
pub(crate) mod host_names;
pub(crate) mod install;
pub(crate) mod launch;
pub(crate) mod notify;
pub(crate) mod peer_container;
pub(crate) mod restart;
pub(crate) mod sandboxed;
pub(crate) mod secure;
pub(crate) mod status;
pub(crate) mod stop;
pub(crate) mod systemd;
mod watchdog;

use anyhow::Result;

use crate::args::{LaunchArgs, SYSTEM_STATE_DIR};
use crate::output::stdout::print_notice;
use crate::settings::{self, SettingsFile, kept_secret};

/// For a command that starts the peer as another process: prints the warnings that would only be in its log, and returns the flags
/// that it will have.
pub(crate) fn prepare(mut launch: LaunchArgs, file: &SettingsFile) -> Result<LaunchArgs> {
    kept_secret::restore(&mut launch)?;
    for warning in warnings(&launch, file) {
        print_notice(&format!("Warning: {warning}"));
    }
    Ok(launch)
}

/// The probable mistakes in the settings.
fn warnings(launch: &LaunchArgs, file: &SettingsFile) -> Vec<String> {
    let mut warnings = settings::check::warnings(file);
    let is_open = !launch.mesh.has_secret() && launch.mesh.reachable_port().is_some() && launch.page().is_some();
    if is_open && launch.notifications.has_targets() {
        warnings.push(
            "without a secret, any container or machine of the private network can join and cause notifications: run `sudo scope init`".to_owned(),
        );
    }
    if is_open && !file.is_of_system() && kept_secret::read(SYSTEM_STATE_DIR.as_ref()).is_some() {
        warnings.push(
            "this host has a secret, but a peer with its own --state-dir does not use it: everybody on the network can see its map".to_owned(),
        );
    }
    warnings
}
