//! Selects the lines of a log on its host, and describes them for the viewer. It needs constant memory, however long the log is.

use std::io::Write as _;
use std::time::Duration;

use api::control::PROGRESS_CHANNEL;
use axum::body::Bytes;
use jiff::Timestamp;
use logs::{Filter, Line, Outline, Outliner};
use tokio::time::Instant;

use super::logs::{LogFormat, frame_header};

/// Minimum time between two reports of the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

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

    /// The next part of the body. It is empty if no line matches.
    pub(super) fn select(&mut self, lines: &[Line]) -> Bytes {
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
    pub(super) fn progress(&mut self) -> Bytes {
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
