//! What `scope launch` prints when the web page of its peer can be opened.

use std::io::{self, IsTerminal as _};
use std::net::SocketAddr;

use access::Role;
use anyhow::Result;
use api::client::LocalPeer;
use node::map_address::urls;
use node::probe::host::is_in_container;

use crate::args::{LaunchArgs, TOKEN_DURATION};
use crate::auth::login::{login_links, new_login};
use crate::client::local_peer;
use crate::output::stdout::print_line;

/// The people who can see the map, and the ways to log in.
#[derive(Clone, Debug)]
pub(super) struct PageAnnouncement {
    /// Whether people see the map without a token.
    is_public: bool,
    /// See [`audience`].
    audience: Vec<String>,
    /// The most that a token allows on this host.
    limit: Role,
    /// The command that creates new links.
    login_command: String,
    public_url: Option<String>,
}

impl PageAnnouncement {
    pub(super) fn new(launch: &LaunchArgs) -> Self {
        Self {
            is_public: launch.control.view_without_login
                || !(launch.mesh.has_secret() || launch.control.sign_on.is_on()),
            audience: audience(launch),
            limit: launch.control.controls,
            public_url: launch.public_url().map(ToString::to_string),
            login_command: format!("sudo {}", launch.running.command("login")),
        }
    }

    /// Prints the URLs of the map, and who can see it.
    pub(super) fn print_urls(&self, address: SocketAddr) -> Result<()> {
        print_line("Open the map in a browser:")?;
        self.public_url.iter().chain(&urls(address)).try_for_each(|url| print_line(format_args!("  {url}")))?;
        self.audience.iter().try_for_each(print_line)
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
        let lines = login_links(
            peer,
            address,
            self.public_url.clone(),
            &new_login(self.limit, TOKEN_DURATION, peer.person.clone())?,
        )
        .await?;
        print_line(format_args!(
            "To {purpose}, log in with a link. Each works once, within 24 hours; `{command}` prints new ones:"
        ))?;
        lines.iter().try_for_each(print_line)
    }
}

/// The lines that say which other machines get the map without a token or a secret.
fn audience(launch: &LaunchArgs) -> Vec<String> {
    const SEES: &str = "sees the map and all command lines";
    let mut lines = Vec::new();
    let mut page = (!launch.http_addr.ip().is_loopback()).then(|| "this port".to_owned());
    if let Some(port) = page.take_if(|_| launch.control.view_without_login) {
        lines.push(format!("Everyone who can reach {port} {SEES}, because of --view-without-login."));
    }
    if launch.mesh.has_secret() {
        return lines;
    }
    let mesh = launch.mesh.reachable_port().map(|port| format!("the mesh port {port}"));
    let ports = page.into_iter().chain(mesh).collect::<Vec<_>>().join(" or ");
    if !ports.is_empty() {
        lines.extend([
            format!("Everyone with a private or allowed address who can reach {ports} {SEES}."),
            "To prevent it, use `scope launch --local`, or secure the mesh with `sudo scope init`.".to_owned(),
            "Public addresses are refused unless you name or allow them: `scope launch PEER`, `scope launch --allow-from CIDR`.".to_owned(),
        ]);
    } else if !launch.peers.is_empty() {
        lines.push(format!("Everyone whom the other peers admit {SEES}."));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_message_names_each_way_to_the_map() {
        let cases = [
            ("", Some("private or allowed address who can reach this port or the mesh port 4030 sees")),
            ("--http-addr=127.0.0.1:4040", Some("private or allowed address who can reach the mesh port 4030 sees")),
            ("--mesh-addr=::1", Some("private or allowed address who can reach this port sees")),
            ("--http-addr=127.0.0.1:4040 --mesh-addr=::1 db1", Some("the other peers")),
            ("--secret=x --view-without-login", Some("Everyone who can reach this port")),
            ("--secret=x", None),
            ("--local --http-addr=:80", None),
        ];
        for (flags, want) in cases {
            let arguments: Vec<_> = flags.split_whitespace().map(str::to_owned).collect();
            let text = audience(&LaunchArgs::from_arguments(&arguments).expect("valid flags")).concat();
            assert!(want.map_or(text.is_empty(), |want| text.contains(want)), "{flags}: {text}");
        }
    }
}
