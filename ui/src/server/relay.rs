//! Passes a request to the other process of this peer, and its response back.

use std::future::pending;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::header::CONNECTION;
use axum::http::{HeaderName, StatusCode};
use axum::response::Response;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncWriteExt as _, copy, split};

use super::Server;
use crate::http::error::{ApiError, RequestError};
use crate::http::fair_limit::Permit;
use crate::http::other_process::{CALL_BYTES_MAX, OtherProcess, unavailable};
use crate::http::source::{Relayed, RequestConnection, Source};

/// Has a [`Relayed`], as JSON.
const RELAYED_HEADER: HeaderName = HeaderName::from_static("x-scope-relayed");

/// People may read logs slowly, for example with a pager. The other process applies the limit of each route.
const WRITE_DEADLINE: Duration = Duration::from_hours(24);

/// Like [`relay`], from the sandboxed process. The privileged process learns where the request has come from.
pub(crate) async fn relay_to_privileged(
    server: &Server,
    privileged: &OtherProcess,
    request: Request,
) -> Result<Response, ApiError> {
    let (mut parts, body) = request.into_parts();
    // The privileged process counts all connections of the sandboxed process as one client. So a slow sender must wait here, where the
    // limits are fair.
    let body = to_bytes(body, CALL_BYTES_MAX).await.map_err(|error| RequestError::BadBody(error.to_string()))?;
    let source = match Source::of(&parts.extensions) {
        Source::LocalSocket => Source::Network { address: Ipv4Addr::LOCALHOST.into(), is_encrypted: false },
        source => source.clone(),
    };
    let relayed = Relayed {
        source,
        untrusted_address: server.untrusted_address(&parts),
        has_namesake: server.has_namesake(&parts),
    };
    parts
        .headers
        .insert(RELAYED_HEADER, serde_json::to_vec(&relayed).expect("plain data").try_into().map_err(unavailable)?);
    relay(server, privileged, Request::from_parts(parts, body.into())).await
}

/// In the privileged process: gives a request the source that the sandboxed process has named.
pub(crate) async fn adopt_source(mut request: Request) -> Request {
    let relayed =
        request.headers().get(RELAYED_HEADER).and_then(|text| serde_json::from_slice::<Relayed>(text.as_bytes()).ok());
    if let Some(relayed) = relayed {
        let connection =
            RequestConnection { source: relayed.source.clone(), ..RequestConnection::of(request.extensions()).clone() };
        request.extensions_mut().insert(connection);
        request.extensions_mut().insert(relayed);
    }
    request
}

pub(crate) async fn relay(server: &Server, other: &OtherProcess, mut request: Request) -> Result<Response, ApiError> {
    let client_upgrade = hyper::upgrade::on(&mut request);
    let client = Source::of(request.extensions()).client(&server.proxies, request.headers());
    let write_limit = RequestConnection::of(request.extensions()).write_limit.clone();
    request.extensions_mut().clear();
    let mut response = other.send(request).await?;
    if !response.status().is_client_error() {
        write_limit.set(WRITE_DEADLINE);
    }
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        server.tasks.spawn(connect(client_upgrade, hyper::upgrade::on(&mut response), server.admit_socket(client)?));
    } else {
        response.headers_mut().remove(CONNECTION);
    }
    Ok(response)
}

/// Copies an upgraded connection until the other process closes it. Its last bytes arrive even if it no longer reads.
async fn connect(client: OnUpgrade, other: OnUpgrade, permit: Permit) -> io::Result<()> {
    let (client, other) = tokio::try_join!(client, other).map_err(io::Error::other)?;
    let (mut from_client, mut to_client) = split(TokioIo::new(client));
    let (mut from_other, mut to_other) = split(TokioIo::new(other));
    let input = async {
        let _ = copy(&mut from_client, &mut to_other).await;
        let _ = to_other.shutdown().await;
        pending().await
    };
    let output = async {
        let _ = copy(&mut from_other, &mut to_client).await;
        to_client.shutdown().await
    };
    tokio::select! {
        ended = input => ended,
        ended = output => ended,
        () = permit.lost() => Ok(()),
    }
}
