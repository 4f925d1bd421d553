//! The tools `problems`, `sites` and `changes`.

use std::time::Duration;

use api::client::encoded;
use api::map::Problems;
use api::queries::{HostNote, QueryResponse};
use api::sites::Sites;
use diagnosis::{Difference, Problem, QuotedLog};
use futures_util::future::join_all;
use history::changes::{Change, End};
use logs::QuotedMessage;
use rmcp::schemars::{self, JsonSchema};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::api_client::{ApiClient, ToolError};

/// Only this number of problems and of new errors get the lines from their logs, because each is a request to its host.
const QUOTED_MAX: usize = 5;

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
    let Problems { problems, unknowns, new_errors, .. } = api.get("/api/problems", &parameters).await?;
    if problems.is_empty() && query.reference.is_some() {
        return Err(ToolError::NoOutage);
    }
    let described = problems.iter().enumerate().map(async |(position, problem)| {
        let api = (position < QUOTED_MAX).then_some(&api);
        describe_problem(problem, &describe_differences(api, &problem.differences).await)
    });
    let new_errors = describe_differences(Some(&api), &new_errors[..new_errors.len().min(QUOTED_MAX)]);
    let (problems, new_errors) = tokio::join!(join_all(described), new_errors);
    Ok(json!({ "problems": problems, "newErrorsInLogs": new_errors, "unknowns": unknowns }))
}

fn describe_problem(problem: &Problem, differences: &[Value]) -> Value {
    json!({
        "reference": problem.reference,
        "severity": problem.severity,
        "subject": problem.subject,
        "summary": problem.summary,
        "effect": problem.impact,
        "since": problem.since.to_string(),
        "ended": problem.until.map(|until| until.to_string()),
        "differences": differences,
        "suspectsIfUnsure": problem.suspects,
        "pathToClients": problem.path,
        "silenced": problem.silence.as_ref().map(|_| true),
    })
}

/// With `api`, a difference about a log also has its lines, or the reason why they are missing.
async fn describe_differences(api: Option<&ApiClient>, differences: &[Difference]) -> Vec<Value> {
    let described = differences.iter().map(async |Difference { subject, kind, since, text, log, .. }| {
        let mut described = json!({ "subject": subject, "kind": kind, "since": since.to_string(), "text": text });
        if let Some((api, log)) = api.zip(log.as_ref()) {
            match quote(api, log).await {
                Ok(message) => described["untrustedLogLines"] = lines_of(message).into(),
                Err(error) => described["logError"] = error.to_string().into(),
            }
        }
        described
    });
    join_all(described).await
}

async fn quote(api: &ApiClient, log: &QuotedLog) -> Result<QuotedMessage, ToolError> {
    api.check_role_for_logs()?;
    let [host, container] = [log.host.as_str(), log.container.as_str()].map(encoded);
    let path = format!("/api/hosts/{host}/containers/{container}/quotes/{}", log.quote);
    timeout(QUOTE_DEADLINE, api.get(&path, &[])).await?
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
    let QueryResponse { differences, changes, coverage, .. } = api.get("/api/changes", &parameters).await?;
    let note = |host: &HostNote| json!({ "host": host.name, "reason": host.reason });
    Ok(json!({
        "differencesFromBefore": describe_differences(Some(&api), &differences).await,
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
