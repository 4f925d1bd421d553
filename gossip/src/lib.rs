//! Replicated single-writer maps of bytes. Every peer holds a copy of every other peer's map.
//!
//! ```
//! use bytes::Bytes;
//! use gossip::{EntryKey, Epoch, LocalOrigin, OriginId, PeerId, Replica, ReplicaLimits};
//!
//! let alpha = PeerId::from_bytes([1; 32]);
//! let beta = PeerId::from_bytes([2; 32]);
//! let limits = ReplicaLimits::default();
//!
//! // Alpha writes a key twice. Each write returns a message for the other peers.
//! let mut map_of_alpha = LocalOrigin::new(OriginId { peer: alpha, epoch: Epoch(1) }, limits);
//! let key = EntryKey::new(b"container/db")?;
//! let started = map_of_alpha.publish([(key.clone(), Some(Bytes::from("running")))])?.expect("a change");
//! let stopped = map_of_alpha.publish([(key, Some(Bytes::from("exited")))])?.expect("a change");
//!
//! // Beta applies the messages. One that arrives again later changes nothing.
//! let mut copy_of_beta = Replica::new(beta, limits);
//! for interval in [&started, &stopped, &started] {
//!     copy_of_beta.try_apply(interval)?;
//! }
//! assert_eq!(copy_of_beta.entry(alpha, b"container/db"), Some(Bytes::from("exited")));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Each run of a peer is an **origin**: a map from keys to values that only this peer writes. Each write gets the next
//! **version**. A removal is a write too, and leaves a **tombstone**. A **replica** holds one origin per peer. Only one
//! peer writes an origin, so replicas cannot conflict: a state with a higher version always replaces an older state of
//! the same origin.
//!
//! ```text
//!  probe                              other peers
//!    │ keys and values                     │ interval (4, 7]
//!    ▼                                     ▼
//!  LocalOrigin ── interval (0, 3] ──▶  Replica  ── changes ──▶ readers of the values
//!   assigns 1:a 2:b 3:c               peer → OriginState
//!                                          │ digest {A: 3, B: 7}
//!                                          ▼
//!                                     other peers: "I hold B: 9, you lack (7, 9]"
//! ```
//!
//! An **interval** `(since, until]` contains the changes between two versions: for each key that was written after
//! `since`, the newest value or the tombstone. A peer that holds version `since` or a later one can apply the interval,
//! and then holds the state at `until`. A peer with an older version would miss changes, so it requests an interval
//! that starts at its own version. Intervals can therefore arrive late, twice or in any order. An interval from version
//! 0 is a **snapshot**: it contains the whole state, and replaces any older state.
//!
//! To find missing changes, peers exchange **digests**: lists of the versions that they hold.
//!
//! ```text
//!  join of two states of a peer:  different epochs: the state with the higher epoch replaces the other (a restart)
//!                                 same epoch: for each key, the entry with the higher version wins
//! ```
//!
//! Tombstones are dropped after a while, the oldest first. Each stored state records the version up to which tombstones may
//! be missing, `gc_version`. A peer that holds an older version could miss a removal. So this peer gets a snapshot, which
//! does not contain the removed keys.
//!
//! An interval that is too large for one message is sent in parts, see [`PartialInterval`]. A replica applies the parts
//! only together. One part alone would lead to a state that the origin never had, because a part does not contain the
//! keys that the origin wrote again later. If the sender and the origin stopped after this part, the replica would
//! never get these keys.
//!
//! So a replica holds only states that the origin published, and the same version means the same state on every host.
//! Therefore a state can be cached by its version, compared by its [`StateHash`], and signed by its origin.
//!
//! The module [`mesh`] contains the protocol: which peer sends what, and when. It does no IO and reads no clock, so
//! the crate `gossip-sim` can run a thousand peers in one process. The crate `gossip-net` connects it with the network.
//! Only [`identity`] does IO: it stores the files of this peer. This crate does not interpret the values.
//!
//! Two ideas are from Scuttlebutt (van Renesse et al., 2008,
//! <https://www.cs.cornell.edu/home/rvr/papers/flowgossip.pdf>): peers compare digests, and the changes of an origin
//! are sent in the order of their versions, without gaps. An interval is applied only if the replica holds version
//! `since` or a later one. This is the causal delta-merging condition of Almeida, Shoker and Baquero
//! (<https://arxiv.org/abs/1603.01529>).
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

pub mod identity;
pub mod mesh;
mod origin;
mod publish_queue;
mod replica;
pub mod wire;

pub use identity::{Identity, IdentityError};
pub use origin::OriginState;
pub use origin::digest::{Digest, DigestDifference, DigestError, OriginPosition};
pub use origin::interval::{EntryChange, Interval, IntervalError, VALUE_BYTES_MAX, VersionRange};
pub use origin::key::{EntryKey, KEY_BYTES_MAX, KeyTooLong};
pub use origin::limits::{Footprint, LimitError, ReplicaLimits};
pub use origin::local::{LocalOrigin, PublishError};
pub use origin::peer_id::{PeerId, PeerIdError};
pub use origin::state_hash::StateHash;
pub use origin::version::{Epoch, OriginId, Version};
pub use publish_queue::{Backlog, Priority, PublishQueue};
pub use replica::partial_interval::{PartialInterval, PartialIntervalError};
pub use replica::{ApplyError, ApplyOutcome, Replica, ReplicaResponse};
