//! Tests of a tenant's peer with real hosts and viewers, which connect over the loopback interface.

mod controls;
mod maps;

use std::net::SocketAddr;

use gossip_net::service::{ServiceToken, TokenId, TokenSecret, UplinkRole, authenticate, websocket_accept};
use hyper::header::{HeaderMap, HeaderName};
use testwait::eventually;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::*;
use crate::shared::config::{Membership, ServiceConfig};

const TENANT: TenantId = TenantId([1; 16]);
const SECRET: TokenSecret = TokenSecret([2; 32]);

/// A service with one tenant.
struct Service {
    peer: TenantPeer,
    token: ServiceToken,
    _sandboxed: AbortOnDropHandle<()>,
}

impl Service {
    async fn start(hosts_max: usize) -> Self {
        let keypair = Keypair::generate_ed25519();
        let peer = TenantPeer::start(TenantConfig {
            id: TENANT,
            keypair: keypair.clone(),
            hosts_max,
            viewers_max: 4,
            fact_bytes_max: 256 << 20,
            version: "test",
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let acceptor = peer.acceptor();
        let sandboxed = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((socket, address)) = listener.accept().await {
                connections.spawn(upgrade(socket, address, keypair.clone(), acceptor.clone()));
            }
        });
        let token = ServiceToken { url, tenant: TENANT, id: TokenId([3; 8]), secret: SECRET };
        Self { peer, token, _sandboxed: AbortOnDropHandle::new(sandboxed) }
    }

    fn membership(&self, role: UplinkRole, operator: Option<[u8; 32]>) -> Membership {
        Membership::Service(ServiceConfig { token: self.token.clone(), ca: None, proxy: None, role, operator })
    }
}

/// Responds to the request for a WebSocket, and gives the connection to the tenant.
async fn upgrade(mut socket: TcpStream, address: SocketAddr, key: Keypair, acceptor: TenantAcceptor) -> Option<()> {
    socket.set_nodelay(true).unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(socket.read_u8().await.ok()?.into());
    }
    let lines = head.lines().filter_map(|line| line.split_once(": "));
    let headers: HeaderMap =
        lines.map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap())).collect();
    let accept = websocket_accept(&headers).unwrap();
    let response = format!(
        "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-accept: {}\r\n\r\n",
        accept.to_str().unwrap()
    );
    socket.write_all(response.as_bytes()).await.ok()?;
    acceptor.serve(authenticate(socket, &key, &SECRET).await.ok()?, address).await;
    Some(())
}
