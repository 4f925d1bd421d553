//! Decides when to dial the addresses from discovery, the **hints**.
//!
//! A name can have hundreds of dead addresses, and the dial of a silent address takes seconds. So an urgent dial delays the
//! next ones only for a short head start. The first dial of an address is urgent, and so is each dial of a peer without links.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use limits::backoff;
use rand::rngs::ChaCha8Rng;
use rand::seq::SliceRandom as _;

use super::dialler::{Attempts, BACKOFF_MIN, DIALS_MAX};
use crate::mesh::Time;
use crate::mesh::state::peer_index::PeerIndex;

/// `HINTS_MAX` is the maximum number of addresses. It is enough for two DNS answers of the largest size. `HINT_FOR` is the time
/// for which an address is kept after it was last found.
const HINTS_MAX: usize = 8192;
const HINT_FOR: Duration = Duration::from_secs(900);

/// At most [`DIALS_MAX`] unanswered dials start within this time. This is about 100 a second.
const HEAD_START: Duration = Duration::from_millis(150);

/// Maximum number of dials of hints at the same time. Each needs a socket and an entry in the kernel's table of neighbours,
/// which has room for 1,024 by default.
const URGENT_DIALS_MAX: usize = 512;

/// Maximum backoff between dials of an address. The first [`TRIES`] failures do not make the backoff longer, because they may only
/// mean that many other peers connect to this address at the same time.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
const TRIES: u32 = 8;

/// Like [`TRIES`], but for a peer without links. If a thousand peers join through one address, the last of them must try for
/// about ten seconds.
const TRIES_ALONE: u32 = 32;

/// Like [`BACKOFF_MAX`], but for [`HintFailure::Itself`].
const BACKOFF_ITSELF_MAX: Duration = Duration::from_secs(300);

/// The circumstances in which the dial of a hint failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HintFailure {
    /// The dial has reached this peer itself, and this peer has links.
    Itself,
    WithoutLinks,
    WithLinks,
}

/// An address from discovery. There may be a peer at this address.
#[derive(Debug, Default)]
struct Hint {
    attempts: Attempts,
    found: Time,
    /// The peer that was found at this address.
    leads_to: Option<PeerIndex>,
}

/// The result of [`Hints::start_dials`].
#[derive(Debug, Default)]
pub(super) struct HintDials {
    /// The addresses to dial now.
    pub(super) addresses: Vec<SocketAddr>,
    /// When to call again, if urgent dials have to wait.
    pub(super) again_at: Option<Time>,
}

/// The addresses from discovery, and their dials.
#[derive(Debug, Default)]
pub(super) struct Hints {
    hints: BTreeMap<SocketAddr, Hint>,
    /// See [`Input::WorkedEarlier`](crate::mesh::Input::WorkedEarlier).
    pub(super) worked_earlier: BTreeSet<SocketAddr>,
}

impl Hints {
    /// Adds addresses, up to [`HINTS_MAX`].
    pub(super) fn add(&mut self, now: Time, addresses: Vec<SocketAddr>) {
        for address in addresses {
            if self.hints.len() < HINTS_MAX || self.hints.contains_key(&address) {
                self.hints.entry(address).or_default().found = now;
            }
        }
    }

    /// Forgets the addresses at which a peer was found.
    pub(super) fn forget(&mut self, ix: PeerIndex) {
        self.hints.retain(|_, hint| hint.leads_to != Some(ix));
    }

    pub(super) fn on_link_up(&mut self, now: Time, ix: PeerIndex, address: SocketAddr) {
        if let Some(hint) = self.hints.get_mut(&address) {
            *hint = Hint { attempts: Attempts::default(), found: now, leads_to: Some(ix) };
        }
    }

    /// Ends the backoff of an address that was skipped because it belonged to a live peer. A backoff after a failure stays.
    pub(super) fn check_again(&mut self, now: Time, address: SocketAddr) {
        if let Some(hint) = self.hints.get_mut(&address).filter(|hint| hint.attempts.failures == 0) {
            hint.attempts.next = hint.attempts.next.min(now);
        }
    }

    /// Starts the dials that are due. Addresses that worked earlier are first. Then follow those that have waited longest, and
    /// new ones in random order, so that not all peers dial the same address.
    ///
    /// `room` is the number of dials that the dials of known peers leave. `is_known` gets an address and the peer that was last
    /// found there. It says whether a dial is unnecessary.
    pub(super) fn start_dials(
        &mut self,
        now: Time,
        rng: &mut ChaCha8Rng,
        room: usize,
        is_alone: bool,
        is_known: impl Fn(SocketAddr, Option<PeerIndex>) -> bool,
    ) -> HintDials {
        self.hints.retain(|_, hint| hint.found + HINT_FOR > now);
        let ages = || self.hints.values().filter_map(|hint| hint.attempts.under_way_for(now));
        let running = ages().count();
        let young = ages().filter(|age| *age < HEAD_START).count();
        let urgent_room = room.saturating_sub(young).min(URGENT_DIALS_MAX.saturating_sub(running));
        let mut due: Vec<_> = self.hints.iter_mut().filter(|(_, hint)| hint.attempts.is_free(now)).collect();
        let ordinary_room = room.saturating_sub(running);
        // The order matters only if some dials have to wait.
        if due.len() > ordinary_room {
            due.shuffle(rng);
            due.sort_by_key(|(address, hint)| {
                (hint.leads_to.is_none() && !self.worked_earlier.contains(address), hint.attempts.next)
            });
        }
        let mut dials = HintDials::default();
        for (&address, hint) in due {
            let is_urgent = is_alone || hint.attempts.failures == 0;
            if dials.addresses.len() >= if is_urgent { urgent_room } else { ordinary_room } {
                dials.again_at = dials.again_at.or(is_urgent.then_some(now + HEAD_START));
            } else if is_known(address, hint.leads_to) {
                hint.attempts.next = now + BACKOFF_MAX;
            } else {
                hint.attempts.start(now);
                dials.addresses.push(address);
            }
        }
        dials
    }

    /// Returns the time of the next dial. `None` if the address is not from discovery.
    pub(super) fn on_dial_failed(
        &mut self,
        now: Time,
        rng: &mut ChaCha8Rng,
        address: SocketAddr,
        failure: HintFailure,
    ) -> Option<Time> {
        // A peer with many addresses does not depend on a single one, so they share the quick tries.
        let shares = u32::try_from(self.hints.len().div_ceil(DIALS_MAX)).unwrap_or(u32::MAX);
        let attempts = &mut self.hints.get_mut(&address)?.attempts;
        let after =
            |failures: u32, tries| backoff::delay(failures.saturating_sub(tries / shares), BACKOFF_MIN, BACKOFF_MAX);
        attempts.fail(now, rng, |failures| match failure {
            HintFailure::Itself => backoff::delay(failures, BACKOFF_MIN, BACKOFF_ITSELF_MAX),
            HintFailure::WithoutLinks => after(failures, TRIES_ALONE),
            HintFailure::WithLinks => after(failures, TRIES),
        });
        Some(attempts.next)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    fn hints(count: u16) -> (Hints, ChaCha8Rng) {
        let mut hints = Hints::default();
        hints.add(Time::ZERO, (0..count).map(address).collect());
        (hints, ChaCha8Rng::seed_from_u64(1))
    }

    /// Starts dials for as long as urgent ones wait. No dial gets a response. Returns the addresses and the time of the last dial.
    fn dial_all(hints: &mut Hints, rng: &mut ChaCha8Rng, mut now: Time, is_alone: bool) -> (Vec<SocketAddr>, Time) {
        let mut dialled = Vec::new();
        loop {
            let dials = hints.start_dials(now, rng, DIALS_MAX, is_alone, |_, _| false);
            assert!(dials.addresses.len() <= DIALS_MAX);
            dialled.extend(dials.addresses);
            let Some(next) = dials.again_at else { return (dialled, now) };
            now = next;
        }
    }

    #[test]
    fn five_hundred_silent_addresses_are_dialled_in_random_order_within_five_seconds() {
        for is_alone in [true, false] {
            let (mut hints, mut rng) = hints(500);
            let (dialled, end) = dial_all(&mut hints, &mut rng, Time::ZERO, is_alone);
            assert_eq!((dialled.len(), BTreeSet::from_iter(&dialled).len()), (500, 500));
            assert!(!dialled.is_sorted() && end < Time::from_secs(5), "{end:?}");
        }
    }

    #[test]
    fn the_number_of_urgent_dials_is_limited() {
        let (mut hints, mut rng) = hints(4000);
        let mut dial = |step| hints.start_dials(HEAD_START * step, &mut rng, DIALS_MAX, true, |_, _| false);
        assert_eq!((0..60).map(|step| dial(step).addresses.len()).sum::<usize>(), URGENT_DIALS_MAX);
    }

    #[test]
    fn only_a_peer_without_links_repeats_many_dials_at_once() {
        for (is_alone, want) in [(true, 200), (false, DIALS_MAX)] {
            let (mut hints, mut rng) = hints(200);
            for port in 0..200 {
                hints.on_dial_failed(Time::ZERO, &mut rng, address(port), HintFailure::WithLinks);
            }
            assert_eq!(dial_all(&mut hints, &mut rng, BACKOFF_MAX, is_alone).0.len(), want, "alone: {is_alone}");
        }
    }

    #[test]
    fn addresses_that_worked_are_dialled_first_but_only_if_discovery_has_found_them() {
        let (mut hints, mut rng) = hints(500);
        hints.worked_earlier = [address(300), address(999)].into();
        hints.on_link_up(Time::ZERO, PeerIndex(1), address(400));
        let (dialled, _) = dial_all(&mut hints, &mut rng, Time::ZERO, true);
        assert_eq!(BTreeSet::from([dialled[0], dialled[1]]), [address(300), address(400)].into());
        assert!(!dialled.contains(&address(999)));
    }

    #[test]
    fn a_peer_without_links_and_with_few_addresses_dials_a_full_peer_often_for_a_longer_time() {
        use HintFailure::{WithLinks, WithoutLinks};
        for (failure, count, is_short) in [(WithoutLinks, 1, true), (WithLinks, 1, false), (WithoutLinks, 200, false)] {
            let (mut hints, mut rng) = hints(count);
            let backoffs = (0..20).map(|_| hints.on_dial_failed(Time::ZERO, &mut rng, address(0), failure).unwrap());
            assert_eq!(backoffs.max().unwrap() <= BACKOFF_MIN, is_short, "{failure:?}, {count} addresses");
        }
    }
}
