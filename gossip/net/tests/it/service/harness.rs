//! A minimal service with one tenant, and peers that connect to it.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use gossip::PeerId;
use gossip_net::service::{
    Keypair, REFUSAL_HEADER, ServiceToken, TenantAcceptor, TenantId, TenantNetwork, TenantNetworkConfig, TokenId,
    TokenSecret, Uplink, UplinkConfig, UplinkRole, UplinkStatus, authenticate, start_tenant, start_uplink,
    websocket_accept,
};
use gossip_net::swarm::{LinkDownReason, NetworkCommand, NetworkEvent};
use http_body_util::Full;
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, UPGRADE};
use hyper_util::rt::TokioIo;
use testwait::WAIT_MAX;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

pub(super) type Response = hyper::Response<Full<Bytes>>;

/// Fails the test if `work` never ends.
pub(super) async fn soon<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, work).await.expect("the test waits for ever")
}

/// Starts an HTTP server on a free port.
pub(super) async fn http_server(
    tls: Option<TlsAcceptor>,
    response: impl Fn(Request<Incoming>, SocketAddr) -> Response + Clone + Send + 'static,
) -> SocketAddr {
    async fn serve(
        socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        response: impl Fn(Request<Incoming>) -> Response,
    ) {
        let service =
            hyper::service::service_fn(move |request| std::future::ready(Ok::<_, Infallible>(response(request))));
        let _ = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(socket), service)
            .with_upgrades()
            .await;
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((socket, remote)) = listener.accept().await {
            socket.set_nodelay(true).unwrap();
            let tls = tls.clone();
            let response = response.clone();
            let response = move |request| response(request, remote);
            tokio::spawn(async move {
                match tls {
                    None => serve(socket, response).await,
                    Some(tls) => {
                        let Ok(socket) = tls.accept(socket).await else { return };
                        serve(socket, response).await;
                    }
                }
            });
        }
    });
    address
}

/// One of the two valid tokens, 1 and 2, or an unknown one.
pub(super) fn token(url: &str, number: u8) -> ServiceToken {
    let tenant = TenantId([7; 16]);
    let id = TokenId([number; 8]);
    let secret = TokenSecret([number; 32]);
    ServiceToken { url: url.parse().unwrap(), tenant, id, secret }
}

/// A peer with a new key.
pub(super) fn config(url: &str, role: UplinkRole) -> UplinkConfig {
    let token = token(url, role as u8);
    UplinkConfig { token, keypair: Keypair::generate_ed25519(), role, ca: None, proxy: None }
}

pub(super) fn id(keypair: &Keypair) -> PeerId {
    keypair.public().try_into().unwrap()
}

pub(super) fn limits() -> TenantNetworkConfig {
    let keypair = Keypair::generate_ed25519();
    TenantNetworkConfig { keypair, hosts_max: 100, viewers_max: 8, bytes_per_second_max: 1 << 30 }
}

/// A service with one tenant.
pub(super) struct Service {
    pub(super) url: String,
    pub(super) id: PeerId,
    pub(super) network: TenantNetwork,
    gateway: watch::Sender<Gateway>,
}

#[derive(Clone)]
struct Gateway {
    keypair: Arc<Keypair>,
    acceptor: TenantAcceptor,
    /// Drops the futures of `serve`.
    stop: CancellationToken,
}

/// A connected host or viewer.
pub(super) struct Peer {
    pub(super) id: PeerId,
    pub(super) uplink: Uplink,
}

impl Service {
    pub(super) async fn start(config: TenantNetworkConfig, tls: Option<TlsAcceptor>) -> Service {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let (network, gateway) = Gateway::start(config);
        let id = id(&gateway.keypair);
        let (gateway, current) = watch::channel(gateway);
        let address = http_server(tls, move |request, remote| current.borrow().clone().respond(request, remote)).await;
        Service { url: format!("{scheme}://localhost:{}", address.port()), id, network, gateway }
    }

    /// Ends the tenant, and starts it again with a new key.
    pub(super) fn restart(&mut self) {
        let (network, gateway) = Gateway::start(limits());
        (self.id, self.network) = (id(&gateway.keypair), network);
        self.gateway.send_replace(gateway);
    }

    pub(super) fn drop_connections(&self) {
        self.gateway.send_modify(|gateway| std::mem::take(&mut gateway.stop).cancel());
    }

    pub(super) async fn join(&mut self, role: UplinkRole) -> Peer {
        self.join_with(config(&self.url, role)).await
    }

    pub(super) async fn join_with(&mut self, config: UplinkConfig) -> Peer {
        let role = config.role;
        let mut peer = Peer::start(config);
        assert_eq!(self.up().await, (peer.id, role));
        assert_eq!(peer.up().await, self.id);
        peer
    }

    pub(super) async fn up(&mut self) -> (PeerId, UplinkRole) {
        match next(&mut self.network.events).await {
            NetworkEvent::PublisherUp { peer, .. } => (peer, UplinkRole::Publisher),
            NetworkEvent::Up { peer, dialed: false, .. } => (peer, UplinkRole::Viewer),
            other => panic!("{other:?}"),
        }
    }
}

impl Gateway {
    fn start(config: TenantNetworkConfig) -> (TenantNetwork, Gateway) {
        let keypair = Arc::new(config.keypair.clone());
        let network = start_tenant(config);
        let gateway = Gateway { keypair, acceptor: network.acceptor.clone(), stop: CancellationToken::new() };
        (network, gateway)
    }

    fn respond(self, request: Request<Incoming>, remote: SocketAddr) -> Response {
        let is_asked = |token: &ServiceToken| request.uri() == format!("/mesh/{}/{}", token.tenant, token.id).as_str();
        let Some(token) = [1, 2].map(|number| token("http://unused", number)).into_iter().find(is_asked) else {
            let text = "the token was \x1b[2Jrevoked\n";
            return hyper::Response::builder().status(403).header(REFUSAL_HEADER, "1").body(text.into()).unwrap();
        };
        let accept = websocket_accept(request.headers()).unwrap();
        tokio::spawn(self.stop.run_until_cancelled_owned(async move {
            let socket = TokioIo::new(hyper::upgrade::on(request).await.unwrap());
            if let Ok(connection) = authenticate(socket, &self.keypair, &token.secret).await {
                self.acceptor.serve(connection, remote).await;
            }
        }));
        let response =
            hyper::Response::builder().status(101).header(CONNECTION, "upgrade").header(UPGRADE, "websocket");
        response.header(SEC_WEBSOCKET_ACCEPT, accept).body(Full::default()).unwrap()
    }
}

impl Peer {
    pub(super) fn start(config: UplinkConfig) -> Peer {
        Peer { id: id(&config.keypair), uplink: start_uplink(config).unwrap() }
    }

    /// The id of the service.
    pub(super) async fn up(&mut self) -> PeerId {
        match next(&mut self.uplink.events).await {
            NetworkEvent::Up { peer, dialed: true, .. } => peer,
            other => panic!("{other:?}"),
        }
    }

    pub(super) async fn failure(&mut self) -> String {
        let status = soon(self.uplink.status.wait_for(|status| matches!(status, UplinkStatus::Failed(_)))).await;
        failure(status.unwrap().clone())
    }
}

pub(super) fn failure(status: UplinkStatus) -> String {
    match status {
        UplinkStatus::Failed(text) => text,
        other => panic!("{other:?}"),
    }
}

#[track_caller]
pub(super) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}

pub(super) async fn next<T>(channel: &mut mpsc::Receiver<T>) -> T {
    soon(channel.recv()).await.expect("the channel is open")
}

pub(super) async fn down(events: &mut mpsc::Receiver<NetworkEvent>) -> (PeerId, LinkDownReason) {
    match next(events).await {
        NetworkEvent::Down { peer, reason } => (peer, reason),
        other => panic!("{other:?}"),
    }
}

/// The next frame. Passes over `Sent` events.
pub(super) async fn received(events: &mut mpsc::Receiver<NetworkEvent>) -> (PeerId, Bytes) {
    loop {
        match next(events).await {
            NetworkEvent::Received { from, frame } => return (from, frame),
            NetworkEvent::Sent { .. } => {}
            other => panic!("{other:?}"),
        }
    }
}

pub(super) async fn send(commands: &mpsc::Sender<NetworkCommand>, to: PeerId, frame: impl Into<Bytes>) {
    commands.send(NetworkCommand::Send { to, frame: frame.into(), links_seen: u64::MAX }).await.unwrap();
}

/// Bytes in which a lost or repeated piece is noticed.
pub(super) fn pattern(length: usize) -> Vec<u8> {
    (0..length).map(|index| (index % 251) as u8).collect()
}
