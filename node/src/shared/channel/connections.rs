//! Carries new HTTP connections between the two processes.

use std::io;
use std::os::fd::OwnedFd;

use rustix::net::sockopt::{socket_domain, socket_type};
use rustix::net::{AddressFamily, SocketType};
use sandbox::descriptors;
use tokio::io::Interest;
use tokio::net::{UnixDatagram, UnixStream};
use tokio::sync::mpsc;
use tracing::debug;
use ui::ProcessLink;

use super::QUEUE_MAX;

/// The link over the socket for descriptors, and the task that drives it.
pub(crate) fn link(socket: OwnedFd) -> io::Result<(ProcessLink, impl Future<Output = ()>)> {
    rustix::io::ioctl_fionbio(&socket, true)?;
    // tokio has no type for `SOCK_SEQPACKET`, and only its readiness is needed.
    let socket = UnixDatagram::from_std(socket.into())?;
    let (opened, outgoing) = mpsc::channel(QUEUE_MAX);
    let (incoming, accepted) = mpsc::channel(QUEUE_MAX);
    Ok((ProcessLink { opened, accepted }, async move {
        tokio::join!(send_all(&socket, outgoing), receive_all(&socket, incoming));
    }))
}

async fn send_all(socket: &UnixDatagram, mut streams: mpsc::Receiver<UnixStream>) {
    while let Some(stream) = streams.recv().await {
        if let Err(error) = socket.async_io(Interest::WRITABLE, || descriptors::send(socket, &stream)).await {
            debug!(%error, "cannot connect to the other process");
        }
    }
}

async fn receive_all(socket: &UnixDatagram, streams: mpsc::Sender<UnixStream>) {
    while let Ok(file) = socket.async_io(Interest::READABLE, || descriptors::receive(socket)).await {
        if let Some(stream) = file.and_then(unix_stream)
            && streams.send(stream).await.is_err()
        {
            return;
        }
    }
}

/// A hostile sandboxed process can send any file, and the privileged process would write to it as root.
fn unix_stream(file: OwnedFd) -> Option<UnixStream> {
    let is_stream = socket_domain(&file) == Ok(AddressFamily::UNIX) && socket_type(&file) == Ok(SocketType::STREAM);
    let stream = is_stream.then(|| std::os::unix::net::UnixStream::from(file))?;
    stream.set_nonblocking(true).and_then(|()| UnixStream::from_std(stream)).ok()
}
