//! Finds the sites of a Kubernetes cluster. Only its watcher checks them, because only this peer has read them from the API server.
//!
//! A tenant chooses the names, the labels and the spec of its objects, but not their status. So the controller of an Ingress is the Service
//! with the address in the status of this Ingress. If several namespaces ask for the same site, it stays with the one that has it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use topology::Cluster;
use topology::describe::proxy_urls::{ProxyUrl, RouteKind};
use topology::model::fact::{
    IngressRoute, NotChecked, Object, ObjectKind, Protocol, ServiceSpec, SiteSource, SymptomEndpoint,
};
use topology::model::graph::HostGraph;
use topology::model::workload::workload_of_pod;

use super::candidates::{Candidate, Choices, Preference};
use super::{Absence, Route};
use crate::SavedChecks;

#[derive(Debug, Default)]
pub(super) struct Ingresses {
    /// The URLs of all sites without their scheme, also of those without pods. Each has the address in the status of its Ingress.
    places: BTreeMap<String, Option<String>>,
    /// The names of the workloads that should have replicas.
    wanted: BTreeSet<String>,
    /// The namespace of each Service with a web port, by its cluster address.
    namespaces: BTreeMap<IpAddr, String>,
    is_watcher: bool,
}

/// The Services of a cluster.
#[derive(Default)]
struct Services<'a> {
    /// The workload behind each Service that has pods, by the namespace and the name of the Service.
    backends: BTreeMap<(&'a str, &'a str), SymptomEndpoint>,
    /// The routes through the Service with a web port at each address. `None` if there are several such Services.
    at_address: BTreeMap<String, Option<Vec<Route>>>,
}

impl Ingresses {
    pub(super) fn of<'a>(
        cluster: &Cluster,
        graph: &'a HostGraph,
        choices: &'a Choices,
        saved: &SavedChecks,
    ) -> (Self, Vec<Candidate<'a>>) {
        let mut found = Self { is_watcher: !graph.complete_sets.is_empty(), ..Self::default() };
        let mut services = Services::default();
        let mut routes = Vec::new();
        for object in graph.objects.values() {
            match &object.kind {
                ObjectKind::Workload { desired: Some(1..), .. } => {
                    found.wanted.insert(endpoint(cluster, object, &object.name).name);
                }
                ObjectKind::Service(service) => {
                    services.add(cluster, object, service);
                    if let Some(address) = web_ports(service).first() {
                        found.namespaces.insert(address.ip(), namespace_of(&endpoint(cluster, object, "")).to_owned());
                    }
                }
                ObjectKind::Ingress(all) => routes.extend(all.iter().map(|route| (&**object, route))),
                _ => {}
            }
        }
        let mut all = Vec::from_iter(routes.into_iter().filter_map(|(ingress, route)| {
            let candidate = services.candidate(cluster, ingress, route, choices)?;
            Some((candidate.place()?, candidate, ingress, route))
        }));
        all.sort_by_cached_key(|(place, candidate, _, route)| {
            let has_site = saved.checked_workload(place).map(namespace_of) == Some(namespace_of(&candidate.workload));
            (!has_site, candidate.allowed_routes().is_err(), route.created_at)
        });
        let mut owners = BTreeMap::new();
        let mut candidates = Vec::new();
        for (place, candidate, ingress, route) in all {
            if *owners.entry(place.clone()).or_insert(&ingress.namespace) == &ingress.namespace {
                found.places.entry(place).or_insert_with(|| route.address.clone());
                candidates.push(candidate);
            }
        }
        (found, candidates)
    }

    /// The address in the status of the Ingress of a site.
    pub(super) fn address(&self, place: &str) -> Option<&String> {
        self.places.get(place)?.as_ref()
    }

    pub(super) fn absence(&self, place: &str, workload: &str) -> Absence {
        match self.places.contains_key(place) {
            true if self.wanted.contains(workload) => Absence::Broken,
            false if self.is_watcher => Absence::Retired,
            _ => Absence::Stopped,
        }
    }

    /// Whether the address of a route still belongs to the namespace of its controller. Any tenant can take an address that is free.
    pub(super) fn is_lasting(&self, route: &Route) -> bool {
        self.namespaces.get(&route.address.ip()).is_some_and(|namespace| namespace == namespace_of(&route.server))
    }
}

impl<'a> Services<'a> {
    fn add(&mut self, cluster: &Cluster, object: &'a Object, service: &ServiceSpec) {
        if let Some(pod) = service.backends.first() {
            self.backends.insert((&object.namespace, &object.name), endpoint(cluster, object, workload_of_pod(pod)));
        }
        let ports = web_ports(service);
        if ports.is_empty() {
            return;
        }
        let server = endpoint(cluster, object, service.workload().unwrap_or(&object.name));
        let route = |address: SocketAddr| Route { is_https: address.port() == 443, address, server: server.clone() };
        let routes = Vec::from_iter(ports.into_iter().map(route));
        // A controller without a load balancer publishes its cluster address.
        let addresses = service.load_balancer.iter().cloned().chain(service.addresses.iter().map(IpAddr::to_string));
        for address in BTreeSet::from_iter(addresses) {
            self.at_address.entry(address).and_modify(|shared| *shared = None).or_insert_with(|| Some(routes.clone()));
        }
    }

    /// `None` for a route without a host name.
    fn candidate(
        &self,
        cluster: &Cluster,
        ingress: &Object,
        route: &'a IngressRoute,
        choices: &'a Choices,
    ) -> Option<Candidate<'a>> {
        let (name, path) = route.url.split_at(route.url.find('/').unwrap_or(route.url.len()));
        let mut url = ProxyUrl::new(false, name, path)?;
        if route.is_limited {
            url.kind = RouteKind::Conditional;
        }
        let backend = self.backends.get(&(ingress.namespace.as_str(), route.service.as_str()));
        // The interceptor of KEDA starts a workload for its first request.
        let may_sleep = backend.is_some_and(|workload| workload.name.contains("keda"));
        Some(Candidate {
            preference: Preference::of_label(route.check.as_ref()).unless_asleep(may_sleep).or_chosen(&url, choices),
            url,
            is_ready: backend.is_some(),
            source: SiteSource::Ingress,
            workload: backend.cloned().unwrap_or_else(|| endpoint(cluster, ingress, &route.service)),
            routes: self.controller_of(route),
        })
    }

    fn controller_of(&self, route: &IngressRoute) -> Result<Vec<Route>, NotChecked> {
        let address = route.address.as_ref().ok_or(NotChecked::NoIngressAddress)?;
        self.at_address.get(address).cloned().flatten().ok_or(NotChecked::UnknownController)
    }
}

/// The ports 443 and 80 of a Service, as far as it has them, at its cluster address.
fn web_ports(service: &ServiceSpec) -> Vec<SocketAddr> {
    let has_port =
        |number: &u16| service.ports.iter().any(|port| (port.protocol, port.port) == (Protocol::Tcp, *number));
    let Some(address) = service.addresses.first() else { return Vec::new() };
    [443, 80].into_iter().filter(has_port).map(|port| SocketAddr::new(*address, port)).collect()
}

/// A workload in the namespace of an object.
fn endpoint(cluster: &Cluster, object: &Object, name: &str) -> SymptomEndpoint {
    SymptomEndpoint::outside(format!(
        "{}/{name}",
        cluster.objects().qualified(Some(&object.cluster), &object.namespace)
    ))
}

/// Reverses [`endpoint`].
fn namespace_of(workload: &SymptomEndpoint) -> &str {
    workload.name.rsplit_once('/').map_or("", |(namespace, _)| namespace)
}
