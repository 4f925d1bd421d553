//! Queries about the history of all hosts: what has changed, and which destinations are new. See [`rpc::queries`].
//!
//! ```text
//! clients ─▶ shared responses ─▶ fan-out ══ streams of the mesh ══▶ each host reads its own table
//!                                 └─▶ merged rows, and the hosts that did not respond
//! ```

mod error;
mod events;
mod own_table;
pub(crate) mod routes;
mod shared_responses;

use std::sync::Arc;
use std::time::Duration;

use api::queries::{Located, QueryResponse};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use diagnosis::{Difference, differences};
use history::changes::{ChangeStore, NodeFinder};
use rpc::Rpc;
use rpc::queries::{AskedHost, HistoryQuery, MergedResponse, Query, Tables, ask_all, nodes_of_change};
use topology::describe::names::is_host_called;
use topology::{Cluster, Timestamp, ViewKind};

use crate::auth::Auth;
use crate::http::client::Client;
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::{ApiError, bad_parameter, quoted};
use crate::http::params::Params;
use crate::http::shared_params::{OfHost, OfView, Since};
use crate::http::time_parameter::parse_time;
use crate::server::clock::now;
use crate::server::{MapHosts, Server};
use crate::views::params::kind;
use error::QueryError;
use events::FeedSlot;
use shared_responses::{ResponseKey, SharedResponses};

/// Time for which equal requests share a response.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(2);

/// The limits, responses and events that all queries of a server share.
pub(crate) struct QueryApi {
    server: Arc<Server>,
    auth: Arc<Auth>,
    tables: Tables,
    responses: SharedResponses<ResponseKey, SharedJson>,
    feed: FeedSlot,
}

impl QueryApi {
    pub(crate) fn new(auth: &Arc<Auth>, rpc: &Arc<Rpc>, table: Option<Arc<ChangeStore>>) -> Self {
        let of_demo = auth.server.demo_hosts.iter().map(|(host, history)| (host.to_string(), history.changes.clone()));
        Self {
            server: auth.server.clone(),
            auth: auth.clone(),
            tables: Tables::new(rpc.clone(), of_demo.chain([(rpc.own.clone(), table)]).collect()),
            responses: SharedResponses::new(RESPONSE_LIFETIME),
            feed: FeedSlot::default(),
        }
    }

    /// Checks that this server can ask hosts.
    fn check_possible(&self) -> Result<(), QueryError> {
        match self.server.hosts {
            MapHosts::OfTenant => Err(QueryError::Hosted),
            MapHosts::Demo if self.server.demo_hosts.is_empty() => Err(QueryError::Demo),
            MapHosts::Demo | MapHosts::Peers => Ok(()),
        }
    }

    /// Removes expired responses.
    pub(crate) fn sweep(&self) {
        self.responses.sweep();
    }
}

/// Lists the changes of all hosts in a period, and compares it with the time before.
#[utoipa::path(get, path = "/api/changes", responses((status = 200, body = QueryResponse)),
    params(
        Since, OfHost, OfView,
        ("until" = Option<String>, Query, description = "The end of the period."),
        ("only" = Option<String>, Query, description = "`new-outside`: new destinations outside the cluster."),
    ))]
pub(crate) async fn changes(
    State(api): State<Arc<QueryApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Response, ApiError> {
    let since = start_of_period(&query)?;
    // Without an end, an error in the offset of a clock cannot hide the newest changes.
    let until = query.get("until").map(|text| parse_time("until", text, now())).transpose()?;
    if until.is_some_and(|until| until < since) {
        let text = query.get("until").map_or("", String::as_str);
        let expected = if query.contains_key("since") {
            "the period must not end before `since`"
        } else {
            "the period must not end before `since`, which is 10m by default"
        };
        return Err(bad_parameter("until", text, expected));
    }
    let history_query = HistoryQuery { since, until, filter: HistoryQuery::parse_filter(&query)? };
    respond(&api, client, history_query, &query).await
}

/// Asks the selected hosts, unless an equal request has just done so.
async fn respond(
    api: &QueryApi,
    client: Client,
    history_query: HistoryQuery,
    query: &Query,
) -> Result<Response, ApiError> {
    api.check_possible()?;
    let kind = query.get("topology").map(|id| kind(id)).transpose()?;
    let hosts = selected_hosts(&api.server.cluster.borrow(), query.get("host").map(String::as_str))?;
    let create = async {
        let period = history_query.since..=history_query.until.unwrap_or(Timestamp(u64::MAX));
        let selected = query.contains_key("host").then(|| Vec::from_iter(hosts.iter().map(|host| host.id.clone())));
        let compare = |cluster: &Cluster| match query.contains_key("only") {
            true => Vec::new(),
            false => differences(cluster, period, selected.as_deref()),
        };
        let merged = ask_all(&api.tables, history_query, hosts).await;
        Ok(api.server.renders.run(|| document(api, &merged, kind, compare)).await)
    };
    Ok(api.responses.get(ResponseKey::new(query), client, create).await?.into_response())
}

fn document(
    api: &QueryApi,
    merged: &MergedResponse,
    kind: Option<ViewKind>,
    compare: impl FnOnce(&Cluster) -> Vec<Difference>,
) -> SharedJson {
    let cluster = api.server.cluster.borrow().clone();
    let finder = kind.map(|kind| NodeFinder::new(&cluster, kind));
    let rows = merged
        .rows
        .iter()
        .map(|row| Located { row: row.clone(), nodes: finder.as_ref().map(|finder| nodes_of_change(row, finder)) });
    SharedJson::new(&QueryResponse {
        time: now(),
        differences: compare(&cluster),
        changes: rows.collect(),
        coverage: merged.coverage.clone(),
    })
}

fn start_of_period(query: &Query) -> Result<Timestamp, ApiError> {
    let text = query.get("since").map_or("10m", String::as_str);
    let now = now();
    let start = parse_time("since", text, now)?;
    if start > now { Err(bad_parameter("since", text, "the period must not begin in the future")) } else { Ok(start) }
}

/// The hosts with this name or id. All hosts if `wanted` is `None`.
fn selected_hosts(cluster: &Cluster, wanted: Option<&str>) -> Result<Vec<AskedHost>, QueryError> {
    let all = cluster.hosts().map(|(id, entry)| AskedHost::new(id, entry));
    let Some(wanted) = wanted else { return Ok(all.collect()) };
    let mut hosts: Vec<_> = all.filter(|host| is_host_called(&host.id, &host.name, wanted)).collect();
    if hosts.iter().any(|host| host.name == wanted) {
        hosts.retain(|host| host.name == wanted);
    }
    if hosts.is_empty() { Err(QueryError::NoHost(quoted(wanted))) } else { Ok(hosts) }
}
