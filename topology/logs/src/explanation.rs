//! Finds the messages that explain a problem: the errors that are new since its beginning, or the last words before a crash.

use std::cmp::Reverse;
use std::sync::LazyLock;

use jiff::{SignedDuration, Timestamp};
use regex::bytes::Regex;
use topology::model::kind::Kind;
pub use topology::problem::QuotedMessage;

use crate::class::{class_of, position_of_phrase};
use crate::message::{Message, messages};
use crate::template::Template;
use crate::{Level, Line, pattern};

/// Maximum number of quoted messages, of the lines of each, and of the bytes of a headline, a gist and a line.
const MESSAGES_MAX: usize = 3;
const LINES_MAX: usize = 20;
const HEADLINE_BYTES_MAX: usize = 600;
const GIST_BYTES_MAX: usize = 160;
const LINE_BYTES_MAX: usize = 240;

/// Last words are at most this long before the exit. A program can need some time to shut down.
const LAST_WORDS_WITHIN: SignedDuration = SignedDuration::from_secs(20);

/// Errors this close to the last one belong to the same failure. A program has probably coped with earlier ones.
const FINAL_WITHIN: SignedDuration = SignedDuration::from_secs(2);

/// A runtime can receive the last line after it has noticed the exit.
const OUTPUT_AFTER_EXIT: SignedDuration = SignedDuration::from_millis(100);

/// A message that has occurred before is new again after a silence of at least this time, which is also [`SILENCE_FACTOR`] times its
/// current interval. So the second outage of a day is explained too.
const SILENCE_MIN: SignedDuration = SignedDuration::from_secs(30);
pub(crate) const SILENCE_FACTOR: i32 = 10;

/// A baseline of this length contains the usual errors. That of a busy log is shorter, and proves only that a message is new if it would be
/// there [`EXPECTED_MIN`] times at its current frequency.
const BASELINE_MIN: SignedDuration = SignedDuration::from_secs(20);
const EXPECTED_MIN: usize = 3;

/// The weight that each sign of a cause adds to a message.
const CAUSE_WEIGHT: u8 = 3;

/// Words for a failure, in a line without a level.
pub(crate) static FAILURE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(error|fatal|fail(ed|ure)|cannot|can't|could not|unable to|invalid|denied|refused|not found|required)\b",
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
pub(crate) static REQUEST: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#""(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) [^"]*" (?<status>\d{3})"#));

/// The lines of a log from before and after the beginning of a problem.
#[derive(Clone, Copy, Debug)]
pub struct Excerpt<'a> {
    /// The oldest is first. Lines can be missing in between. They must have no escape sequences and no secrets.
    pub lines: &'a [Line],
    /// Older messages are usual for the program.
    pub beginning: Timestamp,
    /// Whether the lines begin with the first one of the log.
    pub has_start: bool,
    /// When the lines were read.
    pub now: Timestamp,
    /// When the program has last ended by itself with an error, if this belongs to the problem.
    pub crash: Option<Timestamp>,
}

/// All messages with one template.
struct Series<'a> {
    template: Template,
    level: Option<Level>,
    class: Kind,
    last_before: Option<Timestamp>,
    is_new: bool,
    /// Whether it has once followed a sentence such as "checks failed" or "Description:".
    is_announced: bool,
    /// Those since the beginning, with their headlines.
    since: Vec<(&'a Message<'a>, String)>,
}

/// The messages from before the beginning, which show what is usual.
struct Baseline {
    /// The numbers of the messages before and since the beginning.
    before: usize,
    since: usize,
    /// Whether it would also contain a rare message.
    is_long: bool,
    now: Timestamp,
}

/// The messages that explain a problem, the best first. The time is quadratic in the number of lines, so pass only a few thousand.
#[must_use]
pub fn explain(excerpt: Excerpt<'_>) -> Vec<QuotedMessage> {
    let messages = messages(excerpt.lines);
    let mut all = series(&messages, excerpt.beginning);
    let baseline = Baseline::of(&messages, excerpt);
    all.iter_mut().for_each(|series| series.is_new = baseline.lacks(series));
    let last_words = excerpt.crash.map(|exit| last_words(&all, exit)).unwrap_or_default();
    if last_words.is_empty() {
        new_errors(&all, excerpt.now).into_iter().take(MESSAGES_MAX).map(|series| series.quote(0)).collect()
    } else {
        last_words.into_iter().take(MESSAGES_MAX).map(|series| series.quote(series.newest_wording())).collect()
    }
}

/// Groups the messages that can be errors, in the order in which they first occur since the beginning.
fn series<'a>(messages: &'a [Message<'a>], beginning: Timestamp) -> Vec<Series<'a>> {
    let mut all: Vec<Series<'a>> = Vec::new();
    let mut last_is_closing = false;
    for message in messages {
        let headline = message.headline();
        if headline.is_empty() || (message.level < Some(Level::Warning) && REQUEST.is_match(headline.as_bytes())) {
            continue;
        }
        let is_announced = std::mem::replace(&mut last_is_closing, CLOSING.is_match(headline.as_bytes()));
        let template = Template::of(&headline);
        let class = class_of(&headline);
        let is_same = |series: &Series<'_>| {
            (series.level, series.class) == (message.level, class) && series.template.is_similar(&template)
        };
        let position = all.iter().position(is_same).unwrap_or(all.len());
        if position == all.len() {
            all.push(Series {
                template,
                level: message.level,
                class,
                last_before: None,
                is_new: false,
                is_announced: false,
                since: Vec::new(),
            });
        }
        all[position].is_announced |= is_announced && !last_is_closing;
        if message.time() < beginning {
            all[position].last_before = Some(message.time());
        } else {
            all[position].since.push((message, headline));
        }
    }
    all.retain(|series| !series.since.is_empty());
    all.sort_by_key(|series| series.since[0].0.time());
    all
}

/// An error that goes on comes before one that has ceased. The first of equally serious errors is usually the cause of the others.
fn new_errors<'s, 'a>(all: &'s [Series<'a>], now: Timestamp) -> Vec<&'s Series<'a>> {
    let mut errors: Vec<_> = all.iter().filter(|series| series.is_error() && series.is_new).collect();
    errors.sort_by_cached_key(|series| Reverse(series.weight() + (CAUSE_WEIGHT + 1) * u8::from(series.goes_on(now))));
    errors
}

/// The errors just before an exit. Without any, this is the very last message, unless it is a routine one.
fn last_words<'s, 'a>(all: &'s [Series<'a>], exit: Timestamp) -> Vec<&'s Series<'a>> {
    let is_just_before =
        |time: &Timestamp| (-OUTPUT_AFTER_EXIT..=LAST_WORDS_WITHIN).contains(&exit.duration_since(*time));
    let last_time = |series: &Series<'_>| series.since.iter().map(|(message, _)| message.time()).rfind(is_just_before);
    let recent = all.iter().filter(|series| last_time(series).is_some());
    let mut errors: Vec<_> = recent.clone().filter(|series| series.weight() > 0).collect();
    let end = errors.iter().filter_map(|series| last_time(series)).max().unwrap_or(exit);
    errors.sort_by_cached_key(|series| {
        let is_final = last_time(series).is_some_and(|time| end.duration_since(time) <= FINAL_WITHIN);
        Reverse(series.weight() + CAUSE_WEIGHT * u8::from(series.is_new) + u8::from(is_final))
    });
    if errors.iter().any(|series| series.is_error()) {
        return errors;
    }
    let telling = recent.filter(|series| !CLOSING.is_match(series.since[0].1.as_bytes()));
    let last = telling.max_by_key(|series| last_time(series)).filter(|series| series.level.is_none());
    Vec::from_iter(errors.into_iter().find(|series| series.weight() > 1).or(last))
}

impl Baseline {
    fn of(messages: &[Message<'_>], Excerpt { beginning, has_start, now, .. }: Excerpt<'_>) -> Self {
        let before = messages.iter().filter(|message| message.time() < beginning).count();
        let is_long = messages.first().is_some_and(|first| beginning.duration_since(first.time()) >= BASELINE_MIN);
        Self { before, since: messages.len() - before, is_long: is_long || has_start, now }
    }

    fn lacks(&self, series: &Series<'_>) -> bool {
        let count = series.since.len();
        let Some(last_before) = series.last_before else {
            return self.is_long || count * self.before >= EXPECTED_MIN * self.since;
        };
        let first = series.since[0].0.time();
        let interval = self.now.duration_since(first) / i32::try_from(count).unwrap_or(i32::MAX);
        count >= EXPECTED_MIN
            && first.duration_since(last_before) >= SILENCE_MIN.max(interval.saturating_mul(SILENCE_FACTOR))
    }
}

impl Series<'_> {
    fn is_error(&self) -> bool {
        self.level >= Some(Level::Error) || self.has_telling_class()
    }

    /// Whether it has been repeated for longer than it has been silent since.
    fn goes_on(&self, now: Timestamp) -> bool {
        let [(first, _), .., (last, _)] = self.since[..] else { return false };
        last.time().duration_since(first.time()) >= now.duration_since(last.time())
    }

    /// A warning about a missing file or module is usually about an optional one.
    fn has_telling_class(&self) -> bool {
        match (self.level, self.class) {
            (_, Kind::Other) | (Some(Level::Warning), Kind::MissingFile | Kind::MissingModule) => false,
            (level, _) => level.is_none_or(|level| level >= Level::Warning),
        }
    }

    /// The score for the ranking: 0 for a routine message, and highest for an error that names a cause.
    fn weight(&self) -> u8 {
        let (message, headline) = &self.since[0];
        let is_closing = CLOSING.is_match(headline.as_bytes());
        let is_exception = message.has_trace && self.level >= Some(Level::Error) && !is_closing;
        let names_cause = self.has_telling_class() || is_exception;
        let names_failure = names_cause || FAILURE.is_match(headline.as_bytes());
        let seriousness = match self.level {
            Some(Level::Fatal) if !names_cause => 6,
            Some(Level::Error | Level::Fatal) => 4,
            None if names_failure || self.is_announced => 3,
            Some(Level::Warning) if names_failure => 2,
            _ => return 0,
        };
        if names_cause {
            seriousness + CAUSE_WEIGHT
        } else if is_closing {
            1
        } else {
            seriousness
        }
    }

    /// The position of the first message with the same words as the last one. A repair can turn one mistake into a similar one.
    fn newest_wording(&self) -> usize {
        let mut wordings = self.since.iter().map(|(_, headline)| Template::of(headline));
        let newest = wordings.clone().next_back();
        wordings.position(|wording| Some(wording) == newest).unwrap_or(0)
    }

    fn quote(&self, position: usize) -> QuotedMessage {
        let count = self.since.len().try_into().unwrap_or(u32::MAX);
        QuotedMessage { count, ..quote_of(self.since[position].0) }
    }
}

/// The message in the output of a health check that names a cause, or else its last one. `None` if the output is empty.
#[must_use]
pub fn quote_of_health_check(output: &[Line]) -> Option<QuotedMessage> {
    let messages = messages(output);
    let quotes = messages.iter().map(quote_of).filter(|quote| !quote.headline.is_empty());
    let best = quotes.max_by_key(|quote| quote.class != Kind::Other)?;
    Some(QuotedMessage { headline: shown(&format!("health check: {}", best.headline), HEADLINE_BYTES_MAX), ..best })
}

/// The last message of a log, although it need not be an error. Its count is 0.
#[must_use]
pub fn quote_of_last_message(lines: &[Line]) -> Option<QuotedMessage> {
    let last = messages(lines).iter().rev().map(quote_of).find(|quote| !quote.headline.is_empty())?;
    Some(QuotedMessage { count: 0, ..last })
}

pub(crate) fn quote_of(message: &Message<'_>) -> QuotedMessage {
    let headline = message.headline();
    let lines = message.lines.iter().filter(|_| message.lines.len() > 1).take(LINES_MAX);
    QuotedMessage {
        time: message.time(),
        headline: shown(&headline, HEADLINE_BYTES_MAX),
        gist: gist(&headline),
        lines: lines.map(|line| shown(&line.text, LINE_BYTES_MAX)).collect(),
        count: 1,
        class: class_of(&headline),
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
fn shown(text: &str, bytes_max: usize) -> String {
    let kept = if text.len() > bytes_max { text.floor_char_boundary(bytes_max - '…'.len_utf8()) } else { text.len() };
    let ellipsis = if kept < text.len() { "…" } else { "" };
    text[..kept].replace(char::is_control, " ") + ellipsis
}
