//! Configuration of DNS: the name that all peers share, and the servers for lookups and registrations.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;

use hickory_client::proto::rr::Name;
use serde::{Deserialize, Serialize};
use serde_with::{As, DisplayFromStr};

use super::key_file::{KeyText, TsigKey};
use super::peer_address::{MESH_PORT, is_host_name};

/// The mesh's name if none is configured.
const DEFAULT_NAME: &str = "scope.weave.local";

/// Maximum length of a mesh's name. A DNS name has at most 253 bytes (RFC 1035 §2.3.4, without its length byte and root
/// byte), and [`dns_records`](super::dns_records) puts at most 40 bytes in front of the mesh's name. One byte stays unused.
const NAME_BYTES_MAX: usize = 253 - 41;

/// How peers find each other in DNS.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Config {
    /// The name that all peers are registered under.
    #[serde(with = "As::<DisplayFromStr>")]
    pub name: MeshName,
    /// The DNS server for lookups and updates. `None`: the system's resolver for lookups, and the zone's primary server
    /// for updates.
    pub server: Option<SocketAddr>,
    /// The key that signs updates. Without a key, this peer sends no updates, so only weaveDNS can register it.
    #[serde(with = "As::<Option<KeyText>>")]
    pub update_key: Option<TsigKey>,
    /// Access to weaveDNS. This peer is registered in weaveDNS. The mesh's name is looked up in weaveDNS if the lookup
    /// with `server` fails or is slow. `None`: weaveDNS is not used.
    pub weave: Option<WeaveConfig>,
    /// Port of peers whose IP address is known without a port. It is [`MESH_PORT`] by default. Change it only if all
    /// peers of the mesh listen on another port.
    pub port: u16,
}

/// Access to weaveDNS, the DNS server of Weave Net, on this host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WeaveConfig {
    /// The address at which weaveDNS answers DNS queries over TCP.
    pub dns: SocketAddr,
    /// The address of weaveDNS's HTTP API, which registers peers.
    pub http: SocketAddr,
    /// Id under which weaveDNS stores this peer, in place of the id of a container. The id must be unique, and must stay
    /// the same in each run. Characters other than letters, digits, `-` and `_` are left out.
    pub id: String,
}

/// The domain name of a mesh. Its length is limited, so that the longer names of the DNS records are valid too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MeshName(Name);

/// A text that is not a valid name for a mesh.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a valid name: use at most {NAME_BYTES_MAX} letters, digits, dots and dashes, e.g. `{DEFAULT_NAME}`"
)]
pub struct InvalidMeshName(String);

impl Config {
    /// The defaults: the name `scope.weave.local`, looked up with the system's resolver and then with weaveDNS. This
    /// peer is registered in weaveDNS as `id`, see [`WeaveConfig::id`].
    #[must_use]
    pub fn new(id: String) -> Config {
        Config {
            name: MeshName::default(),
            server: None,
            update_key: None,
            weave: Some(WeaveConfig::new(id)),
            port: MESH_PORT,
        }
    }
}

impl WeaveConfig {
    /// The default addresses of weaveDNS: DNS on Docker's default bridge, HTTP on the loopback interface.
    #[must_use]
    pub fn new(id: String) -> WeaveConfig {
        WeaveConfig {
            dns: SocketAddr::from((Ipv4Addr::new(172, 17, 0, 1), 53)),
            http: SocketAddr::from((Ipv4Addr::LOCALHOST, 6784)),
            id,
        }
    }
}

impl MeshName {
    /// The name in the type of the DNS library, as an absolute name (with a dot at the end).
    pub(super) fn as_name(&self) -> &Name {
        &self.0
    }
}

impl Default for MeshName {
    fn default() -> MeshName {
        DEFAULT_NAME.parse().expect("the default name is valid")
    }
}

impl FromStr for MeshName {
    type Err = InvalidMeshName;

    fn from_str(text: &str) -> Result<MeshName, InvalidMeshName> {
        let bad = || InvalidMeshName(text.to_owned());
        if text.len() > NAME_BYTES_MAX || !is_host_name(text) {
            return Err(bad());
        }
        let mut name = Name::from_ascii(text).map_err(|_| bad())?;
        name.set_fqdn(true);
        Ok(MeshName(name.to_lowercase()))
    }
}

impl fmt::Display for MeshName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.to_ascii().trim_end_matches('.'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mesh_name_is_a_host_name_of_limited_length() {
        let label = "a".repeat(63);
        let longest = format!("{label}.{label}.{label}.{}", "a".repeat(NAME_BYTES_MAX - 3 * 64));
        let cases = [
            ("scope.weave.local", Some("scope.weave.local")),
            ("Scope.Example.COM.", Some("scope.example.com")),
            ("scope", Some("scope")),
            (&longest, Some(&*longest)),
            (&format!("{longest}a"), None),
            ("", None),
            (".", None),
            ("a..b", None),
            ("a b", None),
            ("10.0.0.1", None),
            ("scope.local:53", None),
        ];
        for (text, want) in cases {
            let got = text.parse::<MeshName>().ok().map(|name| name.to_string());
            assert_eq!(got.as_deref(), want, "{text:?}");
        }
        assert_eq!(MeshName::default().to_string(), DEFAULT_NAME);
    }
}
