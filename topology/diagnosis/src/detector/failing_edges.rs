//! Finds the destinations at which a client keeps failing.
//!
//! A *streak* begins with a failure, and its [`Evidence`] decides when it is a symptom and when it ends. The key of a streak is the workload
//! of the client, so the streak survives a restart or a replacement of the client.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::net::SocketAddr;
use std::time::Duration;

use topology::cluster::HostEntry;
use topology::model::fact::{ChangeAction, Container, FailingEdge, Failure, SymptomEndpoint, SymptomKind};
use topology::model::graph::HostGraph;
use topology::model::signal::{Destination, Signal};
use topology::model::workload::Workload;
use topology::{Cluster, Netns};

use super::evidence::{Evidence, Outcome};
use super::exchanges::Exchange;
use super::past_use::{self, PastUse};
use super::round::{BadSignal, RECENT, Round, Serials, Stage};
use crate::closeness::TOGETHER_MS;
use crate::{Moment, endpoint};

/// Maximum number of streaks of a client towards addresses that have not worked, and also towards names. A port scan fills only these.
const UNKNOWN_PER_CLIENT_MAX: usize = 32;

/// Maximum number of streaks.
const STREAKS_MAX: usize = 2048;

/// A round is good if there are more than this many successes for each failure.
const SUCCESSES_PER_FAILURE_MAX: u64 = 4;

#[derive(Debug)]
struct Streak {
    /// The replica that has failed first, and the one that has failed last.
    client: SymptomEndpoint,
    last_client: SymptomEndpoint,
    netns: Netns,
    failure: Failure,
    evidence: Evidence,
    /// The attempts of this round.
    failures: u64,
    successes: u64,
    /// Whether its last attempt has succeeded.
    is_connected: bool,
    /// The longest time between two failures.
    longest_pause: Duration,
    published: Option<(Stage, FailingEdge)>,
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
        exchanges: &[Exchange<'_>],
        past: &PastUse,
        serials: &mut Serials,
    ) -> Vec<BadSignal> {
        self.take(round, signals, past);
        let mut verdicts = Vec::new();
        for streaks in self.streaks.values_mut() {
            streaks.retain(|destination, streak| {
                streak.end_round(round, destination, past);
                !streak.evidence.is_over() && !streak.is_outdated(round, exchanges, past)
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
        for attempts in all.iter_mut().filter(|attempts| attempts.finds_no_listing(past)) {
            attempts.failure = None;
        }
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
                streak.add(&attempts);
                continue;
            }
            let Some(failure) = attempts.failure.filter(|_| room > 0) else {
                continue;
            };
            let has_worked = matches!(attempts.destination, Destination::Address(address)
                if past.server_at(&past_use::dialled(graph, &attempts.client, attempts.netns, address)).is_some());
            let alike = streaks.iter().filter(|(other, _)| discriminant(*other) == discriminant(&attempts.destination));
            if !has_worked && alike.clone().count() >= UNKNOWN_PER_CLIENT_MAX {
                // The streaks of a scan have one round each, and give way to later ones.
                let single = alike.filter(|(_, streak)| streak.longest_pause.is_zero() && streak.failures == 0);
                let Some(oldest) = single.min_by_key(|(_, streak)| streak.evidence.bad_at).map(|(key, _)| key.clone())
                else {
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

impl Attempts {
    /// NXDOMAIN is the good response of a DNS blocklist.
    fn finds_no_listing(&self, past: &PastUse) -> bool {
        let Destination::Name(name) = &self.destination else { return false };
        self.failure == Some(Failure::NoSuchName)
            && is_query_of_list(name)
            && past.server_called(&self.client.name, name).is_none()
    }
}

/// Mail servers put an address or a domain before the name of a list (RFC 5782, section 2). Lists of domains have names such as
/// `dbl.spamhaus.org`, `multi.uribl.com` and `dwl.dnswl.org`.
fn is_query_of_list(name: &str) -> bool {
    const NIBBLES_OF_IPV6: usize = 32;
    let labels = Vec::from_iter(name.split('.'));
    labels.len() > 4
        && (labels.len() > NIBBLES_OF_IPV6
            || labels[..4].iter().all(|label| label.parse::<u8>().is_ok())
            || labels[2..].iter().any(|label| label.ends_with("bl") || label.ends_with("wl")))
}

impl Streak {
    fn new(client: SymptomEndpoint, netns: Netns, failure: Failure, count: u64, now: Moment) -> Self {
        Self {
            last_client: client.clone(),
            client,
            netns,
            failure,
            evidence: Evidence::new(now, 0.0),
            failures: count,
            successes: 0,
            is_connected: false,
            longest_pause: Duration::ZERO,
            published: None,
        }
    }

    fn add(&mut self, attempts: &Attempts) {
        self.is_connected = attempts.failure.is_none();
        let Some(failure) = attempts.failure else {
            self.successes = self.successes.saturating_add(attempts.count);
            return;
        };
        self.failures = self.failures.saturating_add(attempts.count);
        self.last_client.clone_from(&attempts.client);
        // A symptom keeps its first form. Otherwise it would change with each replica that fails.
        if self.published.is_none() {
            self.client = attempts.client.clone();
            self.failure = failure;
        }
    }

    /// A client that has connected needs no further attempts, so its silence is good. After a failure, silence says nothing.
    fn end_round(&mut self, round: Round<'_>, destination: &Destination, past: &PastUse) {
        let failures = std::mem::take(&mut self.failures);
        let successes = std::mem::take(&mut self.successes);
        let has_failed = failures > 0 && successes <= failures.saturating_mul(SUCCESSES_PER_FAILURE_MAX);
        let has_other_way = self.has_other_way(round, destination, past, has_failed);
        if has_failed && !has_other_way {
            self.longest_pause = self.longest_pause.max(round.now.uptime - self.evidence.bad_at);
            self.evidence.observe(round, Outcome::Bad);
        } else if self.is_connected || has_other_way {
            self.evidence.observe(round, Outcome::Good);
        }
    }

    /// Whether the client reaches its server, although no attempt at this destination shows it.
    fn has_other_way(&self, round: Round<'_>, destination: &Destination, past: &PastUse, has_failed: bool) -> bool {
        let now = round.now.uptime;
        // The flows from before the first failure still count as open for a while.
        if now - self.evidence.since.uptime < round.timing.flow_fades_after {
            return false;
        }
        let mut in_use = past.used_by(&self.client.name).filter(|(.., at)| *at == now);
        match destination {
            // The client falls back from IPv6 to IPv4, or the other way round.
            Destination::Address(failing) => {
                let known = past.server_at(&(*failing, None));
                in_use.any(|(other, server, _)| {
                    let is_same = known.is_none_or(|known| known.server.name == server.name);
                    is_same && other.port() == failing.port() && other.is_ipv4() != failing.is_ipv4()
                })
            }
            // scope does not see all successful look-ups, but it sees the connections that follow.
            Destination::Name(_) if has_failed => false,
            Destination::Name(name) => past
                .server_called(&self.client.name, name)
                .is_some_and(|known| in_use.any(|(_, server, _)| server.name == known.server.name)),
        }
    }

    fn verdict(
        &mut self,
        round: Round<'_>,
        destination: &Destination,
        past: &PastUse,
        serials: &mut Serials,
    ) -> Option<BadSignal> {
        // A connection that waits for its handshake can still fail for a while after its server has returned.
        let grace = round.timing.signal_hold * if self.is_connected { 2 } else { 1 };
        // After a reboot, all servers start at once, and so more slowly.
        let since = self.evidence.since;
        let hold = round.timing.health_hold;
        let mut changes = round.host.graph.workloads.values().flat_map(|report| &report.changes);
        let is_booting = self.failure == Failure::Refused
            && changes.any(|it| it.action == ChangeAction::Booted && it.at.seconds_until(since.at) < hold.as_secs());
        let stage = self.evidence.stage(if is_booting { hold } else { grace }, serials)?;
        let age = round.now.uptime - since.uptime;
        let old = self.published.take().filter(|(old, _)| discriminant(old) == discriminant(&stage));
        let mut edge = old.map_or_else(|| self.edge(round, destination, past), |(_, edge)| edge);
        if !edge.has_worked && (!edge.lost.is_empty() || age <= RECENT) {
            edge.lost = past.lost_by(&self.client.name, since.uptime);
        }
        edge.is_host_lost |= age <= Duration::from_millis(TOGETHER_MS) && !has_live_host(&edge.server, round.cluster);
        self.published = Some((stage, edge.clone()));
        let is_reported = stage != Stage::Pending || (is_needed(&edge) && !self.is_connected);
        let kind = SymptomKind::Failing(Box::new(edge));
        is_reported.then(|| BadSignal {
            subject: self.client.clone(),
            kind,
            since,
            last_bad: self.evidence.last_bad(),
            stage,
            is_outage: false,
        })
    }

    /// Whether the failures say nothing about the present. The client has given up or was replaced, or the server has returned with its
    /// host, has started since the last failure, or works at another address. A client with a long backoff notices this only much later.
    fn is_outdated(&self, round: Round<'_>, exchanges: &[Exchange<'_>], past: &PastUse) -> bool {
        let Round { now, cluster, timing, .. } = round;
        let edge = self.published.as_ref().map(|(_, edge)| edge);
        let silence = now.uptime - self.evidence.bad_at;
        if silence > RECENT || edge.is_some_and(|edge| edge.is_host_lost && has_live_host(&edge.server, cluster)) {
            return true;
        }
        let is_overdue = silence > (3 * self.longest_pause).max(timing.burst);
        // A client whose old connections work again makes no new ones.
        let responds = |server: &SymptomEndpoint| {
            exchanges
                .iter()
                .any(|it| it.own == self.last_client && it.other.as_ref() == Some(server) && it.counts.responses > 0)
        };
        if is_overdue
            && edge.is_some_and(|edge| {
                !is_needed(edge)
                    || (edge.failure == Failure::TimedOut && responds(&edge.server))
                    || !round.has_run_since(&self.last_client, self.evidence.bad_at)
            })
        {
            return true;
        }
        let Some(FailingEdge { server, destination, has_worked: true, .. }) = edge.filter(|_| silence >= timing.burst)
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
            || (silence > self.longest_pause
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
        let server_host = known.map_or_default(|known| known.host_name.clone());
        FailingEdge {
            failure: self.failure,
            destination,
            server,
            server_host,
            is_host_lost: false,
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

/// Whether a destination has worked, or has taken the place of one that did.
fn is_needed(edge: &FailingEdge) -> bool {
    edge.has_worked || !edge.lost.is_empty()
}

/// True for a server outside the cluster too.
pub(super) fn has_live_host(server: &SymptomEndpoint, cluster: &Cluster) -> bool {
    server.host.as_ref().is_none_or(|host| cluster.host(host).is_some_and(|host| host.life.is_live()))
}
