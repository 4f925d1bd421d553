//! The tracker keeps the flows of this host. In each round, it takes everything that the sources found.

mod ancestry;
mod ended;
mod external_addresses;
mod flow_table;
mod namespace;
mod old_connections;
mod open;
#[cfg(test)]
mod tests;
mod udp_flows;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use topology::Timing;
use topology::cluster::aggregates::{AggregatedAddresses, is_aggregate};
use topology::model::fact::{Direction, Fact, FlowKey, FlowOwner, Namespace, Protocol};
use topology::model::metrics::FlowMetrics;
use topology::{FactKey, Netns, Timestamp};

use crate::translation::RemoteEnd;
use crate::{ClockReading, ClosedUdpSocket, RoundInput, SocketCookie, Task, free_spare_room};
use ancestry::Ancestry;
use ended::WaitingEnd;
use external_addresses::ExternalAddresses;
use flow_table::{CountedConnection, FlowTable, OwnerlessFlowKey, ownerless_key};
use namespace::{NamespaceSockets, SocketKey};
use open::ScannedNamespace;

pub use ended::PROCESS_WAIT_MAX;
pub use flow_table::{FLOWS_MAX, InternetTest};

/// A closed UDP socket waits this long for the dump that lists its flow. Conntrack keeps a short flow for the same time.
const CLOSED_UDP_KEPT: Duration = Duration::from_secs(30);

/// The flows of this host. See the crate's documentation for how connections are counted.
#[derive(Default)]
pub struct Tracker {
    namespaces: BTreeMap<Netns, NamespaceSockets>,
    /// UDP flows without a connected socket. If both ends of a flow are on this host, each end has its own entry.
    udp_flows: BTreeMap<(Netns, Direction, SocketKey), CountedConnection>,
    /// The UDP sockets that were closed lately, each with its process and the time of its report.
    closed_udp: HashMap<(Netns, u16), (Arc<Task>, Instant)>,
    flows: FlowTable,
    ancestry: Ancestry,
    waiting: Vec<WaitingEnd>,
    processes_version: Option<u64>,
    external_addresses: ExternalAddresses,
    /// Ended connections are divided among the servers behind one address. Rounding can leave some connections over,
    /// which the servers get in turn. This is the position of the server that got the last such connection.
    next_server: usize,
    /// The time of the previous round. The connections in the reports of this round have ended after it.
    previous_round_at: Option<Timestamp>,
    has_changed: bool,
    is_cut: bool,
}

impl Tracker {
    /// A tracker without flows.
    #[must_use]
    pub fn new(timing: Timing) -> Self {
        let mut tracker = Self::default();
        tracker.flows.timing = timing;
        tracker
    }

    /// Takes everything that the sources found in a round.
    pub fn take(&mut self, mut round: RoundInput<'_>) {
        self.is_cut = false;
        self.update_namespaces(&mut round);
        // When a process ends, its connections end too. Its flows must go to its successor (see [`Ancestry`]) before
        // the reports of these connections are counted.
        if self.processes_version.replace(round.processes_version) != Some(round.processes_version) {
            self.give_to_successors(&round);
        }
        let reported = self.take_reports(&mut round);
        self.take_snapshots(&mut round, &reported);
        self.count_waiting(&round);
        self.take_udp_flows(&mut round);
        self.give_to_successors(&round);
        self.leave_out_old(round.now);
        self.flows.finish_round(round.now.clock, round.reading_interval);
        self.previous_round_at = Some(round.now.at);
    }

    /// Takes UDP sockets that have been closed. A DNS query ends before any scan, so only they show its process.
    pub fn note_closed_udp(&mut self, sockets: Vec<ClosedUdpSocket>, now: Instant) {
        self.closed_udp.retain(|_, (_, at)| now.saturating_duration_since(*at) < CLOSED_UDP_KEPT);
        free_spare_room(&mut self.closed_udp);
        for ClosedUdpSocket { netns, port, task } in sockets {
            if self.closed_udp.len() < FLOWS_MAX || self.closed_udp.contains_key(&(netns, port)) {
                self.closed_udp.insert((netns, port), (task, now));
            }
        }
    }

    /// Forgets a namespace with all its flows. Needed when the kernel has given the number of an ended namespace to a new
    /// one.
    pub fn forget(&mut self, netns: Netns) {
        self.close_namespaces(&[netns].into());
        self.waiting.retain(|waiting| waiting.ended.netns != netns);
    }

    /// Sets the test for flows that can be aggregated. Call it again when the test has new results for known addresses.
    pub fn set_internet_test(&mut self, test: InternetTest) {
        self.flows.set_internet_test(test);
    }

    /// The most important addresses in each aggregate. Returns a new list every few seconds, and `None` in between.
    pub fn aggregated_addresses_if_due(&mut self, now: ClockReading) -> Option<AggregatedAddresses> {
        self.flows.aggregated_addresses_if_due(now)
    }

    /// Number of published flows.
    #[must_use]
    pub fn len(&self) -> usize {
        self.flows.len()
    }

    /// Whether there are no flows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether flows may be missing because the limit [`FLOWS_MAX`] is reached.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.is_cut || self.flows.is_full()
    }

    /// Whether ended connections wait for their process to appear in the process table.
    #[must_use]
    pub fn waits_for_processes(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The processes of the ended connections that wait.
    pub fn awaited_tasks(&self) -> impl Iterator<Item = &Task> {
        self.waiting.iter().filter_map(|waiting| waiting.ended.task.as_deref())
    }

    /// Whether connections were opened or closed since the last call.
    pub fn take_activity(&mut self) -> bool {
        self.flows.take_activity()
    }

    /// The remote addresses of all published flows, except addresses of this host. Each address is mapped to the network namespaces
    /// of its flows.
    pub fn external_addresses(&mut self) -> BTreeMap<IpAddr, BTreeSet<Netns>> {
        let networks = self.namespaces.values().flat_map(|namespace| namespace.networks.iter());
        let over_ip = self.flows.keys().filter(|key| key.protocol != Protocol::Unix);
        let remotes = over_ip.map(|key| key.remote).filter(|remote| !is_aggregate(*remote));
        let external = self.external_addresses.select(remotes.collect(), networks);
        let mut namespaces: BTreeMap<IpAddr, BTreeSet<Netns>> = BTreeMap::new();
        for flow in self.flows.flows().filter(|flow| external.contains(&flow.key.remote)) {
            namespaces.entry(flow.key.remote).or_default().insert(flow.netns);
        }
        namespaces
    }

    /// Makes the next call of [`Self::facts_if_changed`] return the facts.
    pub fn note_change(&mut self) {
        self.has_changed = true;
    }

    /// All facts, if at least one of them may have changed since the last call. Otherwise `None`.
    pub fn facts_if_changed(&mut self, host: Option<Netns>) -> Option<BTreeMap<FactKey, Fact>> {
        if !(self.flows.take_changed() | std::mem::take(&mut self.has_changed)) {
            return None;
        }
        let namespace = |(netns, namespace): (&Netns, &NamespaceSockets)| {
            let networks = namespace.networks.to_vec();
            (Some(*netns) != host && !networks.is_empty())
                .then_some(Fact::Namespace(Namespace { netns: *netns, networks }))
        };
        let namespaces = self.namespaces.iter().filter_map(namespace);
        let listeners = self.namespaces.values().flat_map(|namespace| namespace.listeners.values());
        let listeners = listeners.cloned().map(Fact::Listener);
        let flows = self.flows.flows().cloned().map(Fact::Flow);
        Some(namespaces.chain(listeners).chain(flows).map(|fact| (fact.key(), fact)).collect())
    }

    /// Totals and rates of all flows, if they changed since the last call.
    pub fn metrics_if_changed(&mut self, now: ClockReading) -> Option<FlowMetrics> {
        self.flows.metrics_if_changed(now)
    }

    /// Removes the namespaces that no longer exist. Stores the addresses and listeners of the namespaces that were
    /// read.
    fn update_namespaces(&mut self, round: &mut RoundInput<'_>) {
        let alive = round.alive;
        let gone: BTreeSet<Netns> = self.namespaces.keys().filter(|netns| !alive.contains(netns)).copied().collect();
        if !gone.is_empty() {
            self.close_namespaces(&gone);
        }
        for report in &mut round.namespaces {
            let namespace = self.namespaces.entry(report.netns).or_default();
            if let Some(networks) = &report.networks {
                self.has_changed |= namespace.set_networks(networks);
            }
            if let Some(snapshot) = &mut report.snapshot {
                self.has_changed |= namespace.set_listeners(snapshot, round.processes);
            }
        }
    }

    /// Removes the namespaces in `gone` with their connections and flows. A flow stays if it also has open connections
    /// in another namespace.
    fn close_namespaces(&mut self, gone: &BTreeSet<Netns>) {
        for mut namespace in gone.iter().filter_map(|netns| self.namespaces.remove(netns)) {
            self.has_changed = true;
            let open = namespace.connections.values_mut().map(|connection| &mut connection.counted);
            open.filter(|counted| counted.is_open).for_each(|counted| self.flows.close(counted));
        }
        let closed = self.udp_flows.extract_if(.., |(netns, ..), _| gone.contains(netns));
        for (_, mut flow) in closed {
            self.flows.close(&mut flow);
        }
        let listed = self.namespaces.iter().flat_map(|(netns, namespace)| {
            namespace.connections.values().map(move |connection| (*netns, &connection.counted))
        });
        let counted = listed.chain(self.udp_flows.iter().map(|((netns, ..), counted)| (*netns, counted)));
        let open = counted.filter(|(_, counted)| counted.is_open).map(|(netns, counted)| (counted.flow, netns));
        self.flows.leave(gone, &open.collect());
    }

    /// Applies the snapshots of all namespaces. `reported` contains the cookies of the connections whose end was
    /// reported in this round.
    fn take_snapshots(&mut self, round: &mut RoundInput<'_>, reported: &HashSet<SocketCookie>) {
        let reports = std::mem::take(&mut round.namespaces);
        let has_snapshot = reports.iter().any(|report| report.snapshot.is_some());
        let by_ownerless_key = if has_snapshot { self.flows.by_ownerless_key(round.processes) } else { HashMap::new() };
        for report in &reports {
            let Some(mut sockets) = self.namespaces.remove(&report.netns) else { continue };
            if let Some(snapshot) = &report.snapshot {
                let is_new_scan = sockets.scanned_at != Some(report.scanned_at);
                let had_all = std::mem::replace(&mut sockets.has_all, !snapshot.is_truncated);
                sockets.replace_keys(snapshot);
                let mut namespace = ScannedNamespace {
                    report,
                    snapshot,
                    sockets: &mut sockets,
                    had_all,
                    by_ownerless_key: &by_ownerless_key,
                };
                self.close_unlisted(&mut namespace, round);
                namespace.sockets.old.begin_snapshot(round.now.clock);
                for socket in &snapshot.sockets {
                    // The scan can be older than the report of a connection's end. Then the scan still lists a
                    // connection that the tracker has already removed.
                    let has_ended = socket.cookie.is_some_and(|cookie| {
                        reported.contains(&cookie) || !is_new_scan && !namespace.sockets.knows(&socket.key())
                    });
                    if !has_ended && !self.take_if_old(socket, &mut namespace, round.now) {
                        self.take_socket(socket, &mut namespace, round);
                    }
                }
                sockets.old.end_snapshot(round.now.clock);
            }
            sockets.scanned_at = Some(report.scanned_at);
            self.namespaces.insert(report.netns, sockets);
        }
    }

    /// Gives the flows of each ended process to the successor of that process, see [`Ancestry`].
    fn give_to_successors(&mut self, round: &RoundInput<'_>) {
        let ancestry = &self.ancestry;
        let moved = self.flows.reassign(|flow| match flow.key.owner {
            FlowOwner::Process(id) if !round.processes.contains(id) => {
                ancestry.successor(id, flow.netns, round.host, round.processes)
            }
            owner => owner,
        });
        if !moved.is_empty() {
            let listed = self.namespaces.values_mut().flat_map(|namespace| namespace.connections.values_mut());
            let waiting = self.waiting.iter_mut().filter_map(|waiting| waiting.listed.as_mut());
            let counted =
                listed.map(|connection| &mut connection.counted).chain(self.udp_flows.values_mut()).chain(waiting);
            for connection in counted {
                if let Some(new) = moved.get(&connection.flow) {
                    connection.flow = *new;
                }
            }
        }
        self.ancestry.remember(self.flows.keys(), round.processes);
    }
}

fn flow_key(owner: FlowOwner, direction: Direction, protocol: Protocol, remote: &RemoteEnd) -> FlowKey {
    FlowKey { owner, direction, protocol, remote: remote.remote, port: remote.port }
}

/// The likely flow of a connection whose process is unknown. If a process in this namespace already has a flow with the
/// same direction, protocol, remote address and port, the connection is counted in that flow. If there is no such
/// process, [`listeners_flow`] finds the flow.
fn likely_flow(
    netns: Netns,
    direction: Direction,
    protocol: Protocol,
    local: SocketAddr,
    remote: &RemoteEnd,
    namespace: &NamespaceSockets,
    by_ownerless_key: &HashMap<OwnerlessFlowKey, FlowKey>,
) -> FlowKey {
    let netns_flow = flow_key(FlowOwner::Netns(netns), direction, protocol, remote);
    let process_flow = by_ownerless_key.get(&ownerless_key(netns, &netns_flow)).copied();
    process_flow.unwrap_or_else(|| listeners_flow(netns, direction, protocol, local, remote, namespace))
}

/// The flow of a connection whose process has ended or is unknown. An incoming connection belongs to the process that
/// listens on its local address. If no process listens there, or if the connection is outgoing, the connection belongs
/// to the namespace.
fn listeners_flow(
    netns: Netns,
    direction: Direction,
    protocol: Protocol,
    local: SocketAddr,
    remote: &RemoteEnd,
    namespace: &NamespaceSockets,
) -> FlowKey {
    let is_server = direction == Direction::Incoming;
    let listening = if is_server { namespace.listening(protocol, local) } else { None };
    let owner = listening.map_or(FlowOwner::Netns(netns), FlowOwner::Process);
    flow_key(owner, direction, protocol, remote)
}
