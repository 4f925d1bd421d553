//! Handlers of the API. They read the parameters, get the answer from [`topology`] and convert it.

pub(crate) mod diagram;
pub(crate) mod shown;
pub(crate) mod topologies;
pub(crate) mod unwatched;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{FromRequestParts, Path, Query, Request, State};
use axum::http::header::{CONTENT_TYPE, ETAG};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use hyper::upgrade::OnUpgrade;
use serde::Serialize;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::handshake::server::create_response;
use topology::cluster::HostEntry;
use topology::cluster::sums::FetchedAddresses;
use topology::describe::detail::Detail;
use topology::describe::sharing::Sharing;
use topology::model::fact::SourceState;
use topology::model::services::RejectedHostRules;
use topology::search::Search;
use topology::{HostId, NodeId, StaleSince, Timestamp, ViewKind, ViewOptions};
use tracing::debug;

use crate::auth::Caller;
use crate::auth::credentials::selected_protocol;
use crate::auth::login_end::LoginEnd;
use crate::http::encoding::etag;
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::{ApiError, quoted};
use crate::map::shown::{PastTime, Shown, TIMESTAMP};
use crate::map::topologies::{TopologyEntry, topologies};
use crate::peers::MeshReport;
use crate::rpc::gauges;
use crate::server::ServerState;
use crate::server::metrics::{CurrentCounts, MEDIA_TYPE};
use crate::views::live::subscriber::ViewSubscriber;
use crate::views::live::{LiveFormat, LiveViewKey, StatePosition, parse_metrics_interval};
use crate::{past, queries};

type ApiResult = Result<Response, ApiError>;

/// The parameters of a query, without `timestamp`. That parameter selects a moment ([`PastTime`]), and is not an option of a view.
pub(crate) struct Params(pub(crate) BTreeMap<String, String>);

impl<S: Sync> FromRequestParts<S> for Params {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let mut query = query_of(&parts.uri);
        query.remove(TIMESTAMP);
        Ok(Self(query))
    }
}

/// All parameters of a query. A query that cannot be parsed counts as empty.
pub(crate) fn query_of(uri: &Uri) -> BTreeMap<String, String> {
    Query::try_from_uri(uri).map(|Query(params)| params).unwrap_or_default()
}

pub(crate) fn kind(id: &str) -> Result<ViewKind, ApiError> {
    ViewKind::from_id(id).ok_or_else(|| ApiError::NoTopology(quoted(id)))
}

/// The parameter `topology`. If it is missing, it is added, so that options that are missing in the query have their default values.
pub(crate) fn kind_in_query(query: &mut BTreeMap<String, String>) -> Result<ViewKind, ApiError> {
    kind(query.entry("topology".to_owned()).or_insert_with(|| ViewKind::Containers.id().to_owned()))
}

/// Removes the search `q` from a query. It is not an option of the view: without other parameters, it searches all nodes.
pub(crate) fn take_search(query: &mut BTreeMap<String, String>) -> Result<Option<Search>, ApiError> {
    Ok(query.remove("q").map(|text| Search::parse(&text)).transpose()?)
}

/// The parameters in a path.
pub(crate) fn path_parameters<T>(path: Result<Path<T>, PathRejection>) -> Result<T, ApiError> {
    path.map(|Path(taken)| taken).map_err(|rejection| ApiError::BadPath(rejection.body_text()))
}

/// `GET /api`.
pub(crate) async fn about(State(server): State<Arc<ServerState>>) -> Json<Value> {
    let about = &server.about;
    let peers = server.peers.borrow().clone();
    let mut answer = json!({
        "id": about.id,
        "version": about.version,
        "hostname": server.hostname(),
        "plugins": [],
        "capabilities": { "historic_reports": server.past.is_some(), "changes": queries::check_possible(&server).is_ok() },
        "time": server.clock.now().to_string(),
        "peers": peers.lives(),
        "openMesh": peers.mesh.open,
        "embedOrigins": server.embed_origins,
        "meshProblems": peers.mesh.problems.len(),
    });
    if let Some((from, to)) = server.file_period {
        answer["file"] = json!({ "from": from.to_string(), "to": to.to_string() });
    }
    Json(answer)
}

/// `GET /api/topology`.
pub(crate) async fn list(shown: Shown, Params(mut query): Params) -> Result<Json<Vec<TopologyEntry>>, ApiError> {
    let search = take_search(&mut query)?;
    // The numbers of nodes depend on metrics only through a search.
    if search.is_some() {
        shown.fetch_gauges_for_search(search.as_ref(), &ViewKind::ALL).await;
    }
    let stats = |kind| shown.views().stats(kind, ViewOptions::from_query(kind, &query), search.as_ref(), shown.now());
    Ok(Json(shown.server.renders.run(|| topologies(stats)).await))
}

/// `GET /api/topology/{t}`.
pub(crate) async fn topology(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(mut query): Params,
    headers: HeaderMap,
) -> ApiResult {
    let kind = kind(&path_parameters(path)?)?;
    let search = take_search(&mut query)?;
    let options = ViewOptions::from_query(kind, &query);
    shown.fetch_gauges_for_search(search.as_ref(), &[kind]).await;
    conditional(&shown, &headers, || Ok(shown.views().nodes(kind, options, search.as_ref(), shown.now()))).await
}

/// `GET /api/search/{t}`: the IDs of the nodes that match `q`.
pub(crate) async fn search(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(mut query): Params,
    headers: HeaderMap,
) -> ApiResult {
    let kind = kind(&path_parameters(path)?)?;
    let search = Search::parse(&query.remove("q").unwrap_or_default())?;
    let options = ViewOptions::from_query(kind, &query);
    shown.fetch_gauges_for_search(Some(&search), &[kind]).await;
    let result = || SharedJson::new(&shown.views().search(kind, options, &search, shown.now()));
    Ok(if_changed(&shown.server, &headers, shown.server.renders.run(result).await))
}

/// `GET /api/search/{t}/fields`: the fields that a search can contain.
pub(crate) async fn search_fields(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(query): Params,
    headers: HeaderMap,
) -> ApiResult {
    let kind = kind(&path_parameters(path)?)?;
    let options = ViewOptions::from_query(kind, &query);
    let fields = || SharedJson::new(&shown.views().search_fields(kind, options, shown.now()));
    Ok(if_changed(&shown.server, &headers, shown.server.renders.run(fields).await))
}

/// `GET /api/topology/{t}/edges`. Details of a node with the ID `edges` are at `/api/topology/{t}/%65dges`, because routes
/// match the encoded path.
pub(crate) async fn edges(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(mut query): Params,
    headers: HeaderMap,
) -> ApiResult {
    let kind = kind(&path_parameters(path)?)?;
    let search = take_search(&mut query)?;
    let options = ViewOptions::from_query(kind, &query);
    shown.fetch_gauges_for_search(search.as_ref(), &[kind]).await;
    conditional(&shown, &headers, || Ok(shown.views().edges(kind, options, search.as_ref(), shown.now()))).await
}

/// `GET /api/edge/{source}/{target}`.
pub(crate) async fn edge(
    shown: Shown,
    path: Result<Path<(String, String)>, PathRejection>,
    Params(query): Params,
    headers: HeaderMap,
) -> ApiResult {
    let (source, target) = path_parameters(path)?;
    let kind = match query.get("topology") {
        Some(topology) => kind(topology)?,
        None => kind_of(&source, &target)?,
    };
    let ends: Vec<_> = [&source, &target].into_iter().filter_map(|id| NodeId::parse(kind, id)).collect();
    shown.fetch_gauges(&ends).await;
    let missing = || ApiError::NoEdge { kind, from: quoted(&source), to: quoted(&target) };
    let mut summing_hosts = BTreeSet::new();
    let without_addresses = || {
        let (version, edge) =
            shown.views().edge(kind, &source, &target, &FetchedAddresses::new()).ok_or_else(missing)?;
        summing_hosts.clone_from(&edge.summing_hosts);
        Ok((version, SharedJson::new(&edge)))
    };
    let answer = conditional(&shown, &headers, without_addresses).await?;
    if summing_hosts.is_empty() {
        return Ok(answer);
    }
    // The addresses in sums change without a new version of the cluster.
    let fetched = shown.fetch_summed_addresses(summing_hosts).await;
    let with_addresses =
        || shown.views().edge(kind, &source, &target, &fetched).map(|(_, edge)| SharedJson::new(&edge));
    Ok(if_changed(&shown.server, &headers, shown.server.renders.run(with_addresses).await.ok_or_else(missing)?))
}

/// Derives the topology from the IDs of an edge's ends.
fn kind_of(source: &str, target: &str) -> Result<ViewKind, ApiError> {
    match [source, target].map(NodeId::kind_of) {
        [Some(one), Some(other)] if one != other => Err(ApiError::WhichTopology),
        [one, other] => one.or(other).ok_or(ApiError::WhichTopology),
    }
}

/// `GET /api/report`.
pub(crate) async fn report(shown: Shown, headers: HeaderMap) -> ApiResult {
    shown.fetch_gauges(&[]).await;
    conditional(&shown, &headers, || Ok(shown.views().report(shown.now()))).await
}

/// `GET /api/sharing`.
pub(crate) async fn sharing(shown: Shown, headers: HeaderMap) -> Response {
    let cluster = shown.cluster();
    let groups = shown.server.renders.run(|| SharedJson::new(&Sharing::of(&cluster))).await;
    if_changed(&shown.server, &headers, groups)
}

/// Answers 304 if the client has the current version. Otherwise calls `render`, which returns the cluster version and the
/// document.
async fn conditional(
    shown: &Shown,
    headers: &HeaderMap,
    render: impl FnOnce() -> Result<(u64, SharedJson), ApiError>,
) -> ApiResult {
    let current = shown.etag(shown.views().version());
    if etag::is_known(headers, &current) {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, current)]).into_response());
    }
    let (version, document) = shown.server.renders.run(render).await?;
    Ok(([(ETAG, shown.etag(version))], document).into_response())
}

/// Answers 304 if the client has the same document. The ETag is a hash of the document. This is for documents that have no version,
/// or that change less often than the cluster.
pub(crate) fn if_changed(server: &ServerState, headers: &HeaderMap, document: impl Hash + IntoResponse) -> Response {
    let mut hasher = DefaultHasher::new();
    document.hash(&mut hasher);
    let tag = format!("W/\"{:x}-{:x}\"", server.started.0, hasher.finish());
    if etag::is_known(headers, &tag) {
        return (StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response();
    }
    ([(ETAG, tag)], document).into_response()
}

/// `GET /api/topology/{t}/{id}`.
pub(crate) async fn node(shown: Shown, path: Result<Path<(String, String)>, PathRejection>) -> ApiResult {
    let (topology, id) = path_parameters(path)?;
    detail(&shown, kind(&topology)?, &id).await
}

#[derive(Serialize)]
struct NodeAnswer {
    node: Detail,
}

async fn detail(shown: &Shown, kind: ViewKind, id: &str) -> ApiResult {
    shown.fetch_gauges(NodeId::parse(kind, id).as_slice()).await;
    let render = |fetched: &FetchedAddresses| {
        let node = shown.views().detail(kind, id, shown.now(), fetched);
        let mut node = node.ok_or_else(|| ApiError::NoNode { kind, id: quoted(id) })?;
        node.controls.retain(|_| shown.is_live());
        Ok::<_, ApiError>((node.summing_hosts.clone(), SharedJson::new(&NodeAnswer { node })))
    };
    let (summing_hosts, mut detail) = shown.server.renders.run(|| render(&FetchedAddresses::new())).await?;
    let fetched = shown.fetch_summed_addresses(summing_hosts).await;
    if !fetched.is_empty() {
        (_, detail) = shown.server.renders.run(|| render(&fetched)).await?;
    }
    Ok(detail.into_response())
}

/// `GET /api/topology/{t}/ws`: the stream of diffs. Without a WebSocket upgrade it returns the node with the ID `ws`.
pub(crate) async fn socket(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    time: PastTime,
    path: Result<Path<String>, PathRejection>,
    Params(query): Params,
    mut request: Request,
) -> ApiResult {
    let kind = kind(&path_parameters(path)?)?;
    refuse_search(kind, &query)?;
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    let Ok(accepted) = create_response(&request) else {
        return detail(&Shown::at(&server, caller.client, time).await?, kind, "ws").await;
    };
    let beat = metrics_interval(&query)?;
    let options = ViewOptions::from_query(kind, &query);
    let key = LiveViewKey { kind, options, format: LiveFormat::WeaveScope, metrics_interval: beat };
    let subscriber = subscribe(&server, &caller, time, key, None).await?;
    Ok(open_socket(&server, subscriber, upgrade, accepted, request.headers()))
}

/// `GET /api/live`: the stream of numbered differences, over a WebSocket or as server-sent events.
pub(crate) async fn live(
    State(server): State<Arc<ServerState>>,
    caller: Caller,
    time: PastTime,
    Params(mut query): Params,
    mut request: Request,
) -> ApiResult {
    let kind = kind_in_query(&mut query)?;
    refuse_search(kind, &query)?;
    let options = ViewOptions::from_query(kind, &query);
    let key = LiveViewKey { kind, options, format: LiveFormat::Numbered, metrics_interval: metrics_interval(&query)? };
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    // Browsers repeat the last position in this header when they request events again.
    let last_event = request.headers().get("last-event-id").and_then(|value| value.to_str().ok());
    let since = query.get("since").map(String::as_str).or(last_event).and_then(|position| position.parse().ok());
    let subscriber = subscribe(&server, &caller, time, key, since).await?;
    if let Ok(accepted) = create_response(&request) {
        return Ok(open_socket(&server, subscriber, upgrade, accepted, request.headers()));
    }
    let (response, events) = subscriber.event_stream(request.headers());
    server.tasks.spawn(events);
    Ok(response)
}

/// Live views send all nodes, because their clients share them.
pub(crate) fn refuse_search(kind: ViewKind, query: &BTreeMap<String, String>) -> Result<(), ApiError> {
    match query.get("q") {
        Some(search) => Err(ApiError::SearchedLiveView { kind, search: quoted(search) }),
        None => Ok(()),
    }
}

/// The parameter `t`.
fn metrics_interval(query: &BTreeMap<String, String>) -> Result<Duration, ApiError> {
    let t = query.get("t").map(String::as_str);
    parse_metrics_interval(t).ok_or_else(|| ApiError::BadMetricsInterval(quoted(t.unwrap_or_default())))
}

/// Subscribes a client to a view of the present, or of a playback that starts at `time`. `since` is the state that the client has from an
/// earlier subscription.
async fn subscribe(
    server: &Arc<ServerState>,
    caller: &Caller,
    time: PastTime,
    key: LiveViewKey,
    since: Option<StatePosition>,
) -> Result<ViewSubscriber, ApiError> {
    let client = caller.client;
    let place = server.sockets.take(client).ok_or_else(|| ApiError::TooManySockets(server.sockets.max()))?;
    let (live, playback) = match time.0 {
        Some(from) => past::play(server, client, from).await.map(|(views, playback)| (views, Some(playback)))?,
        None => (server.live.clone(), None),
    };
    let feed = live.follow(key, client, since)?;
    if playback.is_none() {
        gauges::fetch_for_live_view(server);
    }
    let login_end = LoginEnd::of(caller, &server.logins);
    Ok(ViewSubscriber { live, key, feed, stop: server.stop.clone(), client, login_end, place, _playback: playback })
}

/// Accepts a WebSocket. `accepted` is the answer to its request.
fn open_socket(
    server: &ServerState,
    subscriber: ViewSubscriber,
    upgrade: OnUpgrade,
    accepted: axum::http::Response<()>,
    request: &HeaderMap,
) -> Response {
    server.tasks.spawn(async move {
        match upgrade.await {
            Ok(upgraded) => subscriber.serve_socket(upgraded).await,
            Err(error) => debug!(%error, "the client left before the WebSocket opened"),
        }
    });
    let mut accepted = accepted.map(|()| Body::empty());
    accepted.headers_mut().extend(selected_protocol(request));
    accepted
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Probe<'a> {
    id: &'a HostId,
    hostname: &'a str,
    version: &'a str,
    /// Time of the last contact in RFC 3339, by the local clock. `None` if neither the mesh nor the metrics of the host
    /// contain a time.
    last_seen: Option<String>,
    /// `None` if the host is live.
    #[serde(skip_serializing_if = "Option::is_none")]
    stale: Option<StaleSince>,
    sources: Vec<ProbeSource<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ProbeSource<'a> {
    name: &'a str,
    state: SourceState,
    mode: &'a str,
    reason: Cow<'a, str>,
    /// Percent of one CPU. `None` until it has been measured, and while this peer does not fetch the gauges of the host.
    cpu_percent: Option<f64>,
    /// Number of events that the source has missed since it started. `None` if it does not count them.
    lost: Option<u64>,
}

impl<'a> Probe<'a> {
    fn of(
        peer: &'a HostId,
        entry: &'a HostEntry,
        refused: Option<&RejectedHostRules>,
        own: &str,
        peers: &MeshReport,
        now: Timestamp,
    ) -> Self {
        let newest = entry.gauges.host().next_back();
        let sources = entry.graph.status.sources.iter().map(|(name, source)| ProbeSource {
            name,
            state: source.state,
            mode: &source.mode,
            reason: source.reason.as_str().into(),
            cpu_percent: newest.and_then(|block| block.cost(name)),
            lost: newest.and_then(|block| block.lost(name)),
        });
        let read = entry.host_samples().next_back().map(|sample| entry.clock.ours(sample.at));
        let last_seen = if peer.as_str() == own { read.or(Some(now)) } else { peers.heard_at(peer).or(read) };
        Self {
            id: peer,
            hostname: entry.graph.name(),
            version: &entry.graph.host.scope_version,
            last_seen: last_seen.map(|at| at.to_string()),
            stale: entry.life.stale(),
            sources: sources.chain(refused.map(ProbeSource::of_services)).collect(),
        }
    }
}

impl ProbeSource<'_> {
    /// Reports service rules of a host that are not used. This entry comes from the local peer and not from the host,
    /// because each peer combines the rules of all hosts itself.
    fn of_services(refused: &RejectedHostRules) -> Self {
        let reason = refused.to_string().into();
        Self { name: "services", state: SourceState::Degraded, mode: "rules", reason, cpu_percent: None, lost: None }
    }
}

/// `GET /api/probes`.
pub(crate) async fn probes(shown: Shown, Params(query): Params) -> Response {
    let cluster = shown.cluster();
    if query.contains_key("sparse") {
        return Json(cluster.hosts().len() > 0).into_response();
    }
    let (own, peers) = (&shown.server.about.id, shown.mesh());
    let probes: Vec<_> = cluster
        .hosts()
        .map(|(peer, entry)| Probe::of(peer, entry, cluster.rejected_service_rules(peer), own, &peers, shown.now()))
        .collect();
    SharedJson::new(&probes).into_response()
}

/// `GET /api/peers`.
pub(crate) async fn peers(State(server): State<Arc<ServerState>>, headers: HeaderMap) -> Response {
    if_changed(&server, &headers, SharedJson::new(&server.peers.borrow().clone().sorted()))
}

/// `GET /healthz`.
pub(crate) async fn health(State(server): State<Arc<ServerState>>) -> Json<Value> {
    let cluster = server.cluster.borrow().clone();
    Json(json!({ "status": "ok", "clusterVersion": cluster.version(), "hosts": cluster.hosts().len() }))
}

/// `GET /metrics`.
pub(crate) async fn metrics(State(server): State<Arc<ServerState>>) -> Response {
    server.store_metrics.update(&server.history).await;
    let cluster = server.cluster.borrow().clone();
    let text = server.metrics.text(&CurrentCounts {
        live_views: server.live.views(),
        sockets: server.sockets.taken(),
        connections: server.connections.taken(),
        hosts: cluster.hosts().len(),
        peers: server.peers.borrow().lives(),
        version: cluster.version(),
    });
    ([(CONTENT_TYPE, MEDIA_TYPE)], text).into_response()
}

/// Any other path: 404.
pub(crate) async fn missing(uri: Uri) -> ApiError {
    ApiError::NoRoute(quoted(uri.path()))
}
