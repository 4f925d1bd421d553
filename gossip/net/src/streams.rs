//! Many streams over one encrypted connection. Requests between peers and the connections to the hosted service both use this
//! layer. They differ in the handshake below it, and in the first bytes of a stream.
//!
//! ```text
//!  SessionOpener::open ──▶ Session ══ Yamux ══ Session ──▶ Session::accept
//!          ask ─────────────── first bytes ──────────────▶
//!              ◀────────────── Response ─────────────────── respond
//! ```

mod network_limit;
mod received;
mod response;
mod session;
mod silence;
mod stream;

use futures::io::{AsyncRead, AsyncWrite};

pub(crate) use network_limit::NetworkLimit;
pub(crate) use received::FRAME_BLOCKS_MAX;
pub(crate) use response::{Response, ask, respond};
pub(crate) use session::{Session, SessionConfig, SessionOpener, SessionStream, StreamCalls};
pub(crate) use silence::Silence;
pub use stream::RequestStream;
pub(crate) use stream::StreamPermits;

/// The bytes of an authenticated and encrypted connection.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// The two sides of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// It has asked for the connection.
    Client,
    /// The other side.
    Server,
}
