//! Tests with peers that violate the protocol. They complete libp2p's handshakes correctly and misbehave afterwards.

use std::net::SocketAddr;
use std::time::Duration;

use futures::{AsyncWriteExt, StreamExt};
use libp2p::identify;
use libp2p::swarm::SwarmEvent;
use libp2p::swarm::{ConnectionId, Stream};
use libp2p_identity::Keypair;
use testwait::WAIT_MAX;
use tokio_util::sync::CancellationToken;

use super::address::multiaddr;
use super::behaviour::{Behaviour, BehaviourEvent};
use super::requests::ConnectionAcceptor;
use super::transport::transport;
use super::*;

async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future).await.expect("timed out")
}

fn config() -> Config {
    let listen = vec!["127.0.0.1:0".parse().unwrap()];
    Config { listen, ping_interval: Duration::from_millis(20), ..Config::new(Keypair::generate_ed25519()) }
}

async fn honest() -> SwarmHandle {
    start(config(), CancellationToken::new()).await.unwrap()
}

async fn event(swarm: &mut SwarmHandle) -> NetworkEvent {
    within(async {
        loop {
            match swarm.events.recv().await.unwrap() {
                NetworkEvent::Rtt { .. } => {}
                event => break event,
            }
        }
    })
    .await
}

/// A peer that violates the protocol. It uses libp2p directly, without the driver.
struct Rogue {
    swarm: libp2p::Swarm<Behaviour>,
    peer: PeerId,
    connection: ConnectionId,
}

impl Rogue {
    fn new() -> Rogue {
        let config = config();
        let peer = PeerId::try_from(config.keypair.public()).unwrap();
        let (requests, _) = ConnectionAcceptor::new();
        Rogue {
            swarm: behaviour::swarm(&config, requests, Paths::default()).unwrap(),
            peer,
            connection: ConnectionId::new_unchecked(0),
        }
    }

    async fn connect(&mut self, to: SocketAddr) {
        self.swarm.dial(multiaddr(to)).unwrap();
        self.connection = within(async {
            loop {
                if let SwarmEvent::ConnectionEstablished { connection_id, .. } = self.swarm.select_next_some().await {
                    break connection_id;
                }
            }
        })
        .await;
    }

    /// Opens a substream, as an honest peer does.
    async fn substream(&mut self, with: PeerId) -> Stream {
        self.swarm.behaviour_mut().sync.open(with, self.connection);
        within(async {
            loop {
                let event = self.swarm.select_next_some().await;
                if let SwarmEvent::Behaviour(BehaviourEvent::Sync(substreams::ConnectionSubstreamEvent {
                    event, ..
                })) = event
                    && let substreams::SubstreamEvent::Opened(stream) = event
                {
                    break stream;
                }
            }
        })
        .await
    }

    /// Runs libp2p until the connection is closed.
    async fn until_closed(&mut self) {
        within(async {
            loop {
                if let SwarmEvent::ConnectionClosed { .. } = self.swarm.select_next_some().await {
                    break;
                }
            }
        })
        .await;
    }
}

/// A link between an honest and a rogue peer. If `rogue_decides` is true, the rogue peer has the smaller id, so it picks the
/// connection.
async fn link(rogue_decides: bool) -> (SwarmHandle, Rogue, Stream) {
    let mut honest = honest().await;
    let mut rogue = loop {
        let rogue = Rogue::new();
        if (rogue.peer < honest.peer) == rogue_decides {
            break rogue;
        }
    };
    rogue.connect(honest.listens[0]).await;
    let stream = rogue.substream(honest.peer).await;
    let rogue_peer = rogue.peer;
    let up = async {
        match event(&mut honest).await {
            NetworkEvent::Up { peer, dialed: false, .. } => assert_eq!(peer, rogue_peer),
            event => panic!("{event:?}"),
        }
    };
    tokio::select! {
        () = up => {}
        _ = async { loop { rogue.swarm.select_next_some().await; } } => {}
    }
    (honest, rogue, stream)
}

#[tokio::test]
async fn a_peer_that_speaks_another_protocol_is_reported_with_its_version() {
    let mut honest = honest().await;
    let Config { keypair, .. } = config();
    let (requests, _incoming) = ConnectionAcceptor::new();
    let transport = transport(&keypair, None, requests, Paths::default()).unwrap();
    let identify = identify::Config::new("scope/2".to_owned(), keypair.public());
    let identify = identify::Behaviour::new(identify.with_agent_version("scope/9.0.0".to_owned()));
    let settings = libp2p::swarm::Config::with_tokio_executor();
    let mut newer = libp2p::Swarm::new(transport, identify, keypair.public().to_peer_id(), settings);
    newer.dial(multiaddr(honest.listens[0])).unwrap();
    let reported = tokio::select! {
        event = event(&mut honest) => event,
        _ = async { loop { newer.select_next_some().await; } } => panic!("it never ends"),
    };
    match reported {
        NetworkEvent::OtherVersion { address, agent } => {
            assert_eq!((address.ip().is_loopback(), agent.as_str()), (true, "scope/9.0.0"));
        }
        event => panic!("{event:?}"),
    }
}

#[tokio::test]
async fn a_frame_length_beyond_the_limit_ends_only_that_link() {
    for bytes in [FRAME_BYTES_MAX as u32 + 1, u32::MAX] {
        for rogue_decides in [true, false] {
            let (mut honest, mut rogue, mut stream) = link(rogue_decides).await;
            let mut words = vec![3, 0, 0, 0, b'a', b'b', b'c'];
            words.extend_from_slice(&bytes.to_le_bytes());
            within(async { tokio::join!(stream.write_all(&words), rogue.until_closed()) }).await.0.unwrap();
            match (event(&mut honest).await, event(&mut honest).await) {
                (NetworkEvent::Received { frame, .. }, NetworkEvent::Down { peer, reason }) => {
                    assert_eq!((&frame[..], peer), (&b"abc"[..], rogue.peer));
                    assert_eq!(reason, LinkDownReason::Oversized { bytes });
                }
                events => panic!("{events:?}"),
            }
            let mut other = self::honest().await;
            let dial = NetworkCommand::Dial { peer: None, addresses: honest.listens.clone() };
            other.commands.send(dial).await.unwrap();
            assert!(matches!(event(&mut other).await, NetworkEvent::Up { .. }));
            assert!(matches!(event(&mut honest).await, NetworkEvent::Up { .. }));
        }
    }
}

#[tokio::test]
async fn only_the_first_substream_of_a_peer_is_read() {
    let (mut honest, mut rogue, mut stream) = link(true).await;
    for _ in 0..100 {
        rogue.substream(honest.peer).await;
    }
    stream.write_all(&[1, 0, 0, 0, b'a']).await.unwrap();
    let received = async {
        match event(&mut honest).await {
            NetworkEvent::Received { frame, .. } => assert_eq!(&frame[..], b"a"),
            event => panic!("{event:?}"),
        }
    };
    tokio::select! {
        () = received => {}
        () = rogue.until_closed() => panic!("the connection was closed"),
    }
}

#[tokio::test]
async fn a_peer_that_never_opens_its_substream_gets_no_link() {
    let config = Config { silence_max: Duration::from_millis(300), ..config() };
    let mut honest = start(config, CancellationToken::new()).await.unwrap();
    let mut rogue = Rogue::new();
    rogue.connect(honest.listens[0]).await;
    rogue.until_closed().await;
    assert!(honest.events.try_recv().is_err(), "no event reports this peer");
}
