//! The connection of the peer on this host to a hosted service, as the commands describe it.

use std::time::Duration;

use anyhow::{Context, Result};
use api::client::LocalPeer;
use api::peers::{LocalPeerReport, MeshReport};
use api::printable::{REASON_COLUMNS_MAX, fitted};

use crate::client::local_peer::wait_mesh;
use crate::output::stdout::print_line;

/// Maximum time to wait for the result of the first attempt. If a firewall drops the packets, the attempt itself needs most of it.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);

/// The state of the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServiceConnection {
    /// Address of the service, ready to print.
    pub(crate) url: String,
    pub(crate) is_connected: bool,
    /// The problems of the peer, ready to print. They include the cause if the last attempt has failed.
    pub(crate) problems: Vec<String>,
}

impl ServiceConnection {
    /// `None` if the peer uses no service.
    pub(crate) fn of(report: &LocalPeerReport) -> Option<Self> {
        let service = report.service.as_ref()?;
        let printable = |text: &String| fitted(text, REASON_COLUMNS_MAX);
        let problems = report.problems.iter().map(printable).collect();
        Some(Self { url: printable(&service.url), is_connected: service.connected, problems })
    }

    /// Waits until a new peer is connected or has failed to connect, but at most for [`FIRST_ATTEMPT_TIMEOUT`].
    ///
    /// # Errors
    /// If the peer does not respond, or uses no service.
    pub(crate) async fn after_first_attempt(peer: &LocalPeer) -> Result<Self> {
        let has_result = |report: &MeshReport| {
            Self::of(&report.mesh).is_some_and(|connection| connection.is_connected || !connection.problems.is_empty())
        };
        Self::of(&wait_mesh(peer, FIRST_ATTEMPT_TIMEOUT, has_result).await?.mesh).context("the peer uses no service")
    }

    /// Prints whether the peer is connected, and its problems.
    pub(crate) fn print(&self) -> Result<()> {
        let url = &self.url;
        if self.is_connected {
            print_line(format_args!("Connected to the service at {url}."))?;
        } else {
            print_line(format_args!("Not connected to the service at {url}. The peer keeps trying."))?;
        }
        self.problems.iter().try_for_each(|problem| print_line(format_args!("  {problem}")))
    }
}
