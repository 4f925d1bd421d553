//! An idle timeout: ends a connection on which nothing arrives.

use std::error::Error;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, Sleep, sleep};

use super::Socket;

/// The content of the IO error of a silent connection.
#[derive(Debug, thiserror::Error)]
#[error("nothing was received for {} s", .0.as_secs())]
pub(crate) struct Silence(Duration);

impl Silence {
    pub(crate) fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(<dyn Error + Send + Sync>::is::<Silence>)
    }
}

/// A socket that fails instead of waiting, once it has received nothing for some time. Writes fail too, because Yamux
/// stops reading while it cannot write the response to a ping.
pub(super) struct SilenceLimit<S> {
    socket: S,
    silence_max: Duration,
    deadline: Pin<Box<Sleep>>,
}

impl<S: Socket> SilenceLimit<S> {
    pub(super) fn new(socket: S, silence_max: Duration) -> SilenceLimit<S> {
        SilenceLimit { socket, silence_max, deadline: Box::pin(sleep(silence_max)) }
    }

    fn limit<T>(&mut self, cx: &mut Context<'_>, poll: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        match poll {
            Poll::Pending => self.deadline.as_mut().poll(cx).map(|()| Err(io::Error::other(Silence(self.silence_max)))),
            ready @ Poll::Ready(_) => ready,
        }
    }
}

impl<S: Socket> AsyncRead for SilenceLimit<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.socket).poll_read(cx, buffer);
        if poll.is_ready() {
            let deadline = Instant::now() + self.silence_max;
            self.deadline.as_mut().reset(deadline);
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
