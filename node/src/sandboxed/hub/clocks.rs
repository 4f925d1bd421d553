//! Follows the clocks of the other hosts, and reports wrong ones. [`topology::model::clock_offset`] has the rules, and the web server
//! does the round trips. While all clocks agree, there are no round trips.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use gossip::mesh::Time;
use limits::{Rate, TokenBucket};
use tokio::sync::mpsc;
use topology::model::clock_offset::{ClockMeasurement, HostClock, WrongClock, wrong_clocks};
use topology::{ClockOffset, Cluster, HostId, Timestamp};
use tracing::warn;
use ui::{ClockRequests, MeshReport};

/// Maximum number of hosts that wait for a round trip. Further ones are measured after a later summary.
const WAITING_MAX: usize = 256;

/// About this many hosts measure a wrong clock after each of its summaries. The others wait for later summaries. Otherwise
/// a large mesh would use up the connections of that host.
const HOSTS_PER_SUMMARY: usize = 32;

/// Limits the round trips that summaries cause. In an overloaded mesh all summaries are late, and the connections for measuring
/// all hosts would add to the load. A wrong clock is measured after a later summary, or as a witness.
const AFTER_SUMMARIES: Rate = Rate { burst: 8, tokens: 1, per: Duration::from_secs(30) };

/// Number of further hosts that are measured when a clock has become wrong or right. They show whether the cause is our clock.
const WITNESSES: usize = 4;

/// Minimum time between two round trips to a witness. It limits the traffic that a lying host can cause.
const WITNESS_PAUSE: Duration = Duration::from_secs(5);

/// Maximum time for which the messages stay unchanged while round trips are missing. Half of the results may blame the wrong host.
const RESULTS_WAIT: Duration = Duration::from_secs(10);

/// A problem is logged again only if it has been absent for this time.
const LOG_PAUSE: Duration = Duration::from_secs(60);

/// The clocks of the other hosts.
pub(super) struct MeshClocks {
    hosts: BTreeMap<HostId, WatchedClock>,
    /// Gives each peer its own order of the hosts.
    order: RandomState,
    after_summaries: TokenBucket,
    requests: mpsc::Sender<HostId>,
    pub(super) results: mpsc::Receiver<(HostId, Option<ClockMeasurement>)>,
    /// The hosts whose results are missing.
    waiting: BTreeSet<HostId>,
    /// Since when `waiting` is not empty.
    waiting_since: Time,
    problems: Vec<(WrongClock, String)>,
    /// Whether our clock differs from those of most other hosts. With only two hosts, this is true for both.
    pub(super) differs_from_most: bool,
    /// The logged problems, each with the time when it last existed.
    logged: BTreeMap<WrongClock, Time>,
}

#[derive(Default)]
struct WatchedClock {
    clock: HostClock,
    requested_at: Option<Time>,
    is_silent: bool,
}

impl MeshClocks {
    /// Also returns the ends of the channels for the web server.
    pub(super) fn new() -> (Self, ClockRequests) {
        let (requests, hosts) = mpsc::channel(WAITING_MAX);
        let (sender, results) = mpsc::channel(WAITING_MAX);
        let clocks = Self {
            hosts: BTreeMap::new(),
            order: RandomState::new(),
            after_summaries: TokenBucket::default(),
            requests,
            results,
            waiting: BTreeSet::new(),
            waiting_since: Time::ZERO,
            problems: Vec::new(),
            differs_from_most: false,
            logged: BTreeMap::new(),
        };
        (clocks, ClockRequests { hosts, results: sender })
    }

    /// Takes the time of a summary of another host.
    pub(super) fn observe_summary(&mut self, now: Time, host: &HostId, read: Timestamp, arrived: Timestamp) {
        let turns = u32::try_from(self.hosts.len() / HOSTS_PER_SUMMARY + 1).unwrap_or(u32::MAX);
        let wait = self.order.hash_one(host) as u32 % turns;
        if self.hosts.entry(host.clone()).or_default().clock.observe_summary(read, arrived, wait)
            && self.after_summaries.try_take(now, 1, AFTER_SUMMARIES)
        {
            self.request(now, host);
        }
    }

    /// Takes the result of a round trip.
    pub(super) fn observe_round_trip(&mut self, now: Time, host: &HostId, measured: Option<ClockMeasurement>) {
        if let (Some(WatchedClock { clock, .. }), Some(measured)) = (self.hosts.get_mut(host), measured) {
            let was_wrong = clock.was_found_wrong();
            clock.observe_round_trip(measured);
            if measured.is_wrong() != was_wrong {
                self.ask_witnesses(now, |other| {
                    other.clock.was_found_wrong() == was_wrong
                        && other.requested_at.is_none_or(|at| at + WITNESS_PAUSE <= now)
                });
            }
        }
        self.waiting.remove(host);
    }

    /// Measures some hosts, because our clock was set. If their results differ from the earlier ones, further hosts follow.
    pub(super) fn observe_own_step(&mut self, now: Time) {
        self.hosts.values_mut().for_each(|watched| watched.requested_at = None);
        self.ask_witnesses(now, |_| true);
    }

    fn ask_witnesses(&mut self, now: Time, is_suitable: impl Fn(&WatchedClock) -> bool) {
        let mut hosts: Vec<HostId> = self
            .hosts
            .iter()
            .filter(|(_, host)| !host.is_silent && is_suitable(host))
            .map(|(host, _)| host.clone())
            .collect();
        hosts.sort_by_cached_key(|host| self.order.hash_one(host));
        hosts.iter().take(WITNESSES).for_each(|host| self.request(now, host));
    }

    fn request(&mut self, now: Time, host: &HostId) {
        if self.waiting.contains(host) || self.requests.try_send(host.clone()).is_err() {
            return;
        }
        if self.waiting.is_empty() {
            self.waiting_since = now;
        }
        self.waiting.insert(host.clone());
        self.hosts.entry(host.clone()).or_default().requested_at = Some(now);
    }

    fn measurement(&self, host: &HostId) -> Option<ClockMeasurement> {
        self.hosts.get(host)?.clock.measurement()
    }

    pub(super) fn offset(&self, host: &HostId) -> ClockOffset {
        self.measurement(host).map_or_default(ClockMeasurement::offset)
    }

    /// Adds the offsets and the problems to a report, and logs new problems. Forgets the hosts that have left the cluster.
    pub(super) fn complete_report(&mut self, now: Time, cluster: &Cluster, report: &mut MeshReport) {
        self.hosts.retain(|host, watched| {
            let Some(entry) = cluster.host(host) else { return false };
            watched.is_silent = !entry.life.is_live();
            true
        });
        if self.waiting.is_empty() || now >= self.waiting_since + RESULTS_WAIT {
            self.find_problems(now, cluster);
        }
        report.mesh.problems.extend(self.problems.iter().map(|(_, text)| text.clone()));
        for peer in &mut report.peers {
            peer.clock_ahead_ms = self.measurement(&peer.id).map(|measured| measured.offset().ahead_ms);
        }
    }

    fn find_problems(&mut self, now: Time, cluster: &Cluster) {
        let live = self.hosts.iter().filter(|(_, watched)| !watched.is_silent);
        let measured = live.clone().filter_map(|(host, watched)| {
            let measured = watched.clock.measurement()?;
            Some((host, cluster.host(host)?.graph.name(), measured))
        });
        let others = live.count();
        self.differs_from_most = 2 * measured.clone().filter(|(.., clock)| clock.is_wrong()).count() > others;
        self.problems = wrong_clocks(measured, others);
        for (subject, text) in &self.problems {
            if self.logged.insert(subject.clone(), now).is_none() {
                warn!("{text}");
            }
        }
        self.logged.retain(|_, at| now < *at + LOG_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use topology::cluster::ClusterWriter;

    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000);

    struct TestMesh {
        clocks: MeshClocks,
        requests: ClockRequests,
        cluster: Cluster,
        hosts: Vec<HostId>,
    }

    impl TestMesh {
        /// Each host has sent one summary, which was ten seconds old.
        fn new(count: usize) -> Self {
            let (mut clocks, requests) = MeshClocks::new();
            let mut writer = ClusterWriter::default();
            let hosts: Vec<_> = (0..count).map(|at| HostId::new(&format!("h{at}")).unwrap()).collect();
            for host in &hosts {
                writer.apply(host, []);
                clocks.observe_summary(Time::ZERO, host, Timestamp(NOW.0 - 10_000), NOW);
            }
            Self { clocks, requests, cluster: writer.cluster(), hosts }
        }

        fn problems(&mut self) -> Vec<WrongClock> {
            self.clocks.complete_report(Time::ZERO, &self.cluster, &mut MeshReport::default());
            self.clocks.problems.iter().map(|(subject, _)| subject.clone()).collect()
        }

        /// Responds to all requests, and returns their number.
        fn respond(&mut self, ahead_ms: impl Fn(&HostId) -> i64) -> usize {
            let before = self.problems();
            let mut count = 0;
            while let Ok(host) = self.requests.hosts.try_recv() {
                assert_eq!(self.problems(), before, "the messages wait for all results");
                let measured = ClockMeasurement { ahead_ms: ahead_ms(&host), error_ms: 5 };
                self.clocks.observe_round_trip(Time::ZERO, &host, Some(measured));
                count += 1;
            }
            count
        }
    }

    #[test]
    fn right_clocks_cost_no_round_trip_and_a_wrong_one_costs_five() {
        let mut mesh = TestMesh::new(20);
        assert_eq!(mesh.respond(|_| 0), 0);
        let wrong = mesh.hosts[7].clone();
        mesh.clocks.observe_summary(Time::ZERO, &wrong, Timestamp(NOW.0 + 3000), NOW);
        assert_eq!(mesh.respond(|host| if *host == wrong { 3000 } else { 0 }), 1 + WITNESSES);
        assert_eq!(mesh.problems(), [WrongClock::Of(wrong)]);
    }

    #[test]
    fn late_summaries_of_all_hosts_cause_few_round_trips() {
        let mut mesh = TestMesh::new(30);
        for host in &mesh.hosts {
            mesh.clocks.observe_summary(Time::ZERO, host, Timestamp(NOW.0 - 20_000), NOW);
        }
        assert_eq!((mesh.respond(|_| 0) as u64, mesh.problems()), (AFTER_SUMMARIES.burst, Vec::new()));
    }

    #[test]
    fn a_wrong_own_clock_is_found_without_blaming_another_host() {
        let mut mesh = TestMesh::new(20);
        mesh.clocks.observe_summary(Time::ZERO, &mesh.hosts[0], Timestamp(NOW.0 - 3000), NOW);
        assert_eq!((mesh.respond(|_| -3000), mesh.problems()), (20, vec![WrongClock::Own]));
        mesh.clocks.observe_own_step(Time::ZERO);
        assert_eq!((mesh.respond(|_| 0), mesh.problems()), (20, Vec::new()));
    }
}
