//! Streams between the web servers of two hosts. They carry the requests that only the other host can answer.

mod callers;
mod service;

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use api::peers::{LinkDirection, MeshReport, PeerReport};
use gossip::PeerId;
use gossip_net::swarm::{IncomingRequestStream, RequestOpener};
use rpc::streams::{ByteStream, IncomingStream, PeerStreamFuture, PeerStreams, PeerUnreachable};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use topology::HostId;
use tracing::debug;

use crate::sandboxed::network::Zones;
use crate::shared::host_id;
pub(crate) use callers::DIAL_BACKS_MAX;
pub(crate) use service::ServiceStreams;

/// Time to wait for the addresses of a peer. The report about the mesh is updated every second.
const ADDRESS_PATIENCE: Duration = Duration::from_secs(3);

/// Opens streams to the peers of the mesh.
#[derive(Clone)]
pub(crate) struct MeshStreams {
    opener: RequestOpener,
    /// Contains the names and addresses of all peers.
    mesh: watch::Receiver<Arc<MeshReport>>,
}

impl MeshStreams {
    pub(crate) fn new(opener: RequestOpener, mesh: watch::Receiver<Arc<MeshReport>>) -> MeshStreams {
        MeshStreams { opener, mesh }
    }

    /// Dials each peer that has asked for it, so that this peer can be reached. Returns when the channel is closed.
    pub(crate) async fn respond_to_calls(self, callers: mpsc::Receiver<PeerId>) {
        callers::respond(callers, |peer| self.dial_back(peer)).await;
    }

    /// Returns whether the peer was reached.
    async fn dial_back(&self, peer: PeerId) -> bool {
        let host = host_id(peer);
        let addresses = self.target(&host).await.map_or_default(|target| target.addresses);
        let dialled = self.opener.dial_back(peer, addresses).await;
        dialled.inspect_err(|reason| debug!(%peer, %reason, "cannot dial back")).is_ok()
    }

    async fn target(&self, host: &HostId) -> Option<Target> {
        let find = |mesh: &MeshReport| mesh.peers.iter().find(|peer| peer.id == *host).map(Target::of);
        // The facts of a new peer can be on the map before its addresses are in the report.
        let mut mesh = self.mesh.clone();
        let has_address = |mesh: &Arc<MeshReport>| find(mesh).is_some_and(|target| !target.addresses.is_empty());
        let _ = timeout(ADDRESS_PATIENCE, mesh.wait_for(has_address)).await;
        let mesh = self.mesh.borrow();
        let mut zones = Zones::default();
        for link in mesh.peers.iter().filter_map(|peer| peer.link.as_ref()) {
            zones.learn(link.address);
        }
        find(&mesh).map(|target| Target { addresses: zones.complete(target.addresses), ..target })
    }

    async fn stream(&self, host: HostId, may_call: bool) -> Result<Box<dyn ByteStream>, PeerUnreachable> {
        let target = self.target(&host).await;
        let (Some(Target { name, addresses }), Ok(peer)) = (target, host.as_str().parse::<PeerId>()) else {
            return Err(unknown(&host));
        };
        let opened = if may_call {
            self.opener.open(peer, addresses).await
        } else {
            self.opener.open_without_call(peer, addresses).await
        };
        match opened {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(unreachable(&name, &error)),
        }
    }
}

impl PeerStreams for MeshStreams {
    fn open(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        Box::pin(self.stream(peer.clone(), true))
    }

    fn open_without_call(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        Box::pin(self.stream(peer.clone(), false))
    }
}

/// Passes the streams of other peers on to the web server. Returns when one of the two channels is closed.
pub(crate) async fn forward_incoming<S>(
    mut streams: mpsc::Receiver<S>,
    convert: fn(S) -> IncomingStream,
    web_server: mpsc::Sender<IncomingStream>,
) {
    while let Some(stream) = streams.recv().await {
        if web_server.send(convert(stream)).await.is_err() {
            return;
        }
    }
}

/// Converts a stream that a peer has opened over a direct connection.
pub(crate) fn of_direct_peer(IncomingRequestStream { peer, address, stream }: IncomingRequestStream) -> IncomingStream {
    IncomingStream { peer: host_id(peer), address, stream: Box::new(stream) }
}

/// The name and the addresses of a peer.
#[derive(Debug, PartialEq, Eq)]
struct Target {
    /// Name of the host for people.
    name: String,
    /// The addresses to try, the best first.
    addresses: Vec<SocketAddr>,
}

impl Target {
    fn of(peer: &PeerReport) -> Target {
        let name = if peer.host.is_empty() { peer.id.to_string() } else { peer.host.clone() };
        let mut addresses = peer.addresses.clone();
        match &peer.link {
            // This address works, even if the peer does not know it, for example because a router translates it.
            Some(link) if link.direction == LinkDirection::Outgoing => {
                addresses.retain(|address| *address != link.address);
                addresses.insert(0, link.address);
            }
            // The peer may be reachable at the IP address from which it has connected. The port of that connection is
            // random, so this uses the port of a published address.
            Some(link) => {
                let guess = peer.addresses.first().map(|first| SocketAddr::new(link.address.ip(), first.port()));
                addresses.extend(guess.filter(|guess| !peer.addresses.contains(guess)));
            }
            None => {}
        }
        Target { name, addresses }
    }
}

fn unknown(host: &HostId) -> PeerUnreachable {
    PeerUnreachable(format!("no host with the peer ID {host} is known"))
}

fn unreachable(host: &str, error: &impl Display) -> PeerUnreachable {
    PeerUnreachable(format!("cannot reach {host}: {error}"))
}

#[cfg(test)]
mod tests {
    use api::peers::{PeerLinkReport, ReportedLiveness};
    use gossip_net::swarm::{self, SwarmHandle};
    use libp2p_identity::Keypair;
    use testwait::WAIT_MAX;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio_util::sync::CancellationToken;

    use super::*;

    fn report(id: &str, host: &str, addresses: &[SocketAddr]) -> PeerReport {
        PeerReport {
            id: HostId::new(id).unwrap(),
            host: host.to_owned(),
            addresses: addresses.to_vec(),
            agent: String::new(),
            life: ReportedLiveness::Live,
            silence: Duration::ZERO,
            lag: 0,
            clock_ahead_ms: None,
            link: None,
            epoch: 1,
            version: 1,
            is_self: false,
        }
    }

    async fn peer() -> SwarmHandle {
        let listen = vec!["127.0.0.1:0".parse().unwrap()];
        let config = swarm::Config { listen, ..swarm::Config::new(Keypair::generate_ed25519()) };
        swarm::start(config, CancellationToken::new()).await.unwrap()
    }

    #[tokio::test]
    async fn a_stream_connects_the_web_servers_of_two_hosts() {
        let a = peer().await;
        let b = peer().await;
        let (web_server, mut accepted) = mpsc::channel(1);
        tokio::spawn(forward_incoming(b.incoming_requests, of_direct_peer, web_server));
        let [known, lost] = [b.peer.to_string(), PeerId::from_bytes([7; 32]).to_string()];
        let peers = vec![report(&known, "db1", &b.listens), report(&lost, "db2", &b.listens)];
        let mesh = watch::channel(Arc::new(MeshReport { peers, ..MeshReport::default() })).1;
        let streams = MeshStreams::new(a.requests, mesh);

        let host = HostId::new(&known).unwrap();
        let mut ours = timeout(WAIT_MAX, streams.open(&host)).await.unwrap().unwrap();
        let mut theirs = timeout(WAIT_MAX, accepted.recv()).await.unwrap().unwrap();
        assert_eq!(theirs.peer.as_str(), a.peer.to_string());
        ours.write_all(b"GET /").await.unwrap();
        let mut request = [0; 5];
        timeout(WAIT_MAX, theirs.stream.read_exact(&mut request)).await.unwrap().unwrap();
        assert_eq!(&request, b"GET /");

        let error = async |id: &str| {
            let host = HostId::new(id).unwrap();
            timeout(WAIT_MAX, streams.open(&host)).await.unwrap().err().unwrap().0
        };
        let text = error(&lost).await;
        assert!(text.starts_with("cannot reach db2: another peer responded"), "{text}");
        assert!(text.contains(&b.listens[0].to_string()), "{text}");
        let unknown = PeerId::from_bytes([8; 32]).to_string();
        assert_eq!(error(&unknown).await, format!("no host with the peer ID {unknown} is known"));
    }

    #[test]
    fn the_address_of_a_working_connection_is_tried_first() {
        let parse = |text: &str| text.parse::<SocketAddr>().unwrap();
        let published = ["10.0.0.1:4030", "10.0.0.2:4030"];
        let cases: [(LinkDirection, &str, &[&str]); 4] = [
            (LinkDirection::Outgoing, "192.0.2.1:9000", &["192.0.2.1:9000", "10.0.0.1:4030", "10.0.0.2:4030"]),
            (LinkDirection::Outgoing, "10.0.0.2:4030", &["10.0.0.2:4030", "10.0.0.1:4030"]),
            (LinkDirection::Incoming, "192.0.2.1:50000", &["10.0.0.1:4030", "10.0.0.2:4030", "192.0.2.1:4030"]),
            (LinkDirection::Incoming, "10.0.0.2:50000", &["10.0.0.1:4030", "10.0.0.2:4030"]),
        ];
        for (direction, address, want) in cases {
            let link = PeerLinkReport { address: parse(address), direction, rtt: None, bytes_in: 0, bytes_out: 0 };
            let peer = PeerReport { link: Some(link), ..report("12D3KooW", "", &published.map(parse)) };
            let want =
                Target { name: "12D3KooW".to_owned(), addresses: want.iter().map(|address| parse(address)).collect() };
            assert_eq!(Target::of(&peer), want);
        }
    }
}
