//! Keeps the symptoms of an outage after its clients have given up.
//!
//! Only traffic shows failing connections, bad requests, a closed port and the failures that a server logs. Their detectors forget a signal
//! some time after its last attempt, and a restart forgets it at once. But absence is no recovery. So such a symptom stays while it is part
//! of a critical problem, until the server works again or was removed, or until a person dismisses the problem. A restart is no evidence by
//! itself, unless the server did not run before.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::cluster::HostEntry;
use topology::cluster::objects::{ObjectSet, UsedService};
use topology::model::fact::{
    Container, Degradation, Direction, FailingEdge, Protocol, SourceState, Symptom, SymptomEndpoint, SymptomKind, Worse,
};
use topology::model::metrics::RequestCounts;
use topology::{ContainerId, Timestamp};

use super::closed_ports::{open_ports, published_ports, workload_behind};
use super::exchanges::Exchange;
use super::failing_edges::has_live_host;
use super::past_use::PastUse;
use super::round::Round;
use crate::endpoint::qualified;
use crate::{Problem, Severity, Silences, diagnose};

/// A symptom that no good observation has followed.
#[derive(Debug)]
struct Entry {
    symptom: Symptom,
    /// When it was last bad. `None` if that was just before the restart of the peer.
    bad_at: Option<Timestamp>,
    /// Whether no detector has reported it in the last round.
    is_kept: bool,
}

/// The symptoms that need evidence to end.
#[derive(Debug, Default)]
pub(super) struct Unresolved {
    /// By their serial numbers. It has at most [`Symptom::PER_HOST_MAX`] entries.
    entries: BTreeMap<u32, Entry>,
    pub(super) silences: Silences,
    /// The uptime of the next diagnosis.
    due: Duration,
}

impl Unresolved {
    pub(super) fn restore(&mut self, symptoms: impl Iterator<Item = Symptom>) {
        for symptom in symptoms.filter(needs_traffic).take(Symptom::PER_HOST_MAX) {
            self.entries.insert(symptom.serial, Entry { bad_at: symptom.quiet_since, symptom, is_kept: true });
        }
    }

    /// Takes a symptom that a detector reports in this round. `bad_at` is `None` if the signal has improved since it was last bad.
    pub(super) fn note(&mut self, symptom: &Symptom, bad_at: Option<Timestamp>) {
        self.entries.remove(&symptom.serial);
        // Harmless symptoms must leave room for those of an outage.
        let may_be_critical = !symptom.is_early
            && !matches!(&symptom.kind, SymptomKind::Failing(edge) if !edge.has_worked && edge.lost.is_empty());
        if bad_at.is_some() && may_be_critical && needs_traffic(symptom) && self.entries.len() < Symptom::PER_HOST_MAX {
            self.entries.insert(symptom.serial, Entry { symptom: symptom.clone(), bad_at, is_kept: false });
        }
    }

    /// Removes a kept symptom, because a detector has found its signal again.
    pub(super) fn take(&mut self, is_wanted: impl Fn(&Symptom) -> bool) -> Option<Symptom> {
        let (&serial, _) = self.entries.iter().find(|(_, entry)| entry.is_kept && is_wanted(&entry.symptom))?;
        self.entries.remove(&serial).map(|entry| entry.symptom)
    }

    /// Returns the symptoms to publish besides those in `reported`.
    pub(super) fn round(
        &mut self,
        round: Round<'_>,
        reported: &[Symptom],
        exchanges: &[Exchange<'_>],
        past: &PastUse,
    ) -> Vec<Symptom> {
        if !round.host.has_complete_facts() {
            return Vec::new();
        }
        let is_reported = |entry: &Entry| reported.iter().any(|symptom| symptom.serial == entry.symptom.serial);
        let mut is_due = round.now.uptime >= self.due;
        self.entries.retain(|_, entry| {
            if !entry.is_kept && is_reported(entry) {
                return true;
            }
            is_due |= !std::mem::replace(&mut entry.is_kept, true);
            let bad_at = *entry.bad_at.get_or_insert(round.now.at);
            entry.symptom.quiet_since.get_or_insert(bad_at);
            let recovery = Recovery { round, exchanges, past, bad_at };
            // A restart before this visit has repaired nothing.
            if recovery.visits(&entry.symptom.subject).any(|counts| counts.failures() > 0) {
                entry.bad_at = Some(round.now.at);
            }
            !recovery.is_shown_for(&entry.symptom)
        });
        if is_due && self.entries.values().any(|entry| entry.is_kept) {
            self.due = round.now.uptime + round.timing.burst;
            self.keep_only_outages(round);
        }
        let kept = self.entries.values().filter(|entry| !is_reported(entry));
        kept.map(|entry| entry.symptom.clone()).collect()
    }

    fn keep_only_outages(&mut self, Round { cluster, host, .. }: Round<'_>) {
        let mut outages = diagnose(cluster);
        outages.retain(|it| it.severity == Severity::Critical && self.silences.dismissal(cluster, it).is_none());
        self.entries.retain(|serial, Entry { symptom, is_kept, .. }| {
            let subject = qualified(cluster, symptom.subject.clone()).name;
            let has_symptom = |outage: &Problem| match &symptom.kind {
                SymptomKind::Failing(failing) => outage
                    .edges
                    .iter()
                    .any(|edge| edge.client.name == subject && edge.destination == failing.destination),
                _ => outage.involves(&subject),
            };
            // The diagnosis knows a restored symptom only after it has been published.
            !*is_kept || !host.graph.symptoms.contains_key(serial) || outages.iter().any(has_symptom)
        });
    }
}

/// A worker without clients logs its errors by itself, so their end is evidence.
fn needs_traffic(symptom: &Symptom) -> bool {
    match symptom.kind {
        SymptomKind::Failing(_) | SymptomKind::Degraded(_) | SymptomKind::PortClosed(_) => true,
        SymptomKind::WorkCeased | SymptomKind::TrafficAnomaly { .. } => symptom.is_in_use,
        _ => false,
    }
}

/// Looks for evidence that a signal, which was last bad at `bad_at`, is over.
struct Recovery<'a> {
    round: Round<'a>,
    exchanges: &'a [Exchange<'a>],
    past: &'a PastUse,
    bad_at: Timestamp,
}

impl<'a> Recovery<'a> {
    fn is_shown_for(&self, Symptom { subject, kind, .. }: &Symptom) -> bool {
        match kind {
            SymptomKind::Failing(edge) => self.of_connections(subject, edge),
            SymptomKind::Degraded(degradation) => self.of_requests(subject, degradation),
            SymptomKind::PortClosed(port) if subject.container.is_none() => !self.is_closed_entrance(subject, *port),
            SymptomKind::PortClosed(port) => self.of_port(subject, *port),
            SymptomKind::WorkCeased => self.of_ceased_work(subject),
            SymptomKind::TrafficAnomaly { server, .. } => self.of_anomaly(subject, server),
            _ => true,
        }
    }

    fn of_connections(&self, client: &SymptomEndpoint, edge: &FailingEdge) -> bool {
        let Round { now, cluster, .. } = self.round;
        let server = &edge.server;
        let mut in_use = self.past.used_by(&client.name).filter(|(.., at)| *at == now.uptime);
        let is_connected = in_use.any(|(address, used, _)| {
            used.name == server.name || edge.lost.contains(&used.name) || address.to_string() == edge.destination
        });
        if is_connected || (edge.is_host_lost && has_live_host(server, cluster)) {
            return true;
        }
        let host = server.host.as_ref().map(|peer| cluster.host(peer));
        match host {
            Some(None) => true,
            Some(Some(host)) if !host.has_complete_facts() => false,
            Some(Some(_)) if server.container.is_some() && !self.runs(server) => {
                // A server that exists and does not run is still down, whatever has become of its client.
                let is_missing = self.replicas(server).next().is_none();
                is_missing && (!is_host_workload(server) || self.has_moved_on(client))
            }
            _ => self.has_started(server) || self.has_moved_on(client),
        }
    }

    fn of_requests(&self, subject: &SymptomEndpoint, degradation: &Degradation) -> bool {
        let other = degradation.server.as_ref().map_or(&degradation.client, |server| &server.name);
        let direction = if degradation.server.is_some() { Direction::Outgoing } else { Direction::Incoming };
        // Any client shows that a server no longer hangs. For another impact, it does so if the affected client does not run.
        let hangs = degradation.waiting.is_some();
        let is_any_client =
            direction == Direction::Incoming && (hangs || !self.runs(&SymptomEndpoint::outside(other.clone())));
        let is_superseded = |server| self.has_started(server) || (hangs && self.has_own_hang(server));
        let is_same_call = |exchange: &&Exchange<'_>| {
            let is_same_end = exchange.other.as_ref().is_some_and(|end| end.name == *other);
            (&exchange.own.name, exchange.direction, exchange.port) == (&subject.name, direction, degradation.port)
                && (is_same_end || (is_any_client && !exchange.is_internal()))
        };
        let mut calls = self.exchanges.iter().filter(is_same_call);
        calls.any(|exchange| is_good(exchange.counts, degradation.worse))
            || self.has_moved_on(subject)
            || degradation.server.as_ref().is_some_and(is_superseded)
    }

    /// A workload that runs in a new container and does not publish the port has moved on purpose.
    fn of_port(&self, server: &SymptomEndpoint, port: u16) -> bool {
        let is_to_blame = |container: &Container| {
            server.container.as_ref() == Some(&container.id)
                || published_ports(container).any(|(outside, _)| outside == port)
                || !self.runs(server)
        };
        let is_stopped_service = is_host_workload(server) && !self.runs(server);
        open_ports(&self.round.host.graph).contains(&port)
            || !(is_stopped_service || self.local_replicas(server).any(is_to_blame))
    }

    /// Whether a port is that of a Kubernetes Service that has no ready pod, or leads to a port on which its pods do not listen.
    fn is_closed_entrance(&self, workload: &SymptomEndpoint, number: u16) -> bool {
        let Round { cluster, host, .. } = self.round;
        let objects = host.graph.kubernetes().and_then(|id| cluster.objects().get(id.as_str()));
        let ports = objects.into_iter().flat_map(ObjectSet::ports);
        let mut own = ports.filter(|it| it.port.protocol == Protocol::Tcp && workload_behind(*it) == workload.name);
        own.any(|UsedService { spec, port, .. }| {
            let is_balanced = port.port == number && spec.outside_addresses().next().is_some();
            let is_closed = || spec.ready == Some(0) || port.target.is_some_and(|it| self.refuses_at(workload, it));
            (is_balanced || port.node_port == Some(number)) && is_closed()
        })
    }

    /// Whether a workload runs, and none of its replicas listens on a port.
    fn refuses_at(&self, workload: &SymptomEndpoint, port: u16) -> bool {
        let listens = |(host, container): (&HostEntry, &Container)| {
            let is_open = |netns| host.graph.listeners.keys().any(|it| (it.netns, it.port) == (netns, port));
            container.state.has_processes() && host.graph.netns_of(container).is_none_or(is_open)
        };
        self.runs(workload) && !self.replicas(workload).any(listens)
    }

    /// With each client, the log of a server is read again, and shows whether it still fails.
    fn of_ceased_work(&self, server: &SymptomEndpoint) -> bool {
        self.visits(server).next().is_some() || self.has_moved_on(server)
    }

    /// Needs a visit without a failure, or a start at either end of the anomalous traffic.
    fn of_anomaly(&self, subject: &SymptomEndpoint, server: &SymptomEndpoint) -> bool {
        let Round { now, host, .. } = self.round;
        let counts_requests = host.graph.status.sources.get("requests").is_none_or(|it| it.state != SourceState::Off);
        let has_good_visit = match counts_requests {
            true => self.visits(subject).any(|counts| counts.responses > 0 && counts.failures() == 0),
            false => self.past.served_at(&subject.name) == Some(now.uptime),
        };
        has_good_visit || self.has_moved_on(subject) || self.has_started(subject) || self.has_started(server)
    }

    /// The requests of each client of a server in this round.
    fn visits(&self, server: &SymptomEndpoint) -> impl Iterator<Item = &RequestCounts> {
        let incoming = self.exchanges.iter().filter(|it| it.direction == Direction::Incoming && !it.is_internal());
        incoming.filter(|exchange| exchange.own.name == server.name).map(|exchange| exchange.counts)
    }

    /// Whether the host of a server reports that it hangs. Its symptom can replace that of a client, because it sees all clients.
    fn has_own_hang(&self, server: &SymptomEndpoint) -> bool {
        let is_hang = |symptom: &Symptom| {
            let waits = matches!(&symptom.kind, SymptomKind::Degraded(it) if it.server.is_none() && it.is_severe && it.waiting.is_some());
            waits && symptom.subject.name == server.name
        };
        let host = server.host.as_ref().and_then(|peer| self.round.cluster.host(peer));
        host.is_some_and(|host| host.has_complete_facts() && host.graph.symptoms.values().any(|it| is_hang(it)))
    }

    /// Whether a workload of this host was removed, has left the work to other replicas, or works since a restart. False for a program
    /// without a container.
    fn has_moved_on(&self, own: &SymptomEndpoint) -> bool {
        if own.container.is_none() {
            return false;
        }
        let runs_here = self.local_replicas(own).any(|container| container.state.has_processes());
        let has_ended = self.round.running(own).is_none();
        match (runs_here, self.has_started(own)) {
            (true, true) => self.works(own),
            (true, false) => has_ended,
            (false, _) => self.runs(own) || (self.local_replicas(own).next().is_none() && !is_host_workload(own)),
        }
    }

    /// Whether a workload of this host serves a client without a failure now. One without clients only has to use a server.
    fn works(&self, own: &SymptomEndpoint) -> bool {
        let now = self.round.now.uptime;
        match self.past.served_at(&own.name) {
            Some(served_at) => served_at == now && self.visits(own).all(|counts| counts.failures() == 0),
            None if self.visits(own).next().is_some() => self.visits(own).all(|counts| counts.failures() == 0),
            None => self.past.used_by(&own.name).any(|(.., used_at)| used_at == now),
        }
    }

    fn has_started(&self, workload: &SymptomEndpoint) -> bool {
        self.replicas(workload).any(|(host, container)| {
            container.state.is_running() && container.started_at.is_some_and(|at| host.clock.ours(at) >= self.bad_at)
        })
    }

    fn runs(&self, workload: &SymptomEndpoint) -> bool {
        self.replicas(workload).any(|(host, container)| host.life.is_live() && container.state.has_processes())
    }

    fn local_replicas(&self, workload: &SymptomEndpoint) -> impl Iterator<Item = &'a Container> {
        let own = &self.round.host.graph.peer;
        self.replicas(workload).filter(move |(host, _)| host.graph.peer == *own).map(|(_, container)| container)
    }

    /// The containers of a workload on all hosts.
    fn replicas(&self, workload: &SymptomEndpoint) -> impl Iterator<Item = (&'a HostEntry, &'a Container)> {
        let hosts = self.round.cluster.hosts().map(|(_, host)| host);
        let all = hosts.flat_map(|host| host.graph.containers.values().map(move |container| (host, &**container)));
        all.filter(|(host, container)| SymptomEndpoint::of_container(&host.graph, container).name == workload.name)
    }
}

/// A peer knows a stopped unit or program only for a day, and not after its own restart. So a missing one need not have been removed.
fn is_host_workload(workload: &SymptomEndpoint) -> bool {
    workload.container.as_ref().is_some_and(ContainerId::is_host_workload)
}

/// Whether the requests of a round are nearer to the usual ones than to the bad ones.
fn is_good(counts: &RequestCounts, worse: Worse) -> bool {
    let percent = |count: u64| 100 * count / counts.requests().max(1);
    counts.responses > 0
        && match worse {
            Worse::Errors(bad, usual) => percent(counts.failures()) <= bad.midpoint(usual).into(),
            Worse::Rejections(bad, usual) => percent(counts.client_errors.into()) <= bad.midpoint(usual).into(),
            Worse::Latency(bad, usual) => counts.latency.percentile(95).is_some_and(|now| now <= bad.midpoint(usual)),
        }
}
