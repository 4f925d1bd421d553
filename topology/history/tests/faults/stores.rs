//! A host that changes in a known way, and the checks that a store has its changes.

use std::path::Path;
use std::sync::Arc;

use history::changes::{ChangeFilter, ChangeKind, ChangeStore};
use history::database::{BYTES_MIN, DatabaseError};
use history::recording::{Recording, Replay};
use topology::cluster::ClusterWriter;
use topology::model::fact::{self, Container, Fact};
use topology::model::graph::FactChange;
use topology::{Cluster, ContainerId, HostId, Timestamp};

/// Time between two steps. So a run has snapshots.
const STEP_MS: u64 = 100_000;

/// The functions that both stores have.
pub(crate) trait Store: Sized {
    fn open(path: &Path) -> Self;
    fn record(&self, now: Timestamp, cluster: &Cluster) -> Result<(), DatabaseError>;
    fn has_problem(&self) -> bool;
    /// Checks that the store has all steps up to `committed`. It may have further steps up to `all`, but none twice.
    fn check(&self, committed: u32, all: u32) -> Result<(), String>;
}

/// In each step, this host starts a container.
#[derive(Default)]
pub(crate) struct Host {
    writer: ClusterWriter,
    steps: u32,
}

impl Host {
    pub(crate) fn step(&mut self, store: &impl Store) -> Result<(), DatabaseError> {
        self.steps += 1;
        let now = time(self.steps);
        let name = format!("web{}", self.steps);
        let container = Container::new(ContainerId::new(&name).unwrap());
        let facts = [
            Fact::Host(fact::Host { name: "alpha".into(), ..fact::Host::default() }),
            Fact::Container(Container { name, created_at: now, started_at: Some(now), ..container }),
        ];
        self.writer.apply(&own(), facts.map(FactChange::put));
        store.record(now, &self.writer.cluster())
    }
}

impl Store for Arc<Recording> {
    fn open(path: &Path) -> Self {
        Self::new(Recording::new(path.to_owned(), BYTES_MIN, own()))
    }

    fn record(&self, now: Timestamp, cluster: &Cluster) -> Result<(), DatabaseError> {
        self.observe(now, cluster);
        self.commit(now)
    }

    fn has_problem(&self) -> bool {
        self.status().problem.is_some()
    }

    fn check(&self, committed: u32, all: u32) -> Result<(), String> {
        let mut replay = Replay::new(self.clone());
        for step in 1..=all {
            let moment = replay.go_to(time(step)).map_err(|error| error.to_string())?;
            let containers = moment.cluster.host(&own()).map_or(0, |host| host.graph.containers.len());
            if (step <= committed || moment.is_recorded) && containers != step as usize {
                return Err(format!("step {step} has {containers} containers"));
            }
        }
        Ok(())
    }
}

impl Store for ChangeStore {
    fn open(path: &Path) -> Self {
        Self::new(path.to_owned(), BYTES_MIN, own())
    }

    fn record(&self, now: Timestamp, cluster: &Cluster) -> Result<(), DatabaseError> {
        self.observe(now, cluster);
        self.commit()
    }

    fn has_problem(&self) -> bool {
        self.status().problem.is_some()
    }

    fn check(&self, committed: u32, all: u32) -> Result<(), String> {
        let changes =
            self.changes(time(0), time(all + 1), ChangeFilter::All, 100).map_err(|error| error.to_string())?;
        let created = changes.rows.iter().filter(|change| change.kind == ChangeKind::ContainerCreated).count();
        // The table begins when its file has been created. Older containers are not new.
        let new_until = |last| (1..=last).filter(|step| time(*step) >= changes.known_since).count();
        let has_containers = committed == 0 || (new_until(committed)..=new_until(all)).contains(&created);
        if has_containers { Ok(()) } else { Err(format!("{created} new containers")) }
    }
}

fn own() -> HostId {
    HostId::new("peer").unwrap()
}

fn time(step: u32) -> Timestamp {
    Timestamp(1_800_000_000_000 + u64::from(step) * STEP_MS)
}
