//! Splits the output of a container into lines.

use std::borrow::Cow;
use std::sync::LazyLock;

use jiff::Timestamp;
use regex::{Captures, Regex};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A longer line is split into several, so that a line without an end needs no more memory.
const LINE_BYTES_MAX: usize = 48 << 10;

/// The longest time in RFC 3339, with the space after it.
const TIME_BYTES_MAX: usize = 36;

/// An escape sequence (ECMA-48): a control sequence, a text for the terminal such as a window title, or any other one.
static ESCAPE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~]?)").expect("it is valid")
});

/// A quoted value of JSON or logfmt.
static QUOTED: LazyLock<Regex> = LazyLock::new(|| Regex::new(r#""(?:[^"\\]|\\.)*""#).expect("it is valid"));

/// One line of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// When the runtime has received it. A line without a time has that of the line before it.
    pub time: Timestamp,
    /// Without the line break. Invalid UTF-8 is replaced.
    pub text: String,
    /// Whether the program has written it to standard error.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stderr: bool,
    /// Whether it was too long, so that the next line of its channel has the rest.
    #[serde(skip)]
    pub is_cut: bool,
    /// Whether it is the rest of such a line.
    #[serde(skip)]
    pub is_rest: bool,
}

/// Joins and splits pieces of output whose lines begin with their times.
#[derive(Debug, Default)]
pub struct LineSplitter {
    /// Of standard output and of standard error. One can write in the middle of a line of the other.
    channels: [Channel; 2],
}

#[derive(Debug, Default)]
struct Channel {
    /// The line that has not ended yet.
    open: Vec<u8>,
    last_time: Timestamp,
    was_cut: bool,
}

impl LineSplitter {
    /// The lines that end in the next piece of output.
    pub fn push(&mut self, is_stderr: bool, mut bytes: &[u8]) -> Vec<Line> {
        let channel = &mut self.channels[usize::from(is_stderr)];
        let mut lines = Vec::new();
        while !bytes.is_empty() {
            let room = bytes.len().min(LINE_BYTES_MAX - channel.open.len());
            let end = memchr::memchr(b'\n', &bytes[..room]);
            channel.open.extend_from_slice(&bytes[..end.unwrap_or(room)]);
            bytes = &bytes[end.map_or(room, |end| end + 1)..];
            if end.is_some() || channel.open.len() == LINE_BYTES_MAX {
                lines.push(channel.take_line(is_stderr, end.is_none()));
            }
        }
        lines
    }

    /// The lines without a line break at the end of the log.
    pub fn finish(&mut self) -> Vec<Line> {
        let open = self.channels.iter_mut().zip([false, true]).filter(|(channel, _)| !channel.open.is_empty());
        open.map(|(channel, is_stderr)| channel.take_line(is_stderr, false)).collect()
    }
}

impl Channel {
    fn take_line(&mut self, is_stderr: bool, is_cut: bool) -> Line {
        let is_rest = std::mem::replace(&mut self.was_cut, is_cut);
        let (time, text) = split_time(&self.open).filter(|_| !is_rest).unwrap_or((self.last_time, &self.open));
        let text = String::from_utf8_lossy(text.strip_suffix(b"\r").unwrap_or(text)).into_owned();
        self.last_time = time;
        self.open.clear();
        Line { time, text, is_stderr, is_cut, is_rest }
    }
}

fn split_time(line: &[u8]) -> Option<(Timestamp, &[u8])> {
    let end = line.iter().take(TIME_BYTES_MAX).position(|byte| *byte == b' ')?;
    Some((str::from_utf8(&line[..end]).ok()?.parse().ok()?, &line[end + 1..]))
}

/// A text without colours and other escape sequences.
#[must_use]
pub fn without_escapes(text: &str) -> Cow<'_, str> {
    if text.contains('\x1b') { ESCAPE.replace_all(text, "") } else { Cow::Borrowed(text) }
}

/// A text without escape sequences, and without the secrets that `masked` finds. A colour or an escape of JSON could hide a secret, so
/// quoted values are decoded for this.
pub fn cleaned(text: &str, masked: impl Fn(&str) -> Cow<'_, str>) -> String {
    let of_value = |found: &Captures<'_>| match serde_json::from_str::<String>(&found[0]) {
        Ok(value) if found[0].contains('\\') => Value::from(masked(&without_escapes(&value))).to_string(),
        _ => found[0].to_owned(),
    };
    // A progress bar overwrites its line again and again.
    let visible = text.trim_end().rsplit('\r').next().unwrap_or_default();
    masked(&QUOTED.replace_all(&without_escapes(visible), of_value)).into_owned()
}
