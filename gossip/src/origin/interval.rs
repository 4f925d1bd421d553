//! An interval contains the changes that an origin made between two versions.

use bytes::Bytes;

use crate::{EntryKey, OriginId, Version};

/// Maximum length of a value. The largest values in practice, containers with many labels, are much smaller.
pub const VALUE_BYTES_MAX: usize = 256 * 1024;

/// One write. The keys and values of an interval usually share one buffer. So a reader that keeps one of them should copy it, as
/// a replica does. Otherwise the whole buffer stays in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryChange {
    /// Position in the order of the origin's writes.
    pub version: Version,
    /// Key that was written.
    pub key: EntryKey,
    /// The new value, or `None` for a removal.
    pub value: Option<Bytes>,
}

impl EntryChange {
    /// Length of the key and the value.
    pub(crate) fn bytes(&self) -> usize {
        self.key.as_bytes().len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// The versions that an interval covers: those after `since`, up to and including `until`. The changes were read from
/// the state at `complete_at`.
///
/// An interval that exceeds the size limit is sent in parts. In all parts except the last, `until` is below
/// `complete_at`. Each of these parts lacks the keys that were written again after its `until`. If a replica applied
/// the part alone, the result would be a state that the origin never had. So the part is applied only together with the
/// following parts, up to `complete_at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VersionRange {
    /// The version after which the range starts. 0 is the empty state.
    pub since: Version,
    /// The last version of the range.
    pub until: Version,
    /// The version of the state from which the changes were read. Equal to `until` if nothing was cut off.
    pub complete_at: Version,
}

/// The changes of one origin after version `since`, up to and including `until`. A write may be missing if the same key
/// was written again later.
///
/// An interval from version 0 is a **snapshot**. It replaces any older state, so it usually contains no removals. There is one
/// exception: the origin may remove a key while a snapshot is sent in parts. If an earlier part contains this key, a later
/// part contains its removal.
///
/// Invariants, checked by [`Interval::new`]: `since < until <= complete_at`; the versions of the changes are strictly
/// ascending and within `(since, until]`; no value is longer than [`VALUE_BYTES_MAX`]. If a key occurs twice, the later
/// write counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interval {
    origin: OriginId,
    span: VersionRange,
    changes: Vec<EntryChange>,
}

/// Why an interval is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum IntervalError {
    /// The versions of the range are not in order.
    #[error("invalid range: since {since}, until {until}, complete at {complete_at}")]
    Span {
        /// See [`VersionRange::since`].
        since: Version,
        /// See [`VersionRange::until`].
        until: Version,
        /// See [`VersionRange::complete_at`].
        complete_at: Version,
    },
    /// A change is out of order or outside the range.
    #[error("version {0} is out of order or outside the interval")]
    Order(Version),
    /// A value longer than [`VALUE_BYTES_MAX`].
    #[error("{key} has a value of {bytes} bytes, at most {VALUE_BYTES_MAX} are allowed")]
    ValueTooLong {
        /// Key of the value.
        key: EntryKey,
        /// Length of the value.
        bytes: usize,
    },
}

impl VersionRange {
    /// The range of an interval that was not cut off.
    #[must_use]
    pub fn whole(since: Version, until: Version) -> VersionRange {
        VersionRange { since, until, complete_at: until }
    }

    /// Whether the interval was not cut off, so that its changes lead to a state that the origin had.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.until >= self.complete_at
    }
}

impl Interval {
    /// Creates an interval. The changes must be in the order of their versions.
    ///
    /// # Errors
    /// [`IntervalError`] if an invariant of the type does not hold.
    pub fn new(origin: OriginId, span: VersionRange, changes: Vec<EntryChange>) -> Result<Interval, IntervalError> {
        let VersionRange { since, until, complete_at } = span;
        if since >= until || until > complete_at {
            return Err(IntervalError::Span { since, until, complete_at });
        }
        let mut last = since;
        for EntryChange { version, key, value } in &changes {
            if *version <= last || *version > until {
                return Err(IntervalError::Order(*version));
            }
            last = *version;
            match value {
                Some(value) if value.len() > VALUE_BYTES_MAX => {
                    return Err(IntervalError::ValueTooLong { key: key.clone(), bytes: value.len() });
                }
                _ => {}
            }
        }
        Ok(Interval { origin, span, changes })
    }

    /// Creates an interval without checks. The caller guarantees the invariants.
    pub(crate) fn new_unchecked(origin: OriginId, span: VersionRange, changes: Vec<EntryChange>) -> Interval {
        debug_assert!(changes.is_sorted_by(|a, b| a.version < b.version));
        Interval { origin, span, changes }
    }

    /// The peer and run that wrote the changes.
    #[must_use]
    pub fn origin(&self) -> OriginId {
        self.origin
    }

    /// The versions that the interval covers.
    #[must_use]
    pub fn span(&self) -> VersionRange {
        self.span
    }

    /// The changes, oldest first.
    #[must_use]
    pub fn changes(&self) -> &[EntryChange] {
        &self.changes
    }

    /// Whether the interval starts at version 0, so that it replaces the held state.
    #[must_use]
    pub fn is_snapshot(&self) -> bool {
        self.span.since == Version::ZERO
    }

    /// The changes after `version`.
    #[must_use]
    pub fn changes_after(&self, version: Version) -> &[EntryChange] {
        &self.changes[self.split_at(version)..]
    }

    /// The changes up to and including `version`.
    #[must_use]
    pub fn changes_until(&self, version: Version) -> &[EntryChange] {
        &self.changes[..self.split_at(version)]
    }

    /// Consumes the interval and returns its changes.
    #[must_use]
    pub fn into_changes(self) -> Vec<EntryChange> {
        self.changes
    }

    fn split_at(&self, version: Version) -> usize {
        self.changes.partition_point(|change| change.version <= version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Epoch, PeerId};

    const LONG: usize = VALUE_BYTES_MAX + 1;

    /// (since, until, complete_at), then (version, length of the value) for each change.
    type Received = ((u64, u64, u64), &'static [(u64, usize)]);

    #[test]
    fn an_interval_must_be_in_order_and_within_the_limits() {
        let order = |version| Err(IntervalError::Order(Version(version)));
        let cases: [(Received, Result<(), IntervalError>); 11] = [
            (((4, 6, 6), &[(5, 0), (6, 0)]), Ok(())),
            (((0, 6, 9), &[(6, VALUE_BYTES_MAX)]), Ok(())), // the first part of a snapshot
            (((4, 6, 6), &[]), Ok(())),
            (((4, 4, 4), &[]), span_error(4, 4, 4)),
            (((5, 4, 9), &[]), span_error(5, 4, 9)),
            (((4, 6, 5), &[]), span_error(4, 6, 5)),
            (((4, 6, 6), &[(4, 0)]), order(4)),
            (((4, 6, 6), &[(7, 0)]), order(7)),
            (((4, 6, 6), &[(6, 0), (5, 0)]), order(5)),
            (((4, 6, 6), &[(5, 0), (5, 0)]), order(5)),
            (((4, 6, 6), &[(5, LONG)]), Err(IntervalError::ValueTooLong { key: key(), bytes: LONG })),
        ];
        for (((since, until, complete_at), changes), want) in cases {
            let span = VersionRange { since: Version(since), until: Version(until), complete_at: Version(complete_at) };
            let changes = changes.iter().map(|&(version, bytes)| EntryChange {
                version: Version(version),
                key: key(),
                value: Some(vec![0; bytes].into()),
            });
            let origin = OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) };
            let got = Interval::new(origin, span, changes.collect()).map(|_| ());
            assert_eq!(got, want, "{span:?}");
        }
    }

    fn key() -> EntryKey {
        EntryKey::new(b"key").unwrap()
    }

    fn span_error(since: u64, until: u64, complete_at: u64) -> Result<(), IntervalError> {
        let [since, until, complete_at] = [since, until, complete_at].map(Version);
        Err(IntervalError::Span { since, until, complete_at })
    }
}
