//! Detects traffic anomalies: the usual traffic of a workload stops, moves or breaks into short connections, and at the same time the client
//! or the server begins to log a new error.
//!
//! Time is divided into *slots* of one burst. For each server of a client, the detector learns how many of the slots in which the client is
//! called also have traffic to that server. So a time without visitors says nothing. The traffic has changed if chance hardly explains
//! a run of slots without it. Deployments often do that on purpose, so an anomaly also needs the error.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::model::fact::{Anomaly, Direction, Protocol, SymptomEndpoint, SymptomKind, WorkloadReport};
use topology::model::signal::Signal;

use super::dependencies::Dependencies;
use super::exchanges::Exchange;
use super::round::{Observation, PAST_KEPT, RECENT, Round, STABLE, Topic};
use crate::Moment;
use crate::closeness::{TOGETHER_MS, is_within};

/// An anomaly is a run of at least this many slots, which chance causes less often than this. A restart takes fewer.
const MISSES_MIN: u32 = 4;
const CHANCE_MAX: f64 = 0.02;

/// Something is usual only if it has happened in this many slots.
const HITS_MIN: u32 = 3;

/// The counts are halved at this number of slots, so that old ones count less.
const SLOTS_MAX: u32 = 1000;

/// Maximum number of clients. Then those without recent traffic make room.
const CLIENTS_MAX: usize = WorkloadReport::PER_HOST_MAX;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Anomalies {
    /// By the name of the workload.
    clients: BTreeMap<String, Client>,
    #[serde(skip)]
    slot_began_at: Duration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Client {
    subject: SymptomEndpoint,
    /// Whether it is called in this slot, and in how many it has been. For a worker, which is hardly ever called, all slots count.
    is_called: bool,
    called_slots: u32,
    routes: Vec<Route>,
}

/// The traffic of a client to one port of a server.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Route {
    server: SymptomEndpoint,
    port: u16,
    first_used_at: Timestamp,
    /// When its traffic has begun, or has returned after an unusual pause.
    resumed_at: Timestamp,
    /// Whether a response has had a good status since then.
    has_succeeded: bool,
    /// Whether scope can count its requests. Otherwise an open connection counts as traffic.
    has_requests: bool,
    traffic: SlotBaseline,
    /// Only the slots with connections count for this.
    lasting_connection: SlotBaseline,
    /// Whether this slot has any connection.
    #[serde(skip)]
    is_open: bool,
    /// Whether this round has one that is not short, and whether some round of this slot had none.
    #[serde(skip)]
    is_connected: bool,
    #[serde(skip)]
    was_interrupted: bool,
    anomaly: Option<Noticed>,
    /// When it has last had one, unless its traffic has been as usual since.
    #[serde(default)]
    last_anomaly_at: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Noticed {
    anomaly: Anomaly,
    /// When the error began, and whether the server logs it.
    #[serde(default)]
    since: Timestamp,
    #[serde(default)]
    is_error_of_server: bool,
}

/// Something that happens in a share of the slots.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct SlotBaseline {
    /// The slots up to the last one in which it has happened, and those in which it has.
    slots: u32,
    hits: u32,
    hit_at: Timestamp,
    /// The slots since then, and when they became too many for chance.
    misses: u32,
    broken_at: Option<Timestamp>,
    #[serde(skip)]
    is_hit: bool,
}

impl Anomalies {
    pub(super) fn round(
        &mut self,
        round: Round<'_>,
        signals: &[Signal],
        exchanges: &[Exchange<'_>],
        dependencies: &Dependencies,
    ) -> Vec<Observation> {
        self.take_connections(round, signals, dependencies);
        self.take_requests(exchanges);
        if round.now.uptime - self.slot_began_at >= round.timing.burst {
            self.slot_began_at = round.now.uptime;
            let kept = if self.is_full() { RECENT } else { PAST_KEPT };
            self.clients.values_mut().for_each(|client| client.end_slot(round, kept));
            self.clients.retain(|_, client| !client.routes.is_empty());
        }
        self.clients.values().flat_map(|client| client.observations(round.now)).collect()
    }

    /// The part that outlasts a restart.
    pub(super) fn saved(&self) -> Self {
        Self { clients: self.clients.clone(), ..Self::default() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.clients.len() >= CLIENTS_MAX
    }

    fn take_connections(&mut self, round: Round<'_>, signals: &[Signal], dependencies: &Dependencies) {
        let mut short = HashSet::<u32>::new();
        for signal in signals {
            if let Signal::ShortConnections(serials) = signal {
                short.extend(serials);
            }
        }
        // Short connections over a Unix socket are invisible, so its silence says nothing.
        let flows = round.host.graph.flows.values().filter(|flow| flow.key.protocol == Protocol::Tcp);
        let over_tcp: HashSet<u32> = flows.map(|flow| flow.serial).collect();
        for (serial, subject, dependency) in dependencies.open().filter(|(serial, ..)| over_tcp.contains(serial)) {
            if self.is_full() && !self.clients.contains_key(&subject.name) {
                continue;
            }
            let new = || Client { subject: subject.clone(), is_called: false, called_slots: 0, routes: Vec::new() };
            let client = self.clients.entry(subject.name.clone()).or_insert_with(new);
            if let Some(route) = client.route_to(&dependency.server, dependency.port) {
                route.server.host.clone_from(&dependency.server.host);
                route.is_open = true;
                route.traffic.is_hit |= !route.has_requests;
                route.is_connected |= !short.contains(&serial);
            } else {
                client.add(Route::new(dependency.server.clone(), dependency.port, round.now.at));
            }
        }
        for route in self.clients.values_mut().flat_map(|client| &mut client.routes) {
            route.was_interrupted |= !std::mem::take(&mut route.is_connected);
        }
    }

    fn take_requests(&mut self, exchanges: &[Exchange<'_>]) {
        for exchange in exchanges.iter().filter(|exchange| !exchange.is_internal()) {
            let Some(client) = self.clients.get_mut(&exchange.own.name) else { continue };
            if exchange.direction == Direction::Incoming {
                client.is_called |= exchange.counts.requests() > 0;
            } else if let Some(server) = &exchange.other
                && let Some(route) = client.route_to(server, exchange.server_port)
            {
                route.has_requests = exchange.protocol.has_status();
                route.traffic.is_hit = true;
                let counts = exchange.counts;
                route.has_succeeded |= counts.checked > counts.server_errors.saturating_add(counts.client_errors);
            }
        }
    }
}

impl Client {
    fn route_to(&mut self, server: &SymptomEndpoint, port: u16) -> Option<&mut Route> {
        self.routes.iter_mut().find(|route| route.port == port && route.server.name == server.name)
    }

    /// At the limit, the route with the oldest traffic makes room.
    fn add(&mut self, route: Route) {
        self.routes.sort_by_key(|route| std::cmp::Reverse(route.traffic.hit_at));
        self.routes.truncate(WorkloadReport::SERVERS_MAX - 1);
        self.routes.push(route);
    }

    /// Forgets the routes that have had no traffic for the time `kept`.
    fn end_slot(&mut self, round: Round<'_>, kept: Duration) {
        let now = round.now.at;
        self.called_slots = self.called_slots.saturating_add(self.is_called.into());
        let is_called = std::mem::take(&mut self.is_called) || self.called_slots < HITS_MIN;
        for route in &mut self.routes {
            match (route.traffic.is_broken(), route.traffic.is_hit) {
                (true, true) => route.resumed_at = now,
                (true, false) => route.has_succeeded = false,
                (false, _) => {}
            }
            route.traffic.end_slot(is_called, now);
            route.lasting_connection.is_hit = !std::mem::take(&mut route.was_interrupted);
            route.lasting_connection.end_slot(std::mem::take(&mut route.is_open), now);
        }
        for position in 0..self.routes.len() {
            let anomaly = self.anomaly_of(&self.routes[position], round);
            let route = &mut self.routes[position];
            let is_broken = route.traffic.is_broken() || route.lasting_connection.is_broken();
            let is_recent = |at: &Timestamp| is_broken && at.seconds_until(now) < RECENT.as_secs();
            route.last_anomaly_at = anomaly.map(|_| now).or(route.last_anomaly_at.filter(is_recent));
            route.anomaly = anomaly;
        }
        if self.routes.iter().any(|route| route.anomaly.is_some()) && !round.runs(&self.subject) {
            self.follow_replacement(round);
        }
        self.routes.retain(|route| route.anomaly.is_some() || route.traffic.hit_at.seconds_until(now) < kept.as_secs());
    }

    /// The symptom must name the container that runs now, which may never have had a connection.
    fn follow_replacement(&mut self, round: Round<'_>) {
        let graph = &round.host.graph;
        let running = graph.containers.values().filter(|container| container.state.is_running());
        let mut endpoints = running.map(|container| SymptomEndpoint::of_container(graph, container));
        if let Some(replacement) = endpoints.find(|endpoint| endpoint.name == self.subject.name) {
            self.subject = replacement;
        }
    }

    fn anomaly_of(&self, route: &Route, round: Round<'_>) -> Option<Noticed> {
        let is_successor = |other: &&Route| {
            other.server.name == route.server.name
                && other.port != route.port
                && other.resumed_at.0 + TOGETHER_MS > route.traffic.hit_at.0
        };
        let (anomaly, baseline) = match self.routes.iter().find(is_successor) {
            Some(other) if other.has_succeeded => return None,
            Some(other) if route.traffic.is_broken() => (Anomaly::Moved(other.port), &route.traffic),
            _ if route.lasting_connection.is_broken() => (Anomaly::Short, &route.lasting_connection),
            _ if route.traffic.is_broken() => (Anomaly::Ended, &route.traffic),
            _ => return None,
        };
        // A program often calls a server only when it starts, for example to look for updates.
        if route.first_used_at.seconds_until(baseline.hit_at) < STABLE.as_secs() {
            return None;
        }
        // An error that pauses with the visitors begins anew. It still belongs to the same anomaly.
        let belongs =
            |since: &Timestamp| is_within(*since, baseline.hit_at, [TOGETHER_MS; 2]) || route.last_anomaly_at.is_some();
        let mut ends = [(&self.subject, false), (&route.server, true)];
        ends.sort_by_key(|(_, is_server)| route.anomaly.is_some_and(|old| old.is_error_of_server != *is_server));
        ends.into_iter().find_map(|(end, is_error_of_server)| {
            let since = lasting_errors(round, end).filter(belongs).min()?;
            Some(Noticed { anomaly, since, is_error_of_server })
        })
    }

    fn observations(&self, now: Moment) -> impl Iterator<Item = Observation> {
        self.routes.iter().filter_map(move |route| {
            let has_returned = |noticed: &Noticed| noticed.anomaly == Anomaly::Ended && route.traffic.is_hit;
            let Noticed { anomaly, since, is_error_of_server } =
                route.anomaly.filter(|noticed| !has_returned(noticed))?;
            let topic = Topic::Route(route.server.name.clone(), route.port);
            let kind = SymptomKind::TrafficAnomaly {
                server: route.server.clone(),
                port: route.port,
                anomaly,
                is_error_of_server,
            };
            Some(Observation::new(self.subject.clone(), topic, kind, Moment { at: since, ..now }))
        })
    }
}

impl Route {
    fn new(server: SymptomEndpoint, port: u16, now: Timestamp) -> Self {
        let traffic = SlotBaseline { hit_at: now, ..SlotBaseline::default() };
        Self { server, port, first_used_at: now, resumed_at: now, traffic, ..Self::default() }
    }
}

impl SlotBaseline {
    /// A slot that does not count can still end a run of misses.
    fn end_slot(&mut self, counts: bool, now: Timestamp) {
        if !std::mem::take(&mut self.is_hit) {
            self.misses = self.misses.saturating_add(counts.into());
            let share = f64::from(self.hits) / f64::from(self.slots + 1);
            if self.hits >= HITS_MIN && self.misses >= MISSES_MIN && (1.0 - share).powf(self.misses.into()) < CHANCE_MAX
            {
                self.broken_at.get_or_insert(now);
            }
            return;
        }
        let slots = self.slots + self.misses.min(SLOTS_MAX) + u32::from(counts);
        let hits = self.hits + u32::from(counts);
        let divisor = if slots >= SLOTS_MAX { 2 } else { 1 };
        *self = Self { slots: slots / divisor, hits: hits / divisor, hit_at: now, ..Self::default() };
    }

    fn is_broken(&self) -> bool {
        self.broken_at.is_some()
    }
}

/// The beginnings of the new errors that a workload keeps logging, by the clock of this host.
fn lasting_errors(round: Round<'_>, workload: &SymptomEndpoint) -> impl Iterator<Item = Timestamp> {
    let host = workload.host.as_ref().and_then(|peer| round.cluster.host(peer)).filter(|host| host.life.is_live());
    let key = WorkloadReport::new(workload.clone()).key();
    host.into_iter().flat_map(move |host| {
        let notes = host.graph.workloads.get(&key).into_iter().flat_map(|report| &report.logs);
        notes.filter(|note| note.is_lasting_error()).map(|note| host.clock.ours(note.since))
    })
}
