//! Decides which peers to dial and which links to keep. The **wanted neighbours** of a peer are those that
//! [`rings`](super::rings) chooses.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rand::RngExt as _;
use rand::seq::IteratorRandom as _;

use super::liveness::{FailureDetector, PeerLiveness};
use super::neighbour_link::NeighbourLink;
use super::peer_index::PeerIndex;
use super::peer_table::PeerEntry;
use super::{DisconnectReason, Mesh, Output, ProtocolViolation, Time, Timer};
use crate::message::Message;
use crate::{PeerId, backoff};

/// Time for which connections to a peer are refused after it violated the protocol.
pub(super) const BAN: Duration = Duration::from_secs(60);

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
const UNWANTED_IN_CROWD_FOR: Duration = Duration::from_millis(250);
const CROWD: usize = 24;

/// Number of links to other peers that stay open while several wanted neighbours cannot be reached. This is also the
/// maximum number of wanted neighbours, so these links can replace all of them.
const RESERVED_LINKS: usize = 8;

/// Time after which a wanted neighbour without a link counts as unreachable.
const UNREACHABLE_AFTER: Duration = Duration::from_millis(250);

/// When the living peers or the links change, neighbours are chosen again after this delay, so that several changes are
/// handled together.
const SETTLE: Duration = Duration::from_millis(50);

/// Maximum number of dials at the same time. More dials would look like a port scan.
const DIALS_MAX: usize = 16;

/// Number of silent peers that are dialled at each check of the neighbours.
const GONE_DIALS: usize = 2;

/// If two peers should be neighbours, the peer with the lower id dials. If there is still no link after this time, the
/// other peer dials too.
const THEIR_TURN: Duration = Duration::from_millis(1500);

/// Pauses between dials of one peer. They double from the first value up to a maximum: `PAUSE_MAX` for live peers,
/// `PAUSE_GONE` for silent ones, and `PAUSE_LONG_GONE` after a silence of [`LONG`].
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);
const PAUSE_GONE: Duration = Duration::from_secs(1);
const PAUSE_LONG_GONE: Duration = Duration::from_secs(10);

/// Silence after which a peer is dialled less often.
const LONG: Duration = Duration::from_secs(180);

/// A dial counts as failed after this time, even if the driver has not reported a result.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// `HINTS_MAX` is the maximum number of addresses from discovery. `HINT_FOR` is the time for which an address is kept
/// after it was last found.
const HINTS_MAX: usize = 1024;
const HINT_FOR: Duration = Duration::from_secs(900);

/// Maximum pause between dials of a discovered address. The first [`HINT_TRIES`] failures do not make the pause longer,
/// because they may only mean that many other peers connect to this address at the same time.
const HINT_PAUSE_MAX: Duration = Duration::from_secs(30);
const HINT_TRIES: u32 = 8;

/// Like [`HINT_TRIES`], but for a peer without links. If a thousand peers join through one address, the last of them must try
/// for about ten seconds.
const HINT_TRIES_ALONE: u32 = 32;

/// Pause before the next dial of a discovered address that belongs to this peer itself.
const HINT_KNOWN_PAUSE: Duration = Duration::from_secs(300);

/// State of the dials of one peer.
#[derive(Debug, Default)]
pub(super) struct DialState {
    /// Time at which the current dial counts as failed. `None` if there is no dial.
    under_way_until: Option<Time>,
    next: Time,
    failures: u32,
    /// Whether there was ever a link to the peer.
    was_reached: bool,
    /// Last address at which a dial succeeded.
    good: Option<SocketAddr>,
    /// When the peer was first missing: it should be a neighbour, but there was no link to it. `None` after a link opens.
    missing_since: Option<Time>,
    pub(super) banned_until: Time,
}

impl DialState {
    /// A link to the peer is open. `dialled` is its address if this side dialled.
    pub(super) fn reached(&mut self, now: Time, dialled: Option<SocketAddr>) {
        self.under_way_until = None;
        self.was_reached = true;
        self.missing_since = None;
        self.next = now + PAUSE_MIN;
        self.good = dialled.or(self.good);
    }

    pub(super) fn has_answered(&mut self) {
        self.failures = 0;
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failures > 0
    }

    fn is_free(&self, now: Time) -> bool {
        self.under_way_until.is_none_or(|until| until <= now) && self.next <= now && self.banned_until <= now
    }
}

/// An address from discovery. There may be a peer at this address.
#[derive(Debug)]
pub(super) struct DiscoveredAddress {
    found: Time,
    next: Time,
    failures: u32,
    under_way_until: Option<Time>,
    /// The peer that was found at this address.
    leads_to: Option<PeerIndex>,
}

impl DiscoveredAddress {
    /// Whether the given peer was found at this address.
    pub(super) fn is_of(&self, ix: PeerIndex) -> bool {
        self.leads_to == Some(ix)
    }

    /// An address at which a peer was found.
    pub(super) fn of(now: Time, ix: PeerIndex) -> DiscoveredAddress {
        DiscoveredAddress { found: now, next: now, failures: 0, under_way_until: None, leads_to: Some(ix) }
    }
}

impl Mesh {
    /// Adds addresses from discovery and dials them.
    pub(super) fn found(&mut self, now: Time, addresses: Vec<SocketAddr>) {
        for address in addresses {
            if let Some(hint) = self.hints.get_mut(&address) {
                hint.found = now;
            } else if self.hints.len() < HINTS_MAX {
                let hint =
                    DiscoveredAddress { found: now, next: now, failures: 0, under_way_until: None, leads_to: None };
                self.hints.insert(address, hint);
            }
        }
        self.dial_hints(now);
    }

    pub(super) fn dial_failed(&mut self, now: Time, peer: Option<PeerId>, addresses: &[SocketAddr], itself: bool) {
        let tries = if self.links.is_empty() { HINT_TRIES_ALONE } else { HINT_TRIES };
        for address in addresses {
            let Some(hint) = self.hints.get_mut(address) else { continue };
            hint.under_way_until = None;
            hint.failures += 1;
            let pause = match itself {
                true => HINT_KNOWN_PAUSE,
                false => backoff::pause(hint.failures.saturating_sub(tries), PAUSE_MIN, HINT_PAUSE_MAX),
            };
            hint.next = now + jittered(&mut self.rng, pause);
            let next = hint.next;
            self.look_after_neighbours_by(next);
        }
        if let Some(ix) = peer.and_then(|peer| self.peers.find(peer)) {
            let silence = self.silence_of(now, ix);
            let peer = &mut self.peers[ix];
            peer.dial.under_way_until = None;
            peer.dial.failures += 1;
            let longest = match self.detector.life(ix) {
                PeerLiveness::Live => PAUSE_MAX,
                _ if silence < LONG => PAUSE_GONE,
                _ => PAUSE_LONG_GONE,
            };
            let pause = backoff::pause(peer.dial.failures, PAUSE_MIN, longest);
            peer.dial.next = now + jittered(&mut self.rng, pause);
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
        let wanted = self.rings.neighbours(self.origin.peer, &self.peers[super::LOCAL_PEER].places);
        self.drop_the_silent(now);
        self.update_wanted_links(now, &wanted);
        self.choose_watchers();
        let missing: Vec<PeerIndex> = wanted.into_iter().filter(|ix| !self.links.contains_key(ix)).collect();
        for ix in missing {
            let since = *self.peers[ix].dial.missing_since.get_or_insert(now);
            let is_our_turn = self.origin.peer < self.peers[ix].id || since + THEIR_TURN <= now;
            if is_our_turn {
                self.dial(now, ix);
            } else {
                self.look_after_neighbours_by(since + THEIR_TURN);
            }
        }
        self.dial_the_silent(now);
        self.hints.retain(|_, hint| hint.found + HINT_FOR > now);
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
        let missing = wanted.iter().filter(|ix| !self.links.contains_key(ix)).map(|ix| &self.peers[*ix]);
        let is_late = |peer: &&PeerEntry| peer.dial.missing_since.is_some_and(|since| since + UNREACHABLE_AFTER <= now);
        let (reached, never): (Vec<_>, Vec<_>) = missing.filter(is_late).partition(|peer| peer.dial.was_reached);
        let hosts: BTreeSet<IpAddr> = reached.iter().map(|peer| peer.learned_from).collect();
        never.len() + reached.len() - hosts.len() >= LINKS_MIN
    }

    fn dial_the_silent(&mut self, now: Time) {
        let silent = self.peers.others().filter(|(ix, peer)| {
            self.detector.life(*ix) != PeerLiveness::Live && peer.dial.is_free(now) && !self.links.contains_key(ix)
        });
        let silent: Vec<PeerIndex> = silent.map(|(ix, _)| ix).sample(&mut self.rng, GONE_DIALS);
        for ix in silent {
            self.dial(now, ix);
        }
    }

    fn dials_under_way(&self, now: Time) -> usize {
        let is_under_way = |until: Option<Time>| until.is_some_and(|until| until > now);
        let peers = self.peers.others().filter(|(_, peer)| is_under_way(peer.dial.under_way_until)).count();
        peers + self.hints.values().filter(|hint| is_under_way(hint.under_way_until)).count()
    }

    fn dial(&mut self, now: Time, ix: PeerIndex) {
        if !self.peers[ix].dial.is_free(now) || self.dials_under_way(now) >= DIALS_MAX {
            return;
        }
        let peer = &mut self.peers[ix];
        let said = peer.roster.iter().flat_map(|roster| roster.addresses.iter().copied());
        let mut addresses: Vec<SocketAddr> = peer.dial.good.into_iter().collect();
        for address in said {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        if addresses.is_empty() {
            return;
        }
        peer.dial.under_way_until = Some(now + DIAL_TIMEOUT);
        self.outputs.push_back(Output::Dial { peer: Some(peer.id), addresses });
    }

    /// Dials discovered addresses, except those of this peer and of known live peers.
    fn dial_hints(&mut self, now: Time) {
        let mut room = DIALS_MAX.saturating_sub(self.dials_under_way(now));
        for (&address, hint) in &mut self.hints {
            let is_free = hint.next <= now && hint.under_way_until.is_none_or(|until| until <= now);
            let is_needless = hint.leads_to.is_some_and(|ix| self.detector.life(ix) == PeerLiveness::Live);
            if room == 0 || !is_free {
                continue;
            }
            if is_needless || is_in_a_roster(&self.peers, &self.detector, address) {
                hint.next = now + HINT_PAUSE_MAX;
                continue;
            }
            room -= 1;
            hint.under_way_until = Some(now + DIAL_TIMEOUT);
            self.outputs.push_back(Output::Dial { peer: None, addresses: vec![address] });
        }
    }
}

/// Whether the peer record of a live peer or of the local peer contains this address.
fn is_in_a_roster(peers: &super::PeerTable, detector: &FailureDetector, address: SocketAddr) -> bool {
    let of = |ix: PeerIndex| peers[ix].roster.as_ref().is_some_and(|roster| roster.addresses.contains(&address));
    of(super::LOCAL_PEER) || peers.others().any(|(ix, _)| detector.life(ix) == PeerLiveness::Live && of(ix))
}

/// A random duration between half of `pause` and `pause`.
fn jittered(rng: &mut rand::rngs::ChaCha8Rng, pause: Duration) -> Duration {
    pause.mul_f64(rng.random_range(0.5..=1.0))
}
