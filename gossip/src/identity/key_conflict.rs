//! Decides what a peer does if another run uses its key. This happens if a state directory was copied.
//!
//! A signed state with a higher version does not prove that its run is alive. The state directory may come from a backup, and a
//! relay may have stored the state long ago. So the peer raises its epoch and publishes a signed **run statement** with a random
//! id. A living run does the same, and repeats this id in its own statement. No older statement can contain the id.
//!
//! ```text
//!  copy      epoch 6   "I am b, 2 s old"
//!  original  epoch 7   "I am a, 5 hours old. I have read the statement of b"
//!  copy                b is my id, so a is alive. It is older, so I take a new key
//! ```
//!
//! The run that started later gives up the key. Each run measures its own age, so no clocks are compared.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::PeerId;
use crate::wire::signing::{SIGNATURE_BYTES, SignatureScheme};

/// Key of the run statement. It sorts before all other keys, so a restart writes it first, and the first part of a snapshot
/// contains it. The state hash cannot verify a part, so the statement has its own signature.
pub const RUN_STATEMENT_KEY: &[u8] = b"!run";

/// Only a run of at most this age takes a new key. People may already use the tokens and the id of an older run.
pub const NEW_KEY_AGE_MAX: Duration = Duration::from_secs(60);

/// Maximum number of other runs in a statement. A further run replaces the oldest entry.
const SEEN_MAX: usize = 32;

/// Domain separator of the signature.
const DOMAIN: &[u8] = b"scope run statement 1\0";

/// A random id of a run, and an age.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunAge {
    /// Milliseconds since the start of a run.
    pub age_ms: u64,
    /// Decides between runs of the same age.
    pub id: u64,
}

impl RunAge {
    /// Length of the encoding.
    pub const BYTES: usize = 16;

    /// Rounds `age` down to milliseconds.
    #[must_use]
    pub fn new(id: u64, age: Duration) -> RunAge {
        RunAge { id, age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX) }
    }

    /// The age of this run minus that of `other`.
    fn lead_ms(self, other: RunAge) -> i128 {
        i128::from(self.age_ms) - i128::from(other.age_ms)
    }

    /// The age of a run with this lead.
    fn age_plus(self, lead_ms: i128) -> u64 {
        u64::try_from((i128::from(self.age_ms) + lead_ms).max(0)).unwrap_or(u64::MAX)
    }

    /// The id, then the age, both big-endian.
    #[must_use]
    pub fn to_bytes(self) -> [u8; RunAge::BYTES] {
        (u128::from(self.id) << 64 | u128::from(self.age_ms)).to_be_bytes()
    }

    /// The reverse of [`RunAge::to_bytes`].
    #[must_use]
    pub fn from_bytes(bytes: [u8; RunAge::BYTES]) -> RunAge {
        let half = |half: &[u8]| half.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
        RunAge { id: half(&bytes[..8]), age_ms: half(&bytes[8..]) }
    }
}

/// Two living runs with one key, and their ages when they met.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("another machine uses this peer's key")]
pub struct KeyConflict {
    /// The local run.
    pub own: RunAge,
    /// The other run.
    pub other: RunAge,
}

impl KeyConflict {
    /// Whether the local run has started first, and so keeps the key.
    #[must_use]
    pub fn keeps_key(&self) -> bool {
        self.own > self.other
    }

    /// Whether both runs are too old to take a new key.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
        Duration::from_millis(self.own.min(self.other).age_ms) > NEW_KEY_AGE_MAX
    }
}

/// Writes the statements of the local run, and reads those of other runs with the same key.
#[derive(Debug)]
pub struct RunStatements {
    peer: PeerId,
    signatures: Arc<dyn SignatureScheme>,
    id: u64,
    /// The runs in the statements that the local run has read.
    seen: VecDeque<SeenRun>,
}

impl RunStatements {
    /// `id` must be random. It cannot be derived from the state directory, because a copy has the same files.
    #[must_use]
    pub fn new(peer: PeerId, signatures: Arc<dyn SignatureScheme>, id: u64) -> RunStatements {
        RunStatements { peer, signatures, id, seen: VecDeque::new() }
    }

    /// The value to publish under [`RUN_STATEMENT_KEY`]: the id and the age of the local run, the seen runs, and the signature.
    #[must_use]
    pub fn statement(&self, age: Duration) -> Bytes {
        let own = RunAge::new(self.id, age);
        let seen = self.seen.iter().map(|run| RunAge { id: run.id, age_ms: own.age_plus(run.lead_ms) });
        let mut body: Vec<u8> = [own].into_iter().chain(seen).flat_map(RunAge::to_bytes).collect();
        body.extend(self.signatures.sign(&[DOMAIN, &body].concat()));
        body.into()
    }

    /// Reads the statement of another run. `age` is the age of the local run. Returns a conflict if the statement proves that the
    /// other run was alive after the start of the local run.
    pub fn read(&mut self, age: Duration, statement: &[u8]) -> Option<KeyConflict> {
        let (body, signature) = statement.split_last_chunk::<SIGNATURE_BYTES>()?;
        if !self.signatures.verify(self.peer, &[DOMAIN, body].concat(), signature) {
            return None;
        }
        let runs: Vec<RunAge> = body.as_chunks().0.iter().map(|bytes| RunAge::from_bytes(*bytes)).collect();
        let (&writer, seen) = runs.split_first()?;
        if writer.id == self.id {
            // A relay has sent our own statement back, or the memory of a running machine was copied.
            self.change_id(age);
            return None;
        }
        // The runs that the writer knows are noted too. Otherwise three runs that publish in turn would never get a response.
        let own = RunAge::new(self.id, age);
        for run in seen.iter().filter(|run| run.id != own.id) {
            self.note(run.id, run.lead_ms(own));
        }
        let their_lead_ms = self.note(writer.id, writer.lead_ms(own));
        let our_lead_ms = seen.iter().find(|run| run.id == own.id)?.lead_ms(writer);
        // Both leads are too small by the time that a statement was on its way. As in NTP, these times cancel each other.
        let other = RunAge { id: writer.id, age_ms: own.age_plus((their_lead_ms - our_lead_ms) / 2) };
        Some(KeyConflict { own, other })
    }

    /// Takes a new id, so that the statements so far prove nothing any more.
    pub fn change_id(&mut self, age: Duration) {
        let mut hasher = DefaultHasher::new();
        (self.id, age).hash(&mut hasher);
        self.id = hasher.finish();
        self.seen.clear();
    }

    /// Stores the lead of a run. Returns the largest lead so far, which is the most exact one.
    fn note(&mut self, id: u64, lead_ms: i128) -> i128 {
        if let Some(known) = self.seen.iter_mut().find(|known| known.id == id) {
            known.lead_ms = known.lead_ms.max(lead_ms);
            return known.lead_ms;
        }
        if self.seen.len() == SEEN_MAX {
            self.seen.pop_front();
        }
        self.seen.push_back(SeenRun { id, lead_ms });
        lead_ms
    }
}

/// Another run with the same key.
#[derive(Debug, Clone, Copy)]
struct SeenRun {
    id: u64,
    /// The run has started at least this much earlier than the local run.
    lead_ms: i128,
}

#[cfg(test)]
mod tests {
    use libp2p_identity::Keypair;

    use super::*;
    use crate::wire::signing::Ed25519;

    const AGE: Duration = Duration::from_secs(1);

    fn run(key: &Keypair, id: u64) -> RunStatements {
        RunStatements::new(PeerId::try_from(key.public()).unwrap(), Arc::new(Ed25519::try_from(key).unwrap()), id)
    }

    #[test]
    fn of_two_living_runs_exactly_one_keeps_the_key() {
        let key = Keypair::generate_ed25519();
        // Columns: the ages of both runs in seconds; whether the first keeps the key; whether the conflict lasts.
        for (ages, keeps, lasts) in [([9000, 2], true, false), ([2, 2], false, false), ([61, 9000], false, true)] {
            let mut a = run(&key, 1);
            let mut b = run(&key, 2);
            let [age_a, age_b] = ages.map(Duration::from_secs);
            assert_eq!(b.read(age_b, &a.statement(age_a)), None);
            let at_a = a.read(age_a, &b.statement(age_b)).unwrap();
            let at_b = b.read(age_b, &a.statement(age_a)).unwrap();
            assert_eq!((at_a.keeps_key(), at_b.keeps_key()), (keeps, !keeps), "{ages:?}");
            assert_eq!([at_a.is_lasting(), at_b.is_lasting()], [lasts; 2], "{ages:?}");
        }
    }

    #[test]
    fn statements_that_are_late_do_not_change_the_order_of_the_runs() {
        let key = Keypair::generate_ed25519();
        // The first run has started two seconds before the second one. Each statement is on its way for five seconds.
        let mut first = run(&key, 1);
        let mut second = run(&key, 2);
        first.read(7 * AGE, &second.statement(Duration::ZERO));
        let conflict = second.read(10 * AGE, &first.statement(7 * AGE)).unwrap();
        assert_eq!((conflict.own.age_ms, conflict.other.age_ms), (10_000, 12_000));
    }

    #[test]
    fn old_forged_and_returned_statements_prove_nothing() {
        let key = Keypair::generate_ed25519();
        let mut own = run(&key, 1);
        let mut earlier = run(&key, 2);
        let mut stranger = run(&Keypair::generate_ed25519(), 3);
        earlier.read(AGE, &run(&key, 4).statement(AGE));
        stranger.note(1, 0);
        for statement in [earlier.statement(AGE), earlier.statement(AGE), stranger.statement(AGE), Bytes::new()] {
            assert_eq!(own.read(AGE, &statement), None);
        }
        let mut published = Vec::new();
        for _ in 0..4 {
            published.push(own.statement(AGE));
            assert!(published.iter().rev().all(|statement| own.read(AGE, statement).is_none()));
        }
    }

    #[test]
    fn copies_of_a_running_machine_find_each_other() {
        let key = Keypair::generate_ed25519();
        let mut a = run(&key, 1);
        let mut b = run(&key, 1);
        assert_eq!(b.read(AGE, &a.statement(AGE)), None);
        assert_eq!(a.read(AGE, &b.statement(AGE)), None);
        assert!(b.read(AGE, &a.statement(AGE)).is_some());
    }
}
