//! Finds the first connection of a client to a port of a server, in the edges of this host.
//!
//! The host of the client lists the connection. The host of the server does so only if the client is outside the cluster.
//!
//! The name of the remote end can be missing at any time: a connection outlives its DNS response and a restart of the peer, and
//! another host can be silent. So each connection is also remembered by its remote address.

use std::time::Duration;

use foldhash::HashMap;
use rusqlite::Connection;
use serde::{Deserialize, Serialize};
use topology::cluster::HostEntry;
use topology::model::fact::{Direction, FlowKey};
use topology::{Cluster, Moment};

use super::connection_ends::NamedFlow;
use crate::changes::change_log::ChangeLog;
use crate::changes::schema::encode;
use crate::changes::stored_map::StoredMap;
use crate::changes::{Change, ChangeKind};

/// A new flow waits this long for the facts that explain it: a DNS name, a new container, or another host.
const FACTS_WAIT: Duration = Duration::from_secs(10);

/// Minimum time between two comparisons. An ended flow stays in the facts for longer.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of remembered names and addresses. They take a third of the smallest file.
const KNOWN_MAX: usize = 8192;

const DAY_MS: u64 = 24 * 3_600_000;

#[derive(Debug)]
pub(super) struct KnownConnections {
    /// By [`key_of`] the names, or of the local name and the remote address.
    pub(super) known: StoredMap<u64, LastUse>,
    /// When the limit last displaced a connection.
    pub(super) forgot_at: Option<Moment>,
    /// The flows in the facts, and the ended ones that still wait. `None` if a flow has been compared.
    flows: HashMap<FlowKey, Option<WaitingFlow>>,
    compared_at: Option<Moment>,
}

/// The kind of a key, and the day of its last use since 1970. The smallest value is forgotten first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LastUse(KeyKind, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum KeyKind {
    /// One of the addresses of a name.
    Alias,
    /// An address without a name.
    Address,
    Name,
}

#[derive(Debug)]
struct WaitingFlow {
    first_seen: Moment,
    /// Whether it has begun before the list could know what is new.
    is_baseline: bool,
    /// The newest names. They stay if the flow or its container ends.
    named: Option<NamedFlow>,
}

impl KnownConnections {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        let known = StoredMap::load(connection, "connections")?;
        Ok(Self { known, forgot_at: None, flows: HashMap::default(), compared_at: None })
    }

    /// Takes the flows of `own`, and adds a change for each new connection that has waited for its facts.
    pub(super) fn compare(
        &mut self,
        cluster: &Cluster,
        own: &HostEntry,
        time: Moment,
        is_baseline: bool,
        log: &mut ChangeLog,
    ) {
        if self.compared_at.is_some_and(|compared| time.since(compared.uptime) < COMPARISON_INTERVAL) {
            return;
        }
        self.compared_at = Some(time);
        for (flow, edge) in own.flows_with_edges() {
            let new = || Some(WaitingFlow { first_seen: time, is_baseline, named: None });
            if let Some(waiting) = self.flows.entry(flow.key).or_insert_with(new)
                && let Some(named) = edge.and_then(|edge| NamedFlow::of(cluster, own, flow, edge))
            {
                waiting.named = Some(named);
            }
        }
        for waiting in self.take_due(time) {
            let Some(named) = waiting.named else { continue };
            let is_new = self.remember(&named, time) && !waiting.is_baseline;
            if is_new && (named.direction == Direction::Outgoing || named.connection.is_incoming()) {
                let change = Change {
                    at: waiting.first_seen.at,
                    kind: ChangeKind::ConnectionNew,
                    subject: named.local().clone(),
                    detail: String::new(),
                    connection: Some(named.connection),
                };
                log.add(change, Duration::ZERO, time);
            }
        }
        self.flows.retain(|key, waiting| waiting.is_some() || own.graph.flows.contains_key(key));
        if self.known.len() > KNOWN_MAX {
            self.forget_oldest(time);
        }
    }

    /// The flows whose wait is over, the oldest first.
    fn take_due(&mut self, time: Moment) -> Vec<WaitingFlow> {
        let is_due = |waiting: &mut WaitingFlow| time.since(waiting.first_seen.uptime) >= FACTS_WAIT;
        let mut due =
            Vec::from_iter(self.flows.iter_mut().filter_map(|(key, flow)| Some((*key, flow.take_if(is_due)?))));
        due.sort_unstable_by_key(|(key, waiting)| (waiting.first_seen.uptime, *key));
        due.into_iter().map(|(_, waiting)| waiting).collect()
    }

    /// Returns whether the connection is new.
    fn remember(&mut self, flow: &NamedFlow, time: Moment) -> bool {
        let day = time.at.0 / DAY_MS;
        let connection = &flow.connection;
        // A connection within one host has two flows, and only the client's is listed. So the key includes the direction.
        let ends = (&connection.client, &connection.server);
        let name_key = key_of(&(ends, flow.direction, connection.protocol, connection.port));
        let Some(address) = connection.address else {
            return self.insert(name_key, KeyKind::Name, day).is_none();
        };
        let address_key = key_of(&(flow.local(), flow.direction, address, connection.protocol, flow.dialled_port));
        if !flow.has_remote_name {
            return self.insert(address_key, KeyKind::Address, day).is_none();
        }
        let is_new_name = self.insert(name_key, KeyKind::Name, day).is_none();
        let was_nameless = self.insert(address_key, KeyKind::Alias, day) == Some(KeyKind::Address);
        is_new_name && !was_nameless
    }

    /// Returns the kind that the key had before.
    fn insert(&mut self, key: u64, kind: KeyKind, day: u64) -> Option<KeyKind> {
        let before = self.known.get(&key).map(|LastUse(kind, _)| *kind);
        self.known.insert(key, LastUse(kind, day));
        before
    }

    /// Makes room for an eighth of the limit, so that a flood does not sort the map in each comparison.
    fn forget_oldest(&mut self, time: Moment) {
        let mut entries = Vec::from_iter(self.known.iter().map(|(key, last_use)| (*last_use, *key)));
        entries.sort_unstable();
        entries.truncate(entries.len() - KNOWN_MAX / 8 * 7);
        for (LastUse(kind, _), key) in entries {
            self.known.remove(&key);
            if kind != KeyKind::Alias {
                self.forgot_at = Some(time);
            }
        }
    }
}

/// A hash that is the same in each run. Names can be long, and only their equality matters.
fn key_of(value: &impl Serialize) -> u64 {
    let hash = blake3::hash(&encode(value));
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
