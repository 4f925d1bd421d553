//! Finds the requests that fail more often, or take longer, than they used to.
//!
//! The host of a server evaluates the requests of each client to each port. It compares each replica with the past of the whole workload, so
//! the past survives a redeployment, and a long poll is compared only with itself. Without a past, it compares with the other replicas.
//! The host of a client does the same, which also covers the network, and servers without metrics.
//!
//! Each round with requests is one observation for the [`Evidence`] of each impact and level.

mod baseline;
mod comparison;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::model::fact::{ChangeDetail, Degradation, Direction, SymptomEndpoint, SymptomKind};
use topology::model::metrics::{RequestCounts, RequestProtocol};

use super::changes::Changes;
use super::evidence::{Evidence, Outcome};
use super::exchanges::Exchange;
use super::round::{BadSignal, INTERVAL, LastBad, PAST_KEPT, RECENT, Round, STABLE, Serials, Stage};
use baseline::{Impact, Period, WINDOW};
use comparison::{Comparison, Deviation, Level};

/// Number of rounds in [`WINDOW`].
const WINDOW_ROUNDS: usize = (WINDOW.as_secs() / INTERVAL.as_secs()) as usize;

/// A replica without requests is forgotten after this time. A longer latency is the usual one after this time.
const FORGOTTEN: Duration = Duration::from_hours(6);

/// Maximum number of calls. Then those that have been idle for [`RECENT`] make room.
const CALLS_MAX: usize = 4096;

/// Requests have multiplied if a burst has this many times those of the peak so far, and at least this number.
const SPIKE_FACTOR: f64 = 5.0;
const SPIKE_MIN: f64 = 50.0;

/// A peak halves in this time. So a nightly job is news only once.
const PEAK_HALVED: Duration = Duration::from_hours(24);

/// The usual requests of a host, in the form in which they outlast a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct RequestBaselines(Vec<(CallKey, Period)>);

/// The requests of one client to one port of one server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
    past: Period,
    /// The rounds since the first open trouble. They join the past if it turns out to be chance.
    undecided: Period,
    /// Whether the earlier calls of its client have worked, so that errors are unusual even without a past.
    is_expected_to_work: bool,
    /// The other end and the protocol of the last request.
    other: Option<SymptomEndpoint>,
    protocol: RequestProtocol,
    used_at: Duration,
    replicas: BTreeMap<SymptomEndpoint, Replica>,
    /// The requests of this burst, and the most of an earlier one.
    load: f64,
    peak: f64,
}

#[derive(Debug, Default)]
struct Replica {
    /// The last rounds with requests. The oldest is first.
    recent: VecDeque<(Duration, RequestCounts)>,
    /// The most important one is first.
    troubles: BTreeMap<(Level, Impact), Trouble>,
    /// The time of its first request.
    began_at: Duration,
    /// The time of its slowest response. Unlike the past of its call, it also grows during a symptom.
    slowest_micros: u64,
}

/// An impact of at least some level.
#[derive(Debug)]
struct Trouble {
    evidence: Evidence,
    deviation: Deviation,
    /// The deviation is published again only with a new stage, so that the fact seldom changes.
    published: Option<(Stage, Deviation)>,
}

/// The result of checking the newest requests of a replica for one kind of impact.
struct Observation {
    impact: Impact,
    /// `None` if the round is good.
    deviation: Option<Deviation>,
    /// The usual share of bad rounds.
    chance: f64,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    calls: BTreeMap<CallKey, Call>,
    burst_began_at: Duration,
}

impl Requests {
    pub(super) fn restore(&mut self, RequestBaselines(usual): RequestBaselines) {
        self.calls.extend(usual.into_iter().take(CALLS_MAX).map(|(key, past)| (key, Call { past, ..Call::default() })));
    }

    pub(super) fn usual(&self) -> RequestBaselines {
        RequestBaselines(self.calls.iter().map(|(key, call)| (key.clone(), call.past.clone())).collect())
    }

    pub(super) fn round(
        &mut self,
        round: Round<'_>,
        exchanges: &[Exchange<'_>],
        serials: &mut Serials,
    ) -> Vec<BadSignal> {
        let now = round.now.uptime;
        exchanges.iter().for_each(|exchange| self.take(exchange, now));
        let kept = if self.is_full() { RECENT } else { PAST_KEPT };
        self.calls.retain(|_, call| now - call.used_at < kept || call.troubles().next().is_some());
        self.calls.values_mut().for_each(|call| call.evaluate(round));
        self.forget_unknown_clients(now);
        self.calls.iter_mut().flat_map(|(key, call)| call.verdicts(key, round, serials)).collect()
    }

    /// Notes the servers that have got a new client, or one whose requests have multiplied, as with a bot.
    pub(super) fn note_load(&mut self, Round { now, timing, .. }: Round<'_>, changes: &mut Changes) {
        if now.since(self.burst_began_at) < timing.burst {
            return;
        }
        self.burst_began_at = now.uptime;
        let is_served = |key: &CallKey| key.direction == Direction::Incoming && key.own != key.other;
        let mut served = Vec::from_iter(self.calls.iter_mut().filter(|(key, _)| is_served(key)));
        for calls in served.chunk_by_mut(|(one, _), (next, _)| one.own == next.own) {
            let all: f64 = calls.iter().map(|(_, call)| call.peak).sum();
            let is_known = all > 0.0 && now.uptime >= STABLE && calls.iter().any(|(_, call)| call.past.time >= STABLE);
            let old = calls.iter().filter(|(_, call)| call.peak > 0.0 || call.past.time >= STABLE);
            let mut clients = BTreeSet::from_iter(old.map(|(key, _)| *key).map(|key| &key.other));
            for (key, call) in calls {
                let client = if key.other.is_empty() { "outside" } else { &key.other };
                let rate = call.load / timing.burst.as_secs_f64();
                // Requests whose client is unknown look like those from outside, or from its host. Everybody calls DNS now and then.
                let is_new = rate > 0.0
                    && key.other.contains('/')
                    && call.protocol != RequestProtocol::Dns
                    && clients.insert(&key.other);
                let has_multiplied = call.load >= (SPIKE_FACTOR * call.peak).max(all).max(SPIKE_MIN);
                if let Some(server) = call.replicas.keys().next().filter(|_| is_known && (is_new || has_multiplied)) {
                    let client = client.to_owned();
                    let detail = if is_new {
                        ChangeDetail::NewClient(client)
                    } else {
                        ChangeDetail::RequestSpike { client, rate: rate.round() as u32 }
                    };
                    changes.note(server.clone(), now.at, detail);
                }
                let decay = 0.5_f64.powf(timing.burst.div_duration_f64(PEAK_HALVED));
                call.peak = std::mem::take(&mut call.load).max(call.peak * decay);
            }
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.calls.len() >= CALLS_MAX
    }

    /// The client of a short or masqueraded connection is often unknown, or known only by its host. Its later requests can have another name.
    fn forget_unknown_clients(&mut self, now: Duration) {
        let (bad, good): (Vec<_>, Vec<_>) =
            self.calls.iter_mut().partition(|(_, call)| call.troubles().next().is_some());
        for (key, call) in
            bad.into_iter().filter(|(key, _)| key.direction == Direction::Incoming && !key.other.contains('/'))
        {
            let mut others =
                good.iter().filter(|(it, _)| (&it.own, it.direction, it.port) == (&key.own, key.direction, key.port));
            if others.any(|(_, other)| other.used_at >= call.used_at + WINDOW) {
                call.replicas.retain(|_, replica| !replica.has_stopped_failing(now));
            }
        }
    }

    fn take(&mut self, exchange: &Exchange<'_>, now: Duration) {
        let Exchange { own, direction, other, port, protocol, counts, .. } = exchange;
        // The past belongs to the workload, on whichever host it runs.
        let other_name = other.as_ref().map_or_default(|other| other.name.clone());
        let key = CallKey { own: own.name.clone(), direction: *direction, other: other_name, port: *port };
        let is_new = !self.calls.contains_key(&key);
        if is_new && self.is_full() {
            return;
        }
        let is_expected_to_work = is_new && protocol.has_status() && self.has_client_worked(&key);
        let call = self.calls.entry(key).or_insert_with(|| Call { is_expected_to_work, ..Call::default() });
        call.protocol = *protocol;
        call.used_at = now;
        call.load += counts.requests() as f64;
        call.other.clone_from(other);
        let replica =
            call.replicas.entry(own.clone()).or_insert_with(|| Replica { began_at: now, ..Replica::default() });
        replica.take(counts, now);
    }

    /// Whether the client of a call is on this host, and its other calls have a past in which they have mostly succeeded.
    fn has_client_worked(&self, new: &CallKey) -> bool {
        let first = CallKey { other: String::new(), port: 0, ..new.clone() };
        let calls =
            self.calls.range(first..).take_while(|(key, _)| key.own == new.own && key.direction == new.direction);
        let mut pasts = calls.map(|(_, call)| &call.past).filter(|past| past.shows(Impact::Slow)).peekable();
        new.direction == Direction::Outgoing
            && pasts.peek().is_some()
            && pasts.all(|past| past.chance_of(Impact::Errors) < 0.5)
    }
}

impl Call {
    fn evaluate(&mut self, round: Round<'_>) {
        let now = round.now.uptime;
        let observe_all = |replica| Impact::ALL.map(|impact| self.observe(replica, impact, now));
        let observations: Vec<_> = self.replicas.values().map(observe_all).collect();
        let confirmed = self.troubles().map(|trouble| &trouble.evidence).filter(|evidence| evidence.is_confirmed());
        let symptom_since = confirmed.map(|evidence| evidence.since.uptime).min();

        self.undecided.time += INTERVAL;
        for (replica, observations) in self.replicas.values_mut().zip(observations) {
            if let Some(counts) = replica.counts_at(now) {
                self.undecided.add_round(counts);
            }
            for observation in observations.into_iter().flatten() {
                if observation.deviation.is_some() {
                    *self.undecided.bad_rounds.entry(observation.impact).or_default() += 1;
                }
                replica.follow(round, &observation);
            }
            replica.troubles.retain(|_, trouble| {
                trouble.evidence.observe_visit(round, None);
                !trouble.evidence.is_over()
            });
        }
        self.forget_outdated(round);

        if symptom_since.is_some() || self.troubles().next().is_none() {
            let rounds = std::mem::take(&mut self.undecided);
            if symptom_since.is_none_or(|since| now - since >= FORGOTTEN && rounds.counts.failures() == 0) {
                self.past.append(rounds);
            }
        }
    }

    /// `None` if the round says nothing about this impact.
    fn observe(&self, replica: &Replica, impact: Impact, now: Duration) -> Option<Observation> {
        let good = Observation { impact, deviation: None, chance: 0.0 };
        let Some(newest) = replica.counts_at(now).filter(|counts| impact.exposed(counts) > 0) else {
            // A request that waits is counted in each round.
            return (impact == Impact::Waiting).then_some(good);
        };
        let of_others;
        let usual = if self.past.shows(impact) || (impact == Impact::Errors && self.is_expected_to_work) {
            &self.past
        } else {
            let others = self.replicas.values().filter(|other| !std::ptr::eq(*other, replica));
            of_others = period_of(others, Duration::ZERO, WINDOW);
            if !of_others.shows(impact) {
                return Some(good);
            }
            &of_others
        };
        if usual.bad(impact, newest) == 0 {
            return Some(good);
        }
        let since =
            replica.troubles.get(&(Level::Notable, impact)).map_or(now, |trouble| trouble.evidence.since.uptime);
        let from = since.max(replica.recent.front()?.0);
        let time = now - from + usual.pause().max(INTERVAL);
        let comparison = Comparison {
            impact,
            newest,
            recent: period_of([replica], from, time),
            of_all_replicas: period_of(self.replicas.values(), from, time),
            usual,
            slowest_micros: replica.slowest_micros,
            protocol: self.protocol,
        };
        // After a repair, the window is still bad, and a busy server still has its usual errors.
        let is_typical = usual.share(impact, newest) >= usual.share(impact, &comparison.recent.counts) / 3.0;
        Some(Observation {
            impact,
            deviation: comparison.deviation().filter(|_| is_typical),
            chance: usual.chance_of(impact),
        })
    }

    /// Silence is no recovery. But old requests say nothing about an end that has stopped or started since, or about a replica
    /// whose work the others have taken over.
    fn forget_outdated(&mut self, round: Round<'_>) {
        let full_windows = self.replicas.values().filter(|replica| replica.recent.len() == WINDOW_ROUNDS);
        let taken_over_at = full_windows.map(|replica| replica.recent[0].0).max().unwrap_or_default();
        self.replicas.retain(|own, replica| {
            let used_at = replica.recent.back().map_or(Duration::ZERO, |(at, _)| *at);
            let is_unchanged = |end| round.has_run_since(end, used_at);
            let silence = round.now.uptime - used_at;
            let is_in_service = silence < FORGOTTEN && used_at >= taken_over_at;
            silence < WINDOW
                || (is_in_service
                    && is_unchanged(own)
                    && (replica.troubles.is_empty() || self.other.iter().all(is_unchanged)))
        });
    }

    fn troubles(&self) -> impl Iterator<Item = &Trouble> {
        self.replicas.values().flat_map(|replica| replica.troubles.values())
    }

    fn verdicts(&mut self, key: &CallKey, round: Round<'_>, serials: &mut Serials) -> Vec<BadSignal> {
        for trouble in self.replicas.values_mut().flat_map(|replica| replica.troubles.values_mut()) {
            // If the requests end now, a brief trouble never recovers, and would take the blame for the next outage.
            let grace = round.timing.requests_hold;
            let stage = trouble.evidence.stage(grace, serials).filter(|_| !trouble.evidence.was_brief(grace));
            if trouble.published.as_ref().map(|(old, _)| *old) != stage {
                trouble.published = stage.map(|stage| (stage, trouble.deviation.clone()));
            }
        }
        self.replicas.iter().filter_map(|(subject, replica)| self.verdict(key, round, subject, replica)).collect()
    }

    fn verdict(
        &self,
        key: &CallKey,
        round: Round<'_>,
        subject: &SymptomEndpoint,
        replica: &Replica,
    ) -> Option<BadSignal> {
        let published = replica.troubles.iter().filter(|(_, trouble)| trouble.published.is_some());
        let (&(level, impact), trouble) = published.min_by_key(|(_, trouble)| !trouble.evidence.is_confirmed())?;
        let (stage, deviation) = trouble.published.clone()?;
        // One impact often turns into another. But impact that was mild for a long time has not been an outage for so long.
        let beginnings = replica.troubles.values().map(|other| other.evidence.since);
        let since = beginnings
            .filter(|since| since.uptime + WINDOW >= trouble.evidence.since.uptime)
            .min_by_key(|since| since.uptime)?;
        let is_server = key.direction == Direction::Incoming;
        // A new program has requests without a container until it becomes a workload. They are not those of another replica.
        let is_good = |(other, replica): (&SymptomEndpoint, &Replica)| {
            replica.troubles.is_empty()
                && replica.recent.back().is_some_and(|(at, _)| *at >= since.uptime)
                && round.runs(other)
        };
        // A new server can return errors by design, as the health check of a standby does. Only their effects make them critical.
        let may_be_usual = self.is_expected_to_work && self.past.rounds == 0;
        let degradation = Degradation {
            client: if is_server { key.other.clone() } else { key.own.clone() },
            server: self
                .other
                .clone()
                .filter(|_| !is_server)
                .map(|server| SymptomEndpoint { container: None, ..server }),
            port: key.port,
            is_severe: level == Level::Gross && !may_be_usual && (!self.may_poll(key) || impact == Impact::Handshakes),
            makes_wait: deviation.makes_wait,
            is_from_start: since.uptime.saturating_sub(replica.began_at) < round.timing.burst,
            has_good_replica: is_server && round.runs(subject) && self.replicas.iter().any(is_good),
            worse: deviation.worse,
            error: deviation.error,
            waiting: deviation.waiting,
            is_sql: matches!(self.protocol, RequestProtocol::Postgres | RequestProtocol::Mysql),
            deadline_micros: deviation.deadline_micros,
        };
        Some(BadSignal {
            subject: subject.clone(),
            kind: SymptomKind::Degraded(degradation.into()),
            since,
            last_bad: replica.last_bad(trouble),
            stage,
            is_outage: false,
        })
    }

    /// Whether the client may be the consumer of a queue, which waits on purpose. Only its effects can make such a call critical.
    fn may_poll(&self, key: &CallKey) -> bool {
        let is_outside =
            key.direction == Direction::Outgoing && self.other.as_ref().is_none_or(|other| other.host.is_none());
        self.protocol == RequestProtocol::Other || (self.protocol == RequestProtocol::Tls && is_outside)
    }
}

impl Replica {
    fn take(&mut self, counts: &RequestCounts, now: Duration) {
        self.slowest_micros = counts.latency.percentile(100).unwrap_or_default().max(self.slowest_micros);
        match self.recent.back_mut() {
            Some((at, sum)) if *at == now => sum.add(counts),
            _ => self.recent.push_back((now, counts.clone())),
        }
        if self.recent.len() > WINDOW_ROUNDS {
            self.recent.pop_front();
        }
    }

    /// Whether it has a symptom, and has been silent for much longer than between its failures.
    fn has_stopped_failing(&self, now: Duration) -> bool {
        self.troubles.values().any(|Trouble { evidence, .. }| {
            let times = Vec::from_iter(self.recent.iter().map(|(at, _)| *at).filter(|at| *at >= evidence.since.uptime));
            evidence.is_confirmed() && times.windows(2).all(|pair| now - evidence.bad_at > 3 * (pair[1] - pair[0]))
        })
    }

    /// Requests also stop waiting if their clients give up, so only a response is an improvement.
    fn last_bad(&self, trouble: &Trouble) -> LastBad {
        let last_bad = trouble.evidence.last_bad();
        let has_responded = self.recent.iter().any(|(at, counts)| *at > last_bad.at && counts.responses > 0);
        LastBad { has_improved: last_bad.has_improved && has_responded, ..last_bad }
    }

    fn counts_at(&self, now: Duration) -> Option<&RequestCounts> {
        self.recent.back().filter(|(at, _)| *at == now).map(|(_, counts)| counts)
    }

    fn follow(&mut self, round: Round<'_>, Observation { impact, deviation, chance }: &Observation) {
        for level in [Level::Gross, Level::Notable] {
            let deviation = deviation.clone().filter(|deviation| deviation.level <= level);
            match (self.troubles.entry((level, *impact)), deviation) {
                (Entry::Vacant(_), None) => {}
                (Entry::Vacant(entry), Some(deviation)) => {
                    entry.insert(Trouble { evidence: Evidence::new(round.now, *chance), deviation, published: None });
                }
                (Entry::Occupied(mut entry), Some(deviation)) => {
                    entry.get_mut().evidence.observe_visit(round, Some(Outcome::Bad));
                    entry.get_mut().deviation = deviation;
                }
                (Entry::Occupied(mut entry), None) => {
                    entry.get_mut().evidence.observe_visit(round, Some(Outcome::Good));
                }
            }
        }
    }
}

/// The recent rounds of some replicas from a time on, as a period of this length.
fn period_of<'a>(replicas: impl IntoIterator<Item = &'a Replica>, from: Duration, time: Duration) -> Period {
    let mut period = Period { time, ..Period::default() };
    for (_, counts) in replicas.into_iter().flat_map(|replica| &replica.recent).filter(|(at, _)| *at >= from) {
        period.add_round(counts);
    }
    period
}
