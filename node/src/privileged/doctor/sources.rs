//! Checks the kernel's features, the permissions and the sockets of container runtimes. The probes already report all of this.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use probe::{ProbeUpdate, SourceId, Viewers, connections};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use topology::HostId;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::model::graph::HostGraph;

use super::{Check, CheckStatus};
use crate::privileged::probes;
use crate::privileged::probes::ProbeChannels;
use crate::shared::config::ProbeConfig;
use crate::shared::tasks::Tasks;

/// Maximum time until each source has reported its status. On an overloaded host, loading the eBPF programs can take over 20 seconds.
const PATIENCE: Duration = Duration::from_secs(60);

/// Maximum number of messages of the probes that wait to be read.
const UPDATES_MAX: usize = 16;

/// Runs the probes until each source has reported its status.
///
/// # Errors
/// If a thread cannot be started.
pub async fn check_sources(config: &ProbeConfig) -> io::Result<Vec<Check>> {
    let (updates, mut reports) = mpsc::channel(UPDATES_MAX);
    let internet = watch::Sender::default().subscribe();
    let (_, facts) = watch::channel(HostGraph::new(HostId::new("doctor").expect("a short name")).into());
    let addresses = watch::Sender::new(Arc::default());
    let channels = ProbeChannels {
        signals: probe::signals::SignalQueue::default(),
        updates,
        runtime_containers: watch::Sender::default(),
        units: watch::channel(None).0,
        checks: watch::Sender::default().subscribe(),
        flows_to_mark: connections::FlowsToMark::default(),
        aggregates: connections::AggregateChannels { internet, addresses },
        viewers: Viewers::new(watch::channel(None).1),
    };
    let mut tasks = Tasks::new(CancellationToken::new());
    probes::start_on_facts(config, &facts, watch::Sender::default().subscribe(), &channels, &mut tasks);
    probes::start(config, connections::MeshProcess::default(), Vec::new(), channels, &mut tasks)?;
    let mut statuses: BTreeMap<SourceId, Option<SourceStatus>> = config.sources().map(|id| (id, None)).collect();
    let all_reported = async {
        while statuses.values().any(Option::is_none)
            && let Some(update) = reports.recv().await
        {
            if let ProbeUpdate::Status(id, status) = update {
                statuses.insert(id, Some(status).filter(|status| status.mode != SourceMode::Starting));
            }
        }
    };
    let _ = timeout(PATIENCE, all_reported).await; // a source without a status fails below
    drop(reports);
    tasks.end(crate::shared::STOP_TIMEOUT).await;
    let reason = format!("no response within {} s", PATIENCE.as_secs());
    let silent = SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason };
    let named = statuses.into_iter().map(|(id, status)| (id.to_string(), status.unwrap_or_else(|| silent.clone())));
    Ok(check_statuses(&Vec::from_iter(named)))
}

/// Evaluates the sources with these names. If a container runtime works, the absent ones are left out.
#[must_use]
pub fn check_statuses(sources: &[(String, SourceStatus)]) -> Vec<Check> {
    let has_runtime = sources.iter().any(|(name, status)| status.is_working_runtime(name));
    let shown = sources.iter().filter(|(_, status)| !(has_runtime && status.is_absent()));
    shown.map(|(name, status)| check_source(name, status)).collect()
}

fn check_source(name: &str, status: &SourceStatus) -> Check {
    let SourceStatus { state, mode, reason } = status;
    let verdict = match state {
        SourceState::Ok => CheckStatus::Ok,
        _ if status.is_unused() => CheckStatus::Unused,
        SourceState::Degraded | SourceState::Unknown => CheckStatus::Warning,
        SourceState::Off if *mode == SourceMode::Starting => CheckStatus::Warning,
        SourceState::Off => CheckStatus::Failed,
    };
    match (reason.as_str(), mode.as_str()) {
        ("", "") => verdict.of(name, "works"),
        ("", mode) => verdict.of(name, format!("works, with {mode}")),
        (reason, _) => verdict.of(name, reason),
    }
}
