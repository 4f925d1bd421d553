//! Counts the connections that a source reported as ended. Finds the process and the remote address of each connection.

use std::cell::LazyCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use topology::model::fact::{Direction, Evidence, FlowKey, FlowOwner, Protocol};
use topology::{Netns, Timestamp};

use super::ancestry::running_ancestor;
use super::flow_table::{CountedConnection, OwnerlessFlowKey};
use super::namespace::ListedConnection;
use super::{Tracker, flow_key, likely_flow, listeners_flow};
use crate::translation::RemoteEnd;
use crate::{
    ClockReading, EndSource, EndedConnections, RoundInput, SocketCookie, TcpInfo, TrafficTotals, TranslationLookup,
};

/// Maximum time that the report of an ended connection waits for its namespace.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(2500);

/// Maximum time that the report of an ended connection waits until its running process appears in the process table. It must be
/// longer than the longest interval between two scans of the processes. Otherwise the connection counts for an ancestor.
pub const PROCESS_WAIT_MAX: Duration = Duration::from_secs(60);

/// Maximum number of reports that wait for their process or namespace. Above this number, the oldest reports are
/// counted without waiting.
pub(super) const WAITING_MAX: usize = 16_384;

/// Ended connections whose process or namespace is not known yet.
#[derive(Debug)]
pub(super) struct WaitingEnd {
    pub(super) ended: EndedConnections,
    /// How the connection is counted until its process is known. `None` if no scan listed it.
    pub(super) listed: Option<CountedConnection>,
    /// They are looked up at once, because conntrack forgets a translation before [`PROCESS_WAIT_MAX`].
    remote_ends: RemoteEnds,
    since: Instant,
    /// The connections have ended at this time or later.
    ended_after: Timestamp,
}

impl WaitingEnd {
    /// Whether the connection belongs to an earlier namespace with the same number. The kernel gives this number to the next container
    /// at once, and that can be before the report is read. Then the process of the connection is older than all processes that
    /// are in the namespace now.
    fn is_of_earlier_namespace(&self, first_starts: &BTreeMap<Netns, u64>) -> bool {
        let starts = self.ended.task.as_ref().zip(first_starts.get(&self.ended.netns));
        self.listed.is_none() && starts.is_some_and(|(task, first)| task.id.start < *first)
    }
}

impl Tracker {
    /// Takes the reports of ended connections, and matches them with the connections that scans listed. Returns the cookies
    /// in the reports.
    pub(super) fn take_reports(&mut self, round: &mut RoundInput<'_>) -> HashSet<SocketCookie> {
        let mut reported = HashSet::new();
        for ended in std::mem::take(&mut round.ended) {
            reported.extend(ended.cookie);
            let mut namespace = self.namespaces.get_mut(&ended.netns);
            if namespace.as_mut().is_some_and(|namespace| ended.keys().any(|key| namespace.old.forget(&key))) {
                continue;
            }
            let listed =
                namespace.and_then(|namespace| ended.keys().find_map(|key| namespace.connections.remove(&key)));
            match listed {
                Some(connection) => self.finish(connection, ended, round),
                // Neither the source nor a scan knows the direction, so the connection is not counted.
                None if ended.is_direction_unknown => {}
                None => {
                    let remote_ends = remote_ends(&ended, round.translations);
                    self.wait(ended, None, remote_ends, round);
                }
            }
        }
        reported
    }

    /// Counts the end of a connection that a scan listed.
    fn finish(&mut self, connection: ListedConnection, ended: EndedConnections, round: &RoundInput<'_>) {
        let netns = ended.netns;
        let now = round.now;
        let evidence = evidence(round.end_source(netns));
        let ListedConnection { mut counted, local, remote, translation, is_owner_assumed, .. } = connection;
        let direction = counted.flow.direction;
        let remote_end = RemoteEnd::new(direction, local, remote, translation);
        if is_owner_assumed && ended.task.is_some() {
            // The report names the process, which the scans did not find.
            self.flows.close(&mut counted);
            let port = if direction == Direction::Incoming { local.port() } else { remote.port() };
            let ended = EndedConnections { direction, port, ..ended };
            self.wait(ended, Some(counted), vec![(remote_end, 1)], round);
            return;
        }
        let TrafficTotals { sent, received, counters, .. } = ended.totals;
        let counters = counters.map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        let info = TcpInfo { sent, received, counters, rtt_micros: ended.rtt_micros, ..TcpInfo::default() };
        self.flows.observe(counted.flow, netns, &remote_end, evidence, now);
        self.flows.replace(&counted, &CountedConnection { info, is_open: false, ..counted }, Some(now.clock));
    }

    fn wait(
        &mut self,
        ended: EndedConnections,
        listed: Option<CountedConnection>,
        remote_ends: RemoteEnds,
        round: &RoundInput<'_>,
    ) {
        let ended_after = self.previous_round_at.map_or(round.now.at, |previous| previous.min(round.now.at));
        self.waiting.push(WaitingEnd { ended, listed, remote_ends, since: round.now.clock, ended_after });
    }

    /// Counts the waiting connections whose process and namespace are known by now. After [`PROCESS_WAIT_MAX`], a connection
    /// is counted even if its process is unknown. If its namespace is still unknown when it has waited, the connection is dropped.
    pub(super) fn count_waiting(&mut self, round: &RoundInput<'_>) {
        if self.waiting.is_empty() {
            return;
        }
        let is_task_missing = self.waiting.iter().any(|waiting| waiting.ended.task.is_none());
        let by_ownerless_key =
            if is_task_missing { self.flows.by_ownerless_key(round.processes) } else { HashMap::new() };
        let first_starts = LazyCell::new(|| round.processes.first_starts(round.host));
        let too_many = self.waiting.len().saturating_sub(WAITING_MAX);
        for (number, waiting) in std::mem::take(&mut self.waiting).into_iter().enumerate() {
            let is_namespace_known = self.namespaces.contains_key(&waiting.ended.netns);
            let is_process_known = waiting
                .ended
                .task
                .as_ref()
                .is_none_or(|task| !task.missing_in(round.processes).any(|id| round.unlisted.contains(&id)));
            let wait_max = if is_process_known { WAIT_MAX } else { PROCESS_WAIT_MAX };
            let waited = round.now.clock.saturating_duration_since(waiting.since);
            let is_late = number < too_many || waited >= wait_max;
            let is_complete = is_namespace_known && is_process_known;
            if !(is_late || is_complete) {
                self.waiting.push(waiting);
                continue;
            }
            match waiting.remote_ends.as_slice() {
                // The namespace ended before a scan could read it, or it belongs to another host with the same kernel (a
                // system container).
                _ if !is_namespace_known || waiting.is_of_earlier_namespace(&first_starts) => {}
                [(remote_end, _)] => {
                    let listed = waiting.listed;
                    let rated =
                        listed.map_or_else(TrafficTotals::default, |counted| TrafficTotals::of_one(counted.info));
                    self.count_ended(
                        (&waiting.ended, waiting.ended_after),
                        remote_end,
                        rated,
                        &by_ownerless_key,
                        round,
                    );
                    listed.iter().for_each(|counted| self.flows.remove(counted));
                }
                several => self.divide(&waiting, several, &by_ownerless_key, round),
            }
        }
    }

    /// Divides connections among the servers or the clients behind one address, in proportion to their samples.
    fn divide(
        &mut self,
        waiting: &WaitingEnd,
        remote_ends: &[(RemoteEnd, u32)],
        by_ownerless_key: &HashMap<OwnerlessFlowKey, FlowKey>,
        round: &RoundInput<'_>,
    ) {
        let weights: Vec<u32> = remote_ends.iter().map(|(_, weight)| *weight).collect();
        let shares = shares(waiting.ended.totals.count, &weights, &mut self.next_server);
        for ((remote_end, _), count) in remote_ends.iter().zip(shares).filter(|(_, count)| *count > 0) {
            let share = EndedConnections { totals: waiting.ended.totals.share(count), ..waiting.ended.clone() };
            self.count_ended(
                (&share, waiting.ended_after),
                remote_end,
                TrafficTotals::default(),
                by_ownerless_key,
                round,
            );
        }
    }

    fn count_ended(
        &mut self,
        (ended, ended_after): (&EndedConnections, Timestamp),
        remote_end: &RemoteEnd,
        rated: TrafficTotals,
        by_ownerless_key: &HashMap<OwnerlessFlowKey, FlowKey>,
        round: &RoundInput<'_>,
    ) {
        let EndedConnections { netns, direction, .. } = *ended;
        let Some(namespace) = self.namespaces.get(&netns) else { return };
        if ended.task.as_ref().is_some_and(|task| {
            topology::model::fact::Process::is_forwarder(&task.name) && !round.processes.contains(task.id)
        }) {
            return; // A port forwarder has no successor.
        }
        let process = ended.task.as_ref().and_then(|task| {
            let itself = round.processes.contains(task.id).then_some(task.id);
            itself.or_else(|| running_ancestor(&task.ancestors, netns, round.host, round.processes))
        });
        let local = SocketAddr::new(ended.local, ended.port);
        let flow = match process {
            Some(id) => flow_key(FlowOwner::Process(id), direction, Protocol::Tcp, remote_end),
            // The process is known, but has ended. `likely_flow` could choose another process that has a flow with the same
            // remote end, which would be wrong.
            None if ended.task.is_some() => {
                listeners_flow(netns, direction, Protocol::Tcp, local, remote_end, namespace)
            }
            None => likely_flow(netns, direction, Protocol::Tcp, local, remote_end, namespace, by_ownerless_key),
        };
        // The client may have ended too, and a newer container may have its address. So the flow gets the earliest possible start.
        // If the container has started later, it gets an edge only if it reports the connection too (`owner_changes` in `topology`).
        let seen =
            if direction == Direction::Incoming { ClockReading { at: ended_after, ..round.now } } else { round.now };
        self.is_cut |= !self.flows.observe(flow, netns, remote_end, evidence(round.end_source(netns)), seen);
        if let Some(task) = &ended.task
            && direction == Direction::Outgoing
            && process != Some(task.id)
            && !task.name.is_empty()
        {
            self.flows.note_opener(&flow, &task.name);
        }
        self.flows.note_new_connection(&flow, seen);
        self.flows.add_ended(&flow, ended.totals, rated, ended.rtt_micros, round.now.clock);
    }
}

fn evidence(source: EndSource) -> Evidence {
    if source == EndSource::Ebpf { Evidence::EBPF } else { Evidence::DESTROYED }
}

/// The remote ends of the connections in a report, each with its number of samples. Never empty.
type RemoteEnds = Vec<(RemoteEnd, u32)>;

/// Looks up the last connections of a report. They are a sample of all, if the address that the socket saw stands for several servers
/// or clients.
fn remote_ends(ended: &EndedConnections, translations: &dyn TranslationLookup) -> RemoteEnds {
    let any = ended.socket(0);
    let remote_end = |translation| RemoteEnd::new(any.direction, any.local, any.remote, translation);
    let mut samples = RemoteEnds::new();
    for port in &ended.last_client_ports {
        let found = translations.ask(ended.socket(*port)).map(|translation| remote_end(Some(translation)));
        // Most flows have their real remote address, so that one query is enough.
        if samples.is_empty() && found.is_none_or(|found| found.remote == ended.remote) {
            return vec![(found.unwrap_or_else(|| remote_end(None)), 1)];
        }
        match samples.iter_mut().find(|(known, _)| Some(*known) == found) {
            Some((_, count)) => *count += 1,
            None => samples.extend(found.map(|found| (found, 1))),
        }
    }
    if samples.is_empty() { vec![(remote_end(None), 1)] } else { samples }
}

/// Divides `count` in proportion to `weights`. Rounding can leave some connections over. They go to the positions after
/// `next`, one to each, and `next` becomes the last of these positions.
fn shares(count: u64, weights: &[u32], next: &mut usize) -> Vec<u64> {
    let all: u64 = weights.iter().copied().map(u64::from).sum();
    let share = |weight: &u32| count.saturating_mul((*weight).into()) / all.max(1);
    let mut shares: Vec<u64> = weights.iter().map(share).collect();
    let left = count.saturating_sub(shares.iter().sum());
    for _ in 0..left.min(shares.len() as u64) {
        *next = (*next + 1) % shares.len();
        shares[*next] += 1;
    }
    shares
}
