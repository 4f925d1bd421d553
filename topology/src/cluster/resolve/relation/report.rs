//! The reports of both ends, and the test whether two of them match.

use std::net::IpAddr;
use std::rc::Rc;

use foldhash::HashMap;

use super::endpoint_numbering::{EndpointNumber, EndpointNumbering, NumberedEndpoint, RelationKey};
use crate::cluster::claims::{AddressClaims, Endpoint};
use crate::cluster::resolve::{Edge, EdgeMap};
use crate::model::fact::{Direction, Flow, FlowOwner, Protocol};
use crate::model::graph::HostGraph;
use crate::model::id::{HostId, Netns};
use crate::model::workload::is_sandbox;

/// The data that one host contributes to the relations.
#[derive(Clone, Copy)]
pub(crate) struct HostEdges<'a> {
    pub(crate) graph: &'a HostGraph,
    pub(crate) claims: &'a AddressClaims,
    /// Edges of the graph's flows, in the order of the flows.
    pub(crate) edges: &'a EdgeMap,
    /// Edges of further flows, in the same order. Only those of incoming flows count, if they match a client's report.
    pub(crate) confirming_edges: &'a EdgeMap,
}

/// Identifies a flow and its metrics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FlowRef {
    /// Peer that reports the flow.
    pub peer: HostId,
    /// Serial number of the flow at that peer.
    pub serial: u32,
}

/// A flow that has an edge.
pub(super) struct FlowReport<'a> {
    /// Index of the host that reports it.
    pub(super) host: usize,
    pub(super) edge: &'a Edge,
    pub(super) flow: &'a Flow,
    pub(super) client: NumberedEndpoint,
    pub(super) server: NumberedEndpoint,
}

impl<'a> FlowReport<'a> {
    /// The port that the client connected to, as far as this end knows.
    pub(super) fn named(&self) -> u16 {
        match (self.edge.flow.direction, self.flow.via) {
            (Direction::Incoming, Some(via)) => via.port(),
            _ => self.edge.flow.port,
        }
    }

    /// Whether the client's connections had this destination port, before or after the address translation of the
    /// client's host.
    fn names(&self, port: u16) -> bool {
        self.edge.flow.port == port || self.flow.via.is_some_and(|via| via.port() == port)
    }

    /// The number of the container that a server's report names as the client. `None` for a pod, because its containers report for
    /// themselves.
    pub(super) fn client_container(&self) -> Option<usize> {
        match (&self.edge.client, self.client.ident) {
            (Endpoint::Container { container, .. }, EndpointNumber::Container(number))
                if !is_sandbox(container.names()) =>
            {
                Some(number)
            }
            _ => None,
        }
    }

    pub(super) fn key(&self) -> RelationKey {
        let is_outside = self.client.host.is_none() || self.server.host.is_none();
        RelationKey {
            client: self.client.ident,
            server: self.server.ident,
            protocol: self.edge.flow.protocol,
            port: self.named(),
            remote: (is_outside || self.edge.flow.protocol == Protocol::Unix)
                .then_some(self.edge.flow.remote.to_canonical()),
        }
    }

    /// The server of this client report, as precisely as one of both ends knows it. For example, the client's end knows
    /// only a host, and the server's end (`server_report`) knows a process on that host. Then the result is the process.
    pub(super) fn server_as(&self, server_report: &ServerReport<'a>) -> (NumberedEndpoint, &'a Endpoint) {
        match server_report.server {
            Some(server)
                if self.server.has(server.0) || matches!(server_report.flow.key.owner, FlowOwner::Forwarded(_)) =>
            {
                server
            }
            _ => (self.server, &self.edge.server),
        }
    }
}

/// A report of a server's end.
pub(super) struct ServerReport<'a> {
    /// Index of the host that reports it.
    pub(super) host: usize,
    pub(super) flow: &'a Flow,
    /// The flow with its edge. `None` for connections over loopback, which have no edge at this end.
    pub(super) report: Option<FlowReport<'a>>,
    server: Option<(NumberedEndpoint, &'a Endpoint)>,
    /// Indexes of the client reports that this server report can match.
    pub(super) candidates: Rc<[usize]>,
    /// Whether the report matches one relation only.
    pub(super) is_of_one: bool,
    /// Whether the report counts only if it matches a client's report.
    pub(super) only_confirms: bool,
}

impl<'a> ServerReport<'a> {
    fn new(
        host: usize,
        flow: &'a Flow,
        report: Option<FlowReport<'a>>,
        server: Option<(NumberedEndpoint, &'a Endpoint)>,
    ) -> Self {
        Self { host, flow, report, server, candidates: Rc::default(), is_of_one: false, only_confirms: false }
    }
}

/// Key for client reports: where the connections end, and what the server's end can know about the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ReportMatchKey {
    pub(super) server: usize,
    pub(super) netns: Option<Netns>,
    pub(super) protocol: Protocol,
    pub(super) port: u16,
    pub(super) from: ClientOrigin,
}

/// The client as the server's end sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum ClientOrigin {
    Container(usize),
    Host(usize),
    Loopback,
}

/// All reports of all hosts.
pub(super) struct FlowReports<'a> {
    sources: Vec<HostEdges<'a>>,
    /// Reports of clients' ends.
    pub(super) client_reports: Vec<FlowReport<'a>>,
    /// Reports of servers' ends.
    pub(super) server_reports: Vec<ServerReport<'a>>,
}

impl<'a> FlowReports<'a> {
    pub(super) fn of(sources: Vec<HostEdges<'a>>) -> Self {
        let mut numbers = EndpointNumbering::default();
        for source in &sources {
            numbers.peer(&source.graph.peer);
        }
        let flows = || sources.iter().flat_map(|source| source.graph.flows.values());
        let count = |direction| flows().filter(|flow| flow.key.direction == direction).count();
        let mut reports = Self {
            sources: Vec::new(),
            client_reports: Vec::with_capacity(count(Direction::Outgoing)),
            server_reports: Vec::with_capacity(count(Direction::Incoming)),
        };
        for (host, source) in sources.iter().enumerate() {
            reports.read(host, source, &mut numbers);
        }
        Self { sources, ..reports }
    }

    fn read(&mut self, host: usize, source: &HostEdges<'a>, numbers: &mut EndpointNumbering<'a>) {
        let mut edges = source.edges.values().peekable();
        let mut confirming_edges = source.confirming_edges.values().peekable();
        // Flows and edges are sorted by owner, so the local end is often the same as in the previous edge.
        let mut last: Option<(&Endpoint, NumberedEndpoint)> = None;
        let mut own_end = |endpoint: &'a Endpoint, numbers: &mut EndpointNumbering<'a>| match last {
            Some((same, end)) if same == endpoint => end,
            _ => last.insert((endpoint, numbers.end(endpoint))).1,
        };
        for flow in source.graph.flows.values() {
            let confirming = confirming_edges
                .next_if(|edge| edge.is_of(flow))
                .filter(|edge| edge.flow.direction == Direction::Incoming);
            let Some(edge) = confirming.or_else(|| edges.next_if(|edge| edge.is_of(flow))) else {
                let key = flow.key;
                if key.direction == Direction::Incoming && key.remote.to_canonical().is_loopback() {
                    self.server_reports.push(ServerReport::new(host, flow, None, None));
                }
                continue;
            };
            let (client, server) = match edge.flow.direction {
                Direction::Outgoing => (own_end(&edge.client, numbers), numbers.end(&edge.server)),
                Direction::Incoming => (numbers.end(&edge.client), own_end(&edge.server, numbers)),
            };
            let report = FlowReport { host, edge, flow, client, server };
            match edge.flow.direction {
                Direction::Outgoing => self.client_reports.push(report),
                Direction::Incoming => {
                    let server = Some((server, &edge.server));
                    let report = ServerReport::new(host, flow, Some(report), server);
                    self.server_reports.push(ServerReport { only_confirms: confirming.is_some(), ..report });
                }
            }
        }
    }

    /// The client reports by key, as indexes in `client_reports`.
    pub(super) fn slots(&self) -> HashMap<ReportMatchKey, Vec<usize>> {
        let mut slots: HashMap<ReportMatchKey, Vec<usize>> = HashMap::default();
        slots.reserve(self.client_reports.len());
        for (number, FlowReport { edge, flow, client, server, .. }) in self.client_reports.iter().enumerate() {
            let (Some(server), Some(client_host)) = (server.host, client.host) else { continue };
            let (netns, port) = edge.server_socket;
            let slot = |from| ReportMatchKey { server, netns, protocol: edge.flow.protocol, port, from };
            let mut enter = |slot| slots.entry(slot).or_default().push(number);
            if edge.flow.remote.to_canonical().is_loopback() {
                enter(ReportMatchKey { netns: Some(flow.netns), port: edge.flow.port, ..slot(ClientOrigin::Loopback) });
                continue;
            }
            enter(slot(ClientOrigin::Host(client_host)));
            if let Some(container) = client.container {
                enter(slot(ClientOrigin::Container(container)));
            }
        }
        slots
    }

    /// Whether a client's and a server's report can be about the same connections. The caller has already compared their
    /// [`ReportMatchKey`]s.
    pub(super) fn may_match(&self, client_report: &FlowReport<'a>, server_report: &FlowReport<'a>) -> bool {
        let is_place = match (client_report.edge.server_socket.0, client_report.server.ident) {
            (Some(_), _) => server_report.flow.via.is_none_or(|via| client_report.names(via.port())),
            (None, EndpointNumber::Host(_)) => {
                let is_named = |via: IpAddr| via.to_canonical() == client_report.edge.flow.remote.to_canonical();
                let is_hosts = || self.sources[server_report.host].claims.is_host_netns(server_report.flow.netns);
                server_report.named() == client_report.edge.flow.port
                    && server_report.flow.via.map_or_else(is_hosts, |via| is_named(via.ip()))
            }
            (None, _) => client_report.server.container == server_report.server.container,
        };
        is_place
            && (server_report.client_container().is_some()
                || self.looks_like(client_report, server_report.edge.flow.remote))
    }

    /// Whether the server's end can see the client of `client_report` at the address `remote`. Used if the server's end knows
    /// only the client's host.
    fn looks_like(&self, client_report: &FlowReport<'a>, remote: IpAddr) -> bool {
        let Some(source) = self.sources.get(client_report.host) else { return false };
        let claims = source.claims;
        let client = &client_report.edge.client;
        let remote = remote.to_canonical();
        if client_report.server.host != client_report.client.host {
            return claims.may_be_from(client_report.flow, client, remote);
        }
        // Within one host, only connections to published ports can be masqueraded (hairpin NAT).
        let is_turned = || claims.addresses.contains(&client_report.edge.flow.remote.to_canonical());
        claims.is_from(client_report.flow, client, remote)
            || (is_turned() && claims.may_be_from(client_report.flow, client, remote))
    }

    /// Whether a client report names only a host as the server, but these server reports come from several containers
    /// or processes on that host.
    pub(super) fn leads_to_several(&self, client_report: &FlowReport<'a>, numbers: &[usize]) -> bool {
        let mut servers =
            numbers.iter().map(|number| client_report.server_as(&self.server_reports[*number]).0.runs_in());
        let first = servers.next();
        matches!(client_report.server.ident, EndpointNumber::Host(_)) && servers.any(|server| Some(server) != first)
    }

    /// Whether all client reports that match a server's report have the same client. A container counts as one client.
    pub(super) fn is_of_one_client(&self, server_report: &ServerReport<'a>) -> bool {
        let mut clients = server_report.candidates.iter().map(|index| self.client_reports[*index].client.runs_in());
        let first = clients.next();
        clients.all(|client| Some(client) == first)
    }

    /// Whether a server's report matches one relation only.
    pub(super) fn is_of_one(&self, server_report: &ServerReport<'a>) -> bool {
        let mut keys = server_report.candidates.iter().map(|index| {
            let client_report = &self.client_reports[*index];
            RelationKey { server: client_report.server_as(server_report).0.ident, ..client_report.key() }
        });
        let first = keys.next();
        keys.all(|key| Some(key) == first)
    }

    /// Identifies a flow of a host.
    pub(super) fn flow_ref(&self, host: usize, flow: &Flow) -> FlowRef {
        FlowRef { peer: self.sources[host].graph.peer.clone(), serial: flow.serial }
    }
}
