//! The time and the processes of one round of the connections probe. The sources and the tracker use both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use topology::{ContainerId, Netns, ProcessId, Timestamp};

/// One moment, as read from two clocks.
#[derive(Clone, Copy, Debug)]
pub struct ClockReading {
    /// Monotonic clock, for durations and rates.
    pub clock: Instant,
    /// Wall clock, for people.
    pub at: Timestamp,
}

/// The processes of the last scan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProcessTable {
    /// By pid.
    pub rows: BTreeMap<u32, ProcessRow>,
}

impl ProcessTable {
    /// Whether the process still ran at the last scan. The pid alone is not enough to know this, because a newer process can
    /// have the same pid.
    #[must_use]
    pub fn contains(&self, id: ProcessId) -> bool {
        self.rows.get(&id.pid).is_some_and(|row| row.id == id)
    }

    /// The start time of the oldest process in each network namespace except `host`.
    pub(crate) fn first_starts(&self, host: Option<Netns>) -> BTreeMap<Netns, u64> {
        let mut starts = BTreeMap::new();
        for row in self.rows.values().filter(|row| row.netns != host) {
            if let Some(netns) = row.netns {
                let first = starts.entry(netns).or_insert(row.id.start);
                *first = row.id.start.min(*first);
            }
        }
        starts
    }

    /// Whether the process opens sockets for other programs, and starts these when a client comes (socket activation).
    #[must_use]
    pub fn is_socket_manager(&self, id: ProcessId) -> bool {
        const MANAGERS: [&str; 4] = ["init", "systemd", "inetd", "xinetd"];
        self.rows.get(&id.pid).is_some_and(|row| row.id == id && MANAGERS.contains(&&*row.name))
    }
}

/// A process in the last scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessRow {
    /// Pid and start time.
    pub id: ProcessId,
    /// Name of the program, without its path.
    pub name: Arc<str>,
    /// Pid of its parent.
    pub parent: u32,
    /// Its network namespace. `None` if this program has no permission to read it.
    pub netns: Option<Netns>,
    /// The container it runs in.
    pub container: Option<ContainerId>,
    /// The host workload that it belongs to, if this is an application.
    pub application: Option<ContainerId>,
}
