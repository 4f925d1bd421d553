//! Metrics on demand. A peer fetches the metrics of other hosts only while its clients look at the map.
//!
//! ```text
//!  requests, live views ─▶ demand ─▶ fetch ══ GET /api/host-metrics, one stream per host ══▶ serve ◀─ metrics of that host
//!                                      └─▶ FetchedMetrics ─▶ the cluster of this peer
//! ```
//!
//! A host first sends its last two minutes, and then its new blocks, at most once a second (`wire`). When a stream ends, the
//! metrics of its host are removed from the cluster. The map then shows the summary that each host publishes as a fact.
//!
//! A peer has streams to at most 64 hosts. The page says which hosts are on its screen. While a client needs the highest values
//! of all containers or processes, the peer also asks the other hosts in turn for their `top` entries.

mod demand;
mod fetch;
mod serve;
mod top;
mod wire;

use std::sync::Arc;
use std::time::Instant;

use tokio::sync::{mpsc, watch};
use topology::HostId;
use topology::model::metrics::MetricHistory;

use crate::Rpc;
use demand::MetricDemand;
pub use demand::{
    HOSTS_MAX, LINGER, SEARCH_WAIT, fetch_for_live_view, fetch_for_response, fetch_for_screen, fetch_for_search,
    follow_demand,
};
pub use serve::{stream, top_entries};
pub use wire::MetricEncoder;

/// Fetches the metrics of other hosts, and sends those of this host.
pub struct MetricExchange {
    rpc: Arc<Rpc>,
    viewers: Arc<dyn Viewers>,
    /// `None` if this peer fetches no metrics from other hosts.
    demand: Option<MetricDemand>,
    viewed_at: watch::Sender<Option<Instant>>,
}

/// The clients that keep a view open. They need metrics without further requests.
pub trait Viewers: Send + Sync {
    /// Whether there is such a client.
    fn are_present(&self) -> bool;

    /// Whether a client needs the highest values of all hosts.
    fn need_top_entries(&self) -> bool;
}

impl MetricExchange {
    /// The receiver of `fetched` must put the metrics into the cluster; without it, no metrics are fetched. `viewed_at` gets the current
    /// time at least once a second while a client or a peer looks at the metrics of this host.
    pub fn new(
        rpc: Arc<Rpc>,
        viewers: Arc<dyn Viewers>,
        fetched: Option<mpsc::Sender<FetchedMetrics>>,
        viewed_at: watch::Sender<Option<Instant>>,
    ) -> Self {
        Self { rpc, viewers, demand: fetched.map(MetricDemand::new), viewed_at }
    }

    fn note_viewer(&self) {
        self.viewed_at.send_replace(Some(Instant::now()));
    }

    /// The metrics of a host in the cluster.
    fn history(&self, host: &HostId) -> Arc<MetricHistory> {
        self.rpc.cluster.borrow().host(host).map_or_default(|entry| entry.metrics.clone())
    }
}

/// The current metrics of another host. They replace its earlier metrics.
#[derive(Debug)]
pub struct FetchedMetrics {
    /// The host that has sent them.
    pub host: HostId,
    /// Empty if they are no longer fetched.
    pub history: Arc<MetricHistory>,
}
