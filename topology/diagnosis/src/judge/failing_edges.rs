//! Finds the destinations at which a client keeps failing.
//!
//! A *streak* begins with a failure, and ends when the attempts succeed or stop. It becomes a symptom when its failures span
//! [`Timing::signal_hold`]. The key of a streak is the workload of the client, so the streak survives a restart or a replacement of the client.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::net::SocketAddr;
use std::time::Duration;

use topology::Timing;
use topology::cluster::HostEntry;
use topology::model::fact::{Container, FailingEdge, Failure, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::model::signal::{Destination, Signal};
use topology::model::workload::Workload;
use topology::{Cluster, Netns};

use super::past_use::{self, PastUse};
use super::{PENDING_AFTER, Round, Serials, Verdict};
use crate::{Moment, endpoint};

/// Maximum number of streaks of a client towards addresses that have not worked, and also towards names. A port scan fills only these.
const UNKNOWN_PER_CLIENT_MAX: usize = 32;

/// Maximum number of streaks.
const STREAKS_MAX: usize = 2048;

/// Number of rounds with failures that a symptom needs.
const ROUNDS_MIN: u32 = 3;

/// A streak ends after a success, if no failure follows for this time.
const RECOVERY: Duration = Duration::from_secs(8);

/// A connection that waits for its handshake can still fail for this time after its server has returned.
const RETRANSMISSION: Duration = Duration::from_secs(18);

/// For this time after the beginning of a streak, it is checked whether its client has lost a server.
const LOSS_CHECKED: Duration = Duration::from_mins(10);

/// The mesh notices the loss of a host within this time.
const LOSS_NOTICED: Duration = Duration::from_secs(50);

/// Without a success, a streak ends after three of its longest pauses, but within these times. Clients retry with a backoff.
const SILENCE: [Duration; 2] = [Duration::from_secs(20), Duration::from_secs(15 * 60)];

/// The assumed pause of a client that has failed in one round only.
const FIRST_PAUSE: Duration = Duration::from_secs(60);

/// A streak ends if there are more than this many successes for each failure.
const SUCCESSES_PER_FAILURE_MAX: f64 = 4.0;

/// The weight of older attempts in this ratio shrinks by this factor in each round.
const DECAY: f64 = 0.9;

#[derive(Debug)]
struct Streak {
    client: SymptomEndpoint,
    netns: Netns,
    failure: Failure,
    since: Moment,
    failed_at: Duration,
    longest_pause: Option<Duration>,
    rounds: u32,
    first_success: Option<Duration>,
    has_succeeded_since: bool,
    /// Recent attempts, see [`DECAY`].
    failures: f64,
    successes: f64,
    /// The serial number and the content of its symptom.
    verdict: Option<(u32, FailingEdge)>,
    /// Its content before it is a symptom.
    pending: Option<FailingEdge>,
}

/// Attempts of one client in one round.
struct Attempts {
    client: SymptomEndpoint,
    netns: Netns,
    destination: Destination,
    /// `None` if they have succeeded.
    failure: Option<Failure>,
    count: u64,
}

/// The streaks, by the name of the client and the destination.
#[derive(Debug, Default)]
pub(super) struct FailingEdges {
    streaks: BTreeMap<String, BTreeMap<Destination, Streak>>,
}

impl FailingEdges {
    pub(super) fn round(
        &mut self,
        round: Round<'_>,
        signals: &[Signal],
        past: &PastUse,
        serials: &mut Serials,
    ) -> Vec<Verdict> {
        self.take(round, signals, past);
        let mut verdicts = Vec::new();
        for streaks in self.streaks.values_mut() {
            streaks.retain(|destination, streak| {
                streak.goes_on(round, destination, past) && !streak.is_outdated(round, past)
            });
            verdicts.extend(
                streaks
                    .iter_mut()
                    .filter_map(|(destination, streak)| streak.verdict(round, destination, past, serials)),
            );
        }
        self.streaks.retain(|_, streaks| !streaks.is_empty());
        verdicts
    }

    pub(super) fn is_full(&self) -> bool {
        self.len() >= STREAKS_MAX
    }

    fn len(&self) -> usize {
        self.streaks.values().map(BTreeMap::len).sum()
    }

    fn take(&mut self, round: Round<'_>, signals: &[Signal], past: &PastUse) {
        let graph = &round.host.graph;
        let mut room = STREAKS_MAX.saturating_sub(self.len());
        let mut all = attempts(graph, signals);
        // Existing streaks come first, so that no new one displaces a streak that goes on. A success counts as later than a failure.
        all.sort_by_cached_key(|Attempts { client, destination, failure, .. }| {
            (
                !self.streaks.get(&client.name).is_some_and(|streaks| streaks.contains_key(destination)),
                failure.is_none(),
            )
        });
        for attempts in all {
            let streaks = self.streaks.entry(attempts.client.name.clone()).or_default();
            if let Some(streak) = streaks.get_mut(&attempts.destination) {
                streak.add(&attempts, round.now.uptime);
                continue;
            }
            let Some(failure) = attempts.failure.filter(|_| room > 0) else { continue };
            let has_worked = matches!(attempts.destination, Destination::Address(address)
                if past.server_at(&past_use::dialled(graph, &attempts.client, attempts.netns, address)).is_some());
            let alike = streaks.iter().filter(|(other, _)| discriminant(*other) == discriminant(&attempts.destination));
            if !has_worked && alike.clone().count() >= UNKNOWN_PER_CLIENT_MAX {
                // The streaks of a scan have one round each, and give way to later ones.
                let single = alike.filter(|(_, streak)| streak.rounds == 1 && streak.failed_at < round.now.uptime);
                let Some(oldest) = single.min_by_key(|(_, streak)| streak.failed_at).map(|(key, _)| key.clone()) else {
                    continue;
                };
                streaks.remove(&oldest);
                room += 1;
            }
            let Attempts { client, netns, destination, count, .. } = attempts;
            streaks.insert(destination, Streak::new(client, netns, failure, count, round.now));
            room -= 1;
        }
    }
}

fn attempts(graph: &HostGraph, signals: &[Signal]) -> Vec<Attempts> {
    let mut clients = BTreeMap::new();
    let with_client = |signal: &Signal| {
        let &Signal::Attempts { client, netns, ref destination, failure, count } = signal else { return None };
        let client = clients.entry(client).or_insert_with(|| endpoint::of_owner(graph, client, netns)).clone()?;
        Some(Attempts { client, netns, destination: destination.clone(), failure, count })
    };
    signals.iter().filter_map(with_client).collect()
}

impl Streak {
    fn new(client: SymptomEndpoint, netns: Netns, failure: Failure, count: u64, now: Moment) -> Self {
        Self {
            client,
            netns,
            failure,
            since: now,
            failed_at: now.uptime,
            longest_pause: None,
            rounds: 1,
            first_success: None,
            has_succeeded_since: false,
            failures: count as f64,
            successes: 0.0,
            verdict: None,
            pending: None,
        }
    }

    fn add(&mut self, attempts: &Attempts, now: Duration) {
        self.has_succeeded_since = attempts.failure.is_none();
        let Some(failure) = attempts.failure else {
            self.successes += attempts.count as f64;
            self.first_success.get_or_insert(now);
            return;
        };
        self.failures += attempts.count as f64;
        if now > self.failed_at {
            self.longest_pause = self.longest_pause.max(Some(now - self.failed_at));
            self.failed_at = now;
            self.rounds = self.rounds.saturating_add(1);
        }
        // A symptom keeps its first form. Otherwise it would change with each replica that fails.
        if self.verdict.is_none() && self.pending.is_none() {
            self.client = attempts.client.clone();
            self.failure = failure;
        }
    }

    fn verdict(
        &mut self,
        round: Round<'_>,
        destination: &Destination,
        past: &PastUse,
        serials: &mut Serials,
    ) -> Option<Verdict> {
        let age = round.now.uptime - self.since.uptime;
        if self.verdict.is_none() && self.is_sustained(round.timing) {
            self.verdict = Some((serials.next(), self.edge(round, destination, past)));
        }
        let (serial, edge) = match &mut self.verdict {
            Some((serial, edge)) => {
                if !edge.has_worked && (!edge.lost.is_empty() || age <= LOSS_CHECKED) {
                    edge.lost = past.lost_by(&self.client.name, self.since.uptime);
                }
                edge.is_host_lost |= age <= LOSS_NOTICED && !has_live_host(&edge.server, round.cluster);
                (Some(*serial), edge.clone())
            }
            None if self.has_succeeded_since || self.failed_at - self.since.uptime < PENDING_AFTER => return None,
            None => {
                let edge = self.pending.take().unwrap_or_else(|| self.edge(round, destination, past));
                (None, Some(self.pending.insert(edge)).filter(|edge| edge.has_worked)?.clone())
            }
        };
        let kind = SymptomKind::Failing(Box::new(edge));
        Some(Verdict { subject: self.client.clone(), kind, since: self.since, serial, is_outage: false })
    }

    fn is_sustained(&self, timing: &Timing) -> bool {
        let may_have_recovered = self.first_success.is_some_and(|at| self.failed_at < at + RETRANSMISSION);
        self.rounds >= ROUNDS_MIN && !may_have_recovered && self.failed_at - self.since.uptime >= timing.signal_hold
    }

    /// Ends a round. Returns whether the streak goes on.
    fn goes_on(&mut self, round: Round<'_>, destination: &Destination, past: &PastUse) -> bool {
        let now = round.now.uptime;
        let silence = now.saturating_sub(self.failed_at);
        let silence_max = (3 * self.longest_pause.unwrap_or(FIRST_PAUSE)).clamp(SILENCE[0], SILENCE[1]);
        let mostly_succeeds = self.successes > SUCCESSES_PER_FAILURE_MAX * self.failures;
        self.failures *= DECAY;
        self.successes *= DECAY;
        let uses_now = |is_wanted: &dyn Fn(SocketAddr, &SymptomEndpoint) -> bool| {
            past.used_by(&self.client.name).any(|(address, server, at)| at == now && is_wanted(address, server))
        };
        let has_other_way = || match destination {
            // The client falls back from IPv6 to IPv4, or the other way round.
            Destination::Address(failing) => {
                let known = past.server_at(&(*failing, None));
                self.failed_at - self.since.uptime >= PENDING_AFTER
                    && uses_now(&|other, server| {
                        let is_same = known.is_none_or(|known| known.server.name == server.name);
                        is_same && other.port() == failing.port() && other.is_ipv4() != failing.is_ipv4()
                    })
            }
            // scope does not see all successful look-ups, but it sees the connections that follow.
            Destination::Name(name) => {
                let server = || past.server_called(&self.client.name, name);
                silence >= RECOVERY
                    && server().is_some_and(|known| uses_now(&|_, other| other.name == known.server.name))
            }
        };
        let has_recovered = self.has_succeeded_since && silence >= RECOVERY;
        !(has_recovered || silence > silence_max || mostly_succeeds || has_other_way())
    }

    /// Whether the server of its symptom has returned with its host, has started since the last failure, or works at another address.
    /// A client with a long backoff notices this only much later.
    fn is_outdated(&self, Round { now, cluster, .. }: Round<'_>, past: &PastUse) -> bool {
        if self.verdict.as_ref().is_some_and(|(_, edge)| edge.is_host_lost && has_live_host(&edge.server, cluster)) {
            return true;
        }
        let silence = now.uptime - self.failed_at;
        let edge = self.verdict.as_ref().map(|(_, edge)| edge).or(self.pending.as_ref());
        let Some(FailingEdge { server, destination, has_worked: true, .. }) = edge.filter(|_| silence >= RECOVERY)
        else {
            return false;
        };
        let has_started = |host: &HostEntry| {
            let is_new = |at| host.clock.ours(at).seconds_until(now.at) < silence.as_secs();
            let running = host.graph.containers.values().filter(|container| container.state.is_running());
            let mut new = running.filter(|container| container.started_at.is_some_and(is_new));
            new.any(|container| SymptomEndpoint::of_container(&host.graph, container).name == server.name)
        };
        server.host.as_ref().and_then(|host| cluster.host(host)).is_some_and(has_started)
            || (silence > self.longest_pause.unwrap_or_default()
                && past.used_by(&self.client.name).any(|(address, other, at)| {
                    at == now.uptime && other.name == server.name && address.to_string() != *destination
                }))
    }

    fn edge(&self, Round { cluster, host, .. }: Round<'_>, destination: &Destination, past: &PastUse) -> FailingEdge {
        let graph = &host.graph;
        let client = &self.client;
        let (destination, known, server) = match destination {
            Destination::Address(address) => {
                let known = past.server_at(&past_use::dialled(graph, client, self.netns, *address));
                let owner = self.owner_of(*address, cluster, graph);
                // The client may know only the new owner of the address.
                let known = known.filter(|known| owner.container.is_none() || known.is_used_by(&client.name));
                let server = known.map_or(owner, |known| known.server.clone());
                (address.to_string(), known.or_else(|| past.server_on(&server.name, address.port())), server)
            }
            Destination::Name(name) => {
                let known = past.server_called(&client.name, name);
                (
                    name.clone(),
                    known,
                    known.map_or_else(|| self.neighbour_called(name, graph), |known| known.server.clone()),
                )
            }
        };
        let server_host = known.map(|known| known.host_name.clone()).unwrap_or_default();
        FailingEdge {
            failure: self.failure,
            destination,
            server,
            server_host,
            is_host_lost: false,
            server_change: String::new(),
            has_worked: known.is_some(),
            lost: Vec::new(),
        }
    }

    /// The present owner of an address that has not worked.
    fn owner_of(&self, address: SocketAddr, cluster: &Cluster, graph: &HostGraph) -> SymptomEndpoint {
        let ip = address.ip();
        if ip.is_loopback() && graph.host.netns != Some(self.netns) {
            return self.client.clone();
        }
        if let Some(container) =
            graph.containers.values().find(|container| container.networks.values().flatten().any(|own| *own == ip))
        {
            return SymptomEndpoint::of_container(graph, container);
        }
        SymptomEndpoint::at_address_of_host(cluster.hosts().map(|(_, host)| &*host.graph), graph, address)
            .unwrap_or_else(|| endpoint::outside(&endpoint::names_of(graph, ip, self.netns), ip))
    }

    /// The container with this name in a network of the client, even if it does not run.
    fn neighbour_called(&self, name: &str, graph: &HostGraph) -> SymptomEndpoint {
        let own = self.client.container.as_ref().and_then(|id| graph.containers.get(id));
        let is_neighbour = |other: &&Container| {
            (other.name == name || Workload::of(other).name == name)
                && own.is_some_and(|own| own.networks.keys().any(|network| other.networks.contains_key(network)))
        };
        let container = graph.containers.values().map(AsRef::as_ref).find(is_neighbour);
        container.map_or_else(
            || SymptomEndpoint::outside(name.to_owned()),
            |container| SymptomEndpoint::of_container(graph, container),
        )
    }
}

/// True for a server outside the cluster too.
fn has_live_host(server: &SymptomEndpoint, cluster: &Cluster) -> bool {
    server.host.as_ref().is_none_or(|host| cluster.host(host).is_some_and(|host| host.life.is_live()))
}
