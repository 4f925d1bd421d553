//! Starts the probes and the controls of this host.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use access::Role;
use control::{Controls, UnitControls};
use diagnosis::Quote;
use flows::CheckConnections;
use probe::connections::{AggregateChannels, FlowsToMark, MeshProcess};
use probe::refusals::Refusals;
use probe::signals::SignalQueue;
use probe::{OwnFacts, Viewers};
use tokio::sync::{mpsc, watch};
use topology::HostId;
use topology::cluster::aggregates::InternetAddresses;

use super::facts::{FactMerger, UPDATES_MAX};
use super::log_reader::{AllLogs, LogReader};
use super::observer::Observer;
use crate::privileged::orchestrators::OrchestratorTask;
use crate::privileged::probes;
use crate::privileged::probes::ProbeChannels;
use crate::shared::channel::{MeshHints, ToSandboxed, Wanted, send_changes};
use crate::shared::config::{Config, ProbeConfig, hostname};
use crate::shared::tasks::Tasks;

/// All that the probes take from the sandboxed process.
#[derive(Default)]
pub(super) struct ProbeInputs {
    pub(super) viewed_at: watch::Sender<Option<Instant>>,
    pub(super) flows_to_mark: FlowsToMark,
    pub(super) checks: watch::Sender<CheckConnections>,
    pub(super) internet: watch::Sender<Arc<InternetAddresses>>,
    pub(super) public_names: watch::Sender<BTreeSet<String>>,
    pub(super) hints: watch::Sender<MeshHints>,
    /// `None` without probes.
    pub(super) wanted: Option<mpsc::Sender<Wanted>>,
}

/// A host whose parts are being started.
pub(super) struct Host<'a> {
    pub(super) config: &'a Config,
    pub(super) probes: &'a ProbeConfig,
    pub(super) own: &'a HostId,
    pub(super) sandboxed: &'a mpsc::Sender<ToSandboxed>,
    pub(super) inputs: &'a mut ProbeInputs,
    pub(super) tasks: &'a mut Tasks,
}

impl Host<'_> {
    /// # Errors
    /// If a thread cannot be started.
    pub(super) fn start(mut self, mesh: MeshProcess) -> io::Result<Arc<Controls>> {
        let Self { config, probes, .. } = self;
        let (channels, facts) = self.start_merger();
        let orchestrators = OrchestratorTask {
            own: self.own.clone(),
            facts: facts.clone(),
            hints: self.inputs.hints.subscribe(),
            state_dir: config.state_dir.clone(),
            updates: channels.updates.clone(),
            signals: channels.signals.clone(),
        };
        probes::start_orchestrators(probes, &hostname(config), orchestrators, self.tasks);
        let quotes = watch::Sender::default();
        let controls = self.start_controls(&channels, facts.clone(), quotes.subscribe());
        self.start_observer(channels.signals.clone(), facts.clone(), &controls, quotes);

        let checked = probes.checks.given.iter().map(|check| check.host().to_owned()).collect();
        let own_names = [config.mesh.dns_names(), config.notify.dns_names(), checked].concat();
        probes::start_on_facts(probes, &facts, self.inputs.public_names.subscribe(), &channels, self.tasks);
        probes::start(probes, mesh, own_names, channels, self.tasks)?;
        Ok(controls)
    }

    fn start_merger(&mut self) -> (ProbeChannels, OwnFacts) {
        let (updates, received) = mpsc::channel(UPDATES_MAX);
        let merger = FactMerger::new(self.own.clone(), self.probes.sources());
        let facts = merger.graph.subscribe();
        self.tasks.spawn_until_stopped(merger.run(received, self.sandboxed.clone()));
        let addresses = watch::Sender::default();
        self.tasks.spawn_until_stopped(send_changes(addresses.subscribe(), self.sandboxed.clone(), |all| {
            ToSandboxed::Addresses(Arc::clone(all))
        }));
        let channels = ProbeChannels {
            updates,
            runtime_containers: watch::Sender::default(),
            units: watch::Sender::default(),
            flows_to_mark: self.inputs.flows_to_mark.clone(),
            aggregates: AggregateChannels { internet: self.inputs.internet.subscribe(), addresses },
            viewers: Viewers::new(self.inputs.viewed_at.subscribe()),
            signals: SignalQueue::default(),
            checks: self.inputs.checks.subscribe(),
        };
        (channels, facts)
    }

    /// The controls end their terminal sessions when the peer stops.
    fn start_controls(
        &mut self,
        channels: &ProbeChannels,
        facts: OwnFacts,
        quotes: watch::Receiver<Vec<Quote>>,
    ) -> Arc<Controls> {
        let Self { config, probes, .. } = *self;
        let units = UnitControls {
            facts,
            units: channels.units.subscribe(),
            proc_root: probes.proc_root.clone(),
            is_opted_in: config.control.covers_units,
        };
        let controls = Controls::new(
            probes.proc_root.clone(),
            probes.docker.clone(),
            probes.cri.clone(),
            channels.runtime_containers.subscribe(),
            config.state_dir.clone(),
            &config.control.secret_files,
        );
        let controls =
            Arc::new(controls.with_kubernetes(probes.kubernetes.clone()).with_units(units).with_quotes(quotes));
        let ending = controls.clone();
        let stop = self.tasks.stop();
        self.tasks.spawn(async move {
            stop.cancelled().await;
            ending.end_sessions().await;
        });
        controls
    }

    fn start_observer(
        &mut self,
        signals: SignalQueue,
        facts: OwnFacts,
        controls: &Arc<Controls>,
        quotes: watch::Sender<Vec<Quote>>,
    ) {
        let Self { config, probes, .. } = *self;
        let (responses, wanted) = mpsc::channel(1);
        self.inputs.wanted = Some(responses);
        let reads_logs = config.control.limit >= Role::Logs;
        let observer = Observer {
            facts,
            signals,
            refusals: Refusals::new(probes.proc_root.clone()),
            timing: probes.timing,
            state_dir: (config.history.changes_bytes_max > 0).then(|| config.state_dir.clone()),
            reader: reads_logs.then(|| LogReader::new(controls.clone())),
            recorder: (reads_logs && probes.diagnosis_recording.is_some()).then(|| AllLogs::new(controls.clone())),
            quotes,
            sandboxed: self.sandboxed.clone(),
            wanted,
        };
        self.tasks.spawn_until_stopped(observer.run());
    }
}
