//! `scope problems`: lists what is broken on all hosts, and why.

use std::time::Duration;

use anyhow::Result;
use api::map::Problems;
use api::printable::fitted;
use node::probe::schedule::read_clocks;
use serde_json::json;
use topology::Timestamp;
use topology::problems::{Problem, Severity};

use crate::args::ProblemsArgs;
use crate::client::host_responses::note;
use crate::client::local_peer::{self, block_on};
use crate::output::age::age;
use crate::output::stdout::print_line;

/// Maximum width of a sentence.
const SENTENCE_COLUMNS_MAX: usize = 400;

/// Prints the problems with their evidence.
pub(crate) fn problems(args: &ProblemsArgs) -> Result<()> {
    let peer = local_peer::find(&args.running)?;
    let query = args.since.map(|since| format!("?since={since}")).unwrap_or_default();
    let response: Problems = block_on(async { Ok(peer.get(&format!("/api/problems{query}")).await?) })?;
    if args.json {
        return print_line(json!(response));
    }
    if response.problems.is_empty() {
        note("no problem is known");
    }
    let now = read_clocks().at;
    // `print_line` would escape a line end.
    let paragraphs: Vec<Vec<String>> = response.problems.iter().map(|problem| lines(problem, now)).collect();
    paragraphs.join(&String::new()).iter().try_for_each(print_line)
}

fn lines(problem: &Problem, now: Timestamp) -> Vec<String> {
    let text = |text: &str| fitted(text, SENTENCE_COLUMNS_MAX);
    let severity = if problem.severity == Severity::Critical { "CRITICAL" } else { "WARNING " };
    let between = |from: Timestamp, to| age(Duration::from_secs(from.seconds_until(to)));
    let period = match problem.until {
        Some(until) => format!("ended {} ago after {}", between(until, now), between(problem.since, until)),
        None => format!("{} ago", between(problem.since, now)),
    };
    let impact = if problem.impact.is_empty() { String::new() } else { format!(" {}.", text(&problem.impact)) };
    let head = format!("{severity}  {}, {period}.{impact}", text(&problem.summary));
    let silence =
        problem.silence.iter().map(|silence| format!("          ({})", text(&super::silence::describe(silence, now))));
    let evidence = problem.evidence.iter().map(|line| format!("          - {}", text(line)));
    [head].into_iter().chain(silence).chain(evidence).collect()
}
