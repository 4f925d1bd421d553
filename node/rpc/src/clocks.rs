//! Measures the clocks of other hosts by round trips. See [`topology::model::clock_offset`].

use std::future::pending;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::body::to_bytes;
use futures_util::{StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use topology::model::clock_offset::ClockMeasurement;
use topology::{HostId, Timestamp};

use crate::Rpc;
use crate::connection::PeerConnection;

/// Maximum number of hosts that are measured at the same time.
const TURNS_MAX: usize = 8;

/// Minimum duration of a turn. So at most eight hosts are measured in a second.
const TURN_MIN: Duration = Duration::from_secs(1);

/// Number of round trips to a host. The shortest one counts, because it has the smallest error.
const ROUND_TRIPS: usize = 3;

/// Time limit for a round trip.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(10);

/// Maximum size of a response: the digits of the largest number.
const RESPONSE_BYTES_MAX: usize = 20;

/// The requests to measure clocks, and their results.
#[derive(Debug)]
pub struct ClockRequests {
    /// The hosts to measure.
    pub hosts: mpsc::Receiver<HostId>,
    /// Takes one result for each of them. `None` if the host has not responded.
    pub results: mpsc::Sender<(HostId, Option<ClockMeasurement>)>,
}

/// The current time. In the web server, only this function reads the wall clock. `topology` gets the time as an argument.
pub fn now() -> Timestamp {
    // A clock before 1970 counts as 1970.
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Measures the requested clocks. Never returns.
pub async fn measure_requested(rpc: &Rpc, requests: Option<ClockRequests>) {
    let Some(ClockRequests { mut hosts, results }) = requests else { return pending().await };
    let results = &results;
    let permit = |host: HostId| async move {
        let end = Instant::now() + TURN_MIN;
        let measured = measure(rpc, &host).await;
        // Fails only if this peer is shutting down.
        let _ = results.send((host, measured)).await;
        sleep_until(end).await;
    };
    stream::poll_fn(|context| hosts.poll_recv(context)).for_each_concurrent(TURNS_MAX, permit).await;
    pending::<()>().await;
}

async fn measure(rpc: &Rpc, host: &HostId) -> Option<ClockMeasurement> {
    let mut connection = PeerConnection::open_for_poll(rpc, host).await.ok()?;
    let mut measured = Vec::new();
    while measured.len() < ROUND_TRIPS
        && let Ok(Some(next)) = timeout(ROUND_TRIP_MAX, round_trip(&mut connection)).await
    {
        measured.push(next);
    }
    measured.into_iter().min_by_key(|measured| measured.error_ms)
}

async fn round_trip(connection: &mut PeerConnection<'_>) -> Option<ClockMeasurement> {
    let started = Instant::now();
    let sent = now();
    let response = connection.get("/api/clock").await.ok().filter(|response| response.status().is_success())?;
    let body = to_bytes(response.into_body(), RESPONSE_BYTES_MAX).await.ok()?;
    let theirs = Timestamp(std::str::from_utf8(&body).ok()?.parse().ok()?);
    Some(ClockMeasurement::of_round_trip(sent, theirs, started.elapsed()))
}
