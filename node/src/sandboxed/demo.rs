//! Shows a synthetic cluster instead of the hosts of the mesh.

mod logs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::sites::{CheckHistory, CheckResults, CheckedPeriod};
use diagnosis::{Moment, Silences, Tracker, diagnose};
use state_dir::StateDir;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use topology::cluster::HostEntry;
use topology::demo::{Demo, STEP};
use topology::model::fact::Site;
use topology::{Cluster, HostId, HostLiveness, Timestamp};

use api::peers::{LocalPeerReport, MeshReport, PeerReport, ReportedLiveness};
use probe::schedule::read_clocks;

pub(crate) use self::logs::DemoLogs;
use crate::sandboxed::history_thread::{RECORDED_HOSTS_MAX, commit, demo_stores, record};
use crate::shared::config::DemoConfig;
use crate::shared::setup::SandboxedConfig;

/// Everybody sees the same demo, so that people can talk about it and tests can rely on it.
const SEED: u64 = 1;

/// Length of that past, and the time between two of its moments, in seconds.
const PAST_S: u64 = 900;
const PAST_STEP_S: u64 = 14;

/// The last seconds before the start have all steps, so that the small charts are full.
const RECENT_S: u64 = 120;

/// The files of a demo need not survive a crash, so they are written seldom.
const STEPS_PER_COMMIT: u64 = 15;

/// The data of a demo for the page. The channels replace those of the hub.
pub(crate) struct DemoChannels {
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) peers: watch::Receiver<Arc<MeshReport>>,
    pub(crate) past: ui::DemoPast,
}

/// A running demo.
pub(crate) struct DemoTask {
    demo: Demo,
    stores: BTreeMap<HostId, ui::History>,
    /// The report of the real mesh, in which this peer is alone.
    mesh: watch::Receiver<Arc<MeshReport>>,
    cluster: watch::Sender<Cluster>,
    peers: watch::Sender<Arc<MeshReport>>,
}

impl DemoTask {
    /// Creates a demo, and writes its past to `own`, the history of this peer.
    pub(crate) fn new(
        DemoConfig { containers, skipped_s }: DemoConfig,
        config: &SandboxedConfig,
        directory: &StateDir,
        own: &ui::History,
        mesh: watch::Receiver<Arc<MeshReport>>,
    ) -> (Self, DemoChannels) {
        let now = read_clocks().at;
        let ago = |seconds: u64| Timestamp(now.0.saturating_sub(seconds * 1000));
        let mut demo = Demo::new(containers, SEED, ago(skipped_s.into()));
        let hosts: Vec<_> = demo.cluster().hosts().map(|(host, _)| host.clone()).collect();
        let has_past = hosts.len() <= RECORDED_HOSTS_MAX;
        let stores = demo_stores(config, directory, if has_past { &hosts } else { &[] });
        let mut tracker = Tracker::default();
        for age in (0..=PAST_S).rev() {
            let is_recorded = has_past && age.is_multiple_of(PAST_STEP_S);
            let at = ago(age);
            if is_recorded || (age < RECENT_S && age.is_multiple_of(STEP.as_secs())) {
                demo.advance(at);
            }
            if is_recorded {
                let cluster = demo.cluster();
                own.recording.iter().for_each(|recording| recording.observe(at, &cluster));
                observe(&stores, at, &cluster);
                tracker.observe(
                    Moment { uptime: Duration::from_secs(PAST_S - age), at },
                    &cluster,
                    &diagnose(&cluster),
                    &Silences::default(),
                );
            }
        }
        let first = demo.cluster();
        let (peers, reports) = watch::channel(Arc::new(report(&mesh.borrow(), &first, now)));
        let checks = first.hosts().map(|(id, host)| (id.clone(), Arc::new(checks(host)))).collect();
        let (cluster, published) = watch::channel(first);
        let past = ui::DemoPast { hosts: stores.clone(), problems: tracker.past(), checks };
        (Self { demo, stores, mesh, cluster, peers }, DemoChannels { cluster: published, peers: reports, past })
    }

    /// Changes the cluster at each [`STEP`], for ever. A step of a large demo takes tens of milliseconds, so this needs its own
    /// thread.
    pub(crate) async fn run(mut self) {
        let mut steps = interval_at(Instant::now() + STEP, STEP);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for step in 0..u64::MAX {
            steps.tick().await;
            let now = read_clocks().at;
            self.demo.advance(now);
            let cluster = self.demo.cluster();
            observe(&self.stores, now, &cluster);
            self.peers.send_replace(Arc::new(report(&self.mesh.borrow(), &cluster, now)));
            self.cluster.send_replace(cluster);
            if step.is_multiple_of(STEPS_PER_COMMIT) {
                self.stores.values().for_each(commit);
            }
        }
    }
}

/// Passes a cluster to the history of each host.
fn observe(stores: &BTreeMap<HostId, ui::History>, now: Timestamp, cluster: &Cluster) {
    for (host, history) in stores.iter().filter_map(|(id, history)| Some((cluster.host(id)?, history))) {
        record(history, now, cluster, &checks(host));
        if let Some(changes) = &history.changes {
            changes.observe(now, cluster);
        }
    }
}

/// The sites of a demo have always been up, and are slower on a busy host.
fn checks(host: &HostEntry) -> CheckResults {
    let cpu = host.metrics.host().next_back().map_or(0, |block| u64::from(block.cpu));
    let history = |site: &Site| CheckHistory {
        status: Some(200),
        response_micros: Some(site.key() % 40_000 + 20 * cpu),
        periods: vec![CheckedPeriod { from: site.since, until: Timestamp(2 * site.since.0), is_up: true }],
    };
    host.graph.checked_sites().map(|site| (site.key(), history(site))).collect()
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
