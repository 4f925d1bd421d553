//! How a peer belongs to a mesh: as one of equal peers, or through a service. This module starts the network for both.

use std::net::SocketAddr;
use std::sync::Arc;

use access::{Issuer, TokenError, TokenKey, TokenVerifier};
use api::peers::MeshReport;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use gossip::PeerId;
use gossip::identity::secret::{ClusterSecret, OperatorKey};
use gossip::mesh::Role;
use gossip::wire::signing::ClusterId;
use gossip_net::discovery::PeerHost;
use gossip_net::service::{self, Keypair, Proxy, ServiceToken, StreamOpener, Uplink, UplinkConfig, UplinkRole};
use gossip_net::swarm::{self, RequestOpener, SwarmHandle};
use rpc::streams::{IncomingStream, PeerStreams};
use serde::{Deserialize, Serialize};
use state_dir::StateDir;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::HostId;

use crate::channel::secrets::ServiceTokenText;
use crate::hub::{DialBackSync, HubNetwork, MemberEntries, RevokedTokenSync};
use crate::network::{DirectNetwork, Links, LocalMeshStatus, MeshConfig, NetworkChannels, Route, UplinkWatch};
use crate::requests::{self, MeshStreams, ServiceStreams};
use crate::{RunError, host_id};

/// Maximum number of streams from other peers that wait for the web server.
const REQUEST_STREAMS_MAX: usize = 16;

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

    /// Whether anyone except strangers can join the mesh.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self, Self::Peers(MeshConfig { secret: None, .. }))
    }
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
            strangers: config.strangers.clone(),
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
