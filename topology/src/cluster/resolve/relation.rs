//! Relations: the reports of both ends, joined. A relation that both ends report counts as confirmed.
//!
//! A *client report* is a flow that the client's host reports, and a *server report* is a flow that the server's host
//! reports. Each client report becomes a relation. A server report is joined with all client reports that it matches.
//! If it matches none, it becomes a relation that only one end reports. Two reports match if:
//! - their connections have the same protocol, and end at the same port of the same namespace
//! - the client in the client report can have the address that is in the server report
//!
//! Sometimes the server's host knows only the client's host and the address from which the client connected. Then the
//! server report matches each client on that host whose masquerade address is unknown or equal to this address.
//!
//! The server's end can know the server more precisely than the client's end does, for example as a process instead of
//! a host. Then the relation has the more precise endpoint. A report that matches several relations confirms all of them.
//! The metrics of this report are a sum over these relations. If many reports on both ends match, not every pair is
//! joined (see [`report_matcher`]).

mod endpoint_numbering;
mod report;
mod report_matcher;

use std::net::IpAddr;

use foldhash::HashMap;

use crate::cluster::claims::Endpoint;
use crate::model::fact::Dialled;
use crate::model::fact::Protocol;
use endpoint_numbering::RelationKey;
pub use report::FlowRef;
pub(crate) use report::HostEdges;
use report::{FlowReport, FlowReports, ServerReport};

/// A relation between two endpoints, joined from the reports of all hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    /// The endpoint that opens the connections, as precisely as either end knows it.
    pub client: Endpoint,
    /// The endpoint that accepts the connections, as precisely as either end knows it.
    pub server: Endpoint,
    /// Protocol of the connections.
    pub protocol: Protocol,
    /// Port of the server as reported by the client's host. If only the server's host reports, this is the port that
    /// the client connected to, as far as the server's host knows.
    pub port: u16,
    /// Port on which the server accepts the connections. It differs from `port` behind a published port.
    pub server_port: u16,
    /// The server's address as reported by the client's host. If only the server's host reports, this is the client's
    /// address.
    pub remote: IpAddr,
    /// The address that the client has used, according to the first report of the relation.
    pub dialled: Dialled,
    /// Flows of the client's end that belong to this relation only.
    pub client_flows: Vec<FlowRef>,
    /// Flows of the server's end that belong to this relation only.
    pub server_flows: Vec<FlowRef>,
    /// Flows of the client's end that belong to several relations, including this one. Their metrics are sums over
    /// these relations.
    pub shared_client_flows: Vec<FlowRef>,
    /// Flows of the server's end that belong to several relations, including this one.
    pub shared_server_flows: Vec<FlowRef>,
}

impl Relation {
    /// Whether both ends report the relation. For a Unix socket, one report of the kernel names both ends.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        let is_reported = |alone: &[FlowRef], together: &[FlowRef]| !(alone.is_empty() && together.is_empty());
        self.protocol == Protocol::Unix
            || is_reported(&self.client_flows, &self.shared_client_flows)
                && is_reported(&self.server_flows, &self.shared_server_flows)
    }
}

/// All relations. Relations that clients report come first, in the order of hosts and flows. Then come relations that
/// only servers report. Reads the edges and flows of all hosts.
pub(crate) fn relations<'a>(sources: impl Iterator<Item = HostEdges<'a>>) -> Vec<Relation> {
    let mut reports = FlowReports::of(sources.collect());
    reports.join();
    let mut builder = RelationBuilder::default();
    builder.by_key.reserve(reports.client_reports.len());
    builder.relations.reserve(reports.client_reports.len());
    let mut pairs = Vec::with_capacity(reports.server_reports.len());
    for (server, server_report) in reports.server_reports.iter().enumerate() {
        pairs.extend(server_report.candidates.iter().map(|client| (*client, server)));
    }
    pairs.sort_unstable();
    let mut pairs = pairs.into_iter().peekable();
    let mut is_explained = vec![false; reports.server_reports.len()];
    let mut numbers = Vec::new();
    let mut matching = Vec::new();
    for (index, report) in reports.client_reports.iter().enumerate() {
        numbers.extend(std::iter::from_fn(|| pairs.next_if(|(client, _)| *client == index)).map(|(_, server)| server));
        // If the reports come from several servers, the client can have used any of these servers. Then keep only the
        // server reports that match no other client, because only these reports are certain.
        if reports.leads_to_several(report, &numbers) {
            numbers.retain(|number| reports.is_of_one_client(&reports.server_reports[*number]));
        }
        numbers.iter().for_each(|number| is_explained[*number] = true);
        matching.clear();
        matching.extend(numbers.drain(..).map(|number| &reports.server_reports[number]));
        builder.add_client_report(&reports, report, &matching);
    }
    for (server_report, _) in reports.server_reports.iter().zip(is_explained).filter(|(_, is_explained)| !is_explained)
    {
        builder.add_server_report(&reports, server_report);
    }
    builder.in_order()
}

#[derive(Default)]
struct RelationBuilder {
    by_key: HashMap<RelationKey, usize>,
    relations: Vec<Relation>,
}

impl RelationBuilder {
    fn entry(&mut self, key: RelationKey, report: &FlowReport<'_>, server: &Endpoint) -> &mut Relation {
        let next = self.relations.len();
        let index = *self.by_key.entry(key).or_insert(next);
        if index == next {
            self.relations.push(Relation {
                client: report.edge.client.clone(),
                server: server.clone(),
                protocol: key.protocol,
                port: key.port,
                server_port: report.edge.server_socket.1,
                remote: report.edge.flow.remote.to_canonical(),
                dialled: Dialled::of(report.flow),
                client_flows: Vec::new(),
                server_flows: Vec::new(),
                shared_client_flows: Vec::new(),
                shared_server_flows: Vec::new(),
            });
        }
        &mut self.relations[index]
    }

    /// Adds a client's report and the server reports that match it.
    fn add_client_report(
        &mut self,
        reports: &FlowReports<'_>,
        report: &FlowReport<'_>,
        matching: &[&ServerReport<'_>],
    ) {
        let key = report.key();
        let flow = reports.flow_ref(report.host, report.flow);
        let Some(first) = matching.first().map(|server_report| report.server_as(server_report).0.ident) else {
            return self.entry(key, report, &report.edge.server).client_flows.push(flow);
        };
        let is_alone = matching.iter().all(|server_report| report.server_as(server_report).0.ident == first);
        for server_report in matching {
            let (end, endpoint) = report.server_as(server_report);
            let relation = self.entry(RelationKey { server: end.ident, ..key }, report, endpoint);
            let flows = if is_alone { &mut relation.client_flows } else { &mut relation.shared_client_flows };
            if flows.last() != Some(&flow) {
                flows.push(flow.clone());
            }
            let flows =
                if server_report.is_of_one { &mut relation.server_flows } else { &mut relation.shared_server_flows };
            flows.push(reports.flow_ref(server_report.host, server_report.flow));
        }
    }

    /// Adds a server's report that matches no client's report. Connections over loopback are left out, because they
    /// have no edge at the server's end.
    fn add_server_report(&mut self, reports: &FlowReports<'_>, server_report: &ServerReport<'_>) {
        if let Some(report) = server_report.report.as_ref().filter(|_| !server_report.only_confirms) {
            let relation = self.entry(report.key(), report, &report.edge.server);
            relation.server_flows.push(reports.flow_ref(server_report.host, server_report.flow));
        }
    }

    /// All relations, with their flows sorted and without duplicates. Duplicates occur if a server has several
    /// addresses, such as IPv4 and IPv6. Then a client can have several reports for one relation. A server report that
    /// matches all these client reports is added once for each of them.
    fn in_order(mut self) -> Vec<Relation> {
        for relation in &mut self.relations {
            let Relation { client_flows, server_flows, shared_client_flows, shared_server_flows, .. } = relation;
            for flows in [client_flows, server_flows, shared_client_flows, shared_server_flows] {
                flows.sort_unstable();
                flows.dedup();
            }
        }
        self.relations
    }
}
