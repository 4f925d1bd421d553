//! Calls a monitor such as Healthchecks regularly, but only while this peer could report an outage. The monitor raises an alarm when the
//! calls stop, so people also learn of the death of their only host, and of a peer that does not work.

use std::sync::Arc;
use std::time::Duration;

use outbound::Webhook;
use probe::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use tokio::time::sleep;
use topology::model::fact::{ProbeStatus, SourceState, SourceStatus};
use topology::{Cluster, HostId};
use ui::ProblemLog;

use crate::shared::config::NotifyConfig;

/// Time between two calls. It is less than a minute, which is the shortest period of many monitors.
const INTERVAL: Duration = Duration::from_secs(50);

/// Time until a failed or omitted call is repeated. Healthchecks accepts five calls a minute.
const RETRY: Duration = Duration::from_secs(15);

/// The problems are computed every two seconds. After this time without a round, something hangs.
const ROUND_AGE_MAX: Duration = Duration::from_secs(30);

/// Without one of these sources, a host notices no outage.
const ESSENTIAL: [SourceId; 5] =
    [SourceId::Host, SourceId::Process, SourceId::Connections, SourceId::Checks, SourceId::Symptoms];

/// The task that calls the monitor.
pub(crate) struct Heartbeat {
    pub(crate) monitor: Webhook,
    pub(crate) config: NotifyConfig,
    pub(crate) own: HostId,
    pub(crate) is_first_run: bool,
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) problems: Arc<ProblemLog>,
    pub(crate) updates: UpdateSender,
}

impl Heartbeat {
    /// Runs until the hub has ended. The result of the last call is the status of a source.
    pub(crate) async fn run(self) -> Option<()> {
        // A peer that ends again and again before it can confirm an outage must not look healthy. Only a new one calls at once, so
        // that people see whether the URL works.
        self.report(if self.is_first_run { self.call().await } else { Ok(()) }).await?;
        sleep(self.config.timing.check_interval).await;
        loop {
            let result = match self.obstacle() {
                Some(obstacle) => Err(format!("paused, because {obstacle}")),
                None => self.call().await,
            };
            let delay = if result.is_ok() { INTERVAL } else { RETRY };
            self.report(result).await?;
            sleep(delay).await;
        }
    }

    async fn call(&self) -> Result<(), String> {
        self.monitor.get().await.map_err(|reason| format!("cannot call the monitor: {reason}"))
    }

    /// Why this peer could not report an outage now.
    fn obstacle(&self) -> Option<String> {
        if self.problems.observed_at().is_none_or(|at| at.elapsed() > ROUND_AGE_MAX) {
            return Some("this peer does not compute its problems".to_owned());
        }
        let status = self.cluster.borrow().host(&self.own)?.graph.status.clone();
        obstacle_in(&status, self.config.sources())
    }

    async fn report(&self, result: Result<(), String>) -> Option<()> {
        let state = if result.is_ok() { SourceState::Ok } else { SourceState::Degraded };
        let mode = format!("every {} s", INTERVAL.as_secs());
        let status = SourceStatus { state, mode: mode.into(), reason: result.err().unwrap_or_default() };
        self.updates.send(ProbeUpdate::Status(SourceId::Heartbeat, status)).await.ok()
    }
}

fn obstacle_in(status: &ProbeStatus, targets: impl Iterator<Item = SourceId>) -> Option<String> {
    if let Some(source) = ESSENTIAL.iter().find(|source| status.stopped.contains(&source.to_string())) {
        return Some(format!("the source {source} has stopped working"));
    }
    let fails =
        |target: SourceId| status.sources.get(&target.to_string()).is_some_and(|it| it.state != SourceState::Ok);
    let all_fail = targets.map(fails).reduce(|one, other| one && other);
    all_fail.unwrap_or(false).then(|| "no target of --notify accepts messages".to_owned())
}

#[cfg(test)]
mod tests {
    use topology::model::fact::SourceMode;

    use super::*;

    #[test]
    fn the_heartbeat_pauses_if_an_essential_source_or_all_targets_fail() {
        use SourceState::{Degraded, Ok};
        // Columns: a source that has stopped; the states of the targets; whether the heartbeat goes on.
        let cases: [(Option<SourceId>, &[SourceState], bool); 5] = [
            (None, &[], true),
            (None, &[Degraded, Ok], true),
            (None, &[Degraded, Degraded], false),
            (Some(SourceId::Names), &[Ok], true),
            (Some(SourceId::Checks), &[Ok], false),
        ];
        for (stopped, states, goes_on) in cases {
            let targets = || (0..).map(SourceId::Notify).take(states.len());
            let status =
                |state: &SourceState| SourceStatus { state: *state, mode: SourceMode::None, reason: String::new() };
            let sources = targets().map(|target| target.to_string()).zip(states.iter().map(status)).collect();
            let stopped = stopped.iter().map(SourceId::to_string).collect();
            let status = ProbeStatus { sources, stopped, is_starting: false };
            assert_eq!(obstacle_in(&status, targets()).is_none(), goes_on, "{status:?}");
        }
    }
}
