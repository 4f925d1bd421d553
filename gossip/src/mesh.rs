//! The protocol between peers. It does no IO and reads no clock: the caller passes [`Input`]s and carries out
//! [`Output`]s. The crate `gossip-net` connects the protocol to libp2p, and `gossip-sim` runs a thousand peers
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
//!   versions in a row, the neighbour that delivered the second late version becomes the parent. If the request gets no
//!   response, the child soon asks another neighbour.
//! - **New trees.** Until a parent has pushed a version, the tree may be cut off from its origin. So the child does not wait:
//!   it requests an urgent version as soon as another neighbour announces it.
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
//!   as lost to all peers. A living peer responds with a **heartbeat**: the next element of a hash chain
//!   ([`Heartbeat`](crate::wire::signing::Heartbeat)). `mesh/liveness.rs` has the details. A peer that does not respond becomes
//!   [`PeerLiveness::Suspect`], then [`PeerLiveness::Gone`], and is finally forgotten. Only the number of its last version
//!   stays stored. If a neighbour that still knows the peer announces this version, the peer stays forgotten. The clocks of two
//!   peers are never compared.
//! - **Neighbours** are chosen on a few rings. Each ring contains all living peers in a different order, and peers that are
//!   adjacent on a ring are neighbours. Each peer can compute its own neighbours. One complete ring is enough to connect all
//!   peers. All rings together form a random regular graph, in which the paths between peers are short. In a mesh of up to
//!   six peers, all peers are neighbours.
//! - **Partitions** heal because silent peers are dialled repeatedly until they are forgotten.
//! - **Overload.** A peer that has opened many links dials only rarely, and keeps the links that it has. `mesh/neighbours/churn.rs` says why.
//!
//! # Roles
//!
//! The text above describes a mesh of equal peers, the **members**. A mesh can also be a star, with the same frames and
//! signatures. Each peer then has another [`Role`]:
//!
//! ```text
//!  publisher ──its origin──▶ ┌─────────┐ ──the origins of all publishers──▶ viewer
//!  publisher ──its origin──▶ │ service │ ──and their liveness─────────────▶ viewer
//!                            └─────────┘
//! ```
//!
//! - **Only the origins of publishers travel.** The link of a publisher carries nothing about other peers, so its cost does
//!   not depend on the size of the star. The origins of the service and of the viewers stay where they are written.
//! - **Nobody speaks for others.** The service ignores what a publisher says about other origins. A viewer can only send
//!   requests. `roles.rs` lists the messages that each side may send.
//! - **The service watches each publisher**, and the viewers accept its verdicts. So a service can make a dead publisher look
//!   alive, or show an older state of it. It cannot forge facts.
//! - **The caller opens the links.** Nobody dials, and no link is closed as unwanted.
//! - **The service is replaceable.** Publishers and viewers forget it when its link closes. A new service with another key and
//!   an empty replica requests each origin as soon as its publisher connects.
//!
//! # The parts of [`Mesh`]
//!
//! | part | its state | what it gives to the others |
//! | --- | --- | --- |
//! | `replication` | the replica, signatures, parts of large intervals | what became of a push |
//! | `trees` | parents, open requests | requests to send, mute neighbours |
//! | `liveness` | heartbeats, reports, roll calls | changes of liveness, what a heartbeat shows |
//! | `neighbours` | rings, dials, bans | links to close, dials |
//!
//! No part calls another part. All get a `Context` with the table of peers and the links, and queue their messages there.
//! [`Mesh`] only connects them: `routing.rs` for messages and events, `membership.rs` for links and peers that come and go,
//! `star.rs` for the peers of a star, and `maintenance.rs` for timers.
//!
//! The tables of peers and links have at most [`ReplicaLimits::origins_max`] rows each.
//!
//! # Untrusted peers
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
//! Each host also has a budget for roll calls that no loss explains, and one for reports that a peer is lost. Reports are not signed, so
//! a liar also uses up the budgets of honest relays. Lost peers are then noticed by their overdue heartbeats. A peer that falls silent
//! again and again can still cause a roll call each second.
//!
//! [`Mesh::reached_limits`] returns the limits that were reached.

mod interface;
mod roles;
mod status;

// The parts.
mod liveness;
mod neighbours;
mod replication;
mod trees;

// The connections between the parts.
mod eviction;
mod frames;
mod maintenance;
mod membership;
mod routing;
mod star;

// State that the parts share.
mod state;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::wire::peer_record::PEER_RECORD_KEY;
use crate::wire::signing::SignatureScheme;
use crate::{EntryChange, EntryKey, Interval, OriginId, PeerId, PublishError, Replica, ReplicaLimits};

pub use interface::{Config, DisconnectReason, Input, Output, ProtocolViolation};
pub use liveness::PeerLiveness;
pub use roles::Role;
pub use state::reached_limits::ReachedLimit;
pub use status::{LinkStatus, MeshCounters, MessageByteCounts, PeerStatus};

use liveness::Liveness;
use neighbours::Neighbours;
use replication::Replication;
use roles::Counterpart;
use state::context::Context;
use state::neighbour_link::LinkInitiator;
use state::peer_index::{LOCAL_PEER, PeerIndex};
use trees::Trees;

/// Time since an arbitrary start. All calls must use the same start.
pub type Time = Duration;

/// Maximum send window of a neighbour. The send window limits the number of bytes that were handed to the driver but not yet
/// written to the network. A frame may be sent while this number is below the window, so the total can exceed the window by
/// one frame. A larger window would not be faster, because the operating system also buffers written bytes.
pub const WINDOW_BYTES_MAX: usize = 128 * 1024;

/// The send window for the slowest connections.
const WINDOW_BYTES_MIN: usize = 32 * 1024;

/// The driver may leave this many written bytes unreported, so that small frames cause no [`Input::Sent`].
pub const UNREPORTED_BYTES_MAX: usize = WINDOW_BYTES_MIN / 4;

/// The mesh sends a frame on each link at about this interval, or more often. So the driver can close links that are silent
/// for much longer.
pub const LINK_IDLE_MAX: Duration = Duration::from_secs(10);

/// Interval of the ticks. Lazy changes cause at most one frame per link between two ticks.
pub const LAZY_TICK: Duration = Duration::from_millis(250);

/// Time that the parent has to deliver a version after another neighbour has announced it. After this time, the version is
/// requested from a neighbour that holds it.
pub const PARENT_DELAY_MAX: Duration = Duration::from_millis(250);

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
    cx: Context,
    replication: Replication,
    trees: Trees,
    liveness: Liveness,
    neighbours: Neighbours,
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
        let mut cx = Context::new(now, config.role, origin.peer, config.limits.origins_max, seed);
        let mut mesh = Mesh {
            replication: Replication::new(now, &config, origin, signatures),
            trees: Trees::default(),
            liveness: Liveness::new(&mut cx, origin, config.forget_after),
            neighbours: Neighbours::new(origin.peer),
            config,
            cx,
        };
        mesh.publish_peer_record();
        mesh.start_timers();
        mesh
    }

    /// The state of all origins.
    #[must_use]
    pub fn replica(&self) -> &Replica {
        self.replication.replica()
    }

    /// The live entries of a peer, oldest write first.
    #[must_use]
    pub fn entries(&self, peer: PeerId) -> Vec<EntryChange> {
        self.replica().entries(peer)
    }

    /// The value of one key of a peer.
    #[must_use]
    pub fn entry(&self, peer: PeerId, key: &[u8]) -> Option<Bytes> {
        self.replica().entry(peer, key)
    }

    /// This peer and its current run.
    #[must_use]
    pub fn origin(&self) -> OriginId {
        self.replication.origin()
    }

    /// The role of this peer.
    #[must_use]
    pub fn role(&self) -> Role {
        self.config.role
    }

    /// Limits for the data of all peers, including this one.
    #[must_use]
    pub fn limits(&self) -> ReplicaLimits {
        self.config.limits
    }

    /// Writes values and removals to the local origin and sends them to all peers at once, see
    /// [`LocalOrigin::publish`](crate::LocalOrigin::publish).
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
        self.cx.now = now;
        let roster = |key: &EntryKey| key.as_bytes() == PEER_RECORD_KEY;
        let interval = self.write(urgency, changes.into_iter().filter(|(key, _)| !roster(key)))?;
        self.run_timers();
        self.flush();
        Ok(interval)
    }

    /// Continues as a newer run of the same peer, with the same entries.
    pub fn restart(&mut self, now: Time, epoch: crate::Epoch) {
        self.cx.now = now;
        let entries = self.replication.restart(epoch);
        self.trees.allow_own_request();
        self.liveness.restart(&mut self.cx, self.replication.origin());
        if let Err(refused) = self.write(Urgency::Urgent, entries) {
            tracing::error!(%refused, "cannot publish the entries again after a restart");
        }
        self.publish_peer_record();
        self.flush();
    }

    /// Publishes new addresses of this peer.
    pub fn set_addresses(&mut self, now: Time, addresses: Vec<SocketAddr>) {
        self.cx.now = now;
        self.config.addresses = addresses;
        self.publish_peer_record();
        self.flush();
    }

    /// Starts a new heartbeat chain. This publishes a new version.
    fn new_chain(&mut self) {
        self.liveness.next_chain(&mut self.cx, self.replication.origin());
        self.publish_peer_record();
    }

    fn publish_peer_record(&mut self) {
        let roster = self.liveness.peer_record(&self.config);
        let key = EntryKey::new(PEER_RECORD_KEY).expect("the key is short");
        let value = roster.encode();
        self.cx.peers[LOCAL_PEER].roster = Some(Box::new(roster));
        if let Err(refused) = self.write(Urgency::Urgent, [(key, Some(value))]) {
            // The previous record stays published. Its addresses are probably still valid, so other peers can reach
            // this one.
            tracing::error!(%refused, "cannot publish the peer record");
        }
    }

    fn write(
        &mut self,
        urgency: Urgency,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        let interval = self.replication.write(&mut self.cx, changes)?;
        if interval.is_some() {
            self.liveness.on_version_published(self.cx.now);
            trees::announce_version(&mut self.cx, LOCAL_PEER, urgency);
        }
        Ok(interval)
    }

    /// Processes an event. Then call [`Mesh::poll_output`] until it returns `None`.
    pub fn handle(&mut self, now: Time, input: Input) {
        self.cx.now = now;
        let role = self.cx.role;
        match input {
            Input::Up { peer, address, dialed } => {
                let initiator = if dialed { LinkInitiator::Local } else { LinkInitiator::Remote };
                self.on_link_up(peer, role.counterpart(), address, initiator);
            }
            Input::PublisherUp { peer, address } => {
                let counterpart = if role == Role::Service { Counterpart::Publisher } else { role.counterpart() };
                self.on_link_up(peer, counterpart, address, LinkInitiator::Remote);
            }
            Input::Down { peer } => {
                if let Some(ix) = self.neighbour(peer) {
                    self.on_link_down(ix);
                }
            }
            Input::Received { from, frame } => {
                if let Some(via) = self.neighbour(from) {
                    self.on_frame(via, frame);
                }
            }
            Input::Sent { to, bytes } => {
                if let Some(to) = self.neighbour(to) {
                    self.cx.link(to).on_bytes_written(now, bytes);
                    self.cx.ready.insert(to);
                }
            }
            Input::Found(_) if role != Role::Member => {}
            Input::Found(addresses) => self.neighbours.on_found(&mut self.cx, addresses, |ix| self.liveness.life(ix)),
            Input::WorkedEarlier(addresses) => self.neighbours.on_worked_earlier(addresses),
            Input::DialFailed { peer: None, addresses, itself } => {
                self.neighbours.on_addresses_failed(&mut self.cx, &addresses, itself);
            }
            Input::DialFailed { peer: Some(peer), addresses, .. } => {
                self.neighbours.on_peer_not_at(self.cx.now, &addresses);
                if let Some(ix) = self.cx.peers.find(peer) {
                    let life = self.liveness.life(ix);
                    let silence = self.liveness.silence(now, ix);
                    self.neighbours.on_dial_failed(&mut self.cx, ix, life, silence);
                }
            }
            Input::Rtt { peer, rtt } => {
                if let Some(via) = self.neighbour(peer) {
                    self.cx.link(via).rtt = Some(rtt);
                }
            }
            Input::Tick => {}
        }
        self.run_timers();
        self.run_liveness();
        self.flush();
    }

    /// The next action to carry out.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx.outputs.pop_front()
    }

    /// The time at which [`Input::Tick`] is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.cx.timers.next().map(|at| self.liveness.timeout().min(at))
    }

    /// The row of a peer, if there is a link to it.
    fn neighbour(&self, peer: PeerId) -> Option<PeerIndex> {
        self.cx.peers.find(peer).filter(|ix| self.cx.links.contains_key(ix))
    }

    fn flush(&mut self) {
        frames::flush(&mut self.cx, &mut self.replication, &self.liveness);
    }
}

impl std::fmt::Debug for Mesh {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mesh")
            .field("origin", &self.origin())
            .field("links", &self.cx.links.len())
            .finish_non_exhaustive()
    }
}
