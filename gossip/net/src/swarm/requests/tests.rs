//! Tests with peers that violate the protocol. They complete the handshakes correctly and misbehave afterwards.

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p_identity::Keypair;
use testwait::WAIT_MAX;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::streams::{Response, Socket};
use crate::swarm::dial::DialError;
use crate::swarm::{SwarmHandle, start};

const DATA: u8 = 0;
const WINDOW_UPDATE: u8 = 1;
const GO_AWAY: u8 = 3;

const OPENS: u16 = 1;

async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future).await.expect("timed out")
}

fn config() -> Config {
    Config { listen: vec!["127.0.0.1:0".parse().unwrap()], ..Config::new(Keypair::generate_ed25519()) }
}

async fn honest() -> SwarmHandle {
    start(config(), CancellationToken::new()).await.unwrap()
}

/// A Yamux frame. `length` may differ from the length of `body`.
fn frame(kind: u8, flags: u16, stream: u32, length: u32, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0, kind];
    bytes.extend_from_slice(&flags.to_be_bytes());
    bytes.extend_from_slice(&stream.to_be_bytes());
    bytes.extend_from_slice(&length.to_be_bytes());
    bytes.extend_from_slice(body);
    bytes
}

/// A connection for requests to an honest peer, without Yamux.
async fn rogue(honest: &SwarmHandle) -> Box<dyn Socket> {
    let dialer = RequestDialer {
        noise: MeshNoise::new(&Keypair::generate_ed25519(), None).unwrap(),
        own_addresses: watch::channel(Vec::new()).1,
        paths: Paths::default(),
    };
    within(dialer.dial(honest.peer, &honest.listens, Purpose::Request, || {})).await.unwrap().socket
}

/// Waits until the honest peer closes the connection.
async fn until_closed(mut socket: Box<dyn Socket>) {
    let mut buffer = [0; 1000];
    while let Ok(1..) = within(socket.read(&mut buffer)).await {}
}

#[tokio::test]
async fn frames_that_violate_the_protocol_end_only_their_connection() {
    let mut honest = honest().await;
    let other = self::honest().await;
    let mut theirs = within(other.requests.open(honest.peer, honest.listens.clone())).await.unwrap();
    let mut ours = within(honest.incoming_requests.recv()).await.unwrap().stream;
    let window = yamux::DEFAULT_CREDIT;
    // Each stream stays within its window.
    let small_frames = |stream| [frame(DATA, OPENS, stream, 0, b""), frame(DATA, 0, stream, 1, b"a").repeat(200_000)];
    let cases = [
        ("no frames", b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_vec()),
        ("unknown type", frame(9, 0, 1, 0, b"")),
        ("a frame of 4 GiB", frame(DATA, OPENS, 1, u32::MAX, b"a")),
        ("more than the window", frame(DATA, OPENS, 1, window + 1, &vec![0; window as usize + 1])),
        ("an id of the other side", frame(DATA, OPENS, 2, 0, b"")),
        ("an id that is already used", [frame(DATA, OPENS, 1, 0, b""), frame(DATA, OPENS, 1, 0, b"")].concat()),
        ("many small frames", [1, 3, 5].into_iter().flat_map(small_frames).flatten().collect()),
        ("the end of the session", frame(GO_AWAY, 0, 0, 0, b"")),
    ];
    for (what, bytes) in cases {
        let mut socket = rogue(&honest).await;
        // Fails if the honest peer closes the connection before it has read everything.
        let _ = within(async { socket.write_all(&bytes).await.and(socket.flush().await) }).await;
        until_closed(socket).await;
        theirs.write_all(what.as_bytes()).await.unwrap();
        let mut received = vec![0; what.len()];
        within(ours.read_exact(&mut received)).await.unwrap();
        assert_eq!(received, what.as_bytes());
    }
}

#[tokio::test]
async fn streams_beyond_the_limit_are_refused() {
    let honest = honest().await;
    let mut socket = rogue(&honest).await;
    for number in 0..1000 {
        socket.write_all(&frame(WINDOW_UPDATE, OPENS, 2 * number + 1, 0, b"")).await.unwrap();
        socket.flush().await.unwrap();
    }
    let mut responses = Vec::new();
    while responses.len() < 1000 {
        let mut header = [0; 12];
        within(socket.read_exact(&mut header)).await.unwrap();
        if let [_, DATA, .., 0, 0, 0, 1] = header {
            let mut response = [0];
            within(socket.read_exact(&mut response)).await.unwrap();
            responses.extend(response);
        }
    }
    let accepted = responses.iter().filter(|response| **response == Response::Accepted as u8).count();
    assert_eq!(accepted, limits::STREAMS_PER_CONNECTION_MAX);
    assert_eq!(honest.incoming_requests.len(), accepted);
}

/// A peer that accepts connections for requests, and then sends `response` instead of speaking Yamux.
async fn rogue_listener(response: Vec<u8>) -> (PeerId, SocketAddr) {
    let keypair = Keypair::generate_ed25519();
    let noise = MeshNoise::new(&keypair, None).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((socket, from)) = listener.accept().await {
            let (mut connection, _) = handshake::respond(noise.clone(), socket.into(), from).await.unwrap();
            connection.socket.write_all(&response).await.unwrap();
            connection.socket.flush().await.unwrap();
            open.push(connection);
        }
    });
    (PeerId::try_from(keypair.public()).unwrap(), address)
}

#[tokio::test]
async fn a_peer_that_responds_with_nonsense_is_unreachable() {
    let honest = honest().await;
    let streams_to_us: Vec<u8> = (1..=32).flat_map(|number| frame(DATA, OPENS, 2 * number, 0, b"")).collect();
    let cases = [
        (b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), DialError::Dropped),
        (Vec::new(), DialError::Timeout),
        (streams_to_us, DialError::Timeout),
    ];
    for (response, want) in cases {
        let (peer, address) = rogue_listener(response).await;
        let error = within(honest.requests.open(peer, vec![address])).await.unwrap_err();
        assert_eq!(error, RequestStreamError::Unreachable { addresses: vec![address], reason: want });
    }
}
