//! Finds the hosts that are lost together. A peer that was stopped has announced its leave, so its host is not in the cluster.

use topology::cluster::HostEntry;
use topology::model::fact::{Direction, SymptomEndpoint};
use topology::{Cluster, Endpoint, HostLiveness, Timestamp};

use super::facts::Facts;
use super::finding::Finding;
use crate::statement::{Kind, Statement, Weight};
use crate::wording::listed;

/// Two hosts are lost together if their last contacts are at most this many milliseconds apart. A live host can be silent for 45 s.
const TOGETHER_MS: u64 = 60_000;

/// Hosts that were lost at about the same time.
pub(super) struct LostHosts<'a> {
    /// Ordered by name.
    pub(super) hosts: Vec<&'a HostEntry>,
    /// The earliest of their last contacts.
    since: Timestamp,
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
        Statement::new(Kind::HostLost, Weight::Lost, predicate)
    }

    /// A peer that restarts is silent for some seconds. So the finding opens a problem only when a host is gone.
    pub(super) fn finding(&self, facts: &Facts<'_>) -> Finding {
        // Only a hosted service can lose all hosts. Then nobody is left to report a symptom.
        let are_all_gone = facts.cluster.hosts().all(|(_, host)| is_gone(host));
        let mut finding =
            Finding::new(self.subject(), self.statement(), self.since).critical_if(are_all_gone || self.have_served());
        finding.severity.take_if(|_| !self.hosts.iter().any(|host| is_gone(host)));
        finding.evidence.push(format!(
            "the mesh has lost contact with {}",
            listed(self.hosts.iter().map(|host| host.graph.name()))
        ));
        if facts.live_hosts().count() == 1 {
            finding.evidence.push("this host reaches no other one, so it may be cut off itself".to_owned());
        }
        finding
    }

    /// Whether one of them has been silent for half a minute, and its last facts show clients on other machines.
    fn have_served(&self) -> bool {
        self.hosts.iter().filter(|host| is_gone(host)).any(|host| {
            host.edges.values().any(|edge| {
                let is_peer = matches!(&edge.server, Endpoint::Process { process, .. } if process.is_peer());
                edge.flow.direction == Direction::Incoming && edge.client.peer() != Some(&host.graph.peer) && !is_peer
            })
        })
    }
}

fn is_gone(host: &HostEntry) -> bool {
    matches!(host.life, HostLiveness::Gone { .. })
}
