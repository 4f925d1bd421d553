//! Decides which peers to dial and which links to keep. The **wanted neighbours** of a peer are those that
//! [`rings`](super::rings) chooses.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rand::seq::IteratorRandom as _;

use super::dialler::HintFailure;
use super::liveness::PeerLiveness;
use super::neighbour_link::NeighbourLink;
use super::peer_index::{LOCAL_PEER, PeerIndex};
use super::{DisconnectReason, Mesh, Output, ProtocolViolation, Time, Timer};
use crate::PeerId;
use crate::message::Message;

/// Time limit for the hello message of a new neighbour.
const HELLO_FOR: Duration = Duration::from_secs(10);

/// A peer with at most this number of links keeps all of them. A peer with more links keeps links to at least this
/// number of different hosts.
const LINKS_MIN: usize = 3;

/// Time after which a link is closed if neither side wants it. Until then, a new peer can learn of other peers and
/// connect to them.
const UNWANTED_FOR: Duration = Duration::from_secs(1);

/// Like [`UNWANTED_FOR`], but for a peer with more than [`CROWD`] links. This time is shorter, because other peers are
/// waiting to connect.
const UNWANTED_IN_CROWD_FOR: Duration = Duration::from_millis(50);
const CROWD: usize = 24;

/// Number of links to other peers that stay open while several wanted neighbours cannot be reached. This is also the
/// maximum number of wanted neighbours, so these links can replace all of them.
const RESERVED_LINKS: usize = 8;

/// Time after which a wanted neighbour without a link counts as unreachable.
const UNREACHABLE_AFTER: Duration = Duration::from_millis(250);

/// When the living peers or the links change, neighbours are chosen again after this delay, so that several changes are
/// handled together.
const SETTLE: Duration = Duration::from_millis(50);

/// Number of silent peers that are dialled at each check of the neighbours.
const GONE_DIALS: usize = 2;

/// If two peers should be neighbours, the peer with the lower id dials. If there is still no link after this time, the
/// other peer dials too.
const THEIR_TURN: Duration = Duration::from_millis(1500);

impl Mesh {
    /// Adds addresses from discovery and dials them.
    pub(super) fn found(&mut self, now: Time, addresses: Vec<SocketAddr>) {
        self.dialler.add_hints(now, addresses);
        self.dial_hints(now);
    }

    pub(super) fn dial_failed(&mut self, now: Time, peer: Option<PeerId>, addresses: &[SocketAddr], itself: bool) {
        let failure = match (itself, self.links.is_empty()) {
            (true, _) => HintFailure::Itself,
            (false, true) => HintFailure::WithoutLinks,
            (false, false) => HintFailure::WithLinks,
        };
        for &address in addresses {
            if let Some(next) = self.dialler.on_hint_failed(now, &mut self.rng, address, failure) {
                self.look_after_neighbours_by(next);
            }
        }
        if let Some(ix) = peer.and_then(|peer| self.peers.find(peer)) {
            let (life, silence) = (self.detector.life(ix), self.silence_of(now, ix));
            self.dialler.on_dial_failed(now, &mut self.rng, ix, life, silence);
        }
    }

    /// Schedules a new choice of neighbours. Called when the living peers or the links have changed.
    pub(super) fn neighbours_changed(&mut self, now: Time) {
        self.look_after_neighbours_by(now + SETTLE);
    }

    fn look_after_neighbours_by(&mut self, at: Time) {
        if at < self.next_neighbours {
            self.next_neighbours = at;
            self.schedule_timer(at, Timer::Neighbours);
        }
    }

    pub(super) fn neighbours_due(&mut self, now: Time, at: Time) {
        if self.next_neighbours == at {
            self.next_neighbours = Time::MAX;
            self.look_after_neighbours(now);
        }
    }

    /// Dials missing neighbours, closes unnecessary links, and tries silent peers again.
    pub(super) fn look_after_neighbours(&mut self, now: Time) {
        let wanted = self.rings.neighbours(self.origin.peer, &self.peers[LOCAL_PEER].places);
        self.drop_the_silent(now);
        self.update_wanted_links(now, &wanted);
        self.choose_watchers();
        let missing: Vec<PeerIndex> = wanted.into_iter().filter(|ix| !self.links.contains_key(ix)).collect();
        for ix in missing {
            let since = self.dialler.mark_missing(now, ix);
            let is_our_turn = self.origin.peer < self.peers[ix].id || since + THEIR_TURN <= now;
            if is_our_turn {
                self.dial(now, ix);
            } else {
                self.look_after_neighbours_by(since + THEIR_TURN);
            }
        }
        self.dial_the_silent(now);
        self.dial_hints(now);
    }

    /// Disconnects peers that have sent no hello in time.
    fn drop_the_silent(&mut self, now: Time) {
        let is_rude = |link: &NeighbourLink| link.greeted.is_none() && link.since + HELLO_FOR <= now;
        let rude: Vec<PeerIndex> = self.links.iter().filter(|(_, link)| is_rude(link)).map(|(ix, _)| *ix).collect();
        for ix in rude {
            self.disconnect_violator(now, ix, ProtocolViolation::OutOfTurn);
        }
    }

    fn update_wanted_links(&mut self, now: Time, wanted: &BTreeSet<PeerIndex>) {
        let has_few = self.links.len() <= LINKS_MIN;
        let reserved = self.reserved_links(now, wanted);
        let patience = if self.links.len() > CROWD { UNWANTED_IN_CROWD_FOR } else { UNWANTED_FOR };
        let mut next = None;
        let mut unwanted = Vec::new();
        for (&ix, link) in &mut self.links {
            let keep = has_few || wanted.contains(&ix) || reserved.contains(&ix);
            if std::mem::replace(&mut link.keep_ours, keep) != keep {
                link.control.push(Message::Keep(keep));
                self.ready.insert(ix);
            }
            if keep || link.keep_theirs || link.greeted.is_none() {
                link.unwanted_since = None;
            } else {
                let until = *link.unwanted_since.get_or_insert(now) + patience;
                match until <= now {
                    true => unwanted.push(ix),
                    false => next = Some(next.map_or(until, |next: Time| next.min(until))),
                }
            }
        }
        if let Some(next) = next {
            self.look_after_neighbours_by(next);
        }
        for ix in unwanted {
            self.hang_up(now, ix, DisconnectReason::Unwanted);
        }
    }

    /// Links that stay open although their peers are not wanted neighbours. A malicious host can announce invented
    /// peers and connect with many keys, until all wanted neighbours belong to this host. The reserved links ensure
    /// that it still cannot separate this peer from the mesh. Links to different hosts are preferred. But several links
    /// to one host are possible, because several real peers can share one address.
    fn reserved_links(&self, now: Time, wanted: &BTreeSet<PeerIndex>) -> BTreeSet<PeerIndex> {
        let linked: Vec<IpAddr> = wanted.iter().filter_map(|ix| Some(self.links.get(ix)?.host)).collect();
        let hosts = linked.iter().collect::<BTreeSet<_>>().len();
        if hosts >= LINKS_MIN {
            return BTreeSet::new();
        }
        let (places, turns) = match self.are_unreachable(now, wanted) {
            true => (RESERVED_LINKS, usize::MAX),
            // Most wanted neighbours are on the same few hosts.
            false if linked.len() >= LINKS_MIN => (LINKS_MIN - hosts, 1),
            // The other wanted neighbours will soon be connected.
            false => return BTreeSet::new(),
        };
        let others = self.links.iter().filter(|(ix, link)| !wanted.contains(ix) && link.greeted.is_some());
        let mut others: Vec<_> = others.map(|(ix, link)| (self.older_links(*ix, link), link.since, *ix)).collect();
        others.sort_unstable();
        others.into_iter().filter(|(turn, ..)| *turn < turns).take(places).map(|(.., ix)| ix).collect()
    }

    /// Number of links to the same host that are older than this one.
    fn older_links(&self, ix: PeerIndex, link: &NeighbourLink) -> usize {
        let is_older =
            |other: PeerIndex, of: &NeighbourLink| of.host == link.host && (of.since, other) < (link.since, ix);
        self.links.iter().filter(|(other, of)| is_older(**other, of)).count()
    }

    /// Whether several wanted neighbours cannot be reached. A neighbour that was connected before is not counted,
    /// because it can probably be reached again. But for each host, only one such neighbour is left out of the count,
    /// because a malicious host can connect with many keys.
    fn are_unreachable(&self, now: Time, wanted: &BTreeSet<PeerIndex>) -> bool {
        let missing = wanted.iter().copied().filter(|ix| !self.links.contains_key(ix));
        let late = missing.filter(|ix| self.dialler.missing_since(*ix).is_some_and(|at| at + UNREACHABLE_AFTER <= now));
        let (reached, never): (Vec<_>, Vec<_>) = late.partition(|ix| self.dialler.was_reached(*ix));
        let hosts: BTreeSet<IpAddr> = reached.iter().map(|ix| self.peers[*ix].learned_from).collect();
        never.len() + reached.len() - hosts.len() >= LINKS_MIN
    }

    fn dial_the_silent(&mut self, now: Time) {
        let silent = self.peers.others().filter(|(ix, _)| {
            self.detector.life(*ix) != PeerLiveness::Live
                && self.dialler.is_free(now, *ix)
                && !self.links.contains_key(ix)
        });
        let silent: Vec<PeerIndex> = silent.map(|(ix, _)| ix).sample(&mut self.rng, GONE_DIALS);
        for ix in silent {
            self.dial(now, ix);
        }
    }

    fn dial(&mut self, now: Time, ix: PeerIndex) {
        let peer = &self.peers[ix];
        let published = peer.roster.as_ref().map_or(&[][..], |roster| &roster.addresses);
        if let Some(addresses) = self.dialler.start_dial(now, ix, published) {
            self.outputs.push_back(Output::Dial { peer: Some(peer.id), addresses });
        }
    }

    /// Dials discovered addresses, except those of this peer and of known live peers.
    fn dial_hints(&mut self, now: Time) {
        let (peers, detector) = (&self.peers, &self.detector);
        let is_live = |ix: PeerIndex| ix == LOCAL_PEER || detector.life(ix) == PeerLiveness::Live;
        let is_known = |address: SocketAddr, found_there: Option<PeerIndex>| {
            let has_it = |ix: PeerIndex| peers[ix].roster.as_ref().is_some_and(|it| it.addresses.contains(&address));
            found_there.is_some_and(is_live) || peers.all().any(|ix| is_live(ix) && has_it(ix))
        };
        for address in self.dialler.start_hint_dials(now, is_known) {
            self.outputs.push_back(Output::Dial { peer: None, addresses: vec![address] });
        }
    }
}
