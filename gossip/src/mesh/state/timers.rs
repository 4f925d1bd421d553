//! The timers of all parts.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use super::peer_index::PeerIndex;
use crate::mesh::Time;

/// The purpose of a timer. Timers with the same time expire in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mesh) enum Timer {
    /// A time limit in the tree of this origin.
    Tree(PeerIndex),
    /// The delayed messages for this neighbour.
    Link(PeerIndex),
    Neighbours,
    Round,
    KeepAlive,
}

/// A queue of timers. A timer cannot be cancelled, so its owner checks whether it is still needed.
#[derive(Debug, Default)]
pub(in crate::mesh) struct Timers(BinaryHeap<Reverse<(Time, Timer)>>);

impl Timers {
    pub(in crate::mesh) fn schedule(&mut self, at: Time, timer: Timer) {
        self.0.push(Reverse((at, timer)));
    }

    pub(in crate::mesh) fn next(&self) -> Option<Time> {
        self.0.peek().map(|Reverse((at, _))| *at)
    }

    /// Removes the first timer if it is due, and returns it with its time.
    pub(in crate::mesh) fn pop_due(&mut self, now: Time) -> Option<(Time, Timer)> {
        self.next().filter(|at| *at <= now)?;
        self.0.pop().map(|Reverse(due)| due)
    }
}

/// The first multiple of `step` after `now`. Timers that use it expire together, so the peer wakes up less often.
pub(in crate::mesh) fn next_multiple(now: Time, step: Duration) -> Time {
    let past_ns = u64::try_from(now.as_nanos() % step.as_nanos()).expect("a step is shorter than 500 years");
    now + step - Duration::from_nanos(past_ns)
}
