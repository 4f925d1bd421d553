//! Notices when a port that clients outside the cluster use has closed, and refuses them. These clients have no peer that could report
//! their failing connections.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use topology::cluster::HostEntry;
use topology::cluster::aggregates::is_aggregate;
use topology::cluster::objects::UsedService;
use topology::model::address::is_private;
use topology::model::fact::{Container, Direction, Flow, Listener, Process, Protocol, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::model::signal::Signal;
use topology::model::workload::programs::{is_infrastructure, program_name};
use topology::{Endpoint, Netns};

use super::evidence::{Evidence, Outcome};
use super::round::{Observation, RECENT, Round, STABLE, Topic};
use crate::{Moment, endpoint};

/// Maximum number of ports.
const PORTS_MAX: usize = 1024;

/// A port with more clients than this is public, so every address counts as a client.
const CLIENTS_MAX: usize = 8;

/// A client that sends no more bytes than this for each connection only checks whether the port is open. Its FIN counts as a byte.
const CHECK_BYTES_MAX: u64 = 4;

/// The period of [`FlowSample::ended`](topology::model::metrics::FlowSample::ended), in seconds.
const ENDED_SECONDS: u64 = 15;

/// A TCP port of this host that has had clients outside the cluster.
#[derive(Debug, Default)]
struct UsedPort {
    server: SymptomEndpoint,
    /// At most one more than [`CLIENTS_MAX`].
    clients: BTreeSet<IpAddr>,
    has_aggregated_clients: bool,
    /// When it last had a client, or refused one that is no scanner.
    needed_at: Duration,
    is_closed: bool,
    refusals: Option<Evidence>,
    /// For the entrance of a Kubernetes Service: the port of its pods while it has worked.
    target: Option<u16>,
}

/// By the number of the port, and the address of its load balancer if it has one.
#[derive(Debug, Default)]
pub(super) struct ClosedPorts(BTreeMap<(u16, Option<IpAddr>), UsedPort>);

impl ClosedPorts {
    pub(super) fn round(&mut self, round: Round<'_>, signals: &[Signal]) -> Vec<Observation> {
        self.note_use(round);
        self.note_entrances(round);
        self.0.retain(|_, used| round.now.uptime - used.needed_at <= RECENT);
        if self.0.is_empty() {
            return Vec::new();
        }
        let open = open_ports(&round.host.graph);
        let mut observations = Vec::new();
        // Of several ports of one server, the last observation counts.
        for (&(port, address), used) in self.0.iter_mut().rev() {
            if used.target.is_none() {
                used.is_closed = !open.contains(&port);
            }
            used.note_refusals((port, address), round, signals);
            observations.extend(used.observation(port));
        }
        observations
    }

    /// The ports whose refusals matter.
    pub(super) fn closed(&self) -> BTreeSet<u16> {
        self.0.iter().filter(|(_, used)| used.is_closed).map(|((port, _), _)| *port).collect()
    }

    /// A node only forwards the clients of NodePorts and load balancers, so it does not know them. An entrance can be closed once its Service
    /// is gone, has no ready pod, or leads to another port.
    fn note_entrances(&mut self, Round { now, cluster, host, .. }: Round<'_>) {
        let Some(objects) = host.graph.kubernetes().and_then(|id| cluster.objects().get(id.as_str())) else { return };
        self.0.values_mut().filter(|used| used.target.is_some()).for_each(|used| used.is_closed = true);
        let works = |it: &UsedService<'_>| {
            it.spec.ready > Some(0) && it.port.protocol == Protocol::Tcp && it.port.target.is_some()
        };
        for service @ UsedService { spec, port, .. } in objects.ports().filter(works) {
            let balancers =
                spec.outside_addresses().filter_map(|address| Some((port.port, Some(address.parse().ok()?))));
            for key in balancers.chain(port.node_port.map(|number| (number, None))) {
                if self.0.get(&key).map_or(self.0.len() < PORTS_MAX, |used| used.target == port.target) {
                    let server =
                        SymptomEndpoint { name: workload_behind(service), ..SymptomEndpoint::of_host(&host.graph) };
                    self.0.insert(
                        key,
                        UsedPort { server, needed_at: now.uptime, target: port.target, ..UsedPort::default() },
                    );
                }
            }
        }
    }

    fn note_use(&mut self, Round { now, cluster, host, .. }: Round<'_>) {
        for (flow, edge) in host.flows_with_edges().filter(|(flow, _)| is_open_and_incoming(flow)) {
            let Some(edge) = edge.filter(|edge| edge.client.peer().is_none() && is_application(&edge.server)) else {
                continue;
            };
            let Some(server) = endpoint::of_end(cluster, &edge.server).filter(|_| carries_data(host, flow)) else {
                continue;
            };
            for port in ports_of_host(&host.graph, flow, host.container_of(&edge.server)) {
                if self.0.len() < PORTS_MAX || self.0.contains_key(&(port, None)) {
                    self.0.entry((port, None)).or_default().note_client(&server, flow, now);
                }
            }
        }
    }
}

impl UsedPort {
    fn note_client(&mut self, server: &SymptomEndpoint, flow: &Flow, now: Moment) {
        self.server.clone_from(server);
        self.needed_at = now.uptime;
        self.has_aggregated_clients |= is_aggregate(flow.key.remote);
        if self.clients.len() <= CLIENTS_MAX {
            self.clients.insert(flow.key.remote.to_canonical());
        }
    }

    /// The customers of a public server come and go, so a new address can be one of them.
    fn is_client(&self, address: IpAddr) -> bool {
        self.has_aggregated_clients
            || self.target.is_some()
            || self.clients.len() > CLIENTS_MAX
            || self.clients.contains(&address)
            || (!is_private(address) && self.clients.iter().filter(|client| !is_private(**client)).count() > 1)
    }

    fn note_refusals(&mut self, (port, balancer): (u16, Option<IpAddr>), round: Round<'_>, signals: &[Signal]) {
        if !self.is_closed {
            self.refusals = None;
            return;
        }
        let now = round.now.uptime;
        // The node does not see the visitors that succeed, so the symptom of an entrance ends when the refusals do.
        self.refusals.take_if(|refusals| self.target.is_some() && now - refusals.bad_at > STABLE);
        let is_own = |address| match balancer {
            Some(balancer) => balancer == address,
            None => round.host.graph.host.networks.iter().any(|network| network.address == address),
        };
        for signal in signals {
            let Signal::Refused { server, client } = *signal else { continue };
            if server.port() != port || !is_own(server.ip()) || !self.is_client(client) {
                continue;
            }
            let refusals = self.refusals.get_or_insert_with(|| Evidence::new(round.now, 0.0));
            // Scanners and monitors must not keep a retired port on the list for ever.
            let is_busy = now > refusals.bad_at && now - refusals.bad_at < round.timing.burst;
            let exists = self.server.container.as_ref().is_some_and(|id| round.host.graph.containers.contains_key(id));
            if is_busy || (exists && self.clients.contains(&client)) {
                self.needed_at = now;
            }
            refusals.observe(round, Outcome::Bad);
        }
    }

    fn observation(&self, port: u16) -> Option<Observation> {
        let since = self.refusals.as_ref().filter(|refusals| refusals.is_confirmed())?.since;
        let observation =
            Observation::new(self.server.clone(), Topic::State("port"), SymptomKind::PortClosed(port), since);
        Some(Observation { is_outage: true, ..observation })
    }
}

/// The subject of the symptoms of an entrance.
pub(super) fn workload_behind(UsedService { object, spec, .. }: UsedService<'_>) -> String {
    format!("{}/{}", object.namespace, spec.workload().unwrap_or(&object.name))
}

fn is_open_and_incoming(flow: &Flow) -> bool {
    flow.open && flow.key.direction == Direction::Incoming && flow.key.protocol == Protocol::Tcp
}

fn is_application(server: &Endpoint) -> bool {
    match server {
        Endpoint::Process { process, .. } if server.container().is_none() => !is_infrastructure(program_name(process)),
        _ => server.container().is_some(),
    }
}

/// Whether the client of a flow sends something. A recording has no metrics, so there every flow counts.
fn carries_data(host: &HostEntry, flow: &Flow) -> bool {
    let Some(metrics) = host.metrics.newest().2 else { return true };
    metrics.of_flow(flow.serial).is_some_and(|sample| {
        sample.received.saturating_mul(ENDED_SECONDS) > CHECK_BYTES_MAX * (u64::from(sample.ended) + ENDED_SECONDS)
    })
}

/// The ports of the host that lead to the server of an incoming flow.
fn ports_of_host(graph: &HostGraph, flow: &Flow, container: Option<&Container>) -> Vec<u16> {
    if graph.host.netns == Some(flow.netns) {
        return vec![flow.key.port];
    }
    let ports = container.into_iter().flat_map(published_ports);
    ports.filter(|(_, inside)| *inside == flow.key.port).map(|(outside, _)| outside).collect()
}

/// The published TCP ports of a container, each with the port inside.
pub(super) fn published_ports(container: &Container) -> impl Iterator<Item = (u16, u16)> {
    let tcp = container.ports.iter().filter(|port| port.protocol == Protocol::Tcp);
    tcp.filter_map(|port| Some((port.published?.port(), port.container_port)))
}

/// The ports of the host on which a server accepts clients from outside.
pub(super) fn open_ports(graph: &HostGraph) -> BTreeSet<u16> {
    let is_server = |listener: &&Listener| {
        let mut owners = listener.owners.iter().filter_map(|owner| graph.processes.get(owner));
        listener.key.protocol == Protocol::Tcp
            && !listener.key.address.is_loopback()
            && !owners.any(|owner| Process::is_forwarder(&owner.name))
    };
    let listeners = graph.listeners.values().map(AsRef::as_ref).filter(is_server);
    let listening: BTreeSet<(Netns, u16)> = listeners.map(|listener| (listener.key.netns, listener.key.port)).collect();
    let of_host = listening.iter().filter(|(netns, _)| graph.host.netns == Some(*netns)).map(|(_, port)| *port);
    let mut open: BTreeSet<u16> = of_host.collect();
    for container in graph.containers.values().filter(|container| container.state.has_processes()) {
        let listens = |port| graph.netns_of(container).is_none_or(|netns| listening.contains(&(netns, port)));
        open.extend(published_ports(container).filter(|(_, inside)| listens(*inside)).map(|(outside, _)| outside));
    }
    open
}
