//! Finds the hosts that are lost together, and decides how bad that is. A host that has announced its leave is not in the cluster.

use std::collections::BTreeSet;

use topology::cluster::HostEntry;
use topology::cluster::objects::NodeState;
use topology::model::fact::{Direction, Site, SiteState, SymptomEndpoint};
use topology::model::kind::Kind;
use topology::{Cluster, Endpoint, HostLiveness, Timestamp};

use crate::closeness::TOGETHER_MS;
use crate::problem::Severity;
use crate::statement::Statement;
use crate::wording::listed;

/// Hosts that were lost at about the same time. Either all of them are gone, or all can still return in time.
pub(super) struct LostHosts<'a> {
    /// Ordered by name, except for the earlier ones.
    pub(super) hosts: Vec<&'a HostEntry>,
    /// The earliest of their last contacts.
    pub(super) since: Timestamp,
    /// The names of those at the end of `hosts` that were lost before. A peer that has lost all others has only one problem.
    pub(super) earlier: Vec<&'a str>,
}

impl<'a> LostHosts<'a> {
    pub(super) fn of(cluster: &'a Cluster) -> Vec<Self> {
        let silent = cluster.hosts().filter_map(|(_, host)| Some((host.life.stale()?.since?, host)));
        let (gone, awaited): (Vec<_>, Vec<_>) = silent.partition(|(_, host)| is_gone(host));
        let is_alone = cluster.hosts().len() <= gone.len() + 1;
        let mut groups = Self::grouped(gone);
        if is_alone && let Some(mut last) = groups.pop() {
            for host in groups.drain(..).flat_map(|group| group.hosts) {
                last.hosts.push(host);
                last.earlier.push(host.graph.name());
            }
            groups.push(last);
        }
        groups.extend(Self::grouped(awaited));
        groups
    }

    /// Takes hosts with their last contacts. The oldest group is first.
    fn grouped(mut silent: Vec<(Timestamp, &'a HostEntry)>) -> Vec<Self> {
        silent.sort_by_key(|(since, _)| *since);
        let group = |group: &[(Timestamp, &'a HostEntry)]| {
            let mut hosts: Vec<&HostEntry> = group.iter().map(|(_, host)| *host).collect();
            hosts.sort_by_key(|host| host.graph.name());
            Self { hosts, since: group[0].0, earlier: Vec::new() }
        };
        silent.chunk_by(|(one, _), (next, _)| next.0 - one.0 <= TOGETHER_MS).map(group).collect()
    }

    /// The first host stands for all.
    pub(super) fn subject(&self) -> SymptomEndpoint {
        SymptomEndpoint::of_host(&self.hosts[0].graph)
    }

    pub(super) fn statement(&self) -> Statement {
        let others: Vec<&str> = self.hosts[1..].iter().map(|host| host.graph.name()).collect();
        let predicate = match others[..] {
            [] => "does not respond".to_owned(),
            [..] if others.len() > 3 => format!("and {} other hosts do not respond", others.len()),
            [..] => format!("and {} do not respond", others.join(", ")),
        };
        Statement::new(Kind::HostLost, predicate)
    }

    /// `None` while they can still return in time.
    pub(super) fn severity(&self, cluster: &Cluster) -> Option<Severity> {
        // Only a hosted service can lose all hosts. Then nobody is left to report a symptom.
        let are_all_gone = cluster.hosts().all(|(_, host)| is_gone(host));
        let is_outage = |host: &HostEntry| match cluster.objects().node_of(&host.graph) {
            Some(NodeState::Ready | NodeState::Cordoned) => false,
            _ => host.graph.expected.is_some() || are_all_gone || has_served(host),
        };
        let gone = self.hosts.iter().filter(|host| is_gone(host));
        gone.map(|host| if is_outage(host) { Severity::Critical } else { Severity::Warning }).min()
    }

    pub(super) fn evidence(&self, cluster: &Cluster) -> Vec<String> {
        let mut evidence = vec![format!("scope has lost contact with {}", listed(self.names(|_| true)))];
        let ready = self.names(|host| cluster.objects().node_of(&host.graph) == Some(NodeState::Ready));
        if !ready.is_empty() {
            evidence.push(format!("Kubernetes still takes {} for ready, so only scope may have failed", listed(ready)));
        }
        if cluster.hosts().filter(|(_, host)| host.life.is_live()).count() == 1 {
            evidence.push("this host reaches no other one, so it may be cut off itself".to_owned());
        }
        match self.names(|host| is_gone(host) && host.graph.expected.is_some())[..] {
            [] => {}
            [name] => evidence.push(format!("if {name} is gone for good, remove it with `scope host rm {name}`")),
            _ => evidence.push("if a host is gone for good, remove it with `scope host rm NAME`".to_owned()),
        }
        evidence
    }

    /// The URLs that they have served, and that no live host finds up.
    pub(super) fn sites(&self, cluster: &'a Cluster) -> BTreeSet<&'a str> {
        let is_served = |checker: &HostEntry, site: &Site| {
            self.hosts.iter().any(|host| {
                let has_address = |address| host.graph.host.networks.iter().any(|network| network.address == address);
                let has_workload = site.workload.as_ref().and_then(|it| it.host.as_ref()) == Some(&host.graph.peer);
                let has_found_it = !site.is_given() && checker.graph.peer == host.graph.peer;
                has_found_it || has_workload || site.address.is_some_and(|address| has_address(address.ip()))
            })
        };
        let is_lost = |checks: &[(&HostEntry, &Site)]| {
            let was_in_use = |site: &Site| site.has_worked && site.state != SiteState::Paused;
            checks.iter().any(|(checker, site)| was_in_use(site) && is_served(checker, site))
                && !checks.iter().any(|(checker, site)| checker.life.is_live() && site.state == SiteState::Up)
        };
        cluster.sites().into_iter().filter(|(_, checks)| is_lost(checks)).map(|(url, _)| url).collect()
    }

    fn names(&self, is_wanted: impl Fn(&HostEntry) -> bool) -> Vec<&'a str> {
        self.hosts.iter().filter(|host| is_wanted(host)).map(|host| host.graph.name()).collect()
    }
}

fn is_gone(host: &HostEntry) -> bool {
    matches!(host.life, HostLiveness::Gone { .. })
}

/// Whether the last facts of a host show clients on other machines.
fn has_served(host: &HostEntry) -> bool {
    host.edges.values().any(|edge| {
        let is_peer = matches!(&edge.server, Endpoint::Process { process, .. } if process.is_peer());
        edge.flow.direction == Direction::Incoming && edge.client.peer() != Some(&host.graph.peer) && !is_peer
    })
}
