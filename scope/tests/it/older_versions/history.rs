//! The SQLite files of a version: the recording and the changes.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use history::changes::{ChangeFilter, ChangeStore, ROWS_MAX};
use history::database::BYTES_MIN;
use history::recording::{Measured, Recording, Replay};
use serde_json::{Value, json};
use testkit::wait::wait_for;
use topology::cluster::ClusterWriter;
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{Container, Fact};
use topology::model::graph::FactChange;
use topology::model::workload::Workload;
use topology::{HostId, Timestamp};

use super::{
    FACTS, FIXTURES, PROBLEMS, STATE, compatible_versions, contains, copy_of_state, read_json, recorded_now, sample,
    write_json,
};
use crate::command::launch;

const RECORDING: &str = "history.sqlite";
const CHANGES: &str = "changes.sqlite";

/// The content of the files, as the recording version has read it.
const CONTENT: &str = "history.json";

/// The recorded period.
const START: Timestamp = Timestamp(1_800_000_000_000);
const END: Timestamp = Timestamp(START.0 + 60_000);

/// Only the host exists before this time, so the other facts are changes.
const DEPLOYED: Timestamp = Timestamp(START.0 + 20_000);

#[test]
fn the_history_of_older_versions_is_read() {
    let current = recorded_now();
    record(current.path());
    for version in compatible_versions().chain([current.path().to_owned()]) {
        let was = read_json(&version.join(CONTENT));
        let is = content(&version);
        assert!(contains(&is, &was), "{}: the content was {was}, and is read as {is}", version.display());
    }
}

#[test]
fn the_samples_of_older_versions_are_in_the_charts_of_workloads() {
    let current = recorded_now();
    record(current.path());
    for version in compatible_versions().chain([current.path().to_owned()]) {
        let state = copy_of_state(&version);
        let recording = Arc::new(open(state.path()).0);
        let moment = Replay::new(recording.clone()).go_to(END).expect("a readable file");
        let graph = &moment.cluster.host(&own()).expect("the recorded host").graph;
        let chart = |of: &Measured| recording.metrics(&own(), of, DEPLOYED, END).expect("a readable file");
        let is_measured = |container: &&Arc<Container>| !chart(&Measured::Container(container.id.clone())).is_empty();
        let container = graph.containers.values().find(is_measured).expect("a container with metrics");
        let of_workload = chart(&Measured::Workload(Workload::of(container).key()));
        assert!(of_workload.iter().any(|series| series.id == "docker_memory_usage"), "{}", version.display());
    }
}

#[test]
fn the_unreadable_files_of_0_4_are_set_aside_with_a_message() {
    let version = Path::new(FIXTURES).join("0.4.0");
    let state = tempfile::tempdir().expect("a directory");
    let directory = state.path().join("front");
    fs::rename(copy_of_state(&version).keep(), &directory).expect("both are temporary directories");
    let log = tempfile::NamedTempFile::new().expect("a file");
    let _peer = launch(state.path(), log.reopen().expect("our own file"));
    for (old, kept) in [
        (RECORDING, "history.sqlite.old-1"),
        ("relations.sqlite", "relations.sqlite.old"),
        (PROBLEMS, "problems.json.old"),
    ] {
        wait_for(kept, || {
            let text = fs::read_to_string(log.path()).expect("our own file");
            text.contains(kept).then_some(()).ok_or(text)
        });
        assert!(fs::read(directory.join(kept)).ok() == fs::read(version.join(STATE).join(old)).ok(), "{old}");
    }
}

/// Reads both files, and checks the facts in them.
fn content(version: &Path) -> Value {
    let state = copy_of_state(version);
    let (recording, changes) = open(state.path());
    let recording = Arc::new(recording);
    check_facts(version, &recording);
    let metrics = recording.metrics(&own(), &Measured::Host, START, END).expect("a readable file");
    let recorded = BTreeMap::from_iter(metrics.into_iter().map(|series| (series.id, series.samples)));
    let changes = changes.changes(START, END, ChangeFilter::All, ROWS_MAX).expect("a readable file").rows;
    assert!(!recorded.is_empty() && !changes.is_empty());
    json!({ "metrics": recorded, "changes": changes })
}

fn check_facts(version: &Path, recording: &Arc<Recording>) {
    let moment = Replay::new(recording.clone()).go_to(DEPLOYED).expect("a readable file");
    let graph = &moment.cluster.host(&own()).expect("the recorded host").graph;
    let facts = read_json(&version.join(FACTS));
    for (key, was) in facts.as_object().expect("a map of facts").iter().filter(|(key, _)| *key != "summary") {
        let is = json!(graph.fact(&key.parse().expect("a known key")));
        assert!(contains(&is, was), "{}: {key} was {was}, and is read as {is}", version.display());
    }
}

pub(super) fn record(version: &Path) {
    let (recording, changes) = open(&version.join(STATE));
    let mut writer = ClusterWriter::default();
    for now in (START.0..=END.0).step_by(4000).map(Timestamp) {
        let mut facts = sample();
        facts.retain(|fact| now >= DEPLOYED || matches!(fact, Fact::Host(_)));
        writer.apply(&own(), facts.into_iter().map(FactChange::put));
        writer.add_metrics(&own(), SyntheticHost::new(0, 2).metrics(now));
        recording.observe(now, &writer.cluster());
        changes.observe(now, &writer.cluster());
        recording.commit(now).and(changes.commit()).expect("the source code is writable");
    }
    drop((recording, changes));
    write_json(&version.join(CONTENT), &content(version));
}

fn open(state: &Path) -> (Recording, ChangeStore) {
    (Recording::new(state.join(RECORDING), BYTES_MIN, own()), ChangeStore::new(state.join(CHANGES), BYTES_MIN, own()))
}

fn own() -> HostId {
    HostId::new("recorded").expect("a valid id")
}
