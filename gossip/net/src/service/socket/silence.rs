//! Ends a connection on which nothing arrives.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::io::{AsyncRead, AsyncWrite};
use gossip::mesh::LINK_IDLE_MAX;
use tokio::time::{Instant, Sleep, sleep};

use crate::swarm::requests::Socket;

/// Half as long again as [`LINK_IDLE_MAX`], so that one late keep-alive does not end a link.
const SILENCE_MAX: Duration = Duration::from_secs(LINK_IDLE_MAX.as_secs() * 3 / 2);

/// The content of the IO error of a silent connection.
#[derive(Debug, thiserror::Error)]
#[error("nothing was received for {} s", SILENCE_MAX.as_secs())]
pub(in crate::service) struct Silence;

/// A socket that fails instead of waiting, once it has received nothing for [`SILENCE_MAX`]. Writes fail too, because Yamux
/// stops reading while it cannot write the response to a ping.
pub(in crate::service) struct SilenceLimit<S> {
    socket: S,
    deadline: Pin<Box<Sleep>>,
}

impl<S: Socket> SilenceLimit<S> {
    pub(in crate::service) fn new(socket: S) -> SilenceLimit<S> {
        SilenceLimit { socket, deadline: Box::pin(sleep(SILENCE_MAX)) }
    }

    fn limit<T>(&mut self, cx: &mut Context<'_>, poll: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match poll {
            Poll::Pending => self.deadline.as_mut().poll(cx).map(|()| Err(io::Error::other(Silence))),
            ready @ Poll::Ready(_) => ready,
        }
    }
}

impl<S: Socket> AsyncRead for SilenceLimit<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.socket).poll_read(cx, buffer);
        if poll.is_ready() {
            self.deadline.as_mut().reset(Instant::now() + SILENCE_MAX);
        }
        self.limit(cx, poll)
    }
}

impl<S: Socket> AsyncWrite for SilenceLimit<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.socket).poll_write(cx, bytes);
        self.limit(cx, poll)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.socket).poll_flush(cx);
        self.limit(cx, poll)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.socket).poll_close(cx);
        self.limit(cx, poll)
    }
}
