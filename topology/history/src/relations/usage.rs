//! The times and the counters of a relation.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::fact::Protocol;

use super::observer::Sighting;
use super::watch::{HOUR_MS, HourSet, Watch, hour_of};

/// Number of programs, and of addresses, that a relation keeps. These are the newest ones.
const NAMES_MAX: usize = 4;

/// The use of a relation in some period. The file has the short names of the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Usage {
    #[serde(rename = "f")]
    pub(super) first_seen: Timestamp,
    #[serde(rename = "c")]
    pub(super) counters: Counters,
    #[serde(rename = "h")]
    pub(super) hours: HourSet,
    /// The newest one comes first.
    #[serde(rename = "n")]
    pub(super) programs: Vec<String>,
    /// The newest one comes first.
    #[serde(rename = "a")]
    pub(super) addresses: Vec<IpAddr>,
    #[serde(rename = "p")]
    pub(super) published_port: Option<u16>,
}

/// The part of a [`Usage`] that changes all the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 4]", into = "[u64; 4]")]
pub(super) struct Counters {
    pub(super) last_seen: Timestamp,
    pub(super) connections: u64,
    pub(super) bytes_sent: u64,
    pub(super) bytes_received: u64,
}

impl From<[u64; 4]> for Counters {
    fn from([last_seen, connections, bytes_sent, bytes_received]: [u64; 4]) -> Self {
        Self { last_seen: Timestamp(last_seen), connections, bytes_sent, bytes_received }
    }
}

impl From<Counters> for [u64; 4] {
    fn from(counters: Counters) -> Self {
        [counters.last_seen.0, counters.connections, counters.bytes_sent, counters.bytes_received]
    }
}

/// The later of two times of which `new` was read last. If `old` is far ahead, the clock has been set back, and `old` is wrong.
fn latest(old: Timestamp, new: Timestamp) -> Timestamp {
    if old.0.saturating_sub(new.0) > HOUR_MS { new } else { old.max(new) }
}

impl Usage {
    pub(super) fn of(sighting: &Sighting, watch: &Watch) -> Self {
        let Sighting { at, connections, bytes_sent, bytes_received, .. } = *sighting;
        Self {
            first_seen: at,
            counters: Counters { last_seen: at, connections, bytes_sent, bytes_received },
            hours: HourSet::of(watch.serial(at)),
            programs: Some(&sighting.program).filter(|name| !name.is_empty()).cloned().into_iter().collect(),
            addresses: (sighting.key.protocol != Protocol::Unix).then_some(sighting.address).into_iter().collect(),
            published_port: sighting.published_port,
        }
    }

    /// Adds the use in a later period. Returns whether this has changed more than the counters and the choice of the newest names.
    pub(super) fn add(&mut self, later: Self) -> bool {
        let before = self.outline();
        self.counters = Counters {
            last_seen: latest(self.counters.last_seen, later.counters.last_seen),
            connections: self.counters.connections.saturating_add(later.counters.connections),
            bytes_sent: self.counters.bytes_sent.saturating_add(later.counters.bytes_sent),
            bytes_received: self.counters.bytes_received.saturating_add(later.counters.bytes_received),
        };
        add_newest(&mut self.programs, later.programs);
        add_newest(&mut self.addresses, later.addresses);
        self.published_port = later.published_port.or(self.published_port);
        self.hours.add(&later.hours) || self.outline() != before
    }

    fn outline(&self) -> (u32, usize, usize, bool) {
        (hour_of(self.counters.last_seen), self.programs.len(), self.addresses.len(), self.published_port.is_some())
    }
}

/// Moves `newer` to the front of `list`.
fn add_newest<T: PartialEq>(list: &mut Vec<T>, newer: Vec<T>) {
    list.retain(|old| !newer.contains(old));
    list.splice(..0, newer);
    list.truncate(NAMES_MAX);
}
