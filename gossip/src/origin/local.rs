//! The origin of the local peer. It assigns a version to each write.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::origin::interval::VALUE_BYTES_MAX;
use crate::origin::limits::Footprint;
use crate::{EntryChange, EntryKey, Interval, LimitError, OriginId, ReplicaLimits, Version, VersionRange};

/// The current entries of the local peer. [`LocalOrigin::publish`] turns changes into intervals. This type keeps no history,
/// so the caller must record the intervals in the [`Replica`](crate::Replica).
#[derive(Debug)]
pub struct LocalOrigin {
    id: OriginId,
    limits: ReplicaLimits,
    entries: BTreeMap<EntryKey, Bytes>,
    footprint: Footprint,
    version: Version,
}

/// Why nothing was published.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// The origin would exceed a limit, so other peers would refuse it.
    #[error(transparent)]
    Limit(#[from] LimitError),
    /// A value longer than [`VALUE_BYTES_MAX`].
    #[error("{key} has a value of {bytes} bytes, at most {VALUE_BYTES_MAX} are allowed")]
    ValueTooLong {
        /// Key of the value.
        key: EntryKey,
        /// Length of the value.
        bytes: usize,
    },
}

impl LocalOrigin {
    /// An origin without entries. Its epoch must not have been used before, see [`Identity`](crate::Identity).
    #[must_use]
    pub fn new(id: OriginId, limits: ReplicaLimits) -> LocalOrigin {
        LocalOrigin { id, limits, entries: BTreeMap::new(), footprint: Footprint::default(), version: Version::ZERO }
    }

    /// The local peer and its current run.
    #[must_use]
    pub fn id(&self) -> OriginId {
        self.id
    }

    /// The version of the last write.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// The current entries, in the order of the keys.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&EntryKey, &Bytes)> {
        self.entries.iter()
    }

    /// Writes values (`Some`) and removals (`None`). If a key occurs twice, the later change counts. Unchanged entries
    /// are not written again. Returns `None` if nothing changed. Each write gets its own version, in the order of the
    /// keys. Other peers see either all writes of one call or none.
    ///
    /// # Errors
    /// [`PublishError`]; nothing is written.
    pub fn publish(
        &mut self,
        changes: impl IntoIterator<Item = (EntryKey, Option<Bytes>)>,
    ) -> Result<Option<Interval>, PublishError> {
        let mut writes: BTreeMap<EntryKey, Option<Bytes>> = changes.into_iter().collect();
        writes.retain(|key, value| self.entries.get(key) != value.as_ref());
        if writes.is_empty() {
            return Ok(None);
        }
        self.footprint = self.footprint_after(&writes)?;
        let since = self.version;
        let changes = writes.into_iter().map(|(key, value)| self.write(key, value)).collect();
        let span = VersionRange::whole(since, self.version);
        Ok(Some(Interval::new_unchecked(self.id, span, changes)))
    }

    fn write(&mut self, key: EntryKey, value: Option<Bytes>) -> EntryChange {
        self.version = self.version.next();
        match &value {
            Some(value) => self.entries.insert(key.clone(), value.clone()),
            None => self.entries.remove(&key),
        };
        EntryChange { version: self.version, key, value }
    }

    fn footprint_after(&self, writes: &BTreeMap<EntryKey, Option<Bytes>>) -> Result<Footprint, PublishError> {
        let mut after = self.footprint;
        for (key, value) in writes {
            let key_bytes = key.as_bytes().len();
            if let Some(old) = self.entries.get(key) {
                after.remove(Footprint::of(key_bytes, old.len()));
            }
            if let Some(value) = value {
                if value.len() > VALUE_BYTES_MAX {
                    let bytes = value.len();
                    return Err(PublishError::ValueTooLong { key: key.clone(), bytes });
                }
                after.add(Footprint::of(key_bytes, value.len()));
            }
        }
        self.limits.check(self.id.peer, after, 0)?;
        Ok(after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Epoch, PeerId};

    type Write = (&'static str, Option<&'static str>);

    #[test]
    fn only_changed_entries_get_a_new_version() {
        // The state before each case is a=1 (version 1), b=2 (version 2). Columns: the changes; the published interval.
        let cases: [(&[Write], &str); 8] = [
            (&[], "nothing"),
            (&[("a", Some("1"))], "nothing"),
            (&[("c", None)], "nothing"),
            (&[("a", Some("9")), ("a", Some("1"))], "nothing"), // the later change counts
            (&[("a", Some("9"))], "(2, 3] 3:a=9"),
            (&[("a", None)], "(2, 3] 3:a"),
            (&[("c", Some("3")), ("a", Some("1")), ("b", None)], "(2, 4] 3:b 4:c=3"),
            (&[("c", Some(""))], "(2, 3] 3:c="),
        ];
        for (changes, want) in cases {
            let mut local = local();
            let before = local.version();
            let got = local.publish(changes.iter().map(|&(key, value)| change(key, value))).unwrap();
            assert_eq!(text(got.as_ref()), want, "{changes:?}");
            let written = got.map_or(0, |interval| interval.changes().len() as u64);
            assert_eq!(local.version(), Version(before.0 + written), "{changes:?}");
        }
    }

    #[test]
    fn changes_above_a_limit_are_not_published() {
        let peer = id().peer;
        let long = "x".repeat(VALUE_BYTES_MAX + 1);
        let too_long = PublishError::ValueTooLong { key: key_of("a"), bytes: long.len() };
        let full = PublishError::Limit(LimitError::Entries { peer, entries: 4, max: 3 });
        for (value, want) in [(long.as_str(), too_long), ("3", full)] {
            let mut local = local();
            let changes = ["a", "c", "d"].map(|key| change(key, Some(value)));
            assert_eq!(local.publish(changes), Err(want));
            assert_eq!(local.version(), Version(2));
            assert_eq!(text(local.publish([change("a", None)]).unwrap().as_ref()), "(2, 3] 3:a");
        }
    }

    fn id() -> OriginId {
        OriginId { peer: PeerId::from_bytes([1; 32]), epoch: Epoch(1) }
    }

    /// An origin with a=1 and b=2 that has room for one more entry.
    fn local() -> LocalOrigin {
        let limits = ReplicaLimits { entries_per_origin_max: 3, ..ReplicaLimits::default() };
        let mut local = LocalOrigin::new(id(), limits);
        local.publish([change("a", Some("1")), change("b", Some("2"))]).unwrap();
        local
    }

    fn key_of(text: &str) -> EntryKey {
        EntryKey::try_from(text).unwrap()
    }

    fn change(key: &str, value: Option<&str>) -> (EntryKey, Option<Bytes>) {
        (key_of(key), value.map(|value| value.to_owned().into()))
    }

    fn text(interval: Option<&Interval>) -> String {
        let Some(interval) = interval else {
            return "nothing".to_owned();
        };
        let VersionRange { since, until, .. } = interval.span();
        let mut text = format!("({since}, {until}]");
        for EntryChange { version, key, value } in interval.changes() {
            text += &format!(" {version}:{key}");
            if let Some(value) = value {
                text += &format!("={}", value.escape_ascii());
            }
        }
        text
    }
}
