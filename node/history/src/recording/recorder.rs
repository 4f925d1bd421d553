//! Records one run: compares each cluster with the previous one, and turns the differences into rows. No IO.

use std::collections::BTreeMap;
use std::sync::Arc;

use topology::cluster::HostEntry;
use topology::{Cluster, HostId, Timestamp};

use super::activity::MinuteWriter;
use super::batch::BatchWriter;
use super::entries;
use super::map_changes::ChangeDetector;
use super::pending::{PendingRun, Row};
use super::samples::{Sample, SampleWriter};
use super::schema::{Offset, RUN_SPACING};
use super::snapshots::{Progress, Snapshots};

/// If the recorder is not called for so many milliseconds, the machine was suspended or its clock was set forward.
const SILENCE_MAX_MS: i64 = 2 * 60_000;

/// If the clock goes back by at most so many milliseconds, the time of the run stands still until the clock has caught up.
const STEP_BACK_MAX_MS: i64 = 2000;

/// The cluster of a new peer is empty, and fills within so many milliseconds. This is no change of the map.
const FILLING_MS: i64 = 15_000;

/// A moment needs at most so many bytes of the log, before compression. In a large mesh, the limit is the size of all snapshots.
const REPLAYED_BYTES: u64 = 4 << 20;

/// A further host is recorded only if the full snapshots use less than the size limit divided by this number.
const SNAPSHOTS_SHARE: u64 = 8;

/// Maximum number of stored characters of a host's name.
const NAME_CHARS_MAX: usize = 255;

/// The state of the current run.
pub(super) struct Recorder {
    pub(super) run: PendingRun,
    bytes_max: u64,
    /// The last cluster that was recorded.
    cluster: Cluster,
    /// Has the same hosts as `cluster`.
    stays: BTreeMap<HostId, Stay>,
    next_stay: i64,
    /// See [`FILLING_MS`].
    filled_at: Offset,
    log_bytes: u64,
    batch: BatchWriter,
    samples: SampleWriter,
    changes: ChangeDetector,
    minutes: MinuteWriter,
}

/// A period in which a host is on the map.
struct Stay {
    number: i64,
    since: Offset,
    /// `None` if the file has no room for the host.
    snapshots: Option<Snapshots>,
}

impl Stay {
    fn row(&self, host: &HostEntry, until: Option<Offset>) -> Row {
        let name = host.graph.name().chars().take(NAME_CHARS_MAX).collect();
        Row::Stay { number: self.number, peer: host.graph.peer.clone(), name, since: self.since, until }
    }
}

impl Recorder {
    /// Starts a run with a snapshot of each host.
    pub(super) fn start(now: Timestamp, cluster: &Cluster, own: HostId, bytes_max: u64) -> Self {
        let mut recorder = Self {
            run: PendingRun::new(now, own),
            bytes_max,
            cluster: Cluster::default(),
            stays: BTreeMap::new(),
            next_stay: 0,
            filled_at: FILLING_MS,
            log_bytes: 0,
            batch: BatchWriter::default(),
            samples: SampleWriter::default(),
            changes: ChangeDetector::default(),
            minutes: MinuteWriter::default(),
        };
        recorder.observe(cluster);
        recorder
    }

    /// Starts another run with the last cluster of this one.
    pub(super) fn successor(&self, now: Timestamp) -> Self {
        let started = Self::start(now, &self.cluster, self.run.own.clone(), self.bytes_max);
        Self { filled_at: (self.filled_at - self.run.last).max(0), ..started }
    }

    /// Sets the time of the run. Returns `false` if the clock has jumped, so that the run must end.
    pub(super) fn advance(&mut self, now: Timestamp) -> bool {
        let offset = now.0.checked_signed_diff(self.run.started_at.0).unwrap_or(i64::MAX);
        let is_near = (self.run.last - STEP_BACK_MAX_MS..=self.run.last + SILENCE_MAX_MS).contains(&offset);
        let continues = is_near && offset < RUN_SPACING / 2;
        if continues {
            self.run.last = self.run.last.max(offset);
        }
        continues
    }

    /// Records the differences to the previous cluster.
    pub(super) fn observe(&mut self, cluster: &Cluster) {
        let earlier = std::mem::replace(&mut self.cluster, cluster.clone());
        let (mut old_hosts, mut added) = (earlier.hosts().peekable(), Vec::new());
        for (peer, new) in cluster.hosts() {
            while let Some((_, old)) = old_hosts.next_if(|(old_peer, _)| *old_peer < peer) {
                self.remove_host(old);
            }
            match old_hosts.next_if(|(old_peer, _)| *old_peer == peer) {
                Some((_, old)) if std::ptr::eq(old, new) => {}
                Some((_, old)) => self.update_host(old, new),
                None => added.push(new),
            }
        }
        old_hosts.for_each(|(_, old)| self.remove_host(old));
        self.add_hosts(added);

        let change = self.changes.finish();
        if !(change.fills_cluster && self.run.last < self.filled_at) {
            self.minutes.add(&mut self.run, change);
        }
        if self.samples.is_due(&self.run) {
            let others = cluster.hosts().filter(|(peer, _)| **peer != self.run.own);
            let others = others.filter_map(|(peer, host)| Some((self.stays.get(peer)?.number, host)));
            let sample = Sample::of(cluster.host(&self.run.own), others);
            self.samples.add(&mut self.run, sample);
        }
    }

    /// Takes the snapshots that are due.
    pub(super) fn take_snapshots(&mut self) {
        let all_snapshots = self.snapshots().map(|snapshots| snapshots.full.plain_bytes).sum();
        let (now, log_bytes_max) = (self.progress(), REPLAYED_BYTES.min(self.bytes_max / 2).max(all_snapshots));
        for (stay, (_, host)) in self.stays.values_mut().zip(self.cluster.hosts()) {
            if let Some(snapshots) = stay.snapshots.as_mut().filter(|it| it.is_due(now, log_bytes_max)) {
                self.run.push(snapshots.take(host, now));
            }
        }
    }

    /// Passes everything that was recorded to the run, as rows.
    pub(super) fn finish_rows(&mut self) {
        self.batch.finish(&mut self.run);
        self.minutes.flush(&mut self.run);
    }

    /// Number of hosts for which the file has no room.
    pub(super) fn omitted_hosts(&self) -> usize {
        self.stays.len() - self.snapshots().count()
    }

    fn add_hosts(&mut self, mut hosts: Vec<&HostEntry>) {
        if hosts.is_empty() {
            return;
        }
        hosts.sort_by_key(|host| host.graph.peer != self.run.own);
        let mut used: u64 = self.snapshots().map(|snapshots| snapshots.full.packed_bytes).sum();
        for host in hosts {
            let mut stay = Stay { number: self.next_stay, since: self.run.last, snapshots: None };
            self.next_stay += 1;
            self.run.push(stay.row(host, None));
            if used < self.bytes_max / SNAPSHOTS_SHARE || host.graph.peer == self.run.own {
                let (snapshots, row) = Snapshots::start(stay.number, host, self.progress());
                used += snapshots.full.packed_bytes;
                stay.snapshots = Some(snapshots);
                self.run.push(row);
                self.changes.add_host(host);
            }
            self.stays.insert(host.graph.peer.clone(), stay);
        }
    }

    fn update_host(&mut self, old: &HostEntry, new: &HostEntry) {
        let Some(stay) = self.stays.get_mut(&new.graph.peer) else { return };
        if old.graph.name() != new.graph.name() {
            self.run.push(stay.row(new, None));
        }
        let Some(snapshots) = &mut stay.snapshots else { return };
        let keys = if Arc::ptr_eq(&old.graph, &new.graph) { Vec::new() } else { new.graph.changed_keys(&old.graph) };
        self.changes.update_host(old, new, &keys);
        let mut record = Vec::new();
        entries::put_facts(&mut record, new, &keys);
        entries::put_condition(&mut record, new, Some(old));
        snapshots.note(keys);
        if !record.is_empty() {
            self.log_bytes += record.len() as u64;
            self.batch.add(&mut self.run, stay.number, &record);
        }
    }

    fn remove_host(&mut self, host: &HostEntry) {
        let Some(stay) = self.stays.remove(&host.graph.peer) else { return };
        self.run.push(stay.row(host, Some(self.run.last)));
        if stay.snapshots.is_some() {
            self.changes.remove_host(host);
        }
    }

    fn snapshots(&self) -> impl Iterator<Item = &Snapshots> {
        self.stays.values().filter_map(|stay| stay.snapshots.as_ref())
    }

    fn progress(&self) -> Progress {
        Progress { offset: self.run.last, log_bytes: self.log_bytes }
    }
}
