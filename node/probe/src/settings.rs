//! The source `settings`: it notices edits of configuration files, and a firewall that cuts off the containers.

mod files;
mod firewall;
mod listing;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use probe_base::schedule::{ClockReading, EarlyRoundTrigger, ProbeSchedule, RoundReport};
use probe_base::signals::SignalQueue;
use probe_base::{OwnFacts, SourceId, UpdateSender, schedule};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{SourceState, SourceStatus};
use topology::model::signal::{Holder, Signal};

use crate::settings::firewall::Firewall;
use files::ConfigurationFiles;

const SCHEDULE: ProbeSchedule =
    ProbeSchedule { name: SourceId::Settings, other_sources: &[], base: Duration::from_secs(10), budget: 0.002 };

/// Starts the probe.
///
/// # Panics
/// Outside a tokio runtime.
pub fn spawn(
    proc_root: PathBuf,
    facts: OwnFacts,
    signals: SignalQueue,
    updates: UpdateSender,
    stop: CancellationToken,
) -> JoinHandle<()> {
    schedule::spawn(SCHEDULE, updates, EarlyRoundTrigger::default(), stop, move || {
        let mut files = ConfigurationFiles::new(proc_root.clone());
        let mut firewall = Firewall::new(&proc_root);
        let facts = facts.clone();
        let signals = signals.clone();
        move |now: ClockReading| {
            let graph = facts.borrow().clone();
            let (mut found, other_threads_cpu_time) = files.edits(&graph, now.at);
            found.extend(firewall.change().map(|detail| Signal::Changed { holder: Holder::Host, detail, at: None }));
            signals.send(found);
            let problem = files.problem(now.at);
            let state = if problem.is_some() { SourceState::Degraded } else { SourceState::Ok };
            let status = SourceStatus { state, mode: "polling".into(), reason: problem.unwrap_or_default() };
            RoundReport { updates: Vec::new(), status, other_threads_cpu_time }
        }
    })
}
