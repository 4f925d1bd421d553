//! The state of this peer, for people and for monitoring.

pub(crate) mod routes;
pub(crate) mod store_metrics;

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};
use topology::Timestamp;

use crate::History;
use crate::http::encoding::shared_json::SharedJson;
use crate::page::embedding::EmbedOrigin;
use crate::server::metrics::{CurrentCounts, MEDIA_TYPE};
use crate::server::{MapHosts, Server};
use crate::status::store_metrics::StoreMetrics;
use crate::views::live::LiveViews;

/// The state of the routes that describe this peer.
pub(crate) struct StatusApi {
    pub(crate) server: Arc<Server>,
    pub(crate) live: Arc<LiveViews>,
    pub(crate) history: History,
    /// See [`History::file_period`].
    pub(crate) file_period: Option<(Timestamp, Timestamp)>,
    pub(crate) store_metrics: StoreMetrics,
    pub(crate) embed_origins: Arc<[EmbedOrigin]>,
}

/// `GET /api`.
async fn about(State(api): State<Arc<StatusApi>>) -> Json<Value> {
    let about = &api.server.about;
    let peers = api.server.peers.borrow().clone();
    let mut answer = json!({
        "id": about.id,
        "version": about.version,
        "hostname": api.server.hostname(),
        "plugins": [],
        "capabilities": { "historic_reports": api.history.recording.is_some(), "changes": api.server.hosts == MapHosts::Peers },
        "time": api.server.clock.now().to_string(),
        "peers": peers.lives(),
        "openMesh": peers.mesh.open,
        "embedOrigins": *api.embed_origins,
        "meshProblems": peers.mesh.problems.len(),
    });
    if let Some((from, to)) = api.file_period {
        answer["file"] = json!({ "from": from.to_string(), "to": to.to_string() });
    }
    Json(answer)
}

/// `GET /api/peers`.
async fn peers(State(api): State<Arc<StatusApi>>, headers: HeaderMap) -> Response {
    api.server.if_changed(&headers, SharedJson::new(&api.server.peers.borrow().clone().sorted()))
}

/// `GET /healthz`.
async fn health(State(api): State<Arc<StatusApi>>) -> Json<Value> {
    let cluster = api.server.cluster.borrow().clone();
    Json(json!({ "status": "ok", "clusterVersion": cluster.version(), "hosts": cluster.hosts().len() }))
}

/// `GET /metrics`.
async fn metrics(State(api): State<Arc<StatusApi>>) -> Response {
    api.store_metrics.update(&api.history).await;
    let cluster = api.server.cluster.borrow().clone();
    let text = api.server.metrics.text(&CurrentCounts {
        live_views: api.live.views(),
        sockets: api.server.sockets.taken(),
        connections: api.server.connections.taken(),
        hosts: cluster.hosts().len(),
        peers: api.server.peers.borrow().lives(),
        version: cluster.version(),
    });
    ([(CONTENT_TYPE, MEDIA_TYPE)], text).into_response()
}
