//! Remembers which servers the workloads of this host use, whether scope can read their responses, and whether the traffic continues.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::cluster::resolve::Edge;
use topology::model::fact::{Dependency, Direction, Flow, SymptomEndpoint, Traffic, Visibility, WorkloadReport};

use super::exchanges::Exchange;
use super::round::{REGULAR, Reports, Round};
use crate::{Moment, endpoint};

/// An unused dependency is forgotten after `DEPENDENCY_KEPT`, and a server that is not yet a dependency after `CANDIDATE_KEPT`.
const DEPENDENCY_KEPT: Duration = Duration::from_hours(1);
const CANDIDATE_KEPT: Duration = Duration::from_mins(5);

/// Traffic is steady once it has flowed for `STEADY_AFTER` without a pause longer than `STEADY_PAUSE_MAX`.
const STEADY_AFTER: Duration = Duration::from_secs(30);
const STEADY_PAUSE_MAX: Duration = Duration::from_secs(8);

/// Steady traffic has ended after this silence.
const ENDED_AFTER: Duration = Duration::from_secs(16);

/// Number of responses that show that the requests of a link can be counted. The beginning of a stream can look like a request.
const COUNTED_MIN: u32 = 10;

/// Maximum number of links, and of the servers of one client that are outside the cluster.
const LINKS_MAX: usize = 4096;
const OUTSIDE_MAX: usize = 8;

/// The name of a server, and the port on which it listens.
type ServerKey = (String, u16);

/// The links of one workload of this host.
#[derive(Debug)]
struct Links {
    subject: SymptomEndpoint,
    servers: BTreeMap<ServerKey, Link>,
    /// The responses to clients outside the cluster, by port.
    outside_clients: BTreeMap<u16, Activity>,
}

#[derive(Debug)]
struct Link {
    dependency: Dependency,
    first_open: Duration,
    last_open: Duration,
    is_regular: bool,
    responses: u32,
    activity: Activity,
}

/// Whether something happens all the time.
#[derive(Debug)]
struct Activity {
    traffic: Traffic,
    last: Option<Moment>,
    /// From this time on it is steady, unless it pauses.
    steady_from: Duration,
    /// Whether no host has had a symptom since it has ended.
    is_end_unexplained: bool,
}

#[derive(Debug, Default)]
pub(super) struct Dependencies {
    /// By the name of the workload.
    workloads: BTreeMap<String, Links>,
    /// The links that were open in the last version of the host that was read, each with the serial of a flow.
    open: (u64, Vec<(u32, String, ServerKey)>),
    count: usize,
}

impl Dependencies {
    pub(super) fn restore(&mut self, reports: &[WorkloadReport]) {
        for report in reports {
            for dependency in &report.servers {
                let key = (dependency.server.name.clone(), dependency.port);
                let link = Link { is_regular: true, ..Link::new(dependency.clone(), Duration::ZERO) };
                self.links_of(&report.subject).servers.insert(key, link);
            }
        }
    }

    pub(super) fn follow(&mut self, round: Round<'_>, exchanges: &[Exchange<'_>]) {
        let now = round.now;
        let is_all_well = round.cluster.hosts().all(|(_, host)| host.graph.symptoms.is_empty() && host.life.is_live());
        if self.open.0 != round.version {
            let flows = round.host.flows_with_edges().filter(|(flow, _)| flow.open);
            let open = flows.filter_map(|(flow, edge)| self.take_edge(round, flow, edge?)).collect();
            self.open = (round.version, open);
        }
        for (_, client, server) in &self.open.1 {
            if let Some(link) = self.workloads.get_mut(client).and_then(|links| links.servers.get_mut(server)) {
                link.take_open(now);
            }
        }
        exchanges.iter().for_each(|exchange| self.take_exchange(exchange, now));

        for links in self.workloads.values_mut() {
            links.servers.retain(|_, link| link.is_kept(now.uptime));
            let activities = links.servers.values_mut().map(|link| &mut link.activity);
            for activity in activities.chain(links.outside_clients.values_mut()) {
                activity.end_round(now, is_all_well);
            }
            links.outside_clients.retain(|_, activity| activity.silence(now) < DEPENDENCY_KEPT);
        }
        self.workloads.retain(|_, links| links.len() > 0);
        self.count = self.workloads.values().map(Links::len).sum();
    }

    pub(super) fn add_to(&self, reports: &mut Reports) {
        for links in self.workloads.values() {
            for link in links.servers.values().filter(|link| link.is_regular) {
                let dependency = Dependency { traffic: link.activity.traffic, ..link.dependency.clone() };
                reports.of(&links.subject).servers.push(dependency);
            }
            for (port, _) in links.outside_clients.iter().filter(|(_, activity)| activity.traffic == Traffic::Steady) {
                reports.of(&links.subject).ports_serving_outside.push(*port);
            }
        }
    }

    /// The serial, the client and the server of each open flow.
    pub(super) fn open(&self) -> impl Iterator<Item = (u32, &SymptomEndpoint, &Dependency)> {
        self.open.1.iter().filter_map(|(serial, client, server)| {
            let links = self.workloads.get(client)?;
            Some((*serial, &links.subject, &links.servers.get(server)?.dependency))
        })
    }

    /// Each client with each server that it uses regularly, and uses now.
    pub(super) fn regular(&self) -> impl Iterator<Item = (&SymptomEndpoint, &Dependency)> {
        self.open.1.iter().filter_map(|(_, client, server)| {
            let links = self.workloads.get(client)?;
            let link = links.servers.get(server).filter(|link| link.is_regular)?;
            Some((&links.subject, &link.dependency))
        })
    }

    pub(super) fn is_full(&self) -> bool {
        self.count >= LINKS_MAX
    }

    /// Returns the entry for `open`, if the edge has one.
    fn take_edge(&mut self, round: Round<'_>, flow: &Flow, edge: &Edge) -> Option<(u32, String, ServerKey)> {
        let (client, dependency) = endpoint::dependency(round.cluster, &round.host.graph, flow, edge)?;
        let key = (dependency.server.name.clone(), dependency.port);
        let is_full = self.is_full();
        let links = self.links_of(&client);
        if let Some(link) = links.servers.get_mut(&key) {
            // A server with replicas keeps its first one, so that the report stays the same.
            if link.dependency.server.host != dependency.server.host && !round.runs(&link.dependency.server) {
                link.dependency.server = dependency.server;
            }
        } else if !is_full && links.has_room_for(&dependency) {
            links.servers.insert(key.clone(), Link::new(dependency, round.now.uptime));
            self.count += 1;
        }
        Some((flow.serial, client.name, key))
    }

    fn take_exchange(&mut self, exchange: &Exchange<'_>, now: Moment) {
        let counts = exchange.counts;
        match (exchange.direction, &exchange.other) {
            (Direction::Outgoing, Some(server)) => {
                let key = (server.name.clone(), exchange.server_port);
                if let Some(link) =
                    self.workloads.get_mut(&exchange.own.name).and_then(|links| links.servers.get_mut(&key))
                {
                    link.take_requests(exchange, now);
                }
            }
            (Direction::Incoming, None) if counts.responses > 0 && counts.failures() == 0 && !self.is_full() => {
                let ports = &mut self.links_of(&exchange.own).outside_clients;
                if ports.len() < WorkloadReport::SERVERS_MAX || ports.contains_key(&exchange.port) {
                    ports.entry(exchange.port).or_insert_with(|| Activity::new(Traffic::Irregular)).note(now);
                }
            }
            _ => {}
        }
    }

    fn links_of(&mut self, subject: &SymptomEndpoint) -> &mut Links {
        let new = || Links { subject: subject.clone(), servers: BTreeMap::new(), outside_clients: BTreeMap::new() };
        self.workloads.entry(subject.name.clone()).or_insert_with(new)
    }
}

impl Links {
    fn len(&self) -> usize {
        self.servers.len() + self.outside_clients.len()
    }

    fn has_room_for(&self, new: &Dependency) -> bool {
        let outside = self.servers.values().filter(|link| link.dependency.address.is_some());
        self.servers.len() < WorkloadReport::SERVERS_MAX && (new.address.is_none() || outside.count() < OUTSIDE_MAX)
    }
}

impl Link {
    fn new(dependency: Dependency, now: Duration) -> Self {
        let activity = Activity::new(dependency.traffic);
        Self { dependency, first_open: now, last_open: now, is_regular: false, responses: 0, activity }
    }

    fn take_open(&mut self, now: Moment) {
        self.last_open = now.uptime;
        self.is_regular |= now.uptime - self.first_open >= REGULAR;
        if self.dependency.visibility == Visibility::Connections {
            self.activity.note(now);
        }
    }

    fn take_requests(&mut self, exchange: &Exchange<'_>, now: Moment) {
        let counts = exchange.counts;
        self.responses = self.responses.saturating_add(counts.responses);
        if exchange.protocol.has_status() {
            self.dependency.visibility = Visibility::Errors;
        } else if self.dependency.visibility == Visibility::Connections && self.responses >= COUNTED_MIN {
            self.dependency.visibility = Visibility::Responses;
        }
        if counts.responses > counts.server_errors {
            self.activity.note(now);
        }
    }

    fn is_kept(&self, now: Duration) -> bool {
        now - self.last_open < if self.is_regular { DEPENDENCY_KEPT } else { CANDIDATE_KEPT }
    }
}

impl Activity {
    /// Of a `traffic` from before a restart, only an end is still true.
    fn new(traffic: Traffic) -> Self {
        let traffic = if traffic == Traffic::Steady { Traffic::Irregular } else { traffic };
        Self { traffic, last: None, steady_from: Duration::ZERO, is_end_unexplained: false }
    }

    fn silence(&self, now: Moment) -> Duration {
        self.last.map_or(Duration::MAX, |last| now.uptime - last.uptime)
    }

    fn note(&mut self, now: Moment) {
        if self.silence(now) > STEADY_PAUSE_MAX {
            self.steady_from = self.steady_from.max(now.uptime + STEADY_AFTER);
        } else if now.uptime >= self.steady_from && std::mem::take(&mut self.is_end_unexplained) {
            // It has paused while all was well. Bursts must not change the facts all the time.
            self.steady_from = now.uptime + DEPENDENCY_KEPT;
        } else if now.uptime >= self.steady_from {
            self.traffic = Traffic::Steady;
        }
        self.last = Some(now);
    }

    /// `is_all_well`: no host has a symptom.
    fn end_round(&mut self, now: Moment, is_all_well: bool) {
        self.is_end_unexplained &= is_all_well;
        let Some(last) = self.last.filter(|_| self.traffic == Traffic::Steady) else { return };
        if self.silence(now) >= ENDED_AFTER {
            self.traffic = Traffic::Ended(last.at);
            self.is_end_unexplained = true;
        }
    }
}
