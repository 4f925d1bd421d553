//! The findings from the objects of Kubernetes and Swarm.

use std::collections::BTreeSet;
use std::sync::Arc;

use topology::Cluster;
use topology::cluster::HostEntry;
use topology::model::fact::{Object, ObjectKind, Symptom, SymptomEndpoint};
use topology::model::kind::Kind;
use topology::model::workload::{WITHOUT_STACK, workload_of_pod};

use super::facts::Facts;
use super::failed::Failed;
use super::finding::Finding;
use super::lost_hosts::LostHosts;
use crate::statement::Statement;

/// The faults that orchestrators report. These are warnings, until clients fail.
pub(super) fn troubles(facts: &Facts<'_>) -> Vec<Finding> {
    let of_pods = facts.live_hosts().flat_map(|host| troubles_of(facts, host.graph.pods.values(), Some(host)));
    of_pods.chain(facts.cluster.objects().iter().flat_map(|(_, set)| troubles_of(facts, set.objects(), None))).collect()
}

/// As with symptoms, one origin cannot displace the problems of all others. `host` is that of scheduled pods.
fn troubles_of<'o>(
    facts: &Facts<'_>,
    objects: impl Iterator<Item = &'o Arc<Object>>,
    host: Option<&HostEntry>,
) -> Vec<Finding> {
    let mut subjects = BTreeSet::new();
    let findings = objects.filter_map(|object| trouble(facts, object, host));
    let has_room = |finding: &Finding| {
        subjects.insert(finding.subject.clone());
        subjects.len() <= Symptom::PER_HOST_MAX
    };
    findings.take_while(has_room).collect()
}

fn trouble(facts: &Facts<'_>, object: &Object, host: Option<&HostEntry>) -> Option<Finding> {
    let trouble = object.trouble.as_ref()?;
    let cluster = facts.cluster;
    let subject = match object.kind {
        ObjectKind::Node => host_of_node(cluster, object),
        _ => SymptomEndpoint {
            name: subject(cluster, object, object.pod().map_or(&object.name, |pod| &pod.workload)),
            host: host.map(|host| host.graph.peer.clone()),
            container: None,
        },
    };
    let statement = Statement::of_trouble(trouble);
    let evidence = vec![format!("{} {}", self::subject(cluster, object, &object.name), statement.predicate)];
    let subject = facts.lost_with(&subject).map_or(subject, LostHosts::subject);
    Some(Finding { evidence, ..Finding::new(subject, statement, trouble.since) })
}

/// A node can have another name than its host, or no peer.
fn host_of_node(cluster: &Cluster, node: &Object) -> SymptomEndpoint {
    let mut graphs = cluster.hosts().map(|(_, host)| &host.graph);
    let graph = graphs.find(|graph| graph.members.get(&node.cluster).is_some_and(|member| member.node == node.name));
    graph.map_or_else(|| SymptomEndpoint::outside(node.name.clone()), |graph| SymptomEndpoint::of_host(graph))
}

/// The destination is a Service without endpoints, and the client does not know the workload behind it.
pub(super) fn service_is_empty(failed: &Failed<'_>) -> Option<Finding> {
    let cluster = failed.facts.cluster;
    let objects = cluster.objects().get(failed.reported.host.graph.kubernetes()?.as_str())?;
    let service = objects.service_at(failed.edge.destination.parse().ok()?)?;
    if service.spec.ready != Some(0) || failed.edge.server.container.is_some() {
        return None;
    }
    // Its pods can exist without being ready. They are then the place to look.
    let workloads = BTreeSet::from_iter(service.spec.backends.iter().map(|pod| workload_of_pod(pod)));
    let name = workloads.first().copied().filter(|_| workloads.len() == 1).unwrap_or(&service.object.name);
    let predicate = format!("is called, but the Service {} has no endpoints", service.object.name);
    let subject = SymptomEndpoint::outside(subject(cluster, service.object, name));
    let finding = Finding::new(subject, Statement::new(Kind::NoEndpoints, predicate), failed.since);
    Some(Finding { evidence: vec![format!("the Service {service} has no endpoint that is ready")], ..finding })
}

/// `shop/web` for a name in the namespace of an object.
fn subject(cluster: &Cluster, object: &Object, name: &str) -> String {
    match object.namespace.as_str() {
        "" if object.cluster.is_kubernetes() => name.to_owned(),
        "" => format!("{WITHOUT_STACK}/{name}"),
        namespace => format!("{}/{name}", cluster.objects().qualified(Some(&object.cluster), namespace)),
    }
}
