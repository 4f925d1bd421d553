//! Sends the messages of a live view to one WebSocket. The server ignores the content of messages from the client. They only
//! show that the client still responds.

use std::time::Duration;

use axum::body::Bytes;
use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::Upgraded;
use tokio::time::{Instant, interval_at, sleep_until, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tracing::debug;

use super::LiveMessage;
use super::subscriber::ViewSubscriber;
use crate::http::websocket::{self, Socket, close};

/// Maximum size of a message from a client. Clients only need to send pongs and close frames, which are shorter.
pub(crate) const INCOMING_BYTES_MAX: usize = 4096;

/// Interval of pings. Many proxies close connections that are silent for a minute.
const PING: Duration = Duration::from_secs(30);

/// Silence after which the client counts as gone: two unanswered pings.
const PONG_DEADLINE: Duration = Duration::from_secs(60);

/// Time limit for sending one frame.
const WRITE_DEADLINE: Duration = Duration::from_secs(10);

/// Time limit for sending one message. A view with thousands of nodes has 6 MB, which needs 50 s at 1 Mbit/s.
const MESSAGE_DEADLINE: Duration = Duration::from_secs(60);

/// Why a WebSocket was closed after one of these time limits.
const TOO_SLOW: &str = "the client took too long to read";

/// Time limit for closing the socket.
const CLOSE_DEADLINE: Duration = Duration::from_millis(250);

impl ViewSubscriber {
    /// Sends messages until the client disconnects, its token or the view ends, the peer shuts down, or another client needs the
    /// permit.
    pub(crate) async fn serve_socket(mut self, upgraded: Upgraded) {
        let mut socket = websocket::open(upgraded, INCOMING_BYTES_MAX).await;
        let reason = tokio::select! {
            reason = self.end() => reason,
            reason = self.pass_on(&mut socket) => reason,
        };
        debug!(view = self.key.kind.id(), reason, "WebSocket closed");
        // The client may be gone already.
        drop(timeout(CLOSE_DEADLINE, close(&mut socket, CloseCode::Away, reason)).await);
    }

    async fn pass_on(&mut self, socket: &mut Socket) -> &'static str {
        const VIEW_ENDED: &str = "the view has ended";
        let Ok(mut feed) = (&mut self.feed).await else { return VIEW_ENDED };
        let mut pings = interval_at(Instant::now() + PING, PING);
        let mut last_seen = Instant::now();
        let mut message = Some(feed.reset.clone());
        let mut position = None;
        loop {
            let sent = match message.take() {
                Some(message) => {
                    position = message.position();
                    timeout(MESSAGE_DEADLINE, send(socket, &message)).await.unwrap_or(Err(TOO_SLOW))
                }
                None => send_frame(socket, Message::Ping(Bytes::new())).await,
            };
            if let Err(reason) = sent {
                return reason;
            }
            message = loop {
                tokio::select! {
                    () = sleep_until(last_seen + PONG_DEADLINE) => return "the client is silent",
                    _ = pings.tick() => break None,
                    said = socket.next() => match said {
                        Some(Ok(_)) => last_seen = Instant::now(),
                        _ => return "the client disconnected",
                    },
                    received = feed.diffs.recv() => match self.next_message(position, &mut feed, received).await {
                        Some(message) => break Some(message),
                        None => return VIEW_ENDED,
                    },
                }
            };
        }
    }
}

/// Sends a message in several frames, so that the socket never stores a whole message.
async fn send(socket: &mut Socket, message: &LiveMessage) -> Result<(), &'static str> {
    let (mut kind, mut parts) = message.frames();
    while let Some(part) = parts.next() {
        send_frame(socket, Message::Frame(Frame::message(part, OpCode::Data(kind), parts.len() == 0))).await?;
        kind = Data::Continue;
    }
    Ok(())
}

/// Sends a frame. The error says why the client did not get it.
async fn send_frame(socket: &mut Socket, frame: Message) -> Result<(), &'static str> {
    match timeout(WRITE_DEADLINE, socket.send(frame)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err("the connection failed"),
        Err(_) => Err(TOO_SLOW),
    }
}
