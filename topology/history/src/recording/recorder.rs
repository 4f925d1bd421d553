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

/// The cluster of a new peer is empty, and fills within so many milliseconds. This counts as one moment, and as no activity.
const FILLING_MS: i64 = 15_000;

/// A moment needs at most so many bytes of the log, before compression. In a large mesh, the limit is the size of all snapshots.
const REPLAYED_BYTES: u64 = 4 << 20;

/// A further host is recorded only if the full snapshots use less than the size limit divided by this number.
const SNAPSHOTS_SHARE: u64 = 8;

/// If the full snapshots would use more than the size limit divided by this number, the largest hosts are omitted.
const LARGEST_SHARE: u64 = 4;

/// A host is measured again when its records have reached the size limit divided by this number.
const UNMEASURED_SHARE: u64 = 16;

/// After so many milliseconds, the recorder checks again whether there is room for an omitted host.
const ADMISSION_INTERVAL_MS: i64 = 5 * 60_000;

/// Maximum number of stored characters of a host's name.
const NAME_CHARS_MAX: usize = 255;

/// The state of the current run.
pub(super) struct Recorder {
    pub(super) run: PendingRun,
    bytes_max: u64,
    /// The last cluster that was recorded.
    cluster: Cluster,
    /// Has the same hosts as `cluster`.
    sessions: BTreeMap<HostId, HostSession>,
    next_session: i64,
    /// See [`FILLING_MS`].
    filled_at: Offset,
    log_bytes: u64,
    batch: BatchWriter,
    samples: SampleWriter,
    changes: ChangeDetector,
    minutes: MinuteWriter,
}

/// A period in which a host is on the map.
struct HostSession {
    number: i64,
    since: Offset,
    /// `None` if the file has no room for the host.
    snapshots: Option<Snapshots>,
    /// When a host without snapshots is checked next.
    admission_at: Offset,
}

impl HostSession {
    fn row(&self, host: &HostEntry, until: Option<Offset>) -> Row {
        let name = host.graph.name().chars().take(NAME_CHARS_MAX).collect();
        Row::HostSession { number: self.number, peer: host.graph.peer.clone(), name, since: self.since, until }
    }
}

impl Recorder {
    /// Starts a run with a snapshot of each host.
    pub(super) fn start(now: Timestamp, cluster: &Cluster, own: HostId, bytes_max: u64) -> Self {
        let mut recorder = Self {
            run: PendingRun::new(now, own),
            bytes_max,
            cluster: Cluster::default(),
            sessions: BTreeMap::new(),
            next_session: 0,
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
        let mut old_hosts = earlier.hosts().peekable();
        let mut records = Vec::new();
        for (peer, new) in cluster.hosts() {
            while let Some((_, old)) = old_hosts.next_if(|(old_peer, _)| *old_peer < peer) {
                self.remove_host(old);
            }
            match old_hosts.next_if(|(old_peer, _)| *old_peer == peer) {
                Some((_, old)) if std::ptr::eq(old, new) => {}
                Some((_, old)) => records.extend(self.update_host(old, new).map(|record| (peer, record))),
                None => self.begin_session(new, self.run.last),
            }
        }
        old_hosts.for_each(|(_, old)| self.remove_host(old));
        self.omit_largest_hosts(cluster);
        for (peer, record) in records {
            self.log(peer, &record);
        }
        self.admit_hosts(cluster);

        let change = self.changes.finish();
        let is_filling = change.fills_cluster && self.run.last < self.filled_at;
        self.minutes.add(&mut self.run, change, is_filling);
        if self.samples.is_due(&self.run) {
            let others = cluster.hosts().filter(|(peer, _)| **peer != self.run.own);
            let others = others.filter_map(|(peer, host)| Some((self.sessions.get(peer)?.number, host)));
            let sample = Sample::of(cluster.host(&self.run.own), others);
            self.samples.add(&mut self.run, sample);
        }
    }

    /// Takes the snapshots that are due.
    pub(super) fn take_snapshots(&mut self) {
        let all_snapshots = self.snapshots().map(|snapshots| snapshots.full.plain_bytes).sum();
        let now = self.progress();
        let log_bytes_max = REPLAYED_BYTES.min(self.bytes_max / 2).max(all_snapshots);
        for (session, (_, host)) in self.sessions.values_mut().zip(self.cluster.hosts()) {
            if let Some(snapshots) = session.snapshots.as_mut().filter(|snapshots| snapshots.is_due(now, log_bytes_max))
            {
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
        self.sessions.len() - self.snapshots().count()
    }

    /// The host is omitted until [`Self::admit_hosts`] finds room for it.
    fn begin_session(&mut self, host: &HostEntry, admission_at: Offset) {
        let session = HostSession { number: self.next_session, since: self.run.last, snapshots: None, admission_at };
        self.next_session += 1;
        self.run.push(session.row(host, None));
        self.sessions.insert(host.graph.peer.clone(), session);
    }

    /// Starts to record the omitted hosts for which there is room. The own host comes first, and always has room.
    fn admit_hosts(&mut self, cluster: &Cluster) {
        let now = self.progress();
        let mut used = self.host_bytes();
        let hosts = self.sessions.values_mut().zip(cluster.hosts());
        let mut due: Vec<_> =
            hosts.filter(|(session, _)| session.snapshots.is_none() && session.admission_at <= now.offset).collect();
        due.sort_by_key(|(_, (peer, _))| **peer != self.run.own);
        for (session, (peer, host)) in due {
            session.admission_at = now.offset + ADMISSION_INTERVAL_MS;
            let is_own = *peer == self.run.own;
            if !is_own && used >= self.bytes_max / SNAPSHOTS_SHARE {
                continue;
            }
            let (snapshots, row) = Snapshots::start(session.number, host, now);
            if is_own || used + snapshots.host_bytes <= self.bytes_max / LARGEST_SHARE {
                used += snapshots.host_bytes;
                session.snapshots = Some(snapshots);
                self.run.push(row);
                self.changes.add_host(host);
            }
        }
    }

    /// Stops to record the largest hosts if the hosts have grown too much. Their rows would push all history out of the file.
    fn omit_largest_hosts(&mut self, cluster: &Cluster) {
        while self.host_bytes() > self.bytes_max / LARGEST_SHARE {
            let others = self.sessions.values().zip(cluster.hosts()).filter(|(_, (peer, _))| **peer != self.run.own);
            let sizes = others.filter_map(|(session, (_, host))| Some((session.snapshots.as_ref()?.host_bytes, host)));
            let Some((_, largest)) = sizes.max_by_key(|(bytes, _)| *bytes) else { return };
            self.remove_host(largest);
            self.begin_session(largest, self.run.last + ADMISSION_INTERVAL_MS);
        }
    }

    /// Returns the record with the differences. `None` if there are none, or if the host is omitted.
    fn update_host(&mut self, old: &HostEntry, new: &HostEntry) -> Option<Vec<u8>> {
        let session = self.sessions.get_mut(&new.graph.peer)?;
        if old.graph.name() != new.graph.name() {
            self.run.push(session.row(new, None));
        }
        let snapshots = session.snapshots.as_mut()?;
        let keys = if Arc::ptr_eq(&old.graph, &new.graph) { Vec::new() } else { new.graph.changed_keys(&old.graph) };
        self.changes.update_host(old, new, &keys);
        let mut record = Vec::new();
        entries::put_facts(&mut record, new, &keys);
        entries::put_condition(&mut record, new, Some(old));
        snapshots.note(keys);
        snapshots.follow_size(new, &record, self.bytes_max / UNMEASURED_SHARE);
        (!record.is_empty()).then_some(record)
    }

    /// Adds a record to the log, unless its host has just been omitted.
    fn log(&mut self, peer: &HostId, record: &[u8]) {
        if let Some(session) = self.sessions.get(peer).filter(|session| session.snapshots.is_some()) {
            self.log_bytes += record.len() as u64;
            self.batch.add(&mut self.run, session.number, record);
        }
    }

    fn remove_host(&mut self, host: &HostEntry) {
        let Some(session) = self.sessions.remove(&host.graph.peer) else { return };
        self.run.push(session.row(host, Some(self.run.last)));
        if session.snapshots.is_some() {
            self.changes.remove_host(host);
        }
    }

    fn snapshots(&self) -> impl Iterator<Item = &Snapshots> {
        self.sessions.values().filter_map(|session| session.snapshots.as_ref())
    }

    /// Compressed size of all recorded hosts.
    fn host_bytes(&self) -> u64 {
        self.snapshots().map(|snapshots| snapshots.host_bytes).sum()
    }

    fn progress(&self) -> Progress {
        Progress { offset: self.run.last, log_bytes: self.log_bytes }
    }
}
