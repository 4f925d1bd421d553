//! Asks many hosts one question, and merges their answers.

use std::time::Duration;

use api::queries::{Coverage, HostNote};
use futures_util::future::join_all;
use history::relations::{HostAnswer, ROWS_MAX};
use tokio::time::{Instant, timeout_at};
use topology::HostId;

use super::Tables;
use super::ask::{AskedHost, HOST_DEADLINE, NoAnswer};
use super::question::Question;
use super::rows::Row;
use super::table::TableRoute;
use super::turns::QuestionTurns;
use crate::quoted;

/// Time limit for all hosts together. A request may take 30 seconds.
const DEADLINE: Duration = Duration::from_secs(20);

/// Maximum number of rows of all hosts together. Each host has an equal share, so a busy host cannot displace the others.
const MERGED_ROWS_MAX: usize = 10_000;

/// The answers of several hosts. Times are by our clock.
#[derive(Debug)]
pub struct HostAnswers<R> {
    /// The rows of each host that answered.
    pub rows: Vec<(HostId, Vec<R>)>,
    /// Which hosts the rows cover.
    pub coverage: Coverage,
}

/// The rows of several hosts in one list.
#[derive(Debug)]
pub struct MergedAnswer<R> {
    /// The merged rows.
    pub rows: Vec<R>,
    /// Which hosts the rows cover.
    pub coverage: Coverage,
}

/// Returns when all hosts have answered or failed, at the latest after [`DEADLINE`]. `R` must be the row of this question.
pub async fn ask_all<R: Row>(tables: &Tables, question: Question, mut hosts: Vec<AskedHost>) -> HostAnswers<R> {
    hosts.sort_by(|one, other| one.name.cmp(&other.name));
    let share = (MERGED_ROWS_MAX / hosts.len().max(1)).clamp(1, ROWS_MAX);
    let (turns, last_turn) = (QuestionTurns::new(&tables.turns), Instant::now() + DEADLINE - HOST_DEADLINE);
    let asked = hosts.iter().map(|host| ask_one(tables, question, host, share, (&turns, last_turn)));
    let mut all = HostAnswers { rows: Vec::new(), coverage: Coverage::default() };
    for (host, answer) in hosts.iter().zip(join_all(asked).await) {
        match answer {
            Ok(answer) => all.add(host, answer),
            Err(reason) => all.coverage.silent_hosts.push(note(host, reason.to_string())),
        }
    }
    all
}

async fn ask_one<R: Row>(
    tables: &Tables,
    question: Question,
    host: &AskedHost,
    share: usize,
    (turns, last_turn): (&QuestionTurns<'_>, Instant),
) -> Result<HostAnswer<R>, NoAnswer> {
    let query = format!("{}&rows={share}", question.query(host.clock));
    let turn = async { timeout_at(last_turn, turns.wait()).await.map_err(|_| NoAnswer::NotAsked) };
    let mut answer: HostAnswer<R> = host.ask(tables, turn, (TableRoute::Answer, &query), share).await?;
    answer.omitted = answer.omitted.saturating_add(answer.rows.len().saturating_sub(share) as u64);
    answer.rows.truncate(share);
    answer.rows.shrink_to_fit();
    Ok(answer)
}

impl<R: Row> HostAnswers<R> {
    /// Merges the rows of all hosts.
    pub fn merge(self) -> MergedAnswer<R> {
        let rows = self.rows.into_iter().flat_map(|(_, rows)| rows).collect();
        MergedAnswer { rows: R::merge(rows), coverage: self.coverage }
    }

    fn add(&mut self, host: &AskedHost, answer: HostAnswer<R>) {
        let HostAnswer { known_since, mut rows, omitted, problem } = answer;
        rows.iter_mut().for_each(|row| row.adopt(host));
        self.rows.push((host.id.clone(), rows));
        let coverage = &mut self.coverage;
        coverage.problems.extend(problem.map(|problem| note(host, quoted(&problem))));
        coverage.omitted = coverage.omitted.saturating_add(omitted);
        coverage.known_since = coverage.known_since.max(Some(host.clock.ours(known_since)));
        coverage.hosts += 1;
    }
}

fn note(host: &AskedHost, reason: String) -> HostNote {
    HostNote { id: host.id.clone(), name: host.name.clone(), reason }
}
