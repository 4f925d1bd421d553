//! A host without a probe. It has the mesh, the uplink and the web server of a real host, and publishes given facts. It has no
//! thread and no file, so one process can run thousands.

use std::sync::Arc;
use std::time::{Duration, Instant};

use gossip::mesh::{self, Input, Mesh, Output, Role, Time};
use gossip::wire::signing::Ed25519;
use gossip::{EntryKey, Epoch, OriginId, PeerId, ReplicaLimits};
use gossip_net::service::{IncomingStream, Keypair, Uplink, UplinkConfig, UplinkStatus, start_uplink};
use gossip_net::swarm::{NetworkCommand, NetworkEvent};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use topology::cluster::ClusterWriter;
use topology::demo::synthetic::SyntheticHost;
use topology::model::codec;
use topology::model::fact::{Fact, Host};
use topology::model::graph::FactChange;
use topology::model::metrics::{MetricBlock, MetricSummary, SAMPLES_MAX};
use topology::{HostId, Timestamp};

use super::random;

use crate::wait::WAIT_MAX;

/// As on a real host.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(30);

/// Interval of the metrics in the history, as on a real host.
const METRIC_INTERVAL_MS: u64 = 2000;

/// The mesh also stores times before its start, so its clock does not start at zero.
const TIME_AT_START: Time = Duration::from_secs(24 * 3600);

/// The facts and metrics of a host.
pub struct HostContent {
    /// The source of its metrics.
    pub shape: SyntheticHost,
    pub facts: Vec<Fact>,
    /// The name of its program. Its own response to `/api` contains this name too.
    pub agent: String,
    /// Its used memory. The value is only in its metrics, so the service has to ask the host for it.
    pub memory_kib: u64,
}

/// A running host. Dropping it closes its connection.
pub struct TestHost {
    pub peer: PeerId,
    status: watch::Receiver<UplinkStatus>,
    changes: mpsc::Sender<Vec<FactChange>>,
    _tasks: JoinSet<()>,
}

impl From<SyntheticHost> for HostContent {
    fn from(shape: SyntheticHost) -> Self {
        let agent = "scope/synthetic".to_owned();
        Self { shape, facts: shape.facts(), agent, memory_kib: 4 << 20 }
    }
}

impl HostContent {
    /// Number of its containers.
    pub fn containers(&self) -> usize {
        self.facts.iter().filter(|fact| matches!(fact, Fact::Container(_))).count()
    }
}

impl TestHost {
    /// Starts a host, which connects in the background.
    pub fn start(config: UplinkConfig, content: HostContent) -> Self {
        let HostContent { shape, facts, agent, memory_kib } = content;
        let name = agent.clone();
        let peer = peer_id(&config.keypair);
        let mesh = new_mesh(&config, agent);
        let Uplink { commands, events, status, incoming, .. } = start_uplink(config).expect("a valid configuration");
        let mut driver = MeshDriver::new(mesh, commands, events);
        driver.publish(facts.into_iter().map(FactChange::put).collect());
        let (changes, waiting_changes) = mpsc::channel(1);
        let mut tasks = JoinSet::new();
        tasks.spawn(driver.run(waiting_changes));
        tasks.spawn(serve_requests(incoming, move || new_app(peer, name, shape, memory_kib)));
        Self { peer, status, changes, _tasks: tasks }
    }

    /// Publishes changes. Unlike a real host, this one has no budget.
    pub async fn publish(&self, changes: Vec<FactChange>) {
        self.changes.send(changes).await.expect("the host runs");
    }

    /// Waits until the service has accepted this host.
    pub async fn connected(&self) {
        self.wait_until("the host connects", |status| matches!(status, UplinkStatus::Connected { .. })).await;
    }

    /// Waits until the host has no connection, and reports a reason that contains `text`.
    pub async fn failed_with(&self, text: &str) {
        let has_failed = |status: &UplinkStatus| matches!(status, UplinkStatus::Failed(why) if why.contains(text));
        self.wait_until(&format!("the host reports {text:?}"), has_failed).await;
    }

    async fn wait_until(&self, what: &str, is_reached: impl Fn(&UplinkStatus) -> bool) {
        let mut status = self.status.clone();
        let reached = tokio::time::timeout(WAIT_MAX, status.wait_for(is_reached)).await.is_ok_and(|seen| seen.is_ok());
        assert!(reached, "{what}: not within {WAIT_MAX:?}: {:?}", *self.status.borrow());
    }
}

/// The id of the peer with this key.
pub fn peer_id(keypair: &Keypair) -> PeerId {
    PeerId::try_from(keypair.public()).expect("an ed25519 key")
}

fn new_mesh(uplink: &UplinkConfig, agent: String) -> Mesh {
    let config = mesh::Config {
        cluster: uplink.token.tenant.cluster(),
        agent,
        addresses: Vec::new(),
        limits: ReplicaLimits::default(),
        forget_after: Duration::from_secs(600),
        role: Role::Publisher,
    };
    let origin = OriginId { peer: peer_id(&uplink.keypair), epoch: Epoch(1) };
    let signatures = Ed25519::try_from(&uplink.keypair).expect("an ed25519 key");
    Mesh::new(config, origin, Arc::new(signatures), random(), TIME_AT_START)
}

/// Connects a mesh with its uplink or swarm.
pub struct MeshDriver {
    pub mesh: Mesh,
    started: Instant,
    commands: mpsc::Sender<NetworkCommand>,
    events: mpsc::Receiver<NetworkEvent>,
    links_seen: u64,
}

impl MeshDriver {
    pub fn new(mesh: Mesh, commands: mpsc::Sender<NetworkCommand>, events: mpsc::Receiver<NetworkEvent>) -> Self {
        Self { mesh, started: Instant::now(), commands, events, links_seen: 0 }
    }

    async fn run(mut self, mut changes: mpsc::Receiver<Vec<FactChange>>) {
        // Real hosts do not send their summaries at the same moment.
        let phase = SUMMARY_INTERVAL * u32::from(random::<1>()[0]) / 256;
        let mut summaries = tokio::time::interval_at((self.started + phase).into(), SUMMARY_INTERVAL);
        self.publish_summary();
        loop {
            self.perform().await;
            tokio::select! {
                () = self.next_input() => {}
                Some(changes) = changes.recv() => self.publish(changes),
                _ = summaries.tick() => self.publish_summary(),
            }
        }
    }

    /// Waits for an event or a timer, and passes it to the mesh. Cancel safe.
    pub async fn next_input(&mut self) {
        let due = self.started + self.mesh.poll_timeout().expect("a timer").saturating_sub(TIME_AT_START);
        tokio::select! {
            Some(event) = self.events.recv() => self.handle(event),
            () = tokio::time::sleep_until(due.into()) => self.mesh.handle(self.now(), Input::Tick),
        }
    }

    pub fn now(&self) -> Time {
        TIME_AT_START + self.started.elapsed()
    }

    fn handle(&mut self, event: NetworkEvent) {
        let input = match event {
            NetworkEvent::Up { peer, address, dialed } => {
                self.links_seen += 1;
                Input::Up { peer, address, dialed }
            }
            NetworkEvent::Down { peer, .. } => Input::Down { peer },
            NetworkEvent::Received { from, frame } => Input::Received { from, frame },
            NetworkEvent::Sent { to, bytes } => Input::Sent { to, bytes },
            NetworkEvent::Rtt { peer, rtt } => Input::Rtt { peer, rtt },
            _ => return,
        };
        self.mesh.handle(self.now(), input);
    }

    pub async fn perform(&mut self) {
        while let Some(output) = self.mesh.poll_output() {
            let command = match output {
                Output::Send { to, frame } => NetworkCommand::Send { to, frame, links_seen: self.links_seen },
                Output::Disconnect { peer, .. } => NetworkCommand::Disconnect { peer, ban: None },
                _ => continue,
            };
            // The uplink ends only with the runtime.
            _ = self.commands.send(command).await;
        }
    }

    fn publish_summary(&mut self) {
        let summary = MetricSummary { at: wall_clock(), cpu: 1200, memory_kib: 4 << 20, load1: 150 };
        self.publish(vec![FactChange::put(Fact::Summary(summary))]);
    }

    fn publish(&mut self, changes: Vec<FactChange>) {
        let entries = changes.into_iter().map(|change| {
            let (key, value) = match change {
                FactChange::Put(fact) => (fact.key(), Some(codec::encode(&fact).into())),
                FactChange::Remove(key) => (key, None),
            };
            (EntryKey::new(key.to_string().as_bytes()).expect("a short key"), value)
        });
        self.mesh.publish(self.now(), entries).expect("the facts are within the limits");
    }
}

/// Responds to the requests of the service and of viewers. The web server starts with the first request, because most hosts of a
/// measurement get none.
async fn serve_requests(mut incoming: mpsc::Receiver<IncomingStream>, app: impl FnOnce() -> ui::App) {
    let Some(first) = incoming.recv().await else { return };
    let (streams, peers) = mpsc::channel(1);
    let pass_on = async move {
        let mut next = Some(first);
        while let Some(IncomingStream { peer, address, stream }) = next {
            let stream = rpc::streams::IncomingStream { peer: host_id(peer), address, stream: Box::new(stream) };
            assert!(streams.send(stream).await.is_ok(), "the web server runs");
            next = incoming.recv().await;
        }
    };
    let listeners = ui::Listeners { http: None, tls: None, privileged: None, peers: Some(peers) };
    let stop = CancellationToken::new();
    let _stop_with_host = stop.clone().drop_guard();
    tokio::join!(pass_on, ui::serve(listeners, app(), stop)).1.expect("the web server needs no port");
}

/// The app of a host whose history of metrics is full.
fn new_app(peer: PeerId, name: String, shape: SyntheticHost, memory_kib: u64) -> ui::App {
    let id = host_id(peer);
    let now = wall_clock();
    let mut writer = ClusterWriter::default();
    writer.apply(&id, [FactChange::put(Fact::Host(Host { name: name.clone(), ..Host::default() }))]);
    for age in (0..SAMPLES_MAX as u64).rev() {
        let mut blocks = shape.metrics(Timestamp(now.0 - age * METRIC_INTERVAL_MS));
        if let Some(MetricBlock::Host(host)) = blocks.first_mut() {
            host.memory_kib = memory_kib;
        }
        writer.add_metrics(&id, blocks);
    }
    let about = ui::PeerAbout { id: id.to_string(), hostname: name, version: "0.1.0" };
    let cluster = watch::channel(writer.cluster()).1;
    let peers = watch::channel(Arc::default()).1;
    ui::App::new(about, cluster, peers, ui::Registry::default(), ui::Access::default())
}

fn host_id(peer: PeerId) -> HostId {
    HostId::new(&peer.to_string()).expect("a peer id is base58")
}

fn wall_clock() -> Timestamp {
    Timestamp(jiff::Timestamp::now().as_millisecond().unsigned_abs())
}
