//! Asks many hosts one question, and merges their answers.

use std::time::Duration;

use futures_util::future::join_all;
use history::relations::{HostAnswer, ROWS_MAX};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use topology::{HostId, Timestamp};

use super::ask::{AskedHost, NoAnswer};
use super::own_table::TableRoute;
use super::question::Question;
use super::rows::Row;
use crate::error::quoted;
use crate::server_state::ServerState;

/// Time limit for all hosts together. A request may take 30 seconds.
const DEADLINE: Duration = Duration::from_secs(20);

/// Maximum number of rows of all hosts together. Each host has an equal share, so a busy host cannot displace the others.
const MERGED_ROWS_MAX: usize = 10_000;

/// The answers of several hosts. Times are by our clock.
#[derive(Debug)]
pub(super) struct MergedAnswer<R> {
    pub(super) rows: Vec<R>,
    /// Number of rows that did not fit into the share of their host.
    pub(super) omitted: u64,
    /// From this time on, all hosts that answered have a history. `None` if no host answered.
    pub(super) known_since: Option<Timestamp>,
    /// Number of hosts that answered.
    pub(super) hosts: usize,
    pub(super) silent_hosts: Vec<HostNote>,
    /// The hosts whose answers are incomplete.
    pub(super) problems: Vec<HostNote>,
}

/// A host, and what is wrong with its answer.
#[derive(Debug, Serialize)]
pub(super) struct HostNote {
    id: HostId,
    pub(super) name: String,
    pub(super) reason: String,
}

/// Returns when all hosts have answered or failed, at the latest after [`DEADLINE`]. `R` must be the row of this question.
pub(super) async fn ask_all<R: Row>(
    server: &ServerState,
    question: Question,
    mut hosts: Vec<AskedHost>,
) -> MergedAnswer<R> {
    hosts.sort_by(|one, other| one.name.cmp(&other.name));
    let (deadline, share) = (Instant::now() + DEADLINE, (MERGED_ROWS_MAX / hosts.len().max(1)).clamp(1, ROWS_MAX));
    let answers = join_all(hosts.iter().map(|host| ask_one(server, question, host, share, deadline))).await;
    let (rows, silent_hosts, problems) = Default::default();
    let mut merged = MergedAnswer { rows, omitted: 0, known_since: None, hosts: 0, silent_hosts, problems };
    for (host, answer) in hosts.iter().zip(answers) {
        match answer {
            Ok(answer) => merged.add(host, answer),
            Err(reason) => merged.silent_hosts.push(HostNote::new(host, reason.to_string())),
        }
    }
    MergedAnswer { rows: R::merge(merged.rows), ..merged }
}

async fn ask_one<R: Row>(
    server: &ServerState,
    question: Question,
    host: &AskedHost,
    share: usize,
    deadline: Instant,
) -> Result<HostAnswer<R>, NoAnswer> {
    let query = format!("{}&rows={share}", question.query(host.clock));
    let asked = host.ask(server, &server.questions.turns, (TableRoute::Answer, &query), share);
    let mut answer: HostAnswer<R> = timeout_at(deadline, asked).await.map_err(|_| NoAnswer::TimedOut(DEADLINE))??;
    answer.omitted = answer.omitted.saturating_add(answer.rows.len().saturating_sub(share) as u64);
    answer.rows.truncate(share);
    answer.rows.shrink_to_fit();
    Ok(answer)
}

impl<R: Row> MergedAnswer<R> {
    fn add(&mut self, host: &AskedHost, answer: HostAnswer<R>) {
        let HostAnswer { known_since, mut rows, omitted, problem } = answer;
        rows.iter_mut().for_each(|row| row.adopt(host));
        self.problems.extend(problem.map(|problem| HostNote::new(host, quoted(&problem))));
        self.rows.append(&mut rows);
        self.omitted = self.omitted.saturating_add(omitted);
        self.known_since = self.known_since.max(Some(host.clock.ours(known_since)));
        self.hosts += 1;
    }
}

impl HostNote {
    fn new(host: &AskedHost, reason: String) -> Self {
        Self { id: host.id.clone(), name: host.name.clone(), reason }
    }
}
