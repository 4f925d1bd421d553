//! Collects the parts of an interval that is too large for one message.

use crate::origin::limits::change_bytes;
use crate::{EntryChange, Interval, OriginId, OriginPosition, Version, VersionRange};

/// The received parts of an interval. The interval must be applied only when it is complete, so that a replica holds only
/// states that the origin published.
///
/// Request each part from the current [`PartialInterval::position`], and add only the response to the latest request. Each
/// added part can change which removals the next response must contain. So the response to an older request may lack
/// removals that are needed now, and [`PartialInterval::push`] cannot detect that.
///
/// The parts can come from several peers, which may hold different versions of the origin. The interval is complete when it
/// reaches the newest of these versions.
#[derive(Debug)]
pub struct PartialInterval {
    origin: OriginId,
    span: VersionRange,
    /// Version of the oldest state from which a part was taken.
    oldest_state: Version,
    changes: Vec<EntryChange>,
    bytes: usize,
    bytes_max: usize,
}

/// Why a part was not added. The collected parts are unchanged.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PartialIntervalError {
    /// The part is of another origin.
    #[error("got a part of {got}, expected a part of {want}")]
    WrongOrigin {
        /// Origin of the part.
        got: OriginId,
        /// Origin of the collected parts.
        want: OriginId,
    },
    /// The part does not start where the collected parts end, so changes could be missing.
    #[error("the collected parts of {origin} end at version {have}, but the new part starts after {since}")]
    NotNext {
        /// Origin of the parts.
        origin: OriginId,
        /// End of the collected parts.
        have: Version,
        /// Start of the refused part.
        since: Version,
    },
    /// The parts would exceed the size limit.
    #[error("parts of {origin} take more than {max} bytes")]
    TooLarge {
        /// Origin of the parts.
        origin: OriginId,
        /// The limit in bytes.
        max: usize,
    },
}

impl PartialInterval {
    /// Creates an empty collection for the changes of `origin` after version `since`. `bytes_max` limits the estimated
    /// memory of the collected changes. A good value is
    /// [`ReplicaLimits::bytes_per_origin_max`](crate::ReplicaLimits::bytes_per_origin_max), because a replica refuses a
    /// larger origin anyway.
    #[must_use]
    pub fn new(origin: OriginId, since: Version, bytes_max: usize) -> PartialInterval {
        let span = VersionRange { since, until: since, complete_at: since };
        let oldest_state = Version(u64::MAX);
        PartialInterval { origin, span, oldest_state, changes: Vec::new(), bytes: 0, bytes_max }
    }

    /// The position from which to request the next part.
    #[must_use]
    pub fn position(&self) -> OriginPosition {
        let VersionRange { since, until, .. } = self.span;
        let mut position = OriginPosition::at(self.origin, until);
        if since == Version::ZERO && until > since {
            // A part does not contain keys that were already removed in the state from which the part was taken. So the
            // next part needs only the removals after the oldest of these states.
            position.removals_after = self.oldest_state.max(until);
        }
        position
    }

    /// Adds a part. If the sender has already dropped tombstones that the next part needs, it sends the start of a snapshot
    /// instead. This start replaces all collected parts. Any other part is ignored if it contains no new versions.
    ///
    /// # Errors
    /// [`PartialIntervalError`]; the caller should then start again with a new collection.
    pub fn push(&mut self, part: Interval) -> Result<(), PartialIntervalError> {
        let origin = part.origin();
        let span = part.span();
        if origin != self.origin {
            return Err(PartialIntervalError::WrongOrigin { got: origin, want: self.origin });
        }
        if part.is_snapshot() && self.span.until > Version::ZERO {
            let mut again = PartialInterval::new(origin, Version::ZERO, self.bytes_max);
            again.append(part)?;
            *self = again;
            return Ok(());
        }
        let have = self.span.until;
        if span.until <= have {
            return Ok(());
        }
        if span.since != have {
            return Err(PartialIntervalError::NotNext { origin, have, since: span.since });
        }
        self.append(part)
    }

    /// Adds a part that starts where the collected parts end.
    fn append(&mut self, part: Interval) -> Result<(), PartialIntervalError> {
        let span = part.span();
        let bytes = self.bytes + part.changes().iter().map(change_bytes).sum::<usize>();
        if bytes > self.bytes_max {
            return Err(PartialIntervalError::TooLarge { origin: self.origin, max: self.bytes_max });
        }
        self.bytes = bytes;
        self.span.until = span.until;
        self.span.complete_at = self.span.complete_at.max(span.complete_at);
        self.oldest_state = self.oldest_state.min(span.complete_at);
        self.changes.extend(part.into_changes());
        Ok(())
    }

    /// Estimated memory of the collected changes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether all parts have arrived.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.span.until > self.span.since && self.span.is_whole()
    }

    /// The complete interval.
    ///
    /// # Errors
    /// Returns `self` if parts are missing, see [`PartialInterval::is_whole`].
    pub fn into_interval(self) -> Result<Interval, PartialInterval> {
        if !self.is_whole() {
            return Err(self);
        }
        let span = VersionRange::whole(self.span.since, self.span.until);
        Ok(Interval::new_unchecked(self.origin, span, self.changes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EntryKey, Epoch, PeerId};

    const A: PeerId = PeerId::from_bytes([1; 32]);
    const B: PeerId = PeerId::from_bytes([2; 32]);

    /// `since`, `until` and `complete_at` of a part.
    type Received = (u64, u64, u64);

    #[test]
    fn an_interval_is_complete_when_it_reaches_the_newest_state_of_its_parts() {
        // The interval starts after version 4. Columns: its received parts as (since, until, complete_at); whether the
        // interval is complete; the next position as (version, removals_after).
        let cases: [(&[Received], bool, (u64, u64)); 7] = [
            (&[], false, (4, 4)),
            (&[(4, 6, 9)], false, (6, 6)),
            (&[(4, 6, 9), (6, 9, 9)], true, (9, 9)),
            (&[(4, 6, 9), (6, 9, 12)], false, (9, 9)), // the second part is from a newer state
            (&[(4, 6, 9), (6, 7, 7)], false, (7, 7)),  // the second part is from an older state
            (&[(4, 6, 9), (6, 7, 7), (7, 9, 9)], true, (9, 9)),
            (&[(4, 6, 9), (4, 5, 9)], false, (6, 6)), // the second part has nothing new
        ];
        for (received, whole, position) in cases {
            let parts = collect(4, received);
            assert_eq!(parts.is_whole(), whole, "{received:?}");
            assert_eq!(place(parts.position()), position, "{received:?}");
            let want = whole.then(|| part(A, 4, position.0, position.0));
            assert_eq!(parts.into_interval().ok(), want, "{received:?}");
        }
    }

    #[test]
    fn the_next_part_of_a_snapshot_needs_only_removals_after_the_oldest_received_state() {
        // Columns: the parts as (since, until, complete_at); the next position as (version, removals_after).
        let cases: [(&[Received], (u64, u64)); 4] = [
            (&[], (0, 0)),
            (&[(0, 3, 9)], (3, 9)),
            (&[(0, 3, 9), (3, 5, 12)], (5, 9)),
            (&[(0, 3, 9), (3, 5, 7)], (5, 7)),
        ];
        for (received, position) in cases {
            assert_eq!(place(collect(0, received).position()), position, "{received:?}");
        }
    }

    #[test]
    fn a_snapshot_replaces_the_collected_parts() {
        /// Columns: the version after which the interval starts, and its collected parts; the snapshot (or the first part of
        /// one) that arrives next; the position after that, as (version, removals_after).
        type Case = ((u64, &'static [Received]), Received, (u64, u64));

        let cases: [Case; 4] = [
            ((0, &[(0, 10, 14)]), (0, 16, 16), (16, 16)), // a snapshot without the collected keys
            ((0, &[(0, 6, 9)]), (0, 3, 12), (3, 12)),     // ends before the collected part
            ((4, &[(4, 6, 9)]), (0, 12, 12), (12, 12)),
            ((4, &[]), (0, 9, 12), (9, 12)),
        ];
        for ((since, received), snapshot, position) in cases {
            let mut parts = collect(since, received);
            let snapshot = snapshot_of_last_key(snapshot);
            parts.push(snapshot.clone()).unwrap();
            assert_eq!(place(parts.position()), position, "{snapshot:?}");
            let want = snapshot.span().is_whole().then_some(snapshot);
            assert_eq!(parts.into_interval().ok(), want);
        }
    }

    #[test]
    fn a_refused_part_changes_nothing() {
        let at = |peer| OriginId { peer, epoch: Epoch(1) };
        let cases = [
            (part(B, 6, 7, 9), PartialIntervalError::WrongOrigin { got: at(B), want: at(A) }),
            (part(A, 7, 8, 9), PartialIntervalError::NotNext { origin: at(A), have: Version(6), since: Version(7) }),
            (part(A, 5, 9, 9), PartialIntervalError::NotNext { origin: at(A), have: Version(6), since: Version(5) }),
            (part(A, 0, 900, 900), PartialIntervalError::TooLarge { origin: at(A), max: BYTES_MAX }), // a snapshot
            (part(A, 6, 900, 900), PartialIntervalError::TooLarge { origin: at(A), max: BYTES_MAX }),
        ];
        for (bad, want) in cases {
            let mut parts = collect(4, &[(4, 6, 9)]);
            assert_eq!(parts.push(bad), Err(want));
            parts.push(part(A, 6, 9, 9)).unwrap();
            let whole = parts.into_interval().unwrap();
            assert_eq!(whole, part(A, 4, 9, 9));
        }
    }

    const BYTES_MAX: usize = 10_000;

    fn collect(since: u64, received: &[Received]) -> PartialInterval {
        let origin = OriginId { peer: A, epoch: Epoch(1) };
        let mut parts = PartialInterval::new(origin, Version(since), BYTES_MAX);
        for &(since, until, complete_at) in received {
            parts.push(part(A, since, until, complete_at)).unwrap();
        }
        parts
    }

    /// A part with one change per version.
    fn part(peer: PeerId, since: u64, until: u64, complete_at: u64) -> Interval {
        let changes = (since + 1..=until).map(|version| EntryChange {
            version: Version(version),
            key: EntryKey::new(&version.to_le_bytes()).unwrap(),
            value: Some("value".into()),
        });
        let [since, until, complete_at] = [since, until, complete_at].map(Version);
        let span = VersionRange { since, until, complete_at };
        Interval::new(OriginId { peer, epoch: Epoch(1) }, span, changes.collect()).unwrap()
    }

    /// A part of a snapshot that contains only the last key, because all other keys were removed.
    fn snapshot_of_last_key((since, until, complete_at): Received) -> Interval {
        let full = part(A, since, until, complete_at);
        let last = full.changes().last().cloned().into_iter().collect();
        Interval::new(full.origin(), full.span(), last).unwrap()
    }

    fn place(position: OriginPosition) -> (u64, u64) {
        (position.version.0, position.removals_after.0)
    }
}
