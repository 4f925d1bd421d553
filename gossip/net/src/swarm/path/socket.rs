//! A TCP connection between peers, with an optional limit on the size of its segments.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::io::{AsyncRead, AsyncWrite};
use rustix::net::{SendFlags, send};
use socket2::SockRef;
use tokio::io::{AsyncWrite as _, Interest, ReadBuf};
use tokio::net::{TcpSocket, TcpStream};

/// Lowest accepted size of a segment. The other side chooses the size, and each segment costs a system call.
const SEGMENT_BYTES_MIN: u16 = 128;

/// Opens a TCP connection. `segment_bytes_max` is its maximum segment size (MSS), which applies to both directions. Has no timeout.
pub(in crate::swarm) async fn connect(address: SocketAddr, segment_bytes_max: Option<u16>) -> io::Result<MeshSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_nodelay(true)?;
    if let Some(bytes) = segment_bytes_max {
        SockRef::from(&socket).set_tcp_mss(bytes.into())?;
    }
    let mut socket = MeshSocket::from(socket.connect(address).await?);
    if let Some(bytes) = segment_bytes_max {
        socket.limit(bytes)?;
    }
    Ok(socket)
}

/// A TCP connection between peers.
///
/// With a limit, it gives the kernel one segment at a time. Otherwise segmentation offload would join segments to one large
/// packet, and packet filters and virtual devices would see that packet.
#[derive(Debug)]
pub(in crate::swarm) struct MeshSocket {
    stream: TcpStream,
    limit: Option<SegmentLimit>,
}

#[derive(Clone, Copy, Debug)]
struct SegmentLimit {
    /// The maximum segment size that the dialler has chosen.
    segment_bytes_max: u16,
    /// The part of it that TCP's options leave for data.
    data_bytes_max: u16,
}

impl From<TcpStream> for MeshSocket {
    fn from(stream: TcpStream) -> MeshSocket {
        MeshSocket { stream, limit: None }
    }
}

impl MeshSocket {
    /// Waits for the next byte, and leaves it unread. `None` if the connection has ended.
    pub(in crate::swarm) async fn peek(&self) -> Option<u8> {
        let mut first = [0];
        matches!(self.stream.peek(&mut first).await, Ok(1)).then_some(first[0])
    }

    pub(in crate::swarm) fn stream(&self) -> &TcpStream {
        &self.stream
    }

    pub(super) fn segment_bytes_max(&self) -> Option<u16> {
        self.limit.map(|limit| limit.segment_bytes_max)
    }

    /// Limits the segments that this side sends.
    pub(super) fn limit(&mut self, segment_bytes_max: u16) -> io::Result<()> {
        let data_bytes_max = self.full_segment_bytes()?.min(segment_bytes_max).max(SEGMENT_BYTES_MIN);
        self.limit = Some(SegmentLimit { segment_bytes_max: segment_bytes_max.max(SEGMENT_BYTES_MIN), data_bytes_max });
        Ok(())
    }

    /// Length of the data in the largest segment that this side sends.
    pub(super) fn full_segment_bytes(&self) -> io::Result<u16> {
        match self.limit {
            Some(limit) => Ok(limit.data_bytes_max),
            None => Ok(SockRef::from(&self.stream).tcp_mss()?.try_into().unwrap_or(u16::MAX)),
        }
    }

    /// Writes all `bytes`. Later bytes do not share a packet with them.
    pub(super) async fn write_packet(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let written = std::future::poll_fn(|cx| self.poll_write_packet(cx, bytes)).await?;
            bytes = &bytes[written..];
        }
        Ok(())
    }

    /// With `MSG_EOR`, the kernel appends no later bytes to these, not even when it repeats them.
    fn poll_write_packet(&self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let write = || Ok(send(&self.stream, bytes, SendFlags::EOR | SendFlags::NOSIGNAL)?);
        loop {
            ready!(self.stream.poll_write_ready(cx))?;
            match self.stream.try_io(Interest::WRITABLE, write) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl AsyncRead for MeshSocket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(buffer);
        ready!(tokio::io::AsyncRead::poll_read(Pin::new(&mut self.stream), cx, &mut buffer))?;
        Poll::Ready(Ok(buffer.filled().len()))
    }
}

impl AsyncWrite for MeshSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.limit {
            Some(limit) => self.poll_write_packet(cx, &bytes[..bytes.len().min(limit.data_bytes_max.into())]),
            None => Pin::new(&mut self.stream).poll_write(cx, bytes),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
