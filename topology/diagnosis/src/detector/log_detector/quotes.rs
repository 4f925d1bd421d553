//! Keeps the unusual messages of the logs, and chooses those that the reports mention.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use logs::{Explanation, LogMemory, NewMessage, QuotedMessage, have_same_words};
use serde::{Deserialize, Serialize};
use topology::model::fact::{LogNote, MessageKind};
use topology::{ContainerId, Timestamp};

use super::LogReading;
use super::inquiries::AwaitedLog;

/// Maximum number of quotes, each of at most 6 KB, and of those of one workload.
const QUOTES_MAX: usize = 1024;
const PER_WORKLOAD_MAX: usize = 24;

/// A repeated message that has ceased is reported for this time after its beginning.
const REPORTED_FOR: Duration = Duration::from_hours(24);

/// One unusual message of a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quote {
    /// The name of the workload.
    workload: String,
    /// The part without text, which the detector publishes as a fact.
    note: LogNote,
    /// For a repeated message: its first time in the memory of its log.
    repeated_since: Option<jiff::Timestamp>,
    /// The message.
    pub message: QuotedMessage,
}

impl Quote {
    /// Whether a [`QuotedLog`](crate::QuotedLog) with this container and this number means it.
    #[must_use]
    pub fn is_called(&self, container: &str, number: u64) -> bool {
        self.note.container.as_str() == container && self.note.number == number
    }
}

#[derive(Debug, Default)]
pub(super) struct Quotes {
    /// Of two quotes of one kind, the later one is newer or better.
    pub(super) all: Vec<Quote>,
}

impl Quotes {
    /// Adds or updates the best new messages of a memory that has just taken a reading.
    pub(super) fn add_new_messages(&mut self, workload: &str, reading: &LogReading, memory: &LogMemory) {
        let mut messages = Vec::from_iter(memory.new_messages());
        messages.sort_by_key(|it| (!it.goes_on, it.kind, !it.has_replaced_work, Reverse(it.weight), it.since));
        for message in messages.iter().take(LogNote::PER_WORKLOAD_MAX).rev() {
            if let Some(Quote { note, repeated_since, .. }) = self.quote_of(workload, reading, message) {
                *repeated_since = Some(message.since);
                note.count = note.count.max(rounded(message.count));
                note.is_repeated = true;
                note.goes_on = message.goes_on;
            }
        }
    }

    /// Adds the messages that explain a problem, the best first.
    pub(super) fn add_explanations(&mut self, log: &AwaitedLog, container: &ContainerId, all: Vec<Explanation>) {
        for explanation in all.into_iter().rev() {
            let position = self.position_of(&log.workload, &explanation.quote, log.beginning);
            let mut quote = match position {
                Some(position) => self.all.remove(position),
                None => self.new_quote(&log.workload, container, explanation.clone()),
            };
            quote.note.count = quote.note.count.max(rounded(explanation.count));
            quote.note.kind = quote.note.kind.min(explanation.kind);
            self.all.push(quote);
        }
    }

    /// Ends the messages that are not among those that go on.
    pub(super) fn end_ceased(&mut self, lasting: &HashSet<(&str, jiff::Timestamp)>) {
        for quote in self.all.iter_mut().filter(|quote| quote.note.goes_on) {
            quote.note.goes_on = quote.repeated_since.is_some_and(|since| lasting.contains(&(&quote.workload, since)));
        }
    }

    /// The notes for the reports, each with its workload. `beginning_of` gives the beginning of the current problem of a workload.
    pub(super) fn notes(
        &self,
        now: Timestamp,
        beginning_of: impl Fn(&str) -> Option<Timestamp>,
    ) -> Vec<(String, LogNote)> {
        let mut by_workload = BTreeMap::<&str, Vec<_>>::new();
        for Quote { workload, note, .. } in self.all.iter().rev() {
            let is_current = note.goes_on || beginning_of(workload).is_some_and(|beginning| note.since >= beginning);
            if is_current || (note.is_repeated && note.since.seconds_until(now) < REPORTED_FOR.as_secs()) {
                by_workload.entry(workload).or_default().push((is_current, note));
            }
        }
        let best_notes = by_workload.into_iter().flat_map(|(workload, mut notes)| {
            // The banner needs a lasting error, whatever else the log has.
            notes.sort_by_key(|(is_current, note)| (!is_current, !note.is_lasting_error(), note.kind));
            notes.truncate(LogNote::PER_WORKLOAD_MAX);
            notes.into_iter().map(move |(_, note)| (workload.to_owned(), note.clone()))
        });
        best_notes.collect()
    }

    /// The quote of a new message. `None` if it has none yet, and the reading lacks the message.
    fn quote_of(&mut self, workload: &str, reading: &LogReading, message: &NewMessage<'_>) -> Option<&mut Quote> {
        let is_it = |quote: &Quote| quote.workload == workload && quote.repeated_since == Some(message.since);
        if let Some(position) = self.all.iter().position(is_it) {
            return Some(&mut self.all[position]);
        }
        let quote = message.quote(&reading.lines)?;
        if let Some(position) = self.position_of(workload, &quote, message.since.into()) {
            // It can be that of another replica.
            return Some(&mut self.all[position]).filter(|quote| !quote.note.goes_on);
        }
        let explanation = Explanation { quote, kind: message.kind, count: 1, usual_per_hour: message.usual_per_hour };
        let mut quote = self.new_quote(workload, &reading.container, explanation);
        quote.note.since = message.since.into();
        self.all.push(quote);
        self.all.last_mut()
    }

    /// The quote of the same message, if that goes on or has begun since a time.
    fn position_of(&self, workload: &str, message: &QuotedMessage, since: Timestamp) -> Option<usize> {
        self.all.iter().rposition(|quote| {
            quote.workload == workload
                && (quote.note.goes_on || quote.note.since >= since)
                && have_same_words(&quote.message, message)
        })
    }

    /// Also makes room for it.
    fn new_quote(&mut self, workload: &str, container: &ContainerId, explanation: Explanation) -> Quote {
        let Explanation { quote: message, kind, count, usual_per_hour } = explanation;
        let since = Timestamp::from(message.time);
        let number = self.all.iter().map(|quote| quote.note.number + 1).fold(since.0, u64::max);
        self.make_room(workload);
        let note = LogNote {
            container: container.clone(),
            number,
            since,
            kind,
            class: message.class,
            count: rounded(count),
            usual_per_hour,
            is_repeated: false,
            goes_on: false,
        };
        Quote { workload: workload.to_owned(), note, repeated_since: None, message }
    }

    /// A single workload cannot displace the quotes of all others. Errors are kept longest, because ended problems show them.
    fn make_room(&mut self, workload: &str) {
        let is_crowded = self.all.iter().filter(|quote| quote.workload == workload).count() >= PER_WORKLOAD_MAX;
        if !is_crowded && self.all.len() < QUOTES_MAX {
            return;
        }
        let candidates = self.all.iter().enumerate().filter(|(_, quote)| !is_crowded || quote.workload == workload);
        let least = candidates.min_by_key(|(_, Quote { note, .. })| (note.goes_on, note.kind <= MessageKind::Error));
        if let Some((position, _)) = least {
            self.all.remove(position);
        }
    }
}

/// Rounds a count down to 1, 3, 10, 100 and so on.
fn rounded(count: u32) -> u32 {
    match count {
        ..3 => 1,
        3..10 => 3,
        _ => 10_u32.pow(count.ilog10()),
    }
}
