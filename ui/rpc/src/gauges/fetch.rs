//! Fetches the gauges of one other host. That host may be hostile, so the size and the rate of its batches have limits.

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
use topology::model::gauges::{GaugeHistory, SAMPLES_MAX};
use tracing::debug;

use super::FetchedGauges;
use super::serve::{BATCH_INTERVAL, KEEP_ALIVE};
use super::wire::{GaugeDecoder, MalformedStream, Record};
use crate::Rpc;
use crate::connection::{PeerConnection, RpcError};

/// Time limit for the beginning of the answer, and for each batch.
const DEADLINE: Duration = KEEP_ALIVE.saturating_mul(2);

/// Pause after the first failure. It doubles with each further failure.
const RETRY_MIN: Duration = Duration::from_secs(1);

/// Longest pause between two attempts.
const RETRY_MAX: Duration = Duration::from_secs(16);

/// Pause after a refusal. It lets the idle connection close, which frees a permit on the other host.
const RETRY_REFUSED: Duration = Duration::from_secs(90);

/// Maximum number of blocks in a batch. A whole history has three kinds of blocks and one block of flows. The rest is room for kinds
/// that newer peers may send.
const BATCH_BLOCKS_MAX: usize = 5 * SAMPLES_MAX;

/// Pause for each decoded byte. It limits a host to 4 MB a second. The largest blocks every two seconds are an eighth of that.
const PAUSE_PER_BYTE: Duration = Duration::from_nanos(250);

/// Why the gauges of a host are missing. People see this text in the details of a node.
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

/// Fetches the gauges of one host, and passes them to the cluster.
pub(super) struct Fetcher {
    pub(super) rpc: Arc<Rpc>,
    pub(super) host: HostId,
    pub(super) fetched: mpsc::Sender<FetchedGauges>,
}

impl Fetcher {
    /// Fetches all gauges of the host. Tries again after each failure.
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
        let answer =
            timeout(DEADLINE, connection.get("/api/gauges")).await.map_err(|_| FetchError::Silent(DEADLINE))??;
        if answer.status() != StatusCode::OK {
            return Err(FetchError::Refused(answer.status()));
        }
        let (mut body, mut decoder) = (answer.into_body().into_data_stream(), GaugeDecoder::new());
        let mut history = GaugeHistory::default();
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
        debug!(host = %self.host, %error, "cannot fetch gauges");
        self.store(GaugeHistory::unavailable(&error.to_string())).await;
    }

    pub(super) async fn store(&self, history: GaugeHistory) {
        // Fails only if this peer is shutting down.
        let _ = self.fetched.send(FetchedGauges { host: self.host.clone(), history: Arc::new(history) }).await;
    }
}

/// Adds the blocks of the next batch to `history`, and their sizes to `total_bytes`.
async fn read_batch(
    body: &mut BodyDataStream,
    decoder: &mut GaugeDecoder,
    history: &mut GaugeHistory,
    total_bytes: &mut usize,
) -> Result<(), FetchError> {
    for _ in 0..=BATCH_BLOCKS_MAX {
        let Record::Block(bytes) = read_record(body, decoder).await? else { return Ok(()) };
        *total_bytes += bytes.len();
        match codec::decode_gauges(&bytes) {
            Ok(block) => history.push(block),
            // A newer peer may send new kinds of blocks.
            Err(error) => debug!(%error, "block of gauges skipped"),
        }
        // A few compressed bytes can contain many large blocks. Other tasks must not wait for all of them.
        yield_now().await;
    }
    Err(MalformedStream.into())
}

async fn read_record(body: &mut BodyDataStream, decoder: &mut GaugeDecoder) -> Result<Record, FetchError> {
    loop {
        if let Some(record) = decoder.next_record()? {
            return Ok(record);
        }
        decoder.feed(body.next().await.and_then(Result::ok).ok_or(FetchError::Closed)?);
    }
}
