//! Answers history queries from this host's table of changes. Local and remote callers get the same bytes.

use history::changes::{ChangeStore, HostResponse, ROWS_MAX, RecentChanges};
use history::database::DatabaseError;
use serde::Serialize;
use tokio::task::spawn_blocking;
use topology::Timestamp;

use super::query::{HistoryQuery, number};
use super::{Query, TableError, Tables};

/// Average size that the rows of a response may have. A usual row has 500 bytes.
const ROW_BYTES: usize = 2 * 1024;

/// Size of a response without its rows, at most.
const FRAME_BYTES_MAX: usize = 8 * 1024;

/// Maximum number of changes in the response to a poll.
pub const BATCH_CHANGES_MAX: usize = 512;

/// The routes of a host for its table, below `/api/hosts/{host}/history/`.
#[derive(Clone, Copy, Debug)]
pub enum TableRoute {
    /// Responds to a [`HistoryQuery`] with a [`HostResponse`].
    Changes,
    /// Responds with [`RecentChanges`].
    Events,
}

/// Maximum size of a response with this many rows.
pub(super) fn response_bytes_max(rows_max: usize) -> usize {
    FRAME_BYTES_MAX + rows_max * ROW_BYTES
}

impl TableRoute {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Changes => "changes",
            Self::Events => "events",
        }
    }

    /// The response of a [local](Tables::new) host, as JSON.
    pub async fn read(self, tables: &Tables, host: &str, query: &Query) -> Result<Vec<u8>, TableError> {
        match self {
            Self::Changes => read_response(tables, host, query).await,
            Self::Events => read_events(tables, host, query).await,
        }
    }
}

async fn read_response(tables: &Tables, host: &str, query: &Query) -> Result<Vec<u8>, TableError> {
    let HistoryQuery { since, until, filter } = HistoryQuery::parse(query)?;
    let rows = number(query, "rows")?.and_then(|rows| usize::try_from(rows).ok()).unwrap_or(ROWS_MAX).min(ROWS_MAX);
    // SQLite stores signed numbers.
    let until = until.unwrap_or(Timestamp(i64::MAX.unsigned_abs()));
    let read =
        move |table: &ChangeStore| table.changes(since, until, filter, rows).map(|response| encode(response, rows));
    with_table(tables, host, read).await
}

/// A reader continues at the position `after`. A new reader has none, and gets the changes since the time `since`.
async fn read_events(tables: &Tables, host: &str, query: &Query) -> Result<Vec<u8>, TableError> {
    let after = number(query, "after")?.unwrap_or(0);
    let since = number(query, "since")?.unwrap_or(0);
    with_table(tables, host, move |table| Ok(encode_recent(table.changes_after(Some(after)), Timestamp(since)))).await
}

/// Waits for a turn, and reads the table on a thread that may block.
async fn with_table(
    tables: &Tables,
    host: &str,
    read: impl FnOnce(&ChangeStore) -> Result<Vec<u8>, DatabaseError> + Send + 'static,
) -> Result<Vec<u8>, TableError> {
    let table = tables.local.get(host).cloned().flatten().ok_or(TableError::NoTable)?;
    let permit = tables.readers.clone().acquire_owned().await.expect("the semaphore is never closed");
    // The thread keeps the turn, because it continues if the client leaves.
    let read = spawn_blocking(move || {
        let _permit = permit;
        read(&table).map_err(|error| error.to_string())
    });
    read.await.unwrap_or_else(|error| Err(error.to_string())).map_err(TableError::Unreadable)
}

/// Leaves out the rows that would exceed [`response_bytes_max`].
fn encode<R: Serialize>(mut response: HostResponse<R>, rows_max: usize) -> Vec<u8> {
    let kept = fitting(response.rows.iter(), rows_max);
    response.omitted += response.rows.drain(kept..).count() as u64;
    to_json(&response)
}

/// Leaves out the changes before `since`, and the oldest ones if the response would be too large.
fn encode_recent(mut recent: RecentChanges, since: Timestamp) -> Vec<u8> {
    if recent.changes.iter().any(|change| change.at < since) {
        // The lost changes are even older.
        recent.missed = 0;
        recent.changes.retain(|change| change.at >= since);
    }
    let kept = fitting(recent.changes.iter().rev(), BATCH_CHANGES_MAX);
    recent.missed += recent.changes.drain(..recent.changes.len() - kept).count() as u64;
    to_json(&recent)
}

/// How many of the first rows fit into a response.
fn fitting<R: Serialize>(rows: impl Iterator<Item = R>, rows_max: usize) -> usize {
    let mut bytes = 0;
    let fits = |row: &R| {
        bytes += to_json(row).len() + ",".len();
        bytes <= rows_max * ROW_BYTES
    };
    rows.take(rows_max).take_while(fits).count()
}

fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain data with string keys can be serialized")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_omits_the_rows_that_would_make_its_response_too_large() {
        let rows = vec!["x".repeat(3 * ROW_BYTES); 10];
        let bytes = encode(HostResponse { known_since: Timestamp(0), rows, omitted: 1, problem: None }, 10);
        let response: HostResponse<String> = serde_json::from_slice(&bytes).expect("a response");
        assert_eq!((response.rows.len(), response.omitted), (3, 8));
        assert!(bytes.len() <= response_bytes_max(10));
    }
}
