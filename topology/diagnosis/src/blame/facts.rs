//! Looks up what the facts of all hosts say about a subject.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};

use topology::cluster::HostEntry;
use topology::describe::summary::container_label;
use topology::model::fact::{
    Change, ChangeAction, Container, LogNote, SiteState, Symptom, SymptomEndpoint, SymptomKind, WorkloadReport,
};
use topology::model::graph::HostGraph;
use topology::model::workload::{is_sandbox, labels};
use topology::{Cluster, HostId, Timestamp};

use super::lost_hosts::LostHosts;
use crate::closeness::{EFFECT_LATER_MS, is_just_before, is_within};
use crate::endpoint::qualified;

/// A symptom in the terms of this peer: its names are unique in the cluster, and its time is by the clock of this peer.
pub(super) struct Reported<'a> {
    pub(super) host: &'a HostEntry,
    pub(super) symptom: Symptom,
    pub(super) is_pending: bool,
}

/// A container and its host.
#[derive(Clone, Copy)]
pub(super) struct Replica<'a> {
    pub(super) host: &'a HostEntry,
    pub(super) container: &'a Container,
}

pub(super) struct Facts<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) lost: Vec<LostHosts<'a>>,
    /// The position in `lost` of each lost host.
    lost_positions: BTreeMap<&'a HostId, usize>,
    /// The symptoms of the live hosts. Pending ones are included only if there is a problem that they could explain.
    pub(super) symptoms: Vec<Reported<'a>>,
    /// Whether a live host says that a site is down.
    pub(super) has_site_down: bool,
    /// By the name of the workload.
    replicas: OnceCell<HashMap<String, Vec<Replica<'a>>>>,
    /// The hosts by their addresses, and their names.
    addresses: OnceCell<HashMap<IpAddr, Vec<&'a HostGraph>>>,
    host_names: OnceCell<HashSet<&'a str>>,
}

impl<'a> Facts<'a> {
    pub(super) fn of(cluster: &'a Cluster) -> Self {
        let lost = LostHosts::of(cluster);
        let positions = lost
            .iter()
            .enumerate()
            .flat_map(|(position, lost)| lost.hosts.iter().map(move |host| (&host.graph.peer, position)));
        let lost_positions = positions.collect();
        let mut facts = Self {
            cluster,
            lost,
            lost_positions,
            symptoms: Vec::new(),
            has_site_down: false,
            replicas: OnceCell::new(),
            addresses: OnceCell::new(),
            host_names: OnceCell::new(),
        };
        let mut sites = facts.live_hosts().flat_map(|host| host.graph.checked_sites());
        facts.has_site_down = sites.any(|site| site.state == SiteState::Down);
        let mut symptoms = Vec::new();
        for host in facts.live_hosts() {
            let lasting = host.graph.symptoms.values().take(Symptom::PER_HOST_MAX);
            symptoms.extend(lasting.map(|symptom| Reported {
                host,
                symptom: facts.normalised(host, symptom),
                is_pending: false,
            }));
        }
        for host in facts.live_hosts().filter(|_| facts.has_site_down || !symptoms.is_empty()).collect::<Vec<_>>() {
            let pending = reports(host).flat_map(|report| &report.pending).take(Symptom::PER_HOST_MAX);
            symptoms.extend(pending.map(|symptom| Reported {
                host,
                symptom: facts.normalised(host, symptom),
                is_pending: true,
            }));
        }
        facts.symptoms = symptoms;
        facts
    }

    pub(super) fn live_hosts(&self) -> impl Iterator<Item = &'a HostEntry> + use<'a> {
        self.cluster.hosts().map(|(_, host)| host).filter(|host| host.life.is_live())
    }

    /// The hosts that were lost together with that of an endpoint, if it is lost.
    pub(super) fn lost_with(&self, endpoint: &SymptomEndpoint) -> Option<&LostHosts<'a>> {
        Some(&self.lost[*self.lost_positions.get(endpoint.host.as_ref()?)?])
    }

    pub(super) fn host_of(&self, endpoint: &SymptomEndpoint) -> Option<&'a HostEntry> {
        self.cluster.host(endpoint.host.as_ref()?)
    }

    /// The container that an endpoint names, if it still exists.
    pub(super) fn container_of(&self, endpoint: &SymptomEndpoint) -> Option<Replica<'a>> {
        let host = self.host_of(endpoint)?;
        let container = host.graph.containers.get(endpoint.container.as_ref()?)?;
        (!is_sandbox(container)).then_some(Replica { host, container })
    }

    /// The container of an endpoint, or its successor on the same host.
    pub(super) fn replica_of(&self, endpoint: &SymptomEndpoint) -> Option<Replica<'a>> {
        endpoint.container.as_ref()?;
        self.container_of(endpoint).or_else(|| {
            let replicas = self
                .replicas(&endpoint.name)
                .iter()
                .filter(|replica| endpoint.host.as_ref() == Some(&replica.host.graph.peer));
            replicas.max_by_key(|replica| (replica.runs(), replica.container.created_at)).copied()
        })
    }

    /// The containers of a workload on all hosts.
    pub(super) fn replicas(&self, workload: &str) -> &[Replica<'a>] {
        let all = self.replicas.get_or_init(|| {
            let mut all = HashMap::<String, Vec<Replica<'a>>>::new();
            for (_, host) in self.cluster.hosts() {
                for container in host.graph.containers.values().filter(|container| !is_sandbox(container)) {
                    let replica = Replica { host, container };
                    all.entry(self.endpoint_of(replica).name).or_default().push(replica);
                }
            }
            all
        });
        all.get(workload).map_or(&[], Vec::as_slice)
    }

    pub(super) fn endpoint_of(&self, replica: Replica<'_>) -> SymptomEndpoint {
        qualified(self.cluster, SymptomEndpoint::of_container(&replica.host.graph, replica.container))
    }

    /// The numbers of the ready and the desired replicas of a Kubernetes workload.
    pub(super) fn readiness(&self, workload: &str) -> Option<(u32, u32)> {
        let (place, name) = workload.split_once('/')?;
        let namespace = place.split('@').next()?;
        let sets = self.cluster.objects();
        let mut own =
            sets.iter().filter(|(id, set)| set.stale_since.is_none() && sets.qualified(Some(id), namespace) == place);
        own.find_map(|(_, set)| set.workload(namespace, name)?.readiness())
    }

    /// Whether a server has a container on a known host, and none of it runs there. A pod can have moved to another node, and a peer that
    /// starts does not know its containers yet.
    pub(super) fn is_down(&self, server: &SymptomEndpoint) -> bool {
        server.container.is_some()
            && self.host_of(server).is_some_and(|host| !host.graph.status.is_starting)
            && !self.replica_of(server).is_some_and(Replica::runs)
            && self.readiness(&server.name).is_none_or(|(ready, _)| ready == 0)
    }

    /// An endpoint of the host that reports it, whatever the fact says.
    pub(super) fn own(&self, host: &HostEntry, endpoint: &SymptomEndpoint) -> SymptomEndpoint {
        own(self.cluster, host, endpoint)
    }

    /// A server that a host uses. A host of a hosted service knows no other hosts, so it takes their servers for servers outside.
    pub(super) fn server(
        &self,
        host: &HostEntry,
        server: &SymptomEndpoint,
        address: Option<SocketAddr>,
    ) -> SymptomEndpoint {
        let located = address.filter(|_| server.host.is_none()).and_then(|address| {
            let others = self.hosts_at(address.ip()).iter().copied().filter(|other| other.peer != host.graph.peer);
            SymptomEndpoint::at_address_of_host(others, &host.graph, address)
        });
        qualified(self.cluster, located.unwrap_or_else(|| server.clone()))
    }

    pub(super) fn is_name_of_host(&self, name: &str) -> bool {
        self.host_names.get_or_init(|| self.cluster.hosts().map(|(_, host)| host.graph.name()).collect()).contains(name)
    }

    /// Whether a workload has changed on the host of an endpoint, just before some impact.
    pub(super) fn has_just_changed(&self, endpoint: &SymptomEndpoint, impact: Timestamp) -> bool {
        self.has_change(endpoint, impact, |action| action != ChangeAction::Load)
    }

    pub(super) fn has_change(&self, of: &SymptomEndpoint, impact: Timestamp, counts: fn(ChangeAction) -> bool) -> bool {
        let Some(host) = self.host_of(of) else { return false };
        let own = reports(host).filter(|report| self.own(host, &report.subject).name == of.name);
        own.flat_map(|report| &report.changes)
            .any(|it| counts(it.action) && is_just_before(host.clock.ours(it.at), impact))
    }

    /// Whether a workload keeps logging a new error on the host of an endpoint.
    pub(super) fn has_lasting_error(&self, of: &SymptomEndpoint) -> bool {
        let Some(host) = self.host_of(of) else { return false };
        let own = reports(host).filter(|report| self.own(host, &report.subject).name == of.name);
        own.flat_map(|report| &report.logs).any(LogNote::is_lasting_error)
    }

    fn hosts_at(&self, address: IpAddr) -> &[&'a HostGraph] {
        let all = self.addresses.get_or_init(|| {
            let mut all = HashMap::<IpAddr, Vec<&HostGraph>>::new();
            for (_, host) in self.cluster.hosts() {
                for network in host.graph.host.networks.iter().filter(|network| network.local_bridge().is_none()) {
                    all.entry(network.address).or_default().push(&host.graph);
                }
            }
            all
        });
        all.get(&address).map_or(&[], Vec::as_slice)
    }

    fn normalised(&self, host: &HostEntry, symptom: &Symptom) -> Symptom {
        let mut symptom = symptom.clone();
        let address_of = |server: &SymptomEndpoint, port: u16| {
            let own = reports(host).filter(|report| report.subject.name == symptom.subject.name);
            let mut known =
                own.flat_map(|report| &report.servers).filter(|dependency| dependency.server.name == server.name);
            let dependency = known.find(|dependency| port == dependency.port)?;
            Some(SocketAddr::new(dependency.address?, dependency.port))
        };
        match &mut symptom.kind {
            SymptomKind::Failing(edge) => edge.server = self.server(host, &edge.server, edge.destination.parse().ok()),
            SymptomKind::TrafficAnomaly { server, port, .. } => {
                *server = self.server(host, server, address_of(server, *port));
            }
            SymptomKind::Degraded(degradation) => {
                let port = degradation.port;
                degradation.client =
                    self.own(host, &SymptomEndpoint::outside(std::mem::take(&mut degradation.client))).name;
                let server = degradation.server.as_ref();
                degradation.server = server.map(|server| self.server(host, server, address_of(server, port)));
            }
            _ => {}
        }
        symptom.subject = self.own(host, &symptom.subject);
        symptom.servers = symptom.servers.iter().map(|server| self.server(host, server, None)).collect();
        symptom.since = host.clock.ours(symptom.since);
        symptom.quiet_since = symptom.quiet_since.map(|at| host.clock.ours(at));
        symptom
    }
}

impl<'a> Replica<'a> {
    pub(super) fn runs(self) -> bool {
        self.container.state.has_processes()
    }

    /// By the clock of this peer.
    pub(super) fn started_at(self) -> Option<Timestamp> {
        self.container.started_at.map(|at| self.host.clock.ours(at))
    }

    /// By the clock of this peer.
    pub(super) fn ended_at(self) -> Option<Timestamp> {
        self.container.last_exit.map(|exit| self.host.clock.ours(exit.at))
    }

    /// The reboot, or the restart of the runtime, with which it has stopped.
    pub(super) fn ending_boot(self) -> Option<&'a Change> {
        let exit = self.container.last_exit?;
        let mut changes = reports(self.host).flat_map(|report| &report.changes);
        changes.find(|boot| {
            boot.action == ChangeAction::Booted
                && self.container.started_at < Some(boot.at)
                && is_within(exit.at, boot.at, [3 * EFFECT_LATER_MS, EFFECT_LATER_MS])
        })
    }

    /// Its name in the evidence.
    pub(super) fn name(self) -> String {
        let host = self.host.graph.name();
        match self.container.labels.get(labels::POD_NAME) {
            Some(pod) => format!("{host}/{pod}/{}", container_label(self.container)),
            None => format!("{host}/{}", container_label(self.container)),
        }
    }
}

/// See [`Facts::own`].
pub(super) fn own(cluster: &Cluster, host: &HostEntry, endpoint: &SymptomEndpoint) -> SymptomEndpoint {
    qualified(cluster, SymptomEndpoint { host: Some(host.graph.peer.clone()), ..endpoint.clone() })
}

/// The reports of a host about its workloads.
pub(super) fn reports(host: &HostEntry) -> impl Iterator<Item = &WorkloadReport> {
    host.graph.workloads.values().take(WorkloadReport::PER_HOST_MAX).map(AsRef::as_ref)
}
