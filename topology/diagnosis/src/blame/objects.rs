//! The findings from the objects of Kubernetes and Swarm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use topology::cluster::HostEntry;
use topology::cluster::objects::NodeState;
use topology::model::fact::{
    Object, ObjectKind, ServiceSpec, Symptom, SymptomEndpoint, Trouble, TroubleKind, WarningEvent,
};
use topology::model::kind::Kind;
use topology::model::workload::{WITHOUT_STACK, workload_of_pod};
use topology::{Cluster, Timestamp};

use super::facts::Facts;
use super::finding::Finding;
use super::lost_hosts::LostHosts;
use super::subject::Subject;
use crate::closeness::EFFECT_LATER_MS;
use crate::problem::Severity;
use crate::statement::Statement;

/// A failure is no accident once its event has been repeated for this many seconds.
const REPEATED_S: u64 = 30;

/// A container ends within this many seconds after the probe that kills it. Its usual grace period is 30.
const TERMINATION_S: u64 = 45;

/// The faults that orchestrators report. These are warnings while a replica is ready.
pub(super) fn troubles(facts: &Facts<'_>) -> Vec<Finding> {
    let of_pods = facts.live_hosts().flat_map(|host| troubles_of(facts, host.graph.pods.values(), Some(host)));
    of_pods.chain(facts.cluster.objects().iter().flat_map(|(_, set)| troubles_of(facts, set.objects(), None))).collect()
}

/// A ready node of Kubernetes should have a peer, or its pods are not watched.
pub(super) fn nodes_without_peer(facts: &Facts<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (id, set) in facts.cluster.objects().iter().filter(|(_, set)| set.stale_since.is_none()) {
        let members = facts.cluster.hosts().filter_map(|(_, host)| host.graph.members.get(id));
        let watched = BTreeSet::from_iter(members.map(|member| &member.node));
        let ready = set.objects().filter(|object| NodeState::of(object) == Some(NodeState::Ready));
        // Nobody knows since when a node has lacked its peer. The tracker gives such a problem the time of its first round.
        let finding = |node: &Arc<Object>| {
            let statement =
                Statement::new(Kind::Unwatched, "is a ready node of Kubernetes, but no peer of scope runs on it");
            Finding::of_replica(SymptomEndpoint::outside(node.name.clone()), None, statement, Timestamp(0))
        };
        findings.extend(ready.filter(|node| !watched.contains(&node.name)).take(Symptom::PER_HOST_MAX).map(finding));
    }
    findings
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
    let trouble = object.trouble.as_ref().or(object.pending.as_ref())?;
    let cluster = facts.cluster;
    let name = object.pod().map_or(&object.name, |pod| &pod.workload);
    let endpoint = match object.kind {
        ObjectKind::Node => host_of_node(cluster, object),
        _ => SymptomEndpoint {
            name: subject(cluster, object, name),
            host: host.map(|host| host.graph.peer.clone()),
            container: None,
        },
    };
    let event = event_of(cluster, object, trouble);
    let is_overdue = object.trouble.is_some()
        || event
            .is_some_and(|it| trouble.kind == TroubleKind::Creating && it.since.seconds_until(it.until) >= REPEATED_S);
    let statement = event.map_or_else(|| Statement::of_trouble(trouble), |event| explained(trouble, event));
    let is_down = matches!(facts.readiness(&endpoint.name), Some((0, 1..))) && trouble.kind != TroubleKind::Evicted;
    let names_cause = event.is_some()
        || !matches!(trouble.kind, TroubleKind::Creating | TroubleKind::NotReady | TroubleKind::Restarting);
    // An autoscaler can take minutes to add a node. The trouble of the workload itself comes after that.
    let may_get_node = trouble.kind == TroubleKind::Unschedulable && trouble.detail.contains("Insufficient");
    let severity = match () {
        () if is_overdue && !may_get_node && (is_down || object.service().is_some_and(ServiceSpec::is_entrance)) => {
            Some(Severity::Critical)
        }
        () if is_overdue || statement.kind == Kind::ProbeKill => Some(Severity::Warning),
        () if names_cause && (is_down || object.kind == ObjectKind::Node) => None,
        () => return None,
    };
    let since = event.filter(|_| statement.kind == Kind::ProbeKill).map_or(trouble.since, |event| event.since);
    let evidence = vec![format!("{} {}", subject(cluster, object, &object.name), statement.predicate)];
    let behind = object.service().and_then(ServiceSpec::workload).filter(|workload| workload != name);
    let client = behind.map(|workload| Subject::Endpoint(subject(cluster, object, workload)));
    let endpoint = facts.lost_with(&endpoint).map_or(endpoint, LostHosts::subject);
    Some(Finding { severity, evidence, client, ..Finding::new(endpoint, statement, since) })
}

/// The event that says why an object has a trouble. It can be about another pod of the same workload.
fn event_of<'c>(cluster: &'c Cluster, object: &Object, trouble: &Trouble) -> Option<&'c WarningEvent> {
    let is_pod = object.pod().is_some();
    let lacks_volume = trouble.kind == TroubleKind::Unschedulable && trouble.detail.contains("unbound");
    let name = match () {
        () if lacks_volume => "",
        () if is_pod => workload_of_pod(&object.name),
        () => &object.name,
    };
    cluster.objects().get(object.cluster.as_str())?.events(&object.namespace, name).iter().find(|event| {
        let age_s = event.until.seconds_until(trouble.since);
        match (trouble.kind, &*event.reason, event.message.split(' ').next()) {
            (_, "ProvisioningFailed", _) => lacks_volume && age_s < REPEATED_S,
            (TroubleKind::Creating, "FailedCreate", _) => !is_pod && age_s < REPEATED_S,
            (
                TroubleKind::Creating,
                "FailedMount" | "FailedAttachVolume" | "FailedCreatePodSandBox" | "NetworkNotReady",
                _,
            ) => is_pod && age_s == 0,
            (TroubleKind::NotReady, "Unhealthy", Some("Readiness")) => is_pod && age_s < REPEATED_S,
            // The kubelet sends an event more seldom the longer it has been repeated.
            (TroubleKind::Restarting, "Unhealthy", Some("Liveness" | "Startup")) => {
                event.since <= trouble.since
                    && age_s <= TERMINATION_S + event.since.seconds_until(event.until).min(EFFECT_LATER_MS / 1000)
            }
            _ => false,
        }
    })
}

fn explained(trouble: &Trouble, WarningEvent { object, reason, message, .. }: &WarningEvent) -> Statement {
    let (first, rest) = message.split_once(": ").unwrap_or((message, ""));
    let probe = first.split(' ').next().unwrap_or_default().to_lowercase();
    let failure = rest.replace("HTTP probe failed with statuscode:", "status");
    match trouble.kind {
        TroubleKind::Restarting => {
            Statement::new(Kind::ProbeKill, format!("is killed by its {probe} probe")).because(&failure)
        }
        TroubleKind::Unschedulable => Statement::new(
            Kind::Unschedulable,
            format!("cannot be scheduled, because the volume claim {object} gets no volume"),
        )
        .because(message),
        TroubleKind::NotReady => Statement::new(Kind::NotReady, "fails its readiness probe").because(&failure),
        _ => Statement::new(Kind::NotStarting, "cannot start").because(match message.as_str() {
            "" => reason,
            _ if rest.ends_with("not found") => rest,
            _ => message,
        }),
    }
}

/// A runtime takes a kill by a probe for a crash.
pub(super) fn explain_kills(findings: &mut [Finding]) {
    let kills = findings.iter().filter(|finding| finding.statement.kind == Kind::ProbeKill);
    let kills = BTreeMap::from_iter(kills.map(|kill| (kill.subject.clone(), kill.statement.clone())));
    for finding in findings.iter_mut().filter(|it| matches!(it.statement.kind, Kind::Crashed | Kind::CrashLoop)) {
        if let Some(kill) = kills.get(&finding.subject).filter(|kill| kill.weight == finding.statement.weight) {
            finding.statement = kill.clone();
        }
    }
}

/// A node can have another name than its host, or no peer.
fn host_of_node(cluster: &Cluster, node: &Object) -> SymptomEndpoint {
    let mut graphs = cluster.hosts().map(|(_, host)| &host.graph);
    let graph = graphs.find(|graph| graph.members.get(&node.cluster).is_some_and(|member| member.node == node.name));
    graph.map_or_else(|| SymptomEndpoint::outside(node.name.clone()), |graph| SymptomEndpoint::of_host(graph))
}

/// `shop/web` for a name in the namespace of an object.
pub(super) fn subject(cluster: &Cluster, object: &Object, name: &str) -> String {
    match object.namespace.as_str() {
        "" if object.cluster.is_kubernetes() => name.to_owned(),
        "" => format!("{WITHOUT_STACK}/{name}"),
        namespace => format!("{}/{name}", cluster.objects().qualified(Some(&object.cluster), namespace)),
    }
}
