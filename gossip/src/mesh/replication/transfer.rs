//! The transfer of one origin's changes: the collected parts, and the data that relays need.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;

use crate::mesh::Time;
use crate::mesh::state::peer_index::PeerIndex;
use crate::mesh::state::peer_table::OriginVersion;
use crate::wire::message::ResumePosition;
use crate::wire::signing::SignedStateHash;
use crate::{Interval, PartialInterval, PartialIntervalError, Version, VersionRange};

/// Time for which an encoded interval is kept, to send it to further children.
const ENCODED_FOR: Time = Time::from_secs(1);

/// Time after which the collected parts of an interval are dropped if no further part arrives.
const PARTS_FOR: Time = Time::from_secs(60);

/// The state of the transfer of one origin.
#[derive(Debug, Default)]
pub(super) struct Transfer {
    /// The signature for the held version.
    pub(super) head: Option<SignedStateHash>,
    pub(super) encoded_intervals: Vec<EncodedInterval>,
    pub(super) parts: Option<Box<ReceivedParts>>,
    /// Number of intervals in a row that did not lead to the signed state.
    mismatches: u8,
    /// The next collection of tombstones drops those up to this version.
    pub(super) collect_next: Version,
}

impl Transfer {
    /// A new version is held. `encoded` contains the changes that led to it.
    pub(super) fn on_new_version(&mut self, head: SignedStateHash, encoded: Option<EncodedInterval>) {
        self.clear();
        self.head = Some(head);
        self.encoded_intervals.extend(encoded);
        self.mismatches = 0;
    }

    /// A requested interval did not lead to the signed state.
    pub(super) fn on_mismatch(&mut self) {
        self.mismatches = self.mismatches.saturating_add(1);
    }

    /// After two mismatches in a row, the held state may be wrong. The next request is then for a snapshot.
    pub(super) fn needs_snapshot(&self) -> bool {
        self.mismatches >= 2
    }

    /// Drops everything that belongs to the held version.
    pub(super) fn clear(&mut self) {
        self.head = None;
        self.encoded_intervals.clear();
        self.parts = None;
    }

    /// Drops old encoded intervals and parts.
    pub(super) fn drop_old(&mut self, now: Time) {
        self.encoded_intervals.retain(|encoded| encoded.at + ENCODED_FOR > now);
        self.parts.take_if(|collected| collected.at + PARTS_FOR <= now);
    }
}

/// An encoded interval that ends at the held version.
#[derive(Debug)]
pub(super) struct EncodedInterval {
    pub(super) span: VersionRange,
    pub(super) payload: Bytes,
    pub(super) at: Time,
}

impl EncodedInterval {
    /// Whether this interval contains exactly the changes after a position, up to the held version.
    pub(super) fn responds(&self, from: ResumePosition, held: OriginVersion) -> bool {
        let goes_on = from.epoch == held.epoch && from.version == self.span.since;
        let begins = self.span.since == Version::ZERO && (from.version == Version::ZERO || from.epoch < held.epoch);
        self.span.until == held.version && (goes_on || begins)
    }
}

/// Collected parts of an interval. `by` is the neighbour that sent them, or `None` if they are from several neighbours.
#[derive(Debug)]
pub(super) struct ReceivedParts {
    pub(super) parts: PartialInterval,
    pub(super) by: Option<PeerIndex>,
    /// Memory of the parts that each host has sent, by its [`network`](limits::network).
    pub(super) bytes_from: BTreeMap<IpAddr, usize>,
    /// When the last part arrived.
    pub(super) at: Time,
}

impl ReceivedParts {
    /// Adds a part that a neighbour at `host` sent.
    pub(super) fn push(&mut self, host: IpAddr, part: Interval) -> Result<(), PartialIntervalError> {
        let is_snapshot = part.is_snapshot();
        let before = if is_snapshot { 0 } else { self.parts.bytes() };
        self.parts.push(part)?;
        if is_snapshot {
            self.bytes_from.clear(); // the start of a snapshot replaces all earlier parts
        }
        *self.bytes_from.entry(host).or_default() += self.parts.bytes() - before;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StateHash;

    #[test]
    fn a_snapshot_is_needed_after_two_mismatches_in_a_row() {
        let head = SignedStateHash { version: Version(1), state: StateHash::from_bytes([0; 32]), signature: [0; 64] };
        let mut transfer = Transfer::default();
        transfer.on_mismatch();
        transfer.on_new_version(head, None);
        transfer.on_mismatch();
        assert!(!transfer.needs_snapshot());
        transfer.on_mismatch();
        assert!(transfer.needs_snapshot());
    }
}
