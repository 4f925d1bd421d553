//! Adds up the kernel's request counters for each flow and each server. No IO.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::time::Duration;

use connections::ebpf::{RequestKey, RequestRow};
use probe_base::RequestReport;
use topology::model::fact::{Direction, Process};
use topology::model::graph::HostGraph;
use topology::model::metrics::{RequestCounts, RequestProtocol, RequestSample};
use topology::model::signal::Signal;

use super::owners::{CgroupOf, Owners};

/// Number of rounds that count as recent.
const RECENT_ROUNDS: usize = 8;

/// Number of rounds for which a row waits, because the facts do not have its flow yet.
pub(super) const WAITING_ROUNDS: u8 = 3;

/// The same for DNS, whose flows come from the dumps of conntrack.
const DNS_WAITING_ROUNDS: u8 = 6;

/// With more packets out of turn for each request, a connection is multiplexed. HTTP/1 has none, PostgreSQL 0.1, and HTTP/2 with
/// concurrent requests 0.8 or more.
const OUT_OF_TURN_MAX: f64 = 0.3;

/// In each round, the weight of older packets in this ratio shrinks by this factor.
const DECAY: f64 = 0.9;

/// The requests of a flow or a server.
#[derive(Debug, Default)]
struct Series {
    /// The oldest is first.
    rounds: VecDeque<(RequestCounts, Duration)>,
    protocol: Option<RequestProtocol>,
    totals: [u64; 3],
    /// For this number of rounds, `rounds` still has estimates.
    sampled_rounds: usize,
    /// The key of its last row.
    key: Option<RequestKey>,
}

/// All maps are limited by the rows of the kernel, or by the facts of the host.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Recent requests and packets out of turn, for the keys without a known protocol.
    turns: HashMap<RequestKey, [f64; 2]>,
    /// Each with the number of rounds that it has waited.
    waiting: Vec<(RequestRow, u8)>,
    flows: BTreeMap<u32, Series>,
    containers: BTreeMap<u64, Series>,
}

impl Tally {
    /// Takes the rows of a period.
    pub(super) fn take(
        &mut self,
        graph: &HostGraph,
        cgroup_of: CgroupOf<'_>,
        rows: Vec<RequestRow>,
        period: Duration,
    ) -> Vec<Signal> {
        if rows.is_empty() && self.waiting.is_empty() && self.flows.is_empty() && self.containers.is_empty() {
            return Vec::new();
        }
        self.turns.retain(|_, counts| {
            *counts = counts.map(|count| count * DECAY);
            counts.iter().sum::<f64>() >= 0.5
        });
        let serials: HashSet<u32> = graph.flows.values().map(|flow| flow.serial).collect();
        let prefixes: HashSet<u64> = graph.containers.keys().map(topology::ContainerId::prefix).collect();
        let mut owners = Owners::of(graph, cgroup_of);
        let mut signals = Vec::new();
        // Another flow can take the place of a flow, for example when its process becomes known.
        for (_, series) in Vec::from_iter(self.flows.extract_if(.., |serial, _| !serials.contains(serial))) {
            if let Some(successor) = series.key.and_then(|key| owners.flow(&key)) {
                self.flows.entry(successor.serial).or_default().inherit(series);
            }
        }
        self.containers.retain(|prefix, _| prefixes.contains(prefix));
        self.begin_round(period);
        let mut new: Vec<_> = rows.into_iter().map(|row| (self.without_lies(row), 0)).collect();
        // A multiplexed connection cancels the turns of its beginning. Its streams are counted after that.
        new.sort_by_key(|(row, _)| row.key.protocol);
        for (mut row, waited) in std::mem::take(&mut self.waiting).into_iter().chain(new) {
            let RequestKey { netns, direction, port, protocol, .. } = row.key;
            let exact = owners.flow(&row.key);
            // The detector compares workloads, so any replica will do for a signal, but not for the metrics of an edge.
            let flow = exact.or_else(|| owners.flow_to_any_replica(&row.key));
            // Until the facts have the flow of a new client, that of another client of the same server fits too.
            let is_certain = flow.is_some_and(|flow| {
                let last_key = self.flows.get(&flow.serial).and_then(|series| series.key);
                last_key.is_some_and(|last| last.cgroup == row.key.cgroup) || !owners.is_in_other_cgroup(flow, &row.key)
            });
            let patience = if protocol == RequestProtocol::Dns { DNS_WAITING_ROUNDS } else { WAITING_ROUNDS };
            if !is_certain && waited < patience {
                self.waiting.push((row, waited + 1));
                continue;
            }
            // The links of the mesh are multiplexed.
            if protocol == RequestProtocol::Other
                && flow.and_then(|flow| owners.process(flow.key.owner)).is_some_and(Process::is_peer)
            {
                continue;
            }
            // Scanners and health checks send no requests.
            let is_known_client = flow
                .and_then(|flow| self.flows.get(&flow.serial))
                .is_some_and(|series| series.protocol == Some(RequestProtocol::Tls) && series.totals[0] > 0);
            if row.counts.details.failed_handshakes > 0 && !is_known_client {
                continue;
            }
            row.counts.details.waiting *= u32::from(waited == 0);
            exact.iter().for_each(|flow| self.flows.entry(flow.serial).or_default().add(&row, period, waited));
            let Some(owner) = owners.server(&row.key).or(flow.map(|flow| flow.key.owner)) else { continue };
            if let Some(container) = owners.container(owner).filter(|_| direction == Direction::Incoming) {
                self.containers.entry(container.prefix()).or_default().add(&row, period, waited);
            }
            let flow = flow.map(|flow| flow.serial);
            let mut counts = row.counts;
            if protocol == RequestProtocol::Dns {
                // The source `names` reports the look-ups that fail.
                (counts.server_errors, counts.unanswered, counts.details) = Default::default();
            }
            if counts != RequestCounts::default() {
                signals.push(Signal::Requests { owner, netns, direction, port, protocol, flow, counts });
            }
        }
        signals
    }

    fn begin_round(&mut self, period: Duration) {
        self.flows.values_mut().chain(self.containers.values_mut()).for_each(|series| series.begin_round(period));
    }

    /// Empties a row if its turns are no requests.
    fn without_lies(&mut self, mut row: RequestRow) -> RequestRow {
        if matches!(row.key.protocol, RequestProtocol::Tls | RequestProtocol::Other) {
            let [requests, out_of_turn] = self.turns.entry(row.key).or_default();
            *requests += f64::from(row.counts.responses);
            *out_of_turn += f64::from(row.out_of_turn);
            if *out_of_turn > OUT_OF_TURN_MAX * *requests {
                (row.key.protocol, row.counts) = (RequestProtocol::Multiplexed, RequestCounts::default());
            }
        }
        row
    }

    pub(super) fn report(&self) -> RequestReport {
        RequestReport {
            flows: self.flows.iter().map(|(serial, series)| (*serial, series.sample())).collect(),
            containers: self.containers.iter().map(|(id, series)| (*id, series.sample().rates())).collect(),
        }
    }
}

impl Series {
    fn begin_round(&mut self, period: Duration) {
        if self.rounds.len() >= RECENT_ROUNDS {
            self.rounds.pop_front();
        }
        self.sampled_rounds = self.sampled_rounds.saturating_sub(1);
        self.rounds.push_back((RequestCounts::default(), period));
    }

    fn inherit(&mut self, mut other: Self) {
        if other.rounds.len() > self.rounds.len() {
            std::mem::swap(self, &mut other);
        }
        self.rounds.iter_mut().rev().zip(other.rounds.iter().rev()).for_each(|((sum, _), (more, _))| sum.add(more));
        self.totals.iter_mut().zip(other.totals).for_each(|(total, more)| *total += more);
    }

    fn add(&mut self, RequestRow { key, counts, is_sampled, .. }: &RequestRow, period: Duration, waited: u8) {
        let has_recent = self.rounds.iter().any(|(counts, _)| counts.requests() > 0);
        self.protocol = Some(match self.protocol.filter(|_| has_recent) {
            // The turns so far were no requests either.
            Some(RequestProtocol::Tls | RequestProtocol::Other) if key.protocol == RequestProtocol::Multiplexed => {
                *self = Self::default();
                key.protocol
            }
            Some(known) => known.joined(key.protocol),
            None => key.protocol,
        });
        self.key = Some(*key);
        while self.rounds.len() <= waited.into() {
            self.begin_round(period);
        }
        if *is_sampled {
            self.sampled_rounds = RECENT_ROUNDS;
        }
        self.rounds.back_mut().into_iter().for_each(|(sum, _)| sum.add(counts));
        let more = [counts.requests(), counts.failures(), counts.client_errors.into()];
        self.totals.iter_mut().zip(more).for_each(|(total, more)| *total += more);
    }

    fn sample(&self) -> RequestSample {
        let mut recent = RequestCounts::default();
        self.rounds.iter().for_each(|(counts, _)| recent.add(counts));
        let newest = self.rounds.back().map(|(counts, _)| (counts.details.waiting, counts.details.waited_micros));
        (recent.details.waiting, recent.details.waited_micros) = newest.unwrap_or_default();
        let period_ms = self.rounds.iter().map(|(_, period)| period.as_millis() as u64).sum::<u64>().max(1000);
        let rate = (recent.requests() * 100_000).div_ceil(period_ms);
        let is_sampled = self.sampled_rounds > 0;
        RequestSample { protocol: self.protocol.unwrap_or_default(), recent, rate, totals: self.totals, is_sampled }
    }
}

#[cfg(test)]
mod tests {
    use topology::cluster::ClusterWriter;
    use topology::cluster::aggregates::aggregate_address;
    use topology::model::fact::{Fact, Flow, FlowKey, FlowOwner, Protocol};
    use topology::model::graph::FactChange;
    use topology::{HostId, Netns, ProcessId, Timestamp};

    use super::*;

    /// Takes rows of a server: the address of the client, the requests, and the packets out of turn. Each flow has a serial, the
    /// address of a client, and an owner. Returns the totals of the flows.
    fn round(tally: &mut Tally, flows: &[(u32, &str, u64)], rows: &[(&str, u32, u32)]) -> Vec<(u32, u64)> {
        let mut writer = ClusterWriter::default();
        let host = HostId::new("host").unwrap();
        let direction = Direction::Incoming;
        writer.apply(&host, []);
        for &(serial, remote, owner) in flows {
            let owner = FlowOwner::Netns(Netns(owner));
            let remote = remote.parse().unwrap_or(aggregate_address(None));
            let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port: 443 };
            writer.apply(&host, [FactChange::put(Fact::Flow(Flow::new(key, serial, Netns(1), Timestamp(0))))]);
        }
        let row = |&(remote, responses, out_of_turn): &(&str, u32, u32)| {
            let remote = remote.parse().unwrap();
            let protocol = RequestProtocol::Tls;
            let key = RequestKey { netns: Netns(1), cgroup: 0, direction, remote, port: 443, protocol };
            RequestRow { out_of_turn, ..RequestRow::new(key, RequestCounts { responses, ..RequestCounts::default() }) }
        };
        tally.take(
            &writer.cluster().host(&host).unwrap().graph,
            &mut |_| None,
            rows.iter().map(row).collect(),
            Duration::from_secs(2),
        );
        tally.report().flows.iter().map(|(serial, sample)| (*serial, sample.totals[0])).collect()
    }

    #[test]
    fn requests_wait_for_their_flow_and_stay_when_it_is_replaced() {
        let mut tally = Tally::default();
        assert_eq!(round(&mut tally, &[], &[("10.0.0.1", 5, 0)]), []);
        assert_eq!(round(&mut tally, &[(1, "10.0.0.1", 1)], &[("10.0.0.1", 2, 0)]), [(1, 7)]);
        assert_eq!(round(&mut tally, &[(2, "10.0.0.1", 2)], &[("10.0.0.1", 1, 0)]), [(2, 8)]);
        assert_eq!(round(&mut tally, &[(2, "10.0.0.1", 2)], &[("10.0.0.1", 100, 80)]), [(2, 0)], "multiplexed");
    }

    /// Takes one request from a cgroup. Each client is a process with one flow, and its number is its pid, its cgroup and the serial.
    fn client_round(tally: &mut Tally, clients: &[u32], cgroup: u32) -> Vec<(u32, u64)> {
        let mut writer = ClusterWriter::default();
        let host = HostId::new("host").unwrap();
        let direction = Direction::Outgoing;
        let remote = "10.0.0.1".parse().unwrap();
        for &pid in clients {
            let owner = FlowOwner::Process(ProcessId { pid, start: 0 });
            let key = FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port: 443 };
            writer.apply(&host, [FactChange::put(Fact::Flow(Flow::new(key, pid, Netns(1), Timestamp(0))))]);
        }
        let key = RequestKey { netns: Netns(1), cgroup, direction, remote, port: 443, protocol: RequestProtocol::Tls };
        let counts = RequestCounts { responses: 1, ..RequestCounts::default() };
        let rows = vec![RequestRow::new(key, counts)];
        tally.take(
            &writer.cluster().host(&host).unwrap().graph,
            &mut |process| Some(process.pid),
            rows,
            Duration::from_secs(2),
        );
        tally.report().flows.iter().map(|(serial, sample)| (*serial, sample.totals[0])).collect()
    }

    #[test]
    fn requests_to_a_virtual_address_reach_the_detector_but_count_for_no_replica() {
        let mut writer = ClusterWriter::default();
        let host = HostId::new("host").unwrap();
        let direction = Direction::Outgoing;
        let remote = "10.96.0.1".parse().unwrap();
        for pod in [1, 2] {
            let key = FlowKey {
                owner: FlowOwner::Netns(Netns(1)),
                direction,
                protocol: Protocol::Tcp,
                remote: [10, 0, 0, pod].into(),
                port: 80,
            };
            let flow = Flow { via: Some((remote, 80).into()), ..Flow::new(key, pod.into(), Netns(1), Timestamp(0)) };
            writer.apply(&host, [FactChange::put(Fact::Flow(flow))]);
        }
        let key =
            RequestKey { netns: Netns(1), cgroup: 0, direction, remote, port: 80, protocol: RequestProtocol::Http };
        let counts = RequestCounts { responses: 1, ..RequestCounts::default() };
        let rows = vec![RequestRow::new(key, counts)];
        let mut tally = Tally::default();
        let signals =
            tally.take(&writer.cluster().host(&host).unwrap().graph, &mut |_| None, rows, Duration::from_secs(2));
        assert!(matches!(signals[..], [Signal::Requests { flow: Some(_), .. }]), "{signals:?}");
        assert!(tally.report().flows.is_empty());
    }

    #[test]
    fn the_first_requests_of_a_client_do_not_count_for_another_one() {
        let mut tally = Tally::default();
        assert_eq!(client_round(&mut tally, &[1], 1), [(1, 1)]);
        assert_eq!(client_round(&mut tally, &[1], 2), [(1, 1)]);
        assert_eq!(client_round(&mut tally, &[1, 2], 2), [(1, 1), (2, 2)]);
    }

    #[test]
    fn requests_of_a_process_that_has_moved_wait_only_once() {
        let mut tally = Tally::default();
        for _ in 0..WAITING_ROUNDS {
            assert_eq!(client_round(&mut tally, &[1], 2), []);
        }
        assert_eq!(client_round(&mut tally, &[1], 2), [(1, u64::from(WAITING_ROUNDS) + 1)]);
    }

    #[test]
    fn public_clients_count_only_for_their_own_flow_or_the_aggregate() {
        let flows = [(1, "10.0.0.1", 1), (2, "203.0.113.1", 1), (3, "the aggregate", 1)];
        let rows = [("10.0.0.2", 1, 0), ("203.0.113.1", 2, 0), ("203.0.113.2", 4, 0), ("::", 8, 0)];
        assert_eq!(round(&mut Tally::default(), &flows, &rows), [(2, 2), (3, 12)]);
        assert_eq!(round(&mut Tally::default(), &flows[..2], &rows), [(2, 2)]);
    }
}
