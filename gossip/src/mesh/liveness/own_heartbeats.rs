//! The heartbeats of the local peer.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::ChaCha8Rng;

use crate::OriginId;
use crate::mesh::Time;
use crate::wire::signing::{Heartbeat, HeartbeatChain};

/// Minimum time between two heartbeats. It limits how fast other peers can use up the chain with reports.
const PAUSE_MIN: Duration = Duration::from_millis(200);

/// Creates the heartbeats of the local peer, and decides when the next one is due.
#[derive(Debug)]
pub(super) struct OwnHeartbeats {
    chain: HeartbeatChain,
    last: Heartbeat,
    every: Duration,
    /// When this peer last sent a version or a heartbeat.
    sign_of_life_at: Time,
    /// Earliest time for the next heartbeat.
    pause_until: Time,
    is_requested: bool,
}

impl OwnHeartbeats {
    /// Starts the chain with this number. A heartbeat is due after a silence of `every`.
    pub(super) fn new(
        now: Time,
        rng: &mut ChaCha8Rng,
        origin: OriginId,
        number: u32,
        every: Duration,
    ) -> OwnHeartbeats {
        let chain = HeartbeatChain::new(&rng.random(), origin, number);
        let last = Heartbeat { chain: number, count: 0, proof: chain.anchor() };
        OwnHeartbeats { chain, last, every, sign_of_life_at: now, pause_until: now, is_requested: false }
    }

    pub(super) fn chain(&self) -> &HeartbeatChain {
        &self.chain
    }

    pub(super) fn every(&self) -> Duration {
        self.every
    }

    /// The last heartbeat. Before the first one, this is the anchor with a count of 0.
    pub(super) fn last(&self) -> Heartbeat {
        self.last
    }

    /// A new version replaces the regular heartbeat, but not a requested one.
    pub(super) fn on_version_published(&mut self, now: Time) {
        self.sign_of_life_at = now;
    }

    /// Makes the next heartbeat due as soon as possible.
    pub(super) fn request(&mut self) {
        self.is_requested = true;
    }

    pub(super) fn due_at(&self) -> Time {
        if self.is_requested { self.pause_until } else { self.sign_of_life_at + self.every }
    }

    /// Creates the next heartbeat. `None` if the chain is used up.
    pub(super) fn advance(&mut self, now: Time) -> Option<Heartbeat> {
        self.last = self.chain.beat(self.last.count + 1)?;
        self.sign_of_life_at = now;
        self.pause_until = now + PAUSE_MIN;
        self.is_requested = false;
        Some(self.last)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;
    use crate::{Epoch, PeerId};

    #[test]
    fn a_version_delays_the_regular_heartbeat_but_not_a_requested_one() {
        let seconds = Time::from_secs;
        let origin = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) };
        let mut own = OwnHeartbeats::new(Time::ZERO, &mut ChaCha8Rng::seed_from_u64(1), origin, 0, seconds(45));
        own.on_version_published(seconds(30));
        assert_eq!(own.due_at(), seconds(75));
        own.request();
        own.on_version_published(seconds(31));
        assert!(own.due_at() <= seconds(31));
        assert_eq!(own.advance(seconds(31)).map(|beat| beat.count), Some(1));
        own.request();
        assert_eq!(own.due_at(), seconds(31) + PAUSE_MIN);
    }
}
