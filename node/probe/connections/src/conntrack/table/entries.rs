//! Stores the entries of a [`ConntrackTable`](super::ConntrackTable). Finds an entry by its number, its original tuple or
//! its reply tuple. Chooses the entry to drop when the table is full.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

use hashbrown::HashTable;
use topology::model::fact::Protocol;

use crate::conntrack::{ConntrackEntry, ConntrackTuple};

/// Time for which a translation can be looked up after its entry is gone. The connections probe looks up translations once
/// per round. Under load, up to 20 s can pass between two rounds. Many connections end in that time, and conntrack removes
/// the entry of a reset connection after only 10 s.
pub const LINGER: Duration = Duration::from_secs(30);

/// Identifies a flow. Numbers only grow and are never reused, so the oldest flow has the smallest number.
pub(super) type ConntrackFlowNumber = u64;

/// An entry and its state in the table.
#[derive(Debug)]
struct ConntrackFlow {
    entry: ConntrackEntry,
    /// Number of dumps that the table had received when this entry was last reported.
    generation: u32,
    /// Whether the entry is gone from conntrack but can still be looked up.
    is_lingering: bool,
}

/// The order in which current flows are dropped when the table is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EvictionRank {
    /// A TCP connection that has ended. The kernel will soon remove its entry.
    Closed,
    /// A UDP flow. Most UDP flows are short. But UDP has no message that ends a flow, so the entry stays until there was no
    /// traffic for a while.
    Udp,
    /// Any other connection. It may last for days without another event.
    Connection,
}

impl EvictionRank {
    fn of(entry: &ConntrackEntry) -> Self {
        match entry.original.protocol {
            _ if entry.closed => Self::Closed,
            Protocol::Udp => Self::Udp,
            _ => Self::Connection,
        }
    }
}

/// All flows. The indices contain numbers instead of tuples, which takes 9 bytes per entry instead of 77.
#[derive(Debug, Default)]
pub(super) struct ConntrackFlows {
    flows: BTreeMap<ConntrackFlowNumber, ConntrackFlow>,
    by_original: HashTable<ConntrackFlowNumber>,
    /// Only translated flows.
    by_reply: HashTable<ConntrackFlowNumber>,
    /// Only current flows.
    by_rank: BTreeSet<(EvictionRank, ConntrackFlowNumber)>,
    /// Lingering flows, with the time at which each one ended.
    lingering: VecDeque<(Instant, ConntrackFlowNumber)>,
    next: ConntrackFlowNumber,
    hasher: RandomState,
}

impl ConntrackFlows {
    /// Number of current flows, without lingering ones.
    pub(super) fn len(&self) -> usize {
        self.by_rank.len()
    }

    /// Number of all flows, including lingering ones.
    pub(super) fn held(&self) -> usize {
        self.flows.len()
    }

    /// Entries of the current flows, the oldest first.
    pub(super) fn live(&self) -> impl Iterator<Item = &ConntrackEntry> {
        self.flows.values().filter(|flow| !flow.is_lingering).map(|flow| &flow.entry)
    }

    /// Numbers of the current flows that were last reported before dump `generation`.
    pub(super) fn not_of(&self, generation: u32) -> Vec<ConntrackFlowNumber> {
        let is_older =
            |(_, flow): &(&ConntrackFlowNumber, &ConntrackFlow)| !flow.is_lingering && flow.generation != generation;
        self.flows.iter().filter(is_older).map(|(number, _)| *number).collect()
    }

    /// Finds the current flow with the original addresses and the zone of `entry`.
    pub(super) fn number_of(&self, entry: &ConntrackEntry) -> Option<ConntrackFlowNumber> {
        let hash = self.hasher.hash_one(entry.original);
        let is_same = |number: &ConntrackFlowNumber| {
            let flow = self.flow(*number);
            !flow.is_lingering && flow.entry.original == entry.original && flow.entry.zone == entry.zone
        };
        self.by_original.find(hash, is_same).copied()
    }

    /// Finds the newest translated entry with this original tuple. Current entries come before lingering ones.
    pub(super) fn by_original(&self, tuple: ConntrackTuple) -> Option<&ConntrackEntry> {
        let found = self.by_original.iter_hash(self.hasher.hash_one(tuple)).copied();
        self.best(found, |entry| entry.original == tuple && entry.is_translated())
    }

    /// Finds the newest translated entry with this reply tuple. Current entries come before lingering ones.
    pub(super) fn by_reply(&self, tuple: ConntrackTuple) -> Option<&ConntrackEntry> {
        let found = self.by_reply.iter_hash(self.hasher.hash_one(tuple)).copied();
        self.best(found, |entry| entry.reply == tuple)
    }

    fn best(
        &self,
        numbers: impl Iterator<Item = ConntrackFlowNumber>,
        is_meant: impl Fn(&ConntrackEntry) -> bool,
    ) -> Option<&ConntrackEntry> {
        let meant = numbers.filter(|number| is_meant(self.get(*number)));
        let best = meant.max_by_key(|number| (!self.flow(*number).is_lingering, *number))?;
        Some(self.get(best))
    }

    /// Returns the entry of a flow.
    ///
    /// # Panics
    /// If the flow does not exist. Numbers from an index always exist.
    pub(super) fn get(&self, number: ConntrackFlowNumber) -> &ConntrackEntry {
        &self.flow(number).entry
    }

    fn flow(&self, number: ConntrackFlowNumber) -> &ConntrackFlow {
        self.flows.get(&number).expect("the indices contain no removed flow")
    }

    fn flow_mut(&mut self, number: ConntrackFlowNumber) -> &mut ConntrackFlow {
        self.flows.get_mut(&number).expect("the indices contain no removed flow")
    }

    pub(super) fn insert(&mut self, entry: ConntrackEntry, generation: u32) {
        let number = self.next;
        self.next += 1;
        self.flows.insert(number, ConntrackFlow { entry, generation, is_lingering: false });
        self.by_rank.insert((EvictionRank::of(&entry), number));
        let flows = &self.flows;
        let hasher = &self.hasher;
        let of = |number: &ConntrackFlowNumber| &flows[number].entry;
        let hash = hasher.hash_one(entry.original);
        self.by_original.insert_unique(hash, number, |number| hasher.hash_one(of(number).original));
        if entry.is_translated() {
            let hash = hasher.hash_one(entry.reply);
            self.by_reply.insert_unique(hash, number, |number| hasher.hash_one(of(number).reply));
        }
    }

    /// Updates a flow that was reported again with the same addresses.
    ///
    /// # Panics
    /// If the flow does not exist.
    pub(super) fn update(&mut self, number: ConntrackFlowNumber, entry: ConntrackEntry, generation: u32) {
        let flow = self.flow_mut(number);
        let before = EvictionRank::of(&flow.entry);
        flow.entry = ConntrackEntry { bytes: entry.bytes.or(flow.entry.bytes), ..entry };
        flow.generation = generation;
        let rank = EvictionRank::of(&entry);
        if rank != before {
            self.by_rank.remove(&(before, number));
            self.by_rank.insert((rank, number));
        }
    }

    /// Marks a flow as gone. If it is translated, it can still be looked up for a while.
    ///
    /// # Panics
    /// If the flow does not exist.
    pub(super) fn start_linger(&mut self, number: ConntrackFlowNumber, now: Instant) {
        let flow = self.flow_mut(number);
        if !flow.entry.is_translated() {
            return self.remove(number);
        }
        flow.is_lingering = true;
        let rank = EvictionRank::of(&flow.entry);
        self.by_rank.remove(&(rank, number));
        self.lingering.push_back((now, number));
    }

    /// Removes a flow completely. The caller must already have removed it from `lingering`.
    fn remove(&mut self, number: ConntrackFlowNumber) {
        let Some(flow) = self.flows.remove(&number) else { return };
        self.by_rank.remove(&(EvictionRank::of(&flow.entry), number));
        let in_index = |index: &mut HashTable<ConntrackFlowNumber>, tuple: ConntrackTuple| {
            if let Ok(found) = index.find_entry(self.hasher.hash_one(tuple), |other| *other == number) {
                found.remove();
            }
        };
        in_index(&mut self.by_original, flow.entry.original);
        in_index(&mut self.by_reply, flow.entry.reply);
    }

    /// Removes one flow to make room: the flow that has lingered longest. If no flow lingers, removes the oldest flow of
    /// the first [`EvictionRank`] that has flows. Returns whether the removed flow was a current one.
    pub(super) fn forget_one(&mut self) -> bool {
        let gone = self.lingering.pop_front().map(|(_, number)| number);
        if let Some(number) = gone.or_else(|| self.by_rank.first().map(|(_, number)| *number)) {
            self.remove(number);
        }
        gone.is_none()
    }

    /// Removes the flows that ended at least [`LINGER`] ago.
    pub(super) fn expire(&mut self, now: Instant) {
        while let Some((_, number)) = self.lingering.pop_front_if(|(at, _)| now.duration_since(*at) >= LINGER) {
            self.remove(number);
        }
    }
}
