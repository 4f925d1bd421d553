//! Passes the usage of flows from the tracker to the history of this host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use topology::Netns;
use topology::model::usage::FlowUsage;

use crate::names::ReceivedNames;

/// Maximum number of reports in the queue, about 9 MB. One namespace can fill half of it, which is enough for one report of
/// each flow that the tracker can keep in its aggregates.
const REPORTS_MAX: usize = 65_536;

/// Reports that wait for their reader. Clones share them. A namespace can have as many reports in the queue as there are free
/// places. Further reports are dropped.
#[derive(Clone, Debug, Default)]
pub struct UsageQueue(Arc<Mutex<Reports>>);

#[derive(Debug, Default)]
struct Reports {
    waiting: Vec<FlowUsage>,
    /// The newest copy of the usage that the tracker still holds.
    held: Arc<[FlowUsage]>,
    per_namespace: BTreeMap<Netns, usize>,
    dropped: u64,
    has_loss: bool,
    is_closed: bool,
}

impl UsageQueue {
    /// All reports since the last call, the oldest first, and the usage that the tracker still holds. No connection is in both.
    #[must_use]
    pub fn take(&self) -> (Vec<FlowUsage>, Arc<[FlowUsage]>) {
        let mut reports = self.reports();
        reports.per_namespace.clear();
        (std::mem::take(&mut reports.waiting), reports.held.clone())
    }

    /// Number of reports that were dropped since the start.
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.reports().dropped
    }

    /// Whether usage was lost since the last call: reports were dropped, or the tracker had no room for some flows.
    #[must_use]
    pub fn take_loss(&self) -> bool {
        std::mem::take(&mut self.reports().has_loss)
    }

    /// See [`Self::take_loss`].
    pub fn note_loss(&self) {
        self.reports().has_loss = true;
    }

    /// Says that nobody reads the reports. The queue then keeps no new ones.
    pub fn close(&self) {
        self.reports().is_closed = true;
    }

    /// Adds the reports of a round. `held` is `None` if the held usage has not changed.
    pub fn add(&self, usage: Vec<FlowUsage>, held: Option<Arc<[FlowUsage]>>) {
        let reports = &mut *self.reports();
        if reports.is_closed {
            return;
        }
        if let Some(held) = held {
            reports.held = held;
        }
        for usage in usage {
            let free = REPORTS_MAX - reports.waiting.len();
            if reports.per_namespace.get(&usage.netns).copied().unwrap_or_default() < free {
                *reports.per_namespace.entry(usage.netns).or_default() += 1;
                reports.waiting.push(usage);
            } else {
                reports.dropped += 1;
                reports.has_loss = true;
            }
        }
    }

    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.0.lock()
    }
}

/// The name of a server in an aggregate. It is unknown which namespace has looked it up, so it counts only if it is the only name.
pub(super) fn only_name(names: &ReceivedNames, address: IpAddr, now: Instant) -> Option<Arc<str>> {
    let mut names: BTreeSet<Arc<str>> = names.of(address, now).into_iter().collect();
    names.pop_first().filter(|_| names.is_empty())
}

#[cfg(test)]
mod tests {
    use topology::model::fact::{Direction, FlowKey, FlowOwner, Protocol};

    use super::*;

    #[test]
    fn a_busy_namespace_leaves_room_for_the_others() {
        let usage = |netns| {
            let owner = FlowOwner::Netns(netns);
            let remote = [203, 0, 113, 1].into();
            let key = FlowKey { owner, direction: Direction::Incoming, protocol: Protocol::Tcp, remote, port: 80 };
            FlowUsage::new(key, netns)
        };
        let queue = UsageQueue::default();
        queue.add(vec![usage(Netns(1)); REPORTS_MAX], Some([usage(Netns(3))].into()));
        queue.add(vec![usage(Netns(2))], None);
        let (taken, held) = queue.take();
        assert_eq!(*held, [usage(Netns(3))]);
        assert_eq!((taken.len(), taken.last()), (REPORTS_MAX / 2 + 1, Some(&usage(Netns(2)))));
        assert_eq!(queue.dropped(), REPORTS_MAX as u64 / 2);
        assert_eq!([queue.take_loss(), queue.take_loss()], [true, false]);
        queue.add(vec![usage(Netns(1))], None);
        assert_eq!(queue.take().0.len(), 1);
        queue.close();
        queue.add(vec![usage(Netns(1))], None);
        assert_eq!(queue.take().0, []);
    }
}
