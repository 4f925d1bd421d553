//! Rules for failures between a client and a pod: in the DNS of the cluster, a Kubernetes Service, or the pod network.

use std::net::SocketAddr;

use topology::cluster::objects::ObjectSet;
use topology::model::fact::{Failure, Object, ServiceSpec, SymptomEndpoint, Trouble, TroubleKind};
use topology::model::kind::Kind;
use topology::model::workload::is_system_namespace;

use super::facts::Facts;
use super::failed::Failed;
use super::finding::Finding;
use super::objects::subject;
use super::subject::Subject;
use crate::statement::Statement;

/// The names of the workloads that route the packets of pods contain one of these words.
const NETWORK_PARTS: [&str; 9] = [
    "kube-proxy",
    "kube-router",
    "antrea-agent",
    "aws-node",
    "calico-node",
    "cilium",
    "flannel",
    "kindnet",
    "ovnkube-node",
];

/// The destination is a Service without a ready endpoint. The name of a headless one does not exist then.
pub(super) fn has_no_endpoints(failed: &Failed<'_>) -> Option<Finding> {
    let objects = objects_of(failed.facts, failed.client)?;
    let service = match failed.edge.destination.parse() {
        Ok(address) => {
            objects
                .service_at(address)
                .filter(|used| used.spec.ready == Some(0) || used.spec.mismatch().is_some())?
                .object
        }
        Err(_) => called(objects, failed)
            .filter(|it| it.service().is_some_and(|spec| spec.addresses.is_empty() && spec.ready == Some(0)))?,
    };
    let known = Some(failed.server()).filter(|server| server.container.is_some());
    why_empty(failed, service, known.unwrap_or_else(|| behind(failed.facts, service)))
}

/// A pod cannot resolve a name that has worked, although it is that of a Service, or because the DNS server is down.
pub(super) fn dns_fails(failed: &Failed<'_>) -> Option<Finding> {
    let Failed { facts, edge, client, since, .. } = *failed;
    let objects = objects_of(facts, client).filter(|_| edge.has_worked && facts.readiness(&client.name).is_some())?;
    let name = &edge.destination;
    let predicate = match edge.failure {
        Failure::LookupTimedOut => format!("does not respond to DNS queries for {name}"),
        Failure::NoSuchName | Failure::LookupError if called(objects, failed)?.service()?.kind != "ExternalName" => {
            format!("does not resolve the Service {name}")
        }
        _ => return None,
    };
    let servers = objects.ports().filter(|used| used.port.port == 53 && is_system_namespace(&used.object.namespace));
    let dns = servers.min_by_key(|used| (used.object.name != "kube-dns", &used.object.name))?;
    let server = behind(facts, dns.object);
    match dns.spec.ready {
        Some(0) => why_empty(failed, dns.object, server),
        // It only forwards other names.
        _ => {
            called(objects, failed).map(|_| Finding::new(server, Statement::new(Kind::LookupFailed, predicate), since))
        }
    }
}

/// Says that a client calls a Service on a port that this lacks, as a sentence without its subject.
pub(super) fn missing_port(failed: &Failed<'_>) -> Option<String> {
    let address: SocketAddr = failed.edge.destination.parse().ok()?;
    let objects = objects_of(failed.facts, failed.client).filter(|set| set.service_at(address).is_none())?;
    let service = objects.ports().find(|used| used.spec.addresses.contains(&address.ip()))?;
    Some(format!(
        "calls the Service {} on port {} instead of {}",
        service.object.name,
        address.port(),
        service.port.port
    ))
}

/// The name of the host of a client whose connections to a Service fail, although this has ready pods.
pub(super) fn cut_off_node<'a>(facts: &Facts<'a>, finding: &Finding) -> Option<&'a str> {
    let edge = finding.edge()?;
    let service = objects_of(facts, &edge.client)?.service_at(edge.destination.parse().ok()?)?;
    (service.spec.ready > Some(0)).then_some(facts.host_of(&edge.client)?.graph.name())
}

/// The workloads that route the packets of a pod.
pub(super) fn network_parts(facts: &Facts<'_>, pod: &SymptomEndpoint) -> Vec<Subject> {
    let workloads =
        objects_of(facts, pod).into_iter().flat_map(ObjectSet::objects).filter(|it| it.readiness().is_some());
    let parts = workloads
        .filter(|it| is_system_namespace(&it.namespace) && NETWORK_PARTS.iter().any(|word| it.name.contains(word)));
    parts.map(|part| Subject::Endpoint(subject(facts.cluster, part, &part.name))).collect()
}

/// The Service is to blame if its workload is ready or unknown. Otherwise the pods are the place to look.
fn why_empty(
    &Failed { facts, since, .. }: &Failed<'_>,
    service: &Object,
    workload: SymptomEndpoint,
) -> Option<Finding> {
    let name = subject(facts.cluster, service, &service.name);
    let evidence = format!("the Service {name} has no ready endpoint");
    let mut finding = match (facts.readiness(&workload.name), service.service()?.mismatch()) {
        (Some((0, _)), _) => Finding::of_absence(facts, &workload, since),
        (None, _) if facts.is_down(&workload) => Finding::of_absence(facts, &workload, since),
        (_, Some(detail)) => {
            let statement = Statement::of_trouble(&Trouble { kind: TroubleKind::NoEndpoints, detail, since });
            Finding::new(SymptomEndpoint::outside(name), statement, since)
        }
        (_, None) => Finding::new(workload, Statement::new(Kind::NoEndpoints, "has no ready pod"), since),
    };
    finding.evidence.push(evidence);
    Some(finding)
}

/// The workload behind a Service, with one of its replicas. Without any pod, it usually has the name of the Service.
fn behind(facts: &Facts<'_>, service: &Object) -> SymptomEndpoint {
    let name =
        subject(facts.cluster, service, service.service().and_then(ServiceSpec::workload).unwrap_or(&service.name));
    let replica = facts.replicas(&name).iter().max_by_key(|replica| replica.runs());
    replica.map_or(SymptomEndpoint::outside(name), |replica| facts.endpoint_of(*replica))
}

/// The Service that a client means by `web`, `web.shop` or `web.shop.svc.cluster.local`.
fn called<'o>(objects: &'o ObjectSet, failed: &Failed<'_>) -> Option<&'o Object> {
    match Vec::from_iter(failed.edge.destination.split('.'))[..] {
        [name] => objects.service(failed.client.name.split(['/', '@']).next()?, name),
        [name, namespace] | [name, namespace, "svc", ..] => objects.service(namespace, name),
        _ => None,
    }
}

fn objects_of<'a>(facts: &Facts<'a>, client: &SymptomEndpoint) -> Option<&'a ObjectSet> {
    facts
        .cluster
        .objects()
        .get(facts.host_of(client)?.graph.kubernetes()?.as_str())
        .filter(|set| set.stale_since.is_none())
}
