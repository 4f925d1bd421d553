//! Finds the hosts that are lost together. A peer that was stopped has announced its leave, so its host is not in the cluster.

use topology::cluster::HostEntry;
use topology::model::fact::{Direction, SymptomEndpoint};
use topology::model::kind::Kind;
use topology::{Cluster, Endpoint, HostLiveness, Timestamp};

use crate::closeness::TOGETHER_MS;
use crate::statement::Statement;

/// Hosts that were lost at about the same time.
pub(super) struct LostHosts<'a> {
    /// Ordered by name.
    pub(super) hosts: Vec<&'a HostEntry>,
    /// The earliest of their last contacts.
    pub(super) since: Timestamp,
}

impl<'a> LostHosts<'a> {
    pub(super) fn of(cluster: &'a Cluster) -> Vec<Self> {
        let silent = cluster.hosts().filter_map(|(_, host)| Some((host.life.stale()?.since?, host)));
        let mut silent: Vec<_> = silent.collect();
        silent.sort_by_key(|(since, _)| *since);
        let group = |group: &[(Timestamp, &'a HostEntry)]| {
            let mut hosts: Vec<&HostEntry> = group.iter().map(|(_, host)| *host).collect();
            hosts.sort_by_key(|host| host.graph.name());
            Self { hosts, since: group[0].0 }
        };
        silent.chunk_by(|(one, _), (next, _)| next.0 - one.0 <= TOGETHER_MS).map(group).collect()
    }

    /// The first host stands for all.
    pub(super) fn subject(&self) -> SymptomEndpoint {
        SymptomEndpoint::of_host(&self.hosts[0].graph)
    }

    pub(super) fn statement(&self) -> Statement {
        let others: Vec<&str> = self.hosts[1..].iter().map(|host| host.graph.name()).collect();
        let predicate = if others.is_empty() {
            "does not respond".to_owned()
        } else {
            format!("and {} do not respond", others.join(", "))
        };
        Statement::new(Kind::HostLost, predicate)
    }

    /// Whether one of them has been silent for half a minute, and its last facts show clients on other machines.
    pub(super) fn have_served(&self) -> bool {
        self.hosts.iter().filter(|host| is_gone(host)).any(|host| {
            host.edges.values().any(|edge| {
                let is_peer = matches!(&edge.server, Endpoint::Process { process, .. } if process.is_peer());
                edge.flow.direction == Direction::Incoming && edge.client.peer() != Some(&host.graph.peer) && !is_peer
            })
        })
    }
}

pub(super) fn is_gone(host: &HostEntry) -> bool {
    matches!(host.life, HostLiveness::Gone { .. })
}
