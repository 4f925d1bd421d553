//! Faults that a scenario injects: restarts, partitions, broken links, sleeping hosts.

use std::time::Duration;

use rand::RngExt as _;
use rand::seq::SliceRandom as _;

use crate::event_queue::SimulatedEvent;
use crate::network::{DETECT_AFTER, LinkEndId, address};
use crate::simulation::Simulation;
use gossip::mesh::Input;

/// Number of hosts whose addresses are in DNS. When a host starts, it knows the addresses of these hosts.
const NAMED_HOSTS: u32 = 3;

impl Simulation {
    /// Starts all hosts within a second. Each host knows the addresses of the first [`NAMED_HOSTS`] hosts. Returns how long
    /// it takes after the last start until all hosts hold the same facts, or `None` if that takes longer than `longest`.
    pub(crate) fn gather(&mut self, longest: Duration) -> Option<Duration> {
        let hosts = self.settings.hosts;
        for host in 0..hosts {
            let names = (0..NAMED_HOSTS.min(hosts)).filter(|named| *named != host).map(address);
            self.start(host, names.collect());
            self.run_for(Duration::from_secs(1) / hosts);
        }
        self.run_until_equal(longest)
    }

    /// Starts the program again on a host where it ran before.
    pub(crate) fn restart(&mut self, host: u32) {
        let names = self.hosts[host as usize].names.clone();
        self.start(host, names);
    }

    /// Up to `count` random live hosts. Never returns the first [`NAMED_HOSTS`] hosts, because a host that starts must be
    /// able to reach them.
    pub(crate) fn some_hosts(&mut self, count: usize) -> Vec<u32> {
        let mut hosts: Vec<u32> = self.live().into_iter().filter(|host| *host >= NAMED_HOSTS).collect();
        hosts.shuffle(&mut self.rng);
        hosts.truncate(count);
        hosts
    }

    /// Moves hosts to the given side of a partition. No packet gets from one side to the other.
    pub(crate) fn part(&mut self, hosts: &[u32], side: u8) {
        for &host in hosts {
            self.host(host).side = side;
        }
        for link in 0..self.links.len() {
            let [a, b] = [0, 1].map(|end| self.links[link].host(end));
            let is_open = self.links[link].ends.iter().any(|end| end.open);
            if is_open && self.hosts[a as usize].side != self.hosts[b as usize].side {
                self.silence(u32::try_from(link).expect("link numbers are u32"));
            }
        }
    }

    /// Ends all partitions. Connections that a partition has broken stay broken.
    pub(crate) fn heal(&mut self) {
        self.hosts.iter_mut().for_each(|host| host.side = 0);
    }

    /// Up to `count` random links that work.
    pub(crate) fn some_links(&mut self, count: usize) -> Vec<u32> {
        let stands = |(_, link): &(usize, &super::network::SimulatedLink)| {
            link.silent_since.is_none() && link.ends.iter().all(|end| end.open)
        };
        let standing = self.links.iter().enumerate().filter(stands);
        let mut links: Vec<u32> =
            standing.map(|(link, _)| u32::try_from(link).expect("link numbers are u32")).collect();
        links.shuffle(&mut self.rng);
        links.truncate(count);
        links
    }

    /// Resets a connection, as a firewall can do. Both sides notice this without delay. Frames that have not arrived
    /// yet are lost.
    pub(crate) fn reset(&mut self, link: u32) {
        self.links[link as usize].silent_since = Some(self.now);
        for end in 0..2 {
            self.queue.add(self.now, SimulatedEvent::Down { at: LinkEndId { link, end } });
        }
    }

    /// Suspends a host, like a laptop that sleeps. The host does nothing, and its clock stands still.
    pub(crate) fn freeze(&mut self, host: u32) {
        let now = self.now;
        let links: Vec<LinkEndId> = self.hosts[host as usize].links.values().copied().collect();
        for at in links {
            self.silence(at.link);
        }
        self.host(host).frozen_since = Some(now);
    }

    /// Wakes a suspended host. Its connections broke while it was suspended.
    pub(crate) fn thaw(&mut self, host: u32) {
        let now = self.now;
        let by = self.run_of(host);
        let thawed = self.host(host);
        let Some(since) = thawed.frozen_since.take() else { return };
        thawed.lose_time(now - since);
        thawed.timer = None;
        let ends: Vec<LinkEndId> = thawed.links.values().copied().collect();
        let noticed = if now - since > DETECT_AFTER { now } else { since + DETECT_AFTER };
        for at in ends {
            self.queue.add(noticed, SimulatedEvent::Down { at });
        }
        self.handle_input(host, Input::Tick);
        self.queue.add(now, SimulatedEvent::Lookup { by });
    }

    /// Limits the bandwidth of one host.
    pub(crate) fn narrow(&mut self, host: u32, bits_per_second: u64) {
        self.host(host).bits_per_second = Some(bits_per_second);
    }

    /// Runs the simulation for `duration`, and breaks random links meanwhile. Some links are reset, others fall silent. In
    /// each period of length `every`, about one link per host breaks.
    pub(crate) fn flap(&mut self, every: Duration, duration: Duration) {
        let step = Duration::from_millis(100);
        let share = step.as_secs_f64() / every.as_secs_f64() * f64::from(self.settings.hosts);
        let end = self.now + duration;
        let mut due = 0.0;
        while self.now < end {
            due += share;
            while due >= 1.0 {
                due -= 1.0;
                let is_reset = self.rng.random();
                for link in self.some_links(1) {
                    if is_reset { self.reset(link) } else { self.silence(link) }
                }
            }
            self.run_for(step);
        }
    }

    /// Runs the simulation for `duration`, and kills and restarts random hosts meanwhile. Each host restarts about once in
    /// each period of length `every`. A killed host is down for `away`, or for `every / hosts` if that is shorter.
    pub(crate) fn churn(&mut self, every: Duration, away: Duration, duration: Duration) {
        let step = every / self.settings.hosts;
        let end = self.now + duration;
        while self.now < end {
            let gone = self.some_hosts(1);
            for &host in &gone {
                self.kill(host);
            }
            self.run_for(away.min(step));
            for &host in &gone {
                self.restart(host);
            }
            self.run_for(step.saturating_sub(away));
        }
    }
}
