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
use topology::model::fact::{Container, FailingEdge, Failure, FlowOwner, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::model::signal::{Destination, Signal};
use topology::model::workload::{Workload, is_sandbox};
use topology::{Cluster, Netns};

use super::past_use::{self, PastUse};
use super::{Moment, Serials, Verdict};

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
    /// Recent failures and successes, see [`DECAY`].
    counts: [f64; 2],
    /// The serial number and the content of its symptom.
    verdict: Option<(u32, FailingEdge)>,
}

/// The streaks, by the name of the client and the destination.
#[derive(Debug, Default)]
pub(super) struct FailingEdges {
    timing: Timing,
    streaks: BTreeMap<String, BTreeMap<Destination, Streak>>,
}

impl FailingEdges {
    pub(super) fn new(timing: Timing) -> Self {
        Self { timing, ..Self::default() }
    }

    pub(super) fn round(
        &mut self,
        now: Moment,
        (cluster, graph): (&Cluster, &HostGraph),
        attempts: Vec<Signal>,
        past: &PastUse,
        serials: &mut Serials,
    ) -> Vec<Verdict> {
        self.take(now, graph, attempts, past);
        let mut verdicts = Vec::new();
        for streaks in self.streaks.values_mut() {
            streaks.retain(|destination, streak| {
                streak.goes_on(destination, now.uptime, past, &self.timing) && !streak.is_outdated(now, cluster, past)
            });
            for (destination, streak) in streaks {
                if streak.verdict.is_none() && streak.is_sustained(&self.timing) {
                    streak.verdict = Some((serials.next(), streak.edge(destination, cluster, graph, past)));
                }
                let Some((serial, edge)) = &mut streak.verdict else { continue };
                if !edge.has_worked && (!edge.lost.is_empty() || now.uptime <= streak.since.uptime + LOSS_CHECKED) {
                    edge.lost = past.lost_by(&streak.client.name, streak.since.uptime);
                }
                edge.is_host_lost |=
                    now.uptime <= streak.since.uptime + LOSS_NOTICED && !has_live_host(&edge.server, cluster);
                let kind = SymptomKind::Failing(Box::new(edge.clone()));
                verdicts.push(Verdict { subject: streak.client.clone(), kind, since: streak.since, serial: *serial });
            }
        }
        self.streaks.retain(|_, streaks| !streaks.is_empty());
        verdicts
    }

    pub(super) fn is_full(&self) -> bool {
        self.streaks.values().map(BTreeMap::len).sum::<usize>() >= STREAKS_MAX
    }

    fn take(&mut self, now: Moment, graph: &HostGraph, attempts: Vec<Signal>, past: &PastUse) {
        let mut room = STREAKS_MAX.saturating_sub(self.streaks.values().map(BTreeMap::len).sum());
        let mut clients = BTreeMap::new();
        let with_client = |signal| {
            let Signal::Attempts { client, netns, destination, failure, count } = signal else { return None };
            let client = clients.entry(client).or_insert_with(|| party(graph, client, netns)).clone()?;
            Some((client, netns, destination, failure, count))
        };
        let mut attempts: Vec<_> = attempts.into_iter().filter_map(with_client).collect();
        // Existing streaks come first, so that no new one displaces a streak that goes on. A success counts as later than a failure.
        attempts.sort_by_cached_key(|(client, _, to, failure, _)| {
            (!self.streaks.get(&client.name).is_some_and(|it| it.contains_key(to)), failure.is_none())
        });
        for (client, netns, destination, failure, count) in attempts {
            let streaks = self.streaks.entry(client.name.clone()).or_default();
            if let Some(streak) = streaks.get_mut(&destination) {
                streak.add(&client, failure, count, now.uptime);
            } else if let Some(failure) = failure.filter(|_| room > 0) {
                let has_worked = match &destination {
                    Destination::Address(address) => {
                        past.server_at(&past_use::dialled(graph, &client, netns, *address)).is_some()
                    }
                    Destination::Name(_) => false,
                };
                let alike = streaks.iter().filter(|(other, _)| discriminant(*other) == discriminant(&destination));
                if !has_worked && alike.clone().count() >= UNKNOWN_PER_CLIENT_MAX {
                    // The streaks of a scan have one round each, and give way to later ones.
                    let single = alike.filter(|(_, it)| it.rounds == 1 && it.failed_at < now.uptime);
                    let Some(oldest) = single.min_by_key(|(_, it)| it.failed_at).map(|(key, _)| key.clone()) else {
                        continue;
                    };
                    streaks.remove(&oldest);
                    room += 1;
                }
                streaks.insert(destination, Streak::new(client, netns, failure, count, now));
                room -= 1;
            }
        }
    }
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
            counts: [count as f64, 0.0],
            verdict: None,
        }
    }

    fn add(&mut self, client: &SymptomEndpoint, failure: Option<Failure>, count: u64, now: Duration) {
        self.counts[usize::from(failure.is_none())] += count as f64;
        self.has_succeeded_since = failure.is_none();
        self.first_success = self.first_success.or(failure.is_none().then_some(now));
        let Some(failure) = failure else { return };
        if now > self.failed_at {
            self.longest_pause = self.longest_pause.max(Some(now - self.failed_at));
            (self.failed_at, self.rounds) = (now, self.rounds.saturating_add(1));
        }
        // A symptom keeps its first form. Otherwise it would change with each replica that fails.
        if self.verdict.is_none() {
            (self.client, self.failure) = (client.clone(), failure);
        }
    }

    fn is_sustained(&self, timing: &Timing) -> bool {
        let may_have_recovered = self.first_success.is_some_and(|at| self.failed_at < at + RETRANSMISSION);
        self.rounds >= ROUNDS_MIN && !may_have_recovered && self.failed_at - self.since.uptime >= timing.signal_hold
    }

    /// Ends a round. Returns whether the streak goes on.
    fn goes_on(&mut self, destination: &Destination, now: Duration, past: &PastUse, timing: &Timing) -> bool {
        let silence = now.saturating_sub(self.failed_at);
        let silence_max = (3 * self.longest_pause.unwrap_or(FIRST_PAUSE)).clamp(SILENCE[0], SILENCE[1]);
        let [failures, successes] = self.counts;
        self.counts = self.counts.map(|count| count * DECAY);
        let uses_now = |is_wanted: &dyn Fn(SocketAddr, &SymptomEndpoint) -> bool| {
            past.used_by(&self.client.name).any(|(address, server, at)| at == now && is_wanted(address, server))
        };
        let has_other_way = || match destination {
            // The client falls back from IPv6 to IPv4, or the other way round.
            Destination::Address(failing) => {
                let known = past.server_at(&(*failing, None));
                self.is_sustained(timing)
                    && uses_now(&|other, server| {
                        let is_same = known.is_none_or(|known| known.server.name == server.name);
                        is_same && other.port() == failing.port() && other.is_ipv4() != failing.is_ipv4()
                    })
            }
            // scope does not see all successful look-ups, but it sees the connections that follow.
            Destination::Name(name) => {
                let server = || past.server_called(&self.client.name, name);
                silence >= RECOVERY && server().is_some_and(|it| uses_now(&|_, other| other.name == it.server.name))
            }
        };
        let has_recovered = self.has_succeeded_since && silence >= RECOVERY;
        !(has_recovered || silence > silence_max || successes > SUCCESSES_PER_FAILURE_MAX * failures || has_other_way())
    }

    /// Whether the server of its symptom has returned with its host, has started since the last failure, or works at another address. A client with a long backoff
    /// notices this only much later.
    fn is_outdated(&self, now: Moment, cluster: &Cluster, past: &PastUse) -> bool {
        if self.verdict.as_ref().is_some_and(|(_, edge)| edge.is_host_lost && has_live_host(&edge.server, cluster)) {
            return true;
        }
        let silence = now.uptime - self.failed_at;
        let Some((_, FailingEdge { server, destination, has_worked: true, .. })) =
            self.verdict.as_ref().filter(|_| silence >= RECOVERY)
        else {
            return false;
        };
        let has_started = |host: &HostEntry| {
            let is_new = |at| host.clock.ours(at).seconds_until(now.at) < silence.as_secs();
            let mut new =
                host.graph.containers.values().filter(|it| it.state.is_running() && it.started_at.is_some_and(is_new));
            new.any(|it| SymptomEndpoint::of_container(&host.graph, it).name == server.name)
        };
        server.host.as_ref().and_then(|host| cluster.host(host)).is_some_and(has_started)
            || (silence > self.longest_pause.unwrap_or_default()
                && past.used_by(&self.client.name).any(|(address, it, at)| {
                    at == now.uptime && it.name == server.name && address.to_string() != *destination
                }))
    }

    fn edge(&self, destination: &Destination, cluster: &Cluster, graph: &HostGraph, past: &PastUse) -> FailingEdge {
        let client = &self.client;
        let (destination, known, server) = match destination {
            Destination::Address(address) => {
                let known = past.server_at(&past_use::dialled(graph, client, self.netns, *address));
                let owner = self.owner_of(*address, cluster, graph);
                // The client may know only the new owner of the address.
                let known = known.filter(|it| owner.container.is_none() || it.is_used_by(&client.name));
                let server = known.map_or(owner, |it| it.server.clone());
                (address.to_string(), known.or_else(|| past.server_on(&server.name, address.port())), server)
            }
            Destination::Name(name) => {
                let known = past.server_called(&client.name, name);
                (name.clone(), known, known.map_or_else(|| self.neighbour_called(name, graph), |it| it.server.clone()))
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
            graph.containers.values().find(|it| it.networks.values().flatten().any(|own| *own == ip))
        {
            return SymptomEndpoint::of_container(graph, container);
        }
        SymptomEndpoint::at_address_of_host(cluster.hosts().map(|(_, host)| &*host.graph), graph, address)
            .unwrap_or_else(|| past_use::outside(&past_use::names_of(graph, ip, self.netns), ip))
    }

    /// The container with this name in a network of the client, even if it does not run.
    fn neighbour_called(&self, name: &str, graph: &HostGraph) -> SymptomEndpoint {
        let own = self.client.container.as_ref().and_then(|id| graph.containers.get(id));
        let is_it = |it: &&Container| {
            (it.name == name || Workload::of(it).name == name)
                && own.is_some_and(|own| own.networks.keys().any(|network| it.networks.contains_key(network)))
        };
        let container = graph.containers.values().map(AsRef::as_ref).find(is_it);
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

/// The workload of a client. `None` if it is unknown, a peer or a kubelet.
pub(super) fn party(graph: &HostGraph, client: FlowOwner, netns: Netns) -> Option<SymptomEndpoint> {
    if let FlowOwner::Process(id) = client
        && let Some(process) = graph.processes.get(&id)
    {
        return (!process.is_peer() && !process.is_kubelet()).then(|| SymptomEndpoint::of_process(graph, process));
    }
    if graph.host.netns == Some(netns) {
        return Some(SymptomEndpoint::of_host(graph));
    }
    let is_of_sandbox = |process| graph.container_of(process).is_some_and(|it| is_sandbox(it));
    let oldest = graph
        .processes
        .values()
        .filter(|it| it.netns == Some(netns))
        .min_by_key(|it| (is_of_sandbox(it), it.id.start))?;
    Some(SymptomEndpoint::of_process(graph, oldest))
}
