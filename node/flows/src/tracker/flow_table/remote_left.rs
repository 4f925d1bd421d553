//! Sets and removes the mark [`remote_has_left`](topology::fact::Flow::remote_has_left) of flows.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use topology::fact::FlowKey;

use super::FlowTable;
use crate::ClockReading;

/// Time during which no connection removes a new mark. The sources can still report connections with the party that has
/// left. This time also limits how often the fact changes.
pub(in crate::tracker) const MARK_KEPT: Duration = Duration::from_secs(5);

impl FlowTable {
    /// Sets or removes the marks of flows, by their serial numbers.
    pub(in crate::tracker) fn mark_remote_left(&mut self, marks: &BTreeMap<u32, bool>, now: Instant) {
        for entry in self.flows.values_mut() {
            let Some(&mark) = marks.get(&entry.flow.serial) else { continue };
            self.has_changed |= entry.flow.remote_has_left != mark;
            (entry.flow.remote_has_left, entry.marked_at) = (mark, now);
        }
    }

    /// Notes a new connection of a flow. It leads to the party that has the address now, so a marked flow starts again.
    pub(in crate::tracker) fn note_new_connection(&mut self, key: &FlowKey, now: ClockReading) {
        let Some(entry) = self.flows.get_mut(key).filter(|entry| entry.flow.remote_has_left) else { return };
        if now.clock.saturating_duration_since(entry.marked_at) >= MARK_KEPT {
            (entry.flow.remote_has_left, entry.flow.first_seen) = (false, now.at);
            self.has_changed = true;
        }
    }
}
