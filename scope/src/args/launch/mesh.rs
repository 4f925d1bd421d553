//! The flags of `scope launch` for the connections between peers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::Args;
use ipnet::IpNet;
use node::UntrustedAddresses;
use node::discovery::dns::{self, MeshName};
use node::discovery::{self, MESH_PORT, PeerAddress, TsigKey};
use node::secret::ClusterSecret;

use super::web_page::network;
use crate::secret_file;

/// Flags for the connections between peers.
#[derive(Debug, Args)]
#[command(next_help_heading = "Mesh")]
pub(crate) struct MeshArgs {
    /// Address and port for connections from other peers; can be given several times
    ///
    /// If all addresses are loopback addresses, this implies --no-dns.
    #[arg(long, value_name = "ADDR:PORT", env = "SCOPE_MESH_ADDR", value_delimiter = ',', default_values_t = [
        SocketAddr::from((Ipv4Addr::UNSPECIFIED, MESH_PORT)),
        SocketAddr::from((Ipv6Addr::UNSPECIFIED, MESH_PORT)),
    ], value_parser = mesh_addr)]
    pub(crate) mesh_addr: Vec<SocketAddr>,

    /// Address at which other peers reach this one through a forwarded port; can be given several times
    ///
    /// Peers try this address first. It is needed only if this host does not have the address itself, for example behind a router.
    #[arg(long, value_name = "ADDR:PORT", env = "SCOPE_ADVERTISE_ADDR", value_delimiter = ',', value_parser = advertised_addr)]
    pub(crate) advertise_addr: Vec<SocketAddr>,

    /// Public network or address that may join and see the map without a secret; can be given several times
    ///
    /// Without a secret, scope admits only private addresses, the IPv6 network of its LAN, and each PEER. Other addresses
    /// cannot join, are not dialled, and need a token for the web page. With a secret, this flag has no effect.
    #[arg(long, value_name = "CIDR", env = "SCOPE_ALLOW_FROM", value_delimiter = ',', value_parser = network)]
    allow_from: Vec<IpNet>,

    /// Secret from `scope secret new`: only peers with the same secret can connect
    ///
    /// People then need a token to see the map, unless --view-without-login is given. Other users of this host can read
    /// the command line, so --secret-file or $SCOPE_SECRET is safer.
    // clap does not parse the secret, because clap's error message for an invalid value contains the value.
    #[arg(long, value_name = "SECRET", env = "SCOPE_SECRET", hide_env_values = true, conflicts_with = "secret_file")]
    secret: Option<String>,

    /// File that contains the secret: `join.secret` from `scope init` or `scope secret new DIR`
    #[arg(long, value_name = "FILE", env = "SCOPE_SECRET_FILE")]
    pub(crate) secret_file: Option<PathBuf>,

    /// Forget the secret of this host, and show its map to the network again
    ///
    /// Without this flag, a peer keeps the secret of its last start.
    #[arg(long, env = "SCOPE_NO_SECRET")]
    pub(crate) no_secret: bool,

    /// DNS name that leads to the peers
    ///
    /// scope connects to all addresses of this name, so you do not have to give a PEER.
    #[arg(long, value_name = "NAME", env = "SCOPE_DNS_NAME", default_value_t)]
    dns_name: MeshName,

    /// DNS server for look-ups and registration [default: the system's resolver; for registration, the zone's primary
    /// server]
    #[arg(long, value_name = "ADDR[:PORT]", env = "SCOPE_DNS_SERVER", value_parser = dns_server)]
    dns_server: Option<SocketAddr>,

    /// File with the TSIG key to register this peer under the DNS name (RFC 2136); `tsig-keygen` creates such a file
    #[arg(long, value_name = "FILE", env = "SCOPE_DNS_UPDATE_KEY_FILE")]
    pub(super) dns_update_key_file: Option<PathBuf>,

    /// Do not search for peers in DNS, and do not register this peer there
    #[arg(long, env = "SCOPE_NO_DNS")]
    no_dns: bool,
}

impl MeshArgs {
    /// The DNS name that leads to the peers.
    pub(crate) fn dns_name(&self) -> &MeshName {
        &self.dns_name
    }

    /// Opens no port for other peers, and searches for none.
    pub(super) fn isolate(&mut self) {
        self.mesh_addr.clear();
        self.advertise_addr.clear();
    }

    pub(crate) fn remove_secret(&mut self) {
        (self.secret, self.secret_file) = (None, None);
    }

    /// A port at which other machines can connect to the peer. `None` if it listens only on loopback addresses, or not at all.
    pub(crate) fn reachable_port(&self) -> Option<u16> {
        self.mesh_addr.iter().find(|address| !address.ip().to_canonical().is_loopback()).map(SocketAddr::port)
    }

    /// Whether a secret is given, valid or not.
    pub(crate) fn has_secret(&self) -> bool {
        self.secret.is_some() || self.secret_file.is_some()
    }

    /// The addresses that the peer refuses. With a secret there are none.
    pub(crate) fn untrusted(&self) -> UntrustedAddresses {
        if self.has_secret() {
            UntrustedAddresses::default()
        } else {
            UntrustedAddresses::public_except(self.allow_from.clone())
        }
    }

    /// The text of `--secret` or `$SCOPE_SECRET`, valid or not.
    pub(crate) fn secret_text(&self) -> Option<&str> {
        self.secret.as_deref()
    }

    /// The secret from the command line, the environment or the file. `None`: the mesh is open.
    ///
    /// # Errors
    /// If the file cannot be read, or the text is not a secret.
    pub(crate) fn secret(&self) -> Result<Option<ClusterSecret>> {
        let Some(path) = &self.secret_file else {
            return self.secret.as_deref().map(str::parse).transpose().context("--secret or $SCOPE_SECRET");
        };
        ensure!(
            !secret_file::has_service_token(path),
            "{} contains a service token: use --service-token-file",
            path.display()
        );
        secret_file::shared_secret(path).with_context(|| format!("--secret-file {}", path.display())).map(Some)
    }

    /// The configuration of discovery: the addresses in `peers`, and the settings for DNS unless `--no-dns` is given or implied.
    /// `id` identifies this peer in weaveDNS.
    ///
    /// # Errors
    /// If the key file cannot be read or contains no key.
    pub(crate) fn discovery(&self, peers: Vec<PeerAddress>, id: String) -> Result<discovery::Config> {
        if self.no_dns || self.reachable_port().is_none() {
            return Ok(discovery::Config { peers, dns: None });
        }
        let update_key = match &self.dns_update_key_file {
            Some(path) => Some(TsigKey::read(path).context("--dns-update-key-file")?),
            None => None,
        };
        let config = dns::Config {
            name: self.dns_name.clone(),
            server: self.dns_server,
            update_key,
            port: self.mesh_addr.first().map_or(MESH_PORT, SocketAddr::port),
            ..dns::Config::new(id)
        };
        Ok(discovery::Config { peers, dns: Some(config) })
    }
}

/// Parses an address. The default port is [`MESH_PORT`].
fn mesh_addr(text: &str) -> std::result::Result<SocketAddr, String> {
    address(text, MESH_PORT)
        .ok_or_else(|| "give an address, as in `10.0.0.2`, `10.0.0.2:4030` or `[::]:4030`".to_owned())
}

/// Parses an address that others can dial.
fn advertised_addr(text: &str) -> std::result::Result<SocketAddr, String> {
    let address = address(text, MESH_PORT).filter(|address| !address.ip().is_unspecified() && address.port() != 0);
    address
        .ok_or_else(|| "give the address that other hosts dial, as in `203.0.113.7` or `203.0.113.7:14030`".to_owned())
}

/// Parses an address. The default port is 53.
fn dns_server(text: &str) -> std::result::Result<SocketAddr, String> {
    address(text, 53).ok_or_else(|| "give an address, as in `10.0.0.53` or `10.0.0.53:5353`".to_owned())
}

fn address(text: &str, port: u16) -> Option<SocketAddr> {
    let alone = || text.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().ok();
    text.parse().ok().or_else(|| Some(SocketAddr::new(alone()?, port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mesh_addresses_may_omit_the_port() {
        let cases = [
            ("10.0.0.2", Some("10.0.0.2:4030")),
            ("10.0.0.2:5030", Some("10.0.0.2:5030")),
            ("::1", Some("[::1]:4030")),
            ("[::]", Some("[::]:4030")),
            ("[::]:5030", Some("[::]:5030")),
            ("db1", None),
            ("", None),
        ];
        for (text, want) in cases {
            assert_eq!(mesh_addr(text).ok().map(|address| address.to_string()).as_deref(), want, "{text:?}");
        }
    }
}
