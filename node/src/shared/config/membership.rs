//! How a peer joins a mesh: by direct links to other peers, or through a hosted service.

use access::{Issuer, TokenError, TokenKey, TokenVerifier};
use gossip::identity::secret::{ClusterSecret, OperatorKey};
use gossip::mesh::Role;
use gossip::wire::signing::ClusterId;
use gossip_net::discovery::PeerHost;
use gossip_net::service::{Proxy, ServiceToken, UplinkRole};
use serde::{Deserialize, Serialize};
use topology::HostId;

use super::MeshConfig;
use crate::shared::config::secret_text::ServiceTokenText;

/// How a peer belongs to a mesh.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "a process has one such value")]
pub enum Membership {
    /// The peer connects to equal peers.
    Peers(MeshConfig),
    /// The peer connects only to a service. It opens no port for the mesh, and does not search for peers.
    Service(ServiceConfig),
}

/// How a peer connects to a service.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ServiceConfig {
    /// Names the service and the tenant, and proves that this peer belongs to the tenant.
    #[serde(with = "ServiceTokenText")]
    pub token: ServiceToken,
    /// Certificates in PEM format that are trusted besides those of the system.
    pub ca: Option<String>,
    /// The proxy that leads to the service.
    pub proxy: Option<Proxy>,
    /// Whether this peer publishes a host, or shows the hosts of the tenant.
    pub role: UplinkRole,
    /// The public half of the operator key. Without it, no other peer can control this host.
    pub operator: Option<[u8; 32]>,
}

impl Membership {
    /// The label that all signatures in the mesh include.
    pub(crate) fn cluster(&self) -> ClusterId {
        match self {
            Self::Peers(mesh) => {
                mesh.secret.as_ref().map_or(ClusterId::OPEN, |secret| ClusterId(secret.cluster_label()))
            }
            Self::Service(service) => service.token.tenant.cluster(),
        }
    }

    /// The secret of a mesh of equal peers.
    #[must_use]
    pub fn secret(&self) -> Option<&ClusterSecret> {
        if let Self::Peers(mesh) = self { mesh.secret.as_ref() } else { None }
    }

    pub(crate) fn role(&self) -> Role {
        match self {
            Self::Peers(_) => Role::Member,
            Self::Service(ServiceConfig { role: UplinkRole::Publisher, .. }) => Role::Publisher,
            Self::Service(ServiceConfig { role: UplinkRole::Viewer, .. }) => Role::Viewer,
        }
    }

    /// The names that the peer looks up to join the mesh, in lower case and without a final dot.
    pub(crate) fn dns_names(&self) -> Vec<String> {
        let names: Vec<String> = match self {
            Self::Peers(MeshConfig { discovery, .. }) => {
                let peers = discovery.peers.iter().filter_map(|peer| match peer.host() {
                    PeerHost::Name(name) => Some(name.clone()),
                    _ => None,
                });
                peers.chain(discovery.dns.iter().map(|dns| dns.name.to_string())).collect()
            }
            Self::Service(service) => vec![service.token.url.host().to_owned()],
        };
        names.iter().map(|name| name.trim_end_matches('.').to_ascii_lowercase()).collect()
    }

    /// Accepts the tokens of the operator, and those that `key` has signed for the host `peer`.
    pub(crate) fn verifier(&self, key: &TokenKey, peer: &HostId, hostname: &str) -> Result<TokenVerifier, TokenError> {
        if let Self::Service(service @ ServiceConfig { role: UplinkRole::Publisher, .. }) = self {
            return TokenVerifier::behind_service(
                service.token.tenant.operator_label(),
                service.operator,
                peer.to_string(),
            );
        }
        // The viewer of a service accepts no token of the operator. It would pass it on to a host that the service may have invented.
        let operators = self.secret().into_iter().flat_map(ClusterSecret::operator_keys);
        TokenVerifier::new(key, operators, vec![peer.to_string(), hostname.to_owned()])
    }

    /// The operator key, as the signer of requests to the hosts of this mesh.
    pub(crate) fn signing_key(&self, key: &OperatorKey) -> TokenKey {
        let mesh = match self {
            Self::Peers(_) => key.join_secret().operator_label(),
            Self::Service(service) => service.token.tenant.operator_label(),
        };
        TokenKey::new(key.seed(), Issuer::Operator { mesh })
    }

    /// Whether anyone except untrusted addresses can join the mesh.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self, Self::Peers(MeshConfig { secret: None, .. }))
    }
}
