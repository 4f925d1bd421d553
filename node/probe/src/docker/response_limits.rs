//! Limits on the memory and CPU time that the responses of a daemon can cost. Users can replace their daemon with a program that sends
//! expensive responses. The library bollard has no limits, so this module limits the connection from which bollard reads.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bollard::models::ContainerSummary;
use parking_lot::Mutex;
use probe_base::schedule::thread_cpu_time;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf, join, split};
use tokio::time::{Sleep, sleep};

use super::cpu_budget::DockerCpuBudget;

/// Most memory that one byte of a response can need. The worst case is a list of empty texts: `"",` has three bytes and becomes a `String`
/// of 24 bytes. The list can reserve memory for twice as many texts.
const BYTES_PER_BYTE: usize = 16;

/// Most memory that one object of a response can need. The worst case is a list of empty containers. The list can reserve memory for twice
/// as many containers.
const BYTES_PER_OBJECT: usize = 2 * size_of::<ContainerSummary>();

/// Most memory that one response can need. This is enough for a list of tens of thousands of containers. A longer response ends with an error.
/// This also ends a stream of events, which the probe then opens again.
const RESPONSE_MEMORY_MAX: usize = 1024 * 1024 * 1024;

/// Most memory that one response of a user's daemon can need. This is enough for a list of several hundred containers. If a response has a
/// value that bollard does not know, [`without_unknown`](super::client::without_unknown) needs up to five times more.
const USER_RESPONSE_MEMORY_MAX: usize = 12 * 1024 * 1024;

/// The limits for the responses of one daemon.
#[derive(Clone, Debug)]
pub(super) struct ResponseLimits {
    memory_max: usize,
    /// CPU time of the probe's thread. Only the daemon of a user has this limit. Such a daemon could send a long event byte by byte, and
    /// bollard would read the whole event again after each byte.
    cpu_budget: Option<Arc<Mutex<DockerCpuBudget>>>,
}

impl ResponseLimits {
    /// `user` is the ID of the user who runs the daemon; `None` if root runs it.
    pub(super) fn new(user: Option<u32>) -> Self {
        let cpu_budget = || Arc::new(Mutex::new(DockerCpuBudget::new(Instant::now(), thread_cpu_time())));
        Self {
            memory_max: if user.is_some() { USER_RESPONSE_MEMORY_MAX } else { RESPONSE_MEMORY_MAX },
            cpu_budget: user.map(|_| cpu_budget()),
        }
    }

    /// Limits the response that arrives on this connection.
    pub(super) fn apply(self, stream: impl AsyncRead + AsyncWrite) -> impl AsyncRead + AsyncWrite + Unpin {
        let (stream, writer) = split(stream);
        let reader = LimitedReader { stream, memory_left: self.memory_max, cpu_budget: self.cpu_budget, rest: None };
        join(reader, writer)
    }
}

/// Reads one response, until it would need too much memory.
struct LimitedReader<S> {
    stream: S,
    memory_left: usize,
    cpu_budget: Option<Arc<Mutex<DockerCpuBudget>>>,
    /// The pause before the next part of the response.
    rest: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncRead + Unpin> AsyncRead for LimitedReader<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if let Some(rest) = &mut this.rest {
            ready!(rest.as_mut().poll(cx));
        }
        if this.memory_left == 0 {
            return Poll::Ready(Err(io::Error::other("the response is too long")));
        }
        let length = buffer.filled().len();
        ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
        let rest = this.cpu_budget.as_ref().map(|budget| {
            let mut budget = budget.lock();
            budget.rest(Instant::now(), thread_cpu_time())
        });
        this.rest = rest.filter(|rest| !rest.is_zero()).map(|rest| Box::pin(sleep(rest)));
        let received = &buffer.filled()[length..];
        let objects = received.iter().filter(|byte| **byte == b'{').count();
        let memory = received.len() * BYTES_PER_BYTE + objects * BYTES_PER_OBJECT;
        this.memory_left = this.memory_left.saturating_sub(memory);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn only_a_response_that_needs_little_memory_is_read_to_its_end() {
        let container = r#"{"Id":"ab","Labels":{"a":"b"},"NetworkSettings":{"Networks":{"n":{}}},"Ports":[{}]}"#;
        let cases = [
            (None, "{},".repeat(100_000), true),
            (Some(7), "{},".repeat(100_000), false),
            (Some(7), container.repeat(1000), true),
            (Some(7), " ".repeat(512 * 1024), true),
            (Some(7), " ".repeat(1024 * 1024), false),
        ];
        for (user, response, want) in cases {
            let (mut daemon, stream) = duplex(64 * 1024);
            let what = format!("{} bytes of {user:?}", response.len());
            tokio::spawn(async move { daemon.write_all(response.as_bytes()).await });
            let read = ResponseLimits::new(user).apply(stream).read_to_end(&mut Vec::new()).await;
            assert_eq!(read.is_ok(), want, "{what}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_user_cannot_use_up_the_cpu_time_of_the_probe() {
        let (mut daemon, stream) = duplex(1);
        tokio::spawn(async move { while daemon.write_all(b" ").await.is_ok() {} });
        let mut stream = ResponseLimits::new(Some(7)).apply(stream);
        let started_at = tokio::time::Instant::now();
        while started_at.elapsed().is_zero() {
            stream.read_u8().await.expect("a short response");
        }
    }
}
