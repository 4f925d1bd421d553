//! The settings of a mesh of equal peers.

use std::convert::Infallible;
use std::net::SocketAddr;

use gossip::identity::secret::ClusterSecret;
use gossip_net::discovery::{self};
use ipnet::IpNet;
use limits::UntrustedAddresses;
use serde::{Deserialize, Serialize};
use serde_with::{As, serde_conv};

use crate::shared::config::secret_text::SecretText;

/// How a peer finds and accepts other peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MeshConfig {
    /// Addresses on which the peer listens for other peers.
    pub listen: Vec<SocketAddr>,
    /// Further addresses of this peer, which a router or a container runtime forwards to those in `listen`.
    pub advertise: Vec<SocketAddr>,
    /// The secret that all peers share. Without a secret, anyone except untrusted addresses can join the mesh.
    #[serde(with = "As::<Option<SecretText>>")]
    pub secret: Option<ClusterSecret>,
    /// The addresses that the peer neither accepts nor dials. The peer adds its PEERs and its LANs as exceptions.
    #[serde(with = "AllowedNetworks")]
    pub untrusted: UntrustedAddresses,
    /// Where the peer searches for other peers.
    pub discovery: discovery::Config,
}

serde_conv!(AllowedNetworks, UntrustedAddresses, UntrustedAddresses::allowed, |allowed: Option<Vec<IpNet>>| {
    Ok::<_, Infallible>(allowed.map_or_default(UntrustedAddresses::public_except))
});
