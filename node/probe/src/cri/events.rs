//! The events of containerd. They only trigger an early round, which lists all containers. So a lost event does no harm.
//!
//! The CRI has events of its own, `GetContainerEvents`. They are not used. In containerd 1.7 and in old versions of CRI-O, all
//! subscribers share one queue (<https://github.com/containerd/containerd/issues/7318>), so `scope` would take events away from
//! Kubernetes. Every version of containerd has the events that are used here, and sends them to each subscriber.

use std::time::Duration;

use futures_util::FutureExt as _;
use probe_base::schedule::EarlyRoundTrigger;
use tokio::time::{Instant, sleep};

use super::POLL_INTERVAL;
use super::client::{RuntimeClient, RuntimeError};
use super::messages::SubscribeRequest;

/// Events for a container that was created, started, ended or deleted. Commands that run in a container, such as health checks, do
/// not cause these events.
const TOPICS: [&str; 4] = ["/containers/create", "/containers/delete", "/tasks/start", "/tasks/delete"];

/// Pause between an event and the round that it triggers. The part of containerd that responds to the probe receives the same event, and
/// needs a moment to process it. Also, several events often come together, and one round is enough for all of them.
const DELAY: Duration = Duration::from_millis(100);

/// Triggers a round after each change, until the connection ends.
pub(super) async fn follow(client: RuntimeClient, changed: EarlyRoundTrigger) {
    let start = Instant::now();
    if let Err(error) = trigger_rounds(&client, &changed).await {
        tracing::debug!(%error, "the events of containerd have ended");
    }
    // containerd has probably stopped, so a round must read its state. After a short connection, no round is triggered. Each round
    // opens a new connection, so if all connections ended at once, the rounds would follow each other without a pause.
    if start.elapsed() >= POLL_INTERVAL {
        changed.trigger_early_round();
    }
}

async fn trigger_rounds(client: &RuntimeClient, changed: &EarlyRoundTrigger) -> Result<(), RuntimeError> {
    // The containers of Kubernetes are in the namespace `k8s.io`. The containers of Docker are in another namespace.
    let filters = TOPICS.map(|topic| format!(r#"topic=="{topic}",namespace=="k8s.io""#)).into();
    let mut events = client.open(&SubscribeRequest { filters }).await?;
    while events.message().await?.is_some() {
        sleep(DELAY).await;
        while let Some(Ok(Some(_))) = events.message().now_or_never() {}
        changed.trigger_early_round();
    }
    Ok(())
}
