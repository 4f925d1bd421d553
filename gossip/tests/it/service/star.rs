//! Runs the peers of a star in virtual time. A peer wakes only for a frame or at the time that it asks for.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{Config, Input, Mesh, Output, PeerLiveness, Role, Time};
use gossip::wire::message::Message;
use gossip::wire::signing::{ClusterId, Ed25519};
use gossip::{EntryKey, Epoch, OriginId, PeerId, ReplicaLimits, wire};
use libp2p_identity::Keypair;

use crate::mesh::peer_of;

/// Time that a frame needs from one peer to another.
pub(super) const LATENCY: Duration = Duration::from_millis(5);

pub(super) const FORGET_AFTER: Duration = Duration::from_secs(600);

/// All peers are behind this address.
const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1)), 4030);

pub(super) struct Peer {
    pub(super) mesh: Mesh,
    key: Keypair,
    role: Role,
    /// All outputs except frames.
    pub(super) outputs: Vec<Output>,
    pub(super) sent: Vec<Bytes>,
    pub(super) received: Vec<Bytes>,
    /// Number of times that the peer woke without a frame.
    pub(super) ticks: usize,
    due: Option<Time>,
    /// While the peer is frozen, its inputs wait here.
    frozen: Option<Vec<Input>>,
}

/// Peers are identified by their position in `peers`.
#[derive(Default)]
pub(super) struct Star {
    pub(super) now: Time,
    pub(super) peers: Vec<Peer>,
    /// Both directions of each open link, by the sender and the id of the receiver.
    links: BTreeMap<(usize, PeerId), usize>,
    /// Arrival, sender, receiver, frame.
    frames: VecDeque<(Time, usize, usize, Bytes)>,
    timers: BTreeSet<(Time, usize)>,
}

impl Star {
    /// Starts a peer with a new key and without links.
    pub(super) fn add(&mut self, role: Role) -> usize {
        self.add_with(role, ReplicaLimits::default())
    }

    pub(super) fn add_with(&mut self, role: Role, limits: ReplicaLimits) -> usize {
        let mut secret = [0; 32];
        secret[..8].copy_from_slice(&(self.peers.len() as u64).to_le_bytes());
        self.start(role, limits, Keypair::ed25519_from_bytes(secret).unwrap(), Epoch(5))
    }

    /// Starts another run with the key of a peer. The first run has epoch 5.
    pub(super) fn add_run(&mut self, of: usize, role: Role, epoch: u64) -> usize {
        self.start(role, ReplicaLimits::default(), self.peers[of].key.clone(), Epoch(epoch))
    }

    fn start(&mut self, role: Role, limits: ReplicaLimits, key: Keypair, epoch: Epoch) -> usize {
        let number = self.peers.len();
        let agent = "scope/test".to_owned();
        let addresses = vec![ADDRESS];
        let config = Config { role, cluster: ClusterId::OPEN, agent, addresses, limits, forget_after: FORGET_AFTER };
        let origin = OriginId { peer: peer_of(&key), epoch };
        let signatures = Ed25519::try_from(&key).unwrap();
        let mesh = Mesh::new(config, origin, Arc::new(signatures), [number as u8; 32], self.now);
        let outputs = Vec::new();
        let sent = Vec::new();
        let received = Vec::new();
        self.peers.push(Peer { mesh, key, role, outputs, sent, received, ticks: 0, due: None, frozen: None });
        self.handle(number, Input::Found(vec![SocketAddr::from(([192, 0, 2, 2], 4030))]));
        number
    }

    /// Starts a publisher whose key `a` has the value `1`, and connects it.
    pub(super) fn join_publisher(&mut self, service: usize) -> usize {
        let publisher = self.add(Role::Publisher);
        self.publish(publisher, "a", b"1");
        self.connect(publisher, service);
        publisher
    }

    pub(super) fn join_viewer(&mut self, service: usize) -> usize {
        let viewer = self.add(Role::Viewer);
        self.connect(viewer, service);
        viewer
    }

    pub(super) fn id(&self, number: usize) -> PeerId {
        self.peers[number].mesh.origin().peer
    }

    pub(super) fn connect(&mut self, client: usize, service: usize) {
        let peer = self.id(client);
        let address = ADDRESS;
        self.links.extend([((client, self.id(service)), service), ((service, peer), client)]);
        self.handle(client, Input::Up { peer: self.id(service), address, dialed: true });
        match self.peers[client].role {
            Role::Publisher => self.handle(service, Input::PublisherUp { peer, address }),
            _ => self.handle(service, Input::Up { peer, address, dialed: false }),
        }
    }

    pub(super) fn disconnect(&mut self, a: usize, b: usize) {
        self.frames.retain(|(_, from, to, _)| ![(a, b), (b, a)].contains(&(*from, *to)));
        for (at, peer) in [(a, self.id(b)), (b, self.id(a))] {
            self.links.remove(&(at, peer));
            self.handle(at, Input::Down { peer });
        }
    }

    pub(super) fn is_linked(&self, a: usize, b: usize) -> bool {
        self.links.get(&(a, self.id(b))) == Some(&b)
    }

    /// Stops a peer. Its links stay open.
    pub(super) fn freeze(&mut self, number: usize) {
        self.peers[number].frozen = Some(Vec::new());
    }

    pub(super) fn thaw(&mut self, number: usize) {
        for input in self.peers[number].frozen.take().unwrap() {
            self.handle(number, input);
        }
    }

    /// Sends messages that the mesh of the sender did not create.
    pub(super) fn inject(&mut self, from: usize, to: usize, messages: &[Message]) {
        let mut frame = Vec::new();
        messages.iter().for_each(|message| wire::encode(message, &mut frame));
        self.frames.push_back((self.now + LATENCY, from, to, frame.into()));
    }

    pub(super) fn publish(&mut self, number: usize, key: &str, value: &[u8]) {
        let change = (EntryKey::try_from(key).unwrap(), Some(Bytes::copy_from_slice(value)));
        self.peers[number].mesh.publish(self.now, [change]).unwrap();
        self.carry_out(number);
    }

    /// The value of the key `a` of peer `of`, as peer `at` holds it.
    pub(super) fn held(&self, at: usize, of: usize) -> Option<String> {
        let value = self.peers[at].mesh.entry(self.id(of), b"a")?;
        Some(String::from_utf8(value.to_vec()).unwrap())
    }

    /// The other peers of which a peer holds an origin.
    pub(super) fn origins(&self, at: usize) -> BTreeSet<PeerId> {
        let others = self.peers[at].mesh.peers(self.now).into_iter().skip(1);
        others.filter(|peer| peer.version.0 > 0).map(|peer| peer.origin.peer).collect()
    }

    pub(super) fn life(&self, at: usize, of: usize) -> PeerLiveness {
        self.peers[at].mesh.life(self.id(of))
    }

    /// The peers that a peer has ever shown as suspect or gone.
    pub(super) fn ever_suspected(&self, at: usize) -> BTreeSet<PeerId> {
        let suspected = self.peers[at].outputs.iter().filter_map(|output| match output {
            Output::Life { peer, life } if *life != PeerLiveness::Live => Some(*peer),
            _ => None,
        });
        suspected.collect()
    }

    pub(super) fn pass_ms(&mut self, ms: u64) {
        self.pass(Duration::from_millis(ms));
    }

    pub(super) fn pass(&mut self, time: Duration) {
        let until = self.now + time;
        loop {
            let frame_at = self.frames.front().map_or(Time::MAX, |(at, ..)| *at);
            let timer_at = self.timers.first().map_or(Time::MAX, |(at, _)| *at);
            self.now = frame_at.min(timer_at).clamp(self.now, until);
            if frame_at <= self.now {
                let (_, from, to, frame) = self.frames.pop_front().unwrap();
                self.peers[to].received.push(frame.clone());
                self.handle(from, Input::Sent { to: self.id(to), bytes: frame.len() });
                self.handle(to, Input::Received { from: self.id(from), frame });
            } else if timer_at <= self.now {
                let (_, number) = self.timers.pop_first().unwrap();
                self.peers[number].ticks += 1;
                self.handle(number, Input::Tick);
            } else {
                return;
            }
        }
    }

    fn handle(&mut self, number: usize, input: Input) {
        let peer = &mut self.peers[number];
        if let Some(waiting) = &mut peer.frozen {
            return waiting.push(input);
        }
        peer.mesh.handle(self.now, input);
        self.carry_out(number);
    }

    /// Carries out the outputs of a peer, and sets its timer.
    pub(super) fn carry_out(&mut self, number: usize) {
        while let Some(output) = self.peers[number].mesh.poll_output() {
            match output {
                Output::Dial { .. } => panic!("a {:?} dials", self.peers[number].role),
                Output::Disconnect { why, .. } => panic!("a {:?} closes a link: {why:?}", self.peers[number].role),
                Output::Send { to, frame } => {
                    self.peers[number].sent.push(frame.clone());
                    // A frozen peer learns late that its link is closed.
                    let receiver = self.links.get(&(number, to));
                    self.frames.extend(receiver.map(|to| (self.now + LATENCY, number, *to, frame)));
                }
                _ => self.peers[number].outputs.push(output),
            }
        }
        let due = self.peers[number].mesh.poll_timeout();
        if let Some(before) = std::mem::replace(&mut self.peers[number].due, due) {
            self.timers.remove(&(before, number));
        }
        self.timers.extend(due.map(|due| (due, number)));
    }
}

/// The messages in some frames.
pub(super) fn messages(frames: &[Bytes]) -> Vec<Message> {
    frames.iter().flat_map(|frame| wire::decode(frame.clone())).map(Result::unwrap).collect()
}
