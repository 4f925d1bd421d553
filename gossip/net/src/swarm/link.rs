//! The link to one neighbour. A task writes frames to the substream that this side opened, and reads frames from the
//! substream that the other side opened.
//!
//! Reading and writing do not wait for each other. Otherwise there could be a deadlock: each peer waits for room in the
//! receive window of the other peer, and neither peer reads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use libp2p::swarm::{ConnectionError, Stream};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::setup::is_closed;
use super::{FRAME_BYTES_MAX, NetworkEvent};
use gossip::PeerId;

/// Maximum size of the send queue in bytes. Each frame takes its length plus [`FRAME_BYTES_OVERHEAD`].
const QUEUE_BYTES_MAX: usize = 1 << 20;

/// Memory that a queued frame needs besides its content.
const FRAME_BYTES_OVERHEAD: usize = 64;

/// Small frames that are already in the queue are written together, until they reach this size. Yamux sends at most
/// this many bytes in one unit.
const BATCH_BYTES: usize = 16 * 1024;

/// Size of the length prefix of a frame.
const LENGTH_BYTES: usize = 4;

/// Why a link ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LinkDownReason {
    /// The other side closed the link, or its process ended.
    #[error("closed by the other side")]
    Closed,
    /// This side closed the link after a [`NetworkCommand::Disconnect`](super::NetworkCommand::Disconnect).
    #[error("closed by us")]
    Asked,
    /// Nothing was received for [`Config::silence_max`](super::Config::silence_max). The host or the network has
    /// probably failed.
    #[error("silent for too long")]
    Silent,
    /// Another run of the peer has connected.
    #[error("replaced by another run of this peer")]
    Replaced,
    /// The neighbour announced a frame that is larger than allowed.
    #[error("frame of {bytes} bytes announced, at most {FRAME_BYTES_MAX} are allowed")]
    Oversized {
        /// The announced length. The frame itself was not read.
        bytes: u32,
    },
    /// The send queue was full, or a frame to send was larger than allowed.
    #[error("the send queue was full, or a frame to send was too large")]
    Overrun,
    /// The connection broke.
    #[error("{0}")]
    Broken(String),
}

impl LinkDownReason {
    /// Converts libp2p's reason for a closed connection.
    pub(super) fn from_cause(cause: Option<ConnectionError>) -> LinkDownReason {
        let Some(ConnectionError::IO(error)) = cause else { return LinkDownReason::Closed };
        match error.get_ref().and_then(|packed| packed.downcast_ref()) {
            Some(yamux::ConnectionError::Closed) => LinkDownReason::Closed,
            Some(yamux::ConnectionError::Io(error)) => broken(error),
            _ => broken(&error),
        }
    }
}

/// The data of a link's task.
pub(super) struct LinkTask {
    pub(super) peer: PeerId,
    pub(super) inbound: Stream,
    pub(super) outbound: Stream,
    pub(super) frames: FrameReceiver,
    pub(super) events: mpsc::Sender<NetworkEvent>,
    /// See [`Config::unreported_bytes_max`](super::Config::unreported_bytes_max).
    pub(super) unreported_bytes_max: usize,
    /// Number of bytes received, with length prefixes.
    pub(super) received_bytes: Arc<AtomicU64>,
    pub(super) end: CancellationToken,
}

impl LinkTask {
    /// Reads and writes frames until reading or writing fails, or until `end` is cancelled. After this function returns, the
    /// link sends no more events.
    pub(super) async fn run(self) -> (PeerId, LinkDownReason) {
        let LinkTask { peer, inbound, outbound, frames, events, unreported_bytes_max, received_bytes, end } = self;
        let count = |bytes| _ = received_bytes.fetch_add(bytes as u64, Relaxed);
        let reason = tokio::select! {
            () = end.cancelled() => LinkDownReason::Closed,
            Err(reason) = read(peer, BufReader::new(inbound), &events, count) => reason,
            Err(reason) = write(peer, outbound, frames, &events, unreported_bytes_max) => reason,
            else => LinkDownReason::Closed,
        };
        (peer, reason)
    }
}

/// Reports each frame as [`NetworkEvent::Received`], until reading fails. `count` gets its length, with the prefix.
pub(crate) async fn read(
    from: PeerId,
    mut inbound: impl AsyncRead + Unpin,
    events: &mpsc::Sender<NetworkEvent>,
    count: impl Fn(usize),
) -> Result<(), LinkDownReason> {
    loop {
        let mut length = [0; LENGTH_BYTES];
        inbound.read_exact(&mut length).await.map_err(|error| broken(&error))?;
        let bytes = u32::from_le_bytes(length);
        if bytes as usize > FRAME_BYTES_MAX {
            return Err(LinkDownReason::Oversized { bytes });
        }
        let mut frame = vec![0; bytes as usize];
        inbound.read_exact(&mut frame).await.map_err(|error| broken(&error))?;
        count(LENGTH_BYTES + frame.len());
        let event = NetworkEvent::Received { from, frame: frame.into() };
        events.send(event).await.map_err(|_| LinkDownReason::Closed)?;
    }
}

/// Writes the frames of a queue and reports them as [`NetworkEvent::Sent`], until the queue is closed and empty.
pub(crate) async fn write(
    to: PeerId,
    mut outbound: impl AsyncWrite + Unpin,
    mut frames: FrameReceiver,
    events: &mpsc::Sender<NetworkEvent>,
    unreported_bytes_max: usize,
) -> Result<(), LinkDownReason> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while let Some(frame) = frames.next().await {
        bytes += append(&mut batch, &frame);
        while batch.len() < BATCH_BYTES
            && let Some(frame) = frames.try_next()
        {
            bytes += append(&mut batch, &frame);
        }
        outbound.write_all(&batch).await.map_err(|error| broken(&error))?;
        outbound.flush().await.map_err(|error| broken(&error))?;
        batch.clear();
        batch.shrink_to(BATCH_BYTES);
        if bytes > unreported_bytes_max {
            let event = NetworkEvent::Sent { to, bytes: std::mem::take(&mut bytes) };
            events.send(event).await.map_err(|_| LinkDownReason::Closed)?;
        }
    }
    Ok(())
}

/// Appends a frame and its length prefix to a batch. Returns the length of the frame. This copies the frame, which is cheap
/// compared to its encryption.
fn append(batch: &mut Vec<u8>, frame: &Bytes) -> usize {
    let length = u32::try_from(frame.len()).expect("the queue accepts no frame above 512 KiB");
    batch.reserve_exact(LENGTH_BYTES + frame.len());
    batch.extend_from_slice(&length.to_le_bytes());
    batch.extend_from_slice(frame);
    frame.len()
}

/// Converts an IO error. If the other side closed the connection, the result is [`LinkDownReason::Closed`], even in the
/// middle of a frame.
pub(crate) fn broken(error: &io::Error) -> LinkDownReason {
    if is_closed(error.kind()) { LinkDownReason::Closed } else { LinkDownReason::Broken(error.to_string()) }
}

/// The queue of frames to send. The queue is limited by the number of bytes, not by the number of frames, because frames
/// differ in size.
pub(crate) fn queue() -> (FrameSender, FrameReceiver) {
    let (sender, queue) = mpsc::unbounded_channel();
    let waiting_bytes = Arc::new(AtomicUsize::new(0));
    (FrameSender { queue: sender, waiting_bytes: waiting_bytes.clone() }, FrameReceiver { queue, waiting_bytes })
}

/// The driver's end of a [`queue`].
#[derive(Debug)]
pub(crate) struct FrameSender {
    queue: mpsc::UnboundedSender<Bytes>,
    waiting_bytes: Arc<AtomicUsize>,
}

impl FrameSender {
    /// Adds a frame. Fails with [`LinkDownReason::Overrun`] if there is no room.
    pub(crate) fn push(&self, frame: Bytes) -> Result<(), LinkDownReason> {
        let bytes = frame.len() + FRAME_BYTES_OVERHEAD;
        if frame.len() > FRAME_BYTES_MAX || self.waiting_bytes.load(Relaxed) + bytes > QUEUE_BYTES_MAX {
            return Err(LinkDownReason::Overrun);
        }
        self.waiting_bytes.fetch_add(bytes, Relaxed);
        // This fails only if the link's task has ended. The task has then returned the reason.
        let _ = self.queue.send(frame);
        Ok(())
    }
}

/// The link's end of a [`queue`].
#[derive(Debug)]
pub(crate) struct FrameReceiver {
    queue: mpsc::UnboundedReceiver<Bytes>,
    waiting_bytes: Arc<AtomicUsize>,
}

impl FrameReceiver {
    async fn next(&mut self) -> Option<Bytes> {
        let frame = self.queue.recv().await;
        frame.inspect(|frame| self.taken(frame))
    }

    fn try_next(&mut self) -> Option<Bytes> {
        let frame = self.queue.try_recv().ok();
        frame.inspect(|frame| self.taken(frame))
    }

    fn taken(&self, frame: &Bytes) {
        self.waiting_bytes.fetch_sub(frame.len() + FRAME_BYTES_OVERHEAD, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_refuses_frames_that_are_too_large_or_do_not_fit() {
        let (sender, mut frames) = queue();
        let half = Bytes::from(vec![0; FRAME_BYTES_MAX - FRAME_BYTES_OVERHEAD]);
        assert_eq!(sender.push(Bytes::from(vec![0; FRAME_BYTES_MAX + 1])), Err(LinkDownReason::Overrun));
        assert_eq!(sender.push(half.clone()), Ok(()));
        assert_eq!(sender.push(half.clone()), Ok(()));
        assert_eq!(sender.push(Bytes::new()), Err(LinkDownReason::Overrun));
        assert_eq!(frames.try_next(), Some(half.clone()));
        assert_eq!(sender.push(half), Ok(()));
    }

    #[test]
    fn a_frame_is_written_after_its_length() {
        let mut batch = Vec::new();
        assert_eq!(append(&mut batch, &Bytes::from_static(b"abc")), 3);
        assert_eq!(append(&mut batch, &Bytes::new()), 0);
        assert_eq!(batch, b"\x03\0\0\0abc\0\0\0\0");
    }
}
