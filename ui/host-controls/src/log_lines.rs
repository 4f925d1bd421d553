//! Reads the log of a container line by line.

use std::collections::VecDeque;
use std::io;

use futures_util::{Stream, StreamExt as _, stream};
use jiff::{SignedDuration, Timestamp};
use logs::{Line, LineSplitter};

use super::{ControlError, HostControls, LogOptions, OutputChannel, OutputStream};

/// Each attempt of [`last_lines`] reads this many times as many lines as the one before.
const GROWTH: u32 = 8;

/// Maximum number of lines that an attempt asks for. podman holds them all in memory.
const TAIL_MAX: u32 = 256_000;

/// Times grow only within a channel. So a line can follow one that is this much later.
const DISORDER_MAX: SignedDuration = SignedDuration::from_secs(1);

/// Whether no line after this one is from `until` or earlier.
pub fn is_past(line: &Line, until: Timestamp) -> bool {
    line.time.duration_since(until) > DISORDER_MAX
}

/// The lines of an output with timestamps, as many at once as have arrived. A list can be empty.
pub fn lines_of(output: OutputStream) -> impl Stream<Item = io::Result<Vec<Line>>> + Send + Unpin {
    let mut splitter = LineSplitter::default();
    output.map(Some).chain(stream::iter([None])).map(move |piece| {
        Ok(match piece.transpose()? {
            Some(piece) => splitter.push(piece.channel == OutputChannel::Stderr, &piece.bytes),
            None => splitter.finish(),
        })
    })
}

/// Which lines [`last_lines`] returns, and what this may cost.
#[derive(Clone, Copy, Debug)]
pub struct LastLines {
    /// Older lines may be left out.
    pub since: Timestamp,
    /// No line is later.
    pub until: Timestamp,
    /// Maximum number of lines.
    pub count: u32,
    /// Maximum size of their texts. Older lines are left out.
    pub bytes_max: usize,
    /// Whether to read the whole log if the lines are far from its end. Otherwise this is an error.
    pub may_read_all: bool,
}

/// The last lines of a log before a time, the oldest first.
///
/// Runtimes can find a number of lines from the end quickly, but read the whole log to find a time. So this asks for more and more lines
/// from the end, until enough of them are old enough.
///
/// # Errors
/// If the log cannot be read.
pub async fn last_lines(host: &dyn HostControls, id: &str, wanted: LastLines) -> Result<Vec<Line>, ControlError> {
    let mut tail = Some(wanted.count);
    let mut previous_first = None;
    loop {
        let options = LogOptions { tail, since: wanted.since.as_second(), timestamps: true, follow: false };
        let output = host.logs(id, options).await?;
        let Attempt { first, lines, is_full, .. } =
            Attempt::read(output, wanted).await.map_err(|error| ControlError::Failed(error.to_string()))?;
        // Lines can have equal times and texts, so their number counts too.
        let has_reached_start = first.as_ref().is_none_or(|first| first.time <= wanted.since)
            || previous_first.replace((first.clone(), lines.len())) == Some((first, lines.len()));
        if is_full || has_reached_start || tail.is_none() {
            return Ok(lines.into());
        }
        tail = tail.map(|tail| tail * GROWTH).filter(|tail| *tail <= TAIL_MAX);
        if tail.is_none() && !wanted.may_read_all {
            return Err(ControlError::Unavailable("the lines are too far from the end of the log".to_owned()));
        }
    }
}

#[derive(Default)]
struct Attempt {
    /// The oldest line of the output, also if it is too new.
    first: Option<Line>,
    lines: VecDeque<Line>,
    bytes: usize,
    is_full: bool,
}

impl Attempt {
    async fn read(output: OutputStream, wanted: LastLines) -> io::Result<Self> {
        let mut attempt = Self::default();
        let mut output = lines_of(output);
        while let Some(lines) = output.next().await {
            for line in lines? {
                attempt.first.get_or_insert_with(|| line.clone());
                if is_past(&line, wanted.until) {
                    return Ok(attempt);
                }
                if line.time <= wanted.until {
                    attempt.push(line, wanted);
                }
            }
        }
        Ok(attempt)
    }

    fn push(&mut self, line: Line, wanted: LastLines) {
        self.bytes += line.text.len();
        self.lines.push_back(line);
        self.is_full |= self.lines.len() >= wanted.count as usize || self.bytes > wanted.bytes_max;
        while self.lines.len() > wanted.count as usize || self.bytes > wanted.bytes_max {
            self.bytes -= self.lines.pop_front().map_or(0, |oldest| oldest.text.len());
        }
    }
}
