//! The channel between the privileged and the sandboxed process of a peer. `docs/design/security.md` says what each side may learn.
//!
//! The standard input of the sandboxed process is a socket that carries only descriptors. The first one is the socket for messages, and
//! the second one takes the listening sockets of the sandboxed process. Each message is CBOR after its length in four bytes. The first is
//! the setup, which says which descriptors follow. All later ones are HTTP connections.

mod connections;
mod messages;

use std::io;
use std::time::Duration;

use futures_util::StreamExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::codec::{FramedRead, LengthDelimitedCodec};

pub(crate) use connections::link;
pub(crate) use messages::{EncodedChange, HostChanges, Observations, ToSandboxed};
pub use messages::{MeshHints, Started, ToPrivileged, Wanted};

/// Maximum size of a message to the privileged process. The largest one has all revocations, in about 2 MB. A longer one ends the sandboxed process.
pub(crate) const TO_PRIVILEGED_BYTES_MAX: usize = 4 << 20;

/// Maximum number of messages or connections that wait in one direction. If there are more, their senders wait.
pub(crate) const QUEUE_MAX: usize = 16;

/// The decoder needs a buffer of this size for the longest text that a type parses, such as a URL.
const TEXT_BYTES_MAX: usize = 128 << 10;

/// A reader counts silence in steps of this length, so a pause of the whole machine is only one step.
const SILENCE_STEP: Duration = Duration::from_secs(5);

/// A message with its length.
pub fn encode(message: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    ciborium::into_writer(message, &mut bytes).expect("plain data");
    let length = u32::try_from(bytes.len() - 4).expect("the probes have limits");
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    bytes
}

/// Decodes a message without its length.
///
/// # Errors
/// If it is malformed.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    ciborium::from_reader_with_buffer(bytes, &mut vec![0; bytes.len().min(TEXT_BYTES_MAX)]).map_err(io::Error::other)
}

/// Reads the messages of the other process.
pub(crate) struct Reader<R> {
    frames: FramedRead<R, LengthDelimitedCodec>,
    /// A longer silence is an error. A peer with probes exchanges messages every two seconds.
    pub(crate) silence_max: Option<Duration>,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub(crate) fn new(socket: R, bytes_max: usize) -> Self {
        Self { frames: LengthDelimitedCodec::builder().max_frame_length(bytes_max).new_read(socket), silence_max: None }
    }

    /// `None` if the other process has ended. Cancel safe.
    pub(crate) async fn next<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        let Some(silence_max) = self.silence_max else { return self.read().await };
        for _ in 0..silence_max.as_secs() / SILENCE_STEP.as_secs() {
            if let Ok(message) = timeout(SILENCE_STEP, self.read()).await {
                return message;
            }
        }
        Err(io::Error::other(format!("no message for {silence_max:?}")))
    }

    async fn read<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        match self.frames.next().await {
            Some(Err(error)) if error.kind() == io::ErrorKind::ConnectionReset => Ok(None),
            frame => frame.map(|bytes| decode(&bytes?)).transpose(),
        }
    }
}

/// Writes messages until their queue or the socket is closed.
pub(crate) async fn write_all<T: Serialize>(mut socket: impl AsyncWrite + Unpin, messages: &mut mpsc::Receiver<T>) {
    while let Some(bytes) = messages.recv().await.map(|message| encode(&message)) {
        if socket.write_all(&bytes).await.is_err() {
            return;
        }
    }
}

/// Sends a message after each change of a value. If the queue is full, later changes replace earlier ones.
pub(crate) async fn send_changes<T, M>(
    mut value: watch::Receiver<T>,
    queue: mpsc::Sender<M>,
    message: impl Fn(&T) -> M,
) {
    while value.changed().await.is_ok()
        && let Ok(place) = queue.reserve().await
    {
        place.send(message(&value.borrow_and_update()));
    }
}
