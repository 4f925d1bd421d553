//! The logs of a container: only the existing lines, or also all new ones. Pages read them over a WebSocket (`log_socket`).

use std::io;
use std::str::FromStr;
use std::sync::Arc;

use api::control::MULTIPLEXED;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use tokio_tungstenite::tungstenite::handshake::server::create_response;
use tracing::debug;

use super::log_socket::LogSocket;
use super::{ContainerPath, container_id};
use crate::auth::Caller;
use crate::auth::audit::AuditedAction;
use crate::auth::credentials::selected_protocol;
use crate::auth::token_end::{TokenEnd, until_token_ends};
use crate::control::{LogOptions, Output, OutputChannel};
use crate::host_api::HostApi;
use crate::host_api::error::HostApiError;
use crate::host_api::terminal::IDLE_MAX;
use crate::http::PLAIN_TEXT;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::{Params, flag};
use crate::http::source::RequestConnection;
use crate::server::clock::token_time;

/// Maximum number of logs that clients read at the same time. Each needs about 200 KB of memory.
pub(super) const LOGS_MAX: usize = 64;

/// Maximum number of logs that the clients of one other peer read at the same time. That peer can open 64 streams to this one, and needs
/// some for terminals and short requests.
const LOGS_PER_PEER_MAX: usize = 32;

/// The logs of a container, as text.
///
/// They are in Docker's format with `Accept: application/vnd.docker.multiplexed-stream`, and over a WebSocket. There the client
/// acknowledges each message with any message.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}/logs", responses((status = 200, body = String, content_type = "text/plain"), (status = 101)),
    params(
        ("follow" = Option<bool>, Query, description = "Wait for new lines."),
        ("since" = Option<i64>, Query, description = "Seconds since 1970, or negative seconds before now."),
        ("tail" = Option<u32>, Query, description = "Only this number of lines from the end."),
        ("timestamps" = Option<bool>, Query, description = "Begin each line with its time."),
    ))]
pub(crate) async fn logs(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
    query: Params,
    mut request: Request,
) -> Result<Response, ApiError> {
    let id = container_id(path)?;
    let options = options(&query)?;
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    let RequestConnection { end, write_limit, .. } = RequestConnection::of(request.extensions());
    if caller.forwarded_by().is_some() && api.logs.taken_by(caller.client) >= LOGS_PER_PEER_MAX {
        return Err(HostApiError::TooManyLogs(LOGS_PER_PEER_MAX).into());
    }
    let permit = api.logs.take_until(caller.client, end.clone()).ok_or(HostApiError::TooManyLogs(api.logs.max()))?;
    let action = AuditedAction::new(&api.auth, &caller, "logs", &id)?;
    let output = async {
        api.check_unit(&id, caller.host_access(&api.auth)).await?;
        api.host.logs(&id, options).await
    };
    let output = action.record(output.await)?;
    // People may read slowly, for example with a pager.
    write_limit.set(IDLE_MAX);
    let output = until_token_ends(output, TokenEnd::of(&caller, &api.auth));
    if let Ok(accepted) = create_response(&request) {
        let log = Box::pin(output.map(|piece| piece.map(|piece| frame(&piece))));
        let socket = LogSocket { log, permit, stop: api.server.stop.clone() };
        api.server.tasks.spawn(async move {
            match upgrade.await {
                Ok(upgraded) => socket.run(upgraded).await,
                Err(error) => debug!(%error, "the client left before the WebSocket opened"),
            }
        });
        let mut response = accepted.map(|()| Body::empty());
        response.headers_mut().extend(selected_protocol(request.headers()));
        return Ok(response);
    }
    let accepted = request.headers().get_all(ACCEPT).into_iter().filter_map(|value| value.to_str().ok());
    let is_multiplexed = accepted.into_iter().any(|value| value.contains(MULTIPLEXED));
    let media_type = if is_multiplexed { MULTIPLEXED } else { PLAIN_TEXT };
    let body = output.map(move |piece: io::Result<Output>| {
        let _ = &permit; // moves the permit into the body, so that both end together
        piece.map(|piece| if is_multiplexed { frame(&piece) } else { piece.bytes })
    });
    Ok(([(CONTENT_TYPE, media_type)], Body::from_stream(body)).into_response())
}

fn options(query: &Params) -> Result<LogOptions, ApiError> {
    Ok(LogOptions {
        follow: flag(query, "follow"),
        since: since(query, token_time().as_second())?,
        tail: number(query, "tail", "it is a number of lines")?,
        timestamps: flag(query, "timestamps"),
    })
}

/// The time of the first wanted line, in seconds since 1970. 0 means all lines. In the query, a negative number is relative to `now`.
/// The clock of this host gives `now` and the times of the lines. The clock of the client can be wrong.
fn since(query: &Params, now: i64) -> Result<i64, ApiError> {
    let expected = "it is a time in seconds since 1970, or a negative number of seconds before now";
    let since = number::<i64>(query, "since", expected)?.unwrap_or_default();
    Ok(if since < 0 { now.saturating_add(since).max(1) } else { since })
}

fn number<T: FromStr>(
    Params(query): &Params,
    name: &'static str,
    expected: &'static str,
) -> Result<Option<T>, ApiError> {
    let bad = |text: &String| bad_parameter(name, text, expected);
    query.get(name).map(|text| text.parse().map_err(|_| bad(text))).transpose()
}

/// A piece in Docker's format.
fn frame(piece: &Output) -> Bytes {
    let channel = match piece.channel {
        OutputChannel::Stdout => 1,
        OutputChannel::Stderr => 2,
    };
    let length = u32::try_from(piece.bytes.len()).expect("a piece has at most 64 KiB");
    [&[channel, 0, 0, 0][..], &length.to_be_bytes(), &piece.bytes].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_says_where_the_program_wrote_it() {
        let piece = Output { channel: OutputChannel::Stderr, bytes: "abc".into() };
        assert_eq!(frame(&piece), &b"\x02\0\0\0\0\0\0\x03abc"[..]);
    }

    #[test]
    fn an_age_is_subtracted_from_the_time_of_this_host() {
        for (text, want) in [(None, 0), (Some("500"), 500), (Some("-600"), 400), (Some("-2000"), 1)] {
            let query = text.map(|text| ("since".to_owned(), text.to_owned())).into_iter().collect();
            assert_eq!(since(&Params(query), 1000), Ok(want), "{text:?}");
        }
    }
}
