//! Serves the addresses in the aggregates of this host, and fetches those of other hosts. See [`topology::cluster::aggregates`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::body::to_bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, timeout};
use topology::HostId;
use topology::cluster::aggregates::{AggregatedAddresses, FetchedAddresses};

use crate::Rpc;
use crate::connection::PeerConnection;

/// Maximum number of hosts that are asked for one request. The details show only the aggregates of further hosts.
const HOSTS_PER_REQUEST_MAX: usize = 16;

/// Maximum number of stored responses. Further hosts are not asked until a response expires.
const RESPONSES_MAX: usize = 64;

/// Maximum size of a response. The longest list that a host sends has about 550 KB.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// Time for which details wait for a host.
const FETCH_DEADLINE: Duration = Duration::from_secs(2);

/// Time for which all requests share one response, or one failure. A host updates its list at the same interval.
const RESPONSE_LIFETIME: Duration = Duration::from_secs(5);

/// The response of a host. It contains `None` if the host gave no valid response.
type SharedResponse = Arc<OnceCell<Option<Arc<AggregatedAddresses>>>>;

/// The list of this host, and the recent responses of other hosts.
pub struct AggregatedAddressLists {
    rpc: Arc<Rpc>,
    own: watch::Receiver<Arc<AggregatedAddresses>>,
    responses: Mutex<BTreeMap<HostId, (Instant, SharedResponse)>>,
}

impl AggregatedAddressLists {
    /// `own` is the list of this host.
    pub fn new(rpc: Arc<Rpc>, own: watch::Receiver<Arc<AggregatedAddresses>>) -> Self {
        Self { rpc, own, responses: Mutex::default() }
    }

    /// The list of this host.
    pub fn own(&self) -> Arc<AggregatedAddresses> {
        self.own.borrow().clone()
    }

    /// The addresses of these hosts. A host is missing in the result if it gives no valid response in time.
    pub async fn fetch(&self, hosts: BTreeSet<HostId>) -> FetchedAddresses {
        self.sweep();
        let of_host = |host: HostId| async move {
            let list = if host.as_str() == self.rpc.own {
                self.own()
            } else {
                let ask = || async { timeout(FETCH_DEADLINE, ask(&self.rpc, &host)).await.ok().flatten() };
                self.respond(&host)?.get_or_init(ask).await.clone()?
            };
            Some((host, list))
        };
        join_all(hosts.into_iter().take(HOSTS_PER_REQUEST_MAX).map(of_host)).await.into_iter().flatten().collect()
    }

    /// Removes expired responses.
    pub fn sweep(&self) {
        self.responses.lock().retain(|_, (asked_at, _)| asked_at.elapsed() < RESPONSE_LIFETIME);
    }

    /// The place for the response of a host. `None` if there are too many responses.
    fn respond(&self, host: &HostId) -> Option<SharedResponse> {
        let mut responses = self.responses.lock();
        if responses.len() >= RESPONSES_MAX && !responses.contains_key(host) {
            return None;
        }
        Some(responses.entry(host.clone()).or_insert_with(|| (Instant::now(), Arc::default())).1.clone())
    }
}

async fn ask(rpc: &Rpc, host: &HostId) -> Option<Arc<AggregatedAddresses>> {
    let mut peer = PeerConnection::open(rpc, host).await.ok()?;
    let response = peer.get(&format!("/api/hosts/{host}/summed-addresses")).await.ok()?;
    let body = to_bytes(response.into_body(), RESPONSE_BYTES_MAX).await.ok()?;
    let list: AggregatedAddresses = serde_json::from_slice(&body).ok()?;
    Some(Arc::new(list.bounded()))
}
