//! The state that all parts of the mesh share.

use std::collections::{BTreeSet, VecDeque};

use rand::SeedableRng as _;
use rand::rngs::ChaCha8Rng;

use super::links::Links;
use super::neighbour_link::NeighbourLink;
use super::peer_index::PeerIndex;
use super::peer_table::PeerTable;
use super::reached_limits::ReachedLimits;
use super::sender_budget::SenderBudgets;
use super::timers::Timers;
use super::{MeshCounters, Output, Role, Time};
use crate::PeerId;
use crate::message::Message;

/// The known peers, the links, and what a part needs to act: the time, timers and random numbers. It contains no part, so a
/// part cannot reach another part through it.
pub(super) struct Context {
    /// The time of the input that is being handled.
    pub(super) now: Time,
    pub(super) role: Role,
    pub(super) peers: PeerTable,
    pub(super) links: Links,
    /// Links that may have something to send now.
    pub(super) ready: BTreeSet<PeerIndex>,
    pub(super) timers: Timers,
    pub(super) rng: ChaCha8Rng,
    pub(super) budgets: SenderBudgets,
    pub(super) reached_limits: ReachedLimits,
    pub(super) counters: MeshCounters,
    pub(super) outputs: VecDeque<Output>,
}

impl Context {
    pub(super) fn new(now: Time, role: Role, local: PeerId, peers_max: usize, seed: [u8; 32]) -> Context {
        Context {
            now,
            role,
            peers: PeerTable::new(local, peers_max, now),
            links: Links::default(),
            ready: BTreeSet::new(),
            timers: Timers::default(),
            rng: ChaCha8Rng::from_seed(seed),
            budgets: SenderBudgets::new(peers_max),
            reached_limits: ReachedLimits::default(),
            counters: MeshCounters::default(),
            outputs: VecDeque::new(),
        }
    }

    /// The link of the neighbour whose message is being handled.
    pub(super) fn link(&mut self, via: PeerIndex) -> &mut NeighbourLink {
        self.links.get_mut(&via).expect("the link is checked before each message")
    }

    pub(super) fn neighbours(&self) -> Vec<PeerIndex> {
        self.links.keys().copied().collect()
    }

    /// The neighbours whose links carry an origin.
    pub(super) fn neighbours_for(&self, origin: PeerIndex) -> Vec<PeerIndex> {
        self.links.carrying(origin).map(|(ix, _)| *ix).collect()
    }

    pub(super) fn queue_message(&mut self, link: PeerIndex, message: Message) {
        if let Some(to) = self.links.get_mut(&link) {
            to.control.push(message);
            self.ready.insert(link);
        }
    }
}

#[cfg(test)]
impl Context {
    /// A context with `others` further peers in the rows 1, 2 and so on. The first `linked` of them are neighbours.
    pub(super) fn for_test(others: u8, linked: u8) -> Context {
        let mut cx = Context::new(Time::ZERO, Role::Member, PeerId::from_bytes([0; 32]), 64, [0; 32]);
        for number in 1..=others {
            let address = std::net::SocketAddr::from(([192, 0, 2, number], 4030));
            let mut peer = super::peer_table::PeerEntry::new(PeerId::from_bytes([number; 32]), cx.now, address.ip());
            peer.is_proven = true;
            let ix = cx.peers.add(peer);
            if number <= linked {
                cx.links.insert(ix, NeighbourLink::new(ix, Role::Member.counterpart(), address, true, cx.now));
                cx.link(ix).greeted = Some(crate::Epoch(1));
            }
        }
        cx
    }
}
