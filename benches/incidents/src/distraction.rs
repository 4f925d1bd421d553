//! Adds harmless events to a recording. Real systems have them all the time, and the labs hardly ever.

use std::collections::BTreeMap;

use diagnosis::recording::Round;
use logs::Line;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use topology::cluster::ClusterWriter;
use topology::model::fact::{ChangeDetail, Container, Fact, Process, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::model::image_name::image_name;
use topology::model::signal::{Holder, Signal};
use topology::model::workload::is_job;
use topology::{ContainerId, FactKey, Timestamp};

use crate::recording::{Recording, applications, cluster_at};

/// A harmless change happens this many milliseconds before the outage.
const LEAD_MS: u64 = 5000;

/// The noise of a log begins this many milliseconds before the recording, and so fills its first reading. Otherwise it would be new.
const NOISE_LEAD_MS: u64 = 3_600_000;

/// The average time between two lines of noise in one log.
const NOISE_INTERVAL_MS: u64 = 8000;

/// The errors of a log that nobody cares about. `#` stands for a number. The second one is half as frequent as the first, the third a
/// third, and so on. So an error that has not occurred before is nothing unusual.
const NOISE: [&str; 24] = [
    "ERROR failed to send metrics batch #: context deadline exceeded",
    "ERROR client closed the connection before the response to request # was complete",
    "WARN slow operation took # ms, which exceeds the threshold",
    "ERROR invalid session cookie from user #",
    "ERROR cannot parse the header Accept-Language of request #",
    "ERROR thumbnail for attachment # could not be generated: unsupported format",
    "WARN the option legacy_mode is deprecated, and was used by request #",
    "ERROR delivery of webhook # failed, and will be retried",
    "ERROR translation not found for key label_#",
    "ERROR validation failed for field phone of record #",
    "ERROR unable to determine the country of visitor #",
    "ERROR duplicate submission of form # was rejected",
    "ERROR unexpected end of JSON input at offset #",
    "ERROR could not refresh the avatar of account #: upstream returned nothing",
    "ERROR optimistic update of record # failed because of a concurrent edit",
    "ERROR tracing exporter dropped # spans: buffer overflow",
    "ERROR malformed URL in the referrer of request #",
    "ERROR feed # is not valid XML",
    "ERROR upload # exceeds the maximum size",
    "ERROR unknown time zone in the profile of user #",
    "ERROR signature of callback # does not match",
    "ERROR cleanup skipped temporary item #, which is still in use",
    "ERROR search query # has unbalanced quotes",
    "ERROR unhandled rejection in analytics hook #",
];

fn time_of_change(recording: &Recording) -> Timestamp {
    Timestamp(recording.times.broken.0 - LEAD_MS)
}

/// Replaces all containers of one workload with those of a new image. The workload is any one that is innocent.
pub(crate) fn deploy(recording: &mut Recording, is_innocent: impl Fn(&str) -> bool) {
    let at = time_of_change(recording);
    let cluster = cluster_at(&recording.peers[0], at);
    let mut workloads = BTreeMap::<String, Vec<_>>::new();
    for (_, host) in cluster.hosts() {
        for container in applications(&host.graph).filter(|container| !is_job(container)) {
            let name = SymptomEndpoint::of_container(&host.graph, container).name;
            workloads.entry(name).or_default().push(Replacement { graph: &host.graph, old: container, at });
        }
    }
    workloads.retain(|name, _| is_innocent(name));
    let workloads = Vec::from_iter(workloads.into_values());
    let replacements = workloads.choose(&mut ChaCha8Rng::seed_from_u64(at.0)).expect("each lab has several workloads");
    for replacement in replacements {
        recording.peers.iter_mut().for_each(|rounds| replacement.apply(rounds));
    }
}

/// A new container takes over the processes and connections of an old one, so no request fails.
struct Replacement<'a> {
    graph: &'a HostGraph,
    old: &'a Container,
    at: Timestamp,
}

impl Replacement<'_> {
    fn new_id(&self) -> ContainerId {
        let reversed: String = self.old.id.as_str().chars().rev().collect();
        ContainerId::new(&reversed).expect("the characters of an ID")
    }

    fn apply(&self, rounds: &mut [Round]) {
        self.split_log(&mut rounds[0]);
        let first = rounds.partition_point(|round| round.at < self.at);
        let later = &mut rounds[first..];

        let processes = self.graph.processes.values().filter(|it| it.container.as_ref() == Some(&self.old.id));
        let facts =
            processes.map(|process| Fact::Process(Process::clone(process))).chain([Fact::Container(self.old.clone())]);
        let changes = later[0].hosts.entry(self.graph.peer.clone()).or_default().get_or_insert_default();
        changes.facts.splice(..0, facts);

        later.iter_mut().for_each(|round| self.rename(round));
        let changes = later[0].hosts.entry(self.graph.peer.clone()).or_default().get_or_insert_default();
        changes.removed.push(FactKey::Container(self.old.id.clone()).to_string());
    }

    fn rename(&self, round: &mut Round) {
        let new_id = self.new_id();
        let json = serde_json::to_string(round).expect("plain data").replace(self.old.id.as_str(), new_id.as_str());
        *round = serde_json::from_str(&json).expect("only an ID has changed");
        for fact in round.hosts.values_mut().flatten().flat_map(|changes| &mut changes.facts) {
            if let Fact::Container(container) = fact
                && container.id == new_id
            {
                container.image = format!("{}:harmless", image_name(&container.image));
                container.image_id = None;
                container.created_at = self.at;
                container.started_at = container.started_at.max(Some(self.at));
            }
        }
    }

    /// The first round has all logs.
    fn split_log(&self, first: &mut Round) {
        let Some(old) = first.logs.iter_mut().find(|log| log.container == self.old.id) else { return };
        let mut new = old.clone();
        old.lines.retain(|line| line.time < self.at.exact());
        new.lines.retain(|line| line.time >= self.at.exact());
        new.container = self.new_id();
        new.has_start = true;
        first.logs.push(new);
    }
}

/// Edits a file that all containers mount.
pub(crate) fn edit_shared_file(recording: &mut Recording) {
    let at = time_of_change(recording);
    let detail = ChangeDetail::FilesEdited { first: "/etc/shared/harmless.conf".to_owned(), more: 0, object: None };
    for rounds in &mut recording.peers {
        let cluster = cluster_at(rounds, at);
        let own = cluster.host(&rounds[0].peer).expect("a peer knows its host");
        let signals = applications(&own.graph).map(|container| Signal::Changed {
            holder: Holder::Container(container.id.clone()),
            detail: detail.clone(),
            at: Some(at),
        });
        let next = rounds.partition_point(|round| round.at < at);
        rounds[next].signals.extend(signals);
    }
}

/// Adds a trickle of varied errors to each log, while its container runs.
pub(crate) fn add_noise(recording: &mut Recording) {
    let mut random = ChaCha8Rng::seed_from_u64(recording.times.broken.0);
    let ranks = Vec::from_iter((1..=NOISE.len() as u32).zip(NOISE));
    for rounds in &mut recording.peers {
        let mut periods = running_periods(rounds);
        for log in &mut rounds[0].logs {
            for (from, until) in periods.remove(&log.container).unwrap_or_default() {
                let mut at = from.0 + random.random_range(0..2 * NOISE_INTERVAL_MS);
                while at < until.0 {
                    let (_, template) =
                        ranks.choose_weighted(&mut random, |(rank, _)| 1.0 / f64::from(*rank)).expect("valid weights");
                    let text = template.replace('#', &random.random_range(100..100_000_u32).to_string());
                    log.lines.push(Line { time: Timestamp(at).exact(), text, is_stderr: true, ..Line::default() });
                    at += random.random_range(1..2 * NOISE_INTERVAL_MS);
                }
            }
            log.lines.sort_by_key(|line| line.time);
        }
    }
}

/// For each container of a peer: from each of its starts to the last round in which it ran.
fn running_periods(rounds: &[Round]) -> BTreeMap<ContainerId, BTreeMap<Timestamp, Timestamp>> {
    let earliest = Timestamp(rounds[0].at.0 - NOISE_LEAD_MS);
    let mut writer = ClusterWriter::default();
    let mut periods = BTreeMap::<_, BTreeMap<_, _>>::new();
    for round in rounds {
        round.apply(&mut writer);
        let cluster = writer.cluster();
        for container in cluster.host(&round.peer).into_iter().flat_map(|own| applications(&own.graph)) {
            let start = container.started_at.unwrap_or_default().max(earliest);
            periods.entry(container.id.clone()).or_default().insert(start, round.at);
        }
    }
    periods
}
