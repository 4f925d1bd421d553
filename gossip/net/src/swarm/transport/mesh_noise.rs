//! Selects the secret for a Noise handshake. A peer has two during the overlap of a rotation.
//!
//! The side that dials offers the generation of its newest secret, unless this is 0. If the newest secret of the listener has the same
//! generation, both use it. Otherwise both use their oldest secret. A link makes the offer as the name of a protocol.

use futures::io::{AsyncRead, AsyncWrite};
use gossip::identity::secret::{ClusterSecret, OPEN_PROLOGUE};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use libp2p::noise;
use libp2p_identity::Keypair;

use super::secret_check::SecretCheck;

/// libp2p's name of the handshake. It uses the oldest secret.
const PROTOCOL: &str = "/noise";

/// The settings of the Noise handshake, for links and for requests.
#[derive(Clone)]
pub(in crate::swarm) struct MeshNoise {
    config: noise::Config,
    secret: Option<ClusterSecret>,
}

impl MeshNoise {
    pub(in crate::swarm) fn new(keypair: &Keypair, secret: Option<&ClusterSecret>) -> Result<Self, noise::Error> {
        Ok(Self { config: noise::Config::new(keypair)?, secret: secret.cloned() })
    }

    /// The generation that this peer offers and accepts.
    pub(in crate::swarm) fn offer(&self) -> Option<u16> {
        self.secret.as_ref().map(ClusterSecret::generation).filter(|generation| *generation > 0)
    }

    /// The handshake with the secret that both sides have selected.
    pub(in crate::swarm) fn select(self, is_offer_accepted: bool) -> noise::Config {
        let secret =
            self.secret.as_ref().map(|newest| newest.previous().filter(|_| !is_offer_accepted).unwrap_or(newest));
        self.config
            .with_prologue(secret.map_or_else(|| OPEN_PROLOGUE.to_vec(), |secret| secret.noise_prologue().to_vec()))
    }
}

impl UpgradeInfo for MeshNoise {
    type Info = String;
    type InfoIter = Vec<String>;

    fn protocol_info(&self) -> Vec<String> {
        let offer = self.offer().map(|generation| format!("/scope/noise/{generation}"));
        offer.into_iter().chain([PROTOCOL.to_owned()]).collect()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for MeshNoise {
    type Output = <SecretCheck as InboundConnectionUpgrade<C>>::Output;
    type Error = noise::Error;
    type Future = <SecretCheck as InboundConnectionUpgrade<C>>::Future;

    fn upgrade_inbound(self, socket: C, protocol: String) -> Self::Future {
        SecretCheck(self.select(protocol != PROTOCOL)).upgrade_inbound(socket, PROTOCOL)
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for MeshNoise {
    type Output = <SecretCheck as OutboundConnectionUpgrade<C>>::Output;
    type Error = noise::Error;
    type Future = <SecretCheck as OutboundConnectionUpgrade<C>>::Future;

    fn upgrade_outbound(self, socket: C, protocol: String) -> Self::Future {
        SecretCheck(self.select(protocol != PROTOCOL)).upgrade_outbound(socket, PROTOCOL)
    }
}
