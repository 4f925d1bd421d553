//! `GET /api/events`: the changes of all hosts as they happen, as server-sent events.
//!
//! ```text
//! host ◀── poll ──┐                  ┌──▶ client
//! host ◀── poll ──┼──▶ one EventLog ─┼──▶ client
//! host ◀── poll ──┘                  └──▶ client, each at its own position
//! ```
//!
//! Hosts are polled, because a peer cannot keep streams to a thousand hosts open. A poll names the position of the last one, so a failed
//! poll loses nothing. Clients do the same with the header `Last-Event-ID`. A slow client has no queue: it only falls behind in the log.

mod log;
mod poll;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use history::changes::Change;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::auth::Caller;
use crate::auth::token_end::TokenEnd;
use crate::http::error::ApiError;
use crate::queries::QueryApi;
use crate::server::clock::now;
use crate::server::random::random_bytes;
use log::EventLog;

/// Time without events after which a comment is sent. Many proxies close connections that are silent for a minute.
const KEEP_ALIVE: Duration = Duration::from_secs(30);

/// Time for which the hosts are still polled after the last client has left, so that it can reconnect without a gap.
const LINGER: Duration = Duration::from_secs(60);

/// Asks nginx to pass on each event at once.
const NO_BUFFERING: (HeaderName, &str) = (HeaderName::from_static("x-accel-buffering"), "no");

/// The log that all clients read. Empty while no hosts are polled.
#[derive(Default)]
pub(super) struct FeedSlot(Mutex<Option<watch::Sender<EventLog>>>);

/// The changes of all hosts as server-sent events: `change`, `host` (`HostEvent`) and `gap` (`GapEvent`).
///
/// The stream ends with the token, at shutdown, or if another client needs its permit.
#[utoipa::path(get, path = "/api/events", responses((status = 200, body = Change, content_type = "text/event-stream")))]
pub(crate) async fn events(
    State(api): State<Arc<QueryApi>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    api.check_possible()?;
    let permit = api.server.admit_socket(caller.client)?;
    let stop = api.server.stop.clone();
    let token_end = TokenEnd::of(&caller, &api.auth);
    let end = async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = permit.lost() => {}
            _ = token_end.reached() => {}
        }
    };
    let log = subscribe(&api);
    let (greeting, position) = log.borrow().greet(headers.get("last-event-id").and_then(|id| id.to_str().ok()));
    let events = stream::iter([greeting]).chain(stream::unfold((log, position), next_event));
    let body = Body::from_stream(events.take_until(end).map(Ok::<_, Infallible>));
    Ok(([(CONTENT_TYPE, "text/event-stream"), NO_BUFFERING], body).into_response())
}

/// A log, and the position of a client in it.
type Reader = (watch::Receiver<EventLog>, u64);

async fn next_event((mut log, position): Reader) -> Option<(Bytes, Reader)> {
    loop {
        let next = log.borrow_and_update().after(position);
        if let Some((text, position)) = next {
            return Some((text, (log, position)));
        }
        match timeout(KEEP_ALIVE, log.changed()).await {
            Ok(changed) => changed.ok()?,
            Err(_) => return Some((Bytes::from_static(b":\n\n"), (log, position))),
        }
    }
}

/// Starts to poll the hosts, unless this is done already.
fn subscribe(api: &Arc<QueryApi>) -> watch::Receiver<EventLog> {
    let start = || {
        let log = watch::Sender::new(EventLog::new(u32::from_ne_bytes(random_bytes())));
        let since = now();
        let api = api.clone();
        let written = log.clone();
        api.server.tasks.clone().spawn(async move {
            tokio::select! {
                () = api.server.stop.cancelled() => {}
                () = until_unread(&api.feed, &written) => {}
                () = poll::poll_hosts(&api, &written, since) => {}
            }
        });
        log
    };
    api.feed.0.lock().get_or_insert_with(start).subscribe()
}

/// Waits until the log has had no reader for a while, and takes it out of its slot.
async fn until_unread(slot: &FeedSlot, log: &watch::Sender<EventLog>) {
    loop {
        log.closed().await;
        sleep(LINGER).await;
        // New readers subscribe under the same lock.
        if slot.0.lock().take_if(|log| log.is_closed()).is_some() {
            return;
        }
    }
}
