//! Builds the cluster of a past moment.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use rusqlite::Connection;
use topology::cluster::ClusterWriter;
use topology::gauges::GaugeHistory;
use topology::{Cluster, HostId, Timestamp};

use super::host_source::HostSource;
use super::samples::{self, SampleReader};
use super::schema::Based;
use super::sources::{self, SourceReader, Sources};
use super::timeline::{Run, Timeline};
use super::{Recording, entries};
use crate::database::DatabaseError;

/// The map at a past moment.
#[derive(Clone, Debug)]
pub struct Moment {
    /// The time that was asked for.
    pub at: Timestamp,
    /// The hosts, including the unknown ones. The own host has its gauges of the last two minutes.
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
    /// The [generation](crate::database::Database::generation) from which `reader` has its rows.
    generation: u64,
    reader: SourceReader,
    writer: ClusterWriter,
    /// The entries that `writer` has.
    hosts: BTreeMap<HostId, HostSource>,
    /// The gauges that `writer` has.
    gauges: Option<OwnGauges>,
}

/// The gauges of the host that has recorded a moment.
#[derive(Clone)]
struct OwnGauges {
    host: HostId,
    samples: Vec<Based>,
    history: Arc<GaugeHistory>,
}

impl Replay {
    /// A replay that has read nothing yet.
    #[must_use]
    pub fn new(recording: Arc<Recording>) -> Self {
        let (reader, writer, hosts) = Default::default();
        Self { recording, generation: 0, reader, writer, hosts, gauges: None }
    }

    /// The map at any time.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn go_to(&mut self, at: Timestamp) -> Result<Moment, DatabaseError> {
        let (Sources { recorded: mut hosts, unknown }, gauges) = {
            let recording = self.recording.clone();
            let mut store = recording.store();
            if std::mem::replace(&mut self.generation, store.database.generation()) != self.generation {
                self.reader = SourceReader::default();
                self.gauges.iter_mut().for_each(|gauges| gauges.samples.clear());
            }
            store.query(at, |connection, timeline| self.read(connection, &timeline, at))?
        };
        let is_recorded = gauges.is_some();
        let gauges = gauges.filter(|gauges| hosts.contains_key(&gauges.host));
        hosts.extend(unknown.iter().map(|(host, name)| (host.clone(), HostSource::unknown(name))));
        self.set_hosts(hosts);
        self.set_gauges(gauges);
        let unknown = unknown.into_iter().map(|(id, name)| UnknownHost { id, name }).collect();
        Ok(Moment { at, cluster: self.writer.cluster(), is_recorded, unknown })
    }

    /// The gauges are `None` if the time is not recorded.
    fn read(
        &mut self,
        connection: &Connection,
        timeline: &Timeline,
        at: Timestamp,
    ) -> rusqlite::Result<(Sources, Option<OwnGauges>)> {
        let previous = |run: &Run| timeline.runs.iter().rfind(|other| other.start < run.start);
        let Some(run) = timeline.run_at(at) else {
            let near =
                timeline.run_near(at).map(|run| sources::in_gap(connection, (previous(run), run), run.position(at)));
            return Ok((near.transpose()?.unwrap_or_default(), None));
        };
        let sources = self.reader.read(connection, (previous(run), run), run.position(at))?;
        let samples = samples::recent(connection, run.start, run.position(at))?;
        let history = match self.gauges.as_ref().filter(|gauges| gauges.samples == samples && !samples.is_empty()) {
            Some(gauges) => gauges.history.clone(),
            None => Arc::new(SampleReader::default().history(connection, &samples)?),
        };
        Ok((sources, Some(OwnGauges { host: run.own.clone(), samples, history })))
    }

    fn set_hosts(&mut self, hosts: BTreeMap<HostId, HostSource>) {
        self.hosts.keys().filter(|host| !hosts.contains_key(*host)).for_each(|host| self.writer.forget(host));
        for (host, source) in &hosts {
            let old = self.hosts.get(host);
            if old != Some(source) {
                entries::apply(&mut self.writer, host, &source.changes_since(old.unwrap_or(&HostSource::default())));
            }
        }
        self.hosts = hosts;
    }

    fn set_gauges(&mut self, gauges: Option<OwnGauges>) {
        let old = std::mem::replace(&mut self.gauges, gauges);
        if let (Some(old), Some(new)) = (&old, &self.gauges)
            && Arc::ptr_eq(&old.history, &new.history)
        {
            return;
        }
        if let Some(old) = old {
            self.writer.set_gauges(&old.host, Arc::default());
        }
        if let Some(new) = &self.gauges {
            self.writer.set_gauges(&new.host, new.history.clone());
        }
    }
}

impl fmt::Debug for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replay").field("hosts", &self.hosts.len()).finish_non_exhaustive()
    }
}
