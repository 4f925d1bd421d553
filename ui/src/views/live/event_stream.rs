//! Sends the messages of a live view as server-sent events (<https://html.spec.whatwg.org/multipage/server-sent-events.html>), for
//! clients behind proxies that block WebSockets.
//!
//! Clients that accept gzip get the same compressed text as WebSockets. Only the few bytes around each message are added.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderValue, VARY};
use axum::response::Response;
use futures_util::stream;
use rpc::deflate::GZIP_HEADER;
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at};
use tracing::debug;

use super::deflated_json::stored_block;
use super::format::NumberedMessage;
use super::subscriber::ViewSubscriber;
use super::{LiveMessage, PART_BYTES};
use crate::http::encoding::accept_encoding::accepts_gzip;

/// Interval of comments without content. Many proxies close connections that are silent for a minute.
const COMMENT: Duration = Duration::from_secs(30);

/// Whether the events are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Gzip,
    Plain,
}

/// Sends parts of the response. This never fails for another reason than a client that has left.
type EventSender = mpsc::Sender<Result<Bytes, Infallible>>;

impl Encoding {
    /// The best encoding that a client accepts.
    fn accepted(headers: &HeaderMap) -> Self {
        if accepts_gzip(headers) { Self::Gzip } else { Self::Plain }
    }

    /// The text of an event without its message, or of a comment.
    fn frame(self, text: String) -> Bytes {
        match self {
            Self::Gzip => stored_block(text.as_bytes()),
            Self::Plain => text.into(),
        }
    }

    /// The parts of a whole event.
    fn event(self, message: &NumberedMessage) -> Box<dyn Iterator<Item = Bytes> + Send> {
        let begin = self.frame(format!("id: {}\ndata: ", message.position));
        let end = self.frame("\n\n".to_owned());
        match self {
            Self::Gzip => Box::new([begin].into_iter().chain(message.text.open_parts(PART_BYTES)).chain([end])),
            Self::Plain => Box::new([begin].into_iter().chain(message.text.plain_parts(PART_BYTES)).chain([end])),
        }
    }
}

impl ViewSubscriber {
    /// Responds to a request with events, until the client disconnects, its token or the view ends, the peer shuts down, or another
    /// client needs the permit. Also returns the task that sends the events.
    pub(crate) fn event_stream(self, request: &HeaderMap) -> (Response, impl Future<Output = ()> + Send + use<>) {
        let encoding = Encoding::accepted(request);
        // The channel has no room for waiting parts, so a client that does not read uses the memory of one part.
        let (parts, mut received) = mpsc::channel(1);
        let body = stream::poll_fn(move |context| received.poll_recv(context));
        let mut response = Response::new(Body::from_stream(body));
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
        // Asks nginx to pass on each event at once.
        headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
        if encoding == Encoding::Gzip {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        (response, self.send_events(encoding, parts))
    }

    async fn send_events(mut self, encoding: Encoding, body: EventSender) {
        let reason = tokio::select! {
            reason = self.end() => reason,
            () = body.closed() => "the client disconnected",
            reason = self.pass_on_events(encoding, &body) => reason,
        };
        debug!(view = self.key.kind.id(), reason, "event stream closed");
    }

    async fn pass_on_events(&mut self, encoding: Encoding, body: &EventSender) -> &'static str {
        const VIEW_ENDED: &str = "the view has ended";
        const DISCONNECTED: &str = "the client disconnected";
        let Ok(mut feed) = (&mut self.feed).await else { return VIEW_ENDED };
        if encoding == Encoding::Gzip && body.send(Ok(Bytes::from_static(&GZIP_HEADER))).await.is_err() {
            return DISCONNECTED;
        }
        let mut comments = interval_at(Instant::now() + COMMENT, COMMENT);
        let mut message = Some(feed.reset.clone());
        let mut position = None;
        loop {
            let parts: Box<dyn Iterator<Item = Bytes> + Send> = match message.take() {
                Some(LiveMessage::Numbered(message)) => {
                    position = Some(message.position);
                    encoding.event(&message)
                }
                _ => Box::new([encoding.frame(":\n\n".to_owned())].into_iter()),
            };
            for part in parts {
                if body.send(Ok(part)).await.is_err() {
                    return DISCONNECTED;
                }
            }
            message = tokio::select! {
                _ = comments.tick() => None,
                received = feed.diffs.recv() => match self.next_message(position, &mut feed, received).await {
                    Some(message) => Some(message),
                    None => return VIEW_ENDED,
                },
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::http::header::ACCEPT_ENCODING;

    use super::*;

    #[test]
    fn events_are_compressed_if_the_client_accepts_gzip() {
        let cases = [
            ("", Encoding::Plain),
            ("gzip", Encoding::Gzip),
            ("deflate, GZIP;q=0.5", Encoding::Gzip),
            ("br, gzip; q=0", Encoding::Plain),
            ("gzip;q=x", Encoding::Plain),
        ];
        for (value, want) in cases {
            let headers = [(ACCEPT_ENCODING, HeaderValue::from_static(value))].into_iter().collect();
            assert_eq!(Encoding::accepted(&headers), want, "{value:?}");
        }
    }
}
