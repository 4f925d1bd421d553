//! Decides which peers to dial and which links to keep. The **wanted neighbours** of a peer are those that
//! [`rings`] chooses.

mod churn;
mod dialler;
mod hints;
mod rings;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rand::RngExt as _;
use rand::seq::IteratorRandom as _;

use super::state::context::Context;
use super::state::neighbour_link::{LinkInitiator, NeighbourLink};
use super::state::peer_index::{LOCAL_PEER, PeerIndex, Rows};
use super::state::timers::Timer;
use super::{Output, PeerLiveness, Time};
use crate::PeerId;
use crate::wire::message::Message;

use churn::Churn;
use dialler::Dialler;
use hints::{HintFailure, Hints};
use rings::{NeighbourRings, RingPositions, ring_positions};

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

/// A peer with more links closes the oldest ones that only the other side wants. The network refuses all connections at 64 links, so
/// otherwise nobody could join through a peer that many others keep as a reserve.
const LINKS_HIGH: usize = 60;

/// Minimum age of a link that [`LINKS_HIGH`] closes. The other side needs this time to find further peers.
const SHED_AFTER: Duration = Duration::from_secs(5);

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

/// About this number of live peers dial one silent peer at each check. If all dialled, its return would open a link to each of them.
const DIALLERS_PER_SILENT: usize = 8;

/// If two peers should be neighbours, the peer with the lower id dials. If there is still no link after this time, the
/// other peer dials too.
const THEIR_TURN: Duration = Duration::from_millis(1500);

/// The choice of neighbours, and the dials.
#[derive(Debug)]
pub(super) struct Neighbours {
    local: PeerId,
    places: Rows<RingPositions>,
    rings: NeighbourRings,
    dialler: Dialler,
    churn: Churn,
    hints: Hints,
    /// Time of the earliest scheduled [`Timer::Neighbours`].
    next_check: Option<Time>,
}

impl Neighbours {
    pub(super) fn new(local: PeerId) -> Neighbours {
        let mut places = Rows::default();
        places[LOCAL_PEER] = ring_positions(local);
        Neighbours {
            local,
            places,
            rings: NeighbourRings::new(local),
            dialler: Dialler::default(),
            churn: Churn::default(),
            hints: Hints::default(),
            next_check: None,
        }
    }

    /// Number of live peers, including the local one.
    pub(super) fn live_peers(&self) -> usize {
        self.rings.len()
    }

    /// The next peer on the first ring.
    pub(super) fn successor(&self) -> Option<PeerIndex> {
        self.rings.successor(self.local, &self.places[LOCAL_PEER])
    }

    /// Whether no dial has failed.
    pub(super) fn is_at_rest(&self, cx: &Context) -> bool {
        cx.peers.others().all(|(ix, _)| !self.dialler.is_failing(ix))
    }

    /// Gives a row to a new peer.
    pub(super) fn assign(&mut self, ix: PeerIndex, peer: PeerId) {
        self.places.assign(ix);
        self.places[ix] = ring_positions(peer);
        if self.dialler.reset(ix) {
            self.hints.forget(ix);
        }
    }

    pub(super) fn forget(&mut self, cx: &mut Context, ix: PeerIndex) {
        self.rings.remove(cx.peers[ix].id, &self.places[ix]);
        self.choose_again(cx);
    }

    pub(super) fn on_liveness_changed(&mut self, cx: &mut Context, ix: PeerIndex, life: PeerLiveness) {
        let peer = cx.peers[ix].id;
        let places = &self.places[ix];
        let differs = match life {
            PeerLiveness::Live => self.rings.insert(peer, places, ix),
            PeerLiveness::Suspect | PeerLiveness::Gone => self.rings.remove(peer, places),
        };
        if differs {
            self.choose_again(cx);
        }
    }

    /// Refuses links to a peer for some time.
    pub(super) fn ban(&mut self, now: Time, ix: PeerIndex) {
        self.dialler.ban(now, ix);
    }

    pub(super) fn is_banned(&self, now: Time, ix: PeerIndex) -> bool {
        self.dialler.is_banned(now, ix)
    }

    pub(super) fn on_link_up(
        &mut self,
        cx: &mut Context,
        ix: PeerIndex,
        address: SocketAddr,
        initiator: LinkInitiator,
    ) {
        self.dialler.on_link_up(cx.now, ix, address, initiator);
        self.hints.on_link_up(cx.now, ix, address);
        if initiator == LinkInitiator::Local {
            self.churn.on_link(cx);
        }
        self.choose_again(cx);
    }

    pub(super) fn on_hello(&mut self, cx: &mut Context, via: PeerIndex, keep: bool) {
        cx.link(via).keep_theirs = keep;
        self.dialler.on_hello(via);
    }

    pub(super) fn on_worked_earlier(&mut self, addresses: Vec<SocketAddr>) {
        self.hints.worked_earlier = addresses.into_iter().collect();
    }

    /// Adds addresses from discovery and dials them.
    pub(super) fn on_found(
        &mut self,
        cx: &mut Context,
        addresses: Vec<SocketAddr>,
        life: impl Fn(PeerIndex) -> PeerLiveness,
    ) {
        self.hints.add(cx.now, addresses);
        self.dial_hints(cx, life);
    }

    /// The dial of these addresses has failed. `itself` says whether they belong to the local peer.
    pub(super) fn on_addresses_failed(&mut self, cx: &mut Context, addresses: &[SocketAddr], itself: bool) {
        let failure = match (itself, cx.links.is_empty()) {
            // A load balancer may lead to this peer once, and to another peer the next time.
            (_, true) => HintFailure::WithoutLinks,
            (true, false) => HintFailure::Itself,
            (false, false) => HintFailure::WithLinks,
        };
        for &address in addresses {
            if let Some(next) = self.hints.on_dial_failed(cx.now, &mut cx.rng, address, failure) {
                self.check_by(cx, next);
            }
        }
    }

    /// A known peer has not responded at these addresses. This is no failure of the addresses, because another peer may
    /// listen there now.
    pub(super) fn on_peer_not_at(&mut self, now: Time, addresses: &[SocketAddr]) {
        addresses.iter().for_each(|address| self.hints.check_again(now, *address));
    }

    /// The dial of a known peer has failed. `silence` is the time since its last sign of life.
    pub(super) fn on_dial_failed(&mut self, cx: &mut Context, ix: PeerIndex, life: PeerLiveness, silence: Duration) {
        self.dialler.on_dial_failed(cx.now, &mut cx.rng, ix, life, silence);
    }

    /// Schedules a new choice of neighbours. Called when the living peers or the links have changed.
    pub(super) fn choose_again(&mut self, cx: &mut Context) {
        self.check_by(cx, cx.now + SETTLE);
    }

    fn check_by(&mut self, cx: &mut Context, at: Time) {
        if self.next_check.is_none_or(|next| at < next) {
            self.next_check = Some(at);
            cx.timers.schedule(at, Timer::Neighbours);
        }
    }

    /// Whether the timer that was scheduled for the time `at` is still needed.
    pub(super) fn take_timer(&mut self, at: Time) -> bool {
        self.next_check.take_if(|next| *next == at).is_some()
    }

    fn wanted(&self) -> BTreeSet<PeerIndex> {
        self.rings.neighbours(self.local, &self.places[LOCAL_PEER])
    }

    /// Tells the neighbours which links this peer wants to keep. Returns the links that the caller must close.
    pub(super) fn review_links(&mut self, cx: &mut Context) -> Vec<PeerIndex> {
        let wanted = &self.wanted();
        let has_few = cx.links.len() <= LINKS_MIN;
        let reserved = &self.reserved_links(cx, wanted) | &self.substitutes(cx, wanted);
        let patience = if cx.links.len() > CROWD { UNWANTED_IN_CROWD_FOR } else { UNWANTED_FOR };
        let mut next = None;
        let mut unwanted = Vec::new();
        for (&ix, link) in cx.links.iter_mut() {
            let keep = has_few || wanted.contains(&ix) || reserved.contains(&ix);
            if std::mem::replace(&mut link.keep_ours, keep) != keep {
                link.control.push(Message::Keep(keep));
                cx.ready.insert(ix);
            }
            if keep || link.keep_theirs || link.greeted.is_none() {
                link.unwanted_since = None;
            } else {
                let until = *link.unwanted_since.get_or_insert(cx.now) + patience;
                match until <= cx.now {
                    true => unwanted.push(ix),
                    false => next = Some(next.map_or(until, |next: Time| next.min(until))),
                }
            }
        }
        if let Some(next) = next {
            self.check_by(cx, next);
        }
        let of_others = cx.links.iter().filter(|(_, link)| link.keep_theirs && !link.keep_ours);
        let excess = (cx.links.len() - unwanted.len()).saturating_sub(LINKS_HIGH);
        // The further links of one machine go first, so it cannot displace the links of others.
        let rank =
            |(ix, link): (&PeerIndex, &NeighbourLink)| (older_links(cx, *ix, link) == 0, link.since + SHED_AFTER, *ix);
        for (_, due, ix) in BTreeSet::from_iter(of_others.take_while(|_| excess > 0).map(rank)).into_iter().take(excess)
        {
            if due <= cx.now { unwanted.push(ix) } else { self.check_by(cx, due) }
        }
        unwanted
    }

    /// Links that stay open although their peers are not wanted neighbours. A malicious host can announce invented
    /// peers and connect with many keys, until all wanted neighbours belong to this host. The reserved links ensure
    /// that it still cannot separate this peer from the mesh. Links to different hosts are preferred. But several links
    /// to one host are possible, because several real peers can share one address.
    fn reserved_links(&self, cx: &Context, wanted: &BTreeSet<PeerIndex>) -> BTreeSet<PeerIndex> {
        let linked: Vec<IpAddr> = wanted.iter().filter_map(|ix| Some(cx.machine_of(cx.links.get(ix)?))).collect();
        let hosts = linked.iter().collect::<BTreeSet<_>>().len();
        if hosts >= LINKS_MIN {
            return BTreeSet::new();
        }
        let (places, per_host) = match self.are_unreachable(cx, wanted) {
            true => (RESERVED_LINKS, usize::MAX),
            // Most wanted neighbours are on the same few hosts.
            false if linked.len() >= LINKS_MIN => (LINKS_MIN - hosts, 1),
            // The other wanted neighbours will soon be connected.
            false => return BTreeSet::new(),
        };
        oldest_other_links(cx, wanted, per_host).take(places).collect()
    }

    /// While [`Churn`] delays the dials, another link stays open for each missing neighbour.
    fn substitutes(&self, cx: &Context, wanted: &BTreeSet<PeerIndex>) -> BTreeSet<PeerIndex> {
        if !self.churn.is_high(cx) {
            return BTreeSet::new();
        }
        let missing = wanted.iter().filter(|ix| !cx.links.contains_key(ix)).count();
        oldest_other_links(cx, wanted, usize::MAX).take(missing).collect()
    }

    /// Whether several wanted neighbours cannot be reached. A neighbour that was connected before is not counted,
    /// because it can probably be reached again. But for each host, only one such neighbour is left out of the count,
    /// because a malicious host can connect with many keys.
    fn are_unreachable(&self, cx: &Context, wanted: &BTreeSet<PeerIndex>) -> bool {
        let missing = wanted.iter().copied().filter(|ix| !cx.links.contains_key(ix));
        let late =
            missing.filter(|ix| self.dialler.missing_since(*ix).is_some_and(|at| at + UNREACHABLE_AFTER <= cx.now));
        let (reached, never): (Vec<_>, Vec<_>) = late.partition(|ix| self.dialler.was_reached(*ix));
        let hosts: BTreeSet<IpAddr> = reached.iter().map(|ix| cx.peers[*ix].learned_from).collect();
        never.len() + reached.len() - hosts.len() >= LINKS_MIN
    }

    /// Dials missing neighbours, silent peers and discovered addresses.
    pub(super) fn dial_missing(&mut self, cx: &mut Context, life: impl Fn(PeerIndex) -> PeerLiveness) {
        let mut due = Vec::new();
        for ix in Vec::from_iter(self.wanted().into_iter().filter(|ix| !cx.links.contains_key(ix))) {
            let since = self.dialler.mark_missing(cx.now, ix);
            let is_our_turn = self.local < cx.peers[ix].id || since + THEIR_TURN <= cx.now;
            if is_our_turn {
                due.push(ix);
            } else {
                self.check_by(cx, since + THEIR_TURN);
            }
        }
        due.extend(self.choose_silent(cx, &life));
        if self.is_throttled(cx, &life) {
            // The choice is random, so that an unreachable neighbour cannot take all dials.
            let free = due.into_iter().filter(|ix| self.dialler.is_free(cx.now, *ix));
            due = if self.churn.is_pause_over(cx) { free.sample(&mut cx.rng, 1) } else { Vec::new() };
        }
        for ix in due {
            self.dial(cx, ix);
        }
        self.dial_hints(cx, life);
    }

    /// Whether [`Churn`] limits the dials. It does not while the links to live peers lead to too few hosts.
    fn is_throttled(&self, cx: &Context, life: impl Fn(PeerIndex) -> PeerLiveness) -> bool {
        let working = cx.links.iter().filter(|(ix, _)| life(**ix) == PeerLiveness::Live);
        self.churn.is_high(cx) && BTreeSet::from_iter(working.map(|(_, link)| cx.machine_of(link))).len() >= LINKS_MIN
    }

    /// The silent peers to dial at this check.
    fn choose_silent(&self, cx: &mut Context, life: impl Fn(PeerIndex) -> PeerLiveness) -> Vec<PeerIndex> {
        let silent = cx.peers.others().map(|(ix, _)| ix).filter(|ix| life(*ix) != PeerLiveness::Live);
        let silent: Vec<PeerIndex> = silent.filter(|ix| !cx.links.contains_key(ix)).collect();
        let diallers = DIALLERS_PER_SILENT * silent.len();
        if (1..self.live_peers()).contains(&diallers) && cx.rng.random_range(0..self.live_peers()) >= diallers {
            return Vec::new();
        }
        silent.into_iter().filter(|ix| self.dialler.is_free(cx.now, *ix)).sample(&mut cx.rng, GONE_DIALS)
    }

    fn dial(&mut self, cx: &mut Context, ix: PeerIndex) {
        let peer = &cx.peers[ix];
        let published = peer.roster.as_ref().map_or(&[][..], |roster| &roster.addresses);
        if let Some(addresses) = self.dialler.start_dial(cx.now, ix, published) {
            self.churn.on_dial(cx.now);
            cx.outputs.push_back(Output::Dial { peer: Some(peer.id), addresses });
        }
    }

    /// Dials discovered addresses, except those of this peer and of live peers. While the dials are throttled, it leaves silent peers
    /// to [`Neighbours::dial_missing`].
    fn dial_hints(&mut self, cx: &mut Context, life: impl Fn(PeerIndex) -> PeerLiveness) {
        let peers = &cx.peers;
        let is_throttled = self.is_throttled(cx, &life);
        let is_skipped = |ix: PeerIndex| life(ix) == PeerLiveness::Live || (is_throttled && peers[ix].is_known());
        let is_known = |address: SocketAddr, found_there: Option<PeerIndex>| {
            let has_it =
                |ix: PeerIndex| peers[ix].roster.as_ref().is_some_and(|roster| roster.addresses.contains(&address));
            found_there.is_some_and(is_skipped) || peers.all().any(|ix| is_skipped(ix) && has_it(ix))
        };
        let dials =
            self.hints.start_dials(cx.now, &mut cx.rng, self.dialler.room(cx.now), cx.links.is_empty(), is_known);
        for address in dials.addresses {
            cx.outputs.push_back(Output::Dial { peer: None, addresses: vec![address] });
        }
        if let Some(at) = dials.again_at {
            self.check_by(cx, at);
        }
    }
}

/// The neighbours that have sent no hello in time.
pub(super) fn without_hello(cx: &Context) -> Vec<PeerIndex> {
    let is_late = |link: &NeighbourLink| link.greeted.is_none() && link.since + HELLO_FOR <= cx.now;
    cx.links.iter().filter(|(_, link)| is_late(link)).map(|(ix, _)| *ix).collect()
}

/// The links that do not lead to wanted neighbours, at most `per_host` for each host. The oldest link of each host comes first.
fn oldest_other_links(cx: &Context, wanted: &BTreeSet<PeerIndex>, per_host: usize) -> impl Iterator<Item = PeerIndex> {
    let others = cx.links.iter().filter(|(ix, link)| !wanted.contains(ix) && link.greeted.is_some());
    let others: BTreeSet<_> = others.map(|(ix, link)| (older_links(cx, *ix, link), link.since, *ix)).collect();
    others.into_iter().filter(move |(older, ..)| *older < per_host).map(|(.., ix)| ix)
}

/// Number of links to the same host that are older than this one.
fn older_links(cx: &Context, ix: PeerIndex, link: &NeighbourLink) -> usize {
    let machine = cx.machine_of(link);
    let is_older =
        |other: PeerIndex, of: &NeighbourLink| cx.machine_of(of) == machine && (of.since, other) < (link.since, ix);
    cx.links.iter().filter(|(other, of)| is_older(**other, of)).count()
}

#[cfg(test)]
mod tests;
