//! The input of the rules for failing connections.

use topology::Timestamp;
use topology::model::fact::{FailingEdge, SymptomEndpoint, Traffic};

use super::facts::{Facts, Replica, Reported, reports};
use crate::closeness::BEFORE_CHANGE_MS;

/// The failing connections or look-ups of one client to one destination.
pub(super) struct Failed<'a> {
    pub(super) facts: &'a Facts<'a>,
    pub(super) reported: &'a Reported<'a>,
    pub(super) client: &'a SymptomEndpoint,
    pub(super) edge: &'a FailingEdge,
    pub(super) since: Timestamp,
}

impl Failed<'_> {
    /// The server, with the container that has taken the place of a removed one.
    pub(super) fn server(&self) -> SymptomEndpoint {
        self.facts
            .replica_of(&self.edge.server)
            .map_or_else(|| self.edge.server.clone(), |replica| self.facts.endpoint_of(replica))
    }

    /// Whether the client still tries a replica that has ended, but gets its responses from the others.
    pub(super) fn uses_other_replicas(&self) -> bool {
        let server = &self.edge.server;
        let host = self.reported.host;
        let own = reports(host).filter(|report| self.facts.own(host, &report.subject).name == self.client.name);
        let mut steady =
            own.flat_map(|report| &report.servers).filter(|dependency| dependency.traffic == Traffic::Steady);
        server.container.is_some()
            && !self.facts.container_of(server).is_some_and(Replica::runs)
            && steady.any(|dependency| self.facts.server(host, &dependency.server, None).name == server.name)
    }

    /// A server that starts right after its first failure was redeployed, and not repaired.
    pub(super) fn has_server_started_again(&self) -> bool {
        let started_at = self.facts.replica_of(&self.edge.server).and_then(Replica::started_at);
        started_at.is_some_and(|at| at.0 > self.since.0.saturating_add(BEFORE_CHANGE_MS))
    }
}
