//! Heartbeats are elements of a hash chain. The origin computes them from the last to the first, but sends them from the
//! first to the last. So only the origin knows the next heartbeat, but every peer can verify it with the previous one.

use sha2::{Digest as _, Sha256};

use crate::OriginId;

/// Heartbeats per chain. With one heartbeat every 45 seconds, a chain lasts two days. A peer that
/// has missed all heartbeats except the last one computes this many hashes to verify the last heartbeat. These hashes
/// take a quarter of a millisecond.
pub const BEATS_PER_CHAIN: u32 = 4096;

/// Distance between two stored elements of a chain. The elements between them are computed when they are needed. This takes
/// fewer than 64 hashes for each element. The stored elements of a chain take half a kilobyte.
const CHECKPOINT_EVERY: u32 = 64;

/// Prefixes of the hashed bytes. The prefix, the peer id, the epoch and the chain number together fill exactly one block of
/// SHA-256. So this block is hashed only once for each chain, and not again for each element.
const ELEMENT_DOMAIN: &[u8; 20] = b"scope beat chain 1\0\0";
const SECRET_DOMAIN: &[u8; 20] = b"scope beat seed 1\0\0\0";

/// An element of a chain. To make a dead host look alive, an attacker must find the next element: a value whose hash is
/// the last known element. This takes about 2⁶⁴ attempts, but a chain is valid only for one run of one peer.
type Element = [u8; 8];

/// Proof that an origin is alive: the next element of its hash chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Heartbeat {
    /// Number of the chain. Each new chain of a run has a higher number.
    pub chain: u32,
    /// Position in the chain, from 1 to [`BEATS_PER_CHAIN`]. Later heartbeats have higher positions.
    pub count: u32,
    /// The element. Only the origin knows it before the heartbeat is sent.
    pub proof: [u8; 8],
}

/// A chain of heartbeats. Only the origin has the whole chain.
///
/// The last element is derived from a secret seed. Each other element is the hash of the next one. The origin signs and
/// publishes the first element, the **anchor**. With the anchor, other peers can verify every later element, because hashing
/// that element repeatedly leads to the anchor.
///
/// ```text
///  anchor ◀──hash── 1 ◀──hash── 2 ◀── ⋯ ◀──hash── 4096 ◀── seed
///  published        first heartbeat             last heartbeat
/// ```
#[derive(Clone)]
pub struct HeartbeatChain {
    number: u32,
    step: Step,
    anchor: Element,
    /// The elements `CHECKPOINT_EVERY`, `2 * CHECKPOINT_EVERY`, … up to the last one.
    checkpoints: Vec<Element>,
}

impl HeartbeatChain {
    /// Creates the chain with this number. The seed must be secret. It can be the same for all chains of a run.
    #[must_use]
    pub fn new(seed: &[u8; 32], origin: OriginId, number: u32) -> HeartbeatChain {
        let step = Step::new(ELEMENT_DOMAIN, origin, number);
        let mut element = Step::new(SECRET_DOMAIN, origin, number).hash(seed);
        let mut checkpoints = Vec::new();
        for count in (1..=BEATS_PER_CHAIN).rev() {
            if count % CHECKPOINT_EVERY == 0 {
                checkpoints.push(element);
            }
            element = step.hash(&element);
        }
        checkpoints.reverse();
        HeartbeatChain { number, step, anchor: element, checkpoints }
    }

    /// The number of the chain.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.number
    }

    /// The anchor. It must be published before the first heartbeat.
    #[must_use]
    pub fn anchor(&self) -> [u8; 8] {
        self.anchor
    }

    /// The heartbeat at this position. `None` for 0 and above [`BEATS_PER_CHAIN`].
    #[must_use]
    pub fn beat(&self, count: u32) -> Option<Heartbeat> {
        let checkpoint = count.checked_sub(1)? / CHECKPOINT_EVERY;
        let element = *self.checkpoints.get(checkpoint as usize)?;
        let steps = (checkpoint + 1) * CHECKPOINT_EVERY - count;
        Some(Heartbeat { chain: self.number, count, proof: self.step.back(element, steps) })
    }
}

/// Verifies the heartbeats of another peer. Stores the last valid heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeartbeatVerifier {
    last: Heartbeat,
}

/// The result of [`HeartbeatVerifier::check`]. A forged heartbeat is an error instead, see [`ForgedHeartbeat`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeartbeatVerdict {
    /// The heartbeat is valid and newer than the last one, so it is a new sign of life.
    Newer,
    /// The heartbeat is not newer than the last one.
    Known,
    /// The anchor of this chain has not arrived yet, so the heartbeat cannot be verified.
    UnknownChain,
}

/// The origin did not send this heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("heartbeat {count} of chain {chain} is forged")]
pub struct ForgedHeartbeat {
    /// Chain of the heartbeat.
    pub chain: u32,
    /// Position in the chain.
    pub count: u32,
}

impl HeartbeatVerifier {
    /// Creates a verifier for the chain with this number and anchor. The caller must have checked that the origin signed
    /// the number and the anchor.
    #[must_use]
    pub fn new(chain: u32, anchor: [u8; 8]) -> HeartbeatVerifier {
        HeartbeatVerifier { last: Heartbeat { chain, count: 0, proof: anchor } }
    }

    /// The last valid heartbeat. Before the first valid heartbeat, this is the anchor with a count of 0.
    #[must_use]
    pub fn last(&self) -> Heartbeat {
        self.last
    }

    /// Verifies a heartbeat of `origin`, and stores it if it is the newest. The check takes up to [`BEATS_PER_CHAIN`]
    /// hashes, so the caller should disconnect a neighbour that sends forged heartbeats.
    ///
    /// # Errors
    /// [`ForgedHeartbeat`] if the heartbeat is not an element of the chain.
    pub fn check(&mut self, origin: OriginId, beat: &Heartbeat) -> Result<HeartbeatVerdict, ForgedHeartbeat> {
        let Heartbeat { chain, count, proof } = *beat;
        let forged = ForgedHeartbeat { chain, count };
        if chain > self.last.chain {
            return Ok(HeartbeatVerdict::UnknownChain);
        }
        if chain < self.last.chain || count < self.last.count {
            return Ok(HeartbeatVerdict::Known);
        }
        if count > BEATS_PER_CHAIN {
            return Err(forged);
        }
        let steps = count - self.last.count;
        if Step::new(ELEMENT_DOMAIN, origin, chain).back(proof, steps) != self.last.proof {
            return Err(forged);
        }
        self.last = *beat;
        Ok(if steps > 0 { HeartbeatVerdict::Newer } else { HeartbeatVerdict::Known })
    }
}

/// The hash function of one chain. It computes the previous element from an element.
#[derive(Clone)]
struct Step(Sha256);

impl Step {
    fn new(domain: &[u8; 20], origin: OriginId, number: u32) -> Step {
        let mut block = Sha256::new();
        block.update(domain);
        block.update(origin.peer.as_bytes());
        block.update(origin.epoch.0.to_le_bytes());
        block.update(number.to_le_bytes());
        Step(block)
    }

    fn hash(&self, element: &[u8]) -> Element {
        let hash: [u8; 32] = self.0.clone().chain_update(element).finalize().into();
        let [a, b, c, d, e, f, g, h, ..] = hash;
        [a, b, c, d, e, f, g, h]
    }

    /// The element that is `steps` positions before `element`.
    fn back(&self, element: Element, steps: u32) -> Element {
        (0..steps).fold(element, |element, _| self.hash(&element))
    }
}

impl std::fmt::Debug for HeartbeatChain {
    /// Omits the elements, which are secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HeartbeatChain")
            .field("number", &self.number)
            .field("anchor", &self.anchor)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Epoch, PeerId};

    const LAST: u32 = BEATS_PER_CHAIN;

    #[test]
    fn each_heartbeat_leads_to_the_anchor() {
        let chain = chain(1);
        let mut want = chain.anchor();
        for count in 1..=LAST {
            let Heartbeat { proof, .. } = chain.beat(count).unwrap();
            assert_eq!(chain.step.hash(&proof), want, "beat {count}");
            want = proof;
        }
        assert_eq!([0, LAST + 1, u32::MAX].map(|count| chain.beat(count)), [None; 3]);
    }

    #[test]
    fn only_newer_heartbeats_of_the_same_origin_are_accepted() {
        let newer = Ok(HeartbeatVerdict::Newer);
        let known = Ok(HeartbeatVerdict::Known);
        let forged = |chain, count| Err(ForgedHeartbeat { chain, count });
        let beat = |count| chain(1).beat(count).unwrap();
        let other_origin = HeartbeatChain::new(&SEED, OriginId { epoch: Epoch(2), ..origin() }, 1);
        let other_seed = HeartbeatChain::new(&[9; 32], origin(), 1);
        // Columns: the heartbeats that were accepted before; the checked heartbeat; the result.
        let cases = [
            (vec![], beat(1), newer),
            (vec![beat(1)], beat(2), newer),
            (vec![beat(1)], beat(70), newer), // the heartbeats between them were lost
            (vec![], beat(LAST), newer),
            (vec![beat(5)], beat(5), known),
            (vec![beat(5)], beat(4), known),
            (vec![beat(LAST)], beat(LAST), known),
            (vec![], Heartbeat { count: 0, ..beat(1) }, forged(1, 0)),
            (vec![], Heartbeat { proof: beat(7).proof, ..beat(8) }, forged(1, 8)), // an old element with a new count
            (vec![beat(7)], Heartbeat { proof: beat(7).proof, ..beat(8) }, forged(1, 8)),
            (vec![beat(8)], Heartbeat { proof: [0; 8], ..beat(8) }, forged(1, 8)),
            (vec![], Heartbeat { proof: beat(9).proof, ..beat(8) }, forged(1, 8)),
            (vec![], Heartbeat { count: LAST + 1, ..beat(1) }, forged(1, LAST + 1)),
            (vec![], Heartbeat { count: u32::MAX, ..beat(1) }, forged(1, u32::MAX)),
            (vec![], other_origin.beat(1).unwrap(), forged(1, 1)),
            (vec![], other_seed.beat(1).unwrap(), forged(1, 1)),
            (vec![], chain(2).beat(1).unwrap(), Ok(HeartbeatVerdict::UnknownChain)),
            (vec![], chain(0).beat(1).unwrap(), known), // the previous chain
        ];
        for (before, beat, want) in cases {
            let mut check = HeartbeatVerifier::new(1, chain(1).anchor());
            for earlier in &before {
                assert_eq!(check.check(origin(), earlier), newer);
            }
            let last = check.last();
            assert_eq!(check.check(origin(), &beat), want, "{beat:?} after {before:?}");
            let want_last = if want == newer { beat } else { last };
            assert_eq!(check.last(), want_last, "{beat:?} after {before:?}");
        }
    }

    const SEED: [u8; 32] = [5; 32];

    fn origin() -> OriginId {
        OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) }
    }

    fn chain(number: u32) -> HeartbeatChain {
        HeartbeatChain::new(&SEED, origin(), number)
    }
}
