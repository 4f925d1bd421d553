//! Decides from which hosts this peer fetches gauges, and for how long.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::DropGuard;
use topology::cluster::HostEntry;
use topology::{HostId, HostLiveness, NodeId};

use super::FetchedGauges;
use super::fetch::fetch;
use crate::server_state::ServerState;
use crate::view_cache::lock;

/// Maximum number of hosts whose gauges are fetched. This is half of the connections for requests that a peer can open.
pub(super) const HOSTS_MAX: usize = 64;

/// Number of hosts that are fetched because of the CPU usage in their summaries. No container or process uses more CPU than its host.
/// So the busiest nodes of a large cluster, and those that match `cpu > 50%`, are on these hosts.
const BUSY_HOSTS_MAX: usize = 16;

/// Minimum CPU usage of a busy host, in hundredths of a percent. Without it, idle hosts would replace each other all the time.
const BUSY_CPU_MIN: u32 = 1000;

/// Time for which gauges are still fetched after the last request. A script that polls more often keeps the streams open.
pub(super) const LINGER: Duration = Duration::from_secs(30);

/// Time after the start of a stream until which an answer waits for the first gauges.
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// Interval at which the hosts are selected again while gauges are wanted.
const SELECTION_INTERVAL: Duration = Duration::from_secs(1);

/// The gauges that clients want, and the streams that fetch them.
pub(crate) struct GaugeDemand {
    state: Mutex<DemandState>,
    /// Wakes [`follow_demand`].
    requested: Notify,
    fetched: mpsc::Sender<FetchedGauges>,
}

#[derive(Default)]
struct DemandState {
    /// Time of the last request that shows metrics.
    requested_at: Option<Instant>,
    streams: BTreeMap<HostId, Stream>,
}

/// A task that fetches the gauges of one host. Dropping this value ends the task.
struct Stream {
    started: Instant,
    /// Time of the last request for the details of a node on this host.
    opened_at: Option<Instant>,
    _task: DropGuard,
}

/// Fetches gauges for a request, and waits briefly for those that are not here yet. The hosts of the nodes in `opened` have
/// priority.
pub(crate) async fn fetch_for_answer(server: &Arc<ServerState>, opened: &[NodeId]) {
    let mut cluster = server.cluster.clone();
    for (host, started) in request(server, opened) {
        // The time counts from the start of the stream, so a host that does not answer delays only the first requests.
        let deadline = started + ANSWER_WAIT;
        if Instant::now() < deadline {
            let _ = timeout_at(deadline, cluster.wait_for(|cluster| cluster.host(&host).is_none_or(has_result))).await;
        }
    }
}

/// Fetches gauges for a new subscriber of a live view. It does not wait, because the view sends the first gauges of a host at once.
pub(crate) fn fetch_for_live_view(server: &Arc<ServerState>) {
    request(server, &[]);
}

/// Records a request and starts the streams. Returns the start time of each stream.
fn request(server: &Arc<ServerState>, opened: &[NodeId]) -> Vec<(HostId, Instant)> {
    let Some(demand) = &server.gauge_demand else { return Vec::new() };
    let mut state = lock(&demand.state);
    state.requested_at = Some(Instant::now());
    state.select_hosts(server, &demand.fetched, opened);
    demand.requested.notify_one();
    state.streams.iter().map(|(host, stream)| (host.clone(), stream.started)).collect()
}

/// Whether the gauges of a host have arrived, or the reason why they cannot.
fn has_result(entry: &HostEntry) -> bool {
    entry.has_gauges() || entry.gauges.problem().is_some()
}

/// Follows the hosts of the cluster while gauges are wanted, and ends all streams afterwards. Never returns.
pub(crate) async fn follow_demand(server: &Arc<ServerState>) {
    let Some(demand) = &server.gauge_demand else { return pending().await };
    loop {
        demand.requested.notified().await;
        while demand.update(server) {
            sleep(SELECTION_INTERVAL).await;
        }
    }
}

impl GaugeDemand {
    pub(crate) fn new(fetched: mpsc::Sender<FetchedGauges>) -> Self {
        Self { state: Mutex::default(), requested: Notify::new(), fetched }
    }

    /// Starts and ends streams. Returns whether gauges are still wanted.
    fn update(&self, server: &Arc<ServerState>) -> bool {
        let mut state = lock(&self.state);
        let is_wanted = server.live.views() > 0 || state.requested_at.is_some_and(|at| at.elapsed() < LINGER);
        if is_wanted {
            state.select_hosts(server, &self.fetched, &[]);
        } else {
            state.streams.clear();
        }
        is_wanted
    }
}

impl DemandState {
    /// Keeps streams to the [`HOSTS_MAX`] most important hosts. Hosts whose details were opened come first, the latest first. The
    /// busiest hosts follow. Then come the hosts that have a stream, so that hosts of similar size do not replace each other all the
    /// time. Then come those with the most containers and processes.
    fn select_hosts(&mut self, server: &Arc<ServerState>, fetched: &mpsc::Sender<FetchedGauges>, opened: &[NodeId]) {
        let (cluster, now) = (server.cluster.borrow().clone(), Instant::now());
        let is_gone = |entry: &HostEntry| matches!(entry.life, HostLiveness::Gone { .. });
        let others: Vec<_> =
            cluster.hosts().filter(|(host, entry)| host.as_str() != server.about.id && !is_gone(entry)).collect();
        let busy = busiest(&others);
        let mut ranked: Vec<_> = others
            .into_iter()
            .map(|(host, entry)| {
                let stream = self.streams.get(host);
                let is_opened = opened.iter().any(|node| is_on_host(node, entry));
                let opened_at = if is_opened { Some(now) } else { stream.and_then(|stream| stream.opened_at) };
                let opened_at = opened_at.filter(|at| now - *at < LINGER);
                let size = (entry.graph.containers.len(), entry.graph.processes.len());
                (Reverse((opened_at, busy.contains(&host), stream.is_some(), size)), host)
            })
            .collect();
        ranked.sort_unstable();
        let mut earlier = std::mem::take(&mut self.streams);
        for (Reverse((opened_at, ..)), host) in ranked.into_iter().take(HOSTS_MAX) {
            let stream = earlier.remove(host).unwrap_or_else(|| Stream::start(server, host, fetched));
            self.streams.insert(host.clone(), Stream { opened_at, ..stream });
        }
    }
}

impl Stream {
    fn start(server: &Arc<ServerState>, host: &HostId, fetched: &mpsc::Sender<FetchedGauges>) -> Self {
        let stop = server.stop.child_token();
        server.tasks.spawn(fetch(server.clone(), host.clone(), fetched.clone(), stop.clone()));
        Self { started: Instant::now(), opened_at: None, _task: stop.drop_guard() }
    }
}

/// The busy hosts with the highest CPU usage.
fn busiest<'a>(hosts: &[(&'a HostId, &HostEntry)]) -> Vec<&'a HostId> {
    let usage = hosts.iter().filter_map(|(host, entry)| Some((entry.summary?.cpu, *host)));
    let mut busy: Vec<_> = usage.filter(|(cpu, _)| *cpu >= BUSY_CPU_MIN).collect();
    busy.sort_unstable();
    busy.into_iter().rev().take(BUSY_HOSTS_MAX).map(|(_, host)| host).collect()
}

/// Whether a node belongs to this host alone. Groups can have members on all hosts, so they belong to none.
fn is_on_host(node: &NodeId, entry: &HostEntry) -> bool {
    match node {
        NodeId::Host(host) | NodeId::Process(host, _) | NodeId::Uncontained(host) => *host == entry.graph.peer,
        NodeId::Container(id) => entry.graph.containers.contains_key(id),
        _ => false,
    }
}
