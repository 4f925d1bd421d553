//! Finds the requests that fail more often, or take longer, than they used to.
//!
//! The host of a server judges the requests of each client to each port. It compares each replica with the past of the whole workload, so
//! the past survives a redeployment, and a long poll is compared only with itself. Without a past, it compares with the other replicas.
//! The host of a client does the same, which also covers the network, and servers without figures.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::time::Duration;

use topology::Timing;
use topology::cluster::HostEntry;
use topology::model::fact::{Degradation, Direction, FlowOwner, Process, SymptomEndpoint, SymptomKind, Worse};
use topology::model::graph::HostGraph;
use topology::model::metrics::{RequestCounts, RequestProtocol};
use topology::model::signal::Signal;
use topology::{Cluster, HostId};

use super::{INTERVAL, Moment, Serials, Verdict, failing_edges, past_use};

/// The requests of this time are compared with the earlier ones.
const WINDOW: Duration = Duration::from_secs(30);

/// The window grows up to this time, while it has fewer than this number of requests.
const WINDOW_MAX: Duration = Duration::from_mins(3);
const WINDOW_REQUESTS: u64 = 2 * BAD_MIN;

/// A server whose own calls are bad is blamed this much later, and a client waits half as long. So the cause is named before its effects.
const HOLD_OF_EFFECT: Duration = Duration::from_secs(8);

/// A symptom ends after this time with some requests, if all of them are good.
const RECOVERY: Duration = Duration::from_secs(8);

/// Number of requests that make a past, and number of bad ones that make a symptom.
const PAST_MIN: u64 = 40;
const BAD_MIN: u64 = 5;

/// From these percentages of bad requests on, a change is gross, or is a symptom.
const GROSS_PERCENT: u64 = 30;
const NOTABLE_PERCENT: u64 = 5;

/// A request is slow if it takes five times as long as 95 % of the usual ones, and at least this many microseconds longer.
const SLOWER_MICROS: u64 = 250_000;

/// The timeout of a long poll is at least this many microseconds.
const POLL_MICROS: u64 = 5_000_000;

/// The weight of the past is halved after this time.
const HALF_LIFE: Duration = Duration::from_mins(30);

/// A call without requests is forgotten after this time. A longer latency is the usual one after this time.
const FORGOTTEN: Duration = Duration::from_hours(6);

/// The same for a call that has too few requests for a past.
const RARE_FORGOTTEN: Duration = Duration::from_mins(5);

/// The source reports a pause, or new requests, within this time.
const PAUSE: Duration = Duration::from_secs(5);

/// Maximum number of calls.
const CALLS_MAX: usize = 4096;

/// The requests of one client to one port of one server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CallKey {
    /// The name of the workload of this host.
    own: String,
    direction: Direction,
    /// The name of the other end. Empty for clients outside the cluster.
    other: String,
    port: u16,
}

#[derive(Debug, Default)]
struct Call {
    past: Usual,
    /// The host of the other end of the last request.
    other_host: Option<HostId>,
    /// Whether the client may be the consumer of a queue, which waits on purpose. Only its effects can make such a call critical.
    may_poll: bool,
    /// Whether the protocol has no long polls.
    never_polls: bool,
    halved_at: Duration,
    used_at: Duration,
    replicas: BTreeMap<SymptomEndpoint, Replica>,
}

/// Requests without trouble, and the time that they cover.
#[derive(Clone, Debug, Default)]
struct Usual {
    counts: RequestCounts,
    time: Duration,
}

#[derive(Debug, Default)]
struct Replica {
    /// The oldest are first.
    recent: VecDeque<(Moment, RequestCounts)>,
    trouble: Option<Trouble>,
    /// The time of its first request, or of the first one after a pause.
    began_at: Duration,
}

#[derive(Debug)]
struct Trouble {
    since: Moment,
    /// With its serial.
    verdict: Option<(u32, Finding)>,
    /// In the last round.
    level: Level,
    /// Since then, the level differs from that of the verdict.
    differs_since: Option<Moment>,
}

/// A difference between the recent requests and the usual ones.
#[derive(Clone, Copy, Debug)]
struct Finding {
    level: Level,
    /// See [`Degradation::makes_wait`].
    makes_wait: bool,
    worse: Worse,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    Notable,
    /// The change is gross, but long polls that have become idle would look the same.
    MayBeIdle,
    Gross,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    timing: Timing,
    calls: BTreeMap<CallKey, Call>,
    /// Until then, missing requests mean nothing, because the source samples.
    paused_until: Duration,
}

impl Requests {
    pub(super) fn new(timing: Timing) -> Self {
        Self { timing, ..Self::default() }
    }

    pub(super) fn round(
        &mut self,
        now: Moment,
        (cluster, host): (&Cluster, &HostEntry),
        signals: Vec<Signal>,
        serials: &mut Serials,
    ) -> Vec<Verdict> {
        let is_new = |signal: &Signal| *signal != Signal::RequestsPaused;
        if !signals.iter().all(is_new) {
            self.paused_until = now.uptime + PAUSE;
        }
        let is_paused = now.uptime < self.paused_until && !signals.iter().any(is_new);
        self.take(now, cluster, host, signals);
        let kept = |call: &Call| if call.past.counts.requests() < PAST_MIN { RARE_FORGOTTEN } else { FORGOTTEN };
        self.calls.retain(|_, call| now.uptime - call.used_at < kept(call));
        let has_trouble = |call: &Call| call.replicas.values().any(|replica| replica.trouble.is_some());
        let calling = self.calls.iter().filter(|(key, call)| key.direction == Direction::Outgoing && has_trouble(call));
        let effects: HashSet<String> = calling.map(|(key, _)| key.own.clone()).collect();
        let is_good =
            |(party, replica): (&SymptomEndpoint, &Replica)| replica.trouble.is_none() && !is_gone(party, &host.graph);
        let mut verdicts = Vec::new();
        for (key, call) in &mut self.calls {
            let is_server = key.direction == Direction::Incoming;
            let (client, server) = if is_server { (&key.other, &key.own) } else { (&key.own, &key.other) };
            let halves = if effects.contains(server) { 2 } else { u32::from(!is_server) };
            let hold = self.timing.requests_hold + HOLD_OF_EFFECT * halves / 2;
            if !is_paused {
                call.judge(now.uptime, hold, &host.graph, serials);
            }
            for (party, replica) in &call.replicas {
                let Some(Trouble { since, verdict: Some((serial, finding)), .. }) = replica.trouble else {
                    continue;
                };
                let server = (!is_server).then(|| SymptomEndpoint {
                    host: call.other_host.clone(),
                    ..SymptomEndpoint::outside(server.clone())
                });
                let is_severe = finding.level == Level::Gross && !call.may_poll;
                let has_good_replica = is_server && !is_gone(party, &host.graph) && call.replicas.iter().any(is_good);
                let is_from_start = since.uptime.saturating_sub(replica.began_at) < RECOVERY;
                let degradation = Degradation {
                    client: client.clone(),
                    server,
                    port: key.port,
                    is_severe,
                    makes_wait: finding.makes_wait,
                    is_from_start,
                    has_good_replica,
                    worse: finding.worse,
                };
                verdicts.push(Verdict {
                    subject: party.clone(),
                    kind: SymptomKind::Degraded(degradation.into()),
                    since,
                    serial,
                });
            }
        }
        verdicts
    }

    pub(super) fn is_full(&self) -> bool {
        self.calls.len() >= CALLS_MAX
    }

    fn take(&mut self, now: Moment, cluster: &Cluster, host: &HostEntry, signals: Vec<Signal>) {
        let edges: HashMap<u32, _> =
            host.edges.values().filter(|_| !signals.is_empty()).map(|it| (it.serial, it)).collect();
        for signal in signals {
            let Signal::Requests { owner, netns, direction, port, protocol, flow, counts } = signal else { continue };
            // The server behind a port forwarder has the same requests.
            let process = if let FlowOwner::Process(id) = owner { host.graph.processes.get(&id) } else { None };
            if process.is_some_and(|it| Process::is_forwarder(&it.name)) {
                continue;
            }
            let Some(own) = failing_edges::party(&host.graph, owner, netns) else { continue };
            let edge = flow.and_then(|serial| edges.get(&serial));
            let other = match (direction, edge) {
                (Direction::Incoming, Some(edge)) if past_use::is_kubelet(&edge.client) => continue,
                (Direction::Incoming, edge) => edge.and_then(|it| past_use::party(cluster, &it.client)),
                (Direction::Outgoing, None) => continue,
                (Direction::Outgoing, Some(edge)) => past_use::party(cluster, &edge.server).or_else(|| {
                    Some(past_use::outside(&past_use::names_of(&host.graph, edge.flow.remote, netns), edge.flow.remote))
                }),
            };
            // The past belongs to the workload, on whichever host it runs.
            let (other_host, other) = other.map_or_else(Default::default, |it| (it.host, it.name));
            let key = CallKey { own: own.name.clone(), direction, other, port };
            if !self.is_full() || self.calls.contains_key(&key) {
                let call = self.calls.entry(key).or_insert_with(|| Call { halved_at: now.uptime, ..Call::default() });
                let is_outside = direction == Direction::Outgoing && other_host.is_none();
                call.may_poll = protocol == RequestProtocol::Other || protocol == RequestProtocol::Tls && is_outside;
                call.never_polls =
                    matches!(protocol, RequestProtocol::Postgres | RequestProtocol::Mysql | RequestProtocol::Dns);
                (call.used_at, call.other_host) = (now.uptime, other_host);
                let new = || Replica { began_at: now.uptime, ..Replica::default() };
                call.replicas.entry(own).or_insert_with(new).recent.push_back((now, counts));
            }
        }
    }
}

impl Call {
    fn judge(&mut self, now: Duration, hold: Duration, graph: &HostGraph, serials: &mut Serials) {
        if now - self.halved_at >= HALF_LIFE && self.past.counts.requests() >= 4 * PAST_MIN {
            self.past.counts.halve();
            self.past.time /= 2;
            self.halved_at = now;
        }
        let mut has_grown = false;
        let sums: Vec<RequestCounts> =
            self.replicas.values().map(|it| sum(it.recent.iter().map(|(_, it)| it))).collect();
        for (position, (party, replica)) in self.replicas.iter_mut().enumerate() {
            let others = || sum(sums.iter().enumerate().filter(|(at, _)| *at != position).map(|(_, it)| it));
            let usual = if self.past.counts.requests() >= PAST_MIN {
                self.past.clone()
            } else {
                Usual { counts: others(), time: WINDOW }
            };
            let polls_max = if self.never_polls { 0 } else { usual.idle_polls_max(sums.len()) };
            replica.judge(now, &sums[position], (&usual, polls_max), hold, serials);
            let window_max = if is_gone(party, graph) { WINDOW } else { WINDOW_MAX };
            let mut left = sums[position].requests();
            let mut is_old = |(at, counts): &mut (Moment, RequestCounts)| {
                left = left.saturating_sub(counts.requests());
                now - at.uptime >= if left < WINDOW_REQUESTS { window_max } else { WINDOW }
            };
            // The past has only requests without trouble.
            while let Some((_, counts)) = replica.recent.pop_front_if(&mut is_old) {
                let is_new_usual = |it: &Trouble| now - it.since.uptime >= FORGOTTEN && counts.failures() == 0;
                if replica.trouble.as_ref().is_none_or(is_new_usual) {
                    self.past.counts.add(&counts);
                    has_grown = true;
                }
            }
        }
        self.past.time += INTERVAL * u32::from(has_grown);
        self.replicas.retain(|_, replica| !replica.recent.is_empty());
    }
}

impl Usual {
    /// Maximum number of idle long polls that one of the replicas gets in a window. The client of a long poll waits for each request,
    /// so fast requests become much fewer when it is idle. The requests to a server that hangs often keep coming.
    fn idle_polls_max(&self, replicas: usize) -> u64 {
        if self.counts.latency.percentile(95).is_none_or(|most| most > POLL_MICROS / 5) {
            return u64::MAX;
        }
        let usual = self.counts.requests() * WINDOW.as_secs() / self.time.as_secs().max(1) / replicas as u64;
        // A worker with long jobs polls more often when it is idle, but less than once a second.
        (usual * GROSS_PERCENT / 100).max(WINDOW.as_secs())
    }
}

impl Replica {
    fn judge(
        &mut self,
        now: Duration,
        recent: &RequestCounts,
        (usual, polls_max): (&Usual, u64),
        hold: Duration,
        serials: &mut Serials,
    ) {
        let window = self.recent.front().map_or(WINDOW, |(at, _)| WINDOW.max(now - at.uptime));
        let found = compare(recent, window, usual, polls_max).filter(|_| usual.counts.requests() >= PAST_MIN);
        let last = sum(self.recent.iter().filter(|(at, _)| now - at.uptime < RECOVERY).map(|(_, it)| it));
        let bad = |counts: &RequestCounts, worse| match worse {
            Worse::Errors(..) => counts.failures(),
            Worse::Latency(..) => slow(counts, usual),
        };
        let has_recovered =
            |it: &Finding| it.level != Level::Notable && last.requests() >= BAD_MIN && bad(&last, it.worse) == 0;
        let Some(found @ Finding { worse, .. }) = found.filter(|found| !has_recovered(found)) else {
            if self.trouble.take().is_some() {
                self.recent.clear();
            }
            return;
        };
        let percent = if found.level == Level::Notable { NOTABLE_PERCENT } else { GROSS_PERCENT };
        let is_bad = |counts: &RequestCounts| bad(counts, worse) * 100 >= (counts.requests() * percent).max(1);
        let mut bad_rounds = self.recent.iter().filter(|(_, counts)| is_bad(counts)).map(|(at, _)| *at);
        let Some(first) = bad_rounds.next() else { return };
        let last = bad_rounds.next_back().unwrap_or(first);
        let Trouble { since, verdict, level, differs_since } = self.trouble.get_or_insert(Trouble {
            since: first,
            verdict: None,
            level: Level::Notable,
            differs_since: Some(first),
        });
        match (std::mem::replace(level, found.level), found.level) {
            (old, new) if old == new => {}
            (Level::Notable, _) => *differs_since = Some(first),
            // A rate near the limit of polls must not delay the first verdict for ever.
            (_, Level::MayBeIdle | Level::Gross) if verdict.is_none() => {}
            _ => *differs_since = Some(last),
        }
        differs_since.take_if(|_| verdict.is_some_and(|(_, it)| it.level == found.level));
        if let Some(began) = differs_since.take_if(|began| last.uptime.saturating_sub(began.uptime) >= hold) {
            (*since, *verdict) = (began, Some((serials.next(), found)));
        }
    }
}

fn is_gone(replica: &SymptomEndpoint, graph: &HostGraph) -> bool {
    replica.container.as_ref().is_some_and(|id| graph.containers.get(id).is_none_or(|it| !it.state.is_running()))
}

fn sum<'a>(all: impl Iterator<Item = &'a RequestCounts>) -> RequestCounts {
    let mut sum = RequestCounts::default();
    all.for_each(|counts| sum.add(counts));
    sum
}

/// Number of requests that are much slower than the usual ones.
fn slow(counts: &RequestCounts, usual: &Usual) -> u64 {
    usual
        .counts
        .latency
        .percentile(95)
        .map_or(0, |most| counts.latency.count_from((5 * most).max(most + SLOWER_MICROS)))
}

/// Finds the figure that is worse than usual. Up to `polls_max` bad requests can be idle long polls.
fn compare(recent: &RequestCounts, window: Duration, usual: &Usual, polls_max: u64) -> Option<Finding> {
    let percent = |count: u64, of: &RequestCounts| count * 100 / of.requests().max(1);
    let (errors, usual_errors) = (percent(recent.failures(), recent), percent(usual.counts.failures(), &usual.counts));
    let has_errors =
        |more| recent.failures() >= BAD_MIN && errors >= usual_errors + more && errors >= (2 * usual_errors).min(95);
    // The share of long polls rises when the other requests become fewer, but their rate does not.
    let usual_slow = slow(&usual.counts, usual) * window.as_secs() / usual.time.as_secs().max(1);
    let slow = slow(recent, usual);
    let by_errors = Worse::Errors(errors as u8, usual_errors as u8);
    let waits = slow + u64::from(recent.unanswered);
    let gross = |has_timed_out: bool| if has_timed_out && waits <= polls_max { Level::MayBeIdle } else { Level::Gross };
    let (level, worse) = if has_errors(GROSS_PERCENT) {
        (gross(recent.unanswered > recent.server_errors), by_errors)
    } else if slow >= BAD_MIN.max(2 * usual_slow) && percent(slow, recent) >= GROSS_PERCENT {
        let most = recent.latency.percentile(95)?;
        (gross(most >= POLL_MICROS), Worse::Latency(most, usual.counts.latency.percentile(95)?))
    } else {
        has_errors(NOTABLE_PERCENT).then_some((Level::Notable, by_errors))?
    };
    Some(Finding { level, makes_wait: percent(waits, recent) >= GROSS_PERCENT, worse })
}
