//! Finds the sites of a Kubernetes cluster. Only its watcher checks them, because only this peer has read them from the API server.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use topology::Cluster;
use topology::describe::proxy_urls::ProxyUrl;
use topology::model::fact::{Object, ObjectKind, ServiceSpec, SiteSource, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::model::workload::workload_of_pod;

use super::{Absence, ROUTES_MAX, Route, Target, is_enabled, place};

/// The name of the Service of an ingress controller contains one of these words.
const CONTROLLERS: [&str; 5] = ["ingress", "traefik", "haproxy", "envoy", "kong"];

#[derive(Debug, Default)]
pub(super) struct Ingresses {
    /// The URLs of all routes without their scheme, also of those without pods.
    places: BTreeSet<String>,
    /// The names of the workloads that should have replicas.
    wanted: BTreeSet<String>,
    /// The ports of the controllers, also of those without pods.
    controllers: Vec<SocketAddr>,
    is_watcher: bool,
}

impl Ingresses {
    /// Also returns the targets.
    pub(super) fn of(cluster: &Cluster, graph: &HostGraph) -> (Self, BTreeMap<String, Target>) {
        let mut found = Self { is_watcher: !graph.complete_sets.is_empty(), ..Self::default() };
        let mut backends = BTreeMap::new();
        let mut exposed = Vec::new();
        let mut internal = Vec::new();
        for object in graph.objects.values() {
            match &object.kind {
                ObjectKind::Workload { desired: Some(1..), .. } => {
                    found.wanted.insert(endpoint(cluster, object, &object.name).name);
                }
                ObjectKind::Service(service) => {
                    let ports = controller_ports(object, service);
                    found.controllers.extend(&ports);
                    let Some(pod) = service.backends.first() else { continue };
                    let server = endpoint(cluster, object, workload_of_pod(pod));
                    let route = |address: SocketAddr| Route {
                        is_https: address.port() == 443,
                        address,
                        server: server.clone(),
                    };
                    let routes = if service.kind == "ClusterIP" { &mut internal } else { &mut exposed };
                    routes.extend(ports.into_iter().map(route));
                    backends.insert((&object.namespace, &object.name), server);
                }
                _ => {}
            }
        }
        // An application can have a proxy of its own, but visitors reach only the controller.
        let mut routes = if exposed.is_empty() { internal } else { exposed };
        routes.truncate(ROUTES_MAX);
        let mut targets = BTreeMap::new();
        for object in graph.objects.values() {
            for (place, service) in places(object) {
                // The interceptor of KEDA starts a workload for its first request.
                let workload = backends.get(&(&object.namespace, service)).filter(|it| !it.name.contains("keda"));
                let target = |workload| Target { source: SiteSource::Ingress, workload, routes: routes.clone() };
                targets.extend(workload.cloned().map(|workload| (place.clone(), target(workload))));
                found.places.insert(place);
            }
        }
        (found, targets)
    }

    pub(super) fn absence(&self, place: &str, workload: &str) -> Absence {
        match self.places.contains(place) {
            true if self.wanted.contains(workload) => Absence::Broken,
            false if self.is_watcher => Absence::Retired,
            _ => Absence::Stopped,
        }
    }

    pub(super) fn has_controller_at(&self, address: SocketAddr) -> bool {
        self.controllers.contains(&address)
    }
}

/// The URLs of an Ingress without their scheme, each with the name of its Service.
fn places(object: &Object) -> Vec<(String, &String)> {
    let ObjectKind::Ingress(routes) = &object.kind else { return Vec::new() };
    let enabled = routes.iter().filter(|route| is_enabled(route.check.as_ref()));
    let places = enabled.filter_map(|route| {
        let (name, path) = route.url.split_at(route.url.find('/').unwrap_or(route.url.len()));
        Some((place(&ProxyUrl::new(false, name, path)?, route.check.as_ref()), &route.service))
    });
    places.collect()
}

/// Empty unless the Service belongs to an ingress controller. That of its webhook has no port 80.
fn controller_ports(object: &Object, service: &ServiceSpec) -> Vec<SocketAddr> {
    let has_port = |number: &u16| service.ports.iter().any(|port| port.port == *number);
    let is_controller = has_port(&80) && CONTROLLERS.iter().any(|word| object.name.contains(word));
    let Some(address) = service.addresses.first().filter(|_| is_controller) else { return Vec::new() };
    [443, 80].into_iter().filter(has_port).map(|port| SocketAddr::new(*address, port)).collect()
}

/// A workload in the namespace of an object.
fn endpoint(cluster: &Cluster, object: &Object, name: &str) -> SymptomEndpoint {
    SymptomEndpoint::outside(format!(
        "{}/{name}",
        cluster.objects().qualified(Some(&object.cluster), &object.namespace)
    ))
}
