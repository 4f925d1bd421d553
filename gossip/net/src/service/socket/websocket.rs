//! A stream of bytes in binary WebSocket messages. Proxies and load balancers pass WebSocket, but not other protocols.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use futures::io::{AsyncRead, AsyncWrite};
use futures::{SinkExt as _, StreamExt as _};
use hyper::header::{CONNECTION, HeaderMap, HeaderValue, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::ProtocolError;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::MESSAGE_BYTES_MAX;
use crate::streams::Side;

/// Maximum size of a message that this side writes: one Noise message, with its length and its tag.
const WRITE_BYTES_MAX: usize = MESSAGE_BYTES_MAX + 18;

/// Maximum size of a WebSocket header.
const HEADER_BYTES_MAX: usize = 14;

/// Maximum size of a message that this side reads, and of the unwritten messages.
const BUFFER_BYTES_MAX: usize = 16 * 1024;

/// Maximum number of messages without content in a row, such as the pings of a proxy. The layers above cannot throttle them.
const EMPTY_MESSAGES_MAX: usize = 32;

/// The value of `Sec-WebSocket-Accept` for a request with these headers. `None` if the request is no valid WebSocket upgrade.
#[must_use]
pub fn websocket_accept(headers: &HeaderMap) -> Option<HeaderValue> {
    let has = |name, word: &str| {
        let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|token| token.trim().eq_ignore_ascii_case(word))
    };
    let is_upgrade = has(CONNECTION, "upgrade") && has(UPGRADE, "websocket") && has(SEC_WEBSOCKET_VERSION, "13");
    let key = headers.get(SEC_WEBSOCKET_KEY).filter(|_| is_upgrade)?;
    HeaderValue::try_from(derive_accept_key(key.as_bytes())).ok()
}

/// The bytes of a WebSocket. The borders of messages have no meaning.
pub(in crate::service) struct WebSocketBytes<S> {
    messages: WebSocketStream<S>,
    /// The rest of the last message.
    unread: Bytes,
    empty_messages: usize,
}

impl<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin> WebSocketBytes<S> {
    /// Wraps a socket whose HTTP upgrade is done.
    pub(in crate::service) async fn new(socket: S, side: Side) -> WebSocketBytes<S> {
        let config = WebSocketConfig::default()
            .read_buffer_size(HEADER_BYTES_MAX + WRITE_BYTES_MAX)
            .write_buffer_size(0)
            .max_write_buffer_size(BUFFER_BYTES_MAX)
            .max_frame_size(Some(BUFFER_BYTES_MAX))
            .max_message_size(Some(BUFFER_BYTES_MAX));
        let role = if side == Side::Client { Role::Client } else { Role::Server };
        let messages = WebSocketStream::from_raw_socket(socket, role, Some(config)).await;
        WebSocketBytes { messages, unread: Bytes::new(), empty_messages: 0 }
    }
}

impl<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin> AsyncRead for WebSocketBytes<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        while this.unread.is_empty() {
            match ready!(this.messages.poll_next_unpin(cx)).transpose().map_err(io_error)? {
                None | Some(Message::Close(_)) => return Poll::Ready(Ok(0)),
                Some(Message::Binary(bytes)) if !bytes.is_empty() => (this.unread, this.empty_messages) = (bytes, 0),
                Some(_) if this.empty_messages < EMPTY_MESSAGES_MAX => this.empty_messages += 1,
                Some(_) => return Poll::Ready(Err(io::Error::other("too many WebSocket messages without content"))),
            }
        }
        let length = buffer.len().min(this.unread.len());
        this.unread.copy_to_slice(&mut buffer[..length]);
        if this.unread.is_empty() {
            this.unread = Bytes::new(); // lets the WebSocket reuse its buffer
        }
        Poll::Ready(Ok(length))
    }
}

impl<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin> AsyncWrite for WebSocketBytes<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.messages.poll_ready_unpin(cx)).map_err(io_error)?;
        let length = bytes.len().min(WRITE_BYTES_MAX);
        self.messages.start_send_unpin(Message::Binary(Bytes::copy_from_slice(&bytes[..length]))).map_err(io_error)?;
        Poll::Ready(Ok(length))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.messages.poll_flush_unpin(cx).map_err(io_error)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.messages.poll_close_unpin(cx).map_err(io_error)
    }
}

/// Never returns [`ErrorKind::InvalidData`], because the Noise handshake would take that for a wrong secret.
fn io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) if error.kind() != ErrorKind::InvalidData => error,
        Error::ConnectionClosed
        | Error::AlreadyClosed
        | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => ErrorKind::ConnectionReset.into(),
        error => io::Error::other(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_upgrade_request_is_accepted() {
        // The example of RFC 6455, section 1.3.
        let request = [
            (CONNECTION, "keep-alive, Upgrade"),
            (UPGRADE, "WebSocket"),
            (SEC_WEBSOCKET_VERSION, "13"),
            (SEC_WEBSOCKET_KEY, "dGhlIHNhbXBsZSBub25jZQ=="),
        ];
        let headers: HeaderMap =
            request.into_iter().map(|(name, value)| (name, HeaderValue::from_static(value))).collect();
        assert_eq!(websocket_accept(&headers).unwrap(), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        for name in headers.keys() {
            let mut incomplete = headers.clone();
            incomplete.remove(name);
            assert_eq!(websocket_accept(&incomplete), None, "without {name}");
        }
    }
}
