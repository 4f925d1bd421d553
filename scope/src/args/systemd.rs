//! The flags of `scope install` and `scope uninstall`.

use std::path::PathBuf;

use clap::Args;
use ipnet::IpNet;
use node::discovery::PeerAddress;

use super::hosted::service::ServiceHostArgs;
use super::launch::web_page::network;

/// Flags of `scope install`.
#[derive(Debug, Args)]
pub(crate) struct InstallArgs {
    /// Other hosts that run scope, as for `scope launch`
    #[arg(value_name = "PEER")]
    pub(crate) peers: Vec<PeerAddress>,

    /// File that contains the secret of the mesh: `join.secret` from `scope secret new DIR`
    ///
    /// The service reads it at each start, so the file must stay where it is.
    #[arg(long, value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,

    /// Public network or address that may join and see the map without a secret, as for `scope launch`
    #[arg(long, value_name = "CIDR", value_delimiter = ',', value_parser = network)]
    pub(crate) allow_from: Vec<IpNet>,

    /// Keep everything on this machine, as for `scope launch`
    #[arg(long)]
    pub(crate) local: bool,

    /// Only print the service, and change nothing
    #[arg(long, conflicts_with = "yes")]
    pub(crate) print: bool,

    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) service: ServiceHostArgs,
}

/// Flags of `scope uninstall`.
#[derive(Debug, Args)]
pub(crate) struct UninstallArgs {
    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,
}
