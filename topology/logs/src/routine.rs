//! Finds the outages of a server in its log. This is the only evidence if its responses have no status that scope can read.
//!
//! A new error alone proves nothing, because unknown clients cause errors all the time. It must have taken the place of a message that used
//! to be regular. An error about a limit counts without this, but it may concern only one client.

use std::cmp::Reverse;

use jiff::{SignedDuration, Timestamp};
use topology::model::kind::Kind;

use crate::class::class_of;
use crate::explanation::{REQUEST, quote_of};
use crate::message::{Message, messages};
use crate::repetition::{USUAL_FOR, is_error};
use crate::rhythm::{BURST, BURSTS_MIN, Rhythm};
use crate::template::Template;
use crate::{Line, QuotedMessage};

/// Maximum number of templates of a log.
const SERIES_MAX: usize = 128;

/// After a longer pause, the bursts of a message are counted anew.
const PAUSE_MAX: SignedDuration = SignedDuration::from_mins(2);

/// A message is regular after this many bursts, and has ceased after this many of its longest pauses. If it occurs at random times, one
/// pause in 210 is that long. With twenty bursts, it is one in 8,855.
const REGULAR_BURSTS: u32 = 7;
const CEASED_AFTER_PAUSES: i32 = 4;

/// A regular message must also be older than this, or as old as the known lines. Otherwise it can belong to one session or one job.
const REGULAR_FOR: SignedDuration = SignedDuration::from_mins(10);

/// The classes of errors that are about a limit of the server. Some programs log them with the level `info`.
const LIMITS: [Kind; 4] = [Kind::OutOfMemory, Kind::DiskFull, Kind::FilesFull, Kind::TooManyConnections];

/// The messages of one log, over several readings. The readings can overlap.
#[derive(Debug, Default)]
pub struct Routine {
    all: Vec<Series>,
    span: Option<Span>,
    failure: Option<LoggedFailure>,
}

/// An error with which a server fails its clients.
#[derive(Clone, Debug)]
pub struct LoggedFailure {
    /// Its first message, without further lines.
    pub quote: QuotedMessage,
    /// Whether a regular message has ceased with it. Otherwise it is about a limit.
    pub has_replaced_work: bool,
}

/// The times of the first line, of the first reading, and of the last line.
#[derive(Clone, Copy, Debug)]
struct Span {
    began_at: Timestamp,
    followed_since: Timestamp,
    read_until: Timestamp,
}

#[derive(Debug)]
struct Series {
    template: Template,
    rhythm: Rhythm,
    /// The first message of the rhythm, if it is an error.
    error: Option<QuotedMessage>,
    /// The number of recent bursts before this rhythm, without those of outages.
    earlier_bursts: u32,
    /// Whether this rhythm has been an outage.
    was_failure: bool,
    /// The time of the last message of the work that this error has replaced. The link holds until this work has a newer message.
    replaced_work: Option<Timestamp>,
}

impl Routine {
    /// Adds the new lines of a reading at the time `now`.
    pub fn follow(&mut self, lines: &[Line], now: Timestamp) {
        let began_at = lines.first().map_or(now, |line| line.time);
        let mut span = self.span.unwrap_or(Span { began_at, followed_since: now, read_until: Timestamp::MIN });
        let new = &lines[lines.partition_point(|line| line.time <= span.read_until)..];
        span.read_until = new.last().map_or(span.read_until, |line| line.time);
        self.span = Some(span);
        messages(new).iter().for_each(|message| self.note(message));

        let replaced = Vec::from_iter(self.all.iter().map(|series| self.work_replaced_by(series, span, now)));
        let failures = self.all.iter_mut().zip(replaced).filter_map(|(series, replaced_work)| {
            series.replaced_work = replaced_work;
            let failure = series.failure(span, now);
            series.was_failure |= failure.is_some();
            failure
        });
        let order = |it: &LoggedFailure| (!it.has_replaced_work, it.quote.class == Kind::Other, it.quote.time);
        self.failure = failures.min_by_key(order);
    }

    /// The failure at the time of the last reading.
    #[must_use]
    pub fn failure(&self) -> Option<&LoggedFailure> {
        self.failure.as_ref()
    }

    fn note(&mut self, message: &Message<'_>) {
        let quote = QuotedMessage { lines: Vec::new(), ..quote_of(message) };
        // The errors in an access log are usually those of a backend, whose edge shows them better. And each client has its own template there,
        // which ceases when this client leaves.
        if REQUEST.is_match(quote.headline.as_bytes()) {
            return;
        }
        let template = Template::of(&quote.headline);
        let error = (names_limit(&quote) || is_error(message, &quote.headline)).then_some(quote);
        let is_same = |it: &&mut Series| it.error.is_some() == error.is_some() && it.template.is_similar(&template);
        if let Some(series) = self.all.iter_mut().find(is_same) {
            return series.note(message.time(), error);
        }
        if self.all.len() == SERIES_MAX {
            self.all.sort_by_key(|series| Reverse((series.rhythm.is_repeated(), series.rhythm.last)));
            self.all.pop();
        }
        let rhythm = Rhythm::new(message.time());
        self.all.push(Series { template, rhythm, error, earlier_bursts: 0, was_failure: false, replaced_work: None });
    }

    /// The time of the last message of the work whose place an error has taken.
    fn work_replaced_by(&self, error: &Series, span: Span, now: Timestamp) -> Option<Timestamp> {
        // A refused login is the fault of its client.
        error.error.as_ref().filter(|quote| quote.class != Kind::LoginRefused)?;
        let is_new = error.is_new(span) && error.goes_on(now);
        let has_made_way = |work: &Rhythm| {
            let delay = error.rhythm.first.duration_since(work.last);
            is_new && (-BURST..=work.longest_pause.saturating_mul(2)).contains(&delay)
        };
        let ceased = self.all.iter().filter(|work| work.is_regular_work(span) && work.has_ceased(now));
        let mut rhythms = ceased.map(|work| &work.rhythm);
        rhythms.find(|work| error.replaced_work == Some(work.last) || has_made_way(work)).map(|work| work.last)
    }
}

impl Series {
    fn note(&mut self, time: Timestamp, error: Option<QuotedMessage>) {
        let pause = time.duration_since(self.rhythm.last);
        if pause > PAUSE_MAX || self.rhythm.is_long_silence(pause) {
            let is_forgotten = std::mem::take(&mut self.was_failure) || pause >= USUAL_FOR;
            self.earlier_bursts = if is_forgotten { 0 } else { self.earlier_bursts.saturating_add(self.rhythm.bursts) };
            self.rhythm = Rhythm::new(time);
            self.error = error;
        } else if pause.is_positive() {
            self.rhythm.note(time);
            self.error.iter_mut().for_each(|quote| quote.count = quote.count.saturating_add(1));
        }
    }

    fn failure(&self, span: Span, now: Timestamp) -> Option<LoggedFailure> {
        let quote = self.error.as_ref().filter(|_| self.goes_on(now))?;
        let has_replaced_work = self.replaced_work.is_some();
        let is_failure = has_replaced_work || (self.is_new(span) && names_limit(quote));
        is_failure.then(|| LoggedFailure { quote: quote.clone(), has_replaced_work })
    }

    /// An error at the beginning of the lines may always have been there, and one from before the first reading may be over.
    fn is_new(&self, span: Span) -> bool {
        let rhythm = &self.rhythm;
        self.earlier_bursts < BURSTS_MIN
            && rhythm.first.duration_since(span.began_at) > BURST
            && rhythm.last > span.followed_since
    }

    fn goes_on(&self, now: Timestamp) -> bool {
        self.rhythm.is_repeated() && !self.has_ceased(now)
    }

    fn is_regular_work(&self, span: Span) -> bool {
        let Rhythm { first, last, bursts, .. } = self.rhythm;
        self.error.is_none()
            && bursts >= REGULAR_BURSTS
            && (last.duration_since(first) >= REGULAR_FOR || first.duration_since(span.began_at) <= PAUSE_MAX)
    }

    fn has_ceased(&self, now: Timestamp) -> bool {
        now.duration_since(self.rhythm.last) >= self.rhythm.longest_pause.saturating_mul(CEASED_AFTER_PAUSES)
    }
}

/// Text in quotes or angle brackets often comes from a client.
fn names_limit(quote: &QuotedMessage) -> bool {
    let own_text = || quote.headline.split(['"', '\'', '<']).next().unwrap_or_default();
    LIMITS.contains(&quote.class) && class_of(own_text()) == quote.class
}
