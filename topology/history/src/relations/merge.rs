//! Joins the rows of several hosts. The hosts of both ends report a relation, and the result has it once.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{Change, RelationKey, SeenRelation};

/// Reports of the loss or return of a host are about the same event if they are at most this many milliseconds apart.
const SAME_EVENT_MS: u64 = 120_000;

/// Joins changes. The newest one comes first.
#[must_use]
pub fn merge_changes(rows: Vec<Change>) -> Vec<Change> {
    // A change with a detail stands for more than its relation.
    let mut rows = merge(rows, |change| change.relation.as_mut().filter(|_| change.detail.is_empty()));
    rows.sort_by_key(|change| Reverse(change.at));
    let mut newer = BTreeMap::new();
    rows.retain(|Change { at, kind, subject, .. }| {
        let newer = kind.is_about_other_host().then(|| newer.insert(subject.clone(), (*kind, *at))).flatten();
        newer.is_none_or(|(newer_kind, newer_at)| newer_kind != *kind || newer_at.0 - at.0 > SAME_EVENT_MS)
    });
    rows
}

/// Joins relations, and keeps their order.
#[must_use]
pub fn merge_relations(rows: Vec<SeenRelation>) -> Vec<SeenRelation> {
    merge(rows, |relation| Some(relation))
}

/// Keeps one row of each relation. This is the client's row if there is one, because only the client knows its programs.
fn merge<Row>(rows: Vec<Row>, relation_of: impl Fn(&mut Row) -> Option<&mut SeenRelation>) -> Vec<Row> {
    let mut merged: Vec<Row> = Vec::with_capacity(rows.len());
    let mut positions: BTreeMap<RelationKey, usize> = BTreeMap::new();
    for mut row in rows {
        let end = merged.len();
        let position =
            relation_of(&mut row).map_or(end, |relation| *positions.entry(relation.key.clone()).or_insert(end));
        let Some(kept) = merged.get_mut(position) else {
            merged.push(row);
            continue;
        };
        let (Some(first), Some(second)) = (relation_of(kept), relation_of(&mut row)) else { continue };
        let published_port = first.published_port.or(second.published_port);
        (first.published_port, second.published_port) = (published_port, published_port);
        if first.is_from_server && !second.is_from_server {
            *kept = row;
        }
    }
    merged
}
