//! The state of this peer, for people and for monitoring.

mod map_metrics;
pub(crate) mod routes;
pub(crate) mod store_metrics;

use std::sync::Arc;

use api::peers::MeshReport;
use api::sites::CheckResults;
use api::status::{About, Capabilities, Health, NotifyResult};
use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use rpc::documents::HostDocuments;
use topology::HostId;

use crate::History;
use crate::auth::audit::AuditedAction;
use crate::auth::{AccessError, Auth, Caller, Identity};
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::ApiError;
use crate::map::{problems, sites};
use crate::outages::ProblemLog;
use crate::page::embedding::EmbedOrigin;
use crate::server::host_check::check_name;
use crate::server::metrics::{CurrentCounts, MEDIA_TYPE, encoded};
use crate::server::{MapHosts, Server, clock};
use crate::status::store_metrics::StoreMetrics;
use crate::views::live::LiveViews;

/// Lets the server read the link of notifications, and send samples.
pub trait Notifications: std::fmt::Debug + Send + Sync {
    /// The address of the page that they link to. `None` if this peer sends none.
    fn link(&self, cluster: &topology::Cluster) -> Option<String>;

    /// Sends a sample to each target of the peer.
    fn send_samples(&self, cluster: &topology::Cluster) -> BoxFuture<'_, Vec<NotifyResult>>;
}

/// The state of the routes that describe this peer.
pub(crate) struct StatusApi {
    pub(crate) server: Arc<Server>,
    pub(crate) auth: Arc<Auth>,
    pub(crate) problems: Arc<ProblemLog>,
    pub(crate) notifications: Option<Arc<dyn Notifications>>,
    pub(crate) leave_asked_at: tokio::sync::watch::Sender<Option<std::time::Instant>>,
    pub(crate) live: Arc<LiveViews>,
    pub(crate) history: History,
    /// Whether this peer shows the recording of another host, as `scope open` does.
    pub(crate) has_remote_past: bool,
    pub(crate) store_metrics: StoreMetrics,
    pub(crate) check_results: Arc<HostDocuments<CheckResults>>,
    pub(crate) embed_origins: Arc<[EmbedOrigin]>,
}

impl StatusApi {
    async fn send_samples(&self) -> Vec<NotifyResult> {
        let Some(notifications) = &self.notifications else { return Vec::new() };
        let sending = notifications.send_samples(&self.server.cluster.borrow());
        sending.await
    }
}

/// The peer that responds, and the size of its mesh.
#[utoipa::path(get, path = "/api", responses((status = 200, body = About)))]
async fn about(State(api): State<Arc<StatusApi>>) -> Json<About> {
    let server = &api.server;
    let peers = api.server.peers.borrow().clone();
    Json(About {
        id: server.about.id.clone(),
        version: server.about.version.to_owned(),
        hostname: server.hostname(),
        plugins: Vec::new(),
        capabilities: Capabilities {
            historic_reports: api.history.recording.is_some() || (api.has_remote_past && peers.mesh.service.is_none()),
            changes: server.hosts == MapHosts::Peers || !server.demo_hosts.is_empty(),
        },
        time: clock::now(),
        peers: peers.lives(),
        open_mesh: peers.mesh.open,
        embed_origins: api.embed_origins.iter().map(ToString::to_string).collect(),
        mesh_problems: peers.mesh.problems.len(),
    })
}

/// The peers of the mesh, with their connections and problems.
#[utoipa::path(get, path = "/api/peers", responses((status = 200, body = MeshReport)))]
async fn peers(State(api): State<Arc<StatusApi>>, headers: HeaderMap) -> Response {
    api.server.if_changed(&headers, SharedJson::new(&api.server.peers.borrow().clone().sorted()))
}

/// Responds while the peer works.
#[utoipa::path(get, path = "/healthz", responses((status = 200, body = Health)))]
async fn health(State(api): State<Arc<StatusApi>>, request: Parts) -> Json<Health> {
    let cluster = api.server.untrusted_address(&request).is_none().then(|| api.server.cluster.borrow().clone());
    let (cluster_version, hosts) = cluster.map(|cluster| (cluster.version(), cluster.hosts().len())).unzip();
    Json(Health { status: "ok".to_owned(), cluster_version, hosts })
}

/// The metrics of the peer, of its containers and edges, and of the problems, for Prometheus.
#[utoipa::path(get, path = "/metrics", responses((status = 200, body = String, content_type = "text/plain")))]
async fn metrics(State(api): State<Arc<StatusApi>>, caller: Caller, request: Parts) -> Response {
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
    // A page of another site could read the map by DNS rebinding.
    let has_token = matches!(caller.identity, Identity::Token(_));
    if !has_token && check_name(&api.server, &request.uri, &request.headers, &caller.source).is_err() {
        let note = "# Containers, edges and problems need a token, or a name that this peer knows: see --allow-host.\n";
        return ([(CONTENT_TYPE, MEDIA_TYPE)], text + note).into_response();
    }
    let of_map = || {
        let mut problems = api.problems.tracker().current();
        let silences = api.auth.settings.silences(&cluster);
        problems::apply(&silences, &cluster, &mut problems, clock::now());
        let settings = sites::SiteSettings { silences, watched: shared_settings::Watched::default() };
        let own_sites = HostId::new(&api.server.about.id).map(|own| {
            sites::rows(&cluster.only(&own), &[(own, api.check_results.own())].into(), &settings, clock::now())
        });
        encoded(&map_metrics::registry(&cluster, &api.server.about.id, &problems, &own_sites.unwrap_or_default()))
    };
    let of_map = api.server.renders.run(of_map).await;
    ([(CONTENT_TYPE, MEDIA_TYPE)], text + of_map.as_str()).into_response()
}

/// Sends a sample notification to each URL of this peer. Only over the socket in the state directory.
#[utoipa::path(post, path = "/api/notify/test", responses((status = 200, body = Vec<NotifyResult>)))]
async fn notify_test(State(api): State<Arc<StatusApi>>, request: Parts) -> Result<Json<Vec<NotifyResult>>, ApiError> {
    if Caller::of(&api.auth, &request).await?.identity != Identity::Root {
        return Err(AccessError::OnlyLocal.into());
    }
    Ok(Json(api.send_samples().await))
}

/// Lets a host send a sample notification to each of its URLs.
#[utoipa::path(post, path = "/api/hosts/{host}/notify/test", responses((status = 200, body = Vec<NotifyResult>)))]
async fn notify_test_of_host(
    State(api): State<Arc<StatusApi>>,
    caller: Caller,
) -> Result<Json<Vec<NotifyResult>>, ApiError> {
    let action = AuditedAction::new(&api.auth, &caller, "test notification", "all targets")?;
    Ok(Json(action.record(Ok::<_, AccessError>(api.send_samples().await))?))
}

/// Says that this host is about to leave the mesh. If the peer ends within a minute, the others do not wait for its return. Only over the
/// socket in the state directory.
#[utoipa::path(post, path = "/api/leave", responses((status = 204)))]
async fn leave(State(api): State<Arc<StatusApi>>, request: Parts) -> Result<axum::http::StatusCode, ApiError> {
    if Caller::of(&api.auth, &request).await?.identity != Identity::Root {
        return Err(AccessError::OnlyLocal.into());
    }
    api.leave_asked_at.send_replace(Some(std::time::Instant::now()));
    Ok(axum::http::StatusCode::NO_CONTENT)
}

/// This description of the API.
#[utoipa::path(get, path = "/api/openapi.json", responses((status = 200, body = Object)))]
async fn openapi() -> impl IntoResponse {
    ([(CONTENT_TYPE, "application/json")], api::OPENAPI)
}
