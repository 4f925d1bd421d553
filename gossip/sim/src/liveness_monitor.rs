//! Records which hosts are reported as suspect, forgotten or misbehaving, and by which other hosts.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip::mesh::{PeerLiveness, ProtocolViolation, Time};

/// Liveness reports of all hosts, compared with what really happened.
#[derive(Debug)]
pub(crate) struct LivenessMonitor {
    hosts: usize,
    /// When each host stopped, in scenarios that measure how fast the other hosts notice it. Empty in all other scenarios.
    deaths: BTreeMap<u32, Time>,
    /// (observer, stopped host) → time from the stop until the observer noticed it.
    noticed: BTreeMap<(u32, u32), Duration>,
    /// Number of times that a running, reachable host was suspected.
    pub(crate) false_alarms: u64,
    /// (observer, suspected host) → start of a false alarm that has not ended yet.
    open_alarms: BTreeMap<(u32, u32), Time>,
    longest_ended_alarm: Duration,
    /// When a stopped or unreachable host was last suspected.
    pub(crate) last_true_alarm: Time,
    /// (observer, forgotten host) → when the observer first forgot the host.
    pub(crate) forgotten: BTreeMap<(u32, u32), Time>,
    pub(crate) forgotten_alive: u64,
    /// (accused host, violation) → number of disconnects for this reason.
    pub(crate) accusations: BTreeMap<(u32, ProtocolViolation), u64>,
    pub(crate) accusers: BTreeMap<u32, Vec<u32>>,
    /// The highest number of links that any host had at one time.
    pub(crate) degree_max: usize,
}

impl LivenessMonitor {
    pub(crate) fn new(hosts: usize) -> LivenessMonitor {
        LivenessMonitor {
            hosts,
            deaths: BTreeMap::new(),
            noticed: BTreeMap::new(),
            false_alarms: 0,
            open_alarms: BTreeMap::new(),
            longest_ended_alarm: Duration::ZERO,
            last_true_alarm: Time::ZERO,
            forgotten: BTreeMap::new(),
            forgotten_alive: 0,
            accusations: BTreeMap::new(),
            accusers: BTreeMap::new(),
            degree_max: 0,
        }
    }

    /// Records the death of a host, to measure when the other hosts notice it.
    pub(crate) fn died(&mut self, host: u32, now: Time) {
        self.deaths.insert(host, now);
    }

    pub(crate) fn life(&mut self, at: u32, of: u32, life: PeerLiveness, well: bool, now: Time) {
        if life == PeerLiveness::Live {
            return self.end_alarm(at, of, now);
        }
        if let Some(died) = self.deaths.get(&of) {
            self.noticed.entry((at, of)).or_insert(now - *died);
        } else if well && life == PeerLiveness::Suspect {
            self.false_alarms += 1;
            self.open_alarms.insert((at, of), now);
        } else if life == PeerLiveness::Suspect {
            self.last_true_alarm = now;
        }
    }

    /// Ends the false alarms of an observer whose program has stopped.
    pub(crate) fn stopped(&mut self, at: u32, now: Time) {
        for of in (0..).take(self.hosts) {
            self.end_alarm(at, of, now);
        }
    }

    fn end_alarm(&mut self, at: u32, of: u32, now: Time) {
        if let Some(since) = self.open_alarms.remove(&(at, of)) {
            self.longest_ended_alarm = self.longest_ended_alarm.max(now - since);
        }
    }

    pub(crate) fn longest_false_alarm(&self, now: Time) -> Duration {
        self.open_alarms.values().map(|since| now - *since).fold(self.longest_ended_alarm, Duration::max)
    }

    /// For each host in `live` and each measured death, the time until the host noticed the death, in rising order. `None`
    /// if the host has not noticed it.
    pub(crate) fn noticed_after(&self, live: &[u32]) -> Vec<Option<Duration>> {
        let pairs = live.iter().flat_map(|&at| self.deaths.keys().map(move |&of| (at, of)));
        let mut noticed: Vec<_> = pairs.map(|pair| self.noticed.get(&pair).copied()).collect();
        noticed.sort_by_key(|after| after.unwrap_or(Duration::MAX));
        noticed
    }

    pub(crate) fn forgotten(&mut self, at: u32, of: u32, alive: bool, now: Time) {
        self.forgotten.entry((at, of)).or_insert(now);
        if alive {
            self.forgotten_alive += 1;
        }
    }

    pub(crate) fn accused(&mut self, by: u32, host: u32, offence: ProtocolViolation) {
        *self.accusations.entry((host, offence)).or_default() += 1;
        let accusers = self.accusers.entry(host).or_default();
        if !accusers.contains(&by) && accusers.len() < self.hosts {
            accusers.push(by);
        }
    }

    pub(crate) fn linked(&mut self, _host: u32, links: usize) {
        self.degree_max = self.degree_max.max(links);
    }
}
