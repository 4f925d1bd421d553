//! Queries about the history of all hosts: what has changed, what is missing, who uses a port. See [`rpc::queries`].
//!
//! ```text
//! clients ─▶ shared responses ─▶ fan-out ══ streams of the mesh ══▶ each host reads its own table
//!                                 └─▶ merged rows, and the hosts that did not respond
//! ```

mod error;
mod events;
mod own_table;
mod policy;
pub(crate) mod routes;
mod shared_responses;

use std::sync::Arc;
use std::time::Duration;

use api::queries::{ListedRow, Located, QueryResponse};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use history::relations::{Change, MissingRelation, NodeFinder, OpenPort, Relations, UnusedContainer};
use rpc::Rpc;
use rpc::queries::{AskedHost, HistoryQuery, MergedResponse, Query, Row, Tables, ask_all};
use topology::describe::names::is_host_called;
use topology::{Cluster, HostId, Timestamp, ViewKind};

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
use shared_responses::{ResponseKey, SharedResponse, SharedResponses};

/// Time for which equal requests share a response.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(2);

/// Time for which the missing relations are shared. Each open page asks for them once a minute, and they change slowly.
const MISSING_LIFETIME: Duration = Duration::from_secs(60);

/// The table knows in which hours of this many days a relation was seen.
const DAYS_MAX: u32 = 30;

const DAY: Duration = Duration::from_secs(86_400);

/// The limits, responses and events that all queries of a server share.
pub(crate) struct QueryApi {
    server: Arc<Server>,
    auth: Arc<Auth>,
    tables: Tables,
    responses: SharedResponses<ResponseKey, SharedResponse>,
    /// The missing relations of a list of hosts, for all topologies.
    missing: SharedResponses<Vec<HostId>, Arc<MergedResponse<MissingRelation>>>,
    feed: FeedSlot,
}

impl QueryApi {
    pub(crate) fn new(auth: &Arc<Auth>, rpc: &Arc<Rpc>, table: Option<Arc<Relations>>) -> Self {
        let of_demo =
            auth.server.demo_hosts.iter().map(|(host, history)| (host.to_string(), history.relations.clone()));
        Self {
            server: auth.server.clone(),
            auth: auth.clone(),
            tables: Tables::new(rpc.clone(), of_demo.chain([(rpc.own.clone(), table)]).collect()),
            responses: SharedResponses::new(RESPONSE_LIFETIME),
            missing: SharedResponses::new(MISSING_LIFETIME),
            feed: FeedSlot::default(),
        }
    }

    /// Checks that this server can ask hosts.
    fn check_possible(&self) -> Result<(), QueryError> {
        match self.server.hosts {
            MapHosts::File => Err(QueryError::File),
            MapHosts::OfTenant => Err(QueryError::Hosted),
            MapHosts::Demo if self.server.demo_hosts.is_empty() => Err(QueryError::Demo),
            MapHosts::Demo | MapHosts::Peers => Ok(()),
        }
    }

    /// Removes expired responses.
    pub(crate) fn sweep(&self) {
        self.responses.sweep();
        self.missing.sweep();
    }
}

/// Lists the changes of all hosts in a period.
#[utoipa::path(get, path = "/api/changes", responses((status = 200, body = QueryResponse)),
    params(
        Since, OfHost, OfView,
        ("until" = Option<String>, Query, description = "The end of the period."),
        ("only" = Option<String>, Query, description = "`new-outside`: new destinations outside the cluster. `missing`: regular connections that have stopped."),
    ))]
pub(crate) async fn changes(
    State(api): State<Arc<QueryApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Response, ApiError> {
    let since = time(&query, "since", "10m")?;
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
    match query.get("only").map(String::as_str) {
        None => run::<Change>(&api, client, HistoryQuery::Changes { since, until }, &query).await,
        Some("new-outside") => run::<Change>(&api, client, HistoryQuery::NewOutside { since, until }, &query).await,
        Some("missing") => respond(&api, client, &query, |hosts| missing(&api, client, hosts)).await,
        Some(other) => Err(bad_parameter("only", other, "it is new-outside or missing")),
    }
}

/// The open ports of all hosts, and who uses them.
#[utoipa::path(get, path = "/api/ports", params(Since, OfHost, OfView), responses((status = 200, body = QueryResponse)))]
pub(crate) async fn ports(
    State(api): State<Arc<QueryApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Response, ApiError> {
    run::<OpenPort>(&api, client, HistoryQuery::Ports { since: time(&query, "since", "7d")? }, &query).await
}

/// The running containers to which nobody has connected.
#[utoipa::path(get, path = "/api/unused", responses((status = 200, body = QueryResponse)),
    params(OfHost, OfView, ("days" = Option<u32>, Query, description = "From 1 to 30. The default is 7.")))]
pub(crate) async fn unused(
    State(api): State<Arc<QueryApi>>,
    client: Client,
    Params(query): Params,
) -> Result<Response, ApiError> {
    let text = query.get("days").map_or("7", String::as_str);
    let days = text.parse().ok().filter(|days| (1..=DAYS_MAX).contains(days));
    let days = days.ok_or_else(|| bad_parameter("days", text, "it is a whole number from 1 to 30"))?;
    let since = Timestamp(now().0.saturating_sub((DAY * days).as_secs() * 1000));
    run::<UnusedContainer>(&api, client, HistoryQuery::Unused { since }, &query).await
}

async fn run<R: Row + ListedRow>(
    api: &QueryApi,
    client: Client,
    history_query: HistoryQuery,
    query: &Query,
) -> Result<Response, ApiError> {
    let ask = |hosts| async move { Ok(Arc::new(ask_all::<R>(&api.tables, history_query, hosts).await.merge())) };
    respond(api, client, query, ask).await
}

async fn missing(
    api: &QueryApi,
    client: Client,
    hosts: Vec<AskedHost>,
) -> Result<Arc<MergedResponse<MissingRelation>>, QueryError> {
    let ids = hosts.iter().map(|host| host.id.clone()).collect();
    let ask = async { Ok(Arc::new(ask_all(&api.tables, HistoryQuery::Missing, hosts).await.merge())) };
    api.missing.get(ids, client, ask).await
}

/// Responds with the rows that `ask` gets from the selected hosts, unless an equal request has just done so.
async fn respond<R: Row + ListedRow, Asked: Future<Output = Result<Arc<MergedResponse<R>>, QueryError>>>(
    api: &QueryApi,
    client: Client,
    query: &Query,
    ask: impl FnOnce(Vec<AskedHost>) -> Asked,
) -> Result<Response, ApiError> {
    api.check_possible()?;
    let kind = query.get("topology").map(|id| kind(id)).transpose()?;
    let hosts = selected_hosts(&api.server.cluster.borrow(), query.get("host").map(String::as_str))?;
    let create = async {
        let merged = ask(hosts).await?;
        Ok(SharedResponse::Json(api.server.renders.run(|| document(api, &merged, kind)).await))
    };
    Ok(api.responses.get(ResponseKey::new(std::any::type_name::<R>(), query), client, create).await?.into_response())
}

fn document<R: Row + ListedRow>(api: &QueryApi, merged: &MergedResponse<R>, kind: Option<ViewKind>) -> SharedJson {
    let cluster = api.server.cluster.borrow().clone();
    let finder = kind.map(|kind| NodeFinder::new(&cluster, kind));
    let rows = merged
        .rows
        .iter()
        .map(|row| Located { row: row.clone(), nodes: finder.as_ref().map(|finder| row.nodes(finder)) });
    let memory_bytes = R::memory_bytes(&merged.rows);
    let coverage = merged.coverage.clone();
    let mut response = QueryResponse { time: now(), memory_bytes, coverage, ..QueryResponse::default() };
    *R::list(&mut response) = Some(rows.collect());
    SharedJson::new(&response)
}

/// The beginning of a period.
fn time(query: &Query, name: &'static str, default: &str) -> Result<Timestamp, ApiError> {
    let text = query.get(name).map_or(default, String::as_str);
    let now = now();
    let start = parse_time(name, text, now)?;
    if start > now { Err(bad_parameter(name, text, "the period must not begin in the future")) } else { Ok(start) }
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
