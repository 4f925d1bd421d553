//! Decides when a peer or a discovered address may be dialled: limits the number of dials, and pauses after failures.
//! [`neighbours`](super) decides which peers are needed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::ChaCha8Rng;

use crate::backoff;
use crate::mesh::peer_index::PeerIndex;
use crate::mesh::{PeerLiveness, Time};

/// Time for which connections to a peer are refused after it violated the protocol.
const BAN: Duration = Duration::from_secs(60);

/// Maximum number of dials at the same time. More dials would look like a port scan.
const DIALS_MAX: usize = 16;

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

/// The circumstances in which the dial of a discovered address failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HintFailure {
    /// The address belongs to this peer.
    Itself,
    WithoutLinks,
    WithLinks,
}

/// The dials of one peer or one discovered address.
#[derive(Debug, Default)]
struct Attempts {
    /// Time at which the current dial counts as failed. `None` if there is no dial.
    under_way_until: Option<Time>,
    next: Time,
    failures: u32,
}

impl Attempts {
    fn is_under_way(&self, now: Time) -> bool {
        self.under_way_until.is_some_and(|until| until > now)
    }

    fn is_free(&self, now: Time) -> bool {
        !self.is_under_way(now) && self.next <= now
    }

    /// Records a failure. The next dial follows after a random time between half of the pause and the whole pause.
    fn fail(&mut self, now: Time, rng: &mut ChaCha8Rng, pause: impl FnOnce(u32) -> Duration) {
        self.under_way_until = None;
        self.failures = self.failures.saturating_add(1);
        self.next = now + pause(self.failures).mul_f64(rng.random_range(0.5..=1.0));
    }
}

#[derive(Debug, Default)]
struct DialledPeer {
    attempts: Attempts,
    /// Whether there was ever a link to the peer.
    was_reached: bool,
    /// Last address at which a dial succeeded.
    good: Option<SocketAddr>,
    /// When the peer was first missing: it should be a neighbour, but there was no link to it. `None` after a link opens.
    missing_since: Option<Time>,
    banned_until: Time,
}

/// An address from discovery. There may be a peer at this address.
#[derive(Debug, Default)]
struct Hint {
    attempts: Attempts,
    found: Time,
    /// The peer that was found at this address.
    leads_to: Option<PeerIndex>,
}

/// The state of all dials.
#[derive(Debug, Default)]
pub(super) struct Dialler {
    /// At most one entry for each row of the peer table.
    peers: BTreeMap<PeerIndex, DialledPeer>,
    hints: BTreeMap<SocketAddr, Hint>,
}

impl Dialler {
    /// Forgets a row of the peer table, because another peer uses it now.
    pub(super) fn reset(&mut self, ix: PeerIndex) {
        if self.peers.remove(&ix).is_some() {
            self.hints.retain(|_, hint| hint.leads_to != Some(ix));
        }
    }

    pub(super) fn ban(&mut self, now: Time, ix: PeerIndex) {
        self.peer(ix).banned_until = now + BAN;
    }

    pub(super) fn is_banned(&self, now: Time, ix: PeerIndex) -> bool {
        self.peers.get(&ix).is_some_and(|peer| peer.banned_until > now)
    }

    /// Whether the peer may be dialled now.
    pub(super) fn is_free(&self, now: Time, ix: PeerIndex) -> bool {
        self.peers.get(&ix).is_none_or(|peer| peer.attempts.is_free(now) && peer.banned_until <= now)
    }

    /// Whether the last dial of the peer has failed.
    pub(super) fn is_failing(&self, ix: PeerIndex) -> bool {
        self.peers.get(&ix).is_some_and(|peer| peer.attempts.failures > 0)
    }

    /// Whether there was ever a link to the peer.
    pub(super) fn was_reached(&self, ix: PeerIndex) -> bool {
        self.peers.get(&ix).is_some_and(|peer| peer.was_reached)
    }

    /// Notes that the peer should be a neighbour but has no link. Returns since when this is so.
    pub(super) fn mark_missing(&mut self, now: Time, ix: PeerIndex) -> Time {
        *self.peer(ix).missing_since.get_or_insert(now)
    }

    pub(super) fn missing_since(&self, ix: PeerIndex) -> Option<Time> {
        self.peers.get(&ix)?.missing_since
    }

    /// Starts a dial, and returns the addresses to try. `None` if the peer cannot be dialled now.
    pub(super) fn start_dial(&mut self, now: Time, ix: PeerIndex, published: &[SocketAddr]) -> Option<Vec<SocketAddr>> {
        if !self.is_free(now, ix) || self.room(now) == 0 {
            return None;
        }
        let peer = self.peer(ix);
        let mut addresses: Vec<SocketAddr> = peer.good.into_iter().collect();
        for address in published {
            if !addresses.contains(address) {
                addresses.push(*address);
            }
        }
        if addresses.is_empty() {
            return None;
        }
        peer.attempts.under_way_until = Some(now + DIAL_TIMEOUT);
        Some(addresses)
    }

    pub(super) fn on_dial_failed(
        &mut self,
        now: Time,
        rng: &mut ChaCha8Rng,
        ix: PeerIndex,
        life: PeerLiveness,
        silence: Duration,
    ) {
        let longest = match life {
            PeerLiveness::Live => PAUSE_MAX,
            _ if silence < LONG => PAUSE_GONE,
            _ => PAUSE_LONG_GONE,
        };
        self.peer(ix).attempts.fail(now, rng, |failures| backoff::pause(failures, PAUSE_MIN, longest));
    }

    /// A link to the peer is open. `dialed` says whether this side dialled `address`.
    pub(super) fn on_link_up(&mut self, now: Time, ix: PeerIndex, address: SocketAddr, dialed: bool) {
        let peer = self.peer(ix);
        peer.attempts.under_way_until = None;
        peer.attempts.next = now + PAUSE_MIN;
        peer.was_reached = true;
        peer.missing_since = None;
        peer.good = dialed.then_some(address).or(peer.good);
        if let Some(hint) = self.hints.get_mut(&address) {
            *hint = Hint { attempts: Attempts::default(), found: now, leads_to: Some(ix) };
        }
    }

    /// The peer has sent its hello, so its link works.
    pub(super) fn on_hello(&mut self, ix: PeerIndex) {
        self.peer(ix).attempts.failures = 0;
    }

    /// Adds addresses from discovery, up to [`HINTS_MAX`].
    pub(super) fn add_hints(&mut self, now: Time, addresses: Vec<SocketAddr>) {
        for address in addresses {
            if self.hints.len() < HINTS_MAX || self.hints.contains_key(&address) {
                self.hints.entry(address).or_default().found = now;
            }
        }
    }

    /// Starts the dials of discovered addresses that are due, and returns these addresses. `is_known` gets an address and the
    /// peer that was last found there. It says whether a dial is unnecessary.
    pub(super) fn start_hint_dials(
        &mut self,
        now: Time,
        is_known: impl Fn(SocketAddr, Option<PeerIndex>) -> bool,
    ) -> Vec<SocketAddr> {
        self.hints.retain(|_, hint| hint.found + HINT_FOR > now);
        let room = self.room(now);
        let mut started = Vec::new();
        for (&address, hint) in self.hints.iter_mut().filter(|(_, hint)| hint.attempts.is_free(now)) {
            if started.len() == room {
                break;
            }
            if is_known(address, hint.leads_to) {
                hint.attempts.next = now + HINT_PAUSE_MAX;
            } else {
                hint.attempts.under_way_until = Some(now + DIAL_TIMEOUT);
                started.push(address);
            }
        }
        started
    }

    /// Returns the time of the next dial. `None` if the address is not from discovery.
    pub(super) fn on_hint_failed(
        &mut self,
        now: Time,
        rng: &mut ChaCha8Rng,
        address: SocketAddr,
        failure: HintFailure,
    ) -> Option<Time> {
        let attempts = &mut self.hints.get_mut(&address)?.attempts;
        let after = |failures: u32, tries| backoff::pause(failures.saturating_sub(tries), PAUSE_MIN, HINT_PAUSE_MAX);
        attempts.fail(now, rng, |failures| match failure {
            HintFailure::Itself => HINT_KNOWN_PAUSE,
            HintFailure::WithoutLinks => after(failures, HINT_TRIES_ALONE),
            HintFailure::WithLinks => after(failures, HINT_TRIES),
        });
        Some(attempts.next)
    }

    /// Number of further dials that may start now.
    fn room(&self, now: Time) -> usize {
        let peers = self.peers.values().map(|peer| &peer.attempts);
        let all = peers.chain(self.hints.values().map(|hint| &hint.attempts));
        DIALS_MAX.saturating_sub(all.filter(|attempts| attempts.is_under_way(now)).count())
    }

    fn peer(&mut self, ix: PeerIndex) -> &mut DialledPeer {
        self.peers.entry(ix).or_default()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    const PEER: PeerIndex = PeerIndex(1);

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    #[test]
    fn the_address_that_worked_is_dialled_first_and_a_banned_peer_is_not_dialled() {
        let mut dialler = Dialler::default();
        let published = [address(1), address(2)];
        dialler.on_link_up(Time::ZERO, PEER, address(2), true);
        dialler.ban(Time::ZERO, PEER);
        assert_eq!(dialler.start_dial(BAN / 2, PEER, &published), None);
        assert_eq!(dialler.start_dial(BAN, PEER, &published), Some(vec![address(2), address(1)]));
        assert_eq!(dialler.start_dial(BAN, PEER, &published), None, "a dial is under way");
    }

    #[test]
    fn a_peer_without_links_dials_a_full_peer_often_for_a_longer_time() {
        for (failure, is_short) in [(HintFailure::WithoutLinks, true), (HintFailure::WithLinks, false)] {
            let (mut dialler, mut rng) = (Dialler::default(), ChaCha8Rng::seed_from_u64(1));
            dialler.add_hints(Time::ZERO, vec![address(1)]);
            let pauses = (0..20).map(|_| dialler.on_hint_failed(Time::ZERO, &mut rng, address(1), failure).unwrap());
            assert_eq!(pauses.max().unwrap() <= PAUSE_MIN, is_short, "{failure:?}");
        }
    }
}
