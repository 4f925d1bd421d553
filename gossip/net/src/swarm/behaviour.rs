//! Configuration of libp2p: the protocols on a connection, and the limits.

#![expect(unreachable_code, reason = "`derive(NetworkBehaviour)` converts events of the type `Infallible`")]

use std::time::Duration;

use libp2p::allow_block_list::{self, BlockedPeers};
use libp2p::connection_limits::{self, ConnectionLimits};
use libp2p::swarm::NetworkBehaviour;
use libp2p::{identify, memory_connection_limits, ping};

use super::identify::Identify;
use super::path::Paths;
use super::requests::ConnectionAcceptor;
use super::transport::transport;
use super::{Config, SwarmStartError, admission, substreams};

/// Maximum number of pending incoming handshakes. A remote host needs no secret to start handshakes, so it could use up this
/// limit. Therefore the limit is high, and [`admission`] allows each host only a few pending handshakes.
const PENDING_IN_MAX: u32 = 256;

/// Maximum number of pending outgoing handshakes. Further dials fail. The mesh dials up to 512 addresses from discovery
/// and 16 known peers at the same time.
const PENDING_OUT_MAX: u32 = 544;

/// Maximum number of connections to one peer. Only one connection is used, see [`neighbour`](super::neighbour). But if both
/// sides dial at the same time, each over IPv4 and IPv6, there are four connections for a short time. With a lower limit,
/// each side could deny exactly those connections that the other side has accepted.
const CONNECTIONS_PER_PEER_MAX: u32 = 4;

/// Interval at which libp2p's identify protocol repeats its message. Only the first message is needed, so the interval is
/// long.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Start of the protocol version in libp2p's identify protocol. A random id of this run follows.
const RUN_PREFIX: &str = "scope/1 run ";

/// The idle timeout of libp2p. It is practically infinite, because [`driver`](super::driver) decides when a connection is
/// closed.
const IDLE_MAX: Duration = Duration::from_secs(u64::MAX);

/// The limits and protocols that apply to every connection. For each new connection, libp2p asks the fields in this
/// order whether the connection is allowed.
#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    pub(super) banned: allow_block_list::Behaviour<BlockedPeers>,
    connections: connection_limits::Behaviour,
    memory: memory_connection_limits::Behaviour,
    admission: admission::AdmissionBehaviour,
    pub(super) sync: substreams::SubstreamBehaviour,
    identify: Identify,
    ping: ping::Behaviour,
}

impl Behaviour {
    fn new(config: &Config) -> Behaviour {
        let limits = ConnectionLimits::default()
            .with_max_pending_incoming(Some(PENDING_IN_MAX))
            .with_max_pending_outgoing(Some(PENDING_OUT_MAX))
            .with_max_established_per_peer(Some(CONNECTIONS_PER_PEER_MAX));
        let identify =
            identify::Config::new(format!("{RUN_PREFIX}{:x}", rand::random::<u64>()), config.keypair.public())
                .with_agent_version(config.agent.clone())
                .with_interval(IDENTIFY_INTERVAL)
                .with_cache_size(0);
        let ping = ping::Config::new().with_interval(config.ping_interval).with_timeout(config.silence_max);
        Behaviour {
            banned: allow_block_list::Behaviour::default(),
            connections: connection_limits::Behaviour::new(limits),
            memory: memory_connection_limits::Behaviour::with_max_bytes(config.memory_bytes_max),
            admission: admission::AdmissionBehaviour::new(config.links_max),
            sync: substreams::SubstreamBehaviour::default(),
            identify: Identify(identify::Behaviour::new(identify)),
            ping: ping::Behaviour::new(ping),
        }
    }
}

/// The id of a remote run, from the protocol version that it has sent.
pub(super) fn run_id(protocol_version: &str) -> Option<u64> {
    u64::from_str_radix(protocol_version.strip_prefix(RUN_PREFIX)?, 16).ok()
}

/// A swarm that neither listens nor dials yet. Connections that other peers open for requests go to `requests`.
pub(super) fn swarm(
    config: &Config,
    requests: ConnectionAcceptor,
    paths: Paths,
) -> Result<libp2p::Swarm<Behaviour>, SwarmStartError> {
    let transport = transport(&config.keypair, config.secret.as_ref(), requests, paths)
        .map_err(|error| SwarmStartError::Noise(error.to_string()))?;
    let settings =
        libp2p::swarm::Config::with_tokio_executor().with_idle_connection_timeout(IDLE_MAX).with_smart_dial();
    Ok(libp2p::Swarm::new(transport, Behaviour::new(config), config.keypair.public().to_peer_id(), settings))
}
