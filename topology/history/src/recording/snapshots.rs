//! Decides when a host gets which kind of snapshot, and encodes it.

use std::collections::BTreeSet;

use topology::FactKey;
use topology::cluster::HostEntry;
use topology::model::graph::HostGraph;

use super::entries;
use super::pending::Row;
use super::schema::Offset;
use crate::bytes;

/// Time between two snapshots of a host, in milliseconds.
const SNAPSHOT_INTERVAL_MS: i64 = 5 * 60_000;

/// How far a run is.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    pub(super) offset: Offset,
    /// Size of all records of the log so far, before compression.
    pub(super) log_bytes: u64,
}

/// The snapshots of a host during one session.
pub(super) struct Snapshots {
    session: i64,
    /// When the last snapshot was taken.
    taken: Progress,
    /// The part of the interval after which the next snapshot is due, in 256ths. It differs from host to host for the second
    /// snapshot, so that the hosts take turns.
    wait: u16,
    pub(super) full: FullSnapshot,
    /// The facts that changed since the last full snapshot. `None` if they are too many for a partial one.
    changed: Option<BTreeSet<FactKey>>,
    /// Compressed size of all partial snapshots since the last full one.
    partial_bytes: u64,
    /// Compressed size of all entries of the host, when it was last measured.
    pub(super) host_bytes: u64,
    /// Size of the records of the host since then, before compression.
    unmeasured_bytes: u64,
}

/// The place and size of a full snapshot.
#[derive(Clone, Copy)]
pub(super) struct FullSnapshot {
    offset: Offset,
    facts: usize,
    pub(super) plain_bytes: u64,
    packed_bytes: u64,
}

impl Snapshots {
    /// Takes a full snapshot.
    pub(super) fn start(session: i64, host: &HostEntry, now: Progress) -> (Self, Row) {
        let keys = all_keys(host);
        let plain = encode(host, &keys);
        let entries = bytes::pack(&plain);
        let plain_bytes = plain.len() as u64;
        let packed_bytes = entries.len() as u64;
        let full = FullSnapshot { offset: now.offset, facts: keys.len(), plain_bytes, packed_bytes };
        // Steps of 256 divided by the golden ratio spread any number of hosts evenly.
        let wait = 256 - u16::from((session as u8).wrapping_mul(159));
        let snapshots = Self {
            session,
            taken: now,
            wait,
            full,
            changed: Some(BTreeSet::new()),
            partial_bytes: 0,
            host_bytes: packed_bytes,
            unmeasured_bytes: 0,
        };
        (snapshots, Row::Snapshot { offset: now.offset, session, base: now.offset, entries })
    }

    /// Notes the facts that have changed.
    pub(super) fn note(&mut self, keys: Vec<FactKey>) {
        let Some(changed) = &mut self.changed else { return };
        changed.extend(keys);
        if changed.len() > self.full.facts / 2 {
            self.changed = None;
        }
    }

    /// Notes a record of the host. After each `interval_bytes` of records, it measures the host again.
    pub(super) fn follow_size(&mut self, host: &HostEntry, record: &[u8], interval_bytes: u64) {
        self.unmeasured_bytes += record.len() as u64;
        if self.unmeasured_bytes >= interval_bytes {
            (self.host_bytes, self.unmeasured_bytes) = (bytes::pack(&encode(host, &all_keys(host))).len() as u64, 0);
        }
    }

    /// Whether the last snapshot is too old, or the log has grown by `log_bytes_max` since then.
    pub(super) fn is_due(&self, now: Progress, log_bytes_max: u64) -> bool {
        let elapsed = now.offset - self.taken.offset;
        let is_old = elapsed >= SNAPSHOT_INTERVAL_MS * i64::from(self.wait) / 256;
        let is_far = now.log_bytes - self.taken.log_bytes >= log_bytes_max * u64::from(self.wait) / 256;
        elapsed > 0 && (is_old || is_far)
    }

    /// Takes the next snapshot. It is a full one as soon as the partial ones have used as much space as a full one.
    pub(super) fn take(&mut self, host: &HostEntry, now: Progress) -> Row {
        let row = if let Some(changed) = self.changed.as_ref().filter(|_| self.partial_bytes < self.full.packed_bytes) {
            let entries = bytes::pack(&encode(host, changed));
            self.partial_bytes += entries.len() as u64;
            Row::Snapshot { offset: now.offset, session: self.session, base: self.full.offset, entries }
        } else {
            let (snapshots, row) = Self::start(self.session, host, now);
            *self = snapshots;
            row
        };
        (self.taken, self.wait) = (now, 256);
        row
    }
}

fn all_keys(host: &HostEntry) -> Vec<FactKey> {
    host.graph.changed_keys(&HostGraph::new(host.graph.peer.clone()))
}

fn encode<'a>(host: &HostEntry, keys: impl IntoIterator<Item = &'a FactKey>) -> Vec<u8> {
    let mut plain = Vec::new();
    entries::put_facts(&mut plain, host, keys);
    entries::put_condition(&mut plain, host, None);
    plain
}
