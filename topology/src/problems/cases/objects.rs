//! The findings from the objects of Kubernetes and Swarm.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::Cases;
use crate::cluster::{Cluster, HostEntry};
use crate::model::fact::{FailingEdge, Object, ObjectKind, Symptom, SymptomEndpoint, SymptomKind};
use crate::model::workload::{WITHOUT_STACK, workload_of_pod};
use crate::problems::rules;

impl Cases<'_> {
    /// Adds what the orchestrators know to be wrong. This is a warning, until clients fail.
    pub(super) fn add_troubles(&mut self) {
        let cluster = self.cluster;
        for (_, host) in cluster.hosts().filter(|(_, host)| host.life.is_live()) {
            self.add_troubles_of(host.graph.pods.values(), Some(host));
        }
        for (_, set) in cluster.objects().iter() {
            self.add_troubles_of(set.objects(), None);
        }
    }

    /// As with symptoms, one origin cannot displace the problems of all others.
    fn add_troubles_of<'o>(&mut self, objects: impl Iterator<Item = &'o Arc<Object>>, host: Option<&HostEntry>) {
        let limit = self.cases.len() + Symptom::PER_HOST_MAX;
        for object in objects {
            if self.cases.len() < limit {
                self.add_trouble(object, host);
            }
        }
    }

    /// `host` is that of a scheduled pod.
    fn add_trouble(&mut self, object: &Object, host: Option<&HostEntry>) {
        let Some(trouble) = &object.trouble else { return };
        let name = object.pod().map_or(&object.name, |pod| &pod.workload);
        let party = match object.kind {
            ObjectKind::Node => self.host_of_node(object),
            _ => SymptomEndpoint {
                name: self.subject(object, name),
                host: host.map(|it| it.graph.peer.clone()),
                container: None,
            },
        };
        let lost = party.host.as_ref().and_then(|host| self.lost.get(host)).cloned();
        let rule = rules::of_trouble(trouble);
        let text = format!("{} {}", self.subject(object, &object.name), rule.predicate);
        let case = self.add(lost.as_ref().unwrap_or(&party.name), rule, trouble.since);
        case.note(text);
        case.parties.insert(party);
    }

    /// A node can have another name than its host, or no peer.
    fn host_of_node(&self, node: &Object) -> SymptomEndpoint {
        let mut graphs = self.cluster.hosts().map(|(_, host)| &host.graph);
        let graph = graphs.find(|it| it.members.get(&node.cluster).is_some_and(|member| member.node == node.name));
        graph.map_or_else(|| SymptomEndpoint::outside(node.name.clone()), |graph| SymptomEndpoint::of_host(graph))
    }

    /// Blames a failing edge on a Service without endpoints, unless the client knows the workload behind it. Returns whether it has.
    pub(super) fn add_empty_service(&mut self, host: &HostEntry, symptom: &Symptom, edge: &FailingEdge) -> bool {
        let find = || {
            self.cluster.objects().get(host.graph.kubernetes()?.as_str())?.service_at(edge.destination.parse().ok()?)
        };
        let Some(service) = find().filter(|it| it.spec.ready == Some(0) && edge.server.container.is_none()) else {
            return false;
        };
        // Its pods can exist without being ready. They are then the place to look.
        let workloads = BTreeSet::from_iter(service.spec.backends.iter().map(|it| workload_of_pod(it)));
        let name = workloads.first().copied().filter(|_| workloads.len() == 1).unwrap_or(&service.object.name);
        let (subject, rule) = (self.subject(service.object, name), rules::of_empty_service(&service.object.name));
        let edge = FailingEdge { server: SymptomEndpoint::outside(subject.clone()), ..edge.clone() };
        let was_critical = self.cases.get(&subject).and_then(|case| case.critical_since);
        let case = self.add_between(&subject, rule, host, symptom, &edge);
        if !edge.has_worked && edge.lost.is_empty() {
            case.critical_since = was_critical;
        }
        case.note(format!("the Service {service} has no endpoint that is ready"));
        true
    }

    /// `shop/web` for a name in the namespace of an object.
    fn subject(&self, object: &Object, name: &str) -> String {
        match object.namespace.as_str() {
            "" if object.cluster.is_kubernetes() => name.to_owned(),
            "" => format!("{WITHOUT_STACK}/{name}"),
            namespace => format!("{}/{name}", self.cluster.objects().qualified(Some(&object.cluster), namespace)),
        }
    }
}

/// Adds the cluster to the name of a pod's workload, if the mesh has several Kubernetes clusters.
pub(super) fn qualified(cluster: &Cluster, party: SymptomEndpoint) -> SymptomEndpoint {
    let name = || {
        let graph = &cluster.host(party.host.as_ref().filter(|_| party.container.is_some())?)?.graph;
        let (namespace, name) = party.name.split_once('/').filter(|(project, _)| *project != graph.name())?;
        Some(format!("{}/{name}", cluster.objects().qualified(graph.kubernetes(), namespace)))
    };
    match cluster.objects().has_several_clusters().then(name).flatten() {
        Some(name) => SymptomEndpoint { name, ..party },
        None => party,
    }
}

/// A symptom whose parties are [`qualified`].
pub(super) fn qualified_symptom<'a>(cluster: &Cluster, symptom: Cow<'a, Symptom>) -> Cow<'a, Symptom> {
    if !cluster.objects().has_several_clusters() {
        return symptom;
    }
    let mut symptom = symptom.into_owned();
    let server = match &mut symptom.kind {
        SymptomKind::Failing(edge) => Some(&mut edge.server),
        SymptomKind::Degraded(degradation) => degradation.server.as_mut(),
        _ => None,
    };
    for party in [&mut symptom.subject].into_iter().chain(&mut symptom.servers).chain(server) {
        *party = qualified(cluster, party.clone());
    }
    Cow::Owned(symptom)
}
