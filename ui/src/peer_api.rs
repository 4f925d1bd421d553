//! Serves the requests that other peers send on their own behalf, for example for metrics. [`rpc`] is the client, and creates the bodies.

pub(crate) mod routes;

use std::collections::BTreeSet;
use std::sync::Arc;

use api::ErrorCode;
use api::sites::CheckResults;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use rpc::documents::HostDocuments;
use rpc::metrics::{self, MetricExchange};
use tokio::sync::watch;
use topology::cluster::aggregates::AggregatedAddresses;
use topology::{ClusterId, HostId};

use crate::http::client::Client;
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::{ApiError, RequestError, bad_parameter, quoted};
use crate::http::fair_limit::FairLimit;
use crate::http::params::{Params, flag};
use crate::http::source::{RequestConnection, Source};
use crate::server::Server;
use crate::server::clock::now;

/// Maximum number of other peers that get the metrics of this host. Each needs about 400 KB of memory, most of it for compression.
/// This is half of the connections that the peers in one network can open, so that terminals and controls always get one.
pub(crate) const METRIC_READERS_MAX: usize = 32;

/// The state of the routes for other peers.
pub(crate) struct PeerApi {
    pub(crate) server: Arc<Server>,
    pub(crate) metrics: Arc<MetricExchange>,
    /// Other peers that get the metrics of this host.
    pub(crate) metric_readers: FairLimit,
    pub(crate) aggregated_addresses: Arc<HostDocuments<AggregatedAddresses>>,
    pub(crate) check_results: Arc<HostDocuments<CheckResults>>,
    /// The clusters that a hosted service has asked this host to watch. A peer of a mesh ignores them.
    pub(crate) assignments: watch::Sender<BTreeSet<ClusterId>>,
}

/// Only for peers: the stream of the metrics of this host.
#[utoipa::path(get, path = "/api/host-metrics", responses((status = 200)))]
async fn metric_stream(State(api): State<Arc<PeerApi>>, client: Client, request: Request) -> Result<Body, ApiError> {
    let own = own_host(&api.server, &request)?;
    let connection = RequestConnection::of(request.extensions());
    let Some(permit) = api.metric_readers.take_until(client, connection.end.clone()) else {
        let message = format!("{} peers get the metrics of this host, which is the limit", api.metric_readers.max());
        return Err(ApiError::new(ErrorCode::LimitReached, &message));
    };
    Ok(metrics::stream(api.metrics.clone(), own, permit))
}

/// Only for peers: the highest metrics of this host.
#[utoipa::path(get, path = "/api/host-metrics/top", responses((status = 200)))]
async fn top_entries(State(api): State<Arc<PeerApi>>, request: Request) -> Result<Vec<u8>, ApiError> {
    Ok(metrics::top_entries(&api.metrics, &own_host(&api.server, &request)?))
}

/// Only for peers: the milliseconds since 1970.
#[utoipa::path(get, path = "/api/clock", responses((status = 200, body = String, content_type = "text/plain")))]
async fn clock(State(api): State<Arc<PeerApi>>, request: Request) -> Result<String, ApiError> {
    own_host(&api.server, &request)?;
    Ok(now().0.to_string())
}

/// Only for a hosted service: tells this host whether it is the watcher of its Kubernetes cluster or its Swarm.
#[utoipa::path(post, path = "/api/assignment", responses((status = 204)), params(
    ("cluster" = String, Query, description = "The ID of the cluster."),
    ("watch" = Option<bool>, Query, description = "Whether the host must watch it."),
))]
async fn assignment(State(api): State<Arc<PeerApi>>, query: Params, request: Request) -> Result<StatusCode, ApiError> {
    own_host(&api.server, &request)?;
    let text = query.0.get("cluster").map_or_default(String::as_str);
    let cluster = ClusterId::new(text).map_err(|_| bad_parameter("cluster", text, "it is the ID of a cluster"))?;
    api.assignments.send_modify(|all| {
        all.retain(|other| other.is_kubernetes() != cluster.is_kubernetes());
        all.extend(flag(&query, "watch").then_some(cluster));
    });
    Ok(StatusCode::NO_CONTENT)
}

/// For peers: the Internet addresses that a host publishes only as aggregates.
#[utoipa::path(get, path = "/api/hosts/{host}/summed-addresses", responses((status = 200, body = Object)))]
async fn aggregated_addresses(State(api): State<Arc<PeerApi>>) -> SharedJson {
    api.server.renders.run(|| SharedJson::new(&*api.aggregated_addresses.own())).await
}

/// For peers: the response times and uptimes that a host has measured.
#[utoipa::path(get, path = "/api/hosts/{host}/checks", responses((status = 200, body = Object)))]
async fn check_results(State(api): State<Arc<PeerApi>>) -> SharedJson {
    api.server.renders.run(|| SharedJson::new(&*api.check_results.own())).await
}

/// The id of this host, if the request comes from another peer. All members of the mesh may see the map, so they need no token. For
/// other clients, the route does not exist.
fn own_host(server: &Server, request: &Request) -> Result<HostId, ApiError> {
    match (&RequestConnection::of(request.extensions()).source, HostId::new(&server.about.id)) {
        (Source::Peer { .. }, Ok(own)) => Ok(own),
        _ => Err(RequestError::NoRoute(quoted(request.uri().path())).into()),
    }
}

#[cfg(test)]
mod tests;
