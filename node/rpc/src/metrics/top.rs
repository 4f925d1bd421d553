//! Asks a host for its top entries. See [`topology::model::metrics::TopMetrics`].
//!
//! Each request can need a new connection. So the hosts take turns, and each host is asked less often in a larger cluster.

use std::time::Duration;

use axum::body::to_bytes;
use axum::http::StatusCode;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use topology::model::codec;
use topology::model::metrics::MetricHistory;

use super::fetch::{FetchError, Fetcher};
use super::wire::MalformedStream;
use crate::connection::PeerConnection;

/// Maximum number of hosts that are asked at the same time. With the streams, these are three quarters of the connections for
/// requests that a peer can open.
pub(super) const TURNS_MAX: usize = 32;

/// Minimum duration of a turn. So at most 320 hosts are asked in a second.
const TURN_MIN: Duration = Duration::from_millis(100);

/// Time limit for a turn. It is short, because other hosts wait.
const TURN_MAX: Duration = Duration::from_secs(3);

/// Minimum pause between two requests to a host.
const PAUSE_MIN: Duration = Duration::from_secs(5);

/// The pause for each host of the cluster. So on average at most 33 hosts are asked in a second.
const PAUSE_PER_HOST: Duration = Duration::from_millis(30);

/// The pause after a failure is this many times as long. Otherwise hosts that do not respond would take most of the turns.
const PAUSES_AFTER_FAILURE: u32 = 3;

/// Maximum size of a response. The largest top entries have about 9 KB.
const RESPONSE_BYTES_MAX: usize = 16 * 1024;

impl Fetcher {
    /// Asks the host for its top entries again and again. `turns` has [`TURNS_MAX`] permits.
    pub(super) async fn poll_top(&self, queue: &Semaphore) {
        loop {
            let permit = queue.acquire().await.expect("the semaphore is never closed");
            let turn_end = Instant::now() + TURN_MIN;
            // The box keeps the tasks of the waiting hosts small.
            let response = Box::pin(timeout(TURN_MAX, self.ask_top())).await;
            let response = response.unwrap_or(Err(FetchError::Silent(TURN_MAX)));
            let pauses = if response.is_ok() { 1 } else { PAUSES_AFTER_FAILURE };
            match response {
                Ok(history) => self.store(history).await,
                Err(error) => self.store_failure(&error).await,
            }
            sleep_until(turn_end).await;
            drop(permit);
            let hosts = u32::try_from(self.hosts()).unwrap_or(u32::MAX);
            sleep(PAUSE_MIN.max(PAUSE_PER_HOST * hosts) * pauses).await;
        }
    }

    fn hosts(&self) -> usize {
        self.rpc.cluster.borrow().hosts().len()
    }

    async fn ask_top(&self) -> Result<MetricHistory, FetchError> {
        let response = PeerConnection::open_for_poll(&self.rpc, &self.host).await?.get("/api/host-metrics/top").await?;
        if response.status() != StatusCode::OK {
            return Err(FetchError::Refused(response.status()));
        }
        let bytes = to_bytes(response.into_body(), RESPONSE_BYTES_MAX).await.map_err(|_| MalformedStream)?;
        Ok(MetricHistory::of_top(&codec::decode_top_metrics(&bytes).map_err(|_| MalformedStream)?))
    }
}
