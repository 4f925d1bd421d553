//! Runs the detectors of all peers, the diagnosis and the tracker on a recording.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;

use diagnosis::recording::Round;
use diagnosis::{
    Detector, Difference, LogDetector, Moment, Phase, Problem, Severity, Silences, Tracker, diagnose, new_errors,
};
use topology::cluster::ClusterWriter;
use topology::model::fact::Fact;
use topology::model::graph::FactChange;
use topology::{Cluster, FactKey, HostId, Timestamp, Timing};

use crate::archive::Archive;
use crate::expectation::Expected;
use crate::recording::{Recording, Times};
use crate::traffic::failed_visits;
use crate::variant::{Renaming, Variant};

/// The result of a replay, as the first peer reports it.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// The problems just before the repair.
    pub(crate) problems: Vec<Problem>,
    /// The new errors at that time, which the banner shows if there is no problem.
    pub(crate) new_errors: Vec<Difference>,
    /// The number of scored rounds, and of those in which the banner is not green.
    pub(crate) rounds: usize,
    pub(crate) rounds_not_green: usize,
    /// The cluster at that time.
    pub(crate) cluster: Cluster,
    /// From the beginning of the outage to the first critical problem.
    pub(crate) critical_after_s: Option<u64>,
    /// See [`failed_visits`].
    pub(crate) failed_visits: usize,
    pub(crate) most_critical_at_once: usize,
    /// The number of critical problems, open or ended, at the end of the recording.
    pub(crate) critical_in_hindsight: usize,
    /// The same for warnings.
    pub(crate) warnings_in_hindsight: usize,
    /// Whether a critical problem is still open at the end, about a minute after the repair.
    pub(crate) is_stuck: bool,
    /// The critical problems that were old enough for a notification: one for each distinct headline, without quotes from logs.
    pub(crate) claims: Vec<Problem>,
    /// Each new set of the references of the critical problems, with its time.
    pub(crate) critical_references: Vec<(Timestamp, BTreeSet<String>)>,
    /// Each new list of problems, with its time.
    pub(crate) story: String,
    /// The list of problems that was last added to `story`.
    told: String,
    pub(crate) renaming: Renaming,
}

impl Outcome {
    pub(crate) fn critical(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(|problem| is_critical(problem))
    }

    fn note_notifications(&mut self, tracker: &Tracker) {
        let firing = tracker.outages().iter().filter(|outage| outage.phase == Phase::Firing);
        for problem in firing.filter_map(|outage| outage.current.as_ref()).filter(|problem| is_critical(problem)) {
            if !self.claims.iter().any(|claim| claim.summary == problem.summary) {
                self.claims.push(problem.clone());
            }
        }
    }

    fn note_problems(
        &mut self,
        at: Timestamp,
        times: Times,
        problems: Vec<Problem>,
        errors: Vec<Difference>,
        cluster: Cluster,
    ) {
        self.rounds += 1;
        self.rounds_not_green += usize::from(!problems.is_empty() || !errors.is_empty());
        let seconds = times.broken.seconds_until(at);
        let critical = Vec::from_iter(problems.iter().filter(|problem| is_critical(problem)));
        self.is_stuck = !critical.is_empty();
        self.critical_after_s = self.critical_after_s.or(self.is_stuck.then_some(seconds));
        self.most_critical_at_once = self.most_critical_at_once.max(critical.len());
        let references = critical.iter().map(|problem| problem.reference.clone()).collect();
        if self.critical_references.last().is_none_or(|(_, last)| *last != references) {
            self.critical_references.push((at, references));
        }

        let banner =
            errors.first().filter(|_| problems.is_empty()).map(|error| format!("    Banner: {}\n", error.text));
        let text: String = problems.iter().map(in_words).chain(banner).collect();
        if text != self.told {
            let stage = if at < times.mended { "" } else { ", after the repair" };
            writeln!(self.story, "  {seconds} s{stage}\n{text}").expect("a string has room");
            self.told = text;
        }
        if at < times.mended {
            self.problems = problems;
            self.new_errors = errors;
            self.cluster = cluster;
        }
    }
}

struct Peer {
    id: HostId,
    detector: Detector,
    log_detector: LogDetector,
    started_at: Timestamp,
    last_round_at: Timestamp,
    logs: Archive,
    cluster: ClusterWriter,
    /// The results of its detector.
    published: BTreeMap<FactKey, Fact>,
    /// The results of the other detectors that are on their way: when they arrive, and where they come from.
    inbox: VecDeque<(Timestamp, HostId, Vec<FactChange>)>,
}

pub(crate) fn run(recording: &Recording, expected: &Expected, variant: Variant) -> Outcome {
    let outcome = replay(&variant.of(recording, expected), variant.mesh_delay_ms(), None);
    Outcome { renaming: variant.renaming(recording), ..outcome }
}

/// Replays the recording as it is, but each peer also restarts at a time.
pub(crate) fn run_with_restart(recording: &Recording, restart_at: Timestamp) -> Outcome {
    replay(recording, 0, Some(restart_at))
}

fn replay(recording: &Recording, mesh_delay_ms: u64, restart_at: Option<Timestamp>) -> Outcome {
    let mut outcome = Outcome { failed_visits: failed_visits(recording), ..Outcome::default() };
    let mut peers: Vec<Peer> = recording.peers.iter().map(|rounds| Peer::new(rounds)).collect();
    let mut rounds: Vec<_> = recording
        .peers
        .iter()
        .enumerate()
        .flat_map(|(position, rounds)| rounds.iter().map(move |round| (position, round)))
        .collect();
    rounds.sort_by_key(|(_, round)| round.at);

    let mut tracker = Tracker::default();
    for (position, round) in rounds {
        let peer = &mut peers[position];
        let is_due = restart_at.is_some_and(|at| peer.started_at < at && at <= round.at);
        if is_due || (round.is_first && round.at > peer.started_at) {
            peer.restart(round);
            if position == 0 {
                tracker.restore(tracker.saved(), round.at);
            }
        }
        peer.last_round_at = round.at;
        let now = Moment { uptime: Duration::from_millis(round.at.0 - peer.started_at.0), at: round.at };
        round.apply(&mut peer.cluster);
        let cluster = peer.receive(now.at);
        let logs =
            Vec::from_iter(peer.log_detector.requests().iter().filter_map(|request| peer.logs.read(request, now.at)));
        let interest = peer.detector.round(now, &cluster, &round.signals, &peer.log_detector.take(now, &logs));
        if let Some(host) = cluster.host(&peer.id) {
            peer.log_detector.plan(now, &Timing::REAL, &host.graph, &interest);
        }
        let changes = peer.publish();
        for other in peers.iter_mut().filter(|other| other.id != round.peer && !changes.is_empty()) {
            other.inbox.push_back((Timestamp(now.at.0 + mesh_delay_ms), round.peer.clone(), changes.clone()));
        }
        if position > 0 {
            continue;
        }
        let cluster = peers[0].cluster.cluster();
        tracker.observe(now, &cluster, &diagnose(&cluster), &Silences::default());
        if now.at < recording.times.scored {
            continue;
        }
        let mut current = tracker.current();
        let mut errors = new_errors(&cluster);
        let differences = current.iter_mut().flat_map(|problem| &mut problem.differences).chain(&mut errors);
        differences.for_each(|difference| add_quote(difference, &peers));
        outcome.note_notifications(&tracker);
        outcome.note_problems(now.at, recording.times, current, errors, cluster);
    }
    // The problem of an earlier outage counts only if it outlasts this one.
    let Times { scored, mended, .. } = recording.times;
    let is_scored = |problem: &&Problem| problem.since >= scored || problem.until.is_none_or(|until| until >= mended);
    outcome.critical_in_hindsight = tracker.saved().iter().filter(is_scored).filter(|it| is_critical(it)).count();
    let unscored = tracker.saved().iter().filter(|problem| !is_scored(problem)).count();
    outcome.warnings_in_hindsight = tracker.outages().len() - unscored - outcome.critical_in_hindsight;
    outcome
}

impl Peer {
    fn new(rounds: &[Round]) -> Self {
        let id = rounds[0].peer.clone();
        let detector = Detector::new(id.clone(), Timing::REAL);
        Self {
            id,
            detector,
            log_detector: LogDetector::default(),
            started_at: rounds[0].at,
            last_round_at: rounds[0].at,
            logs: Archive::of(rounds),
            cluster: ClusterWriter::default(),
            published: BTreeMap::new(),
            inbox: VecDeque::new(),
        }
    }

    fn restart(&mut self, round: &Round) {
        self.detector = self.detector.restarted(self.last_round_at..round.at);
        self.log_detector = self.log_detector.restarted();
        if round.is_first {
            self.started_at = round.at;
            self.published.clear();
        } else {
            // The facts are there at once. But a real detector never sees them at the uptime 0, which it gives to all that it restores.
            self.started_at = Timestamp(round.at.0 - 1);
        }
    }

    /// Takes what has arrived. Nothing arrives from a silent host until it returns.
    fn receive(&mut self, now: Timestamp) -> Cluster {
        let cluster = self.cluster.cluster();
        let has_arrived = |(at, origin, _): &mut (Timestamp, HostId, _)| {
            *at <= now && cluster.host(origin).is_some_and(|host| host.life.is_live())
        };
        while let Some((_, origin, changes)) = self.inbox.pop_front_if(has_arrived) {
            self.cluster.apply(&origin, changes);
        }
        self.cluster.cluster()
    }

    /// Applies the new results of its detector to its own cluster, and returns them.
    fn publish(&mut self) -> Vec<FactChange> {
        let new = self.detector.facts().map(|fact| (fact.key(), fact)).collect();
        let old = std::mem::replace(&mut self.published, new);
        let removed = old.keys().filter(|key| !self.published.contains_key(key)).cloned().map(FactChange::Remove);
        let changed = self
            .published
            .iter()
            .filter(|(key, fact)| old.get(key) != Some(fact))
            .map(|(_, fact)| FactChange::put(fact.clone()));
        let changes: Vec<FactChange> = removed.chain(changed).collect();
        self.cluster.apply(&self.id, changes.clone());
        changes
    }
}

/// Adds what a reader with the role `logs` gets from the hosts.
fn add_quote(difference: &mut Difference, peers: &[Peer]) {
    let Some(log) = &difference.log else { return };
    let mut quotes = peers.iter().filter(|peer| peer.id == log.host).flat_map(|peer| peer.log_detector.quotes());
    if let Some(quote) = quotes.find(|quote| quote.is_called(log.container.as_str(), log.quote)) {
        difference.text += &format!(" | {}", quote.message.gist);
    }
}

fn is_critical(problem: &Problem) -> bool {
    problem.severity == Severity::Critical
}

fn in_words(problem: &Problem) -> String {
    let Problem { severity, summary, impact, path, suspects, .. } = problem;
    let evidence: String = problem.differences.iter().map(|it| format!("      - {}\n", it.text)).collect();
    format!(
        "    {severity:?}: {summary}. {impact}\n{evidence}      path: {}; suspects: {}\n",
        path.join(" < "),
        suspects.join(", ")
    )
}
