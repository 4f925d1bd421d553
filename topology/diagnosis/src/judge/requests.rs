//! Finds the requests that fail more often, or take longer, than they used to.
//!
//! The host of a server judges the requests of each client to each port. It compares each replica with the past of the whole workload, so
//! the past survives a redeployment, and a long poll is compared only with itself. Without a past, it compares with the other replicas.
//! The host of a client does the same, which also covers the network, and servers without figures.

mod comparison;
mod mirrors;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use topology::HostId;
use topology::model::fact::{Degradation, Direction, SymptomEndpoint, SymptomKind, Worse};
use topology::model::graph::HostGraph;
use topology::model::metrics::{RequestCounts, RequestProtocol};

use super::exchanges::{Exchange, Exchanges};
use super::{Judge, PENDING_AFTER, Round, Serials, Verdict};
use crate::Moment;
use comparison::{BAD_MIN, Comparison, Deviation, Level, PAST_MIN, Usual};
use mirrors::Mirrors;

/// The requests of this time are compared with the earlier ones.
const WINDOW: Duration = Duration::from_secs(30);

/// The window grows up to this time, while it has fewer than this number of requests.
const WINDOW_MAX: Duration = Duration::from_mins(3);
const WINDOW_REQUESTS: u64 = 2 * BAD_MIN;

/// A symptom ends after this time with some requests, if all of them are good. [`Replica::may_relapse`] can delay this.
const RECOVERY: Duration = Duration::from_secs(8);

/// Longest time for which a slow or hanging replica keeps its symptom, if it gets too few requests to show a recovery.
const UNPROVEN_RECOVERY: Duration = Duration::from_mins(1);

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
    /// The host of the other end, and the protocol, of the last request.
    other_host: Option<HostId>,
    protocol: RequestProtocol,
    halved_at: Duration,
    used_at: Duration,
    replicas: BTreeMap<SymptomEndpoint, Replica>,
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
    /// The published deviation. It changes only with the level.
    deviation: Deviation,
    /// `None` while it is pending.
    serial: Option<u32>,
    /// In the last round.
    level: Level,
    /// Since then, the level differs from that of its symptom.
    differs_since: Option<Moment>,
    /// The time of its newest bad requests.
    bad_at: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    calls: BTreeMap<CallKey, Call>,
    mirrors: Mirrors,
    /// Until then, missing requests mean nothing, because the source samples.
    paused_until: Duration,
}

impl Requests {
    pub(super) fn round(&mut self, round: Round<'_>, exchanges: &Exchanges<'_>, serials: &mut Serials) -> Vec<Verdict> {
        let now = round.now.uptime;
        if exchanges.has_pause {
            self.paused_until = now + PAUSE;
        }
        let is_paused = now < self.paused_until && exchanges.all.is_empty();
        exchanges.all.iter().for_each(|exchange| self.take(exchange, round.now));
        self.calls
            .retain(|_, call| now - call.used_at < if call.past.is_enough() { FORGOTTEN } else { RARE_FORGOTTEN });
        if !is_paused {
            self.mirrors.follow(&exchanges.all);
            for (key, call) in &mut self.calls {
                let mirrored = self.mirrors.server_of(&key.own).filter(|_| key.direction == Direction::Incoming);
                call.judge(round, mirrored, serials);
            }
        }
        self.calls.iter().flat_map(|(key, call)| call.verdicts(key, &round.host.graph)).collect()
    }

    pub(super) fn is_full(&self) -> bool {
        self.calls.len() >= CALLS_MAX
    }

    fn take(&mut self, exchange: &Exchange<'_>, now: Moment) {
        let Exchange { own, direction, other, port, protocol, counts, .. } = exchange;
        // The past belongs to the workload, on whichever host it runs.
        let other_name = other.as_ref().map(|other| other.name.clone()).unwrap_or_default();
        let key = CallKey { own: own.name.clone(), direction: *direction, other: other_name, port: *port };
        if self.is_full() && !self.calls.contains_key(&key) {
            return;
        }
        let call = self.calls.entry(key).or_insert_with(|| Call { halved_at: now.uptime, ..Call::default() });
        call.protocol = *protocol;
        call.used_at = now.uptime;
        call.other_host = other.as_ref().and_then(|other| other.host.clone());
        let replica =
            call.replicas.entry(own.clone()).or_insert_with(|| Replica { began_at: now.uptime, ..Replica::default() });
        replica.recent.push_back((now, (*counts).clone()));
    }
}

impl Call {
    /// `mirrored` is a server of the workload for each of whose requests the workload fails one.
    fn judge(&mut self, round: Round<'_>, mirrored: Option<&SymptomEndpoint>, serials: &mut Serials) {
        let now = round.now.uptime;
        if now - self.halved_at >= HALF_LIFE && self.past.counts.requests() >= 4 * PAST_MIN {
            self.past.counts.halve();
            self.past.time /= 2;
            self.past.time_with_pauses /= 2;
            self.halved_at = now;
        }
        let sums: Vec<RequestCounts> =
            self.replicas.values().map(|replica| replica.sum_of_last(WINDOW_MAX + WINDOW, now)).collect();
        let all = sum(&sums);
        let troubles = self.replicas.values().filter_map(|replica| replica.trouble.as_ref());
        let first_trouble = troubles
            .filter(|trouble| trouble.serial.is_some())
            .map(|trouble| trouble.since)
            .min_by_key(|since| since.uptime);
        self.past.notice_early_errors(&all);
        let mut good = Vec::new();
        for (position, (subject, replica)) in self.replicas.iter_mut().enumerate() {
            let others = sums.iter().enumerate().filter(|(other, _)| *other != position).map(|(_, counts)| counts);
            let of_others = (!self.past.is_enough()).then(|| Usual::of_replicas(sum(others)));
            let comparison = Comparison {
                recent: &sums[position],
                of_all_replicas: &all,
                replicas: sums.len(),
                window: replica.recent.front().map_or(WINDOW, |(at, _)| WINDOW.max(now - at.uptime)),
                usual: of_others.as_ref().unwrap_or(&self.past),
                protocol: self.protocol,
                mirrored,
                was_slow: replica
                    .trouble
                    .as_ref()
                    .is_some_and(|trouble| matches!(trouble.deviation.worse, Worse::Latency(..))),
            };
            replica.judge(round, &comparison, first_trouble, serials);
            let window_max = if is_gone(subject, &round.host.graph) { WINDOW } else { WINDOW_MAX };
            good.extend(replica.take_old(now, sums[position].attempts(), window_max));
        }
        if !good.is_empty() {
            self.past.counts.add(&sum(&good));
            self.past.time += Judge::INTERVAL;
        }
        if !self.past.time.is_zero() && self.replicas.values().all(|replica| replica.trouble.is_none()) {
            self.past.time_with_pauses += Judge::INTERVAL;
        }
        self.replicas.retain(|_, replica| !replica.recent.is_empty());
    }

    fn verdicts(&self, key: &CallKey, graph: &HostGraph) -> impl Iterator<Item = Verdict> {
        self.replicas.iter().filter_map(move |(subject, replica)| {
            let trouble = replica.trouble.as_ref()?;
            let Trouble { since, ref deviation, serial, bad_at, .. } = *trouble;
            if serial.is_none() && bad_at - since.uptime < PENDING_AFTER {
                return None;
            }
            let is_server = key.direction == Direction::Incoming;
            let server = (!is_server).then(|| SymptomEndpoint {
                name: key.other.clone(),
                host: self.other_host.clone(),
                container: None,
            });
            // A new program has requests without a container until it becomes a workload. They are not those of another replica.
            let is_good = |(other, replica): (&SymptomEndpoint, &Replica)| {
                replica.trouble.is_none() && other.container.is_some() && !is_gone(other, graph)
            };
            let degradation = Degradation {
                client: if is_server { key.other.clone() } else { key.own.clone() },
                server,
                port: key.port,
                is_severe: deviation.level == Level::Gross && (!self.may_poll(key) || deviation.is_of_handshakes()),
                makes_wait: deviation.makes_wait,
                is_from_start: since.uptime.saturating_sub(replica.began_at) < RECOVERY,
                has_good_replica: is_server && !is_gone(subject, graph) && self.replicas.iter().any(is_good),
                worse: deviation.worse,
                mirrors: deviation.mirrors.clone(),
                error: deviation.error,
                waiting: deviation.waiting,
            };
            Some(Verdict {
                subject: subject.clone(),
                kind: SymptomKind::Degraded(degradation.into()),
                since,
                serial,
                is_outage: false,
            })
        })
    }

    /// Whether the client may be the consumer of a queue, which waits on purpose. Only its effects can make such a call critical.
    fn may_poll(&self, key: &CallKey) -> bool {
        let is_outside = key.direction == Direction::Outgoing && self.other_host.is_none();
        self.protocol == RequestProtocol::Other || (self.protocol == RequestProtocol::Tls && is_outside)
    }
}

impl Replica {
    fn sum_of_last(&self, period: Duration, now: Duration) -> RequestCounts {
        sum(self.recent.iter().filter(|(at, _)| now - at.uptime < period).map(|(_, counts)| counts))
    }

    /// `first_trouble` is the beginning of the oldest symptom of all replicas.
    fn judge(
        &mut self,
        round: Round<'_>,
        comparison: &Comparison<'_>,
        first_trouble: Option<Moment>,
        serials: &mut Serials,
    ) {
        let has_recovered = |deviation: &Deviation| {
            let newest = self.sum_of_last(RECOVERY, round.now.uptime);
            deviation.level != Level::Notable && newest.requests() >= BAD_MIN && comparison.bad(&newest, deviation) == 0
        };
        let found = comparison.usual.is_enough().then(|| comparison.deviation()).flatten();
        let Some(found) = found.filter(|found| !has_recovered(found)) else {
            if !self.may_relapse(round.now.uptime) && self.trouble.take().is_some() {
                self.recent.clear();
            }
            return;
        };
        let mut bad_rounds =
            self.recent.iter().filter(|(_, counts)| comparison.is_bad(counts, &found)).map(|(at, _)| *at);
        let Some(first) = bad_rounds.next() else { return };
        let last = bad_rounds.next_back().unwrap_or(first);
        let new = || Trouble {
            since: first,
            deviation: found.clone(),
            serial: None,
            level: Level::Notable,
            differs_since: Some(first),
            bad_at: last.uptime,
        };
        let trouble = self.trouble.get_or_insert_with(new);
        // A replica that is started during an outage continues it.
        if let Some(since) =
            first_trouble.filter(|_| trouble.serial.is_none() && first.uptime - self.began_at < RECOVERY)
        {
            trouble.since = since;
        }
        trouble.follow(found, [first, last], round.timing.requests_hold, serials);
    }

    /// Whether a slow or hanging replica has had too few requests since its last bad one. A load balancer takes it out of service,
    /// and puts it back after a few good health checks, so such an outage comes in waves.
    fn may_relapse(&self, now: Duration) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| {
            let calm = now.saturating_sub(trouble.bad_at);
            trouble.serial.is_some()
                && trouble.deviation.makes_wait
                && calm < UNPROVEN_RECOVERY
                && self.sum_of_last(calm, now).requests() < WINDOW_REQUESTS
        })
    }

    /// Removes the requests that have left the window. Returns those that belong to the past, which has only requests without trouble.
    fn take_old(&mut self, now: Duration, mut requests: u64, window_max: Duration) -> Vec<RequestCounts> {
        let mut is_old = |(at, counts): &mut (Moment, RequestCounts)| {
            requests = requests.saturating_sub(counts.attempts());
            now - at.uptime >= if requests < WINDOW_REQUESTS { window_max } else { WINDOW }
        };
        let mut good = Vec::new();
        while let Some((_, counts)) = self.recent.pop_front_if(&mut is_old) {
            let is_new_usual = |trouble: &Trouble| now - trouble.since.uptime >= FORGOTTEN && counts.failures() == 0;
            if self.trouble.as_ref().is_none_or(is_new_usual) {
                good.push(counts);
            }
        }
        good
    }
}

impl Trouble {
    /// Takes the deviation of a round, with its first and last bad requests. A level must last for `hold` to get a symptom.
    fn follow(&mut self, found: Deviation, [first, last]: [Moment; 2], hold: Duration, serials: &mut Serials) {
        self.bad_at = last.uptime.max(self.since.uptime);
        match (std::mem::replace(&mut self.level, found.level), found.level) {
            (old, new) if old == new => {}
            (Level::Notable, _) => self.differs_since = Some(first),
            // A rate near the limit of polls must not delay the first symptom for ever.
            (_, Level::MayBeIdle | Level::Gross) if self.serial.is_none() => {}
            _ => self.differs_since = Some(last),
        }
        let is_same_level = self.deviation.level == found.level;
        if self.serial.is_some() && is_same_level {
            self.differs_since = None;
        }
        if let Some(began) = self.differs_since.take_if(|began| last.uptime.saturating_sub(began.uptime) >= hold) {
            // Harm that was mild for a long time has not been an outage for so long.
            if began.uptime > self.since.uptime + WINDOW && self.serial.is_some() {
                self.since = began;
            }
            self.serial = Some(serials.next());
            self.deviation = found;
        } else if self.serial.is_none() && (!is_same_level || self.deviation.error != found.error) {
            self.deviation = found;
        }
    }
}

fn is_gone(replica: &SymptomEndpoint, graph: &HostGraph) -> bool {
    replica
        .container
        .as_ref()
        .is_some_and(|id| graph.containers.get(id).is_none_or(|container| !container.state.is_running()))
}

fn sum<'a>(all: impl IntoIterator<Item = &'a RequestCounts>) -> RequestCounts {
    let mut sum = RequestCounts::default();
    all.into_iter().for_each(|counts| sum.add(counts));
    sum
}
