//! Starts the parts of the sandboxed process, and connects them with channels.
//!
//! ```text
//!  network ══ hub ◀── facts ──── privileged process, checks, detector
//!              └───── cluster ─▶ checks, detector, notifications, history, web server
//! ```

use std::fs::File;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::sites::CheckResults;
use flows::CheckConnections;
use gossip::mesh::Role;
use probe::UpdateSender;
use prometheus_client::registry::Registry;
use rpc::Rpc;
use rpc::documents::HostDocuments;
use rpc::streams::{IncomingStream, PeerStreams};
use state_dir::StateDir;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio_util::task::TaskTracker;
use topology::HostId;

use super::inbox::Inbox;
use super::lasting_state::LastingState;
use crate::RunError;
use crate::sandboxed::demo::{DemoChannels, DemoLogs, DemoTask};
use crate::sandboxed::detector::{DetectorTask, HostFaults};
use crate::sandboxed::history_thread::HistoryThread;
use crate::sandboxed::hub::{CopiedKey, Farewell, Hub, HubChannels, MapChannels, Presence, RevokedTokenSync};
use crate::sandboxed::joiner::{Joined, Joiner};
use crate::sandboxed::label_silences::LabelTask;
use crate::sandboxed::metrics::PeerMetrics;
use crate::sandboxed::network::NetworkThread;
use crate::sandboxed::sites::SiteTask;
use crate::sandboxed::{history_thread, notify};
use crate::shared::channel::{HostChanges, Observations, ToPrivileged, send_changes};
use crate::shared::identity::SandboxedIdentity;
use crate::shared::setup::{HostConfig, SandboxedConfig};
use crate::shared::state_files::StateFiles;
use crate::shared::tasks::Tasks;
use crate::shared::{VERSION, agent};

/// Time between two signs of life of a sandboxed process without a detector.
const ALIVE_EVERY: Duration = Duration::from_secs(10);

/// A sandboxed process whose parts are being started.
pub(super) struct Peer<'a> {
    pub(super) config: &'a SandboxedConfig,
    pub(super) identity: &'a SandboxedIdentity,
    pub(super) id: HostId,
    pub(super) directory: StateDir,
    pub(super) files: StateFiles,
    /// Gets the inputs of the diagnosis.
    pub(super) recording: Option<File>,
    pub(super) privileged: mpsc::Sender<ToPrivileged>,
    pub(super) tasks: Tasks,
}

/// The parts that must wait for the privileged process.
pub(super) struct Parts {
    pub(super) app: ui::App,
    pub(super) inbox: Inbox,
    pub(super) state: LastingState,
    /// The addresses on which the mesh listens.
    pub(super) listen: Vec<SocketAddr>,
    /// Streams that other peers have opened. `None` if this peer accepts none.
    pub(super) incoming: Option<mpsc::Receiver<IncomingStream>>,
}

/// The channels of the hub and the network, for the other parts.
struct MeshChannels {
    updates: UpdateSender,
    host_changes: mpsc::Sender<HostChanges>,
    map: MapChannels,
    faults: watch::Receiver<HostFaults>,
    /// Opens streams to other peers.
    streams: Arc<dyn PeerStreams>,
}

impl Peer<'_> {
    pub(super) async fn start(
        &mut self,
        network: &NetworkThread,
        farewell: Arc<OnceLock<Farewell>>,
    ) -> Result<Parts, RunError> {
        let config = self.config;
        let mut registry = Registry::default();
        let about = ui::PeerAbout { id: self.id.to_string(), hostname: config.hostname.clone(), version: VERSION };
        let mut controls = self.controls(&about);
        let state =
            LastingState::restore(config, self.identity, &self.id, controls.revoked.clone(), self.files.clone());
        controls.settings = state.roster.settings.clone();
        let mut joined = self.join_mesh(&controls, network).await?;
        let listen = joined.hub.status.listen.clone();
        let incoming = joined.incoming.take();
        let mesh = self.start_hub(joined, PeerMetrics::new(&mut registry), &state, farewell);
        let stores = history_thread::stores(config, &self.directory, &self.id);
        self.start_notifications(&mesh, &state.problems);
        self.tasks.spawn_until_stopped(state.clone().follow(mesh.map.cluster.clone(), self.id.clone()));

        let (results, check_results) = watch::channel(Arc::default());
        let detector = config.host.as_ref().map(|host| {
            self.start_label_silences(&mesh, &state.problems);
            self.start_checks(host, &mesh, &controls.settings, results);
            self.start_detector(host, &mesh, &stores, controls.settings.clone())
        });
        if detector.is_none() {
            self.tasks.spawn_until_stopped(report_life(self.privileged.clone()));
        }
        let viewed_at = watch::Sender::default();
        self.tell_privileged(viewed_at.subscribe(), |_| ToPrivileged::Viewed);
        let assignments = watch::Sender::default();
        let inbox = Inbox {
            own: self.id.clone(),
            cluster: mesh.map.cluster.clone(),
            assigned: matches!(config.mesh.role(), Role::Publisher).then(|| assignments.subscribe()),
            privileged: self.privileged.clone(),
            revoked: controls.revoked.clone(),
            hub: mesh.host_changes,
            detector,
            addresses: watch::Sender::default(),
        };

        let MapChannels { metrics, clock_requests, cluster, peers } = mesh.map;
        let (cluster, peers, demo_past) = match config.demo {
            Some(demo) => {
                let (task, DemoChannels { cluster, peers, past }) =
                    DemoTask::new(demo, config, &self.directory, &stores, peers);
                self.start_demo(task);
                controls.host = Arc::new(DemoLogs(cluster.clone()));
                (cluster, peers, Some(past))
            }
            None => (cluster, peers, None),
        };
        self.start_history(HistoryThread {
            stores: stores.clone(),
            cluster: cluster.clone(),
            checks: check_results.clone(),
        })?;

        let app = ui::App::new(about, cluster, peers, registry, config.access())
            .with_controls(ui::Controls { peers: mesh.streams, ..controls })
            .signing_in_at(config.sign_in_issuer.clone())
            .reporting_viewers(viewed_at)
            .measuring_clocks(clock_requests)
            .with_history(stores)
            .with_notifications(Arc::new(config.notify.in_mesh(config.mesh.secret())), state.problems.clone())
            .taking_assignments(assignments)
            .with_check_results(check_results)
            .with_aggregated_addresses(inbox.addresses.subscribe());
        // The hosts of a demo have no peers that could send metrics or respond to queries.
        let app = match demo_past {
            Some(past) => app.showing_demo(past),
            None => app.fetching_metrics(metrics),
        };
        Ok(Parts { app, inbox, state, listen, incoming })
    }

    /// Sends the privileged process a message after each change of a value.
    fn tell_privileged<T: Send + Sync + 'static>(
        &mut self,
        value: watch::Receiver<T>,
        message: fn(&T) -> ToPrivileged,
    ) {
        self.tasks.spawn_until_stopped(send_changes(value, self.privileged.clone(), message));
    }

    /// The sandboxed process has no key for the tokens of this host. It verifies only what the operator has signed for the mesh.
    fn controls(&mut self, about: &ui::PeerAbout) -> ui::Controls {
        let config = self.config;
        let none = ui::Controls::none(about);
        self.tell_privileged(none.revoked.changes(), |all| {
            ToPrivileged::Revocations(all.values().filter_map(|token| token.statement.clone()).collect())
        });
        ui::Controls {
            verifier: Arc::new(
                config
                    .mesh
                    .verifier(&none.key, &self.id, &config.hostname)
                    .expect("the privileged process has checked the keys"),
            ),
            limit: config.limit,
            view_without_login: config.shows_map_without_login,
            operator: config.operator.as_ref().map(|key| config.mesh.signing_key(key)),
            ..none
        }
    }

    /// Starts the network on its thread.
    async fn join_mesh(&self, controls: &ui::Controls, network: &NetworkThread) -> Result<Joined, RunError> {
        let joiner = Joiner {
            keypair: self.identity.keypair(),
            has_new_key: self.identity.has_new_key,
            agent: format!("{} (host {})", agent(VERSION), self.config.hostname),
            state_dir: self.directory.clone(),
            revoked_tokens: RevokedTokenSync::new(controls.revoked.clone(), controls.verifier.clone()),
            stop: self.tasks.stop(),
        };
        network.run(joiner.join(self.config.mesh.clone())).await.map_err(RunError::Failed)?
    }

    /// The hub has its own thread, so that a burst of facts does not delay HTTP requests. It also has its own timers, because
    /// otherwise each timer would wake two threads.
    fn start_hub(
        &mut self,
        joined: Joined,
        metrics: PeerMetrics,
        state: &LastingState,
        farewell: Arc<OnceLock<Farewell>>,
    ) -> MeshChannels {
        let mesh = self.identity.mesh(&self.config.mesh, joined.addresses);
        let copied_key = CopiedKey::new(self.identity.run_statements());
        self.tell_privileged(copied_key.superseded.subscribe(), |epoch| ToPrivileged::Superseded(epoch.0));
        let (mut hub, HubChannels { host_changes, updates, map }) =
            Hub::new(mesh, joined.hub, metrics, copied_key, state.roster.clone());
        if let Some(host) = &self.config.host {
            hub.presence = Presence::of_host(host.timing, host.is_ephemeral, self.identity.has_run_before());
            hub.local_facts.stopped_before.clone_from(&state.stopped_sources);
        }
        hub.awaits_first_facts = self.config.host.is_some() && self.identity.has_run_before();
        self.tell_privileged(hub.flows_to_mark.subscribe(), |marks| ToPrivileged::Marks(marks.take()));
        let faults = hub.faults.subscribe();
        let stop = self.tasks.stop();
        self.tasks.spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            runtime.block_on(hub.run(stop, farewell));
            Ok(())
        });
        for task in joined.tasks {
            self.tasks.adopt(task);
        }
        let (streams, background) = joined.opener.streams(map.peers.clone());
        self.tasks.spawn_until_stopped(background);
        MeshChannels { updates, host_changes, map, faults, streams }
    }

    fn start_notifications(&mut self, mesh: &MeshChannels, problems: &Arc<ui::ProblemLog>) {
        let notify = self.config.notify.in_mesh(self.config.mesh.secret());
        if let Some(monitor) = notify.heartbeat.clone() {
            let heartbeat = notify::Heartbeat {
                monitor,
                config: notify.clone(),
                is_first_run: !self.identity.has_run_before(),
                own: self.id.clone(),
                cluster: mesh.map.cluster.clone(),
                problems: problems.clone(),
                updates: mesh.updates.clone(),
            };
            self.tasks.spawn_until_stopped(heartbeat.run());
        }
        for task in notify.tasks(&self.id, &mesh.map.cluster, problems, &mesh.updates, &self.files) {
            self.tasks.spawn_until_stopped(task);
        }
    }

    fn start_label_silences(&mut self, mesh: &MeshChannels, problems: &Arc<ui::ProblemLog>) {
        let task = LabelTask {
            own: self.id.clone(),
            cluster: mesh.map.cluster.clone(),
            problems: problems.clone(),
            files: self.files.clone(),
            updates: mesh.updates.clone(),
        };
        self.tasks.spawn_until_stopped(task.run());
    }

    fn start_checks(
        &mut self,
        host: &HostConfig,
        mesh: &MeshChannels,
        settings: &ui::SharedSettings,
        results: watch::Sender<Arc<CheckResults>>,
    ) {
        let (connections, known_connections) = watch::channel(CheckConnections::default());
        self.tell_privileged(known_connections, |connections| ToPrivileged::Checks(connections.clone()));
        let rpc = Rpc {
            own: self.id.to_string(),
            cluster: mesh.map.cluster.clone(),
            streams: mesh.streams.clone(),
            tasks: TaskTracker::new(),
            stop: self.tasks.stop(),
        };
        let task = SiteTask {
            monitoring: self.config.monitoring(host),
            settings: settings.changes(),
            results_of_hosts: Arc::new(HostDocuments::new(Arc::new(rpc), results.subscribe())),
            own: self.id.clone(),
            config: host.checks.clone(),
            timing: host.timing,
            cluster: mesh.map.cluster.clone(),
            files: self.files.clone(),
            updates: mesh.updates.clone(),
            connections,
            results,
        };
        self.tasks.spawn(task.run(self.tasks.stop()));
    }

    fn start_detector(
        &mut self,
        host: &HostConfig,
        mesh: &MeshChannels,
        stores: &ui::History,
        settings: ui::SharedSettings,
    ) -> mpsc::Sender<Observations> {
        let (input, observations) = mpsc::channel(1);
        let detector = DetectorTask {
            own: self.id.clone(),
            cluster: mesh.map.cluster.clone(),
            observations,
            privileged: self.privileged.clone(),
            timing: host.timing,
            alerts: host.alerts.clone(),
            faults: mesh.faults.clone(),
            files: stores.changes.is_some().then(|| self.files.clone()),
            settings,
            updates: mesh.updates.clone(),
            recording: self.recording.take(),
        };
        self.tasks.spawn_until_stopped(detector.run());
        input
    }

    fn start_demo(&mut self, demo: DemoTask) {
        let runtime = Handle::current();
        let stop = self.tasks.stop();
        self.tasks.spawn_blocking(move || {
            runtime.block_on(stop.run_until_cancelled(demo.run()));
            Ok(())
        });
    }

    fn start_history(&mut self, history: HistoryThread) -> Result<(), RunError> {
        if let Some(thread) = history.spawn(self.tasks.stop()).map_err(RunError::Thread)? {
            self.tasks.adopt_thread(thread);
        }
        Ok(())
    }
}

/// With a detector, its responses show the privileged process that the sandboxed process works.
async fn report_life(privileged: mpsc::Sender<ToPrivileged>) {
    loop {
        tokio::time::sleep(ALIVE_EVERY).await;
        if privileged.send(ToPrivileged::Alive).await.is_err() {
            return;
        }
    }
}
