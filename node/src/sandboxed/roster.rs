//! The hosts that are expected to stay in the mesh. The mesh forgets a silent peer after ten minutes, and a peer that restarts has forgotten
//! all. The roster keeps each such host with its sites and workloads until it returns, leaves or is removed. No IO, no clock.
//!
//! ```text
//! live ── is silent ──▶ awaited ── does not return in time ──▶ lost ── responds ──▶ live
//! ```
//!
//! The mesh waits half a minute for a silent host. The roster waits longer if the host has announced a restart, or if this peer has
//! restarted itself.

mod last_facts;
mod overlay;
mod shared;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shared_settings::KEPT_FOR;
use topology::model::fact::Expected;
use topology::{HostId, HostLiveness, Moment, Timestamp, Timing};

pub(crate) use last_facts::LastFacts;
pub(crate) use overlay::Overlay;
pub(crate) use shared::{RosterFeed, SharedRoster, host_liveness};

/// Key of the entry that a peer publishes when it leaves. The next run does not have it.
pub(crate) const LEAVE_KEY: &[u8] = b"goodbye";

/// Maximum number of hosts. Any member can invent hosts.
const HOSTS_MAX: usize = 4096;

/// Maximum size of the facts of all hosts. Further hosts have only their names.
const BYTES_MAX: usize = 8 << 20;

/// The last contacts that two peers have had with a host differ by less than this.
const CONTACT_SLACK: Duration = Duration::from_mins(1);

/// Time in which the live hosts find a peer that has started. They need about 20 s to notice one that hangs, and then try every 10 s.
pub(crate) const RECONNECT_WITHIN: Duration = Duration::from_secs(45);

/// The other hosts that this peer expects.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    timing: Timing,
    hosts: BTreeMap<HostId, Record>,
    /// Grows when a host is added or removed, or gets another standing or other facts.
    version: u64,
    has_refused_host: bool,
}

/// What a peer knows about one host. Peers store it, and exchange those of the lost hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    facts: LastFacts,
    expected: Expected,
    /// The last contact, by the clock of the peer that has this record. For a live host, it is only set in a [`StoredRoster`].
    last_seen: Timestamp,
    standing: Standing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Standing {
    Live,
    Awaited {
        /// When the wait has begun.
        since: Timestamp,
        /// The uptime at which it ends. `None` as long as the mesh waits too.
        #[serde(skip)]
        until: Option<Duration>,
    },
    Lost,
}

/// The form in which a roster outlasts a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoredRoster {
    saved_at: Timestamp,
    hosts: BTreeMap<HostId, Record>,
}

impl Roster {
    pub(crate) fn new(timing: Timing) -> Self {
        Self { timing, ..Self::default() }
    }

    /// Adds the hosts of an earlier run. Those that were not lost yet have `patience` to respond. A restart continues an earlier wait.
    ///
    /// An older roster than [`KEPT_FOR`] is discarded, because the removals of its hosts are forgotten.
    pub(crate) fn restore(&mut self, stored: StoredRoster, patience: Duration, now: Moment) {
        if stored.saved_at.seconds_until(now.at) >= KEPT_FOR.as_secs() {
            return;
        }
        for (host, mut record) in stored.hosts {
            let wait = |since: Timestamp| {
                let left = self.timing.return_within.saturating_sub(Duration::from_secs(since.seconds_until(now.at)));
                let left = if record.expected.is_restarting { left } else { left.min(patience) };
                Standing::Awaited { since, until: Some(now.uptime + left.max(patience.min(RECONNECT_WITHIN))) }
            };
            record.standing = match record.standing {
                Standing::Live => wait(now.at),
                Standing::Awaited { since, .. } => wait(since),
                Standing::Lost => Standing::Lost,
            };
            if !self.hosts.contains_key(&host) {
                self.insert(host, record);
            }
        }
    }

    /// The state for [`Self::restore`].
    pub(crate) fn stored(&self, now: Timestamp) -> StoredRoster {
        let mut hosts = self.hosts.clone();
        hosts.values_mut().filter(|record| record.standing == Standing::Live).for_each(|record| record.last_seen = now);
        StoredRoster { saved_at: now, hosts }
    }

    /// Takes the liveness of a host from the mesh. `expected` is `None` if the mesh lacks this fact, and then no host is added.
    pub(crate) fn see(&mut self, host: &HostId, life: HostLiveness, expected: Option<Expected>, now: Moment) {
        let known = self.hosts.get(host);
        let Some(expected) = expected.or(known.map(|record| record.expected)) else { return };
        let last_seen = life.stale().and_then(|stale| stale.since).unwrap_or_default();
        let awaited = |until| Standing::Awaited { since: last_seen, until };
        let left = self.timing.return_within.saturating_sub(Duration::from_secs(last_seen.seconds_until(now.at)));
        let standing = match (life, known.map(|record| record.standing)) {
            (HostLiveness::Live, _) => Standing::Live,
            (_, Some(Standing::Lost)) => Standing::Lost,
            _ if expected.is_restarting && !left.is_zero() => awaited(Some(now.uptime + left)),
            (HostLiveness::Suspect { .. }, _) => awaited(None),
            _ => Standing::Lost,
        };
        let facts = self.hosts.remove(host).map_or_default(|record| record.facts);
        self.insert(host.clone(), Record { facts, expected, last_seen, standing });
    }

    /// Replaces the facts of a known host. If the roster is full, it keeps only the name.
    pub(crate) fn set_facts(&mut self, host: &HostId, facts: LastFacts) {
        let facts = self.fitted(host, facts);
        if let Some(record) = self.hosts.get_mut(host).filter(|record| record.facts != facts) {
            record.facts = facts;
            self.version += 1;
        }
    }

    /// Takes the record of a host that another peer has lost. What this peer knows itself counts more.
    pub(crate) fn learn_loss(&mut self, host: &HostId, theirs: Record, now: Timestamp) {
        let last_seen = theirs.last_seen.min(now);
        let is_later = |one: Timestamp, other: Timestamp| other.seconds_until(one) >= CONTACT_SLACK.as_secs();
        let Some(ours) = self.hosts.get_mut(host) else {
            let facts = self.fitted(host, theirs.facts.checked());
            return self.insert(host.clone(), Record { facts, last_seen, standing: Standing::Lost, ..theirs });
        };
        let is_news = match ours.standing {
            Standing::Live => false,
            Standing::Awaited { .. } => !is_later(ours.last_seen, last_seen),
            Standing::Lost => is_later(last_seen, ours.last_seen),
        };
        if is_news {
            ours.last_seen = ours.last_seen.max(last_seen);
            ours.standing = Standing::Lost;
            self.version += 1;
        }
    }

    /// Ends the waits that are over, and drops the silent hosts that were removed after their last contact.
    pub(crate) fn advance(&mut self, now: Moment, removed_at: impl Fn(&HostId) -> Option<Timestamp>) {
        let count = self.hosts.len();
        self.hosts
            .retain(|host, record| record.standing == Standing::Live || removed_at(host) < Some(record.last_seen));
        self.version += u64::from(self.hosts.len() < count);
        for record in self.hosts.values_mut() {
            if matches!(record.standing, Standing::Awaited { until: Some(until), .. } if until <= now.uptime) {
                record.standing = Standing::Lost;
                self.version += 1;
            }
        }
    }

    /// Drops a host that has left, or is not expected any more.
    pub(crate) fn remove(&mut self, host: &HostId) {
        self.version += u64::from(self.hosts.remove(host).is_some());
    }

    /// Drops all hosts that are not lost. This host leaves, so it will not learn what becomes of them.
    pub(crate) fn keep_only_lost(&mut self) {
        self.hosts.retain(|_, record| record.standing == Standing::Lost);
        self.version += 1;
    }

    /// The liveness that people see. `None` if the host is not expected.
    pub(crate) fn life(&self, host: &HostId) -> Option<HostLiveness> {
        self.hosts.get(host).map(Record::life)
    }

    /// The hosts that are awaited or lost.
    pub(crate) fn silent(&self) -> impl Iterator<Item = (&HostId, &Record)> {
        self.hosts.iter().filter(|(_, record)| record.standing != Standing::Live)
    }

    pub(crate) fn lost(&self) -> impl Iterator<Item = (&HostId, &Record)> {
        self.hosts.iter().filter(|(_, record)| record.standing == Standing::Lost)
    }

    /// Whether a host has time left to respond.
    pub(crate) fn awaits_host(&self) -> bool {
        self.hosts.values().any(|record| matches!(record.standing, Standing::Awaited { .. }))
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// A text for people, if the limit has kept a host out.
    pub(crate) fn problem(&self) -> Option<String> {
        (self.has_refused_host && self.hosts.len() >= HOSTS_MAX).then(|| {
            format!(
                "{HOSTS_MAX} hosts are expected, which is the limit, so the loss of a further one is forgotten after ten minutes: \
                 remove lost hosts with `scope host rm NAME`"
            )
        })
    }

    fn insert(&mut self, host: HostId, record: Record) {
        if self.hosts.len() >= HOSTS_MAX {
            self.has_refused_host = true;
        } else {
            self.hosts.insert(host, record);
            self.version += 1;
        }
    }

    fn fitted(&self, host: &HostId, facts: LastFacts) -> LastFacts {
        let others = self.hosts.iter().filter(|(other, _)| *other != host);
        let bytes: usize = others.map(|(_, record)| record.facts.bytes()).sum();
        if bytes + facts.bytes() <= BYTES_MAX { facts } else { facts.only_name() }
    }
}

impl StoredRoster {
    pub(crate) fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }
}

impl Record {
    fn life(&self) -> HostLiveness {
        match self.standing {
            Standing::Live => HostLiveness::Live,
            Standing::Awaited { .. } => HostLiveness::Suspect { since: self.last_seen },
            Standing::Lost => HostLiveness::Gone { since: self.last_seen },
        }
    }
}
