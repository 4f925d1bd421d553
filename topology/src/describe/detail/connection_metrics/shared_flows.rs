//! Metrics of relations that share flows. For example, a server has one flow for all clients behind one address. The metrics
//! of this flow are a sum over the relations with all these clients. So the metrics of both ends are joined for the whole
//! group of relations, and not for each relation.

use foldhash::HashMap;

use super::{ConnectionMetrics, HostFlow, known};
use crate::model::fact::{Direction, Flow};
use crate::model::id::Timestamp;

/// Normally, the client's end sees the first connection at most this many milliseconds later than the server's end.
const LATER_MS: u64 = 5_000;

/// Metrics of the same connections, as reported by the clients and by the servers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BothEndsMetrics {
    clients: ConnectionMetrics,
    servers: ConnectionMetrics,
    /// Whether a client's host may have missed connections.
    is_partial: bool,
    /// Latest `first_seen` of the clients' flows. If it is more than [`LATER_MS`] later than `servers_since`, the probe on a
    /// client's host was restarted and has counted fewer connections.
    clients_since: Option<Timestamp>,
    /// Earliest `first_seen` of the servers' flows.
    servers_since: Option<Timestamp>,
}

impl BothEndsMetrics {
    pub(super) fn take(&mut self, account: &HostFlow<'_>) {
        let since = super::first_seen(account.entry, account.flow);
        let side = match account.flow.key.direction {
            Direction::Outgoing => {
                self.is_partial |= !account.is_complete() || since.is_none();
                self.clients_since = known(self.clients_since, since, Ord::max);
                &mut self.clients
            }
            Direction::Incoming => {
                self.servers_since = known(self.servers_since, since, Ord::min);
                &mut self.servers
            }
        };
        *side = side.plus(account.totals());
    }

    fn plus(self, other: Self) -> Self {
        Self {
            clients: self.clients.plus(other.clients),
            servers: self.servers.plus(other.servers),
            is_partial: self.is_partial || other.is_partial,
            clients_since: known(self.clients_since, other.clients_since, Ord::max),
            servers_since: known(self.servers_since, other.servers_since, Ord::min),
        }
    }

    pub(super) fn joined(self) -> ConnectionMetrics {
        let is_later = |(clients, servers): (Timestamp, Timestamp)| clients.0 > servers.0.saturating_add(LATER_MS);
        let is_late = self.clients_since.zip(self.servers_since).is_some_and(is_later);
        // Nobody counts at the end of a client outside the cluster.
        let has_all = self.clients_since.is_some() && !self.is_partial && !is_late;
        ConnectionMetrics::joined(self.clients, has_all, self.servers)
    }
}

/// Groups of relations that share flows, as a union-find structure.
#[derive(Debug, Default)]
pub(super) struct SharedFlowGroups {
    /// One entry per relation: its metrics, and the index of the later entry that it was merged into.
    pools: Vec<(BothEndsMetrics, Option<usize>)>,
    of_flow: HashMap<*const Flow, usize>,
}

impl SharedFlowGroups {
    /// Adds a relation that shares flows with other relations.
    pub(super) fn take(&mut self, sides: BothEndsMetrics, shared: &[*const Flow]) {
        let new = self.pools.len();
        self.pools.push((sides, None));
        for flow in shared {
            if let Some(old) = self.of_flow.insert(*flow, new) {
                let last = self.last(old);
                if last != new {
                    self.pools[last].1 = Some(new);
                }
            }
        }
    }

    /// The last entry that the entry `pool` was merged into, directly or through other entries. It stands for the whole
    /// group. Also shortens the path to this last entry, so that later calls are faster.
    fn last(&mut self, mut pool: usize) -> usize {
        while let Some(next) = self.pools[pool].1 {
            if let Some(after) = self.pools[next].1 {
                self.pools[pool].1 = Some(after);
            }
            pool = next;
        }
        pool
    }

    /// The sum of all groups.
    pub(super) fn totals(&self) -> ConnectionMetrics {
        let mut pools = self.pools.clone();
        let mut total = ConnectionMetrics::default();
        // An entry is merged only into a later entry, so one pass is enough.
        for pool in 0..pools.len() {
            match pools[pool] {
                (sides, Some(into)) => pools[into].0 = pools[into].0.plus(sides),
                (sides, None) => total = total.plus(sides.joined()),
            }
        }
        total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_counts_the_short_connections_of_an_outside_client() {
        let servers = ConnectionMetrics { open: Some(0), recent: Some(45), ..ConnectionMetrics::default() };
        assert_eq!(BothEndsMetrics { servers, ..BothEndsMetrics::default() }.joined().recent, Some(45));
    }
}
