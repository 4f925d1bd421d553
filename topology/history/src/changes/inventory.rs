//! The containers, ports and connections that this host is known to have. A difference between them and the facts is a change.
//!
//! The inventory is in the file. So a peer that starts again finds what has changed while it did not run. Its facts arrive source by
//! source, so something counts as gone only if its source responds.

mod connection_changes;
mod connection_ends;
mod host_changes;
mod port_changes;

use std::sync::Arc;
use std::time::Duration;

use rusqlite::Connection;
use serde::{Deserialize, Serialize};
use topology::changes::{
    ChangeDetector, ChangeKind, Comparison, End, Event, EventLog as _, KnownContainer, START_DURATION,
};
use topology::cluster::HostEntry;
use topology::model::fact::{ChangeAction, ChangeDetail, SourceState};
use topology::model::graph::HostGraph;
use topology::model::workload::Workload;
use topology::{Cluster, ContainerId, Moment, Timestamp};

use super::change_log::{ChangeLog, TimedLog};
use super::stored_map::{Stored, StoredMap};
use connection_changes::KnownConnections;
use host_changes::KnownHosts;
use port_changes::KnownPorts;

/// Name of the source of listeners and flows.
const CONNECTIONS: &str = "connections";

/// Length of the *baseline*, which begins when the probe first sees connections. Its ports and connections are not new.
const BASELINE_DURATION: Duration = Duration::from_secs(10);

/// Time between two comparisons while the facts are the same, and a timeout runs.
const TIMEOUT_INTERVAL: Duration = Duration::from_secs(1);

/// The detector reports a change within this time, even a reboot.
const REPORTED_WITHIN: Duration = Duration::from_hours(1);

/// The first start with this file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct FirstStart {
    at: Timestamp,
    has_baseline: bool,
}

/// Whether the probe sees listeners and connections. `None` if it has not said so yet.
fn sees_connections(graph: &HostGraph) -> Option<bool> {
    graph.status.sources.get(CONNECTIONS).map(|source| source.state != SourceState::Off)
}

#[derive(Debug)]
pub(super) struct Inventory {
    first_start: StoredMap<(), FirstStart>,
    /// The uptime at which the baseline ends. `None` until the probe sees connections, and if an earlier run has had the baseline.
    baseline_end: Option<Duration>,
    detector: ChangeDetector,
    /// The copy of its containers in the file.
    containers: StoredMap<ContainerId, KnownContainer>,
    /// The changes in the reports of the detector that are in the list, by their subject and their time.
    reported: StoredMap<(String, Timestamp), ()>,
    ports: KnownPorts,
    connections: KnownConnections,
    hosts: KnownHosts,
    /// The facts and the uptime of the last comparison.
    compared: Option<(Arc<HostGraph>, Duration)>,
}

impl Inventory {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        let containers = StoredMap::load(connection, "containers")?;
        Ok(Self {
            first_start: StoredMap::load(connection, "first start")?,
            baseline_end: None,
            detector: ChangeDetector::new(containers.clone()),
            containers,
            reported: StoredMap::load(connection, "reported changes")?,
            ports: KnownPorts::load(connection)?,
            connections: KnownConnections::load(connection)?,
            hosts: KnownHosts::load(connection)?,
            compared: None,
        })
    }

    /// When the file was started. `None` before the first comparison.
    pub(super) fn first_start(&self) -> Option<Timestamp> {
        self.first_start.get(&()).map(|start| start.at)
    }

    /// Whether the probe still finds what has existed before the first start.
    fn is_baseline(&self) -> bool {
        self.first_start.get(&()).is_none_or(|start| !start.has_baseline)
    }

    /// When the limit of the known connections last displaced one.
    pub(super) fn forgot_connections_at(&self) -> Option<Moment> {
        self.connections.forgot_at
    }

    /// Makes the next comparison the first start, because the file has lost its rows.
    pub(super) fn start_again(&mut self) {
        self.first_start.remove(&());
        self.baseline_end = None;
    }

    /// Compares the inventory with the facts of this host, and adds the differences to `log`.
    pub(super) fn compare(&mut self, cluster: &Cluster, own: &HostEntry, time: Moment, log: &mut ChangeLog) {
        let graph = &own.graph;
        let first_start = self.follow_baseline(graph, time);
        let comparison = Comparison { graph, now: time, first_start, is_baseline: self.is_baseline() };
        let (containers, ports) = self.outdated_parts(graph, time);
        if containers {
            self.detector.compare(comparison, &mut TimedLog(log, time));
            let known = self.detector.known();
            self.containers.retain(|id| known.contains_key(id));
            known.iter().for_each(|(id, container)| self.containers.insert(id.clone(), container.clone()));
            self.add_reported(comparison, TimedLog(log, time));
        }
        if ports {
            self.ports.compare(comparison, &self.detector, log);
            self.compared = Some((Arc::clone(graph), time.uptime));
        }
        self.connections.compare(cluster, own, time, comparison.is_baseline, log);
        self.hosts.compare(cluster, time, log);
    }

    pub(super) fn stored_parts(&mut self) -> [&mut dyn Stored; 6] {
        [
            &mut self.first_start,
            &mut self.containers,
            &mut self.reported,
            &mut self.ports.known,
            &mut self.connections.known,
            &mut self.hosts.lost,
        ]
    }

    /// Adds the changes that only the detector sees, because they come from signals.
    fn add_reported(&mut self, Comparison { graph, now, first_start, .. }: Comparison<'_>, mut log: TimedLog<'_>) {
        let is_recent = |at: Timestamp| at >= first_start && at.seconds_until(now.at) < REPORTED_WITHIN.as_secs();
        self.reported.retain(|(_, at)| is_recent(*at));
        for report in graph.workloads.values() {
            for change in report.changes.iter().filter(|change| is_recent(change.at)) {
                let kind = match change.action {
                    _ if change.object.is_some() => ChangeKind::ObjectChanged,
                    // It is listed as a new connection.
                    ChangeAction::Load if matches!(change.detail, Some(ChangeDetail::NewClient(_))) => continue,
                    ChangeAction::Edited => ChangeKind::ConfigurationEdited,
                    ChangeAction::Load | ChangeAction::Rerouted => ChangeKind::TrafficChanged,
                    ChangeAction::Booted | ChangeAction::Firewall => ChangeKind::HostChanged,
                    ChangeAction::Replaced | ChangeAction::Restarted | ChangeAction::Updated => continue,
                };
                let key = (report.subject.name.clone(), change.at);
                if !self.reported.contains_key(&key) {
                    let mut ends =
                        graph.containers.values().filter(|it| Workload::of(it).subject(graph.name()) == key.0);
                    let subject = match ends.next() {
                        _ if change.object.is_some() => End::of_object(&key.0),
                        Some(container) => End::of_container(graph.name(), container),
                        None => End::of_host(graph.name()),
                    };
                    log.add(Event { at: change.at, kind, subject, detail: change.clause() }, Duration::ZERO);
                    self.reported.insert(key, ());
                }
            }
        }
    }

    /// Begins and ends the baseline. Returns the time of the first start.
    fn follow_baseline(&mut self, graph: &HostGraph, time: Moment) -> Timestamp {
        let has_no_probe = graph.status.sources.is_empty() || time.uptime >= START_DURATION;
        if self.is_baseline() && sees_connections(graph).unwrap_or(has_no_probe) {
            self.baseline_end.get_or_insert(time.uptime + BASELINE_DURATION);
        }
        let at = self.first_start().unwrap_or(time.at);
        let has_baseline = !self.is_baseline() || self.baseline_end.is_some_and(|end| time.uptime >= end);
        self.first_start.insert((), FirstStart { at, has_baseline });
        at
    }

    /// Whether the containers, and whether the ports, must be compared again.
    fn outdated_parts(&self, graph: &HostGraph, time: Moment) -> (bool, bool) {
        let Some((old, compared_at)) = &self.compared else { return (true, true) };
        let is_due = time.since(*compared_at) >= TIMEOUT_INTERVAL;
        let containers = !old.containers.is_shared_with(&graph.containers)
            || !old.workloads.is_shared_with(&graph.workloads)
            || !Arc::ptr_eq(&old.status, &graph.status)
            || !Arc::ptr_eq(&old.host, &graph.host)
            || (*compared_at < START_DURATION && (is_due || time.uptime >= START_DURATION));
        let may_know_more_owners = self.ports.lacks_owners && !old.processes.is_shared_with(&graph.processes);
        let ports = !old.listeners.is_shared_with(&graph.listeners)
            || (is_due && (self.ports.has_timeouts() || may_know_more_owners));
        (containers, containers || ports)
    }
}
