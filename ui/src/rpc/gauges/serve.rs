//! Sends the gauges of this host to another peer.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use futures_util::stream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use topology::HostId;
use topology::model::gauges::GaugeHistory;

use super::wire::GaugeEncoder;
use crate::http::client::Client;
use crate::http::error::{ApiError, quoted};
use crate::http::source::Source;
use crate::server::ServerState;
use crate::server::connection::RequestConnection;

/// Minimum time between two batches. The blocks of several probes then travel in one packet.
pub(super) const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Time without new blocks after which an empty batch is sent. It tells the reader that the stream still works.
pub(super) const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// `GET /api/gauges`. Only other peers get an answer.
pub(crate) async fn serve(
    State(server): State<Arc<ServerState>>,
    client: Client,
    request: Request,
) -> Result<Body, ApiError> {
    let (own, connection) = (own_host(&server, &request)?, RequestConnection::of(request.extensions()));
    let place = server.gauge_readers.take_until(client, connection.end.clone());
    let place = place.ok_or(ApiError::TooManyGaugeReaders(server.gauge_readers.max()))?;
    // A peer that does not read uses the memory of one part.
    let (body, mut parts) = mpsc::channel(1);
    server.tasks.clone().spawn(async move {
        let current = || {
            server.note_viewer();
            server.cluster.borrow().host(&own).map(|entry| entry.gauges.clone()).unwrap_or_default()
        };
        tokio::select! {
            () = server.stop.cancelled() => {}
            () = body.closed() => {}
            _ = send_batches(current, &body) => {}
        }
        drop(place);
    });
    Ok(Body::from_stream(stream::poll_fn(move |context| parts.poll_recv(context))))
}

/// The id of this host, if the request comes from another peer. All members of the mesh may see the map, so they need no login. For
/// other clients, the route does not exist.
pub(crate) fn own_host(server: &ServerState, request: &Request) -> Result<HostId, ApiError> {
    match (&RequestConnection::of(request.extensions()).source, HostId::new(&server.about.id)) {
        (Source::Peer { .. }, Ok(own)) => Ok(own),
        _ => Err(ApiError::NoRoute(quoted(request.uri().path()))),
    }
}

/// Sends all blocks, and then the new ones, until the reader has left.
async fn send_batches(
    current: impl Fn() -> Arc<GaugeHistory>,
    body: &mpsc::Sender<Result<Bytes, Infallible>>,
) -> Option<Infallible> {
    let (mut encoder, mut sent) = (GaugeEncoder::new(), Arc::default());
    loop {
        let history = current();
        for block in history.added_since(&sent) {
            let part = encoder.add(&block);
            if !part.is_empty() {
                body.send(Ok(part)).await.ok()?;
            }
        }
        body.send(Ok(encoder.end_batch())).await.ok()?;
        sent = history;
        let keep_alive_at = Instant::now() + KEEP_ALIVE;
        sleep(BATCH_INTERVAL).await;
        while Arc::ptr_eq(&current(), &sent) && Instant::now() < keep_alive_at {
            sleep(BATCH_INTERVAL).await;
        }
    }
}
