//! The rows of pods, workloads and Kubernetes Services.

use std::collections::BTreeSet;

use super::{DATETIME, MetadataRow, MetadataTable, NUMBER, TEXT, application_kind, join, row, table};
use crate::cluster::objects::{self, ObjectSets, UsedService};
use crate::model::fact::{Object, ObjectKind};
use crate::model::graph::Replica;
use crate::model::id::Timestamp;
use crate::model::workload::Orchestrator;
use crate::view::collection::{Collection, WatchedObject};
use crate::view::node::NodeId;

/// The state in a few words: `CrashLoopBackOff`, `2 of 3 ready` or `no endpoints`.
pub(crate) fn state(id: &NodeId, collection: &Collection) -> String {
    let service = collection.object.as_ref().and_then(|watched| watched.object.service());
    let is_job = collection
        .object
        .as_ref()
        .is_some_and(|watched| matches!(watched.object.kind, ObjectKind::Workload { desired: None, .. }));
    match (id, collection.replicas.first(), service) {
        (NodeId::Pod(_), Some(pod), _) if pod.status() == "Running" && !pod.is_ready() => {
            "Running, not ready".to_owned()
        }
        (NodeId::Pod(_), Some(pod), _) => pod.status().to_owned(),
        (.., Some(service)) => match service.ready {
            None => service.kind.clone(),
            Some(0) => "no endpoints".to_owned(),
            Some(1) => "1 endpoint".to_owned(),
            Some(ready) => format!("{ready} endpoints"),
        },
        _ => match collection.readiness() {
            (0, 0) if is_job => "idle".to_owned(),
            (0, 0) if collection.object.is_none() => "ended".to_owned(),
            (0, 0) => "no replicas".to_owned(),
            (ready, desired) => format!("{ready} of {desired} ready"),
        },
    }
}

pub(super) fn rows(id: &NodeId, collection: &Collection, objects: &ObjectSets) -> Vec<MetadataRow> {
    let containers =
        || collection.replicas.iter().filter(|replica| replica.is_active()).flat_map(|replica| &replica.containers);
    let images: BTreeSet<&str> = containers().map(|container| container.image.as_str()).collect();
    let restarts: u64 = containers().fold(0, |sum, container| sum.saturating_add(container.restart_count));
    let trouble = collection.troubles().next().map(|trouble| format!("{}: {}", trouble.kind.words(), trouble.detail));
    let mut rows = vec![
        row("state", "State", state(id, collection), 1.0, TEXT),
        row("trouble", "Trouble", trouble.unwrap_or_default(), 1.5, TEXT),
        row("images", "Images", join(images), 5.0, TEXT),
        row("docker_container_restart_count", "Restart #", restarts.to_string(), 6.0, NUMBER),
    ];
    if let Some((orchestrator, cluster, project)) = collection.project() {
        let (id, label) = match orchestrator {
            Orchestrator::Kubernetes => ("kubernetes_namespace", "Namespace"),
            Orchestrator::Swarm => ("swarm_stack", "Stack"),
            Orchestrator::Ecs | Orchestrator::Compose => ("compose_project", "Compose project"),
        };
        rows.push(row(id, label, objects.qualified(cluster, project), 3.1, TEXT));
    }
    match (id, collection.replicas.first(), &collection.object) {
        (NodeId::Pod(_), Some(pod), _) => rows.extend(of_pod(pod, objects)),
        (.., Some(watched)) => rows.extend(of_object(watched, objects)),
        (_, Some(replica), None) => {
            let kind = replica.containers.first().map_or("", |container| application_kind(container));
            rows.push(row("kind", "Kind", kind, 2.0, TEXT));
        }
        _ => {}
    }
    rows.sort_by(|a, b| a.priority.total_cmp(&b.priority));
    rows
}

fn of_pod(pod: &Replica, objects: &ObjectSets) -> Vec<MetadataRow> {
    let addresses = pod.sandbox.iter().flat_map(|sandbox| sandbox.networks.values().flatten());
    let services = objects.services_of(&pod.names()).iter().map(|service| &service.name);
    let mut rows = vec![
        row("docker_container_ips", "IPs", join(addresses), 4.0, "ip"),
        row("services", "Services", join(services), 4.5, TEXT),
    ];
    if let Some(object) = &pod.object {
        let set = objects.get(object.cluster.as_str());
        let peer = pod.host.as_ref().map(|(peer, _)| peer).or(set.map(|set| &set.watcher));
        rows.extend(stale_row(if pod.host.is_some() { pod.stale_since } else { set.and_then(|set| set.stale_since) }));
        rows.extend(peer.into_iter().flat_map(|peer| control_rows("Pod", object, peer.as_str())));
    }
    rows
}

fn of_object(WatchedObject { object, watcher, stale_since }: &WatchedObject, objects: &ObjectSets) -> Vec<MetadataRow> {
    let mut rows = Vec::from_iter(stale_row(*stale_since));
    match &object.kind {
        ObjectKind::Workload { controller, .. } => {
            rows.push(row("kind", "Kind", controller, 2.0, TEXT));
            rows.extend(control_rows(controller, object, watcher.as_str()));
        }
        ObjectKind::Service(spec) => {
            let set = objects.get(object.cluster.as_str());
            let ingresses =
                set.into_iter().flat_map(|set| objects::ports([object]).flat_map(|used| set.ingresses_of(used)));
            rows.extend([
                row("kind", "Kind", &spec.kind, 2.0, TEXT),
                row("docker_container_ips", "IPs", join(&spec.addresses), 4.0, "ip"),
                row("ports", "Ports", join(objects::ports([object]).map(port)), 4.2, TEXT),
                row("external", "External", join(spec.outside_addresses()), 4.4, TEXT),
                row("ingresses", "Ingresses", join(ingresses), 4.6, TEXT),
            ]);
        }
        ObjectKind::Pod(_)
        | ObjectKind::Ingress(_)
        | ObjectKind::Node
        | ObjectKind::CordonedNode
        | ObjectKind::Events(_) => {}
    }
    rows
}

/// The newest warning of Kubernetes for each reason. A pod has those of its workload.
pub(crate) fn events_table(collection: &Collection, objects: &ObjectSets, now: Timestamp) -> Option<MetadataTable> {
    let (_, cluster, namespace) = collection.project()?;
    let name = match &collection.object {
        Some(watched) => watched.object.name.as_str().into(),
        None => collection.replicas.first()?.names().workload.name,
    };
    let rows = objects.get(cluster?.as_str())?.events(namespace, &name).iter().map(|event| {
        let separator = if event.message.is_empty() { "" } else { ": " };
        let minutes = event.until.seconds_until(now) / 60;
        (event.reason.clone(), format!("{minutes} min ago, {}{separator}{}", event.object, event.message))
    });
    let mut table = table(("kubernetes_events_", "Latest warning events"), rows)?;
    // All probes have the same reason.
    table.rows.iter_mut().enumerate().for_each(|(position, row)| row.id += &position.to_string());
    Some(table)
}

fn stale_row(since: Option<Timestamp>) -> Option<MetadataRow> {
    since.map(|since| row("stale_since", "Stale since", since.to_string(), 0.5, DATETIME))
}

/// `80->8080/tcp`, or `80:30080->8080/tcp` with a NodePort.
fn port(UsedService { port, .. }: UsedService<'_>) -> String {
    let part = |prefix: &str, number: Option<u16>| number.map_or_default(|number| format!("{prefix}{number}"));
    format!("{}{}{}/{}", port.port, part(":", port.node_port), part("->", port.target), port.protocol.as_str())
}

/// The ID of an object in the routes of the controls, and a peer that can control it.
fn control_rows(kind: &str, object: &Object, peer: &str) -> Vec<MetadataRow> {
    if !object.cluster.is_kubernetes() {
        return Vec::new();
    }
    vec![
        row(
            "object_id",
            "Object",
            format!("{}:{kind}:{}:{}", object.cluster, object.namespace, object.name),
            11.0,
            TEXT,
        ),
        MetadataRow { truncate: 12, ..row("object_peer", "Read by host", peer, 12.0, TEXT) },
    ]
}
