//! The logs of a container: only the existing lines, or also all new ones. Pages read them over a WebSocket (`log_socket`).

use std::future::ready;
use std::io;
use std::str::FromStr;
use std::sync::Arc;

use api::ErrorCode;
use api::control::MULTIPLEXED;
use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use host_controls::log_lines::{is_past, lines_of};
use host_controls::{ControlError, HostControls, LastLines, LogOptions, Output, OutputChannel, last_lines};
use jiff::Timestamp;
use logs::{Filter, Level, Line, QuotedMessage};
use tokio_tungstenite::tungstenite::handshake::server::create_response;
use tracing::debug;

use super::log_search::LogSearch;
use super::log_socket::LogSocket;
use super::{ContainerPath, container_id};
use crate::auth::Caller;
use crate::auth::audit::AuditedAction;
use crate::auth::credentials::selected_protocol;
use crate::auth::token_end::{TokenEnd, until_token_ends};
use crate::host_api::HostApi;
use crate::host_api::error::HostApiError;
use crate::host_api::terminal::IDLE_MAX;
use crate::http::PLAIN_TEXT;
use crate::http::client::Client;
use crate::http::error::{ApiError, bad_parameter, quoted};
use crate::http::params::{Params, flag, path_parameters};
use crate::http::source::RequestConnection;
use crate::server::clock::token_time;

/// Maximum number of logs that clients read at the same time. Each needs about 200 KB of memory.
pub(super) const LOGS_MAX: usize = 64;

/// Maximum number of logs that the clients of one other peer read at the same time. That peer can open 64 streams to this one, and needs
/// some for terminals and short requests.
const LOGS_PER_PEER_MAX: usize = 32;

/// The limits of the lines before a time, which are held in memory.
const OLDER_LINES_MAX: u32 = 10_000;
const OLDER_BYTES_MAX: usize = 2 << 20;

/// The form of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogFormat {
    Text,
    /// See [`MULTIPLEXED`].
    Multiplexed,
    /// The same, with a piece for each line. Its header also has the level and the part of the line.
    Outlined,
}

/// The parameters of a request.
struct LogQuery {
    options: LogOptions,
    until: Option<Timestamp>,
    pattern: Option<String>,
    level: Option<Level>,
    format: LogFormat,
}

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
        ("until" = Option<String>, Query, description = "No lines after this time in RFC 3339. `tail` then counts from there, up to 10,000 lines."),
        ("grep" = Option<String>, Query, description = "Only the lines that match this regular expression, in upper or lower case. It applies after `tail`."),
        ("level" = Option<String>, Query, description = "Only messages with at least this level: `debug`, `info`, `warning`, `error` or `fatal`."),
        ("outline" = Option<bool>, Query, description = "Docker's format with a piece for each line. The second byte of its header is the level, \
            from 1 for debug to 5 for fatal. The third is 0 if the line begins a message, and 1 for a frame of a stack trace. In a search, \
            pieces of the channel 4 have the time of the last line and the number of bytes so far."),
    ))]
pub(crate) async fn logs(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: ContainerPath,
    query: Params,
    mut request: Request,
) -> Result<Response, ApiError> {
    let id = container_id(path)?;
    let upgrade = hyper::upgrade::on(&mut request);
    let request = request.map(|_| ());
    let handshake = create_response(&request);
    let mut accepted = request.headers().get_all(ACCEPT).into_iter().filter_map(|value| value.to_str().ok());
    let query = LogQuery::parse(&query, handshake.is_ok() || accepted.any(|value| value.contains(MULTIPLEXED)))?;
    let media_type = if query.format == LogFormat::Text { PLAIN_TEXT } else { MULTIPLEXED };
    let RequestConnection { end, write_limit, .. } = RequestConnection::of(request.extensions());
    if caller.forwarded_by().is_some() && api.logs.taken_by(caller.client) >= LOGS_PER_PEER_MAX {
        return Err(HostApiError::TooManyLogs(LOGS_PER_PEER_MAX).into());
    }
    let permit = api.logs.take_until(caller.client, end.clone()).ok_or(HostApiError::TooManyLogs(api.logs.max()))?;
    let action = AuditedAction::new(&api.auth, &caller, "logs", &id)?;
    let output = async {
        api.check_unit(&id, caller.host_access(&api.auth)).await?;
        query.read(&api, caller.client, &id).await
    };
    let output = action.record(output.await)?;
    // People may read slowly, for example with a pager.
    write_limit.set(IDLE_MAX);
    let output = until_token_ends(output, TokenEnd::of(&caller, &api.auth));
    if let Ok(accepted) = handshake {
        let socket = LogSocket { log: Box::pin(output), permit, stop: api.server.stop.clone() };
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
    let body = output.inspect(move |_| {
        let _ = &permit; // moves the permit into the body, so that both end together
    });
    Ok(([(CONTENT_TYPE, media_type)], Body::from_stream(body)).into_response())
}

/// An unusual message from the log of a container.
///
/// A difference names it in `log`. The host keeps it after its problem has ended and the container was removed. Secrets are masked.
#[utoipa::path(get, path = "/api/hosts/{host}/containers/{id}/quotes/{quote}", responses((status = 200, body = QuotedMessage)))]
pub(crate) async fn quote(
    State(api): State<Arc<HostApi>>,
    caller: Caller,
    path: Result<Path<(String, String, u64)>, PathRejection>,
) -> Result<Json<QuotedMessage>, ApiError> {
    let (_, id, number) = path_parameters(path)?;
    let action = AuditedAction::new(&api.auth, &caller, "logs", &id)?;
    let message = async {
        api.check_unit(&id, caller.host_access(&api.auth)).await?;
        api.host
            .quote(&id, number)
            .ok_or_else(|| ControlError::NotFound("its host no longer has this message".to_owned()))
    };
    Ok(Json(action.record(message.await)?))
}

impl LogQuery {
    fn parse(query: &Params, is_multiplexed: bool) -> Result<Self, ApiError> {
        let until = parsed::<Timestamp>(query, "until", "it is a time such as 2026-11-22T09:30:00Z")?;
        let options = LogOptions {
            follow: flag(query, "follow") && until.is_none(),
            since: since(query, token_time().as_second())?,
            tail: parsed(query, "tail", "it is a number of lines")?,
            timestamps: flag(query, "timestamps"),
        };
        let pattern = query.0.get("grep").cloned();
        let level = parsed(query, "level", "it is debug, info, warning, error or fatal")?;
        let format = match (flag(query, "outline"), is_multiplexed) {
            (true, _) => LogFormat::Outlined,
            (false, true) => LogFormat::Multiplexed,
            (false, false) => LogFormat::Text,
        };
        Ok(Self { options, until, pattern, level, format })
    }

    /// The body of the response. Unless the query needs the lines, it has the bytes that the container has written.
    async fn read(
        self,
        api: &HostApi,
        client: Client,
        id: &str,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, ApiError> {
        let Self { options, until, pattern, level, format } = self;
        let host = &*api.host;
        let filter = if pattern.is_some() {
            let compiled = api.log_searches.run(client, move || filter_of(pattern.as_deref(), level)).await;
            compiled.map_err(|error| ApiError::new(ErrorCode::Failed, &error))??
        } else {
            filter_of(None, level)?
        };
        if until.is_none() && filter.is_empty() && format != LogFormat::Outlined {
            let encoded = move |piece: Output| if format == LogFormat::Text { piece.bytes } else { frame(&piece) };
            return Ok(host.logs(id, options).await?.map_ok(encoded).boxed());
        }
        let search = LogSearch::new(filter, format, options.timestamps);
        let lines = lines(host, id, options, until).await?;
        Ok(search.body(lines, api.log_searches.clone(), client))
    }
}

fn filter_of(pattern: Option<&str>, level: Option<Level>) -> Result<Filter, ApiError> {
    Filter::new(pattern, level).map_err(|reason| {
        let value = quoted(pattern.unwrap_or_default());
        let message = format!(
            "grep={value:?} is not a valid regular expression: {reason}; a backslash makes a special character literal"
        );
        ApiError::new(ErrorCode::BadParameter, &message)
    })
}

/// The lines in the period of a query.
async fn lines(
    host: &dyn HostControls,
    id: &str,
    options: LogOptions,
    until: Option<Timestamp>,
) -> Result<BoxStream<'static, io::Result<Vec<Line>>>, ControlError> {
    if let Some((until, tail)) = until.zip(options.tail) {
        let count = tail.min(OLDER_LINES_MAX);
        let mut lines = last_lines(
            host,
            id,
            LastLines { since: Timestamp::UNIX_EPOCH, until, count, bytes_max: OLDER_BYTES_MAX, may_read_all: true },
        )
        .await?;
        lines.retain(|line| line.time.as_second() >= options.since);
        return Ok(stream::iter([Ok(lines)]).boxed());
    }
    let is_wanted = move |line: &Line| until.is_none_or(|until| line.time <= until);
    let all = lines_of(host.logs(id, LogOptions { timestamps: true, ..options }).await?);
    let early = all.try_take_while(move |lines| {
        ready(Ok(lines.first().zip(until).is_none_or(|(line, until)| !is_past(line, until))))
    });
    Ok(early.map_ok(move |lines| lines.into_iter().filter(is_wanted).collect()).boxed())
}

/// The time of the first wanted line, in seconds since 1970. 0 means all lines. In the query, a negative number is relative to `now`.
/// The clock of this host gives `now` and the times of the lines. The clock of the client can be wrong.
fn since(query: &Params, now: i64) -> Result<i64, ApiError> {
    let expected = "it is a time in seconds since 1970, or a negative number of seconds before now";
    let since = parsed::<i64>(query, "since", expected)?.unwrap_or_default();
    Ok(if since < 0 { now.saturating_add(since).max(1) } else { since })
}

fn parsed<T: FromStr>(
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
    [&frame_header([channel, 0, 0], piece.bytes.len())[..], &piece.bytes].concat().into()
}

/// The header of a piece. In Docker's format, the level and the part are 0.
pub(super) fn frame_header([channel, level, part]: [u8; 3], length: usize) -> [u8; 8] {
    let [a, b, c, d] = u32::try_from(length).expect("a piece is short").to_be_bytes();
    [channel, level, part, 0, a, b, c, d]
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
