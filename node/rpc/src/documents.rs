//! Documents that stay on their host, and that other peers fetch when somebody asks: aggregated addresses, and the results of checks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::sites::CheckResults;
use axum::body::to_bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, timeout};
use topology::HostId;
use topology::cluster::aggregates::AggregatedAddresses;

use crate::Rpc;
use crate::connection::PeerConnection;

/// Maximum number of stored responses. Further hosts are not asked until a response expires.
const RESPONSES_MAX: usize = 64;

/// Time for which a request waits for a host.
const FETCH_DEADLINE: Duration = Duration::from_secs(2);

/// Time for which all requests share one response, or one failure. A host updates its document at the same interval.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(5);

/// A kind of document.
pub trait HostDocument: DeserializeOwned {
    /// The last part of its path.
    const ROUTE: &str;
    /// Maximum size of a response.
    const BYTES_MAX: usize;
    /// Maximum number of hosts that are asked for one request.
    const HOSTS_MAX: usize;

    /// Applies further limits to the document of another host.
    #[must_use]
    fn bounded(self) -> Self {
        self
    }
}

/// The longest list has about 550 KB. The details show only the aggregates of further hosts.
impl HostDocument for AggregatedAddresses {
    const ROUTE: &str = "summed-addresses";
    const BYTES_MAX: usize = 1 << 20;
    const HOSTS_MAX: usize = 16;

    fn bounded(self) -> Self {
        AggregatedAddresses::bounded(self)
    }
}

/// A site has at most 16 KB. The sites of further hosts have a state, but no metrics.
impl HostDocument for CheckResults {
    const ROUTE: &str = "checks";
    const BYTES_MAX: usize = 4 << 20;
    const HOSTS_MAX: usize = RESPONSES_MAX;
}

/// The response of a host. It contains `None` if the host gave no valid response.
type SharedResponse<T> = Arc<OnceCell<Option<Arc<T>>>>;

/// The document of this host, and the recent responses of other hosts.
pub struct HostDocuments<T> {
    rpc: Arc<Rpc>,
    own: watch::Receiver<Arc<T>>,
    responses: Mutex<BTreeMap<HostId, (Instant, SharedResponse<T>)>>,
}

impl<T: HostDocument> HostDocuments<T> {
    /// `own` is the document of this host.
    pub fn new(rpc: Arc<Rpc>, own: watch::Receiver<Arc<T>>) -> Self {
        Self { rpc, own, responses: Mutex::default() }
    }

    /// The document of this host.
    pub fn own(&self) -> Arc<T> {
        self.own.borrow().clone()
    }

    /// The documents of these hosts. A host is missing in the result if it gives no valid response in time.
    pub async fn fetch(&self, hosts: BTreeSet<HostId>) -> BTreeMap<HostId, Arc<T>> {
        self.sweep();
        let of_host = |host: HostId| async move {
            let document = if host.as_str() == self.rpc.own {
                self.own()
            } else {
                let ask = || async { timeout(FETCH_DEADLINE, ask(&self.rpc, &host)).await.ok().flatten() };
                self.respond(&host)?.get_or_init(ask).await.clone()?
            };
            Some((host, document))
        };
        join_all(hosts.into_iter().take(T::HOSTS_MAX).map(of_host)).await.into_iter().flatten().collect()
    }

    /// Removes expired responses.
    pub fn sweep(&self) {
        self.responses.lock().retain(|_, (asked_at, _)| asked_at.elapsed() < RESPONSE_LIFETIME);
    }

    /// The place for the response of a host. `None` if there are too many responses.
    fn respond(&self, host: &HostId) -> Option<SharedResponse<T>> {
        let mut responses = self.responses.lock();
        if responses.len() >= RESPONSES_MAX && !responses.contains_key(host) {
            return None;
        }
        Some(responses.entry(host.clone()).or_insert_with(|| (Instant::now(), Arc::default())).1.clone())
    }
}

async fn ask<T: HostDocument>(rpc: &Rpc, host: &HostId) -> Option<Arc<T>> {
    let mut peer = PeerConnection::open(rpc, host).await.ok()?;
    let response = peer.get(&format!("/api/hosts/{host}/{}", T::ROUTE)).await.ok()?;
    let body = to_bytes(response.into_body(), T::BYTES_MAX).await.ok()?;
    let document: T = serde_json::from_slice(&body).ok()?;
    Some(Arc::new(document.bounded()))
}
