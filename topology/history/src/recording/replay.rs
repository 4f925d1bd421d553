//! Builds the cluster of a past moment.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};
use std::thread::available_parallelism;

use rusqlite::Connection;
use topology::cluster::ClusterWriter;
use topology::model::metrics::MetricHistory;
use topology::{Cluster, HostId, Threads, Timestamp};

use super::host_source::HostSource;
use super::samples::{self, SampleReader};
use super::schema::DeltaPosition;
use super::sources::{self, SourceReader, Sources};
use super::timeline::{Run, Timeline};
use super::{Recording, entries};
use crate::database::DatabaseError;

/// Maximum number of threads that build a moment. The host has other work, and the allocator of a peer has only two arenas.
const THREADS_MAX: usize = 2;

/// Number of cores that this process may use. Finding it reads files of the cgroup.
static CORES: LazyLock<usize> = LazyLock::new(|| available_parallelism().map_or(1, usize::from));

/// The map at a past moment.
#[derive(Clone, Debug)]
pub struct Moment {
    /// The time that was asked for.
    pub at: Timestamp,
    /// The hosts, including the unknown ones. The own host has its metrics of the last two minutes.
    pub cluster: Cluster,
    /// Whether this peer has recorded at that time. If not, all hosts are unknown.
    pub is_recorded: bool,
    /// The hosts that the recording knows only from other times, ordered by id. A host that was removed from the map is not listed.
    pub unknown: Vec<UnknownHost>,
}

/// A host without facts at some moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownHost {
    /// Its peer.
    pub id: HostId,
    /// Its name at another time.
    pub name: String,
}

/// Moves through a recording. Each move decodes only the facts that differ from those of the previous moment.
///
/// A [`View`](topology::View) can follow the clusters of one replay. Their versions cannot be compared with those of other clusters.
pub struct Replay {
    recording: Arc<Recording>,
    threads: Threads,
    /// The [generation](crate::database::Database::generation) from which `reader` has its rows.
    generation: u64,
    reader: SourceReader,
    writer: ClusterWriter,
    /// The entries that `writer` has.
    hosts: BTreeMap<HostId, HostSource>,
    /// The metrics that `writer` has.
    metrics: Option<OwnMetrics>,
}

/// The metrics of the host that has recorded a moment.
#[derive(Clone)]
struct OwnMetrics {
    host: HostId,
    samples: Vec<DeltaPosition>,
    history: Arc<MetricHistory>,
}

impl Replay {
    /// A replay that has read nothing yet. It starts up to two threads, which end when it and its clusters are dropped.
    #[must_use]
    pub fn new(recording: Arc<Recording>) -> Self {
        let threads = Threads::start(THREADS_MAX.min(*CORES));
        let writer = ClusterWriter::with_threads(threads.clone());
        Self {
            recording,
            threads,
            generation: 0,
            reader: SourceReader::default(),
            writer,
            hosts: BTreeMap::new(),
            metrics: None,
        }
    }

    /// The threads of this replay. A move and the updates of its views are faster if they [run](Threads::run) there together.
    #[must_use]
    pub fn threads(&self) -> &Threads {
        &self.threads
    }

    /// The map at any time.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn go_to(&mut self, at: Timestamp) -> Result<Moment, DatabaseError> {
        let (Sources { recorded: mut hosts, unknown }, metrics) = {
            let recording = self.recording.clone();
            let mut store = recording.store();
            if std::mem::replace(&mut self.generation, store.database.generation()) != self.generation {
                self.reader = SourceReader::default();
                self.metrics.iter_mut().for_each(|metrics| metrics.samples.clear());
            }
            store.query(at, |connection, timeline| self.read(connection, &timeline, at))?
        };
        let is_recorded = metrics.is_some();
        let metrics = metrics.filter(|metrics| hosts.contains_key(&metrics.host));
        hosts.extend(unknown.iter().map(|(host, name)| (host.clone(), HostSource::unknown(name))));
        self.set_hosts(hosts);
        self.set_metrics(metrics);
        let unknown = unknown.into_iter().map(|(id, name)| UnknownHost { id, name }).collect();
        Ok(Moment { at, cluster: self.writer.cluster(), is_recorded, unknown })
    }

    /// The metrics are `None` if the time is not recorded.
    fn read(
        &mut self,
        connection: &Connection,
        timeline: &Timeline,
        at: Timestamp,
    ) -> rusqlite::Result<(Sources, Option<OwnMetrics>)> {
        let previous = |run: &Run| timeline.runs.iter().rfind(|other| other.start < run.start);
        let Some(run) = timeline.run_at(at) else {
            let near =
                timeline.run_near(at).map(|run| sources::in_gap(connection, (previous(run), run), run.position(at)));
            return Ok((near.transpose()?.unwrap_or_default(), None));
        };
        let sources = self.reader.read(connection, (previous(run), run), run.position(at))?;
        let samples = samples::recent(connection, run.start, run.position(at))?;
        let history = match self.metrics.as_ref().filter(|metrics| metrics.samples == samples && !samples.is_empty()) {
            Some(metrics) => metrics.history.clone(),
            None => Arc::new(SampleReader::default().history(connection, &samples)?),
        };
        Ok((sources, Some(OwnMetrics { host: run.own.clone(), samples, history })))
    }

    fn set_hosts(&mut self, hosts: BTreeMap<HostId, HostSource>) {
        self.hosts.keys().filter(|host| !hosts.contains_key(*host)).for_each(|host| self.writer.forget(host));
        let old = &self.hosts;
        let empty = HostSource::default();
        let changed: Vec<_> = hosts.keys().filter(|host| old.get(*host) != hosts.get(*host)).collect();
        entries::apply(&mut self.writer, &changed, |host| hosts[host].changes_since(old.get(host).unwrap_or(&empty)));
        self.hosts = hosts;
    }

    fn set_metrics(&mut self, metrics: Option<OwnMetrics>) {
        let old = std::mem::replace(&mut self.metrics, metrics);
        if let (Some(old), Some(new)) = (&old, &self.metrics)
            && Arc::ptr_eq(&old.history, &new.history)
        {
            return;
        }
        if let Some(old) = old {
            self.writer.set_metrics(&old.host, Arc::default());
        }
        if let Some(new) = &self.metrics {
            self.writer.set_metrics(&new.host, new.history.clone());
        }
    }
}

impl fmt::Debug for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replay").field("hosts", &self.hosts.len()).finish_non_exhaustive()
    }
}
