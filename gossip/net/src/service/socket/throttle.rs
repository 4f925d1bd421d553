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
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, Sleep, sleep};

use crate::swarm::requests::Socket;

/// A stream pays after this number of bytes.
const QUANTUM_BYTES: usize = 4096;

/// The bucket holds the bytes of this time.
const BURST: Duration = Duration::from_secs(5);

/// Maximum wait for one quantum, however low the rate is. So a throttled connection never counts as silent.
const WAIT_MAX: Duration = Duration::from_secs(4);

/// A token bucket.
#[derive(Debug)]
pub(in crate::service) struct Throttle {
    bytes_per_second: usize,
    state: Mutex<BucketState>,
}

#[derive(Debug)]
struct BucketState {
    /// The time at which the bucket is full again.
    full_at: Instant,
    /// When a stream last had to wait.
    limited_at: Option<Instant>,
}

impl Throttle {
    pub(in crate::service) fn new(bytes_per_second: usize) -> Arc<Throttle> {
        let state = Mutex::new(BucketState { full_at: Instant::now(), limited_at: None });
        Arc::new(Throttle { bytes_per_second: bytes_per_second.max(1), state })
    }

    /// When a stream last had to wait.
    pub(in crate::service) fn limited_at(&self) -> Option<Instant> {
        self.state().limited_at
    }

    /// Takes bytes from the bucket. Returns the time that the stream must wait.
    fn pay(&self, bytes: usize) -> Duration {
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        let (mut state, now) = (self.state(), Instant::now());
        state.full_at = (state.full_at.max(now) + cost).min(now + BURST + WAIT_MAX);
        let wait = (state.full_at - now).saturating_sub(BURST);
        if !wait.is_zero() {
            state.limited_at = Some(now);
        }
        wait
    }

    fn state(&self) -> MutexGuard<'_, BucketState> {
        self.state.lock()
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
            let (throttle, start) = (&Throttle::new((rate * QUANTUM_BYTES as f64) as usize), Instant::now());
            let reads = quanta.iter().map(|quanta| async move {
                let mut bytes = vec![0; quanta * QUANTUM_BYTES];
                Throttled::new(Cursor::new(bytes.clone()), throttle).read_exact(&mut bytes).await.unwrap();
                start.elapsed().as_secs_f64().round() as u64
            });
            assert_eq!(join_all(reads).await, want, "{quanta:?} at {rate}");
        }
    }
}
