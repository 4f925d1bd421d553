//! The replica: the state of all origins that a peer holds.

mod crdt;
pub(crate) mod packed_origin;
pub(crate) mod partial_interval;
pub(crate) mod stored_origin;

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::origin::HashedChanges;
use crate::origin::digest::{Digest, DigestDifference, OriginPosition};
use crate::origin::limits::{Footprint, LimitError, ReplicaLimits};
use crate::replica::stored_origin::StoredOrigin;
use crate::{EntryChange, EntryKey, Interval, OriginId, OriginState, PeerId, StateHash, Version};

/// The newest known state of each origin.
///
/// This is a join-semilattice: of two states of a peer, the one with the higher epoch wins. If the epochs are equal, the one
/// with the higher version wins. So intervals may arrive in any order, late, twice or never. [`ReplicaLimits`] limits the
/// size of the replica.
///
/// The replica implements [`crdts::CmRDT`] and [`crdts::CvRDT`]. These traits, [`Replica::try_apply`] and
/// [`Replica::apply_signed`] share one join. The two methods also check the sender and the limits, and return the changes.
#[derive(Debug, Clone)]
pub struct Replica {
    local: PeerId,
    limits: ReplicaLimits,
    origins: BTreeMap<PeerId, StoredOrigin>,
    bytes: usize,
    /// Whether the origins of other peers are compressed.
    is_packed: bool,
}

/// The changes that an interval made.
#[derive(Debug, PartialEq, Eq)]
pub enum ApplyOutcome<'a> {
    /// Nothing changed, because the interval was already known or belongs to an older run of its peer.
    Known,
    /// Exactly these entries changed.
    Changed(&'a [EntryChange]),
    /// The whole origin is new, or a snapshot replaced it.
    Replaced,
}

/// Why an interval was not applied. The replica is unchanged.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The replica lacks versions before the interval. Request the changes from the position `from`.
    #[error("{} is at version {}, the interval starts after {since}", .from.origin, .from.version)]
    Gap {
        /// The position that this replica holds.
        from: OriginPosition,
        /// Start of the interval.
        since: Version,
    },
    /// The interval is only a part. Collect the parts with [`PartialInterval`](crate::PartialInterval).
    #[error("interval of {origin} ends at {until}, but is complete only at {complete_at}")]
    Incomplete {
        /// Origin of the interval.
        origin: OriginId,
        /// End of the interval.
        until: Version,
        /// Version at which the interval would be complete.
        complete_at: Version,
    },
    /// Another peer sent an interval of the local peer. It is refused, because only the local peer writes its own entries.
    /// If the interval is newer than the local state, the state directory is in use twice or was restored from a copy.
    #[error("{0} is the local peer, but another peer sent the interval")]
    LocalPeer(OriginId),
    /// [`Replica::record`] got an interval of another peer.
    #[error("{got} is not the local peer {want}")]
    WrongOrigin {
        /// Origin of the interval.
        got: OriginId,
        /// The local peer.
        want: PeerId,
    },
    /// The interval and the replica have different values for the same key and version. Either the origin published
    /// both values, or a relay changed one.
    #[error("{origin} has two values for {key} at version {version}")]
    Equivocation {
        /// Origin of the interval.
        origin: OriginId,
        /// Version with two values.
        version: Version,
        /// Key with two values.
        key: EntryKey,
    },
    /// The interval does not lead to the state that the origin signed. A relay may have changed the interval, or this
    /// replica holds a wrong state.
    #[error("interval of {origin} does not lead to the signed state at version {version}")]
    StateHash {
        /// Origin of the interval.
        origin: OriginId,
        /// Version of the signed state.
        version: Version,
    },
    /// The interval would exceed a limit.
    #[error(transparent)]
    Limit(#[from] LimitError),
}

/// The response to a request for the changes after a position.
#[derive(Debug, PartialEq, Eq)]
pub enum ReplicaResponse {
    /// The requester holds the same version as this replica.
    UpToDate,
    /// The requester holds a newer version than this replica.
    Behind,
    /// The changes that the requester lacks, or the first part of them. The interval is a snapshot if the requester holds
    /// nothing of the peer's newest run, or if tombstones that the requester needs were dropped.
    Interval(Interval),
}

/// The way from the held state of an origin to the end of an interval.
enum JoinStep<'a> {
    /// The replica holds this state or a newer one.
    Keep,
    /// Write these changes of the interval, which follow the held version.
    Append(&'a [EntryChange]),
    /// Write these differences between the held state and a newer snapshot of the same run.
    Patch(Vec<EntryChange>),
    /// Replace the held state with the snapshot.
    Replace,
}

impl Replica {
    /// An empty replica of the peer `local`.
    #[must_use]
    pub fn new(local: PeerId, limits: ReplicaLimits) -> Replica {
        Replica { local, limits, origins: BTreeMap::new(), bytes: 0, is_packed: false }
    }

    /// Like [`Replica::new`], but the replica keeps the origins of other peers compressed. They take about a fourth of the memory,
    /// and reading them takes longer. All results and limits are the same.
    #[must_use]
    pub fn packed(local: PeerId, limits: ReplicaLimits) -> Replica {
        Replica { is_packed: true, ..Replica::new(local, limits) }
    }

    /// The peer whose replica this is.
    #[must_use]
    pub fn local(&self) -> PeerId {
        self.local
    }

    /// The held state of a peer. A [packed](Replica::packed) replica unpacks a copy, and keeps it until the next change or
    /// [collection](Replica::collect) of this origin. [`Replica::entries`] and [`Replica::entry`] keep no copy.
    #[must_use]
    pub fn origin(&self, peer: PeerId) -> Option<&OriginState> {
        self.origins.get(&peer).map(StoredOrigin::plain)
    }

    /// All held states, in the order of the peer ids. See [`Replica::origin`].
    pub fn origins(&self) -> impl ExactSizeIterator<Item = &OriginState> {
        self.origins.values().map(StoredOrigin::plain)
    }

    /// The live entries of a peer, oldest write first.
    #[must_use]
    pub fn entries(&self, peer: PeerId) -> Vec<EntryChange> {
        self.origins.get(&peer).map_or_default(|held| held.interval(Version::ZERO, usize::MAX).into_changes())
    }

    /// The value of one key of a peer.
    #[must_use]
    pub fn entry(&self, peer: PeerId, key: &[u8]) -> Option<Bytes> {
        self.origins.get(&peer)?.get(key)
    }

    /// Number and estimated memory of the live entries of a peer.
    #[must_use]
    pub fn footprint(&self, peer: PeerId) -> Footprint {
        self.origins.get(&peer).map_or_default(StoredOrigin::footprint)
    }

    /// For a snapshot of a peer whose state is held: the result of [`OriginState::differences`]. Otherwise `None`.
    #[must_use]
    pub fn differences(&self, interval: &Interval) -> Option<Vec<EntryChange>> {
        let held = self.origins.get(&interval.origin().peer).filter(|_| interval.is_snapshot());
        held.map(|held| held.differences(interval))
    }

    /// Estimated memory of all live entries.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The held versions of all origins.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest::of(self.origins.values().map(|origin| (origin.id(), origin.version())))
    }

    /// Compares this replica with the digest of another peer and returns what each side lacks. This replica never lacks
    /// versions of the local peer.
    #[must_use]
    pub fn difference(&self, theirs: &Digest) -> DigestDifference {
        let mut difference = self.digest().difference(theirs);
        difference.behind.retain(|position| position.origin.peer != self.local);
        difference
    }

    /// The position from which to request changes of a peer.
    #[must_use]
    pub fn position(&self, peer: PeerId) -> OriginPosition {
        self.origins
            .get(&peer)
            .map_or_else(|| OriginPosition::nothing(peer), |origin| OriginPosition::at(origin.id(), origin.version()))
    }

    /// Applies an interval of another peer and returns the changes. It is no error if the interval is already known, because
    /// peers can send the same changes more than once.
    ///
    /// # Errors
    /// [`ApplyError`]; the replica is unchanged.
    pub fn try_apply<'a>(&mut self, interval: &'a Interval) -> Result<ApplyOutcome<'a>, ApplyError> {
        if interval.origin().peer == self.local {
            return Err(ApplyError::LocalPeer(interval.origin()));
        }
        self.join(interval, None, self.limits)
    }

    /// Like [`Replica::try_apply`], but refuses an interval that does not lead to `state`. If the origin has signed `state`
    /// (see [`SignedStateHash`](crate::wire::signing::SignedStateHash)), relays cannot change the interval unnoticed.
    ///
    /// A newer snapshot replaces the held state even if the two states have different values for the same key and version.
    /// In this case, the origin has signed both states, so two machines probably use the same private key.
    ///
    /// # Errors
    /// [`ApplyError`]; the replica is unchanged. The signed state is checked before the size of the data. So if the
    /// changes exceed a size limit, the origin has really signed them.
    pub fn apply_signed<'a>(
        &mut self,
        interval: &'a Interval,
        state: &StateHash,
    ) -> Result<ApplyOutcome<'a>, ApplyError> {
        self.apply_signed_within(interval, state, self.limits.bytes_max)
    }

    /// Like [`Replica::apply_signed`], with another limit for the size of the whole replica.
    pub(crate) fn apply_signed_within<'a>(
        &mut self,
        interval: &'a Interval,
        state: &StateHash,
        bytes_max: usize,
    ) -> Result<ApplyOutcome<'a>, ApplyError> {
        if interval.origin().peer == self.local {
            return Err(ApplyError::LocalPeer(interval.origin()));
        }
        self.join(interval, Some(state), ReplicaLimits { bytes_max, ..self.limits })
    }

    /// Like [`Replica::try_apply`], for an interval that the local peer published.
    ///
    /// # Errors
    /// [`ApplyError`]; the replica is unchanged.
    pub fn record<'a>(&mut self, interval: &'a Interval) -> Result<ApplyOutcome<'a>, ApplyError> {
        if interval.origin().peer != self.local {
            return Err(ApplyError::WrongOrigin { got: interval.origin(), want: self.local });
        }
        self.join(interval, None, self.limits)
    }

    /// `signed` is the hash of the state to which the interval must lead, if it is known.
    fn join<'a>(
        &mut self,
        interval: &'a Interval,
        signed: Option<&StateHash>,
        limits: ReplicaLimits,
    ) -> Result<ApplyOutcome<'a>, ApplyError> {
        match self.step_to(interval, signed)? {
            JoinStep::Keep => Ok(ApplyOutcome::Known),
            JoinStep::Append(changes) => {
                self.write(interval, changes, signed, limits).map(|()| ApplyOutcome::Changed(changes))
            }
            JoinStep::Patch(writes) => self.write(interval, &writes, signed, limits).map(|()| ApplyOutcome::Replaced),
            JoinStep::Replace => self.replace(interval, signed, limits),
        }
    }

    /// Compares an interval with the held state of its peer. See [`Self::join`] for `signed`.
    fn step_to<'a>(&self, interval: &'a Interval, signed: Option<&StateHash>) -> Result<JoinStep<'a>, ApplyError> {
        let origin = interval.origin();
        let span = interval.span();
        if !span.is_whole() {
            let until = span.until;
            let complete_at = span.complete_at;
            return Err(ApplyError::Incomplete { origin, until, complete_at });
        }
        match self.origins.get(&origin.peer) {
            Some(held) if held.id().epoch > origin.epoch => Ok(JoinStep::Keep),
            Some(held) if held.id().epoch == origin.epoch => {
                let is_newer = span.until > held.version();
                // A newer snapshot mostly repeats the held entries. Then only the differences are hashed and written.
                if is_newer
                    && interval.is_snapshot()
                    && let Some(writes) = held.writes_towards(interval)
                {
                    return Ok(JoinStep::Patch(writes));
                }
                if !(signed.is_some() && interval.is_snapshot()) {
                    agrees(held, interval)?;
                }
                if !is_newer {
                    Ok(JoinStep::Keep)
                } else if interval.is_snapshot() {
                    Ok(JoinStep::Replace)
                } else if span.since <= held.version() {
                    Ok(JoinStep::Append(interval.changes_after(held.version())))
                } else {
                    Err(ApplyError::Gap { from: self.position(origin.peer), since: span.since })
                }
            }
            _ if interval.is_snapshot() => Ok(JoinStep::Replace),
            _ => Err(ApplyError::Gap { from: self.position(origin.peer), since: span.since }),
        }
    }

    /// Writes the changes that lead from the held state to the end of an interval of the same run.
    fn write(
        &mut self,
        interval: &Interval,
        changes: &[EntryChange],
        signed: Option<&StateHash>,
        limits: ReplicaLimits,
    ) -> Result<(), ApplyError> {
        let peer = interval.origin().peer;
        let span = interval.span();
        let held = self.origins.get_mut(&peer).expect("the caller has checked that the origin is held");
        let writes = HashedChanges::new(changes);
        leads_to(signed, interval, || held.state_hash_after(&writes, span.until))?;
        let elsewhere_bytes = self.bytes - held.footprint().bytes;
        // Data of other peers must not prevent the local peer from publishing.
        let counted_bytes = if peer == self.local { 0 } else { elsewhere_bytes };
        // The exact footprint needs a look-up for each key. So it is computed only if an upper bound of the footprint
        // exceeds a limit.
        if limits.check(peer, held.footprint_at_most(changes), counted_bytes).is_err() {
            limits.check(peer, held.footprint_after(changes), counted_bytes)?;
        }
        held.write(&writes, span.until, &limits);
        if interval.is_snapshot() {
            held.forget_removals();
        }
        self.bytes = elsewhere_bytes + held.footprint().bytes;
        Ok(())
    }

    /// Stores the state of a snapshot. It replaces the held state of the same peer, if there is one.
    fn replace(
        &mut self,
        snapshot: &Interval,
        signed: Option<&StateHash>,
        limits: ReplicaLimits,
    ) -> Result<ApplyOutcome<'static>, ApplyError> {
        let peer = snapshot.origin().peer;
        let held = self.origins.get(&peer);
        let max = limits.origins_max;
        if held.is_none() && self.origins.len() >= max {
            return Err(LimitError::Origins { peer, max }.into());
        }
        let elsewhere_bytes = self.bytes - held.map_or(0, |held| held.footprint().bytes);
        let origin = if self.is_packed && peer != self.local {
            StoredOrigin::packed_from(snapshot)
        } else {
            StoredOrigin::plain_from(snapshot)
        };
        leads_to(signed, snapshot, || origin.state_hash())?;
        limits.check(peer, origin.footprint(), if peer == self.local { 0 } else { elsewhere_bytes })?;
        self.bytes = elsewhere_bytes + origin.footprint().bytes;
        self.origins.insert(peer, origin);
        Ok(ApplyOutcome::Replaced)
    }

    /// The response to a request for the changes after `position`. An interval in the response takes at most about
    /// `budget_bytes`, unless its first change alone is longer. `usize::MAX` means no limit.
    #[must_use]
    pub fn respond(&self, position: &OriginPosition, budget_bytes: usize) -> ReplicaResponse {
        let asked = position.origin;
        let Some(held) = self.origins.get(&asked.peer) else {
            return if position.version > Version::ZERO { ReplicaResponse::Behind } else { ReplicaResponse::UpToDate };
        };
        let ours = (held.id().epoch, held.version());
        let theirs = (asked.epoch, position.version);
        if theirs >= ours {
            return if theirs == ours { ReplicaResponse::UpToDate } else { ReplicaResponse::Behind };
        }
        let can_go_on = asked.epoch == held.id().epoch && position.removals_after >= held.gc_version();
        let since = if can_go_on { position.version } else { Version::ZERO };
        ReplicaResponse::Interval(held.interval(since, budget_bytes))
    }

    /// Drops the tombstones of a peer up to and including the version `up_to`. Peers that hold an older version then get a
    /// snapshot instead of changes. To make this rare, pass a version that is at least a minute old.
    pub fn collect(&mut self, peer: PeerId, up_to: Version) {
        if let Some(origin) = self.origins.get_mut(&peer) {
            origin.collect(up_to);
        }
    }

    /// Drops the state of a peer. Returns `false` if the replica holds no state of this peer. The replica accepts the state
    /// again if another peer sends it. So the caller must ignore intervals of a forgotten peer.
    pub fn forget(&mut self, peer: PeerId) -> bool {
        let Some(origin) = self.origins.remove(&peer) else {
            return false;
        };
        self.bytes -= origin.footprint().bytes;
        true
    }
}

/// Checks that the held state and the interval have no contradicting values.
///
/// # Errors
/// [`ApplyError::Equivocation`] if they have different values for the same key and version.
fn agrees(held: &StoredOrigin, interval: &Interval) -> Result<(), ApplyError> {
    match held.contradiction(interval.changes_until(held.version())) {
        None => Ok(()),
        Some(change) => Err(ApplyError::Equivocation {
            origin: interval.origin(),
            version: change.version,
            key: change.key.clone(),
        }),
    }
}

/// Checks that the interval leads to the signed state, if one is given.
///
/// # Errors
/// [`ApplyError::StateHash`] if it leads to another state.
fn leads_to(
    signed: Option<&StateHash>,
    interval: &Interval,
    hash: impl FnOnce() -> StateHash,
) -> Result<(), ApplyError> {
    match signed {
        Some(signed) if *signed != hash() => {
            Err(ApplyError::StateHash { origin: interval.origin(), version: interval.span().until })
        }
        _ => Ok(()),
    }
}
