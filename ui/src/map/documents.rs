//! The handlers that return one document. They read the parameters, get the result from [`topology`] and convert it.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::map::{Edges, NodeDetails, Nodes, TopologyEntry};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::header::ETAG;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use diagnosis::{Problem, qualified};
use topology::cluster::aggregates::FetchedAddresses;
use topology::describe::detail::EdgeDetail;
use topology::describe::names::{self, NameMatch};
use topology::search::{FieldCompletion, Search, SearchResult};
use topology::{Cluster, NodeId, ViewKind, ViewOptions};

use crate::http::encoding::etag;
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::{ApiError, quoted};
use crate::http::params::{Params, flag, path_parameters};
use crate::http::shared_params::{At, Filters, Matching, OfView};
use crate::map::MapApi;
use crate::map::shown::Shown;
use crate::map::topologies::topologies;
use crate::views::error::ViewError;
use crate::views::params::{kind, take_search};

/// The views, with their filters and sizes.
#[utoipa::path(get, path = "/api/topology", params(Filters, Matching, At), responses((status = 200, body = Vec<TopologyEntry>)))]
pub(crate) async fn list(shown: Shown, Params(mut query): Params) -> Result<Json<Vec<TopologyEntry>>, ApiError> {
    let search = take_search(&mut query)?;
    // The numbers of nodes depend on metrics only through a search.
    if search.is_some() {
        shown.fetch_metrics_for_search(search.as_ref(), &ViewKind::ALL).await;
    }
    let stats = |kind| shown.views().stats(kind, ViewOptions::from_query(kind, &query), search.as_ref(), shown.now());
    Ok(Json(shown.server().renders.run(|| topologies(stats)).await))
}

/// A summary of each node of a view.
#[utoipa::path(get, path = "/api/topology/{t}", params(Filters, Matching, At), responses((status = 200, body = Nodes)))]
pub(crate) async fn topology(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(mut query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let kind = kind(&path_parameters(path)?)?;
    let search = take_search(&mut query)?;
    let options = ViewOptions::from_query(kind, &query);
    shown.fetch_metrics_for_search(search.as_ref(), &[kind]).await;
    conditional(&shown, &headers, || Ok(shown.views().nodes(kind, options, search.as_ref(), shown.now()))).await
}

/// The IDs of the nodes that match a search, with the reasons.
#[utoipa::path(get, path = "/api/search/{t}", params(Filters, Matching, At), responses((status = 200, body = SearchResult)))]
pub(crate) async fn search(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(mut query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let kind = kind(&path_parameters(path)?)?;
    let search = Search::parse(&query.remove("q").unwrap_or_default())?;
    let options = ViewOptions::from_query(kind, &query);
    shown.fetch_metrics_for_search(Some(&search), &[kind]).await;
    let result = || SharedJson::new(&shown.views().search(kind, options, &search, shown.now()));
    Ok(shown.server().if_changed(&headers, shown.server().renders.run(result).await))
}

/// The fields that a search can contain.
#[utoipa::path(get, path = "/api/search/{t}/fields", params(Filters, At), responses((status = 200, body = Vec<FieldCompletion>)))]
pub(crate) async fn search_fields(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let kind = kind(&path_parameters(path)?)?;
    let options = ViewOptions::from_query(kind, &query);
    let fields = || SharedJson::new(&shown.views().search_fields(kind, options, shown.now()));
    Ok(shown.server().if_changed(&headers, shown.server().renders.run(fields).await))
}

/// The containers that a name means. The name is ambiguous if the list has several entries.
#[utoipa::path(get, path = "/api/containers", responses((status = 200, body = Vec<NameMatch>)),
    params(At, ("name" = Option<String>, Query, description = "A container or a workload, such as `shop/api`, or the beginning of an ID."),
        ("groups" = Option<bool>, Query, description = "The name can also be a project, a namespace, or the reference of a problem.")))]
pub(crate) async fn containers(State(api): State<Arc<MapApi>>, shown: Shown, query: Params) -> Json<Vec<NameMatch>> {
    let name = query.0.get("name").map_or("", String::as_str);
    let resolve = || {
        let cluster = shown.cluster();
        let meanings = names::resolve(&cluster, name);
        if meanings.is_empty() && flag(&query, "groups") { group(&api, &cluster, name) } else { meanings }
    };
    Json(shown.server().renders.run(resolve).await)
}

/// The containers of a project, or those of the workloads of a problem.
fn group(api: &MapApi, cluster: &Cluster, name: &str) -> Vec<NameMatch> {
    let project = names::resolve_project(cluster, name);
    let problem = api.problems.tracker().find(name);
    // The tracker also accepts a subject. But a workload without containers must not mean other ones.
    match problem.filter(|_| project.is_empty() && Problem::is_reference(name)) {
        Some(problem) => names::resolve_subjects(cluster, name, |subject| {
            problem.involves(&qualified(cluster, subject.clone()).name)
        }),
        None => project,
    }
}

/// The edges of a view, with their metrics.
///
/// The details of a node with the ID `edges` are at `/api/topology/{t}/%65dges`, because routes match the encoded path.
#[utoipa::path(get, path = "/api/topology/{t}/edges", params(Filters, Matching, At), responses((status = 200, body = Edges)))]
pub(crate) async fn edges(
    shown: Shown,
    path: Result<Path<String>, PathRejection>,
    Params(mut query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let kind = kind(&path_parameters(path)?)?;
    let search = take_search(&mut query)?;
    let options = ViewOptions::from_query(kind, &query);
    shown.fetch_metrics_for_search(search.as_ref(), &[kind]).await;
    conditional(&shown, &headers, || Ok(shown.views().edges(kind, options, search.as_ref(), shown.now()))).await
}

/// All details of an edge.
#[utoipa::path(get, path = "/api/edge/{source}/{target}", params(OfView, At), responses((status = 200, body = EdgeDetail)))]
pub(crate) async fn edge(
    shown: Shown,
    path: Result<Path<(String, String)>, PathRejection>,
    Params(query): Params,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    let (source, target) = path_parameters(path)?;
    let kind = match query.get("topology") {
        Some(topology) => kind(topology)?,
        None => kind_of(&source, &target)?,
    };
    let ends: Vec<_> = [&source, &target].into_iter().filter_map(|id| NodeId::parse(kind, id)).collect();
    shown.fetch_metrics(&ends).await;
    let missing = || ViewError::NoEdge { kind, from: quoted(&source), to: quoted(&target) };
    let mut aggregating_hosts = BTreeSet::new();
    let without_addresses = || {
        let (version, edge) =
            shown.views().edge(kind, &source, &target, &FetchedAddresses::new()).ok_or_else(missing)?;
        aggregating_hosts.clone_from(&edge.aggregating_hosts);
        Ok((version, SharedJson::new(&edge)))
    };
    let response = conditional(&shown, &headers, without_addresses).await?;
    if aggregating_hosts.is_empty() {
        return Ok(response);
    }
    // The addresses in aggregates change without a new version of the cluster.
    let fetched = shown.fetch_aggregated_addresses(aggregating_hosts).await;
    let with_addresses =
        || shown.views().edge(kind, &source, &target, &fetched).map(|(_, edge)| SharedJson::new(&edge));
    Ok(shown.server().if_changed(&headers, shown.server().renders.run(with_addresses).await.ok_or_else(missing)?))
}

/// Derives the topology from the IDs of an edge's ends.
fn kind_of(source: &str, target: &str) -> Result<ViewKind, ApiError> {
    match [source, target].map(NodeId::kind_of) {
        [Some(one), Some(other)] if one != other => Err(ViewError::WhichTopology.into()),
        [one, other] => one.or(other).ok_or(ViewError::WhichTopology.into()),
    }
}

/// Everything that the peer knows, in the format of Weave Scope.
#[utoipa::path(get, path = "/api/report", params(At), responses((status = 200, body = Object)))]
pub(crate) async fn report(shown: Shown, headers: HeaderMap) -> Result<Response, ApiError> {
    shown.fetch_metrics(&[]).await;
    conditional(&shown, &headers, || Ok(shown.views().report(shown.now()))).await
}

/// Responds with 304 if the client has the current version. Otherwise calls `render`, which returns the cluster version and the
/// document.
async fn conditional(
    shown: &Shown,
    headers: &HeaderMap,
    render: impl FnOnce() -> Result<(u64, SharedJson), ApiError>,
) -> Result<Response, ApiError> {
    let current = shown.etag(shown.views().version());
    if etag::is_known(headers, &current) {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, current)]).into_response());
    }
    let (version, document) = shown.server().renders.run(render).await?;
    Ok(([(ETAG, shown.etag(version))], document).into_response())
}

/// All details of a node, even if filters hide it.
#[utoipa::path(get, path = "/api/topology/{t}/{*id}", params(At), responses((status = 200, body = NodeDetails)))]
pub(crate) async fn node(
    shown: Shown,
    path: Result<Path<(String, String)>, PathRejection>,
) -> Result<Response, ApiError> {
    let (topology, id) = path_parameters(path)?;
    detail(&shown, kind(&topology)?, &id).await
}

pub(super) async fn detail(shown: &Shown, kind: ViewKind, id: &str) -> Result<Response, ApiError> {
    shown.fetch_metrics(NodeId::parse(kind, id).as_slice()).await;
    let render = |fetched: &FetchedAddresses| {
        let node = shown.views().detail(kind, id, shown.now(), fetched);
        let node = node.ok_or_else(|| ViewError::NoNode { kind, id: quoted(id) })?;
        Ok::<_, ApiError>((node.aggregating_hosts.clone(), SharedJson::new(&NodeDetails { node })))
    };
    let (aggregating_hosts, mut detail) = shown.server().renders.run(|| render(&FetchedAddresses::new())).await?;
    let fetched = shown.fetch_aggregated_addresses(aggregating_hosts).await;
    if !fetched.is_empty() {
        (_, detail) = shown.server().renders.run(|| render(&fetched)).await?;
    }
    Ok(detail.into_response())
}
