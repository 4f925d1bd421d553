//! Cache of rendered views for plain HTTP requests, without WebSocket. A cached view is updated when it is requested
//! again. Only the hosts that changed are rendered again, so polling is cheap.
//!
//! A render holds the lock of its view, or that of the report, for up to seconds. So the methods that render must run in
//! [`RenderLimiter::run`](crate::server::render_limiter::RenderLimiter::run). Async code may call only `cluster`, `version` and `sweep`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use api::map::{Edges, Nodes};
use parking_lot::Mutex;
use serde::{Serialize, Serializer};
use tokio::sync::watch;
use tokio::time::Instant;
use topology::cluster::aggregates::FetchedAddresses;
use topology::describe::detail::{Detail, EdgeDetail, ViewEdges};
use topology::describe::summary::Summary;
use topology::search::{FieldCompletion, Search, SearchResult, completions};
use topology::view::ViewStats;
use topology::{Cluster, Node, Timestamp, View, ViewKind, ViewOptions};

use crate::http::encoding::shared_json::{RecentJson, SharedJson};
use crate::server::metrics::HttpMetrics;

/// Maximum number of cached views of the present: nine topologies with five choices of options each.
pub(crate) const VIEWS_MAX: usize = 45;

/// Time for which an unused view stays in the cache. A page that polls uses its view more often than that.
const VIEW_IDLE_MAX: Duration = Duration::from_secs(30);

/// A view, and the results that were computed from it.
#[derive(Debug)]
struct CachedView {
    view: View,
    version: Option<u64>,
    stats: Option<ViewStats>,
    nodes: RecentJson,
    edges: RecentJson,
}

impl CachedView {
    fn new(kind: ViewKind, options: ViewOptions) -> Self {
        Self {
            view: View::new(kind, options),
            version: None,
            stats: None,
            nodes: RecentJson::default(),
            edges: RecentJson::default(),
        }
    }
}

#[derive(Debug)]
struct ViewCacheSlot {
    kept: Arc<Mutex<CachedView>>,
    used: Instant,
}

/// The cached views by topology and options.
#[derive(Debug)]
pub(crate) struct ViewCache {
    cluster: watch::Receiver<Cluster>,
    slots: Mutex<HashMap<(ViewKind, ViewOptions), ViewCacheSlot>>,
    views_max: usize,
    report: Mutex<RecentJson>,
    metrics: Arc<HttpMetrics>,
}

impl ViewCache {
    /// A cache of at most `views_max` views. If it is full, the view that was unused for the longest time is removed.
    pub(crate) fn new(cluster: watch::Receiver<Cluster>, metrics: Arc<HttpMetrics>, views_max: usize) -> Self {
        Self { cluster, slots: Mutex::default(), views_max, report: Mutex::default(), metrics }
    }

    /// The newest cluster.
    pub(crate) fn cluster(&self) -> Cluster {
        self.cluster.borrow().clone()
    }

    /// The version of the newest cluster.
    pub(crate) fn version(&self) -> u64 {
        self.cluster.borrow().version()
    }

    /// Number of nodes and edges of the current view. With a search, only of the nodes that match.
    pub(crate) fn stats(
        &self,
        kind: ViewKind,
        options: ViewOptions,
        search: Option<&Search>,
        now: Timestamp,
    ) -> ViewStats {
        let kept = self.slot(kind, options);
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        let CachedView { view, stats, .. } = &mut *kept;
        let all = *stats.get_or_insert_with(|| view.stats());
        search.map_or(all, |search| {
            let found = search.find(view, &cluster, now);
            ViewStats::of(&found.nodes(view), all.filtered + found.hidden)
        })
    }

    /// The nodes of the view, and the cluster version that they show. With a search, only the nodes that match.
    pub(crate) fn nodes(
        &self,
        kind: ViewKind,
        options: ViewOptions,
        search: Option<&Search>,
        now: Timestamp,
    ) -> (u64, SharedJson) {
        let kept = self.slot(kind, options);
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        let CachedView { view, nodes, .. } = &mut *kept;
        let document = |nodes, hidden, incomplete| {
            SharedJson::new(&Nodes { nodes: NodesById { nodes, cluster: &cluster, now }, hidden, incomplete })
        };
        let text = match search {
            None => nodes.get(cluster.version(), || document(sorted(view), None, None)),
            Some(search) => {
                let found = search.find(view, &cluster, now);
                document(found.nodes(view), Some(found.hidden), found.incomplete.map(|reason| reason.to_string()))
            }
        };
        (cluster.version(), text)
    }

    /// The IDs of the nodes that match a search, with the reasons.
    pub(crate) fn search(&self, kind: ViewKind, options: ViewOptions, search: &Search, now: Timestamp) -> SearchResult {
        let kept = self.slot(kind, options);
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        search.find(&kept.view, &cluster, now)
    }

    /// The fields that people can search, with their values in the view.
    pub(crate) fn search_fields(&self, kind: ViewKind, options: ViewOptions, now: Timestamp) -> Vec<FieldCompletion> {
        let kept = self.slot(kind, options);
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        completions(&kept.view, &cluster, now)
    }

    /// The report of the whole cluster, and the cluster version that it shows.
    pub(crate) fn report(&self, now: Timestamp) -> (u64, SharedJson) {
        let mut report = self.report.lock();
        let cluster = self.cluster();
        let version = cluster.version();
        (version, report.get(version, || SharedJson::new(&topology::export::report::report(cluster, now))))
    }

    /// Details of a node, even if the options hide it. `None` if the node does not exist.
    pub(crate) fn detail(
        &self,
        kind: ViewKind,
        id: &str,
        now: Timestamp,
        fetched: &FetchedAddresses,
    ) -> Option<Detail> {
        let kept = self.slot(kind, ViewOptions::default());
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        let id = kept.view.find(id)?;
        Detail::of_view(&kept.view, &cluster, &id, now, fetched)
    }

    /// The edges of the view with their traffic, and the cluster version that they show. With a search, only the edges between
    /// nodes that match.
    pub(crate) fn edges(
        &self,
        kind: ViewKind,
        options: ViewOptions,
        search: Option<&Search>,
        now: Timestamp,
    ) -> (u64, SharedJson) {
        let kept = self.slot(kind, options);
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        let CachedView { view, edges, .. } = &mut *kept;
        let text = match search {
            None => edges.get(cluster.version(), || {
                SharedJson::new(&Edges {
                    edges: ViewEdges::of_view(view, &cluster).edges,
                    hidden: None,
                    incomplete: None,
                })
            }),
            Some(search) => {
                let SearchResult { matches: found, incomplete, .. } = search.find(view, &cluster, now);
                let mut edges = ViewEdges::of_view(view, &cluster).edges;
                let all = edges.len();
                edges.retain(|edge| found.contains_key(&edge.source) && found.contains_key(&edge.target));
                let hidden = Some(all - edges.len());
                let incomplete = incomplete.map(|reason| reason.to_string());
                SharedJson::new(&Edges { edges, hidden, incomplete })
            }
        };
        (cluster.version(), text)
    }

    /// Details of an edge, and the cluster version. Works even if the options of a view hide the edge. `None` if the
    /// edge does not exist.
    pub(crate) fn edge(
        &self,
        kind: ViewKind,
        source: &str,
        target: &str,
        fetched: &FetchedAddresses,
    ) -> Option<(u64, EdgeDetail)> {
        let kept = self.slot(kind, ViewOptions::default());
        let mut kept = kept.lock();
        let cluster = self.follow(&mut kept);
        let source = kept.view.find(source)?;
        let target = kept.view.find(target)?;
        Some((cluster.version(), EdgeDetail::of_view(&kept.view, &cluster, &source, &target, fetched)?))
    }

    /// Removes views that have not been used for [`VIEW_IDLE_MAX`], and the report if it is old. It leaves locked parts to the next
    /// sweep, because its task also accepts the connections.
    pub(crate) fn sweep(&self) {
        if let Some(mut slots) = self.slots.try_lock() {
            slots.retain(|_, slot| slot.used.elapsed() < VIEW_IDLE_MAX);
        }
        if let Some(mut report) = self.report.try_lock() {
            report.sweep();
        }
    }

    /// Removes the texts that clients share. They contain ages, which are wrong after the time has jumped.
    pub(crate) fn forget_texts(&mut self) {
        *self.report.get_mut() = RecentJson::default();
        for slot in self.slots.get_mut().values() {
            let mut kept = slot.kept.lock();
            (kept.nodes, kept.edges) = Default::default();
        }
    }

    fn slot(&self, kind: ViewKind, options: ViewOptions) -> Arc<Mutex<CachedView>> {
        let mut slots = self.slots.lock();
        let key = (kind, options);
        if !slots.contains_key(&key) && slots.len() >= self.views_max {
            let oldest = slots.iter().min_by_key(|(_, slot)| slot.used).map(|(key, _)| *key);
            oldest.map(|key| slots.remove(&key));
        }
        let slot = slots.entry(key).or_insert_with(|| ViewCacheSlot {
            kept: Arc::new(Mutex::new(CachedView::new(kind, options))),
            used: Instant::now(),
        });
        slot.used = Instant::now();
        slot.kept.clone()
    }

    /// Updates a view to the newest cluster. The caller holds the view's lock, so a view never returns to an old version.
    fn follow(&self, kept: &mut CachedView) -> Cluster {
        let cluster = self.cluster();
        if kept.version != Some(cluster.version()) {
            self.metrics.view_updated(kept.view.kind());
            kept.view.update(&cluster);
            kept.version = Some(cluster.version());
            kept.stats = None;
        }
        cluster
    }
}

/// The nodes of a view sorted by ID, so that equal views give equal responses.
pub(crate) fn sorted(view: &View) -> Vec<Arc<Node>> {
    let mut nodes: Vec<Arc<Node>> = view.nodes().cloned().collect();
    nodes.sort_unstable_by(|a, b| a.id.cmp(&b.id));
    nodes
}

struct NodesById<'a> {
    nodes: Vec<Arc<Node>>,
    cluster: &'a Cluster,
    now: Timestamp,
}

impl Serialize for NodesById<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let nodes = self.nodes.iter().map(|node| (&node.id, Summary::of(node, self.cluster, self.now)));
        serializer.collect_map(nodes)
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::registry::Registry;
    use testwait::WAIT_MAX;

    use super::*;
    use crate::PeerAbout;

    #[test]
    fn the_methods_for_async_code_do_not_wait_for_a_render() {
        let about = PeerAbout { id: "peer-a".into(), hostname: "a".into(), version: "1" };
        let metrics = Arc::new(HttpMetrics::new(Registry::default(), &about));
        let cache = Arc::new(ViewCache::new(watch::channel(Cluster::default()).1, metrics, VIEWS_MAX));
        let view = cache.slot(ViewKind::Containers, ViewOptions::default());
        let _rendering = (view.lock(), cache.report.lock(), cache.slots.lock());
        let shared = cache.clone();
        let (done, result) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            shared.sweep();
            done.send(shared.cluster().version() == shared.version())
        });
        // The limit only turns a deadlock into a failure.
        assert_eq!(result.recv_timeout(WAIT_MAX), Ok(true));
    }
}
