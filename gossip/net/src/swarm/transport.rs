//! Sets up connections: TCP with its [path MTU probe](super::path), then Noise, then Yamux. If a step fails, the error
//! names the step. Incoming connections for [requests](super::requests) leave the transport after the first step.

pub(super) mod mesh_noise;
pub(super) mod mux;
pub(super) mod same_key;
pub(crate) mod secret_check;

use gossip::identity::secret::ClusterSecret;
use libp2p::core::Transport;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::upgrade::Version;
use libp2p::noise;
use libp2p_identity::Keypair;

use super::address::socket_address;
use super::path::{PathTransport, Paths};
use super::requests::ConnectionAcceptor;
use super::setup::{LINK_SETUP_MAX, TransportFailure};
use super::transport::mesh_noise::MeshNoise;
use super::transport::same_key::LocalRun;

/// A TCP transport. On each connection, the other side has proven that it has the private key of its peer id, and that it
/// knows our secret. Incoming connections for requests go to `requests` and fail with [`TransportFailure::HandedOver`].
pub(super) fn transport(
    keypair: &Keypair,
    secret: Option<&ClusterSecret>,
    requests: ConnectionAcceptor,
    paths: Paths,
) -> Result<Boxed<(libp2p::PeerId, StreamMuxerBox)>, noise::Error> {
    let run = LocalRun::start(keypair);
    Ok(PathTransport::new(paths.clone())
        .and_then(move |socket, endpoint| requests.filter(socket, endpoint))
        .upgrade(Version::V1Lazy)
        .authenticate(MeshNoise::new(keypair, secret)?)
        .multiplex_ext(move |peer, _| run.multiplexer(peer))
        .timeout(LINK_SETUP_MAX)
        .map(move |(peer, muxer), endpoint| {
            if let Some(remote) = socket_address(endpoint.get_remote_address()).filter(|_| endpoint.is_listener()) {
                paths.on_authenticated(remote);
            }
            (peer, StreamMuxerBox::new(muxer))
        })
        .map_err(TransportFailure::from)
        .boxed())
}
