//! Finds the errors that a program keeps logging since a change. Its usual errors and those of its startup do not count.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use topology::model::kind::Kind;

use crate::class::class_of;
use crate::explanation::{FAILURE, REQUEST, quote_of};
use crate::message::{Message, messages};
use crate::rhythm::Rhythm;
use crate::template::Template;
use crate::{Level, Line, QuotedMessage};

/// Maximum number of different errors of a log.
const ERRORS_MAX: usize = 32;

/// An error is no longer usual after this time without it.
pub(crate) const USUAL_FOR: SignedDuration = SignedDuration::from_hours(2);

/// Lines that cover this time show by themselves which errors are usual.
const BASELINE_MIN: SignedDuration = SignedDuration::from_mins(5);

/// The kinds of errors that a program logs while it works, each with the times of its first and its last message. They contain no text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ErrorBaseline(Vec<(Template, Timestamp, Timestamp)>);

impl ErrorBaseline {
    /// Adds those in a reading of its log. `now` is the time of the reading.
    pub fn learn(&mut self, lines: &[Line], now: Timestamp) {
        for (message, template) in errors(&messages(lines)) {
            match self.0.iter_mut().find(|(known, ..)| known.is_similar(&template)) {
                Some((.., last)) => *last = message.time().max(*last),
                None => self.0.push((template, message.time(), message.time())),
            }
        }
        self.0.retain(|(.., last)| now.duration_since(*last) < USUAL_FOR);
        self.0.sort_by_key(|(.., last)| Reverse(*last));
        self.0.truncate(ERRORS_MAX);
    }

    /// Forgets the errors that have turned out to be those of an outage.
    pub fn forget(&mut self, outage: &NewErrors) {
        self.0.retain(|(usual, ..)| !outage.all.iter().any(|error| error.template.is_similar(usual)));
    }

    fn had(&self, template: &Template, before: Timestamp) -> bool {
        self.0.iter().any(|(usual, first, _)| *first < before && usual.is_similar(template))
    }
}

/// The errors that are new since some time, over several readings of a log. The readings can overlap.
#[derive(Debug, Default)]
pub struct NewErrors {
    all: Vec<NewError>,
    read_at: Timestamp,
}

#[derive(Debug)]
struct NewError {
    template: Template,
    quote: QuotedMessage,
    /// The time of the reading that has found it.
    found_at: Timestamp,
    rhythm: Rhythm,
}

impl NewErrors {
    /// Adds the errors since `beginning` that were not usual before it. `now` is the time of the reading.
    pub fn search(&mut self, lines: &[Line], beginning: Timestamp, usual: &ErrorBaseline, now: Timestamp) {
        let (before, since) = lines.split_at(lines.partition_point(|line| line.time < beginning));
        let mut found: Vec<NewError> = Vec::new();
        for (message, template) in errors(&messages(since)) {
            match found.iter_mut().find(|known| known.template.is_similar(&template)) {
                Some(known) => known.note(message.time()),
                None => found.push(NewError::new(message, template, now)),
            }
        }
        if before.first().is_none_or(|first| beginning.duration_since(first.time) < BASELINE_MIN) {
            found.retain(|error| !usual.had(&error.template, beginning));
        }
        // An error of an earlier outage is new again after a long silence.
        for (earlier, template) in errors(&messages(before)) {
            found.retain(|error| {
                !error.template.is_similar(&template)
                    || error.rhythm.is_long_silence(error.quote.time.duration_since(earlier.time()))
            });
        }
        found.retain(|error| !self.all.iter().any(|known| known.template.is_similar(&error.template)));
        self.all.extend(found);
        self.all.sort_by_key(|error| Reverse(error.rhythm.bursts));
        self.all.truncate(ERRORS_MAX);
    }

    /// Whether it has found none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Counts the further messages of the errors that it has found.
    pub fn follow(&mut self, lines: &[Line], now: Timestamp) {
        self.read_at = now;
        for (message, template) in errors(&messages(lines)) {
            if let Some(known) = self.all.iter_mut().find(|known| known.template.is_similar(&template)) {
                known.note(message.time());
            }
        }
    }

    /// The best of the errors that have occurred again since they were found, and have not ceased.
    #[must_use]
    pub fn repeated(&self) -> Option<&QuotedMessage> {
        let goes_on = |NewError { rhythm, found_at, .. }: &&NewError| {
            rhythm.is_repeated()
                && rhythm.last > *found_at
                && !rhythm.is_long_silence(self.read_at.duration_since(rhythm.last))
        };
        self.all.iter().filter(goes_on).map(|error| &error.quote).min_by_key(|quote| quote.class == Kind::Other)
    }
}

impl NewError {
    fn new(message: &Message<'_>, template: Template, found_at: Timestamp) -> Self {
        Self { template, quote: quote_of(message), found_at, rhythm: Rhythm::new(message.time()) }
    }

    fn note(&mut self, time: Timestamp) {
        if time > self.rhythm.last {
            self.rhythm.note(time);
            self.quote.count = self.quote.count.saturating_add(1);
        }
    }
}

fn errors<'a>(messages: &'a [Message<'a>]) -> impl Iterator<Item = (&'a Message<'a>, Template)> {
    messages.iter().filter(|message| !message.is_routine()).filter_map(|message| {
        let headline = message.headline();
        is_error(message, &headline).then(|| (message, Template::of(&headline)))
    })
}

/// Whether a message is about a failure. Many programs log a refused client or a lost connection as a warning, or without a level.
pub(crate) fn is_error(message: &Message<'_>, headline: &str) -> bool {
    match REQUEST.captures(headline.as_bytes()) {
        _ if message.is_routine() => false,
        Some(request) => request["status"].starts_with(b"5"),
        None => {
            message.level >= Some(Level::Error)
                || FAILURE.is_match(headline.as_bytes())
                || class_of(headline) != Kind::Other
        }
    }
}
