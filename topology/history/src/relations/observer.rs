//! Turns the usage of this host's flows into sightings of relations. No IO, and time is an argument.
//!
//! ```text
//! Cluster ─▶ known flows ─┐      ┌─ certain ───▶ fair shares ─▶ Sighting
//!                         ├─ ends┤                    ▲
//! FlowUsage ──────────────┘      └─ uncertain ─▶ waiting
//! ```
//!
//! Usage arrives a few seconds after its connections, and their processes can have ended by then. So the observer follows
//! the edges of its host, and keeps the endpoints of each flow for a while ([`known_flows`]).
//!
//! The facts that explain a flow can also arrive after its usage: a DNS name, a new container, or all other hosts after a
//! start. A false relation is worse than a missing one. So usage with an uncertain end waits for a limited time ([`ends`]).

mod clients;
mod endpoint_names;
mod ends;
mod known_flows;
mod recent_ends;
mod shares;
#[cfg(test)]
mod tests;
mod usual_clients;
mod waiting;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use serde::{Deserialize, Serialize};
use topology::model::fact::{Direction, Protocol};
use topology::model::usage::FlowUsage;
use topology::{Cluster, HostId, Timestamp};

use super::{End, RelationKey};
use ends::{EndFinder, FoundEnds, Outcome};
use known_flows::KnownFlows;
use recent_ends::RecentEnds;
use shares::Shares;
use usual_clients::UsualClients;
use waiting::{Waiting, WaitingUsage};

/// Minimum time between two attempts to find the ends of waiting usage.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A relation had a connection. If both of its ends are on this host, each end has its own sightings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sighting {
    pub key: RelationKey,
    /// Outgoing if the client is the local end.
    pub seen_from: Direction,
    /// A connection was open at this time, or a few seconds before.
    pub at: Timestamp,
    /// The program at the local end. Empty if it is unknown.
    pub program: String,
    /// Address of the remote end.
    pub address: IpAddr,
    /// The port that the client has connected to, if the server's port is published.
    pub published_port: Option<u16>,
    /// Number of new connections.
    pub connections: u64,
    /// New bytes from the client to the server.
    pub bytes_sent: u64,
    /// New bytes from the server to the client.
    pub bytes_received: u64,
}

/// Finds the relations of one host.
#[derive(Debug)]
pub(crate) struct Observer {
    own: HostId,
    last_now: Option<Timestamp>,
    /// Time since the first observation. Unlike the wall clock, it never goes back. All other times of this module use it.
    uptime: Duration,
    retried_at: Duration,
    flows: KnownFlows,
    recent: RecentEnds,
    usual: UsualClients,
    waiting: Waiting,
    shares: Shares,
    dropped: u64,
}

/// A [`RelationKey`] from the side of this host. A clone allocates nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LocalRelation {
    local: Arc<End>,
    remote: RemoteEnd,
    direction: Direction,
    protocol: Protocol,
    port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum RemoteEnd {
    /// An end in the cluster, or a DNS name.
    Named(Arc<End>),
    Address(IpAddr),
    /// See [`End::other_addresses`].
    Other,
}

/// The sightings of one observation, by relation, program and remote address.
type Sightings = HashMap<(LocalRelation, Option<Arc<str>>, Option<IpAddr>), Sighting>;

impl Observer {
    pub(crate) fn new(own: HostId) -> Self {
        Self {
            own,
            last_now: None,
            uptime: Duration::ZERO,
            retried_at: Duration::default(),
            flows: KnownFlows::default(),
            recent: RecentEnds::default(),
            usual: UsualClients::default(),
            waiting: Waiting::default(),
            shares: Shares::default(),
            dropped: 0,
        }
    }

    /// Takes a relation that an earlier run has seen at `address`. Connections and DNS caches outlive a restart of the peer, so
    /// the peer may never see the name of this address again. Pass the newest relations last.
    pub(crate) fn recall(&mut self, key: &RelationKey, seen_from: Direction, address: IpAddr) {
        self.recent.recall(key, seen_from, address, self.uptime);
    }

    /// Number of usage reports that were left out, because too many waited for their ends.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Takes the newest cluster and the usage since the last call. Returns the sightings whose ends are known by now, in the
    /// order of their keys. Call it for each new cluster, and every few seconds.
    pub(crate) fn observe(&mut self, now: Timestamp, cluster: &Cluster, usage: Vec<FlowUsage>) -> Vec<Sighting> {
        let last_now = self.last_now.replace(now).unwrap_or(now);
        self.uptime = self.uptime.saturating_add(Duration::from_millis(now.0.saturating_sub(last_now.0)));
        let uptime = self.uptime;
        if let Some(own) = cluster.host(&self.own) {
            self.flows.follow(own, uptime);
            self.usual.follow(&own.graph, uptime);
        }
        let mut due = Vec::new();
        if uptime >= self.retried_at.saturating_add(RETRY_INTERVAL) {
            self.retried_at = uptime;
            self.shares.forget_old(uptime);
            due = self.waiting.take();
        }
        let due = due.into_iter().chain(usage.into_iter().map(|usage| WaitingUsage::new(usage, uptime)));

        let mut sightings = Sightings::default();
        let mut finder = EndFinder::new(cluster, &self.own, &mut self.flows, &mut self.recent, &mut self.usual, uptime);
        for mut waiting in due {
            let ends = match finder.find(&mut waiting) {
                Outcome::Ignored => continue,
                Outcome::Uncertain(_) if self.waiting.has_room_for(&waiting.usage) => {
                    self.waiting.add(waiting);
                    continue;
                }
                Outcome::Found(ends) | Outcome::Uncertain(Some(ends)) => ends,
                Outcome::Uncertain(None) => {
                    self.dropped += 1;
                    continue;
                }
            };
            count(&mut sightings, &ends, &waiting.usage, waiting.arrived_at(now, uptime), |relation| {
                self.shares.admit(relation, ends.origin, uptime)
            });
        }
        sorted(sightings)
    }

    /// The sightings of the connections and bytes that wait here or are `held` by the tracker, with the best ends that are known
    /// now. `cluster` must be that of the last [`Self::observe`]. The call has no effect on later sightings.
    pub(crate) fn pending(&mut self, cluster: &Cluster, held: &[FlowUsage]) -> Vec<Sighting> {
        let now = self.last_now.unwrap_or_default();
        let uptime = self.uptime;
        let has_traffic =
            |WaitingUsage { usage, .. }: &&WaitingUsage| (usage.connections, usage.sent, usage.received) != (0, 0, 0);
        let held = held.iter().map(|usage| WaitingUsage::new(usage.clone(), uptime));
        let mut sightings = Sightings::default();
        let mut finder = EndFinder::new(cluster, &self.own, &mut self.flows, &mut self.recent, &mut self.usual, uptime)
            .provisional();
        for mut waiting in self.waiting.iter().filter(has_traffic).cloned().chain(held) {
            if let Outcome::Found(ends) = finder.find(&mut waiting) {
                count(&mut sightings, &ends, &waiting.usage, waiting.arrived_at(now, uptime), |relation| relation);
            }
        }
        sorted(sightings)
    }
}

fn sorted(sightings: Sightings) -> Vec<Sighting> {
    let mut sightings: Vec<Sighting> = sightings.into_values().collect();
    sightings.sort_unstable_by(|a, b| {
        (&a.key, a.seen_from, &a.program, a.address).cmp(&(&b.key, b.seen_from, &b.program, b.address))
    });
    sightings
}

/// Adds usage to the sighting of its relation. `admit` returns the relation under which a relation is recorded.
fn count(
    sightings: &mut Sightings,
    ends: &FoundEnds,
    usage: &FlowUsage,
    at: Timestamp,
    mut admit: impl FnMut(LocalRelation) -> LocalRelation,
) {
    let address = usage.key.remote.to_canonical();
    let mut add = |relation: LocalRelation, [connections, sent, received]: [u64; 3]| {
        let relation = admit(relation);
        let single_address = (relation.remote != RemoteEnd::Other).then_some(address);
        let entry = sightings.entry((relation, ends.program.clone(), single_address));
        let sighting = entry.or_insert_with_key(|(relation, program, _)| Sighting {
            key: relation.key(),
            seen_from: relation.direction,
            at,
            program: program.as_deref().unwrap_or_default().to_owned(),
            address,
            published_port: None,
            connections: 0,
            bytes_sent: 0,
            bytes_received: 0,
        });
        sighting.at = sighting.at.max(at);
        sighting.published_port = sighting.published_port.or(ends.published_port);
        sighting.connections = sighting.connections.saturating_add(connections);
        sighting.bytes_sent = sighting.bytes_sent.saturating_add(sent);
        sighting.bytes_received = sighting.bytes_received.saturating_add(received);
    };
    let counts = match usage.key.direction {
        Direction::Outgoing => [usage.connections, usage.sent, usage.received],
        Direction::Incoming => [usage.connections, usage.received, usage.sent],
    };
    add(ends.relation.clone(), counts);
    for client in &ends.clients {
        add(LocalRelation { remote: RemoteEnd::Named(client.clone()), ..ends.relation.clone() }, [0; 3]);
    }
}

impl LocalRelation {
    fn key(&self) -> RelationKey {
        let local = End::clone(&self.local);
        let remote = match &self.remote {
            RemoteEnd::Named(end) => End::clone(end),
            RemoteEnd::Address(address) => End::outside(&address.to_string()),
            RemoteEnd::Other => End::other_addresses(),
        };
        let (client, server) = if self.direction == Direction::Outgoing { (local, remote) } else { (remote, local) };
        RelationKey { client, server, protocol: self.protocol, port: self.port }
    }
}
