//! The state that all parts of the mesh share.

use std::collections::{BTreeSet, VecDeque};

use rand::SeedableRng as _;
use rand::rngs::ChaCha8Rng;

use super::links::Links;
use super::neighbour_link::NeighbourLink;
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::peer_table::PeerTable;
use super::reached_limits::ReachedLimits;
use super::sender_budget::SenderBudgets;
use super::timers::Timers;
use crate::PeerId;
use crate::mesh::{MeshCounters, Output, Role, Time};
use crate::wire::message::Message;

/// The known peers, the links, and what a part needs to act: the time, timers and random numbers. It contains no part, so a
/// part cannot reach another part through it.
pub(in crate::mesh) struct Context {
    /// The time of the input that is being handled.
    pub(in crate::mesh) now: Time,
    pub(in crate::mesh) role: Role,
    pub(in crate::mesh) peers: PeerTable,
    pub(in crate::mesh) links: Links,
    /// Links that may have something to send now.
    pub(in crate::mesh) ready: BTreeSet<PeerIndex>,
    pub(in crate::mesh) timers: Timers,
    pub(in crate::mesh) rng: ChaCha8Rng,
    pub(in crate::mesh) budgets: SenderBudgets,
    pub(in crate::mesh) reached_limits: ReachedLimits,
    pub(in crate::mesh) counters: MeshCounters,
    pub(in crate::mesh) outputs: VecDeque<Output>,
}

impl Context {
    /// Identifies the machine of a neighbour. That is its [network](NeighbourLink::host), unless this peer is in the same one: all
    /// machines of a LAN share their IPv6 network.
    pub(in crate::mesh) fn machine_of(&self, link: &NeighbourLink) -> std::net::IpAddr {
        let mut own = self.peers[LOCAL_PEER].roster.iter().flat_map(|record| &record.addresses);
        if own.any(|own| limits::network(own.ip()) == link.host) { link.address.ip().to_canonical() } else { link.host }
    }

    pub(in crate::mesh) fn new(now: Time, role: Role, local: PeerId, peers_max: usize, seed: [u8; 32]) -> Context {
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
    pub(in crate::mesh) fn link(&mut self, via: PeerIndex) -> &mut NeighbourLink {
        self.links.get_mut(&via).expect("the link is checked before each message")
    }

    pub(in crate::mesh) fn neighbours(&self) -> Vec<PeerIndex> {
        self.links.keys().copied().collect()
    }

    /// The neighbours whose links carry an origin.
    pub(in crate::mesh) fn neighbours_for(&self, origin: PeerIndex) -> Vec<PeerIndex> {
        self.links.carrying(origin).map(|(ix, _)| *ix).collect()
    }

    pub(in crate::mesh) fn queue_message(&mut self, link: PeerIndex, message: Message) {
        if let Some(to) = self.links.get_mut(&link) {
            to.control.push(message);
            self.ready.insert(link);
        }
    }
}

#[cfg(test)]
impl Context {
    /// A context with `others` further peers in the rows 1, 2 and so on. The first `linked` of them are neighbours.
    pub(in crate::mesh) fn for_test(others: u8, linked: u8) -> Context {
        let mut cx = Context::new(Time::ZERO, Role::Member, PeerId::from_bytes([0; 32]), 64, [0; 32]);
        for number in 1..=others {
            let address = std::net::SocketAddr::from(([192, 0, 2, number], 4030));
            let mut peer = super::peer_table::PeerEntry::new(PeerId::from_bytes([number; 32]), cx.now, address.ip());
            peer.is_proven = true;
            let ix = cx.peers.add(peer);
            if number <= linked {
                cx.links.insert(
                    ix,
                    NeighbourLink::new(
                        ix,
                        Role::Member.counterpart(),
                        address,
                        super::neighbour_link::LinkInitiator::Local,
                        cx.now,
                    ),
                );
                cx.link(ix).greeted = Some(crate::Epoch(1));
            }
        }
        cx
    }
}
