//! Responds to the requests that other peers send by themselves. [`rpc`] is the client, and creates the bodies.

pub(crate) mod routes;

use std::sync::Arc;

use api::ErrorCode;
use axum::body::Body;
use axum::extract::{Request, State};
use rpc::aggregated_addresses::AggregatedAddressLists;
use rpc::metrics::{self, MetricExchange};
use topology::HostId;

use crate::http::client::Client;
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::{ApiError, RequestError, quoted};
use crate::http::fair_limit::FairLimit;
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
    pub(crate) aggregated_addresses: Arc<AggregatedAddressLists>,
}

/// Only for peers: the stream of the metrics of this host.
#[utoipa::path(get, path = "/api/gauges", responses((status = 200)))]
async fn metric_stream(State(api): State<Arc<PeerApi>>, client: Client, request: Request) -> Result<Body, ApiError> {
    let (own, connection) = (own_host(&api.server, &request)?, RequestConnection::of(request.extensions()));
    let Some(permit) = api.metric_readers.take_until(client, connection.end.clone()) else {
        let message = format!("{} peers get the metrics of this host, which is the limit", api.metric_readers.max());
        return Err(ApiError::new(ErrorCode::LimitReached, &message));
    };
    Ok(metrics::stream(api.metrics.clone(), own, permit))
}

/// Only for peers: the highest metrics of this host.
#[utoipa::path(get, path = "/api/gauges/top", responses((status = 200)))]
async fn top_entries(State(api): State<Arc<PeerApi>>, request: Request) -> Result<Vec<u8>, ApiError> {
    Ok(metrics::top_entries(&api.metrics, &own_host(&api.server, &request)?))
}

/// Only for peers: the milliseconds since 1970.
#[utoipa::path(get, path = "/api/clock", responses((status = 200, body = String, content_type = "text/plain")))]
async fn clock(State(api): State<Arc<PeerApi>>, request: Request) -> Result<String, ApiError> {
    own_host(&api.server, &request)?;
    Ok(now().0.to_string())
}

/// For peers: the Internet addresses that a host publishes only as aggregates.
#[utoipa::path(get, path = "/api/hosts/{host}/summed-addresses", responses((status = 200, body = Object)))]
async fn aggregated_addresses(State(api): State<Arc<PeerApi>>) -> SharedJson {
    SharedJson::new(&*api.aggregated_addresses.own())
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
