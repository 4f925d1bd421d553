//! The connections of a node, with one row for each port and node at the other end. If the node itself or the node at
//! the other end is outside the cluster, each remote address has its own row.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::connection_metrics::{ConnectionMetrics, FlowIndex, RelationParts, TrafficAggregate};
use super::{ConnectionRow, ConnectionTable, TableCell, TableColumn, column, sort_column};
use crate::cluster::Cluster;
use crate::cluster::aggregates::{self, FetchedAddresses};
use crate::cluster::resolve::Relation;
use crate::describe::summary;
use crate::model::fact::Protocol;
use crate::model::id::HostId;
use crate::model::metrics::COUNTERS;
use crate::view::node::NodeId;
use crate::view::{Projection, View, ViewKind};

/// Maximum number of rows in a table. If there are more rows, the rows with the most connections are kept.
pub(super) const ROWS_MAX: usize = 1000;

/// All possible columns. Port and count are always shown. Any other column is shown only if at least one row has a value for
/// it. Columns with long values come last, because a panel has room for only the first few columns.
fn all_columns() -> impl Iterator<Item = TableColumn> {
    let numbers = [
        column("port", "Port", "number"),
        sort_column("count", "Count", "number"),
        column("open", "Open now", "number"),
        column("protocol", "Protocol", ""),
        column("server_port", "Server's port", "number"),
        column("opened", "Opened", "number"),
        column("sent", "Sent/s", "filesize"),
        column("received", "Received/s", "filesize"),
        column("rtt", "RTT (ms)", "number"),
    ];
    let counters = COUNTERS.values().map(|name| column(name.id, name.label, "number"));
    let texts = [
        column("service", "Service", ""),
        column("socket", "Unix socket", ""),
        column("remote", "Remote", ""),
        column("name", "DNS name", ""),
        column("confirmed", "Reported by", ""),
        column("first_seen", "First seen", "datetime"),
        column("last_seen", "Last seen", "datetime"),
        column("seen_by", "Seen by", ""),
    ];
    numbers.into_iter().chain(counters).chain(texts)
}

/// Identifies a row by the node at the other end, the port and the protocol. If the node itself or the node at the
/// other end is outside the cluster, the remote address is part of the key too. So is the address of a Unix socket.
type ConnectionRowKey = (NodeId, u16, Protocol, Option<IpAddr>);

/// The content of a row before it is formatted.
#[derive(Default)]
struct Row {
    tally: TrafficAggregate,
    /// DNS name of the remote address, if the address is part of the key.
    name: Option<String>,
    /// See [`Relation::server_port`].
    server_port: u16,
    /// Path of the Unix socket.
    socket: Option<String>,
    /// The Kubernetes Service that the client has used.
    service: Option<String>,
}

/// Rows of one direction.
#[derive(Default)]
struct Rows {
    rows: BTreeMap<ConnectionRowKey, Row>,
    /// Number of addresses in aggregates that have no row of their own.
    unlisted: usize,
    aggregating_hosts: BTreeSet<HostId>,
}

/// The tables of a node's connections, from the reports of all hosts. Also returns the hosts that report aggregates among them.
pub(super) fn of(
    cluster: &Cluster,
    kind: ViewKind,
    id: &NodeId,
    drawn: &View,
    fetched: &FetchedAddresses,
) -> (Vec<ConnectionTable>, BTreeSet<HostId>) {
    let relations = cluster.relations();
    let flow_index = FlowIndex::new(cluster, &relations);
    let mut inbound = Rows::default();
    let mut outbound = Rows::default();
    for relation in relations.iter() {
        let Some((client, server)) = Projection::new(kind, cluster).ends(relation) else { continue };
        let by_address = client.is_outside() || server.is_outside() || relation.protocol == Protocol::Unix;
        if server == *id {
            inbound.take(&client, by_address, relation, &flow_index, fetched);
        }
        if client == *id {
            outbound.take(&server, by_address, relation, &flow_index, fetched);
        }
    }
    let aggregating_hosts = &inbound.aggregating_hosts | &outbound.aggregating_hosts;
    let tables = [
        inbound.table("incoming-connections", "Inbound", id, drawn, ConnectionMetrics::mirrored),
        outbound.table("outgoing-connections", "Outbound", id, drawn, |totals| totals),
    ];
    (tables.into_iter().filter(|table| !table.connections.is_empty()).collect(), aggregating_hosts)
}

impl Rows {
    fn take(
        &mut self,
        other: &NodeId,
        by_address: bool,
        relation: &Relation,
        flow_index: &FlowIndex<'_>,
        fetched: &FetchedAddresses,
    ) {
        let mut divided = RelationParts::default();
        divided.take(relation, flow_index, fetched);
        self.unlisted = self.unlisted.saturating_add(divided.unlisted);
        self.aggregating_hosts.extend(divided.aggregating_hosts);
        for part in &divided.parts {
            let address = by_address.then_some(part.remote);
            let row = self.rows.entry((other.clone(), relation.port, relation.protocol, address)).or_default();
            row.tally.take_part(part, flow_index);
            row.server_port = relation.server_port;
            row.service = row.service.take().or_else(|| flow_index.service(relation));
            if by_address && row.name.is_none() {
                (row.name, row.socket) = (part.name(flow_index), flow_index.unix_socket(relation));
            }
        }
    }

    /// Formats the rows for the node `own`. `turned` converts metrics from the client's side to the node's side.
    fn table(
        self,
        id: &'static str,
        label: &'static str,
        own: &NodeId,
        drawn: &View,
        turned: impl Fn(ConnectionMetrics) -> ConnectionMetrics,
    ) -> ConnectionTable {
        let mut rows: Vec<(ConnectionRowKey, Row)> = self.rows.into_iter().collect();
        let more = rows.len().saturating_sub(ROWS_MAX);
        if more > 0 {
            rows.sort_by_cached_key(|(_, row)| Reverse(row.tally.totals().weight()));
            rows.truncate(ROWS_MAX);
        }
        let with_protocol = rows.iter().any(|((_, _, protocol, _), _)| *protocol != Protocol::Tcp);
        let connection = |(key, row): (ConnectionRowKey, Row)| {
            let metadata = cells(&key, &row, with_protocol, &turned);
            ConnectionRow { requests: row.tally.requests(), ..connection(drawn, own, key, metadata) }
        };
        let connections: Vec<ConnectionRow> = rows.into_iter().map(connection).collect();
        let more = more.saturating_add(self.unlisted);
        ConnectionTable { id, topology_id: drawn.kind().id(), label, columns: columns(&connections), connections, more }
    }
}

fn columns(rows: &[ConnectionRow]) -> Vec<TableColumn> {
    let has = |id| rows.iter().any(|row| row.metadata.iter().any(|cell| cell.id == id));
    all_columns().filter(|column| matches!(column.id, "port" | "count") || has(column.id)).collect()
}

fn cells(
    key: &ConnectionRowKey,
    row: &Row,
    with_protocol: bool,
    turned: impl Fn(ConnectionMetrics) -> ConnectionMetrics,
) -> Vec<TableCell> {
    let (_, port, protocol, address) = key;
    let address = address.filter(|address| !aggregates::is_aggregate(*address) && *protocol != Protocol::Unix);
    let traffic = row.tally.traffic();
    let totals = turned(traffic.totals);
    let ends = if traffic.confirmed { "both ends" } else { "one end" };
    let numbers = [
        ("port", Some(port.to_string())),
        ("count", totals.recent.map(|recent| recent.to_string())),
        ("open", totals.open.map(|open| open.to_string())),
        ("protocol", with_protocol.then(|| protocol.as_str().to_owned())),
        ("server_port", (row.server_port != *port).then(|| row.server_port.to_string())),
        ("opened", totals.opened.map(|opened| opened.to_string())),
        ("sent", totals.sent.map(|bytes| bytes.to_string())),
        ("received", totals.received.map(|bytes| bytes.to_string())),
        ("rtt", totals.rtt_micros.map(|micros| (f64::from(micros) / 1000.0).to_string())),
    ];
    let counters = COUNTERS.zip(totals.counters, |name, count| (name.id, count.map(|count| count.to_string())));
    let texts = [
        ("service", row.service.clone()),
        ("socket", row.socket.clone()),
        ("remote", address.map(|address| address.to_string())),
        ("name", row.name.clone()),
        ("confirmed", Some(ends.to_owned())),
        ("first_seen", traffic.first_seen.map(|at| at.to_string())),
        ("last_seen", traffic.last_seen.map(|at| at.to_string())),
        ("seen_by", Some(traffic.seen_by.join(", ")).filter(|sources| !sources.is_empty())),
    ];
    numbers
        .into_iter()
        .chain(counters.values())
        .chain(texts)
        .filter_map(|(id, value)| Some(TableCell { id, value: value? }))
        .collect()
}

fn connection(
    drawn: &View,
    own: &NodeId,
    (other, port, protocol, address): ConnectionRowKey,
    metadata: Vec<TableCell>,
) -> ConnectionRow {
    let (label, label_minor) =
        drawn.node(&other).map_or_else(|| (other.to_string(), String::new()), |node| summary::label(node));
    let mut id = format!("{own}-{other}-{port}");
    if let Some(address) = address {
        id = format!("{id}-{address}");
    }
    if protocol != Protocol::Tcp {
        id = format!("{id}-{}", protocol.as_str());
    }
    ConnectionRow { id, node_id: other, label, label_minor, metadata, requests: None }
}
