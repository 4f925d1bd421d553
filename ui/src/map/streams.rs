//! The handlers that subscribe a client to a live view.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::map::NodeDetails;
use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::HeaderMap;
use axum::response::Response;
use hyper::upgrade::OnUpgrade;
use rpc::metrics;
use tokio_tungstenite::tungstenite::handshake::server::create_response;
use topology::ViewOptions;
use tracing::debug;

use super::documents::detail;
use crate::auth::Caller;
use crate::auth::credentials::selected_protocol;
use crate::auth::token_end::TokenEnd;
use crate::http::error::{ApiError, quoted};
use crate::http::params::{Params, path_parameters};
use crate::http::shared_params::{At, Continued, Filters, OfView, Paced};
use crate::map::MapApi;
use crate::map::shown::Shown;
use crate::past;
use crate::past::time::PastTime;
use crate::views::error::ViewError;
use crate::views::live::subscriber::ViewSubscriber;
use crate::views::live::{LiveFormat, LiveViewKey, StatePosition, StreamMessage, ViewMessage, parse_metrics_interval};
use crate::views::params::{kind, kind_in_query, refuse_search};

/// A WebSocket with a view and its changes, in the format of Weave Scope.
///
/// Without an upgrade, the response has the node with the ID `ws`.
#[utoipa::path(get, path = "/api/topology/{t}/ws", responses((status = 101, body = ViewMessage<'_>), (status = 200, body = NodeDetails)),
    params(Filters, Paced, At))]
pub(crate) async fn socket(
    State(api): State<Arc<MapApi>>,
    caller: Caller,
    time: PastTime,
    path: Result<Path<String>, PathRejection>,
    Params(query): Params,
    mut request: Request,
) -> Result<Response, ApiError> {
    let kind = kind(&path_parameters(path)?)?;
    refuse_search(kind, &query)?;
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    let Ok(accepted) = create_response(&request) else {
        return detail(&Shown::at(&api, caller.client, time).await?, kind, "ws").await;
    };
    let beat = metrics_interval(&query)?;
    let options = ViewOptions::from_query(kind, &query);
    let key = LiveViewKey { kind, options, format: LiveFormat::WeaveScope, metrics_interval: beat };
    let subscriber = subscribe(&api, &caller, time, key, None).await?;
    Ok(open_socket(&api, subscriber, upgrade, accepted, request.headers()))
}

/// A view and its changes, over a WebSocket (raw DEFLATE) or as server-sent events.
#[utoipa::path(get, path = "/api/live", responses((status = 101, body = StreamMessage<'_>), (status = 200, body = StreamMessage<'_>, content_type = "text/event-stream")),
    params(OfView, Filters, Paced, Continued, At))]
pub(crate) async fn live(
    State(api): State<Arc<MapApi>>,
    caller: Caller,
    time: PastTime,
    Params(mut query): Params,
    mut request: Request,
) -> Result<Response, ApiError> {
    let kind = kind_in_query(&mut query)?;
    refuse_search(kind, &query)?;
    let options = ViewOptions::from_query(kind, &query);
    let key = LiveViewKey { kind, options, format: LiveFormat::Numbered, metrics_interval: metrics_interval(&query)? };
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    // Browsers repeat the last position in this header when they request events again.
    let last_event = request.headers().get("last-event-id").and_then(|value| value.to_str().ok());
    let since = query.get("since").map(String::as_str).or(last_event).and_then(|position| position.parse().ok());
    let subscriber = subscribe(&api, &caller, time, key, since).await?;
    if let Ok(accepted) = create_response(&request) {
        return Ok(open_socket(&api, subscriber, upgrade, accepted, request.headers()));
    }
    let (response, events) = subscriber.event_stream(request.headers());
    api.server.tasks.spawn(events);
    Ok(response)
}

/// The parameter `t`.
fn metrics_interval(query: &BTreeMap<String, String>) -> Result<Duration, ViewError> {
    let t = query.get("t").map(String::as_str);
    parse_metrics_interval(t).ok_or_else(|| ViewError::BadMetricsInterval(quoted(t.unwrap_or_default())))
}

/// Subscribes a client to a view of the present, or of a playback that starts at `time`. `since` is the state that the client has from an
/// earlier subscription.
async fn subscribe(
    api: &Arc<MapApi>,
    caller: &Caller,
    time: PastTime,
    key: LiveViewKey,
    since: Option<StatePosition>,
) -> Result<ViewSubscriber, ApiError> {
    let client = caller.client;
    let permit = api.server.admit_socket(client)?;
    let (live, playback) = match time.0 {
        Some(from) => past::play(&api.past, client, from).await.map(|(views, playback)| (views, Some(playback)))?,
        None => (api.live.clone(), None),
    };
    let feed = live.follow(key, client, since)?;
    if playback.is_none() {
        metrics::fetch_for_live_view(&api.metrics);
    }
    let token_end = TokenEnd::of(caller, &api.auth);
    Ok(ViewSubscriber {
        live,
        key,
        feed,
        stop: api.server.stop.clone(),
        client,
        token_end,
        permit,
        _playback: playback,
    })
}

/// Accepts a WebSocket. `accepted` is the response to its request.
fn open_socket(
    api: &MapApi,
    subscriber: ViewSubscriber,
    upgrade: OnUpgrade,
    accepted: axum::http::Response<()>,
    request: &HeaderMap,
) -> Response {
    api.server.tasks.spawn(async move {
        match upgrade.await {
            Ok(upgraded) => subscriber.serve_socket(upgraded).await,
            Err(error) => debug!(%error, "the client left before the WebSocket opened"),
        }
    });
    let mut accepted = accepted.map(|()| Body::empty());
    accepted.headers_mut().extend(selected_protocol(request));
    accepted
}
