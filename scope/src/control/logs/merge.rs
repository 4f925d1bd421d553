//! Merges the logs of several containers by the times of their lines.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use futures_util::future::select_all;
use futures_util::stream::LocalBoxStream;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::body::Bytes;
use jiff::Timestamp;
use node::control::{OutputChannel, OutputDecoder};
use tokio::time::{Instant, sleep_until};

/// A longer line is split, so that the lines of other containers need not wait for it.
const LINE_BYTES_MAX: usize = 4 << 20;

/// Total time for which the other logs wait for a followed log. It is enough to order the old lines. New lines never wait, so
/// that neither a silent container nor a wrong clock delays them.
const PATIENCE: Duration = Duration::from_millis(500);

/// The body of a response, in Docker's format.
pub(super) type LogBody = LocalBoxStream<'static, io::Result<Bytes>>;

/// How to read and print the logs.
#[derive(Clone, Copy, Debug)]
pub(super) struct MergeOptions {
    pub(super) follow: bool,
    /// Whether the lines arrive with their times.
    pub(super) has_times: bool,
    /// Whether the output has the times too.
    pub(super) keeps_times: bool,
}

/// The next event in the merged logs.
#[derive(Debug)]
pub(super) enum Merged {
    Output(OutputChannel, Bytes),
    /// The log of the container with this name has ended.
    Ended(String, io::Result<()>),
}

/// The logs that are being read.
pub(super) struct LogMerge {
    options: MergeOptions,
    /// Without prefixes, the output is the unchanged log of one container and its successors.
    pub(super) has_prefixes: bool,
    sources: Vec<Source>,
}

struct Source {
    id: String,
    name: String,
    body: LogBody,
    decoder: OutputDecoder,
    /// The unfinished line of each channel.
    open: [Vec<u8>; 2],
    /// The output of the last part of the body.
    lines: VecDeque<(Option<Timestamp>, OutputChannel, Bytes)>,
    end: Option<io::Result<()>>,
    /// The remaining part of [`PATIENCE`].
    patience: Duration,
}

impl LogMerge {
    pub(super) fn new(options: MergeOptions, has_prefixes: bool) -> Self {
        Self { options, has_prefixes, sources: Vec::new() }
    }

    /// The IDs of the containers whose logs have not ended, the oldest first.
    pub(super) fn ids(&self) -> impl ExactSizeIterator<Item = &str> {
        self.sources.iter().map(|source| source.id.as_str())
    }

    /// Adds the log of a container. `name` must be safe for a terminal.
    pub(super) fn add(&mut self, id: String, name: String, body: LogBody) {
        let decoder = OutputDecoder::new(false);
        let open = Default::default();
        let lines = VecDeque::new();
        self.sources.push(Source { id, name, body, decoder, open, lines, end: None, patience: PATIENCE });
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.sources.retain(|source| source.id != id);
    }

    /// The next event. `None` if all logs have ended. Cancelling this loses nothing.
    pub(super) async fn next(&mut self) -> Option<Merged> {
        let options = self.options;
        let has_prefixes = self.has_prefixes;
        loop {
            for source in &mut self.sources {
                while source.needs_more() && source.read(options, has_prefixes).now_or_never().is_some() {}
            }
            if let Some(at) = self.sources.iter().position(|source| source.lines.is_empty() && source.end.is_some()) {
                let Source { name, end, .. } = self.sources.remove(at);
                return Some(Merged::Ended(name, end?));
            }
            let waiting = self.sources.iter().filter(|source| source.needs_more());
            let patience = waiting.map(|source| source.patience).max().unwrap_or_default();
            let ready = self.sources.iter_mut().filter(|source| !source.lines.is_empty());
            let oldest = ready.min_by_key(|source| source.lines[0].0);
            let is_delayed = oldest.is_some();
            if let Some(oldest) = oldest.filter(|_| patience.is_zero() || !options.has_times) {
                return oldest.lines.pop_front().map(|(_, channel, bytes)| Merged::Output(channel, bytes));
            }
            if self.sources.is_empty() {
                return None;
            }
            let since = Instant::now();
            let mut waiting: Vec<&mut Source> = self.sources.iter_mut().filter(|source| source.needs_more()).collect();
            tokio::select! {
                _ = select_all(waiting.iter_mut().map(|source| source.read(options, has_prefixes).boxed_local())) => {}
                () = sleep_until(since + patience), if options.follow && is_delayed => {}
            }
            for source in waiting.into_iter().filter(|_| options.follow) {
                source.patience = source.patience.saturating_sub(since.elapsed());
            }
        }
    }
}

impl Source {
    fn needs_more(&self) -> bool {
        self.lines.is_empty() && self.end.is_none()
    }

    /// Reads the next part of the body.
    async fn read(&mut self, options: MergeOptions, has_prefix: bool) {
        let end = match self.body.next().await {
            Some(bytes) => bytes.and_then(|bytes| self.push(bytes, options, has_prefix)).err().map(Err),
            None => Some(Ok(())),
        };
        if end.is_some() {
            [OutputChannel::Stdout, OutputChannel::Stderr]
                .into_iter()
                .for_each(|channel| self.end_line(channel, options));
            self.end = end;
        }
    }

    fn push(&mut self, mut bytes: Bytes, options: MergeOptions, has_prefix: bool) -> io::Result<()> {
        while let Some(piece) = self.decoder.next(&mut bytes)? {
            if !has_prefix {
                self.lines.push_back((None, piece.channel, piece.bytes));
                continue;
            }
            for part in piece.bytes.split_inclusive(|byte| *byte == b'\n') {
                let open = &mut self.open[piece.channel as usize];
                open.extend_from_slice(part);
                if part.ends_with(b"\n") || open.len() >= LINE_BYTES_MAX {
                    self.end_line(piece.channel, options);
                }
            }
        }
        Ok(())
    }

    fn end_line(&mut self, channel: OutputChannel, options: MergeOptions) {
        let line = std::mem::take(&mut self.open[channel as usize]);
        if line.is_empty() {
            return;
        }
        let first_word = line.iter().position(|byte| *byte == b' ').filter(|_| options.has_times);
        let timed = first_word.and_then(|end| Some((str::from_utf8(&line[..end]).ok()?.parse().ok()?, end + 1)));
        let (time, start) = timed.unzip();
        let text = &line[start.filter(|_| !options.keeps_times).unwrap_or(0)..];
        let text = [self.name.as_bytes(), b" | ", text.strip_suffix(b"\n").unwrap_or(text), b"\n"].concat();
        self.lines.push_back((time, channel, text.into()));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream;
    use tokio::time::sleep;

    use super::*;

    /// A body whose pieces each arrive after this number of milliseconds. `@1#` stands for a time with the second 1.
    fn body(delay_ms: u64, pieces: &'static [(u8, &'static str)]) -> LogBody {
        let frame = move |(channel, text): &'static (u8, &str)| async move {
            sleep(Duration::from_millis(delay_ms)).await;
            let text = text.replace('@', "2026-12-01T12:00:0").replace('#', "Z ");
            let length = u32::try_from(text.len()).expect("a short text").to_be_bytes();
            Ok([&[*channel, 0, 0, 0], &length[..], text.as_bytes()].concat().into())
        };
        stream::iter(pieces).then(frame).boxed_local()
    }

    async fn output(merge: &mut LogMerge, lines: usize) -> String {
        let mut text = String::new();
        while text.lines().count() < lines {
            if let Merged::Output(_, bytes) = merge.next().await.expect("more lines") {
                text += &String::from_utf8_lossy(&bytes);
            }
        }
        text
    }

    #[tokio::test(start_paused = true)]
    async fn whole_lines_are_ordered_by_time_although_a_host_is_slow() {
        let mut merge = LogMerge::new(MergeOptions { follow: false, has_times: true, keeps_times: false }, true);
        merge.add("1".into(), "a".into(), body(0, &[(1, "@2#two\n@5#fi"), (2, "@4#four\n"), (1, "ve\n@6#no end")]));
        merge.add("2".into(), "b".into(), body(9000, &[(1, "@1#one\n"), (1, "@3#three\n")]));
        assert_eq!(output(&mut merge, 6).await, "b | one\na | two\nb | three\na | four\na | five\na | no end\n");
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_container_does_not_stop_the_followed_logs() {
        let mut merge = LogMerge::new(MergeOptions { follow: true, has_times: true, keeps_times: false }, true);
        merge.add("1".into(), "a".into(), body(0, &[(1, "@2#two\n")]).chain(stream::pending()).boxed_local());
        merge.add("2".into(), "b".into(), body(100, &[(1, "@1#one\n")]).chain(stream::pending()).boxed_local());
        merge.add("3".into(), "c".into(), stream::pending().boxed_local());
        assert_eq!(output(&mut merge, 2).await, "b | one\na | two\n");
    }
}
