//! Finds the messages that explain a problem: those that are unusual since its beginning, or the last words before a crash.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};
use topology::model::fact::MessageKind;
use topology::model::kind::Kind;

use crate::entry::{CAUSE_WEIGHT, Entry, HEADLINE_BYTES_MAX, entries, shown};
use crate::message::{Message, messages};
use crate::template::Template;
use crate::{Level, Line, LogMemory, QuotedMessage};

/// Maximum number of messages that explain one log.
const MESSAGES_MAX: usize = 3;

/// Last words are at most this long before the exit. A program can need some time to shut down.
const LAST_WORDS_WITHIN: SignedDuration = SignedDuration::from_secs(20);

/// Errors this close to the last one belong to the same failure. A program has probably coped with earlier ones.
const FINAL_WITHIN: SignedDuration = SignedDuration::from_secs(2);

/// A runtime can receive the last line after it has noticed the exit.
const OUTPUT_AFTER_EXIT: SignedDuration = SignedDuration::from_millis(100);

/// Some lines of a log during a problem.
#[derive(Clone, Copy, Debug)]
pub struct Excerpt<'a> {
    /// The oldest is first. Lines can be missing in between. They must have no escape sequences and no secrets.
    pub lines: &'a [Line],
    /// Older messages have nothing to do with the problem.
    pub beginning: Timestamp,
    /// When the lines were read.
    pub now: Timestamp,
    /// When the program has last ended by itself with an error, if this belongs to the problem.
    pub crash: Option<Timestamp>,
}

/// A message that may explain a problem.
#[derive(Clone, Debug)]
pub struct Explanation {
    /// Its first occurrence since the beginning.
    pub quote: QuotedMessage,
    /// Why it matters.
    pub kind: MessageKind,
    /// The number of similar messages since the beginning.
    pub count: u32,
    /// Their number in an hour before.
    pub usual_per_hour: u32,
}

/// The messages with one template since the beginning.
struct Group<'a> {
    entries: Vec<Entry<'a>>,
    /// See [`LogMemory::unusual`].
    usual_per_hour: Option<u32>,
    /// Whether it has once followed a sentence such as "checks failed" or "Description:".
    is_announced: bool,
}

/// The messages that explain a problem, the best first. `memory` is that of the workload. The time is quadratic in the number of lines,
/// so pass only a few thousand.
#[must_use]
pub fn explain(excerpt: Excerpt<'_>, memory: &LogMemory) -> Vec<Explanation> {
    let messages = messages(excerpt.lines);
    let mut all = groups(&messages, excerpt.beginning);
    for group in &mut all {
        group.usual_per_hour = memory.unusual(group.first(), group.count(), excerpt.beginning);
    }
    let last_words = excerpt.crash.map_or_default(|exit| last_words(&all, exit));
    if last_words.is_empty() {
        let best = unusual(&all, excerpt.now).into_iter().take(MESSAGES_MAX);
        best.map(|group| group.explanation(group.first(), group.first().kind())).collect()
    } else {
        let best = last_words.into_iter().take(MESSAGES_MAX);
        best.map(|group| group.explanation(group.newest_wording(), MessageKind::LastWords)).collect()
    }
}

/// In the order in which they first occur.
fn groups<'a>(messages: &'a [Message<'a>], beginning: Timestamp) -> Vec<Group<'a>> {
    let mut all: Vec<Group<'a>> = Vec::new();
    let mut last_is_closing = false;
    for entry in entries(&messages[messages.partition_point(|message| message.time() < beginning)..]) {
        let is_announced = std::mem::replace(&mut last_is_closing, entry.is_closing()) && !last_is_closing;
        match all.iter_mut().find(|group| group.has(&entry)) {
            Some(group) => {
                group.entries.push(entry);
                group.is_announced |= is_announced;
            }
            None => all.push(Group { entries: vec![entry], usual_per_hour: None, is_announced }),
        }
    }
    all
}

/// Errors come first, and one that goes on comes before one that has ceased. The first of equal ones is usually the cause of the others.
fn unusual<'g, 'a>(all: &'g [Group<'a>], now: Timestamp) -> Vec<&'g Group<'a>> {
    let mut unusual = Vec::from_iter(all.iter().filter(|group| group.usual_per_hour.is_some()));
    unusual.sort_by_cached_key(|group| {
        let kind = group.first().kind();
        (kind, Reverse(kind == MessageKind::Error && group.goes_on(now)), Reverse(group.first().weight()))
    });
    unusual
}

/// The errors just before an exit. Without any, this is the very last message, unless it is a routine one.
fn last_words<'g, 'a>(all: &'g [Group<'a>], exit: Timestamp) -> Vec<&'g Group<'a>> {
    let is_just_before =
        |time: &Timestamp| (-OUTPUT_AFTER_EXIT..=LAST_WORDS_WITHIN).contains(&exit.duration_since(*time));
    let last_time = |group: &Group<'_>| group.entries.iter().map(|entry| entry.message.time()).rfind(is_just_before);
    let recent = all.iter().filter(|group| last_time(group).is_some());
    let mut errors = Vec::from_iter(recent.clone().filter(|group| group.weight() > 0));
    let end = errors.iter().filter_map(|group| last_time(group)).max().unwrap_or(exit);
    errors.sort_by_cached_key(|group| {
        let is_final = last_time(group).is_some_and(|time| end.duration_since(time) <= FINAL_WITHIN);
        Reverse(group.weight() + CAUSE_WEIGHT * u8::from(group.usual_per_hour.is_some()) + u8::from(is_final))
    });
    let is_error = |entry: &Entry<'_>| entry.message.level >= Some(Level::Error) || entry.has_telling_class();
    if errors.iter().any(|group| is_error(group.first())) {
        return errors;
    }
    let telling = recent.filter(|group| !group.first().is_closing());
    let last = telling.max_by_key(|group| last_time(group)).filter(|group| group.first().message.level.is_none());
    Vec::from_iter(errors.into_iter().find(|group| group.weight() > 1).or(last))
}

impl<'a> Group<'a> {
    fn first(&self) -> &Entry<'a> {
        &self.entries[0]
    }

    fn count(&self) -> u32 {
        self.entries.len().try_into().unwrap_or(u32::MAX)
    }

    fn has(&self, entry: &Entry<'_>) -> bool {
        let first = self.first();
        first.message.level == entry.message.level
            && first.template.is_similar(&entry.template)
            && first.class() == entry.class()
    }

    /// A line without a level that a failure announces is as good as one that names it.
    fn weight(&self) -> u8 {
        let is_announced = self.is_announced && self.first().message.level.is_none();
        self.first().weight().max(if is_announced { CAUSE_WEIGHT } else { 0 })
    }

    /// Whether it has been repeated for longer than it has been silent since.
    fn goes_on(&self, now: Timestamp) -> bool {
        let [first, .., last] = &self.entries[..] else { return false };
        last.message.time().duration_since(first.message.time()) >= now.duration_since(last.message.time())
    }

    /// The first message with the same words as the last one. A repair can turn one mistake into a similar one.
    fn newest_wording(&self) -> &Entry<'a> {
        let newest = self.entries.last().map(|entry| &entry.template);
        self.entries.iter().find(|entry| Some(&entry.template) == newest).unwrap_or(self.first())
    }

    fn explanation(&self, entry: &Entry<'_>, kind: MessageKind) -> Explanation {
        let usual_per_hour = self.usual_per_hour.unwrap_or_default();
        Explanation { quote: entry.quote(), kind, count: self.count(), usual_per_hour }
    }
}

impl Explanation {
    /// The message in the output of a health check that names a cause, or else its last one. `None` if the output is empty.
    #[must_use]
    pub fn of_health_check(output: &[Line]) -> Option<Self> {
        let best = entries(&messages(output)).max_by_key(|entry| entry.class() != Kind::Other)?.quote();
        let headline = shown(&format!("health check: {}", best.headline), HEADLINE_BYTES_MAX);
        Some(Self::single(QuotedMessage { headline, ..best }, MessageKind::HealthCheck))
    }

    /// The last message of a log, although it need not be an error.
    #[must_use]
    pub fn of_last_message(lines: &[Line]) -> Option<Self> {
        Some(Self::single(entries(&messages(lines)).last()?.quote(), MessageKind::LastLine))
    }

    fn single(quote: QuotedMessage, kind: MessageKind) -> Self {
        Self { quote, kind, count: 1, usual_per_hour: 0 }
    }
}

/// Whether two messages differ only in their values, such as times and IDs.
#[must_use]
pub fn have_same_words(one: &QuotedMessage, other: &QuotedMessage) -> bool {
    Template::of(&one.headline) == Template::of(&other.headline)
}
