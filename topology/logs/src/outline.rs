//! Decides for each line whether it begins a message or continues one. It never looks ahead, so it also works while a log is followed.

use std::sync::LazyLock;

use jiff::{SignedDuration, Timestamp};
use regex::bytes::Regex;

use crate::record::Record;
use crate::{Level, Line, pattern, without_escapes};

/// The lines of one message arrive within this time of each other.
const GAP_MAX: SignedDuration = SignedDuration::from_secs(1);

/// The first line of an exception in Java, JavaScript, Python, .NET, Ruby, Rails, Elixir and Rust.
static EXCEPTION: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)
        ^(?:Uncaught\ |Unhandled\ exception\.\ )? [\w.$]* (?:Error|Exception) (?:\ \[\w+\])? (?::|$)
        | ^Exception\ in\ thread\ 
        | ^\S+:\d+:in\ .*\([A-Z][\w:]+\)$
        | ^(?:\[[\w.-]+\]\ )* (?:(?:[A-Z]\w*::)+[A-Z]\w* | [A-Z]\w*(?:Error|Exception))\ \(
        | ^\*\*\ \([A-Z][\w.]*\)
        | ^thread\ .*\ panicked\ at\ ",
    )
});

/// A frame that is not indented, or another line that only structures a stack trace.
static FRAME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?x)
        ^(?:PHP\ )?(?:Stack\ trace:|stack\ backtrace:|\#\d+\ |\ +\d+\.\ ) | ^\}$
        | ^During\ handling\ of\ the\ above | ^The\ above\ exception\ was
        | ^goroutine\ \d+\  | ^created\ by\  | ^\[signal\  | ^[\w./*()\[\]-]+\([^()]*\)$",
    )
});

/// An exception that has caused the one before it, in Java, JavaScript and .NET. The logger of .NET also indents the first one.
static CAUSE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(?:Caused by:|\s*\[cause\]:|\s*--->) \S|^ +System\.[\w.]*Exception: "));

/// A line in which PostgreSQL adds something to its last message.
static DETAIL: LazyLock<Regex> = LazyLock::new(|| pattern(r" (?:DETAIL|HINT|CONTEXT|STATEMENT):  "));

const TRACEBACK: &str = "Traceback (most recent call last):";

/// The role of a line in its message. The numbers are part of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The first line.
    Start = 0,
    /// A line that a reader rarely needs, such as a frame of a stack trace.
    Frame = 1,
    /// The exception of a stack trace, or its cause. The last one is the headline of the message.
    Exception = 2,
    /// Any other line.
    Detail = 3,
}

/// The place of a line in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline {
    /// That of its message. Standard error is no level, because many programs write everything there.
    pub level: Option<Level>,
    /// Its role in the message.
    pub part: Part,
}

/// Follows the lines of one log.
#[derive(Debug, Default)]
pub struct Outliner {
    /// The last message of standard output and of standard error.
    messages: [Option<OpenMessage>; 2],
}

#[derive(Clone, Copy, Debug)]
struct OpenMessage {
    level: Option<Level>,
    last_time: Timestamp,
    /// Whether the next line that is not indented is its exception, as in Python and Rust.
    awaits_exception: bool,
    has_trace: bool,
}

impl Outliner {
    /// Takes the next line.
    pub fn outline(&mut self, line: &Line) -> Outline {
        let text = without_escapes(&line.text);
        let slot = &mut self.messages[usize::from(line.is_stderr)];
        let open = slot.filter(|open| line.time.duration_since(open.last_time) <= GAP_MAX);
        let continued =
            open.and_then(|open| Some((open, if line.is_rest { Part::Detail } else { open.part_of(&text)? })));
        let (mut message, part) = continued.unwrap_or_else(|| (OpenMessage::new(&text, line.time), Part::Start));
        message.last_time = line.time;
        message.has_trace |= matches!(part, Part::Frame | Part::Exception);
        message.awaits_exception &= part != Part::Exception;
        message.awaits_exception |= text.ends_with(TRACEBACK) || (text.ends_with(':') && text.starts_with("thread '"));
        *slot = Some(message);
        Outline { level: message.level, part }
    }
}

impl OpenMessage {
    fn new(text: &str, time: Timestamp) -> Self {
        let is_exception = || text == TRACEBACK || EXCEPTION.is_match(text.as_bytes());
        let level = Record::of(text).level.or_else(|| is_exception().then_some(Level::Error));
        Self { level, last_time: time, awaits_exception: false, has_trace: false }
    }

    /// `None` if a line does not continue this message.
    fn part_of(&self, text: &str) -> Option<Part> {
        let bytes = text.as_bytes();
        let is_indented = text.is_empty() || text.starts_with([' ', '\t']);
        if self.level < Some(Level::Warning) {
            // Some loggers indent their levels, to align them.
            return (is_indented && Level::of_text(text).is_none()).then_some(Part::Detail);
        }
        // An exception after a warning is more often a crash than a part of the warning.
        let is_error = self.level >= Some(Level::Error);
        if CAUSE.is_match(bytes) {
            Some(Part::Exception)
        } else if text.starts_with(' ') && !text.starts_with("  ") && Level::of_text(text).is_some() {
            None
        } else if is_indented || (text == TRACEBACK && is_error) || FRAME.is_match(bytes) {
            Some(Part::Frame)
        } else if self.awaits_exception
            || (is_error && !self.has_trace && EXCEPTION.is_match(bytes) && !text.starts_with("Error"))
        {
            Some(Part::Exception)
        } else {
            DETAIL.is_match(bytes).then_some(Part::Detail)
        }
    }
}
