//! Evaluates the open connections: those that have stalled, and the packets that they lose on the way to each other host.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use topology::cluster::resolve::Edge;
use topology::model::fact::{Direction, Flow, Protocol, Stall, SymptomEndpoint, SymptomKind};
use topology::model::signal::Signal;
use topology::{Endpoint, HostId, Netns};

use super::round::{Observation, Round, Topic};
use crate::endpoint;

/// The segments of this time decide.
const WINDOW: Duration = Duration::from_secs(30);

/// A path loses packets from this number and this percentage of retransmits on. A few are normal, such as the probes for a lost tail.
const RETRANSMITS_MIN: u64 = 12;
const LOSS_PERCENT_MIN: u64 = 3;

/// A link with this number of segments and no loss shows that the path works.
const WITNESS_SEGMENTS: u64 = 100;

/// Maximum number of signals in the window.
const SAMPLES_MAX: usize = 8192;

/// All connections from one network namespace to one address.
type Link = (Netns, IpAddr);

#[derive(Debug)]
struct Sample {
    at: Duration,
    to: HostId,
    link: Link,
    sent: u64,
    retransmitted: u64,
}

#[derive(Debug, Default)]
pub(super) struct Transport {
    /// The oldest is first.
    samples: VecDeque<Sample>,
    /// The first percentage of each lossy path, so that its symptom stays the same.
    lossy: BTreeMap<HostId, u8>,
}

impl Transport {
    pub(super) fn round(&mut self, round: Round<'_>, signals: &[Signal]) -> Vec<Observation> {
        let now = round.now.uptime;
        let mut observations = Vec::new();
        let has_signals =
            signals.iter().any(|signal| matches!(signal, Signal::Stalled { .. } | Signal::Segments { .. }));
        let edges = if has_signals { edges_by_link(round) } else { HashMap::new() };
        let edges_of = |link: Link| edges.get(&link).into_iter().flatten().copied();
        for signal in signals {
            match *signal {
                Signal::Stalled { netns, local, remote, stall } => {
                    let edge = edges_of((netns, remote.ip())).find(|(flow, _)| has_ports(flow, local, remote));
                    observations.extend(edge.and_then(|(flow, edge)| of_stall(round, flow, edge, stall)));
                }
                Signal::Segments { netns, remote, sent, retransmitted } if self.samples.len() < SAMPLES_MAX => {
                    let link = (netns, remote);
                    let to = edges_of(link).find_map(|(flow, edge)| ends(flow, edge).1.peer());
                    if let Some(to) = to.filter(|to| **to != round.host.graph.peer).cloned() {
                        self.samples.push_back(Sample {
                            at: now,
                            to,
                            link,
                            sent: sent.into(),
                            retransmitted: retransmitted.into(),
                        });
                    }
                }
                _ => {}
            }
        }
        while self.samples.pop_front_if(|sample| now - sample.at > WINDOW).is_some() {}
        observations.extend(self.lossy_paths(round));
        observations
    }

    fn lossy_paths(&mut self, round: Round<'_>) -> Vec<Observation> {
        let mut paths = BTreeMap::<&HostId, BTreeMap<Link, (u64, u64)>>::new();
        for sample in &self.samples {
            let (sent, retransmitted) = paths.entry(&sample.to).or_default().entry(sample.link).or_default();
            *sent += sample.sent;
            *retransmitted += sample.retransmitted;
        }
        let before = std::mem::take(&mut self.lossy);
        let mut observations = Vec::new();
        for (to, links) in paths {
            let Some((percent, other)) = loss_percent(&links).zip(round.cluster.host(to)) else { continue };
            let percent = before.get(to).copied().unwrap_or(percent);
            self.lossy.insert(to.clone(), percent);
            let kind = SymptomKind::PacketLoss { to: SymptomEndpoint::of_host(&other.graph), percent };
            let subject = SymptomEndpoint::of_host(&round.host.graph);
            observations.push(Observation::new(subject, Topic::Path(to.to_string(), None), kind, round.now));
        }
        observations
    }
}

/// `None` unless all links of a path lose packets.
fn loss_percent(links: &BTreeMap<Link, (u64, u64)>) -> Option<u8> {
    let sent: u64 = links.values().map(|(sent, _)| sent).sum();
    let retransmitted: u64 = links.values().map(|(_, retransmitted)| retransmitted).sum();
    let has_witness = links.values().any(|(sent, retransmitted)| *sent >= WITNESS_SEGMENTS && *retransmitted == 0);
    let percent = (100 * retransmitted / sent.max(1)).min(100);
    (retransmitted >= RETRANSMITS_MIN && percent >= LOSS_PERCENT_MIN && !has_witness).then_some(percent as u8)
}

fn edges_by_link(round: Round<'_>) -> HashMap<Link, Vec<(&Flow, &Edge)>> {
    let mut edges = HashMap::<_, Vec<_>>::new();
    for (flow, edge) in
        round.host.flows_with_edges().filter(|(flow, _)| flow.open && flow.key.protocol == Protocol::Tcp)
    {
        edges.entry((flow.netns, dialled(flow).ip())).or_default().extend(edge.map(|edge| (flow, edge)));
    }
    edges
}

/// The remote address as the sockets of a flow have it, with the port of the server.
fn dialled(flow: &Flow) -> SocketAddr {
    let address = flow.via.filter(|_| flow.key.direction == Direction::Outgoing);
    let address = address.unwrap_or(SocketAddr::new(flow.key.remote, flow.key.port));
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

fn has_ports(flow: &Flow, local: SocketAddr, remote: SocketAddr) -> bool {
    dialled(flow).port() == if flow.key.direction == Direction::Outgoing { remote.port() } else { local.port() }
}

/// The own end of a flow, and the other one.
fn ends<'a>(flow: &Flow, edge: &'a Edge) -> (&'a Endpoint, &'a Endpoint) {
    if flow.key.direction == Direction::Outgoing { (&edge.client, &edge.server) } else { (&edge.server, &edge.client) }
}

/// Clients outside the cluster often vanish, or stop reading.
fn of_stall(round: Round<'_>, flow: &Flow, edge: &Edge, stall: Stall) -> Option<Observation> {
    let is_client = flow.key.direction == Direction::Outgoing;
    let subject = endpoint::of_end(round.cluster, ends(flow, edge).0).filter(|_| endpoint::is_use(edge))?;
    let other = match is_client {
        true => endpoint::of_server(round.cluster, &round.host.graph, edge, flow.netns),
        false => endpoint::of_end(round.cluster, &edge.client).filter(|_| !matches!(edge.client, Endpoint::Host(_)))?,
    };
    let topic = Topic::Path(other.name.clone(), Some(stall));
    Some(Observation::new(subject, topic, SymptomKind::Stalled { other, is_client, stall }, round.now))
}
