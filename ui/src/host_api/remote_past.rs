//! The history for `scope open`. Its peer records nothing, so it forwards history requests to a host, with a proof for the role `view`.
//! Each host records the whole map. The peer uses the same host until a request fails, so that steps through time can reuse its replay.

use std::sync::Arc;

use access::Role;
use api::past::Overview;
use api::peers::{PeerLinkReport, ReportedLiveness};
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::Uri;
use axum::http::header::UPGRADE;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use futures_util::future::join_all;
use parking_lot::Mutex;
use topology::{HostId, Timestamp};

use super::HostApi;
use super::error::HostApiError;
use super::forward::{Credential, Signer, forward, isolated};
use crate::auth::Caller;
use crate::http::error::ApiError;
use crate::http::params::{TIMESTAMP, query_of};
use crate::http::time_parameter::optional_time;
use crate::server::clock;

/// Number of hosts whose recordings are compared at a time.
const COMPARED_HOSTS: usize = 8;

/// Maximum size of an overview with one step.
const OVERVIEW_BYTES_MAX: usize = 1 << 20;

/// The host whose recording this peer shows.
type Recorder = Arc<Mutex<Option<HostId>>>;

/// Forwards requests for the past, and responds to all others.
pub(super) async fn forward_past(
    State((api, recorder)): State<(Arc<HostApi>, Recorder)>,
    caller: Caller,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let now = clock::now();
    let is_past = request.uri().path().starts_with("/api/history")
        || optional_time(&query_of(request.uri()), TIMESTAMP, now)?.is_some_and(|time| time < now);
    // The hosts of a hosted service do not know each other.
    if !is_past || caller.forwarded_by().is_some() || api.server.peers.borrow().mesh.service.is_some() {
        return Ok(next.run(request).await);
    }
    let parts = request.into_parts().0;
    let known = recorder.lock().clone();
    let host = match known {
        Some(host) => host,
        None => longest_recording(&api, &caller, &parts).await.ok_or(HostApiError::NoRecording)?,
    };
    let response = send(&api, &host, &caller, parts).await;
    *recorder.lock() = response.as_ref().is_ok_and(|response| !response.status().is_server_error()).then_some(host);
    response.map(isolated)
}

/// A recording has no signatures, so the hosts that the user has named come first. Then come neighbours, which are probably reachable.
async fn longest_recording(api: &Arc<HostApi>, caller: &Caller, request: &Parts) -> Option<HostId> {
    let mesh = api.server.peers.borrow().clone();
    let mut hosts: Vec<_> =
        mesh.peers.iter().filter(|peer| !peer.is_self && peer.life == ReportedLiveness::Live).collect();
    hosts.sort_by_key(|peer| peer.link.is_none());
    let is_named = |link: PeerLinkReport| mesh.discovery.iter().any(|name| name.addresses.contains(&link.address));
    let (named, others): (Vec<_>, Vec<_>) = hosts.into_iter().partition(|peer| peer.link.is_some_and(is_named));
    for hosts in named.chunks(COMPARED_HOSTS).chain(others.chunks(COMPARED_HOSTS)) {
        let starts = join_all(hosts.iter().map(|peer| recorded_since(api, &peer.id, caller, request.clone()))).await;
        if let Some((_, host)) =
            starts.into_iter().zip(hosts).filter_map(|(start, peer)| Some((start?, &peer.id))).min()
        {
            return Some(host.clone());
        }
    }
    None
}

async fn recorded_since(api: &Arc<HostApi>, host: &HostId, caller: &Caller, mut request: Parts) -> Option<Timestamp> {
    request.uri = Uri::from_static("/api/history?step=31536000");
    request.headers.remove(UPGRADE);
    let body = to_bytes(send(api, host, caller, request).await.ok()?.into_body(), OVERVIEW_BYTES_MAX).await.ok()?;
    let recorded = serde_json::from_slice::<Overview>(&body).ok()?.recording?;
    Some(recorded.from.unwrap_or(recorded.now))
}

async fn send(api: &Arc<HostApi>, host: &HostId, caller: &Caller, request: Parts) -> Result<Response, ApiError> {
    let signer = Signer::Operator(api.auth.operator.as_ref().ok_or(HostApiError::NoRecording)?);
    forward(api, host, caller, Credential::Signed(signer, Role::View), Request::from_parts(request, Body::empty()))
        .await
}
