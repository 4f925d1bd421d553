//! The tool `logs`.

use api::client::encoded;
use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use rmcp::schemars::{self, JsonSchema};
use serde::Deserialize;
use serde_json::{Value, json};
use topology::describe::names::NamedContainer;

use super::api_client::{ApiClient, ToolError};
use super::shorten::ITEMS_MAX;

/// Maximum number of replicas whose logs one call reads.
const REPLICAS_MAX: usize = 3;

const DEFAULT_LINES: usize = 30;

/// Number of lines from the end that a filter searches.
const SEARCHED_LINES: usize = 10_000;

/// Number of bytes from the end of a log that are kept in memory.
const KEPT_BYTES: usize = 128 << 10;

/// Takes the place of the lines before these bytes.
const CUT_NOTICE: &str = "(Earlier lines are left out, because the lines are long. `until` reads them.)";

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LogsQuery {
    /// A container or a workload, such as `shop/db`, or the ID of a container.
    name: String,
    /// The number of lines, from the end. The default is 30, and the maximum is 100.
    lines: Option<usize>,
    /// No lines after this time in RFC 3339.
    until: Option<String>,
    /// Only those of the last 10,000 lines that match this regular expression, in upper or lower case.
    grep: Option<String>,
    /// Only messages with at least this level: `debug`, `info`, `warning`, `error` or `fatal`.
    level: Option<String>,
}

pub(super) async fn logs(api: ApiClient, query: LogsQuery) -> Result<Value, ToolError> {
    api.check_role_for_logs()?;
    let containers = api.containers(&query.name).await?;
    let (read, others) = containers.split_at(containers.len().min(REPLICAS_MAX));
    let mut results = join_all(read.iter().map(|container| lines(&api, container, &query))).await;
    if results.iter().all(Result::is_err) {
        results.swap_remove(0)?;
    }
    let log = |(container, result): (&NamedContainer, Result<Vec<String>, ToolError>)| match result {
        Ok(lines) => json!({ "container": container.name, "count": lines.len(), "untrustedLogLines": lines }),
        Err(error) => json!({ "container": container.name, "error": error.to_string() }),
    };
    Ok(json!({
        "logs": Vec::from_iter(read.iter().zip(results).map(log)),
        "otherReplicas": Vec::from_iter(others.iter().map(|container| &container.name)),
    }))
}

async fn lines(api: &ApiClient, container: &NamedContainer, query: &LogsQuery) -> Result<Vec<String>, ToolError> {
    let count = query.lines.unwrap_or(DEFAULT_LINES).min(ITEMS_MAX);
    let tail = if query.grep.is_some() || query.level.is_some() { SEARCHED_LINES } else { count }.to_string();
    let parameters = [
        ("tail", Some(tail.as_str())),
        ("timestamps", Some("true")),
        ("until", query.until.as_deref()),
        ("grep", query.grep.as_deref()),
        ("level", query.level.as_deref()),
    ];
    let [host, id] = [container.host.as_str(), container.id.as_str()].map(encoded);
    let mut body = api.open(&format!("/api/hosts/{host}/containers/{id}/logs"), &parameters).await?.into_data_stream();
    let mut text = Vec::new();
    let mut is_cut = false;
    while let Some(piece) = body.try_next().await? {
        text.extend_from_slice(&piece);
        is_cut |= text.len() > KEPT_BYTES;
        text.drain(..text.len().saturating_sub(KEPT_BYTES));
    }
    let mut lines = Vec::from_iter(String::from_utf8_lossy(&text).lines().map(str::to_owned));
    // The first line has lost its beginning.
    if let Some(first) = lines.first_mut().filter(|_| is_cut) {
        CUT_NOTICE.clone_into(first);
    }
    Ok(lines.split_off(lines.len().saturating_sub(count)))
}
