//! Watches what arrives below Yamux, to limit the memory for unread data. Yamux limits only the number of unread bytes, and stores
//! each frame separately. So frames of one byte take more than 40 times as much memory as their content.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::io::{AsyncRead, AsyncWrite};
use parking_lot::{Mutex, MutexGuard};

use super::Socket;
use super::network_limit::{NetworkLimit, NetworkPermit};

/// Unread frames are counted in blocks of this number. A block takes about 256 KiB of memory. For each block except the
/// first one, a connection needs a permit in a [`NetworkLimit`]. Honest peers can need several blocks too, for example
/// if a program prints single characters and the reader is slow.
const FRAMES_PER_BLOCK: usize = 4096;

/// Maximum number of blocks of unread frames in a [`NetworkLimit`]. Together they take about 64 MiB.
pub(crate) const FRAME_BLOCKS_MAX: usize = 256;

/// Length of the header of a Yamux frame: version, type, flags (2 bytes), id of the stream (4), length (4).
const HEADER_BYTES: usize = 12;

/// Type of the Yamux frames that carry data. Only in these frames, the length is the number of bytes that follow.
const TYPE_DATA: u8 = 0;

/// Type of the Yamux frame that ends a connection. Yamux sends it if the other side has violated the protocol.
const TYPE_GO_AWAY: u8 = 3;

/// The data that a connection has received. The socket below Yamux and the streams above Yamux keep it up to date.
#[derive(Debug)]
pub(super) struct ReceivedData {
    host: IpAddr,
    blocks_limit: NetworkLimit,
    unread: Mutex<UnreadFrames>,
}

/// The frames of a connection that were not read yet.
#[derive(Debug, Default)]
struct UnreadFrames {
    total: usize,
    /// The open streams by id.
    streams: HashMap<u32, UnreadData>,
    /// The permits for all blocks except the first one, see [`FRAMES_PER_BLOCK`].
    blocks: Vec<NetworkPermit>,
}

/// Data of a stream that has arrived, but was not read yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct UnreadData {
    frames: usize,
    bytes: usize,
}

impl ReceivedData {
    /// Creates the counters for a connection with `host`.
    pub(super) fn new(host: IpAddr, blocks_limit: NetworkLimit) -> Arc<ReceivedData> {
        Arc::new(ReceivedData { host, blocks_limit, unread: Mutex::default() })
    }

    /// To be called when a stream is opened, before further frames arrive.
    pub(super) fn opened(&self, stream: u32) {
        self.unread().streams.insert(stream, UnreadData::default());
    }

    pub(super) fn closed(&self, stream: u32) {
        let mut unread = self.unread();
        let frames = unread.streams.remove(&stream).map_or(0, |unread| unread.frames);
        unread.free(frames);
    }

    /// To be called when data of a stream was read.
    pub(super) fn read(&self, stream: u32, bytes: usize) {
        let mut unread = self.unread();
        let frames = unread.streams.get_mut(&stream).map_or(0, |unread| unread.take(bytes));
        unread.free(frames);
    }

    fn arrived(&self, stream: u32, bytes: usize) -> io::Result<()> {
        let mut unread = self.unread();
        // Yamux ignores the data of closed streams.
        let Some(data) = unread.streams.get_mut(&stream).filter(|_| bytes > 0) else { return Ok(()) };
        data.frames += 1;
        data.bytes += bytes;
        unread.total += 1;
        if unread.total > (unread.blocks.len() + 1) * FRAMES_PER_BLOCK {
            let Some(permit) = self.blocks_limit.take(self.host) else {
                return Err(io::Error::new(ErrorKind::InvalidData, "too many small frames wait to be read"));
            };
            unread.blocks.push(permit);
        }
        Ok(())
    }

    fn unread(&self) -> MutexGuard<'_, UnreadFrames> {
        self.unread.lock()
    }
}

impl UnreadFrames {
    fn free(&mut self, frames: usize) {
        self.total -= frames;
        self.blocks.truncate(self.total / FRAMES_PER_BLOCK);
    }
}

impl UnreadData {
    /// Removes data that was read. Returns the number of removed frames, as if all frames had the same size.
    fn take(&mut self, bytes: usize) -> usize {
        let bytes = bytes.min(self.bytes);
        if bytes == 0 {
            return 0;
        }
        let frames = self.frames * bytes / self.bytes;
        self.frames -= frames;
        self.bytes -= bytes;
        frames
    }
}

/// Finds the headers in a sequence of Yamux frames.
#[derive(Default)]
struct HeaderScanner {
    header: [u8; HEADER_BYTES],
    /// Number of bytes of the header that were scanned.
    header_bytes: usize,
    /// Number of bytes until the next header.
    body_bytes: usize,
}

impl HeaderScanner {
    /// Scans the next bytes, which may begin and end anywhere in a frame. Calls `on_header` with the type, the stream
    /// and the length of each frame.
    fn scan(&mut self, mut bytes: &[u8], mut on_header: impl FnMut(u8, u32, u32) -> io::Result<()>) -> io::Result<()> {
        while !bytes.is_empty() {
            let (body, rest) = bytes.split_at(self.body_bytes.min(bytes.len()));
            self.body_bytes -= body.len();
            let (header, rest) = rest.split_at((HEADER_BYTES - self.header_bytes).min(rest.len()));
            self.header[self.header_bytes..][..header.len()].copy_from_slice(header);
            self.header_bytes += header.len();
            bytes = rest;
            if self.header_bytes == HEADER_BYTES {
                self.header_bytes = 0;
                let [_, kind, _, _, a, b, c, d, length @ ..] = self.header;
                let length = u32::from_be_bytes(length);
                self.body_bytes = if kind == TYPE_DATA { length as usize } else { 0 };
                on_header(kind, u32::from_be_bytes([a, b, c, d]), length)?;
            }
        }
        Ok(())
    }
}

/// A socket that updates [`ReceivedData`]. After Yamux has refused to continue, reading from the socket fails. Yamux itself
/// would wait until the other side closes the connection.
pub(super) struct MonitoredSocket {
    socket: Box<dyn Socket>,
    received: Arc<ReceivedData>,
    incoming: HeaderScanner,
    outgoing: HeaderScanner,
    has_refused: bool,
}

impl MonitoredSocket {
    pub(super) fn new(socket: Box<dyn Socket>, received: Arc<ReceivedData>) -> MonitoredSocket {
        let incoming = HeaderScanner::default();
        let outgoing = HeaderScanner::default();
        MonitoredSocket { socket, received, incoming, outgoing, has_refused: false }
    }

    fn on_read(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.incoming.scan(bytes, |kind, stream, length| match kind {
            TYPE_DATA => self.received.arrived(stream, length as usize),
            _ => Ok(()),
        })
    }

    fn on_written(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.outgoing.scan(bytes, |kind, _, _| {
            self.has_refused |= kind == TYPE_GO_AWAY;
            Ok(())
        })
    }
}

impl AsyncRead for MonitoredSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.has_refused {
            return Poll::Ready(Err(io::Error::new(
                ErrorKind::InvalidData,
                "the other side has violated the protocol",
            )));
        }
        let read = ready!(Pin::new(&mut this.socket).poll_read(cx, buffer))?;
        this.on_read(&buffer[..read])?;
        Poll::Ready(Ok(read))
    }
}

impl AsyncWrite for MonitoredSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = ready!(Pin::new(&mut this.socket).poll_write(cx, bytes))?;
        this.on_written(&bytes[..written])?;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(cx)
    }

    fn poll_close(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::io::Cursor;

    use super::*;

    fn frame(kind: u8, stream: u32, body: &[u8]) -> Vec<u8> {
        let mut bytes = vec![0, kind, 0, 0];
        bytes.extend_from_slice(&stream.to_be_bytes());
        bytes.extend_from_slice(&u32::try_from(body.len()).unwrap().to_be_bytes());
        bytes.extend_from_slice(body);
        bytes
    }

    fn received(blocks_max: usize) -> Arc<ReceivedData> {
        let received = ReceivedData::new([127, 0, 0, 1].into(), NetworkLimit::new(blocks_max));
        received.opened(1);
        received
    }

    impl ReceivedData {
        /// The number of unread frames and of permits for their blocks.
        fn totals(&self) -> (usize, usize) {
            let unread = self.unread();
            (unread.total, unread.blocks.len())
        }
    }

    fn monitored(received: &Arc<ReceivedData>) -> MonitoredSocket {
        MonitoredSocket::new(Box::new(Cursor::new(Vec::new())), received.clone())
    }

    #[test]
    fn unread_frames_are_counted_however_the_bytes_arrive() {
        const TYPE_PING: u8 = 2;
        let mut ping = frame(TYPE_PING, 0, b"");
        ping[11] = 200; // the number of a ping, not a length
        let mut bytes = [frame(TYPE_DATA, 1, b"abc"), ping].concat();
        bytes.extend([frame(TYPE_DATA, 1, &[7; 30]), frame(TYPE_DATA, 3, b"a")].concat());
        for piece in [1, 5, 12, 13, 100] {
            let received = received(0);
            let mut socket = monitored(&received);
            bytes.chunks(piece).for_each(|piece| socket.on_read(piece).unwrap());
            assert_eq!(received.unread().streams, HashMap::from([(1, UnreadData { frames: 2, bytes: 33 })]), "{piece}");
            received.read(1, 33);
            assert_eq!(received.totals(), (0, 0));
            received.closed(1);
            assert!(received.unread().streams.is_empty());
        }
    }

    #[test]
    fn too_many_small_unread_frames_are_an_error() {
        let received = received(8); // one network gets half
        let mut socket = monitored(&received);
        let small = frame(TYPE_DATA, 1, b"a");
        for _ in 0..10 * FRAMES_PER_BLOCK {
            socket.on_read(&small).unwrap();
            received.read(1, 1);
        }
        for _ in 0..5 * FRAMES_PER_BLOCK {
            socket.on_read(&small).unwrap();
        }
        assert_eq!(socket.on_read(&small).unwrap_err().kind(), ErrorKind::InvalidData);
        received.read(1, 3 * FRAMES_PER_BLOCK);
        assert_eq!(received.unread().blocks.len(), 2);
        received.closed(1);
        assert_eq!(received.totals(), (0, 0));
    }
}
