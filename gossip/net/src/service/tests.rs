//! Tests in which one side breaks the rules. They need the private parts of the protocol.

use std::net::SocketAddr;

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use gossip::PeerId;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use super::handshake::{Hello, Run, introduce, send_verdict};
use super::socket::WebSocketBytes;
use super::stream::{STREAMS_PER_CONNECTION_MAX, StreamKind, ask, respond};
use super::*;
use crate::streams::{NetworkLimit, Session, SessionOpener, SessionStream, Side, Socket};
use crate::swarm::{LinkDownReason, NetworkEvent};

const SECRET: TokenSecret = TokenSecret([1; 32]);
const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

/// The end of a connection that the test controls.
struct RawSession {
    streams: SessionOpener,
    accepted: tokio::sync::mpsc::UnboundedReceiver<SessionStream>,
    _link: SessionStream,
}

impl RawSession {
    async fn start(socket: Box<dyn Socket>, side: Side) -> RawSession {
        let (streams, calls) = SessionOpener::new(STREAMS_PER_CONNECTION_MAX);
        let mut session = Session::new(socket, session::config(side, ADDRESS.ip(), NetworkLimit::new(0)), calls);
        let link =
            if side == Side::Server { session::open_link(&mut session).await } else { session.accept().await.ok() };
        let (found, accepted) = tokio::sync::mpsc::unbounded_channel();
        tokio::spawn(session::serve(session, move |stream| {
            let _ = found.send(stream);
            std::future::ready(())
        }));
        RawSession { streams, accepted, _link: link.unwrap() }
    }
}

/// A real peer, and the end of its connection at a hostile service.
async fn connect_to_hostile_service(role: UplinkRole) -> (PeerId, Uplink, RawSession) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let token = ServiceToken { url, tenant: TenantId([0; 16]), id: TokenId([0; 8]), secret: SECRET };
    let config = UplinkConfig { token, keypair: Keypair::generate_ed25519(), role, ca: None, proxy: None };
    let mut uplink = start_uplink(config).unwrap();

    let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
    let mut accept = String::new();
    while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.is_empty()) {
        accept.extend(line.strip_prefix("Sec-Websocket-Key: ").map(|key| derive_accept_key(key.as_bytes())));
    }
    let mut socket = lines.into_inner();
    let head =
        format!("HTTP/1.1 101 \r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: {accept}\r\n\r\n");
    socket.write_all(head.as_bytes()).await.unwrap();
    let mut connection = authenticate(socket, &Keypair::generate_ed25519(), &SECRET).await.unwrap();
    send_verdict(&mut connection.socket, &Ok(())).await.unwrap();
    let session = RawSession::start(connection.socket, Side::Server).await;
    assert!(matches!(uplink.events.recv().await, Some(NetworkEvent::Up { .. })));
    (connection.peer, uplink, session)
}

/// Relays the viewer's next circuit to `host`. `change` gets each piece that the viewer sends.
fn relay(
    mut viewer: RawSession,
    host: RawSession,
    mut change: impl FnMut(&mut [u8]) + Send + 'static,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut near = viewer.accepted.recv().await.unwrap();
        near.read_exact(&mut [0; 32]).await.unwrap();
        let mut far = host.streams.open().await.unwrap();
        ask(&mut far, &[StreamKind::Circuit as u8]).await.unwrap();
        respond(&mut near, None);
        let (mut from_viewer, mut to_viewer) = near.split();
        let (from_host, mut to_host) = far.split();
        let forward = async {
            let mut buffer = [0; 4096];
            while let Ok(read @ 1..) = from_viewer.read(&mut buffer).await {
                change(&mut buffer[..read]);
                to_host.write_all(&buffer[..read]).await.unwrap();
            }
        };
        let _ = tokio::join!(forward, futures::io::copy(from_host, &mut to_viewer));
        drop((viewer, host)); // the links stay open until here
    })
}

#[tokio::test]
async fn the_service_can_neither_read_nor_change_a_circuit() {
    const COMMAND: &[u8] = b"POST /api/containers/web/stop";
    let (_, viewer, viewer_session) = connect_to_hostile_service(UplinkRole::Viewer).await;
    let (id, mut host, host_session) = connect_to_hostile_service(UplinkRole::Publisher).await;
    let (seen_out, seen) = std::sync::mpsc::channel();
    let (tamper, tampers) = std::sync::mpsc::channel();
    relay(viewer_session, host_session, move |bytes| {
        seen_out.send(bytes.to_vec()).unwrap();
        if tampers.try_recv().is_ok() {
            bytes[5] ^= 1;
        }
    });
    let mut near = viewer.opener.open(id).await.unwrap();
    let mut far = host.incoming.recv().await.unwrap().stream;
    seen.try_iter().for_each(drop);

    let mut got = [0; COMMAND.len()];
    near.write_all(COMMAND).await.unwrap();
    far.read_exact(&mut got).await.unwrap();
    let seen_bytes: Vec<u8> = seen.try_iter().flatten().collect();
    assert_eq!(got, COMMAND);
    assert!(seen_bytes.len() > COMMAND.len());
    assert!(!COMMAND.windows(6).any(|part| seen_bytes.windows(6).any(|seen| seen == part)));

    tamper.send(()).unwrap();
    near.write_all(COMMAND).await.unwrap();
    assert_eq!(far.read_u8().await.unwrap_err().kind(), std::io::ErrorKind::InvalidData);
}

#[tokio::test]
async fn a_viewer_notices_that_the_service_relays_to_another_host() {
    let (_, viewer, viewer_session) = connect_to_hostile_service(UplinkRole::Viewer).await;
    let (wanted, ..) = connect_to_hostile_service(UplinkRole::Publisher).await;
    let (found, _host, host_session) = connect_to_hostile_service(UplinkRole::Publisher).await;
    relay(viewer_session, host_session, |_| ());
    assert_eq!(viewer.opener.open(wanted).await.unwrap_err(), OpenError::WrongHost { found });
}

#[tokio::test]
async fn a_host_limits_the_streams_of_a_hostile_service() {
    let (_, _host, service) = connect_to_hostile_service(UplinkRole::Publisher).await;
    let mut streams = Vec::new();
    let mut responses = Vec::new();
    for _ in 0..65 {
        let mut stream = service.streams.open().await.unwrap();
        responses.push(ask(&mut stream, &[StreamKind::Request as u8]).await);
        streams.push(stream);
    }
    assert_eq!(responses.pop(), Some(Err(OpenError::Busy)));
    assert!(responses.iter().all(Result::is_ok));
}

/// A real tenant, and the socket of a hostile host that it has admitted.
async fn admit_hostile_host() -> (TenantNetwork, Box<dyn Socket>) {
    let keypair = Keypair::generate_ed25519();
    let config =
        TenantNetworkConfig { keypair: keypair.clone(), hosts_max: 1, viewers_max: 0, bytes_per_second_max: 1 << 20 };
    let mut tenant = start_tenant(config);
    let acceptor = tenant.acceptor.clone();
    let (near, far) = tokio::io::duplex(1 << 16);
    tokio::spawn(async move { acceptor.serve(authenticate(far, &keypair, &SECRET).await.unwrap(), ADDRESS).await });
    let hello = Hello { role: UplinkRole::Publisher, is_check: false, run: Run::start() };
    let (_, socket, _) = introduce(near, &Keypair::generate_ed25519(), &SECRET, hello).await.unwrap();
    assert!(matches!(tenant.events.recv().await, Some(NetworkEvent::PublisherUp { .. })));
    (tenant, socket)
}

async fn down_reason(tenant: &mut TenantNetwork) -> LinkDownReason {
    match tenant.events.recv().await {
        Some(NetworkEvent::Down { reason, .. }) => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_host_that_opens_a_stream_is_disconnected() {
    let (mut tenant, socket) = admit_hostile_host().await;
    let host = RawSession::start(socket, Side::Client).await;
    let mut stream = host.streams.open().await.unwrap();
    stream.write_all(&[0; 32]).await.unwrap();
    assert!(down_reason(&mut tenant).await.to_string().contains("not allowed"));
}

#[tokio::test(start_paused = true)]
async fn a_silent_host_is_disconnected_after_fifteen_seconds() {
    let (mut tenant, _socket) = admit_hostile_host().await;
    let start = tokio::time::Instant::now();
    assert_eq!((down_reason(&mut tenant).await, start.elapsed().as_secs()), (LinkDownReason::Silent, 15));
}

#[tokio::test(start_paused = true)]
async fn a_handshake_ends_if_the_other_side_is_silent_or_has_another_version() {
    let cases: [(&[u8], _); 3] = [
        (b"", HandshakeError::Timeout),
        (b"\x04\0v\n2.", HandshakeError::Version("v 2.".to_owned())),
        (b"\xff\xff", HandshakeError::Broken("a message of the handshake is invalid".to_owned())),
    ];
    for (bytes, want) in cases {
        let (near, far) = tokio::io::duplex(1 << 16);
        let mut near = WebSocketBytes::new(near, Side::Client).await;
        near.write_all(bytes).await.unwrap();
        assert_eq!(authenticate(far, &Keypair::generate_ed25519(), &SECRET).await.unwrap_err(), want);
    }
}
