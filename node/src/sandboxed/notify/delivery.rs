//! Sends the messages about outages to one target, and repeats them with a backoff.

use std::time::{Duration, Instant};

use diagnosis::{Severity, Tracker};
use limits::{Backoff, Rate, TokenBucket};
use probe::SourceId;
use probe::schedule::ClockReading;
use topology::model::fact::LastMessage;
use tracing::{info, warn};

use super::announcements::{Announcement, Announcements, Message, Occasion};
use super::{INTERVAL, Sender};
use crate::shared::config::NotifyTarget;

/// Longest delay after a failure.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// A target gets eight messages at once, and then one every ten seconds.
const RATE: Rate = Rate::per_second(1, 8 * TOKENS_PER_MESSAGE);
const TOKENS_PER_MESSAGE: u64 = 10;

/// More problems than this are sent as one message.
const SINGLE_MAX: usize = 3;

/// The notifications of one target, and the state of its retries.
pub(crate) struct Delivery {
    source: SourceId,
    pub(super) announcements: Announcements,
    backoff: Backoff,
    budget: TokenBucket,
    /// The time 0 of the budget.
    first_sent_at: Option<Instant>,
    /// Why the last attempt has failed.
    pub(crate) failure: Option<String>,
    /// It ignores the messages that only repeat something.
    pub(super) last_message: Option<LastMessage>,
}

impl Delivery {
    /// Less severe problems than `least` cause no messages.
    pub(crate) fn new(target: &NotifyTarget, least: Severity) -> Self {
        let source = SourceId::Notify(target.id(least));
        let announcements = Announcements::new(least, target.needs_refresh());
        Self {
            source,
            announcements,
            backoff: Backoff::new(INTERVAL, RETRY_MAX),
            budget: TokenBucket::default(),
            first_sent_at: None,
            failure: None,
            last_message: None,
        }
    }

    /// Call this after each round of the tracker.
    pub(crate) fn follow(&mut self, now: ClockReading, tracker: &Tracker) {
        self.announcements.follow(now, tracker);
    }

    /// Whether no outage is open, and no message is missing.
    pub(crate) fn is_idle(&self) -> bool {
        self.announcements.all.is_empty()
    }

    pub(crate) fn saved(&self) -> Vec<Announcement> {
        self.announcements.all.clone()
    }

    pub(crate) fn restore(&mut self, saved: Vec<Announcement>) {
        self.announcements.restore(saved);
    }

    /// Sends messages until the round that began at `now` is over.
    pub(crate) async fn send_due(
        &mut self,
        target: &NotifyTarget,
        sender: Sender<'_>,
        now: ClockReading,
        is_sender: bool,
    ) {
        while now.clock.elapsed() < INTERVAL
            && let Some(message) = self.next_message(now.clock, is_sender)
        {
            let (result, source) = (Box::pin(target.send(&message, sender, now.at)).await, self.source);
            match &result {
                Ok(()) if message.occasion == Occasion::Refresh => {}
                Ok(()) => {
                    info!(%source, subject = ?message.subject, ended = message.problem.until.is_some(), "notified");
                }
                Err(reason) if self.failure.as_ref() == Some(reason) => {}
                Err(reason) => warn!(%source, reason, "cannot send a notification"),
            }
            let error = result.clone().err();
            let is_news = error.is_none() && message.occasion != Occasion::Refresh;
            if is_news || self.last_message.as_ref().is_none_or(|last| last.error != error) {
                self.last_message = Some(LastMessage { at: now.at, error });
            }
            self.sent(Instant::now(), &message, result);
        }
    }

    pub(super) fn next_message(&self, now: Instant, is_sender: bool) -> Option<Message> {
        let age = self.first_sent_at.map_or(Duration::ZERO, |first| now.duration_since(first));
        let allowed = usize::try_from(self.budget.tokens(age, RATE) / TOKENS_PER_MESSAGE).unwrap_or(SINGLE_MAX);
        let may_send = allowed > 0 && self.backoff.is_due(now);
        may_send.then(|| self.announcements.next_message(now, is_sender, allowed.min(SINGLE_MAX))).flatten()
    }

    pub(super) fn sent(&mut self, now: Instant, message: &Message, result: Result<(), String>) {
        self.failure = result.err();
        if self.failure.is_some() {
            self.backoff.failed(now);
            self.announcements.fail(message);
        } else {
            let age = now.duration_since(*self.first_sent_at.get_or_insert(now));
            self.budget.take(age, TOKENS_PER_MESSAGE, RATE);
            self.backoff.succeeded(now);
            self.announcements.confirm(now, message);
        }
    }
}
