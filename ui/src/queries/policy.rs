//! `GET /api/policy`: what Compose projects do not need, and rules for a firewall. See [`history::policy`].

use std::sync::Arc;

use api::queries::Coverage;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use history::policy::{Evidence, HostRelations, Verdict, compose, nftables};
use history::relations::SeenRelation;
use rpc::queries::{AskedHost, HistoryQuery, HostResponses, Row as _, ask_all};
use topology::Timestamp;

use super::shared_responses::{ResponseKey, SharedResponse};
use super::{QueryError, selected_hosts, time};
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;
use crate::http::shared_params::{OfHost, Since};
use crate::queries::QueryApi;
use crate::server::clock::now;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Compose,
    Nftables(Verdict),
}

/// Networks and ports that Compose projects have not needed, or firewall rules that allow the connections that were seen.
#[utoipa::path(get, path = "/api/policy", responses((status = 200, body = String, content_type = "text/plain")),
    params(
        Since, OfHost,
        ("format" = Option<String>, Query, description = "`compose` (the default) or `nftables`."),
        ("project" = Option<String>, Query, description = "Only this Compose project."),
        ("enforce" = Option<bool>, Query, description = "With `true`, the rules of nftables drop other packets. Otherwise they only count and log them."),
    ))]
pub(crate) async fn policy(
    State(api): State<Arc<QueryApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Response, ApiError> {
    api.check_possible()?;
    let verdict = match query.get("enforce").map_or("false", String::as_str) {
        "false" => Verdict::Log,
        "true" => Verdict::Drop,
        other => return Err(bad_parameter("enforce", other, "it is true or false")),
    };
    let format = match query.get("format").map_or("compose", String::as_str) {
        "compose" => Format::Compose,
        "nftables" => Format::Nftables(verdict),
        other => return Err(bad_parameter("format", other, "it is compose or nftables")),
    };
    let since = time(&query, "since", "7d")?;
    let hosts = hosts(&api, format, query.get("host").map(String::as_str))?;
    let create = async {
        let HostResponses { rows, coverage } = ask_all(&api.tables, HistoryQuery::Relations { since }, hosts).await;
        let cluster = api.server.cluster.borrow().clone();
        // A host without a response gets no rules. They would forbid everything.
        let responded = rows.into_iter().filter_map(|(id, rows)| {
            Some(HostRelations { graph: &cluster.host(&id)?.graph, relations: SeenRelation::merge(rows) })
        });
        let responded = Vec::from_iter(responded);
        let evidence = evidence(&coverage, since);
        if responded.is_empty() {
            let first = coverage.silent_hosts.first().map(|host| format!("; {}: {}", host.name, host.reason));
            return Err(QueryError::AllSilent(first.unwrap_or_default()));
        }
        let write = || match format {
            Format::Compose => compose(&evidence, &responded, query.get("project").map(String::as_str)),
            Format::Nftables(verdict) => {
                responded.iter().map(|host| nftables(&evidence, host, cluster.internet(), verdict)).collect()
            }
        };
        Ok(SharedResponse::Text(api.server.renders.run(write).await.into()))
    };
    Ok(api.responses.get(ResponseKey::new("policy", &query), client, create).await?.into_response())
}

/// The hosts of a policy. For nftables this is exactly one, by default this host.
fn hosts(api: &QueryApi, format: Format, wanted: Option<&str>) -> Result<Vec<AskedHost>, QueryError> {
    let selected = |wanted| selected_hosts(&api.server.cluster.borrow(), wanted);
    let hosts = match (format, wanted) {
        (Format::Compose, _) => return selected(wanted),
        (Format::Nftables(_), Some(_)) => selected(wanted)?,
        (Format::Nftables(_), None) => {
            selected(Some(&api.server.about.id)).map_err(|_| QueryError::WhichHost("this peer observes no host"))?
        }
    };
    if hosts.len() == 1 { Ok(hosts) } else { Err(QueryError::WhichHost("several hosts have this name")) }
}

fn evidence(coverage: &Coverage, since: Timestamp) -> Evidence {
    let silent = coverage
        .silent_hosts
        .iter()
        .map(|host| format!("{} gave no response, so it is left out: {}", host.name, host.reason));
    let problems =
        coverage.problems.iter().map(|host| format!("the history of {} is incomplete: {}", host.name, host.reason));
    let omitted =
        (coverage.omitted > 0).then(|| format!("{} relations did not fit into the response", coverage.omitted));
    let short = coverage.known_since.filter(|known_since| *known_since > since);
    let short = short
        .map(|known_since| format!("the history begins only at {known_since}, so rare connections may be missing"));
    let warnings = silent.chain(problems).chain(omitted).chain(short).collect();
    Evidence { since: since.max(coverage.known_since.unwrap_or(since)), until: now(), warnings }
}
