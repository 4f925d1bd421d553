//! Runs the detectors of all peers, the diagnosis and the tracker on a recording.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::time::Duration;

use diagnosis::recording::Round;
use diagnosis::{Detector, LogDetector, Moment, Phase, Problem, Severity, Silences, Tracker, diagnose};
use topology::cluster::ClusterWriter;
use topology::model::fact::Fact;
use topology::model::graph::FactChange;
use topology::{Cluster, FactKey, HostId, Timestamp, Timing};

use crate::archive::Archive;
use crate::recording::Recording;
use crate::traffic::failed_visits;
use crate::variant::{Renaming, Variant};

/// The result of a replay, as the first peer reports it.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// The problems just before the repair.
    pub(crate) problems: Vec<Problem>,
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
    /// The subjects of all critical problems that were old enough for a notification, at any time.
    pub(crate) blamed: BTreeSet<String>,
    /// Each new set of the references of the critical problems, with its time.
    pub(crate) critical_references: Vec<(Timestamp, BTreeSet<String>)>,
    /// Each new list of problems, with its time.
    pub(crate) story: String,
    pub(crate) renaming: Renaming,
}

impl Outcome {
    pub(crate) fn critical(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(|problem| is_critical(problem))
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

pub(crate) fn run(recording: &Recording, variant: Variant) -> Outcome {
    run_with_restart(recording, variant, None)
}

/// Like [`run`], but each peer also restarts at a time.
pub(crate) fn run_with_restart(recording: &Recording, variant: Variant, restart_at: Option<Timestamp>) -> Outcome {
    let mut outcome = Outcome { renaming: variant.renaming(recording), ..Outcome::default() };
    let recording = &*variant.of(recording);
    outcome.failed_visits = failed_visits(recording);
    let mut peers: Vec<Peer> = recording.peers.iter().map(|rounds| Peer::new(rounds)).collect();
    let mut rounds: Vec<_> = recording
        .peers
        .iter()
        .enumerate()
        .flat_map(|(position, rounds)| rounds.iter().map(move |round| (position, round)))
        .collect();
    rounds.sort_by_key(|(_, round)| round.at);

    let mut tracker = Tracker::default();
    let mut told = String::new();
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
            other.inbox.push_back((Timestamp(now.at.0 + variant.mesh_delay_ms()), round.peer.clone(), changes.clone()));
        }
        if position > 0 {
            continue;
        }
        let cluster = peers[0].cluster.cluster();
        tracker.observe(now, &cluster, &diagnose(&cluster), &Silences::default());
        let mut current = tracker.current();
        current.iter_mut().for_each(|problem| add_quotes(problem, &peers));
        let seconds = recording.times.broken.seconds_until(now.at);
        let critical = current.iter().filter(|problem| is_critical(problem)).count();
        outcome.critical_after_s = outcome.critical_after_s.or((critical > 0).then_some(seconds));
        let references = current.iter().filter(|it| is_critical(it)).map(|it| it.reference.clone()).collect();
        if outcome.critical_references.last().is_none_or(|(_, last)| *last != references) {
            outcome.critical_references.push((now.at, references));
        }
        outcome.is_stuck = critical > 0;
        outcome.most_critical_at_once = outcome.most_critical_at_once.max(critical);
        let firing = tracker.outages().iter().filter(|outage| outage.phase == Phase::Firing);
        let notified = firing.filter_map(|outage| outage.current.as_ref()).filter(|problem| is_critical(problem));
        outcome.blamed.extend(notified.map(|problem| problem.subject.clone()));
        let text: String = current.iter().map(in_words).collect();
        if std::mem::replace(&mut told, text) != told {
            let stage = if now.at < recording.times.mended { "" } else { ", after the repair" };
            writeln!(outcome.story, "  {seconds} s{stage}\n{told}").expect("a string has room");
        }
        if now.at < recording.times.mended {
            outcome.problems = current;
            outcome.cluster = cluster;
        }
    }
    outcome.critical_in_hindsight = tracker.saved().iter().filter(|problem| is_critical(problem)).count();
    outcome.warnings_in_hindsight = tracker.outages().len() - outcome.critical_in_hindsight;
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
fn add_quotes(problem: &mut Problem, peers: &[Peer]) {
    for log in &problem.logs.clone() {
        let mut quotes = peers.iter().filter(|peer| peer.id == log.host).flat_map(|peer| peer.log_detector.quotes());
        if let Some(quote) = quotes.find(|quote| quote.is_called(log.container.as_str(), log.quote)) {
            problem.add_quotes(log, &quote.messages);
        }
    }
}

fn is_critical(problem: &Problem) -> bool {
    problem.severity == Severity::Critical
}

fn in_words(problem: &Problem) -> String {
    let Problem { severity, summary, impact, path, suspects, .. } = problem;
    let evidence: String = problem.evidence.iter().map(|line| format!("      - {line}\n")).collect();
    format!(
        "    {severity:?}: {summary}. {impact}\n{evidence}      path: {}; suspects: {}\n",
        path.join(" < "),
        suspects.join(", ")
    )
}
