//! Decides when a known peer may be dialled: limits the number of dials, and backs off after failures.
//! [`neighbours`](super) decides which peers are needed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use limits::backoff;
use rand::RngExt as _;
use rand::rngs::ChaCha8Rng;

use crate::mesh::state::neighbour_link::LinkInitiator;
use crate::mesh::state::peer_index::PeerIndex;
use crate::mesh::{PeerLiveness, Time};

/// Time for which connections to a peer are refused after it violated the protocol.
const BAN: Duration = Duration::from_secs(60);

/// Maximum number of dials of known peers at the same time. More dials would look like a port scan.
pub(super) const DIALS_MAX: usize = 16;

/// Backoffs between dials of one peer. They double from the first value up to a maximum: `BACKOFF_MAX` for live peers,
/// `BACKOFF_GONE` for silent ones, and `BACKOFF_LONG_GONE` after a silence of [`LONG`].
pub(super) const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(5);
const BACKOFF_GONE: Duration = Duration::from_secs(1);
const BACKOFF_LONG_GONE: Duration = Duration::from_secs(10);

/// Silence after which a peer is dialled less often.
const LONG: Duration = Duration::from_secs(180);

/// A dial counts as failed after this time, even if the driver has not reported a result.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);

/// The dials of one peer or one discovered address.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// Time at which the current dial counts as failed. `None` if there is no dial.
    under_way_until: Option<Time>,
    pub(super) next: Time,
    pub(super) failures: u32,
}

impl Attempts {
    pub(super) fn start(&mut self, now: Time) {
        self.under_way_until = Some(now + DIAL_TIMEOUT);
    }

    /// Time since the current dial has started. `None` if there is no dial.
    pub(super) fn under_way_for(&self, now: Time) -> Option<Duration> {
        self.under_way_until.filter(|until| *until > now).map(|until| (now + DIAL_TIMEOUT).saturating_sub(until))
    }

    pub(super) fn is_free(&self, now: Time) -> bool {
        self.under_way_for(now).is_none() && self.next <= now
    }

    /// Records a failure. The next dial follows after a random time between half of the backoff and the whole backoff.
    pub(super) fn fail(&mut self, now: Time, rng: &mut ChaCha8Rng, backoff: impl FnOnce(u32) -> Duration) {
        self.under_way_until = None;
        self.failures = self.failures.saturating_add(1);
        self.next = now + backoff(self.failures).mul_f64(rng.random_range(0.5..=1.0));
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

/// The dials of known peers.
#[derive(Debug, Default)]
pub(super) struct Dialler {
    /// At most one entry for each row of the peer table.
    peers: BTreeMap<PeerIndex, DialledPeer>,
}

impl Dialler {
    /// Forgets a row of the peer table, because another peer uses it now. Returns whether the row was known.
    pub(super) fn reset(&mut self, ix: PeerIndex) -> bool {
        self.peers.remove(&ix).is_some()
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
        peer.attempts.start(now);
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
            PeerLiveness::Live => BACKOFF_MAX,
            _ if silence < LONG => BACKOFF_GONE,
            _ => BACKOFF_LONG_GONE,
        };
        self.peer(ix).attempts.fail(now, rng, |failures| backoff::delay(failures, BACKOFF_MIN, longest));
    }

    /// A link to the peer is open. If this side is the initiator, it has dialled `address`.
    pub(super) fn on_link_up(&mut self, now: Time, ix: PeerIndex, address: SocketAddr, initiator: LinkInitiator) {
        let peer = self.peer(ix);
        peer.attempts.under_way_until = None;
        peer.attempts.next = now + BACKOFF_MIN;
        peer.was_reached = true;
        peer.missing_since = None;
        peer.good = (initiator == LinkInitiator::Local).then_some(address).or(peer.good);
    }

    /// The peer has sent its hello, so its link works.
    pub(super) fn on_hello(&mut self, ix: PeerIndex) {
        self.peer(ix).attempts.failures = 0;
    }

    /// Number of further dials that may start now.
    pub(super) fn room(&self, now: Time) -> usize {
        DIALS_MAX.saturating_sub(self.peers.values().filter_map(|peer| peer.attempts.under_way_for(now)).count())
    }

    fn peer(&mut self, ix: PeerIndex) -> &mut DialledPeer {
        self.peers.entry(ix).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: PeerIndex = PeerIndex(1);

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    #[test]
    fn the_address_that_worked_is_dialled_first_and_a_banned_peer_is_not_dialled() {
        let mut dialler = Dialler::default();
        let published = [address(1), address(2)];
        dialler.on_link_up(Time::ZERO, PEER, address(2), LinkInitiator::Local);
        dialler.ban(Time::ZERO, PEER);
        assert_eq!(dialler.start_dial(BAN / 2, PEER, &published), None);
        assert_eq!(dialler.start_dial(BAN, PEER, &published), Some(vec![address(2), address(1)]));
        assert_eq!(dialler.start_dial(BAN, PEER, &published), None, "a dial is under way");
    }
}
