//! Records what each host has published, and which version of these facts every other host holds.
//!
//! The monitor sees every publication and every change at every host. From these records it computes how long changes take
//! to reach all hosts, which changes are still missing, and whether a host holds something that was never published.

use std::time::Duration;

use gossip::mesh::Time;
use gossip::{Epoch, Interval, OriginId, PeerId, StateHash, Version};

/// Maximum number of broken invariants that are described. Further broken invariants are only counted.
const BROKEN_KEPT: usize = 10;

/// Epoch and version of an origin in 8 bytes. The size matters, because a simulation of a thousand hosts stores a million of
/// them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CompactVersion {
    epoch: u32,
    version: u32,
}

impl CompactVersion {
    pub(crate) fn new(epoch: Epoch, version: Version) -> CompactVersion {
        let narrow = |number: u64| u32::try_from(number).expect("simulations have fewer than 2^32 epochs and versions");
        CompactVersion { epoch: narrow(epoch.0), version: narrow(version.0) }
    }

    pub(crate) fn version(self) -> Version {
        Version(self.version.into())
    }
}

/// One publication of a host.
#[derive(Debug)]
struct Publication {
    until: CompactVersion,
    at: Time,
    hash: StateHash,
    /// Whether the delay of this publication is measured.
    measured: bool,
    /// When the last host received the publication.
    last: Time,
}

/// The recorded publications, what each host holds, and broken invariants.
#[derive(Debug)]
pub(crate) struct ReplicationMonitor {
    hosts: usize,
    /// Publications of each host, oldest first.
    publications: Vec<Vec<Publication>>,
    /// The version of the facts of host `of` that host `at` holds. The index is `at * hosts + of`.
    held: Vec<CompactVersion>,
    /// When each running host started. The delay of a publication is measured only at hosts that had started before it.
    member_since: Vec<Option<Time>>,
    /// Whether a host takes part in measurements, as sender and as receiver.
    watched: Vec<bool>,
    measuring: bool,
    /// Microseconds from a publication to its arrival at a host, one value for each publication and receiving host.
    delays_us: Vec<u32>,
    /// Payload bytes that all hosts together would receive if each got every payload exactly once. Counts all publications
    /// since the measurement started.
    due_bytes: u64,
    payload_bytes: u64,
    publications_measured: u64,
    goal: Option<ConvergenceGoal>,
    broken: Vec<String>,
    broken_count: usize,
}

/// The versions that a set of hosts should reach.
#[derive(Debug)]
struct ConvergenceGoal {
    of: Vec<CompactVersion>,
    by: Vec<bool>,
    missing: usize,
    set_at: Time,
    reached_at: Option<Time>,
}

/// Results of one measurement.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct PropagationStats {
    /// Microseconds from a publication to its arrival at a host, one value for each publication and receiving host, in
    /// rising order.
    pub(crate) delays_us: Vec<u32>,
    /// Microseconds from a publication to its arrival at the last host, one value for each publication, in rising order.
    pub(crate) full_us: Vec<u32>,
    /// Payload bytes that all hosts together would receive if each got every payload exactly once.
    pub(crate) due_bytes: u64,
}

impl ReplicationMonitor {
    pub(crate) fn new(hosts: usize) -> ReplicationMonitor {
        ReplicationMonitor {
            hosts,
            publications: (0..hosts).map(|_| Vec::new()).collect(),
            held: vec![CompactVersion::default(); hosts * hosts],
            member_since: vec![None; hosts],
            watched: vec![true; hosts],
            measuring: false,
            delays_us: Vec::new(),
            due_bytes: 0,
            payload_bytes: 0,
            publications_measured: 0,
            goal: None,
            broken: Vec::new(),
            broken_count: 0,
        }
    }

    /// Records that the program starts on a host. The host holds nothing yet.
    pub(crate) fn started(&mut self, host: u32, member_since: Time) {
        let row = host as usize * self.hosts;
        self.held[row..row + self.hosts].fill(CompactVersion::default());
        self.publications[host as usize].clear();
        self.member_since[host as usize] = Some(member_since);
    }

    /// Records that the program has ended on a host.
    pub(crate) fn stopped(&mut self, host: u32) {
        self.member_since[host as usize] = None;
    }

    /// Excludes a host from the measurement of delays, as sender and as receiver.
    pub(crate) fn leave_out(&mut self, host: u32) {
        self.watched[host as usize] = false;
    }

    /// Records a publication.
    pub(crate) fn published(
        &mut self,
        host: u32,
        interval: &Interval,
        hash: StateHash,
        payload_bytes: usize,
        now: Time,
    ) {
        let index = host as usize;
        let until = CompactVersion::new(interval.origin().epoch, interval.span().until);
        let measured = self.measuring && self.watched[index];
        self.publications[index].push(Publication { until, at: now, hash, measured, last: now });
        self.held[index * self.hosts + index] = until;
        if self.measuring {
            let others = self.member_since.iter().flatten().filter(|since| **since <= now).count() as u64 - 1;
            self.due_bytes += payload_bytes as u64 * others;
            self.payload_bytes += payload_bytes as u64;
            self.publications_measured += 1;
        }
    }

    /// Records that host `at` applied `interval` of host `of`. Before that, host `at` held version `held`.
    pub(crate) fn changed(&mut self, at: u32, of: u32, interval: &Interval, held: Version, now: Time) {
        let slot = at as usize * self.hosts + of as usize;
        let before = self.held[slot];
        let after = CompactVersion::new(interval.origin().epoch, interval.span().until);
        if after <= before {
            self.broken(|| format!("host {at} went back from {before:?} of host {of} to {after:?} at {now:?}"));
            return;
        }
        if before.epoch == after.epoch && before.version() != held {
            self.broken(|| format!("host {at} reports that it held {held} of host {of}, but it held {before:?}"));
        }
        self.held[slot] = after;
        if let Some(goal) = &mut self.goal {
            goal.reached(before, after, at, of, now);
        }
        let published = &mut self.publications[of as usize];
        let end = published.partition_point(|publication| publication.until <= after);
        if end == 0 || published[end - 1].until != after {
            let earlier_run = published.first().is_none_or(|first| first.until.epoch > after.epoch);
            if !earlier_run {
                self.broken(|| format!("host {at} holds {after:?} of host {of}, which was never published"));
            }
            return;
        }
        let since = self.member_since[at as usize].unwrap_or(Time::MAX);
        for publication in published[..end].iter_mut().rev().take_while(|publication| publication.until > before) {
            if publication.measured && self.watched[at as usize] && publication.at >= since {
                publication.last = now;
                let delay_us = (now - publication.at).as_micros();
                self.delays_us.push(u32::try_from(delay_us).unwrap_or(u32::MAX));
            }
        }
    }

    /// Records that host `at` has forgotten host `of`.
    pub(crate) fn forgotten(&mut self, at: u32, of: u32) {
        self.held[at as usize * self.hosts + of as usize] = CompactVersion::default();
    }

    /// The version of host `of` that host `at` holds.
    pub(crate) fn held(&self, at: u32, of: u32) -> CompactVersion {
        self.held[at as usize * self.hosts + of as usize]
    }

    /// The state hash of a published version. `None` if the version belongs to an earlier run.
    pub(crate) fn hash_of(&self, of: u32, held: CompactVersion) -> Option<StateHash> {
        let published = &self.publications[of as usize];
        let found = published.binary_search_by_key(&held, |publication| publication.until).ok()?;
        Some(published[found].hash)
    }

    /// Starts or stops the measurement of publications.
    pub(crate) fn set_measuring(&mut self, on: bool) {
        self.measuring = on;
    }

    /// Returns the results since the last call and resets them.
    pub(crate) fn take_spread(&mut self) -> PropagationStats {
        let mut delays_us = std::mem::take(&mut self.delays_us);
        delays_us.sort_unstable();
        let mut full_us = Vec::new();
        for publication in self.publications.iter_mut().flatten().filter(|publication| publication.measured) {
            publication.measured = false;
            full_us.push(u32::try_from((publication.last - publication.at).as_micros()).unwrap_or(u32::MAX));
        }
        full_us.sort_unstable();
        PropagationStats { delays_us, full_us, due_bytes: std::mem::take(&mut self.due_bytes) }
    }

    /// Sets a new goal: each host in `hosts` must hold everything that the hosts in `hosts` have published so far.
    pub(crate) fn set_goal(&mut self, hosts: &[u32], now: Time) {
        let mut of = vec![CompactVersion::default(); self.hosts];
        let mut by = vec![false; self.hosts];
        for &host in hosts {
            of[host as usize] = self.held(host, host);
            by[host as usize] = true;
        }
        let lacks = |&at: &u32| {
            (0..self.hosts).filter(|&of_host| self.held[at as usize * self.hosts + of_host] < of[of_host]).count()
        };
        let missing = hosts.iter().map(lacks).sum();
        let reached_at = (missing == 0).then_some(now);
        self.goal = Some(ConvergenceGoal { of, by, missing, set_at: now, reached_at });
    }

    /// Time from setting the goal to reaching it. `None` if it is not reached yet.
    pub(crate) fn goal_reached_after(&self) -> Option<Duration> {
        let goal = self.goal.as_ref()?;
        Some(goal.reached_at? - goal.set_at)
    }

    /// Number of pairs (receiver, origin) in which the receiver does not yet hold the version of the goal.
    pub(crate) fn missing(&self) -> usize {
        self.goal.as_ref().map_or(0, |goal| goal.missing)
    }

    /// Records a broken invariant.
    pub(crate) fn broken(&mut self, what: impl FnOnce() -> String) {
        self.broken_count += 1;
        if self.broken.len() < BROKEN_KEPT {
            self.broken.push(what());
        }
    }

    /// Number of broken invariants, and descriptions of the first few.
    pub(crate) fn violations(&self) -> (usize, &[String]) {
        (self.broken_count, &self.broken)
    }
}

impl ConvergenceGoal {
    fn reached(&mut self, before: CompactVersion, after: CompactVersion, at: u32, of: u32, now: Time) {
        let want = self.of[of as usize];
        let is_open = self.reached_at.is_none();
        if is_open && self.by[at as usize] && before < want && after >= want {
            self.missing -= 1;
            if self.missing == 0 {
                self.reached_at = Some(now);
            }
        }
    }
}

/// The number of the host to which a peer ID belongs, see [`peer_id`].
pub(crate) fn host_of(peer: PeerId) -> u32 {
    let bytes = peer.as_bytes();
    u32::from_le_bytes([bytes[28], bytes[29], bytes[30], bytes[31]])
}

/// A random peer ID that ends with the number of its host.
pub(crate) fn peer_id(mut random: [u8; 32], host: u32) -> PeerId {
    random[28..].copy_from_slice(&host.to_le_bytes());
    PeerId::from_bytes(random)
}

/// The origin of one run of a host.
pub(crate) fn origin_id(peer: PeerId, epoch: u64) -> OriginId {
    OriginId { peer, epoch: Epoch(epoch) }
}
