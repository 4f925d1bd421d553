//! Sends one query to many hosts, and merges their responses.

use std::time::Duration;

use api::queries::{Coverage, HostNote};
use futures_util::future::join_all;
use history::changes::{Change, HostResponse, ROWS_MAX, merge_changes};
use tokio::time::{Instant, timeout_at};

use super::Tables;
use super::ask::{AskedHost, HOST_DEADLINE, NoResponse};
use super::fair_queue::QueryQueue;
use super::query::HistoryQuery;
use super::rows::adopt_change;
use super::table::TableRoute;

/// Time limit for all hosts together. A request may take 30 seconds.
const DEADLINE: Duration = Duration::from_secs(20);

/// Maximum number of rows of all hosts together. Each host has an equal share, so a busy host cannot displace the others.
const MERGED_ROWS_MAX: usize = 10_000;

/// Maximum length of the problem of a host.
const PROBLEM_CHARS_MAX: usize = 600;

/// The rows of several hosts in one list. Times are by our clock.
#[derive(Debug)]
pub struct MergedResponse {
    /// The merged rows.
    pub rows: Vec<Change>,
    /// Which hosts the rows cover.
    pub coverage: Coverage,
}

/// Returns when all hosts have responded or failed, at the latest after `DEADLINE`.
pub async fn ask_all(tables: &Tables, query: HistoryQuery, mut hosts: Vec<AskedHost>) -> MergedResponse {
    hosts.sort_by(|one, other| one.name.cmp(&other.name));
    let share = (MERGED_ROWS_MAX / hosts.len().max(1)).clamp(1, ROWS_MAX);
    let queue = QueryQueue::new(&tables.queue);
    let last_start = Instant::now() + DEADLINE - HOST_DEADLINE;
    let asked = hosts.iter().map(|host| ask_one(tables, query, host, share, (&queue, last_start)));
    let mut all = MergedResponse { rows: Vec::new(), coverage: Coverage::default() };
    for (host, response) in hosts.iter().zip(join_all(asked).await) {
        match response {
            Ok(response) => all.add(host, response),
            Err(reason) => all.coverage.silent_hosts.push(note(host, reason.to_string())),
        }
    }
    all.rows = merge_changes(all.rows);
    all
}

async fn ask_one(
    tables: &Tables,
    history_query: HistoryQuery,
    host: &AskedHost,
    share: usize,
    (queue, last_start): (&QueryQueue<'_>, Instant),
) -> Result<HostResponse<Change>, NoResponse> {
    let query = format!("{}&rows={share}", history_query.query(host.clock));
    let permit = async { timeout_at(last_start, queue.wait()).await.map_err(|_| NoResponse::NotAsked) };
    let mut response: HostResponse<Change> = host.ask(tables, permit, (TableRoute::Changes, &query), share).await?;
    response.omitted = response.omitted.saturating_add(response.rows.len().saturating_sub(share) as u64);
    response.rows.truncate(share);
    response.rows.shrink_to_fit();
    Ok(response)
}

impl MergedResponse {
    fn add(&mut self, host: &AskedHost, response: HostResponse<Change>) {
        let HostResponse { known_since, mut rows, omitted, problem } = response;
        rows.iter_mut().for_each(|row| adopt_change(row, host));
        self.rows.extend(rows);
        let coverage = &mut self.coverage;
        coverage.problems.extend(problem.map(|problem| note(host, problem.chars().take(PROBLEM_CHARS_MAX).collect())));
        coverage.omitted = coverage.omitted.saturating_add(omitted);
        coverage.known_since = coverage.known_since.max(Some(host.clock.ours(known_since)));
        coverage.hosts += 1;
    }
}

fn note(host: &AskedHost, reason: String) -> HostNote {
    HostNote { id: host.id.clone(), name: host.name.clone(), reason }
}
