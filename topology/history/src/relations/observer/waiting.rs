//! Usage that waits for the facts about its ends.

use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use topology::model::fact::FlowKey;
use topology::model::usage::FlowUsage;
use topology::{Netns, Timestamp};

use super::End;

/// Maximum number of waiting flows, about 4 MB.
const WAITING_MAX: usize = 16_384;

/// Maximum number of waiting flows of one network namespace.
pub(super) const PER_NAMESPACE_MAX: usize = WAITING_MAX / 4;

/// The end on this host, and its program.
#[derive(Clone, Debug)]
pub(super) struct LocalEnd {
    pub(super) end: Arc<End>,
    pub(super) program: Option<Arc<str>>,
}

#[derive(Clone, Debug)]
pub(super) struct WaitingUsage {
    pub(super) usage: FlowUsage,
    /// When the first report arrived.
    pub(super) since: Duration,
    /// Stored as soon as it is known, because the next container can get the number of the namespace.
    pub(super) local: Option<LocalEnd>,
}

impl WaitingUsage {
    pub(super) fn new(usage: FlowUsage, now: Duration) -> Self {
        Self { usage, since: now, local: None }
    }

    /// [`Self::since`] on the wall clock, which shows `now` at `uptime`.
    pub(super) fn arrived_at(&self, now: Timestamp, uptime: Duration) -> Timestamp {
        let waited = u64::try_from(uptime.saturating_sub(self.since).as_millis()).unwrap_or(u64::MAX);
        Timestamp(now.0.saturating_sub(waited))
    }
}

#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// By flow, short program and local end.
    flows: HashMap<WaitingKey, WaitingUsage>,
    per_namespace: HashMap<Netns, usize>,
}

type WaitingKey = (FlowKey, Option<Arc<str>>, Option<Arc<End>>);

impl Waiting {
    pub(super) fn has_room_for(&self, usage: &FlowUsage) -> bool {
        self.flows.len() < WAITING_MAX
            && self.per_namespace.get(&usage.netns).is_none_or(|count| *count < PER_NAMESPACE_MAX)
    }

    pub(super) fn add(&mut self, waiting: WaitingUsage) {
        let local = waiting.local.as_ref().map(|local| local.end.clone());
        match self.flows.entry((waiting.usage.key, waiting.usage.program.clone(), local)) {
            Entry::Occupied(earlier) => earlier.into_mut().usage.add(waiting.usage),
            Entry::Vacant(vacant) => {
                *self.per_namespace.entry(waiting.usage.netns).or_default() += 1;
                vacant.insert(waiting);
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &WaitingUsage> {
        self.flows.values()
    }

    pub(super) fn take(&mut self) -> Vec<WaitingUsage> {
        std::mem::take(self).flows.into_values().collect()
    }
}
