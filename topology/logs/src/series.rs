//! The messages of a log with one template: how frequent they usually are, and whether they are much more frequent now.
//!
//! A *run* is a row of bursts in which the message is more frequent than usual. For a rare message, each occurrence begins or continues
//! a run. Most runs are chance, and end as part of the usual rate. A run is *new* once chance hardly explains it.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use topology::model::fact::MessageKind;
use topology::model::kind::Kind;

use crate::Level;
use crate::entry::Entry;
use crate::rhythm::{BURST, Rhythm};
use crate::template::Template;

/// A burst counts for a run if it has this many times the usual number of messages.
const FREQUENT_FACTOR: f64 = 5.0;

/// A run ends if its bursts are less than this many times as frequent as usual.
const RUN_FACTOR: f64 = 3.0;

/// A message that was never seen is taken to have had this many bursts, as in Jeffreys' prior for a Poisson rate.
const UNSEEN_BURSTS: f64 = 0.5;

/// A run is new with this number of bursts and this [surprise](Run::surprise). Chance does that less than once in 3,000 runs.
pub(crate) const BURSTS_MIN: u32 = 3;
const SURPRISE_MIN: f64 = 8.0;

/// After this time a new message has become a usual one, unless it has replaced the work of its program.
const NEW_FOR: SignedDuration = SignedDuration::from_hours(24);

/// The time of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Time {
    pub(crate) real: Timestamp,
    /// By a clock that stands still while lines are missing. Rhythms use this one.
    pub(crate) observed: Timestamp,
    /// The observed time since the memory began.
    pub(crate) baseline: SignedDuration,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Series {
    pub(crate) template: Template,
    level: Option<Level>,
    pub(crate) kind: MessageKind,
    pub(crate) class: Kind,
    /// See [`Entry::weight`].
    pub(crate) weight: u8,
    /// The real time of its first message.
    pub(crate) first_seen: Timestamp,
    /// That of all its messages, also the usual ones.
    pub(crate) rhythm: Rhythm,
    /// The numbers of its messages and of the bursts of its runs, without the last run.
    usual_messages: u32,
    usual_bursts: u32,
    /// The number of messages in the last burst of `rhythm`.
    in_burst: u32,
    /// The last run, which can be over.
    pub(crate) run: Option<Run>,
    /// The time of the last message of the work that this error has replaced. The link holds until this work has a newer message.
    pub(crate) replaced_work: Option<Timestamp>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Run {
    /// The real time of its first message.
    pub(crate) since: Timestamp,
    pub(crate) rhythm: Rhythm,
    pub(crate) messages: u32,
    /// The rates at its beginning, per second.
    pub(crate) usual_messages: f64,
    usual_bursts: f64,
    /// The time that these rates cover. They say nothing about a longer run.
    baseline: SignedDuration,
    pub(crate) is_new: bool,
    /// Whether it has replaced the work of its program. An outage does not make its error usual.
    pub(crate) was_outage: bool,
}

impl Series {
    pub(crate) fn new(entry: &Entry<'_>, time: Time) -> Self {
        Self {
            template: entry.template.clone(),
            level: entry.message.level,
            kind: entry.kind(),
            class: entry.class(),
            weight: entry.weight(),
            first_seen: time.real,
            rhythm: Rhythm::new(time.observed),
            usual_messages: 0,
            usual_bursts: 0,
            in_burst: 0,
            run: None,
            replaced_work: None,
        }
    }

    /// Errors with similar words can have different causes, so their class counts too. And one word can tell a failure from a success.
    pub(crate) fn has(&self, entry: &Entry<'_>) -> bool {
        self.level == entry.message.level
            && self.template.is_similar(&entry.template)
            && (entry.message.is_routine() || (self.class == entry.class() && self.kind == entry.kind()))
    }

    pub(crate) fn note(&mut self, time: Time) {
        self.count_in_burst(time.observed);
        if self.run.as_ref().is_some_and(|run| run.is_over(time.observed)) {
            self.end_run();
        }
        let usual_messages = match &self.run {
            Some(run) => run.usual_messages,
            None => rate(self.usual_messages.into(), time.baseline),
        };
        let is_frequent = f64::from(self.in_burst) > FREQUENT_FACTOR * usual_messages * BURST.as_secs_f64();
        match &mut self.run {
            Some(run) => run.note(time.observed, is_frequent),
            None if is_frequent => {
                self.run = Some(Run {
                    since: time.real,
                    rhythm: Rhythm::new(time.observed),
                    messages: 1,
                    usual_messages,
                    usual_bursts: rate(upper_estimate(self.usual_bursts), time.baseline),
                    baseline: time.baseline,
                    is_new: false,
                    was_outage: false,
                });
            }
            None => self.usual_messages = self.usual_messages.saturating_add(1),
        }
    }

    /// Makes its last run a part of what is usual.
    pub(crate) fn end_run(&mut self) {
        if let Some(run) = self.run.take().filter(|run| !run.was_outage) {
            self.usual_messages = self.usual_messages.saturating_add(run.messages);
            self.usual_bursts = self.usual_bursts.saturating_add(run.rhythm.bursts);
        }
    }

    /// Lets its past count half.
    pub(crate) fn halve(&mut self) {
        self.usual_messages /= 2;
        self.usual_bursts /= 2;
    }

    fn count_in_burst(&mut self, time: Timestamp) {
        let bursts = self.rhythm.bursts;
        if self.rhythm.is_over(time) {
            self.rhythm = Rhythm::new(time);
            self.in_burst = 0;
        }
        self.rhythm.note(time);
        self.in_burst = if self.rhythm.bursts == bursts { self.in_burst.saturating_add(1) } else { 1 };
    }
}

impl Run {
    /// How unlikely its bursts are at their usual rate: minus the logarithm of the Chernoff bound for a Poisson process.
    pub(crate) fn surprise(&self) -> f64 {
        let further = f64::from(self.rhythm.bursts - 1);
        let expected = self.usual_bursts * self.rhythm.length().as_secs_f64();
        if further > expected { further * (further / expected).ln() - further + expected } else { 0.0 }
    }

    /// Whether the message usually occurs within this time. Otherwise its usual occurrences would continue a run for ever.
    fn is_usual_pause(&self, pause: SignedDuration) -> bool {
        self.usual_bursts * pause.as_secs_f64() >= 1.0
    }

    fn note(&mut self, time: Timestamp, is_frequent: bool) {
        self.messages = self.messages.saturating_add(1);
        if is_frequent {
            self.rhythm.note(time);
            self.is_new |= self.rhythm.bursts >= BURSTS_MIN && self.surprise() >= SURPRISE_MIN;
        }
    }

    /// Whether a message at this time is no part of it.
    fn is_over(&self, time: Timestamp) -> bool {
        let length = time.duration_since(self.rhythm.first);
        let is_usual = if self.is_new || self.was_outage {
            (length > NEW_FOR || self.is_usual_pause(time.duration_since(self.rhythm.last))) && !self.was_outage
        } else {
            let is_rare = f64::from(self.rhythm.bursts) < RUN_FACTOR * self.usual_bursts * length.as_secs_f64();
            length >= BURST && (is_rare || length > self.baseline)
        };
        is_usual || self.rhythm.is_over(time)
    }
}

/// A small count can be low by chance, so this adds its standard deviation.
fn upper_estimate(count: u32) -> f64 {
    f64::from(count) + f64::from(count).sqrt() + UNSEEN_BURSTS
}

fn rate(count: f64, time: SignedDuration) -> f64 {
    count / time.max(BURST).as_secs_f64()
}
