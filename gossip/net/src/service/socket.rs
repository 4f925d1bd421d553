//! Layers of a connection. Each takes a stream of bytes and is a stream of bytes.

mod noise;
mod throttle;
mod websocket;

pub(super) use noise::encrypt;
pub(super) use throttle::{Throttle, Throttled};
pub(super) use websocket::WebSocketBytes;
pub use websocket::websocket_accept;

/// Maximum content of a Noise message between a host and the service. Five buffers of a connection keep the size of the
/// largest message, so each further byte here costs five bytes per idle connection.
pub(super) const MESSAGE_BYTES_MAX: usize = 2048;
