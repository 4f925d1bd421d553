//! Calls a monitor such as Healthchecks regularly. The monitor raises an alarm when the calls stop, so people also learn of the death of
//! their only host.

use std::time::Duration;

use outbound::Webhook;
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::time::sleep;
use topology::model::fact::{SourceState, SourceStatus};

/// Time between two calls. It is less than a minute, which is the shortest period of many monitors.
const INTERVAL: Duration = Duration::from_secs(50);

/// Time until a failed call is repeated. Healthchecks accepts five calls a minute.
const RETRY: Duration = Duration::from_secs(15);

/// Runs until the hub has ended. The result of the last call is the status of a source.
pub(crate) async fn send_heartbeats(monitor: Webhook, updates: UpdateSender) {
    loop {
        let (state, reason, delay) = match monitor.get().await {
            Ok(()) => (SourceState::Ok, String::new(), INTERVAL),
            Err(reason) => (SourceState::Degraded, format!("cannot call the monitor: {reason}"), RETRY),
        };
        let status = SourceStatus { state, mode: format!("every {} s", INTERVAL.as_secs()), reason };
        if updates.send(ProbeUpdate::Status(SourceId::Heartbeat, status)).await.is_err() {
            return;
        }
        sleep(delay).await;
    }
}
