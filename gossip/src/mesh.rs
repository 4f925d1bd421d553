//! The protocol between peers. It does no IO and reads no clock: the caller passes [`Input`]s and carries out
//! [`Output`]s. The crate `gossip-net` connects the protocol to libp2p, and [`sim`](crate::sim) runs a thousand peers
//! in virtual time.
//!
//! # The protocol
//!
//! Every peer holds a [`Replica`] of all origins, and has **links** to a few neighbours. The changes of each origin
//! travel along their own tree of links. In this tree, a peer has at most one **parent**, the neighbour that sends it
//! new changes, and any number of **children**. The peer checks and applies the changes from its parent, and sends them
//! to its children at once. All other neighbours get only the new version number (*have*).
//!
//! ```text
//!              origin writes version 7
//!                 │ push                 push:  signed state hash and changes
//!                 ▼                      have:  "I hold 7", a few bytes; several are sent together
//!      ┌──push─── B ───push──┐           graft: "send me this origin from now on, I hold 6"
//!      ▼          ┆          ▼           prune: "stop sending, I have another parent"
//!      C ┄┄have┄┄▷D ◁┄┄have┄┄ E          want:  "send me the changes after 6, only this time"
//! ```
//!
//! This is Plumtree (Leitão, Pereira, Rodrigues 2007, <https://asc.di.fct.unl.pt/~jleitao/pdf/srds07-leitao.pdf>) with two
//! differences. First, each origin has its own tree, because a tree shared by many senders is inefficient for most senders.
//! Second, trees grow only by grafts. Plumtree first sends payloads over all links, and then prunes links until a tree
//! remains. Here, a peer without a parent sends a graft to a neighbour that has announced a new version. So a peer gets only
//! payloads that it requested, and usually each payload only once.
//!
//! - **Failed parents.** If the link to a parent breaks, the child sends a graft to another neighbour.
//! - **Late parents.** A parent is late if another neighbour has announced a version, and the parent does not deliver
//!   it within [`PARENT_DELAY_MAX`]. The child then requests the version from a neighbour that holds it. After two late
//!   versions in a row, the neighbour that delivered the second late version becomes the parent.
//! - **Slow parents.** If the parent delivers a version in time, but after another neighbour has announced it, the other
//!   neighbour becomes the parent. So trees follow the fast paths.
//! - **No queues of old changes.** For each neighbour, a peer stores only which origins have unsent changes, not the changes
//!   themselves. It reads the changes from its replica when the neighbour can take more data ([`WINDOW_BYTES_MAX`]). So a
//!   slow neighbour gets fewer and larger intervals, but never outdated values.
//! - **Large intervals** are sent in parts. The receiver requests each part, see
//!   [`PartialInterval`](crate::PartialInterval).
//! - **Digests.** When a link opens, each side sends the versions that it holds of all origins. This is its digest.
//!   Later, each side announces its new versions with *have*. Links lose no messages, so each side knows what the other
//!   lacks. At regular intervals, a peer also sends a hash of all its versions to a random neighbour. This detects
//!   differences that are caused by bugs or malicious peers.
//! - **Trust.** A peer applies an interval only if it leads to the state that the origin signed. So a relay can delay
//!   changes, but not forge them. A neighbour that violates the protocol is disconnected.
//! - **Lazy changes** ([`Mesh::publish_lazily`]) cause at most one frame per link and tick. On a quiet link they go at once.
//!   Otherwise they wait for the next tick. All links of a peer share this tick, so a busy peer wakes up once and sends few,
//!   large frames. The *have* of a lazy change causes no frame: it waits for the next one.
//! - **Liveness.** Each peer sends keep-alives to one neighbour. If they stop or a link breaks, the neighbour reports the peer
//!   as lost to all peers. A living peer answers with a **heartbeat**: the next element of a hash chain
//!   ([`Heartbeat`](crate::signing::Heartbeat)). `mesh/liveness.rs` has the details. A peer that does not answer becomes
//!   [`PeerLiveness::Suspect`], then [`PeerLiveness::Gone`], and is finally forgotten. Only the number of its last version
//!   stays stored. If a neighbour that still knows the peer announces this version, the peer stays forgotten. The clocks of two
//!   peers are never compared.
//! - **Neighbours** are chosen on a few rings. Each ring contains all living peers in a different order, and peers that are
//!   adjacent on a ring are neighbours. Each peer can compute its own neighbours. One complete ring is enough to connect all
//!   peers. All rings together form a random regular graph, in which the paths between peers are short. In a mesh of up to
//!   six peers, all peers are neighbours.
//! - **Partitions** heal because silent peers are dialled repeatedly until they are forgotten.
//!
//! # The parts of [`Mesh`]
//!
//! | part | state and rules, with unit tests | messages and outputs |
//! | --- | --- | --- |
//! | replication | `replication.rs` | `apply.rs`, `frames.rs` |
//! | trees | `tree_position.rs` | `dissemination.rs` |
//! | liveness | `liveness.rs` | `heartbeats.rs` |
//! | dialling | `dialler.rs`, `rings.rs` | `neighbours.rs` |
//!
//! The tables of peers and links have at most [`ReplicaLimits::origins_max`] rows each.
//!
//! # Strangers
//!
//! In an open mesh, every host that can connect to a peer can also invent peers and sign facts for them. Four rules limit
//! the damage. All peers at the same IPv4 address, or in the same IPv6 network, count as one host.
//!
//! - **Budgets.** Each host can announce a limited number of new peers, and send a limited amount of data. Data that takes far
//!   more memory than ordinary facts has its own, lower limit. Further peers and data are accepted later.
//! - **Shares.** One host can fill only a part of the memory. If the peer table or the memory is full, peers that are gone are
//!   forgotten first, and then peers of the host with the largest share.
//! - **Faults count for the sender.** Data may exceed a limit before its signature can be checked. The neighbour that
//!   sent the data may have invented it, so the changes of the origin are still requested from other neighbours.
//! - **Links to several hosts** stay open, even if the rings contain only neighbours at one host, or neighbours that
//!   cannot be reached. Otherwise, invented peers could replace all real neighbours of a peer, and separate it from the
//!   mesh.
//!
//! These rules do not cover false reports and needless roll calls. They make no live peer suspect, but they cause traffic: each peer
//! answers up to five reports and one roll call a second.
//!
//! [`Mesh::reached_limits`] returns the limits that were reached.

// State of peers and links.
mod link_lifecycle;
mod neighbour_link;
mod origin_queue;
mod peer_index;
mod peer_table;
mod replication;
mod tree_position;

// Messages, requests and changes.
mod apply;
mod dissemination;
mod frames;

// Limits, and what happens when they are reached.
mod eviction;
mod reached_limits;
mod sender_budget;

// Liveness, and the choice of neighbours.
mod dialler;
mod heartbeats;
mod liveness;
mod neighbours;
mod rings;

mod status;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand::SeedableRng as _;
use rand::rngs::ChaCha8Rng;

use crate::message::{Message, ResumePosition};
use crate::peer_record::{PEER_RECORD_KEY, PeerRecord};
use crate::signing::{ClusterId, SignatureScheme, SignedStateHash};
use crate::{
    EntryChange, EntryKey, Interval, LocalOrigin, OriginId, PeerId, PublishError, Replica, ReplicaLimits, Version, wire,
};

pub use liveness::PeerLiveness;
pub use reached_limits::ReachedLimit;
pub use status::{LinkStatus, MeshCounters, MessageByteCounts, PeerStatus};

use dialler::Dialler;
use liveness::{BEAT_EVERY, FailureDetector, KEEP_ALIVE_EVERY, OwnHeartbeats};
use neighbour_link::NeighbourLink;
use peer_index::{LOCAL_PEER, PeerIndex};
use peer_table::{OriginVersion, PeerTable};
use reached_limits::ReachedLimits;
use replication::EncodedInterval;
use rings::NeighbourRings;
use sender_budget::SenderBudgets;

/// Time since an arbitrary start. All calls must use the same start.
pub type Time = Duration;

/// Maximum send window of a neighbour. The send window limits the number of bytes that were handed to the driver but not yet
/// written to the network. A frame may be sent while this number is below the window, so the total can exceed the window by
/// one frame. A larger window would not be faster, because the operating system also buffers written bytes.
pub const WINDOW_BYTES_MAX: usize = 128 * 1024;

/// The send window for the slowest connections.
const WINDOW_BYTES_MIN: usize = 32 * 1024;

/// On a slow connection, the send window is the amount of data that the connection transmits in this time. So
/// heartbeats do not wait much longer than this behind other data.
const WINDOW_FOR: Duration = Duration::from_millis(250);

/// The driver may leave this many written bytes unreported, so that small frames cause no [`Input::Sent`].
pub const UNREPORTED_BYTES_MAX: usize = WINDOW_BYTES_MIN / 4;

/// The mesh sends a frame on each link at about this interval, or more often. So the driver can close links that are silent
/// for much longer.
pub const LINK_IDLE_MAX: Duration = Duration::from_secs(10);

/// The *have* of an urgent change is delayed by up to this time, so that several can be sent together.
const HAVE_DELAY: Duration = Duration::from_millis(20);

/// Interval of the ticks. Lazy changes cause at most one frame per link between two ticks.
pub const LAZY_TICK: Duration = Duration::from_millis(250);

/// Time that the parent has to deliver a version after another neighbour has announced it. After this time, the version is
/// requested from a neighbour that holds it.
pub const PARENT_DELAY_MAX: Duration = Duration::from_millis(250);

/// Like [`PARENT_DELAY_MAX`], but for a lazy change.
const LAZY_PARENT_DELAY_MAX: Duration = Duration::from_secs(1);

/// The time limit for the response to a request is this time plus [`PULL_RTTS`] round trip times. On a slow connection, the
/// limit is longer, because the measured round trip time includes the wait behind other data.
const PULL_TIMEOUT: Duration = Duration::from_secs(4);
const PULL_RTTS: u32 = 4;

/// Maximum number of open requests to one neighbour. Further requests wait or go to another neighbour.
const PULLS_MAX: usize = 64;

/// A neighbour is disconnected if requests to it time out for this long, and it sends no new changes in that time.
const MUTE_AFTER: Duration = Duration::from_secs(30);

/// Neighbours with few faults are preferred. To ignore small differences, the number of faults is divided by this constant
/// before the comparison. An unanswered request counts as one fault. A late version, and data that could not be verified,
/// each count as this number of faults. The number of faults decreases by one each second.
const FAULTS_STEP: u32 = 4;

/// Size limit for the changes of one origin in one push, before compression.
const INTERVAL_BYTES: usize = 128 * 1024;

/// A neighbour that sends too many useless messages is disconnected. A useless message that is expensive to process
/// counts as this number of messages.
const USELESS_STEP: u32 = 100;

/// Interval of the maintenance in `Mesh::round`. A mesh at rest does it only together with the keep-alives.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which a random neighbour gets a hash of all versions.
const DIGEST_EVERY: Duration = Duration::from_secs(30);

/// Minimum time for which tombstones are kept, unless there are too many. A peer that needs an older tombstone gets a
/// snapshot. Twice this time is less than the two minutes in which a peer returns its memory after a spike.
const TOMBSTONES_FOR: Duration = Duration::from_secs(45);

/// Configuration of a [`Mesh`].
#[derive(Debug, Clone)]
pub struct Config {
    /// Label of the cluster. All signatures include it, so a signature from one cluster is not valid in another.
    pub cluster: ClusterId,
    /// Name and version of this program. Other peers show it.
    pub agent: String,
    /// Addresses at which other peers can reach this peer.
    pub addresses: Vec<SocketAddr>,
    /// Limits for the data of all peers, including this one.
    pub limits: ReplicaLimits,
    /// Silence after which a peer is forgotten.
    pub forget_after: Duration,
}

/// An event that the caller reports to the [`Mesh`].
#[derive(Debug, Clone)]
pub enum Input {
    /// A connection to a peer is open. Both sides can send.
    Up {
        /// The peer. It has proven that it has the private key.
        peer: PeerId,
        /// Address of the peer.
        address: SocketAddr,
        /// Whether this side dialled.
        dialed: bool,
    },
    /// The connection to a peer is closed.
    Down {
        /// The peer.
        peer: PeerId,
    },
    /// A neighbour sent a frame.
    Received {
        /// The neighbour.
        from: PeerId,
        /// The frame.
        frame: Bytes,
    },
    /// Data of [`Output::Send`] was written to the network, so more can be sent. See [`UNREPORTED_BYTES_MAX`].
    Sent {
        /// The receiver.
        to: PeerId,
        /// Number of bytes written.
        bytes: usize,
    },
    /// Discovery found addresses at which peers may listen.
    Found(Vec<SocketAddr>),
    /// An [`Output::Dial`] failed.
    DialFailed {
        /// As in [`Output::Dial`].
        peer: Option<PeerId>,
        /// As in [`Output::Dial`].
        addresses: Vec<SocketAddr>,
        /// Whether the address belongs to this peer itself.
        itself: bool,
    },
    /// The round trip time to a neighbour was measured.
    Rtt {
        /// The neighbour.
        peer: PeerId,
        /// The round trip time.
        rtt: Duration,
    },
    /// The time that [`Mesh::poll_timeout`] returned has come.
    Tick,
}

/// An action that the caller must carry out.
#[derive(Debug)]
pub enum Output {
    /// Connect to a peer. Report the result as `Up` or `DialFailed`.
    Dial {
        /// The expected peer. `None` accepts any peer.
        peer: Option<PeerId>,
        /// The addresses to try, one after another or at the same time.
        addresses: Vec<SocketAddr>,
    },
    /// Send a frame. Report `Sent` when it is written, unless `Down` comes first.
    Send {
        /// The receiver.
        to: PeerId,
        /// The frame.
        frame: Bytes,
    },
    /// Close the connection to a peer.
    Disconnect {
        /// The peer.
        peer: PeerId,
        /// The reason.
        why: DisconnectReason,
    },
    /// The replica holds new changes of another peer.
    Changed {
        /// The applied interval. The replica may have held some of its changes before.
        interval: Interval,
        /// The version that the replica held before it applied the interval.
        held: Version,
        /// If a snapshot replaced an older state, the entries that the snapshot has changed or removed. Otherwise
        /// `None`.
        differences: Option<Vec<EntryChange>>,
    },
    /// The liveness of a peer has changed, or the peer is new.
    Life {
        /// The peer.
        peer: PeerId,
        /// Its liveness now.
        life: PeerLiveness,
    },
    /// A peer was forgotten. The replica no longer holds its entries.
    Forgotten {
        /// The peer.
        peer: PeerId,
    },
    /// Another run uses the key of this peer: the state directory is in use twice or was restored from a copy. The
    /// caller must call [`Mesh::restart`] with a higher epoch, or report an error to the user.
    Superseded {
        /// Epoch of the other run.
        epoch: crate::Epoch,
    },
}

/// Why a neighbour is disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DisconnectReason {
    /// Neither side needs the link.
    Unwanted,
    /// The neighbour violated the protocol, now or a short time ago.
    Misbehaved(ProtocolViolation),
}

/// A violation of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProtocolViolation {
    /// A frame or payload is unreadable or too large.
    Malformed,
    /// The neighbour sent a state or a heartbeat that is not from its origin.
    Forged,
    /// A message is not valid at this point, or the neighbour's first message did not arrive in time.
    OutOfTurn,
    /// The neighbour announces versions but does not deliver them.
    Mute,
    /// The neighbour sent more useless messages than an ordinary error can cause.
    Flood,
}

/// How fast a change travels.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Urgency {
    /// Each hop sends the change at once.
    #[default]
    Urgent,
    /// The change waits for the next tick on each link that has sent a frame since the last tick.
    Lazy,
}

/// The protocol state of one peer.
pub struct Mesh {
    config: Config,
    origin: OriginId,
    signatures: Arc<dyn SignatureScheme>,
    rng: ChaCha8Rng,
    local: LocalOrigin,
    heartbeats: OwnHeartbeats,
    detector: FailureDetector,
    replica: Replica,
    peers: PeerTable,
    links: BTreeMap<PeerIndex, NeighbourLink>,
    rings: NeighbourRings,
    dialler: Dialler,
    /// Origins whose next request must wait, because the neighbour to ask already has [`PULLS_MAX`] open requests.
    backlog: BTreeSet<PeerIndex>,
    budgets: SenderBudgets,
    reached_limits: ReachedLimits,
    /// Links that may have something to send now.
    ready: BTreeSet<PeerIndex>,
    timers: BinaryHeap<Reverse<(Time, Timer)>>,
    next_digest: Time,
    next_neighbours: Time,
    collected: Time,
    outputs: VecDeque<Output>,
    counters: MeshCounters,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Peer(PeerIndex),
    Link(PeerIndex),
    Neighbours,
    Round,
    KeepAlive,
}

impl Mesh {
    /// Creates a peer without links. It publishes its peer record as the first version. `seed` is used for the random number
    /// generator and the heartbeat chains. It must be a secret of this run, see
    /// [`Identity::run_secret`](crate::Identity::run_secret).
    #[must_use]
    pub fn new(
        config: Config,
        origin: OriginId,
        signatures: Arc<dyn SignatureScheme>,
        seed: [u8; 32],
        now: Time,
    ) -> Mesh {
        let mut rng = ChaCha8Rng::from_seed(seed);
        let limits = config.limits;
        let mut mesh = Mesh {
            heartbeats: OwnHeartbeats::new(now, &mut rng, origin, 0, BEAT_EVERY.min(config.forget_after / 4)),
            detector: FailureDetector::new(config.forget_after),
            local: LocalOrigin::new(origin, limits),
            replica: Replica::new(origin.peer, limits),
            peers: PeerTable::new(origin.peer, limits.origins_max, now),
            links: BTreeMap::new(),
            rings: NeighbourRings::new(origin.peer),
            dialler: Dialler::default(),
            backlog: BTreeSet::new(),
            budgets: SenderBudgets::new(limits.origins_max),
            reached_limits: ReachedLimits::default(),
            ready: BTreeSet::new(),
            timers: BinaryHeap::new(),
            next_digest: now + DIGEST_EVERY,
            next_neighbours: Time::MAX,
            collected: now,
            outputs: VecDeque::new(),
            counters: MeshCounters::default(),
            config,
            origin,
            signatures,
            rng,
        };
        mesh.publish_peer_record(now);
        mesh.schedule_timer(next_multiple(now, MAINTENANCE_INTERVAL), Timer::Round);
        mesh.schedule_timer(next_multiple(now, KEEP_ALIVE_EVERY), Timer::KeepAlive);
        mesh
    }

    /// The state of all origins.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// This peer and its current run.
    #[must_use]
    pub fn origin(&self) -> OriginId {
        self.origin
    }

    /// Limits for the data of all peers, including this one.
    #[must_use]
    pub fn limits(&self) -> ReplicaLimits {
        self.config.limits
    }

    /// Statistics since the start.
    #[must_use]
    pub fn counters(&self) -> &MeshCounters {
        &self.counters
    }

    /// Number of live peers, including this one.
    #[must_use]
    pub fn live_peers(&self) -> usize {
        self.rings.len()
    }

    /// Writes values and removals to the local origin and sends them to all peers at once, see [`LocalOrigin::publish`].
    /// Ignores [`PEER_RECORD_KEY`], which only the mesh writes.
    ///
    /// # Errors
    /// [`PublishError`]; nothing is written.
    pub fn publish(
        &mut self,
        now: Time,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        self.publish_with(now, Urgency::Urgent, changes)
    }

    /// Like [`Mesh::publish`], but the changes wait up to [`LAZY_TICK`] on each busy link. This needs far fewer frames. A
    /// later urgent publication takes the waiting changes with it.
    ///
    /// # Errors
    /// [`PublishError`]; nothing is written.
    pub fn publish_lazily(
        &mut self,
        now: Time,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        self.publish_with(now, Urgency::Lazy, changes)
    }

    fn publish_with(
        &mut self,
        now: Time,
        urgency: Urgency,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        let roster = |key: &EntryKey| key.as_bytes() == PEER_RECORD_KEY;
        let interval = self.write(now, urgency, changes.into_iter().filter(|(key, _)| !roster(key)))?;
        self.run_timers(now);
        self.flush(now);
        Ok(interval)
    }

    /// Continues as a newer run of the same peer, with the same entries.
    pub fn restart(&mut self, now: Time, epoch: crate::Epoch) {
        self.origin.epoch = epoch;
        let old = std::mem::replace(&mut self.local, LocalOrigin::new(self.origin, self.config.limits));
        self.heartbeats = OwnHeartbeats::new(now, &mut self.rng, self.origin, 0, self.heartbeats.every());
        let entries = old.iter().filter(|(key, _)| key.as_bytes() != PEER_RECORD_KEY);
        let entries: Vec<_> = entries.map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        if let Err(refused) = self.write(now, Urgency::Urgent, entries) {
            tracing::error!(%refused, "cannot publish the entries again after a restart");
        }
        self.publish_peer_record(now);
        self.flush(now);
    }

    /// Publishes new addresses of this peer.
    pub fn set_addresses(&mut self, now: Time, addresses: Vec<SocketAddr>) {
        self.config.addresses = addresses;
        self.publish_peer_record(now);
        self.flush(now);
    }

    fn publish_peer_record(&mut self, now: Time) {
        let roster = PeerRecord {
            agent: self.config.agent.clone(),
            addresses: self.config.addresses.clone(),
            chain: self.heartbeats.chain().number(),
            anchor: self.heartbeats.chain().anchor(),
            beat_ms: self.heartbeats.every().as_millis().try_into().unwrap_or(u32::MAX),
        };
        let key = EntryKey::new(PEER_RECORD_KEY).expect("the key is short");
        let value = roster.encode();
        self.peers[LOCAL_PEER].roster = Some(Box::new(roster));
        if let Err(refused) = self.write(now, Urgency::Urgent, [(key, Some(value))]) {
            // The previous record stays published. Its addresses are probably still valid, so other peers can reach
            // this one.
            tracing::error!(%refused, "cannot publish the peer record");
        }
    }

    fn write(
        &mut self,
        now: Time,
        urgency: Urgency,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        let Some(interval) = self.local.publish(changes)? else { return Ok(None) };
        if let Err(refused) = self.replica.record(&interval) {
            // This should never happen, because only this function writes to the local origin and to its copy in the
            // replica.
            tracing::error!(%refused, "the local replica refused a published interval");
            return Ok(None);
        }
        let version = self.local.version();
        let held = self.replica.origin(self.origin.peer).expect("the interval was just recorded");
        let head =
            SignedStateHash::sign(&*self.signatures, self.config.cluster, self.origin, version, held.state_hash());
        let bytes: usize = interval.changes().iter().map(|change| change.value.as_ref().map_or(0, Bytes::len)).sum();
        // An interval above `INTERVAL_BYTES` is not encoded here, because it is sent in parts.
        let made = (bytes <= INTERVAL_BYTES).then(|| EncodedInterval {
            span: interval.span(),
            payload: wire::encode_payload(interval.changes()),
            at: now,
        });
        let me = &mut self.peers[LOCAL_PEER];
        me.held_version = OriginVersion { epoch: self.origin.epoch, version };
        me.replication.on_new_version(head, made);
        self.heartbeats.on_version_published(now);
        self.announce_version(now, LOCAL_PEER, urgency);
        Ok(Some(interval))
    }

    /// Processes an event. Then call [`Mesh::poll_output`] until it returns `None`.
    pub fn handle(&mut self, now: Time, input: Input) {
        match input {
            Input::Up { peer, address, dialed } => self.on_link_up(now, peer, address, dialed),
            Input::Down { peer } => {
                if let Some(ix) = self.peers.find(peer) {
                    self.on_link_down(now, ix);
                }
            }
            Input::Received { from, frame } => self.received(now, from, &frame),
            Input::Sent { to, bytes } => self.sent(now, to, bytes),
            Input::Found(addresses) => self.found(now, addresses),
            Input::DialFailed { peer, addresses, itself } => self.dial_failed(now, peer, &addresses, itself),
            Input::Rtt { peer, rtt } => {
                if let Some(link) = self.peers.find(peer).and_then(|ix| self.links.get_mut(&ix)) {
                    link.rtt = Some(rtt);
                }
            }
            Input::Tick => {}
        }
        self.run_timers(now);
        self.run_liveness(now);
        self.flush(now);
    }

    /// The next action to carry out.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// The time at which [`Input::Tick`] is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.timers.peek().map(|Reverse((at, _))| self.liveness_timeout().min(*at))
    }

    fn schedule_timer(&mut self, at: Time, timer: Timer) {
        self.timers.push(Reverse((at, timer)));
    }

    fn run_timers(&mut self, now: Time) {
        while let Some(Reverse((at, timer))) = self.timers.peek().copied().filter(|Reverse((at, _))| *at <= now) {
            self.timers.pop();
            match timer {
                Timer::Peer(ix) => self.peer_due(now, at, ix),
                Timer::Link(ix) => self.link_due(now, at, ix),
                Timer::Neighbours => self.neighbours_due(now, at),
                Timer::Round => self.round(now),
                Timer::KeepAlive => {
                    self.send_keep_alives(now);
                    self.schedule_timer(next_multiple(now, KEEP_ALIVE_EVERY), Timer::KeepAlive);
                }
            }
        }
    }

    /// Maintenance, every one or two seconds. Because it runs rarely, it may loop over all peers.
    fn round(&mut self, now: Time) {
        self.detector.check(now);
        self.handle_liveness_events(now);
        self.end_pauses(now);
        self.look_after_parents(now);
        self.look_after_neighbours(now);
        self.add_waiting_peers(now);
        self.budgets.drop_unused(now);
        self.reached_limits.drop_old(now);
        for link in self.links.values_mut() {
            link.faults = link.faults.saturating_sub(1);
            link.useless = 0;
        }
        if now >= self.next_digest {
            self.next_digest = now + DIGEST_EVERY;
            self.send_digest();
        }
        if now >= self.collected + TOMBSTONES_FOR {
            self.collected = now;
            self.collect_tombstones();
        }
        let interval = if self.is_at_rest() { KEEP_ALIVE_EVERY } else { MAINTENANCE_INTERVAL };
        self.schedule_timer(next_multiple(now, interval), Timer::Round);
    }

    /// Whether the maintenance has nothing to repair.
    fn is_at_rest(&self) -> bool {
        let is_well = |(ix, peer): (PeerIndex, &peer_table::PeerEntry)| {
            self.detector.life(ix) == PeerLiveness::Live && peer.tree.parent().is_some() && !self.dialler.is_failing(ix)
        };
        self.backlog.is_empty()
            && self.links.values().all(|link| link.faults == 0 && link.waiting.is_empty())
            && self.peers.others().all(is_well)
    }

    /// Drops the tombstones that already existed at the previous call.
    fn collect_tombstones(&mut self) {
        for peer in self.peers.iter_mut() {
            let up_to = std::mem::replace(&mut peer.replication.collect_next, peer.held_version.version);
            self.replica.collect(peer.id, up_to);
        }
    }

    /// Disconnects a neighbour that violated the protocol.
    fn disconnect_violator(&mut self, now: Time, ix: PeerIndex, offence: ProtocolViolation) {
        self.counters.count(offence);
        tracing::warn!(peer = %self.peers[ix].id, ?offence, "disconnected a neighbour that violated the protocol");
        self.dialler.ban(now, ix);
        self.hang_up(now, ix, DisconnectReason::Misbehaved(offence));
    }

    fn hang_up(&mut self, now: Time, ix: PeerIndex, why: DisconnectReason) {
        self.outputs.push_back(Output::Disconnect { peer: self.peers[ix].id, why });
        self.on_link_down(now, ix);
    }

    /// The position from which to request changes of a peer.
    fn position(&self, ix: PeerIndex) -> ResumePosition {
        let peer = &self.peers[ix];
        let position = match &peer.replication.parts {
            Some(collected) => collected.parts.position(),
            None if peer.replication.needs_snapshot() => crate::OriginPosition::nothing(peer.id),
            None => self.replica.position(peer.id),
        };
        ResumePosition::of(&position)
    }

    fn neighbours(&self) -> Vec<PeerIndex> {
        self.links.keys().copied().collect()
    }

    fn queue_message(&mut self, link: PeerIndex, message: Message) {
        if let Some(to) = self.links.get_mut(&link) {
            to.control.push(message);
            self.ready.insert(link);
        }
    }
}

/// The first multiple of `step` after `now`. Timers that use it expire together, so the peer wakes up less often.
fn next_multiple(now: Time, step: Duration) -> Time {
    let past_ns = u64::try_from(now.as_nanos() % step.as_nanos()).expect("a step is shorter than 500 years");
    now + step - Duration::from_nanos(past_ns)
}

impl std::fmt::Debug for Mesh {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mesh").field("origin", &self.origin).field("links", &self.links.len()).finish_non_exhaustive()
    }
}
