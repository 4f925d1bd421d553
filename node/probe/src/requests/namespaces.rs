//! Finds the network namespace for each row of request counters from the basic BPF programs, which know only the cgroup of a socket.

use std::collections::{HashMap, HashSet};

use connections::ebpf::{RequestKey, RequestRow};
use topology::Netns;
use topology::model::fact::Direction;
use topology::model::graph::HostGraph;

use super::owners::CgroupOf;
use super::tally::WAITING_ROUNDS;

/// Keeps rows until the facts have a process of their cgroup. The rows of the kernel limit their number.
#[derive(Debug, Default)]
pub(super) struct NamespaceFinder {
    /// Each with the number of rounds that it has waited.
    waiting: Vec<(RequestRow, u8)>,
    /// Those of the last round, for the last requests of a container that has ended.
    earlier: Namespaces,
}

impl NamespaceFinder {
    /// Takes the rows of a round, and returns the rows whose namespace is known now.
    pub(super) fn assign(
        &mut self,
        graph: &HostGraph,
        cgroup_of: CgroupOf<'_>,
        rows: Vec<RequestRow>,
    ) -> Vec<RequestRow> {
        if rows.is_empty() && self.waiting.is_empty() {
            return rows;
        }
        let namespaces = Namespaces::of(graph, cgroup_of);
        let new = rows.into_iter().map(|row| (row, 0));
        let mut assigned = Vec::new();
        for (mut row, waited) in std::mem::take(&mut self.waiting).into_iter().chain(new) {
            let is_gone = !namespaces.by_cgroup.contains_key(&row.key.cgroup);
            if let Some(netns) = if is_gone { &self.earlier } else { &namespaces }.find(&row.key) {
                row.key.netns = netns;
                assigned.push(row);
            } else if waited < WAITING_ROUNDS && row.counts.details.waiting == 0 {
                // Requests that wait for their response are left out, because each round lists them again.
                self.waiting.push((row, waited + 1));
            }
        }
        self.earlier = namespaces;
        assigned
    }
}

#[derive(Debug, Default)]
struct Namespaces {
    /// Those of the processes of each cgroup.
    by_cgroup: HashMap<u32, HashSet<Netns>>,
    /// The ports of servers, as the sockets of each namespace see them.
    ports: HashSet<(Netns, Direction, u16)>,
}

impl Namespaces {
    fn of(graph: &HostGraph, cgroup_of: CgroupOf<'_>) -> Self {
        let mut by_cgroup = HashMap::<u32, HashSet<Netns>>::new();
        for process in graph.processes.values() {
            if let Some((cgroup, netns)) = cgroup_of(process.id).zip(process.netns) {
                by_cgroup.entry(cgroup).or_default().insert(netns);
            }
        }
        let served =
            graph.listeners.values().map(|listener| (listener.key.netns, Direction::Incoming, listener.key.port));
        let outgoing = graph.flows.values().filter(|flow| flow.key.direction == Direction::Outgoing);
        let called =
            outgoing.map(|flow| (flow.netns, Direction::Outgoing, flow.via.map_or(flow.key.port, |via| via.port())));
        Self { by_cgroup, ports: served.chain(called).collect() }
    }

    /// The namespace of the processes in the cgroup. If they have several, it is the only one that uses the port.
    fn find(&self, key: &RequestKey) -> Option<Netns> {
        let all = self.by_cgroup.get(&key.cgroup)?;
        let uses_port = |netns: &Netns| self.ports.contains(&(*netns, key.direction, key.port));
        let mut fitting = all.iter().copied().filter(|netns| all.len() == 1 || uses_port(netns));
        fitting.next().filter(|_| fitting.next().is_none())
    }
}

#[cfg(test)]
mod tests {
    use topology::model::metrics::RequestProtocol;

    use super::*;

    #[test]
    fn a_row_gets_a_namespace_only_if_no_other_one_fits() {
        let by_cgroup = [(1, vec![10]), (2, vec![20, 21])];
        let ports = [(20, 80), (21, 80), (21, 443), (30, 22)];
        let namespaces = Namespaces {
            by_cgroup: by_cgroup.map(|(cgroup, all)| (cgroup, all.into_iter().map(Netns).collect())).into(),
            ports: ports.map(|(netns, port)| (Netns(netns), Direction::Incoming, port)).into(),
        };
        // columns: cgroup, port, expected namespace
        for (cgroup, port, want) in [(1, 80, Some(10)), (2, 443, Some(21)), (2, 80, None), (2, 22, None), (3, 22, None)]
        {
            let key = RequestKey {
                netns: Netns(0),
                cgroup,
                direction: Direction::Incoming,
                remote: [10, 0, 0, 1].into(),
                port,
                protocol: RequestProtocol::Http,
            };
            assert_eq!(namespaces.find(&key), want.map(Netns), "cgroup {cgroup}, port {port}");
        }
    }
}
