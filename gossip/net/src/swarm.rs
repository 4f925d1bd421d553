//! The mesh over libp2p: connects peers and moves opaque frames between neighbours. Only this module and [`service`](crate::service) use
//! the crate `libp2p`. The mesh protocol ([`gossip::mesh`]) decides which peers to dial and what to send. The caller
//! passes these decisions as [`NetworkCommand`]s to the driver, the task that owns all connections. The driver reports
//! [`NetworkEvent`]s.
//!
//! ```text
//!  NetworkCommand ──▶ driver ── owns the libp2p swarm: connections, handshakes, limits, pings
//!  NetworkEvent   ◀──┤
//!                    └─ link, one task per neighbour ─┬─ writes to the substream that this side opened
//!                                                     └─ reads from the substream that the other side opened
//! ```
//!
//! Connections use TCP, Noise and Yamux. The Noise prologue is derived from the [`ClusterSecret`], so a peer with another
//! secret cannot complete the handshake. Each frame is sent as its length (four bytes, little-endian) and its content.
//!
//! **Backpressure**: if the consumer does not read its events, the event channel fills up, and the links stop reading.
//! Yamux's receive window then fills up too, so the neighbour cannot write, and the neighbour's driver reports no more
//! [`NetworkEvent::Sent`]. Our own driver never waits for the consumer. So pings continue, and the consumer can wait for
//! room in the command channel without a deadlock.
//!
//! **Duplicate connections**: if two peers dial each other at the same time, there are two connections. The peer with the
//! smaller id picks one connection and opens its substream there. The other peer then uses the same connection, and the
//! unused connection is closed. But a connection from another run of the peer replaces the link at once.
//!
//! **Requests** use [streams](RequestStream) on separate connections, see [`RequestOpener`].
//!
//! **Paths that lose large packets** get connections with smaller segments, see [`Paths`].

mod address;
mod admission;
mod behaviour;
mod dial;
mod driver;
mod event_outbox;
mod identify;
pub(crate) mod link;
mod listen;
mod neighbour;
mod path;
pub(crate) mod requests;
pub(crate) mod setup;
pub(crate) mod substreams;
#[cfg(test)]
mod tests;
pub(crate) mod transport;
mod warning_limiter;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use libp2p_identity::Keypair;
use limits::UntrustedAddresses;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use crate::streams::RequestStream;
pub use dial::DialError;
pub use link::LinkDownReason;
pub use path::{PacketLoss, Paths, check_path};
pub use requests::{
    DialBackCall, DialBackCalls, IncomingRequestStream, PeerCheck, RemoteTime, RequestOpener, RequestStreamError,
};

use requests::{RequestParts, RequestService};

use gossip::identity::secret::ClusterSecret;
use gossip::mesh::{LINK_IDLE_MAX, UNREPORTED_BYTES_MAX};
use gossip::{PeerId, PeerIdError};

/// Maximum size of a frame. A longer frame is never sent. A neighbour that announces a longer frame is disconnected
/// before memory is allocated for the frame.
pub use gossip::wire::FRAME_BYTES_MAX;

/// Capacity of the event channel. Each event may contain a frame of up to 512 KiB, so the channel takes at most 16 MiB.
pub(crate) const EVENTS_MAX: usize = 32;

/// Capacity of the command channel. The driver never blocks on a command.
pub(crate) const COMMANDS_MAX: usize = 64;

/// Settings of the driver.
#[derive(Debug, Clone)]
pub struct Config {
    /// This peer's key. It must be ed25519.
    pub keypair: Keypair,
    /// Addresses to listen on. Port 0 means any free port.
    pub listen: Vec<SocketAddr>,
    /// The secret of a closed mesh. `None` means an open mesh.
    pub secret: Option<ClusterSecret>,
    /// The addresses that are neither accepted nor dialled, for links and for requests.
    pub untrusted: UntrustedAddresses,
    /// Maximum number of neighbours, whichever side dialled. Further connections are denied.
    pub links_max: usize,
    /// Describes this program and its host for people. libp2p's identify protocol sends it, so even an incompatible peer can show it.
    pub agent: String,
    /// Interval of pings to each neighbour. They measure the round trip time. Both sides ping. In each interval, the pings
    /// and responses take about 230 bytes with headers in each direction.
    pub ping_interval: Duration,
    /// Written frames are reported by [`NetworkEvent::Sent`] only when they exceed this length together. So small frames do
    /// not wake the consumer.
    pub unreported_bytes_max: usize,
    /// A neighbour that sends nothing for this time, not even responds to pings, is disconnected. A connection that is
    /// not used for a link is closed after twice this time. The default is half as long again as
    /// [`LINK_IDLE_MAX`], so that one late keep-alive does not end a link.
    pub silence_max: Duration,
    /// Limit of this process's resident memory in bytes. Above this limit, no new connection is made or accepted, and a
    /// warning is logged at most once a minute. The limit only protects against unexpected growth, so the default is four
    /// times the memory that a large cluster needs.
    pub memory_bytes_max: usize,
    /// A connection for requests is closed if it has had no stream for this time.
    pub request_idle_max: Duration,
}

impl Config {
    /// The defaults: 64 neighbours, a ping every 60 s, 15 s of silence, 4 GiB, 60 s for idle connections for requests, no
    /// address to listen on.
    #[must_use]
    pub fn new(keypair: Keypair) -> Config {
        Config {
            keypair,
            listen: Vec::new(),
            secret: None,
            untrusted: UntrustedAddresses::default(),
            links_max: 64,
            agent: concat!("scope/", env!("CARGO_PKG_VERSION")).to_owned(),
            ping_interval: Duration::from_secs(60),
            unreported_bytes_max: UNREPORTED_BYTES_MAX,
            silence_max: LINK_IDLE_MAX * 3 / 2,
            memory_bytes_max: usize::try_from(4_u64 << 30).unwrap_or(usize::MAX),
            request_idle_max: Duration::from_secs(60),
        }
    }

    /// Like [`Config::new`], with a random key.
    #[must_use]
    pub fn with_new_key() -> Config {
        Config::new(Keypair::generate_ed25519())
    }
}

/// A command to the driver. Results arrive as events.
#[derive(Debug)]
pub enum NetworkCommand {
    /// Connects to a peer.
    ///
    /// If `peer` is given, all addresses belong to this peer, and are tried in quick succession until one works. If `peer`
    /// is `None`, the addresses may belong to different peers, so each address is a separate dial with its own result.
    ///
    /// The result of a dial is a [`NetworkEvent::Up`] in which `dialed` is true, or a [`NetworkEvent::DialFailed`]. At most
    /// 768 dials run at the same time. Further dials are dropped without an event, so the sender of this command needs its
    /// own timeout.
    Dial {
        /// The expected peer, if known.
        peer: Option<PeerId>,
        /// Addresses of the peer. At most 16 are tried.
        addresses: Vec<SocketAddr>,
    },
    /// Sends a frame to a neighbour. If there is no link to the peer any more, the frame is dropped. [`NetworkEvent::Down`]
    /// reports that a link has ended. If more than 1 MiB of frames wait to be written, the link ends with
    /// [`LinkDownReason::Overrun`].
    Send {
        /// The neighbour.
        to: PeerId,
        /// The frame, at most [`FRAME_BYTES_MAX`] long.
        frame: Bytes,
        /// Number of `Up` and `PublisherUp` events, of all peers, that the sender had read when it made the frame. A later link to
        /// the same peer does not get the frame. `u64::MAX` accepts any link.
        links_seen: u64,
    },
    /// Closes all connections to a peer.
    Disconnect {
        /// The peer.
        peer: PeerId,
        /// Time for which new connections with the peer are denied. `None` if they are not denied.
        ban: Option<Duration>,
    },
}

/// An event from the driver. For each peer, `Up` and `Down` alternate, beginning with `Up`.
#[derive(Debug)]
pub enum NetworkEvent {
    /// A link is up: frames can be sent in both directions.
    Up {
        /// The neighbour.
        peer: PeerId,
        /// Remote address of the connection. If the neighbour dialled, the port is not the one on which it listens.
        address: SocketAddr,
        /// Whether this side dialled.
        dialed: bool,
    },
    /// Like `Up`, on a [service](crate::service): a host that only publishes has connected. There, `Up` means a viewer.
    PublisherUp {
        /// The host.
        peer: PeerId,
        /// Remote address of the connection.
        address: SocketAddr,
    },
    /// The link is down. Frames that were not yet delivered are lost.
    Down {
        /// The neighbour.
        peer: PeerId,
        /// Why the link is down.
        reason: LinkDownReason,
    },
    /// A frame arrived.
    Received {
        /// The neighbour that sent it.
        from: PeerId,
        /// The frame, at most [`FRAME_BYTES_MAX`] long.
        frame: Bytes,
    },
    /// Frames were written, so there is room for more frames. The neighbour may not have received these frames yet:
    /// they can still wait in Yamux's window, which has at least 256 KiB.
    Sent {
        /// The neighbour.
        to: PeerId,
        /// Total length of one or several frames, without their length prefixes.
        bytes: usize,
    },
    /// Round trip time of a ping. It is not reported while older events wait for the consumer.
    Rtt {
        /// The neighbour.
        peer: PeerId,
        /// Time between ping and response.
        rtt: Duration,
    },
    /// A [`NetworkCommand::Dial`] failed.
    DialFailed {
        /// The expected peer.
        peer: Option<PeerId>,
        /// The addresses that were tried. A dial without a peer has one address.
        addresses: Vec<SocketAddr>,
        /// Why the dial failed.
        reason: DialError,
    },
    /// A remote host has dialled this peer, but is untrusted or has another secret. Reported at most once a minute for each address.
    HandshakeFailed {
        /// Address of the remote host.
        address: SocketAddr,
        /// [`DialError::Untrusted`] or [`DialError::Secret`].
        reason: DialError,
    },
    /// Another run with the key of this peer has responded to a dial, or has dialled this peer.
    SameKey {
        /// Address of the other run.
        address: SocketAddr,
        /// The ages of both runs.
        conflict: gossip::identity::key_conflict::KeyConflict,
    },
    /// A remote host has the right secret, but runs a version of `scope` that cannot exchange data with this version.
    /// Reported at most once a minute for each address.
    OtherVersion {
        /// Address of the remote host.
        address: SocketAddr,
        /// Its [`Config::agent`], for example `scope/0.1.0 (host db1)`.
        agent: String,
    },
}

/// A running driver.
#[derive(Debug)]
pub struct SwarmHandle {
    /// This peer's id.
    pub peer: PeerId,
    /// The addresses of [`Config::listen`] that are open. Port 0 is replaced by the real port.
    pub listens: Vec<SocketAddr>,
    /// The addresses that the driver listens on, at most 4,096. `0.0.0.0` and `::` are replaced by the addresses of all network
    /// interfaces. The list is updated when the interfaces change.
    pub addresses: watch::Receiver<Vec<SocketAddr>>,
    /// Commands to the driver. The driver ends when all senders are dropped.
    pub commands: mpsc::Sender<NetworkCommand>,
    /// Events from the driver. The consumer must read them, because links stop reading frames while this channel is full.
    pub events: mpsc::Receiver<NetworkEvent>,
    /// Opens streams to other peers. This works whether or not they are neighbours.
    pub requests: RequestOpener,
    /// The streams that other peers open. If this receiver is dropped, they are refused.
    pub incoming_requests: mpsc::Receiver<IncomingRequestStream>,
    /// The network paths that lose large packets.
    pub paths: Paths,
    /// The driver's task. It ends after all connections are closed.
    pub task: JoinHandle<()>,
}

/// Why the driver could not start.
#[derive(Debug, thiserror::Error)]
pub enum SwarmStartError {
    /// The key is not ed25519.
    #[error(transparent)]
    Key(#[from] PeerIdError),
    /// Cannot listen on an address.
    #[error("cannot listen on {address} (--mesh-addr): {reason}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        reason: std::io::Error,
    },
    /// The handshake cannot be set up.
    #[error("cannot set up the Noise handshake: {0}")]
    Noise(String),
}

/// Listens on all addresses and starts the driver. The driver ends and closes all connections when `shutdown` is
/// cancelled or all command senders are dropped.
///
/// If this host does not support the IP version of an address, the driver logs a warning and skips the address. If it
/// would skip all addresses, `start` fails.
///
/// # Errors
/// See [`SwarmStartError`].
pub async fn start(config: Config, shutdown: CancellationToken) -> Result<SwarmHandle, SwarmStartError> {
    let peer = PeerId::try_from(config.keypair.public())?;
    let stop_requests = shutdown.child_token();
    let (addresses_out, addresses) = watch::channel(Vec::new());
    let paths = Paths::new(config.untrusted.clone());
    let RequestParts { service, acceptor, opener: requests, incoming: incoming_requests } =
        RequestService::create(&config, peer, addresses.clone(), paths.clone(), stop_requests.clone())?;
    let mut swarm = behaviour::swarm(&config, acceptor, paths.clone())?;
    let listeners = listen::listen(&mut swarm, &config.listen)?;
    let (commands, commands_in) = mpsc::channel(COMMANDS_MAX);
    let (events_out, events) = mpsc::channel(EVENTS_MAX);
    let mut driver = driver::Driver::new(swarm, listeners, addresses_out, &config, peer);
    let listens = driver.until_listening().await;
    let checks = stop_requests.clone().run_until_cancelled_owned(paths.clone().run_checks());
    let task = tokio::spawn(async move {
        let driver = async move {
            driver.run(commands_in, events_out, shutdown).await;
            stop_requests.cancel(); // the driver also ends if all command senders are dropped
        };
        tokio::join!(driver, service.run(), checks);
    });
    Ok(SwarmHandle { peer, listens, addresses, commands, events, requests, incoming_requests, paths, task })
}
