//! Limits the rate at which several streams are read together.
//!
//! A stream reads one quantum, pays for it, and waits until the token bucket has covered this payment. Payments are covered
//! in their order. So all busy streams get the same rate, and a stream that reads little almost never waits.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::io::{AsyncRead, AsyncWrite};
use limits::{Rate, TokenBucket};
use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep};

use crate::streams::Socket;

/// A stream pays after this number of bytes.
const QUANTUM_BYTES: usize = 4096;

/// The bucket holds the bytes of this time.
const BURST: Duration = Duration::from_secs(5);

/// Maximum wait for one quantum, however low the rate is. So a throttled connection never counts as silent.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// The token bucket of several streams.
#[derive(Debug)]
pub(in crate::service) struct Throttle {
    rate: Rate,
    started: Instant,
    state: Mutex<BucketState>,
}

#[derive(Debug, Default)]
struct BucketState {
    bytes: TokenBucket,
    /// When a stream last had to wait.
    limited_at: Option<Instant>,
}

impl Throttle {
    pub(in crate::service) fn new(bytes_per_second: usize) -> Arc<Throttle> {
        let per_second = bytes_per_second.max(1) as u64;
        let rate = Rate::per_second(per_second, per_second.saturating_mul(BURST.as_secs()));
        Arc::new(Throttle { rate, started: Instant::now(), state: Mutex::default() })
    }

    /// When a stream last had to wait.
    pub(in crate::service) fn limited_at(&self) -> Option<Instant> {
        self.state.lock().limited_at
    }

    /// Takes bytes from the bucket. Returns the time that the stream must wait.
    fn pay(&self, bytes: usize) -> Duration {
        let mut state = self.state.lock();
        let now = Instant::now();
        let debt_max = self.rate.tokens.saturating_mul(WAIT_MAX.as_secs());
        let wait = state.bytes.borrow(now - self.started, bytes as u64, debt_max, self.rate);
        if !wait.is_zero() {
            state.limited_at = Some(now);
        }
        wait
    }
}

/// A stream whose reads a [`Throttle`] limits. Writes are not limited.
pub(in crate::service) struct Throttled<S> {
    socket: S,
    throttle: Arc<Throttle>,
    unpaid_bytes: usize,
    wait: Option<Pin<Box<Sleep>>>,
}

impl<S> Throttled<S> {
    pub(in crate::service) fn new(socket: S, throttle: &Arc<Throttle>) -> Throttled<S> {
        Throttled { socket, throttle: throttle.clone(), unpaid_bytes: 0, wait: None }
    }
}

impl<S> Drop for Throttled<S> {
    fn drop(&mut self) {
        self.throttle.pay(self.unpaid_bytes);
    }
}

impl<S: Socket> AsyncRead for Throttled<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if let Some(wait) = &mut this.wait {
            ready!(wait.as_mut().poll(cx));
            this.wait = None;
        }
        let length = buffer.len().min(QUANTUM_BYTES - this.unpaid_bytes);
        let read = ready!(Pin::new(&mut this.socket).poll_read(cx, &mut buffer[..length]))?;
        this.unpaid_bytes += read;
        if this.unpaid_bytes == QUANTUM_BYTES {
            let wait = this.throttle.pay(std::mem::take(&mut this.unpaid_bytes));
            this.wait = (!wait.is_zero()).then(|| Box::pin(sleep(wait)));
        }
        Poll::Ready(Ok(read))
    }
}

impl<S: Socket> AsyncWrite for Throttled<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use futures::AsyncReadExt as _;
    use futures::future::join_all;
    use futures::io::Cursor;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn streams_share_the_rate_equally_after_the_burst() {
        // Columns: quanta per second; the quanta of each stream; the seconds after which each stream is read.
        let cases: [(f64, &[usize], &[u64]); 5] = [
            (10.0, &[50], &[0]),
            (10.0, &[150], &[10]),
            (10.0, &[250, 100], &[30, 20]), // the first stream takes the burst
            (10.0, &[350, 1], &[30, 0]),
            (0.001, &[3], &[8]),
        ];
        for (rate, quanta, want) in cases {
            let throttle = &Throttle::new((rate * QUANTUM_BYTES as f64) as usize);
            let start = Instant::now();
            let reads = quanta.iter().map(|quanta| async move {
                let mut bytes = vec![0; quanta * QUANTUM_BYTES];
                Throttled::new(Cursor::new(bytes.clone()), throttle).read_exact(&mut bytes).await.unwrap();
                start.elapsed().as_secs_f64().round() as u64
            });
            assert_eq!(join_all(reads).await, want, "{quanta:?} at {rate}");
        }
    }
}
