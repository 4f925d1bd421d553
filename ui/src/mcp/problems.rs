//! The tools `problems`, `sites` and `changes`.

use std::time::Duration;

use api::client::encoded;
use api::map::Problems;
use api::queries::{HostNote, QueryResponse};
use api::sites::Sites;
use diagnosis::{Problem, QuotedLog};
use futures_util::future::join_all;
use history::changes::{Change, End};
use logs::QuotedMessage;
use rmcp::schemars::{self, JsonSchema};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::api_client::{ApiClient, ToolError};

/// Only this number of problems get the lines from their logs, because each log is a request to its host.
const QUOTED_PROBLEMS_MAX: usize = 5;

/// A silent host must not delay the list.
const QUOTE_DEADLINE: Duration = Duration::from_secs(3);

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ProblemsQuery {
    /// Also list the problems that have ended in this period, such as `2h`, or since this time in RFC 3339.
    since: Option<String>,
    /// Only the outage with this reference, for example from a notification.
    reference: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ChangesQuery {
    /// A period before now, such as `2h`, or a time in RFC 3339. The default is `1h`.
    since: Option<String>,
    /// The end of the period, in the same form.
    until: Option<String>,
    /// Only the changes of this host.
    host: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SitesQuery {
    /// Only the sites with this text in their URL.
    url: Option<String>,
}

pub(super) async fn sites(api: ApiClient, query: SitesQuery) -> Result<Value, ToolError> {
    let Sites { mut sites } = api.get("/api/sites", &[]).await?;
    sites.retain(|site| query.url.as_ref().is_none_or(|text| site.url.contains(text)));
    sites.iter_mut().for_each(|site| site.days.clear());
    Ok(json!({ "sites": sites }))
}

pub(super) async fn problems(api: ApiClient, query: ProblemsQuery) -> Result<Value, ToolError> {
    let parameters = [("since", query.since.as_deref()), ("reference", query.reference.as_deref())];
    let Problems { problems, unknowns, .. } = api.get("/api/problems", &parameters).await?;
    if problems.is_empty() && query.reference.is_some() {
        return Err(ToolError::NoOutage);
    }
    let quoted = problems.iter().take(QUOTED_PROBLEMS_MAX);
    let quotes = join_all(quoted.map(|problem| join_all(problem.logs.iter().map(|log| quote(&api, log))))).await;
    let mut problems = Vec::from_iter(problems.iter().map(describe_problem));
    for (problem, logs) in problems.iter_mut().zip(quotes) {
        problem["logs"] = logs.into();
    }
    Ok(json!({ "problems": problems, "unknowns": unknowns }))
}

fn describe_problem(problem: &Problem) -> Value {
    json!({
        "reference": problem.reference,
        "severity": problem.severity,
        "subject": problem.subject,
        "cause": problem.summary,
        "effect": problem.impact,
        "since": problem.since.to_string(),
        "ended": problem.until.map(|until| until.to_string()),
        "evidence": problem.evidence,
        "suspectsIfUnsure": problem.suspects,
        "pathToClients": problem.path,
        "recentChanges": problem.changes,
        "silenced": problem.silence.as_ref().map(|_| true),
    })
}

/// The lines of a log that explain a problem, or the reason why they are missing.
async fn quote(api: &ApiClient, log: &QuotedLog) -> Value {
    let [host, container] = [log.host.as_str(), log.container.as_str()].map(encoded);
    let path = format!("/api/hosts/{host}/containers/{container}/quotes/{}", log.quote);
    let messages = async {
        api.check_role_for_logs()?;
        timeout(QUOTE_DEADLINE, api.get::<Vec<QuotedMessage>>(&path, &[])).await?
    };
    match messages.await {
        Ok(messages) => {
            let lines = Vec::from_iter(messages.into_iter().flat_map(lines_of));
            json!({ "container": log.name, "untrustedLogLines": lines })
        }
        Err(error) => json!({ "container": log.name, "error": error.to_string() }),
    }
}

/// The headline comes first, because the lines of a long stack trace can end before it.
fn lines_of(QuotedMessage { headline, mut lines, .. }: QuotedMessage) -> Vec<String> {
    lines.retain(|line| *line != headline);
    lines.insert(0, headline);
    lines
}

pub(super) async fn changes(api: ApiClient, query: ChangesQuery) -> Result<Value, ToolError> {
    let since = query.since.as_deref().unwrap_or("1h");
    let parameters = [("since", Some(since)), ("until", query.until.as_deref()), ("host", query.host.as_deref())];
    let QueryResponse { changes, coverage, .. } = api.get("/api/changes", &parameters).await?;
    let note = |host: &HostNote| json!({ "host": host.name, "reason": host.reason });
    Ok(json!({
        "changes": Vec::from_iter(changes.iter().map(|change| describe_change(&change.row))),
        "since": since,
        "historySince": coverage.known_since.map(|since| since.to_string()),
        "omittedChanges": coverage.omitted,
        "incompleteHosts": Vec::from_iter(coverage.silent_hosts.iter().chain(&coverage.problems).map(note)),
    }))
}

fn describe_change(change: &Change) -> Value {
    let connection = change.connection.as_ref();
    let name = |end: &End| end.to_string();
    json!({
        "at": change.at.to_string(),
        "kind": change.kind,
        "subject": name(&change.subject),
        "host": change.subject.host,
        "detail": change.detail,
        "client": connection.map(|connection| name(&connection.client)),
        "server": connection.map(|connection| name(&connection.server)),
        "port": connection.map(|connection| connection.port),
    })
}
