//! Follows the logs of the servers whose responses have no status that scope can read, as with TLS, SMTP or AMQP.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use logs::{QuotedMessage, Routine};
use topology::model::fact::{Direction, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::model::workload::{has_log, is_job};
use topology::{ContainerId, Moment, Timestamp, Timing};

use super::exchanges::Exchanges;
use super::new_errors::has_room;
use super::quotes::{LogReading, LogRequest, REQUESTS_MAX};

/// Maximum number of servers.
const SERVERS_MAX: usize = 128;

#[derive(Debug)]
struct Server {
    subject: SymptomEndpoint,
    /// Whether it has had a client since the last request for its log.
    is_used: bool,
    requested_at: Duration,
    routine: Routine,
}

#[derive(Debug, Default)]
pub(super) struct OpaqueServers {
    all: BTreeMap<ContainerId, Server>,
    planned_at: Duration,
}

/// The containers that have sent responses without a status in this round.
pub(super) fn of_round(exchanges: &Exchanges<'_>) -> BTreeSet<ContainerId> {
    let incoming = exchanges.all.iter().filter(|it| it.direction == Direction::Incoming && !it.is_internal());
    incoming.filter(|it| !it.protocol.has_status()).filter_map(|it| it.own.container.clone()).collect()
}

impl OpaqueServers {
    /// Adds a log to `requests` every few seconds. So the cost has a limit, and a host with many such servers notices an outage later.
    pub(super) fn plan(
        &mut self,
        now: Moment,
        timing: &Timing,
        graph: &HostGraph,
        used: &BTreeSet<ContainerId>,
        requests: &mut Vec<LogRequest>,
    ) {
        self.all.retain(|id, _| graph.containers.get(id).is_some_and(|container| container.state.is_running()));
        let containers = used.iter().filter_map(|id| graph.containers.get(id));
        for container in containers.filter(|it| has_log(it) && !is_job(it) && !it.is_system_unit()) {
            if !self.is_full() || self.all.contains_key(&container.id) {
                let new = || Server {
                    subject: SymptomEndpoint::of_container(graph, container),
                    is_used: true,
                    requested_at: Duration::ZERO,
                    routine: Routine::default(),
                };
                self.all.entry(container.id.clone()).or_insert_with(new).is_used = true;
            }
        }
        if now.uptime - self.planned_at < timing.state_hold {
            return;
        }
        let due = self.all.iter_mut().filter(|(id, server)| {
            (server.is_used || server.routine.failure().is_some())
                && now.uptime - server.requested_at >= 2 * timing.burst
                && has_room(requests, id, REQUESTS_MAX)
        });
        if let Some((id, server)) = due.min_by_key(|(_, server)| server.requested_at) {
            server.is_used = false;
            server.requested_at = now.uptime;
            self.planned_at = now.uptime;
            requests.push(LogRequest::newest_lines(id.clone()));
        }
    }

    pub(super) fn take(&mut self, now: Moment, reading: &LogReading) {
        if let Some(server) = self.all.get_mut(&reading.container) {
            server.routine.follow(&reading.lines, now.at.exact());
        }
    }

    pub(super) fn failure(&self, container: &ContainerId) -> Option<&QuotedMessage> {
        Some(&self.all.get(container)?.routine.failure()?.quote)
    }

    /// The servers that fail, each with the time of its first error, and whether this has replaced its work.
    pub(super) fn failures(&self) -> Vec<(SymptomEndpoint, Timestamp, bool)> {
        let failure = |server: &Server| {
            let failure = server.routine.failure()?;
            Some((server.subject.clone(), failure.quote.time.into(), failure.has_replaced_work))
        };
        self.all.values().filter_map(failure).collect()
    }

    pub(super) fn is_full(&self) -> bool {
        self.all.len() >= SERVERS_MAX
    }
}
