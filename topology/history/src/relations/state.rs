//! Holds the part of the table that is in memory, and writes it to the file.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rusqlite::{Connection, params};
use topology::model::fact::Direction;
use topology::model::graph::HostGraph;
use topology::{Cluster, Moment, Timestamp};

use super::cache::{RelationCache, UnknownRelation};
use super::change_log::ChangeLog;
use super::inventory::{Inventory, sees_connections};
use super::observer::Sighting;
use super::pending::Pending;
use super::row::{Class, Row, RowKey, encode_end};
use super::stored_map::{Extent, Stored};
use super::usage::Usage;
use super::watch::Watch;
use super::{Change, ChangeKind, EndKind, SeenRelation};
use crate::database::{Database, DatabaseError};

/// Maximum time between two folds of the journal.
const FOLD_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// For this time after a limit has been reached, responses say so.
const LOSS_REPORT_DURATION: Duration = Duration::from_secs(3600);

#[derive(Debug)]
pub(super) struct State {
    pub(super) watch: Watch,
    pub(super) inventory: Inventory,
    pub(super) cache: RelationCache,
    pub(super) log: ChangeLog,
    pub(super) pending: Pending,
    /// The [`Database::generation`] that this state belongs to.
    generation: u64,
    /// The uptime of the last fold.
    folded_at: Duration,
    /// When connections were last left out in this run.
    lost_at: Option<Moment>,
}

impl State {
    pub(super) fn load(database: &mut Database) -> Result<Self, DatabaseError> {
        let (watch, inventory, cache, log) = database.read(|file| {
            Ok((Watch::load(file)?, Inventory::load(file)?, RelationCache::load(file)?, ChangeLog::load(file)?))
        })?;
        let pending = database.read(Pending::load)?;
        let generation = database.generation();
        Ok(Self { watch, inventory, cache, log, pending, generation, folded_at: Duration::ZERO, lost_at: None })
    }

    /// Takes the time, the facts of this host, and the relations that were used since the last call.
    pub(super) fn observe(&mut self, now: Timestamp, graph: &Arc<HostGraph>, sightings: Vec<Sighting>) {
        let time = self.watch.advance(now, sees_connections(graph).unwrap_or(true));
        self.inventory.compare(graph, time, &mut self.log);
        let recovered = self.pending.recover();
        if recovered.is_cut {
            self.note_loss();
        }
        for sighting in recovered.sightings.into_iter().chain(sightings) {
            let usage = Usage::of(&sighting, &self.watch);
            let key = RowKey { relation: sighting.key, is_incoming: sighting.seen_from == Direction::Incoming };
            if !self.cache.add(key, usage, self.inventory.was_baseline(sighting.at, time)) {
                self.note_loss();
            }
        }
        self.log.release(time);
    }

    /// Finds the hosts that were lost or are back, at the time of the last [`Self::observe`].
    pub(super) fn observe_hosts(&mut self, cluster: &Cluster) {
        if let Some(time) = self.watch.time() {
            self.inventory.hosts.compare(cluster, time, &mut self.log);
            self.log.release(time);
        }
    }

    /// Notes that some connections have just been left out because of a limit.
    pub(super) fn note_loss(&mut self) {
        self.lost_at = self.watch.time();
    }

    /// Finds out which of the recently used relations are new.
    pub(super) fn look_up(&mut self, database: &mut Database) -> Result<(), DatabaseError> {
        let Some(time) = self.watch.time() else { return Ok(()) };
        let result = database.read(|file| {
            let mut admission = Admission { file, log: &mut self.log, time, public_ports: BTreeSet::new() };
            self.cache.look_up(file, |relation| admission.admit(&relation))
        });
        self.log.release(time);
        result
    }

    /// Writes what is unsaved, and the sightings that are `pending` now. [`Self::look_up`] must have succeeded before.
    pub(super) fn save(
        &mut self,
        database: &mut Database,
        pending: Vec<Sighting>,
        journal_bytes_max: u64,
    ) -> Result<(), DatabaseError> {
        let Some(time) = self.watch.time() else { return Ok(()) };
        self.pending.replace(pending);
        self.follow_generation(database);
        let is_fold = time.since(self.folded_at) >= FOLD_INTERVAL || self.cache.needs_fold(journal_bytes_max);
        let extent = if is_fold { Extent::All } else { Extent::Urgent };
        let parts = self.stored_parts();
        if parts.iter().any(|part| part.has_unsaved(extent)) {
            database.write(|file| parts.iter().try_for_each(|part| part.save(file, extent)))?;
        }
        parts.into_iter().for_each(|part| part.mark_saved(extent));
        if is_fold {
            self.folded_at = time.uptime;
        }
        self.follow_generation(database);
        Ok(())
    }

    /// Why recent relations or changes are missing.
    pub(super) fn problem(&self) -> Option<String> {
        let now = self.watch.time()?;
        let lost = self.lost_at.into_iter().chain(self.log.lost_at);
        let lost = lost.max_by_key(|at| at.uptime).filter(|at| now.since(at.uptime) < LOSS_REPORT_DURATION)?;
        Some(format!("too many new relations or changes at once: some were not stored, the last ones at {}", lost.at))
    }

    /// If the file has been replaced by an empty one, it gets everything that is in memory.
    pub(super) fn follow_generation(&mut self, database: &Database) {
        if std::mem::replace(&mut self.generation, database.generation()) != self.generation {
            self.inventory.start_again();
            self.stored_parts().into_iter().for_each(Stored::mark_all_unsaved);
        }
    }

    fn stored_parts(&mut self) -> Vec<&mut dyn Stored> {
        let mut parts: Vec<&mut dyn Stored> =
            vec![&mut self.watch.hours, &mut self.cache, &mut self.log, &mut self.pending];
        parts.extend(self.inventory.stored_parts());
        parts
    }
}

/// Decides about the relations that the table does not have.
struct Admission<'a> {
    file: &'a Connection,
    log: &'a mut ChangeLog,
    time: Moment,
    /// The ports that are known to have outside clients.
    public_ports: BTreeSet<(Vec<u8>, &'static str, u16)>,
}

impl Admission<'_> {
    /// Adds the change for a new relation. Returns its class, and whether it is a new outside destination.
    fn admit(&mut self, relation: &UnknownRelation<'_>) -> rusqlite::Result<(Class, bool)> {
        let UnknownRelation { key, usage, is_baseline, is_second_row } = *relation;
        let class = Class::of(key);
        let is_outside_client = class == Class::OutsideClient || key.relation.client.is_other_addresses();
        let is_further_client = is_outside_client && !self.is_first_outside_client(key)?;
        if is_baseline || is_second_row || is_further_client || key.relation.client.is_several_clients() {
            return Ok((class, false));
        }
        let detail = if is_outside_client { "the first client from outside; further ones are not listed" } else { "" };
        let change = Change {
            at: usage.first_seen,
            kind: ChangeKind::RelationNew,
            subject: key.local().clone(),
            detail: detail.to_owned(),
            relation: Some(SeenRelation { hours_seen: usage.hours.len(), ..key.seen(usage, &[]) }),
        };
        let is_flood = self.log.add(change, Duration::ZERO, self.time).is_none() && !is_outside_client;
        Ok((if is_flood { Class::Flood } else { class }, key.relation.server.kind == EndKind::Outside))
    }

    fn is_first_outside_client(&mut self, key: &RowKey) -> rusqlite::Result<bool> {
        let local = encode_end(key.local());
        let protocol = key.relation.protocol.as_str();
        let port = key.relation.port;
        if !self.public_ports.insert((local.clone(), protocol, port)) {
            return Ok(false);
        }
        let condition = "is_incoming AND local = ? AND protocol = ? AND port = ? AND class = ? LIMIT 1";
        Ok(Row::select(self.file, condition, params![local, protocol, port, Class::OutsideClient as u8])?.is_empty())
    }
}
