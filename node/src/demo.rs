//! Shows a synthetic cluster instead of the hosts of the mesh.

mod logs;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use topology::demo::{Demo, STEP};
use topology::{Cluster, HostLiveness, Timestamp};

use api::peers::{LocalPeerReport, MeshReport, PeerReport, ReportedLiveness};
use probe::schedule::read_clocks;

pub(crate) use self::logs::DemoLogs;

/// Everybody sees the same demo, so that people can talk about it and tests can rely on it.
const SEED: u64 = 1;

/// The readers' ends of a demo's channels. They replace those of the hub.
pub(crate) struct DemoChannels {
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) peers: watch::Receiver<Arc<MeshReport>>,
}

/// A running demo.
pub(crate) struct DemoTask {
    demo: Demo,
    /// The report of the real mesh, in which this peer is alone.
    mesh: watch::Receiver<Arc<MeshReport>>,
    cluster: watch::Sender<Cluster>,
    peers: watch::Sender<Arc<MeshReport>>,
}

impl DemoTask {
    /// Creates a demo of `containers` containers.
    pub(crate) fn new(containers: u32, mesh: watch::Receiver<Arc<MeshReport>>) -> (Self, DemoChannels) {
        let now = read_clocks().at;
        let mut demo = Demo::new(containers, SEED, now);
        let first = demo.cluster();
        let (peers, reports) = watch::channel(Arc::new(report(&mesh.borrow(), &first, now)));
        let (cluster, published) = watch::channel(first);
        (Self { demo, mesh, cluster, peers }, DemoChannels { cluster: published, peers: reports })
    }

    /// Changes the cluster at each [`STEP`], for ever. A step of a large demo takes tens of milliseconds, so this needs its own
    /// thread.
    pub(crate) async fn run(mut self) {
        let mut steps = interval_at(Instant::now() + STEP, STEP);
        // After a pause of the machine, the demo continues where it was.
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            steps.tick().await;
            let now = read_clocks().at;
            self.demo.advance(now);
            let cluster = self.demo.cluster();
            self.peers.send_replace(Arc::new(report(&self.mesh.borrow(), &cluster, now)));
            self.cluster.send_replace(cluster);
        }
    }
}

/// The report of a mesh with this peer and the peers of the demo.
fn report(mesh: &MeshReport, cluster: &Cluster, now: Timestamp) -> MeshReport {
    let synthetic = cluster.hosts().map(|(peer, host)| {
        let (life, since) = match host.life {
            HostLiveness::Live => (ReportedLiveness::Live, now),
            HostLiveness::Suspect { since } => (ReportedLiveness::Suspect, since),
            HostLiveness::Gone { since } => (ReportedLiveness::Gone, since),
            HostLiveness::Unknown => (ReportedLiveness::Gone, now),
        };
        PeerReport {
            id: peer.clone(),
            host: host.graph.name().to_owned(),
            addresses: Vec::new(),
            agent: format!("scope/{}", host.graph.host.scope_version),
            life,
            silence: Duration::from_secs(since.seconds_until(now)),
            lag: 0,
            clock_ahead_ms: None,
            link: None,
            epoch: 1,
            version: host.version,
            is_self: false,
        }
    });
    MeshReport {
        at: now,
        // No other peer can join, because this one has no port for the mesh.
        mesh: LocalPeerReport { open: false, ..mesh.mesh.clone() },
        discovery: Vec::new(),
        peers: mesh.peers.iter().cloned().chain(synthetic).collect(),
    }
}
