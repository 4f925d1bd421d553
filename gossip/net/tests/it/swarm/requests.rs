//! Tests of streams for requests.

use std::net::SocketAddr;
use std::time::Duration;

use gossip::PeerId;
use gossip::identity::secret::ClusterSecret;
use gossip_net::swarm::{
    Config, DialError, IncomingRequestStream, NetworkCommand, NetworkEvent, RequestStream, RequestStreamError,
};
use libp2p_identity::Keypair;
use testwait::WAIT_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use super::harness::{CuttableConnection, SwarmPeer, config, within};

/// Maximum number of open streams of a connection.
const STREAMS_MAX: usize = 64;

impl SwarmPeer {
    async fn request(&self, peer: PeerId, address: SocketAddr) -> Result<RequestStream, RequestStreamError> {
        within("a stream", self.swarm.requests.open(peer, vec![address])).await
    }

    async fn request_to(&self, other: &SwarmPeer) -> Result<RequestStream, RequestStreamError> {
        self.request(other.id(), other.address()).await
    }

    async fn incoming(&mut self) -> IncomingRequestStream {
        within("an incoming stream", self.swarm.incoming_requests.recv()).await.unwrap()
    }

    /// A stream from this peer to another one: this side's end and the other side's end.
    async fn stream_to(&self, other: &mut SwarmPeer) -> (RequestStream, RequestStream) {
        let ours = self.request_to(other).await.unwrap();
        let theirs = other.incoming().await;
        assert_eq!(theirs.peer, self.id());
        assert!(theirs.address.ip().is_loopback());
        (ours, theirs.stream)
    }
}

/// Sends bytes from one end to the other.
async fn send(from: &mut RequestStream, to: &mut RequestStream, bytes: &[u8]) {
    let mut received = vec![0; bytes.len()];
    let (sent, read) =
        within("bytes", async { tokio::join!(from.write_all(bytes), to.read_exact(&mut received)) }).await;
    sent.unwrap();
    read.unwrap();
    assert!(received == bytes, "the bytes differ");
}

async fn read_to_end(stream: &mut RequestStream) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    within("the end of the stream", stream.read_to_end(&mut bytes)).await.map(|_| bytes)
}

/// Relays one TCP connection. The task ends when the connection is closed.
async fn relay_once(to: SocketAddr) -> (SocketAddr, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let relay = tokio::spawn(async move {
        let (mut near, _) = listener.accept().await.unwrap();
        drop(listener);
        let mut far = TcpStream::connect(to).await.unwrap();
        let _ = copy_bidirectional(&mut near, &mut far).await; // fails if the connection is reset
    });
    (address, relay)
}

#[tokio::test]
async fn a_stream_carries_bytes_in_both_directions() {
    let a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let (mut ours, mut theirs) = a.stream_to(&mut b).await;
    let long: Vec<u8> = (0..3_000_000_u32).map(|i| i.to_le_bytes()[i as usize % 3]).collect();
    for bytes in [&b"hello"[..], &long] {
        send(&mut ours, &mut theirs, bytes).await;
        send(&mut theirs, &mut ours, bytes).await;
    }
    // One side can end its direction and still read.
    ours.shutdown().await.unwrap();
    assert_eq!(read_to_end(&mut theirs).await.unwrap(), b"");
    theirs.write_all(b"the answer").await.unwrap();
    theirs.shutdown().await.unwrap();
    assert_eq!(read_to_end(&mut ours).await.unwrap(), b"the answer");
}

#[tokio::test]
async fn the_other_side_notices_a_dropped_stream_and_a_stopped_peer() {
    let a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let (ours, mut theirs) = a.stream_to(&mut b).await;
    drop(ours);
    assert!(read_to_end(&mut theirs).await.is_err());
    let (mut ours, theirs) = a.stream_to(&mut b).await;
    drop(theirs);
    assert!(read_to_end(&mut ours).await.is_err());
    let (mut ours, mut theirs) = a.stream_to(&mut b).await;
    a.shutdown.cancel();
    assert!(read_to_end(&mut theirs).await.is_err());
    assert!(read_to_end(&mut ours).await.is_err());
    assert_eq!(a.request_to(&b).await.unwrap_err(), RequestStreamError::Stopped);
    within("the end of the driver", a.swarm.task).await.unwrap();
}

#[tokio::test]
async fn many_streams_share_a_connection_and_do_not_wait_for_each_other() {
    let a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let (address, _relay) = relay_once(b.address()).await;
    let mut streams = Vec::new();
    for _ in 0..STREAMS_MAX {
        let ours = a.request(b.id(), address).await.unwrap();
        streams.push((ours, b.incoming().await.stream));
    }
    assert_eq!(a.request(b.id(), address).await.unwrap_err(), RequestStreamError::Busy);
    // Nobody reads the first stream, so its writer has to wait at some point.
    let (mut unread, _theirs) = streams.remove(0);
    let flood = tokio::spawn(async move {
        let mut bytes = 0;
        while let Ok(written) = unread.write(&[7; 10_000]).await {
            bytes += written;
            assert!(bytes <= 256 * 1024, "the window has grown");
        }
    });
    let mut transfers = JoinSet::new();
    for (number, (mut ours, mut theirs)) in streams.into_iter().enumerate() {
        transfers.spawn(async move {
            let bytes = vec![u8::try_from(number).unwrap(); 1_000_000];
            send(&mut ours, &mut theirs, &bytes).await;
            send(&mut theirs, &mut ours, &bytes).await;
        });
    }
    transfers.join_all().await;
    assert!(!flood.is_finished());
    // Ended streams make room for others.
    let mut ours = a.request(b.id(), address).await.unwrap();
    let mut theirs = b.incoming().await.stream;
    send(&mut ours, &mut theirs, b"more").await;
    flood.abort();
}

#[tokio::test]
async fn a_connection_is_closed_some_time_after_its_last_stream() {
    let config = || Config { request_idle_max: Duration::from_millis(50), ..config() };
    let a = SwarmPeer::with(config()).await;
    let mut b = SwarmPeer::with(config()).await;
    let mut c = SwarmPeer::with(config()).await;
    let (address, used) = relay_once(b.address()).await;
    let mut ours = a.request(b.id(), address).await.unwrap();
    let mut theirs = b.incoming().await.stream;
    let (address, idle) = relay_once(c.address()).await;
    drop((a.request(c.id(), address).await.unwrap(), c.incoming().await));
    within("the end of the idle connection", idle).await.unwrap();
    // The other connection is as old, but it has an open stream.
    send(&mut ours, &mut theirs, b"still open").await;
    drop((ours, theirs));
    within("the end of the other connection", used).await.unwrap();
    let (mut ours, mut theirs) = a.stream_to(&mut b).await;
    send(&mut ours, &mut theirs, b"a new connection").await;
}

#[tokio::test]
async fn an_unreachable_peer_is_an_error_with_the_reason_and_all_addresses() {
    let one = ClusterSecret::generate().unwrap();
    let other = ClusterSecret::generate().unwrap();
    let with = |secret: &ClusterSecret| Config { secret: Some(secret.clone()), ..config() };
    let a = SwarmPeer::with(with(&one)).await;
    let b = SwarmPeer::with(with(&one)).await;
    let stranger = SwarmPeer::with(with(&other)).await;
    let open = SwarmPeer::new().await;
    let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let somebody = PeerId::try_from(Keypair::generate_ed25519().public()).unwrap();
    let cases = [
        (somebody, vec![nobody], DialError::Refused),
        (somebody, vec![b.address()], DialError::WrongPeer { found: b.id() }),
        // Another peer at one of the addresses says little about the wanted peer.
        (somebody, vec![b.address(), nobody], DialError::Refused),
        (stranger.id(), vec![stranger.address()], DialError::Secret),
        (open.id(), vec![nobody, open.address()], DialError::Secret),
        (a.id(), vec![a.address()], DialError::Itself),
        (somebody, vec![a.address()], DialError::Itself),
        (somebody, vec![], DialError::NoAddress),
    ];
    for (peer, addresses, reason) in cases {
        let error = within("an error", a.swarm.requests.open(peer, addresses.clone())).await.unwrap_err();
        let text = error.to_string();
        assert!(addresses.iter().all(|address| text.contains(&address.to_string())), "{text}");
        assert!(text.starts_with(&reason.to_string()), "{text}");
        assert_eq!(error, RequestStreamError::Unreachable { addresses, reason });
    }
    // One working address is enough.
    let opened = within("a stream", a.swarm.requests.open(b.id(), vec![nobody, stranger.address(), b.address()]));
    opened.await.unwrap();
}

#[tokio::test(start_paused = true)] // so the test does not have to wait
async fn silent_addresses_lead_to_an_error_within_ten_seconds() {
    let a = SwarmPeer::new().await;
    let mut silent = Vec::new();
    for _ in 0..20 {
        silent.push(TcpListener::bind("127.0.0.1:0").await.unwrap()); // the kernel connects, but nobody responds
    }
    let addresses: Vec<_> = silent.iter().map(|listener| listener.local_addr().unwrap()).collect();
    let somebody = PeerId::try_from(Keypair::generate_ed25519().public()).unwrap();
    let start = tokio::time::Instant::now();
    let error = a.swarm.requests.open(somebody, addresses.clone()).await.unwrap_err();
    let tried = addresses[..16].to_vec();
    assert_eq!(error, RequestStreamError::Unreachable { addresses: tried, reason: DialError::Timeout });
    assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());
}

#[tokio::test]
async fn a_peer_that_has_restarted_or_moved_is_reached_again() {
    let a = SwarmPeer::new().await;
    let keypair = Keypair::generate_ed25519();
    let mut b = SwarmPeer::with(Config { keypair: keypair.clone(), ..config() }).await;
    let address = b.address();
    drop(a.stream_to(&mut b).await);
    b.shutdown.cancel();
    within("the end of the driver", b.swarm.task).await.unwrap();
    let mut b = SwarmPeer::with(Config { keypair, listen: vec![address], ..config() }).await;
    let (mut ours, mut theirs) = a.stream_to(&mut b).await;
    send(&mut ours, &mut theirs, b"after the restart").await;

    let mut c = SwarmPeer::new().await;
    let cable = CuttableConnection::to(c.address()).await;
    a.request(c.id(), cable.address).await.unwrap();
    c.incoming().await;
    cable.cut();
    let (mut ours, mut theirs) = a.stream_to(&mut c).await;
    send(&mut ours, &mut theirs, b"over another path").await;
}

#[tokio::test]
async fn requests_do_not_affect_replication() {
    let full = Config { links_max: 1, ..config() };
    let mut a = SwarmPeer::new().await;
    let mut b = SwarmPeer::with(full).await;
    a.link(&mut b).await;
    // Requests work between neighbours, in both directions, and also if `b` can have no more neighbours.
    let c = SwarmPeer::new().await;
    let mut unread = Vec::new();
    for from in [&a, &c] {
        for _ in 0..STREAMS_MAX {
            let (mut ours, theirs) = from.stream_to(&mut b).await;
            let flood = tokio::spawn(async move { while ours.write_all(&[7; 1000]).await.is_ok() {} });
            unread.push((theirs, flood));
        }
    }
    let (mut ours, mut theirs) = b.stream_to(&mut a).await;
    send(&mut ours, &mut theirs, b"the other direction").await;
    // The link still works, and no event has reported the other connections.
    b.stays_quiet(3).await;
    a.stays_quiet(3).await;
    a.send(b.id(), vec![1; 500_000]).await;
    match b.event().await {
        NetworkEvent::Received { from, frame } => assert_eq!((from, frame.len()), (a.id(), 500_000)),
        event => panic!("{event:?}"),
    }
    // The end of the link does not affect the requests.
    a.tell(NetworkCommand::Disconnect { peer: b.id(), ban: None }).await;
    b.find("down", |event| matches!(event, NetworkEvent::Down { .. }).then_some(())).await;
    send(&mut theirs, &mut ours, b"without a link").await;
    for (theirs, flood) in unread {
        drop(theirs);
        within("the end of a flood", flood).await.unwrap();
    }
}

#[tokio::test]
async fn pending_handshakes_for_requests_leave_room_for_links() {
    let mut listener = SwarmPeer::new().await;
    let mut pending = Vec::new();
    // One host may have only 16 pending handshakes for links.
    for _ in 0..40 {
        let mut socket = TcpStream::connect(listener.address()).await.unwrap();
        socket.write_all(b"/scope/request/1\x01").await.unwrap();
        within("the preface", socket.read_exact(&mut [0; 16])).await.unwrap();
        pending.push(socket);
    }
    SwarmPeer::new().await.link(&mut listener).await;
}

#[tokio::test]
async fn a_peer_that_cannot_be_dialled_dials_back() {
    let refusing = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap(); // the kernel connects, but nobody responds
    for address in [refusing, silent.local_addr().unwrap()] {
        let a = SwarmPeer::new().await;
        let mut hidden = SwarmPeer::with(Config { listen: Vec::new(), ..config() }).await;
        let mut calls = a.swarm.requests.dial_back_calls();
        let response = async {
            within("a call", calls.wait_for(|calls| calls.contains_key(&hidden.id()))).await.unwrap();
            hidden.swarm.requests.dial_back(a.id(), vec![a.address()]).await.unwrap();
        };
        let (ours, ()) = tokio::join!(a.request(hidden.id(), address), response);
        let mut theirs = hidden.incoming().await;
        assert_eq!(theirs.peer, a.id());
        send(&mut ours.unwrap(), &mut theirs.stream, b"hello").await;
        // Further streams use the same connection.
        a.request(hidden.id(), address).await.unwrap();
        assert!(calls.borrow().is_empty(), "the call is withdrawn");
    }
}

#[tokio::test]
async fn a_peer_that_can_be_dialled_is_not_called() {
    let a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let calls = a.swarm.requests.dial_back_calls();
    // A slow handshake would cause a call, so the clock stands still. A paused clock does not jump while a blocking task runs.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv_timeout(WAIT_MAX));
    tokio::time::pause();
    a.stream_to(&mut b).await;
    assert!(!calls.has_changed().unwrap());
}

#[tokio::test(start_paused = true)] // so the test does not have to wait
async fn a_call_without_a_response_is_withdrawn_and_the_next_one_is_not_urgent() {
    let a = SwarmPeer::new().await;
    let mut addresses = a.swarm.addresses.clone();
    addresses.wait_for(|addresses| !addresses.is_empty()).await.unwrap();
    let somebody = PeerId::try_from(Keypair::generate_ed25519().public()).unwrap();
    let mut calls = a.swarm.requests.dial_back_calls();
    for is_repeated in [false, true] {
        let call = async { calls.wait_for(|calls| !calls.is_empty()).await.unwrap()[&somebody] };
        let (opened, call) = tokio::join!(a.swarm.requests.open(somebody, Vec::new()), within("a call", call));
        let want = RequestStreamError::Unreachable { addresses: Vec::new(), reason: DialError::NoAddress };
        assert_eq!((opened.unwrap_err(), call.is_repeated), (want, is_repeated));
        assert!(calls.borrow().is_empty());
    }
}

#[tokio::test(start_paused = true)] // so the test does not have to wait
async fn a_peer_is_called_only_if_one_of_the_waiting_requests_allows_it() {
    let a = SwarmPeer::new().await;
    a.swarm.addresses.clone().wait_for(|addresses| !addresses.is_empty()).await.unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = || vec![silent.local_addr().unwrap()];
    let somebody = PeerId::try_from(Keypair::generate_ed25519().public()).unwrap();
    let requests = &a.swarm.requests;
    let calls = a.swarm.requests.dial_back_calls();
    requests.open_without_call(somebody, addresses()).await.unwrap_err();
    assert!(!calls.has_changed().unwrap());
    let _ = tokio::join!(requests.open_without_call(somebody, addresses()), requests.open(somebody, addresses()));
    assert!(calls.has_changed().unwrap());
}

#[tokio::test]
async fn requests_are_refused_if_nobody_handles_them() {
    let a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    b.swarm.incoming_requests.close();
    assert_eq!(a.request_to(&b).await.unwrap_err(), RequestStreamError::Busy);
}
