//! `scope problems`: lists what is broken on all hosts, and why.

use std::time::Duration;

use anyhow::{Result, ensure};
use api::client::encoded;
use api::map::Problems;
use api::printable::{escaped, fitted};
use diagnosis::{Difference, Problem, Severity};
use node::probe::schedule::read_clocks;
use serde_json::json;
use topology::Timestamp;
use topology::model::units::age;

use crate::args::ProblemsArgs;
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::note;
use crate::client::local_peer::block_on;
use crate::client::quotes::{Quotes, SENTENCE_COLUMNS_MAX};
use crate::output::stdout::print_line;

/// Prints the problems with their differences.
pub(crate) fn problems(args: &ProblemsArgs) -> Result<()> {
    let query = match (&args.reference, args.since) {
        (Some(reference), _) => format!("?reference={}", encoded(reference)),
        (None, Some(since)) => format!("?since={since}"),
        (None, None) => String::new(),
    };
    let (response, quotes) = block_on(async {
        let requests = HostRequests::new(&args.reach).await?;
        let mut response: Problems = requests.peer.get(&format!("/api/problems{query}")).await?;
        // The errors of an outage are among its differences.
        let is_of_problem = |name| response.problems.iter().any(|it| it.until.is_none() && it.involves(name));
        let others =
            response.new_errors.iter().filter(|error| args.reference.is_none() && !is_of_problem(&error.subject));
        response.new_errors = others.cloned().collect();
        let differences = response.problems.iter().flat_map(|problem| &problem.differences);
        let quotes = Quotes::fetch(&requests, differences.chain(&response.new_errors)).await;
        Ok((response, quotes))
    })?;
    if let Some(reference) = &args.reference {
        ensure!(
            !response.problems.is_empty(),
            "this peer knows no outage with the reference, ID or subject {}; `scope problems --since 7d` lists those that it knows",
            escaped(reference)
        );
    }
    if args.json.is_set {
        let mut document = json!(response);
        quotes.add_to(&mut document);
        return print_line(document);
    }
    if response.problems.is_empty() {
        note(match (response.new_errors.is_empty(), response.unknowns.is_empty()) {
            (true, true) => "no problem is known",
            (false, _) => "no outage is known, but a log has a new error",
            (true, false) => "no problem is known, but scope does not see everything",
        });
    }
    let now = read_clocks().at;
    // `print_line` would escape a line end.
    let mut paragraphs: Vec<Vec<String>> =
        response.problems.iter().map(|problem| lines(problem, &quotes, now)).collect();
    if !response.new_errors.is_empty() {
        paragraphs.push(quotes.lines(&response.new_errors, |_| "IN A LOG  ".to_owned()));
    }
    if args.reference.is_none() && !response.unknowns.is_empty() {
        paragraphs.push(
            response.unknowns.iter().map(|gap| format!("UNKNOWN   {}.", fitted(gap, SENTENCE_COLUMNS_MAX))).collect(),
        );
    }
    paragraphs.join(&String::new()).iter().try_for_each(print_line)
}

fn lines(problem: &Problem, quotes: &Quotes, now: Timestamp) -> Vec<String> {
    let text = |text: &str| fitted(text, SENTENCE_COLUMNS_MAX);
    let severity = if problem.severity == Severity::Critical { "CRITICAL" } else { "WARNING " };
    let between = |from: Timestamp, to| age(Duration::from_secs(from.seconds_until(to)));
    let period = match problem.until {
        Some(until) => format!("ended {} ago after {}", between(until, now), between(problem.since, until)),
        None => format!("for {}", between(problem.since, now)),
    };
    let impact = if problem.impact.is_empty() { String::new() } else { format!(" {}.", text(&problem.impact)) };
    let head = format!("{severity}  {}, {period}.{impact}", text(&problem.summary));
    let silence =
        problem.silence.iter().map(|silence| format!("          ({})", text(&super::silence::describe(silence, now))));
    let end_note = problem.end_note.iter().map(|note| format!("          ({})", text(note)));
    let dated =
        |difference: &Difference| Difference { text: difference.dated_text(problem.since), ..difference.clone() };
    let differences = Vec::from_iter(problem.differences.iter().map(dated));
    let differences = quotes.lines(&differences, |_| "          - ".to_owned());
    let list = |title: &str, names: &[String], separator: &str| {
        (names.len() > 1).then(|| format!("          {title}: {}", text(&names.join(separator))))
    };
    let suspects = list("suspects", &problem.suspects, ", ");
    let path = list("path", &problem.path, " ← ");
    let reference =
        (!problem.reference.is_empty()).then(|| format!("          reference: {}", text(&problem.reference)));
    [head]
        .into_iter()
        .chain(silence)
        .chain(end_note)
        .chain(suspects)
        .chain(differences)
        .chain(path)
        .chain(reference)
        .collect()
}
