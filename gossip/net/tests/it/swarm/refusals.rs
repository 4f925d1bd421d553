//! Tests of failed dials and refused connections.

use std::net::SocketAddr;
use std::time::Duration;

use gossip::PeerId;
use gossip::identity::secret::{ClusterSecret, OperatorKey};
use gossip_net::swarm::{self, Config, DialError, NetworkCommand, NetworkEvent, SwarmStartError};
use libp2p_identity::Keypair;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::harness::{CuttableConnection, SwarmPeer, config, within};

/// Waits for the next event, which must be a failed dial.
async fn failed(peer: &mut SwarmPeer) -> (Vec<SocketAddr>, DialError) {
    match peer.event().await {
        NetworkEvent::DialFailed { addresses, reason, .. } => (addresses, reason),
        event => panic!("{event:?}"),
    }
}

#[tokio::test]
async fn peers_with_different_secrets_get_no_link_and_both_report_the_reason() {
    let one = ClusterSecret::generate().unwrap();
    let other = ClusterSecret::generate().unwrap();
    let cases = [(Some(&one), Some(&other)), (Some(&one), None), (None, Some(&other))];
    for (ours, theirs) in cases {
        let with = |secret: Option<&ClusterSecret>| Config { secret: secret.cloned(), ..config() };
        let mut a = SwarmPeer::with(with(ours)).await;
        let mut b = SwarmPeer::with(with(theirs)).await;
        a.dial(b.address()).await;
        assert_eq!(failed(&mut a).await, (vec![b.address()], DialError::Secret));
        match b.event().await {
            NetworkEvent::HandshakeFailed { address, reason } => {
                assert!(address.ip().is_loopback() && reason == DialError::Secret, "{address} {reason}");
            }
            event => panic!("{event:?}"),
        }
        // Further failures are not reported. A peer with the right secret still gets a link.
        a.dial(b.address()).await;
        assert_eq!(failed(&mut a).await.1, DialError::Secret);
        SwarmPeer::with(with(theirs)).await.link(&mut b).await;
    }
    let with = || Config { secret: Some(one.clone()), ..config() };
    SwarmPeer::with(with()).await.link(&mut SwarmPeer::with(with()).await).await;
}

#[tokio::test]
async fn peers_connect_if_they_share_one_generation_of_the_secret() {
    let next = |old: &ClusterSecret| OperatorKey::replacing(old).unwrap().join_secret().clone();
    let mut secrets = vec![ClusterSecret::generate().unwrap()];
    (0..2).for_each(|old| secrets.push(next(&secrets[old])));
    let start = async |generations: &[usize]| {
        let text: String = generations.iter().map(|&generation| secrets[generation].reveal() + "\n").collect();
        SwarmPeer::with(Config { secret: Some(text.parse().unwrap()), ..config() }).await
    };
    for steps in [[&[0][..], &[0, 1], &[1]], [&[1], &[1, 2], &[2]]] {
        for (ours, theirs) in steps.into_iter().flat_map(|ours| steps.map(|theirs| (ours, theirs))) {
            let mut a = start(ours).await;
            let mut b = start(theirs).await;
            if ours.iter().any(|generation| theirs.contains(generation)) {
                a.link(&mut b).await;
                a.swarm.requests.open(b.id(), vec![b.address()]).await.unwrap();
            } else {
                a.dial(b.address()).await;
                assert_eq!(failed(&mut a).await.1, DialError::Secret, "{ours:?} dials {theirs:?}");
            }
        }
    }
}

#[tokio::test]
async fn aborted_handshakes_are_not_reported_as_another_secret() {
    let mut listener = SwarmPeer::new().await;
    for _ in 0..5 {
        let mut socket = TcpStream::connect(listener.address()).await.unwrap();
        // The choice of the protocol, and the first message of Noise: its length and a public key.
        let start = [&b"\x13/multistream/1.0.0\n\x07/noise\n"[..], &[0, 32], &[9; 32]].concat();
        socket.write_all(&start).await.unwrap();
        socket.shutdown().await.unwrap();
        let mut response = Vec::new();
        within("the end of the connection", socket.read_to_end(&mut response)).await.unwrap();
        assert!(response.len() > 100, "the listener has sent the second message of Noise");
    }
    // The link is the first event.
    SwarmPeer::new().await.link(&mut listener).await;
}

#[tokio::test]
async fn a_program_that_responds_with_binary_data_is_not_reported_as_another_secret() {
    let mut a = SwarmPeer::new().await;
    let program = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.dial(program.local_addr().unwrap()).await;
    let (mut socket, _) = within("the dial", program.accept()).await.unwrap();
    socket.write_all(&[0xff; 100]).await.unwrap();
    assert_eq!(failed(&mut a).await.1, DialError::NotScope);
}

#[tokio::test]
async fn a_failed_dial_reports_the_reason() {
    let mut a = SwarmPeer::new().await;
    let mut b = SwarmPeer::new().await;
    let c = SwarmPeer::new().await;
    let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let greeter = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let other_service = greeter.local_addr().unwrap();
    let greeting = tokio::spawn(async move {
        let mut greeted = Vec::new();
        while let Ok((mut stream, _)) = greeter.accept().await {
            let refusal = format!("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nServer: {:90}\r\n\r\n", "some");
            stream.write_all(refusal.as_bytes()).await.unwrap();
            greeted.push(stream);
        }
    });
    let ours = a.address();
    let detour = CuttableConnection::to(ours).await;
    let somebody = PeerId::try_from(Keypair::generate_ed25519().public()).unwrap();
    let cases = [
        (None, nobody, DialError::Refused),
        (Some(somebody), nobody, DialError::Refused),
        (None, ours, DialError::Itself),
        (None, detour.address, DialError::Itself),
        (Some(a.id()), ours, DialError::Itself),
        (Some(somebody), b.address(), DialError::WrongPeer { found: b.id() }),
        (None, other_service, DialError::NotScope),
    ];
    for (peer, address, want) in cases {
        a.tell(NetworkCommand::Dial { peer, addresses: vec![address] }).await;
        assert_eq!(failed(&mut a).await, (vec![address], want));
    }
    greeting.abort();
    a.tell(NetworkCommand::Dial { peer: Some(somebody), addresses: Vec::new() }).await;
    assert_eq!(failed(&mut a).await.1, DialError::NoAddress);

    a.link(&mut b).await;
    for peer in [None, Some(b.id())] {
        a.tell(NetworkCommand::Dial { peer, addresses: vec![b.address()] }).await;
        assert_eq!(failed(&mut a).await.1, DialError::AlreadyUp { found: b.id() });
    }
    // One working address is enough.
    a.tell(NetworkCommand::Dial { peer: Some(c.id()), addresses: vec![nobody, other_service, c.address()] }).await;
    assert_eq!(a.up().await, (c.id(), true));
}

#[tokio::test]
async fn neighbours_beyond_the_limit_are_denied_whichever_side_dials() {
    let mut full = SwarmPeer::with(Config { links_max: 2, ..config() }).await;
    let mut linked = Vec::new();
    for _ in 0..2 {
        let mut peer = SwarmPeer::new().await;
        peer.link(&mut full).await;
        linked.push(peer);
    }
    let mut late = SwarmPeer::new().await;
    late.dial(full.address()).await;
    assert_eq!(failed(&mut late).await.1, DialError::Dropped);
    full.dial(late.address()).await;
    match failed(&mut full).await.1 {
        DialError::Denied(reason) => assert_eq!(reason.to_string(), "there are already 2 neighbours"),
        reason => panic!("{reason:?}"),
    }
    // After one neighbour has left, another one can connect.
    linked.pop().unwrap().shutdown.cancel();
    full.find("down", |event| matches!(event, NetworkEvent::Down { .. }).then_some(())).await;
    late.link(&mut full).await;
}

#[tokio::test]
async fn a_banned_peer_is_refused_until_the_ban_ends() {
    let config = Config { silence_max: Duration::from_secs(5), ..config() };
    let mut a = SwarmPeer::with(config).await;
    let mut b = SwarmPeer::new().await;
    a.link(&mut b).await;
    let forever = Duration::MAX / 1_000_000_000;
    a.tell(NetworkCommand::Disconnect { peer: b.id(), ban: Some(forever) }).await;
    let down = |event| matches!(event, NetworkEvent::Down { .. }).then_some(());
    a.find("down", down).await;
    b.find("down", down).await;
    b.dial(a.address()).await;
    assert_eq!(failed(&mut b).await.1, DialError::Dropped);
    a.dial(b.address()).await;
    assert!(matches!(failed(&mut a).await.1, DialError::Denied(_)));
    a.tell(NetworkCommand::Disconnect { peer: b.id(), ban: Some(Duration::from_millis(1)) }).await;
    loop {
        b.dial(a.address()).await;
        match b.event().await {
            NetworkEvent::DialFailed { reason: DialError::Dropped, .. } => {}
            NetworkEvent::Up { peer, .. } => break assert_eq!(peer, a.id()),
            event => panic!("{event:?}"),
        }
    }
}

#[tokio::test]
async fn the_error_contains_the_address_that_cannot_be_listened_on() {
    let first = SwarmPeer::new().await;
    let of_nobody = "192.0.2.1:4030".parse().unwrap(); // reserved for documentation, so no host has it
    for bad in [first.address(), of_nobody] {
        let config = Config { listen: vec!["127.0.0.1:0".parse().unwrap(), bad], ..config() };
        match swarm::start(config, CancellationToken::new()).await {
            Err(error @ SwarmStartError::Listen { .. }) => {
                let text = error.to_string();
                assert!(text.contains("--mesh-addr") && text.contains(&bad.to_string()), "{text}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_peer_can_listen_on_one_port_of_both_ip_versions() {
    let any =
        |port| [format!("0.0.0.0:{port}"), format!("[::]:{port}")].map(|address| address.parse().unwrap()).to_vec();
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let both = SwarmPeer::with(Config { listen: any(free), ..config() }).await;
    assert!(both.swarm.listens.contains(&any(free)[0]), "{:?}", both.swarm.listens);
    let mut ours = both.swarm.addresses.clone();
    let loopback = SocketAddr::from(([127, 0, 0, 1], free));
    super::harness::within("the peer's own addresses", ours.wait_for(|them| them.contains(&loopback))).await.unwrap();
    let mut other = SwarmPeer::new().await;
    for address in both.swarm.listens.iter().map(|listen| SocketAddr::new(loopback_of(listen), free)).take(1) {
        other.dial(address).await;
        assert_eq!(other.up().await, (both.id(), true));
    }
    let none = SwarmPeer::with(Config { listen: Vec::new(), ..config() }).await;
    assert_eq!(none.swarm.listens, []);
}

fn loopback_of(address: &SocketAddr) -> std::net::IpAddr {
    if address.is_ipv4() { [127, 0, 0, 1].into() } else { std::net::Ipv6Addr::LOCALHOST.into() }
}
