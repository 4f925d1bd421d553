//! Starts the network of a peer: either direct links to other peers, or one link to a hosted service.

use std::net::SocketAddr;
use std::sync::Arc;

use api::peers::MeshReport;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use gossip::PeerId;
use gossip_net::service::{self, Keypair, StreamOpener, Uplink, UplinkConfig, UplinkRole};
use gossip_net::swarm::{self, RequestOpener, SwarmHandle};
use rpc::streams::{IncomingStream, PeerStreams};
use state_dir::StateDir;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::RunError;
use crate::sandboxed::hub::{DialBackSync, HubNetwork, MemberEntries, RevokedTokenSync};
use crate::sandboxed::network::{DirectNetwork, Links, LocalMeshStatus, NetworkChannels, Route, UplinkWatch};
use crate::sandboxed::requests;
use crate::sandboxed::requests::{MeshStreams, ServiceStreams};
use crate::shared::config::{Membership, MeshConfig, ServiceConfig};
use crate::shared::host_id;

/// Maximum number of streams from other peers that wait for the web server.
const REQUEST_STREAMS_MAX: usize = 16;

/// A started network.
pub(crate) struct Joined {
    pub(crate) hub: HubNetwork,
    /// The addresses at which other peers reach this peer.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) opener: Opener,
    /// Streams that other peers have opened. `None` if this peer accepts none.
    pub(crate) incoming: Option<mpsc::Receiver<IncomingStream>>,
    /// The tasks to wait for at shutdown.
    pub(crate) tasks: Vec<JoinHandle<()>>,
}

/// Opens streams for requests to other peers.
pub(crate) enum Opener {
    /// `callers` are the peers that have asked this one to dial back.
    Direct {
        opener: RequestOpener,
        callers: mpsc::Receiver<PeerId>,
    },
    Service(StreamOpener),
    /// A publisher knows no other hosts.
    Nothing,
}

/// The parts of a peer that it needs to join a mesh, besides its [`Membership`].
pub(crate) struct Joiner {
    pub(crate) keypair: Keypair,
    /// Whether this process has replaced its key.
    pub(crate) has_new_key: bool,
    pub(crate) agent: String,
    pub(crate) state_dir: StateDir,
    pub(crate) revoked_tokens: RevokedTokenSync,
    /// Ends the search for peers. The links stay open until the hub has ended, so that it can announce its leave.
    pub(crate) stop: CancellationToken,
}

impl Joiner {
    /// Starts the tasks of the network on the current runtime.
    ///
    /// # Errors
    /// If the peer cannot listen, or if the settings for the service cannot be used.
    pub(crate) async fn join(self, membership: Membership) -> Result<Joined, RunError> {
        match membership {
            Membership::Peers(config) => self.join_peers(config).await,
            Membership::Service(config) => self.join_service(config),
        }
    }

    async fn join_peers(self, config: MeshConfig) -> Result<Joined, RunError> {
        let swarm = swarm::Config {
            listen: config.listen.clone(),
            secret: config.secret.clone(),
            untrusted: config.untrusted.clone(),
            agent: self.agent,
            ..swarm::Config::new(self.keypair)
        };
        let SwarmHandle {
            peer, listens, addresses, commands, events, requests, incoming_requests, paths, task, ..
        } = swarm::start(swarm, CancellationToken::new()).await?;
        let (mut direct, searching) = DirectNetwork::new(&config, &self.state_dir, addresses, paths, self.stop);
        let (callers_out, callers) = mpsc::channel(requests::DIAL_BACKS_MAX);
        let dial_back = DialBackSync::new(peer, requests.dial_back_calls(), callers_out);
        let (incoming, forwarding) = forward(incoming_requests, requests::of_direct_peer);
        Ok(Joined {
            addresses: direct.addresses(),
            hub: HubNetwork {
                links: NetworkChannels::new(Links::new(events, commands), Route::Direct(Box::new(direct))),
                status: LocalMeshStatus {
                    open: config.secret.is_none(),
                    listen: listens,
                    ..LocalMeshStatus::default()
                },
                member: Some(MemberEntries { revoked_tokens: self.revoked_tokens, dial_back }),
            },
            opener: Opener::Direct { opener: requests, callers },
            incoming: Some(incoming),
            tasks: vec![task, tokio::spawn(searching), forwarding],
        })
    }

    fn join_service(self, config: ServiceConfig) -> Result<Joined, RunError> {
        let ServiceConfig { token, ca, proxy, role, .. } = config;
        let url = token.url.clone();
        let Uplink { commands, events, status, opener, incoming, task } =
            service::start_uplink(UplinkConfig { token, keypair: self.keypair, role, ca, proxy })?;
        let mut tasks = vec![task];
        let (opener, incoming) = match role {
            UplinkRole::Publisher => {
                let (incoming, forwarding) = forward(incoming, |from| IncomingStream {
                    peer: host_id(from.peer),
                    address: from.address,
                    stream: Box::new(from.stream),
                });
                tasks.push(forwarding);
                (Opener::Nothing, Some(incoming))
            }
            // A viewer has the operator key, and has nothing to show. So the service gets no access to its web server.
            UplinkRole::Viewer => (Opener::Service(opener), None),
        };
        let route = Route::Service(UplinkWatch { url, status, has_new_key: self.has_new_key });
        let links = NetworkChannels::new(Links::new(events, commands), route);
        let hub = HubNetwork { links, status: LocalMeshStatus::default(), member: None };
        Ok(Joined { hub, addresses: Vec::new(), opener, incoming, tasks })
    }
}

/// Starts a task that converts the streams of other peers for the web server. It ends with the driver or the web server.
fn forward<S: Send + 'static>(
    streams: mpsc::Receiver<S>,
    convert: fn(S) -> IncomingStream,
) -> (mpsc::Receiver<IncomingStream>, JoinHandle<()>) {
    let (web_server, incoming) = mpsc::channel(REQUEST_STREAMS_MAX);
    (incoming, tokio::spawn(requests::forward_incoming(streams, convert, web_server)))
}

impl Opener {
    /// The streams for the web server, and the work that they need in the background. `mesh` gives the names and addresses of
    /// the peers.
    pub(crate) fn streams(
        self,
        mesh: watch::Receiver<Arc<MeshReport>>,
    ) -> (Arc<dyn PeerStreams>, BoxFuture<'static, ()>) {
        match self {
            Self::Direct { opener, callers } => {
                let streams = MeshStreams::new(opener, mesh);
                (Arc::new(streams.clone()), streams.respond_to_calls(callers).boxed())
            }
            Self::Service(opener) => (Arc::new(ServiceStreams::new(opener, mesh)), async {}.boxed()),
            Self::Nothing => (Arc::new(ui::NoControls), async {}.boxed()),
        }
    }
}
