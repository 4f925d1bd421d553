//! Sets and removes the mark [`remote_has_left`](topology::model::fact::Flow::remote_has_left) of flows.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use topology::model::fact::{FlowKey, Protocol};

use super::{FlowEntry, FlowTable};
use crate::ClockReading;

/// Time during which no connection removes a new mark. The sources can still report connections with the endpoint that has
/// left. This time also limits how often the fact changes.
pub(in crate::tracker) const MARK_KEPT: Duration = Duration::from_secs(5);

impl FlowEntry {
    fn is_mark_kept(&self, now: ClockReading) -> bool {
        now.clock.saturating_duration_since(self.marked_at) < MARK_KEPT
    }

    fn restart(&mut self, now: ClockReading) {
        (self.flow.remote_has_left, self.flow.first_seen) = (false, now.at);
    }
}

impl FlowTable {
    /// Sets or removes the marks of flows, by their serial numbers. Returns the flows that got a mark, with their serial numbers.
    pub(in crate::tracker) fn mark_remote_left(
        &mut self,
        marks: &BTreeMap<u32, bool>,
        now: Instant,
    ) -> HashMap<FlowKey, u32> {
        let mut marked = HashMap::new();
        for (key, entry) in &mut self.flows {
            let Some(&mark) = marks.get(&entry.flow.serial) else { continue };
            self.has_changed |= entry.flow.remote_has_left != mark;
            (entry.flow.remote_has_left, entry.marked_at) = (mark, now);
            self.reconnected.remove(key);
            marked.extend(mark.then_some((*key, entry.flow.serial)));
        }
        marked
    }

    /// Notes a new connection of a flow. It leads to the endpoint that has the address now, so a marked flow starts again.
    pub(in crate::tracker) fn note_new_connection(&mut self, key: &FlowKey, now: ClockReading) {
        let Some(entry) = self.flows.get_mut(key).filter(|entry| entry.flow.remote_has_left) else { return };
        if entry.is_mark_kept(now) {
            self.reconnected.insert(*key);
        } else {
            entry.restart(now);
            self.has_changed = true;
        }
    }

    /// Call this before a connection moves to another flow, for example because a child process has taken it over. A flow that
    /// begins with an old connection gets the mark too. Without the mark, the connection would be left out.
    pub(super) fn pass_on_mark(&mut self, from: &FlowKey, to: &FlowKey) {
        let is_old = from.protocol == Protocol::Tcp && self.has_only_old_connections(from);
        let marked_at = self.flows.get(from).filter(|_| is_old).map(|entry| entry.marked_at);
        if let Some((marked_at, entry)) = marked_at.zip(self.flows.get_mut(to).filter(|entry| entry.total().count == 0))
        {
            (entry.flow.remote_has_left, entry.marked_at) = (true, marked_at);
            self.has_changed = true;
        }
    }

    /// Removes the mark of a flow whose remote endpoint has returned.
    pub(in crate::tracker) fn remove_mark(&mut self, key: &FlowKey) {
        if let Some(entry) = self.flows.get_mut(key) {
            self.has_changed |= std::mem::take(&mut entry.flow.remote_has_left);
        }
    }

    /// Whether a flow is marked, and has got no connection since.
    pub(in crate::tracker) fn has_only_old_connections(&self, key: &FlowKey) -> bool {
        self.flows.get(key).is_some_and(|entry| entry.flow.remote_has_left) && !self.reconnected.contains(key)
    }

    /// Starts the flows again that got a connection during [`MARK_KEPT`], if it is still open after that time. Their old
    /// connections must be left out before.
    pub(in crate::tracker) fn restart_reconnected(&mut self, now: ClockReading) {
        self.reconnected.retain(|key| {
            let Some(entry) = self.flows.get_mut(key).filter(|entry| entry.flow.remote_has_left) else { return false };
            if !entry.is_mark_kept(now) && entry.open.count > 0 {
                entry.restart(now);
                self.has_changed = true;
            }
            entry.is_mark_kept(now)
        });
    }
}
