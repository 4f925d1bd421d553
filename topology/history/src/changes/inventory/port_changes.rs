//! Finds the ports that have been opened or closed. A port that comes back soon, for example after a restart of its server, is no
//! change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rusqlite::Connection;
use serde::{Deserialize, Serialize};
use topology::changes::{ChangeDetector, Comparison, START_DURATION};
use topology::describe::ports::Reachable;
use topology::model::fact::Protocol;
use topology::{Moment, Timestamp};

use super::{BASELINE_DURATION, sees_connections};
use crate::changes::change_log::ChangeLog;
use crate::changes::open_ports::{FoundPort, open_ports};
use crate::changes::stored_map::StoredMap;
use crate::changes::{Change, ChangeKind, End};

/// Maximum number of ports. Changes of further ones are not found.
const PORTS_MAX: usize = 4096;

/// A known port must be closed or different for this time before it is a change.
const DIFFERENCE_DURATION_MIN: Duration = Duration::from_secs(5);

/// A port that may belong to a client counts only after this time. DNS queries give up earlier.
const CLIENT_DURATION_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct PortKey {
    /// The owner of the network namespace. `None` for the host's own one, where a port stays the same if another program takes it.
    namespace: Option<End>,
    protocol: Protocol,
    port: u16,
}

impl PortKey {
    fn of(found: &FoundPort<'_>) -> Self {
        Self {
            namespace: (!found.is_in_host_network).then(|| found.owner.clone()),
            protocol: found.protocol,
            port: found.port,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KnownPort {
    owner: End,
    reachable: Reachable,
    /// The ports of the host at which it is published.
    published: BTreeSet<u16>,
}

impl KnownPort {
    /// Whether somebody can reach it who could not reach `old`.
    fn is_more_open_than(&self, old: &Self) -> bool {
        self.reachable > old.reachable || !self.published.is_subset(&old.published)
    }
}

/// A port in the facts.
struct CurrentPort {
    port: KnownPort,
    is_owner_known: bool,
    may_be_client: bool,
    /// When its container was created, or else its process.
    owner_since: Timestamp,
}

/// A port in the facts that is not known yet.
#[derive(Clone, Copy, Debug)]
struct Candidate {
    since: Moment,
    /// `false` if it has been open before the table began.
    is_new: bool,
}

#[derive(Debug)]
pub(super) struct KnownPorts {
    pub(super) known: StoredMap<PortKey, KnownPort>,
    /// The known ports that the facts have had in this run.
    seen: BTreeSet<PortKey>,
    /// The known ports that are closed or different, each with the time at which this began.
    differing: BTreeMap<PortKey, Moment>,
    /// The ports that wait for [`CLIENT_DURATION_MAX`]. The facts limit their number.
    candidates: BTreeMap<PortKey, Candidate>,
    /// Whether the facts do not name the owner of a port yet.
    pub(super) lacks_owners: bool,
}

impl KnownPorts {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        let known = StoredMap::load(connection, "ports")?;
        Ok(Self {
            known,
            seen: BTreeSet::new(),
            differing: BTreeMap::new(),
            candidates: BTreeMap::new(),
            lacks_owners: false,
        })
    }

    /// Whether a later comparison can find a change in the same facts.
    pub(super) fn has_timeouts(&self) -> bool {
        !(self.differing.is_empty() && self.candidates.is_empty())
    }

    pub(super) fn compare(&mut self, comparison: Comparison<'_>, containers: &ChangeDetector, log: &mut ChangeLog) {
        let time = comparison.now;
        let current = current_ports(comparison);
        self.lacks_owners = current.values().any(|port| !port.is_owner_known);
        self.find_differences(&current, comparison, containers);
        self.report_differences(&current, time, containers, log);

        // A runtime that responds late shows more of what has existed before the first start.
        let is_adopting = containers.adopted_at.is_some_and(|at| time.since(at) < BASELINE_DURATION);
        let mut earlier = std::mem::take(&mut self.candidates);
        for (key, current) in current.into_iter().filter(|(_, port)| port.is_owner_known) {
            if !self.known.contains_key(&key) && self.known.len() < PORTS_MAX {
                let has_old_owner = comparison.is_before_first_start(current.owner_since).unwrap_or(true);
                let is_new = !(has_old_owner && (comparison.is_baseline || is_adopting));
                let candidate = earlier.remove(&key).unwrap_or(Candidate { since: time, is_new });
                if current.may_be_client && time.since(candidate.since.uptime) < CLIENT_DURATION_MAX {
                    self.candidates.insert(key, candidate);
                    continue;
                }
                if candidate.is_new {
                    let change = change(ChangeKind::PortOpened, &key, &current.port, "", candidate.since.at);
                    log.add(change, Duration::ZERO, time);
                }
                self.known.insert(key.clone(), current.port);
            }
            self.seen.extend(self.known.contains_key(&key).then_some(key));
        }
    }

    fn find_differences(
        &mut self,
        current: &BTreeMap<PortKey, CurrentPort>,
        Comparison { graph, now, .. }: Comparison<'_>,
        containers: &ChangeDetector,
    ) {
        let is_blind = sees_connections(graph) == Some(false);
        let differs = |&(key, old): &(&PortKey, &KnownPort)| {
            let is_different = match current.get(key) {
                Some(new) => new.is_owner_known && new.port != *old,
                None => self.seen.contains(key) || now.uptime >= START_DURATION,
            };
            is_different && !is_blind && !containers.is_undescribed(&old.owner, graph)
        };
        let since = |key: &PortKey| self.differing.get(key).copied().unwrap_or(now);
        self.differing = self.known.iter().filter(differs).map(|(key, _)| (key.clone(), since(key))).collect();
    }

    fn report_differences(
        &mut self,
        current: &BTreeMap<PortKey, CurrentPort>,
        time: Moment,
        containers: &ChangeDetector,
        log: &mut ChangeLog,
    ) {
        let is_lasting = |key: &PortKey, since: &mut Moment| {
            let is_settling = self.known.get(key).is_some_and(|old| containers.is_settling(&old.owner, time.uptime));
            time.since(since.uptime) >= DIFFERENCE_DURATION_MIN && !is_settling
        };
        for (key, since) in self.differing.extract_if(.., is_lasting).collect::<Vec<_>>() {
            let Some(old) = self.known.remove(&key) else { continue };
            let new = current.get(&key).map(|new| &new.port);
            let change = match new {
                None => Some(change(ChangeKind::PortClosed, &key, &old, "was ", since.at)),
                Some(new) if new.is_more_open_than(&old) => {
                    Some(change(ChangeKind::PortOpened, &key, new, "now ", since.at))
                }
                Some(new) if old.is_more_open_than(new) => {
                    Some(change(ChangeKind::PortClosed, &key, new, "now only ", since.at))
                }
                Some(_) => None,
            };
            if let Some(change) = change {
                log.add(change, Duration::ZERO, time);
            }
            match new {
                Some(new) => self.known.insert(key, new.clone()),
                None => drop(self.seen.remove(&key)),
            }
        }
    }
}

fn current_ports(comparison: Comparison<'_>) -> BTreeMap<PortKey, CurrentPort> {
    let booted_at = comparison.graph.host.booted_at;
    let mut ports: BTreeMap<PortKey, CurrentPort> = BTreeMap::new();
    for found in open_ports(comparison.graph).into_iter().filter(|port| !port.is_ephemeral()) {
        let key = PortKey::of(&found);
        let may_be_client = found.may_be_client();
        let FoundPort { owner, reachable, published, process, container, is_owner_known, .. } = found;
        let started_at = process.map(|process| process.id.started_at(booted_at));
        let created_at = container.map(|container| container.created_at).filter(|at| at.0 > 0);
        let port = KnownPort { owner, reachable, published };
        // Two programs can have one port on different addresses.
        if ports.get(&key).is_none_or(|other| port.is_more_open_than(&other.port)) {
            let owner_since = created_at.or(started_at).unwrap_or_default();
            ports.insert(key, CurrentPort { port, is_owner_known, may_be_client, owner_since });
        }
    }
    ports
}

/// A change with a detail such as `80/tcp, now reachable from other machines, published at 8080`.
fn change(kind: ChangeKind, key: &PortKey, port: &KnownPort, tense: &str, at: Timestamp) -> Change {
    let from = match port.reachable {
        Reachable::Container => "its container",
        Reachable::Host => "its host",
        Reachable::ContainerNetworks => "container networks",
        Reachable::Network => "other machines",
    };
    let mut detail = format!("{}/{}, {tense}reachable from {from}", key.port, key.protocol.as_str());
    if !port.published.is_empty() {
        let published: Vec<String> = port.published.iter().map(u16::to_string).collect();
        detail = format!("{detail}, published at {}", published.join(" and "));
    }
    Change { at, kind, subject: port.owner.clone(), detail, connection: None }
}
