//! What `scope launch` prints when the web page of its peer can be opened.

use std::io::{self, IsTerminal as _};
use std::net::SocketAddr;

use access::Role;
use anyhow::Result;
use api::client::LocalPeer;
use node::probe::host::is_in_container;

use crate::args::{LaunchArgs, TOKEN_DURATION};
use crate::auth::login::{login_links, new_login};
use crate::client::local_peer;
use crate::client::map_address::urls;
use crate::output::stdout::print_line;

/// The people who can see the map, and the ways to log in.
#[derive(Clone, Debug)]
pub(super) struct PageAnnouncement {
    /// Whether people see the map without a token.
    is_public: bool,
    /// The most that a token allows on this host.
    limit: Role,
    /// The command that creates new links.
    login_command: String,
}

impl PageAnnouncement {
    pub(super) fn new(launch: &LaunchArgs) -> Self {
        Self {
            is_public: launch.control.view_without_login || !launch.mesh.has_secret(),
            limit: launch.control.controls,
            login_command: format!("sudo {}", launch.running.command("login")),
        }
    }

    /// Prints the URLs of the map, and a warning if everyone on other machines can open it.
    pub(super) fn print_urls(&self, address: SocketAddr) -> Result<()> {
        print_line("Open the map in a browser:")?;
        urls(address).iter().try_for_each(|url| print_line(format_args!("  {url}")))?;
        if self.is_public && !address.ip().is_loopback() {
            print_line(format_args!(
                "Everyone who can reach this port sees the map and all command lines; --http-addr 127.0.0.1:{} \
                 prevents it.",
                address.port()
            ))?;
        }
        Ok(())
    }

    /// Prints links with which people can log in. In these cases, prints only the command that creates links:
    /// - The output is no terminal, or this is a container. Then other people may read the output in a log.
    /// - This user has no access to the peer.
    pub(super) async fn print_logins(&self, peer: &LocalPeer, address: SocketAddr) -> Result<()> {
        let purpose = match (self.is_public, self.limit) {
            (true, Role::View) => return Ok(()),
            (true, _) => "control this host",
            (false, Role::View) => "see the map",
            (false, _) => "see the map and control this host",
        };
        let command = &self.login_command;
        if !io::stdout().is_terminal() || is_in_container() || !local_peer::is_accessible(peer) {
            return print_line(format_args!("To {purpose}, log in with a link from `{command}`."));
        }
        let lines = login_links(peer, address, &new_login(self.limit, TOKEN_DURATION, peer.person.clone())?).await?;
        print_line(format_args!(
            "To {purpose}, log in with a link. Each works once, within 24 hours; `{command}` prints new ones:"
        ))?;
        lines.iter().try_for_each(print_line)
    }
}
