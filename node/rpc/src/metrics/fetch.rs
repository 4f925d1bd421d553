//! Fetches the metrics of one other host. That host may be hostile, so the size and the rate of its batches have limits.

use std::sync::Arc;
use std::time::Duration;

use axum::body::BodyDataStream;
use axum::http::StatusCode;
use futures_util::StreamExt as _;
use limits::backoff;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};
use topology::HostId;
use topology::model::codec;
use topology::model::metrics::{MetricHistory, SAMPLES_MAX};
use tracing::debug;

use super::FetchedMetrics;
use super::serve::{BATCH_INTERVAL, KEEP_ALIVE};
use super::wire::{MalformedStream, MetricDecoder, Record};
use crate::Rpc;
use crate::connection::{PeerConnection, RpcError};

/// Time limit for the beginning of the response, and for each batch.
const DEADLINE: Duration = KEEP_ALIVE.saturating_mul(2);

/// Backoff after the first failure. It doubles with each further failure.
const RETRY_MIN: Duration = Duration::from_secs(1);

/// Longest backoff between two attempts.
const RETRY_MAX: Duration = Duration::from_secs(16);

/// Backoff after a refusal. It lets the idle connection close, which frees a permit on the other host.
const RETRY_REFUSED: Duration = Duration::from_secs(90);

/// Maximum number of blocks in a batch. A whole history has three kinds of blocks and one block of flows. The rest is room for kinds
/// that newer peers may send.
const BATCH_BLOCKS_MAX: usize = 5 * SAMPLES_MAX;

/// Pause for each decoded byte. It limits a host to 4 MB a second. The largest blocks every two seconds are an eighth of that.
const PAUSE_PER_BYTE: Duration = Duration::from_nanos(250);

/// Why the metrics of a host are missing. People see this text in the details of a node.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    #[error(transparent)]
    Request(#[from] RpcError),
    #[error("the host refused to send metrics: {0}")]
    Refused(StatusCode),
    #[error("the host sent no metrics for {} s", .0.as_secs())]
    Silent(Duration),
    #[error("the connection to the host was closed")]
    Closed,
    #[error(transparent)]
    Malformed(#[from] MalformedStream),
}

/// Fetches the metrics of one host, and passes them to the cluster.
pub(super) struct Fetcher {
    pub(super) rpc: Arc<Rpc>,
    pub(super) host: HostId,
    pub(super) fetched: mpsc::Sender<FetchedMetrics>,
}

impl Fetcher {
    /// Fetches all metrics of the host. Tries again after each failure.
    pub(super) async fn follow_stream(&self) {
        let mut failures = 0_u32;
        loop {
            let Err(error) = self.read_stream(&mut failures).await;
            failures = failures.saturating_add(1);
            self.store_failure(&error).await;
            let is_refused = matches!(error, FetchError::Refused(_));
            sleep(if is_refused { RETRY_REFUSED } else { backoff::delay(failures, RETRY_MIN, RETRY_MAX) }).await;
        }
    }

    /// Opens a stream and reads it until it fails. Resets `failures` if the stream works.
    async fn read_stream(&self, failures: &mut u32) -> Result<std::convert::Infallible, FetchError> {
        let mut connection = PeerConnection::open(&self.rpc, &self.host).await?;
        let response = timeout(DEADLINE, connection.get("/api/host-metrics"))
            .await
            .map_err(|_| FetchError::Silent(DEADLINE))??;
        if response.status() != StatusCode::OK {
            return Err(FetchError::Refused(response.status()));
        }
        let mut body = response.into_body().into_data_stream();
        let mut decoder = MetricDecoder::new();
        let mut history = MetricHistory::default();
        loop {
            let mut bytes = 0;
            let batch = timeout(DEADLINE, read_batch(&mut body, &mut decoder, &mut history, &mut bytes)).await;
            let pause = PAUSE_PER_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
            if let Err(error) = batch.unwrap_or(Err(FetchError::Silent(DEADLINE))) {
                sleep(pause).await;
                return Err(error);
            }
            self.store(history.clone()).await;
            *failures = 0;
            sleep(pause.max(BATCH_INTERVAL / 2)).await;
        }
    }

    pub(super) async fn store_failure(&self, error: &FetchError) {
        debug!(host = %self.host, %error, "cannot fetch metrics");
        self.store(MetricHistory::unavailable(&error.to_string())).await;
    }

    pub(super) async fn store(&self, history: MetricHistory) {
        // Fails only if this peer is shutting down.
        let _ = self.fetched.send(FetchedMetrics { host: self.host.clone(), history: Arc::new(history) }).await;
    }
}

/// Adds the blocks of the next batch to `history`, and their sizes to `total_bytes`.
async fn read_batch(
    body: &mut BodyDataStream,
    decoder: &mut MetricDecoder,
    history: &mut MetricHistory,
    total_bytes: &mut usize,
) -> Result<(), FetchError> {
    for _ in 0..=BATCH_BLOCKS_MAX {
        let Record::Block(bytes) = read_record(body, decoder).await? else { return Ok(()) };
        *total_bytes += bytes.len();
        match codec::decode_metrics(&bytes) {
            Ok(block) => history.push(block),
            // A newer peer may send new kinds of blocks.
            Err(error) => debug!(%error, "block of metrics skipped"),
        }
        // A few compressed bytes can contain many large blocks. Other tasks must not wait for all of them.
        yield_now().await;
    }
    Err(MalformedStream.into())
}

async fn read_record(body: &mut BodyDataStream, decoder: &mut MetricDecoder) -> Result<Record, FetchError> {
    loop {
        if let Some(record) = decoder.next_record()? {
            return Ok(record);
        }
        decoder.feed(body.next().await.and_then(Result::ok).ok_or(FetchError::Closed)?);
    }
}
