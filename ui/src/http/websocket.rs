//! The server's end of a WebSocket: for the live map, for logs and for terminals.

use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

pub(crate) type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Opens the WebSocket on an upgraded connection. If the client sends a longer message than `message_bytes_max`, the
/// WebSocket ends.
pub(crate) async fn open(upgraded: Upgraded, message_bytes_max: usize) -> Socket {
    let config = WebSocketConfig::default()
        .max_message_size(Some(message_bytes_max))
        .max_frame_size(Some(message_bytes_max))
        .read_buffer_size(message_bytes_max)
        .write_buffer_size(0);
    Socket::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await
}

/// Sends a close frame and waits until the client closes too. If the connection were dropped with unread data, the kernel
/// would reset it, and the client would miss the last messages.
pub(crate) async fn close(socket: &mut Socket, code: CloseCode, reason: &'static str) {
    if socket.send(Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await.is_ok() {
        while let Some(Ok(_)) = socket.next().await {}
    }
}
