//! The topology `Endpoint` of the report: a node for each listener and each flow.
//!
//! `adjacency` leads from the flows of a client to the flows of its server. If only one end reports a relation, a node for the address
//! stands for the other end, as in Weave Scope.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use foldhash::HashMap;

use super::{ReportNode, host_id};
use crate::cluster::resolve::FlowRef;
use crate::cluster::{Cluster, HostEntry, aggregates};
use crate::describe::detail::connection_metrics::{self, ConnectionMetrics};
use crate::describe::metadata;
use crate::model::fact::{Direction, Flow, FlowKey, FlowOwner, Listener};
use crate::model::id::{HostId, Timestamp};
use crate::model::key::FactKey;
use crate::model::liveness::HostLiveness;
use crate::model::metrics::COUNTERS;

const TOPOLOGY: &str = "endpoint";

pub(super) fn take(cluster: &Cluster, _: Timestamp, put: &mut dyn FnMut(ReportNode)) {
    let mut links = Links::of(cluster);
    for (peer, entry) in cluster.hosts() {
        for listener in entry.graph.listeners.values() {
            let id = format!("{peer};{}", FactKey::Listener(listener.key));
            put(ReportNode { latest: listener_rows(peer, listener), ..ReportNode::new(id, TOPOLOGY, entry.life) });
        }
        for flow in entry.graph.flows.values() {
            let id = flow_id(peer, flow.key);
            let latest = flow_rows(peer, entry, flow);
            let adjacency = links.flows.remove(&id).unwrap_or_default();
            put(ReportNode { latest, adjacency, ..ReportNode::new(id, TOPOLOGY, entry.life) });
        }
    }
    for (id, adjacency) in links.addresses {
        put(ReportNode { adjacency, ..ReportNode::new(id, TOPOLOGY, HostLiveness::Live) });
    }
}

/// The adjacency of nodes, by their ids.
#[derive(Default)]
struct Links {
    flows: HashMap<String, BTreeSet<String>>,
    addresses: BTreeMap<String, BTreeSet<String>>,
}

impl Links {
    fn of(cluster: &Cluster) -> Self {
        let flows = cluster.hosts().flat_map(|(peer, entry)| entry.graph.flows.values().map(move |flow| (peer, flow)));
        let keys: HashMap<_, _> = flows.map(|(peer, flow)| ((peer, flow.serial), &flow.key)).collect();
        let ids = |own: &[FlowRef], shared: &[FlowRef]| -> Vec<String> {
            own.iter()
                .chain(shared)
                .filter_map(|flow| Some(flow_id(&flow.peer, **keys.get(&(&flow.peer, flow.serial))?)))
                .collect()
        };
        let mut links = Self::default();
        for relation in cluster.relations().iter() {
            let clients = ids(&relation.client_flows, &relation.shared_client_flows);
            let mut servers = ids(&relation.server_flows, &relation.shared_server_flows);
            let address = || format!(";{};", address_text(relation.remote));
            if clients.is_empty() {
                // Flows do not have the ports of clients.
                links.addresses.entry(address()).or_default().extend(servers);
                continue;
            }
            if servers.is_empty() {
                let server = format!("{}{}", address(), relation.port);
                links.addresses.entry(server.clone()).or_default();
                servers.push(server);
            }
            for client in clients {
                links.flows.entry(client).or_default().extend(servers.iter().cloned());
            }
        }
        links
    }
}

fn flow_id(peer: &HostId, key: FlowKey) -> String {
    format!("{peer};{}", FactKey::Flow(key))
}

fn address_text(address: IpAddr) -> String {
    if aggregates::is_aggregate(address) { aggregates::OTHER_ADDRESSES.to_owned() } else { address.to_string() }
}

fn listener_rows(peer: &HostId, listener: &Listener) -> Vec<(String, String)> {
    let pids = metadata::join(listener.owners.iter().map(|owner| owner.pid));
    let latest = [
        ("pid".to_owned(), pids),
        ("host_node_id".to_owned(), host_id(peer)),
        ("protocol".to_owned(), listener.key.protocol.as_str().to_owned()),
        ("address".to_owned(), listener.key.address.to_string()),
        ("port".to_owned(), listener.key.port.to_string()),
    ];
    latest.into()
}

/// The rows of a flow. Bytes sent and received are those of the flow's owner.
fn flow_rows(peer: &HostId, entry: &HostEntry, flow: &Flow) -> Vec<(String, String)> {
    fn text<V: ToString>(value: Option<V>) -> String {
        value.map_or_default(|value| value.to_string())
    }
    let pid = match flow.key.owner {
        FlowOwner::Process(id) => Some(id.pid),
        FlowOwner::Netns(_) | FlowOwner::Forwarded(_) => None,
    };
    let direction = match flow.key.direction {
        Direction::Incoming => "incoming",
        Direction::Outgoing => "outgoing",
    };
    let metrics = ConnectionMetrics::of_flow(entry, flow);
    let rows = [
        ("pid", text(pid)),
        ("host_node_id", host_id(peer)),
        ("direction", direction.to_owned()),
        ("protocol", flow.key.protocol.as_str().to_owned()),
        ("remote", address_text(flow.key.remote)),
        ("port", flow.key.port.to_string()),
        ("via", text(flow.via)),
        ("masquerade", text(flow.masquerade)),
        ("network_namespace", flow.netns.0.to_string()),
        ("conn_count", text(metrics.recent)),
        ("conn_open", text(metrics.open)),
        ("conn_opened", text(metrics.opened)),
        ("bytes_sent_per_second", text(metrics.sent)),
        ("bytes_received_per_second", text(metrics.received)),
        ("rtt_micros", text(metrics.rtt_micros)),
        ("first_seen", text(connection_metrics::first_seen(entry, flow))),
        ("last_seen", text(connection_metrics::last_seen(entry, flow))),
        ("seen_by", metadata::join(flow.evidence.names())),
    ];
    let counters = COUNTERS.zip(metrics.counters, |name, count| (name.id, text(count)));
    rows.into_iter().chain(counters.values()).map(|(name, value)| (name.to_owned(), value)).collect()
}
