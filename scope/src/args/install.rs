//! The flags of `scope install` and `scope uninstall`.

use clap::{Arg, Args};

use super::LaunchArgs;

/// Hides most flags of `scope launch` in the help of another command that takes them all.
pub(super) fn hide_most(flag: Arg) -> Arg {
    let is_shown =
        ["peers", "secret_file", "public_url", "container", "print", "yes", "json"].contains(&flag.get_id().as_str());
    flag.hide(!is_shown).help_heading(None)
}

/// Flags of `scope install`.
#[derive(Debug, Args)]
pub(crate) struct InstallArgs {
    /// Only print the service and the new settings, and check them
    #[arg(long, conflicts_with = "yes")]
    pub(crate) print: bool,

    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) launch: LaunchArgs,
}

/// Flags of `scope uninstall`.
#[derive(Debug, Args)]
pub(crate) struct UninstallArgs {
    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) running: super::RunningPeerArgs,
}
