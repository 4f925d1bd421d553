//! The flags of `scope launch` for the addresses and proxies of the web page.

use std::net::IpAddr;

use clap::Args;
use ipnet::IpNet;
use node::EmbedOrigin;

use super::host_name;

/// Flags that say under which names the web page responds, which sites may embed it, and which proxies are in front of it.
#[derive(Debug, Args)]
#[command(next_help_heading = "Access to the web page")]
pub(crate) struct AccessArgs {
    /// Another name under which people open the web page; can be given several times
    ///
    /// The page always responds under IP addresses, `localhost`, the names of this machine, the names of the peers and
    /// the DNS name of the mesh. It refuses other names, so that web pages on the Internet cannot read the map.
    #[arg(long, value_name = "NAME", env = "SCOPE_ALLOW_HOST", value_delimiter = ',', value_parser = host_name)]
    pub(crate) allow_host: Vec<String>,

    /// Site that may show the web page in a frame, for example `https://wiki.example.org`; can be given several times
    ///
    /// Without this flag, browsers refuse to show the page in a frame. A page in a frame has no controls. It needs a token
    /// like any other page: `scope login --role view` creates a link.
    #[arg(long, value_name = "ORIGIN", env = "SCOPE_ALLOW_EMBED", value_delimiter = ',')]
    pub(crate) allow_embed: Vec<EmbedOrigin>,

    /// Network of a reverse proxy in front of the web page, for example 10.0.0.0/24; can be given several times
    ///
    /// scope limits how many connections a client can have, and identifies a client by its address. Behind a proxy, all
    /// clients have the address of the proxy. So for requests from a trusted proxy, scope uses the address in the
    /// header X-Forwarded-For or Forwarded. Proxies on this machine are always trusted, unless they run in a container
    /// with its own network.
    #[arg(long, value_name = "CIDR", env = "SCOPE_TRUSTED_PROXY", value_delimiter = ',', value_parser = network)]
    pub(crate) trusted_proxy: Vec<IpNet>,
}

/// Parses a network. An address alone is a network with one address.
pub(crate) fn network(text: &str) -> std::result::Result<IpNet, String> {
    let alone = || text.parse::<IpAddr>().map(IpNet::from);
    text.parse().or_else(|_| alone()).map_err(|_| "give a network, as in `10.0.0.0/24`, or an address".to_owned())
}
