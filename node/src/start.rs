//! Starts the parts of a peer, and connects them with channels.
//!
//! ```text
//!  network ══ hub ◀── updates ── observers: probes, orchestrators, checks, judge
//!              └───── cluster ─▶ observers, notifications, history, web server
//! ```

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use access::Role as AccessRole;
use api::sites::CheckResults;
use control::{Controls, UnitControls};
use diagnosis::Quote;
use gossip::mesh::Role;
use probe::connections::{AggregateChannels, CheckConnections, FlowsToMark, UsageQueue};
use probe::refusals::Refusals;
use probe::signals::SignalQueue;
use probe::{RuntimeContainers, UpdateSender, Viewers};
use prometheus_client::registry::Registry;
use rpc::streams::{IncomingStream, PeerStreams};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use topology::{ClusterId, HostId};
use ui::control::HostControls;

use crate::control_setup::ControlSetup;
use crate::demo::{DemoChannels, DemoLogs, DemoTask};
use crate::history_thread::{self, HistoryThread};
use crate::hub::{FirstFacts, Hub, HubChannels, MapChannels, RevokedTokenSync};
use crate::judge::{HostFaults, JudgeTask};
use crate::membership::{Joined, Joiner};
use crate::metrics::PeerMetrics;
use crate::network::NetworkThread;
use crate::orchestrators::OrchestratorTask;
use crate::probes::{self, ProbeChannels};
use crate::shared_identity::SharedIdentity;
use crate::sites::SiteTask;
use crate::tasks::Tasks;
use crate::{Config, ProbeConfig, RunError, agent, host_id, hostname, notify};

/// A peer whose parts are being started.
pub(crate) struct Peer<'a> {
    config: &'a Config,
    pub(crate) id: HostId,
    pub(crate) tasks: Tasks,
}

/// The channels of the hub and the network, for the other parts.
struct MeshChannels {
    updates: UpdateSender,
    map: MapChannels,
    flows_to_mark: FlowsToMark,
    faults: watch::Receiver<HostFaults>,
    /// The addresses on which the mesh listens.
    listen: Vec<SocketAddr>,
    /// Opens streams to other peers.
    streams: Arc<dyn PeerStreams>,
    /// Streams that other peers have opened. `None` if this peer accepts none.
    incoming: Option<mpsc::Receiver<IncomingStream>>,
}

impl<'a> Peer<'a> {
    pub(crate) fn new(config: &'a Config, identity: &SharedIdentity, stop: CancellationToken) -> Self {
        Self { config, id: host_id(identity.lock().peer()), tasks: Tasks::new(stop) }
    }

    /// Starts all parts. Returns the web server, which responds once it is polled.
    pub(crate) async fn start(
        &mut self,
        identity: &SharedIdentity,
        network: &NetworkThread,
        listener: Option<TcpListener>,
        stopped_by_user: CancellationToken,
    ) -> Result<impl Future<Output = std::io::Result<()>> + use<>, RunError> {
        let config = self.config;
        let mut registry = Registry::default();
        let setup = ControlSetup::open(config, &identity.lock(), &self.id)?;
        let joined = self.join_mesh(identity, &setup, network).await?;
        let mesh = self.start_hub(identity, joined, PeerMetrics::new(&mut registry), stopped_by_user);
        if let Some(monitor) = config.notify.heartbeat.clone() {
            self.tasks.spawn_until_stopped(notify::send_heartbeats(monitor, mesh.updates.clone()));
        }
        let stores = history_thread::stores(config, &self.id);
        // The problems of a demo must not get into the file.
        let directory = (config.demo.is_none() && stores.recording.is_some()).then(|| config.state_dir.path());
        let problems = Arc::new(ui::ProblemLog::open(directory, config.notify.timing));
        for task in config.notify.tasks(
            &self.id,
            &mesh.map.cluster,
            &problems,
            &mesh.updates,
            &config.state_dir,
            config.mesh.secret(),
        ) {
            self.tasks.spawn_until_stopped(task);
        }

        let usage = UsageQueue::default();
        let (viewed_at, viewers) = watch::channel(None);
        let (addresses, aggregated_addresses) = watch::channel(Arc::default());
        let (assignments, assigned) = watch::channel(BTreeSet::new());
        let (results, check_results) = watch::channel(Arc::default());
        let mut host_controls: Option<Arc<dyn HostControls>> = None;
        if let Some(probes) = &config.probes {
            let (runtime_containers, known_containers) = watch::channel(RuntimeContainers::default());
            let (units, known_units) = watch::channel(None);
            let unit_controls = UnitControls {
                own: self.id.clone(),
                cluster: mesh.map.cluster.clone(),
                units: known_units,
                proc_root: probes.proc_root.clone(),
                is_opted_in: config.control.covers_units,
            };
            let cluster = mesh.map.cluster.clone();
            let channels = ProbeChannels {
                updates: mesh.updates.clone(),
                runtime_containers,
                units,
                flows_to_mark: mesh.flows_to_mark.clone(),
                aggregates: AggregateChannels { cluster, names: Default::default(), addresses },
                usage: usage.clone(),
                viewers: Viewers::new(viewers),
                signals: SignalQueue::default(),
                checks: self.start_checks(probes, &mesh, results),
            };
            self.start_orchestrators(probes, &mesh, channels.signals.clone(), assigned);
            let (quotes, known_quotes) = watch::channel(Vec::new());
            let controls = self.start_controls(probes, known_containers, unit_controls, known_quotes);
            self.start_judge(probes, &mesh, channels.signals.clone(), &stores, controls.clone(), quotes);
            self.tasks.spawn_until_stopped(notify::publish_silences(setup.silences.clone(), mesh.updates.clone()));
            self.start_probes(probes, &mesh, channels)?;
            host_controls = Some(controls);
        }

        let MapChannels { metrics, clock_requests, cluster, peers } = mesh.map;
        let (cluster, peers, demo_past) = match config.demo {
            Some(demo) => {
                let (task, DemoChannels { cluster, peers, past }) = DemoTask::new(demo, config, &stores, peers);
                self.start_demo(task);
                host_controls = Some(Arc::new(DemoLogs(cluster.clone())));
                (cluster, peers, Some(past))
            }
            None => (cluster, peers, None),
        };
        self.start_history(HistoryThread { stores: stores.clone(), cluster: cluster.clone(), usage })?;

        let (listeners, controls) = setup.finish(config, host_controls, mesh.streams, listener, mesh.incoming);
        let about = ui::PeerAbout { id: self.id.to_string(), hostname: hostname(config), version: config.version };
        let app = ui::App::new(about, cluster, peers, registry, config.access.clone())
            .with_controls(controls)
            .reporting_viewers(viewed_at)
            .measuring_clocks(clock_requests)
            .with_history(stores)
            .with_notifications(Arc::new(config.notify.clone()), problems)
            .taking_assignments(assignments)
            .with_check_results(check_results)
            .with_aggregated_addresses(aggregated_addresses);
        // The hosts of a demo have no peers that could send metrics or respond to queries.
        let app = match demo_past {
            Some(past) => app.showing_demo(past),
            None => app.fetching_metrics(metrics),
        };
        Ok(ui::serve(listeners, app, self.tasks.stop()))
    }

    /// Starts the network on its thread.
    async fn join_mesh(
        &self,
        identity: &SharedIdentity,
        setup: &ControlSetup,
        network: &NetworkThread,
    ) -> Result<Joined, RunError> {
        let keypair = identity.lock().keypair().clone();
        let joiner = Joiner {
            keypair,
            has_new_key: identity.has_new_key(),
            agent: format!("{} (host {})", agent(self.config.version), hostname(self.config)),
            state_dir: self.config.state_dir.clone(),
            revoked_tokens: RevokedTokenSync::new(setup.revoked.clone(), setup.verifier.clone()),
            stop: self.tasks.stop(),
        };
        network.run(joiner.join(self.config.mesh.clone())).await.map_err(RunError::Failed)?
    }

    /// The hub has its own thread, so that a burst of facts does not delay HTTP requests. It also has its own timers, because
    /// otherwise each timer would wake two threads.
    fn start_hub(
        &mut self,
        identity: &SharedIdentity,
        joined: Joined,
        metrics: PeerMetrics,
        stopped_by_user: CancellationToken,
    ) -> MeshChannels {
        let listen = joined.hub.status.listen.clone();
        let mesh = crate::mesh(&self.config.mesh, self.config.version, &identity.lock(), joined.addresses);
        let (mut hub, HubChannels { updates, map }) = Hub::new(mesh, joined.hub, metrics, identity.copied_key());
        if let Some(probes) = &self.config.probes {
            hub.first_facts = FirstFacts::of(probes.sources());
        }
        let flows_to_mark = hub.flows_to_mark.clone();
        let faults = hub.faults.subscribe();
        let stop = self.tasks.stop();
        self.tasks.spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            runtime.block_on(hub.run(stop, stopped_by_user));
            Ok(())
        });
        for task in joined.tasks {
            self.tasks.adopt(task);
        }
        let (streams, background) = joined.opener.streams(map.peers.clone());
        self.tasks.spawn_until_stopped(background);
        MeshChannels { updates, map, flows_to_mark, faults, listen, streams, incoming: joined.incoming }
    }

    /// `assigned` are the clusters that a hosted service has told this host to watch.
    fn start_orchestrators(
        &mut self,
        probes: &ProbeConfig,
        mesh: &MeshChannels,
        signals: SignalQueue,
        assigned: watch::Receiver<BTreeSet<ClusterId>>,
    ) {
        let task = OrchestratorTask {
            own: self.id.clone(),
            cluster: mesh.map.cluster.clone(),
            assigned: matches!(self.config.mesh.role(), Role::Publisher).then_some(assigned),
            state_dir: self.config.state_dir.clone(),
            updates: mesh.updates.clone(),
            signals,
        };
        probes::start_orchestrators(probes, &hostname(self.config), task, &mut self.tasks);
    }

    /// Returns the connections that the probes must leave out.
    fn start_checks(
        &mut self,
        probes: &ProbeConfig,
        mesh: &MeshChannels,
        results: watch::Sender<Arc<CheckResults>>,
    ) -> watch::Receiver<CheckConnections> {
        let (connections, known_connections) = watch::channel(CheckConnections::default());
        let task = SiteTask {
            own: self.id.clone(),
            config: probes.checks.clone(),
            timing: probes.timing,
            cluster: mesh.map.cluster.clone(),
            state_dir: self.config.state_dir.clone(),
            updates: mesh.updates.clone(),
            connections,
            results,
        };
        self.tasks.spawn(task.run(self.tasks.stop()));
        known_connections
    }

    fn start_judge(
        &mut self,
        probes: &ProbeConfig,
        mesh: &MeshChannels,
        signals: SignalQueue,
        stores: &ui::History,
        controls: Arc<dyn HostControls>,
        quotes: watch::Sender<Vec<Quote>>,
    ) {
        let judge = JudgeTask {
            own: self.id.clone(),
            cluster: mesh.map.cluster.clone(),
            signals,
            refusals: Refusals::new(probes.proc_root.clone()),
            timing: probes.timing,
            alerts: probes.alerts.clone(),
            faults: mesh.faults.clone(),
            state_dir: stores.relations.is_some().then(|| self.config.state_dir.clone()),
            updates: mesh.updates.clone(),
            controls: Some(controls).filter(|_| self.config.control.limit >= AccessRole::Logs),
            quotes,
            recording: probes.diagnosis_recording.clone(),
        };
        self.tasks.spawn_until_stopped(judge.run());
    }

    fn start_probes(
        &mut self,
        probes: &ProbeConfig,
        mesh: &MeshChannels,
        channels: ProbeChannels,
    ) -> Result<(), RunError> {
        let checked = probes.checks.given.iter().map(|check| check.host().to_owned()).collect();
        let own_names = [self.config.mesh.dns_names(), self.config.notify.dns_names(), checked].concat();
        probes::start_on_facts(probes, self.id.clone(), &channels, &mut self.tasks);
        probes::start(probes, mesh.listen.clone(), own_names, channels, &mut self.tasks).map_err(RunError::Thread)
    }

    /// Creates the controls of this host. They end their terminal sessions when the peer stops.
    fn start_controls(
        &mut self,
        probes: &ProbeConfig,
        containers: watch::Receiver<RuntimeContainers>,
        units: UnitControls,
        quotes: watch::Receiver<Vec<Quote>>,
    ) -> Arc<Controls> {
        let controls = Controls::new(
            probes.proc_root.clone(),
            probes.docker.clone(),
            probes.cri.clone(),
            containers,
            self.config.state_dir.clone(),
            &self.config.control.secret_files,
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
