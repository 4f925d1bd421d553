//! What `scope launch` prints on a host of a hosted service.

use access::Role;
use anyhow::Result;
use api::client::LocalPeer;

use crate::args::LaunchArgs;
use crate::client::service_connection::ServiceConnection;
use crate::output::stdout::print_line;

/// The settings for redaction and for controls.
#[derive(Clone, Debug)]
pub(super) struct ServiceAnnouncement {
    /// The value of `--service-redact`.
    redacted: Option<String>,
    has_operator: bool,
    /// The most that an operator can do on this host.
    limit: Role,
}

impl ServiceAnnouncement {
    pub(super) fn new(launch: &LaunchArgs) -> Self {
        let service = &launch.service;
        Self { redacted: service.redacted(), has_operator: service.has_operator(), limit: launch.control.controls }
    }

    /// Prints the settings at once, and then the result of the first attempt to connect.
    pub(super) async fn print(&self, peer: &LocalPeer) -> Result<()> {
        print_line("This host reports to a hosted service, which shows the map. It has no page and opens no port.")?;
        match &self.redacted {
            Some(redacted) => print_line(format_args!("These texts do not leave this host: {redacted}."))?,
            None => print_line(
                "The reports include variables, command lines and labels, with secrets masked; --service-redact removes them.",
            )?,
        }
        match (self.has_operator, self.limit) {
            (_, Role::View) => print_line("Controls are switched off.")?,
            (false, _) => print_line("No other machine can control this host; --operator allows it for your own key.")?,
            (true, limit) => print_line(format_args!(
                "People with the operator key can control this host with `scope open`, up to the role {limit}."
            ))?,
        }
        ServiceConnection::after_first_attempt(peer).await?.print()
    }
}
