//! Remembers which messages are usual in a log, and finds those that are new or much more frequent.
//!
//! A new error alone proves no outage, because unknown clients cause errors all the time. So the memory also notices when one takes the
//! place of a message that used to be regular, such as "job done".

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use topology::model::fact::MessageKind;
use topology::model::kind::Kind;

use crate::entry::{Entry, entries};
use crate::message::messages;
use crate::rhythm::{BURST, Rhythm};
use crate::series::{BURSTS_MIN, Run, Series, Time};
use crate::{Line, QuotedMessage};

/// Maximum number of templates. Then the one that matters least is forgotten.
const SERIES_MAX: usize = 128;

/// The newest templates are not forgotten. Otherwise two new errors would displace each other from a full memory.
const NEWCOMERS: usize = 16;

/// The past is halved when it reaches twice this length.
const PAST_KEPT: SignedDuration = SignedDuration::from_hours(24);

/// A message is regular work after this many bursts.
const REGULAR_BURSTS: u32 = 7;

/// Regular work must also be older than this, or as old as the memory. Otherwise it can belong to one session or one job.
const REGULAR_FOR: SignedDuration = SignedDuration::from_mins(10);

/// While a problem is known, this [surprise](Run::surprise) is enough: chance causes it once in 20 runs.
const SURPRISE_IN_PROBLEM: f64 = 3.0;

/// A message is also unusual if it returns after a long pause, and then occurs this often.
const RETURNED_MIN: u32 = 10;

/// A shorter time before a problem shows only the frequent messages of a log.
const BASELINE_MIN: SignedDuration = SignedDuration::from_secs(20);

/// The baseline of one replica's log: its message templates and their rates. It stores hashes of words, and no text.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LogMemory {
    /// The newest template is last.
    all: Vec<Series>,
    /// `None` before the first reading.
    coverage: Option<Coverage>,
}

/// The part of a log that has been read.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Coverage {
    /// The real time of the first line. `None` if that was the first one of the log.
    first_line: Option<Timestamp>,
    /// The real times of the last line, and of the last reading.
    last_line: Timestamp,
    read_at: Timestamp,
    /// Whether the next reading is of another container.
    is_interrupted: bool,
    /// The length of all gaps. See [`Time::observed`].
    skipped: SignedDuration,
    /// The observed times of its beginning, of the first reading, and of the end of the last gap.
    began_at: Timestamp,
    first_read_at: Timestamp,
    resumed_at: Timestamp,
}

/// A message that is new or much more frequent, and has been repeated too often for chance.
#[derive(Clone, Copy, Debug)]
pub struct NewMessage<'a> {
    series: &'a Series,
    /// The time of its first occurrence.
    pub since: Timestamp,
    /// Whether it is an error, a warning or something else.
    pub kind: MessageKind,
    /// How likely it is to name a cause, from 0 to 9.
    pub weight: u8,
    /// The number of its occurrences in the lines that were read.
    pub count: u32,
    /// The number of its occurrences in an hour before.
    pub usual_per_hour: u32,
    /// Whether it had not ceased at the last reading.
    pub goes_on: bool,
    /// Whether a regular message has ceased with it, and has not returned.
    pub has_replaced_work: bool,
}

impl LogMemory {
    /// Adds a reading from the time `now`. Readings can overlap. `is_complete` says that no line is missing before `lines`.
    pub fn follow(&mut self, lines: &[Line], is_complete: bool, now: Timestamp) {
        let coverage = self.coverage.get_or_insert_with(|| Coverage::new(lines, is_complete, now));
        let new = coverage.take(lines, is_complete, now);
        if coverage.forget_old_past() {
            self.all.iter_mut().for_each(Series::halve);
        }
        let coverage = *coverage;
        for entry in entries(&messages(new)) {
            self.note(&entry, coverage.time_of(entry.message.time()));
        }
        for position in 0..self.all.len() {
            let replaced_work = self.work_replaced_by(&self.all[position], &coverage);
            let series = &mut self.all[position];
            series.replaced_work = replaced_work;
            series.run.iter_mut().for_each(|run| run.was_outage |= replaced_work.is_some());
        }
    }

    /// Continues with the log of the container that has replaced the last one.
    pub fn hand_over(&mut self) {
        self.coverage.iter_mut().for_each(|coverage| coverage.is_interrupted = true);
    }

    /// A memory for a further replica. It has the same usual messages, and no new ones.
    #[must_use]
    pub fn for_other_replica(&self) -> Self {
        let mut other = self.clone();
        for series in &mut other.all {
            // The new replica must notice the same error again.
            series.run.take_if(|run| run.is_new);
            series.end_run();
        }
        other.hand_over();
        other
    }

    /// Whether it has had no reading yet.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.coverage.is_none()
    }

    /// The time of the last line that it knows. The next reading can begin there.
    #[must_use]
    pub fn last_line(&self) -> Option<Timestamp> {
        self.coverage.map(|coverage| coverage.last_line).filter(|time| *time > Timestamp::UNIX_EPOCH)
    }

    /// Whether an error is more frequent than usual, so that the next readings decide whether it is new or over.
    #[must_use]
    pub fn has_open_error(&self) -> bool {
        let Some(coverage) = &self.coverage else { return false };
        let errors = self.all.iter().filter(|series| series.kind == MessageKind::Error);
        errors.filter_map(|series| series.run.as_ref()).any(|run| run.rhythm.bursts > 1 && coverage.sees_going_on(run))
    }

    /// The messages that are new, or were so in their last run.
    pub fn new_messages(&self) -> impl Iterator<Item = NewMessage<'_>> {
        self.all.iter().filter_map(|series| {
            let is_repeated_outage = |run: &Run| run.was_outage && run.rhythm.bursts >= BURSTS_MIN;
            let run = series.run.as_ref().filter(|run| run.is_new || is_repeated_outage(run))?;
            Some(NewMessage {
                series,
                since: run.since,
                kind: series.kind,
                weight: series.weight,
                count: run.messages,
                usual_per_hour: per_hour(run),
                goes_on: self.coverage?.sees_going_on(run),
                has_replaced_work: series.replaced_work.is_some(),
            })
        })
    }

    /// The usual number in an hour of a message that has occurred `count` times since the beginning of a problem. `None` if that is
    /// nothing unusual, or if the time before is unknown.
    pub(crate) fn unusual(&self, entry: &Entry<'_>, count: u32, beginning: Timestamp) -> Option<u32> {
        match self.all.iter().find(|series| series.has(entry)).filter(|series| series.first_seen < beginning) {
            Some(series) => {
                let coverage = self.coverage?;
                let is_rare = |run: &Run| run.is_new || run.was_outage || run.surprise() >= SURPRISE_IN_PROBLEM;
                let run = series.run.as_ref().filter(|run| run.since >= beginning && is_rare(run));
                // An earlier outage can fill most of a short past.
                let has_returned = series.rhythm.first >= coverage.observed(beginning) && count >= RETURNED_MIN;
                (run.is_some() || has_returned).then(|| series.run.as_ref().map_or(0, per_hour))
            }
            None => {
                let needed = if count >= BURSTS_MIN { SignedDuration::ZERO } else { BASELINE_MIN };
                self.coverage?.first_line.is_none_or(|first| beginning.duration_since(first) > needed).then_some(0)
            }
        }
    }

    fn note(&mut self, entry: &Entry<'_>, time: Time) {
        if let Some(series) = self.all.iter_mut().find(|series| series.has(entry)) {
            return series.note(time);
        }
        let established = self.all.iter().enumerate().take(SERIES_MAX - NEWCOMERS);
        if self.all.len() >= SERIES_MAX
            && let Some((position, _)) = established.min_by_key(|(_, series)| importance(series))
        {
            self.all.remove(position);
        }
        let mut series = Series::new(entry, time);
        series.note(time);
        self.all.push(series);
    }

    /// The time of the last message of the work whose place an error has taken.
    fn work_replaced_by(&self, error: &Series, coverage: &Coverage) -> Option<Timestamp> {
        // A refused login is the fault of its client.
        if error.kind != MessageKind::Error || error.class == Kind::LoginRefused {
            return None;
        }
        let mut regular = self.all.iter().filter(|work| is_regular_work(work, coverage)).map(|work| &work.rhythm);
        if regular.clone().any(|work| error.replaced_work == Some(work.last)) {
            return error.replaced_work;
        }
        let run = error.run.as_ref().filter(|run| run.is_new && coverage.sees_going_on(run))?;
        let has_made_way = |work: &&Rhythm| {
            let silence = coverage.now().duration_since(work.last.max(coverage.resumed_at));
            let delay = run.rhythm.first.duration_since(work.last);
            work.has_ceased_after(silence) && (-BURST..=work.longest_pause.saturating_mul(2)).contains(&delay)
        };
        regular.find(has_made_way).map(|work| work.last)
    }
}

impl NewMessage<'_> {
    /// Its first occurrence in some lines of its log.
    #[must_use]
    pub fn quote(&self, lines: &[Line]) -> Option<QuotedMessage> {
        let messages = messages(lines);
        let first = entries(&messages).find(|entry| entry.message.time() >= self.since && self.series.has(entry))?;
        Some(first.quote())
    }
}

impl Coverage {
    fn new(lines: &[Line], is_complete: bool, now: Timestamp) -> Self {
        let began_at = lines.first().map_or(now, |line| line.time);
        Self {
            first_line: (!is_complete).then_some(began_at),
            last_line: Timestamp::UNIX_EPOCH,
            read_at: began_at,
            is_interrupted: false,
            skipped: SignedDuration::ZERO,
            began_at,
            first_read_at: now,
            resumed_at: began_at,
        }
    }

    /// Returns the lines that it has not covered before.
    fn take<'a>(&mut self, lines: &'a [Line], is_complete: bool, now: Timestamp) -> &'a [Line] {
        // Somebody has set the clock back.
        if self.read_at.duration_since(now) > BURST {
            self.skipped -= self.read_at.duration_since(now);
            (self.last_line, self.read_at) = (now, now);
        }
        let new = &lines[lines.partition_point(|line| line.time <= self.last_line)..];
        let has_gap = std::mem::take(&mut self.is_interrupted) || (!is_complete && new.len() == lines.len());
        if has_gap {
            let end = new.first().map_or(now, |line| line.time);
            self.skipped += (end.duration_since(self.read_at) - BURST).max(SignedDuration::ZERO);
            self.resumed_at = self.observed(end);
        }
        self.last_line = new.last().map_or(self.last_line, |line| line.time);
        self.read_at = self.read_at.max(now).max(self.last_line);
        new
    }

    /// Returns whether the past was too long, and now counts half.
    fn forget_old_past(&mut self) -> bool {
        let is_too_long = self.now().duration_since(self.began_at) > 2 * PAST_KEPT;
        if is_too_long {
            self.began_at = self.now().saturating_sub(PAST_KEPT).unwrap_or(self.began_at);
        }
        is_too_long
    }

    /// A run from before the first reading may be over, whatever its pauses were.
    fn sees_going_on(&self, run: &Run) -> bool {
        let silence = self.now().duration_since(run.rhythm.last);
        let has_ceased = run.rhythm.is_over(self.now()) || run.rhythm.has_ceased_after(silence);
        run.rhythm.last > self.first_read_at && !has_ceased
    }

    fn time_of(&self, real: Timestamp) -> Time {
        let observed = self.observed(real);
        Time { real, observed, baseline: observed.duration_since(self.began_at) }
    }

    /// The observed time of the last reading.
    fn now(&self) -> Timestamp {
        self.observed(self.read_at)
    }

    fn observed(&self, real: Timestamp) -> Timestamp {
        real.saturating_sub(self.skipped).unwrap_or(real)
    }
}

fn is_regular_work(series: &Series, coverage: &Coverage) -> bool {
    let rhythm = &series.rhythm;
    let was_always_there = !Rhythm::new(coverage.began_at).is_over(rhythm.first);
    series.kind != MessageKind::Error
        && rhythm.bursts >= REGULAR_BURSTS
        && (rhythm.length() >= REGULAR_FOR || was_always_there)
}

/// Lines with random words make a template each, and must not displace the errors and the regular messages.
fn importance(series: &Series) -> impl Ord + use<> {
    (series.rhythm.bursts > 1, series.kind == MessageKind::Error, series.rhythm.last)
}

fn per_hour(run: &Run) -> u32 {
    (3600.0 * run.usual_messages).ceil() as u32
}
