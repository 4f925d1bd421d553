//! The subscription to the events of a daemon. The daemon, or a proxy in front of it, can refuse the subscription or end it at any
//! time, and still respond to all other requests. Then the feed subscribes again later, with growing backoffs.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bollard::errors::Error;
use bollard::models::EventMessage;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use limits::Backoff;
use tokio::time::{Instant, sleep_until};

use super::client::DaemonClient;

/// First and longest backoff before the next attempt to subscribe.
const BACKOFFS: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(300)];

/// News about the subscription.
#[derive(Debug)]
pub(super) enum FeedUpdate {
    /// An event has arrived.
    Event(EventMessage),
    /// The feed has just subscribed again.
    Subscribed,
    /// The subscription has ended.
    Ended,
    /// The subscription works again after a problem.
    Recovered,
}

/// Why no events arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FeedProblem {
    /// The daemon responds to the request with an error.
    Refused,
    /// The daemon accepts the subscription and ends it soon.
    Interrupted,
    /// The request gets no response. A daemon responds even before the first event, so a proxy must be holding the response back.
    Silent,
}

/// Follows the events of one daemon.
pub(super) struct EventFeed {
    client: DaemonClient,
    /// `None` between two subscriptions.
    stream: Option<BoxStream<'static, Result<EventMessage, Error>>>,
    /// Time of the last attempt to subscribe, or of the next one if there is no stream.
    subscribed_at: Instant,
    /// End of the last subscription, as time since 1970. The next subscription also asks for the events since then, so that none
    /// is missed.
    since: Duration,
    /// A subscription that lasts this long counts as working. If it ends after this time, the next attempt follows soon.
    works_after: Duration,
    /// Time limit of the response to a subscription.
    patience: Duration,
    backoff: Backoff,
    problem: Option<FeedProblem>,
}

impl EventFeed {
    /// Prepares the first subscription. [`Self::next`] sends the request. A subscription that lasts for `works_after` counts as
    /// working. `patience` is the time limit of the response.
    pub(super) fn open(client: DaemonClient, works_after: Duration, patience: Duration) -> Self {
        let backoff = Backoff::new(BACKOFFS[0], BACKOFFS[1]).reset_after(works_after);
        let subscribed_at = Instant::now();
        let since = now_unix();
        let patience = patience + Duration::from_secs(1); // bollard ignores fractions of a second
        let mut feed =
            Self { client, stream: None, subscribed_at, since, works_after, patience, backoff, problem: None };
        feed.subscribe();
        feed
    }

    /// Why no events arrive; `None` if events arrive, or if a subscription that worked has just ended.
    pub(super) fn problem(&self) -> Option<FeedProblem> {
        self.problem
    }

    /// Waits for the next event or change. Cancel safe.
    pub(super) async fn next(&mut self) -> FeedUpdate {
        let Some(stream) = &mut self.stream else {
            sleep_until(self.subscribed_at).await;
            self.subscribe();
            return FeedUpdate::Subscribed;
        };
        // Until the time limit, a proxy that holds the response back looks the same as a daemon without events.
        let is_silent = self.problem == Some(FeedProblem::Silent);
        let proven_after = self.works_after + if is_silent { self.patience } else { Duration::ZERO };
        let ended = tokio::select! {
            event = stream.next() => match event {
                Some(Ok(event)) => return FeedUpdate::Event(event),
                Some(Err(error)) => Some(error),
                None => None,
            },
            () = sleep_until(self.subscribed_at + proven_after), if self.problem.is_some() => {
                self.problem = None;
                return FeedUpdate::Recovered;
            }
        };
        self.end(ended.as_ref());
        FeedUpdate::Ended
    }

    fn subscribe(&mut self) {
        let since = self.since.saturating_sub(Duration::from_secs(1));
        self.stream = Some(self.client.events(since, self.patience));
        self.subscribed_at = Instant::now();
    }

    fn end(&mut self, error: Option<&Error>) {
        let now = Instant::now();
        self.since = now_unix();
        let reason = error.map(tracing::field::display);
        tracing::debug!(reason, "the stream of events has ended");
        self.problem = match error {
            Some(Error::DockerResponseServerError { .. }) => Some(FeedProblem::Refused),
            Some(Error::RequestTimeoutError) => Some(FeedProblem::Silent),
            _ if now < self.subscribed_at + self.works_after => Some(FeedProblem::Interrupted),
            _ => None,
        };
        self.backoff.succeeded(self.subscribed_at.into_std());
        self.subscribed_at = now + self.backoff.failed(now.into_std());
        self.stream = None;
    }
}

/// Time since 1970.
pub(super) fn now_unix() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
