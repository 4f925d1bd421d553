//! Responds to the queries about one host. Indexes find the rows, and the cache has their newest counters.

use std::cmp::Reverse;

use rusqlite::Connection;
use topology::Timestamp;

use super::row::{Class, Row, RowKey};
use super::schema::{MinorRows, deleted_until, sql_time};
use super::state::State;
use super::watch::hour_of;
use super::{Change, ChangeKind, HostResponse, SeenRelation, merge_changes, merge_relations};

/// The sources of the responses.
pub(super) struct Queries<'a> {
    pub(super) file: &'a Connection,
    pub(super) state: &'a State,
    pub(super) rows_max: usize,
}

type Response<Row> = rusqlite::Result<HostResponse<Row>>;

impl Queries<'_> {
    pub(super) fn changes(&self, since: Timestamp, until: Timestamp) -> Response<Change> {
        let (mut changes, omitted) = self.state.log.between(self.file, (since, until), self.rows_max)?;
        let serials = self.serials(since, until);
        for relation in changes.iter_mut().filter_map(|change| change.relation.as_mut()) {
            let key = RowKey { relation: relation.key.clone(), is_incoming: relation.is_from_server };
            if let Some(row) = Row::find(self.file, &key)? {
                *relation = key.seen(&self.current(row).usage, &serials);
            }
        }
        Ok(self.response(merge_changes(changes), omitted, deleted_until(self.file, MinorRows::Excluded)?))
    }

    pub(super) fn new_outside(&self, since: Timestamp, until: Timestamp) -> Response<Change> {
        let condition = "is_new_outside AND class = ?1 AND first_seen BETWEEN ?2 AND ?3";
        let mut rows = Vec::new();
        let mut total = 0;
        for class in Class::ALL {
            let values = (class as u8, sql_time(since), sql_time(until));
            total += Row::count(self.file, condition, values)?;
            let newest = format!("{condition} ORDER BY first_seen DESC LIMIT {}", self.rows_max);
            rows.extend(Row::select(self.file, &newest, values)?);
        }
        // A flood gets only the room that the others leave.
        rows.sort_by_key(|row| (row.head.class.is_minor(), Reverse(row.usage.first_seen)));
        rows.truncate(self.rows_max);
        rows.sort_by_key(|row| Reverse(row.usage.first_seen));

        let serials = self.serials(since, until);
        let change = |row: Row| {
            let relation = self.seen(row, &serials);
            let at = relation.first_seen;
            let subject = relation.key.client.clone();
            Change { at, kind: ChangeKind::RelationNew, subject, detail: String::new(), relation: Some(relation) }
        };
        let omitted = total.saturating_sub(rows.len() as u64);
        Ok(self.response(
            rows.into_iter().map(change).collect(),
            omitted,
            deleted_until(self.file, MinorRows::Included)?,
        ))
    }

    pub(super) fn relations(&self, since: Timestamp, now: Timestamp) -> Response<SeenRelation> {
        let serials = self.serials(since, now);
        let condition = "class = ?1 AND last_hour >= ?2";
        let mut relations = Vec::new();
        let mut omitted = 0;
        for class in Class::ALL {
            // A relation within this host has two rows.
            let limit = 2 * self.rows_max.saturating_sub(relations.len());
            let values = (class as u8, hour_of(since));
            let rows = Row::select(self.file, &format!("{condition} ORDER BY last_hour DESC LIMIT {limit}"), values)?;
            omitted += Row::count(self.file, condition, values)?.saturating_sub(rows.len() as u64);
            let rows = rows.into_iter().filter(|row| !row.key.relation.client.is_several_clients());
            relations.extend(rows.map(|row| self.seen(row, &serials)).filter(|relation| relation.last_seen >= since));
            relations = merge_relations(relations);
        }
        Ok(self.response(relations, omitted, deleted_until(self.file, MinorRows::Included)?))
    }

    /// The time since which the table is complete, if rows until `deleted_until` may be missing.
    pub(super) fn known_since(&self, deleted_until: Timestamp) -> Option<Timestamp> {
        let known_since = self.state.inventory.first_start()?.max(deleted_until);
        let Some(time) = self.state.watch.time().filter(|time| time.at < known_since) else {
            return Some(known_since);
        };
        // The clock has been set back, so only the start of this run is certain.
        let run_start = time.at.0.saturating_sub(u64::try_from(time.uptime.as_millis()).unwrap_or(u64::MAX));
        Some(if deleted_until > time.at { time.at } else { Timestamp(run_start) })
    }

    /// The row with its newest usage.
    fn current(&self, row: Row) -> Row {
        Row { usage: self.state.cache.usage(&row.key).cloned().unwrap_or(row.usage), ..row }
    }

    fn seen(&self, row: Row, serials: &[u32]) -> SeenRelation {
        let row = self.current(row);
        row.key.seen(&row.usage, serials)
    }

    /// The serials of the hours of a period.
    fn serials(&self, since: Timestamp, until: Timestamp) -> Vec<u32> {
        self.state.watch.serials(hour_of(since)..hour_of(until).saturating_add(1))
    }

    fn response<Row>(&self, mut rows: Vec<Row>, omitted: u64, deleted_until: Timestamp) -> HostResponse<Row> {
        let omitted = omitted + rows.len().saturating_sub(self.rows_max) as u64;
        rows.truncate(self.rows_max);
        HostResponse { known_since: self.known_since(deleted_until).unwrap_or_default(), rows, omitted, problem: None }
    }
}
