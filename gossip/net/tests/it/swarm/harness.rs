//! Peers for tests, with functions that wait for their events.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use gossip::PeerId;
use gossip_net::swarm::{self, Config, NetworkCommand, NetworkEvent, SwarmHandle};
use libp2p_identity::Keypair;
use testwait::WAIT_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

/// Waits for a future, and fails the test after [`WAIT_MAX`].
pub(super) async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_MAX, future).await.unwrap_or_else(|_| panic!("timed out while waiting for {what}"))
}

/// Settings of a peer that listens on the loopback interface and pings often.
pub(super) fn config() -> Config {
    Config {
        listen: vec!["127.0.0.1:0".parse().unwrap()],
        ping_interval: Duration::from_millis(20),
        unreported_bytes_max: 0,
        ..Config::new(Keypair::generate_ed25519())
    }
}

/// A running peer.
pub(super) struct SwarmPeer {
    pub(super) swarm: SwarmHandle,
    pub(super) shutdown: CancellationToken,
}

impl SwarmPeer {
    pub(super) async fn new() -> SwarmPeer {
        SwarmPeer::with(config()).await
    }

    pub(super) async fn with(config: Config) -> SwarmPeer {
        let shutdown = CancellationToken::new();
        let swarm = within("start", swarm::start(config, shutdown.clone())).await.unwrap();
        SwarmPeer { swarm, shutdown }
    }

    /// Two peers with a link. The first one has dialled.
    pub(super) async fn pair() -> (SwarmPeer, SwarmPeer) {
        let mut a = SwarmPeer::new().await;
        let mut b = SwarmPeer::new().await;
        a.link(&mut b).await;
        (a, b)
    }

    pub(super) fn id(&self) -> PeerId {
        self.swarm.peer
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.swarm.listens[0]
    }

    pub(super) async fn tell(&self, command: NetworkCommand) {
        within("the driver to take a command", self.swarm.commands.send(command)).await.unwrap();
    }

    pub(super) async fn dial(&self, address: SocketAddr) {
        self.tell(NetworkCommand::Dial { peer: None, addresses: vec![address] }).await;
    }

    pub(super) async fn send(&self, to: PeerId, frame: impl Into<Bytes>) {
        self.tell(NetworkCommand::Send { to, frame: frame.into(), links_seen: u64::MAX }).await;
    }

    /// Dials another peer, and waits until both report the link.
    pub(super) async fn link(&mut self, other: &mut SwarmPeer) {
        self.dial(other.address()).await;
        let we = self.id();
        let they = other.id();
        assert_eq!(self.up().await, (they, true));
        assert_eq!(other.up().await, (we, false));
    }

    /// The next event, except responses to pings.
    pub(super) async fn event(&mut self) -> NetworkEvent {
        self.find("an event", |event| (!matches!(event, NetworkEvent::Rtt { .. })).then_some(event)).await
    }

    /// Reads events until `make` returns a value for one of them.
    pub(super) async fn find<T>(&mut self, what: &str, mut make: impl FnMut(NetworkEvent) -> Option<T>) -> T {
        within(what, async {
            loop {
                let event = self.swarm.events.recv().await.expect("the driver is running");
                if let Some(found) = make(event) {
                    break found;
                }
            }
        })
        .await
    }

    /// Waits for the next event, which must be `Up`. Returns the neighbour and whether this peer has dialled.
    pub(super) async fn up(&mut self) -> (PeerId, bool) {
        match self.event().await {
            NetworkEvent::Up { peer, dialed, .. } => (peer, dialed),
            event => panic!("{event:?}"),
        }
    }

    /// Waits for this number of responses to pings. Fails if there is any other event before.
    pub(super) async fn stays_quiet(&mut self, pings: usize) {
        for _ in 0..pings {
            self.find("a pong", |event| match event {
                NetworkEvent::Rtt { .. } => Some(()),
                event => panic!("{event:?}"),
            })
            .await;
        }
    }
}

/// A TCP relay that can stop relaying without closing its connections, like a cable that is pulled out.
pub(super) struct CuttableConnection {
    pub(super) address: SocketAddr,
    cut: Arc<AtomicBool>,
    task: tokio::task::JoinHandle<()>,
}

impl CuttableConnection {
    pub(super) async fn to(far_end: SocketAddr) -> CuttableConnection {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let cut = Arc::new(AtomicBool::new(false));
        let task = tokio::spawn(relay(listener, far_end, cut.clone()));
        CuttableConnection { address, cut, task }
    }

    pub(super) fn cut(&self) {
        self.cut.store(true, Relaxed);
    }
}

impl Drop for CuttableConnection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn relay(listener: TcpListener, far_end: SocketAddr, cut: Arc<AtomicBool>) {
    let mut ways = tokio::task::JoinSet::new();
    loop {
        let (near, _) = listener.accept().await.unwrap();
        let (near_in, near_out) = near.into_split();
        let (far_in, far_out) = TcpStream::connect(far_end).await.unwrap().into_split();
        ways.spawn(carry(near_in, far_out, cut.clone()));
        ways.spawn(carry(far_in, near_out, cut.clone()));
    }
}

async fn carry(mut from: impl AsyncReadExt + Unpin, mut to: impl AsyncWriteExt + Unpin, cut: Arc<AtomicBool>) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(bytes @ 1..) = from.read(&mut buffer).await {
        if cut.load(Relaxed) {
            std::future::pending::<()>().await; // keeps both sockets open
        }
        if to.write_all(&buffer[..bytes]).await.is_err() {
            break;
        }
    }
}
