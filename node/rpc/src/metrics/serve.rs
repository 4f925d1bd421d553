//! Sends the metrics of this host to another peer.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use futures_util::stream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use topology::HostId;
use topology::model::codec;
use topology::model::metrics::MetricHistory;

use super::wire::MetricEncoder;
use crate::metrics::MetricExchange;

/// Minimum time between two batches. The blocks of several probes then travel in one packet.
pub(super) const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Time without new blocks after which an empty batch is sent. It tells the reader that the stream still works.
pub(super) const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// The body of `GET /api/host-metrics`: the metrics of the host `own`. The stream holds `permit` until it ends.
pub fn stream(exchange: Arc<MetricExchange>, own: HostId, permit: impl Send + 'static) -> Body {
    // A peer that does not read uses the memory of one part.
    let (body, mut parts) = mpsc::channel(1);
    exchange.rpc.tasks.clone().spawn(async move {
        let current = || {
            exchange.note_viewer();
            exchange.history(&own)
        };
        tokio::select! {
            () = exchange.rpc.stop.cancelled() => {}
            () = body.closed() => {}
            _ = send_batches(current, &body) => {}
        }
        drop(permit);
    });
    Body::from_stream(stream::poll_fn(move |context| parts.poll_recv(context)))
}

/// The body of `GET /api/host-metrics/top`: the top entries of the host `own` in CBOR.
pub fn top_entries(exchange: &MetricExchange, own: &HostId) -> Vec<u8> {
    codec::encode_top_metrics(&exchange.history(own).top())
}

/// Sends all blocks, and then the new ones, until the reader has left.
async fn send_batches(
    current: impl Fn() -> Arc<MetricHistory>,
    body: &mpsc::Sender<Result<Bytes, Infallible>>,
) -> Option<Infallible> {
    let mut encoder = MetricEncoder::default();
    let mut sent = Arc::default();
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
