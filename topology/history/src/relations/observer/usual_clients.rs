//! Finds the client of an incoming flow that has no edge, because a container of this host has just left or got its address.
//!
//! The facts cannot tell then whether the container had the address at the time of the connections: a runtime reports a start only
//! after the program has begun, and a flow can be published after its client was removed. So the container counts as the client only
//! if it has recently used the same server and port anyway. This never makes a new relation.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use topology::ContainerId;
use topology::model::fact::{Container, Direction, Protocol};
use topology::model::graph::{FactMap, HostGraph};

use super::LocalRelation;
use crate::relations::End;

/// Time for which a container counts as a possible owner of its former addresses. Usage arrives late, and then waits for facts.
pub(super) const ADDRESS_KEPT: Duration = Duration::from_secs(30);

/// Maximum number of containers with former addresses. The oldest ones are forgotten first.
const FORMER_MAX: usize = 1024;

/// Time for which a confirmed relation counts as usual.
const RELATION_KEPT: Duration = Duration::from_secs(600);

/// Maximum number of usual relations. Further ones are not remembered.
const RELATIONS_MAX: usize = 8192;

#[derive(Debug, Default)]
pub(super) struct UsualClients {
    containers: FactMap<ContainerId, Container>,
    /// The last facts of containers before their addresses changed, with the time of the change.
    former: VecDeque<(Duration, Arc<Container>)>,
    /// When the facts have last confirmed a relation within this host. The key is the client, the server, the protocol and the port.
    relations: HashMap<(Arc<End>, Arc<End>, Protocol, u16), Duration>,
}

impl UsualClients {
    /// Takes the newest facts of this host.
    pub(super) fn follow(&mut self, own: &HostGraph, now: Duration) {
        self.former.retain(|(left_at, _)| now.saturating_sub(*left_at) <= ADDRESS_KEPT);
        if self.containers.is_shared_with(&own.containers) {
            return;
        }
        let before = std::mem::replace(&mut self.containers, own.containers.clone());
        let has_left =
            |old: &&Arc<Container>| own.containers.get(&old.id).is_none_or(|new| new.networks != old.networks);
        self.former.extend(before.values().filter(has_left).map(|old| (now, old.clone())));
        self.former.drain(..self.former.len().saturating_sub(FORMER_MAX));
        self.relations.retain(|_, confirmed_at| now.saturating_sub(*confirmed_at) <= RELATION_KEPT);
    }

    /// Notes that the facts show `remote` as the other end of `relation`. Both ends are on this host.
    pub(super) fn confirm(&mut self, relation: &LocalRelation, remote: Arc<End>, now: Duration) {
        let local = relation.local.clone();
        let (client, server) =
            if relation.direction == Direction::Outgoing { (local, remote) } else { (remote, local) };
        let key = (client, server, relation.protocol, relation.port);
        if self.relations.len() < RELATIONS_MAX || self.relations.contains_key(&key) {
            self.relations.insert(key, now);
        }
    }

    /// The usual clients of an incoming relation that have or recently had `address`. `host` is the name of this host.
    pub(super) fn at(&self, address: IpAddr, relation: &LocalRelation, host: &str) -> Vec<Arc<End>> {
        let containers = self.containers.values().chain(self.former.iter().map(|(_, container)| container));
        let owners =
            containers.filter(|container| container.networks.values().flatten().any(|other| *other == address));
        let is_usual = |client: &Arc<End>| {
            self.relations.contains_key(&(client.clone(), relation.local.clone(), relation.protocol, relation.port))
        };
        let mut clients: Vec<_> =
            owners.map(|container| Arc::new(End::of_container(host, container))).filter(is_usual).collect();
        clients.sort_unstable();
        clients.dedup();
        clients
    }
}
