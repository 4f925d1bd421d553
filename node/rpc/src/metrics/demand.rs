//! Decides which metrics this peer fetches from each host, and for how long.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::DropGuard;
use topology::cluster::HostEntry;
use topology::model::metrics::MetricHistory;
use topology::search::Search;
use topology::view::Projection;
use topology::{HostId, HostLiveness, NodeId, ViewKind};

use super::FetchedMetrics;
use super::fetch::Fetcher;
use super::top::TURNS_MAX;
use crate::metrics::MetricExchange;

/// Maximum number of hosts from which all metrics are fetched. This is half of the connections for requests that a peer can open.
pub const HOSTS_MAX: usize = 64;

/// Time for which metrics are still fetched after the last request. A script that polls more often keeps the streams open.
pub const LINGER: Duration = Duration::from_secs(30);

/// Time after the start of a stream until which a response waits for the first metrics.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);

/// The same time for a search that compares metrics. A thousand hosts need three seconds for their top entries.
pub const SEARCH_WAIT: Duration = Duration::from_secs(5);

/// Interval at which the hosts are selected again while metrics are wanted.
const SELECTION_INTERVAL: Duration = Duration::from_secs(1);

/// The metrics that clients want, and the tasks that fetch them.
pub(super) struct MetricDemand {
    state: Mutex<DemandState>,
    /// Wakes [`follow_demand`].
    requested: Notify,
    fetched: mpsc::Sender<FetchedMetrics>,
    /// Limits the requests for top entries.
    queue: Arc<Semaphore>,
}

#[derive(Default)]
struct DemandState {
    /// Time of the last request that shows metrics.
    requested_at: Option<Instant>,
    /// Time of the last search that needs the top entries of all hosts.
    searched_at: Option<Instant>,
    /// The hosts that clients look at. All of them are hosts of the cluster.
    attention: BTreeMap<HostId, Attention>,
    tasks: BTreeMap<HostId, FetchTask>,
}

/// A client looks at a host. Lower values are more important.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Attention {
    /// Number of hosts that share the screen of the client. 0 for the details of a node.
    hosts_on_screen: usize,
    until: Reverse<Instant>,
}

/// The part of the metrics that is fetched from a host.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    All,
    Top,
}

/// A task that fetches the metrics of one host. Dropping this value ends the task, which then removes the metrics.
struct FetchTask {
    extent: Extent,
    started: Instant,
    _stop: DropGuard,
}

/// Fetches metrics for a request, and waits briefly for those that are not here yet. The hosts of the nodes in `opened` have
/// priority.
pub async fn fetch_for_response(exchange: &Arc<MetricExchange>, opened: &[NodeId]) {
    let cluster = exchange.rpc.cluster.borrow().clone();
    let hosts = cluster.hosts().filter(|(_, entry)| opened.iter().any(|node| is_on_host(node, entry)));
    request(exchange, |state| hosts.for_each(|(host, _)| state.attend(host, 0, LINGER)));
    wait_for(exchange, &[Extent::All], RESPONSE_WAIT).await;
}

/// Like [`fetch_for_response`], for a request that applies a search to views. If the search compares metrics, all hosts are asked.
pub async fn fetch_for_search(exchange: &Arc<MetricExchange>, search: Option<&Search>, views: &[ViewKind]) {
    if !search.is_some_and(|search| views.iter().any(|kind| search.needs_metrics(*kind))) {
        return fetch_for_response(exchange, &[]).await;
    }
    request(exchange, |state| state.searched_at = Some(Instant::now()));
    wait_for(exchange, &[Extent::All, Extent::Top], SEARCH_WAIT).await;
}

/// Fetches metrics for a new subscriber of a live view. It does not wait, because the view sends the first metrics of a host at once.
pub fn fetch_for_live_view(exchange: &Arc<MetricExchange>) {
    request(exchange, |_| {});
}

/// Prefers the hosts on the screen of a client for some time.
pub fn fetch_for_screen(exchange: &Arc<MetricExchange>, hosts: &[HostId], duration: Duration) {
    request(exchange, |state| hosts.iter().for_each(|host| state.attend(host, hosts.len(), duration)));
}

/// Records a request and starts the tasks.
fn request(exchange: &Arc<MetricExchange>, record: impl FnOnce(&mut DemandState)) {
    exchange.note_viewer();
    let Some(demand) = &exchange.demand else { return };
    let mut state = demand.state.lock();
    state.requested_at = Some(Instant::now());
    record(&mut state);
    state.select_hosts(exchange, demand);
    demand.requested.notify_one();
}

/// Waits for the first results of tasks. The time counts from the start of each task, so a host that does not respond delays only
/// the first requests.
async fn wait_for(exchange: &MetricExchange, extents: &[Extent], patience: Duration) {
    let Some(demand) = &exchange.demand else { return };
    let is_awaited = |task: &FetchTask| extents.contains(&task.extent) && task.started.elapsed() < patience;
    let awaited: Vec<_> = {
        let state = demand.state.lock();
        let tasks = state.tasks.iter().filter(|(_, task)| is_awaited(task));
        tasks.map(|(host, task)| (host.clone(), task.extent, task.started + patience)).collect()
    };
    let mut cluster = exchange.rpc.cluster.clone();
    for (host, extent, deadline) in awaited {
        let result = cluster.wait_for(|cluster| cluster.host(&host).is_none_or(|entry| has_result(entry, extent)));
        let _ = timeout_at(deadline, result).await;
    }
}

/// Whether the metrics of a host have arrived, or the reason why they cannot.
fn has_result(entry: &HostEntry, extent: Extent) -> bool {
    entry.has_metrics() || entry.metrics.problem().is_some() || (extent == Extent::Top && entry.metrics.is_top())
}

/// Follows the hosts of the cluster while metrics are wanted, and ends all tasks afterwards. Never returns.
pub async fn follow_demand(exchange: &Arc<MetricExchange>) {
    let Some(demand) = &exchange.demand else { return pending().await };
    loop {
        demand.requested.notified().await;
        while demand.update(exchange) {
            exchange.note_viewer();
            sleep(SELECTION_INTERVAL).await;
        }
    }
}

impl MetricDemand {
    pub(super) fn new(fetched: mpsc::Sender<FetchedMetrics>) -> Self {
        Self { state: Mutex::default(), requested: Notify::new(), fetched, queue: Arc::new(Semaphore::new(TURNS_MAX)) }
    }

    /// Starts and ends tasks. Returns whether metrics are still wanted.
    fn update(&self, exchange: &Arc<MetricExchange>) -> bool {
        let mut state = self.state.lock();
        let is_wanted = exchange.viewers.are_present() || is_recent(state.requested_at);
        if is_wanted {
            state.select_hosts(exchange, self);
        } else {
            *state = DemandState::default();
        }
        is_wanted
    }

    fn start(&self, exchange: &Arc<MetricExchange>, host: &HostId, extent: Extent) -> FetchTask {
        let fetcher = Fetcher { rpc: exchange.rpc.clone(), host: host.clone(), fetched: self.fetched.clone() };
        let stop = exchange.rpc.stop.child_token();
        let queue = self.queue.clone();
        let task = FetchTask { extent, started: Instant::now(), _stop: stop.clone().drop_guard() };
        exchange.rpc.tasks.spawn(async move {
            match extent {
                Extent::All => stop.run_until_cancelled(Box::pin(fetcher.follow_stream())).await,
                Extent::Top => stop.run_until_cancelled(fetcher.poll_top(&queue)).await,
            };
            fetcher.store(MetricHistory::default()).await;
        });
        task
    }
}

impl DemandState {
    fn attend(&mut self, host: &HostId, hosts_on_screen: usize, duration: Duration) {
        let new = Attention { hosts_on_screen, until: Reverse(Instant::now() + duration) };
        self.attention.entry(host.clone()).and_modify(|old| *old = new.min(*old)).or_insert(new);
    }

    /// Fetches all metrics of the [`HOSTS_MAX`] most important hosts, and the top entries of the others if somebody needs them.
    ///
    /// Hosts whose details were opened come first, the latest first. The hosts on the screens follow, first those that share a
    /// screen with few others. Among equal hosts, those with a stream come first, so that they do not replace each other all the
    /// time. Then come those with the most containers and processes.
    fn select_hosts(&mut self, exchange: &Arc<MetricExchange>, demand: &MetricDemand) {
        let cluster = exchange.rpc.cluster.borrow().clone();
        let now = Instant::now();
        self.attention.retain(|host, attention| attention.until.0 > now && cluster.host(host).is_some());
        let is_gone = |entry: &HostEntry| matches!(entry.life, HostLiveness::Gone { .. });
        let others = cluster.hosts().filter(|(host, entry)| host.as_str() != exchange.rpc.own && !is_gone(entry));
        let mut ranked: Vec<_> = others
            .map(|(host, entry)| {
                let attention = self.attention.get(host);
                let hosts_on_screen = attention.map_or(usize::MAX, |attention| attention.hosts_on_screen);
                let opened =
                    attention.filter(|attention| attention.hosts_on_screen == 0).map(|attention| attention.until);
                let has_stream = self.tasks.get(host).is_some_and(|task| task.extent == Extent::All);
                let size = (entry.graph.containers.len(), entry.graph.processes.len());
                (hosts_on_screen, opened, Reverse((has_stream, size)), host)
            })
            .collect();
        ranked.sort_unstable();
        let needs_top = is_recent(self.searched_at) || exchange.viewers.need_top_entries();
        ranked.truncate(if needs_top { usize::MAX } else { HOSTS_MAX });
        let mut earlier = std::mem::take(&mut self.tasks);
        for (rank, (.., host)) in ranked.into_iter().enumerate() {
            let extent = if rank < HOSTS_MAX { Extent::All } else { Extent::Top };
            let task = earlier.remove(host).filter(|task| task.extent == extent);
            self.tasks.insert(host.clone(), task.unwrap_or_else(|| demand.start(exchange, host, extent)));
        }
    }
}

fn is_recent(request: Option<Instant>) -> bool {
    request.is_some_and(|at| at.elapsed() < LINGER)
}

/// Whether a node belongs to this host alone. Groups can have members on all hosts, so they belong to none.
fn is_on_host(node: &NodeId, entry: &HostEntry) -> bool {
    match node {
        NodeId::Host(host) | NodeId::Process(host, _) | NodeId::Uncontained(host) => *host == entry.graph.peer,
        NodeId::Container(id) => entry.graph.containers.contains_key(id),
        NodeId::Workload(_) => {
            let ids = Projection::without_services(ViewKind::Workloads);
            entry.graph.containers.values().any(|container| ids.has_container(node, &entry.graph.peer, container))
        }
        _ => false,
    }
}
