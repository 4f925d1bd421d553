//! Selects the lines of a log on its host, and describes them for the viewer. It needs constant memory, however long the log is.

use std::future::ready;
use std::io::{self, Write as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use api::control::PROGRESS_CHANNEL;
use axum::body::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;
use logs::{Filter, Line, Outline, Outliner};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::logs::{LogFormat, frame_header};
use crate::http::client::Client;
use crate::http::fair_queue::FairQueue;

/// Maximum number of threads that compile patterns and select lines. One client gets only one of them.
pub(super) const WORKERS_MAX: usize = 2;

/// A batch of lines ends at this size. After each batch, a search waits in the queue again, or ends if its client has left.
const BATCH_BYTES: usize = 64 << 10;

/// Minimum time between two reports of the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

type Lines = BoxStream<'static, io::Result<Vec<Line>>>;

/// Turns lines into the body of a response.
pub(super) struct LogSearch {
    filter: Filter,
    format: LogFormat,
    has_times: bool,
    outliner: Outliner,
    /// The size of the lines so far, and the time of the last one.
    read_bytes: usize,
    reached: Option<Timestamp>,
    progress_due: Instant,
}

impl LogSearch {
    pub(super) fn new(filter: Filter, format: LogFormat, has_times: bool) -> Self {
        let outliner = Outliner::default();
        Self { filter, format, has_times, outliner, read_bytes: 0, reached: None, progress_due: Instant::now() }
    }

    /// The body of the response. The lines are selected on the threads of `queue`.
    pub(super) fn body(
        self,
        lines: Lines,
        queue: Arc<FairQueue>,
        client: Client,
    ) -> BoxStream<'static, io::Result<Bytes>> {
        let parts = stream::try_unfold(Some((self, batches(lines))), move |state| {
            let queue = queue.clone();
            async move {
                let Some((mut search, mut rest)) = state else { return io::Result::Ok(None) };
                let Some(batch) = rest.next().await.transpose()? else { return Ok(Some((search.progress(), None))) };
                let select = move || (search.select(&batch), search);
                // Nobody polls the body while its client does not read. Without a task, it could get a permit and never use it.
                let task = tokio::spawn(async move { queue.run(client, select).await });
                let (part, search) = AbortOnDropHandle::new(task).await??;
                Ok(Some((part, Some((search, rest)))))
            }
        });
        parts.try_filter(|part: &Bytes| ready(!part.is_empty())).boxed()
    }

    /// The next part of the body. It is empty if no line matches.
    fn select(&mut self, lines: &[Line]) -> Bytes {
        let mut body = Vec::new();
        for line in lines {
            self.read_bytes += line.text.len() + 1;
            // The outline costs more than the pattern. Only a filter for levels needs it for lines that nobody sees.
            let early = self.filter.has_level().then(|| self.outliner.outline(line));
            if self.filter.accepts_level(early.and_then(|outline| outline.level)) && self.filter.accepts_text(line) {
                let outline =
                    (self.format == LogFormat::Outlined).then(|| early.unwrap_or_else(|| self.outliner.outline(line)));
                self.write(line, outline, &mut body);
            }
        }
        self.reached = lines.last().map(|line| line.time).or(self.reached);
        if Instant::now() >= self.progress_due {
            body.extend(self.progress());
        }
        body.into()
    }

    /// A piece that says how far the search is. Empty if nobody needs it.
    fn progress(&mut self) -> Bytes {
        let is_wanted = self.format == LogFormat::Outlined && !self.filter.is_empty();
        let Some(reached) = self.reached.filter(|_| is_wanted) else { return Bytes::new() };
        self.progress_due = Instant::now() + PROGRESS_INTERVAL;
        let text = format!("{reached:.9} {}\n", self.read_bytes);
        [&frame_header([PROGRESS_CHANNEL, 0, 0], text.len()), text.as_bytes()].concat().into()
    }

    /// The parts of a long line are joined again, unless the filter can leave some out.
    fn write(&self, line: &Line, outline: Option<Outline>, body: &mut Vec<u8>) {
        let joins_parts = self.filter.is_empty();
        let mut text = Vec::with_capacity(line.text.len() + 32);
        if self.has_times && !(line.is_rest && joins_parts) {
            write!(text, "{:.9} ", line.time).expect("a vector has room");
        }
        text.extend_from_slice(line.text.as_bytes());
        if !(line.is_cut && joins_parts) {
            text.push(b'\n');
        }
        if self.format != LogFormat::Text {
            let level = outline.and_then(|outline| outline.level).map_or(0, |level| level as u8);
            let part = outline.map_or(0, |outline| outline.part as u8);
            body.extend(frame_header([1 + u8::from(line.is_stderr), level, part], text.len()));
        }
        body.extend(text);
    }
}

/// Groups the lines that have arrived into batches of [`BATCH_BYTES`]. Some sources deliver megabytes at once. Others deliver single lines,
/// which cost less than the change to another thread.
fn batches(lines: Lines) -> Lines {
    let mut lines =
        lines.map_ok(|lines| stream::iter(lines).map(Ok::<Line, io::Error>)).try_flatten().boxed().peekable();
    let batches = stream::poll_fn(move |context| {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES {
            // An error or the end must wait until the lines before it have been sent.
            if !batch.is_empty() && !matches!(Pin::new(&mut lines).poll_peek(context), Poll::Ready(Some(Ok(_)))) {
                break;
            }
            match lines.poll_next_unpin(context) {
                Poll::Ready(Some(Ok(line))) => {
                    bytes += size_of::<Line>() + line.text.len();
                    batch.push(line);
                }
                Poll::Ready(Some(Err(error))) => return Poll::Ready(Some(Err(error))),
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Pending => return Poll::Pending,
            }
        }
        Poll::Ready(Some(Ok(batch)))
    });
    batches.boxed()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn line(text: &str) -> Line {
        Line { text: text.to_owned(), ..Line::default() }
    }

    #[tokio::test]
    async fn batches_have_a_limited_size_and_an_error_loses_no_line() {
        let long = line(&"x".repeat(BATCH_BYTES / 2));
        let pieces = [Ok(vec![long; 5]), Ok(vec![line("a")]), Ok(vec![line("b")]), Err(io::Error::other("broken"))];
        let all: Vec<_> = batches(stream::iter(pieces).boxed()).collect().await;
        let lengths: Vec<_> = all.iter().map(|batch| batch.as_ref().ok().map(Vec::len)).collect();
        assert_eq!(lengths, [Some(2), Some(2), Some(3), None]);
    }

    #[tokio::test]
    async fn a_search_waits_for_a_permit_and_returns_it_even_if_nobody_reads() {
        let queue = Arc::new(FairQueue::new(1));
        let [reader, other] = [1, 2].map(|last| Client::at([10, 0, 0, last].into()));
        let search = LogSearch::new(Filter::new(Some("b"), None).expect("a pattern"), LogFormat::Text, false);
        let followed = stream::iter([Ok(vec![line("a"), line("b")])]).chain(stream::pending());
        let mut body = search.body(followed.boxed(), queue.clone(), reader);
        let permit = queue.wait(other).await;
        assert!(body.next().now_or_never().is_none());
        tokio::task::yield_now().await;
        drop(permit);
        drop(queue.wait(other).await);
        assert_eq!(body.next().await.expect("a part").expect("no error"), "b\n");
    }
}
