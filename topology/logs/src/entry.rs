//! Judges a single message: whether it is an error, how likely it is to name a cause, and how it is quoted.

use std::cell::OnceCell;
use std::sync::LazyLock;

use regex::bytes::Regex;
use topology::model::fact::MessageKind;
use topology::model::kind::Kind;

use crate::class::{class_of, position_of_phrase};
use crate::message::Message;
use crate::template::Template;
use crate::{Level, QuotedMessage, pattern};

/// Maximum number of the lines of a quote, and of the bytes of a headline, a gist and a line.
const LINES_MAX: usize = 20;
pub(crate) const HEADLINE_BYTES_MAX: usize = 600;
const GIST_BYTES_MAX: usize = 240;
const LINE_BYTES_MAX: usize = 240;

/// The weight that each sign of a cause adds to a message.
pub(crate) const CAUSE_WEIGHT: u8 = 3;

/// The classes of errors that are about a limit of the server. Some programs log them with the level `info`.
const LIMITS: [Kind; 4] = [Kind::OutOfMemory, Kind::DiskFull, Kind::FilesFull, Kind::TooManyConnections];

/// Words for a failure, in a line without a level.
static FAILURE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(error|fatal|fail(ed|ure)|cannot|can't|could not|unable to|invalid|denied|refused|not found|required)\b",
    )
});

/// The same words in a report of success: `without error`, `24 passed, 0 failed` and `ERROR=0`.
static NO_FAILURE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?ix) (\b(no|without) | [,:;(]\ ?0) \ (error|fail(ed|ure))\b
        | \b(error|fail(ed|ure)) (=|:\ ?) (0|false|nil|<nil>|none|null) ($|[,;)]|\ \w+[=:])",
    )
});

/// Sentences that only announce an end or point to another line, from programs and from systemd.
static CLOSING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?ix) \b(aborting|exiting|shutting\ down|terminated\ abnormally)\W*$ | exit\ (status|code) | exited\ with
        | process\ exited | failed\ with\ result | failed\ to\ (start|boot) | see\ (above|the\ log) | ^\W*(\w+\ ){0,3}error\W*$ | ^\*\*\*
        | (cannot|could\ not|failed\ to)\ load\ \S*conf\S*(\ file)?$ | (checks|initiali[sz]ation)\ failed\W*$ | check\ the\ logs?\b
        | error\ starting\ ApplicationContext | database\ system\ is\ (starting|shutting) | (:|\)-|\[error\])$",
    )
});

/// The beginning of a line that says nothing about the error: the header of syslog, times, levels, IDs, and anything in brackets.
static PREFIX: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^(?:\w{3} [ \d]\d [\d:]{8}(?: \S+){1,3}?: )?(?:(?:\[[^\]]*\]|[^\sa-zA-Z]+|\d[\d:.+TZ-]+|\d+-\w+-\d+|UTC|[A-Z],|ERROR|ERR|FATAL|SEVERE|WARNING|WARN|NOTICE|Info|PHP message|Caused by):?\s+)*",
    )
});

/// A line of an access log. Its text comes from the client.
static REQUEST: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#""(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) [^"]*" \d{3}"#));

/// A message with its headline and its template.
pub(crate) struct Entry<'a> {
    pub(crate) message: &'a Message<'a>,
    pub(crate) headline: String,
    pub(crate) template: Template,
    /// Most messages never need it.
    class: OnceCell<Kind>,
}

/// Leaves out access logs. The traffic shows their statuses better, and each client would have its own template.
pub(crate) fn entries<'a>(messages: &'a [Message<'a>]) -> impl Iterator<Item = Entry<'a>> {
    messages.iter().filter_map(|message| {
        let headline = message.headline();
        let is_request = message.level < Some(Level::Warning) && REQUEST.is_match(headline.as_bytes());
        if headline.is_empty() || is_request {
            return None;
        }
        Some(Entry { message, template: Template::of(&headline), headline, class: OnceCell::new() })
    })
}

impl Entry<'_> {
    pub(crate) fn class(&self) -> Kind {
        *self.class.get_or_init(|| class_of(&self.headline))
    }

    /// Many programs log a failure as a warning, or without a level.
    pub(crate) fn kind(&self) -> MessageKind {
        let names_failure = || self.class() != Kind::Other || self.has_word_for_failure();
        match self.message.level {
            Some(Level::Error | Level::Fatal) => MessageKind::Error,
            Some(Level::Warning) | None if names_failure() => MessageKind::Error,
            Some(Level::Warning) => MessageKind::Warning,
            _ if self.names_limit() => MessageKind::Error,
            _ => MessageKind::Other,
        }
    }

    /// How likely it is to name a cause: 0 for a routine message, and highest for an error with a known class or a stack trace.
    pub(crate) fn weight(&self) -> u8 {
        let level = self.message.level;
        let is_exception = self.message.has_trace && level >= Some(Level::Error) && !self.is_closing();
        let names_cause = self.has_telling_class() || is_exception;
        let names_failure = names_cause || self.has_word_for_failure();
        let seriousness = match level {
            Some(Level::Fatal) if !names_cause => 6,
            Some(Level::Error | Level::Fatal) => 4,
            None if names_failure => 3,
            Some(Level::Warning) if names_failure => 2,
            _ => return 0,
        };
        if names_cause {
            seriousness + CAUSE_WEIGHT
        } else if self.is_closing() {
            1
        } else {
            seriousness
        }
    }

    /// A warning about a missing file or module is usually about an optional one.
    pub(crate) fn has_telling_class(&self) -> bool {
        match (self.message.level, self.class()) {
            (_, Kind::Other) | (Some(Level::Warning), Kind::MissingFile | Kind::MissingModule) => false,
            (level, _) => level.is_none_or(|level| level >= Level::Warning),
        }
    }

    /// Whether it only announces an end, or points to another line.
    pub(crate) fn is_closing(&self) -> bool {
        CLOSING.is_match(self.headline.as_bytes())
    }

    pub(crate) fn quote(&self) -> QuotedMessage {
        let all = &self.message.lines;
        let lines = all.iter().filter(|_| all.len() > 1).take(LINES_MAX);
        QuotedMessage {
            time: self.message.time(),
            headline: shown(&self.headline, HEADLINE_BYTES_MAX),
            gist: gist(&self.headline),
            lines: lines.map(|line| shown(&line.text, LINE_BYTES_MAX)).collect(),
            class: self.class(),
        }
    }

    /// JSON without a field for the message is no sentence. In an access log, a client has chosen its words.
    fn has_word_for_failure(&self) -> bool {
        let text = self.headline.as_bytes();
        let is_denied = || !FAILURE.is_match(&NO_FAILURE.replace_all(text, b" "));
        !text.starts_with(b"{") && FAILURE.is_match(text) && !is_denied()
    }

    /// Text in quotes or angle brackets often comes from a client.
    fn names_limit(&self) -> bool {
        let own_text = || self.headline.split(['"', '\'', '<']).next().unwrap_or_default();
        LIMITS.contains(&self.class()) && class_of(own_text()) == self.class()
    }
}

/// If the cause is near the end of a long headline, the gist begins with its word.
fn gist(headline: &str) -> String {
    let text = &headline[PREFIX.find(headline.as_bytes()).map_or(0, |prefix| prefix.end())..];
    let late = position_of_phrase(text).filter(|at| text.len() > GIST_BYTES_MAX && *at > GIST_BYTES_MAX * 3 / 4);
    let start = late.and_then(|at| text.get(..at)?.rfind([' ', '['])).map_or(0, |space| space + 1);
    shown(text[start..].trim_end_matches([':', '.']), GIST_BYTES_MAX)
}

/// A text of limited length and without control characters. The fields of JSON can bring these back.
pub(crate) fn shown(text: &str, bytes_max: usize) -> String {
    let kept = if text.len() > bytes_max { text.floor_char_boundary(bytes_max - '…'.len_utf8()) } else { text.len() };
    let ellipsis = if kept < text.len() { "…" } else { "" };
    text[..kept].replace(char::is_control, " ") + ellipsis
}
