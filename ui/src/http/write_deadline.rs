//! A time limit for writes, so that a client that stops reading cannot keep its connection open.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// Time for which a client may read nothing. Each request contains the limit of its connection, so that a handler can give a
/// slow reader more time.
#[derive(Clone, Debug)]
pub(crate) struct WriteLimit(Arc<AtomicU64>);

impl WriteLimit {
    pub(crate) fn new(limit: Duration) -> Self {
        let shared = Self(Arc::default());
        shared.set(limit);
        shared
    }

    /// Changes the limit. It is valid for all writes that start to wait from now on.
    pub(crate) fn set(&self, limit: Duration) {
        self.0.store(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn get(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}

/// A stream whose writes fail with [`io::ErrorKind::TimedOut`] if they make no progress for `limit`. A slow client that
/// still reads has unlimited time.
#[derive(Debug)]
pub(crate) struct WriteDeadline<S> {
    stream: S,
    limit: WriteLimit,
    end: Pin<Box<Sleep>>,
    is_waiting: bool,
}

impl<S> WriteDeadline<S> {
    pub(crate) fn new(stream: S, limit: WriteLimit) -> Self {
        Self { stream, end: Box::pin(sleep(limit.get())), limit, is_waiting: false }
    }

    /// Passes on the result of a write, or fails if writes have waited for too long.
    fn bound<T>(&mut self, written: Poll<io::Result<T>>, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.is_waiting = false;
            return written;
        }
        if !self.is_waiting {
            self.is_waiting = true;
            self.end.as_mut().reset(Instant::now() + self.limit.get());
        }
        ready!(self.end.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read")))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteDeadline<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteDeadline<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.bound(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.bound(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    // `poll_flush` and `poll_shutdown` need no time limit, because they never wait for the client: TCP has no flush, and a
    // TCP shutdown only announces the end of the stream.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::time::timeout;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    #[tokio::test(start_paused = true)]
    async fn a_write_fails_only_after_the_limit_without_progress() {
        let (near, mut far) = duplex(1);
        let mut near = WriteDeadline::new(near, WriteLimit::new(LIMIT));
        let started = Instant::now();
        let reader = async {
            // Reads three bytes, each after two thirds of the limit. Then it reads nothing more.
            for _ in 0..3 {
                tokio::time::advance(LIMIT * 2 / 3).await;
                far.read_u8().await.expect("a byte");
            }
        };
        let (written, ()) = tokio::join!(near.write_all(b"abcdef"), reader);
        assert_eq!(written.expect_err("nobody reads").kind(), io::ErrorKind::TimedOut);
        assert_eq!(started.elapsed(), LIMIT * 2 + LIMIT);
    }

    #[tokio::test(start_paused = true)]
    async fn reads_have_no_time_limit() {
        let (near, _far) = duplex(1);
        let mut near = WriteDeadline::new(near, WriteLimit::new(LIMIT));
        near.write_all(b"a").await.expect("the buffer has room");
        timeout(LIMIT * 10, near.read_u8()).await.expect_err("nobody writes");
    }
}
