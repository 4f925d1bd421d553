//! `scope problems`: lists what is broken on all hosts, and why.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use api::client::encoded;
use api::map::Problems;
use api::printable::{escaped, fitted};
use diagnosis::{Problem, QuotedLog, Severity};
use futures_util::{StreamExt as _, stream};
use hyper::Method;
use logs::QuotedMessage;
use node::probe::schedule::read_clocks;
use serde_json::json;
use tokio::time::timeout;
use topology::Timestamp;
use topology::model::units::age;

use crate::args::ProblemsArgs;
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::note;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;

/// Maximum width of a sentence.
const SENTENCE_COLUMNS_MAX: usize = 700;

/// Maximum number of quotes that are requested at the same time, and the time limit of each. A silent host must not delay the list.
const REQUESTS_MAX: usize = 16;
const QUOTE_DEADLINE: Duration = Duration::from_secs(3);

/// Prints the problems with their evidence.
pub(crate) fn problems(args: &ProblemsArgs) -> Result<()> {
    let query = match (&args.reference, args.since) {
        (Some(reference), _) => format!("?reference={}", encoded(reference)),
        (None, Some(since)) => format!("?since={since}"),
        (None, None) => String::new(),
    };
    let response = block_on(async {
        let requests = HostRequests::new(&args.reach).await?;
        let mut response: Problems = requests.peer.get(&format!("/api/problems{query}")).await?;
        let problems = stream::iter(&mut response.problems);
        problems.for_each_concurrent(REQUESTS_MAX, |problem| add_quotes(&requests, problem)).await;
        Ok(response)
    })?;
    if let Some(reference) = &args.reference {
        ensure!(
            !response.problems.is_empty(),
            "this peer knows no outage with the reference, ID or subject {}; `scope problems --since 7d` lists those that it knows",
            escaped(reference)
        );
    }
    if args.json.is_set {
        return print_line(json!(response));
    }
    if response.problems.is_empty() {
        note(if response.unknowns.is_empty() {
            "no problem is known"
        } else {
            "no problem is known, but scope does not see everything"
        });
    }
    let now = read_clocks().at;
    // `print_line` would escape a line end.
    let mut paragraphs: Vec<Vec<String>> = response.problems.iter().map(|problem| lines(problem, now)).collect();
    if args.reference.is_none() && !response.unknowns.is_empty() {
        paragraphs.push(
            response.unknowns.iter().map(|gap| format!("UNKNOWN   {}.", fitted(gap, SENTENCE_COLUMNS_MAX))).collect(),
        );
    }
    paragraphs.join(&String::new()).iter().try_for_each(print_line)
}

/// Adds the lines from logs to the evidence, or the reason why they are missing.
async fn add_quotes(requests: &HostRequests, problem: &mut Problem) {
    for log in &problem.logs.clone() {
        let silent = |_| Err(anyhow!("its host does not respond"));
        match timeout(QUOTE_DEADLINE, quote(requests, log)).await.unwrap_or_else(silent) {
            Ok(messages) => problem.add_quotes(log, &messages),
            Err(error) => {
                let reason = requests.explain(log.host.as_str(), error);
                problem.evidence.push(format!("the line from the log of {} is not shown: {reason:#}", log.name));
            }
        }
    }
}

async fn quote(requests: &HostRequests, log: &QuotedLog) -> Result<Vec<QuotedMessage>> {
    let path = format!("containers/{}/quotes/{}", encoded(log.container.as_str()), log.quote);
    let request = requests.request(Method::GET, log.host.as_str(), &path).await?;
    Ok(serde_json::from_slice(requests.peer.read(request).await?.body())?)
}

fn lines(problem: &Problem, now: Timestamp) -> Vec<String> {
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
    let evidence = problem.evidence.iter().map(|line| format!("          - {}", text(line)));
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
        .chain(evidence)
        .chain(suspects)
        .chain(path)
        .chain(reference)
        .collect()
}
