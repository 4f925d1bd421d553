//! Sends a log over a WebSocket.
//!
//! A browser opens at most six HTTP connections to a peer, for all its tabs together. Each followed log would need one of them, so a few
//! logs would block all other requests of the page. This limit does not apply to WebSockets. Proxies pass on their messages at once.
//! Pings prevent proxies from closing the connection while the container writes nothing.
//!
//! The messages contain the log in the format [`MULTIPLEXED`](api::control::MULTIPLEXED). The client responds to each message after it has
//! processed it. So a slow client slows down the reader of the log.

use std::io;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::{SinkExt, Stream, StreamExt};
use hyper::upgrade::Upgraded;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, interval_at, sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::http::fair_limit::Permit;
use crate::http::websocket::{self, close};
use crate::views::live::socket::INCOMING_BYTES_MAX;

/// Number of messages that the client can leave unanswered. Each has at most 64 KiB.
const UNANSWERED_MAX: usize = 8;

/// Interval of pings. Many proxies close connections that are silent for a minute.
const PING: Duration = Duration::from_secs(30);

/// Time for the client to read the rest of the log, and to close the WebSocket.
const FAREWELL_DEADLINE: Duration = Duration::from_secs(60);

/// Time for closing the WebSocket at shutdown, and if another client needs the permit.
const SHUTDOWN_DEADLINE: Duration = Duration::from_millis(250);

/// A log whose WebSocket is about to open.
pub(super) struct LogSocket<L> {
    /// The content of the messages.
    pub(super) log: L,
    pub(super) permit: Permit,
    pub(super) stop: CancellationToken,
}

impl<L: Stream<Item = io::Result<Bytes>> + Unpin> LogSocket<L> {
    /// Sends the log until it ends, the client leaves, the peer shuts down, or another client needs the permit.
    pub(super) async fn run(self, upgraded: Upgraded) {
        let Self { mut log, permit, stop } = self;
        let mut socket = websocket::open(upgraded, INCOMING_BYTES_MAX).await;
        let end = tokio::select! {
            end = send(&mut log, &mut socket) => end,
            () = permit.lost() => Err("another client needs the connection"),
            () = stop.cancelled() => Err("the peer is shutting down"),
        };
        drop(log);
        debug!(?end, "WebSocket of a log closed");
        // Only the code `Normal` says that the log is complete.
        let (code, reason) =
            end.map_or_else(|reason| (CloseCode::Away, reason), |()| (CloseCode::Normal, "the log has ended"));
        tokio::select! {
            _ = timeout(FAREWELL_DEADLINE, close(&mut socket, code, reason)) => {}
            () = async { permit.lost().await; sleep(SHUTDOWN_DEADLINE).await } => {}
            () = async { stop.cancelled().await; sleep(SHUTDOWN_DEADLINE).await } => {}
        }
    }
}

/// Sends the whole log. The error says why the client does not get all of it.
async fn send(
    log: &mut (impl Stream<Item = io::Result<Bytes>> + Unpin),
    socket: &mut WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
) -> Result<(), &'static str> {
    let mut pings = interval_at(Instant::now() + PING, PING);
    let mut unanswered = 0_usize;
    loop {
        let message = tokio::select! {
            piece = log.next(), if unanswered < UNANSWERED_MAX => match piece {
                Some(Ok(piece)) => {
                    unanswered += 1;
                    Message::Binary(piece)
                }
                Some(Err(error)) => {
                    debug!(%error, "cannot read a log");
                    return Err("the log cannot be read");
                }
                None => return Ok(()),
            },
            response = socket.next() => match response {
                Some(Ok(Message::Binary(_) | Message::Text(_))) => {
                    unanswered = unanswered.saturating_sub(1);
                    continue;
                }
                Some(Ok(_)) => continue,
                Some(Err(_)) | None => return Err("the client has left"),
            },
            _ = pings.tick() => Message::Ping(Bytes::new()),
        };
        socket.send(message).await.map_err(|_| "the connection has failed")?;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::io::duplex;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_respond_stops_the_log() {
        let (near, far) = duplex(1024 * 1024);
        let mut server = WebSocketStream::from_raw_socket(near, Role::Server, None).await;
        let mut client = WebSocketStream::from_raw_socket(far, Role::Client, None).await;
        let mut log = stream::iter(0..20_u8).map(|number| Ok::<_, io::Error>(Bytes::from(vec![number])));
        let reader = async {
            for number in 0..20_u8 {
                if usize::from(number) >= UNANSWERED_MAX {
                    timeout(Duration::from_secs(1), client.next()).await.expect_err("too many messages");
                    client.send(Message::text("")).await.expect("sent");
                }
                let message = client.next().await.expect("a message").expect("no error");
                assert_eq!(message, Message::binary(vec![number]));
            }
            client.send(Message::text("")).await.expect("sent");
        };
        let (sent, ()) = tokio::join!(send(&mut log, &mut server), reader);
        assert_eq!(sent, Ok(()));
    }
}
